//! Offers of other nodes: searches, the routing of orders, and ratings of peers.

use kernel::{FlavourId, NodeId};
use rear_proto::{flavour::Party, price::Margin, selector::Selector};

/// The offers that `Find` looks for.
#[derive(Debug, Clone)]
pub enum OfferQuery {
    /// All offers that match a selector.
    Matching(Selector),
    /// The same, followed by up to `k` offers that would match without their guests, or if they weren't closed to guests.
    Standby(Selector),
    /// This flavour, from any provider or from a given one.
    Flavour(FlavourId, Option<NodeId>),
    /// All paths to the offer with this origin or id, however little of it is available.
    WithData(FlavourId),
}

/// Where an order for a flavour must go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OrderRoute {
    /// To this node, which offers the flavour under this id.
    Here(FlavourId),
    /// To the next hop.
    Onward(Box<NextHop>),
}

/// The next hop of an order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextHop {
    /// The party to reserve with.
    pub seller: Party,
    /// The flavour's id at that party.
    pub flavour: FlavourId,
    /// The margin that this node adds to the price.
    pub margin: Margin,
    /// Whether the next hop is in another domain.
    pub abroad: bool,
}

/// The behaviour of a peer, for its rating.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerOutcome {
    /// A contract with it ran to its normal end.
    Kept,
    /// It broke a contract: it fell silent, forgot the contract, or refused a request that it had promised to accept.
    Failed,
    /// It sent a response of any kind.
    Answered,
    /// It did not respond in time.
    Silent,
}
