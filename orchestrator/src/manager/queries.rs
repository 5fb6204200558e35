//! The queries of other managers, the API and the executors about intents. They change nothing.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, IntentId, RequestId, Time};
use rear_proto::{
    library::Reference,
    local::{LocalPort, Placement},
};

use super::{Manager, applications};
use crate::{
    endpoints::names::{services, shared_ports},
    intent::{Intent, MAX_SHARED_PORTS, Protocol},
    intent_state::IntentState,
    rollout::submissions::logins,
    services::{Backend, PortView, Services, SharedName, SpreadPort},
    view::{IntentView, Log, LogPlace, Phase, Position, TasksView, Times, WorkloadView},
};

impl Manager {
    /// Returns all intents by id, then recently deleted ones.
    pub fn intents(&self) -> impl Iterator<Item = IntentView> {
        self.intents.values().map(|state| state.view(&self.me)).chain(self.deleted.iter().cloned())
    }

    /// Returns the ids of all intents, in the order of [`intents`](Self::intents).
    pub fn ids(&self) -> impl Iterator<Item = IntentId> {
        self.intents.keys().copied().chain(self.deleted.iter().map(|view| view.id))
    }

    /// Returns one intent.
    pub fn intent(&self, id: &IntentId) -> Option<IntentView> {
        let deleted = || self.deleted.iter().rev().find(|view| view.id == *id).cloned();
        self.intents.get(id).map(|state| state.view(&self.me)).or_else(deleted)
    }

    /// Returns the phases of all live intents, each with the time for which it has waited to run.
    pub fn phases(&self, now: Time) -> impl Iterator<Item = (crate::Phase, Option<kernel::Span>)> {
        self.intents.values().map(move |state| (state.phase(), state.set.waited(now)))
    }

    /// Returns the intents that wait to run: the id, for how long, and whether a replica lacks a place.
    pub fn waiting(&self, now: Time) -> impl Iterator<Item = (IntentId, kernel::Span, bool)> {
        let by_people = self.intents.values().filter(|state| !state.set.buys_capacity());
        by_people.filter_map(move |state| Some((state.set.id(), state.set.waited(now)?, state.set.lacks_place())))
    }

    /// Returns the schedules whose latest run has failed, each with the id of that run.
    pub fn failed_schedules(&self) -> Vec<(&str, IntentId)> {
        let mut latest = BTreeMap::new();
        for state in self.intents.values() {
            let Some(run) = &state.intent().run else { continue };
            // One that still runs says nothing yet.
            let result = Some(state.phase()).filter(|phase| matches!(phase, Phase::Succeeded | Phase::Failed));
            let Some(phase) = result.filter(|_| self.intents.get(&run.of).is_some_and(applications::is_live)) else {
                continue;
            };
            let order = (state.set.timeline.arrived(), run.at);
            let known = latest.entry((run.of, &*run.schedule)).or_insert((order, phase, state.set.id()));
            if known.0 < order {
                *known = (order, phase, state.set.id());
            }
        }
        let failed = latest.into_iter().filter(|(_, (_, phase, _))| *phase == Phase::Failed);
        failed.map(|((_, schedule), (.., run))| (schedule, run)).collect()
    }

    /// Returns the intents with a silent provider, and for how long it has been silent.
    pub fn silent(&self, now: Time) -> impl Iterator<Item = (IntentId, kernel::Span)> {
        self.intents.values().filter_map(move |state| {
            let silences = state.set.replicas.iter().filter_map(|replica| replica.silence());
            Some((state.set.id(), silences.map(|silence| silence.lasts(now)).max()?))
        })
    }

    /// Returns the input of a job that scatters files.
    pub fn scattered_input(&self, id: &IntentId) -> Option<rear_proto::library::Reference> {
        let intent = self.intents.get(id)?.intent();
        intent.job()?.1.worker.as_ref().filter(|worker| worker.scatter).and_then(|_| intent.input())
    }

    /// Returns the positions of the intents that wait in the queue.
    pub fn positions(&self) -> BTreeMap<IntentId, Position> {
        self.line.positions()
    }

    /// Returns whether a provider is making room for an intent.
    pub fn stands_by(&self, id: &IntentId) -> bool {
        self.intents.get(id).is_some_and(|state| state.set.replicas.iter().any(|it| it.stands_by()))
    }

    /// Returns the counts of an intent's tasks; cheaper than [`intent`](Self::intent).
    pub fn tasks(&self, id: &IntentId) -> Option<TasksView> {
        self.intents.get(id)?.tasks()
    }

    /// Returns the tasks that have ended, each failed one with the number of its last attempt, or 0 if its result was lost.
    pub fn ended_tasks(&self, id: &IntentId) -> Vec<(u32, Option<u32>)> {
        self.intents.get(id).and_then(|state| state.batch.as_ref()).map(|batch| batch.ended_tasks()).unwrap_or_default()
    }

    /// Returns the intents that have tasks.
    pub fn jobs(&self) -> impl Iterator<Item = IntentId> {
        self.intents.iter().filter(|(_, state)| state.intent().job().is_some()).map(|(id, _)| *id)
    }

    /// Returns the name of an intent.
    pub fn name(&self, id: &IntentId) -> Option<&str> {
        self.intents.get(id).map(|state| &*state.intent().name)
    }

    pub fn full_name(&self, id: &IntentId) -> Option<String> {
        self.intents.get(id).map(|state| state.intent().full_name())
    }

    /// Returns the current version of an intent that is not deleted.
    pub fn definition(&self, id: &IntentId) -> Option<&Intent> {
        self.known_intent(id).map(|state| state.set.full_intent())
    }

    /// Returns the needs of an intent's replicas.
    pub fn needs(&self, id: &IntentId) -> Vec<crate::Need> {
        self.intents.get(id).into_iter().flat_map(|state| state.set.needs()).collect()
    }

    /// Returns the time at which an intent arrived.
    pub fn arrived(&self, id: &IntentId) -> Option<Time> {
        self.intents.get(id).map(|state| state.set.timeline.arrived())
    }

    /// Returns how long an intent has waited to run, and how long it goes on waiting; one that has run never gives up.
    pub fn wait(&self, id: &IntentId, now: Time) -> Option<(kernel::Span, Option<kernel::Span>)> {
        let state = self.intents.get(id)?;
        Some((state.set.waited(now)?, state.placer.queue.remaining_wait(&state.set, now)))
    }

    /// Returns whether a replica of an intent waits for the provider that has its data.
    pub fn awaits_data(&self, intent: &IntentId) -> bool {
        self.intents.get(intent).is_some_and(|state| state.set.replicas.iter().any(|it| it.awaits_data()))
    }

    /// Returns the phase of an intent; cheaper than [`intent`](Self::intent).
    pub fn phase(&self, id: &IntentId) -> Option<crate::Phase> {
        let deleted = || self.deleted.iter().rev().find(|view| view.id == *id).map(|view| view.phase);
        self.intents.get(id).map(|state| state.phase()).or_else(deleted)
    }

    /// Returns the replicas of an intent; cheaper than [`intent`](Self::intent).
    pub fn workloads(&self, id: &IntentId) -> Vec<WorkloadView> {
        let deleted = || self.deleted.iter().rev().find(|view| view.id == *id).map(|view| view.workloads.clone());
        self.intents.get(id).map(|state| state.workloads()).or_else(deleted).unwrap_or_default()
    }

    /// Returns when each phase of an intent ended, and the reason for its current phase; cheaper than
    /// [`intent`](Self::intent).
    pub fn times(&self, id: &IntentId) -> Option<(Times, Option<&str>)> {
        let deleted = || {
            let view = self.deleted.iter().rev().find(|view| view.id == *id)?;
            Some((view.times, view.reason.as_deref()))
        };
        self.intents
            .get(id)
            .map(|state| (state.set.timeline.times(&state.set.replicas), state.reason()))
            .or_else(deleted)
    }

    /// Returns the cause for which an intent lacks a place.
    pub fn obstacle(&self, id: &IntentId) -> Option<crate::view::Obstacle> {
        self.intents.get(id)?.set.reasons.obstacle()
    }

    /// Returns how many replicas of an intent have lost their provider since the start of this node.
    pub fn lost_replicas(&self, id: &IntentId) -> u32 {
        self.intents.get(id).map_or(0, |state| state.placer.lost_replicas())
    }

    /// Returns the first log of an intent, or the first one of the named workload or replica.
    pub fn log_of(&self, intent: &IntentId, workload: Option<&str>) -> Option<Log<'_>> {
        self.intents.get(intent)?.log_of(workload)
    }

    /// Explains that a workload has no container or log because it is waiting for a provider, if that is so.
    pub fn waiting_hint(&self, intent: &IntentId, workload: Option<&str>) -> Option<String> {
        let state = self.intents.get(intent)?;
        let name = workload.unwrap_or(&state.intent().name);
        Some(format!(
            "'{name}' isn't running, but will start automatically as soon as possible: {}",
            state.wait_of(workload)?
        ))
    }

    /// Returns the request of the first replica that has a place, or of the first such one of the named workload or
    /// replica.
    pub fn request_of(&self, intent: &IntentId, workload: Option<&str>) -> Option<RequestId> {
        match self.log_of(intent, workload)?.place {
            LogPlace::Live(request) => Some(request),
            LogPlace::Kept(_) => None,
        }
    }

    /// Returns the services of the intent to which a request belongs; `None` for a pod of a virtual node, whose cluster has them.
    pub fn services(&self, request: RequestId) -> Option<Services> {
        let owner = self.requests.owner(request)?;
        let state = self.intents.get(&owner.intent)?;
        // A run of a schedule uses the services of its application.
        let application = state.intent().run.as_ref().and_then(|run| self.intents.get(&run.of));
        let replica = state.set.replicas.get(owner.replica);
        let networks = replica.map(|replica| state.intent().networks_of(replica.component()).to_vec());
        let services = state.intent().within.is_none().then(|| services(&application.unwrap_or(state).set, replica))?;
        Some(Services { networks: networks.unwrap_or_default(), ..services })
    }

    /// Returns whether an intent shares a port in a network.
    pub fn shares_ports(&self, id: &IntentId) -> bool {
        self.intents.get(id).is_some_and(|state| shared_ports(&state.set).next().is_some())
    }

    /// Returns the names that this node's intents share in networks, with the replicas that serve them. Workloads with the same
    /// name serve it together.
    pub fn shared_names(&self) -> Vec<SharedName> {
        let mut names = BTreeMap::<_, BTreeMap<u16, Vec<Backend>>>::new();
        for (network, name, PortView { port, backends }) in
            self.intents.values().flat_map(|state| shared_ports(&state.set))
        {
            names.entry((network, name)).or_default().entry(port).or_default().extend(backends);
        }
        let shared = |((network, name), ports): ((&str, &str), BTreeMap<_, _>)| {
            let ports = ports.into_iter().take(MAX_SHARED_PORTS).map(|(port, backends)| PortView { port, backends });
            SharedName { network: network.to_owned(), name: name.to_owned(), ports: ports.collect() }
        };
        names.into_iter().map(shared).collect()
    }

    /// Returns the services that the workload of a request uses, each with its name and its place; `None` if this node lacks the
    /// account of one.
    pub fn accounts_for(&self, request: RequestId) -> Option<Vec<(String, Placement)>> {
        let state =
            self.requests.owner(request).and_then(|owner| Some((self.intents.get(&owner.intent)?, owner.replica)));
        state.map_or(Some(Vec::new()), |(state, index)| state.set.replicas.accounts_for(index))
    }

    /// Returns the key of a replica's submission, and the bundle with the registry logins that its provider may use.
    pub fn registry_access(&self, request: RequestId, on: Placement) -> Option<(kernel::Key, Option<Digest>)> {
        let owner = self.requests.owner(request)?;
        let state =
            self.intents.get(&owner.intent).filter(|state| state.set.replicas.is_current(owner.replica, request))?;
        Some((state.submissions.submission_key(&state.set, self.clock_since), logins(&state.set, owner.replica, on)))
    }

    /// Returns the intents that use the capacity of another one.
    pub fn inside(&self, capacity: IntentId) -> impl Iterator<Item = IntentId> {
        self.intents.iter().filter(move |(_, state)| state.intent().within == Some(capacity)).map(|(id, _)| *id)
    }

    /// Returns whether the provider of an intent's capacity has given notice. It only tells the workloads that use it.
    pub fn has_notice(&self, capacity: IntentId) -> bool {
        self.intents.values().any(|state| state.intent().within == Some(capacity) && state.set.replicas.has_notice())
    }

    /// Returns the intents that buy capacity for others, each with its id, and whether it is being deleted.
    pub fn capacity_intents(&self) -> impl Iterator<Item = (IntentId, &Intent, bool)> {
        let buying = self.intents.iter().filter(|(_, state)| state.set.buys_capacity());
        buying.map(|(id, state)| (*id, state.intent(), state.set.is_deleting()))
    }

    /// Returns all intents that are not deleted.
    pub(crate) fn known(&self) -> impl Iterator<Item = (IntentId, &IntentState)> {
        self.intents.iter().filter(|(_, state)| !state.set.is_deleting()).map(|(id, state)| (*id, state))
    }

    /// Returns an intent that is not deleted.
    pub(crate) fn known_intent(&self, id: &IntentId) -> Option<&IntentState> {
        self.intents.get(id).filter(|state| !state.set.is_deleting())
    }

    /// Returns the references of all intents to the library.
    pub fn library_references(&self) -> impl Iterator<Item = Reference> {
        // Even a job that has succeeded needs its input again if a stored result is lost.
        let inputs = self.intents.values().filter_map(|state| state.intent().input());
        self.intents.values().flat_map(IntentState::versions).flat_map(Intent::library_references).chain(inputs)
    }

    /// Returns the digests of the bundles that all intents use.
    pub fn bundles(&self) -> BTreeSet<Digest> {
        let intents = || self.intents.values().flat_map(IntentState::versions);
        let logins = intents().flat_map(Intent::all_workloads).filter_map(|it| it.image_needs.logins);
        intents().flat_map(Intent::bundles).map(|(_, bundle)| bundle).chain(logins).collect()
    }

    /// Returns the bundles that an intent uses, by the names of its workloads.
    pub fn bundles_of(&self, intent: &IntentId) -> BTreeMap<String, Digest> {
        let state = self.intents.get(intent);
        let bundles = state.into_iter().flat_map(|state| state.intent().bundles());
        bundles.map(|(workload, bundle)| (workload.to_owned(), bundle)).collect()
    }

    /// Returns whether the replica of a request replaces that of an older one.
    pub fn replaces(&self, request: RequestId, older: RequestId) -> bool {
        let state =
            self.requests.owner(request).and_then(|owner| Some((self.intents.get(&owner.intent)?, owner.replica)));
        state.is_some_and(|(state, index)| {
            state.set.has_replaced(index, older) && !state.set.old_copies.is_open_early(&state.set.replicas, index)
        })
    }

    /// Returns the ports of an intent whose connections the daemon spreads over several replicas.
    pub fn spread_ports(&self, id: &IntentId) -> Vec<SpreadPort> {
        self.intents.get(id).map(|state| state.endpoints.spread_ports(&state.set)).unwrap_or_default()
    }

    /// Returns the number of replicas of a workload, if the request belongs to one of them.
    pub fn replicas_with(&self, id: &IntentId, workload: &str, request: RequestId) -> Option<u16> {
        self.intents.get(id)?.set.replicas_with(workload, request)
    }

    /// Returns the number of replicas of each workload of an intent that is not deleted.
    pub fn replica_counts(&self, id: &IntentId) -> Option<BTreeMap<String, u16>> {
        let workloads = &self.known_intent(id)?.intent().workloads;
        Some(workloads.iter().map(|component| (component.workload.name.clone(), component.replicas)).collect())
    }

    /// Returns the host name of a replica's pages.
    pub fn page_host(&self, request: RequestId) -> Option<String> {
        let owner = self.requests.owner(request)?;
        self.intents.get(&owner.intent)?.page_host(owner.replica)
    }

    /// Returns the protocol of a replica's port.
    pub fn protocol(&self, request: RequestId, name: &str) -> Protocol {
        let protocol = self.requests.owner(request).and_then(|owner| {
            let state = self.intents.get(&owner.intent)?;
            Some(state.intent().protocol(state.set.replicas.get(owner.replica)?.component(), name))
        });
        protocol.unwrap_or_default()
    }

    /// Returns the port of this machine on which a replica's port should be reachable.
    pub fn local_port(&self, request: RequestId, name: &str) -> LocalPort {
        let state =
            self.requests.owner(request).and_then(|owner| Some((self.intents.get(&owner.intent)?, owner.replica)));
        state.map_or(LocalPort::Free, |(state, index)| state.endpoints.local_port(&state.set, index, name))
    }
}
