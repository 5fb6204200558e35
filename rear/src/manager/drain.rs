//! Drains this node: it offers nothing, and the workloads here end, so that their owners place them elsewhere.

use kernel::{AllocationId, ContractId, Ticket};
use manager_messages::{Keep, ToContract};
use rear_proto::message::EndReason;

use super::Manager;
use crate::{
    allocation::{Allocation, Role, Status},
    messages::{CommandResponse, Context, Effect},
};

/// The reason that intents of this node get.
const REASON: &str = "this node is being drained";

impl Manager {
    /// Begins or ends to drain this node, and responds with the number of allocations that still have capacity here. A
    /// restart ends it, too.
    pub(crate) fn drain(&mut self, cx: &mut Context<'_>, ticket: Ticket, on: bool) {
        self.capacity.drain(cx, on);
        let here: Vec<_> = self.capacity.live_allocations().filter(|allocation| is_here(allocation)).collect();
        let left = here.len();
        let ending = |allocation: &&Allocation| on && allocation.status != Status::Released;
        let ending: Vec<_> = here.into_iter().filter(ending).map(|allocation| allocation.id).collect();
        for id in ending {
            if !self.evicting.contains_key(&id) {
                self.vacate(cx, id);
            }
        }
        cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::Draining { on, left }) });
    }

    fn is_local(&self, id: AllocationId) -> bool {
        self.capacity.allocation(&id).is_some_and(Allocation::is_local)
    }

    /// Ends an allocation in an orderly way. Its workers go first, because their results travel under its contract.
    pub(super) fn vacate(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if !self.is_local(id) {
            self.evicting.entry(id).or_default();
        }
        if self.is_in_use(id) {
            cx.emit(Effect::Vacate { allocation: id, notice: None });
        } else if self
            .capacity
            .allocation(&id)
            .is_some_and(|it| matches!(it.role, Role::Forwarding { .. }) && it.status == Status::Active)
        {
            cx.emit(Effect::Contract(ToContract::Vacate { allocation: id }));
        } else {
            self.vacated(cx, id);
        }
    }

    /// Ends a contract that this node has sold or relayed, as an operator would.
    pub(crate) fn end_contract(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let is_sold = |it: &&Allocation| matches!(it.role, Role::Node { .. } | Role::Forwarding { .. });
        let sale = self.living().filter(is_sold).find(|it| it.contract == Some(contract));
        if let Some(id) = sale.filter(|it| matches!(it.status, Status::Inactive | Status::Active)).map(|it| it.id) {
            self.vacate(cx, id);
        }
    }

    /// Ends an allocation whose workers have stopped, unless its user has done so meanwhile.
    pub(super) fn vacated(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if self.is_local(id) && self.is_in_use(id) {
            self.end_here(cx, id, REASON);
        } else if !self.is_local(id) && self.evicting.contains_key(&id) {
            cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
        } else if self.capacity.allocation(&id).is_some_and(|it| it.notice().is_some() && it.status != Status::Released)
        {
            self.end_sale(cx, id);
        }
    }

    /// Ends a sale at once, unless it is being ended already.
    pub(super) fn end_sale(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        self.evicting.entry(id).or_insert_with(|| {
            cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
            Vec::new()
        });
    }

    /// Returns whether workloads may be running on an allocation of this node's capacity.
    fn is_in_use(&self, id: AllocationId) -> bool {
        let status = self.capacity.allocation(&id).filter(|it| is_here(it)).map(|it| it.status);
        status.is_some_and(|status| status == Status::Active || self.is_local(id) && status != Status::Released)
    }

    /// Returns whether this node is being drained.
    pub fn is_draining(&self) -> bool {
        self.capacity.is_draining()
    }

    /// Ends an allocation of this node's capacity, whose intents look for another place then. Only this node's own intents learn
    /// the reason.
    pub(super) fn end_here(&mut self, cx: &mut Context<'_>, id: AllocationId, reason: &str) {
        match self.capacity.allocation(&id).map(|allocation| &allocation.role) {
            Some(Role::Local { .. }) => {
                for request in self.users_of(&id) {
                    self.report_end(cx, request, EndReason::Released, reason);
                }
                self.release_allocation(cx, id, Keep::All);
            }
            Some(Role::Node { .. }) => self.end_sale(cx, id),
            Some(Role::VirtualNode { .. } | Role::Forwarding { .. } | Role::Found { .. }) | None => {}
        }
    }
}

/// Returns whether an allocation takes capacity of this node.
const fn is_here(allocation: &Allocation) -> bool {
    match allocation.role {
        Role::Local { .. } | Role::Node { .. } => !matches!(allocation.status, Status::Kept),
        Role::VirtualNode { .. } | Role::Forwarding { .. } | Role::Found { .. } => false,
    }
}
