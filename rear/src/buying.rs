//! Obtains capacity for the orchestrator's requests and the operator's orders, on this node or from other nodes.
//!
//! [`Buyer`] leads a request through its stages (`local.rs`, `searching.rs`, `standing_by.rs`, `probing.rs`,
//! `peering.rs` and `releasing.rs`). The state is in the buyer's fields, none of which calls back into the buyer.

mod attempt;
mod local;
mod operator_orders;
mod orders;
mod packing;
mod peering;
mod probing;
mod releasing;
mod request;
mod requests;
mod searching;
mod sellers;
mod setbacks;
mod standby_round;
mod standing_by;
mod virtual_nodes;
mod waitlists;

use std::sync::Arc;

use kernel::{AllocationId, ContractId, Key, NodeId, Ticket, Time};
use manager_messages::{OfferQuery, ToContract};
use rear_proto::{Code, Refusal, message::EndReason};

use self::{
    operator_orders::OperatorOrders,
    orders::Orders,
    requests::Requests,
    sellers::Sellers,
    virtual_nodes::{VirtualNodes, key_of},
    waitlists::Waitlists,
};
use crate::{
    allocation::Role,
    capacity::Capacity,
    config::Config,
    messages::{CommandResponse, Context, Effect},
    rating::Ratings,
};

pub use self::request::Choice;
#[cfg(test)]
pub(crate) use self::setbacks::Fault;
pub(crate) use self::{
    local::LocalWish, operator_orders::OperatorOrder, probing::probe_origin, request::Search, setbacks::Source,
    virtual_nodes::is_virtual_node,
};

#[derive(Debug)]
pub(crate) struct Buyer {
    config: Arc<Config>,
    me: NodeId,
    requests: Requests,
    orders: Orders,
    operator_orders: OperatorOrders,
    sellers: Sellers,
    waitlists: Waitlists,
    virtual_nodes: VirtualNodes,
    /// After a start: when to give back unclaimed allocations.
    settles_at: Option<Time>,
}

kernel::rebase!(Buyer: requests, operator_orders, sellers, waitlists, settles_at);

impl Buyer {
    pub(crate) fn new(config: Arc<Config>, me: NodeId) -> Self {
        Self {
            me,
            requests: Requests::default(),
            orders: Orders::new(me),
            operator_orders: OperatorOrders::default(),
            sellers: Sellers::new(config.clone()),
            waitlists: Waitlists::default(),
            virtual_nodes: VirtualNodes::default(),
            settles_at: None,
            config,
        }
    }

    pub(crate) fn start(&mut self, now: Time, starts: u32) {
        self.orders.start(starts);
        self.settles_at = Some(now + self.config.settle);
    }

    pub(crate) fn settles_at(&self) -> Option<Time> {
        self.settles_at
    }

    pub(crate) fn requests(&self) -> &Requests {
        &self.requests
    }

    pub(crate) fn requests_mut(&mut self) -> &mut Requests {
        &mut self.requests
    }

    pub(crate) fn sellers(&self) -> &Sellers {
        &self.sellers
    }

    pub(crate) fn ratings_mut(&mut self) -> &mut Ratings {
        self.sellers.ratings_mut()
    }

    pub(crate) fn waitlists_mut(&mut self) -> &mut Waitlists {
        &mut self.waitlists
    }

    pub(crate) fn virtual_nodes_mut(&mut self) -> &mut VirtualNodes {
        &mut self.virtual_nodes
    }

    /// Returns the number of open requests, operators' orders and standby orders.
    pub(crate) fn pending(&self) -> usize {
        self.requests.iter().count() + self.waitlists.needs().count() + self.operator_orders.pending()
    }

    /// Drops the candidates of a node that must not be used any more. Contract ends the open orders with that node.
    pub(crate) fn member_gone(&mut self, node: NodeId, removed: bool) {
        self.requests.drop_seller(node);
        self.operator_orders.drop_seller(node);
        if removed {
            self.sellers.note_removal(node);
        }
    }

    /// Begins an operator's order by looking up the sellers of its flavour in the index.
    pub(crate) fn reserve_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &Capacity,
        mut order: OperatorOrder,
        provider: Option<NodeId>,
    ) {
        let is_key_in_use =
            self.orders.request_of(&order.key).is_some() || self.virtual_nodes.of_order(&order.key).is_some();
        if is_key_in_use {
            let text = format!("idempotency key {} was already used for another order", order.key);
            return order.respond(cx, Err(Refusal::new(Code::KeyReused, text)));
        }
        if capacity.offers().get(&order.flavour).is_some() {
            let text = format!("flavour {} is offered by this node, which can't buy from itself", order.flavour);
            return order.respond(cx, Err(Refusal::new(Code::NotFound, text)));
        }

        let id = self.orders.next_operator_id();
        cx.emit(self.sellers.find(id, OfferQuery::Flavour(order.flavour, provider), 0));
        self.operator_orders.insert(id, order);
    }

    pub(crate) fn purchase_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &Capacity,
        ticket: Ticket,
        key: Key,
    ) {
        if let Some(allocation) = self.virtual_nodes.of_order(&key).and_then(|id| capacity.allocation(&id)) {
            // The contract is signed already, so this is a repeated request, perhaps after a lost response.
            if let Role::VirtualNode { price, .. } = allocation.role
                && let Some(contract) = allocation.contract
            {
                let result = Ok(CommandResponse::Signed { contract, price });
                cx.emit(Effect::Respond { ticket, result });
            }
            return;
        }
        if let Err(refusal) = self.operator_orders.purchase(cx, &mut self.orders, ticket, key) {
            cx.emit(Effect::Respond { ticket, result: Err(refusal) });
        }
    }

    /// Ends the reservation, bought contract or virtual node with this id. Returns `false` if there is none.
    pub(crate) fn release_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        ticket: Ticket,
        id: [u8; 16],
    ) -> bool {
        // The id may be the key of an order that has no contract yet.
        let key = Key(id);
        if self.orders.request_of(&key).is_some() && self.virtual_nodes.of_order(&key).is_none() {
            self.orders.await_end(key, ticket);
            cx.emit(Effect::Contract(ToContract::End { key, reason: EndReason::Released }));
            return true;
        }

        // Otherwise it may name a virtual node, by its order, by its contract, or by its allocation.
        let known = self.virtual_nodes.of_order(&key).or_else(|| self.virtual_nodes.of_contract(&ContractId(id)));
        let Some(key) = key_of(capacity, &known.unwrap_or(AllocationId(id))) else { return false };
        self.orders.await_end(key, ticket);
        self.end_order(cx, capacity, key, None, EndReason::Released);
        true
    }
}

#[cfg(test)]
mod inspection {
    use super::*;

    impl Buyer {
        pub(crate) fn sellers_mut(&mut self) -> &mut Sellers {
            &mut self.sellers
        }

        pub(crate) fn has_bought(&self, key: &Key) -> bool {
            self.virtual_nodes.of_order(key).is_some()
        }

        pub(crate) fn has_empty_indexes(&self) -> bool {
            !self.requests.has_users() && self.orders.is_empty() && self.virtual_nodes.is_empty()
        }
    }
}
