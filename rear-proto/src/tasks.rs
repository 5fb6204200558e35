//! Tasks of jobs: the plans that a borrower gives to the workers of its slots, and their reports.
//!
//! A slot is a replica of a job, and runs one task after another. Its worker is the provider's program as the first process of the
//! job's container. The borrower reaches it at a port of the pod, so the provider's daemon and relays know nothing of tasks.
//!
//! These types travel as JSON, and readers ignore fields that they don't know.

use kernel::{Key, NodeId, Span};
use serde::{Deserialize, Serialize};

use crate::workload::Cause;

/// The word among the runtimes of offers for nodes that start workers.
pub const WORKERS: &str = "tasks";
/// The first word of the commands that hold the terminal of a shell, and attach to it. Workers run them with their own program.
pub const SHELL_PROGRAM: &str = "tombolo-shell";
/// The time that a task gets to save its work after SIGTERM, as with Slurm and Kubernetes.
pub const STOP_GRACE: Span = Span::secs(30);
/// The port of a pod at which its worker listens: unregistered, and above those that Linux gives to connections.
pub const WORKER_PORT: u16 = 61_011;
/// The volume of a worker, with the working folder and the results.
pub const JOB_FOLDER: &str = "/job";
/// The folder on that volume in which results wait.
pub const RESULTS_FOLDER: &str = "results";
/// The file on that volume with the [`ReturnAddress`] of the results. A worker that exits without any removes it.
pub const RETURN_ADDRESS_FILE: &str = "results/address";
/// The extension of a copy of such results, while it is being written.
pub const INCOMPLETE_EXTENSION: &str = "part";
/// The folder with the packed input of the job.
pub const INPUT_FOLDER: &str = "/.tombolo/input";
/// The variable with the key that a worker demands from its borrower.
pub const KEY_VARIABLE: &str = "TOMBOLO_WORKER_KEY";
/// The variable that makes a worker leave the changes of each task to the next one.
pub const SHARED_FOLDER_VARIABLE: &str = "TOMBOLO_SHARED_FOLDER";
/// The variable in which a provider tells a worker the image's entrypoint, if the job's command replaces that.
pub const SKIPPED_ENTRYPOINT_VARIABLE: &str = "TOMBOLO_SKIPPED_ENTRYPOINT";
/// The variable with the memory limit, in bytes, at which a worker's container was killed. A worker that is started with it only
/// stores the result of the task that was running, and fails if there was none.
pub const SALVAGE_VARIABLE: &str = "TOMBOLO_SALVAGE";
/// The variables with the number of a task's CPUs. Without them, libraries start a thread for each CPU of the machine.
pub const CPU_VARIABLES: [&str; 3] = ["TOMBOLO_CPUS", "OMP_NUM_THREADS", "PYTHON_CPU_COUNT"];
/// The variable in which a provider describes a worker's GPUs, as the JSON of a [`Card`].
pub const GPU_VARIABLE: &str = "TOMBOLO_GPU";

/// The kind of GPU that a task has had, as far as its provider knows it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Card {
    /// The model, such as `NVIDIA L4`.
    pub model: Option<String>,
    /// The version of the driver.
    pub driver: Option<String>,
    /// The bytes of each.
    pub memory: Option<u64>,
}
/// The variable with the memory limit, in bytes, of a worker that runs without a container engine. Such a worker enforces the
/// limit itself, accepts connections at the socket that is its standard input, prints [`READY_LINE`] once it does, and exits when
/// nobody reads its standard output.
pub const UNMANAGED_VARIABLE: &str = "TOMBOLO_UNMANAGED_MEMORY";
/// What such a worker prints.
pub const READY_LINE: &str = "the worker is ready";
/// The variable that names a file with further variables for a worker or a command, in the format of `/proc/1/environ`.
pub const INHERIT_VARIABLE: &str = "TOMBOLO_INHERIT";
/// The variable that marks the processes of a token's command. Such a command starts with `env` and this variable.
pub const MARK_VARIABLE: &str = "TOMBOLO_COMMAND";
/// The first word of the command that connects its standard streams to a port in a job's container.
pub const PORT_PROGRAM: &str = "tombolo-port";
/// The name whose TXT records list the hosts that a pod's name server has refused to look up.
pub const REFUSED_HOSTS_NAME: &str = "refused.tombolo.internal";
/// The variable with the number of the task.
pub const TASK_VARIABLE: &str = "TOMBOLO_TASK";
/// The variable with the number of all tasks.
pub const COUNT_VARIABLE: &str = "TOMBOLO_TASKS";
/// The variable with the Git commit of a job's files.
pub const COMMIT_VARIABLE: &str = "TOMBOLO_COMMIT";
/// The variable that tells a worker which variables have placeholders: their names, with `=` between them.
pub const TEMPLATES_VARIABLE: &str = "TOMBOLO_TEMPLATES";
/// The variable that tells a worker how often retries have replaced its job's input.
pub const REPLACEMENTS_VARIABLE: &str = "TOMBOLO_INPUT_REPLACEMENTS";
/// The variable in which a provider tells a worker the digests of its image, with spaces between them. That of the image's registry
/// comes first, if it is known.
pub const IMAGE_VARIABLE: &str = "TOMBOLO_IMAGE_DIGESTS";
/// The variable with a digest that a worker's image must have. Otherwise its tasks fail without running.
pub const EXPECTED_IMAGE_VARIABLE: &str = "TOMBOLO_EXPECTED_IMAGE";
/// The text in a command that stands for the number of the task.
pub const NUMBER_PLACEHOLDER: &str = "{#}";
/// The most tasks of a job.
pub const MAX_TASKS: u32 = 100_000;

/// The settings of a job that its workers need.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Brief {
    /// The value of [`KEY_VARIABLE`].
    pub key: Key,
    /// The number of tasks.
    pub count: u32,
    /// The files, folders and patterns of the working folder that come back.
    pub out: Vec<String>,
    /// A command for `sh` that runs before the first task.
    pub setup: Option<String>,
    /// The longest time of a task.
    pub time: Option<Span>,
    /// Whether a task continues in its working folder when it runs again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resumes: bool,
    /// The bytes of the contract's storage.
    pub storage: u64,
    /// The lease of the borrower's contracts. A worker without tasks ends after so long without its borrower.
    pub lease: Span,
    /// Set if the worker's provider may end before the borrower has all results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_address: Option<ReturnAddress>,
}

/// Where results belong that have outlasted their worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReturnAddress {
    /// The borrower.
    pub node: NodeId,
    /// Names the job, which only the borrower and its providers can do.
    pub job: Key,
}

/// One run of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(u32, u32)", into = "(u32, u32)")]
pub struct Attempt {
    /// The task, from 1.
    pub task: u32,
    /// One more than the task's failures so far. A run that is lost with its slot is repeated under the same number.
    pub number: u32,
}

impl Attempt {
    /// Returns the attempt of a task that has never failed.
    pub const fn first(task: u32) -> Self {
        Self { task, number: 1 }
    }
}

impl From<(u32, u32)> for Attempt {
    fn from((task, number): (u32, u32)) -> Self {
        Self { task, number }
    }
}

impl From<Attempt> for (u32, u32) {
    fn from(attempt: Attempt) -> Self {
        (attempt.task, attempt.number)
    }
}

/// The work of a slot. Each plan replaces the one before: the worker kills a task that the new one lacks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Plan {
    /// The tasks in the order of their start. The worker skips those that it has run.
    pub tasks: Vec<Attempt>,
    /// The tasks that follow while the borrower is away.
    pub share: Share,
}

/// A slot's part of the tasks that no slot has got yet.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Share {
    /// The distance between two tasks of a range: the number of slots.
    pub step: u32,
    /// The first and the last task of each range.
    pub ranges: Vec<(u32, u32)>,
}

impl Share {
    /// Removes and returns the first task.
    pub fn pop(&mut self) -> Option<u32> {
        let (first, last) = self.ranges.first_mut()?;
        let task = *first;
        match task.checked_add(self.step.max(1)).filter(|next| next <= last) {
            Some(next) => *first = next,
            None => drop(self.ranges.remove(0)),
        }
        Some(task)
    }
}

/// The tasks that a worker has begun, until the borrower has stored their results.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Progress {
    /// The task that runs.
    pub running: Option<Attempt>,
    /// The tasks whose results wait.
    pub finished: Vec<Attempt>,
}

/// The end of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskEnd {
    /// The attempt.
    pub attempt: Attempt,
    /// The cause of its failure; `None` after a success.
    pub failure: Option<Cause>,
    /// Its duration.
    pub duration: Span,
}

/// Returns the sentence for the failure of a task.
pub fn describe(failure: Cause) -> String {
    match failure {
        Cause::Exited(code) => return format!("exited with code {code}"),
        Cause::NotStarted => "could not start",
        Cause::TooLarge => "too large for its provider",
        Cause::NoRoom => "found no room in its provider's library",
        Cause::Crashed => "crashed",
        Cause::OutOfMemory => "out of memory",
        Cause::TimeLimit => "exceeded its time limit",
        Cause::DiskLimit => "exceeded its disk limit",
        Cause::Unhealthy => "failed a probe",
        Cause::Lost => "lost with its provider",
        Cause::CutOff => "took longer than its allocations lasted: save checkpoints, or use longer allocations",
    }
    .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_yields_each_task_of_its_ranges_once() {
        let mut share = Share { step: 3, ranges: vec![(2, 9), (14, 14), (u32::MAX - 1, u32::MAX)] };
        let tasks: Vec<_> = std::iter::from_fn(|| share.pop()).collect();
        assert_eq!(tasks, [2, 5, 8, 14, u32::MAX - 1]);
    }
}
