//! `/v1/sessions`: how the dashboard logs in.

use kernel::{Span, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Scope;

/// The body of `POST /v1/sessions`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionBody {
    /// How long the code is valid: a minute by default, 10 minutes at most.
    pub ttl: Option<Span>,
}

/// A code with which a browser can log in once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionCode {
    /// The code.
    pub code: String,
    /// When the code expires, in milliseconds since 1970.
    pub expires_at: Time,
}

/// The body of `POST /v1/sessions/exchange`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExchangeBody {
    /// The code.
    pub code: String,
    /// Whether the browser wants a key that lets it log in again later.
    #[serde(default)]
    pub remember: bool,
    /// The browser's existing key. If it was issued for the same code, reusing the code doesn't end the session.
    #[serde(default)]
    pub key: Option<String>,
}

/// The body of `POST /v1/sessions/resume`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResumeBody {
    /// The key of the browser.
    pub key: String,
}

/// The session of a browser.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Session {
    /// The session's token.
    pub token: String,
    /// The session's permissions, which are those of the token that created the login code.
    pub scope: Scope,
    /// When the session ends, in milliseconds since 1970.
    pub expires_at: Time,
    /// A new key for the browser, which lasts 30 days; left out if the browser didn't ask for a key, or already got one
    /// with this login code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Whether the session is read-only, because the node has restarted since the browser got its key.
    #[serde(default)]
    pub reduced: bool,
}
