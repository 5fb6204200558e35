//! Takes all parts of an intent through an update.

use std::collections::BTreeMap;

use rear_proto::{Code, Refusal};

use super::IntentState;
use crate::{
    batch::state::Batch,
    context::Context,
    intent::{Component, Intent},
    rollout::plan::{Rollout, UpdateKind},
};

impl IntentState {
    /// Sets the numbers of replicas of the named workloads.
    ///
    /// # Errors
    /// If a workload is unknown or has data or tasks, a number is too large, or the intent can't be changed.
    pub(crate) fn scale(&mut self, cx: &mut Context<'_>, replicas: &BTreeMap<String, u16>) -> Result<(), Refusal> {
        let mut intent = self.set.intent().clone();
        // Beside a workload without replicas, jobs that have succeeded decide the phase.
        let is_paused = self.set.is_live() && intent.workloads.iter().any(|it| it.replicas == 0);
        if self.phase().has_ended() && !is_paused || self.set.is_deleting() {
            let text = format!("intent '{}' has ended or is ending: submit it again", intent.name);
            return Err(Refusal::new(Code::Closed, text));
        }
        for (name, number) in replicas {
            let Some(component) = intent.workloads.iter_mut().find(|it| it.workload.name == *name) else {
                let known: Vec<_> = self.set.intent().workloads.iter().map(|it| it.workload.name.as_str()).collect();
                let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
                let text =
                    format!("intent '{}' has no workload '{}'; it has {known}", intent.name, name.escape_debug());
                return Err(Refusal::new(Code::NotFound, text));
            };
            if component.replicas != *number {
                check_scalable(component)?;
                component.replicas = *number;
            }
        }
        if intent == *self.set.intent() {
            return Ok(());
        }
        intent.check().map_err(|invalid| Refusal::new(Code::Malformed, invalid.why))?;
        self.update(cx, intent, UpdateKind::Scaling)
    }

    /// Replaces the intent by a changed one.
    ///
    /// # Errors
    /// If [`Rollout::plan`] refuses the change.
    pub(crate) fn update(&mut self, cx: &mut Context<'_>, intent: Intent, kind: UpdateKind) -> Result<(), Refusal> {
        let mut rollout = Rollout::plan(&mut self.set, intent, kind)?;
        self.endpoints.keep_addresses(&self.set, rollout.intent());
        self.schedules.follow_update(cx.now, self.set.intent(), rollout.intent());
        self.submissions.follow_update(self.set.intent(), rollout.intent());
        rollout.stop_old(cx, &mut self.set);
        if !rollout.keeps_job() {
            if let Some(batch) = &mut self.batch {
                batch.discard(cx, &mut self.set);
            }
            self.batch = Batch::succeeding(cx, rollout.intent());
        }
        let claimants = rollout.switch(cx, &mut self.set);
        if let Some(batch) = &mut self.batch {
            batch.renumber_slots(&self.set);
        }
        self.endpoints.move_ports(cx, &mut self.set);
        self.placer.start_new(cx, &mut self.set, &claimants);
        Ok(())
    }

    /// Replaces the job with its `plain` form, which keeps the deadline.
    pub(crate) fn drop_worker(&mut self, cx: &mut Context<'_>, plain: Intent) {
        let arrived = self.set.arrived();
        match self.update(cx, plain, UpdateKind::Submission { deletes_data: false }) {
            Ok(()) => {
                self.set.backdate(arrived);
                self.placer.queue.note_dropped_worker();
            }
            Err(_) => self.placer.queue.record_survey(None),
        }
    }
}

/// Checks that another number of replicas costs a workload neither data nor results.
fn check_scalable(Component { workload, replicas, tasks, .. }: &Component) -> Result<(), Refusal> {
    let why = if tasks.is_some() {
        "it runs tasks, so its number of replicas is managed automatically"
    } else if *replicas > 0 && workload.declares_volumes() {
        "each replica has its own volumes, so a new one would lack the data, and a removed one would lose it. To stop it for a \
         while, use `tombolo delete`, which keeps the data, and then `tombolo intents restore`"
    } else {
        return Ok(());
    };
    Err(Refusal::new(Code::Malformed, format!("cannot scale workload '{}': {why}", workload.name)))
}
