//! Where workloads run, and where their ports are reachable.

use kernel::{AllocationId, ContractId};
use serde::{Deserialize, Serialize};

/// Where a replica runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Placement {
    /// On this node, in a local allocation.
    Local(AllocationId),
    /// On the virtual node of a contract.
    Remote(ContractId),
}

/// The port on the borrower's machine at which a workload's port is reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalPort {
    /// Any free port.
    Free,
    /// The port that it had before, or any free port if another program uses that one now.
    Last(u16),
    /// The port that the user has chosen, and no other.
    Chosen(u16),
    /// No port of this machine: the submitter's node listens instead, on this port if the user has chosen one.
    Forwarded(Option<u16>),
}
