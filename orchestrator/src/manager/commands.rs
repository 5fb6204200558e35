//! Carries out users' commands: submitting, updating, controlling and deleting intents.

use kernel::{ContractId, IntentId, Ticket};
use rear_proto::{Code, Refusal};

use super::{Manager, is_live, respond};
use crate::{
    context::Context,
    intent::Intent,
    intent_state::IntentState,
    messages::{Effect, Repair, UserCommand},
    replica::kinds::capacity::CapacityState,
    rollout::{
        heirs::{Heirs, check_undivided, heirs, inherit_volumes},
        restoring::plan_restore,
        revision::Revision,
    },
    volumes::BackupContents,
};

impl Manager {
    /// Accepts a new intent, and starts its search for capacity. The intent runs on `contract` if the user has made one
    /// by hand, and first restores its volumes from `backup` if there is one.
    pub(crate) fn submit(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        id: IntentId,
        mut intent: Intent,
        contract: Option<ContractId>,
        backup: Option<BackupContents>,
    ) -> Result<(), Refusal> {
        // Repeating a submission is harmless.
        if let Some(known) = self.intents.get(&id) {
            if *known.intent() == intent {
                return Ok(());
            }
            return Err(Refusal::new(Code::KeyReused, format!("a different workload with id {id} already exists")));
        }

        intent.check().map_err(|invalid| Refusal::new(Code::Malformed, invalid.to_string()))?;
        if backup.is_some() && self.intents.values().any(|existing| is_in_the_way(existing, &intent)) {
            let text = format!(
                "'{0}' already exists: restore the backup into it with `tombolo volume restore`, or run `tombolo delete {0}` first",
                intent.full_name()
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        self.check_submission_limit(&intent)?;
        self.check_shares(&intent)?;
        self.check_earlier_jobs(&intent)?;
        if contract.is_some() {
            check_fits_manual_contract(&intent)?;
        }
        if let Some(run) = &intent.run
            && self.run(run.clone()).is_none()
        {
            let text = format!("schedule '{}' no longer exists, so it can't start a run", run.schedule);
            return Err(Refusal::new(Code::NotFound, text));
        }
        let capacity = match intent.within {
            Some(buyer) => Some(self.usable_capacity(buyer)?),
            None => None,
        };

        if self.intents.len() >= self.config.intents && !self.forget_oldest_ended(cx) {
            let text = format!("this node has reached its limit of {} workloads; delete some", self.intents.len());
            return Err(Refusal::new(Code::Overloaded, text));
        }
        if let Some(run) = intent.run.clone() {
            self.with(cx, run.of, |state, cx| state.schedules.note_run(cx, &run.schedule, run.at));
        }

        let predecessors = if contract.is_none() && backup.is_none() { self.predecessors(&intent) } else { Vec::new() };
        if let Some(latest) = predecessors.first().and_then(|id| self.intents.get_mut(id)) {
            prepare_inheritance(latest, &mut intent)?;
        }

        let mut state = IntentState::new(id, intent, cx.now, contract);
        if let Some(backup) = backup {
            let restore = plan_restore(state.intent().clone(), backup)?;
            state.set = state.set.next_version(restore.intent.clone(), &restore.stopped_before);
            state.volume_move = Some(Box::new(restore));
        }
        for earlier in predecessors {
            self.with(cx, earlier, |earlier, cx| earlier.set.bequeath(cx, &mut state.set));
        }

        self.submissions += 1;
        let number = self.submissions;
        // The new job may take the name of a job that others are waiting for.
        self.have_jobs_changed |= state.batch.is_some();
        self.intents.insert(id, state);
        self.with(cx, id, |state, cx| {
            state.placer.submit(cx, &mut state.set, number);
            if let Some(capacity) = &capacity {
                state.placer.follow_capacity(cx, &mut state.set, capacity);
            }
        });
        Ok(())
    }

    /// Returns the state of the capacity that intent `id` buys, or a refusal if no new intent can run within it.
    fn usable_capacity(&self, id: IntentId) -> Result<CapacityState, Refusal> {
        let capacity = self.intents.get(&id).map_or(CapacityState::Gone, |state| state.set.capacity());
        if matches!(capacity, CapacityState::Gone | CapacityState::Closed) {
            let text = format!("intent {id} has no capacity that other intents can use");
            return Err(Refusal::new(Code::Unavailable, text));
        }
        Ok(capacity)
    }

    /// Removes the oldest ended intent to make space for a new intent. Returns `false` if none can be removed.
    fn forget_oldest_ended(&mut self, cx: &mut kernel::Context<'_, Effect>) -> bool {
        let ended = self.intents.iter().filter(|(_, state)| state.is_dispensable());
        let Some((_, id)) = ended.map(|(id, state)| (state.set.timeline.arrived(), *id)).min() else { return false };
        let Some(state) = self.intents.remove(&id) else { return false };
        cx.emit(Effect::Changed { intent: id });

        let Self { config, me, requests, timers, revisions, line, .. } = self;
        revisions.forget(id, state.intent().user);
        state.drop_rows(&mut Context {
            now: cx.now,
            me: *me,
            config,
            requests,
            timers,
            line,
            out: cx.out,
            intent: id,
            is_dirty: false,
            changed: false,
        });
        true
    }

    /// Runs the services that have exited again, unless a later submission has taken the place of their intent.
    fn start_exited(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        id: IntentId,
        names: &[String],
    ) -> Result<(), Refusal> {
        let Some(own) = self.intents.get(&id) else { return Ok(()) };
        let is_successor = |other: &IntentState| {
            other.intent().full_name() == own.intent().full_name()
                && other.set.timeline.arrived() > own.set.timeline.arrived()
        };
        if own.volume_move.is_some() || own.phase().has_ended() && self.intents.values().any(is_successor) {
            return Ok(());
        }
        Revision::start(&own.set, names)?;
        self.try_with(cx, id, |state, cx| state.placer.start_exited(cx, &mut state.set, names))
    }

    /// Starts a deleted or ended intent again with its data, unless its name would lead to another one.
    pub(super) fn restore_deleted(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        id: IntentId,
    ) -> Result<(), Refusal> {
        if let Some(own) = self.intents.get(&id).filter(|own| own.intent().run.is_none())
            && let Some((other, _)) =
                self.intents.iter().find(|(other, state)| **other != id && is_in_the_way(state, own.intent()))
        {
            let text = format!(
                "another workload is now called '{}': delete it with `tombolo delete {other}`, and then restore {id}",
                own.intent().full_name()
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        self.change_data(cx, id, IntentState::restore_deleted)
    }

    /// Carries out a command about the data of an intent.
    pub(super) fn change_data(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        id: IntentId,
        change: fn(&mut IntentState, &mut Context<'_>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let mut result = Err(Refusal::new(Code::NotFound, format!("no provider has data for workload {id}")));
        self.with(cx, id, |state, cx| result = change(state, cx));
        result
    }

    /// Runs `act` on one intent and returns its result, or a refusal if the intent doesn't exist.
    pub(super) fn try_with(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        id: IntentId,
        act: impl FnOnce(&mut IntentState, &mut Context<'_>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let mut result = Err(Refusal::new(Code::NotFound, format!("there is no workload {id}")));
        self.with(cx, id, |state, cx| result = act(state, cx));
        result
    }

    pub(super) fn handle_command(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        ticket: Ticket,
        id: IntentId,
        command: UserCommand,
    ) {
        let result = match command {
            // Commands that change the intent send their own response, since they may have to ask providers first.
            UserCommand::UpdateDeletingData(intent) => return self.update(cx, ticket, id, *intent, true),
            UserCommand::Scale(replicas) => return self.revise(cx, ticket, id, |set| Revision::scale(set, &replicas)),
            UserCommand::Move(domain) => return self.move_to(cx, ticket, id, domain),
            UserCommand::Stop(names) => return self.revise(cx, ticket, id, |set| Revision::stop(set, &names)),
            UserCommand::Start(names) => match self.start_exited(cx, id, &names) {
                Ok(()) => return self.revise(cx, ticket, id, |set| Revision::start(set, &names)),
                refused => refused,
            },
            UserCommand::ResizeVolume { place, key, size } => {
                return self.revise(cx, ticket, id, |set| Revision::resize(set, place, &key, size));
            }
            UserCommand::SubmitFromBackup(intent, backup) => self.submit(cx, id, *intent, None, Some(backup)),
            UserCommand::Restart(workload) => self.try_with(cx, id, |state, cx| {
                state.placer.restart_replicas(cx, &mut state.set, workload.as_deref())?;
                state.submissions.renew();
                Ok(())
            }),
            UserCommand::StopTasks => self.try_with(cx, id, |state, cx| {
                let (batch, set, _) = state.job_parts()?;
                batch.stop_tasks(cx, set);
                Ok(())
            }),
            UserCommand::NoteFetched => {
                self.try_with(cx, id, |state, cx| state.job_parts().map(|(batch, set, _)| batch.note_fetched(cx, set)))
            }
            UserCommand::RetryTasks(repair) => self.retry(cx, id, *repair),
        };
        respond(ticket, id, result, cx);
    }

    fn retry(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, repair: Repair) -> Result<(), Refusal> {
        if let Some(state) = self.known_intent(&id) {
            self.check_share_for_retry(state)?;
        }
        // New files need the results of the earlier jobs again.
        if let Some(state) = self.known_intent(&id)
            && (repair.input.is_some()
                || state.intent().awaits_jobs()
                || state.intent().worker().is_some_and(crate::intent::Worker::has_released_results))
        {
            self.check_earlier_jobs(state.intent())?;
        }
        self.try_with(cx, id, |state, cx| state.retry_job(cx, repair))
    }

    /// Deletes an intent and the runs of its schedules. Deleting a recently deleted intent again succeeds.
    pub(super) fn delete(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        id: IntentId,
        deletes_data: bool,
    ) -> Result<(), Refusal> {
        if let Some(state) = self.intents.get(&id)
            && let Some(later) = state.awaited_by()
        {
            let name = &state.intent().name;
            let text = format!("job '{later}' is waiting for the results of '{name}': delete or stop '{later}' first");
            return Err(Refusal::new(Code::Closed, text));
        }

        let exists = self.intents.contains_key(&id);
        if exists {
            self.with(cx, id, |state, cx| state.delete(cx, deletes_data));
        }
        self.delete_runs(cx, id, deletes_data);

        if exists || self.deleted.iter().any(|view| view.id == id) {
            Ok(())
        } else {
            Err(Refusal::new(Code::NotFound, format!("there is no workload {id}")))
        }
    }

    /// Deletes the runs that were started by schedules that intent `id` no longer has.
    pub(super) fn delete_runs(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId, deletes_data: bool) {
        let mut orphans = Vec::new();
        for (run_id, state) in &self.intents {
            if let Some(run) = &state.intent().run
                && run.of == id
                && self.run(run.clone()).is_none()
            {
                orphans.push(*run_id);
            }
        }

        for run_id in orphans {
            self.with(cx, run_id, |state, cx| state.delete(cx, deletes_data));
        }
    }
}

/// Returns whether an `existing` intent keeps a `new` intent of the same name from being restored, because
/// it still runs or still has data.
fn is_in_the_way(existing: &IntentState, new: &Intent) -> bool {
    existing.intent().is_namesake(new)
        && !existing.set.is_deleting()
        && (is_live(existing) || !existing.set.holdings().is_empty())
}

/// Refuses an intent that can't run on a single contract that the user has made by hand.
fn check_fits_manual_contract(intent: &Intent) -> Result<(), Refusal> {
    if intent.abilities().contains(&crate::intent::Ability::Udp) {
        let text =
            "a manually created contract doesn't guarantee UDP support: submit the workload without the contract";
        return Err(Refusal::new(Code::Malformed, text));
    }
    if intent.job().is_some() {
        return Err(Refusal::new(
            Code::Malformed,
            "a job with tasks buys its own contracts automatically: submit the job without a contract",
        ));
    }
    let requests = intent.requests();
    if requests != 1 {
        let text = format!(
            "workload '{}' has {requests} replicas, but a manually created contract runs only one; submit \
             each replica as a separate workload",
            intent.name,
        );
        return Err(Refusal::new(Code::Malformed, text));
    }
    Ok(())
}

/// Assigns the data that an ended `predecessor` has left to the workloads of the new intent that inherit it.
///
/// # Errors
/// If the new intent groups the volumes differently.
fn prepare_inheritance(predecessor: &mut IntentState, intent: &mut Intent) -> Result<(), Refusal> {
    inherit_volumes(&predecessor.set, intent);
    check_undivided(&predecessor.set, intent)?;
    let Heirs { whole, regrouped } = heirs(&predecessor.set, intent);
    if let Some(heir) = regrouped.keys().next() {
        let text = format!(
            "cannot change which services share the volumes of '{heir}' after the workload has ended: run \
             `tombolo intents restore` and then submit the change, or add --delete-data to start with empty \
             volumes"
        );
        return Err(Refusal::new(Code::Malformed, text));
    }

    let assignments: Vec<_> = whole.into_iter().map(|(holding, heir)| (holding.data.place, heir)).collect();
    for (place, heir) in &assignments {
        predecessor.set.custody.reassign(*place, heir);
    }
    Ok(())
}
