//! Takes all parts of an intent through an update.

use kernel::RequestId;
use rear_proto::{Code, Refusal};

use super::IntentState;
use crate::{
    batch::state::Batch,
    context::Context,
    intent::Intent,
    rollout::{
        plan::{Rollout, unproven_isolation},
        proposal::Proposal,
        revision::Revision,
    },
};

impl IntentState {
    /// Checks that a command may change the intent.
    pub(crate) fn check_live(&self) -> Result<(), Refusal> {
        self.check_restored()?;
        if self.volume_move.is_some() {
            let text = format!(
                "'{}' is moving: wait until the move has finished, or cancel it by submitting the workload's previous \
                 version",
                self.intent().name
            );
            return Err(Refusal::new(Code::Unavailable, text));
        }

        // A workload that is scaled to zero has no say in the phase. If only successful jobs remain, the intent seems
        // to have ended, but the user must still be able to scale that workload up again.
        let is_paused = self.set.is_live() && self.intent().workloads.iter().any(|component| component.replicas == 0);
        let has_ended = self.phase().has_ended() && !is_paused;
        if has_ended || self.set.is_deleting() {
            let can_retry = self.intent().job().is_some() && !self.set.is_deleting();
            let remedy = if can_retry { "resume it with `tombolo job retry`" } else { "submit it again" };
            let text = format!("workload '{}' has ended or is ending: {remedy}", self.intent().name);
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(())
    }

    /// Refuses changes while a backup is being restored. Any change would cancel the restore, and let the services
    /// start with empty volumes.
    fn check_restored(&self) -> Result<(), Refusal> {
        let Some(number) = self.volume_move.as_ref().and_then(|volume_move| volume_move.backup()) else {
            return Ok(());
        };
        let text = format!(
            "'{0}' is being restored from backup {number}: wait until the restore has finished, or cancel it with `tombolo delete \
             {0}`",
            self.intent().full_name()
        );
        Err(Refusal::new(Code::Unavailable, text))
    }

    /// Checks a change, and asks the providers that must agree to it.
    pub(crate) fn propose(&mut self, cx: &mut Context<'_>, mut proposal: Proposal) -> Result<(), Refusal> {
        self.check_restored()?;
        if self.proposal.is_some() {
            let text = format!("another change to '{}' is in progress: try again in a few seconds", self.intent().name);
            return Err(Refusal::new(Code::Unavailable, text));
        }
        self.set.update_inventory(cx.now);
        Rollout::plan(&self.set, &proposal.revision)?.probe(cx, &mut proposal);
        self.proposal = Some(Box::new(proposal));
        Ok(())
    }

    /// Handles a provider's answer to the question whether it has room for a changed replica.
    pub(crate) fn probed(&mut self, cx: &mut Context<'_>, request: RequestId, refusal: Option<&Refusal>) {
        self.set.probed(cx, request, refusal.is_none());
        let Some(mut proposal) = self.proposal.take_if(|proposal| proposal.awaits(request)) else { return };
        if let Some(refusal) = refusal {
            let cause = refusal.text();
            let why = if unproven_isolation(&self.set, &proposal.revision.intent).next().is_some() {
                format!(
                    "the cluster that stores the workload's data hasn't confirmed that it can run it within its networks \
                     ({cause}), so the workload keeps running as before. Ask the cluster's operator to run `tombolo \
                     doctor`, or move the workload to another provider"
                )
            } else {
                format!(
                    "the provider that stores the workload's data can't grant the requested resources ({cause}), so the \
                     workload keeps running as before. Request fewer resources, or ask the provider for more capacity"
                )
            };
            return proposal.refuse(cx, Some(request), refusal.code(), &why);
        }
        proposal.confirm(request);
        self.proposal = Some(proposal);
    }

    /// Refuses the proposed change because a provider has not answered in time.
    pub(crate) fn probes_overdue(&mut self, cx: &mut Context<'_>) {
        if let Some(proposal) = self.proposal.take() {
            proposal.refuse(
                cx,
                None,
                Code::Timeout,
                "the provider that stores the workload's data is not responding. Try again when it is back",
            );
        }
    }

    /// Replaces the intent with a changed version.
    ///
    /// # Errors
    /// If [`Rollout::plan`] refuses the change.
    pub(crate) fn update(&mut self, cx: &mut Context<'_>, revision: &Revision) -> Result<(), Refusal> {
        let mut rollout = Rollout::plan(&self.set, revision)?;
        self.endpoints.keep_addresses(&self.set, rollout.intent());
        self.schedules.follow_update(cx.now, self.set.intent(), rollout.intent());
        self.submissions.follow_update(self.set.intent(), rollout.intent());
        if !self.set.intent().place.implies(&revision.intent.place) {
            self.set.custody.leave_container_files(&revision.settled);
        }

        let old_intent = self.set.full_intent().clone();
        rollout.stop_old(cx, &mut self.set);
        if !rollout.keeps_job() {
            if let Some(batch) = &mut self.batch {
                batch.discard(cx, &mut self.set);
            }
            self.batch = Batch::succeeding(cx, rollout.intent());
        }

        let claims = rollout.switch(cx, &mut self.set);
        self.set.log_histories.follow_update(&old_intent, &revision.intent);
        if let Some(batch) = &mut self.batch {
            batch.renumber_slots(&self.set);
        }
        self.endpoints.move_ports(cx, &mut self.set);
        self.placer.start_new(cx, &mut self.set, &claims);
        Ok(())
    }

    /// Starts a deleted or ended intent again, including the services that were stopped.
    pub(crate) fn restore_deleted(&mut self, cx: &mut Context<'_>) -> Result<(), Refusal> {
        let phase = self.phase();
        self.placer.return_to_data(cx, &mut self.set, phase)?;
        if self.set.has_stopped_parts() {
            // An empty list of names starts all services.
            self.update(cx, &Revision::start(&self.set, &[])?)?;
        }
        Ok(())
    }

    /// Replaces the job with its `plain` form, which runs without a worker.
    pub(crate) fn drop_worker(&mut self, cx: &mut Context<'_>, plain: Intent) {
        let is_replaced = self.replace_waiting_job(cx, plain);
        if is_replaced {
            self.placer.queue.note_dropped_worker();
        }
    }

    /// Replaces a job that has never run, and returns whether it could. The job keeps its time of arrival, and so the
    /// deadline of its wait for capacity.
    pub(crate) fn replace_waiting_job(&mut self, cx: &mut Context<'_>, job: Intent) -> bool {
        let arrived = self.set.timeline.arrived();
        let updated = self.update(cx, &Revision::submission(job, false));
        match updated {
            Ok(()) => self.set.timeline.arrive_at(arrived),
            Err(_) => self.placer.queue.record_survey(None),
        }
        updated.is_ok()
    }
}
