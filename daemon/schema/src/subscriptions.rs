//! `/v1/subscriptions`: repeated queries to partners.

use kernel::{FlavourId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// A subscription that fetches a partner's offers, at an interval or on request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Subscription {
    /// The subscription's number.
    pub id: u64,
    /// Your name for the partner, or its key if it is no longer a partner.
    pub partner: String,
    /// Which offers to fetch.
    pub selector: String,
    /// The id of a single offer to fetch; `null` if all offers that match `selector` are fetched.
    pub flavour: Option<FlavourId>,
    /// How often the offers are fetched: `manual` (only on request), `once`, or an interval such as `30s`.
    pub interval: String,
    /// Whether the subscription fetches complete `offers` or only their `names`.
    pub detail: EnumValue,
    /// Seconds since the last run.
    #[schemars(transform = crate::volatile::mark)]
    pub ran_s_ago: Option<u64>,
    /// The time of the latest run, in milliseconds since 1970.
    pub ran_at: Option<Time>,
    /// Number of fetched offers.
    pub offers: usize,
    /// The changes found by the last run; `null` if that run failed.
    pub last: Option<Changes>,
    /// Why the last fetch failed, as a chain of errors that ends with the root cause.
    pub failure: Option<Vec<String>>,
}

/// The changes that a subscription found when it fetched a partner's offers.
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
    /// A filter for the offers to fetch, such as `cpu>=2`. If it is empty, all offers are fetched.
    #[serde(default)]
    pub selector: String,
    /// The id of the only offer to fetch.
    pub flavour: Option<String>,
    /// How often to fetch the offers: `manual` (only on request, the default), `once`, or an interval such as `30s`.
    pub interval: Option<String>,
    /// Whether to fetch complete `offers` (the default) or only their `names`.
    pub detail: Option<String>,
}

/// The response to a change of a subscription.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubscriptionChanged {
    /// The subscription's number.
    pub id: u64,
}
