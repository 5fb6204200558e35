//! The ends of allocations that concern several parts, since a buyer or this node's own intents may be using the capacity.
//!
//! The deadline of a notice is stored first, and holds whether or not the guest's customer can be reached.
//!
//! ```text
//! review ── Vacate ──► V. Fabric ── Vacated, or the deadline ──► Evict ──► Contract ── Close ──► as at any other end
//! ```

use kernel::{AllocationId, planted::Mutation};
use manager_messages::{Keep, LeftData, ToContract, ToOrchestrator, ToVfabric};
use rear_proto::{gpu::Device, lending::NoticeCause, message::EndReason};

use super::Manager;
use crate::{
    allocation::{Allocation, Guest, Role, Status},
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
            if self.capacity.allocation(&id).is_some_and(Allocation::is_local) {
                for request in self.buyer.requests().users_of(&id) {
                    cx.emit(Effect::Orchestrator(ToOrchestrator::GiveWay { request }));
                }
            }
            send_notice(cx, &self.capacity, id);
        }
        // A hold has no workloads that could use the time.
        let is_over =
            |it: &&Allocation| it.notice().is_some_and(|notice| notice.deadline <= cx.now || it.contract.is_none());
        for id in self.capacity.allocations().present().filter(is_over).map(|it| it.id).collect::<Vec<_>>() {
            self.seller.end_sale(cx, id);
        }
    }

    /// Repeats all notices, after a start or a correction of the clock.
    pub(super) fn resume_notices(&mut self, cx: &mut Context<'_>) {
        for id in self.capacity.allocations().present().map(|it| it.id).collect::<Vec<_>>() {
            if Mutation::ForgetDeadline.is_active() {
                self.capacity.update(cx, &id, |it| it.guest = it.guest.map(|guest| Guest { leaving: None, ..guest }));
            }
            send_notice(cx, &self.capacity, id);
        }
        self.review_guests(cx);
    }

    /// Ends an allocation that has found no room, and keeps its user from buying the same again.
    pub(super) fn lacks_room(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if self.seller.staying(&self.capacity, id).is_some() {
            self.capacity.note_shortfall(cx.now, id);
            self.displaced(cx, id);
        }
    }

    /// Ends an allocation as early as its contract permits. The other workloads of a guest still get their notice.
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

    /// Stops selling faulty GPUs, and has their workloads move.
    pub(super) fn gpus_found(&mut self, cx: &mut Context<'_>, devices: Vec<Device>) {
        self.capacity.set_devices(cx, devices);
        for id in self.gpu_faults.count(&self.capacity) {
            self.end_here(cx, id, "its GPU has failed");
        }
    }

    /// Ends an allocation of this node's capacity, whose intents look for another place then. Only this node's own intents learn
    /// the reason.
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

    /// Frees a released allocation after its workloads are gone. If it was not released, the Virtual Fabric removed
    /// them for reasons of its own, and will report again after `Clear`.
    pub(super) fn cleared(&mut self, cx: &mut Context<'_>, id: AllocationId, left: Option<LeftData>) {
        let Some(allocation) = self.capacity.allocation(&id).filter(|a| a.status == Status::Released) else { return };
        let is_local = match allocation.role {
            Role::Local { .. } => true,
            Role::Node { .. } | Role::Found { .. } => false,
            Role::VirtualNode { .. } | Role::Forwarding { .. } => return,
        };
        match left {
            // This report is older than the order to delete, and another follows.
            Some(_) if allocation.custody.deletion.is_some() => return,
            Some(left) => self.custodian.keep_data(cx, &mut self.capacity, id, left),
            None => drop(self.capacity.free(cx, &id)),
        }
        if is_local {
            self.buyer.requests_mut().local_freed(cx, id);
        } else {
            cx.emit(Effect::Contract(ToContract::Freed { allocation: id }));
        }
        self.seller.report_evicted(cx, id);
    }
}
