//! Silent providers: which replicas wait for theirs, and which move.
//!
//! Nobody can know whether a silent provider still runs a workload, so a replica that must not run twice stays where it is. The
//! old copy of any other one goes on until the new copy runs, and wins if its provider responds before that.
//!
//! The [policy](crate::intent::Policy) says how long each replica waits. Only the time in which this node was awake counts.

use kernel::{
    RequestId, Span, Time,
    planted::{self, Bug},
};
use manager_messages::{ToRear, ToVfabric};

use crate::{
    context::Context,
    intent::Intent,
    messages::Effect,
    replica::{
        data::keep::Stop,
        list::Replicas,
        old_copies::{OldCopy, SilentPlace},
        placer::Placer,
        set::ReplicaSet,
        state::{ReplicaData, State},
    },
    view::{Change, Silence},
};

kernel::rebase!(Silence: since, until);

impl Silence {
    /// Returns for how long the provider has not responded.
    pub fn lasts(&self, now: Time) -> Span {
        now.since(self.since)
    }
}

impl Replicas {
    /// Returns how long the contract of a replica should last without contact.
    pub(crate) fn away(&self, intent: &Intent, index: usize) -> Span {
        let replica = &self[index];
        // The workloads need a service for as long as they keep running.
        let longest = replica.is_service().then(|| self.iter().map(|it| it.policy.away()).max());
        intent.away.or(longest.flatten()).unwrap_or(replica.policy.away())
    }
}

impl ReplicaSet {
    /// Returns how long a replica waits for a provider that has been silent `since`; `None` if it stays until its contract ends.
    fn patience(&self, lease: Span, index: usize, since: Time) -> Option<Span> {
        let replica = &self.replicas[index];
        let has_data = replica.is_tied();
        // No other contract can replace one that the user named, or one whose data ends with it.
        if self.contract.is_some() && !self.buys_capacity()
            || has_data && replica.data.is_some_and(|data| data.kept_for == Span::ZERO)
        {
            return None;
        }
        let began = match (&replica.slot, &replica.state) {
            (Some(slot), _) => slot.working_since(since),
            _ if replica.policy.runs_once() && planted::is(Bug::RunAgain) => None,
            (None, State::Deployed { run, .. }) => run.since.or(Some(since)),
            (None, _) => Some(since),
        };
        replica.policy.failover(lease, began.map(|began| since.since(began)), has_data)
    }

    /// Handles a response of a provider that was silent. If another place was not found yet, the replica stays there.
    pub(crate) fn heard(&mut self, cx: &mut Context<'_>, index: usize, request: RequestId) {
        if self.replicas.is_current(index, request) {
            self.replicas[index].silence = None;
            return self.events.note_reachable(cx, &mut self.replicas[index], true);
        }
        if !self.is_live() {
            return;
        }
        let silent = self.old_copies.take(|copy| copy.request == request && copy.left.is_some());
        let Some(OldCopy { by, workload, left, .. }) = silent else { return };
        let Some(SilentPlace { place, run, data }) = left else { return };
        // Its task has gone to another slot, and a pod can't report whether that is still needed.
        if self.replicas[by].is_slot() && !self.replicas[by].workload.has_worker() {
            cx.emit(Effect::Rear(ToRear::Release { request }));
            self.releases.add(request, by, self.replicas[by].origin, Some(place.on), false);
            cx.is_dirty = true;
            return;
        }
        if self.replicas[by].data_to_leave().is_some_and(|new| data.is_none_or(|old| old.place != new.place)) {
            self.stop_for_good(cx, by, Stop::Removal);
        } else {
            self.stop_and_release(cx, by);
        }
        self.stop_old_copies(cx, |copy| copy.by == by);
        let replica = &mut self.replicas[by];
        debug_assert_eq!(replica.workload.name, workload);
        replica.data = data;
        // It may have ended meanwhile, so the Virtual Fabric reports its status again.
        let again = ToVfabric::Deploy {
            request,
            on: place.on,
            options: replica.options(&self.intent),
            workload: Box::new(replica.workload.clone()),
        };
        replica.state = State::Deployed { request, place, run };
        replica.silence = None;
        replica.losses = 0;
        replica.course.end_search();
        replica.course.unreachable = None;
        self.custody.note_returns(&self.replicas);
        self.events.note(cx.now, &self.replicas[by], Change::Heard);
        cx.emit(Effect::Vfabric(again));
        self.reasons.clear();
        cx.mark_changed();
        self.note_running(cx);
    }
}

impl Placer {
    /// Handles the silence of a provider, which has lasted for this time.
    pub(crate) fn silent(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        request: RequestId,
        lasts: Span,
    ) {
        if !set.replicas.is_current(index, request) || !set.is_live() {
            return;
        }
        set.events.note_reachable(cx, &mut set.replicas[index], false);
        // With no time away, the contract ends by itself.
        if set.replicas.away(&set.intent, index) == Span::ZERO || lasts < cx.config.lease {
            return;
        }
        // `lasts` leaves out the time that this node has slept, which must not count as work at the provider.
        let since = set[index].silence.map_or(cx.now - lasts, |silence| silence.since);
        let patience = set.patience(cx.config.lease, index, since);
        let replica = &mut set.replicas[index];
        // A replica with data only looks for another path to it.
        let until = patience.filter(|_| !replica.is_tied()).map(|after| cx.now - lasts + after);
        if let Some(silence) = replica.place().map(|place| Silence { node: place.node, since, until }) {
            cx.changed |= replica.silence.replace(silence) != Some(silence);
        }
        if patience.is_some_and(|after| after <= lasts) {
            self.leave_silent(cx, set, index, lasts);
        }
    }

    /// Looks for another place for a replica. Its old copy may still run, and goes on until the new one does.
    fn leave_silent(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, lasts: Span) {
        let why = format!("its provider has not responded for {lasts}");
        if set.buys_capacity() {
            return set.lose_capacity(cx, index, why);
        }
        let replica = &mut set.replicas[index];
        if replica.is_slot() && matches!(replica.state, State::Restarting { .. }) {
            return self.replace(cx, set, index, why);
        }
        let files = replica.container_files().map(|data| ReplicaData { is_written: true, ..*data });
        match std::mem::replace(&mut replica.state, State::Empty) {
            State::Deployed { request, place, run } if !run.status.is_final() => {
                set.old_copies.add(OldCopy::silent(request, place, run, replica, index));
                replica.data = files.or(replica.data);
            }
            other => {
                replica.state = other;
                return;
            }
        }
        if !replica.is_tied() {
            // It begins again, so the result of this run no longer matters.
            set.leave_data(cx, index);
        }
        self.lost_replicas += 1;
        set.timeline.note_interruption(cx.now);
        set.reasons.explain(set.about(index, &why));
        self.start_attempt(cx, set, index);
        cx.mark_changed();
    }
}
