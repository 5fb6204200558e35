//! `/v1/intents/{id}/tasks`: the current state of each task of a job.

use kernel::NodeId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EnumValue, TaskResult};

/// A page of a job's tasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskPage {
    /// The tasks on this page.
    pub tasks: Vec<TaskStatus>,
    /// The words of the command that each task runs, with placeholders such as `{}`; empty if that is the image's own.
    pub command: Vec<String>,
}

/// One task of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskStatus {
    /// The task's number, starting at 1.
    pub task: u32,
    /// The task's values from `--each`, separated by spaces; empty if it has none. If the job has more than 16 MiB of
    /// values, this is empty until the task has a result.
    pub value: String,
    /// `failed` (with no retries left), `running`, `succeeded` or `pending`.
    pub state: EnumValue,
    /// The provider that is running the task, or else the one that ran its latest attempt.
    pub node: Option<NodeId>,
    /// The latest finished attempt, without its archive's `data`; `null` if none is stored.
    pub result: Option<TaskResult>,
}

/// A task, with the output of its latest finished attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskDetails {
    /// The task.
    #[serde(flatten)]
    pub status: TaskStatus,
    /// The end of the attempt's standard output.
    pub stdout: OutputTail,
    /// The end of the attempt's standard error.
    pub stderr: OutputTail,
}

/// The last 64 KiB of an output stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutputTail {
    /// The output, with invalid UTF-8 replaced. It comes from a provider, so escape it before displaying it.
    pub text: String,
    /// Number of earlier bytes that are left out.
    pub skipped: u64,
}
