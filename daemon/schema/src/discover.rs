//! `GET /v1/candidates` and `POST /v1/discover`: offers of other nodes.

use kernel::{NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Flavour;

/// An offer of another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedOffer {
    /// The offer.
    #[serde(flatten)]
    pub flavour: Flavour,
    /// The node that has reported the offer.
    pub seen_via: NodeId,
    /// Seconds since the offer was last reported.
    #[schemars(transform = crate::volatile::mark)]
    pub age_s: u64,
    /// When the offer was last reported, in milliseconds since 1970.
    #[serde(default)]
    #[schemars(transform = crate::volatile::mark)]
    pub seen_at: Option<Time>,
}

/// An offer of another node, ranked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Candidate {
    /// The offer.
    #[serde(flatten)]
    pub seen: ReportedOffer,
    /// The offer's rank among the usable candidates, from 1; `null` for the others.
    pub rank: Option<usize>,
    /// The reason for the offer's rank.
    pub why: String,
}

/// The body of `POST /v1/discover`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DiscoverBody {
    /// Which offers to find; all if empty.
    #[serde(default)]
    pub selector: String,
    /// Maximum number of flavours to return.
    pub limit: Option<usize>,
    /// Whether to explain why other candidates don't match.
    #[serde(default)]
    pub explain: bool,
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Discovered {
    /// The matching offers.
    pub candidates: Vec<Candidate>,
    /// The other offers, with the reason; only if an explanation was requested.
    #[serde(default)]
    pub ruled_out: Vec<ExcludedOffer>,
    /// Whether there may be more matches.
    pub partial: bool,
    /// Number of queried nodes that have not responded.
    pub silent: u32,
    /// Number of queried nodes.
    pub asked: u32,
    /// One sentence for each partner that reported having no matching offer; only if an explanation was requested.
    #[serde(default)]
    pub remarks: Vec<String>,
}

/// An offer that doesn't match a filter, or that is not trusted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ExcludedOffer {
    /// The offer.
    pub candidate: ReportedOffer,
    /// The filter that the offer doesn't match; left out if the offer is not trusted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// The offer's value for the property that the filter tests; left out if the offer is not trusted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has: Option<String>,
    /// Why the offer is not trusted; left out if a filter has excluded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected: Option<String>,
    /// Former name of `rejected`.
    #[schemars(extend("deprecated" = true))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disbelieved: Option<String>,
}
