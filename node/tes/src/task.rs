//! The types of TES 1.1, with the names of their fields in JSON.

use std::{collections::BTreeMap, path::Path};

use kernel::Time;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::pattern::Pattern;

/// The backend parameter with the number of GPUs, which WDL's runtime attribute has as its name.
pub(crate) const GPU_PARAMETER: &str = "gpuCount";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Task {
    pub(crate) id: String,
    pub(crate) state: State,
    pub(crate) name: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) inputs: Vec<Input>,
    pub(crate) outputs: Vec<Output>,
    pub(crate) resources: Resources,
    pub(crate) executors: Vec<Executor>,
    pub(crate) volumes: Vec<String>,
    pub(crate) tags: BTreeMap<String, String>,
    /// One for each run. The last one exists from the start.
    pub(crate) logs: Vec<TaskLog>,
    pub(crate) creation_time: Option<String>,
}

/// `Unknown`, `Paused` and `Preempted` only occur in filters. A preempted task runs again by itself, and Cromwell would wait for ever
/// for one in that state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum State {
    Unknown,
    #[default]
    Queued,
    Initializing,
    Running,
    Paused,
    Complete,
    ExecutorError,
    SystemError,
    Canceled,
    Preempted,
    Canceling,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum FileType {
    #[default]
    File,
    Directory,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Input {
    pub(crate) name: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) url: Option<String>,
    pub(crate) path: String,
    #[serde(default, rename = "type")]
    pub(crate) kind: FileType,
    pub(crate) content: Option<String>,
    pub(crate) streamable: Option<bool>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Output {
    pub(crate) name: Option<String>,
    pub(crate) description: Option<String>,
    pub(crate) url: String,
    pub(crate) path: String,
    pub(crate) path_prefix: Option<String>,
    #[serde(default, rename = "type")]
    pub(crate) kind: FileType,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Resources {
    pub(crate) cpu_cores: Option<u32>,
    pub(crate) preemptible: Option<bool>,
    pub(crate) ram_gb: Option<f64>,
    pub(crate) disk_gb: Option<f64>,
    pub(crate) zones: Vec<String>,
    pub(crate) backend_parameters: BTreeMap<String, String>,
    pub(crate) backend_parameters_strict: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Executor {
    pub(crate) image: String,
    pub(crate) command: Vec<String>,
    pub(crate) workdir: Option<String>,
    pub(crate) stdin: Option<String>,
    pub(crate) stdout: Option<String>,
    pub(crate) stderr: Option<String>,
    #[serde(default)]
    pub(crate) env: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) ignore_error: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct TaskLog {
    pub(crate) logs: Vec<ExecutorLog>,
    pub(crate) metadata: BTreeMap<String, String>,
    pub(crate) start_time: Option<String>,
    pub(crate) end_time: Option<String>,
    pub(crate) outputs: Vec<OutputFileLog>,
    pub(crate) system_logs: Option<Vec<String>>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct ExecutorLog {
    pub(crate) stdout: Option<String>,
    pub(crate) stderr: Option<String>,
    pub(crate) exit_code: i32,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct OutputFileLog {
    pub(crate) url: String,
    pub(crate) path: String,
    pub(crate) size_bytes: String,
}

impl Task {
    /// Removes what the view `BASIC` leaves out.
    pub(crate) fn make_basic(&mut self) {
        self.inputs.iter_mut().for_each(|input| input.content = None);
        for log in &mut self.logs {
            log.system_logs = None;
            for executor in &mut log.logs {
                executor.stdout = None;
                executor.stderr = None;
            }
        }
    }

    /// Adds lines to the system log of the last run.
    pub(crate) fn note(&mut self, lines: Vec<String>) {
        if let Some(log) = self.logs.last_mut() {
            log.system_logs.get_or_insert_default().extend(lines);
        }
    }

    /// Returns the paths that its executors name.
    pub(crate) fn executor_paths(&self) -> impl Iterator<Item = &String> {
        let paths = self.executors.iter().flat_map(|one| [&one.workdir, &one.stdin, &one.stdout, &one.stderr]);
        paths.flatten()
    }
}

impl State {
    pub(crate) const fn has_ended(self) -> bool {
        matches!(self, Self::Complete | Self::ExecutorError | Self::SystemError | Self::Canceled | Self::Preempted)
    }
}

impl Input {
    /// Returns the URL, unless the content takes its place.
    pub(crate) fn source(&self) -> Option<&str> {
        let has_content = self.content.as_ref().is_some_and(|content| !content.is_empty());
        self.url.as_deref().filter(|url| !url.is_empty() && !has_content)
    }
}

impl Output {
    /// Returns the wildcards of its path, and the prefix that their matches lose. Without a prefix, the path is literal.
    pub(crate) fn wildcards(&self) -> Option<(Pattern, &Path)> {
        let prefix = self.path_prefix.as_ref().filter(|prefix| !prefix.is_empty())?;
        Some((Pattern::new(&self.path)?, Path::new(prefix)))
    }
}

/// Returns a time as in RFC 3339.
pub(crate) fn timestamp(time: Time) -> Option<String> {
    Some(jiff::Timestamp::from_millisecond(time.0.try_into().ok()?).ok()?.to_string())
}

/// Removes all fields that are `null`. The specification has none, but clients send them for what they leave out.
pub(crate) fn remove_nulls(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|_, field| !field.is_null());
        fields.values_mut().for_each(remove_nulls);
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(remove_nulls);
    }
}
