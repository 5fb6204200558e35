//! An intent in the [queue](super::line): when it searches, and when it gives up.

use kernel::{Key, Span, Time};
use manager_messages::{Outlook, Reservation};
use rear_proto::{Code, Refusal, Selector, lending::STANDBY_TIMEOUT};

use super::demand::{held, is_exempt, is_urgent, need, rank};
use crate::{
    config::Config,
    context::{Context, TimerKind},
    queue::line::Claim,
    replica::{backoff::backoff, set::ReplicaSet, state::Replica},
    survey::Diagnosis,
};

/// Minimum number of searches in the time that an intent waits; this bounds the pauses.
const MIN_SEARCHES: u64 = 12;

/// Divisor that shortens a pause when an event may have brought capacity. The intent doesn't retry immediately, since
/// many intents may see the same event, and a busy domain has many events.
const SHORTER_PAUSE_DIVISOR: u64 = 4;

/// The least time that a job waits after losing its last slot: its lender may be off for a long weekend.
const REQUEUED_WAIT: Span = Span::secs(7 * 86_400);

/// How long an accepted standby order can extend the default wait: the longest notice, and time to start.
const LONGEST_STANDBY: Span = Span::secs(3900);

/// How long a closed lender can extend the default wait: lending hours repeat every week.
const LONGEST_CLOSURE: Span = Span::secs(7 * 86_400);

/// How long an intent leaves guests alone after it has preempted some in vain.
const STANDBY_RETRY_PAUSE: Span = Span::secs(600);

/// The state of an intent that has found no place, or waits behind one.
#[derive(Debug)]
struct InLine {
    need: Key,
    /// When it has found no place for the first time.
    since: Option<Time>,
}

kernel::rebase!(InLine: since);

/// An intent's wait for capacity.
#[derive(Debug, Default)]
pub(crate) struct QueueEntry {
    /// Set while it waits for capacity.
    in_line: Option<InLine>,
    /// Before this time, no job gives up slots for it: that has not helped.
    next_turn: Time,
    /// Before this time, it places no standby orders.
    next_standby: Time,
    /// The wait that its standby orders or a closed lender need.
    extended_wait: Span,
    /// The time from its arrival until that lender reopens.
    closed_for: Span,

    /// How often there was no capacity.
    refusals: u32,
    /// Earliest time at which an event may trigger a retry.
    soonest: Time,
    /// Since when a job that has run is back in the queue; after a restart, since then.
    requeued: Option<Time>,
    /// The result of the latest survey, which is `None` if a provider had capacity.
    survey: Option<Option<Diagnosis>>,
    /// The needs of its replicas, other than slots, that no provider in the latest survey can meet with any amount of capacity.
    unsuitable: Option<Vec<(Selector, Diagnosis)>>,
    has_dropped_worker: bool,
}

kernel::rebase!(QueueEntry: in_line, next_turn, next_standby, soonest, requeued);

impl QueueEntry {
    /// Joins the queue if an intent ahead needs the same as a replica, and returns the reason for the wait.
    pub(crate) fn join_behind(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, index: usize) -> Option<Refusal> {
        // Replicas search together.
        let has_begun = !set.was_placed() && set.replicas.iter().any(Replica::may_get_capacity);
        if cx.line.is_empty() || is_exempt(set, index) || is_urgent(set, index) || has_begun {
            return None;
        }
        let known = self.in_line.as_ref().map(|in_line| in_line.need).filter(|_| !set.was_placed());
        let rank = rank(set);
        let need = known.unwrap_or_else(|| need(set, index));
        let refusal = cx.line.holds(rank, need)?.cloned();
        if self.in_line.is_none() && rank.claim == Claim::FirstPlace {
            // The refusal may be out of date.
            cx.line.nudge(need);
        }
        self.in_line = Some(InLine { need, since: None });
        if !set.timeline.has_run() {
            self.set_wait_timer(cx, set);
        }
        refusal.or_else(|| Some(behind_earlier_intent()))
    }

    /// Returns the machine that a replica must leave to an intent whose turn it is. Guests never hold up a new intent, but a
    /// backlog that preempted them would take all the room that the turn frees.
    pub(crate) fn reservation(&self, cx: &Context<'_>, set: &ReplicaSet, index: usize) -> Option<Reservation> {
        let end_of_wait = if set.timeline.has_run() { Time::MAX } else { self.end_of_wait(set) };
        let site = cx.line.reserved_site(rank(set), end_of_wait)?;
        let may_preempt = !self.is_in_line() && !set.timeline.has_run();
        (!is_exempt(set, index) && !is_urgent(set, index)).then_some(Reservation { site, may_preempt })
    }

    /// Puts the intent into the queue, since a replica has found no place.
    pub(crate) fn enter_line(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, index: usize, refusal: &Refusal) {
        if is_exempt(set, index) || !set.is_live() {
            return;
        }
        if refusal.is_eviction() {
            // The provider would accept the intents behind it.
            return self.forget_need();
        }
        let since = self.in_line.as_ref().and_then(|in_line| in_line.since).or(Some(cx.now));
        let refused = need(set, index);
        // A change of queue starts a search, so replicas with different needs would keep starting each other's.
        let lacks = |known: &Key| {
            (0..set.replicas.len()).any(|it| set[it].needs_place() && !is_exempt(set, it) && need(set, it) == *known)
        };
        let known = self.in_line.as_ref().map(|in_line| in_line.need);
        let need = known.filter(|known| *known != refused && lacks(known)).unwrap_or(refused);
        self.in_line = Some(InLine { need, since });
        cx.line.set(set.id(), Some((rank(set), need)));
        if need == refused {
            // Only this intent is next in line at a lender, and not those behind it.
            let refusal = if set[index].stands_by() { behind_earlier_intent() } else { refusal.clone() };
            cx.line.note_refusal(need, refusal);
        }
    }

    /// Puts an intent that has not run into the queue after a restart, before its search has ended: its equals must not search, too.
    pub(crate) fn rejoin_line(&mut self, set: &ReplicaSet) {
        let seeks = |index: &usize| set[*index].needs_place() && !is_exempt(set, *index);
        let index = (0..set.replicas.len()).find(seeks).filter(|_| self.in_line.is_none() && !set.timeline.has_run());
        if let Some(index) = index {
            self.in_line = Some(InLine { need: need(set, index), since: None });
        }
    }

    pub(crate) fn is_in_line(&self) -> bool {
        self.in_line.is_some()
    }

    /// Returns whether it is a job that waits in the queue without any slot.
    pub(crate) fn is_queued_job(&self, set: &ReplicaSet) -> bool {
        self.is_in_line()
            && set.was_placed()
            && set.replicas.placed_slots() == 0
            && set.replicas.slots().any(|index| set[index].needs_place())
    }

    /// Removes the intent from the queue once no replica needs a place. Room that an owner preempts is kept for it, so the next
    /// intent can preempt other guests meanwhile.
    pub(crate) fn leave_line(&mut self, set: &ReplicaSet) {
        if self.in_line.is_some()
            && (!set.is_live() || !set.replicas.iter().any(|it| it.needs_place() && !it.is_preempting()))
        {
            self.in_line = None;
        }
    }

    /// Brings the entry of the intent up to date.
    pub(crate) fn update_line(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, swaps_contract: bool) {
        self.leave_line(set);
        self.track_queued_job(cx, set);
        // An intent that has failed keeps its explanation.
        self.unsuitable.take_if(|_| set.is_live() && self.in_line.is_none());
        cx.line.shares.set(set.id(), set.intent().user, held(set));
        cx.line.swapping.remove(&set.id());
        cx.line.swapping.extend(swaps_contract.then_some(set.id()));
        cx.line.set(set.id(), self.in_line.as_ref().map(|in_line| (rank(set), in_line.need)));
    }

    /// Returns for how long it has searched in vain.
    pub(crate) fn searched_for(&self, now: Time) -> Span {
        self.in_line.as_ref().and_then(|in_line| in_line.since).map_or(Span::ZERO, |since| now.since(since))
    }

    pub(crate) fn reset_search_time(&mut self) {
        self.in_line.iter_mut().for_each(|in_line| in_line.since = None);
    }

    pub(crate) fn refusals(&self) -> u32 {
        self.refusals
    }

    /// Notes a pause, of which an event may cut off most.
    pub(crate) fn note_pause(&mut self, now: Time, pause: Span) {
        self.soonest = now + pause.divided(SHORTER_PAUSE_DIVISOR);
    }

    /// Starts the pauses from the shortest again: news of freed capacity may still be on its way.
    pub(crate) fn hurry(&mut self) {
        self.refusals = self.refusals.min(1);
    }

    pub(crate) fn wait_limit(&self, set: &ReplicaSet) -> Span {
        set.intent().wait_limit().max(self.extended_wait).max(self.requeued.map_or(Span::ZERO, |_| REQUEUED_WAIT))
    }

    /// Keeps the default wait from ending while a provider makes room.
    pub(crate) fn extend_wait(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        if set.intent().wait.is_none() && !set.timeline.has_run() {
            let longest = self.closed_for.plus(LONGEST_STANDBY);
            self.extended_wait =
                cx.now.since(set.timeline.arrived()).max(self.closed_for).plus(STANDBY_TIMEOUT).min(longest);
            self.set_wait_timer(cx, set);
        }
    }

    /// Keeps the default wait from ending before a lender reopens.
    pub(crate) fn await_lender(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, left: Span) {
        let closed_for = cx.now.since(set.timeline.arrived()).plus(left);
        if closed_for <= LONGEST_CLOSURE && set.intent().wait.is_none() && !set.timeline.has_run() {
            // Each search gives a slightly different time.
            cx.is_dirty |= closed_for > self.closed_for.plus(STANDBY_TIMEOUT.divided(2));
            self.closed_for = closed_for;
            self.extend_wait(cx, set);
        }
    }

    pub(crate) fn stored_closure(&self) -> Option<Span> {
        Some(self.closed_for).filter(|span| *span > Span::ZERO)
    }

    pub(crate) fn restore_closure(&mut self, stored: Option<Span>) {
        self.closed_for = stored.unwrap_or_default();
        self.extended_wait = stored.map_or(Span::ZERO, |span| span.plus(STANDBY_TIMEOUT));
    }

    /// Returns whether it waits for a lender that reopens at a known time, or for a provider that is making room.
    pub(crate) fn expects_capacity(&self, set: &ReplicaSet) -> bool {
        let is_expected =
            |it: &Replica| it.stands_by() || matches!(it.outlook(), Some(Outlook::Closed { left: Some(_) }));
        self.queue_deadline(set).is_some() && (self.closed_for > Span::ZERO || set.replicas.iter().any(is_expected))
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

    /// Returns when the intent gives up waiting for capacity.
    pub(crate) fn queue_deadline(&self, set: &ReplicaSet) -> Option<Time> {
        ((!set.timeline.has_run() || self.requeued.is_some()) && set.lacks_place()).then(|| self.end_of_wait(set))
    }

    /// Returns the time until the intent gives up.
    pub(crate) fn remaining_wait(&self, set: &ReplicaSet, now: Time) -> Option<Span> {
        self.queue_deadline(set).map(|deadline| now.until(deadline))
    }

    /// Starts or ends the wait of a job, after any event. A job that has failed keeps its explanation.
    fn track_queued_job(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        if !set.is_live() || set.intent().job().is_none() {
            return;
        }
        let is_queued = self.is_queued_job(set);
        self.survey.take_if(|_| !is_queued);
        // Giving up must not abandon results at a provider, or stop other workloads.
        let is_idle = |replica: &Replica| replica.is_slot() && !replica.awaits_data() || replica.is_service();
        if is_queued && set.timeline.has_run() && set.old_copies.is_empty() && set.replicas.iter().all(is_idle) {
            if self.requeued.is_none() || !cx.timers.has(&cx.timer(TimerKind::EndOfWait)) {
                self.requeued = Some(cx.now);
                self.set_wait_timer(cx, set);
            }
        } else if self.requeued.take().is_some() {
            cx.cancel_timer(TimerKind::EndOfWait);
        }
    }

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
        cx.changed |= self.unsuitable().unwrap_or_default() != found;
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

pub(crate) fn behind_earlier_intent() -> Refusal {
    Refusal::new(Code::Unavailable, "an earlier workload is ahead of it in the queue")
}

/// Returns the longest pause between two searches before the intent has run.
pub(crate) fn longest_pause(set: &ReplicaSet, config: &Config) -> Span {
    set.intent().wait_limit().divided(MIN_SEARCHES).max(config.first_retry).min(config.longest_retry)
}
