//! `/v1/subscriptions`: repeated queries to partners.

use kernel::{FlavourId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// A repeated query to a partner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Subscription {
    /// The subscription's number.
    pub id: u64,
    /// Your name for the partner, or its key if it is no longer a partner.
    pub partner: String,
    /// Which offers to fetch.
    pub selector: String,
    /// The only offer to fetch; `null` for all that match.
    pub flavour: Option<FlavourId>,
    /// `manual`, `once`, or a time span.
    pub interval: String,
    /// `offers` or `names`.
    pub detail: EnumValue,
    /// Seconds since the last run.
    #[schemars(transform = crate::volatile::mark)]
    pub ran_s_ago: Option<u64>,
    /// The time of the latest run, in milliseconds since 1970.
    #[serde(default)]
    pub ran_at: Option<Time>,
    /// Number of fetched offers.
    pub offers: usize,
    /// The changes found by the last run; `null` if that run failed.
    pub last: Option<Changes>,
    /// Why the last run has failed: the failed operations, from the outermost to the innermost.
    pub failure: Option<Vec<String>>,
}

/// The changes found by one run of a subscription.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Changes {
    /// New offers.
    pub new: Vec<FlavourId>,
    /// Changed offers.
    pub changed: Vec<FlavourId>,
    /// Offers that no longer exist.
    pub vanished: Vec<FlavourId>,
}

/// The body of `POST /v1/subscriptions`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubscribeBody {
    /// Your name for the partner.
    pub partner: String,
    /// Which offers to fetch; all if empty.
    #[serde(default)]
    pub selector: String,
    /// The id of the only offer to fetch.
    pub flavour: Option<String>,
    /// `manual`, `once`, or a time span; `manual` by default.
    pub interval: Option<String>,
    /// `offers` or `names`; `offers` by default.
    pub detail: Option<String>,
}

/// The response to a change of a subscription.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubscriptionChanged {
    /// The subscription's number.
    pub id: u64,
}
