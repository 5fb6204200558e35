//! Ends the allocations whose room a cluster has given to its own pods, so that nobody pays for capacity that isn't there.

use kernel::AllocationId;
use manager_messages::ToVfabric;
use rear_proto::lending::NoticeCause;

use super::Manager;
use crate::{
    allocation::{Allocation, Status},
    capacity::no_room,
    messages::{Context, Effect},
};

/// The reason that intents of this node get.
const REASON: &str = "the cluster has no room for the workload";

impl Manager {
    /// Ends an allocation that has found no room, and keeps its user from buying the same again.
    pub(super) fn lacks_room(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if self.staying(id).is_some() {
            self.capacity.note_shortfall(cx.now, id);
            self.displaced(cx, id);
        }
    }

    /// Ends an allocation as early as its contract permits. The other workloads of a guest still get their notice.
    pub(super) fn displaced(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        let Some(allocation) = self.staying(id) else { return };
        if allocation.guest.is_some() {
            self.capacity.give_notice(cx, id, NoticeCause::Owner);
            self.send_notice(cx, id);
        } else if allocation.is_local() {
            self.end_here(cx, id, REASON);
        } else {
            cx.emit(Effect::Vfabric(ToVfabric::Evicted { allocation: id, refusal: no_room() }));
            self.vacate(cx, id);
        }
    }

    /// Returns an allocation of this node's capacity, unless it is ending already.
    fn staying(&self, id: AllocationId) -> Option<&Allocation> {
        self.capacity.allocation(&id).filter(|it| {
            matches!(it.status, Status::Inactive | Status::Active)
                && it.role.flavour().is_some()
                && it.notice().is_none()
                && !self.evicting.contains_key(&id)
        })
    }
}
