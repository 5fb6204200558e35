//! Ends allocations in the cases that concern several parts of the manager, because the capacity may be in use either
//! by a buyer or by this node's own intents.
//!
//! The deadline of a notice is stored first, and applies whether or not the guest's borrower can be reached.
//!
//! ```text
//! review ── Vacate ──► V. Fabric ── Vacated, or the deadline ──► Evict ──► Contract ── Close ──► as at any other end
//! ```

use kernel::{AllocationId, Time, planted::Bug};
use manager_messages::{Keep, LeftData, ToContract, ToOrchestrator, ToVfabric};
use rear_proto::{gpu::Device, lending::NoticeCause, message::EndReason};

use super::Manager;
use crate::{
    allocation::{Allocation, Role, Status},
    capacity::no_room,
    messages::{Context, Effect},
    selling::{is_in_use, send_notice},
};

impl Manager {
    /// Gives the notices that are due, and ends the contracts whose notice is over.
    pub(super) fn review_guests(&mut self, cx: &mut Context<'_>) {
        if !self.capacity.terms().need_review(cx.now) {
            return;
        }

        for id in self.capacity.review(cx) {
            // A slot of this node's own job gets no deadline. The orchestrator closes the slot after its current task.
            if self.capacity.allocation(&id).is_some_and(Allocation::is_local) {
                for request in self.buyer.requests().users_of(&id) {
                    cx.emit(Effect::Orchestrator(ToOrchestrator::GiveWay { request }));
                }
            }
            send_notice(cx, &self.capacity, id);
        }

        for allocation in self.capacity.allocations().present() {
            if is_notice_over(allocation, cx.now) {
                self.seller.end_sale(cx, allocation.id);
            }
        }
    }

    /// Sends all notices to the Virtual Fabric again, after a start or a correction of the clock.
    pub(super) fn resume_notices(&mut self, cx: &mut Context<'_>) {
        let present: Vec<_> = self.capacity.allocations().present().map(|allocation| allocation.id).collect();
        for id in present {
            if Bug::ForgetDeadline.is_active() {
                self.capacity.update(cx, &id, |allocation| {
                    if let Some(guest) = &mut allocation.guest {
                        guest.leaving = None;
                    }
                });
            }
            send_notice(cx, &self.capacity, id);
        }
        self.review_guests(cx);
    }

    /// Ends an allocation for which the cluster has had no room, and keeps its user from placing the same order again.
    pub(super) fn lacks_room(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if self.seller.staying(&self.capacity, id).is_some() {
            self.capacity.note_shortfall(cx.now, id);
            self.displaced(cx, id);
        }
    }

    /// Ends an allocation that has lost its room in the cluster, as early as its contract permits. If the allocation is
    /// a guest, its other workloads still get their notice.
    pub(super) fn displaced(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        let Some(allocation) = self.seller.staying(&self.capacity, id) else { return };
        if allocation.guest.is_some() {
            self.capacity.give_notice(cx, id, NoticeCause::Owner);
            send_notice(cx, &self.capacity, id);
        } else if allocation.is_local() {
            self.end_here(cx, id, "the cluster has no room for the workload");
        } else {
            cx.emit(Effect::Vfabric(ToVfabric::Evicted { allocation: id, refusal: no_room() }));
            self.seller.vacate(cx, &self.capacity, id);
        }
    }

    /// Ends an allocation whose workers have stopped.
    pub(super) fn vacated(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if self.allocation(&id).is_some_and(Allocation::is_local) && is_in_use(&self.capacity, id) {
            self.end_here(cx, id, "this node is being drained");
        } else {
            self.seller.vacated(cx, &self.capacity, id);
        }
    }

    /// Handles a report on this machine's GPUs: stops selling faulty GPUs, and makes their workloads move elsewhere.
    pub(super) fn gpus_found(&mut self, cx: &mut Context<'_>, devices: Vec<Device>) {
        self.capacity.set_devices(cx, devices);
        for id in self.gpu_faults.count(&self.capacity) {
            self.end_here(cx, id, "its GPU has failed");
        }
    }

    /// Ends an allocation of this node's capacity, so that its intents look for another place. Only this node's own
    /// intents are told the `reason`.
    fn end_here(&mut self, cx: &mut Context<'_>, id: AllocationId, reason: &str) {
        match self.capacity.allocation(&id).map(|allocation| &allocation.role) {
            Some(Role::Local { .. }) => {
                for request in self.buyer.requests().users_of(&id) {
                    self.buyer.requests_mut().report_end(cx, request, EndReason::Released, reason);
                }
                self.custodian.release(cx, &mut self.capacity, id, Keep::All);
            }
            Some(Role::Node { .. }) => self.seller.end_sale(cx, id),
            Some(Role::VirtualNode { .. } | Role::Forwarding { .. } | Role::Found { .. }) | None => {}
        }
    }

    /// Frees a released allocation after its workloads are gone. `left` describes the data that they have left, if any.
    pub(super) fn cleared(&mut self, cx: &mut Context<'_>, id: AllocationId, left: Option<LeftData>) {
        let Some(allocation) = self.capacity.allocation(&id) else { return };
        if allocation.status != Status::Released {
            // The Virtual Fabric has removed the workloads for reasons of its own, and will report again after `Clear`.
            return;
        }
        let is_local = match allocation.role {
            Role::Local { .. } => true,
            Role::Node { .. } | Role::Found { .. } => false,
            Role::VirtualNode { .. } | Role::Forwarding { .. } => return,
        };

        match left {
            // This report is older than the order to delete the data, and another report will follow.
            Some(_) if allocation.custody.deletion.is_some() => return,
            Some(left) => self.custodian.keep_data(cx, &mut self.capacity, id, left),
            None => {
                self.capacity.free(cx, &id);
            }
        }

        if is_local {
            self.buyer.requests_mut().local_freed(cx, id);
        } else {
            cx.emit(Effect::Contract(ToContract::Freed { allocation: id }));
        }
        self.seller.report_evicted(cx, id);
    }
}

/// Returns whether an allocation has been given notice, and must end now.
fn is_notice_over(allocation: &Allocation, now: Time) -> bool {
    let Some(notice) = allocation.notice() else { return false };
    // A hold, which has no contract yet, has no workloads that could use the time until the deadline.
    let is_hold = allocation.contract.is_none();
    is_hold || notice.deadline <= now
}
