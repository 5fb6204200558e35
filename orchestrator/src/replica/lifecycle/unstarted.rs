//! Replicas that their provider has accepted but doesn't start. They move after `start-within`.
//!
//! Nobody can tell such a provider from a slow one, so each further provider gets twice the time. A replica with
//! `restart: never` may have begun, so it fails instead of moving. A replica with data, or on a contract that its user
//! has named, can't move, so its owner is told.
//!
//! The time is counted in checks, so that a night in which this node sleeps only counts as one check.

use kernel::{RequestId, Span};
use manager_messages::{Program, ToRear, ToVfabric};
use rear_proto::{
    local::Placement,
    workload::{Cause, Reason},
};

use crate::{
    context::{Context, TimerKind},
    messages::Effect,
    replica::{
        placer::Placer,
        set::ReplicaSet,
        state::{Replica, Run, State, Trouble},
    },
};

/// Number of checks within `start-within`.
const CHECKS: u64 = 60;

/// Number of checks for a WebAssembly component, which starts sooner because it has no image to pull.
const COMPONENT_CHECKS: u64 = CHECKS / 10;

/// How often the time to start doubles at most. By then, it is several days.
const MAX_DOUBLINGS: u32 = 6;

impl ReplicaSet {
    /// Plans the next check while a replica waits for its start.
    pub(crate) fn watch_starts(&self, cx: &mut Context<'_>) {
        let timer = cx.timer(TimerKind::Starts);
        let interval = cx.config.start_within.divided(CHECKS);
        if interval.0 > 0 && self.replicas.iter().any(|replica| self.awaits_start(replica)) {
            cx.timers.set_earlier(timer, cx.now + interval);
        } else {
            cx.timers.cancel(&timer);
        }
    }

    /// Counts a check of a replica that has yet to start. If the replica's time to start is over, returns how long that
    /// time was.
    pub(crate) fn count_start_check(&mut self, cx: &Context<'_>, index: usize) -> Option<Span> {
        if !self.awaits_start(&self.replicas[index]) {
            return None;
        }

        let replica = &mut self.replicas[index];
        let is_component = matches!(replica.workload.program, Program::Component { .. });
        let usual_checks = if is_component { COMPONENT_CHECKS } else { CHECKS };
        let allowed_checks = usual_checks << replica.unprepared.min(MAX_DOUBLINGS);

        let State::Deployed { run, .. } = &mut replica.state else { return None };
        let checks = run.start_checks.as_mut()?;
        *checks += 1;
        // Allow one more check, because the replicas share the timer, so the first check may have come at once.
        if *checks <= allowed_checks {
            return None;
        }

        run.start_checks = None;
        // `start_overdue` counts the provider for any other kind of replica.
        if replica.is_slot() {
            replica.unprepared += 1;
        }
        Some(cx.config.start_within.divided(CHECKS).times(allowed_checks))
    }

    /// Gives a replica its whole time to start again. Sending its files can take any time, and isn't the provider's
    /// fault.
    pub(crate) fn restart_start_checks(&mut self, of: RequestId) {
        for index in 0..self.replicas.len() {
            if let State::Deployed { request, run, .. } = &mut self.replicas[index].state
                && *request == of
                && let Some(checks) = &mut run.start_checks
            {
                *checks = 0;
            }
        }
    }

    /// Returns whether a replica has yet to start, and its time to do so is running.
    fn awaits_start(&self, replica: &Replica) -> bool {
        let State::Deployed { place, run: Run { start_checks: Some(_), .. }, .. } = &replica.state else {
            return false;
        };
        // A cluster watches the pods of its virtual node itself.
        let is_of_cluster = self.intent.within.is_some() || self.buys_capacity();
        self.is_live()
            && (matches!(place.on, Placement::Remote(_)) || replica.is_slot())
            && !is_of_cluster
            && replica.silence.is_none()
            && !replica.lacks_data()
    }
}

impl Placer {
    /// Handles a replica, other than a slot, that its provider hasn't started in time.
    pub(crate) fn start_overdue(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, why: String) {
        let replica = &mut set.replicas[index];
        let Some(request) = replica.request() else { return };
        if set.contract.is_some() || replica.has_volumes() || replica.needed_data().is_some() {
            let tie = if set.contract.is_some() { "contract" } else { "data" };
            let text = format!(
                "is taking too long to start: {why}. The workload can't move, because its {tie} is at this provider: \
                 check 'tombolo logs', or ask the provider"
            );
            set.reasons.explain(format!("workload '{}' {text}", replica.workload.name));
            self.note_trouble(set, cx.now, index, Trouble::Data(text));
            cx.changed = true;
        } else if replica.policy.runs_once() {
            let reason = Reason::new(Cause::Lost, format!("{why}, and 'restart: never' prevents another attempt"));
            cx.emit(Effect::Vfabric(ToVfabric::GiveUp { request, reason }));
        } else {
            replica.unprepared += 1;
            // Don't count this as a loss, because too many losses would fail the intent.
            replica.losses = 0;
            set.avoid_offer(cx, index, request);
            cx.emit(Effect::Rear(ToRear::GiveUp { request }));
            self.replace(cx, set, index, why);
        }
    }
}
