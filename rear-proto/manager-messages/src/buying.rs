//! Orders that REAR requests, and the resulting contracts.

use kernel::{AllocationId, ContractId, FlavourId, Key, NodeId, Resources, Span};
use rear_proto::{
    contract::Mode,
    flavour::{Epoch, Party},
    price::Rate,
    user::UserName,
};

/// Who a search is for, and how it treats lent machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SearchOptions {
    /// The intent's user.
    pub user: Option<UserName>,
    /// Whether offers with a notice rank last.
    pub prefers_firm: bool,
    /// Whether to place standby orders if there is no room.
    pub stands_by: bool,
    /// Whether it is for a worker that only hands over results.
    pub only_collects: bool,
    /// Whether the place is for tasks, between which it can be given up.
    pub is_slot: bool,
    /// The time that one of these tasks may take, for which the place must last.
    pub task_time: Option<Span>,
    /// Identifies the workload that will run, with all its replicas.
    pub workload: Option<Key>,
    /// The label of the replica's data.
    pub data_label: Option<crate::DataLabel>,
    /// The need of the other replicas that must start together with this one.
    pub siblings: Resources,
    /// Set if the other containers of the intent will have to follow its choice.
    pub together: Option<crate::cluster::Together>,
    /// A machine that is being cleared for an intent ahead of this one.
    pub reservation: Option<Reservation>,
}

/// What makes a search choose one offer among otherwise similar ones.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Preferences {
    /// The offers whose providers probably have the workload's folders already, best first.
    pub near_files: Vec<FlavourId>,
}

/// A machine whose free capacity a search must not take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reservation {
    /// The machine.
    pub site: Site,
    /// Whether the search may still preempt guests there, if no other machine has any.
    pub may_preempt: bool,
}

/// A machine, as far as a buyer can tell machines apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Site {
    /// This node.
    Local,
    /// The offer with this origin.
    Remote(FlavourId),
}

impl SearchOptions {
    /// Returns whether a machine is reserved for another intent.
    pub fn avoids(&self, site: Site) -> bool {
        self.reservation.is_some_and(|reservation| reservation.site == site)
    }
}

/// What a request that found no room can expect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outlook {
    /// Guests are leaving a machine of this domain for it.
    Preempting,
    /// A provider has accepted its standby order.
    NextInLine,
    /// The provider has paused, or is outside its lending hours.
    Closed {
        /// The time until it lends again, if it has said.
        left: Option<Span>,
    },
}

/// An order to place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrderPlan {
    /// The order's key.
    pub key: Key,
    /// The seller.
    pub seller: Party,
    /// Whether the capacity belongs to this domain.
    pub is_of_domain: bool,
    /// The user who needs it.
    pub user: Option<UserName>,
    /// The flavour.
    pub flavour: FlavourId,
    /// The flavour's epoch in the offer that REAR saw.
    pub epoch: Epoch,
    /// The part of the flavour.
    pub partition: Resources,
    /// Whether to hold first, or to agree at once.
    pub mode: Mode,
    /// Whether it is a hold that only tests whether a contract could grow by the partition.
    pub is_probe: bool,
    /// Identifies the workload that will run, with all its replicas.
    pub workload: Option<Key>,
    /// The label of the replica's data.
    pub data_label: Option<crate::DataLabel>,
    /// The id of the standby order that this order begins or repeats.
    pub standby: Option<Key>,
    /// The term of the contract.
    pub term: Span,
    /// The term of each renewal.
    pub renewal: Span,
    /// How long the contract should last without contact; a lease, if that is longer.
    pub away: Span,
    /// An earlier order whose channel key to use again: the seller then provides the data of that order.
    pub channel: Option<Key>,
    /// Whether to renew the contract before its term ends, as long as it is in use.
    pub renew: bool,
    /// Time within which the peering will open; `None` for the default.
    pub activate_within: Option<Span>,
    /// The highest acceptable price.
    pub ceiling: Rate,
}

/// A bought contract.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BoughtContract {
    /// The contract.
    pub id: ContractId,
    /// Its allocation of type VirtualNode, new or existing.
    pub allocation: AllocationId,
    /// The seller.
    pub seller: NodeId,
    /// The supernode of the domain that has the capacity, if that is another domain. Otherwise, the seller.
    pub provider: NodeId,
    /// The resources that were bought.
    pub partition: Resources,
    /// The price.
    pub price: Rate,
    /// The signed notice; `None` if the contract is firm.
    pub notice: Option<Span>,
}

/// The result of the Virtual Fabric's look-up of a signed contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FoundContract {
    /// The contract.
    pub id: ContractId,
    /// Its allocation of type Node.
    pub allocation: AllocationId,
    /// The borrower.
    pub borrower: NodeId,
    /// The resources that the borrower may use.
    pub partition: Resources,
    /// Whether the borrower is in another domain, which must not learn this node's identity.
    pub abroad: bool,
    /// The signed notice; `None` if the contract is firm.
    pub notice: Option<Span>,
}
