//! The data of workloads that outlasts them.

use kernel::{AllocationId, FlavourId, Key, Span};
use serde::{Deserialize, Serialize};

/// The parts of a workload that stay when it is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Keep {
    /// Nothing.
    Nothing,
    /// Its data: persistent volumes, or its account at a service.
    Data,
    /// Its data and, if it has ended, its result: the final status and the last lines of its log.
    All,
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
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DataTerms {
    /// How long it keeps the data after the contract.
    pub kept_for: Span,
    /// Whether it has data from before.
    pub is_there: bool,
}
