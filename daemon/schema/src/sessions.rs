//! `/v1/sessions`: how the dashboard logs in.

use kernel::{Span, Time};
use rear_proto::user::UserName;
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

/// A single-use code that lets a browser log in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SessionCode {
    /// The single-use login code.
    pub code: String,
    /// When the code expires, in milliseconds since 1970.
    pub expires_at: Time,
}

/// The body of `POST /v1/sessions/exchange`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExchangeBody {
    /// The single-use login code.
    pub code: String,
    /// Whether the browser wants a key that lets it log in again later.
    #[serde(default)]
    pub remember: bool,
    /// The key from the browser's earlier login, if any. If a login code is used twice, it may have been stolen, so the
    /// node logs out the browser that used it first. That doesn't happen if the second request includes the key from
    /// the first login, which shows that both come from the same browser.
    #[serde(default)]
    pub key: Option<String>,
}

/// The body of `POST /v1/sessions/resume`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResumeBody {
    /// The key that the browser received when it logged in.
    pub key: String,
}

/// A browser session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Session {
    /// The session's token.
    pub token: String,
    /// The session's permissions, which are those of the token that created the login code.
    pub scope: Scope,
    /// The user whose workloads the session is limited to; left out if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// When the session ends, in milliseconds since 1970.
    pub expires_at: Time,
    /// A key that lets the browser log in again for the next 30 days. Left out if the browser didn't ask for a key, or
    /// already got one with this login code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Whether the session is read-only, because the node has restarted since the browser got its key.
    pub reduced: bool,
}
