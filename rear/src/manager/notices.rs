//! Carries out notices. The deadline is stored first, and holds whether or not the guest's customer can be reached.
//!
//! ```text
//! review ── Vacate ──► V. Fabric ── Vacated, or the deadline ──► Evict ──► Contract ── Close ──► as at any other end
//! ```

use kernel::{AllocationId, Resources, Ticket, planted::Mutation};
use manager_messages::{Customer, ToOrchestrator};
use rear_proto::lending::Closed;

use super::Manager;
use crate::{
    allocation::{Allocation, Guest, Status},
    capacity::StandbyOrder,
    lending::{Lending, LendingChange},
    messages::{CommandResponse, Context, Effect},
};

impl Manager {
    /// Returns the terms on which this machine is lent.
    pub const fn lending(&self) -> &Lending {
        &self.capacity.guests.lending
    }

    /// Returns why nothing is lent now, and until when.
    pub const fn closed(&self) -> Option<Closed> {
        self.capacity.guests.closed
    }

    /// Returns the terms of an allocation whose contract has a notice.
    pub fn guest(&self, id: &AllocationId) -> Option<&Guest> {
        self.capacity.allocation(id)?.guest.as_ref()
    }

    /// Returns the allocations in which other domains may run workloads, including firm ones, but no collectors.
    pub fn guests(&self) -> impl Iterator<Item = &Allocation> {
        let sold = self.living().filter(|it| it.role.buyer().is_some() && it.status != Status::Kept);
        let foreign = sold.filter(|it| it.custody.customer != Some(Customer::Domain));
        foreign.filter(|it| !it.resources.cpu.is_zero() && !it.guest.is_some_and(|guest| guest.is_collector))
    }

    /// Returns the offered capacity that is not lent, because programs outside Tombolo use it.
    pub fn withheld(&self) -> Resources {
        self.capacity.all_withheld()
    }

    /// Returns the standby orders that this node has accepted, oldest first.
    pub fn standbys(&self) -> impl Iterator<Item = StandbyOrder> {
        self.capacity.standbys().copied()
    }

    pub(super) fn change_lending(&mut self, cx: &mut Context<'_>, ticket: Ticket, change: LendingChange) {
        let result = self.capacity.guests.change(cx, change).map(|()| CommandResponse::LendingChanged);
        self.capacity.guests.refresh(cx);
        self.capacity.announce_all(cx);
        self.review_guests(cx);
        cx.emit(Effect::Respond { ticket, result });
    }

    /// Gives the notices that are due, and ends the contracts whose notice is over.
    pub(super) fn review_guests(&mut self, cx: &mut Context<'_>) {
        if !self.capacity.guests.need_review(cx.now) {
            return;
        }
        for id in self.capacity.review(cx) {
            if self.capacity.allocation(&id).is_some_and(Allocation::is_local) {
                cx.emit_all(
                    self.users_of(&id)
                        .into_iter()
                        .map(|request| Effect::Orchestrator(ToOrchestrator::GiveWay { request })),
                );
            }
            self.send_notice(cx, id);
        }
        // A hold has no workloads that could use the time.
        let is_over =
            |it: &&Allocation| it.notice().is_some_and(|notice| notice.deadline <= cx.now || it.contract.is_none());
        for id in self.capacity.present().filter(is_over).map(|it| it.id).collect::<Vec<_>>() {
            self.end_sale(cx, id);
        }
    }

    /// Tells the Virtual Fabric the notice of an allocation, if it has been given one.
    pub(super) fn send_notice(&self, cx: &mut Context<'_>, allocation: AllocationId) {
        let notice =
            self.capacity.allocation(&allocation).filter(|it| it.contract.is_some()).and_then(Allocation::notice);
        cx.emit_all(notice.map(|_| Effect::Vacate { allocation, notice }));
    }

    /// Repeats all notices, after a start or a correction of the clock.
    pub(super) fn resume_notices(&mut self, cx: &mut Context<'_>) {
        for id in self.capacity.present().map(|it| it.id).collect::<Vec<_>>() {
            if Mutation::ForgetDeadline.is_active() {
                self.capacity.update(cx, &id, |it| it.guest = it.guest.map(|guest| Guest { leaving: None, ..guest }));
            }
            self.send_notice(cx, id);
        }
        self.review_guests(cx);
    }
}
