//! Waiting for capacity before the first start: how long, with which reason shown, and when to retry.
//!
//! An intent that hasn't run yet retries after growing pauses, and earlier when an event may have brought capacity. It
//! holds nothing during a pause, so that two intents never wait for each other's capacity. When its time is over, it
//! fails permanently. A job that has already started fails after a week without capacity, but keeps its results.

use kernel::{Span, Time};
use rear_proto::{Code, Refusal};

use super::{
    IntentState, TargetState, UpdateKind, Why,
    backoff::backoff,
    replica::{Replica, State},
    standing::Trouble,
};
use crate::{
    config::Config,
    context::{Context, TimerKind},
    intent::Intent,
    survey::Diagnosis,
};

/// Minimum number of searches in the time that an intent waits; this bounds the pauses.
const MIN_SEARCHES: u64 = 12;
/// Divisor that shortens a pause when an event may have brought capacity. The intent doesn't retry immediately, since
/// many intents may see the same event, and a busy domain has many events.
const SHORTER_PAUSE_DIVISOR: u64 = 4;
/// The least time that a job waits after losing its last slot: its lender may be off for a long weekend.
const REQUEUED_WAIT: Span = Span::secs(7 * 86_400);

/// Progress of the search for the first places.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// How often there was no capacity.
    refusals: u32,
    /// Earliest time at which an event may trigger a retry.
    soonest: Time,
    /// Since when a job that has run is back in the queue; after a restart, since then.
    requeued: Option<Time>,
    /// The result of the latest survey, which is `None` if a provider had capacity.
    survey: Option<Option<Diagnosis>>,
    pub(super) has_dropped_worker: bool,
}

kernel::rebase!(Search: soonest, requeued);

impl Search {
    pub(super) const fn refusals(&self) -> u32 {
        self.refusals
    }

    /// Notes a pause, of which an event may cut off most.
    pub(super) fn note_pause(&mut self, now: Time, pause: Span) {
        self.soonest = now + pause.divided(SHORTER_PAUSE_DIVISOR);
    }

    /// Starts the pauses from the shortest again: news of freed capacity may still be on its way.
    pub(super) fn hurry(&mut self) {
        self.refusals = self.refusals.min(1);
    }
}

impl IntentState {
    pub(super) fn wait_limit(&self) -> Span {
        self.intent.wait_limit().max(self.search.requeued.map_or(Span::ZERO, |_| REQUEUED_WAIT))
    }

    pub(super) fn end_of_wait(&self) -> Time {
        self.search.requeued.unwrap_or(self.arrived) + self.wait_limit()
    }

    /// Returns when the intent gives up waiting for capacity.
    pub(super) fn queue_deadline(&self) -> Option<Time> {
        ((!self.has_run || self.search.requeued.is_some()) && self.lacks_place()).then(|| self.end_of_wait())
    }

    /// Returns the time until the intent gives up.
    pub(crate) fn remaining_wait(&self, now: Time) -> Option<Span> {
        self.queue_deadline().map(|deadline| now.until(deadline))
    }

    /// Starts or ends the wait of a job, after any event. A job that has failed keeps its explanation.
    pub(super) fn track_queued_job(&mut self, context: &mut Context<'_>) {
        if self.target != TargetState::Live || self.job.is_none() {
            return;
        }
        let is_queued = self.is_queued_job();
        self.search.survey.take_if(|_| !is_queued);
        // Giving up must not abandon results at a provider, or stop other workloads.
        let is_idle = |replica: &Replica| replica.slot.is_some() && !replica.awaits_data() || replica.is_service();
        if is_queued && self.has_run && self.replaced.is_empty() && self.replicas.iter().all(is_idle) {
            if self.search.requeued.is_none() || !context.timers.has(&self.timer(TimerKind::EndOfWait)) {
                self.search.requeued = Some(context.now);
                self.set_wait_timer(context);
            }
        } else if self.search.requeued.take().is_some() {
            self.cancel_wait_timer(context);
        }
    }

    pub(crate) const fn survey(&self) -> Option<&Option<Diagnosis>> {
        self.search.survey.as_ref()
    }

    pub(crate) fn note_survey(&mut self, context: &mut Context<'_>, diagnosis: Option<Diagnosis>) {
        if diagnosis.is_none() {
            self.retry_sooner(context);
        }
        (self.search.survey, self.changed) = (Some(diagnosis), true);
    }

    /// Returns whether no task has run, so that the job can change without losing results.
    pub(crate) fn is_untouched(&self) -> bool {
        !self.has_run && self.tasks().is_some_and(|tasks| tasks.succeeded + tasks.failed == 0)
    }

    /// Replaces the job with its `plain` form, which keeps the deadline.
    pub(crate) fn drop_worker(&mut self, context: &mut Context<'_>, plain: Intent) {
        let arrived = self.arrived;
        match self.update(context, plain, UpdateKind::Submission { deletes_data: false }) {
            Ok(()) => (self.arrived, self.search.has_dropped_worker) = (arrived, true),
            Err(_) => self.search.survey = Some(None),
        }
    }

    /// Sets the timer for the end of the wait.
    pub(crate) fn set_wait_timer(&self, context: &mut Context<'_>) {
        context.timers.set(self.timer(TimerKind::EndOfWait), self.end_of_wait());
    }

    /// Returns whether the intent has never run and its time to find capacity is over.
    pub(super) fn is_out_of_time(&self, now: Time) -> bool {
        !self.has_run && now >= self.end_of_wait()
    }

    /// Returns whether a search found no capacity and the time to wait for some is over.
    pub(super) fn is_done_waiting(&self, now: Time) -> bool {
        self.search.refusals > 0 && self.is_out_of_time(now)
    }

    /// Handles a refusal for an intent that has never run: waits for capacity, or fails if waiting can't help.
    pub(super) fn refused_before_first_run(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        refusal: &Refusal,
        why: Why,
    ) {
        if self.is_final(refusal) {
            return self.fail(context, why);
        }
        self.reason = Some(why);
        if self.is_out_of_time(context.now) {
            return self.fail_wait(context);
        }
        self.search.refusals = self.search.refusals.saturating_add(1);
        if self.search.refusals == 1 {
            self.set_wait_timer(context);
            self.is_dirty = true;
        }
        self.changed = true;
        self.make_room(context, index);
        let pause = self.pause(context, refusal);
        if self.was_placed {
            return self.wait(context, index, pause);
        }
        if refusal.retry_after.is_some() && self.replicas.iter().any(Replica::may_get_capacity) {
            // The provider limits concurrent orders of one buyer; it accepts the others afterwards.
            self.replicas[index].is_queued = true;
            self.wait(context, index, pause);
            return self.advance(context);
        }
        // The row must not name released places.
        self.is_dirty |= self.replicas.iter().any(|replica| replica.on().is_some());
        (0..self.replicas.len()).for_each(|index| self.stop_and_release(context, index));
        for index in 0..self.replicas.len() {
            if self.replicas[index].slot.is_none() {
                self.wait(context, index, pause);
            }
        }
    }

    /// Returns the pause after a refusal.
    fn pause(&mut self, context: &Context<'_>, refusal: &Refusal) -> Span {
        let spread = self.replicas.first().map_or(0, |replica| replica.origin.0[0]);
        let pause = backoff(context.config, self.search.refusals, spread).min(self.longest_pause(context.config));
        self.search.note_pause(context.now, pause);
        let requested = refusal.retry_after.unwrap_or(Span::ZERO).min(context.config.longest_retry);
        // If the provider asks for more time than is left, retry once more before the end.
        if context.now + requested < self.end_of_wait() { pause.max(requested) } else { pause }
    }

    /// Returns the longest pause between two searches before the intent has run.
    pub(super) fn longest_pause(&self, config: &Config) -> Span {
        self.intent.wait_limit().divided(MIN_SEARCHES).max(config.first_retry).min(config.longest_retry)
    }

    /// Returns whether waiting can't help against a refusal: no other contract can replace the one that the user named.
    fn is_final(&self, refusal: &Refusal) -> bool {
        let passes = matches!(refusal.code(), Code::Timeout | Code::Overloaded | Code::Storage);
        !passes && self.contract.is_some()
    }

    /// Retries earlier than planned, because an event may have brought capacity.
    pub(crate) fn retry_sooner(&mut self, context: &mut Context<'_>) {
        if self.job.is_none() && (self.has_run || self.search.refusals == 0) {
            return;
        }
        let soonest = self.search.soonest.max(context.now);
        for index in 0..self.replicas.len() {
            if let State::Waiting { until } = self.replicas[index].state
                && until > soonest
                && until != Time::MAX
            {
                self.wait(context, index, context.now.until(soonest));
            }
        }
    }

    /// Retries now, unless the latest search has only just ended.
    pub(crate) fn retry_if_rested(&mut self, context: &mut Context<'_>) {
        self.retry_sooner(context);
        (0..self.replicas.len()).for_each(|index| self.retry(context, index));
    }

    /// Handles the end of the time to wait for capacity.
    pub(crate) fn wait_expired(&mut self, context: &mut Context<'_>) {
        let is_held = !self.has_run && self.is_in_line() && !self.replicas.iter().any(Replica::may_get_capacity);
        if !self.was_placed || is_held || self.search.requeued.is_some() {
            self.fail_wait(context);
        }
    }

    /// Fails the intent with the last reason for missing capacity and the time it waited.
    pub(super) fn fail_wait(&mut self, context: &mut Context<'_>) {
        let mut why =
            self.reason.take().unwrap_or_else(|| "the node stopped before it found capacity".to_owned().into());
        if let Some((_, slot)) = self.shown().find(|(_, replica)| replica.slot.is_some())
            && let Some(trouble @ Trouble::Refused(_)) = &slot.course.trouble
        {
            why.text = self.sentence(slot, trouble);
        }
        let limit = self.wait_limit();
        if limit > Span::ZERO {
            why.text = format!("{}; gave up after {limit}", why.text);
        }
        self.fail(context, why);
    }

    /// Cancels the timer for the end of the wait.
    pub(super) fn cancel_wait_timer(&self, context: &mut Context<'_>) {
        context.timers.cancel(&self.timer(TimerKind::EndOfWait));
    }
}
