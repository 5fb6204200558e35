//! Queries for monitoring: the states and events of intents, and where their replicas run. They change nothing.

use std::ops::Bound;

use kernel::{IntentId, RequestId};
use manager_messages::Deployment;
use rear_proto::workload::Status;

use super::Manager;
use crate::{
    intent_state::IntentState,
    replica::state::{Replica, State},
    view::{Condition, Event, Running, Standing},
};

impl Manager {
    /// Returns the state of each intent that is not deleted.
    pub fn conditions(&self) -> impl Iterator<Item = Condition> {
        self.intents.values().map(IntentState::condition).filter(|condition| *condition != Condition::Deleted)
    }

    /// Returns the jobs that have not ended, oldest first.
    pub fn unfinished_jobs(&self) -> Vec<IntentId> {
        let jobs = self.known().filter(|(_, state)| state.tasks().is_some_and(|tasks| !tasks.has_ended));
        let mut jobs: Vec<_> = jobs.collect();
        jobs.sort_by_key(|(_, state)| state.set.number());
        jobs.into_iter().map(|(id, _)| id).collect()
    }

    /// Returns whether the live job with this full name has workers, or `None` if there is no such job.
    pub fn has_workers(&self, name: &str) -> Option<bool> {
        let (_, tasks) =
            self.live().filter(|(_, intent)| intent.is_named(name)).find_map(|(_, intent)| intent.job())?;
        Some(tasks.worker.is_some())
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
        replicas.filter_map(|replica| {
            let request = replica.request()?;
            Some((replica.workload().name.as_str(), request))
        })
    }

    /// Returns the replicas of an intent whose programs run at a provider that responds.
    pub fn running(&self, id: &IntentId) -> Vec<Running> {
        let mut running = Vec::new();
        for replica in self.programs(id) {
            if let State::Deployed { place, run, .. } = replica.state()
                && run.status == Status::Running
                && replica.silence().is_none()
            {
                let workload = replica.workload();
                running.push(Running { replica: workload.name.clone(), on: place.on, resources: workload.resources });
            }
        }
        running
    }

    /// Returns the replicas of an intent that run a program, rather than reserve capacity or hold an account.
    fn programs(&self, id: &IntentId) -> impl Iterator<Item = &Replica> {
        let state = self.intents.get(id).filter(|state| !state.set.buys_capacity());
        state.into_iter().flat_map(|state| state.set.replicas.iter()).filter(|replica| !replica.is_service())
    }

    /// Returns the intent that has made a request.
    pub fn requester(&self, request: RequestId) -> Option<IntentId> {
        self.requests.owner(request).map(|owner| owner.intent)
    }

    /// Returns the programs of an intent that are deployed, or were left with a provider that doesn't respond.
    pub fn deployed(&self, id: &IntentId) -> impl Iterator<Item = (&Deployment, Option<RequestId>)> {
        self.programs(id)
            .filter(|replica| matches!(replica.state(), State::Deployed { .. }) || replica.silence().is_some())
            .map(|replica| (replica.workload(), replica.request()))
    }

    /// Returns the ids of all intents that this node still manages. They begin after `last`, wrap around, and end with
    /// `last`.
    pub fn ids_after(&self, last: IntentId) -> impl Iterator<Item = IntentId> {
        let later = self.intents.range((Bound::Excluded(last), Bound::Unbounded));
        later.chain(self.intents.range(..=last)).map(|(id, _)| *id)
    }
}
