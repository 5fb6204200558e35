//! `GET /v1/intents/{id}/explain`: why an intent waits, or why it runs where it does.

use kernel::{IntentId, NodeId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EnumValue, Rate};

/// The explanation of an intent's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// The intent.
    pub id: IntentId,
    /// Its name.
    pub name: String,
    /// Its phase.
    pub phase: EnumValue,
    /// The reason for its phase, if there is one.
    pub reason: Option<String>,
    /// The code of the refusal in that reason, such as `QuotaExceeded`; `null` for other reasons.
    #[serde(default)]
    pub refusal: Option<EnumValue>,
    /// Seconds for which it has waited to run; `null` if it has run.
    pub waited_s: Option<u64>,
    /// Seconds until it stops waiting; `null` if it has run.
    pub remaining_s: Option<u64>,
    /// Its position while it waits for capacity, and left out otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<super::Position>,
    /// Its schedules; left out if it has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<super::Schedule>,
    /// Its workloads. Replicas with the same requirements are grouped.
    pub workloads: Vec<ExplainedWorkload>,
}

/// The offers for a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedWorkload {
    /// The names of its replicas.
    pub replicas: Vec<String>,
    /// The nodes that run its replicas.
    pub nodes: Vec<NodeId>,
    /// The nodes in `nodes` that are currently disconnected.
    #[serde(default)]
    pub disconnected: Vec<NodeId>,
    /// The paths from this node to the other nodes that run its replicas.
    #[serde(default)]
    pub paths: Vec<TrafficPath>,
    /// The conditions on an offer, as for `tombolo discover`.
    pub selector: String,
    /// Number of known offers of this kind.
    pub offers: usize,
    /// The offers that meet all conditions, best first.
    pub matching: Vec<MatchingOffer>,
    /// The conditions that offers fail.
    pub failed: Vec<FailedCondition>,
    /// Changes that would let it run, a sentence each.
    pub remedies: Vec<String>,
}

/// The path of the traffic between this node and a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TrafficPath {
    /// The next node on it.
    pub via: NodeId,
    /// `direct`; `punched`, for a direct connection made by hole punching; or `supernode`, if a supernode relays the
    /// traffic.
    pub kind: EnumValue,
}

/// An offer that meets all conditions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MatchingOffer {
    /// Its provider.
    pub node: NodeId,
    /// The price of the smallest part that suffices.
    pub price: Rate,
    /// The reason for its rank.
    pub why: String,
}

/// A condition that offers fail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailedCondition {
    /// The condition.
    pub condition: String,
    /// Number of offers that fail it.
    pub offers: usize,
}
