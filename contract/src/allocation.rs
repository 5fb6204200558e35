//! The ids of allocations. Each is derived from its order, so it stays the same after a restart.

use kernel::{AllocationId, Span};
use rear_proto::Order;

use crate::record::OrderName;

/// Returns the id of an order at the seller, while it has no allocation.
pub(crate) fn node(order: &OrderName) -> AllocationId {
    AllocationId::derive("tombolo node 1", &[order.buyer.as_bytes(), order.key.as_bytes()])
}

/// Returns the id of the allocation that an order gets at the seller. If the seller grants a time without contact, `away`, the buyer
/// can come back to its data. The channel key then names the allocation: a later order with the same key, by any path, leads to it
/// again. The order alone doesn't tell: a seller may have granted it before its upgrade.
pub(crate) fn granted(order: &Order, away: Option<Span>) -> AllocationId {
    match away {
        Some(_) => AllocationId::derive("tombolo node 2", &[&order.tunnel_key]),
        None => node(&OrderName { buyer: order.buyer, key: order.key }),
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
