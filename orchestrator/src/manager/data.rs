//! Passes data from one intent to the next, and commands about data from an application to the runs of its schedules.

use std::cmp::Reverse;

use kernel::{IntentId, Time};
use manager_messages::{DataPlace, ToOrchestrator};
use rear_proto::{Code, Refusal, local::Placement};

use super::{Manager, is_live};
use crate::{
    intent::Intent,
    intent_state::IntentState,
    messages::Effect,
    replica::custody::orders::OrderNews,
    view::DataRisk,
    volumes::{DataAccess, VolumeView},
};

impl Manager {
    /// Returns the intents whose volumes a new one takes over, newest first: the earlier runs of its schedule, or else the ended
    /// intents of its name that nobody has deleted.
    pub fn predecessors(&self, new: &Intent) -> Vec<IntentId> {
        let precedes = |state: &&IntentState| match (state.intent(), &new.run) {
            (Intent { run: Some(earlier), .. }, Some(run)) => {
                (earlier.of, &earlier.schedule) == (run.of, &run.schedule)
            }
            (old @ Intent { run: None, .. }, None) => {
                old.is_namesake(new)
                    && old.namespace() == new.namespace()
                    && !state.set.is_deleting()
                    && !is_live(state)
            }
            _ => false,
        };
        let with_data = self.intents.values().filter(|state| state.set.custody.has_idle_data() && new.within.is_none());
        let mut earlier: Vec<_> = with_data.filter(precedes).collect();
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

    pub fn data_access(&self, id: &IntentId, access: u64) -> DataAccess {
        let known = self.intents.get(id).and_then(|state| state.placer.visits.access(&state.set, access));
        known.unwrap_or_else(|| DataAccess::Failed(Refusal::new(Code::NotFound, "the volume no longer exists")))
    }

    /// Returns the intents whose data may be lost without their owner's command.
    pub fn data_at_risk(&self, now: Time) -> impl Iterator<Item = (IntentId, DataRisk)> {
        self.known().filter_map(move |(id, state)| Some((id, state.set.custody.data_risk(&state.set.replicas, now)?)))
    }

    /// Returns whether `--delete-data` would let a replica of an intent start empty.
    pub fn is_cut_off(&self, id: &IntentId) -> bool {
        self.intents.get(id).is_some_and(|state| state.set.replicas.is_cut_off())
    }

    /// Deletes the data for which an intent or one of its runs waits, or that an ended intent has left.
    pub(super) fn delete_data(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) -> Result<(), Refusal> {
        let is_run =
            |state: &IntentState| state.intent().run.as_ref().is_some_and(|run| run.of == id) && is_live(state);
        let runs: Vec<_> = self.known().filter(|(_, state)| is_run(state)).map(|(id, _)| id).collect();
        let mut result = self.change_data(cx, id, IntentState::delete_data);
        for run in runs {
            result = self.change_data(cx, run, IntentState::delete_data).or(result);
        }
        result
    }

    /// Handles a message about an order for idle data, or for the target of a move; returns `None` if it is about something else.
    pub(super) fn follow_order(
        &mut self,
        cx: &mut kernel::Context<'_, Effect>,
        message: &ToOrchestrator,
    ) -> Option<()> {
        let (ToOrchestrator::LookedUp { request, .. }
        | ToOrchestrator::InCluster { request, .. }
        | ToOrchestrator::Ready { request, .. }
        | ToOrchestrator::Failed { request, .. }
        | ToOrchestrator::Ended { request, .. }
        | ToOrchestrator::Undeployed { request, .. }) = *message
        else {
            return None;
        };
        let id = self.requests.owner(request)?.intent;
        let state = self.intents.get(&id)?;
        if state.orders_target(request) {
            self.with(cx, id, |state, cx| state.target_news(cx, request, message));
            return Some(());
        }
        let place = state.set.custody.ordered_data(request).or_else(|| state.placer.visits.ordered_data(request))?;
        let is_local = matches!(place, DataPlace::Local(_));
        let news = match message {
            ToOrchestrator::InCluster { .. } => return Some(()),
            ToOrchestrator::LookedUp { local: Some(allocation), .. } => {
                OrderNews::Found(Placement::Local(*allocation), None)
            }
            ToOrchestrator::Ready { contract, data, .. } => OrderNews::of(Placement::Remote(*contract), *data),
            ToOrchestrator::Failed { refusal, .. } if is_local && refusal.code() == Code::NotFound => OrderNews::Gone,
            ToOrchestrator::Undeployed { is_confirmed: true, .. } => OrderNews::Confirmed,
            _ => OrderNews::Failed,
        };
        let refusal = if let ToOrchestrator::Failed { refusal, .. } = message { Some(refusal) } else { None };
        self.with(cx, id, |state, cx| {
            state.set.custody.order_news(cx, request, news);
            state.placer.visits.order_news(cx, &mut state.set, request, news, refusal);
        });
        Some(())
    }
}
