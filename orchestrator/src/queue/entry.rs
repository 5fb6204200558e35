//! An intent in the [queue](super::line): when it searches, and when it gives up.
//!
//! A *guest* is a borrower's workload that a provider may preempt. With a *standby order*, a replica asks a provider to
//! make room for it. A provider is *closed* outside its lending hours. The *default wait* is the time for which an intent
//! waits for capacity if its user has set none.

use kernel::{Key, Span, Time};
use manager_messages::{Outlook, Reservation};
use rear_proto::{Code, Refusal, Selector, lending::STANDBY_TIMEOUT};

use super::demand::{held, is_exempt, is_urgent, need, rank};
use crate::{
    config::Config,
    context::{Context, TimerKind},
    intent::JOB_WAIT,
    queue::line::Claim,
    replica::{backoff::backoff, set::ReplicaSet, state::Replica},
    survey::Diagnosis,
};

/// Minimum number of searches in the time that an intent waits. This bounds the pauses between them.
const MIN_SEARCHES: u64 = 12;

/// Divisor that shortens a pause when an event may have brought capacity. The intent doesn't retry immediately, since
/// many intents may see the same event, and a busy domain has many events.
const SHORTER_PAUSE_DIVISOR: u64 = 4;

/// The least time that a job waits after losing its last slot: its provider may be off for a long weekend.
const REQUEUED_WAIT: Span = Span::secs(7 * 86_400);

/// How long an accepted standby order can extend the default wait: the longest notice that a guest gets, and some time
/// to start.
const LONGEST_STANDBY: Span = Span::secs(3900);

/// How long a closed provider can extend the default wait: lending hours repeat every week.
const LONGEST_CLOSURE: Span = Span::secs(7 * 86_400);

/// How long an intent leaves guests alone after it has preempted some in vain.
const STANDBY_RETRY_PAUSE: Span = Span::secs(600);

/// The state of an intent that has found no place, or waits behind an intent that has found none.
#[derive(Debug)]
struct InLine {
    /// Identifies the intent's queue.
    need: Key,
    /// When the intent's own search first found no place.
    since: Option<Time>,
}

kernel::rebase!(InLine: since);

/// An intent's wait for capacity.
#[derive(Debug, Default)]
pub(crate) struct QueueEntry {
    /// Set while the intent waits for capacity.
    in_line: Option<InLine>,
    /// Before this time, no job gives up slots for the intent, because its latest turn didn't help.
    next_turn: Time,
    /// Before this time, the intent places no standby orders.
    next_standby: Time,
    /// The length to which standby orders or a closed provider have extended the wait.
    extended_wait: Span,
    /// The time from the intent's arrival until the closed provider reopens.
    closed_for: Span,
    /// The length to which the default wait is extended, once a survey has shown that the providers are only busy.
    busy_wait: Option<Span>,

    /// The number of searches that found no capacity.
    refusals: u32,
    /// Earliest time at which an event may trigger a retry.
    soonest: Time,
    /// When a job that has run returned to the queue, or when this node restarted, if that was later.
    requeued: Option<Time>,
    /// The result of the latest survey for a job's slots. It is `Some(None)` if a provider had capacity.
    survey: Option<Option<Diagnosis>>,
    /// The needs of replicas, other than slots, that no provider in the latest survey suits, or that this domain's
    /// limit at a provider holds up. `None` until a survey has reached the intent.
    unsuitable: Option<Vec<(Selector, Diagnosis)>>,
    /// Whether a survey has changed the job to run without a worker.
    has_dropped_worker: bool,
}

kernel::rebase!(QueueEntry: in_line, next_turn, next_standby, soonest, requeued);

impl QueueEntry {
    /// Joins the queue if an intent ahead needs the same as a replica. Returns the reason for the wait, or `None` if
    /// the replica may search.
    pub(crate) fn join_behind(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, index: usize) -> Option<Refusal> {
        // The replicas of a new intent search together, so once one has begun, the others must not be held back.
        let has_begun = !set.was_placed() && set.replicas.iter().any(Replica::may_get_capacity);
        if cx.line.is_empty() || is_exempt(set, index) || is_urgent(set, index) || has_begun {
            return None;
        }

        let rank = rank(set);
        let need = match &self.in_line {
            Some(in_line) if !set.was_placed() => in_line.need,
            _ => need(set, index),
        };
        let latest_refusal = cx.line.holds(rank, need)?.cloned();
        if self.in_line.is_none() && rank.claim == Claim::FirstPlace {
            // The queue's latest refusal may be out of date, so let its first intent search again.
            cx.line.nudge(need);
        }

        self.in_line = Some(InLine { need, since: None });
        if !set.timeline.has_run() {
            self.set_wait_timer(cx, set);
        }
        Some(latest_refusal.unwrap_or_else(behind_earlier_intent))
    }

    /// Returns the machine that a replica must leave to the intent whose turn it is.
    pub(crate) fn reservation(&self, cx: &Context<'_>, set: &ReplicaSet, index: usize) -> Option<Reservation> {
        let end_of_wait = if set.timeline.has_run() { Time::MAX } else { self.end_of_wait(set) };
        let site = cx.line.reserved_site(rank(set), end_of_wait)?;
        if is_exempt(set, index) || is_urgent(set, index) {
            return None;
        }

        // Guests must never hold up a new intent, so a new intent may still preempt them there. Intents from the
        // backlog may not, since they would take all the room that the turn frees.
        let may_preempt = !self.is_in_line() && !set.timeline.has_run();
        Some(Reservation { site, may_preempt })
    }

    /// Puts the intent into the queue, since a replica has found no place.
    pub(crate) fn enter_line(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, index: usize, refusal: &Refusal) {
        if is_exempt(set, index) || !set.is_live() {
            return;
        }
        if refusal.code() == Code::Evicted {
            // An eviction concerns only this intent. It must not hold up others, which the provider would accept.
            return self.forget_need();
        }

        let since = self.in_line.as_ref().and_then(|in_line| in_line.since).unwrap_or(cx.now);
        let refused_need = need(set, index);
        // Stay in the present queue while any replica still has its need. A change of queue starts a search, so
        // replicas with different needs would otherwise keep starting each other's searches.
        let need = match &self.in_line {
            Some(in_line) if in_line.need != refused_need && still_needs(set, in_line.need) => in_line.need,
            _ => refused_need,
        };
        self.in_line = Some(InLine { need, since: Some(since) });
        cx.line.set(set.id(), Some((rank(set), need)));

        if need == refused_need {
            // The intents behind this one show the queue's refusal as their reason. If the refusal says that this
            // intent is next in line at a provider, it isn't true for them.
            let refusal = if set[index].stands_by() { behind_earlier_intent() } else { refusal.clone() };
            cx.line.note_refusal(need, refusal);
        }
    }

    /// After a restart of this node, puts an intent that has never run into the queue before its search has ended.
    /// This keeps the other intents with the same need from searching, too.
    pub(crate) fn rejoin_line(&mut self, set: &ReplicaSet) {
        if self.in_line.is_some() || set.timeline.has_run() {
            return;
        }
        if let Some(index) = queueing_replicas(set).next() {
            self.in_line = Some(InLine { need: need(set, index), since: None });
        }
    }

    pub(crate) fn is_in_line(&self) -> bool {
        self.in_line.is_some()
    }

    /// Returns whether the intent is a job that waits in the queue without any slot.
    pub(crate) fn is_queued_job(&self, set: &ReplicaSet) -> bool {
        self.is_in_line()
            && set.was_placed()
            && set.replicas.placed_slots() == 0
            && set.replicas.slots().any(|index| set[index].needs_place())
    }

    /// Removes the intent from the queue once no replica needs a place.
    pub(crate) fn leave_line(&mut self, set: &ReplicaSet) {
        if self.in_line.is_none() {
            return;
        }
        // A replica that is preempting guests counts as placed. The room is kept for it, so the next intent can
        // preempt other guests meanwhile.
        let still_waits =
            set.is_live() && set.replicas.iter().any(|replica| replica.needs_place() && !replica.is_preempting());
        if !still_waits {
            self.in_line = None;
        }
    }

    /// Brings the line up to date with the intent, after any event. `swaps_contract` says whether a replica has given
    /// up its contract only to get a new one from the same provider.
    pub(crate) fn update_line(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, swaps_contract: bool) {
        self.leave_line(set);
        self.track_queued_job(cx, set);
        // An intent that has failed keeps the diagnosis, which explains the failure.
        if set.is_live() && self.in_line.is_none() {
            self.unsuitable = None;
        }

        cx.line.shares.set(set.id(), set.intent().user, held(set));
        if swaps_contract {
            cx.line.swapping.insert(set.id());
        } else {
            cx.line.swapping.remove(&set.id());
        }
        cx.line.set(set.id(), self.in_line.as_ref().map(|in_line| (rank(set), in_line.need)));
    }

    /// Returns for how long the intent has searched in vain.
    pub(crate) fn searched_for(&self, now: Time) -> Span {
        self.in_line.as_ref().and_then(|in_line| in_line.since).map_or(Span::ZERO, |since| now.since(since))
    }

    pub(crate) fn reset_search_time(&mut self) {
        if let Some(in_line) = &mut self.in_line {
            in_line.since = None;
        }
    }

    pub(crate) fn refusals(&self) -> u32 {
        self.refusals
    }

    /// Notes the start of a pause between two searches. An event that may have brought capacity can skip most of it.
    pub(crate) fn note_pause(&mut self, now: Time, pause: Span) {
        self.soonest = now + pause.divided(SHORTER_PAUSE_DIVISOR);
    }

    /// Resets the backoff, so that a failed search is soon repeated: news of freed capacity may still be on its way.
    pub(crate) fn hurry(&mut self) {
        self.refusals = self.refusals.min(1);
    }

    /// Returns how long the intent waits for capacity, including any extensions.
    pub(crate) fn wait_limit(&self, set: &ReplicaSet) -> Span {
        let limit = set.intent().wait_limit().max(self.extended_wait).max(self.busy_wait.unwrap_or_default());
        if self.is_requeued() { limit.max(REQUEUED_WAIT) } else { limit }
    }

    /// Keeps the default wait from ending while a provider makes room.
    pub(crate) fn extend_wait(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        if set.intent().wait.is_some() || set.timeline.has_run() {
            return;
        }
        let waited = cx.now.since(set.timeline.arrived());
        let longest = self.closed_for.plus(LONGEST_STANDBY);
        self.extended_wait = waited.max(self.closed_for).plus(STANDBY_TIMEOUT).min(longest);
        self.set_wait_timer(cx, set);
    }

    /// Keeps the default wait from ending before a provider reopens, which it does after the time `left`.
    pub(crate) fn await_provider(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, left: Span) {
        let closed_for = cx.now.since(set.timeline.arrived()).plus(left);
        if closed_for <= LONGEST_CLOSURE && set.intent().wait.is_none() && !set.timeline.has_run() {
            // Each search gives a slightly different time, so only write the row if the time is clearly later.
            if closed_for > self.closed_for.plus(STANDBY_TIMEOUT.divided(2)) {
                cx.is_dirty = true;
            }
            self.closed_for = closed_for;
            self.extend_wait(cx, set);
        }
    }

    /// Returns whether the intent's wait would become longer if its providers turned out to be only busy.
    pub(crate) fn may_await_busy(&self, set: &ReplicaSet) -> bool {
        let intent = set.intent();
        let has_short_default = intent.wait.is_none() && intent.wait_limit() < JOB_WAIT;
        // Those who buy bare capacity, such as a cluster for its virtual nodes, have their own rules for trying again.
        has_short_default && self.busy_wait.is_none() && !set.timeline.has_run() && !set.buys_capacity()
    }

    /// Extends the default wait to the length `wait`, because the intent would fit if the providers weren't busy.
    pub(crate) fn await_busy(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, wait: Span) {
        self.busy_wait = Some(wait);
        self.set_wait_timer(cx, set);
        cx.mark_changed();
    }

    pub(crate) fn stored_busy_wait(&self) -> Option<Span> {
        self.busy_wait
    }

    pub(crate) fn restore_busy_wait(&mut self, stored: Option<Span>) {
        self.busy_wait = stored;
    }

    /// Returns the time from the intent's arrival until a closed provider reopens, for the intent's row.
    pub(crate) fn stored_closure(&self) -> Option<Span> {
        if self.closed_for > Span::ZERO { Some(self.closed_for) } else { None }
    }

    pub(crate) fn restore_closure(&mut self, stored: Option<Span>) {
        self.closed_for = stored.unwrap_or_default();
        self.extended_wait = stored.map_or(Span::ZERO, |span| span.plus(STANDBY_TIMEOUT));
    }

    /// Returns whether the intent waits for a provider that reopens at a known time, or for one that is making
    /// room.
    pub(crate) fn expects_capacity(&self, set: &ReplicaSet) -> bool {
        if self.queue_deadline(set).is_none() {
            return false;
        }
        self.closed_for > Span::ZERO
            || set.replicas.iter().any(|replica| {
                replica.stands_by() || matches!(replica.outlook(), Some(Outlook::Closed { left: Some(_) }))
            })
    }

    pub(crate) fn may_stand_by(&self, now: Time) -> bool {
        now >= self.next_standby
    }

    pub(crate) fn postpone_standby(&mut self, now: Time) {
        self.next_standby = now + STANDBY_RETRY_PAUSE;
    }

    fn end_of_wait(&self, set: &ReplicaSet) -> Time {
        self.requeued.unwrap_or(set.timeline.arrived()) + self.wait_limit(set)
    }

    /// Returns when the intent gives up waiting for capacity; `None` if it isn't waiting, or never gives up.
    pub(crate) fn queue_deadline(&self, set: &ReplicaSet) -> Option<Time> {
        let may_give_up = !set.timeline.has_run() || self.is_requeued();
        if may_give_up && set.lacks_place() { Some(self.end_of_wait(set)) } else { None }
    }

    /// Returns the time until the intent gives up.
    pub(crate) fn remaining_wait(&self, set: &ReplicaSet, now: Time) -> Option<Span> {
        self.queue_deadline(set).map(|deadline| now.until(deadline))
    }

    /// Starts the wait of a job that has lost its last slot, or ends that wait. Called after every event.
    fn track_queued_job(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        // A job that has failed keeps its survey, which explains the failure.
        if !set.is_live() || set.intent().job().is_none() {
            return;
        }
        let is_queued = self.is_queued_job(set);
        if !is_queued {
            self.survey = None;
        }

        if is_queued && set.timeline.has_run() && can_give_up_without_loss(set) {
            let has_timer = cx.timers.has(&cx.timer(TimerKind::EndOfWait));
            if self.requeued.is_none() || !has_timer {
                self.requeued = Some(cx.now);
                self.set_wait_timer(cx, set);
            }
        } else if self.is_requeued() {
            self.requeued = None;
            cx.cancel_timer(TimerKind::EndOfWait);
        }
    }

    /// Returns the result of the latest survey for a job's slots: `None` if there has been no survey, and `Some(None)`
    /// if a provider had capacity.
    pub(crate) fn survey(&self) -> Option<&Option<Diagnosis>> {
        self.survey.as_ref()
    }

    /// Sets the timer for the end of the wait.
    pub(crate) fn set_wait_timer(&self, cx: &mut Context<'_>, set: &ReplicaSet) {
        cx.set_timer(TimerKind::EndOfWait, self.end_of_wait(set));
    }

    /// Returns whether the intent has never run and its time to find capacity is over.
    pub(crate) fn is_out_of_time(&self, set: &ReplicaSet, now: Time) -> bool {
        !set.timeline.has_run() && now >= self.end_of_wait(set)
    }

    /// Returns whether a search found no capacity and the time to wait for some is over.
    pub(crate) fn is_done_waiting(&self, set: &ReplicaSet, now: Time) -> bool {
        self.refusals > 0 && self.is_out_of_time(set, now)
    }

    /// Returns the pause after a refusal.
    pub(crate) fn pause(&mut self, cx: &Context<'_>, set: &ReplicaSet, refusal: &Refusal) -> Span {
        let spread = set.replicas.get(0).map_or(0, |replica| replica.origin().0[0]);
        let pause = backoff(cx.config, self.refusals, spread).min(longest_pause(set, cx.config));
        self.note_pause(cx.now, pause);

        let requested = refusal.retry_after.unwrap_or(Span::ZERO).min(cx.config.longest_retry);
        // If the provider asks for more time than is left, retry once more before the end.
        if cx.now + requested < self.end_of_wait(set) { pause.max(requested) } else { pause }
    }

    /// Forgets all earlier searches, but keeps the intent's place in the queue and the time of its next turn.
    pub(crate) fn reset_search(&mut self) {
        *self = Self { in_line: self.in_line.take(), next_turn: self.next_turn, ..Self::default() };
    }

    /// Leaves the queue, because the intent's need may have changed.
    pub(crate) fn forget_need(&mut self) {
        self.in_line = None;
        self.unsuitable = None;
    }

    pub(crate) fn count_refusal(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        self.refusals = self.refusals.saturating_add(1);
        if self.refusals == 1 {
            self.set_wait_timer(cx, set);
            cx.is_dirty = true;
        }
    }

    pub(crate) fn is_requeued(&self) -> bool {
        self.requeued.is_some()
    }

    pub(crate) fn soonest_retry(&self) -> Time {
        self.soonest
    }

    pub(crate) fn record_survey(&mut self, diagnosis: Option<Diagnosis>) {
        self.survey = Some(diagnosis);
    }

    pub(crate) fn unsuitable(&self) -> Option<&[(Selector, Diagnosis)]> {
        self.unsuitable.as_deref()
    }

    pub(crate) fn record_unsuitable(&mut self, cx: &mut Context<'_>, found: Vec<(Selector, Diagnosis)>) {
        if self.unsuitable().unwrap_or_default() != found {
            cx.changed = true;
        }
        self.unsuitable = Some(found);
    }

    pub(crate) fn has_dropped_worker(&self) -> bool {
        self.has_dropped_worker
    }

    pub(crate) fn note_dropped_worker(&mut self) {
        self.has_dropped_worker = true;
    }

    pub(crate) fn may_take_turn(&self, now: Time) -> bool {
        now >= self.next_turn
    }

    pub(crate) fn postpone_turn(&mut self, until: Time) {
        self.next_turn = until;
    }
}

/// Returns the indices of the replicas that need a place, and must queue for it.
fn queueing_replicas(set: &ReplicaSet) -> impl Iterator<Item = usize> {
    (0..set.replicas.len()).filter(|index| set[*index].needs_place() && !is_exempt(set, *index))
}

/// Returns whether a replica that must queue for a place has the need `key`.
fn still_needs(set: &ReplicaSet, key: Key) -> bool {
    queueing_replicas(set).any(|index| need(set, index) == key)
}

/// Returns whether a job can give up waiting without abandoning results at a provider, or stopping other workloads.
fn can_give_up_without_loss(set: &ReplicaSet) -> bool {
    set.old_copies.is_empty()
        && set.replicas.iter().all(|replica| (replica.is_slot() && !replica.awaits_data()) || replica.is_service())
}

pub(crate) fn behind_earlier_intent() -> Refusal {
    Refusal::new(Code::Unavailable, "an earlier workload is ahead of it in the queue")
}

/// Returns the longest pause between two searches before the intent has run.
pub(crate) fn longest_pause(set: &ReplicaSet, config: &Config) -> Span {
    set.intent().wait_limit().divided(MIN_SEARCHES).max(config.first_retry).min(config.longest_retry)
}
