//! Finds the providers that fail every task of a job, for example because their processor lacks an instruction.
//!
//! ```text
//!  only failures ──► suspect: pauses while another provider tries ── that one succeeds ──► faulty: its tasks run elsewhere
//! ```
//! A task that also fails at a working provider is no evidence. The evidence is in memory only, since it is soon gathered again.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{NodeId, Span};
use rear_proto::tasks::TaskEnd;

use crate::{
    context::Context,
    intent_state::{IntentState, replica::State},
};

/// The failed tasks that make a provider suspect. One or two are often the fault of their values.
const SUSPICIOUS: usize = 3;
/// The searches in a row that may find only faulty providers before the job uses them again. Their pauses take several minutes.
const MAX_REJECTIONS: u32 = 16;

/// The experience of a job with its providers.
#[derive(Debug, Default)]
pub(super) struct Providers {
    /// Those at which a task has succeeded.
    proven: BTreeSet<NodeId>,
    /// The tasks that each of the others has failed, with the number of failures that still count.
    failures: BTreeMap<NodeId, BTreeMap<u32, u32>>,
    /// Whether the job has a slot at a provider that is not suspect.
    has_alternative: bool,
    /// The slots that it has given up since it last had one.
    rejections: u32,
}

impl Providers {
    pub(super) fn note(&mut self, node: NodeId, end: &TaskEnd) {
        if end.failure.is_none() {
            self.proven.insert(node);
            self.failures.remove(&node);
        } else if self.proven.contains(&node) {
            for tasks in self.failures.values_mut() {
                tasks.remove(&end.attempt.task);
            }
        } else {
            *self.failures.entry(node).or_default().entry(end.attempt.task).or_default() += 1;
        }
    }

    pub(super) fn has_only_failed(&self, node: NodeId) -> bool {
        self.failures.contains_key(&node)
    }

    fn is_suspect(&self, node: NodeId) -> bool {
        self.failures.get(&node).is_some_and(|tasks| tasks.len() >= SUSPICIOUS)
    }

    /// Returns whether suspect providers count as faulty.
    fn blames_suspects(&self) -> bool {
        !self.proven.is_empty() && self.rejections < MAX_REJECTIONS
    }

    /// Returns whether another provider has yet to show if the failures so far are the fault of the job.
    pub(super) fn is_undecided(&self) -> bool {
        self.proven.is_empty() && self.has_alternative && self.failures.keys().any(|node| self.is_suspect(*node))
    }
}

impl IntentState {
    /// Suspends the slots at suspect providers, and opens the tasks again that faulty ones have failed.
    pub(super) fn judge_providers(&mut self) {
        let (slots, is_stopping) = (self.slots(), self.is_stopping());
        let Some(job) = self.job.as_mut().filter(|job| job.end.is_none() && !is_stopping) else { return };
        let (providers, may_repeat) = (&mut job.providers, !job.runs_once);
        let responding = self.replicas.iter().filter(|replica| replica.slot.is_some() && replica.silence.is_none());
        providers.has_alternative =
            responding.filter_map(|it| it.place()).any(|place| !providers.is_suspect(place.node));
        if providers.has_alternative {
            providers.rejections = 0;
        }
        if providers.blames_suspects() && may_repeat {
            let failures = providers.failures.values_mut().filter(|tasks| tasks.len() >= SUSPICIOUS).flatten();
            for (task, count) in failures.filter(|(_, count)| **count > 0) {
                job.table.forgive(*task, *count);
                job.failed_attempts = job.failed_attempts.saturating_sub(std::mem::take(count));
                (job.is_unsaved, self.changed) = (true, true);
            }
        }
        let (suspends, mut suspended) = (providers.has_alternative || providers.blames_suspects(), Vec::new());
        for index in slots {
            let replica = &mut self.replicas[index];
            let is_suspended = suspends && replica.place().is_some_and(|place| providers.is_suspect(place.node));
            if let Some(slot) = replica.slot.as_mut().filter(|slot| slot.is_suspended != is_suspended) {
                (slot.is_suspended, slot.needs_plan) = (is_suspended, true);
                suspended.extend((is_suspended && may_repeat).then_some(index));
            }
        }
        suspended.into_iter().for_each(|index| self.take_back_queue(index));
    }

    /// Returns whether a suspended slot stays open, because it may get tasks again.
    pub(super) fn is_on_hold(&self, index: usize) -> bool {
        self.replicas[index].slot.as_ref().is_some_and(|slot| slot.is_suspended && !slot.is_retiring)
            && self.job.as_ref().is_some_and(|job| job.table.has_open())
    }

    /// Moves the idle slots away from faulty providers.
    pub(super) fn leave_faulty(&mut self, context: &mut Context<'_>) {
        let Some(job) = self.job.as_ref().filter(|job| job.providers.blames_suspects()) else { return };
        let has_workers = job.has_workers();
        for index in self.slots_with(|it| it.is_suspended && it.is_idle() && !(has_workers && it.is_unreported)) {
            let (State::Placed { request, .. } | State::Deployed { request, .. }) = self.replicas[index].state else {
                continue;
            };
            let is_new = self.slot(index).is_some_and(|slot| !slot.has_reported);
            self.job.iter_mut().for_each(|job| job.providers.rejections += u32::from(is_new));
            self.avoid_offer(context, index, request);
            self.close_slot(context, index);
            // A search returns to an avoided offer if it finds no other.
            self.pause_slot(context, index, Span::ZERO);
        }
    }
}
