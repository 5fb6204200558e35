//! Finds the providers that fail every task of a job, for example because their processor lacks an instruction.
//!
//! ```text
//!  only failures ──► suspect: pauses while another provider tries ── that one succeeds ──► faulty: its tasks run elsewhere
//! ```
//! A task that also fails at a working provider is no evidence. The evidence (`evidence.rs`) is kept in memory only,
//! since it is soon gathered again after a restart.

use kernel::Span;

use super::{evidence::SUSPICIOUS, state::Batch};
use crate::{
    context::Context,
    replica::{placer::Placer, set::ReplicaSet, state::State},
};

impl Batch {
    /// Suspends the slots at suspect providers, and reopens the tasks that have failed at faulty providers.
    pub(super) fn judge_providers(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        if self.end.is_some() || self.is_stopping() {
            return;
        }

        let responding = set.replicas.iter().filter(|replica| replica.is_slot() && replica.silence().is_none());
        self.providers.has_alternative =
            responding.filter_map(|replica| replica.place()).any(|place| !self.providers.is_suspect(place.node));
        if self.providers.has_alternative {
            self.providers.rejections = 0;
        }

        if self.providers.blames_suspects() && !self.runs_once {
            self.forgive_failures(cx);
        }
        self.update_suspensions(cx, set);
    }

    /// Gives tasks back the retries that they have used up at faulty providers.
    fn forgive_failures(&mut self, cx: &mut Context<'_>) {
        let at_suspects = self.providers.failures.values_mut().filter(|tasks| tasks.len() >= SUSPICIOUS);
        for (task, failures) in at_suspects.flatten() {
            if *failures == 0 {
                continue;
            }
            self.table.forgive(*task, *failures);
            self.failed_attempts = self.failed_attempts.saturating_sub(*failures);
            // The entry stays, so that the provider remains suspect.
            *failures = 0;
            self.is_unsaved = true;
            cx.changed = true;
        }
    }

    /// Suspends the slots at suspect providers, and resumes all other slots.
    fn update_suspensions(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        // A suspect provider keeps getting tasks if it isn't known to be faulty, and no other provider can try them.
        let suspends = self.providers.has_alternative || self.providers.blames_suspects();
        let mut newly_suspended = Vec::new();
        for index in set.replicas.slots() {
            let replica = &mut set[index];
            let is_suspended = suspends && replica.place().is_some_and(|place| self.providers.is_suspect(place.node));
            if let Some(slot) = replica.slot_mut()
                && slot.is_suspended != is_suspended
            {
                slot.is_suspended = is_suspended;
                slot.needs_plan = true;
                if is_suspended {
                    newly_suspended.push(index);
                }
            }
        }

        if !self.runs_once {
            for index in newly_suspended {
                self.take_back_queue(cx, set, index);
            }
        }
    }

    /// Returns whether a suspended slot stays open, because it may get tasks again.
    pub(super) fn stays_open_suspended(&self, set: &ReplicaSet, index: usize) -> bool {
        set[index].slot().is_some_and(|slot| slot.is_suspended && !slot.is_retiring && !slot.is_leaving)
            && self.table.has_open()
    }

    /// Moves the idle slots away from faulty providers.
    pub(super) fn leave_faulty(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        if !self.providers.blames_suspects() {
            return;
        }

        let idle = set.replicas.slots_with(|slot| {
            let may_have_results = self.has_workers() && slot.is_unreported;
            slot.is_suspended && slot.is_idle() && !may_have_results
        });
        for index in idle {
            let (State::Placed { request, .. } | State::Deployed { request, .. }) = *set[index].state() else {
                continue;
            };
            let is_new = set.slot(index).is_some_and(|slot| !slot.has_reported);
            if is_new {
                self.providers.rejections += 1;
            }
            set.avoid_offer(cx, index, request);
            set.close_slot(cx, index);
            // Pause before the next search, since it returns to the avoided offer if it finds no other.
            placer.pause_slot(cx, set, index, Span::ZERO);
        }
    }
}
