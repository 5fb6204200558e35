//! A job that waits for *earlier* jobs, and gets their results as part of its input.
//!
//! ```text
//!  waiting ── all earlier jobs have succeeded ──► gathering ── the daemon reports the new input ──► running
//! ```
//! It opens no slot until then. Only the last step is stored, so a node that restarts gathers the results again.
//! `manager/after.rs` tells the job how its earlier jobs are doing.

use kernel::Quantity;
use rear_proto::workload::Status;

use super::state::{Batch, EarlierJobs};
use crate::{
    context::Context,
    intent::OwnInput,
    messages::{Effect, Gathered, JobOrder},
    replica::{placer::Placer, set::ReplicaSet},
};

/// A job's storage grows in these steps, so that jobs with small results have the same need, and wait in one queue.
const STORAGE_STEP: u64 = 16 << 20;

/// How far a job has come, as far as other jobs are concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobStage {
    /// It needs earlier jobs, and has yet to learn how they are doing.
    Unexamined,
    Waiting,
    Running,
    Succeeded,
    Failed,
    Deleted,
}

impl Batch {
    pub(crate) fn stage(&self, set: &ReplicaSet) -> JobStage {
        match &self.end {
            _ if set.is_deleting() => JobStage::Deleted,
            Some((_, Status::Succeeded)) => JobStage::Succeeded,
            Some(_) => JobStage::Failed,
            None if !set.intent().awaits_jobs() => JobStage::Running,
            None if self.earlier.is_none() => JobStage::Unexamined,
            None => JobStage::Waiting,
        }
    }

    /// Returns what the job waits for, if that is earlier jobs or their results.
    pub(super) fn earlier_wait(&self) -> Option<&str> {
        match self.earlier.as_ref()? {
            EarlierJobs::Pending(sentence) | EarlierJobs::Blocked(sentence) | EarlierJobs::Unusable(sentence) => {
                Some(sentence)
            }
            EarlierJobs::Succeeded(_) => Some("adding the results of the earlier jobs to its input"),
        }
    }

    /// Returns why the job can't start until its user retries an earlier one.
    pub(super) fn blocked(&self, set: &ReplicaSet) -> Option<&str> {
        let Some(EarlierJobs::Blocked(sentence)) = &self.earlier else { return None };
        (self.stage(set) == JobStage::Waiting).then_some(sentence)
    }

    /// Acts on a change of the earlier jobs.
    pub(crate) fn follow_earlier(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, earlier: EarlierJobs) {
        match &earlier {
            EarlierJobs::Pending(_) | EarlierJobs::Blocked(_) => {}
            EarlierJobs::Succeeded(jobs) => {
                let input = set.intent().worker().and_then(|worker| worker.input.clone());
                cx.emit(Effect::Job(JobOrder::Gather { intent: cx.intent, input, jobs: jobs.clone() }));
            }
            EarlierJobs::Unusable(why) => self.begin_stop(cx, set, why.as_str().into()),
        }
        self.earlier = Some(earlier);
        cx.changed = true;
    }

    /// Starts the job with the input that the daemon has made of `original` and the results of the earlier jobs.
    pub(crate) fn gathered(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        original: Option<&str>,
        result: Result<Gathered, String>,
    ) {
        // Since the order, the job may have been stopped or given other files, or an earlier job may have lost results.
        let is_gathering =
            self.stage(set) == JobStage::Waiting && matches!(self.earlier, Some(EarlierJobs::Succeeded(_)));
        let has_same_input = set.intent().worker().is_some_and(|worker| worker.input.as_deref() == original);
        if !is_gathering || !has_same_input {
            return;
        }
        let Gathered { input, size } = match result {
            Ok(gathered) => gathered,
            Err(why) => {
                let why = format!("cannot add the results of the earlier jobs to its input: {why}");
                return self.begin_stop(cx, set, why.into());
            }
        };

        let Some(worker) = self.limits.worker.as_mut() else { return };
        let size = size.next_multiple_of(STORAGE_STEP);
        let growth = size.saturating_sub(worker.earlier_size.unwrap_or(0));
        worker.earlier_size = worker.earlier_size.max(Some(size));
        let own = std::mem::replace(&mut worker.input, input);
        worker.own_input = (own != worker.input).then_some(OwnInput { reference: own });
        worker.has_earlier_results = true;
        for component in &mut set.intent_mut().workloads {
            let storage = &mut component.workload.resources.storage;
            *storage = Quantity::bytes(storage.to_units().saturating_add(growth));
            component.tasks = Some(self.limits.clone());
        }
        self.earlier = None;
        placer.wait_anew(set, cx.now);
        cx.mark_changed();
    }

    /// Lets the library drop the earlier results of a job that has succeeded. If it has to run again, it waits for them anew.
    pub(super) fn release_earlier_results(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let Some(worker) = self.limits.worker.as_mut() else { return };
        let Some(own) = &worker.own_input else { return };
        worker.input.clone_from(&own.reference);
        for component in &mut set.intent_mut().workloads {
            component.tasks = Some(self.limits.clone());
        }
        cx.mark_changed();
    }
}
