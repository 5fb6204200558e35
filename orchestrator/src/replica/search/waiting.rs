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

impl Replicas {
    /// Returns the replicas that need a place and aren't slots or accounts.
    pub(crate) fn unplaced(&self) -> impl Iterator<Item = usize> {
        let is_unplaced = |it: &Replica| it.needs_place() && !it.is_slot() && !it.is_service();
        (0..self.len()).filter(move |index| is_unplaced(&self[*index]))
    }
}

impl ReplicaSet {
    /// Returns whether waiting can't help against a refusal: no other contract can replace the one that the user named.
    pub(in crate::replica) fn is_final(&self, refusal: &Refusal) -> bool {
        let passes = matches!(refusal.code(), Code::Timeout | Code::Overloaded | Code::Storage);
        !passes && self.contract.is_some()
    }
}

impl Placer {
    /// Searches now, since it is the intent's turn, or capacity has become free.
    pub(crate) fn search_now(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        // Without all others, one replica can't start.
        if !set.was_placed && set.replicas.iter().any(Replica::may_get_capacity) {
            return;
        }
        self.queue.hurry();
        for index in 0..set.replicas.len() {
            let replica = &mut set.replicas[index];
            if replica.is_held() {
                self.request_capacity(cx, set, index);
            } else if matches!(replica.state, State::Waiting { .. }) && replica.needs_place() && !replica.is_trial {
                replica.losses = if replica.is_slot() { replica.losses.min(1) } else { replica.losses };
                set.wait(cx, index, Span::ZERO);
                self.retry(cx, set, index);
            }
        }
    }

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
        if refusal.retry_after.is_some() && set.replicas.iter().any(Replica::may_get_capacity) {
            // The provider limits concurrent orders of one buyer; it accepts the others afterwards. Or it is making
            // room, and guests must not get back what the other replicas have.
            set[index].is_queued = true;
            set.wait(cx, index, pause);
            return self.advance(cx, set);
        }
        self.note_tried_home(set);
        // The row must not name released places.
        cx.is_dirty |= set.replicas.iter().any(|replica| replica.on().is_some());
        (0..set.replicas.len()).for_each(|index| set.stop_and_release(cx, index));
        for index in 0..set.replicas.len() {
            if !set[index].is_slot() {
                set.wait(cx, index, pause);
            }
        }
    }

    /// Retries earlier than planned, because an event may have brought capacity.
    pub(crate) fn retry_sooner(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        if set.intent.job().is_none() && (set.timeline.has_run() || self.queue.refusals() == 0) {
            return;
        }
        let soonest = self.queue.soonest_retry().max(cx.now);
        for index in 0..set.replicas.len() {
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
        (0..set.replicas.len()).for_each(|index| self.retry(cx, set, index));
    }

    /// Handles the end of the time to wait for capacity.
    pub(crate) fn wait_expired(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let is_held =
            !set.timeline.has_run() && self.queue.is_in_line() && !set.replicas.iter().any(Replica::may_get_capacity);
        if !set.was_placed || is_held || self.queue.is_requeued() {
            self.fail_wait(cx, set);
        }
    }

    /// Fails the intent with the last reason for missing capacity and the time it waited.
    pub(in crate::replica) fn fail_wait(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let mut why = set.reasons.clear().unwrap_or_else(|| {
            "this node was stopped while the workload was still waiting for capacity".to_owned().into()
        });
        let is_surveyed = |it: &Replica| it.is_slot() || self.unsuitable(set, it).is_some();
        if let Some((_, replica)) = set.replicas.shown().find(|(_, replica)| is_surveyed(replica))
            && let Some(trouble @ Trouble::Refused(_)) = &replica.course.trouble
        {
            why.text = self.sentence(set, replica, trouble);
        }
        let limit = self.queue.wait_limit(set);
        let limit = if limit == set.intent.wait_limit() { limit } else { limit.rounded() };
        if limit > Span::ZERO {
            why.text = format!("{}; gave up after {limit}", why.text);
        }
        self.fail(cx, set, why);
    }

    /// Lets a replica wait instead of searching, if an intent ahead of it needs the same; returns whether it waits.
    pub(super) fn wait_in_line(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) -> bool {
        let is_extra = !cx.line.is_empty() && rank(set).claim == Claim::MoreSlots;
        let Some(refusal) = self.queue.join_behind(cx, set, index) else { return false };
        cx.cancel_timer(TimerKind::Replica(index));
        set[index].state = State::Waiting { until: Time::MAX };
        set[index].course.outlook = None;
        if !is_extra {
            let obstacle = Some(Obstacle::Refused(refusal.code()));
            set.reasons.explain(Why { text: set.about(index, &refusal), obstacle });
            self.note_trouble(set, cx.now, index, Trouble::Refused(refusal));
            cx.changed = true;
        }
        true
    }

    /// Gives an intent that has never run as much time to find capacity as a new one.
    pub(in crate::replica) fn wait_anew(&mut self, set: &mut ReplicaSet, now: Time) {
        if !set.timeline.has_run() {
            set.timeline.arrive_at(now);
            self.queue.reset_search();
        }
    }
}
