//! Gives capacity back: that of released requests, and after a restart that of unclaimed allocations.

use kernel::{AllocationId, Key, RequestId};
use manager_messages::{Keep, ToContract, ToOrchestrator};
use rear_proto::{Code, Refusal, Trace, message::EndReason};

use super::{Manager, standing_by::Accepted};
use crate::{
    allocation::{Allocation, Role, Status},
    messages::{CommandResponse, Context, Effect},
    request::{Request, Stage},
    setbacks::Source,
};

impl Manager {
    /// Releases all allocations and orders of a request, and responds once all have ended.
    pub(crate) fn release(&mut self, cx: &mut Context<'_>, id: RequestId, reason: EndReason) {
        self.end_standby_of(cx, id);
        let Some(request) = self.requests.get_mut(&id) else {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Released { request: id }));
            return;
        };
        if request.releasing {
            return;
        }
        request.releasing = true;
        match request.stage {
            Stage::Finding | Stage::Discovering | Stage::Adopting(_) | Stage::Over => self.end_request(cx, id),
            Stage::Reserving(key) | Stage::Held(key) | Stage::Purchasing(key) => {
                request.ending.insert(key);
                cx.emit(Effect::Contract(ToContract::End { key, reason: EndReason::Released }));
                self.end_request(cx, id);
            }
            Stage::Peering(allocation) | Stage::Ready(allocation, _) => {
                // A contract that the operator made is also ended by the operator.
                if self.origin_of(&allocation).is_some()
                    && let Some(key) = self.key_of(&allocation)
                {
                    self.end_order(cx, key, Some(id), reason);
                }
                self.end_request(cx, id);
            }
            Stage::Local(allocation) => self.release_allocation(cx, allocation, Keep::Wanted),
        }
    }

    /// Ends the requests of a local allocation whose capacity is free again.
    pub(crate) fn local_freed(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        for id in self.users_of(&allocation) {
            self.end_request(cx, id);
        }
    }

    /// After a restart: reconnects a request with its local allocation.
    pub(crate) fn adopt_local(&mut self, cx: &mut Context<'_>, id: RequestId, allocation: AllocationId, origin: Key) {
        let exists = self.capacity.allocation(&allocation).is_some_and(|stored| {
            stored.role.flavour().is_some_and(|flavour| stored.role == Role::Local { flavour, origin })
                && !matches!(stored.status, Status::Released | Status::Kept)
        });
        if exists {
            let request = Request::new(Some(origin), Trace::None, Stage::Local(allocation));
            self.requests.entry(id).or_insert(request);
            self.users.insert((allocation, id));
            // This matters only after an upgrade from a version without usage sums, which had no users either.
            self.report_local_use(cx, allocation, None);
            cx.emit(Effect::Orchestrator(ToOrchestrator::LookedUp { request: id, local: Some(allocation) }));
        } else {
            let text = format!("allocation {allocation} was not found");
            cx.emit(Effect::Orchestrator(ToOrchestrator::Ended { request: id, reason: EndReason::Forgotten, text }));
        }
    }

    /// Ends an order's contract, for a request that gives it up or for the operator.
    pub(crate) fn end_order(&mut self, cx: &mut Context<'_>, key: Key, user: Option<RequestId>, reason: EndReason) {
        if let Some(id) = user
            && let Some(request) = self.requests.get_mut(&id)
        {
            request.ending.insert(key);
            self.orders.insert(key, id);
        }
        let Some(allocation) = self.bought.get(&key).copied() else { return };
        if self.is_virtual_node(&allocation) {
            self.capacity.set_status(&allocation, Status::Released);
            cx.emit(Effect::Contract(ToContract::End { key, reason }));
        }
    }

    /// Handles the final end of an order.
    pub(crate) fn order_ended(&mut self, cx: &mut Context<'_>, key: Key) {
        if let Some(id) = self.orders.remove(&key)
            && let Some(request) = self.requests.get_mut(&id)
        {
            request.ending.remove(&key);
            if matches!(request.source, Some(Source::Member(_))) {
                // Otherwise, a guest would take the freed room first.
                self.standing_by.values_mut().for_each(Accepted::search_again);
            }
            if request.stage == Stage::Over {
                self.end_request(cx, id);
            }
        }
        for ticket in self.releasing.remove(&key).unwrap_or_default() {
            cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::Released) });
        }
    }

    /// After a start: gives back allocations that no contract has confirmed or no intent has claimed.
    pub(crate) fn free_unclaimed(&mut self, cx: &mut Context<'_>) {
        let waits = |(id, request): (&RequestId, &Request)| matches!(request.stage, Stage::Adopting(_)).then_some(*id);
        for id in self.requests.iter().filter_map(waits).collect::<Vec<_>>() {
            self.report_end(cx, id, EndReason::Forgotten, "its contract was not found");
        }
        for allocation in std::mem::take(&mut self.unconfirmed) {
            if self.is_forwarding(&allocation) {
                self.freed(cx, allocation);
                continue;
            }
            let users = self.users_of(&allocation);
            self.drop_virtual_node(cx, allocation);
            for id in users {
                let refusal = Refusal::new(Code::NotFound, "its contract was not found");
                self.remove_placement(cx, id, EndReason::Forgotten, refusal);
            }
        }
        let unclaimed = |id: &AllocationId| self.users_of(id).is_empty();
        let is_used = |a: &&Allocation| !matches!(a.status, Status::Released | Status::Kept);
        let live = self.capacity.live_allocations().filter(is_used).filter(|a| unclaimed(&a.id));
        let unclaimed: Vec<_> = live.map(|allocation| (allocation.id, allocation.role.clone())).collect();
        for (id, role) in unclaimed {
            match role {
                Role::VirtualNode { key, origin: Some(_), .. } => {
                    self.end_order(cx, key, None, EndReason::Released);
                }
                Role::Local { .. } => self.release_allocation(cx, id, Keep::Wanted),
                Role::VirtualNode { origin: None, .. }
                | Role::Node { .. }
                | Role::Forwarding { .. }
                | Role::Found { .. } => {}
            }
        }
    }
}
