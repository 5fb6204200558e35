//! `GET /v1/ratings`: reliability of other nodes.

use kernel::{NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The reliability of a node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rating {
    /// The node's id.
    pub peer: NodeId,
    /// The node's reliability, from 0 (worst) to 1 (best). A node with no history scores 0.5.
    pub score: f64,
    /// Number of contracts with the node.
    pub contracts: u64,
    /// Number of contracts with the node that failed.
    pub failures: u64,
    /// The typical round-trip time in milliseconds.
    pub round_trip_ms: Option<u32>,
    /// Seconds since the node's last message.
    #[schemars(transform = crate::volatile::mark)]
    pub last_heard_s: u64,
    /// The time of the node's last message, in milliseconds since 1970; none if it has never sent one.
    #[schemars(transform = crate::volatile::mark)]
    pub last_heard_at: Option<Time>,
}
