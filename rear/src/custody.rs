//! Data that stays after a contract, or after an intent of this node, until its owner comes back or somebody deletes
//! it.
//!
//! ```text
//! Released ── Cleared, with data left ──► Kept ──┬─ an order for the same allocation ──► Inactive, with the data
//!                                                ├─ its time is over ──┬──► overdue: still Kept
//!                                                │                     ▼
//!                                                └─ a command ──► `delete_data` ──► Released ── Cleared ──► freed
//! ```
//! The retention period counts down in *steps*, and only while this node is running. A contract without capacity, with
//! which the owner only reads or deletes the data, does not pause the countdown.

mod recovery;

use std::sync::Arc;

use kernel::{AllocationId, Span, Time, planted::Bug};
use manager_messages::{Borrower, Keep, LeftData, Share, ToContract, ToVfabric, allocations::Lifetime};
use rear_proto::data::Deletion;

use crate::{
    allocation::{Allocation, Expiry, KeptData, Status},
    capacity::Capacity,
    config::Config,
    messages::{Context, Effect},
    offer::AccountSource,
};

/// The number of steps in which a retention period counts down.
const STEPS: u64 = 100;
/// The shortest step. Steps must not be too frequent, because each stores a row for every allocation with kept data.
const SHORTEST_STEP: Span = Span::secs(1);

/// Decides how long data stays.
#[derive(Debug)]
pub(crate) struct Custodian {
    config: Arc<Config>,
    /// The current step; `None` if no retention period is counting down.
    step: Option<Step>,
    /// At a supernode: the terms of its partners.
    shares: Option<Vec<Share>>,
}

/// One step in the countdown, which all retention periods share.
#[derive(Debug, Clone, Copy)]
struct Step {
    began: Time,
    length: Span,
}

kernel::rebase!(Custodian: step);
kernel::rebase!(Step: began);

impl Custodian {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Self { config, step: None, shares: None }
    }

    pub(crate) fn note_shares(&mut self, shares: Vec<Share>) {
        self.shares = Some(shares);
    }

    /// Ends the use of an allocation of this node's capacity. Its data stays for the time that its owner was told.
    pub(crate) fn release(&self, cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId, keep: Keep) {
        let Some(allocation) = capacity.allocation(&id) else { return };

        // The end of a loan is no reason to delete data. Only the planted mistake takes it for one.
        let has_loan_ended = match (allocation.share(), &self.shares) {
            (Some(share), Some(current)) => !current.iter().any(|other| other.is_same(share)),
            _ => false,
        };
        let is_mistaken = Bug::DropAtEnd.is_active() || (has_loan_ended && Bug::DeleteAtLoanEnd.is_active());

        let has_expired_during_visit = allocation.access_left() == Some(Span::ZERO);
        if keeps_data(capacity, &id) && !has_expired_during_visit && !is_mistaken {
            clear(cx, capacity, id, keep);
        } else {
            delete_data(cx, capacity, id, Deletion::Expired);
        }
    }

    /// Keeps the data of an allocation whose workloads are gone, and frees the rest.
    pub(crate) fn keep_data(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: AllocationId,
        left: LeftData,
    ) {
        let LeftData { bytes, is_wanted } = left;
        let Some(Allocation { kept, custody, contract, resources, awaits_upgrade, .. }) = capacity.allocation(&id)
        else {
            return;
        };
        let becomes_overdue = *awaits_upgrade || (is_wanted && custody.becomes_overdue);
        let expiry = if becomes_overdue { Expiry::Overdue } else { Expiry::Deletion };

        // The owner may have come with an empty contract, only to say that it no longer wants the data. Data that would
        // otherwise become overdue and stay for ever then gets a new period, which ends in deletion.
        let is_given_up = contract.is_some() && resources.is_zero() && !is_wanted;
        let starts_over = is_given_up && kept.is_some_and(|earlier| earlier.expiry == Expiry::Overdue);
        let kept = match *kept {
            // Nobody has used the data since it was first kept, so its retention period goes on.
            Some(earlier) if !starts_over => KeptData { bytes, expiry: earlier.expiry.max(expiry), ..earlier },
            Some(_) | None => KeptData { since: cx.now, left: custody.kept_for, bytes, expiry },
        };

        capacity.keep(cx, &id, kept);
        self.plan_step(capacity, cx.now, &id);
    }

    /// Returns when the current step ends, and [`Self::count`] has to be called.
    pub(crate) fn due(&self) -> Option<Time> {
        self.step.map(|step| step.began + step.length)
    }

    /// Makes sure that the current step ends soon enough for the retention period of an allocation's data.
    fn plan_step(&mut self, capacity: &Capacity, now: Time, id: &AllocationId) {
        let Some(allocation) = capacity.allocation(id) else { return };
        if !allocation.kept.is_some_and(|kept| kept.is_timed()) {
            return;
        }

        let length = allocation.custody.kept_for.divided(STEPS).max(SHORTEST_STEP);
        let step = self.step.get_or_insert(Step { began: now, length });
        step.length = step.length.min(now.since(step.began).plus(length));
    }

    /// Subtracts one step from all retention periods, and deletes the data that expires. Even after the machine has
    /// slept, only a single step is subtracted.
    pub(crate) fn count(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity) {
        let Some(step) = self.step.take() else { return };

        let mut timed = Vec::new();
        for allocation in capacity.allocations().living() {
            let is_unused = allocation.status == Status::Kept || allocation.is_data_only();
            if is_unused
                && let Some(data) = allocation.kept
                && data.is_timed()
            {
                timed.push((allocation.id, allocation.status, data));
            }
        }

        for (id, status, data) in timed {
            // Data that was first kept during this step only loses the time since then.
            let elapsed = step.length.min(cx.now.since(data.since));
            let left = data.left.minus(elapsed);
            let has_expired = left == Span::ZERO && data.expiry == Expiry::Deletion;
            if has_expired && status == Status::Kept {
                delete_data(cx, capacity, id, Deletion::Expired);
                continue;
            }

            capacity.update(cx, &id, |allocation| allocation.kept = Some(KeptData { left, ..data }));
            if has_expired {
                // The owner is visiting the data. End that contract first, and `release` then deletes the data.
                cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
            }
            self.plan_step(capacity, cx.now, &id);
        }
    }
}

/// Returns whether the data of an allocation stays after its end.
pub(crate) fn keeps_data(capacity: &Capacity, id: &AllocationId) -> bool {
    capacity.allocation(id).is_none_or(|allocation| {
        allocation.custody.kept_for > Span::ZERO || allocation.kept.is_some() || allocation.awaits_upgrade
    })
}

/// Returns how long the data of an allocation stays after its end, and whether the data then becomes overdue.
pub(crate) fn terms(capacity: &Capacity, id: &AllocationId) -> (Span, bool) {
    match capacity.allocation(id) {
        Some(allocation) if !shares_account(capacity, allocation) => {
            let kept_for = allocation.access_left().unwrap_or(allocation.custody.kept_for);
            (kept_for, allocation.custody.becomes_overdue)
        }
        Some(_) | None => (Span::ZERO, false),
    }
}

/// Returns whether an allocation is for a service whose buyers share an account, and so have no data of their own.
fn shares_account(capacity: &Capacity, allocation: &Allocation) -> bool {
    let offer = allocation.role.flavour().and_then(|flavour| capacity.offers().get(&flavour));
    let Some(access) = offer.and_then(|offer| offer.access.as_ref()) else { return false };
    !matches!(access.account, AccountSource::Commands { .. })
}

/// Orders the deletion of an allocation's data. Nothing else in this crate does. The allocation's storage becomes free
/// once the data is gone.
pub(crate) fn delete_data(cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId, reason: Deletion) {
    clear(cx, capacity, id, Keep::Nothing(reason));
}

/// Marks an allocation as released, and has the Virtual Fabric remove its workloads, except for what `keep` names.
fn clear(cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId, keep: Keep) {
    if capacity.allocation(&id).is_some_and(Allocation::is_local) {
        cx.emit(Effect::Contract(ToContract::LocalUseEnded { allocation: id }));
    }
    capacity.update(cx, &id, |allocation| {
        allocation.status = Status::Released;
        // The reason is stored, so that a restart continues the deletion.
        allocation.custody.deletion = keep.deletion();
    });
    cx.emit(Effect::Vfabric(ToVfabric::Clear { allocation: id, keep }));
}

/// Ends the contract of an idle worker, if its results then stay for the borrower.
pub(crate) fn end_idle(cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
    let (kept_for, _) = terms(capacity, &id);
    if kept_for > Span::ZERO || saves_results(capacity, &id) {
        cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
    }
}

/// Returns whether the results of a slot are saved on a cluster's disk when its data is deleted.
fn saves_results(capacity: &Capacity, id: &AllocationId) -> bool {
    let Some(allocation) = capacity.allocation(id) else { return false };
    let offer = allocation.role.flavour().and_then(|flavour| capacity.offers().get(&flavour));
    let is_batch_job = offer.is_some_and(|offer| Lifetime::read(&offer.properties).is_some());
    is_batch_job && matches!(allocation.custody.borrower, Some(Borrower::Domain))
}

/// Does nothing in shipped builds. A full disk is no reason to delete data, and only the planted mistake does so.
pub(crate) fn disk_changed(cx: &mut Context<'_>, capacity: &mut Capacity, has_room: bool) {
    let Some(first) = capacity.allocations().kept().next().map(|allocation| allocation.id) else { return };
    if !has_room && Bug::DeleteOnFullDisk.is_active() {
        delete_data(cx, capacity, first, Deletion::Expired);
    }
}
