//! Enforces evictions. Each is stored before its contracts end, so a restart finishes what is left.

use std::collections::BTreeMap;

use kernel::{AllocationId, ClockCorrection, Key, Resources, Ticket, Time};
use manager_messages::ToVfabric;
use rear_proto::{Code, Refusal, Row, Table};

use super::eviction::Eviction;
use crate::{
    allocation::{Allocation, Status},
    capacity::{Capacity, Consumer},
    messages::{CommandResponse, Context, Effect, EvictionOrder},
};

/// Every order is compared with all evictions, which only a person adds.
const MAX_EVICTIONS: usize = 1024;

/// The workloads that must stay off this machine, by the ids of their evictions.
#[derive(Debug, Default)]
pub(crate) struct Evictions(BTreeMap<Key, Eviction>);

impl Evictions {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Eviction> {
        self.0.values()
    }

    pub(crate) fn restore(&mut self, eviction: Eviction) {
        self.0.insert(eviction.id(), eviction);
    }

    pub(crate) fn add(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &Capacity,
        order: EvictionOrder,
    ) -> Result<(), Refusal> {
        let id = order.allocation;
        let sale = capacity.allocation(&id).filter(|it| it.role.buyer().is_some() && it.status != Status::Kept);
        let sale = sale.ok_or_else(|| Refusal::new(Code::NotFound, "the workload has already left this machine"))?;
        let eviction = Eviction::new(cx.now, sale, order)?;
        if self.0.len() >= MAX_EVICTIONS && !self.0.contains_key(&eviction.id()) {
            let text = format!(
                "the limit of {MAX_EVICTIONS} evictions has been reached: remove one with `tombolo evict --undo`"
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }
        store(cx, &eviction);
        self.0.insert(eviction.id(), eviction.clone());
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
        let eviction =
            self.0.remove(&id).ok_or_else(|| Refusal::new(Code::NotFound, format!("there is no eviction {id}")))?;
        cx.emit(Effect::Keep(Row::drop(Table::Starts, eviction.row_key())));
        self.update_bars(cx, capacity, &eviction);
        cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::LendingChanged) });
        Ok(())
    }

    /// Returns what the customer of a sale is told, if an eviction ends it.
    pub(super) fn covering(&self, capacity: &Capacity, sale: &Allocation) -> Option<Refusal> {
        Some(explain(capacity, self.iter().find(|eviction| eviction.covers(sale))?))
    }

    /// Refuses an order for an evicted workload.
    pub(crate) fn check(
        &self,
        capacity: &Capacity,
        now: Time,
        id: AllocationId,
        size: &Resources,
        consumer: Consumer<'_>,
    ) -> Result<(), Refusal> {
        let kept = capacity.allocation(&id).map(|it| it.id);
        self.iter().find(|it| it.refuses(now, consumer, size, kept)).map_or(Ok(()), |it| Err(explain(capacity, it)))
    }

    /// Tells the Virtual Fabric which workloads must not start in a new peering, if there are any.
    pub(super) fn send_bars(&self, cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
        let sale = capacity.allocation(&id).filter(|sale| self.iter().any(|it| !it.barred_on(sale).is_empty()));
        cx.emit_all(sale.map(|sale| self.bars(capacity, sale)));
    }

    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        for eviction in self.0.values_mut() {
            if set.rebase_changes(eviction) {
                store(cx, eviction);
            }
        }
    }

    fn update_bars(&self, cx: &mut Context<'_>, capacity: &Capacity, changed: &Eviction) {
        let affected = capacity
            .allocations()
            .living()
            .filter(|sale| sale.status == Status::Active && !changed.barred_on(sale).is_empty());
        cx.emit_all(affected.map(|sale| self.bars(capacity, sale)));
    }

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
