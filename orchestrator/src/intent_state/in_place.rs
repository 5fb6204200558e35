//! Changes a replica that has persistent volumes. It keeps its contract if it can: without one, its provider may sell the capacity.
//!
//! ```text
//!  old version ── Undeploy, with its data ──► the provider confirms the stop ── Deploy ──► on trial ── steady ──► as any other
//!                    ▲                                                                        │
//!                    └──────── it has ended, this node has restarted, or another change ◄─────┘
//! ```
//! The row lists a replica on trial among the unstarted ones. After a restart, either version may run, so it is stopped again.

use std::collections::BTreeSet;

use kernel::Span;
use rear_proto::{
    Code, Refusal,
    pod::{Pod, VolumeSource},
    workload::{Reason, Status, Workload},
};

use super::{
    IntentState, TargetState,
    replica::{Replica, Run, State, Volumes},
};
use crate::{
    context::{Context, TimerKind},
    intent::Image,
    intent::selector::selector,
};

/// Pause before a stop that the provider has not confirmed is ordered again.
const STOP_PAUSE: Span = Span::secs(1);
/// The way to a change that can't keep the data.
const ANEW: &str = "copy its files with `tombolo cp`, run `tombolo delete`, and submit it again with empty volumes";

/// How a change of its intent parts a replica from its contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Parting {
    /// It returns to its data under a new contract.
    Returns,
    /// It leaves its data, which stays for the stated time.
    Leaves,
    /// Its owner deletes its data.
    Deletes,
}

impl IntentState {
    /// Decides whether a replica with data keeps its contract when it becomes `next` of the intent `new`.
    ///
    /// # Errors
    /// If it would start without the data of its volumes, or of its account.
    pub(super) fn parting(
        &self,
        index: usize,
        new: &Self,
        next: Option<&Replica>,
        deletes_data: bool,
    ) -> Result<Option<Parting>, Refusal> {
        let replica = &self.replicas[index];
        let refuse =
            |why: &str| Err(Refusal::new(Code::Malformed, format!("cannot change '{}': {why}", replica.component)));
        let is_moved = self.intent.place.moves(&new.intent.place, !replica.workload.resources.gpu.is_zero());
        let (has_volumes, is_of_image) = (self.may_have_volumes(index), replica.has_only_image_volumes());
        let turns_ephemeral = next.is_some_and(|next| !next.policy.data.keeps_files() && !next.has_volumes());
        if deletes_data && (replica.is_cut_off() || (is_moved || turns_ephemeral) && is_of_image) {
            return Ok(Some(Parting::Deletes));
        }
        let has_left_data =
            replica.failure().is_some() && self.idle.iter().any(|idle| idle.is_of(replica) && !idle.is_of_containers());
        if is_moved && !is_of_image && (has_volumes || replica.has_data_to_find() || has_left_data) {
            return refuse("its data can't be moved to another provider. Leave `where` as it is");
        }
        if !has_volumes {
            return Ok(None);
        }
        // Its owner can go back until it has its new contract, and always to the image's volume that a named one may hide.
        let goes_back = next.is_some_and(|next| next.policy.data.keeps_files() && !next.has_volumes());
        if !is_of_image && !replica.data.is_some_and(|data| data.is_claimed || data.began_in_image && goes_back) {
            return self.obstacle_to_change(index, new).map_or(Ok(None), |why| refuse(&why));
        }
        let Some(next) = next.filter(|_| is_of_image || !turns_ephemeral) else {
            return Ok(Some(Parting::Leaves));
        };
        let needs_contract =
            selector(&replica.workload, &self.intent.place, &[]) != selector(&next.workload, &self.intent.place, &[]);
        let why = if is_moved {
            "can't be moved to another provider. Leave `where` as it is"
        } else if turns_ephemeral {
            "is only kept while it isn't ephemeral. Leave that as it is"
        } else if self.is_silent(index) && replica.workload != next.workload {
            "is at a provider that does not respond. Submit the change when it does"
        } else if needs_contract && replica.data.is_some_and(|data| data.kept_for == Span::ZERO) {
            let key = replica.ephemeral_key();
            return refuse(&format!(
                "its provider would delete its image's volume when the contract is replaced. Leave its \
                 resources unchanged, or start empty with {key} and --delete-data"
            ));
        } else {
            return Ok(needs_contract.then_some(Parting::Returns));
        };
        if !replica.has_data_to_find() {
            return Ok(Some(Parting::Leaves));
        }
        refuse(&format!("the data in its image's volume {why}, or add --delete-data to start empty"))
    }

    /// Returns whether a replica goes on, and may have written to persistent volumes. A pod that is not ready writes, too.
    pub(super) fn may_have_volumes(&self, index: usize) -> bool {
        let replica = &self.replicas[index];
        let may_have_run = match replica.state {
            State::Deployed { .. } | State::Restarting { .. } => true,
            State::Reclaiming { .. } | State::Placed { fresh: false, .. } => self.was_placed && !replica.awaits_others,
            _ => false,
        };
        replica.has_volumes()
            && replica.exit.is_none()
            && (may_have_run || replica.own_data().is_some() || self.is_silent(index))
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
            return Some(format!("its data would be deleted too. Keep the workload, or {ANEW}"));
        };
        let (old, changed) = (&before.workload, &after.workload);
        let stays = new.replicas.iter().any(|it| it.workload == replica.workload);
        let is_in_engine = replica.data.is_some_and(|data| data.is_in_engine);
        let why = if before.replicas != after.replicas {
            format!("each replica has its own volumes. Keep the number of replicas at {}, or {ANEW}", before.replicas)
        } else if stays && old.comparable() == changed.comparable() && !self.has_newer_image(&new.intent, replica) {
            return None;
        } else if !matches!((&old.image, &changed.image), (Image::Pod(a), Image::Pod(b)) if have_same_volumes(a, b, is_in_engine))
        {
            format!(
                "changing its persistent volumes would disconnect it from its data. Keep their names, paths, \
                 sizes and order, or {ANEW}"
            )
        } else if old.resources != changed.resources {
            format!("its data is tied to a contract for {}. Keep these resources, or {ANEW}", old.resources)
        } else if new.intent.policy(&changed.name).runs_once() {
            "it is a job that may run only once. Wait for it to finish, or give it another restart policy".to_owned()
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
            self.note_written(index, Volumes::Likely);
        }
        self.redeploy(context, index);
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

    /// Returns whether a replica keeps its place after a failure, so that its owner can go back.
    pub(super) fn stays_in_place(&self, index: usize) -> bool {
        let replica = &self.replicas[index];

        replica.is_changing && self.target == TargetState::Live && replica.policy.retries_update(true)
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
        self.redeploy(context, index);
    }
}

/// Returns whether two versions of a pod find the same data at the same paths.
fn have_same_volumes(old: &Pod, new: &Pod, is_in_engine: bool) -> bool {
    // An engine knows a volume by its name and folder; a cluster by its position.
    let [old, new] = [old, new].map(|pod| {
        let kept = pod.volumes.iter().enumerate().filter_map(|(position, volume)| {
            let VolumeSource::Kept { size } = volume.source else { return None };
            let mounts = pod.all_containers().flat_map(|it| &it.mounts).filter(|it| it.volume == volume.name);
            let paths: BTreeSet<_> = mounts.map(|it| (&it.sub_path, &it.path)).collect();
            Some((&volume.name, size, paths, (!is_in_engine).then_some(position)))
        });
        kept.collect::<BTreeSet<_>>()
    });
    old == new
}
