//! The life of one intent, from its arrival until everything is released.

mod moves;
mod reports;
mod responses;
mod rows;
mod updates;
mod views;

use kernel::{ClockCorrection, ContractId, IntentId, Rebase, Time};
use rear_proto::{Code, Refusal, Row, Table};

use crate::{
    accounts::Accounts,
    batch::{after::JobStage, state::Batch},
    context::{Context, Timer, TimerKind},
    copies::Copies,
    endpoints::addresses::Endpoints,
    intent::Intent,
    job_ends::JobEnds,
    messages::{Effect, Repair},
    replica::{data::volume_move::VolumeMove, placer::Placer, set::ReplicaSet},
    rollout::{proposal::Proposal, submissions::Submissions},
    schedule_times::ScheduleTimes,
    view::Phase,
};

/// The parts of an intent. Each part owns its state, and gets the other parts that it needs as arguments.
#[derive(Debug)]
pub(crate) struct IntentState {
    pub(crate) set: ReplicaSet,
    pub(crate) placer: Placer,
    /// Set if a workload has tasks.
    pub(crate) batch: Option<Batch>,
    pub(crate) job_ends: JobEnds,
    pub(crate) endpoints: Endpoints,
    pub(crate) accounts: Accounts,
    pub(crate) schedules: ScheduleTimes,
    pub(crate) submissions: Submissions,
    /// A change that waits for providers to confirm that they have room for it.
    pub(crate) proposal: Option<Box<Proposal>>,
    /// A change that waits for volumes to be copied to new places, or restored from a backup.
    pub(crate) volume_move: Option<Box<VolumeMove>>,
    copies: Copies,
    /// Why the latest move has failed, as a sentence for the user.
    pub(crate) move_failure: Option<String>,
}

impl IntentState {
    pub(crate) fn new(id: IntentId, intent: Intent, arrived: Time, contract: Option<ContractId>) -> Self {
        Self {
            batch: Batch::of(&intent),
            schedules: ScheduleTimes::of(&intent, arrived),
            set: ReplicaSet::new(id, intent, arrived, contract),
            placer: Placer::default(),
            job_ends: JobEnds::default(),
            endpoints: Endpoints::default(),
            accounts: Accounts::default(),
            submissions: Submissions::default(),
            proposal: None,
            volume_move: None,
            copies: Copies::default(),
            move_failure: None,
        }
    }

    /// Finishes the handling of one event: lets each part react to the changes, then writes and reports them.
    pub(crate) fn close(&mut self, cx: &mut Context<'_>) {
        self.tend_move(cx);
        self.placer.follow_order(cx, &mut self.set);
        self.placer.queue.leave_line(&self.set);
        if let Some(batch) = &mut self.batch {
            batch.tend_job(cx, &mut self.set, &mut self.placer);
            batch.update_spending(cx, &self.set);
        }
        self.job_ends.follow(cx, self.batch.as_mut(), &self.set);
        self.placer.queue.update_line(cx, &self.set, self.placer.swaps_contract(&self.set));
        self.placer.withdraw_standbys(cx, &self.set);
        self.placer.tend_data(cx, &mut self.set);
        self.order_copies(cx);
        self.set.follow_runs();
        if self.phase() == Phase::Deleted {
            self.set.reasons.clear();
            self.set.log_histories.clear();
        }
        self.set.log_histories.save(cx);

        if !self.is_over()
            && let Some(batch) = &mut self.batch
        {
            batch.save_job(cx, &mut self.set);
        }
        if std::mem::take(&mut cx.is_dirty) {
            if self.is_over() {
                self.drop_rows(cx);
            } else {
                self.set.update_inventory(cx.now);
                cx.emit(Effect::Keep(Row::put(Table::Intents, self.set.id().as_bytes(), &self.record())));
                self.set.replicas.save_exits(cx);
            }
        }

        self.accounts.request_accounts(cx, &self.set);
        if std::mem::take(&mut cx.changed) {
            self.check_schedules_now(cx);
            cx.emit(Effect::Changed { intent: self.set.id() });
        }
    }

    /// Returns whether the intent was deleted, and nothing of it is left.
    pub(crate) fn is_over(&self) -> bool {
        self.set.is_over() && self.placer.visits.are_released() && self.job_ends.is_empty()
    }

    pub(crate) fn intent(&self) -> &Intent {
        self.set.intent()
    }

    /// Returns the versions of the intent whose images and files must stay available: the current version, and the
    /// version that a move will switch to.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &Intent> {
        let next = self.volume_move.as_ref().map(|volume_move| &volume_move.intent);
        std::iter::once(self.set.full_intent()).chain(next)
    }

    pub(crate) fn follow_clock(&mut self, cx: &mut Context<'_>, correction: &ClockCorrection) {
        self.set.rebase_times(cx, correction);
        self.placer.queue.rebase(correction);
        self.placer.visits.rebase(correction);
        self.batch.rebase(correction);
        if let Some(volume_move) = &mut self.volume_move {
            volume_move.rebase(correction);
        }
        self.copies.rebase(correction);
        self.accounts.rebase(correction);
    }

    /// Resumes after a restart of this node.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>) {
        self.set.note_resumption(cx);
        if let Some(batch) = &mut self.batch {
            batch.resume_job(cx, &mut self.set);
        }
        self.placer.reclaim(cx, &mut self.set);
    }

    /// Deletes the intent. Providers keep its data for a while, unless `deletes_data`.
    pub(crate) fn delete(&mut self, cx: &mut Context<'_>, deletes_data: bool) {
        if let Some(proposal) = self.proposal.take() {
            proposal.refuse(cx, None, Code::Closed, "it is being deleted");
        }
        let was = self.phase();
        self.set.stop_all(cx, was, deletes_data);
    }

    pub(crate) fn delete_data(&mut self, cx: &mut Context<'_>) -> Result<(), Refusal> {
        let phase = self.phase();
        self.placer.abandon_data(cx, &mut self.set, phase)
    }

    /// Handles the job's timer: deletes an ended job whose results have expired, and otherwise updates the plans of
    /// the job's workers.
    pub(crate) fn job_due(&mut self, cx: &mut Context<'_>) {
        match &mut self.batch {
            Some(batch) if batch.has_expired(cx.now) && self.set.has_ended() => self.delete(cx, false),
            Some(batch) => batch.renew_plans(&mut self.set),
            None => {}
        }
    }

    /// Returns when the intent's job has ended, if its results have yet to be fetched.
    pub(crate) fn unfetched_since(&self) -> Option<Time> {
        self.batch.as_ref()?.unfetched_since(&self.set)
    }

    /// Returns whether the intent may be removed to make space.
    ///
    /// Intents that have data at providers stay, since they are the only record of where that data is. So do jobs whose
    /// results have yet to be fetched, or to be passed to a later job.
    pub(crate) fn is_dispensable(&self) -> bool {
        let has_needed_results = self.unfetched_since().is_some() || self.awaited_by().is_some();
        self.set.has_ended() && !self.set.custody.has_data_elsewhere() && !has_needed_results
    }

    pub(crate) fn job_stage(&self) -> Option<JobStage> {
        Some(self.batch.as_ref()?.stage(&self.set))
    }

    /// Returns the name of a later job that waits for the results of the intent's job.
    pub(crate) fn awaited_by(&self) -> Option<&String> {
        self.batch.as_ref()?.awaited_by.as_ref()
    }

    /// Returns the parts that a command about tasks acts on.
    ///
    /// # Errors
    /// If the intent has no tasks, or is deleted.
    pub(crate) fn job_parts(&mut self) -> Result<(&mut Batch, &mut ReplicaSet, &mut Placer), Refusal> {
        let name = &self.set.intent().name;
        if self.set.is_deleting() {
            return Err(Refusal::new(Code::NotFound, format!("job '{name}' has been deleted")));
        }
        let Some(batch) = &mut self.batch else {
            return Err(Refusal::new(Code::NotFound, format!("workload '{name}' has no tasks")));
        };
        Ok((batch, &mut self.set, &mut self.placer))
    }

    pub(crate) fn retry_job(&mut self, cx: &mut Context<'_>, repair: Repair) -> Result<(), Refusal> {
        let logins = repair.logins;
        let (batch, set, placer) = self.job_parts()?;
        batch.retry_tasks(cx, set, placer, repair)?;
        self.submissions.renew_job_pulls(&mut self.set, logins);
        Ok(())
    }

    /// Makes the manager check this intent's schedules. If this intent is itself a run of a schedule, and has ended or
    /// is being deleted, the manager checks the schedules of the intent that started the run instead.
    pub(crate) fn check_schedules_now(&self, cx: &mut Context<'_>) {
        let intent = match &self.set.intent().run {
            Some(run) if self.phase().has_ended() || self.set.is_deleting() => run.of,
            None if !self.set.intent().schedules.is_empty() => self.set.id(),
            Some(_) | None => return,
        };
        cx.timers.set(Timer { intent, due: TimerKind::Schedules }, cx.now);
    }
}
