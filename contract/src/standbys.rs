//! The sellers that this node has sent standby orders to, so that a withdrawal can follow them.
//!
//! Nothing is stored: a standby order that isn't withdrawn lapses at its provider.

use std::collections::BTreeMap;

use kernel::{Key, NodeId, Time, rebase};
use rear_proto::{Party, lending::STANDBY_TIMEOUT};

use crate::record::OrderName;

/// As many as there may be pending sales by default. Further standby orders work, but can't be withdrawn.
const MAX_ROUTES: usize = 4096;

/// When each standby order lapses at each seller. Its name is the node that placed it here, with that node's id for it.
#[derive(Debug, Default)]
pub(crate) struct Standbys {
    routes: BTreeMap<(OrderName, NodeId), (Time, Party)>,
}

rebase!(Standbys: routes);

impl Standbys {
    /// Notes that a standby order goes to a seller, and returns its id there.
    pub(crate) fn place(&mut self, now: Time, name: OrderName, seller: &Party) -> Key {
        let route = (name, seller.node);
        self.routes.retain(|known, (lapses, _)| *lapses > now && *known != route);
        if self.routes.len() < MAX_ROUTES {
            self.routes.insert(route, (now + STANDBY_TIMEOUT, seller.clone()));
        }
        id_at(&name, &seller.node)
    }

    /// Forgets a standby order, and returns the sellers that may still have it, each with its id there.
    pub(crate) fn withdraw(&mut self, now: Time, name: OrderName) -> Vec<(Key, Party)> {
        let routes = self.routes.extract_if((name, NodeId([0; 32]))..=(name, NodeId([0xff; 32])), |_, _| true);
        routes
            .filter(|(_, (lapses, _))| *lapses > now)
            .map(|(_, (_, seller))| (id_at(&name, &seller.node), seller))
            .collect()
    }

    pub(crate) fn forget_seller(&mut self, node: &NodeId) {
        self.routes.retain(|(_, seller), _| seller != node);
    }
}

/// Returns the id to pass on to a seller, or to this node's REAR. It depends on the buyer, so that buyers
/// can't use or withdraw each other's standby orders.
pub(crate) fn id_at(name: &OrderName, seller: &NodeId) -> Key {
    Key::derive("tombolo standby 1", &[name.buyer.as_bytes(), name.key.as_bytes(), seller.as_bytes()])
}
