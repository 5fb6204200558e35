//! `GET /v1/domain`: the capacity of the whole domain.

use kernel::{NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Capacity, EnumValue};

/// The domain's total capacity, and one page of the list of its nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WholeDomain {
    /// The name that the domain's members use for it.
    pub name: Option<String>,
    /// Number of the domain's nodes.
    pub members: usize,
    /// Number of the domain's nodes that are connected to this one, including itself.
    pub connected: usize,
    /// The sum of all the domain's offers that this node knows.
    pub offered: Capacity,
    /// The offered capacity that is still free.
    pub free: Capacity,
    /// One page of the domain's nodes. This node comes first, then disconnected nodes, then connected ones, with each
    /// group sorted by name.
    pub nodes: Vec<DomainNode>,
}

/// A node of the domain, with its capacity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DomainNode {
    /// The node's id.
    pub node: NodeId,
    /// The node's name, if it has announced one.
    pub name: Option<String>,
    /// `node`, `supernode` or `catalogue`.
    pub role: EnumValue,
    /// Whether this entry describes the node that answered the request.
    #[serde(rename = "self")]
    pub is_self: bool,
    /// Whether the listed node is connected to the node that answered the request.
    pub connected: bool,
    /// The time of the node's last message, in milliseconds since 1970.
    pub last_heard_at: Option<Time>,
    /// The total capacity that the listed node offers; `null` if none of its offers are known.
    pub offered: Option<Capacity>,
    /// The offered capacity that is still free.
    pub free: Option<Capacity>,
}

/// The query for a page of the domain's nodes.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DomainQuery {
    /// Number of nodes to skip.
    #[serde(default)]
    pub offset: usize,
    /// The most nodes: 100 by default, 1,000 at most.
    pub limit: Option<usize>,
}
