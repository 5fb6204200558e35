//! The queries of other managers, the API and the executors about intents. They change nothing.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, IntentId, Key, RequestId, Time};
use rear_proto::{
    library::Reference,
    local::{LocalPort, Placement},
    tasks::Brief,
};

use super::{Manager, applications};
use crate::{
    endpoints::names::{services, shared_ports},
    intent::{Intent, LocalBuild, MAX_SHARED_PORTS, Protocol},
    intent_state::IntentState,
    rollout::submissions::logins,
    services::{Backend, PortView, Services, SharedName, SpreadPort},
    view::{IntentView, Log, LogPlace, Phase, Position, TasksView, Times, WholeLog, WorkloadView},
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
        match self.intents.get(id) {
            Some(state) => Some(state.view(&self.me)),
            None => self.deleted_view(id).cloned(),
        }
    }

    /// Returns the last view of a recently deleted intent.
    fn deleted_view(&self, id: &IntentId) -> Option<&IntentView> {
        self.deleted.iter().rev().find(|view| view.id == *id)
    }

    /// Returns the intent that has made a request, and the index of the request's replica.
    fn owner_of(&self, request: RequestId) -> Option<(&IntentState, usize)> {
        let owner = self.requests.owner(request)?;
        let state = self.intents.get(&owner.intent)?;
        Some((state, owner.replica))
    }

    /// Returns the phases of all live intents, each with the time for which it has waited to run.
    pub fn phases(&self, now: Time) -> impl Iterator<Item = (crate::Phase, Option<kernel::Span>)> {
        self.intents.values().map(move |state| (state.phase(), state.set.waited(now)))
    }

    /// Returns the intents that wait to run, other than those that only buy capacity. Each has its id, the time for
    /// which it has waited, and whether a replica lacks a place.
    pub fn waiting(&self, now: Time) -> impl Iterator<Item = (IntentId, kernel::Span, bool)> {
        self.intents.values().filter(|state| !state.set.buys_capacity()).filter_map(move |state| {
            let waited = state.set.waited(now)?;
            Some((state.set.id(), waited, state.set.lacks_place()))
        })
    }

    /// Returns the schedules whose latest run has failed, each with the id of that run.
    pub fn failed_schedules(&self) -> Vec<(&str, IntentId)> {
        let mut latest_runs = BTreeMap::new();
        for state in self.intents.values() {
            let Some(run) = &state.intent().run else { continue };
            // A run that hasn't ended says nothing about its schedule yet.
            let phase = state.phase();
            if !matches!(phase, Phase::Succeeded | Phase::Failed) {
                continue;
            }
            if !self.intents.get(&run.of).is_some_and(applications::is_live) {
                continue;
            }

            let schedule = (run.of, &*run.schedule);
            let order = (state.set.timeline.arrived(), run.at);
            let is_latest = latest_runs.get(&schedule).is_none_or(|(known_order, _, _)| *known_order < order);
            if is_latest {
                latest_runs.insert(schedule, (order, phase, state.set.id()));
            }
        }

        let failed = latest_runs.into_iter().filter(|(_, (_, phase, _))| *phase == Phase::Failed);
        failed.map(|((_, schedule), (.., run))| (schedule, run)).collect()
    }

    /// Returns the intents with a silent provider, and for how long it has been silent.
    pub fn silent(&self, now: Time) -> impl Iterator<Item = (IntentId, kernel::Span)> {
        self.intents.values().filter_map(move |state| {
            let silences = state.set.replicas.iter().filter_map(|replica| replica.silence());
            let longest = silences.map(|silence| silence.lasts(now)).max()?;
            Some((state.set.id(), longest))
        })
    }

    /// Returns the input of a job that scatters files.
    pub fn scattered_input(&self, id: &IntentId) -> Option<rear_proto::library::Reference> {
        let intent = self.intents.get(id)?.intent();
        let (_, tasks) = intent.job()?;
        let scatters = tasks.worker.as_ref().is_some_and(|worker| worker.scatter);
        if scatters { intent.input() } else { None }
    }

    /// Returns the positions of the intents that wait in the queue.
    pub fn positions(&self) -> BTreeMap<IntentId, Position> {
        self.line.positions()
    }

    /// Returns whether a provider is making room for an intent.
    pub fn stands_by(&self, id: &IntentId) -> bool {
        self.intents.get(id).is_some_and(|state| state.set.replicas.iter().any(|replica| replica.stands_by()))
    }

    /// Returns the counts of an intent's tasks; cheaper than [`intent`](Self::intent).
    pub fn tasks(&self, id: &IntentId) -> Option<TasksView> {
        self.intents.get(id)?.tasks()
    }

    /// Returns the tasks that have ended. A failed task comes with the number of its last attempt, or with 0 if its
    /// result was lost.
    pub fn ended_tasks(&self, id: &IntentId) -> Vec<(u32, Option<u32>)> {
        self.intents.get(id).and_then(|state| state.batch.as_ref()).map(|batch| batch.ended_tasks()).unwrap_or_default()
    }

    /// Returns the job that a return address names, with the settings of its workers.
    pub fn addressee(&self, job: Key) -> Option<(IntentId, Brief)> {
        self.intents.iter().find_map(|(id, state)| {
            let brief = state.batch.as_ref()?.brief(self.me, &state.set, self.config.lease)?;
            (brief.return_address?.job == job).then_some((*id, brief))
        })
    }

    /// Returns the intents that have tasks.
    pub fn jobs(&self) -> impl Iterator<Item = IntentId> {
        self.intents.iter().filter(|(_, state)| state.intent().job().is_some()).map(|(id, _)| *id)
    }

    /// Returns the jobs whose results have yet to be fetched, each with the time of its end.
    pub fn unfetched_jobs(&self) -> impl Iterator<Item = (Time, IntentId)> {
        self.intents.iter().filter_map(|(id, state)| Some((state.unfetched_since()?, *id)))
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

    /// Returns the needs of an intent's replicas. A job has none while it waits for other jobs.
    pub fn needs(&self, id: &IntentId) -> Vec<crate::Need> {
        let state = self.intents.get(id).filter(|state| !state.intent().awaits_jobs());
        state.into_iter().flat_map(|state| state.set.needs()).collect()
    }

    /// Returns the time at which an intent arrived.
    pub fn arrived(&self, id: &IntentId) -> Option<Time> {
        self.intents.get(id).map(|state| state.set.timeline.arrived())
    }

    /// Returns how long an intent has waited to run, and how much longer it will wait. The latter is `None` for an
    /// intent that never gives up, because it has run.
    pub fn wait(&self, id: &IntentId, now: Time) -> Option<(kernel::Span, Option<kernel::Span>)> {
        let state = self.intents.get(id)?;
        Some((state.set.waited(now)?, state.placer.queue.remaining_wait(&state.set, now)))
    }

    /// Returns whether a replica of an intent waits for the provider that has its data.
    pub fn awaits_data(&self, intent: &IntentId) -> bool {
        self.intents.get(intent).is_some_and(|state| state.set.replicas.iter().any(|replica| replica.awaits_data()))
    }

    /// Returns the phase of an intent; cheaper than [`intent`](Self::intent).
    pub fn phase(&self, id: &IntentId) -> Option<crate::Phase> {
        match self.intents.get(id) {
            Some(state) => Some(state.phase()),
            None => self.deleted_view(id).map(|view| view.phase),
        }
    }

    /// Returns the replicas of an intent; cheaper than [`intent`](Self::intent).
    pub fn workloads(&self, id: &IntentId) -> Vec<WorkloadView> {
        match self.intents.get(id) {
            Some(state) => state.workloads(),
            None => self.deleted_view(id).map(|view| view.workloads.clone()).unwrap_or_default(),
        }
    }

    /// Returns when each phase of an intent ended, and the reason for its current phase; cheaper than
    /// [`intent`](Self::intent).
    pub fn times(&self, id: &IntentId) -> Option<(Times, Option<&str>)> {
        match self.intents.get(id) {
            Some(state) => Some((state.set.timeline.times(&state.set.replicas), state.reason())),
            None => self.deleted_view(id).map(|view| (view.times, view.reason.as_deref())),
        }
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

    /// Like [`log_of`](Self::log_of), but includes earlier runs and stopped replicas. Copies the lines from number
    /// `from` on.
    pub fn whole_log(&self, intent: &IntentId, workload: Option<&str>, from: u64) -> Option<WholeLog> {
        let state = self.intents.get(intent)?;
        state.set.whole_log(state.log_of(workload), workload, from)
    }

    /// Returns the definition that an intent's logs belong to, even while the intent is being deleted.
    pub fn definition_for_logs(&self, intent: &IntentId) -> Option<&Intent> {
        Some(self.intents.get(intent)?.set.full_intent())
    }

    /// Explains that a workload has no container or log because it is waiting for a provider, if that is so.
    pub fn waiting_hint(&self, intent: &IntentId, workload: Option<&str>) -> Option<String> {
        let state = self.intents.get(intent)?;
        let name = workload.unwrap_or(&state.intent().name);
        let why = state.wait_of(workload)?;
        Some(format!("'{name}' isn't running, but will start automatically as soon as possible: {why}"))
    }

    /// Returns the request of the first replica that has a place, among all replicas or those that match the name
    /// `workload`.
    pub fn request_of(&self, intent: &IntentId, workload: Option<&str>) -> Option<RequestId> {
        match self.log_of(intent, workload)?.place {
            LogPlace::Live(request) => Some(request),
            LogPlace::Kept(_) => None,
        }
    }

    /// Returns the services of the intent to which a request belongs. Returns `None` for a pod of a virtual node, since
    /// the pod's cluster provides its services, and for a removed replica, which keeps the services that it saw last.
    pub fn services(&self, request: RequestId) -> Option<Services> {
        let (state, index) = self.owner_of(request)?;
        if state.intent().within.is_some() {
            return None;
        }

        // A run of a schedule uses the services of its application.
        let application = state.intent().run.as_ref().and_then(|run| self.intents.get(&run.of)).unwrap_or(state);
        // An old copy reaches what its replacement reaches.
        let old_copy = state.set.old_copies.iter().find(|copy| copy.request == request);
        let replica = state.set.replicas.get(old_copy.map_or(index, |copy| copy.by));
        if old_copy.is_some() && replica.is_none() {
            return None;
        }
        let networks = match replica {
            Some(replica) => state.intent().networks_of(replica.component()).to_vec(),
            None => Vec::new(),
        };
        Some(Services { networks, ..services(&application.set, replica) })
    }

    /// Returns the replicas of an intent that run at providers and know each other by name.
    pub fn remote_replicas(&self, id: &IntentId) -> Vec<manager_messages::RemoteReplica> {
        match self.intents.get(id) {
            Some(state) => crate::endpoints::remote_replicas::remote_replicas(&state.set),
            None => Vec::new(),
        }
    }

    /// Returns whether an intent shares a port in a network.
    pub fn shares_ports(&self, id: &IntentId) -> bool {
        self.intents.get(id).is_some_and(|state| shared_ports(&state.set).next().is_some())
    }

    /// Returns the names that this node's intents share in networks, with the replicas that serve them. Workloads with
    /// the same name serve that name together.
    pub fn shared_names(&self) -> Vec<SharedName> {
        let mut names = BTreeMap::<_, BTreeMap<u16, Vec<Backend>>>::new();
        for state in self.intents.values() {
            for (network, name, PortView { port, backends }) in shared_ports(&state.set) {
                names.entry((network, name)).or_default().entry(port).or_default().extend(backends);
            }
        }

        let mut shared = Vec::new();
        for ((network, name), ports) in names {
            let ports = ports.into_iter().take(MAX_SHARED_PORTS).map(|(port, backends)| PortView { port, backends });
            shared.push(SharedName { network: network.to_owned(), name: name.to_owned(), ports: ports.collect() });
        }
        shared
    }

    /// Returns the services that the workload of a request uses, each with its name and its place. Returns `None` if
    /// this node still lacks the account at any of these services.
    pub fn accounts_for(&self, request: RequestId) -> Option<Vec<(String, Placement)>> {
        match self.owner_of(request) {
            Some((state, index)) => state.set.replicas.accounts_for(index),
            None => Some(Vec::new()),
        }
    }

    /// Returns the key of a replica's submission, and the bundle with the registry logins that its provider may use.
    pub fn registry_access(&self, request: RequestId, on: Placement) -> Option<(kernel::Key, Option<Digest>)> {
        let (state, index) = self.owner_of(request)?;
        if !state.set.replicas.is_current(index, request) {
            return None;
        }
        let key = state.submissions.submission_key(&state.set, self.clock_since);
        Some((key, logins(&state.set, index, on)))
    }

    /// Returns the intent that has made a request.
    pub fn intent_of(&self, request: RequestId) -> Option<IntentId> {
        let (state, _) = self.owner_of(request)?;
        Some(state.set.id())
    }

    /// Returns the references of one intent's workloads to the library.
    pub fn library_references_of(&self, id: &IntentId) -> Vec<Reference> {
        let Some(state) = self.intents.get(id) else { return Vec::new() };
        state.versions().flat_map(Intent::library_references).collect()
    }

    /// Returns the intents that run within the capacity that another intent has bought.
    pub fn inside(&self, capacity: IntentId) -> impl Iterator<Item = IntentId> {
        self.intents.iter().filter(move |(_, state)| state.intent().within == Some(capacity)).map(|(id, _)| *id)
    }

    /// Returns whether the provider of an intent's capacity has given notice. The provider only tells the workloads
    /// that run within the capacity, so this checks their intents.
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
        let inputs = self.intents.values().flat_map(|state| state.intent().inputs());
        self.intents.values().flat_map(IntentState::versions).flat_map(Intent::library_references).chain(inputs)
    }

    /// Returns the same references, each with its intent and the time of its submission.
    pub fn library_users(&self) -> impl Iterator<Item = (&Intent, Time, Reference)> {
        self.intents.values().flat_map(|state| {
            let references = state.versions().flat_map(Intent::library_references).chain(state.intent().inputs());
            references.map(|reference| (state.intent(), state.set.timeline.arrived(), reference))
        })
    }

    /// Returns the builds that this node's engine must keep. A job that has ended needs its build for a retry.
    pub fn local_builds(&self) -> impl Iterator<Item = LocalBuild> {
        self.known().flat_map(|(_, state)| state.versions()).flat_map(Intent::local_builds)
    }

    /// Returns the digests of the bundles that all intents use.
    pub fn bundles(&self) -> BTreeSet<Digest> {
        let mut bundles = BTreeSet::new();
        for intent in self.intents.values().flat_map(IntentState::versions) {
            bundles.extend(intent.bundles().map(|(_, bundle)| bundle));
            bundles.extend(intent.all_workloads().filter_map(|workload| workload.image_needs.logins));
        }
        bundles
    }

    /// Returns the bundles that an intent uses, by the names of its workloads.
    pub fn bundles_of(&self, intent: &IntentId) -> BTreeMap<String, Digest> {
        let state = self.intents.get(intent);
        let bundles = state.into_iter().flat_map(|state| state.intent().bundles());
        bundles.map(|(workload, bundle)| (workload.to_owned(), bundle)).collect()
    }

    /// Returns whether the replica of a request replaces the replica of an `older` request.
    pub fn replaces(&self, request: RequestId, older: RequestId) -> bool {
        let Some((state, index)) = self.owner_of(request) else { return false };
        state.set.has_replaced(index, older) && !state.set.old_copies.is_open_early(&state.set.replicas, index)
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
        let (state, index) = self.owner_of(request)?;
        state.page_host(index)
    }

    /// Returns the protocol of a replica's port.
    pub fn protocol(&self, request: RequestId, name: &str) -> Protocol {
        if let Some((state, index)) = self.owner_of(request)
            && let Some(replica) = state.set.replicas.get(index)
        {
            state.intent().protocol(replica.component(), name)
        } else {
            Protocol::default()
        }
    }

    /// Returns the port of this machine on which a replica's port should be reachable.
    pub fn local_port(&self, request: RequestId, name: &str) -> LocalPort {
        match self.owner_of(request) {
            Some((state, index)) => state.endpoints.local_port(&state.set, index, name),
            None => LocalPort::Free,
        }
    }
}
