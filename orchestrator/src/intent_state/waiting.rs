//! Waiting for capacity before the first start: how long, with which reason shown, and when to retry.
//!
//! An intent that hasn't run yet retries after growing pauses, and earlier when an event may have brought capacity. It
//! holds nothing during a pause, so that two intents never wait for each other's capacity. When its time is over, it
//! fails for good.

use kernel::{Span, Time};
use rear_proto::{Code, Refusal};

use super::{
    IntentState, Why,
    backoff::backoff,
    replica::{Replica, State},
};
use crate::{
    config::Config,
    context::{Context, TimerKind},
    intent::DEFAULT_WAIT,
};

/// Minimum number of searches in the time that an intent waits; this bounds the pauses.
const MIN_SEARCHES: u64 = 12;
/// Divisor that shortens a pause when an event may have brought capacity. The intent doesn't retry immediately, since
/// many intents may see the same event, and a busy domain has many events.
const SHORTER_PAUSE_DIVISOR: u64 = 4;

/// Progress of the search for the first places.
#[derive(Debug, Default)]
pub(super) struct Search {
    /// How often there was no capacity.
    refusals: u32,
    /// Earliest time at which an event may trigger a retry.
    soonest: Time,
}

kernel::rebase!(Search: soonest);

impl Search {
    pub(super) const fn refusals(&self) -> u32 {
        self.refusals
    }
}

impl IntentState {
    /// Returns how long the intent waits for capacity.
    fn wait_limit(&self) -> Span {
        self.intent.wait.unwrap_or(DEFAULT_WAIT)
    }

    fn end_of_wait(&self) -> Time {
        self.arrived + self.wait_limit()
    }

    /// Returns the time until the intent gives up, if it looks for its first place.
    pub(crate) fn remaining_wait(&self, now: Time) -> Option<Span> {
        (!self.has_run && self.lacks_place()).then(|| now.until(self.end_of_wait()))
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
        (0..self.replicas.len()).for_each(|index| self.wait(context, index, pause));
    }

    /// Returns the pause after a refusal.
    fn pause(&mut self, context: &Context<'_>, refusal: &Refusal) -> Span {
        let spread = self.replicas.first().map_or(0, |replica| replica.origin.0[0]);
        let pause = backoff(context.config, self.search.refusals, spread).min(self.longest_pause(context.config));
        self.search.soonest = context.now + pause.divided(SHORTER_PAUSE_DIVISOR);
        let requested = refusal.retry_after.unwrap_or(Span::ZERO).min(context.config.longest_retry);
        // If the provider asks for more time than is left, retry once more before the end.
        if context.now + requested < self.end_of_wait() { pause.max(requested) } else { pause }
    }

    /// Returns the longest pause between two searches before the intent has run.
    pub(super) fn longest_pause(&self, config: &Config) -> Span {
        self.wait_limit().divided(MIN_SEARCHES).max(config.first_retry).min(config.longest_retry)
    }

    /// Returns whether waiting can't help against a refusal: no other contract can replace the one that the user named.
    fn is_final(&self, refusal: &Refusal) -> bool {
        let passes = matches!(refusal.code(), Code::Timeout | Code::Overloaded | Code::Storage);
        !passes && self.contract.is_some()
    }

    /// Retries earlier than planned, because an event may have brought capacity.
    pub(crate) fn retry_sooner(&mut self, context: &mut Context<'_>) {
        if self.has_run || self.search.refusals == 0 {
            return;
        }
        let soonest = self.search.soonest.max(context.now);
        for index in 0..self.replicas.len() {
            if let State::Waiting { until } = self.replicas[index].state
                && until > soonest
            {
                self.wait(context, index, context.now.until(soonest));
            }
        }
    }

    /// Handles the end of the time to wait for capacity.
    pub(crate) fn wait_expired(&mut self, context: &mut Context<'_>) {
        if !self.was_placed {
            self.fail_wait(context);
        }
    }

    /// Fails the intent with the last reason for missing capacity and the time it waited.
    pub(super) fn fail_wait(&mut self, context: &mut Context<'_>) {
        let mut why =
            self.reason.take().unwrap_or_else(|| "the node stopped before it found capacity".to_owned().into());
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
