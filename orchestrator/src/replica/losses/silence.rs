//! Providers that are *silent*, which means that they have stopped responding: which replicas wait for theirs, and
//! which move.
//!
//! Nobody can know whether a silent provider still runs a workload, so a replica that must not run twice stays where it
//! is. Any other replica leaves an old copy there, which goes on until the new copy runs. If the silent provider
//! responds before that, the replica returns to the old copy.
//!
//! The [policy](crate::intent::Policy) says how long each replica waits. Only the time in which this node was awake
//! counts.

use kernel::{RequestId, Span, Time, planted::Bug};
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
        if let Some(away) = intent.away {
            return away;
        }

        // The workloads need a used service for as long as any of them keeps running.
        if replica.is_service()
            && let Some(longest) = self.iter().map(|other| other.policy.away()).max()
        {
            return longest;
        }
        replica.policy.away()
    }
}

impl ReplicaSet {
    /// Returns how long a replica waits for a provider that fell silent at `since`; `None` if the replica stays until
    /// its contract ends.
    fn patience(&self, lease: Span, index: usize, since: Time) -> Option<Span> {
        let replica = &self.replicas[index];
        let has_data = replica.is_tied();

        // No other contract can replace a contract that the user named, a contract with which the data ends, or one
        // whose work can't be done again.
        let is_named_contract = self.contract.is_some() && !self.buys_capacity();
        let would_lose_data = has_data && replica.data.is_some_and(|data| data.kept_for == Span::ZERO);
        if is_named_contract || would_lose_data || self.has_unique_work(index) {
            return None;
        }

        // The policy weighs the work that a move would lose. `None` means that no work is under way.
        let work_began = match (&replica.slot, &replica.state) {
            (Some(slot), _) => slot.working_since(since),
            _ if replica.policy.runs_once() && Bug::RunAgain.is_active() => None,
            (None, State::Deployed { run, .. }) => Some(run.since.unwrap_or(since)),
            (None, _) => Some(since),
        };
        let worked = work_began.map(|began| since.since(began));
        replica.policy.failover(lease, worked, has_data)
    }

    /// Handles a response from a provider that was silent. If the replica doesn't run elsewhere yet, it stays with that
    /// provider.
    pub(crate) fn heard(&mut self, cx: &mut Context<'_>, index: usize, request: RequestId) {
        // The replica had not given up on the provider yet.
        if self.replicas.is_current(index, request) {
            self.replicas[index].silence = None;
            return self.events.note_reachable(cx, &mut self.replicas[index], true);
        }
        if !self.is_live() {
            return;
        }

        let old_copy = self.old_copies.take(|copy| copy.request == request && copy.left.is_some());
        let Some(OldCopy { by, workload, left, .. }) = old_copy else { return };
        let Some(SilentPlace { place, run, data }) = left else { return };

        // Don't return to a slot without a worker. Its task has gone to another slot, and a plain pod can't report
        // whether that is still needed.
        if self.replicas[by].is_slot() && !self.replicas[by].workload.has_worker() {
            cx.emit(Effect::Rear(ToRear::Release { request }));
            self.releases.add(request, by, self.replicas[by].origin, Some(place.on), false);
            cx.is_dirty = true;
            return;
        }

        // Give up whatever the replica has found in the meantime, including any data in another place.
        let has_other_data =
            self.replicas[by].data_to_leave().is_some_and(|new| data.is_none_or(|old| old.place != new.place));
        if has_other_data {
            self.stop_for_good(cx, by, Stop::Removal);
        } else {
            self.stop_and_release(cx, by);
        }
        self.stop_old_copies(cx, |copy| copy.by == by);

        let replica = &mut self.replicas[by];
        debug_assert_eq!(replica.workload.name, workload);
        replica.data = data;
        // The workload may have ended during the silence. Deploying it again makes the Virtual Fabric report
        // its status.
        let deploy = ToVfabric::Deploy {
            request,
            on: place.on,
            options: replica.options(&self.intent, &self.log_histories),
            workload: Box::new(replica.workload.clone()),
        };
        replica.state = State::Deployed { request, place, run };
        replica.silence = None;
        replica.losses = 0;
        replica.course.end_search();
        replica.course.unreachable = None;

        self.custody.note_returns(&self.replicas);
        self.events.note(cx.now, &self.replicas[by], Change::Heard);
        cx.emit(Effect::Vfabric(deploy));
        self.reasons.clear();
        cx.mark_changed();
        self.note_running(cx);
    }
}

impl Placer {
    /// Handles the news that a replica's provider has been silent for `lasts`, excluding the time that this node slept.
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

        // A contract that allows no time without contact ends by itself, so there is nothing to decide.
        let ends_by_itself = set.replicas.away(&set.intent, index) == Span::ZERO;
        if ends_by_itself || lasts < cx.config.lease {
            return;
        }

        // Keep the start from the first report. `lasts` leaves out the time that this node has slept, so computing the
        // start again would count that time as work at the provider.
        let since = set[index].silence.map_or(cx.now - lasts, |silence| silence.since);
        let patience = set.patience(cx.config.lease, index, since);

        let replica = &mut set.replicas[index];
        // A replica with data only looks for another path to its provider, so there is no time at which it will move.
        let until = if replica.is_tied() { None } else { patience.map(|after| cx.now - lasts + after) };
        if let Some(place) = replica.place() {
            let silence = Some(Silence { node: place.node, since, until });
            cx.changed |= replica.silence != silence;
            replica.silence = silence;
        }

        if patience.is_some_and(|after| after <= lasts) {
            self.leave_silent(cx, set, index, lasts);
        }
    }

    /// Looks for another place for a replica. Its old copy may still be running, and goes on until the new copy runs.
    fn leave_silent(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, lasts: Span) {
        let why = format!("its provider has not responded for {lasts}");
        if set.buys_capacity() {
            return set.lose_capacity(cx, index, why);
        }
        let replica = &mut set.replicas[index];
        if replica.is_slot() && matches!(replica.state, State::Restarting { .. }) {
            return self.replace(cx, set, index, why);
        }

        // Look at the container's files first: `container_files` depends on the state that is replaced below.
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

        // A replica that isn't tied starts from scratch, so the result of the interrupted run no longer matters.
        if !replica.is_tied() {
            set.leave_data(cx, index);
        }
        self.lost_replicas += 1;
        set.timeline.note_interruption(cx.now);
        set.reasons.explain(set.about(index, &why));
        self.start_attempt(cx, set, index);
        cx.mark_changed();
    }
}
