//! The data of workloads that outlasts them.

use kernel::{AllocationId, FlavourId, Key};
use serde::{Deserialize, Serialize};

/// What the stopped workloads of an allocation have left.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeftData {
    /// Its real size, as far as it is known.
    pub bytes: u64,
    /// Whether it includes volumes or accounts of a workload that its owner has not deleted.
    pub is_wanted: bool,
}

/// Where a provider keeps the data of a replica after its contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataPlace {
    /// On this node, in a local allocation.
    Local(AllocationId),
    /// On another node.
    Remote(RemoteData),
}

/// Data at another node. An order that names it gets the data, by any path to the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteData {
    /// The origin of the provider's offer, which all paths to it share.
    pub origin: FlavourId,
    /// The order whose channel key names the data.
    pub channel: Key,
}

/// The measured bytes of an allocation that has a storage budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskUse {
    /// The files of the workloads that the runtime is measuring.
    pub running: u64,
    /// The data of its other workloads.
    pub stopped: u64,
    /// The images and library files of all allocations with that budget.
    pub shared: u64,
}
