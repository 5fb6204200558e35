//! Changes a replica that has persistent volumes. It keeps its contract: without one, its provider may remove the data for lack of
//! room, or sell the capacity.
//!
//! ```text
//!  old version ── Undeploy, with its data ──► the provider confirms the stop ── Deploy ──► on trial ── steady ──► as any other
//!                    ▲                                                                        │
//!                    └──────── it has ended, this node has restarted, or another change ◄─────┘
//! ```
//! The row lists a replica on trial among the unstarted ones. After a restart, either version may run, so it is stopped again.

use std::collections::BTreeSet;

use kernel::Span;
use manager_messages::Keep;
use rear_proto::{
    Code, Refusal,
    pod::{Pod, VolumeSource},
    workload::{Cause, Reason, Restart, Status, Workload},
};

use super::{
    IntentState, TargetState,
    replica::{Run, State},
};
use crate::{
    context::{Context, TimerKind},
    intent::{Component, Condition, Image, Intent},
};

/// Pause before a stop that the provider has not confirmed is ordered again.
const STOP_PAUSE: Span = Span::secs(1);
/// The way to a change that can't keep the data.
const ANEW: &str = "copy its files with `tombolo cp`, run `tombolo delete`, and submit it again with empty volumes";

impl IntentState {
    /// Checks that no workload starts without the data of its volumes, or of its accounts.
    pub(super) fn check_data(&self, new: &Self) -> Result<(), Refusal> {
        let refuse =
            |name: &str, why: &str| Err(Refusal::new(Code::Malformed, format!("cannot change '{name}': {why}")));
        for (index, replica) in self.replicas.iter().enumerate() {
            let has_succeeded = replica.exit.is_some() && replica.failure().is_none();
            let is_moved = self.intent.place.moves(&new.intent.place, !replica.workload.resources.gpu.is_zero());
            let has_volumes = self.may_have_volumes(index);
            if is_moved && (has_volumes || replica.has_data_to_find() && !has_succeeded) {
                return refuse(&replica.component, "its data can't follow it to another place. Leave `where` as it is");
            }
            if has_volumes && let Some(why) = self.obstacle_to_change(index, new) {
                return refuse(&replica.component, &why);
            }
        }
        Ok(())
    }

    /// Returns whether a replica goes on, and may have written to persistent volumes. A pod that is not ready writes, too.
    pub(super) fn may_have_volumes(&self, index: usize) -> bool {
        let replica = &self.replicas[index];
        let image = self.intent.component(&replica.component).map(|component| &component.workload.image);
        let may_have_run = match replica.state {
            State::Deployed { .. } | State::Restarting { .. } => true,
            State::Reclaiming { .. } | State::Placed { fresh: false, .. } => self.was_placed && !replica.awaits_others,
            _ => false,
        };
        matches!(image, Some(Image::Pod(pod)) if pod.keeps_data())
            && replica.exit.is_none()
            && (may_have_run || replica.has_data_to_find() || replica.slot.is_some() || self.is_silent(index))
    }

    /// Returns whether a replica has a copy at a provider that does not respond.
    fn is_silent(&self, index: usize) -> bool {
        self.replicas[index].silence.is_some() || self.replaced.iter().any(|it| it.by == index && it.left.is_some())
    }

    /// Returns why the change would endanger the volumes of a replica, with the remedy.
    fn obstacle_to_change(&self, index: usize, new: &Self) -> Option<String> {
        let replica = &self.replicas[index];
        let before = self.intent.component(&replica.component)?;
        let Some(after) = new.intent.component(&replica.component) else {
            return Some(format!("its data would go with it. Keep the workload, or {ANEW}"));
        };
        let (old, changed) = (&before.workload, &after.workload);
        let stays = replica.slot.is_some() || new.replicas.iter().any(|it| it.workload == replica.workload);
        let why = if before.replicas != after.replicas {
            format!("each replica has its own volumes. Keep their number at {}, or {ANEW}", before.replicas)
        } else if stays && old.comparable() == changed.comparable() {
            return None;
        } else if !matches!((&old.image, &changed.image), (Image::Pod(a), Image::Pod(b)) if have_same_volumes(a, b)) {
            format!(
                "it finds its data only with the same persistent volumes. Keep their names, paths, sizes and order, or {ANEW}"
            )
        } else if old.resources != changed.resources {
            format!("its data stays under a contract for {}. Keep these resources, or {ANEW}", old.resources)
        } else if before.tasks.is_some() || is_meant_to_end(&new.intent, after) {
            "it is a job, whose data goes when it succeeds. Wait for its end, or let it always restart, without limits"
                .to_owned()
        } else if replica.data.is_none_or(|data| data.kept_for == Span::ZERO) {
            format!("its provider may remove the data when it stops. Leave it as it is, or {ANEW}")
        } else if self.is_silent(index) {
            "the provider with its data does not respond. Submit the change when it does".to_owned()
        } else {
            return None;
        };
        Some(why)
    }

    /// Gives a replica its new version, and stops the old one.
    pub(super) fn change_in_place(&mut self, context: &mut Context<'_>, index: usize, workload: Workload) {
        let replica = &mut self.replicas[index];
        (replica.workload, replica.is_changing, replica.awaits_others) = (workload, true, true);
        if replica.on().is_some() {
            replica.course.trouble = None;
            self.note_written(index);
        }
        self.redeploy(context, index, Keep::Data);
    }

    /// Sets the timers of the replicas on trial again, after a change of the intent has cancelled them.
    pub(super) fn resume_trials(&self, context: &mut Context<'_>) {
        for (index, replica) in self.replicas.iter().enumerate().filter(|(_, it)| it.is_changing) {
            match replica.state {
                State::Deployed { run: Run { status: Status::Running, since: Some(since), .. }, .. } => {
                    context.timers.set(self.timer(TimerKind::Stable(index)), since + context.config.steady_after);
                }
                State::Deployed { .. } | State::Restarting { .. } => self.stop_later(context, index),
                _ => {}
            }
        }
    }

    /// Plans another order to stop a replica.
    pub(super) fn stop_later(&self, context: &mut Context<'_>, index: usize) {
        context.timers.set(self.timer(TimerKind::Replica(index)), context.now + STOP_PAUSE);
    }

    /// Returns whether a replica keeps its place and its data however it ends, so that its owner can go back.
    pub(super) fn stays_in_place(&self, index: usize) -> bool {
        let replica = &self.replicas[index];
        let is_server = |component| !is_meant_to_end(&self.intent, component);
        replica.is_changing
            && self.target == TargetState::Live
            && self.intent.component(&replica.component).is_some_and(is_server)
    }

    /// Turns the success of a version on trial into a failure: a success would remove the data.
    pub(super) fn status_on_trial(&self, index: usize, status: Status) -> Status {
        if status == Status::Succeeded && self.stays_in_place(index) {
            return Status::Failed { reason: Reason::new(Cause::Exited(0), "it has ended soon after its start") };
        }
        status
    }

    /// Handles the failure of a version on trial.
    pub(super) fn failed_in_place(&mut self, context: &mut Context<'_>, index: usize, reason: &Reason) {
        let name = &self.replicas[index].workload.name;
        let why =
            format!("the new version of workload '{name}' failed, keeps its data, and will be tried again: {reason}");
        self.reason = Some(why.into());
        context.timers.set(self.timer(TimerKind::Replica(index)), context.now + context.config.longest_retry);
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Stops a replica on trial again, if it has failed or its stop is not confirmed.
    pub(super) fn retry_in_place(&mut self, context: &mut Context<'_>, index: usize) {
        let Some(replica) = self.replicas.get_mut(index).filter(|replica| replica.is_changing) else { return };
        match &replica.state {
            State::Deployed { run, .. } if run.status.is_final() => {}
            State::Restarting { request, place } => {
                replica.state = State::Placed { request: *request, place: place.clone(), fresh: false };
            }
            _ => return,
        }
        self.redeploy(context, index, Keep::Data);
    }
}

/// Returns whether a workload is a job for certain. A service of a compose file restarts only after failures, too.
fn is_meant_to_end(intent: &Intent, Component { workload, tasks, .. }: &Component) -> bool {
    let is_awaited = intent.workloads.iter().any(|it| it.after.get(&workload.name) == Some(&Condition::Succeeded));
    let has_limits = workload.retries.is_some() || workload.wall.is_some();
    workload.restart == Restart::Never || tasks.is_some() || has_limits || is_awaited
}

/// Returns whether two versions of a pod find the same data at the same paths, at any provider.
fn have_same_volumes(old: &Pod, new: &Pod) -> bool {
    // An engine knows a volume by its name and folder; a cluster, which runs no pods that need `compose`, by its position.
    let may_be_in_cluster = !old.needs_compose() || !new.needs_compose();
    let [old, new] = [old, new].map(|pod| {
        let kept = pod.volumes.iter().enumerate().filter_map(|(position, volume)| {
            let VolumeSource::Kept { size } = volume.source else { return None };
            let mounts = pod.all_containers().flat_map(|it| &it.mounts).filter(|it| it.volume == volume.name);
            let paths: BTreeSet<_> = mounts.map(|it| (&it.sub_path, &it.path)).collect();
            Some((&volume.name, size, paths, may_be_in_cluster.then_some(position)))
        });
        kept.collect::<BTreeSet<_>>()
    });
    old == new
}
