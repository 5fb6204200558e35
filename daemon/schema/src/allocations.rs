//! `GET /v1/allocations`: allocated capacity.

use kernel::{AllocationId, ContractId, FlavourId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AllocationKind, AllocationStatus, Amounts};

/// Capacity that is set aside for a contract or a workload, on this node or another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Allocation {
    /// The allocation's id.
    pub id: AllocationId,
    /// `Node` for capacity that this node has sold, `VirtualNode` for capacity that it has bought, `Forwarding` for
    /// capacity that it resells, or `Local` for its own workloads. `Found` marks workload data that is on the disk, but
    /// that the node has no record of.
    #[serde(rename = "type")]
    pub kind: AllocationKind,
    /// `Inactive`, `Active`, `Released`, or `Kept` if only the data of the allocation's workloads is left.
    pub status: AllocationStatus,
    /// The contract that uses the allocation.
    pub contract: Option<ContractId>,
    /// The offer (flavour) of this node that the capacity comes from.
    pub flavour: Option<FlavourId>,
    /// The allocated amounts.
    pub resources: Amounts,
    /// The workload data that this node retains for the allocation; left out unless `status` is `Kept`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<KeptAllocation>,
}

/// Workload data that a node retains after the contract or local intent that used the data has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeptAllocation {
    /// The borrower to whom the data belongs; `null` for this node's own intents, or if the borrower is unknown.
    #[serde(rename = "customer")]
    pub borrower: Option<NodeId>,
    /// The workloads that have written the data.
    pub workloads: Vec<String>,
    /// The data's size; `null` if it is unknown.
    pub bytes: Option<u64>,
    /// When the data was last in use, in milliseconds since 1970.
    pub since: Time,
    /// Seconds left in the data's retention period. Only time during which the node is running counts.
    #[schemars(transform = crate::volatile::mark)]
    pub left_s: u64,
    /// Whether the data is kept after its retention period, until somebody deletes it.
    #[serde(default)]
    pub becomes_overdue: bool,
    /// Whether the data's retention period has passed.
    #[serde(default)]
    pub overdue: bool,
    /// Whether the node found the data on its disk but has no record of it, which can happen after the node is restored
    /// from a backup. Such data never expires.
    #[serde(default)]
    pub unknown: bool,
}

impl Allocation {
    /// Returns whether it can run workloads.
    pub fn is_live(&self) -> bool {
        !matches!(self.status, AllocationStatus::Released | AllocationStatus::Kept)
    }
}
