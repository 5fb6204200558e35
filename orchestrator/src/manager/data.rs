//! Passes data from one intent to the next, and commands about data from an application to the runs of its schedules.
//!
//! *Idle data* is data that a provider keeps although no replica uses it. To reach such data, or the new place of a
//! move, the orchestrator sends REAR an *order*: a request that belongs to no replica.

use std::cmp::Reverse;

use kernel::{ContractId, IntentId, Time};
use manager_messages::{DataPlace, ToOrchestrator};
use rear_proto::{Code, Refusal, local::Placement};

use super::{Manager, is_live};
use crate::{
    intent::Intent,
    intent_state::IntentState,
    messages::Effect,
    replica::custody::orders::OrderNews,
    rollout::revision::Revision,
    view::DataRisk,
    volumes::{ContainerPlace, DataAccess, Forecast, VolumeView},
};

impl Manager {
    /// Returns the intents whose volumes a `new` intent takes over, newest first: the earlier runs of its schedule, or
    /// else the ended intents of its name that nobody has deleted.
    pub fn predecessors(&self, new: &Intent) -> Vec<IntentId> {
        if new.within.is_some() {
            return Vec::new();
        }
        let mut earlier: Vec<_> =
            self.intents.values().filter(|state| state.set.custody.has_idle_data() && precedes(state, new)).collect();
        earlier.sort_by_key(|state| Reverse(state.set.number()));
        earlier.into_iter().map(|state| state.set.id()).collect()
    }

    /// Returns the volumes of all intents, including ended and deleted ones.
    pub fn volumes(&self) -> Vec<VolumeView> {
        self.intents.values().flat_map(|state| state.set.volume_views()).collect()
    }

    pub fn volumes_of(&self, id: &IntentId) -> Vec<VolumeView> {
        self.intents.get(id).map(|state| state.set.volume_views()).unwrap_or_default()
    }

    /// Returns the places of an intent's containers, if their own files outlast a stop.
    pub fn containers_of(&self, id: &IntentId) -> Vec<ContainerPlace> {
        self.known_intent(id).map(|state| state.set.containers()).unwrap_or_default()
    }

    /// Returns those that a change to the `next` version would move without their files.
    pub fn containers_left_by(&self, id: &IntentId, next: &Intent) -> Vec<ContainerPlace> {
        let live = self.known_intent(id).filter(|state| is_live(state));
        live.map(|state| state.set.containers_left_by(next)).unwrap_or_default()
    }

    /// Returns the same for a move to a domain.
    pub fn containers_left_by_move(&self, id: &IntentId, domain: String) -> Vec<ContainerPlace> {
        let Some(state) = self.known_intent(id) else { return Vec::new() };
        self.containers_left_by(id, &Revision::move_to(&state.set, domain).intent)
    }

    pub fn forecast(&self, id: &IntentId, now: Time) -> Forecast {
        self.known_intent(id).map(|state| state.set.forecast(now)).unwrap_or_default()
    }

    pub fn data_access(&self, id: &IntentId, access: u64) -> DataAccess {
        let known = self.intents.get(id).and_then(|state| state.placer.visits.access(&state.set, access));
        known.unwrap_or_else(|| DataAccess::Failed(Refusal::new(Code::NotFound, "the volume no longer exists")))
    }

    /// Notes when the contracts of the restored replicas have ended, or will end without contact to their providers. Call
    /// this before [`start`](Self::start).
    pub fn restore_contract_ends(&mut self, end_of: impl Fn(&ContractId) -> Option<Time>) {
        for replica in self.intents.values_mut().flat_map(|state| state.set.replicas.iter_mut()) {
            replica.restore_contract_end(&end_of);
        }
    }

    /// Returns the intents whose data may be lost without their owner's command.
    pub fn data_at_risk(&self, now: Time) -> impl Iterator<Item = (IntentId, DataRisk)> {
        self.known().filter_map(move |(id, state)| {
            let risk = state.set.custody.data_risk(&state.set.replicas, now)?;
            Some((id, risk))
        })
    }

    /// Returns the times at which providers delete data that its owner still wants, each with the data's intent.
    pub fn data_expiries(&self) -> impl Iterator<Item = (Time, IntentId)> {
        self.known().filter_map(|(id, state)| Some((state.set.custody.expiry(&state.set.replicas)?, id)))
    }

    /// Returns whether `--delete-data` would let a replica of an intent start empty.
    pub fn is_cut_off(&self, id: &IntentId) -> bool {
        self.intents.get(id).is_some_and(|state| state.set.replicas.is_cut_off())
    }

    /// Deletes the data for which an intent or one of its runs waits, or that an ended intent has left. Succeeds if
    /// the deletion succeeds for any of these intents.
    pub(super) fn delete_data(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) -> Result<(), Refusal> {
        let live_runs: Vec<_> = self
            .known()
            .filter(|(_, state)| state.intent().run.as_ref().is_some_and(|run| run.of == id) && is_live(state))
            .map(|(run_id, _)| run_id)
            .collect();

        let mut result = self.change_data(cx, id, IntentState::delete_data);
        for run in live_runs {
            if self.change_data(cx, run, IntentState::delete_data).is_ok() {
                result = Ok(());
            }
        }
        result
    }

    /// Handles a message about an order for idle data, or for the target of a move. Returns `false` if the message is
    /// about something else.
    pub(super) fn follow_order(&mut self, cx: &mut kernel::Context<'_, Effect>, message: &ToOrchestrator) -> bool {
        let (ToOrchestrator::LookedUp { request, .. }
        | ToOrchestrator::InCluster { request, .. }
        | ToOrchestrator::Ready { request, .. }
        | ToOrchestrator::Failed { request, .. }
        | ToOrchestrator::Ended { request, .. }
        | ToOrchestrator::Undeployed { request, .. }) = *message
        else {
            return false;
        };
        let Some(owner) = self.requests.owner(request) else { return false };
        let Some(state) = self.intents.get(&owner.intent) else { return false };

        if state.orders_target(request) {
            self.with(cx, owner.intent, |state, cx| state.target_news(cx, request, message));
            return true;
        }

        let place = state.set.custody.ordered_data(request).or_else(|| state.placer.visits.ordered_data(request));
        let Some(place) = place else { return false };
        let is_local = matches!(place, DataPlace::Local(_));
        let news = match message {
            ToOrchestrator::InCluster { .. } => return true,
            ToOrchestrator::LookedUp { local: Some(allocation), .. } => {
                OrderNews::Found(Placement::Local(*allocation), None)
            }
            ToOrchestrator::Ready { contract, data, .. } => OrderNews::of(Placement::Remote(*contract), *data),
            ToOrchestrator::Failed { refusal, .. } if is_local && refusal.code() == Code::NotFound => OrderNews::Gone,
            ToOrchestrator::Undeployed { is_confirmed: true, .. } => OrderNews::Confirmed,
            _ => OrderNews::Failed,
        };
        let refusal = if let ToOrchestrator::Failed { refusal, .. } = message { Some(refusal) } else { None };
        self.with(cx, owner.intent, |state, cx| {
            state.set.custody.order_news(cx, request, news);
            state.placer.visits.order_news(cx, &mut state.set, request, news, refusal);
        });
        true
    }
}

/// Returns whether a `new` intent succeeds an earlier intent, and so may take over its volumes.
fn precedes(earlier: &IntentState, new: &Intent) -> bool {
    let old = earlier.intent();
    match (&old.run, &new.run) {
        (Some(old_run), Some(new_run)) => old_run.of == new_run.of && old_run.schedule == new_run.schedule,
        (None, None) => {
            old.is_namesake(new)
                && old.namespace() == new.namespace()
                && !earlier.set.is_deleting()
                && !is_live(earlier)
        }
        (Some(_), None) | (None, Some(_)) => false,
    }
}
