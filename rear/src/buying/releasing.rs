//! Gives back the capacity of released requests.

use std::collections::BTreeSet;

use kernel::{AllocationId, Key, RequestId};
use manager_messages::{ToContract, ToOrchestrator};
use rear_proto::message::EndReason;

use super::{
    Buyer,
    request::Stage,
    setbacks::Source,
    virtual_nodes::{is_virtual_node, key_of, origin_of},
};
use crate::{
    allocation::Status,
    capacity::Capacity,
    messages::{Context, Effect},
};

impl Buyer {
    /// Releases all allocations and orders of a request, and responds once all of them have ended. If the request uses
    /// this node's own capacity, returns that allocation, which the caller must release.
    pub(crate) fn release(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        reason: EndReason,
    ) -> Option<AllocationId> {
        self.end_standby_of(cx, capacity, id);
        let Some(request) = self.requests.get_mut(&id) else {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Released { request: id }));
            return None;
        };
        if request.releasing {
            return None;
        }

        request.releasing = true;
        match request.stage {
            Stage::Finding | Stage::Discovering | Stage::Adopting(_) | Stage::Over => self.requests.end(cx, id),
            Stage::Reserving(key) | Stage::Held(key) | Stage::Purchasing(key) => {
                request.ending.insert(key);
                cx.emit(Effect::Contract(ToContract::End { key, reason: EndReason::Released }));
                self.requests.end(cx, id);
            }
            Stage::Peering(allocation) | Stage::Ready(allocation, _) => {
                // A contract that the operator made has no origin. It stays until the operator ends it.
                if origin_of(capacity, &allocation).is_some()
                    && let Some(key) = key_of(capacity, &allocation)
                {
                    self.end_order(cx, capacity, key, Some(id), reason);
                }
                self.requests.end(cx, id);
            }
            Stage::Local(allocation) => return Some(allocation),
        }
        None
    }

    /// Releases a request whose provider has let it down; returns the same as [`Self::release`].
    pub(crate) fn give_up(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
    ) -> Option<AllocationId> {
        let reason = self.requests.get(&id).map_or(EndReason::Lost, |request| self.sellers.give_up(cx.now, request));
        self.release(cx, capacity, id, reason)
    }

    /// Ends an order's contract. `user` is the request that gives the contract up, and waits for its end, if there is
    /// one.
    pub(crate) fn end_order(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        key: Key,
        user: Option<RequestId>,
        reason: EndReason,
    ) {
        if let Some(id) = user
            && let Some(request) = self.requests.get_mut(&id)
        {
            request.ending.insert(key);
            self.orders.insert(key, id);
        }
        let Some(allocation) = self.virtual_nodes.of_order(&key) else { return };
        if is_virtual_node(capacity, &allocation) {
            capacity.set_status(&allocation, Status::Released);
            cx.emit(Effect::Contract(ToContract::End { key, reason }));
        }
    }

    /// Handles the final end of an order.
    pub(super) fn order_ended(&mut self, cx: &mut Context<'_>, key: Key) {
        if let Some(id) = self.orders.request_of(&key)
            && let Some(request) = self.requests.get_mut(&id)
        {
            request.ending.remove(&key);
            if matches!(request.source, Some(Source::Member(_))) {
                // Room has become free on a machine of this domain. Waiting replicas must look for it at once, or a
                // guest would take it first.
                self.waitlists.search_again();
            }
            if request.stage == Stage::Over {
                self.requests.end(cx, id);
            }
        }
        self.orders.finish(cx, key);
    }

    /// Stops waiting for contracts after a start, and returns the virtual nodes that none has confirmed.
    pub(crate) fn settle(&mut self, cx: &mut Context<'_>) -> BTreeSet<AllocationId> {
        self.settles_at = None;
        for id in self.requests.select(|request| matches!(request.stage, Stage::Adopting(_))) {
            self.requests.report_end(cx, id, EndReason::Forgotten, "its contract was not found");
        }
        self.virtual_nodes.settle()
    }
}
