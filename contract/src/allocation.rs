//! The ids of allocations and standby orders. Each is derived from its order, so it stays the same after a restart.
//!
//! An *allocation* is REAR's record of capacity that is set aside. Its data may outlive the contract, so the data has a
//! *name* of its own, by which a later order finds the allocation again.

use std::collections::BTreeMap;

use kernel::{AllocationId, Key, NodeId, Span};
use rear_proto::Order;

use crate::record::OrderName;

/// Returns the id by which the seller's managers know an order, before the order has an allocation.
pub(crate) fn node(order: &OrderName) -> AllocationId {
    AllocationId::derive("tombolo node 1", &[order.buyer.as_bytes(), order.key.as_bytes()])
}

/// Returns the name of an order's data. A later order with the same channel key gives the same name, whichever relays
/// it passes through.
pub(crate) fn data_name(order: &Order) -> AllocationId {
    AllocationId::derive("tombolo node 2", &[&order.tunnel_key])
}

/// Returns the id of a new allocation at the seller. `away` is how long the contract may last without contact.
///
/// Volumes are named after this id, so a stored contract without an away time must keep the id of its order.
fn granted(order: &Order, away: Option<Span>) -> AllocationId {
    match away {
        Some(_) => data_name(order),
        None => node(&OrderName { buyer: order.buyer, key: order.key }),
    }
}

/// Maps the name of some data to the allocation at this seller that has the data. REAR stores the entries.
#[derive(Debug, Default)]
pub(crate) struct DataNames(BTreeMap<AllocationId, AllocationId>);

impl DataNames {
    /// Notes which allocation a name leads to. With `None`, this removes the name, and returns the allocation that the
    /// name used to lead to.
    pub(crate) fn note(&mut self, name: AllocationId, allocation: Option<AllocationId>) -> Option<AllocationId> {
        match allocation {
            Some(allocation) => {
                self.0.insert(name, allocation);
                None
            }
            None => self.0.remove(&name),
        }
    }

    /// Returns the existing allocation that an order leads to.
    pub(crate) fn find(&self, order: &Order) -> Option<AllocationId> {
        // Data that was found after a restore has its allocation's id as its name. That id may be derived from the key
        // of this order, or of the earlier order whose channel this order reuses.
        let id_of_order = node(&OrderName { buyer: order.buyer, key: order.key });
        let id_of_channel = node(&OrderName { buyer: order.buyer, key: order.channel() });
        [id_of_order, data_name(order), id_of_channel].iter().find_map(|name| self.0.get(name)).copied()
    }

    /// Returns the allocation of an order, existing or new.
    pub(crate) fn allocation(&self, order: &Order, away: Option<Span>) -> AllocationId {
        self.find(order).unwrap_or_else(|| granted(order, away))
    }
}

/// Returns the id of an order's allocation of type VirtualNode, at the buyer.
pub(crate) fn virtual_node(order: &OrderName) -> AllocationId {
    AllocationId::derive("tombolo virtual node 1", &[order.buyer.as_bytes(), order.key.as_bytes()])
}

/// Returns the id of an order's allocation of type Forwarding, at a relay.
pub(crate) fn forwarding(order: &OrderName) -> AllocationId {
    AllocationId::derive("tombolo forwarding 1", &[order.buyer.as_bytes(), order.key.as_bytes()])
}

/// Returns the id of a standby order to pass on to a seller, or to this node's REAR.
///
/// The id depends on the buyer, so that buyers can't use or withdraw each other's standby orders.
pub(crate) fn standby_id(name: &OrderName, seller: &NodeId) -> Key {
    Key::derive("tombolo standby 1", &[name.buyer.as_bytes(), name.key.as_bytes(), seller.as_bytes()])
}
