//! Runs tasks again with twice the memory, if they were killed for lack of it and the user has chosen no limit.
//!
//! ```text
//!  the job would fail ──► its slots finish their tasks ──► a survey ──┬─ a provider has the memory ──► the killed tasks run again
//!                                                                     └─ none has ──► the job fails
//! ```
//! The other tasks of a sweep thus keep their small slots, and no slot ever has an outdated size.

use kernel::Time;
use rear_proto::workload::Cause;

use super::{slots::reset_slot, state::Batch};
use crate::{
    context::Context,
    job_providers::with_more_memory,
    replica::{placer::Placer, set::ReplicaSet},
    survey::Provider,
};

/// Whether the memory of a job's tasks can grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Growth {
    #[default]
    Possible,
    /// The job has no slots, and waits for a survey of the providers.
    Asking,
    /// No provider has twice the memory.
    Impossible,
}

impl Batch {
    /// Returns whether a task that has failed for this cause may yet run again with more memory.
    pub(super) fn may_outgrow(&self, cause: Cause) -> bool {
        let is_running = self.end.is_none() && !self.is_stopping();
        let may_grow = self.limits.default_memory && !self.runs_once && self.growth != Growth::Impossible;
        cause == Cause::OutOfMemory && may_grow && is_running
    }

    /// Returns whether more memory might save a job that would otherwise fail.
    pub(super) fn lacks_memory(&self, now: Time) -> bool {
        !self.is_overdue(now) && self.table.failures().any(|(_, cause)| self.may_outgrow(cause))
    }

    /// Closes the slots after their tasks, and then asks for a survey.
    pub(super) fn prepare_growth(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        let working = set.replicas.slots_with(|slot| !slot.is_retiring);
        self.retire(cx, set, &working);
        if self.table.left() == 0 {
            for index in set.replicas.slots_with(|_| true) {
                set.close_slot(cx, index);
            }
        }
        self.run_slots(cx, set, placer, false);

        if self.growth == Growth::Possible && set.replicas.slots_with(|_| true).is_empty() {
            self.growth = Growth::Asking;
            cx.changed = true;
        }
    }

    pub(crate) fn awaits_survey(&self) -> bool {
        self.growth == Growth::Asking && self.end.is_none()
    }

    /// Doubles the memory and opens the killed tasks again, if a provider and the user's limits allow that.
    pub(crate) fn grow(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, providers: &[Provider]) {
        let Some(first) = set.replicas.slots().next() else { return };
        // A late success may have saved the job, which then has slots again.
        if !set.replicas.slots_with(|_| true).is_empty() {
            self.growth = Growth::Possible;
            return;
        }
        let larger = with_more_memory(set.intent(), providers, set.ceiling(first)).filter(|intent| {
            cx.line.shares.exceeded(intent.user, &Default::default(), &intent.need_of_slot()).is_none()
        });
        cx.mark_changed();
        let Some(larger) = larger.filter(|_| !self.is_stopping()) else {
            self.growth = Growth::Impossible;
            return;
        };

        *set.intent_mut() = larger;
        for index in set.replicas.slots() {
            reset_slot(set, index);
        }
        let forgiven = self.table.retry(|cause| cause == Cause::OutOfMemory);
        self.failed_attempts = self.failed_attempts.saturating_sub(forgiven);
        // Those failures say nothing about their providers.
        self.providers = Default::default();
        self.growth = Growth::Possible;
        self.is_unsaved = true;
    }
}
