//! Enforces evictions. An eviction is stored before its contracts end, so a restart finishes what is left.
//!
//! If a workload can't be recognised by its orders, the Virtual Fabric gets a *bar*: the workload's fingerprint, with
//! which it refuses to start the workload.

use std::collections::BTreeMap;

use kernel::{AllocationId, ClockCorrection, Key, Resources, Ticket, Time};
use manager_messages::ToVfabric;
use rear_proto::{Code, Refusal, Row, Table};

use super::eviction::Eviction;
use crate::{
    allocation::{Allocation, Status},
    capacity::{Capacity, Taker},
    messages::{CommandResponse, Context, Effect, EvictionOrder},
};

/// The most evictions. A limit is needed because every order is compared with all of them. Only a person adds any.
const MAX_EVICTIONS: usize = 1024;

/// The workloads that must stay off this machine.
#[derive(Debug, Default)]
pub(crate) struct Evictions {
    by_id: BTreeMap<Key, Eviction>,
}

impl Evictions {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Eviction> {
        self.by_id.values()
    }

    pub(crate) fn restore(&mut self, eviction: Eviction) {
        self.by_id.insert(eviction.id(), eviction);
    }

    pub(crate) fn add(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &Capacity,
        order: EvictionOrder,
    ) -> Result<(), Refusal> {
        let id = order.allocation;
        let sale = match capacity.allocation(&id) {
            Some(sale) if sale.role.buyer().is_some() && sale.status != Status::Kept => sale,
            Some(_) | None => return Err(Refusal::new(Code::NotFound, "the workload has already left this machine")),
        };

        let eviction = Eviction::new(cx.now, sale, order)?;
        if self.by_id.len() >= MAX_EVICTIONS && !self.by_id.contains_key(&eviction.id()) {
            let text = format!(
                "the limit of {MAX_EVICTIONS} evictions has been reached: remove one with `tombolo evict --undo`"
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }

        store(cx, &eviction);
        self.by_id.insert(eviction.id(), eviction.clone());
        self.update_bars(cx, capacity, &eviction);
        Ok(())
    }

    pub(super) fn undo(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &Capacity,
        ticket: Ticket,
        id: Key,
    ) -> Result<(), Refusal> {
        let Some(eviction) = self.by_id.remove(&id) else {
            return Err(Refusal::new(Code::NotFound, format!("there is no eviction {id}")));
        };
        cx.emit(Effect::Keep(Row::drop(Table::Starts, eviction.row_key())));
        self.update_bars(cx, capacity, &eviction);
        cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::LendingChanged) });
        Ok(())
    }

    /// Returns what the borrower of a sale is told, if an eviction ends it.
    pub(super) fn covering(&self, capacity: &Capacity, sale: &Allocation) -> Option<Refusal> {
        let eviction = self.iter().find(|eviction| eviction.covers(sale))?;
        Some(explain(capacity, eviction))
    }

    /// Refuses an order for an evicted workload.
    pub(crate) fn check(
        &self,
        capacity: &Capacity,
        now: Time,
        id: AllocationId,
        size: &Resources,
        taker: Taker<'_>,
    ) -> Result<(), Refusal> {
        let kept = capacity.allocation(&id).map(|allocation| allocation.id);
        match self.iter().find(|eviction| eviction.refuses(now, taker, size, kept)) {
            Some(eviction) => Err(explain(capacity, eviction)),
            None => Ok(()),
        }
    }

    /// Tells the Virtual Fabric which workloads must not start in a new peering, if there are any.
    pub(super) fn send_bars(&self, cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
        let Some(sale) = capacity.allocation(&id) else { return };
        if self.iter().any(|eviction| !eviction.barred_on(sale).is_empty()) {
            cx.emit(self.bars(capacity, sale));
        }
    }

    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        for eviction in self.by_id.values_mut() {
            if set.rebase_changes(eviction) {
                store(cx, eviction);
            }
        }
    }

    /// Sends new bars for the active sales that an added or removed eviction concerns.
    fn update_bars(&self, cx: &mut Context<'_>, capacity: &Capacity, changed: &Eviction) {
        for sale in capacity.allocations().living() {
            if sale.status == Status::Active && !changed.barred_on(sale).is_empty() {
                cx.emit(self.bars(capacity, sale));
            }
        }
    }

    /// Returns the message that lists all workloads that must not start on a sale, each with the reason.
    fn bars(&self, capacity: &Capacity, sale: &Allocation) -> Effect {
        let mut workloads = Vec::new();
        for eviction in self.iter() {
            workloads.extend(eviction.barred_on(sale).iter().map(|key| (*key, explain(capacity, eviction))));
        }
        Effect::Vfabric(ToVfabric::Barred { allocation: sale.id, workloads })
    }
}

fn explain(capacity: &Capacity, eviction: &Eviction) -> Refusal {
    eviction.refusal(&capacity.offers().domain().name)
}

fn store(cx: &mut Context<'_>, eviction: &Eviction) {
    cx.emit(Effect::Keep(Row::put(Table::Starts, eviction.row_key(), eviction)));
}
