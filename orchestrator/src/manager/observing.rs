//! The queries of people who watch intents: states, events, and the places at which to measure. They change nothing.

use std::ops::Bound;

use kernel::{IntentId, RequestId};
use rear_proto::workload::Status;

use super::Manager;
use crate::{
    intent_state::{IntentState, State},
    view::{Condition, Event, Running},
};

impl Manager {
    /// Returns the state of each intent that is not deleted.
    pub fn conditions(&self) -> impl Iterator<Item = Condition> {
        self.intents.values().map(IntentState::condition).filter(|it| *it != Condition::Deleted)
    }

    /// Returns the latest events of an intent, oldest first.
    pub fn events(&self, id: &IntentId) -> impl Iterator<Item = &Event> {
        self.intents.get(id).into_iter().flat_map(IntentState::events)
    }

    /// Returns the open requests of an intent, each with the name of its replica.
    pub fn requests_of(&self, id: &IntentId) -> impl Iterator<Item = (&str, RequestId)> {
        let replicas = self.intents.get(id).into_iter().flat_map(IntentState::replicas);
        replicas.filter_map(|replica| Some((&*replica.workload.name, replica.request()?)))
    }

    /// Returns the replicas of an intent whose programs run at a provider that responds.
    pub fn running(&self, id: &IntentId) -> Vec<Running> {
        let state = self.intents.get(id).filter(|state| !state.buys_capacity());
        let replicas = state.into_iter().flat_map(IntentState::replicas);
        let programs = replicas.filter(|replica| !replica.is_service() && replica.silence.is_none());
        let running = programs.filter_map(|replica| {
            let State::Deployed { place, run, .. } = &replica.state else { return None };
            let (name, resources) = (&replica.workload.name, replica.workload.resources);
            (run.status == Status::Running).then(|| Running { replica: name.clone(), on: place.on, resources })
        });
        running.collect()
    }

    /// Returns the ids of all intents that this node still manages, beginning after one of them and ending with it.
    pub fn ids_after(&self, last: IntentId) -> impl Iterator<Item = IntentId> {
        let later = self.intents.range((Bound::Excluded(last), Bound::Unbounded));
        later.chain(self.intents.range(..=last)).map(|(id, _)| *id)
    }
}
