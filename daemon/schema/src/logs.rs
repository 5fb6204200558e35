//! `GET /v1/intents/{id}/logs`: output of a replica.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// Lines of a replica's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Logs {
    /// The lines.
    pub lines: Vec<LogLine>,
    /// The number of the next line, for the next request.
    pub next: u64,
    /// Whether the log is complete.
    #[serde(default)]
    pub ended: bool,
    /// The replica that has printed the lines.
    pub workload: Option<String>,
    /// An id that changes whenever the replica is placed again, which starts a new log; left out once the replica has
    /// ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<String>,
    /// The number of lines before `next` that were skipped because other services printed them; left out unless the requested
    /// service shares its workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<u64>,
}

/// A line of a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LogLine {
    /// The line's number, from 0.
    pub seq: u64,
    /// `stdout` or `stderr`.
    pub stream: EnumValue,
    /// The text, without the line break.
    pub text: String,
    /// The service that printed it; left out unless several share the workload, and their provider tells them apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
}
