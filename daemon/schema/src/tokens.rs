//! `/v1/tokens`: tokens with limited rights.

use std::{fmt, str::FromStr};

use kernel::{Span, Time};
use rear_proto::user::UserName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A token's permissions. `operate` includes `read`, and `admin` includes both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// To read everything except logs, files and secrets.
    Read,
    /// Also to run workloads, and to trade with capacity.
    Operate,
    /// Everything: also members, partners, zones, federations and tokens.
    Admin,
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Operate => "operate",
            Self::Admin => "admin",
        })
    }
}

impl FromStr for Scope {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let all = [Self::Read, Self::Operate, Self::Admin];
        let found = all.into_iter().find(|scope| scope.to_string().eq_ignore_ascii_case(text));
        found.ok_or_else(|| format!("unknown scope '{text}': use read, operate or admin"))
    }
}

/// A token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// The token's name.
    pub name: String,
    /// The token's user; left out if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// The token's permissions.
    pub scope: Scope,
    /// When the token was created, in milliseconds since 1970.
    pub created_at: Time,
    /// When the token expires, in milliseconds since 1970.
    pub expires_at: Time,
    /// Seconds until the token expires.
    #[schemars(transform = crate::volatile::mark)]
    pub expires_in_s: u64,
}

/// The body of `POST /v1/tokens`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenBody {
    /// A name that identifies the token.
    pub name: String,
    /// Restricts the token to the workloads of this user. It can't be combined with the scope `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// The token's permissions.
    pub scope: Scope,
    /// How long the token is valid; 90 days by default.
    pub ttl: Option<Span>,
}

/// A new token. It is only shown once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NewToken {
    /// The token's name.
    pub name: String,
    /// The token's permissions.
    pub scope: Scope,
    /// The token itself.
    pub token: String,
    /// When the token expires, in milliseconds since 1970.
    pub expires_at: Time,
}

/// The response to revoking a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Revoked {
    /// The name of the token.
    pub name: String,
    /// The token's user; left out if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// Always `true`.
    pub revoked: bool,
    /// The active intents of the token's user, as `NAME@USER`; left out if there are none. Revoking the token doesn't
    /// stop them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intents: Vec<String>,
}
