//! Ends allocations from this side: for the operator, an eviction, a drain, or a cluster that needs the room.

use kernel::{AllocationId, ContractId, Key, Ticket};
use manager_messages::{ToContract, ToVfabric};
use rear_proto::{Code, Refusal, data::Deletion};

use super::{Seller, is_forwarding};
use crate::{
    allocation::{Allocation, Role, Status},
    capacity::Capacity,
    custody::delete_data,
    messages::{CommandResponse, Context, Effect, EvictionCommand, EvictionOrder},
};

impl Seller {
    /// Begins or ends to drain this node, and responds with the number of allocations that still have capacity here. A
    /// restart ends it, too.
    pub(crate) fn drain(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, ticket: Ticket, on: bool) {
        capacity.drain(cx, on);
        let here: Vec<_> = capacity.allocations().living().filter(|allocation| is_here(allocation)).collect();
        let left = here.len();
        let ending = |allocation: &&Allocation| on && allocation.status != Status::Released;
        let ending: Vec<_> = here.into_iter().filter(ending).map(|allocation| allocation.id).collect();
        for id in ending {
            if !self.ending.contains_key(&id) {
                self.vacate(cx, capacity, id);
            }
        }
        cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::Draining { on, left }) });
    }

    /// Ends an allocation in an orderly way. Its workers go first, because their results travel under its contract.
    pub(crate) fn vacate(&mut self, cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
        if !is_local(capacity, id) {
            self.ending.entry(id).or_default();
        }
        if is_in_use(capacity, id) {
            cx.emit(Effect::Vacate { allocation: id, notice: None });
        } else if is_forwarding(capacity, &id)
            && capacity.allocation(&id).is_some_and(|relayed| relayed.status == Status::Active)
        {
            cx.emit(Effect::Contract(ToContract::Vacate { allocation: id }));
        } else {
            self.vacated(cx, capacity, id);
        }
    }

    /// Ends a contract that this node has sold or relayed, as an operator would.
    pub(crate) fn end_contract(&mut self, cx: &mut Context<'_>, capacity: &Capacity, contract: ContractId) {
        let is_sold = |it: &&Allocation| matches!(it.role, Role::Node { .. } | Role::Forwarding { .. });
        let sale = capacity.allocations().living().filter(is_sold).find(|it| it.contract == Some(contract));
        if let Some(id) = sale.filter(|it| matches!(it.status, Status::Inactive | Status::Active)).map(|it| it.id) {
            self.vacate(cx, capacity, id);
        }
    }

    /// Ends a sale whose workers have stopped, unless its user has done so meanwhile.
    pub(crate) fn vacated(&mut self, cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
        if !is_local(capacity, id) && self.ending.contains_key(&id) {
            cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
        } else if capacity.allocation(&id).is_some_and(|it| it.notice().is_some() && it.status != Status::Released) {
            self.end_sale(cx, id);
        }
    }

    /// Ends a sale at once, unless it is being ended already.
    pub(crate) fn end_sale(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        self.ending.entry(id).or_insert_with(|| {
            cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
            Vec::new()
        });
    }

    /// Returns an allocation of this node's capacity, unless it is ending already.
    pub(crate) fn staying<'a>(&self, capacity: &'a Capacity, id: AllocationId) -> Option<&'a Allocation> {
        capacity.allocation(&id).filter(|it| {
            matches!(it.status, Status::Inactive | Status::Active)
                && it.role.flavour().is_some()
                && it.notice().is_none()
                && !self.ending.contains_key(&id)
        })
    }

    /// Ends the sold or relayed allocation with this id or contract, or deletes its kept data. Responds once its capacity is free.
    pub(crate) fn release_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        ticket: Ticket,
        id: [u8; 16],
        deletes_data: bool,
    ) -> Result<(), Refusal> {
        let hex = Key(id);
        let found =
            capacity.allocations().living().find(|found| found.id.0 == id || found.contract == Some(ContractId(id)));
        match found.map(|found| (found.id, found.status, &found.role)) {
            Some((id, Status::Kept, _) | (id, _, Role::Found { .. })) => {
                if !deletes_data {
                    let text = format!("{id} holds a borrower's data: add --delete-data to delete that data");
                    return Err(Refusal::new(Code::Unavailable, text));
                }
                self.ending.entry(id).or_default().push(ticket);
                delete_data(cx, capacity, id, Deletion::Administrator);
            }
            Some((id, _, Role::Node { .. } | Role::Forwarding { .. })) => {
                // Contract informs the buyer.
                self.ending.entry(id).or_default().push(ticket);
                self.vacate(cx, capacity, id);
            }
            Some((_, _, Role::Local { .. })) => {
                let text = format!("allocation {hex} is used by a workload: to release it, delete the workload");
                return Err(Refusal::new(Code::Unavailable, text));
            }
            Some((_, _, Role::VirtualNode { .. })) | None => {
                let text = format!("no reservation, contract or allocation has the id {hex} here");
                return Err(Refusal::new(Code::NotFound, text));
            }
        }
        Ok(())
    }

    pub(crate) fn change_evictions(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &Capacity,
        ticket: Ticket,
        command: EvictionCommand,
    ) {
        let accepted = match command {
            EvictionCommand::Evict(order) => self.add_eviction(cx, capacity, ticket, order),
            EvictionCommand::Undo(id) => self.evictions.undo(cx, capacity, ticket, id),
        };
        if let Err(refusal) = accepted {
            cx.emit(Effect::Respond { ticket, result: Err(refusal) });
        }
    }

    fn add_eviction(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &Capacity,
        ticket: Ticket,
        order: EvictionOrder,
    ) -> Result<(), Refusal> {
        let id = order.allocation;
        self.evictions.add(cx, capacity, order)?;
        self.enforce_evictions(cx, capacity);
        self.ending.entry(id).or_default().push(ticket);
        Ok(())
    }

    /// Ends the sales to evicted workloads.
    pub(crate) fn enforce_evictions(&mut self, cx: &mut Context<'_>, capacity: &Capacity) {
        let staying = capacity.allocations().living().filter(|sale| !self.ending.contains_key(&sale.id));
        let evicted = staying.filter_map(|sale| Some((sale.id, self.evictions.covering(capacity, sale)?)));
        for (allocation, refusal) in evicted.collect::<Vec<_>>() {
            cx.emit(Effect::Vfabric(ToVfabric::Evicted { allocation, refusal }));
            self.vacate(cx, capacity, allocation);
        }
    }
}

/// Tells the Virtual Fabric the notice of an allocation, if it has been given one.
pub(crate) fn send_notice(cx: &mut Context<'_>, capacity: &Capacity, allocation: AllocationId) {
    let notice = capacity.allocation(&allocation).filter(|it| it.contract.is_some()).and_then(Allocation::notice);
    if notice.is_some() {
        cx.emit(Effect::Vacate { allocation, notice });
    }
}

/// Returns whether workloads may be running on an allocation of this node's capacity.
pub(crate) fn is_in_use(capacity: &Capacity, id: AllocationId) -> bool {
    let status = capacity.allocation(&id).filter(|it| is_here(it)).map(|it| it.status);
    status.is_some_and(|status| status == Status::Active || is_local(capacity, id) && status != Status::Released)
}

fn is_local(capacity: &Capacity, id: AllocationId) -> bool {
    capacity.allocation(&id).is_some_and(Allocation::is_local)
}

/// Returns whether an allocation takes capacity of this node.
const fn is_here(allocation: &Allocation) -> bool {
    match allocation.role {
        Role::Local { .. } | Role::Node { .. } => !matches!(allocation.status, Status::Kept),
        Role::VirtualNode { .. } | Role::Forwarding { .. } | Role::Found { .. } => false,
    }
}
