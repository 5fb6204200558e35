//! Waiting for capacity before the first start: how long, with which reason shown, and when to retry.
//!
//! An intent that hasn't run yet retries after growing pauses, and earlier when an event may have brought capacity. It
//! holds nothing during a pause, so that two intents never wait for each other's capacity. When its time is over, it
//! fails permanently. A job that has already started fails after a week without capacity, but keeps its results.

use kernel::{Span, Time};
use rear_proto::{Code, Refusal};

use crate::{
    context::{Context, TimerKind},
    queue::{demand::rank, line::Claim},
    replica::{
        list::Replicas,
        placer::Placer,
        reasons::Why,
        set::ReplicaSet,
        state::{Replica, State, Trouble},
    },
    survey::Diagnosis,
    view::Obstacle,
};

impl Replica {
    /// Returns whether the latest search failed for lack of free capacity, rather than for a price or a permission.
    pub(crate) fn has_found_no_room(&self) -> bool {
        let Some(Trouble::Refused(refusal)) = &self.course.trouble else { return false };
        matches!(refusal.code(), Code::Unavailable | Code::QuotaExceeded | Code::Evicted)
    }
}

impl Replicas {
    /// Returns the indexes of the replicas that need a place, except for slots and used services.
    pub(crate) fn unplaced(&self) -> impl Iterator<Item = usize> {
        (0..self.len()).filter(move |index| {
            let replica = &self[*index];
            replica.needs_place() && !replica.is_slot() && !replica.is_service()
        })
    }
}

impl ReplicaSet {
    /// Returns whether waiting can't help against a refusal, because the user has named a contract, which no other
    /// contract can replace.
    pub(in crate::replica) fn is_final(&self, refusal: &Refusal) -> bool {
        let is_temporary = matches!(refusal.code(), Code::Timeout | Code::Overloaded | Code::Storage);
        !is_temporary && self.contract.is_some()
    }
}

impl Placer {
    /// Searches at once, because it is the intent's turn in the line, or because capacity has become free.
    pub(crate) fn search_now(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        // Before the first placement, a replica can't start without all the others, so don't disturb a search that is
        // under way.
        if !set.was_placed && set.replicas.iter().any(Replica::may_get_capacity) {
            return;
        }

        self.queue.hurry();
        for index in 0..set.replicas.len() {
            let replica = &mut set.replicas[index];
            if replica.is_held() {
                self.request_capacity(cx, set, index);
            } else if matches!(replica.state, State::Waiting { .. }) && replica.needs_place() && !replica.is_trial {
                if replica.is_slot() {
                    replica.losses = replica.losses.min(1);
                }
                set.wait(cx, index, Span::ZERO);
                self.retry(cx, set, index);
            }
        }
    }

    /// Records the result of a survey of the providers. If it has found no reason for the wait, the intent
    /// retries early.
    pub(crate) fn note_survey(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, diagnosis: Option<Diagnosis>) {
        if diagnosis.is_none() {
            self.retry_sooner(cx, set);
        }
        self.queue.record_survey(diagnosis);
        cx.changed = true;
    }

    /// Handles a refusal for an intent that has never run: waits for capacity, or fails if waiting can't help.
    pub(super) fn refused_before_first_run(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        refusal: &Refusal,
        why: Why,
    ) {
        if set.is_final(refusal) {
            return self.fail(cx, set, why);
        }
        set.reasons.explain(why);
        if self.queue.is_out_of_time(set, cx.now) {
            return self.fail_wait(cx, set);
        }

        self.queue.count_refusal(cx, set);
        cx.changed = true;
        self.make_room(cx, set, index);
        let pause = self.queue.pause(cx, set, refusal);
        if set.was_placed {
            return set.wait(cx, index, pause);
        }

        // If the provider asks for a retry, the other replicas keep what they have. Either the provider limits the
        // concurrent orders of one borrower, and accepts this order after the others. Or it is making room, and its guests
        // must not get back the capacity that the other replicas hold.
        if refusal.retry_after.is_some() && set.replicas.iter().any(Replica::may_get_capacity) {
            set[index].is_queued = true;
            set.wait(cx, index, pause);
            return self.advance(cx, set);
        }

        // The first placement is all or nothing, so release everything for the length of the pause.
        self.note_tried_home(set);
        // The row must not name released places.
        cx.is_dirty |= set.replicas.iter().any(|replica| replica.on().is_some());
        for index in 0..set.replicas.len() {
            set.stop_and_release(cx, index);
        }
        for index in 0..set.replicas.len() {
            if !set[index].is_slot() {
                set.wait(cx, index, pause);
            }
        }
    }

    /// Retries earlier than planned, because an event may have brought capacity.
    pub(crate) fn retry_sooner(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let awaits_first_run = !set.timeline.has_run() && self.queue.refusals() > 0;
        if set.intent.job().is_none() && !awaits_first_run {
            return;
        }

        let soonest = self.queue.soonest_retry().max(cx.now);
        for index in 0..set.replicas.len() {
            // A replica that waits until `Time::MAX` has no search planned: it waits for its turn, or for its owner.
            if let State::Waiting { until } = set[index].state
                && until > soonest
                && until != Time::MAX
            {
                set.wait(cx, index, cx.now.until(soonest));
            }
        }
    }

    /// Retries now, unless the latest search has only just ended.
    pub(crate) fn retry_if_rested(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        self.retry_sooner(cx, set);
        for index in 0..set.replicas.len() {
            self.retry(cx, set, index);
        }
    }

    /// Handles the end of the time to wait for capacity.
    pub(crate) fn wait_expired(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let is_held =
            !set.timeline.has_run() && self.queue.is_in_line() && !set.replicas.iter().any(Replica::may_get_capacity);
        if !set.was_placed || is_held || self.queue.is_requeued() {
            self.fail_wait(cx, set);
        }
    }

    /// Fails the intent, with the latest reason for the lack of capacity and the time that the intent has waited.
    pub(in crate::replica) fn fail_wait(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let mut why = set.reasons.clear().unwrap_or_else(|| {
            "this node was stopped while the workload was still waiting for capacity".to_owned().into()
        });

        // Prefer the findings of a survey to the text of the latest refusal.
        let surveyed =
            set.replicas.shown().find(|(_, replica)| replica.is_slot() || self.unsuitable(set, replica).is_some());
        if let Some((_, replica)) = surveyed
            && let Some(trouble @ Trouble::Refused(_)) = &replica.course.trouble
        {
            why.text = self.sentence(set, replica, trouble);
        }

        // Quote the intent's own limit exactly, and round a limit that the queue has computed.
        let limit = self.queue.wait_limit(set);
        let limit = if limit == set.intent.wait_limit() { limit } else { limit.rounded() };
        if limit > Span::ZERO {
            why.text = format!("{}; gave up after {limit}", why.text);
        }
        self.fail(cx, set, why);
    }

    /// Lets a replica wait instead of searching, if an intent ahead of it in the line has the same need. Returns
    /// whether the replica waits.
    pub(super) fn wait_in_line(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) -> bool {
        let is_further_slot = !cx.line.is_empty() && rank(set).claim == Claim::MoreSlots;
        let Some(refusal) = self.queue.join_behind(cx, set, index) else { return false };

        cx.cancel_timer(TimerKind::Replica(index));
        set[index].state = State::Waiting { until: Time::MAX };
        set[index].course.outlook = None;

        // A job that only waits for further slots has no problem to report.
        if !is_further_slot {
            let obstacle = Some(Obstacle::Refused(refusal.code()));
            set.reasons.explain(Why { text: set.about(index, &refusal), obstacle });
            self.note_trouble(set, cx.now, index, Trouble::Refused(refusal));
            cx.changed = true;
        }
        true
    }

    /// Gives an intent that has never run as much time to find capacity as if it had just been submitted.
    pub(crate) fn wait_anew(&mut self, set: &mut ReplicaSet, now: Time) {
        if !set.timeline.has_run() {
            set.timeline.arrive_at(now);
            self.queue.reset_search();
        }
    }
}
