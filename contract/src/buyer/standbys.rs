//! The sellers that this node has sent standby orders to, so that repeats and withdrawals can take the same route.
//!
//! A *standby order* asks a full provider to make room. The buyer repeats it, each time with a new key but the same
//! standby id, until the room is free. Nothing is stored: a standby order that isn't withdrawn expires at its provider.

use std::collections::BTreeMap;

use kernel::{FlavourId, Key, NodeId, Time, rebase};
use manager_messages::NextHop;
use rear_proto::{Code, Order, Refusal, flavour::Party, lending::STANDBY_TIMEOUT};

use crate::{allocation::standby_id, record::OrderName};

/// Maximum number of remembered routes, which matches the default limit on pending sales. Further standby orders work,
/// but can't be withdrawn.
const MAX_ROUTES: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct Standbys {
    routes: Vec<Route>,
}

rebase!(Standbys: routes);

/// A standby order for one offer. A relay may sell several offers for the same standby order.
#[derive(Debug)]
struct Route {
    /// The node that placed the standby order here, with that node's standby id.
    name: OrderName,
    seller: Party,
    flavour: FlavourId,
    /// At a relay: the requester's id for the offer, and the next hop that this id led to.
    relayed: Option<(FlavourId, NextHop)>,
    /// The key of the latest repeat.
    order: Key,
    /// When the seller forgets the standby order, unless it is repeated.
    lapses: Time,
}

rebase!(Route: lapses);

impl Standbys {
    /// Turns an order into a repeat of a standby order, and notes where it goes.
    pub(crate) fn place(
        &mut self,
        now: Time,
        name: OrderName,
        order: &mut Order,
        seller: &Party,
        relayed: Option<(FlavourId, NextHop)>,
    ) {
        order.options.standby = Some(standby_id(&name, &seller.node));

        // Replace the route of the previous repeat, and use the opportunity to drop the routes that have expired.
        let flavour = order.flavour;
        self.routes.retain(|route| {
            let is_previous = route.name == name && route.seller.node == seller.node && route.flavour == flavour;
            route.lapses > now && !is_previous
        });
        if self.routes.len() < MAX_ROUTES {
            let lapses = now + STANDBY_TIMEOUT;
            self.routes.push(Route { name, seller: seller.clone(), flavour, relayed, order: order.key, lapses });
        }
    }

    /// Returns where this relay sent the previous repeat of a standby order.
    pub(crate) fn next_hop(&self, now: Time, front: &Order) -> Option<NextHop> {
        let name = OrderName { buyer: front.buyer, key: front.options.standby? };
        for route in &self.routes {
            if route.name == name
                && route.lapses > now
                && let Some((flavour, next_hop)) = &route.relayed
                && *flavour == front.flavour
            {
                return Some(next_hop.clone());
            }
        }
        None
    }

    /// Forgets a standby order. Returns the sellers that may still have it, each under the id by which it knows the
    /// standby order.
    pub(crate) fn withdraw(&mut self, now: Time, name: OrderName) -> BTreeMap<Key, Party> {
        self.routes
            .extract_if(.., |route| route.name == name)
            .filter(|route| route.lapses > now)
            .map(|route| (standby_id(&name, &route.seller.node), route.seller))
            .collect()
    }

    /// Forgets the route of an order if the refusal says that its provider won't make room. After any other refusal,
    /// the provider may still be acting on an earlier repeat.
    pub(crate) fn note_refusal(&mut self, order: Key, refusal: &Refusal) {
        if matches!(refusal.code(), Code::Unavailable | Code::Evicted) && !refusal.is_standby() {
            self.routes.retain(|route| route.order != order);
        }
    }

    pub(crate) fn forget_seller(&mut self, node: &NodeId) {
        self.routes.retain(|route| route.seller.node != *node);
    }
}
