//! The record of a job, which says what made its results. Nodes and users store these types, so new fields need a default.

use std::collections::{BTreeMap, BTreeSet};

use kernel::IntentId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The intent file of a job, with a `status` that says what the job ran with. It has no values of variables, and a
/// marker such as `<hidden:TOKEN>` in place of each login, token, key or password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobRecord {
    /// Always `tombolo/v1`.
    pub api_version: String,
    /// Always `Intent`.
    pub kind: String,
    /// The job's `name`.
    pub metadata: BTreeMap<String, String>,
    /// The job's command, resources and conditions, as in an intent file.
    pub spec: Value,
    /// What the job ran with.
    pub status: RecordStatus,
}

/// The part of a job's record that an intent file can't express.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordStatus {
    /// The job's id.
    pub id: IntentId,
    /// When the job was submitted, in RFC 3339.
    pub submitted: String,
    /// The jobs whose results it got with `--after`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<IntentId>,
    /// Those of them that were named with `--after-any`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_any: Vec<IntentId>,
    /// The lists from `--each`. There is a task for each combination, and the last list changes fastest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<ValueList>,
    /// Whether the job is a sweep although it has only one task; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sweep_of_one: bool,
    /// A short digest of each hidden value, salted with the job's id, by the name in its marker.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hidden: BTreeMap<String, String>,
    /// If the job repeats one task of another job, the number of that task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<u32>,
    /// If the job repeats one task of another job, how many tasks that job had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of_tasks: Option<u32>,
    /// The tasks that have a result, grouped by what made it.
    #[serde(default)]
    pub runs: Vec<TaskRuns>,
    /// What the latest runs of the first 20 tasks have used, by the task's number.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub usage: BTreeMap<String, super::TaskUsage>,
    /// The most that the latest run of any task has used; left out unless several tasks have run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most_used: Option<super::TaskUsage>,
    /// What the user's machine has contributed; left out unless the client has described that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<JobOrigin>,
    /// The versions of the input, oldest first.
    #[serde(default)]
    pub inputs: Vec<InputVersion>,
}

/// The values of one `--each` list, or of one column of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ValueList {
    /// The name of their placeholder, if they have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The values.
    pub values: Vec<String>,
    /// Whether they are a further column of a table, which advances with the list before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_column: bool,
}

/// Tasks whose latest results came from the same input, image and kind of GPU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskRuns {
    /// Their numbers, such as `1-4,7`.
    pub tasks: String,
    /// The version of their input.
    pub input: u32,
    /// Their image, as `NAME@sha256:DIGEST`, or as `sha256:DIGEST` if no registry's digest is known; `null` if their
    /// provider didn't report it.
    pub image: Option<String>,
    /// The model of their GPUs; left out if they had none, or their provider didn't report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu: Option<String>,
    /// The version of the driver for those GPUs; left out likewise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<String>,
}

/// What a job got from the user's machine, other than its input.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct JobOrigin {
    /// The image or the WebAssembly file, as the user named it.
    pub program: String,
    /// The sources of the tasks' values, as the user named them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub each: Vec<String>,
    /// The names of the user's environment variables.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub variables: BTreeSet<String>,
    /// A short, salted digest of each variable's value, if the client has described it.
    #[serde(rename = "variableDigests", skip_serializing_if = "BTreeMap::is_empty")]
    pub variable_digests: BTreeMap<String, String>,
    /// The installed packages, by their folder in the container.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub packages: BTreeMap<String, RecordedPackages>,
    /// The mounted local files, by their path in the container.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub mounts: BTreeMap<String, RecordedMount>,
    /// The digest of the tasks' standard input.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stdin: Option<String>,
    /// Whether `--here` has kept the job from the lab's node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub here: bool,
    /// The random text in the digests that start with `salted:`, and in those of variables.
    pub salt: String,
}

/// Packages that were installed for a job.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct RecordedPackages {
    /// The file that lists them.
    pub file: String,
    /// The version of each Python package.
    pub versions: BTreeMap<String, String>,
    /// The version of each conda package; left out if none is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub conda: BTreeMap<String, String>,
    /// Whether some were made from local files that aren't the job's input, so that only the commit describes those; left out if not.
    #[serde(rename = "fromUnsentFiles", default, skip_serializing_if = "std::ops::Not::not")]
    pub from_unsent_files: bool,
}

/// A local folder or file that a job has mounted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct RecordedMount {
    /// Its path on the user's machine.
    pub source: String,
    /// The digest of each file.
    pub files: BTreeMap<String, String>,
}

/// The working folder of a job, as it was submitted or as a retry has replaced it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct InputVersion {
    /// Its number, from 1, which the node assigns.
    pub version: u32,
    /// The Git commit, followed by `-dirty` if there were uncommitted changes; `null` outside a repository.
    pub commit: Option<String>,
    /// Where its files came from, each as `SOURCE[:PATH]`.
    pub sources: Vec<String>,
    /// The digest of each file from these sources, unless the results of an earlier job have replaced it.
    pub files: BTreeMap<String, String>,
    /// The digest of each file that `--after` has added; left out until the earlier jobs have succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_results: Option<BTreeMap<String, String>>,
}

/// The body of `PUT /v1/intents/{id}/record`: the parts of a job's record that only its client knows.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordBody {
    /// What the job has got from the user's machine; `null` keeps what the record has.
    pub origin: Option<JobOrigin>,
    /// The job's current input.
    pub input: InputVersion,
}
