//! Tasks that were killed because their provider's machine ran out of memory. That need not be the task's fault, so it
//! counts as an interruption rather than a failure, and the slot avoids the offer.

use kernel::Span;
use rear_proto::{
    tasks::{Attempt, TaskEnd},
    workload::Cause,
};

use super::{slot::Slot, state::Batch};
use crate::{context::Context, replica::set::ReplicaSet};

/// How long the slot of such a task stays idle. By then, a provider has stopped offering the memory that it lacks.
const RETRY_PAUSE: Span = Span::secs(30);

impl Batch {
    /// Handles a shortage of memory as an interruption. A task that keeps running into shortages without making
    /// progress is given up, since it may be their cause.
    pub(super) fn memory_ran_out(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        attempt: Attempt,
    ) {
        let Some(slot) = set.slot(index) else { return };
        slot.lacks_memory = true;
        let may_be_cause = !slot.is_leaving && !slot.interrupted.contains(&attempt) && !self.is_stopping();
        self.worker_interrupted(cx, set, index, attempt);

        let is_open = self.table.is_wanted(attempt) && self.table.slot_of(attempt.task).is_none();
        if may_be_cause && is_open {
            let is_lost_too_often = self.table.lose(attempt.task, 1);
            if is_lost_too_often {
                self.count_end(cx, set, TaskEnd { attempt, failure: Some(Cause::Lost), duration: Span::ZERO }, None);
            }
        }

        if let Some(request) = set[index].request() {
            set.avoid_offer(cx, index, request);
        }
    }
}

impl Slot {
    /// Returns whether the slot keeps its capacity for now, so that the next slot doesn't run into the same shortage.
    pub(super) fn waits_out_shortage(&self) -> bool {
        self.lacks_memory && !self.is_leaving && self.waited < RETRY_PAUSE
    }
}
