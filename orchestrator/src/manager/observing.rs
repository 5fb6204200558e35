//! The queries of people who watch intents: states, events, and the places at which to measure. They change nothing.

use std::ops::Bound;

use kernel::{IntentId, RequestId};
use manager_messages::Deployment;
use rear_proto::workload::Status;

use super::Manager;
use crate::{
    intent_state::IntentState,
    replica::state::State,
    view::{Condition, Event, Running, Standing},
};

impl Manager {
    /// Returns the state of each intent that is not deleted.
    pub fn conditions(&self) -> impl Iterator<Item = Condition> {
        self.intents.values().map(IntentState::condition).filter(|it| *it != Condition::Deleted)
    }

    /// Returns the jobs that have not ended, oldest first.
    pub fn unfinished_jobs(&self) -> Vec<IntentId> {
        let jobs = self.known().filter(|(_, state)| state.tasks().is_some_and(|tasks| !tasks.has_ended));
        let mut jobs: Vec<_> = jobs.collect();
        jobs.sort_by_key(|(_, state)| state.set.number());
        jobs.into_iter().map(|(id, _)| id).collect()
    }

    /// Returns whether the live job with this full name has workers.
    pub fn has_workers(&self, name: &str) -> Option<bool> {
        self.live().filter(|(_, it)| it.is_named(name)).find_map(|(_, it)| Some(it.job()?.1.worker.is_some()))
    }

    /// Returns the state of an intent; cheaper than [`intent`](Self::intent).
    pub fn standing(&self, id: &IntentId) -> Option<Standing> {
        self.intents.get(id).map(IntentState::standing)
    }

    /// Returns the latest events of an intent, oldest first.
    pub fn events(&self, id: &IntentId) -> impl Iterator<Item = &Event> {
        self.intents.get(id).into_iter().flat_map(|state| state.set.events.iter())
    }

    /// Returns the open requests of an intent, each with the name of its replica.
    pub fn requests_of(&self, id: &IntentId) -> impl Iterator<Item = (&str, RequestId)> {
        let replicas = self.intents.get(id).into_iter().flat_map(|state| state.set.replicas.iter());
        replicas.filter_map(|replica| Some((&*replica.workload().name, replica.request()?)))
    }

    /// Returns the replicas of an intent whose programs run at a provider that responds.
    pub fn running(&self, id: &IntentId) -> Vec<Running> {
        let state = self.intents.get(id).filter(|state| !state.set.buys_capacity());
        let replicas = state.into_iter().flat_map(|state| state.set.replicas.iter());
        let programs = replicas.filter(|replica| !replica.is_service() && replica.silence().is_none());
        let running = programs.filter_map(|replica| {
            let State::Deployed { place, run, .. } = replica.state() else { return None };
            let (name, resources) = (&replica.workload().name, replica.workload().resources);
            (run.status == Status::Running).then(|| Running { replica: name.clone(), on: place.on, resources })
        });
        running.collect()
    }

    /// Returns the intent that has made a request.
    pub fn requester(&self, request: RequestId) -> Option<IntentId> {
        self.requests.owner(request).map(|owner| owner.intent)
    }

    /// Returns the programs of an intent that are deployed, or were left with a provider that doesn't respond.
    pub fn deployed(&self, id: &IntentId) -> impl Iterator<Item = (&Deployment, Option<RequestId>)> {
        let state = self.intents.get(id).filter(|state| !state.set.buys_capacity());
        let programs = state.into_iter().flat_map(|state| state.set.replicas.iter()).filter(|it| !it.is_service());
        let deployed = programs.filter(|it| matches!(it.state(), State::Deployed { .. }) || it.silence().is_some());
        deployed.map(|replica| (replica.workload(), replica.request()))
    }

    /// Returns the ids of all intents that this node still manages, beginning after one of them and ending with it.
    pub fn ids_after(&self, last: IntentId) -> impl Iterator<Item = IntentId> {
        let later = self.intents.range((Bound::Excluded(last), Bound::Unbounded));
        later.chain(self.intents.range(..=last)).map(|(id, _)| *id)
    }
}
