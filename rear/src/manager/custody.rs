//! Data that stays after a contract, or after an intent of this node, until its owner comes back or somebody deletes it.
//!
//! ```text
//! Released ── Cleared, with data left ──► Kept ──┬─ an order for the same allocation ──► Inactive, with the data
//!                                                ├─ its time is over ──┬──► overdue: still Kept
//!                                                │                     ▼
//!                                                └─ a command ──► `delete_data` ──► Released ── Cleared ──► freed
//! ```
//! The retention period counts down in steps, and only while this node is running. A contract without capacity does not pause it.

use kernel::{
    AllocationId, ContractId, DomainKey, Key, Quantity, Span, Ticket, Time,
    planted::{self, Bug, Mutation},
};
use manager_messages::{Keep, LeftData, ToContract, ToVfabric};
use rear_proto::{Code, Flavour, Refusal, Selector, Trace, data::Deletion, operator::ZoneId, selector::Filter};

use super::Manager;
use crate::{
    allocation::{Allocation, Expiry, KeptData, Status},
    capacity::{Consumer, Excess},
    messages::{Context, Effect},
    offer::{Access, AccountSource},
};

/// Number of steps in which the time of kept data passes.
const STEPS: u64 = 100;
/// Each step stores a row for all kept data.
const SHORTEST_STEP: Span = Span::secs(1);

/// The present step in the time of kept data.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Step {
    began: Time,
    length: Span,
}

kernel::rebase!(Step: began);

impl Manager {
    /// Returns the allocations of which only data is left.
    pub fn kept(&self) -> impl Iterator<Item = &Allocation> {
        self.capacity.kept()
    }

    /// Returns the limits on kept data that have been passed.
    pub fn excesses(&self) -> impl Iterator<Item = Excess> {
        self.capacity.excesses()
    }

    /// Returns whether a sold contract only lets its buyer read or delete kept data.
    pub fn is_data_only(&self, contract: ContractId) -> bool {
        self.living().any(|it| it.contract == Some(contract) && it.is_data_only())
    }

    /// Returns the most bytes that an allocation may have: its storage, and whatever is free in its offer and its loan.
    pub fn storage_limit(&self, id: &AllocationId) -> u64 {
        let is_in_use = |it: &&Allocation| it.status == Status::Active && !it.is_data_only();
        self.capacity.allocation(id).filter(is_in_use).map_or(0, |it| self.capacity.storage_limit(it))
    }

    /// Returns the storage that a partner has reserved or filled on this machine. Running workloads are only measured if it has a limit.
    pub fn occupied_by(&self, partner: DomainKey, zone: &ZoneId) -> Quantity {
        self.capacity.occupied_by(partner, zone)
    }

    /// Returns the filled part of that storage, in bytes.
    pub fn filled_by(&self, partner: DomainKey, zone: &ZoneId) -> u64 {
        self.capacity.filled_by(partner, zone)
    }

    /// Returns whether the data of an allocation stays after its end.
    pub fn keeps_data(&self, id: &AllocationId) -> bool {
        self.capacity.allocation(id).is_none_or(|it| it.custody.kept_for > Span::ZERO || it.kept.is_some())
    }

    /// Orders the deletion of an allocation's data; nothing else in REAR does. Its storage is free once the data is gone.
    pub(super) fn delete_data(&mut self, cx: &mut Context<'_>, id: AllocationId, reason: Deletion) {
        self.clear(cx, id, Keep::Nothing(reason));
    }

    /// Ends the use of an allocation of this node's capacity. Its data stays for the time that its owner was told.
    pub(crate) fn release_allocation(&mut self, cx: &mut Context<'_>, id: AllocationId, keep: Keep) {
        let Some(allocation) = self.capacity.allocation(&id) else { return };
        let terms = allocation.share().zip(self.shares.as_ref());
        let is_unshared = terms.is_some_and(|(share, all)| !all.iter().any(|other| other.is_same(share)));
        let is_mistaken = planted::is(Bug::DropAtEnd) || is_unshared && Mutation::DeleteAtLoanEnd.is_active();
        if self.keeps_data(&id) && allocation.access_left() != Some(Span::ZERO) && !is_mistaken {
            self.clear(cx, id, keep);
        } else {
            self.delete_data(cx, id, Deletion::Expired);
        }
    }

    fn clear(&mut self, cx: &mut Context<'_>, id: AllocationId, keep: Keep) {
        if self.capacity.allocation(&id).is_some_and(Allocation::is_local) {
            cx.emit(Effect::Contract(manager_messages::ToContract::LocalUseEnded { allocation: id }));
        }
        self.capacity.update(cx, &id, |it| (it.status, it.custody.deletion) = (Status::Released, keep.deletion()));
        cx.emit(Effect::Vfabric(ToVfabric::Clear { allocation: id, keep }));
    }

    /// Returns how long the data of an allocation stays, and whether it then becomes overdue. The buyers of a service have no
    /// data of their own if they share an account.
    pub(super) fn terms(&self, id: &AllocationId) -> (Span, bool) {
        let is_shared = |access: &Access| !matches!(access.account, AccountSource::Commands { .. });
        let access = |it: &Allocation| self.capacity.own(&it.role.flavour()?)?.offer.access.as_ref();
        let allocation = self.capacity.allocation(id).filter(|it| !access(it).is_some_and(is_shared));
        allocation.map_or((Span::ZERO, false), |it| {
            (it.access_left().unwrap_or(it.custody.kept_for), it.custody.becomes_overdue)
        })
    }

    /// Keeps the data of an allocation whose workloads are gone, and frees the rest.
    pub(super) fn keep_data(
        &mut self,
        cx: &mut Context<'_>,
        id: AllocationId,
        LeftData { bytes, is_wanted }: LeftData,
    ) {
        let Some(Allocation { kept, custody, contract, resources, .. }) = self.capacity.allocation(&id) else { return };
        let expiry = if is_wanted && custody.becomes_overdue { Expiry::Overdue } else { Expiry::Deletion };
        // The owner has come only to say that it no longer wants the data, which would otherwise stay for ever.
        let is_given_up = contract.is_some() && resources.is_zero() && !is_wanted;
        let kept = match kept.filter(|kept| !is_given_up || kept.expiry != Expiry::Overdue) {
            // Nobody has used it since, so its time goes on.
            Some(kept) => KeptData { bytes, expiry: kept.expiry.max(expiry), ..kept },
            None => KeptData { since: cx.now, left: custody.kept_for, bytes, expiry },
        };
        self.capacity.keep(cx, &id, kept);
        self.plan_step(cx.now, &id);
    }

    /// Ends the contract of an idle worker, if its results then stay for the customer.
    pub(crate) fn end_idle(&self, cx: &mut Context<'_>, id: AllocationId) {
        if self.terms(&id).0 > Span::ZERO {
            cx.emit(Effect::Contract(ToContract::Evict { allocation: id }));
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
        let unavailable = |text: &str| Refusal::new(Code::Unavailable, text);
        let Some(kept) = self.capacity.allocation(&id) else {
            return Err(Refusal::new(Code::NotFound, "this node no longer has the data"));
        };
        if kept.status != Status::Kept {
            return Err(unavailable("the workload that uses the data is still stopping"));
        }
        // The offer of found data is only a guess.
        let suits = |it: &Flavour| selector.failed(it, Some(0)).iter().all(|it| matches!(it, Filter::Amount(..)));
        let known = kept.role.flavour().filter(|_| kept.is_local());
        let flavour = known.or_else(|| self.capacity.flavours().find(suits).map(|it| it.id));
        let flavour = flavour.ok_or_else(|| unavailable("no offer of this node can run the workload"))?;
        let taken = self.capacity.take(cx, id, flavour, selector.need(), Consumer::Local { origin }, trace);
        taken.map(drop).map_err(|refusal| unavailable(&refusal.text()))
    }

    /// Returns when the time of the kept data is counted next.
    pub(crate) fn custody_due(&self) -> Option<Time> {
        self.custody_step.map(|step| step.began + step.length)
    }

    /// Makes sure that the next count comes soon enough for the data of an allocation.
    pub(super) fn plan_step(&mut self, now: Time, id: &AllocationId) {
        let timed = self.capacity.allocation(id).filter(|it| it.kept.is_some_and(|kept| kept.is_timed()));
        let Some(length) = timed.map(|it| it.custody.kept_for.divided(STEPS).max(SHORTEST_STEP)) else { return };
        let step = self.custody_step.get_or_insert(Step { began: now, length });
        step.length = step.length.min(now.since(step.began).plus(length));
    }

    /// Subtracts a step from the time of all kept data, and deletes the data that expires. A machine that has slept counts a
    /// single step, too.
    pub(crate) fn count_custody(&mut self, cx: &mut Context<'_>) {
        let Some(step) = self.custody_step.take() else { return };
        let unused = self.living().filter(|it| it.status == Status::Kept || it.is_data_only());
        let timed: Vec<_> =
            unused.filter_map(|it| Some((it.id, it.status, it.kept.filter(KeptData::is_timed)?))).collect();
        for (id, status, data) in timed {
            let left = data.left.minus(step.length.min(cx.now.since(data.since)));
            let has_expired = left == Span::ZERO && data.expiry == Expiry::Deletion;
            if has_expired && status == Status::Kept {
                self.delete_data(cx, id, Deletion::Expired);
            } else {
                self.capacity.update(cx, &id, |it| it.kept = Some(KeptData { left, ..data }));
                cx.emit_all(has_expired.then_some(Effect::Contract(ToContract::Evict { allocation: id })));
                self.plan_step(cx.now, &id);
            }
        }
    }

    /// A full disk is no reason for a deletion; only the planted mistake takes it for one.
    pub(crate) fn disk_changed(&mut self, cx: &mut Context<'_>, has_room: bool) {
        let first = self.kept().next().map(|it| it.id);
        if let Some(id) = first.filter(|_| !has_room && Mutation::DeleteOnFullDisk.is_active()) {
            self.delete_data(cx, id, Deletion::Expired);
        }
    }

    /// Deletes kept data for the administrator; responds once it is gone.
    pub(crate) fn remove_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        id: AllocationId,
        deletes_data: bool,
    ) {
        if !deletes_data {
            let text = format!("{id} holds a borrower's data: add --delete-data to delete that data");
            return cx.emit(Effect::Respond { ticket, result: Err(Refusal::new(Code::Unavailable, text)) });
        }
        self.evicting.entry(id).or_default().push(ticket);
        self.delete_data(cx, id, Deletion::Administrator);
    }
}
