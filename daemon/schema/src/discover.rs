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
    /// The node that told this node about the offer.
    pub seen_via: NodeId,
    /// Seconds since this node last heard about the offer.
    #[schemars(transform = crate::volatile::mark)]
    pub age_s: u64,
    /// When this node last heard about the offer, in milliseconds since 1970.
    #[schemars(transform = crate::volatile::mark)]
    pub seen_at: Option<Time>,
}

/// An offer from another node, with its rank among the offers that this node could use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Candidate {
    /// The offer.
    #[serde(flatten)]
    pub seen: ReportedOffer,
    /// The offer's rank, where 1 is the best; `null` if the offer has no capacity left.
    pub rank: Option<usize>,
    /// The reason for the offer's rank.
    pub why: String,
}

/// The body of `POST /v1/discover`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DiscoverBody {
    /// A filter for the offers, such as `cpu>=2`. If it is empty, all offers match.
    #[serde(default)]
    pub selector: String,
    /// Maximum number of offers to return.
    pub limit: Option<usize>,
    /// Whether to also list the offers that don't match, with the reason for each.
    #[serde(default)]
    pub explain: bool,
}

/// The result of a search.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Discovered {
    /// The matching offers.
    pub candidates: Vec<Candidate>,
    /// The offers that were excluded, with the reason for each. Only filled in if the request sets `explain`.
    pub ruled_out: Vec<ExcludedOffer>,
    /// Whether there may be more matches.
    pub partial: bool,
    /// Number of queried nodes that have not responded.
    pub silent: u32,
    /// Number of queried nodes.
    pub asked: u32,
    /// One sentence for each partner that reported having no matching offer; only if an explanation was requested.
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
}
