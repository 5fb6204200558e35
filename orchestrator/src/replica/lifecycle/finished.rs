//! Replicas that have ended for good. The orchestrator releases their capacity, and keeps their exit status and last
//! log lines with the intent.
//!
//! An intent may contain both services and jobs. A job that succeeds releases its capacity while the others keep
//! running. A workload that fails for good fails the whole intent. Only pods run on without each other, as they would
//! in a cluster.

use kernel::Span;
use manager_messages::ToVfabric;
use rear_proto::{
    Row, Table,
    workload::{Cause, LogLine, Reason, Status},
};

use crate::{
    context::Context,
    intent::Intent,
    messages::Effect,
    replica::{
        custody::DataKind,
        list::{Replicas, exit_key},
        placer::Placer,
        reasons::{DATA_GONE, EMPTY_START},
        set::{ReplicaSet, TargetState},
        state::{Replica, State, Volumes},
    },
};

impl Replica {
    /// Returns whether the replica is a pod that has ended permanently.
    pub(in crate::replica) const fn is_ended_pod(&self) -> bool {
        self.exit.is_some() && self.is_pod
    }

    /// Returns whether the replica has ended because it lost its provider, or was stopped for another's failure.
    pub(in crate::replica) fn has_ended_as_lost(&self) -> bool {
        self.exit.as_ref().is_some_and(|exit| exit.status.cause() == Some(Cause::Lost))
    }

    pub(crate) fn has_succeeded(&self) -> bool {
        self.exit.as_ref().is_some_and(|exit| exit.status == Status::Succeeded)
    }

    /// Returns why the replica has failed permanently, if it has.
    pub(crate) fn failure(&self) -> Option<String> {
        match &self.exit.as_ref()?.status {
            Status::Failed { reason } => {
                let name = if self.is_slot() { &self.component } else { &self.workload.name };
                Some(format!("workload '{name}' failed: {reason}"))
            }
            Status::Succeeded | Status::Starting | Status::Running | Status::BackingOff { .. } | Status::Stopped => {
                None
            }
        }
    }

    /// Returns why the provider restarts the replica, or can't start it for lack of data.
    pub(in crate::replica) fn restart_reason(&self) -> Option<String> {
        let State::Deployed { run, .. } = &self.state else { return None };
        if run.lacks_data {
            return Some(format!("workload '{}' {DATA_GONE}. {EMPTY_START}", self.workload.name));
        }
        let reason = run.restart_reason.as_ref()?;
        Some(format!("workload '{}': {reason}; restarting it", self.workload.name))
    }
}

impl Replicas {
    /// Returns why a replica has failed permanently, if one has.
    pub(crate) fn failure(&self) -> Option<String> {
        // A replica that has failed by itself explains more than a replica that was stopped or lost.
        let (lost, others): (Vec<_>, Vec<_>) = self.iter().partition(|replica| replica.has_ended_as_lost());
        others.into_iter().chain(lost).find_map(Replica::failure)
    }

    /// Counts the failure in a new status, and ends a replica that has failed more often than its workload may.
    pub(in crate::replica) fn limit_retries(&mut self, cx: &mut Context<'_>, intent: &Intent, index: usize) {
        // A failure doesn't count while a preemption has taken away something that the replica depends on.
        let is_excused = self.lacks_dependency(intent, &self[index]);
        let Replica { state: State::Deployed { request, run, .. }, failures, component, slot: None, .. } =
            &mut self[index]
        else {
            return;
        };
        let Some(retries) = intent.component(component).and_then(|definition| definition.workload.retries) else {
            return;
        };

        // The provider may repeat a report. Only a different pause means that there was another failure.
        let pause = run.own_failure().map(|(_, pause)| pause);
        if failures.pause != pause {
            failures.pause = pause;
            if pause.is_some() && !is_excused {
                failures.count += 1;
            }
            cx.is_dirty = true;
        }

        if let Some((reason, _)) = run.own_failure()
            && failures.count > retries
        {
            let reason = reason.clone().reworded(|text| format!("{text}; it has failed {} times", failures.count));
            cx.emit(Effect::Vfabric(ToVfabric::GiveUp { request: *request, reason }));
        }
    }
}

impl ReplicaSet {
    /// Returns whether a replica may have started in its present place.
    pub(in crate::replica) fn may_have_run(&self, replica: &Replica) -> bool {
        match replica.state {
            State::Deployed { .. } | State::Restarting { .. } => true,
            // The replica had this place before this node restarted. It was deployed there if all replicas had a place,
            // unless it was still waiting for other workloads.
            State::Reclaiming { .. } | State::Placed { fresh: false, .. } => self.was_placed && !replica.awaits_others,
            _ => false,
        }
    }

    /// Stops the other pods of a job, since the pod at `index` has failed permanently.
    fn stop_job(&mut self, cx: &mut Context<'_>, index: usize) {
        let failed = &self.replicas[index];
        if !failed.policy.fails_together() || !failed.is_ended_pod() {
            return;
        }

        let mut unfinished = Vec::new();
        for (other, replica) in self.replicas.iter().enumerate() {
            if replica.component == failed.component && replica.exit.is_none() && replica.final_status().is_none() {
                unfinished.push(other);
            }
        }

        for other in unfinished {
            let reason = Reason::new(Cause::Lost, "another pod of the job has failed");
            self.replicas.note_exit(other, Status::Failed { reason }, Vec::new());
            self.stop_and_release(cx, other);
            self.stop_old_copies(cx, |copy| copy.by == other);
        }
    }

    /// Returns whether the intent goes on after a pod has failed permanently, because it has other pods, schedules, or
    /// stopped parts. A run of a schedule never goes on.
    pub(crate) fn goes_on_without(&self, index: usize) -> bool {
        let has_other_pods = self.replicas.iter().any(|replica| replica.is_pod && replica.exit.is_none());
        let has_other_parts = has_other_pods || !self.intent.schedules.is_empty() || self.stopped.is_some();
        let is_scheduled_run = self.intent.run.is_some();
        self.is_live() && self.replicas[index].is_ended_pod() && has_other_parts && !is_scheduled_run
    }

    /// Clears the reason for a replica's restart, and ends the trial of its new version, once it has run long enough.
    pub(crate) fn clear_restart_reason(&mut self, cx: &mut Context<'_>, index: usize) {
        let Some(Replica { state: State::Deployed { run, .. }, .. }) = self.replicas.get_mut(index) else { return };
        let has_run_long_enough = run.since.is_some_and(|since| cx.now.since(since) >= cx.config.steady_after);
        if !has_run_long_enough || run.status.is_final() {
            return;
        }

        if run.restart_reason.is_some() {
            run.restart_reason = None;
            self.reasons.update_restart(&self.replicas);
            cx.changed = true;
        }
        if self.replicas[index].is_changing {
            self.replicas[index].is_changing = false;
            cx.is_dirty = true;
        }
    }

    /// Returns whether nothing of the intent runs or will run again, and everything is released.
    pub(crate) fn has_ended(&self) -> bool {
        if self.is_releasing() {
            return false;
        }

        match self.target {
            TargetState::Live => {
                // An exit isn't enough: bought capacity that has failed keeps its contract until its user deletes it.
                let have_all_ended = !self.replicas.is_empty()
                    && self.replicas.iter().all(|replica| replica.exit.is_some() && replica.on().is_none());
                have_all_ended && self.intent.schedules.is_empty() && self.stopped.is_none()
            }
            TargetState::Failed => true,
            // Only the intent's data is left.
            TargetState::Deleting { .. } => true,
        }
    }
}

impl Placer {
    /// Handles the loss of a replica's place: replaces the replica, unless it has ended or may run only once.
    pub(in crate::replica) fn handle_loss(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        why: String,
    ) {
        set.reasons.clear_restart();
        if set.buys_capacity() && set.was_placed {
            return set.lose_capacity(cx, index, why);
        }
        if set[index].is_slot() {
            return self.replace(cx, set, index, why);
        }

        // The program has already ended, so finish without its log. The exception is a new version that has failed in
        // its place, and will be retried.
        let replica = &set[index];
        if let Some(status) = replica.final_status()
            && (*status == Status::Succeeded || !set.stays_in_place(index))
        {
            return self.finish(cx, set, index, status.clone(), Vec::new());
        }

        if set.may_have_run(replica) {
            let runs_once = replica.policy.runs_once();
            // The replica may have started after the last contact, so its provider may have a result.
            if runs_once && replica.data.is_some_and(|data| data.kept_for > Span::ZERO) {
                set[index].note_written(cx, Volumes::Likely);
            }
            set[index].suspect_preemption();

            let has_nothing_to_return_to = set[index].needed_data().is_none();
            if has_nothing_to_return_to && runs_once && set.is_live() {
                let text = format!(
                    "it lost its provider while it was running ({why}), and 'restart: never' prevents running it again"
                );
                let reason = Reason::new(Cause::Lost, text);
                return self.finish(cx, set, index, Status::Failed { reason }, Vec::new());
            }
            if has_nothing_to_return_to && set[index].container_files().is_some() {
                set.leave_data(cx, index);
            }
        }
        self.replace(cx, set, index, why);
    }

    /// Finishes a replica that has ended permanently. `lines` are the last lines of its log.
    pub(crate) fn finish(
        &self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        status: Status,
        lines: Vec<LogLine>,
    ) {
        // A failed update must not take down the replicas that were running before it.
        if let Status::Failed { reason } = &status
            && set.is_trial(index)
        {
            return set.replacement_failed(cx, index, reason.text());
        }

        set.replicas.note_exit(index, status, lines);
        let failure = set[index].failure();
        cx.mark_changed();
        set.stop_and_release(cx, index);

        if let Some(why) = failure {
            set.stop_job(cx, index);
            if !set.goes_on_without(index) {
                return self.fail(cx, set, why);
            }
            set.reasons.explain(why);
        }

        set.stop_old_copies(cx, |copy| copy.by == index);
        set.end_postponement(cx, index);
        self.end_services(cx, set);
        set.note_running(cx);
    }

    /// Forgets how a replica has ended, and lets it run again with the data that it has left.
    pub(crate) fn run_again(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let replica = &mut set.replicas[index];
        replica.data = None;
        replica.losses = 0;
        replica.failures.count = 0;
        replica.silence = None;
        if replica.exit.take().is_some() {
            cx.emit(Effect::Keep(Row::drop(Table::Ended, exit_key(&set.id, index))));
            replica.awaits_others =
                set.intent.component(&replica.component).is_some_and(|component| !component.after.is_empty());
        }

        set.custody.claim(cx, DataKind::Volumes, index, &mut set.replicas, &mut set.releases);
        if !set[index].is_slot() {
            set.custody.claim(cx, DataKind::Files, index, &mut set.replicas, &mut set.releases);
        }
        self.start_attempt(cx, set, index);
        cx.mark_changed();
    }
}
