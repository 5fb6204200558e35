//! Allocations: the capacity that contracts and local uses take from Available Resources.
//!
//! ```text
//! Inactive ──peered──► Active ──closed──► Released ──its workloads are gone──► freed: the row is deleted, and the
//!     └───────────────────────────────────────┘    │                          capacity is available again
//!     ▲                                              └──its data is left──► Kept ──its time is over──► Released
//!     └───────────────────── a later order of the same user ─────────────────┘
//! ```
//! A kept allocation takes only the bytes of its data. The *owner* of data is the borrower whose workloads wrote it.
//! An allocation of type Forwarding takes no capacity and has no workloads: it is freed as soon as it is closed.

use kernel::{AllocationId, ContractId, DomainKey, FlavourId, Key, NodeId, Quantity, Resources, Span, Time};
use manager_messages::{Borrower, Holder, Notice, Share};
use rear_proto::{Epoch, Record, data::Deletion, price::Rate};
use serde::{Deserialize, Serialize};

use crate::config::Config;

/// An allocation, as stored and shown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allocation {
    pub id: AllocationId,
    /// The allocation's type, with the data of that type.
    pub role: Role,
    pub status: Status,
    /// The allocation's contract; `None` for a hold and for local use.
    pub contract: Option<ContractId>,
    /// The allocated amount.
    pub resources: Resources,
    /// The data that earlier workloads have left here. It stays set while its owner is returning, but not yet back.
    pub kept: Option<KeptData>,
    /// The allocation's GPUs on this machine, by their names for the container engine.
    pub devices: Vec<String>,
    pub custody: Custody,
    /// Whether the allocation has run tasks. For this node's own jobs, this is only noted if they take turns.
    pub is_slot: bool,
    /// Whether the allocation is a guest that is known to leave no data behind. This isn't stored, because the Virtual
    /// Fabric reports it again after a restart.
    #[serde(skip)]
    pub is_stateless: bool,
    /// Set if the allocation's contract has a notice.
    pub guest: Option<Guest>,
    /// The buyer's id for its workload, if the order had one.
    pub workload: Option<Key>,
    /// Set if the allocation counts in the turns between the users of the buyer's domain.
    pub tenure: Option<Tenure>,
    /// For a virtual node, the machine of this domain or the supernode of another domain that has the capacity. The
    /// seller may be a supernode that only relays.
    pub provider: Option<NodeId>,
    /// Whether this is a sale that version 0.5 or earlier has stored, and whose borrower hasn't been back since. The
    /// borrower can't reach this node until it has upgraded too, so no timer deletes its data, whatever the terms say.
    pub awaits_upgrade: bool,
}

impl Record for Allocation {
    const VERSION: u16 = 9;
}

/// A sale to another domain that this node may end after a notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guest {
    pub domain: DomainKey,
    /// The notice in its contract.
    pub notice: Span,
    pub since: Time,
    /// Whether the guest was only admitted to fetch the results of earlier tasks.
    pub is_collector: bool,
    /// The notice that the guest has been given, if it has to leave.
    pub leaving: Option<Notice>,
}

/// Records which user holds an allocation and since when, for the turns between the users of one domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenure {
    pub holder: Holder,
    pub since: Time,
    /// Set when a member of this domain has to hand the allocation over. A guest's notice is part of [`Guest`].
    pub leaving: Option<Notice>,
}

/// The terms for the data of an allocation of this node's capacity. They outlast its contracts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Custody {
    /// The name by which orders of other nodes find the data.
    pub name: Option<AllocationId>,
    /// The owner of the data, if it is known.
    #[serde(rename = "customer")]
    pub borrower: Option<Borrower>,
    /// The longest time for which the owner was ever told that the data would be kept.
    pub kept_for: Span,
    /// Whether the owner was told that the data becomes overdue after `kept_for`, instead of being deleted.
    pub becomes_overdue: bool,
    /// The storage that a returning owner always gets: the most that it has had before.
    pub assured: Quantity,
    /// The reason for which the data is being deleted.
    pub deletion: Option<Deletion>,
    /// The latest restore of this node from a backup that these terms take into account.
    pub restore: Option<Key>,
}

/// The terms for keeping data that follow from this node's current settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RetentionTerms {
    kept_for: Span,
    becomes_overdue: bool,
    restore: Option<Key>,
}

impl RetentionTerms {
    pub(crate) fn of(config: &Config) -> Self {
        Self { kept_for: config.keep_data, becomes_overdue: config.becomes_overdue(), restore: config.restore }
    }
}

/// Data that stays after a contract or an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptData {
    /// When the data was last in use.
    pub since: Time,
    /// The rest of the retention period. Only the time in which this node runs counts.
    pub left: Span,
    /// The size of the data, as far as it is known.
    pub bytes: u64,
    pub expiry: Expiry,
}

/// What happens to kept data at the end of its retention period. A later variant protects the data better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Expiry {
    /// The data is deleted.
    Deletion,
    /// The data is marked as overdue, and stays until somebody deletes it.
    Overdue,
    /// The data has no retention period, since nobody knows what its owner was told.
    Never,
}

kernel::rebase!(KeptData: since);
kernel::rebase!(Guest: since, leaving);
kernel::rebase!(Tenure: since, leaving);
kernel::rebase!(Allocation: kept, guest, tenure);

/// The types of allocation.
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
        /// The origin of the request that the capacity was bought for; `None` if the operator bought it.
        origin: Option<Key>,
    },
    /// This node relays between a buyer and a seller.
    Forwarding { buyer: NodeId, seller: NodeId },
    /// This node uses its own capacity.
    Local {
        /// The own flavour.
        flavour: FlavourId,
        /// The origin of the request that uses the capacity.
        origin: Key,
    },
    /// This node has data that its ledger doesn't explain.
    Found {
        /// The own flavour whose storage the data takes.
        flavour: Option<FlavourId>,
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

impl Allocation {
    /// Creates an inactive allocation without a contract.
    pub(crate) fn new(id: AllocationId, role: Role, resources: Resources) -> Self {
        Self {
            id,
            role,
            status: Status::Inactive,
            contract: None,
            resources,
            kept: None,
            devices: Vec::new(),
            custody: Custody::default(),
            is_slot: false,
            is_stateless: false,
            guest: None,
            workload: None,
            tenure: None,
            provider: None,
            awaits_upgrade: false,
        }
    }

    /// Returns the notice that the allocation has been given, whether as a guest or at the end of a member's turn.
    pub fn notice(&self) -> Option<Notice> {
        let as_guest = self.guest.and_then(|guest| guest.leaving);
        let as_member = self.tenure.and_then(|tenure| tenure.leaving);
        as_guest.or(as_member)
    }

    /// Returns whether the allocation's capacity is about to be free, or can be freed with a notice.
    pub(crate) fn is_preemptible(&self) -> bool {
        self.guest.is_some() || self.status == Status::Released
    }

    /// Sets the terms for keeping data that the data's owner is told from now on. The terms never become worse.
    pub(crate) fn apply_retention(&mut self, retention: RetentionTerms) {
        self.custody.becomes_overdue |= retention.becomes_overdue;
        self.custody.kept_for = self.custody.kept_for.max(retention.kept_for);
        self.custody.restore = retention.restore;
    }

    /// Returns whether the allocation is sold free of charge. An empty partition doesn't count, because it costs
    /// nothing even in a priced offer.
    pub(crate) fn is_free(&self) -> bool {
        matches!(self.role, Role::Node { price, .. } if price.amount.0 == 0) && !self.resources.is_zero()
    }

    /// Returns whether the allocation is sold without any capacity, only to let an owner read or delete its data.
    pub(crate) fn is_data_only(&self) -> bool {
        matches!(self.role, Role::Node { .. })
            && self.resources.is_zero()
            && matches!(self.status, Status::Inactive | Status::Active)
    }

    /// For a data-only sale, returns the time until the data is deleted, which such a sale doesn't postpone. Returns
    /// `None` for other allocations, and for data that isn't deleted when its time is over.
    pub(crate) fn access_left(&self) -> Option<Span> {
        let kept = self.kept?;
        if kept.expiry == Expiry::Deletion && self.is_data_only() { Some(kept.left) } else { None }
    }

    /// Returns whether the allocation and its data belong to this node's own intents.
    pub const fn is_local(&self) -> bool {
        matches!(self.role, Role::Local { .. })
    }

    /// Returns the terms of the allocation's borrower, if the borrower is a partner that has ordered in a zone.
    pub const fn share(&self) -> Option<&Share> {
        match &self.custody.borrower {
            Some(Borrower::Partner(share)) => Some(share),
            Some(Borrower::Domain | Borrower::Foreign) | None => None,
        }
    }
}

impl KeptData {
    /// Returns whether the retention period is over, and the data stays until somebody deletes it.
    pub fn is_overdue(&self) -> bool {
        self.expiry == Expiry::Overdue && self.left == Span::ZERO
    }

    /// Returns whether the retention period is still counting down.
    pub(crate) fn is_timed(&self) -> bool {
        self.expiry != Expiry::Never && !self.is_overdue()
    }
}

impl Role {
    /// Returns the node to which this node has sold its own capacity; `None` for all other types of allocation.
    pub const fn buyer(&self) -> Option<NodeId> {
        match self {
            Self::Node { buyer, .. } => Some(*buyer),
            Self::VirtualNode { .. } | Self::Forwarding { .. } | Self::Local { .. } | Self::Found { .. } => None,
        }
    }

    /// Returns the type's name in JSON.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Node { .. } => "Node",
            Self::VirtualNode { .. } => "VirtualNode",
            Self::Forwarding { .. } => "Forwarding",
            Self::Local { .. } => "Local",
            Self::Found { .. } => "Found",
        }
    }

    /// Returns the own flavour that this allocation takes from.
    pub const fn flavour(&self) -> Option<FlavourId> {
        match self {
            Self::Node { flavour, .. } | Self::Local { flavour, .. } => Some(*flavour),
            Self::Found { flavour } => *flavour,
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
