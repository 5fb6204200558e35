//! The sellers that this node has sent standby orders to, so that repeats and withdrawals can follow them.
//!
//! Nothing is stored: a standby order that isn't withdrawn lapses at its provider.

use std::collections::BTreeMap;

use kernel::{FlavourId, Key, NodeId, Time, rebase};
use manager_messages::NextHop;
use rear_proto::{
    Code, Order, Refusal,
    extensions::{Extended as _, order::STANDBY},
    flavour::Party,
    lending::STANDBY_TIMEOUT,
};

use crate::{allocation::standby_id, record::OrderName};

/// As many as there may be pending sales by default. Further standby orders work, but can't be withdrawn.
const MAX_ROUTES: usize = 4096;

#[derive(Debug, Default)]
pub(crate) struct Standbys {
    routes: Vec<Route>,
}

rebase!(Standbys: routes);

/// A standby order for one offer. A relay may sell several offers for the same standby order.
#[derive(Debug)]
struct Route {
    /// The node that placed it here, with that node's id for it.
    name: OrderName,
    seller: Party,
    flavour: FlavourId,
    /// At a relay: the buyer's id for the offer, and where that led.
    relayed: Option<(FlavourId, NextHop)>,
    /// The key of its latest repeat.
    order: Key,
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
        order.set(STANDBY, &standby_id(&name, &seller.node));
        let flavour = order.flavour;
        self.routes
            .retain(|it| it.lapses > now && (it.name, it.seller.node, it.flavour) != (name, seller.node, flavour));
        if self.routes.len() < MAX_ROUTES {
            let lapses = now + STANDBY_TIMEOUT;
            self.routes.push(Route { name, seller: seller.clone(), flavour, relayed, order: order.key, lapses });
        }
    }

    /// Returns where this relay sent the previous repeat of a standby order.
    pub(crate) fn next_hop(&self, now: Time, front: &Order) -> Option<NextHop> {
        let name = OrderName { buyer: front.buyer, key: front.get(STANDBY)? };
        let routes = self.routes.iter().filter(|it| it.name == name && it.lapses > now);
        let (_, next_hop) =
            routes.filter_map(|it| it.relayed.as_ref()).find(|(flavour, _)| *flavour == front.flavour)?;
        Some(next_hop.clone())
    }

    /// Forgets a standby order, and returns the sellers that may still have it, by its id there.
    pub(crate) fn withdraw(&mut self, now: Time, name: OrderName) -> BTreeMap<Key, Party> {
        let routes = self.routes.extract_if(.., |it| it.name == name);
        routes.filter(|it| it.lapses > now).map(|it| (standby_id(&name, &it.seller.node), it.seller)).collect()
    }

    /// Forgets the route of an order if its provider won't make room. After any other refusal, an earlier repeat may still count.
    pub(crate) fn note_refusal(&mut self, order: Key, refusal: &Refusal) {
        if refusal.code() == Code::Unavailable && !refusal.is_standby() {
            self.routes.retain(|it| it.order != order);
        }
    }

    pub(crate) fn forget_seller(&mut self, node: &NodeId) {
        self.routes.retain(|it| it.seller.node != *node);
    }
}
