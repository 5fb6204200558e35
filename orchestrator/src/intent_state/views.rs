//! What people and programs see of an intent.

use kernel::NodeId;

use super::IntentState;
use crate::{
    batch::state::Batch,
    replica::{set::TargetState, state::Replica},
    view::{Condition, IntentView, Log, LogPlace, Phase, Standing, TasksView, Timetable, WorkloadView},
};

/// The reason of an intent that was stopped by its number of replicas.
const NO_REPLICAS: &str = "it is stopped because it is scaled to 0 replicas";
const STOPPED: &str = "run `tombolo start` to start it again";

impl IntentState {
    /// Returns the current phase.
    pub(crate) fn phase(&self) -> Phase {
        match self.set.target() {
            TargetState::Live => {
                let of = |replica: &Replica| replica.phase(self.set.was_placed());
                let others = self.set.replicas.iter().filter(|replica| !replica.is_slot()).map(of);
                // One slot is enough, also between two tasks.
                let slots = self.set.replicas.slots().map(|index| of(&self.set[index])).max();
                let slots = slots.map(|phase| if self.has_working_job() { phase.max(Phase::Running) } else { phase });
                let phase = others.chain(slots).min().unwrap_or(Phase::Running);
                let phase = if self.endpoints.address_trouble(&self.set).is_some() || self.volume_move.is_some() {
                    phase.min(Phase::Deploying)
                } else {
                    phase
                };
                // An intent with schedules waits for their times, and one with stopped services for their start.
                if self.set.intent().schedules.is_empty() && !self.set.has_stopped_parts() {
                    phase
                } else {
                    phase.min(Phase::Running)
                }
            }
            TargetState::Failed => Phase::Failed,
            TargetState::Deleting { .. } if !self.set.is_releasing() => Phase::Deleted,
            TargetState::Deleting { was } => was,
        }
    }

    pub(crate) fn view(&self, me: &NodeId) -> IntentView {
        let steps = self
            .set
            .steps
            .views(me, |index| self.set.replicas.get(index).map(|replica| replica.workload().name.clone()));
        IntentView {
            id: self.set.id(),
            name: self.set.intent().name.clone(),
            user: self.intent().user,
            phase: self.phase(),
            reason: self.reason().map(str::to_owned),
            obstacle: self.set.reasons.obstacle(),
            standing: self.standing(),
            schedules: self.intent().schedules.iter().filter(|_| self.set.is_live()).map(Timetable::of).collect(),
            story: self.set.steps.story(me),
            arrived: self.set.timeline.arrived(),
            workloads: self.workloads(),
            addresses: self.endpoints.address_views(&self.set),
            times: self.set.timeline.times(&self.set.replicas),
            steps,
            kept: self.set.custody.kept_data(),
            stopped: self.set.stopped().into_iter().filter(|_| self.set.is_live()).collect(),
            domains: self.intent().place.domains.clone(),
            is_moving: self.volume_move.is_some(),
            move_failure: self.move_failure.clone(),
            is_stopping: self.set.has_stopped_parts() && self.set.is_releasing(),
            tasks: self.tasks(),
            position: None,
        }
    }

    /// Returns the views of all replicas.
    pub(crate) fn workloads(&self) -> Vec<WorkloadView> {
        let works = self.has_working_job();
        let view = |(index, replica): (usize, &Replica)| {
            let mut view =
                replica.view(self.placer.standing_of(&self.set, replica, works), self.placer.notes(&self.set, replica));
            view.reason = view
                .reason
                .or_else(|| Some(format!("it {}", self.set.replicas.order_wait(self.set.intent(), replica)?)));
            if let Some(old) = self.set.old_copies.endpoints(index) {
                view.endpoints = old.to_vec();
            }
            view
        };
        self.set.replicas.shown().map(view).collect()
    }

    /// Returns the reason for the current phase, if it needs one.
    pub(crate) fn reason(&self) -> Option<&str> {
        let is_live = self.set.is_live();
        let why_stopped = if self.set.has_stopped_parts() { STOPPED } else { NO_REPLICAS };
        let restart_reason = self.set.reasons.restart().filter(|_| self.phase() != Phase::Succeeded);
        let restart_reason = restart_reason.or(self.schedules.trouble()).filter(|_| is_live);

        self.job_wait()
            .or(self.move_status().filter(|_| self.volume_move.is_some()))
            .or(restart_reason)
            .or(self.set.reasons.text())
            .or_else(|| self.endpoints.address_trouble(&self.set))
            .or(self.is_stopped().then_some(why_stopped))
    }

    /// Returns the host name of a replica's pages.
    pub(crate) fn page_host(&self, index: usize) -> Option<String> {
        Some(crate::page_host(&self.intent().full_name(), &self.set.replicas.get(index)?.workload().name))
    }

    /// Returns the first log of any replica, or the first one of the named workload or replica.
    pub(crate) fn log_of(&self, workload: Option<&str>) -> Option<Log<'_>> {
        let named = |replica: &&Replica| workload.is_none_or(|name| replica.is_named(name));
        self.set.replicas.iter().filter(named).find_map(|replica| {
            let place = match replica.exit() {
                Some(exit) => LogPlace::Kept(&exit.lines),
                None => LogPlace::Live(replica.on().and(replica.request())?),
            };
            Some(Log { replica: &replica.workload().name, place })
        })
    }

    /// Says why the named workload or replica, or else any, has no place although it should run.
    pub(crate) fn wait_of(&self, workload: Option<&str>) -> Option<String> {
        let is_named = |it: &Replica| workload.is_none_or(|name| it.is_named(name));
        let unplaced =
            self.set.replicas.shown().filter(|(_, it)| is_named(it) && it.on().is_none() && it.exit().is_none());
        unplaced
            .filter(|_| self.set.is_live())
            .find_map(|(_, it)| self.placer.standing_of(&self.set, it, false).problem)
    }

    pub(crate) fn tasks(&self) -> Option<TasksView> {
        let batch = self.batch.as_ref()?;
        Some(batch.counts(&self.set))
    }

    /// Returns whether nothing of a live intent runs until its user says so.
    fn is_stopped(&self) -> bool {
        let by_command = self.set.has_stopped_parts();
        self.set.is_live()
            && self.set.replicas.iter().all(|it| it.is_service() || by_command && it.has_succeeded())
            && self.intent().schedules.iter().all(|it| by_command && it.suspended)
    }

    fn job_wait(&self) -> Option<&str> {
        self.batch.as_ref().filter(|_| self.set.is_live())?.delay()
    }

    /// Returns whether the job has begun, and has a slot.
    fn has_working_job(&self) -> bool {
        self.batch.as_ref().is_some_and(Batch::has_begun) && self.set.replicas.placed_slots() > 0
    }

    /// Returns the state of the intent, without the cost of a sentence.
    pub(crate) fn condition(&self) -> Condition {
        match self.set.target() {
            TargetState::Live if self.volume_move.is_some() => Condition::Starting,
            TargetState::Live if self.is_stopped() => Condition::Stopped,
            TargetState::Live => {
                let works = self.has_working_job();
                // An intent with schedules waits for their times.
                let schedules = (!self.set.intent().schedules.is_empty()).then_some(Condition::Running);
                let address = self.endpoints.address_trouble(&self.set).map(|_| Condition::Starting);
                let replicas = self.set.replicas.shown().map(|(_, replica)| self.set.condition_of(replica, works));
                replicas.chain(schedules).chain(address).max().unwrap_or_default()
            }
            TargetState::Failed => Condition::Failed,
            TargetState::Deleting { .. } if self.phase() == Phase::Deleted => Condition::Deleted,
            TargetState::Deleting { .. } => Condition::Stopped,
        }
    }

    /// Returns the state of the intent, with the most urgent problem of its replicas.
    pub(crate) fn standing(&self) -> Standing {
        let condition = self.condition();
        let problem = self.placer.problem(&self.set, self.has_working_job()).or_else(|| match condition {
            // After a start of this node, only the stored reason is left.
            Condition::Failed | Condition::Waiting => self.reason().map(str::to_owned),
            Condition::Running => self.schedules.trouble().map(str::to_owned),
            Condition::Starting => self.endpoints.address_trouble(&self.set).map(str::to_owned),
            Condition::Deleted => self.set.custody.has_data_to_delete().then(|| {
                "its data will be deleted as soon as its provider is available. If the provider stays unreachable, \
                 ask the provider's owner to delete the data with `tombolo release --delete-data`"
                    .to_owned()
            }),
            Condition::Stopped => self.set.custody.unconfirmed_stop().map(|name| {
                format!(
                    "the provider of {name} \
                 hasn't confirmed the stop. If {name} is still running, it will stop as soon as the provider can be \
                 reached"
                )
            }),
            Condition::Done | Condition::Restarting | Condition::Silent => None,
        });
        let restarts = self.set.replicas.restarts();
        let moving = self.move_progress();
        let problem = if self.volume_move.is_some() { moving } else { problem.or(moving) };
        let problem = self.job_wait().map(str::to_owned).or(problem);
        let deadline = self.placer.queue.queue_deadline(&self.set);
        let expects_capacity = self.placer.queue.expects_capacity(&self.set);
        Standing { condition, restarts, problem, deadline, expects_capacity }
    }

    /// Returns whether no task has run, so that the job can change without losing results.
    pub(crate) fn is_untouched(&self) -> bool {
        !self.set.timeline.has_run() && self.tasks().is_some_and(|tasks| tasks.succeeded + tasks.failed == 0)
    }
}
