//! The data of workloads that outlasts them.

use kernel::{AllocationId, FlavourId, Key, Span};
use rear_proto::data::Deletion;
use serde::{Deserialize, Serialize};

/// The parts of a workload that stay when it is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Keep {
    /// Nothing: its data is deleted for this reason.
    Nothing(Deletion),
    /// Its data, for the stated time: persistent volumes, or its account at a service. Its owner has finished with it.
    Data,
    /// Its data and its stopped containers. Its owner means to come back, so the data may become overdue instead of expiring.
    Wanted,
    /// All that and, if it has ended, its result: the final status and the last lines of its log.
    All,
}

impl Keep {
    /// Returns the reason for deleting the data; `None` if it stays.
    pub const fn deletion(self) -> Option<Deletion> {
        match self {
            Self::Nothing(reason) => Some(reason),
            Self::Data | Self::Wanted | Self::All => None,
        }
    }
}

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

/// How a provider treats the data of its customer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DataTerms {
    /// How long it keeps the data after the contract.
    pub kept_for: Span,
    /// Whether it has data from before.
    pub is_there: bool,
    /// Whether data that its owner has not deleted becomes overdue after that time, instead of expiring.
    pub becomes_overdue: bool,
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
