//! Runs tasks again that have failed, were left by a stop, or whose stored result is gone.

use rear_proto::{Code, Refusal, workload::Status};

use super::Providers;
use crate::{
    context::Context,
    intent::Image,
    intent_state::{IntentState, TargetState, data::SLOT_RETRIES, waiting::Search},
    messages::Repair,
};

impl IntentState {
    /// Runs the failed tasks again, and those that a stopped job has left.
    ///
    /// # Errors
    /// If the intent has no tasks, all have succeeded, the job is stopping, or the repair can't be applied.
    pub(crate) fn retry_tasks(&mut self, context: &mut Context<'_>, repair: Repair) -> Result<(), Refusal> {
        let name = self.intent.name.clone();
        let job = self.job_mut()?;
        if job.table.succeeded() == job.table.count() {
            return Err(Refusal::new(Code::Closed, format!("all tasks of '{name}' have succeeded")));
        }
        if job.stopping.is_some() {
            let text = format!("job '{name}' is still stopping: run 'tombolo job wait {name}', then try again");
            return Err(Refusal::new(Code::Closed, text));
        }
        let had_ended = job.end.is_some();
        let logins = repair.logins;
        self.repair(repair, had_ended)?;
        self.renew_job_pulls(logins);
        if had_ended {
            self.slots().for_each(|index| self.reset_slot(index));
        }
        let job = self.job_mut()?;
        job.table.retry();
        job.providers = Providers::default();
        (job.end, job.began, job.failed_attempts, job.unstarted, job.is_unsaved) = (None, None, 0, 0, true);
        self.show_job_end();
        let had_failed = std::mem::replace(&mut self.target, TargetState::Live) == TargetState::Failed;
        if had_failed && !self.has_run {
            // It has as much time to find capacity as a new one.
            (self.arrived, self.search) = (context.now, Search::default());
        }
        for index in 0..self.replicas.len() {
            let replica = &self.replicas[index];
            if replica.is_closed_slot() && replica.awaits_data() {
                self.return_to_results(context, index);
            } else if had_failed && replica.slot.is_none() && !replica.has_succeeded()
                || replica.is_service() && replica.exit.is_some()
            {
                self.run_again(context, index);
            }
        }
        self.advance(context);
        (self.reason, self.is_dirty, self.changed) = (None, true, true);
        Ok(())
    }

    /// Changes the intent without touching the table of tasks.
    fn repair(&mut self, Repair { input, memory, time, storage, .. }: Repair, has_ended: bool) -> Result<(), Refusal> {
        let (mut intent, name) = (self.intent.clone(), &self.intent.name);
        if input.is_some() {
            let text = || format!("job '{name}' has no working folder: run it again with 'tombolo job run --in'");
            intent.worker_mut().ok_or_else(|| Refusal::new(Code::Malformed, text()))?.input = input;
        }
        for workload in intent.workloads.iter_mut().filter(|it| it.tasks.is_some()).map(|it| &mut it.workload) {
            workload.resources.memory = memory.unwrap_or(workload.resources.memory);
            workload.resources.storage = storage.unwrap_or(workload.resources.storage);
            workload.wall = time.or(workload.wall);
            // The container of a manifest has a limit of its own.
            if let (Image::Pod(pod), Some(memory)) = (&mut workload.image, memory)
                && let [container] = &mut pod.containers[..]
                && !container.memory.is_zero()
            {
                container.memory = memory;
            }
        }
        if intent == self.intent {
            return Ok(());
        }
        if !has_ended {
            let text =
                format!("job '{name}' can't be changed while it runs: stop it first with 'tombolo job stop {name}'");
            return Err(Refusal::new(Code::Closed, text));
        }
        intent.check().map_err(|invalid| Refusal::new(Code::Malformed, invalid.to_string()))?;
        if let (Some(job), Some((_, tasks))) = (&mut self.job, intent.job()) {
            job.limits.clone_from(tasks);
        }
        self.intent = intent;
        Ok(())
    }

    /// Opens a slot at the provider that has kept its results.
    fn return_to_results(&mut self, context: &mut Context<'_>, index: usize) {
        let replica = &mut self.replicas[index];
        (replica.result_retries, replica.losses) = (SLOT_RETRIES, 0);
        replica.slot.iter_mut().for_each(|slot| (slot.has_reported, slot.is_unreported) = (true, true));
        self.start_attempt(context, index);
        self.await_reports(context);
    }

    /// Takes back the success of tasks whose stored results are gone.
    ///
    /// # Errors
    /// If the intent has no tasks.
    pub(crate) fn lose_results(&mut self, context: &mut Context<'_>, tasks: &[u32]) -> Result<(), Refusal> {
        let job = self.job_mut()?;
        let runs_again = job.end.is_none() && job.stopping.is_none() && !job.runs_once;
        let lost = tasks.iter().filter(|task| job.table.lose_result(**task, runs_again)).count();
        if let (Some((ended, Status::Succeeded)), 1..) = (&job.end, lost) {
            let (ended, reason) =
                (*ended, "stored results are missing or damaged: 'tombolo job retry' computes them again");
            self.note_job_end(ended, Status::Failed { reason: reason.into() });
            // The intent's other workloads keep running.
            match self.failure() {
                Some(why) if self.replicas.iter().all(|replica| replica.exit.is_some()) => self.fail(context, why),
                why => (self.reason, self.is_dirty) = (why.map(Into::into), true),
            }
        }
        self.changed |= lost > 0;
        Ok(())
    }
}
