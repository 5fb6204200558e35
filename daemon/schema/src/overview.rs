//! `GET /v1/map`, `/v1/hosted` and `/v1/virtual-nodes`: the surroundings of this node, and its customers.

use kernel::{ContractId, IntentId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, EnumValue, Rate};

/// The nodes of this domain, and its partners.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Map {
    /// The members of the domain that were not removed, this node first.
    pub nodes: Vec<MapNode>,
    /// The partners.
    pub domains: Vec<MapDomain>,
}

/// A node on the map.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MapNode {
    /// Its id.
    pub node: NodeId,
    /// Its name, if it has announced one.
    pub name: Option<String>,
    /// `node`, `supernode` or `catalogue`.
    pub role: EnumValue,
    /// Whether it is connected.
    pub connected: bool,
    /// The time of its last message, in milliseconds since 1970.
    #[schemars(transform = crate::volatile::mark)]
    pub last_heard_at: Option<Time>,
    /// The CPU that it offers, in thousandths of a core.
    pub offered_millicores: u64,
    /// Its free CPU, in thousandths of a core.
    pub free_millicores: u64,
}

/// A partner on the map.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MapDomain {
    /// Its local name.
    pub name: String,
    /// Its state, as for a partner.
    pub state: EnumValue,
    /// Number of its nodes' offers that are known here.
    pub offers: usize,
    /// Number of contracts in force under which this node uses its capacity.
    pub borrowed: usize,
    /// Number of contracts in force under which it uses capacity of this node.
    pub lent: usize,
}

/// A workload of another node that runs here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HostedWorkload {
    /// Its name.
    pub workload: String,
    /// Its contract.
    pub contract: ContractId,
    /// The node that has bought the capacity.
    pub customer: NodeId,
    /// Its state, as one word.
    pub status: Option<String>,
    /// Why it has failed.
    pub reason: Option<String>,
    /// The start of the contract, in milliseconds since 1970.
    pub since: Option<Time>,
    /// The capacity of the contract.
    pub resources: Amounts,
    /// The price of the contract.
    pub price: Option<Rate>,
}

/// A virtual node of this node's cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VirtualNode {
    /// The intent that buys its capacity.
    pub id: IntentId,
    /// `Pending`, `Open`, `Failed` or `Ending`.
    pub phase: EnumValue,
    /// Why it has failed.
    pub reason: Option<String>,
    /// Whether its provider answers, so that pods run there.
    pub ready: bool,
    /// Its contract.
    pub contract: Option<ContractId>,
    /// Its capacity.
    pub resources: Amounts,
    /// Number of its pods.
    pub pods: usize,
    /// The price of its contract.
    pub price: Option<Rate>,
}
