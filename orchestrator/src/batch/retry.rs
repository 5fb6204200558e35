//! Runs tasks again that have failed, were left by a stop, or whose stored result is gone.

use rear_proto::{Code, Refusal, workload::Status};

use super::{evidence::Providers, growth::Growth, slots::reset_slot, state::Batch};
use crate::{
    context::Context,
    intent::Image,
    job_providers::{fit_seats, fit_to_gpus},
    messages::Repair,
    replica::{placer::Placer, set::ReplicaSet, state::SLOT_RETRIES},
};

impl Batch {
    /// Runs the failed tasks again, and those that a stopped job has left.
    ///
    /// # Errors
    /// If all tasks have succeeded, the job is stopping, or the repair can't be applied.
    pub(crate) fn retry_tasks(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        repair: Repair,
    ) -> Result<(), Refusal> {
        let name = set.intent().full_name();

        if self.table.succeeded() == self.table.count() {
            return Err(Refusal::new(Code::Closed, format!("all tasks of '{name}' have succeeded")));
        }
        if self.stopping.is_some() {
            let text = format!("job '{name}' is still stopping: run 'tombolo job wait {name}', then try again");
            return Err(Refusal::new(Code::Closed, text));
        }

        let had_ended = self.end.is_some();
        self.repair(set, repair, had_ended)?;
        if had_ended {
            for index in set.replicas.slots() {
                reset_slot(set, index);
            }
        }

        self.table.retry(|_| true);
        self.growth = Growth::Possible;
        self.providers = Providers::default();
        self.end = None;
        self.fetched = None;
        self.is_stopped_by_user = false;
        self.began = None;
        self.failed_attempts = 0;
        self.unstarted = 0;
        self.is_unsaved = true;
        self.show_job_end(set);

        let had_failed = placer.revive(set, cx.now);
        for index in 0..set.replicas.len() {
            let replica = &set[index];
            // The intent's failure has stopped its other workloads, and the job's end has closed its accounts.
            let was_stopped = had_failed && !replica.is_slot() && !replica.has_succeeded();
            let is_closed_account = replica.is_service() && replica.exit().is_some();
            let has_left_results = replica.is_closed_slot() && replica.awaits_data();
            if has_left_results && set.intent().awaits_jobs() {
                // The slot would run further tasks with an input that lacks the results of the earlier jobs.
                set.close_slot(cx, index);
            } else if has_left_results {
                self.return_to_results(cx, set, placer, index);
            } else if was_stopped || is_closed_account {
                placer.run_again(cx, set, index);
            }
        }
        placer.advance(cx, set);
        set.reasons.clear();
        cx.mark_changed();
        Ok(())
    }

    /// Applies the changes that come with a retry to the intent, without touching the table of tasks.
    fn repair(
        &mut self,
        set: &mut ReplicaSet,
        Repair { input, commit, cpu, memory, gpu, time, storage, resumes, providers, .. }: Repair,
        has_ended: bool,
    ) -> Result<(), Refusal> {
        let mut intent = set.intent().clone();
        let name = set.intent().full_name();
        if input.is_some() {
            let Some(worker) = intent.worker_mut() else {
                let text = format!("job '{name}' has no working folder: run it again with 'tombolo job run --in'");
                return Err(Refusal::new(Code::Malformed, text));
            };
            if worker.input != input || worker.commit != commit {
                worker.replacements = worker.replacements.saturating_add(1);
            }
            worker.input = input;
            worker.has_earlier_results = false;
            worker.own_input = None;
            worker.commit = commit;
        }
        if resumes {
            let Some(worker) = intent.worker_mut() else {
                return Err(Refusal::new(Code::Malformed, format!("job '{name}' has no working folder to resume in")));
            };
            worker.resume = true;
        }
        if let Some(worker) = intent.worker_mut().filter(|worker| worker.has_released_results()) {
            worker.has_earlier_results = false;
            worker.own_input = None;
        }
        for component in intent.workloads.iter_mut().filter(|component| component.tasks.is_some()) {
            if let Some(tasks) = &mut component.tasks {
                tasks.default_cpu &= cpu.is_none();
                tasks.default_memory &= memory.is_none();
            }
            let workload = &mut component.workload;
            workload.resources.cpu = cpu.unwrap_or(workload.resources.cpu);
            workload.resources.gpu = gpu.unwrap_or(workload.resources.gpu);
            workload.resources.memory = memory.unwrap_or(workload.resources.memory);
            workload.resources.storage = storage.unwrap_or(workload.resources.storage);
            workload.wall = time.or(workload.wall);
            // The container of a manifest has limits of its own.
            if let Image::Pod(pod) = &mut workload.image
                && let [container] = &mut pod.containers[..]
            {
                for (own, new) in [(&mut container.cpu, cpu), (&mut container.memory, memory)] {
                    *own = new.filter(|_| !own.is_zero()).unwrap_or(*own);
                }
                // It then gets all GPUs of the workload.
                if gpu.is_some() {
                    container.gpus = 0;
                }
            }
        }
        if let Some(gpu) = gpu {
            if gpu.is_zero() {
                intent.place.gpu = Default::default();
            }
            // The share of another part of a card has another size.
            intent.reset_default_amounts();
            fit_to_gpus(&mut intent, &providers);
        } else {
            fit_seats(&mut intent, &providers);
        }

        if intent == *set.intent() {
            return Ok(());
        }
        if !has_ended && !set.intent().awaits_jobs() {
            let text =
                format!("job '{name}' can't be changed while it runs: stop it first with 'tombolo job stop {name}'");
            return Err(Refusal::new(Code::Closed, text));
        }
        intent.check().map_err(|invalid| Refusal::new(Code::Malformed, invalid.to_string()))?;

        if let Some((_, tasks)) = intent.job() {
            self.limits.clone_from(tasks);
        }
        *set.intent_mut() = intent;
        // The results of earlier jobs must be added to the new input.
        self.earlier = None;
        Ok(())
    }

    /// Opens a slot at the provider that has kept its results.
    fn return_to_results(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer, index: usize) {
        let replica = &mut set[index];
        replica.seek_results(SLOT_RETRIES);
        replica.reset_backoff();
        if let Some(slot) = replica.slot_mut() {
            slot.expect_results();
        }
        placer.start_attempt(cx, set, index);
        self.await_reports(cx);
    }

    /// Takes back the success of tasks whose stored results are gone.
    pub(crate) fn lose_results(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &Placer, tasks: &[u32]) {
        let runs_again = self.end.is_none() && self.stopping.is_none() && !self.runs_once;
        let mut has_lost_any = false;
        for task in tasks {
            if self.table.lose_result(*task, runs_again) {
                has_lost_any = true;
            }
        }
        if !has_lost_any {
            return;
        }

        // A job that had succeeded has failed after all.
        if let Some((ended, Status::Succeeded)) = self.end {
            let reason = "stored results are missing or damaged: 'tombolo job retry' computes them again";
            self.note_job_end(cx, set, ended, Status::Failed { reason: reason.into() });
            // The whole intent only fails if all its replicas have ended. Other workloads keep running.
            match set.replicas.failure() {
                Some(why) if set.replicas.iter().all(|replica| replica.exit().is_some()) => placer.fail(cx, set, why),
                why => {
                    set.reasons.replace(why);
                    cx.is_dirty = true;
                }
            }
        }
        cx.changed = true;
    }
}
