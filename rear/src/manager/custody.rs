//! Data that stays after a contract, or after an intent of this node, until its user comes back or its time is over.
//!
//! ```text
//! Released ── Cleared, with data left ──► Kept ──┬─ an order for the same allocation ──► Inactive, with the data
//!                                                ├─ its time is over, or there is no room ──► Released ── Clear ──► freed
//!                                                └─ the operator's command ────────────────────▲
//! ```
//! Only the time in which this node runs counts: it is subtracted in steps.

use std::collections::BTreeMap;

use kernel::{AllocationId, FlavourId, Key, NodeId, Quantity, Resources, Span, Ticket, Time};
use manager_messages::{Keep, ToContract};
use rear_proto::{Code, Refusal, Selector, Trace};

use super::Manager;
use crate::{
    allocation::{Allocation, KeptData, Role, Status},
    capacity::Consumer,
    messages::{Context, Effect},
    offer::AccountSource,
};

/// Number of steps in which the time of kept data passes.
const STEPS: u64 = 100;
/// Shortest step, and the pause between two removals while the disk is nearly full.
const SHORTEST_STEP: Span = Span::secs(1);
const FULL_DISK_PAUSE: Span = Span::secs(30);
/// Maximum number of kept allocations; results of jobs take no storage.
const MAX_KEPT: usize = 4096;

/// A removal of kept data before its time, for lack of room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EarlyRemoval {
    /// Its time.
    pub at: Time,
    /// The allocation that had the data.
    pub allocation: AllocationId,
    /// The buyer, or this node for its own intents.
    pub customer: NodeId,
    /// Number of such removals since the start of this node.
    pub count: u32,
}

kernel::rebase!(EarlyRemoval: at);

impl Manager {
    /// Returns whether the data of an allocation stays after its end.
    pub(crate) fn keeps_data(&self, allocation: &Allocation) -> bool {
        allocation.returns && self.config.keep_data > Span::ZERO
    }

    /// Returns how long the data of an allocation stays after its end. The buyers of a service share its data if they share an
    /// account.
    pub(crate) fn kept_for(&self, id: &AllocationId) -> Span {
        let Some(allocation) = self.capacity.allocation(id).filter(|it| self.keeps_data(it)) else { return Span::ZERO };
        let own = allocation.role.flavour().and_then(|flavour| self.capacity.own(&flavour));
        let is_shared = |access: &crate::offer::Access| !matches!(access.account, AccountSource::Commands { .. });
        let shares_data = own.and_then(|own| own.offer.access.as_ref()).is_some_and(is_shared);
        if shares_data { Span::ZERO } else { self.config.keep_data }
    }

    /// Returns whether the data of an allocation would certainly stay if all allocations ended now.
    pub fn keeps_after_drain(&self, id: &AllocationId) -> bool {
        let Some(allocation) = self.capacity.allocation(id) else { return true };
        let has_room = |flavour| !self.is_disk_full && !self.exceeds_share(flavour, |it| self.keeps_data(it));
        self.keeps_data(allocation) && allocation.role.flavour().is_none_or(has_room)
    }

    /// Returns when the time of the kept data is counted next.
    pub(crate) fn custody_due(&self) -> Option<Time> {
        let pause = if self.is_disk_full { self.step().min(FULL_DISK_PAUSE) } else { self.step() };
        self.custody_counted.map(|counted| counted + pause)
    }

    fn step(&self) -> Span {
        self.config.keep_data.divided(STEPS).max(SHORTEST_STEP)
    }

    /// Keeps the data of an allocation whose workloads are gone, and frees the rest.
    pub(crate) fn keep_data(&mut self, cx: &mut Context<'_>, id: AllocationId, bytes: u64) {
        let Some(Allocation { role, kept, .. }) = self.capacity.allocation(&id).cloned() else { return };
        // If nobody has used it since, its time goes on.
        let kept = kept.unwrap_or(KeptData { since: cx.now, left: self.config.keep_data, bytes });
        self.capacity.keep(cx, &id, kept);
        self.custody_counted.get_or_insert(cx.now);
        match role {
            Role::Local { .. } => self.local_freed(cx, id),
            Role::Node { .. } | Role::VirtualNode { .. } | Role::Forwarding { .. } => self.report_freed(cx, id),
        }
        self.limit_kept(cx);
    }

    /// Ends the contract of an idle worker, if its results then stay for the customer.
    pub(crate) fn end_idle(&self, cx: &mut Context<'_>, id: AllocationId) {
        if self.kept_for(&id) > Span::ZERO && self.keeps_after_drain(&id) {
            cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
        }
    }

    /// Notes that the user of kept data is back.
    pub(crate) fn user_returned(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if let Some(allocation) = self.capacity.allocation(&id).filter(|allocation| allocation.kept.is_some()).cloned()
        {
            self.capacity.put(cx, Allocation { kept: None, ..allocation });
        }
    }

    /// Lets an intent of this node use its kept data again.
    ///
    /// # Errors
    /// `NotFound` if the data is gone, `Unavailable` if there is no room for the workload now.
    pub(crate) fn take_kept(
        &mut self,
        cx: &mut Context<'_>,
        id: AllocationId,
        selector: &Selector,
        origin: Key,
        trace: Trace,
    ) -> Result<(), Refusal> {
        let kept = self.capacity.allocation(&id);
        let Some(flavour) = kept.and_then(|kept| kept.role.flavour()) else {
            return Err(Refusal::new(Code::NotFound, "this node no longer has the data"));
        };
        if kept.is_some_and(|kept| kept.status != Status::Kept) {
            return Err(Refusal::new(Code::Unavailable, "the workload with the data is still stopping"));
        }
        let taken = self.capacity.take(cx, id, flavour, selector.need(), Consumer::Local { origin }, trace);
        taken.map(drop).map_err(|refusal| Refusal::new(Code::Unavailable, refusal.text()))
    }

    /// Subtracts the time since the last count from that of all kept data, and removes the data whose time is over.
    pub(crate) fn count_custody(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        // A machine that has slept counts a single step.
        let step = self.step().min(now.since(self.custody_counted.unwrap_or(now)));
        let kept: Vec<Allocation> = self.kept().cloned().collect();
        for allocation in kept {
            let Some(data) = allocation.kept else { continue };
            let left = data.left.minus(step.min(now.since(data.since)));
            if left == Span::ZERO {
                self.remove_data(cx, allocation.id);
            } else {
                self.capacity.put(cx, Allocation { kept: Some(KeptData { left, ..data }), ..allocation });
            }
        }
        if self.is_disk_full {
            self.remove_first(cx, takes_storage);
        }
        let is_any = self.kept().next().is_some();
        self.custody_counted = is_any.then_some(now);
    }

    /// Removes kept data while the disk is nearly full.
    pub(crate) fn disk_changed(&mut self, cx: &mut Context<'_>, is_full: bool) {
        self.is_disk_full = is_full;
        if is_full {
            self.count_custody(cx);
        }
    }

    /// Returns the latest removal of data before its time.
    pub const fn removed_early(&self) -> Option<EarlyRemoval> {
        self.removed_early
    }

    /// Returns the allocations of which only data is left.
    pub fn kept(&self) -> impl Iterator<Item = &Allocation> {
        self.capacity.live_allocations().filter(|allocation| allocation.status == Status::Kept)
    }

    /// Removes kept data beyond the part of each offer that it may take.
    fn limit_kept(&mut self, cx: &mut Context<'_>) {
        while self.kept().count() > MAX_KEPT && self.remove_first(cx, |_| true) {}
        for flavour in self.capacity.books().map(|book| book.flavour).collect::<Vec<_>>() {
            let is_meant = |it: &Allocation| it.role.flavour() == Some(flavour) && takes_storage(it);
            while self.exceeds_share(flavour, |it| it.status == Status::Kept) && self.remove_first(cx, is_meant) {}
        }
    }

    /// Returns whether the allocations of an offer that `is_kept` selects take more storage than kept data may. A single one may
    /// take all.
    fn exceeds_share(&self, flavour: FlavourId, is_kept: impl Fn(&Allocation) -> bool) -> bool {
        let Some(own) = self.capacity.own(&flavour).filter(|own| !own.withdrawn) else { return false };
        let most = own.offer.base.storage.nanos() * u128::from(self.config.kept_storage.min(100)) / 100;
        let is_meant = |it: &&Allocation| it.role.flavour() == Some(flavour) && takes_storage(it) && is_kept(it);
        let sizes: Vec<_> = self.living().filter(is_meant).map(|it| it.resources.storage.nanos()).collect();
        sizes.len() > 1 && sizes.iter().sum::<u128>() > most
    }

    /// Removes the oldest data of the customer that keeps the most, so that no customer can push out that of the others; returns
    /// whether `is_meant` has selected any.
    fn remove_first(&mut self, cx: &mut Context<'_>, is_meant: impl Fn(&Allocation) -> bool) -> bool {
        let mut all: BTreeMap<NodeId, (Quantity, Vec<(Time, AllocationId)>)> = BTreeMap::new();
        for allocation in self.kept().filter(|allocation| is_meant(allocation)) {
            let customer = allocation.role.buyer().unwrap_or(self.me);
            let (storage, ids) = all.entry(customer).or_default();
            let total = Resources { storage: *storage, ..Resources::default() }.saturating_add(&allocation.resources);
            *storage = total.storage;
            ids.extend(allocation.kept.map(|kept| (kept.since, allocation.id)));
        }
        let most = all.into_iter().max_by_key(|(_, (storage, ids))| (*storage, ids.len()));
        let oldest = most.and_then(|(customer, (_, ids))| Some((customer, ids.into_iter().min()?.1)));
        let Some((customer, allocation)) = oldest else { return false };
        let count = self.removed_early.map_or(0, |before| before.count).saturating_add(1);
        self.removed_early = Some(EarlyRemoval { at: cx.now, allocation, customer, count });
        self.remove_data(cx, allocation);
        true
    }

    /// Removes kept data; its storage is free once it is gone.
    fn remove_data(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if let Some(allocation) = self.capacity.allocation(&id).cloned() {
            // After a restart, this tells a removal from the end of a contract.
            let kept = allocation.kept.map(|kept| KeptData { left: Span::ZERO, ..kept });
            self.capacity.put(cx, Allocation { kept, ..allocation });
        }
        self.release_allocation(cx, id, Keep::Nothing);
    }

    /// Removes kept data for the operator; responds once it is gone.
    pub(crate) fn remove_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        id: AllocationId,
        deletes_data: bool,
    ) {
        if !deletes_data {
            let text = format!("allocation {id} has the data of a customer: add --delete-data to remove it");
            return cx.emit(Effect::Respond { ticket, result: Err(Refusal::new(Code::Unavailable, text)) });
        }
        self.evicting.entry(id).or_default().push(ticket);
        self.remove_data(cx, id);
    }
}

/// Returns whether the removal of an allocation's data frees storage; results of jobs and accounts take none.
fn takes_storage(allocation: &Allocation) -> bool {
    allocation.resources.storage > Quantity::ZERO
}
