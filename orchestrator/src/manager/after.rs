//! Connects the jobs that wait with their earlier jobs, whose results must stay until the wait is over.
//!
//! The earlier jobs of a job are those that it names, and their earlier jobs in turn. A job can only name jobs that
//! exist before it, so there are no cycles.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, planted::Bug};
use rear_proto::{Code, Refusal};

use super::Manager;
use crate::{
    batch::{after::JobStage, state::EarlierJobs},
    intent::{Intent, MAX_EARLIER_JOBS},
    intent_state::IntentState,
    messages::Effect,
};

/// The most earlier jobs that a status names.
const MAX_NAMED: usize = 3;

impl Manager {
    /// Refuses an intent whose job could never get the results of its earlier jobs.
    pub(super) fn check_earlier_jobs(&self, intent: &Intent) -> Result<(), Refusal> {
        for id in intent.earlier_jobs() {
            let earlier = self.known_intent(id).filter(|earlier| earlier.intent().user == intent.user);
            if earlier.is_none_or(|earlier| earlier.batch.is_none()) {
                let text = format!(
                    "the earlier job {id} has been deleted, or isn't one of your jobs at this node: start a new job \
                     without it"
                );
                return Err(Refusal::new(Code::NotFound, text));
            }
        }
        if self.earlier_jobs(intent).len() > MAX_EARLIER_JOBS {
            let text = format!(
                "the job would get the results of more than {MAX_EARLIER_JOBS} earlier jobs: submit it when the oldest \
                 have succeeded, and you have fetched and deleted them"
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
        Ok(())
    }

    /// Brings the waiting jobs and their earlier jobs up to date, after any event.
    pub(super) fn follow_jobs(&mut self, cx: &mut kernel::Context<'_, Effect>) {
        // A job that fails here concerns the jobs that wait for it in turn.
        while std::mem::take(&mut self.have_jobs_changed) {
            let mut news = Vec::new();
            let mut waiters = BTreeMap::<IntentId, String>::new();
            for (id, state) in &self.intents {
                let Some(batch) = &state.batch else { continue };
                if !matches!(batch.stage(&state.set), JobStage::Unexamined | JobStage::Waiting) {
                    continue;
                }
                let jobs = self.earlier_jobs(state.intent());
                waiters.extend(jobs.iter().map(|job| (job.set.id(), state.intent().name.clone())));
                let earlier = self.examine(state.intent(), &jobs);
                if batch.earlier.as_ref() != Some(&earlier) {
                    news.push((*id, earlier));
                }
            }

            for (id, earlier) in news {
                self.with(cx, id, |state, cx| {
                    if let Some(batch) = &mut state.batch {
                        batch.follow_earlier(cx, &mut state.set, earlier);
                    }
                });
            }
            let outdated = self.intents.iter().filter(|(id, state)| state.awaited_by() != waiters.get(*id));
            for id in Vec::from_iter(outdated.map(|(id, _)| *id)) {
                self.with(cx, id, |state, cx| {
                    if let Some(batch) = &mut state.batch {
                        batch.awaited_by = waiters.remove(&id);
                        cx.changed = true;
                    }
                });
            }
        }
    }

    /// Returns the earlier jobs of an intent that still exist, in the order of their submission.
    fn earlier_jobs(&self, intent: &Intent) -> Vec<&IntentState> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        let mut named = intent.earlier_jobs().to_vec();
        while let Some(id) = named.pop() {
            if seen.insert(id)
                && let Some(job) = self.known_intent(&id)
            {
                named.extend(job.intent().earlier_jobs());
                found.push(job);
            }
        }
        found.sort_by_key(|job| job.set.number());
        found
    }

    /// Returns how the earlier `jobs` of an intent are doing.
    fn examine(&self, intent: &Intent, jobs: &[&IntentState]) -> EarlierJobs {
        // An update can turn an earlier job into another kind of workload.
        if let Err(refusal) = self.check_earlier_jobs(intent) {
            return EarlierJobs::Unusable(refusal.text());
        }
        let required = self.required_jobs(intent, jobs);
        let mut pending = Vec::new();
        for job in jobs {
            match job.job_stage() {
                Some(JobStage::Succeeded) => {}
                Some(JobStage::Failed) if !required.contains(&job.set.id()) => {}
                Some(JobStage::Failed) if Bug::FollowFailure.is_active() => {}
                Some(JobStage::Failed) => {
                    let name = self.unambiguous_name(job);
                    let is_stopped = job.tasks().is_some_and(|tasks| tasks.is_stopped);
                    let fate = if is_stopped { "was stopped" } else { "has failed" };
                    return EarlierJobs::Blocked(format!(
                        "the earlier job {name} {fate}; this job starts once `tombolo job retry {name}` succeeds"
                    ));
                }
                Some(JobStage::Unexamined | JobStage::Waiting | JobStage::Running | JobStage::Deleted) | None => {
                    pending.push(*job);
                }
            }
        }
        if pending.is_empty() {
            return EarlierJobs::Succeeded(jobs.iter().map(|job| job.set.id()).collect());
        }
        // A long chain would fill the screen.
        let named = pending.iter().take(MAX_NAMED).map(|job| self.unambiguous_name(job));
        let others = (pending.len() > MAX_NAMED).then(|| format!("{} more", pending.len() - MAX_NAMED));
        let goal = if pending.iter().all(|job| required.contains(&job.set.id())) { "succeed" } else { "end" };
        EarlierJobs::Pending(format!("waiting for {} to {goal}", Vec::from_iter(named.chain(others)).join(" and ")))
    }

    /// Returns those of an intent's earlier `jobs` whose failure keeps it, or one of the others, from starting.
    fn required_jobs(&self, intent: &Intent, jobs: &[&IntentState]) -> BTreeSet<IntentId> {
        let waiting =
            jobs.iter().filter(|job| matches!(job.job_stage(), Some(JobStage::Unexamined | JobStage::Waiting)));
        let intents = waiting.map(|job| job.intent()).chain([intent]);
        let mut named = Vec::from_iter(intents.flat_map(Intent::required_jobs).copied());
        let mut required = BTreeSet::new();
        while let Some(id) = named.pop() {
            let is_new = required.insert(id);
            if is_new && let Some(job) = self.known_intent(&id) {
                named.extend(job.intent().required_jobs());
            }
        }
        required
    }

    /// Returns the name of a job, or its id if a newer intent has taken the name.
    fn unambiguous_name(&self, job: &IntentState) -> String {
        let mut newer = self.known().filter(|(_, other)| other.set.number() > job.set.number());
        let is_taken = newer.any(|(_, other)| other.intent().is_namesake(job.intent()));
        if is_taken { job.set.id().to_string() } else { job.intent().name.clone() }
    }
}
