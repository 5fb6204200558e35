//! Slots in the allocations of a batch system, which end at a known time: which tasks they begin, and when a task has
//! been cut off too often.

use kernel::{Span, Time};
use manager_messages::allocations::Lifetime;
use rear_proto::{tasks::TaskEnd, workload::Cause};

use super::{slot::Slot, state::Batch};
use crate::{context::Context, replica::set::ReplicaSet};

/// The beginning and the end of an allocation are each this part of it. The margin allows for slow starts, and for
/// clocks that differ.
const MARGIN_PARTS: u64 = 4;

/// The losses that a task counts for a whole allocation that was too short, so that the second one makes it fail.
const WHOLE_ALLOCATION: u8 = 3;

impl Slot {
    /// Notes that the slot's task has ended. The slot begins another one only if that has its whole time.
    ///
    /// The search has checked this for the first task. A second check after a slow start could refuse the task in every
    /// allocation.
    pub(super) fn check_time_left(&mut self, now: Time, task_time: Option<Span>) {
        self.unproductive_since = None;
        if let Some(lifetime) = self.lifetime
            && let Some(task_time) = task_time
        {
            self.is_out_of_time = lifetime.left(now) < task_time;
        }
    }
}

impl Batch {
    /// Notes that a slot has just been placed in an allocation.
    pub(crate) fn note_lifetime(&mut self, now: Time, set: &mut ReplicaSet, index: usize, lifetime: Lifetime) {
        let Some(slot) = set.slot(index) else { return };
        slot.lifetime = Some(lifetime);
        slot.unproductive_since = Some(now);
        if !self.uses_allocations {
            self.uses_allocations = true;
            self.is_unsaved = true;
        }
    }

    /// Notes that the contact with a slot's worker has ended.
    pub(super) fn expect_delivery(&mut self, now: Time, set: &ReplicaSet, index: usize) {
        let Some(slot) = set[index].slot() else { return };
        let has_handed_over = set[index].is_closed_slot() || (slot.is_leaving && slot.is_idle());
        if !self.uses_allocations || has_handed_over {
            return;
        }
        self.deliveries.expect(slot.number);
        // After a sleep, one worker may be back before the connection to another one has timed out.
        if now < self.waits_for_reports {
            self.deliveries.begin_wait(now);
        }
    }

    /// Counts an interruption against a task if it has had all the time of its slot, and has saved no checkpoint.
    pub(super) fn count_cut_off(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, task: u32) {
        let Some(slot) = set.slot(index) else { return };
        let Some(lifetime) = slot.lifetime else { return };
        let Some(placed) = slot.unproductive_since.take() else { return };
        let margin = lifetime.length.divided(MARGIN_PARTS);
        let was_preempted = lifetime.left(cx.now) > margin;
        if was_preempted || self.is_stopping() || self.table.slot_of(task).is_some() {
            return;
        }

        let had_whole_allocation = lifetime.left(placed) >= lifetime.length.minus(margin);
        let is_cut_off_too_often = self.table.lose(task, if had_whole_allocation { WHOLE_ALLOCATION } else { 1 });
        if is_cut_off_too_often {
            let end = TaskEnd { attempt: self.table.attempt(task), failure: Some(Cause::CutOff), duration: Span::ZERO };
            self.count_end(cx, set, end, None);
        }
    }
}
