//! Ends allocations on the provider's initiative: for the operator, an eviction, a drain, or a cluster that needs the
//! room.
//!
//! To *vacate* an allocation is to stop its workers in an orderly way. Contract then ends the sale (`Evict`).

use std::collections::btree_map::Entry;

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
    /// Begins or stops draining this node, and responds with the number of allocations that still have capacity here.
    pub(crate) fn drain(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, ticket: Ticket, on: bool) {
        capacity.drain(cx, on);
        self.continue_drain(cx, capacity);

        let left = capacity.allocations().living().filter(|allocation| is_here(allocation)).count();
        cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::Draining { on, left }) });
    }

    /// Vacates the allocations that still have capacity here, if this node is being drained.
    pub(crate) fn continue_drain(&mut self, cx: &mut Context<'_>, capacity: &Capacity) {
        if !capacity.offers().is_draining() {
            return;
        }
        for allocation in capacity.allocations().living().filter(|allocation| is_here(allocation)) {
            let is_ending = allocation.status == Status::Released || self.ending.contains_key(&allocation.id);
            if !is_ending {
                self.vacate(cx, capacity, allocation.id);
            }
        }
    }

    /// Ends an allocation in an orderly way. Its workers stop first, because they send their results under its
    /// contract.
    pub(crate) fn vacate(&mut self, cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
        if !is_local(capacity, id) {
            self.ending.entry(id).or_default();
        }

        let is_active = capacity.allocation(&id).is_some_and(|allocation| allocation.status == Status::Active);
        if is_in_use(capacity, id) {
            cx.emit(Effect::Vacate { allocation: id, notice: None });
        } else if is_active && is_forwarding(capacity, &id) {
            // The workers of a relayed contract run on another node, so Contract passes the request on to the seller.
            cx.emit(Effect::Contract(ToContract::Vacate { allocation: id }));
        } else {
            // Nothing is running, so there is nothing to wait for.
            self.vacated(cx, capacity, id);
        }
    }

    /// Ends a contract that this node has sold or relayed, as an operator would.
    pub(crate) fn end_contract(&mut self, cx: &mut Context<'_>, capacity: &Capacity, contract: ContractId) {
        let sale = capacity.allocations().living().find(|allocation| {
            matches!(allocation.role, Role::Node { .. } | Role::Forwarding { .. })
                && allocation.contract == Some(contract)
        });
        if let Some(sale) = sale
            && matches!(sale.status, Status::Inactive | Status::Active)
        {
            self.vacate(cx, capacity, sale.id);
        }
    }

    /// Ends a sale whose workers have stopped, unless its user has done so meanwhile.
    pub(crate) fn vacated(&mut self, cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
        if !is_local(capacity, id) && self.ending.contains_key(&id) {
            cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
        } else if let Some(sale) = capacity.allocation(&id)
            && sale.notice().is_some()
            && sale.status != Status::Released
        {
            // The workloads have left before the deadline of their notice, so the sale can end early.
            self.end_sale(cx, id);
        }
    }

    /// Ends a sale at once, unless it is being ended already.
    pub(crate) fn end_sale(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if let Entry::Vacant(entry) = self.ending.entry(id) {
            entry.insert(Vec::new());
            cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
        }
    }

    /// Returns an allocation of this node's capacity, unless it is ending already.
    pub(crate) fn staying<'a>(&self, capacity: &'a Capacity, id: AllocationId) -> Option<&'a Allocation> {
        let allocation = capacity.allocation(&id)?;
        let is_of_this_node = allocation.role.flavour().is_some();
        let has_ended = matches!(allocation.status, Status::Released | Status::Kept);
        let is_ending = allocation.notice().is_some() || self.ending.contains_key(&id);
        if is_of_this_node && !has_ended && !is_ending { Some(allocation) } else { None }
    }

    /// Ends the sold or relayed allocation that has this id or this contract, or deletes its kept data. The operator
    /// gets the response once the capacity is free.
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

    /// Adds or undoes an eviction. An accepted command gets its response once it has been carried out.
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
        for sale in capacity.allocations().living() {
            if self.ending.contains_key(&sale.id) {
                continue;
            }
            if let Some(refusal) = self.evictions.covering(capacity, sale) {
                cx.emit(Effect::Vfabric(ToVfabric::Evicted { allocation: sale.id, refusal }));
                self.vacate(cx, capacity, sale.id);
            }
        }
    }
}

/// Tells the Virtual Fabric the notice of an allocation, if it has been given one.
pub(crate) fn send_notice(cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
    let Some(allocation) = capacity.allocation(&id) else { return };
    let notice = allocation.notice();
    // A hold, which has no contract, has no workloads that could be told.
    if notice.is_some() && allocation.contract.is_some() {
        cx.emit(Effect::Vacate { allocation: id, notice });
    }
}

/// Returns whether workloads may be running on an allocation of this node's capacity.
pub(crate) fn is_in_use(capacity: &Capacity, id: AllocationId) -> bool {
    let Some(allocation) = capacity.allocation(&id).filter(|allocation| is_here(allocation)) else { return false };
    // Only a sale has to be activated by a peering before it can run workloads.
    if allocation.is_local() { allocation.status != Status::Released } else { allocation.status == Status::Active }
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
