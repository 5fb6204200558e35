//! Allocations: the capacity that contracts and local uses take from Available Resources.
//!
//! ```text
//! Inactive ──peered──► Active ──closed──► Released ──its workloads are gone──► freed: the row is deleted, and the
//!     └───────────────────────────────────────┘    │                          capacity is available again
//!     ▲                                              └──its data is left──► Kept ──its time is over──► Released
//!     └───────────────────── a later order of the same user ─────────────────┘
//! ```
//! A kept allocation takes only storage.
//! An allocation of type Forwarding takes no capacity and has no workloads: it is freed as soon as it is closed.

use kernel::{AllocationId, ContractId, FlavourId, Key, NodeId, Resources, Span, Time};
use rear_proto::{Epoch, Record, price::Rate, wire::codec};
use serde::{Deserialize, Serialize};

/// An allocation, as stored and shown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allocation {
    pub id: AllocationId,
    /// Its type, with the data of that type.
    pub role: Role,
    pub status: Status,
    /// Its contract; none for a hold and for local use.
    pub contract: Option<ContractId>,
    /// The allocated amount.
    pub resources: Resources,
    /// Whether its user can come back to the data here by a later order.
    pub returns: bool,
    /// The data that is here without a user, or was until the user came back.
    pub kept: Option<KeptData>,
    /// Its GPUs on this machine, by their names for the container engine.
    pub devices: Vec<String>,
}

/// Data that stays after a contract or an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptData {
    /// Since when nobody uses it.
    pub since: Time,
    /// How long it stays; zero once it is being removed. Only the time in which this node runs counts.
    pub left: Span,
    /// Its bytes, as far as they are known.
    pub bytes: u64,
}

kernel::rebase!(KeptData: since);
kernel::rebase!(Allocation: kept);

/// The four types of allocation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// This node provides capacity to a buyer.
    Node {
        /// The own flavour.
        flavour: FlavourId,
        buyer: NodeId,
        price: Rate,
        /// The flavour's epoch after the grant.
        granted: Epoch,
    },
    /// This node uses another node's capacity.
    VirtualNode {
        /// Key of the order.
        key: Key,
        seller: NodeId,
        price: Rate,
        /// The request that it was bought for; `None` if the operator bought it.
        origin: Option<Key>,
    },
    /// This node relays between a buyer and a seller.
    Forwarding { buyer: NodeId, seller: NodeId },
    /// This node uses its own capacity.
    Local {
        /// The own flavour.
        flavour: FlavourId,
        /// The request that uses it.
        origin: Key,
    },
}

/// The status of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Status {
    /// Taken, but not in use yet.
    Inactive,
    /// In use.
    Active,
    /// Ended; an own flavour gets its capacity back once the workloads are gone.
    Released,
    /// Ended, but the data of its workloads is left.
    Kept,
}

impl Record for Allocation {
    const VERSION: u16 = 4;

    fn migrate(version: u16, bytes: &[u8]) -> Result<Self, String> {
        match version {
            1 => v1::read(bytes),
            2 => {
                let lacking = codec::encode(&(false, None::<KeptData>, Vec::<String>::new()));
                let decoded = codec::decode::<Self>(&[bytes, &lacking].concat()).map_err(|error| error.to_string())?;
                // This node's own intents come back to their data.
                Ok(Self { returns: matches!(decoded.role, Role::Local { .. }), ..decoded })
            }
            3 => codec::decode(&[bytes, &codec::encode(&Vec::<String>::new())].concat())
                .map_err(|error| error.to_string()),
            _ => Err(format!("unknown version {version}")),
        }
    }
}

/// Version 1, in which Forwarding had no seller. No such row was ever written.
mod v1 {
    use super::{AllocationId, ContractId, Deserialize, Epoch, FlavourId, Key, NodeId, Rate, Resources, Status, codec};

    #[derive(Deserialize)]
    struct Allocation {
        id: AllocationId,
        role: Role,
        status: Status,
        contract: Option<ContractId>,
        resources: Resources,
    }

    #[derive(Deserialize)]
    enum Role {
        Node { flavour: FlavourId, buyer: NodeId, price: Rate, granted: Epoch },
        VirtualNode { key: Key, seller: NodeId, price: Rate, origin: Option<Key> },
        Forwarding { buyer: NodeId },
        Local { flavour: FlavourId, origin: Key },
    }

    pub(super) fn read(bytes: &[u8]) -> Result<super::Allocation, String> {
        let Allocation { id, role, status, contract, resources } =
            codec::decode(bytes).map_err(|error| error.to_string())?;
        let role = match role {
            Role::Node { flavour, buyer, price, granted } => super::Role::Node { flavour, buyer, price, granted },
            Role::VirtualNode { key, seller, price, origin } => super::Role::VirtualNode { key, seller, price, origin },
            Role::Local { flavour, origin } => super::Role::Local { flavour, origin },
            Role::Forwarding { buyer } => {
                return Err(format!("allocation {id} forwards for {buyer}, but has no seller"));
            }
        };
        let returns = matches!(role, super::Role::Local { .. });
        Ok(super::Allocation { id, role, status, contract, resources, returns, kept: None, devices: Vec::new() })
    }
}

impl Role {
    /// Returns the customer to whom this node has sold it.
    pub const fn buyer(&self) -> Option<NodeId> {
        match self {
            Self::Node { buyer, .. } => Some(*buyer),
            Self::VirtualNode { .. } | Self::Forwarding { .. } | Self::Local { .. } => None,
        }
    }

    /// Returns the type's name in JSON.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Node { .. } => "Node",
            Self::VirtualNode { .. } => "VirtualNode",
            Self::Forwarding { .. } => "Forwarding",
            Self::Local { .. } => "Local",
        }
    }

    /// Returns the own flavour that this allocation takes from.
    pub const fn flavour(&self) -> Option<FlavourId> {
        match self {
            Self::Node { flavour, .. } | Self::Local { flavour, .. } => Some(*flavour),
            Self::VirtualNode { .. } | Self::Forwarding { .. } => None,
        }
    }
}

impl Status {
    /// Returns the status's name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Inactive => "Inactive",
            Self::Active => "Active",
            Self::Released => "Released",
            Self::Kept => "Kept",
        }
    }
}
