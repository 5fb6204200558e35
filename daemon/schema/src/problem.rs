//! Errors, as problem documents (RFC 9457).

use std::fmt;

use rear_proto::Code;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::EnumValue;

/// An error response from the API. Any field may be missing if the response comes from something other than the daemon,
/// such as a proxy.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiError {
    /// Always `about:blank`, which means that no page describes the error.
    #[serde(rename = "type")]
    pub kind: EnumValue,
    /// A general description of this type of error.
    pub title: EnumValue,
    /// The HTTP status.
    pub status: u16,
    /// The details of this error.
    pub detail: String,
    /// The error code, such as `NotFound`.
    pub reason: EnumValue,
    /// The delay before a retry, in milliseconds.
    pub retry_after_ms: Option<u64>,
}

/// The `reason` of an error while the daemon stops.
pub const STOPPING: &str = "Stopping";
/// The `reason` of an error if the lab's node that manages a member's jobs doesn't respond.
pub const LAB_UNREACHABLE: &str = "LabUnreachable";
/// The `reason` of an error if the lab's node accepts no calls from a member.
pub const LAB_REFUSES: &str = "LabRefuses";

impl ApiError {
    /// Parses the body of an error response. The result always has a `reason`, even if another server responded.
    pub fn read(status: impl fmt::Display, answer: &Value) -> Self {
        let mut refused = Self::deserialize(answer).unwrap_or_default();
        if refused.reason.is_empty() {
            refused.reason = if refused.title.is_empty() { status.to_string().into() } else { refused.title.clone() };
        }
        refused
    }

    /// Returns the code of the refusal; `None` for other errors, and for codes that this version doesn't know.
    pub fn code(&self) -> Option<Code> {
        Code::from_name(&self.reason)
    }

    /// Returns whether the call has failed because the daemon is stopping.
    pub fn is_stopping(&self) -> bool {
        self.reason == STOPPING
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.reason, self.detail)
    }
}

impl std::error::Error for ApiError {}
