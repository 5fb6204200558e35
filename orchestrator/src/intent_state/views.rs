//! What people and programs see of an intent.
//!
//! The *phase* says how far the intent has come in its life. Its *condition* says how it is doing at present, and its
//! *standing* adds the most urgent problem to that.

use kernel::NodeId;

use super::IntentState;
use crate::{
    batch::state::Batch,
    replica::set::TargetState,
    view::{Condition, IntentView, Log, LogPlace, Phase, Standing, TasksView, Timetable, WorkloadView},
};

/// The reason that is shown for an intent that has been scaled to zero.
const NO_REPLICAS: &str = "it is stopped because it is scaled to 0 replicas";
/// The reason that is shown for an intent that its user has stopped.
const STOPPED: &str = "run `tombolo start` to start it again";

impl IntentState {
    /// Returns the current phase.
    pub(crate) fn phase(&self) -> Phase {
        match self.set.target() {
            TargetState::Live if self.intent().awaits_jobs() => Phase::Pending,
            TargetState::Live => self.live_phase(),
            TargetState::Failed => Phase::Failed,
            TargetState::Deleting { .. } if !self.set.is_releasing() => Phase::Deleted,
            TargetState::Deleting { was } => was,
        }
    }

    /// Returns the phase of a live intent, which is that of its least advanced replica.
    fn live_phase(&self) -> Phase {
        let was_placed = self.set.was_placed();

        // A job needs only one slot, so its most advanced slot counts. The job also runs between two tasks.
        let mut job_phase = self.set.replicas.slots().map(|index| self.set[index].phase(was_placed)).max();
        if let Some(phase) = job_phase
            && self.has_working_job()
        {
            job_phase = Some(phase.max(Phase::Running));
        }

        let others = self.set.replicas.iter().filter(|replica| !replica.is_slot());
        let mut phase =
            others.map(|replica| replica.phase(was_placed)).chain(job_phase).min().unwrap_or(Phase::Running);
        if self.endpoints.address_trouble(&self.set).is_some() || self.volume_move.is_some() {
            phase = phase.min(Phase::Deploying);
        }
        // An intent doesn't end while it has schedules that will start runs, or stopped services that may start again.
        if !self.set.intent().schedules.is_empty() || self.set.has_stopped_parts() {
            phase = phase.min(Phase::Running);
        }
        phase
    }

    pub(crate) fn view(&self, me: &NodeId) -> IntentView {
        let steps = self
            .set
            .steps
            .views(me, |index| self.set.replicas.get(index).map(|replica| replica.workload().name.clone()));
        let is_live = self.set.is_live();
        IntentView {
            id: self.set.id(),
            name: self.set.intent().name.clone(),
            user: self.intent().user,
            phase: self.phase(),
            reason: self.reason().map(str::to_owned),
            obstacle: self.set.reasons.obstacle(),
            standing: self.standing(),
            schedules: if is_live { self.intent().schedules.iter().map(Timetable::of).collect() } else { Vec::new() },
            story: self.set.steps.story(me),
            arrived: self.set.timeline.arrived(),
            workloads: self.workloads(),
            addresses: self.endpoints.address_views(&self.set),
            times: self.set.timeline.times(&self.set.replicas),
            steps,
            kept: self.set.custody.kept_data(),
            data_expiry: self.set.custody.expiry(&self.set.replicas),
            stopped: if is_live { self.set.stopped().into_iter().collect() } else { Default::default() },
            domains: self.intent().place.domains.clone(),
            is_moving: self.volume_move.is_some(),
            move_failure: self.move_failure.clone(),
            is_stopping: self.set.has_stopped_parts() && self.set.is_releasing(),
            is_deleting: self.set.is_deleting() && self.set.is_releasing(),
            tasks: self.tasks(),
            position: None,
        }
    }

    /// Returns the views of all replicas.
    pub(crate) fn workloads(&self) -> Vec<WorkloadView> {
        let has_working_job = self.has_working_job();
        let mut views = Vec::new();
        for (index, replica) in self.set.replicas.shown() {
            let standing = self.placer.standing_of(&self.set, replica, has_working_job);
            let mut view = replica.view(standing, self.placer.notes(&self.set, replica));
            if view.reason.is_none()
                && let Some(wait) = self.set.replicas.order_wait(self.set.intent(), replica)
            {
                view.reason = Some(format!("it {wait}"));
            }
            // The slots of such a job are closed, but it hasn't lost them.
            if self.set.is_live() && self.intent().awaits_jobs() {
                "Waiting".clone_into(&mut view.status);
            }
            // While the old copy of a replica still runs, that copy has the replica's ports.
            if let Some(old) = self.set.old_copies.endpoints(index) {
                view.endpoints = old.to_vec();
            }
            views.push(view);
        }
        views
    }

    /// Returns the reason for the current phase, if it needs one.
    pub(crate) fn reason(&self) -> Option<&str> {
        if let Some(wait) = self.job_wait() {
            return Some(wait);
        }
        if self.volume_move.is_some() {
            return self.move_status();
        }
        if self.set.is_live() {
            if let Some(restart) = self.set.reasons.restart()
                && self.phase() != Phase::Succeeded
            {
                return Some(restart);
            }
            if let Some(trouble) = self.schedules.trouble() {
                return Some(trouble);
            }
        }
        if let Some(text) = self.set.reasons.text() {
            return Some(text);
        }
        if let Some(trouble) = self.endpoints.address_trouble(&self.set) {
            return Some(trouble);
        }
        if self.is_stopped() {
            return Some(if self.set.has_stopped_parts() { STOPPED } else { NO_REPLICAS });
        }
        None
    }

    /// Returns the host name of a replica's pages.
    pub(crate) fn page_host(&self, index: usize) -> Option<String> {
        let replica = self.set.replicas.get(index)?;
        Some(crate::page_host(&self.intent().full_name(), &replica.workload().name))
    }

    /// Returns the log of the first replica that has one, among all replicas or those that match the name `workload`.
    pub(crate) fn log_of(&self, workload: Option<&str>) -> Option<Log<'_>> {
        for replica in self.set.replicas.iter().filter(|replica| workload.is_none_or(|name| replica.is_named(name))) {
            let name = &replica.workload().name;
            if let Some(exit) = replica.exit() {
                return Some(Log { replica: name, place: LogPlace::Kept(&exit.lines) });
            }
            if replica.on().is_some()
                && let Some(request) = replica.request()
            {
                return Some(Log { replica: name, place: LogPlace::Live(request) });
            }
        }
        None
    }

    /// Says why a replica has no place although it should run. Considers all replicas, or those that match the name
    /// `workload`.
    pub(crate) fn wait_of(&self, workload: Option<&str>) -> Option<String> {
        if !self.set.is_live() {
            return None;
        }
        self.set
            .replicas
            .shown()
            .map(|(_, replica)| replica)
            .filter(|replica| workload.is_none_or(|name| replica.is_named(name)))
            .filter(|replica| replica.on().is_none() && replica.exit().is_none())
            .find_map(|replica| self.placer.standing_of(&self.set, replica, false).problem)
    }

    pub(crate) fn tasks(&self) -> Option<TasksView> {
        let batch = self.batch.as_ref()?;
        Some(batch.counts(&self.set))
    }

    /// Returns whether nothing of a live intent runs until its user says so.
    fn is_stopped(&self) -> bool {
        let by_command = self.set.has_stopped_parts();
        self.set.is_live()
            && self.set.replicas.iter().all(|replica| replica.is_service() || (by_command && replica.has_succeeded()))
            && self.intent().schedules.iter().all(|schedule| by_command && schedule.suspended)
    }

    /// Returns what the slots of a live job are waiting for.
    fn job_wait(&self) -> Option<&str> {
        if !self.set.is_live() {
            return None;
        }
        self.batch.as_ref()?.delay()
    }

    /// Returns whether the job has begun, and has a slot.
    fn has_working_job(&self) -> bool {
        self.batch.as_ref().is_some_and(Batch::has_begun) && self.set.replicas.placed_slots() > 0
    }

    /// Returns the condition of the intent. This is cheaper than [`standing`](Self::standing), which also puts the
    /// problem into words.
    pub(crate) fn condition(&self) -> Condition {
        match self.set.target() {
            TargetState::Live if self.volume_move.is_some() => Condition::Starting,
            TargetState::Live if self.is_stopped() => Condition::Stopped,
            TargetState::Live => {
                let has_working_job = self.has_working_job();
                let replicas = self.set.replicas.shown();
                let mut worst = replicas.map(|(_, replica)| self.set.condition_of(replica, has_working_job)).max();
                // An intent with schedules is never done, since they will start further runs.
                if !self.set.intent().schedules.is_empty() {
                    worst = worst.max(Some(Condition::Running));
                }
                if self.endpoints.address_trouble(&self.set).is_some() {
                    worst = worst.max(Some(Condition::Starting));
                }
                worst.unwrap_or_default()
            }
            TargetState::Failed => Condition::Failed,
            TargetState::Deleting { .. } if self.phase() == Phase::Deleted => Condition::Deleted,
            TargetState::Deleting { .. } => Condition::Stopped,
        }
    }

    /// Returns the condition of the intent, with its most urgent problem.
    pub(crate) fn standing(&self) -> Standing {
        let condition = self.condition();
        Standing {
            condition,
            restarts: self.set.replicas.restarts(),
            problem: self.most_urgent_problem(condition),
            deadline: self.placer.queue.queue_deadline(&self.set),
            expects_capacity: self.placer.queue.expects_capacity(&self.set),
        }
    }

    fn most_urgent_problem(&self, condition: Condition) -> Option<String> {
        if let Some(wait) = self.job_wait() {
            return Some(wait.to_owned());
        }
        if self.volume_move.is_some() {
            return self.move_progress();
        }
        if let Some(problem) = self.placer.problem(&self.set, self.has_working_job()) {
            return Some(problem);
        }
        if let Some(problem) = self.explain(condition) {
            return Some(problem);
        }
        // No move is under way, so this can only be the failure of the latest move.
        self.move_progress()
    }

    /// Explains a condition for which no replica has a problem to report.
    fn explain(&self, condition: Condition) -> Option<String> {
        match condition {
            // After a start of this node, only the stored reason is left.
            Condition::Failed | Condition::Waiting => self.reason().map(str::to_owned),
            Condition::Running => self.schedules.trouble().map(str::to_owned),
            Condition::Starting => self.endpoints.address_trouble(&self.set).map(str::to_owned),
            Condition::Deleted if self.set.custody.has_data_to_delete() => Some(
                "its data will be deleted as soon as its provider is available. If the provider stays unreachable, \
                 ask the provider's owner to delete the data with `tombolo release --delete-data`"
                    .to_owned(),
            ),
            Condition::Stopped => self.set.custody.unconfirmed_stop().map(|name| {
                format!(
                    "the provider of {name} hasn't confirmed the stop. If {name} is still running, it will stop as \
                     soon as the provider can be reached"
                )
            }),
            Condition::Deleted | Condition::Done | Condition::Restarting | Condition::Silent => None,
        }
    }

    /// Returns whether no task has run, so that the job can change without losing results.
    pub(crate) fn is_untouched(&self) -> bool {
        !self.set.timeline.has_run() && self.tasks().is_some_and(|tasks| tasks.succeeded + tasks.failed == 0)
    }
}
