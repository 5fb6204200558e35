//! `GET /v1/allocations`: allocated capacity.

use kernel::{AllocationId, ContractId, FlavourId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, EnumValue};

/// Allocated capacity, at this node or another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Allocation {
    /// Its id.
    pub id: AllocationId,
    /// `Node`, `VirtualNode`, `Forwarding`, `Local`, or `Found` for data that has no record in the ledger.
    #[serde(rename = "type")]
    pub kind: EnumValue,
    /// `Inactive`, `Active`, `Released`, or `Kept` if only the data of its workloads is left.
    pub status: EnumValue,
    /// The contract that uses it.
    pub contract: Option<ContractId>,
    /// The flavour of this node that it is allocated from.
    pub flavour: Option<FlavourId>,
    /// The allocated amounts.
    pub resources: Amounts,
    /// The data that this node keeps there; left out in other states.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<KeptAllocation>,
}

/// Data that a node keeps after a contract, or after an intent of its own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeptAllocation {
    /// The customer to whom it belongs; `null` for this node's own intents, and if it is unknown.
    pub customer: Option<NodeId>,
    /// The workloads that have written it.
    pub workloads: Vec<String>,
    /// Its size; `null` if it is unknown.
    pub bytes: Option<u64>,
    /// When it was last in use, in milliseconds since 1970.
    pub since: Time,
    /// Seconds left in its retention period. Only time during which the node is running counts.
    #[schemars(transform = crate::volatile::mark)]
    pub left_s: u64,
    /// Whether it is kept after its retention period, until somebody deletes it.
    #[serde(default)]
    pub becomes_overdue: bool,
    /// Whether its retention period has passed.
    #[serde(default)]
    pub overdue: bool,
    /// Whether the node has found it without a record, as after a restore from a backup. Such data never expires.
    #[serde(default)]
    pub unknown: bool,
}

impl Allocation {
    /// Returns whether it can run workloads.
    pub fn is_live(&self) -> bool {
        !matches!(&*self.status, "Released" | "Kept")
    }
}
