//! Enforces evictions. Each is stored before its contracts end, so a restart finishes what is left.

use kernel::{AllocationId, ClockCorrection, Key, Resources, Ticket, Time};
use manager_messages::ToVfabric;
use rear_proto::{Code, Refusal, Row, Table};

use super::Manager;
use crate::{
    allocation::{Allocation, Status},
    capacity::Consumer,
    eviction::Eviction,
    messages::{CommandResponse, Context, Effect, EvictionCommand, EvictionOrder},
};

/// Every order is compared with all evictions, which only a person adds.
const MAX_EVICTIONS: usize = 1024;

impl Manager {
    /// Returns the workloads that must stay off this machine.
    pub fn evictions(&self) -> impl Iterator<Item = &Eviction> {
        self.evictions.values()
    }

    pub(super) fn change_evictions(&mut self, cx: &mut Context<'_>, ticket: Ticket, command: EvictionCommand) {
        let accepted = match command {
            EvictionCommand::Evict(order) => self.add_eviction(cx, ticket, order),
            EvictionCommand::Undo(id) => self.undo_eviction(cx, ticket, id),
        };
        if let Err(refusal) = accepted {
            cx.emit(Effect::Respond { ticket, result: Err(refusal) });
        }
    }

    fn add_eviction(&mut self, cx: &mut Context<'_>, ticket: Ticket, order: EvictionOrder) -> Result<(), Refusal> {
        let id = order.allocation;
        let sale = self.capacity.allocation(&id).filter(|it| it.role.buyer().is_some() && it.status != Status::Kept);
        let sale = sale.ok_or_else(|| Refusal::new(Code::NotFound, "the workload has already left this machine"))?;
        let eviction = Eviction::new(cx.now, sale, order)?;
        if self.evictions.len() >= MAX_EVICTIONS && !self.evictions.contains_key(&eviction.id()) {
            let text = format!(
                "the limit of {MAX_EVICTIONS} evictions has been reached: remove one with `tombolo evict --undo`"
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }
        store(cx, &eviction);
        self.evictions.insert(eviction.id(), eviction.clone());
        self.update_bars(cx, &eviction);
        self.enforce_evictions(cx);
        self.evicting.entry(id).or_default().push(ticket);
        Ok(())
    }

    fn undo_eviction(&mut self, cx: &mut Context<'_>, ticket: Ticket, id: Key) -> Result<(), Refusal> {
        let eviction = self
            .evictions
            .remove(&id)
            .ok_or_else(|| Refusal::new(Code::NotFound, format!("there is no eviction {id}")))?;
        cx.emit(Effect::Keep(Row::drop(Table::Starts, eviction.row_key())));
        self.update_bars(cx, &eviction);
        cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::LendingChanged) });
        Ok(())
    }

    /// Ends the sales to evicted workloads.
    pub(super) fn enforce_evictions(&mut self, cx: &mut Context<'_>) {
        let staying = self.living().filter(|sale| !self.evicting.contains_key(&sale.id));
        let evicted =
            staying.filter_map(|sale| Some((sale.id, self.explain(self.evictions().find(|it| it.covers(sale))?))));
        for (allocation, refusal) in evicted.collect::<Vec<_>>() {
            cx.emit(Effect::Vfabric(ToVfabric::Evicted { allocation, refusal }));
            self.vacate(cx, allocation);
        }
    }

    /// Refuses an order for an evicted workload.
    pub(super) fn check_evictions(
        &self,
        now: Time,
        id: AllocationId,
        size: &Resources,
        consumer: Consumer<'_>,
    ) -> Result<(), Refusal> {
        let kept = self.capacity.allocation(&id).map(|it| it.id);
        self.evictions().find(|it| it.refuses(now, consumer, size, kept)).map_or(Ok(()), |it| Err(self.explain(it)))
    }

    /// Tells the Virtual Fabric which workloads must not start in a new peering, if there are any.
    pub(super) fn send_bars(&self, cx: &mut Context<'_>, id: AllocationId) {
        let sale =
            self.capacity.allocation(&id).filter(|sale| self.evictions().any(|it| !it.barred_on(sale).is_empty()));
        cx.emit_all(sale.map(|sale| self.bars(sale)));
    }

    pub(super) fn rebase_evictions(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        for eviction in self.evictions.values_mut() {
            if set.rebase_changes(eviction) {
                store(cx, eviction);
            }
        }
    }

    fn update_bars(&self, cx: &mut Context<'_>, changed: &Eviction) {
        let affected =
            self.living().filter(|sale| sale.status == Status::Active && !changed.barred_on(sale).is_empty());
        cx.emit_all(affected.map(|sale| self.bars(sale)));
    }

    fn bars(&self, sale: &Allocation) -> Effect {
        let barred = self.evictions().flat_map(|it| it.barred_on(sale).iter().map(move |key| (*key, self.explain(it))));
        Effect::Vfabric(ToVfabric::Barred { allocation: sale.id, workloads: barred.collect() })
    }

    fn explain(&self, eviction: &Eviction) -> Refusal {
        eviction.refusal(&self.capacity.domain.name)
    }
}

fn store(cx: &mut Context<'_>, eviction: &Eviction) {
    cx.emit(Effect::Keep(Row::put(Table::Starts, eviction.row_key(), eviction)));
}
