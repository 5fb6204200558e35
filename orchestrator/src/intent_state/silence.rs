//! Silent providers: which replicas wait for theirs, and which move.
//!
//! Nobody can know whether a silent provider still runs a workload, so a replica that must not run twice stays where it is. The
//! old copy of any other one goes on until the new copy runs, and wins if its provider responds before that.
//!
//! | replica | waits for its provider | then runs again |
//! |---|---|---|
//! | server | one lease | anywhere |
//! | job | as long as it has run, and at least one lease | anywhere, from the beginning |
//! | slot | as long as its task has run since its start or checkpoint, and at least one lease | anywhere, as do its tasks |
//! | with data | five leases | where its data is, by another path |
//! | `restart: never`, or on a contract made by hand | until its contract ends | |
//! | capacity for other intents | five leases | the intents that use it fail |
//!
//! Only the time in which this node was awake counts.

use kernel::{
    RequestId, Span, Time,
    planted::{self, Bug},
};
use manager_messages::{ToRear, ToVfabric};
use rear_proto::{
    local::Placement,
    workload::{Restart, Workload},
};

use super::{
    IntentState, PendingRelease, TargetState,
    keep::Stop,
    replica::{Replica, ReplicaData, State},
    update::{Replaced, SilentPlace},
};
use crate::{
    context::Context,
    messages::Effect,
    view::{Change, Silence},
};

/// How long a server goes on without contact to this node, unless its intent says otherwise: for a night.
const SERVER_AWAY: Span = Span::secs(12 * 3600);
/// The same for a job, which then has its result for its owner: for a long weekend.
const JOB_AWAY: Span = Span::secs(3 * 86_400);
/// The same for bought capacity: by then, a cluster has replaced its pods.
const CAPACITY_AWAY: Span = Span::secs(600);
/// How many leases a replica with data waits before it tries another path to its provider, since that restarts it.
const DATA_LEASES: u64 = 5;
/// How many leases the users of bought capacity wait for its provider, as a cluster waits for a machine.
const CAPACITY_LEASES: u64 = 5;

/// The decision of a replica whose provider is silent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Patience {
    /// Moves after this time.
    Moves(Span),
    /// Waits until its contract ends.
    Stays,
}

impl IntentState {
    /// Returns how long the contract of a replica should last without contact.
    pub(super) fn away(&self, index: usize) -> Span {
        if let Some(away) = self.intent.away {
            return away;
        }
        if self.buys_capacity() {
            return CAPACITY_AWAY;
        }
        let usual = |replica: &Replica| {
            if replica.slot.is_some() || is_job(&replica.workload) { JOB_AWAY } else { SERVER_AWAY }
        };
        if !self.replicas[index].is_service() {
            return usual(&self.replicas[index]);
        }
        // The workloads need a service for as long as they go on.
        self.replicas.iter().filter(|replica| !replica.is_service()).map(usual).max().unwrap_or(SERVER_AWAY)
    }

    fn patience(&self, context: &Context<'_>, index: usize, lasts: Span) -> Patience {
        let (replica, lease) = (&self.replicas[index], context.config.lease);
        let workload = &replica.workload;
        // No other contract can replace one that the user named, or one whose data ends with it.
        let needs_contract = self.contract.is_some()
            || replica.has_data_to_find() && replica.data.is_some_and(|data| data.kept_for == Span::ZERO);
        if self.buys_capacity() {
            Patience::Moves(lease.times(CAPACITY_LEASES))
        } else if replica.slot.is_some() {
            self.work_at_risk(context, index)
                .map_or(Patience::Stays, |ran| Patience::Moves(ran.minus(lasts).max(lease)))
        } else if replica.runs_once() && !planted::is(Bug::RunAgain) || needs_contract {
            Patience::Stays
        } else {
            let has_data = replica.has_data_to_find();
            let least = if has_data { lease.times(DATA_LEASES) } else { lease };
            let since = if let State::Deployed { run, .. } = &replica.state { run.since } else { None };
            let ran = since.filter(|_| is_job(workload)).map(|since| context.now.since(since).minus(lasts));
            Patience::Moves(ran.unwrap_or_default().max(least))
        }
    }

    /// Handles the silence of a provider, which has lasted for this time.
    pub(crate) fn silent(&mut self, context: &mut Context<'_>, index: usize, request: RequestId, lasts: Span) {
        // With no time away, the contract ends by itself.
        let is_meant =
            self.is_current(index, request) && self.target == TargetState::Live && self.away(index) > Span::ZERO;
        if !is_meant || lasts < context.config.lease {
            return;
        }
        let patience = self.patience(context, index, lasts);
        let replica = &mut self.replicas[index];
        if let (None, Some(place)) = (&replica.silence, replica.place()) {
            let since = context.now - lasts;
            // A replica with data only looks for another path to it.
            let until = match patience {
                Patience::Moves(after) if !replica.has_data_to_find() => Some(since + after),
                Patience::Moves(_) | Patience::Stays => None,
            };
            let node = place.node;
            replica.silence = Some(Silence { node, since, until });
            self.note_event(context.now, index, Change::Silent(node));
            self.changed = true;
        }
        match patience {
            Patience::Moves(after) if after <= lasts => self.leave_silent(context, index, lasts),
            Patience::Moves(_) | Patience::Stays => {}
        }
    }

    /// Looks for another place for a replica. Its old copy may still run, and goes on until the new one does.
    fn leave_silent(&mut self, context: &mut Context<'_>, index: usize, lasts: Span) {
        let why = format!("its provider has not responded for {lasts}");
        if self.buys_capacity() {
            return self.lose_capacity(index, why);
        }
        let replica = &mut self.replicas[index];
        if replica.slot.is_some() && matches!(replica.state, State::Restarting { .. }) {
            return self.replace(context, index, why);
        }
        let files = replica.container_files().map(|data| ReplicaData { is_written: true, ..*data });
        match std::mem::replace(&mut replica.state, State::Empty) {
            State::Deployed { request, place, run } if !run.status.is_final() => {
                self.replaced.push(Replaced::silent(request, place, run, replica, index));
                replica.data = files.or(replica.data);
            }
            other => {
                replica.state = other;
                return;
            }
        }
        if !replica.has_data_to_find() {
            // It begins again, so the result of this run no longer matters.
            self.leave_data(context.now, index);
        }
        self.lost_replicas += 1;
        self.note_interruption(context.now);
        self.reason = Some(self.about(index, &why).into());
        self.start_attempt(context, index);
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Handles a response of a provider that was silent. If another place was not found yet, the replica stays there.
    pub(crate) fn heard(&mut self, context: &mut Context<'_>, index: usize, request: RequestId) {
        if self.is_current(index, request) {
            if self.replicas[index].silence.take().is_some() {
                self.note_event(context.now, index, Change::Heard);
                self.changed = true;
            }
            return;
        }
        let is_meant = |replaced: &Replaced| replaced.request == request && replaced.left.is_some();
        let Some(at) = self.replaced.iter().position(is_meant).filter(|_| self.target == TargetState::Live) else {
            return;
        };
        let Replaced { by, workload, left, .. } = self.replaced.remove(at);
        let Some(SilentPlace { place, run, data }) = left else { return };
        // Its task has gone to another slot, and a pod can't report whether that is still needed.
        if self.replicas[by].slot.is_some() && !self.replicas[by].workload.image.has_worker() {
            return self.drop_silent_place(context, request, by, place.on);
        }
        if self.replicas[by].data_to_leave().is_some_and(|new| data.is_none_or(|old| old.place != new.place)) {
            self.stop_for_good(context, by, Stop::Removal);
        } else {
            self.stop_and_release(context, by);
        }
        self.stop_replaced(context, |replaced| replaced.by == by);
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
        (replica.silence, replica.losses) = (None, 0);
        replica.course.end_search();
        self.note_returns();
        self.note_event(context.now, by, Change::Heard);
        context.emit(Effect::Vfabric(again));
        self.reason = None;
        (self.is_dirty, self.changed) = (true, true);
        self.note_running(context);
    }

    /// Releases a place that a replica has left while its provider was silent.
    fn drop_silent_place(&mut self, context: &mut Context<'_>, request: RequestId, replica: usize, on: Placement) {
        context.emit(Effect::Rear(ToRear::Release { request }));
        let origin = self.replicas[replica].origin;
        self.releases.push(PendingRelease {
            request,
            replica,
            origin,
            on: Some(on),
            stopping: false,
            is_confirmed: false,
        });
        self.is_dirty = true;
    }
}

/// Returns whether a workload ends by itself, and nobody connects to it.
pub(super) fn is_job(workload: &Workload) -> bool {
    workload.ports.is_empty() && workload.restart != Restart::Always
}

kernel::rebase!(Silence: since, until);

impl Silence {
    /// Returns for how long the provider has not responded.
    pub fn lasts(&self, now: Time) -> Span {
        now.since(self.since)
    }
}
