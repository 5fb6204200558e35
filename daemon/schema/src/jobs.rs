//! The tasks of jobs: their counts, results and output, and the input that they need.

use std::collections::BTreeMap;

use kernel::{Digest, IntentId, NodeId, Quantity, Span, Time};
use rear_proto::price::Money;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FailureCause, LibraryFile, Rate};

/// The tasks of a job.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Tasks {
    /// The total number of tasks.
    pub count: u32,
    /// Whether the job is a sweep, whose tasks each get a numbered folder for their results; left out if not. A sweep
    /// may have a single task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sweep: bool,
    /// Number of tasks that have succeeded.
    pub succeeded: u32,
    /// Number of tasks that have failed and have no retries left.
    pub failed: u32,
    /// The cores of each task.
    #[serde(default)]
    pub cpu: Quantity,
    /// The memory of each task. It grows if the user has chosen none, and a task runs out of it.
    #[serde(default)]
    pub memory: Quantity,
    /// The GPUs of each task, or its part of one.
    #[serde(default)]
    pub gpu: Quantity,
    /// How many tasks share a contract and its GPU; 1 unless `gpu` is a fraction.
    #[serde(default = "one")]
    pub per_contract: u16,
    /// Whether the user has left the cores or the memory of the tasks to Tombolo; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_default_share: bool,
    /// How often providers have interrupted tasks to take their machines back.
    pub interruptions: u32,
    /// The running tasks.
    pub running: Vec<RunningTask>,
    /// The first 20 failed tasks.
    pub failures: Vec<FailedTask>,
    /// Why the tasks have failed, in one line that covers all of them; left out if none has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure_summary: Option<String>,
    /// The estimated time remaining, in milliseconds; `null` if there is no estimate yet.
    pub remaining_ms: Option<u64>,
    /// Whether the job has ended, so that no more tasks run unless it is retried.
    pub ended: bool,
    /// Whether the job has ended early because its user stopped it; left out if not. The intent's `phase` is then
    /// `Failed`, because some tasks haven't succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// The bytes that the job's results and checkpoints take on the disk of the node that manages it.
    #[serde(default)]
    pub results_size: u64,
    /// Whether the job has ended, and nobody has fetched all of its results; left out if not. Such a job never expires.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unfetched: bool,
    /// Whether the job has ended with results that are still at a provider; left out if not. A retry collects them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uncollected: bool,
    /// The parts of the working folder that are copied back, each as `PATH` or `PATH:DIR`. `DIR` is the local folder
    /// that `PATH` is copied into.
    pub out: Vec<String>,
    /// Additional files that are copied back. These are exact names, not patterns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub out_files: Vec<String>,
    /// The reference of the job's input; left out if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
    /// The local files and folders that the job's input was copied from, each as `SOURCE[:PATH]`; left out unless there
    /// are several. `PATH` is the destination inside the job's working folder.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<String>,
    /// The jobs that must end before this one starts, and whose results it gets; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<IntentId>,
    /// Whether the job is waiting for those jobs; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waiting: bool,
    /// The name of a later job that is waiting for this job's results; left out if there is none. Meanwhile, this job
    /// doesn't expire, and can't be deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaited_by: Option<String>,
    /// Why the job can't start until you retry an earlier job, which has failed or was stopped; left out otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked: Option<String>,
    /// Whether the job runs an imported copy of a local image; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub imported: bool,
    /// Whether the job mounts a folder or packages from the client's machine; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_local_folder: bool,
    /// Whether the job is a terminal that `tombolo shell` can attach to; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_shell: bool,
    /// The references of the job's container images; left out if it has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
    /// Whether other nodes get the job's registry logins; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_logins: bool,
    /// Each price other than zero at which the job has bought capacity; left out if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prices: Vec<SlotPrice>,
    /// The estimated cost in each currency, up to the last time that one of the job's contracts began or ended; left out
    /// if there is none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cost: BTreeMap<String, Money>,
}

const fn one() -> u16 {
    1
}

/// What a provider charges for one slot of a job, which runs one task at a time, or for the slots that share a GPU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SlotPrice {
    /// The provider.
    pub node: NodeId,
    /// The price of the slot's contract.
    pub price: Rate,
}

/// A task that is currently running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RunningTask {
    /// The task's number.
    pub task: u32,
    /// The replica that runs the task.
    pub workload: String,
    /// The task's provider.
    pub node: NodeId,
}

/// A task that has failed and has no retries left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailedTask {
    /// The task's number.
    pub task: u32,
    /// The task's last failure.
    pub failure: Failure,
}

/// Why an attempt to run a task failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// The cause of the failure, with the same values as a workload's `cause`.
    pub cause: FailureCause,
    /// The program's exit code, if `cause` is `Exited`.
    pub exit_code: Option<i32>,
    /// The cause as a sentence.
    pub reason: String,
}

/// The position of a waiting intent in its node's queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Position {
    /// The position in the queue, starting at 1.
    pub number: u32,
    /// The intent's estimated start time, in milliseconds since 1970; `null` until two intents ahead of it have
    /// started.
    pub starts_at: Option<Time>,
}

/// The finished attempts to run a job's tasks, in the order in which their results arrived. Each task has at most one
/// successful attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Results {
    /// The attempts.
    pub results: Vec<TaskResult>,
    /// The value of `after` for the next request.
    pub next: u64,
    /// Whether more results are available now.
    pub more: bool,
    /// Whether the job has ended, and these are its last results.
    pub ended: bool,
}

/// The body of `POST /v1/intents/{id}/fetched`. The call has no effect unless the job has ended, and has no later
/// results, no results at providers, and no checkpoints with files that the caller lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FetchedBody {
    /// The `next` of the last results that the caller has saved.
    pub after: u64,
    /// Whether the caller has also saved the files of all checkpoints.
    #[serde(default)]
    pub checkpoints: bool,
}

/// A finished attempt to run a task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TaskResult {
    /// The number of the task.
    pub task: u32,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// An id for this execution of the task, which matches `run` in the task's live output.
    pub run: u64,
    /// The task's parameter values, separated by spaces.
    pub value: String,
    /// Why the attempt failed; `null` if it succeeded.
    pub failure: Option<Failure>,
    /// The provider that ran the attempt; `null` if the provider was lost.
    pub node: Option<NodeId>,
    /// When the attempt started, in milliseconds since 1970.
    pub started_at: Time,
    /// The attempt's duration in milliseconds.
    pub duration_ms: u64,
    /// The attempt's output and its files; `null` if it has neither.
    pub archive: Option<ResultArchive>,
    /// Whether the user or the provider stopped the attempt. If so, `failure.cause` is `Lost`, and the task may run
    /// again with the same attempt number.
    pub interrupted: bool,
    /// Whether the task's next run continues from a checkpoint.
    #[serde(default)]
    pub resumable: bool,
    /// Whether this run has continued from a checkpoint.
    #[serde(default)]
    pub resumed: bool,
    /// Whether the output is known to go back to the start of the task. Results stored by Tombolo 0.3 lack what a
    /// resumed task had printed before its checkpoint.
    pub whole_output: bool,
    /// Whether the archive lacks files that the attempt has written, because they couldn't be read or packed.
    pub incomplete: bool,
    /// The peak memory use of the attempt's container in bytes; `null` if it wasn't measured.
    pub peak_memory: Option<u64>,
    /// The processor time of the attempt's processes in milliseconds; left out if it wasn't measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_ms: Option<u64>,
    /// The further processor time that they would have used with more cores; left out if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttled_ms: Option<u64>,
    /// The most bytes that they have had on GPUs; left out if it wasn't measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peak_gpu_memory: Option<u64>,
    /// The bytes that each of the attempt's GPUs has; left out if that isn't known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub card_memory: Option<u64>,
    /// Notes on how the attempt differed from running the command locally. They may come from the provider, so escape
    /// them before displaying them.
    pub notes: Vec<String>,
    /// The version of the input that the attempt had, from 1. The job's record lists the versions.
    #[serde(default)]
    pub input: u32,
}

/// What a task has used, or the most that any task of a job has. A figure that wasn't measured is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TaskUsage {
    /// The duration in milliseconds.
    pub duration_ms: u64,
    /// The processor time in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_ms: Option<u64>,
    /// The further processor time that it would have used with more cores.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttled_ms: Option<u64>,
    /// The most bytes of memory, without the page cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_memory: Option<u64>,
    /// The most bytes on GPUs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_gpu_memory: Option<u64>,
    /// The bytes that each of its GPUs has; for a job, those of the smallest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub card_memory: Option<u64>,
}

impl TaskResult {
    /// Returns what the attempt has used.
    pub const fn usage(&self) -> TaskUsage {
        let Self { duration_ms, cpu_ms, throttled_ms, peak_memory, peak_gpu_memory, card_memory, .. } = *self;
        TaskUsage { duration_ms, cpu_ms, throttled_ms, peak_memory, peak_gpu_memory, card_memory }
    }
}

impl TaskUsage {
    /// Returns the most of each figure.
    #[must_use]
    pub fn most(self, other: Self) -> Self {
        Self {
            duration_ms: self.duration_ms.max(other.duration_ms),
            cpu_ms: self.cpu_ms.max(other.cpu_ms),
            throttled_ms: self.throttled_ms.max(other.throttled_ms),
            peak_memory: self.peak_memory.max(other.peak_memory),
            peak_gpu_memory: self.peak_gpu_memory.max(other.peak_gpu_memory),
            card_memory: self.card_memory.into_iter().chain(other.card_memory).min(),
        }
    }
}

/// The input files and folders that a job distributes with `--scatter`. Each is only sent to the tasks that have its
/// path as their `--each` value.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct ScatteredInput {
    /// The tasks' `--each` values, as paths in the working folder; empty unless the job uses `--scatter`.
    pub paths: Vec<String>,
}

/// The options of a shell that may hold secrets. Its client doesn't store them, and needs them to restart it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct ShellOptions {
    /// The values of its variables, by their names.
    pub variables: std::collections::BTreeMap<String, String>,
    /// The command of its container, which ends with the user's program.
    pub command: Vec<String>,
    /// Its `--setup`.
    pub setup: Option<String>,
}

/// The state of a job's results and checkpoints on this node's disk.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct StoredResults {
    /// The finished tasks whose results are missing or damaged; `null` if the node can't tell yet. Retrying the job
    /// runs these tasks again.
    pub missing: Option<Vec<u32>>,
    /// The latest checkpoint of each task. One that has succeeded only has a checkpoint if it has left files besides its outputs.
    pub checkpoints: Vec<Checkpoint>,
}

/// The state of a task's files, from which it can resume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Checkpoint {
    /// The number of the task.
    pub task: u32,
    /// The size of the archive that contains the saved files, in bytes.
    pub size: u64,
    /// When this node stored the checkpoint, in milliseconds since 1970.
    pub saved_at: Time,
    /// Whether the task's next run starts from it. Otherwise, that takes a retry with `resume`.
    pub resumes: bool,
    /// Whether its task has succeeded.
    pub succeeded: bool,
    /// Whether its run had ended, so that a result has the same outputs.
    pub ended: bool,
    /// Its files that no result has.
    pub unique: FileCount,
}

/// Some files of a job.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct FileCount {
    /// The number of files and links.
    pub files: u64,
    /// Their total size.
    pub bytes: u64,
    /// The first few names. They come from a provider, so escape them before displaying them.
    pub names: Vec<String>,
}

impl FileCount {
    /// So many names fit into a line.
    const NAMED: usize = 5;

    /// Adds other files, and keeps the list of names short.
    pub fn add(&mut self, other: &Self) {
        self.files = self.files.saturating_add(other.files);
        self.bytes = self.bytes.saturating_add(other.bytes);
        for name in &other.names {
            if self.names.len() < Self::NAMED && !self.names.contains(name) {
                self.names.push(name.clone());
            }
        }
    }
}

/// The larger files in a result's archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ArchivedFiles {
    /// The files, in the order of the archive.
    pub files: Vec<ArchivedFile>,
}

/// A file in a result's archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ArchivedFile {
    /// Its path in the archive.
    pub path: String,
    /// The position of its contents in the archive.
    pub offset: u64,
    /// Its size in bytes.
    pub size: u64,
    /// The digests of its parts, in the internal format of the command line.
    pub chunks: String,
}

/// The optional body of `POST /v1/intents/{id}/retry`: changes for the tasks that run again.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RetryBody {
    /// The reference of a new working folder, from `POST /v1/inputs`. The tasks keep their `--each` values and standard
    /// input.
    pub input: Option<String>,
    /// The Git commit of the new working folder, which the tasks get as `TOMBOLO_COMMIT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The cores of each task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Quantity>,
    /// The memory of each task.
    pub memory: Option<Quantity>,
    /// The GPUs of each task, or its part of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu: Option<Quantity>,
    /// The time limit of each task.
    pub time: Option<Span>,
    /// The disk space for each of the job's containers, including the input files.
    pub storage: Option<Quantity>,
    /// Whether to delete the checkpoints, so that the tasks start over. The job must have ended.
    #[serde(default, rename = "fromStart")]
    pub from_start: bool,
    /// Whether the tasks continue in the working folders that they have left, now and whenever they run again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resume: bool,
    /// The digest of new registry logins, from `POST /v1/bundles`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logins: Option<Digest>,
    /// Whether the new registry logins may be sent to the providers that run the tasks.
    #[serde(default, rename = "sharesLogins", skip_serializing_if = "std::ops::Not::not")]
    pub shares_logins: bool,
}

/// A tar archive of a task's results, which contains `stdout`, `stderr` and the folder `files`. In a job with one
/// task, `deleted` has an empty folder for each input path that the task has deleted from its outputs. The archive comes
/// from a provider, so validate each path before extracting it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResultArchive {
    /// The archive's digest.
    pub digest: Digest,
    /// The archive's size in bytes.
    pub size: u64,
    /// The archive in Base64, if it is small. Larger archives must be requested separately.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<String>,
}

/// New output of a running task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct TaskOutput {
    /// An id for the task's current execution; `null` if the task isn't running. If this id differs from the `run` in
    /// your request, the output is returned from its beginning.
    pub run: Option<u64>,
    /// The task's standard output, in Base64.
    pub stdout: String,
    /// The task's standard error, in Base64.
    pub stderr: String,
}

/// The body of `POST /v1/inputs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InputBody {
    /// The job's input files, which must already have been uploaded. Files whose names end in `.tar` contain the
    /// working folder, and `values.json` contains the tasks' parameter values.
    pub files: Vec<LibraryFile>,
    /// The working folder in the internal format of the command line, instead of archives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<crate::TreeBody>,
}

/// The stored input of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobInput {
    /// The reference to use in the job's `in` field.
    pub reference: String,
}
