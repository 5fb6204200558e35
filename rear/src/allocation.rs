//! Allocations: the capacity that contracts and local uses take from Available Resources.
//!
//! ```text
//! Inactive ──peered──► Active ──closed──► Released ──its workloads are gone──► freed: the row is deleted, and the
//!     └───────────────────────────────────────┘    │                          capacity is available again
//!     ▲                                              └──its data is left──► Kept ──its time is over──► Released
//!     └───────────────────── a later order of the same user ─────────────────┘
//! ```
//! A kept allocation takes only the bytes of its data.
//! An allocation of type Forwarding takes no capacity and has no workloads: it is freed as soon as it is closed.

mod record;

use kernel::{AllocationId, ContractId, DomainKey, FlavourId, Key, NodeId, Quantity, Resources, Span, Time};
use manager_messages::{Customer, Holder, Notice, Share};
use rear_proto::{Epoch, data::Deletion, price::Rate};
use serde::{Deserialize, Serialize};

use crate::config::Config;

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
    /// The data that is here without a user, or was until the user came back.
    pub kept: Option<KeptData>,
    /// Its GPUs on this machine, by their names for the container engine.
    pub devices: Vec<String>,
    pub custody: Custody,
    /// Whether it has run tasks. For this node's own jobs, that is only noted if they take turns.
    pub is_slot: bool,
    /// Whether it is a guest that is known to leave no data behind. The Virtual Fabric reports it again after a restart.
    #[serde(skip)]
    pub is_stateless: bool,
    /// `None` unless its contract has a notice.
    pub guest: Option<Guest>,
    /// The buyer's id for its workload, if the order had one.
    pub workload: Option<Key>,
    /// `None` unless it counts in the turns between the users of its domain.
    pub tenure: Option<Tenure>,
}

/// A sale to another domain that this node may end after a notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guest {
    pub domain: DomainKey,
    /// The notice in its contract.
    pub notice: Span,
    pub since: Time,
    /// Whether it was only admitted to fetch the results of earlier tasks.
    pub is_collector: bool,
    /// The notice that it has been given.
    pub leaving: Option<Notice>,
}

/// A user's hold on an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tenure {
    pub holder: Holder,
    pub since: Time,
    /// Set when a member of this domain hands it over. A guest's notice is part of [`Guest`].
    pub leaving: Option<Notice>,
}

/// The terms for the data of an allocation of this node's capacity. They outlast its contracts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Custody {
    /// The name by which orders of other nodes find the data.
    pub name: Option<AllocationId>,
    /// The owner of the data, if it is known.
    pub customer: Option<Customer>,
    /// The longest time that the owner was told.
    pub kept_for: Span,
    /// Whether the owner was told that the data becomes overdue after that time.
    pub becomes_overdue: bool,
    /// The storage that a returning owner always gets: the most that it has had before.
    pub assured: Quantity,
    /// The reason for which the data is being deleted.
    pub deletion: Option<Deletion>,
    /// The latest restore of this node that these terms take into account.
    pub restore: Option<Key>,
}

/// The terms for data that the present settings give.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Promise {
    kept_for: Span,
    becomes_overdue: bool,
    restore: Option<Key>,
}

impl Promise {
    pub(crate) fn of(config: &Config) -> Self {
        Self { kept_for: config.keep_data, becomes_overdue: config.becomes_overdue(), restore: config.restore }
    }
}

/// Data that stays after a contract or an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptData {
    /// Since when nobody uses it.
    pub since: Time,
    /// The rest of its time. Only the time in which this node runs counts.
    pub left: Span,
    /// Its bytes, as far as they are known.
    pub bytes: u64,
    pub expiry: Expiry,
}

/// What happens to kept data at the end of its time; a later variant protects it better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Expiry {
    /// It is deleted.
    Deletion,
    /// It becomes overdue.
    Overdue,
    /// It has no time, since nobody knows what its owner was told.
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
    /// This node has data that its ledger doesn't explain.
    Found {
        /// The own flavour whose storage it takes.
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
        }
    }

    /// Returns the notice that it has been given.
    pub fn notice(&self) -> Option<Notice> {
        self.guest.and_then(|it| it.leaving).or_else(|| self.tenure?.leaving)
    }

    /// Returns whether its capacity is about to be free, or can be freed with a notice.
    pub(crate) fn is_preemptible(&self) -> bool {
        self.guest.is_some() || self.status == Status::Released
    }

    /// Sets the terms that its owner is told from now on. They never become worse.
    pub(crate) fn promise(&mut self, promise: Promise) {
        let is_borrowed = self.share().is_some_and(|share| share.is_loan) && self.is_free();
        let custody = &mut self.custody;
        custody.becomes_overdue |=
            promise.becomes_overdue && (is_borrowed || custody.customer == Some(Customer::Domain));
        custody.kept_for = custody.kept_for.max(promise.kept_for);
        custody.restore = promise.restore;
    }

    /// Returns whether it is sold for nothing. An empty partition doesn't tell, since it has no price in any offer.
    pub(crate) fn is_free(&self) -> bool {
        matches!(self.role, Role::Node { price, .. } if price.amount.0 == 0) && !self.resources.is_zero()
    }

    /// Returns whether it is sold without any capacity, only to let an owner read or delete its data.
    pub(crate) fn is_data_only(&self) -> bool {
        matches!(self.role, Role::Node { .. })
            && self.resources.is_zero()
            && matches!(self.status, Status::Inactive | Status::Active)
    }

    /// Returns the rest of the time after which its data is deleted, in spite of such a sale.
    pub(crate) fn access_left(&self) -> Option<Span> {
        self.kept.filter(|kept| kept.expiry == Expiry::Deletion && self.is_data_only()).map(|kept| kept.left)
    }

    /// Returns whether its data belongs to this node's own intents.
    pub const fn is_local(&self) -> bool {
        matches!(self.role, Role::Local { .. })
    }

    /// Returns the terms of its customer, if that is a partner that has ordered in a zone.
    pub const fn share(&self) -> Option<&Share> {
        match &self.custody.customer {
            Some(Customer::Partner(share)) => Some(share),
            Some(Customer::Domain | Customer::Foreign) | None => None,
        }
    }
}

impl KeptData {
    /// Returns whether its time is over, and it stays until somebody deletes it.
    pub fn is_overdue(&self) -> bool {
        self.expiry == Expiry::Overdue && self.left == Span::ZERO
    }

    /// Returns whether its time is still running.
    pub(crate) fn is_timed(&self) -> bool {
        self.expiry != Expiry::Never && !self.is_overdue()
    }
}

impl Role {
    /// Returns the customer to whom this node has sold it.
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
