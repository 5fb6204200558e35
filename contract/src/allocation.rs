//! The ids of allocations and standby orders. Each is derived from its order, so it stays the same after a restart.

use std::collections::BTreeMap;

use kernel::{AllocationId, Key, NodeId, Span};
use rear_proto::Order;

use crate::record::OrderName;

/// Returns the id of an order at the seller, while it has no allocation.
pub(crate) fn node(order: &OrderName) -> AllocationId {
    AllocationId::derive("tombolo node 1", &[order.buyer.as_bytes(), order.key.as_bytes()])
}

/// Returns the name of an order's data. A later order with the same channel key, by any path, has the same name.
pub(crate) fn data_name(order: &Order) -> AllocationId {
    AllocationId::derive("tombolo node 2", &[&order.tunnel_key])
}

/// Returns the id of a new allocation at the seller, which grants `away` without contact. Volumes are named after it, so
/// contracts without that time keep the ids that all versions give them.
fn granted(order: &Order, away: Option<Span>) -> AllocationId {
    match away {
        Some(_) => data_name(order),
        None => node(&OrderName { buyer: order.buyer, key: order.key }),
    }
}

/// The allocations at this seller, by the names of their data. REAR stores them.
#[derive(Debug, Default)]
pub(crate) struct DataNames(BTreeMap<AllocationId, AllocationId>);

impl DataNames {
    /// Notes where a name leads; returns the allocation that is gone, if it leads nowhere any more.
    pub(crate) fn note(&mut self, name: AllocationId, allocation: Option<AllocationId>) -> Option<AllocationId> {
        match allocation {
            Some(allocation) => self.0.insert(name, allocation).and(None),
            None => self.0.remove(&name),
        }
    }

    /// Returns the existing allocation that an order leads to. Data that was found after a restore has its id as its name.
    pub(crate) fn find(&self, order: &Order) -> Option<AllocationId> {
        let of_key = |key| node(&OrderName { buyer: order.buyer, key });
        [of_key(order.key), data_name(order), of_key(order.channel())].iter().find_map(|name| self.0.get(name)).copied()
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

/// Returns the id of a standby order to pass on to a seller, or to this node's REAR. It depends on the buyer, so that buyers
/// can't use or withdraw each other's standby orders.
pub(crate) fn standby_id(name: &OrderName, seller: &NodeId) -> Key {
    Key::derive("tombolo standby 1", &[name.buyer.as_bytes(), name.key.as_bytes(), seller.as_bytes()])
}
