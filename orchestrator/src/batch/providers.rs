//! Finds the providers that fail every task of a job, for example because their processor lacks an instruction.
//!
//! ```text
//!  only failures ──► suspect: pauses while another provider tries ── that one succeeds ──► faulty: its tasks run elsewhere
//! ```
//! A task that also fails at a working provider is no evidence. The evidence is in memory only, since it is soon gathered again.

use kernel::Span;

use super::{evidence::SUSPICIOUS, state::Batch};
use crate::{
    context::Context,
    replica::{placer::Placer, set::ReplicaSet, state::State},
};

impl Batch {
    /// Suspends the slots at suspect providers, and opens the tasks again that faulty ones have failed.
    pub(super) fn judge_providers(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let slots = set.replicas.slots();
        let is_stopping = self.is_stopping();
        if self.end.is_some() || is_stopping {
            return;
        }
        let providers = &mut self.providers;
        let may_repeat = !self.runs_once;
        let responding = set.replicas.iter().filter(|replica| replica.is_slot() && replica.silence().is_none());
        providers.has_alternative =
            responding.filter_map(|it| it.place()).any(|place| !providers.is_suspect(place.node));
        if providers.has_alternative {
            providers.rejections = 0;
        }
        if providers.blames_suspects() && may_repeat {
            let failures = providers.failures.values_mut().filter(|tasks| tasks.len() >= SUSPICIOUS).flatten();
            for (task, count) in failures.filter(|(_, count)| **count > 0) {
                self.table.forgive(*task, *count);
                self.failed_attempts = self.failed_attempts.saturating_sub(std::mem::take(count));
                self.is_unsaved = true;
                cx.changed = true;
            }
        }
        let suspends = providers.has_alternative || providers.blames_suspects();
        let mut suspended = Vec::new();
        for index in slots {
            let replica = &mut set[index];
            let is_suspended = suspends && replica.place().is_some_and(|place| providers.is_suspect(place.node));
            if let Some(slot) = replica.slot_mut().filter(|slot| slot.is_suspended != is_suspended) {
                slot.is_suspended = is_suspended;
                slot.needs_plan = true;
                suspended.extend((is_suspended && may_repeat).then_some(index));
            }
        }
        suspended.into_iter().for_each(|index| self.take_back_queue(cx, set, index));
    }

    /// Returns whether a suspended slot stays open, because it may get tasks again.
    pub(super) fn is_on_hold(&self, set: &ReplicaSet, index: usize) -> bool {
        set[index].slot().is_some_and(|slot| slot.is_suspended && !slot.is_retiring && !slot.is_leaving)
            && self.table.has_open()
    }

    /// Moves the idle slots away from faulty providers.
    pub(super) fn leave_faulty(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        if !self.providers.blames_suspects() {
            return;
        }
        let has_workers = self.has_workers();
        for index in set.replicas.slots_with(|it| it.is_suspended && it.is_idle() && !(has_workers && it.is_unreported))
        {
            let (State::Placed { request, .. } | State::Deployed { request, .. }) = *set[index].state() else {
                continue;
            };
            let is_new = set.slot(index).is_some_and(|slot| !slot.has_reported);
            self.providers.rejections += u32::from(is_new);
            set.avoid_offer(cx, index, request);
            set.close_slot(cx, index);
            // A search returns to an avoided offer if it finds no other.
            placer.pause_slot(cx, set, index, Span::ZERO);
        }
    }
}
