//! `GET /v1/map`, `/v1/hosted` and `/v1/virtual-nodes`: the surroundings of this node, and its borrowers.

use kernel::{ContractId, IntentId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, EnumValue, Partnership, Rate};

/// The nodes of this domain, and its partners.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Map {
    /// The domain's current members, starting with this node.
    pub nodes: Vec<MapNode>,
    /// The partners.
    pub domains: Vec<MapDomain>,
}

/// A node, as returned by `GET /v1/map`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MapNode {
    /// The node's id.
    pub node: NodeId,
    /// The node's name, if it has announced one.
    pub name: Option<String>,
    /// `node`, `supernode` or `catalogue`.
    pub role: EnumValue,
    /// Whether the node is connected.
    pub connected: bool,
    /// The time of the node's last message, in milliseconds since 1970.
    #[schemars(transform = crate::volatile::mark)]
    pub last_heard_at: Option<Time>,
    /// The CPU that the node offers, in thousandths of a core.
    pub offered_millicores: u64,
    /// The node's free CPU, in thousandths of a core.
    pub free_millicores: u64,
}

/// A partner domain, as returned by `GET /v1/map`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MapDomain {
    /// Your name for the partner.
    pub name: String,
    /// The partner's state, with the same values as in `GET /v1/partners`.
    pub state: Partnership,
    /// Number of offers from the partner that are known to this node.
    pub offers: usize,
    /// Number of contracts in force under which this node uses the partner's capacity.
    pub borrowed: usize,
    /// Number of contracts in force under which the partner uses capacity of this node.
    pub lent: usize,
}

/// A workload of another node that runs here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HostedWorkload {
    /// The workload's name.
    pub workload: String,
    /// The workload's contract.
    pub contract: ContractId,
    /// The node that has bought the capacity.
    #[serde(rename = "customer")]
    pub borrower: NodeId,
    /// The workload's status: `Starting`, `Running`, `Succeeded`, `Failed`, `BackingOff` or `Stopped`.
    pub status: Option<String>,
    /// Why the workload has failed.
    pub reason: Option<String>,
    /// The start of the contract, in milliseconds since 1970.
    pub since: Option<Time>,
    /// The capacity of the contract.
    pub resources: Amounts,
    /// The price of the contract.
    pub price: Option<Rate>,
}

/// A Kubernetes node in your cluster that represents capacity bought from a provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VirtualNode {
    /// The intent that buys the virtual node's capacity.
    pub id: IntentId,
    /// `Pending`, `Open`, `Failed` or `Ending`.
    pub phase: EnumValue,
    /// Why the virtual node has failed.
    pub reason: Option<String>,
    /// Whether the provider is reachable, so that the virtual node can run pods.
    pub ready: bool,
    /// The virtual node's contract.
    pub contract: Option<ContractId>,
    /// The virtual node's capacity.
    pub resources: Amounts,
    /// Number of the virtual node's pods.
    pub pods: usize,
    /// The price of the virtual node's contract.
    pub price: Option<Rate>,
}
