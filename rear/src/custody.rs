//! Data that stays after a contract, or after an intent of this node, until its owner comes back or somebody deletes it.
//!
//! ```text
//! Released ── Cleared, with data left ──► Kept ──┬─ an order for the same allocation ──► Inactive, with the data
//!                                                ├─ its time is over ──┬──► overdue: still Kept
//!                                                │                     ▼
//!                                                └─ a command ──► `delete_data` ──► Released ── Cleared ──► freed
//! ```
//! The retention period counts down in steps, and only while this node is running. A contract without capacity does not pause it.

mod recovery;

use std::sync::Arc;

use kernel::{
    AllocationId, Span, Time,
    planted::{self, Bug, Mutation},
};
use manager_messages::{Keep, LeftData, Share, ToContract, ToVfabric};
use rear_proto::data::Deletion;

use crate::{
    allocation::{Allocation, Expiry, KeptData, Status},
    capacity::Capacity,
    config::Config,
    messages::{Context, Effect},
    offer::{Access, AccountSource},
};

/// Number of steps in which the time of kept data passes.
const STEPS: u64 = 100;
/// Each step stores a row for all kept data.
const SHORTEST_STEP: Span = Span::secs(1);

/// Decides how long data stays.
#[derive(Debug)]
pub(crate) struct Custodian {
    config: Arc<Config>,
    /// `None` without kept data whose time is running.
    step: Option<Step>,
    /// At a supernode: the terms of its partners.
    shares: Option<Vec<Share>>,
}

/// The present step in the time of kept data.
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
        let terms = allocation.share().zip(self.shares.as_ref());
        let is_unshared = terms.is_some_and(|(share, all)| !all.iter().any(|other| other.is_same(share)));
        let is_mistaken = planted::is(Bug::DropAtEnd) || is_unshared && Mutation::DeleteAtLoanEnd.is_active();
        if keeps_data(capacity, &id) && allocation.access_left() != Some(Span::ZERO) && !is_mistaken {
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
        let Some(Allocation { kept, custody, contract, resources, .. }) = capacity.allocation(&id) else { return };
        let expiry = if is_wanted && custody.becomes_overdue { Expiry::Overdue } else { Expiry::Deletion };
        // The owner has come only to say that it no longer wants the data, which would otherwise stay for ever.
        let is_given_up = contract.is_some() && resources.is_zero() && !is_wanted;
        let kept = match kept.filter(|kept| !is_given_up || kept.expiry != Expiry::Overdue) {
            // Nobody has used it since, so its time goes on.
            Some(kept) => KeptData { bytes, expiry: kept.expiry.max(expiry), ..kept },
            None => KeptData { since: cx.now, left: custody.kept_for, bytes, expiry },
        };
        capacity.keep(cx, &id, kept);
        self.plan_step(capacity, cx.now, &id);
    }

    /// Returns when the time of the kept data is counted next.
    pub(crate) fn due(&self) -> Option<Time> {
        self.step.map(|step| step.began + step.length)
    }

    /// Makes sure that the next count comes soon enough for the data of an allocation.
    fn plan_step(&mut self, capacity: &Capacity, now: Time, id: &AllocationId) {
        let timed = capacity.allocation(id).filter(|it| it.kept.is_some_and(|kept| kept.is_timed()));
        let Some(length) = timed.map(|it| it.custody.kept_for.divided(STEPS).max(SHORTEST_STEP)) else { return };
        let step = self.step.get_or_insert(Step { began: now, length });
        step.length = step.length.min(now.since(step.began).plus(length));
    }

    /// Subtracts a step from the time of all kept data, and deletes the data that expires. A machine that has slept counts a
    /// single step, too.
    pub(crate) fn count(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity) {
        let Some(step) = self.step.take() else { return };
        let unused = capacity.allocations().living().filter(|it| it.status == Status::Kept || it.is_data_only());
        let timed: Vec<_> =
            unused.filter_map(|it| Some((it.id, it.status, it.kept.filter(KeptData::is_timed)?))).collect();
        for (id, status, data) in timed {
            let left = data.left.minus(step.length.min(cx.now.since(data.since)));
            let has_expired = left == Span::ZERO && data.expiry == Expiry::Deletion;
            if has_expired && status == Status::Kept {
                delete_data(cx, capacity, id, Deletion::Expired);
            } else {
                capacity.update(cx, &id, |it| it.kept = Some(KeptData { left, ..data }));
                if has_expired {
                    cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
                }
                self.plan_step(capacity, cx.now, &id);
            }
        }
    }
}

/// Returns whether the data of an allocation stays after its end.
pub(crate) fn keeps_data(capacity: &Capacity, id: &AllocationId) -> bool {
    capacity.allocation(id).is_none_or(|it| it.custody.kept_for > Span::ZERO || it.kept.is_some())
}

/// Returns how long the data of an allocation stays, and whether it then becomes overdue. The buyers of a service have no
/// data of their own if they share an account.
pub(crate) fn terms(capacity: &Capacity, id: &AllocationId) -> (Span, bool) {
    let is_shared = |access: &Access| !matches!(access.account, AccountSource::Commands { .. });
    let access = |it: &Allocation| capacity.offers().get(&it.role.flavour()?)?.access.as_ref();
    let allocation = capacity.allocation(id).filter(|it| !access(it).is_some_and(is_shared));
    allocation
        .map_or((Span::ZERO, false), |it| (it.access_left().unwrap_or(it.custody.kept_for), it.custody.becomes_overdue))
}

/// Orders the deletion of an allocation's data; nothing else in REAR does. Its storage is free once the data is gone.
pub(crate) fn delete_data(cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId, reason: Deletion) {
    clear(cx, capacity, id, Keep::Nothing(reason));
}

fn clear(cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId, keep: Keep) {
    if capacity.allocation(&id).is_some_and(Allocation::is_local) {
        cx.emit(Effect::Contract(ToContract::LocalUseEnded { allocation: id }));
    }
    capacity.update(cx, &id, |it| (it.status, it.custody.deletion) = (Status::Released, keep.deletion()));
    cx.emit(Effect::Vfabric(ToVfabric::Clear { allocation: id, keep }));
}

/// Ends the contract of an idle worker, if its results then stay for the customer.
pub(crate) fn end_idle(cx: &mut Context<'_>, capacity: &Capacity, id: AllocationId) {
    if terms(capacity, &id).0 > Span::ZERO {
        cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
    }
}

/// A full disk is no reason for a deletion; only the planted mistake takes it for one.
pub(crate) fn disk_changed(cx: &mut Context<'_>, capacity: &mut Capacity, has_room: bool) {
    let first = capacity.allocations().kept().next().map(|it| it.id);
    if let Some(id) = first.filter(|_| !has_room && Mutation::DeleteOnFullDisk.is_active()) {
        delete_data(cx, capacity, id, Deletion::Expired);
    }
}
