//! Changes a replica that has volumes or other files. The replica keeps its contract if it can, because its provider
//! could otherwise sell the capacity to somebody else.
//!
//! ```text
//!  old version ── Undeploy, with its data ──► the provider confirms the stop ── Deploy ──► on trial ── steady ──► as any other
//!                    ▲                                                                        │
//!                    └──────── it has ended, this node has restarted, or another change ◄─────┘
//! ```
//!
//! The new version is *on trial* until it has run steadily. The row lists a replica on trial among the unstarted
//! replicas. After a restart of this node, either version may be running, so the replica is stopped again.

use kernel::Span;
use manager_messages::Deployment;
use rear_proto::workload::{Reason, Status};

use crate::{
    context::{Context, TimerKind},
    replica::{
        list::Replicas,
        set::ReplicaSet,
        state::{Run, State, Volumes},
    },
};

/// Pause before a stop that the provider has not confirmed is ordered again.
const STOP_PAUSE: Span = Span::secs(1);

impl Replicas {
    /// Sets the timers of the replicas on trial again, after a change of the intent has cancelled them.
    pub(super) fn resume_trials(&self, cx: &mut Context<'_>) {
        for (index, replica) in self.iter().enumerate().filter(|(_, replica)| replica.is_changing) {
            match replica.state {
                State::Deployed { run: Run { status: Status::Running, since: Some(since), .. }, .. } => {
                    cx.set_timer(TimerKind::Stable(index), since + cx.config.steady_after);
                }
                State::Deployed { .. } | State::Restarting { .. } => stop_later(cx, index),
                _ => {}
            }
        }
    }
}

impl ReplicaSet {
    /// Returns whether a replica hasn't ended, and may have written to persistent volumes. This doesn't depend on
    /// whether it has become ready, because a pod that isn't ready writes too.
    pub(crate) fn may_have_volumes(&self, index: usize) -> bool {
        let replica = &self.replicas[index];

        replica.has_volumes()
            && replica.exit.is_none()
            && (self.may_have_run(replica) || replica.own_data().is_some() || self.is_silent(index))
    }

    /// Returns whether a replica has a copy at a provider that does not respond.
    pub(crate) fn is_silent(&self, index: usize) -> bool {
        self.replicas[index].silence.is_some() || self.old_copies.silent(index).is_some()
    }

    /// Gives a replica its new version, and stops the old version.
    pub(super) fn change_in_place(&mut self, cx: &mut Context<'_>, index: usize, workload: Deployment) {
        // The last lines will come from the services of the old version.
        self.await_last_lines(index);
        let replica = &mut self.replicas[index];
        replica.workload = workload;
        replica.is_changing = true;
        replica.failures.count = 0;
        replica.awaits_others = true;
        if replica.on().is_some() {
            replica.course.trouble = None;
            self.replicas[index].note_written(cx, Volumes::Likely);
        }
        self.redeploy(cx, index);
    }

    /// Returns whether a replica keeps its place after a failure, so that its owner can return to the earlier version.
    pub(crate) fn stays_in_place(&self, index: usize) -> bool {
        let replica = &self.replicas[index];

        // The new version has taken over the volumes `in_place`, so the stricter rule for retries applies.
        replica.is_changing && self.is_live() && replica.policy.retries_update(true)
    }

    /// Handles the failure of a version on trial.
    pub(crate) fn failed_in_place(&mut self, cx: &mut Context<'_>, index: usize, reason: &Reason) {
        let name = &self.replicas[index].workload.name;
        let why = format!(
            "the new version of workload '{name}' failed; its data has been kept, and the update will be retried. \
             Cause: {reason}"
        );
        self.reasons.explain(why);
        cx.set_timer(TimerKind::Replica(index), cx.now + cx.config.longest_retry);
        cx.mark_changed();
    }

    /// Stops a replica on trial again, if it has failed or its stop is not confirmed.
    pub(in crate::replica) fn retry_in_place(&mut self, cx: &mut Context<'_>, index: usize) {
        let Some(replica) = self.replicas.get_mut(index).filter(|replica| replica.is_changing) else { return };
        match &replica.state {
            State::Deployed { run, .. } if run.status.is_final() => {}
            // `redeploy` ignores a replica that is already restarting, so take a step back.
            State::Restarting { request, place } => {
                replica.state = State::Placed { request: *request, place: place.clone(), fresh: false };
            }
            _ => return,
        }
        self.redeploy(cx, index);
    }
}

/// Plans another order to stop a replica.
pub(in crate::replica) fn stop_later(cx: &mut Context<'_>, index: usize) {
    cx.set_timer(TimerKind::Replica(index), cx.now + STOP_PAUSE);
}
