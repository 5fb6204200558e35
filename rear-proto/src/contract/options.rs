//! The optional parts of an order.

use kernel::{DomainKey, Key, NodeId, Resources, Span};
use serde::{Deserialize, Serialize};

use crate::{operator::ZoneId, user::UserName};

crate::growing!(OrderOptions, ShareTerms);

/// The parts that only some orders have.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct OrderOptions {
    /// How long the contract should stay valid while the parties can't reach each other. Zero stands for one lease.
    pub away: Span,
    /// The key of an earlier order whose tunnel key this one reuses, to find its data. Only the buyer reads it.
    pub channel: Option<Key>,
    /// The term of each renewal, if it differs from the order's term.
    pub renewal: Option<Span>,
    /// Whether the buyer orders for itself, not as a relay.
    pub is_for_itself: bool,
    /// In a relay's order: whether the relay's buyer comes back to the data of an earlier order.
    pub returns: bool,
    /// From a supernode to a member: the terms of the partner that placed the order.
    pub share: Option<ShareTerms>,
    /// Whether the hold only tests if a contract could grow by the partition. The offer's minimum size and step size
    /// don't apply, and the hold can't be purchased.
    pub is_probe: bool,
    /// Marks a standby order, for which a full provider may preempt guests. Every repeat of the order has the same id.
    pub standby: Option<Key>,
    /// The user for whom the buyer orders. Only sent within a domain.
    pub user: Option<UserName>,
    /// From a supernode: who placed the original order, so that the users of one domain can take turns.
    pub holder: Option<Holder>,
    /// From a supernode to a member: the amounts by which a standby order exceeds its partner's quota. The provider
    /// never grants such an order, but may ask the partner's other users to give up some of their job slots.
    pub excess: Option<Box<Resources>>,
    /// An opaque id that all orders for one workload share, so that a provider can refuse a workload that it has
    /// evicted. Orders that only fetch data or results have none.
    pub workload: Option<Key>,
    /// From a supernode, for workloads that belong to no user. The provider's supernode combines the label with the
    /// borrower's original key before passing it on to a member.
    pub data_label: Option<DataLabel>,
}

/// A partner's terms in a zone, as a supernode sends them to the providers of its domain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ShareTerms {
    /// The partner.
    pub partner: DomainKey,
    /// The zone.
    pub zone: ZoneId,
    /// The most bytes that it may have there.
    pub storage: u64,
    /// Whether the zone is lent to the partner.
    pub is_loan: bool,
    /// The thousandths of a core that its workloads may use together on one machine. With 0, they only get what they
    /// have reserved.
    pub cpu: u64,
}

/// Identifies a replica by its names alone, so that the new key of a loan finds the data of the old one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataLabel {
    /// A digest of the names.
    pub key: Key,
    /// Whether the replica takes over such data. One that brings its own would overwrite it.
    pub inherits: bool,
}

/// Identifies who holds or wants capacity. The ids only have a meaning within the buyer's domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The same on all nodes of a user.
    pub user: Key,
    /// The node that has the intent.
    pub node: Key,
}

impl Holder {
    /// Returns the ids that the own domain uses. Without a user, the node counts as one.
    pub fn new(node: NodeId, user: Option<UserName>) -> Self {
        let node = Key::derive("holding node", &[node.as_bytes()]);
        Self { user: user.map_or(node, user_key), node }
    }

    /// Returns whether these are the ids of a user or, for `None`, of a node without one.
    pub fn is_of(&self, user: Option<UserName>) -> bool {
        self.user == user.map_or(self.node, user_key)
    }
}

fn user_key(user: UserName) -> Key {
    Key::derive("holding user", &[user.as_str().as_bytes()])
}
