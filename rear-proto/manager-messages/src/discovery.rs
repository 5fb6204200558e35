//! Messages to the Discovery Manager from the other managers of its node.

use std::sync::Arc;

use kernel::{AllocationId, FlavourId, NodeId, RequestId, Resources, Span};
use rear_proto::{
    flavour::{Flavour, Party},
    local::{Caller, DomainSecret, PathNews, Realm},
    membership::Role,
    price::Rate,
    selector::Selector,
    story::Trace,
};

use crate::{
    offers::OfferQuery,
    partners::{OpenZone, Partner},
};

/// All messages to the Discovery Manager from other managers.
#[derive(Debug, Clone)]
pub enum ToDiscovery {
    // -- from REAR -----------------------------------------------------------------------------------
    /// A flavour of this node is new or has changed.
    OwnChanged(Box<Flavour>),
    /// This node no longer offers a flavour.
    OwnGone(FlavourId),
    /// Search the index.
    Find {
        /// The request.
        request: RequestId,
        /// The offers to find.
        pick: OfferQuery,
        /// The most offers to return.
        k: usize,
        /// The maximum age of an offer.
        max_age: Span,
    },
    /// Query other nodes. The response, `Discovered`, follows when all have responded or the time is up.
    Discover {
        /// The request.
        request: RequestId,
        /// The selector for the offers.
        selector: Selector,
        /// The highest acceptable price; never sent to other nodes.
        ceiling: Option<Rate>,
        /// The most offers to return.
        k: usize,
        /// Flavours that have refused already.
        exclude: Vec<FlavourId>,
        /// The origin or the id of the offer that has the request's data; it is found even if it doesn't match.
        with_data: Option<FlavourId>,
        /// Whether to ask for the offers of [`OfferQuery::Standby`] too. They never displace free ones.
        standby: bool,
        /// The story that this belongs to.
        trace: Trace,
    },
    // -- from Contract -------------------------------------------------------------------------------
    /// Find out where an order for this flavour must go.
    Resolve {
        /// The order, by the id of its future allocation.
        allocation: AllocationId,
        /// The flavour.
        flavour: FlavourId,
        /// The part of the flavour.
        partition: Resources,
        /// Whether the order claims to return to data.
        returns: bool,
        /// The node that placed the order.
        caller: Caller,
    },
    // -- from Contract and the transport -------------------------------------------------------------
    /// The path between this node and another has changed.
    Path {
        /// The other node.
        node: NodeId,
        /// The change.
        news: PathNews,
    },
    // -- from Federation -----------------------------------------------------------------------------
    /// An endpoint can be reached: a member of the domain, a partner's supernode or a catalogue.
    EndpointUp {
        /// The node and its addresses.
        party: Party,
        /// Its role.
        role: Role,
        /// The domain that it belongs to.
        realm: Realm,
    },
    /// An endpoint can't be reached now.
    EndpointDown {
        /// The node.
        node: NodeId,
    },
    /// An endpoint is no longer a member of the domain or of a partner: forget it and its offers.
    EndpointGone {
        /// The node.
        node: NodeId,
    },
    /// At a supernode, at the start and after each change: the domain's partners.
    Partners(Arc<[Partner]>),
    /// At a supernode, after each change: the zones of the domain that partners may see.
    Zones(Arc<[OpenZone]>),
    /// At a supernode: the domain's secret.
    Secret(DomainSecret),
}
