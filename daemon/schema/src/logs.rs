//! `GET /v1/intents/{id}/logs`: output of a replica.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::LogStream;

/// Lines of a replica's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Logs {
    /// The lines.
    pub lines: Vec<LogLine>,
    /// The number of the next line. Pass it as `from` to continue reading.
    pub next: u64,
    /// Whether the log is complete, because the replica has ended or is stopped.
    pub ended: bool,
    /// The replica that has printed the lines.
    pub workload: Option<String>,
    /// An id that changes whenever the replica is placed again, which may start a new log; left out while the replica is
    /// stopped, and once it has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<String>,
    /// The number of lines before `next` that were skipped because other services printed them. Only included if the
    /// requested service runs in the same workload as other services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<u64>,
}

/// A line of a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// The line's number, from 0.
    pub seq: u64,
    /// `stdout` or `stderr`.
    pub stream: LogStream,
    /// The text, without the line break.
    pub text: String,
    /// The service that printed the line. Only included if the workload runs several services, and its provider records
    /// which one printed each line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
}
