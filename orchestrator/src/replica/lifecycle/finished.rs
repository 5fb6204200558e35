//! Replicas that have ended for good. The orchestrator releases their capacity, and keeps their exit status and last
//! log lines with the intent.
//!
//! An intent may contain both services and jobs. A job that succeeds releases its capacity while the others keep
//! running. A workload that fails for good fails the whole intent; only pods run on without each other, as in a cluster.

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
    /// Returns whether it is a pod that has ended permanently.
    pub(in crate::replica) const fn is_ended_pod(&self) -> bool {
        self.exit.is_some() && self.is_pod
    }

    pub(crate) fn has_succeeded(&self) -> bool {
        self.exit.as_ref().is_some_and(|exit| exit.status == Status::Succeeded)
    }

    /// Returns why it has failed permanently, if it has.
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

    /// Returns why the provider restarts it, if it does.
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
        // One that has failed by itself explains more than one that was stopped or lost.
        let is_lost =
            |replica: &&Replica| replica.exit.as_ref().is_some_and(|exit| exit.status.cause() == Some(Cause::Lost));
        let (lost, failed): (Vec<_>, Vec<_>) = self.iter().partition(is_lost);
        failed.into_iter().chain(lost).find_map(Replica::failure)
    }

    /// Counts the failure in a new status, and ends a replica that has failed more often than its workload may.
    pub(in crate::replica) fn limit_retries(&mut self, cx: &mut Context<'_>, intent: &Intent, index: usize) {
        let is_excused = self.lacks_dependency(intent, &self[index]);
        let Replica { state: State::Deployed { request, run, .. }, failures, component, slot: None, .. } =
            &mut self[index]
        else {
            return;
        };
        let Some(retries) = intent.component(component).and_then(|it| it.workload.retries) else { return };
        let pause = run.own_failure().map(|(_, pause)| pause);
        if std::mem::replace(&mut failures.pause, pause) != pause {
            failures.count += u32::from(pause.is_some() && !is_excused);
            cx.is_dirty = true;
        }
        if let Some((reason, _)) = run.own_failure().filter(|_| failures.count > retries) {
            let reason = reason.clone().reworded(|text| format!("{text}; it has failed {} times", failures.count));
            cx.emit(Effect::Vfabric(ToVfabric::GiveUp { request: *request, reason }));
        }
    }
}

impl ReplicaSet {
    /// Returns whether a replica may have started where it is. One that claims its place after a restart had, if all had one.
    pub(in crate::replica) fn may_have_run(&self, replica: &Replica) -> bool {
        match replica.state {
            State::Deployed { .. } | State::Restarting { .. } => true,
            State::Reclaiming { .. } | State::Placed { fresh: false, .. } => self.was_placed && !replica.awaits_others,
            _ => false,
        }
    }

    /// Stops the other pods of a job, since one of them has failed permanently.
    fn stop_job(&mut self, cx: &mut Context<'_>, index: usize) {
        let Replica { policy, component, .. } = &self.replicas[index];
        if !policy.fails_together() || !self.replicas[index].is_ended_pod() {
            return;
        }

        let is_other = |replica: &Replica| {
            replica.component == *component && replica.exit.is_none() && replica.final_status().is_none()
        };
        let others: Vec<_> = (0..self.replicas.len()).filter(|other| is_other(&self.replicas[*other])).collect();
        for other in others {
            let reason = Reason::new(Cause::Lost, "another pod of the job has failed");
            self.replicas.note_exit(other, Status::Failed { reason }, Vec::new());
            self.stop_and_release(cx, other);
            self.stop_old_copies(cx, |copy| copy.by == other);
        }
    }

    /// Returns whether something of the intent goes on after a replica has failed permanently: other pods, or schedules.
    pub(crate) fn goes_on_without(&self, index: usize) -> bool {
        let goes_on = |replica: &Replica| replica.is_pod && replica.exit.is_none();
        let is_any = self.replicas.iter().any(goes_on) || !self.intent.schedules.is_empty() || self.stopped.is_some();
        let is_run = self.intent.run.is_some();
        self.is_live() && self.replicas[index].is_ended_pod() && is_any && !is_run
    }

    /// Clears the reason for a restarted replica, and ends the trial of a changed one, once it has run long enough.
    pub(crate) fn clear_restart_reason(&mut self, cx: &mut Context<'_>, index: usize) {
        let Some(State::Deployed { run, .. }) = self.replicas.get_mut(index).map(|replica| &mut replica.state) else {
            return;
        };
        let is_old = run.since.is_some_and(|since| cx.now.since(since) >= cx.config.steady_after);
        let is_stable = is_old && !run.status.is_final();
        if is_stable && run.restart_reason.take().is_some() {
            self.reasons.update_restart(&self.replicas);
            cx.changed = true;
        }
        cx.is_dirty |= is_stable && std::mem::take(&mut self.replicas[index].is_changing);
    }

    /// Returns whether nothing of the intent runs or will run again, and everything is released.
    pub(crate) fn has_ended(&self) -> bool {
        // Capacity whose contract is lost keeps the rest of it until its user deletes it.
        let has_ended = |replica: &Replica| replica.exit.is_some() && replica.on().is_none();
        let all_ended = || !self.replicas.is_empty() && self.replicas.iter().all(has_ended);
        let ended = match self.target {
            TargetState::Live => all_ended() && self.intent.schedules.is_empty() && self.stopped.is_none(),
            TargetState::Failed => true,
            // Only its data is left.
            TargetState::Deleting { .. } => true,
        };
        ended && !self.is_releasing()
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
        let replica = &set[index];
        if let Some(status) =
            replica.final_status().filter(|it| **it == Status::Succeeded || !set.stays_in_place(index))
        {
            return self.finish(cx, set, index, status.clone(), Vec::new());
        }
        let may_have_run = set.may_have_run(replica);
        let runs_once = replica.policy.runs_once();
        // It may have started after the last contact.
        if may_have_run && runs_once && replica.data.is_some_and(|data| data.kept_for > Span::ZERO) {
            set[index].note_written(cx, Volumes::Likely);
        }
        if may_have_run {
            set[index].suspect_preemption();
        }
        let may_have_result = set[index].needed_data().is_some();
        if may_have_run && set.is_live() && runs_once && !may_have_result {
            let text = format!(
                "it lost its provider while it was running ({why}), and 'restart: never' prevents running it again"
            );
            let reason = Reason::new(Cause::Lost, text);
            return self.finish(cx, set, index, Status::Failed { reason }, Vec::new());
        }
        if may_have_run && !may_have_result && set[index].container_files().is_some() {
            set.leave_data(cx, index);
        }
        self.replace(cx, set, index, why);
    }

    /// Finishes a replica that has ended permanently.
    pub(crate) fn finish(
        &self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        status: Status,
        lines: Vec<LogLine>,
    ) {
        if let Status::Failed { reason } = &status
            && set.is_trial(index)
        {
            return set.replacement_failed(cx, index, reason.text());
        }
        set.replicas.note_exit(index, status, lines);
        let why = set[index].failure();
        cx.mark_changed();
        set.stop_and_release(cx, index);
        if let Some(why) = why {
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
            replica.awaits_others = set.intent.component(&replica.component).is_some_and(|it| !it.after.is_empty());
        }
        set.custody.claim(cx, DataKind::Volumes, index, &mut set.replicas, &mut set.releases);
        self.start_attempt(cx, set, index);
        cx.mark_changed();
    }
}
