//! An agent with one provider, as virtual nodes see it.
//!
//! The agent stores its intents. It repeats a stop until the provider confirms it, but forgets that with a restart.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use async_trait::async_trait;
use kernel::{ContractId, IntentId, Quantity};
use kubernetes::{
    Stream,
    liqo::{Answer, ClusterId},
};
use orchestrator::intent::{Image, Intent};
use parking_lot::{Mutex, MutexGuard};
use rear_proto::{
    Code, Refusal,
    pod::{ContainerReport, ContainerState, PodAction, PodAnswer, PodCall, PodReport, Volume},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncWriteExt as _, copy, duplex, split},
    sync::{mpsc, watch},
};

use crate::{
    pod_id::workload_of,
    pool::{ClaimPhase, NodeClaim, Pool, Progress, Table},
};

/// The usage that the provider tells of each pod.
const USAGE: &str = r#"{"containers": [{"name": "main", "cpuTime": 1500000000, "memory": 4096}]}"#;

/// The agent with its provider, and the calls to both.
#[derive(Default)]
pub(crate) struct Agent {
    state: Mutex<State>,
    changes: watch::Sender<u64>,
    /// Changes also with calls that change nothing.
    activity: watch::Sender<u64>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) claims: BTreeMap<IntentId, NodeClaim>,
    pub(crate) pods: BTreeMap<IntentId, Intent>,
    /// The pods whose end the provider has not confirmed yet.
    pub(crate) stopping: BTreeSet<IntentId>,
    /// The workloads that the provider runs.
    pub(crate) running: BTreeMap<String, Run>,
    /// The pods that have ended by themselves, or that the provider refuses.
    pub(crate) results: BTreeMap<IntentId, Progress>,
    /// Whether the provider doesn't respond.
    pub(crate) is_provider_lost: bool,
    /// Why the provider sells nothing, if so.
    pub(crate) no_offer: Option<String>,
    /// The most processor time of an offer, if larger purchases wait for one.
    pub(crate) largest_offer: Option<Quantity>,
    /// The name of each workload that the provider has started.
    pub(crate) starts: Vec<String>,
    /// The number of stops that the provider has not confirmed.
    pub(crate) lost_stops: usize,
    /// The workloads that ran when their capacity was released.
    pub(crate) evicted: Vec<String>,
    /// The files that pods got while they ran.
    pub(crate) refreshed: Vec<Vec<Volume>>,
    /// The calls to pods.
    pub(crate) calls: Vec<(String, PodCall)>,
    /// The provider's answer about Liqo; `None` if it gives none.
    pub(crate) liqo: Option<Answer>,
    /// The connections to ports of pods.
    pub(crate) connections: Vec<(String, u16)>,
}

/// A workload that runs.
pub(crate) struct Run {
    contract: ContractId,
    pub(crate) report: PodReport,
}

impl Agent {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Changes the state, and tells virtual nodes so.
    pub(crate) fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state());
        self.changes.send_modify(|count| *count += 1);
        self.activity.send_modify(|count| *count += 1);
    }

    /// Returns a channel for tests, which changes with each change and each repeated stop.
    pub(crate) fn activity(&self) -> watch::Receiver<u64> {
        self.activity.subscribe()
    }

    /// The provider doesn't respond any more.
    pub(crate) fn lose_provider(&self) {
        self.change(|state| {
            state.is_provider_lost = true;
            state.claims.values_mut().for_each(|claim| claim.is_connected = false);
        });
    }

    /// The provider responds again, and carries out the calls that it has missed.
    pub(crate) fn find_provider(&self) {
        self.change(|state| {
            state.is_provider_lost = false;
            state.end_claims();
            state.claims.values_mut().for_each(|claim| claim.is_connected = true);
            std::mem::take(&mut state.stopping).iter().for_each(|id| drop(state.running.remove(&workload_of(id))));
            let waiting: Vec<_> = state.pods.keys().copied().collect();
            waiting.iter().for_each(|id| state.run(id));
        });
    }

    /// Simulates a restart of the agent.
    pub(crate) fn restart(&self) {
        self.change(|state| state.stopping.clear());
    }

    /// The provider ends all contracts.
    pub(crate) fn end_contracts(&self) {
        self.change(|state| {
            let claims = state.claims.values_mut();
            claims.for_each(|claim| claim.phase = ClaimPhase::Failed("the provider needs its capacity".to_owned()));
        });
    }
}

impl State {
    /// Lets the provider end the contracts of released claims.
    fn end_claims(&mut self) {
        for (_, claim) in self.claims.extract_if(.., |_, claim| claim.phase == ClaimPhase::Ending) {
            let ended = self.running.extract_if(.., |_, run| Some(run.contract) == claim.contract);
            self.evicted.extend(ended.map(|(workload, _)| workload));
        }
    }

    /// Lets the provider run a pod, unless it does already.
    fn run(&mut self, id: &IntentId) {
        let intent = &self.pods[id];
        let workload = workload_of(id);
        let Image::Pod(pod) = &intent.workloads[0].workload.image else { return };
        let is_too_large = intent.workloads[0].workload.resources.cpu == Quantity::MAX;
        if self.is_provider_lost
            || is_too_large
            || self.results.contains_key(id)
            || self.running.contains_key(&workload)
        {
            return;
        }
        let container = |name: &str| ContainerReport {
            name: name.to_owned(),
            is_ready: true,
            has_started: true,
            state: ContainerState::Running { since: 1 },
            ..ContainerReport::default()
        };
        let containers = pod.containers.iter().map(|spec| container(&spec.name)).collect();
        let claim = intent.within.and_then(|claim| self.claims.get(&claim));
        let Some(contract) = claim.and_then(|claim| claim.contract) else { return };
        self.running.insert(workload.clone(), Run { contract, report: PodReport { is_ready: true, containers } });
        self.starts.push(workload);
    }
}

#[async_trait]
impl Pool for Agent {
    async fn submit(&self, id: IntentId, intent: Intent, _bundles: Vec<Vec<u8>>) -> Result<(), Refusal> {
        let mut accepted = Ok(());
        self.change(|state| {
            if let Some(claim) = intent.within {
                if state.claims.get(&claim).is_none_or(|claim| claim.phase != ClaimPhase::Open) {
                    accepted = Err(Refusal::new(Code::NotFound, "there is no such capacity"));
                    return;
                }
                state.pods.entry(id).or_insert(intent);
                return state.run(&id);
            }
            let waits = state.largest_offer.is_some_and(|largest| intent.capacity.unwrap().cpu > largest);
            let open = if waits { ClaimPhase::Pending } else { ClaimPhase::Open };
            let phase = state.no_offer.clone().map_or(open, ClaimPhase::Failed);
            let contract = (phase == ClaimPhase::Open).then_some(ContractId(id.0));
            state.claims.entry(id).or_insert_with(|| NodeClaim {
                is_ordered: false,
                has_notice: false,
                id,
                phase,
                contract,
                is_connected: true,
                place: intent.place,
                resources: intent.capacity.unwrap(),
                gpus: None,
                labels: vec![("tombolo.io/domain".to_owned(), "beta".to_owned())],
            });
        });
        accepted
    }

    async fn ask_for_liqo(&self, _: ContractId, _: &ClusterId) -> Result<Answer, Refusal> {
        self.state().liqo.clone().ok_or_else(|| Code::Timeout.into())
    }

    async fn delete(&self, id: IntentId) -> Result<(), Refusal> {
        if self.state().stopping.contains(&id) {
            // The agent sends the stop again, which changes nothing.
            self.state().lost_stops += 1;
            self.activity.send_modify(|count| *count += 1);
            return Ok(());
        }
        let mut is_known = true;
        self.change(|state| {
            let is_lost = state.is_provider_lost;
            if let Some(claim) = state.claims.get_mut(&id) {
                claim.phase = ClaimPhase::Ending;
                return if !is_lost {
                    state.end_claims()
                };
            }
            is_known = state.pods.remove(&id).is_some();
            state.results.remove(&id);
            if is_known && is_lost {
                state.lost_stops += 1;
                state.stopping.insert(id);
            } else if is_known {
                state.running.remove(&workload_of(&id));
            }
        });
        if is_known { Ok(()) } else { Err(Code::NotFound.into()) }
    }

    async fn claims(&self) -> Option<Vec<NodeClaim>> {
        Some(self.state().claims.values().cloned().collect())
    }

    async fn inside(&self, claim: IntentId) -> Vec<IntentId> {
        let state = self.state();
        state.pods.iter().filter(|(_, intent)| intent.within == Some(claim)).map(|(id, _)| *id).collect()
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    async fn progress(&self, id: IntentId) -> Option<Progress> {
        let state = self.state();
        if !state.pods.contains_key(&id) {
            return state.stopping.contains(&id).then_some(Progress::Starting(None));
        }
        let running = || state.running.get(&workload_of(&id)).map(|_| Progress::Running);
        state.results.get(&id).cloned().or_else(running).or(Some(Progress::Starting(None)))
    }

    async fn follow(
        &self,
        contract: ContractId,
        mut names: watch::Receiver<BTreeSet<String>>,
        reports: mpsc::Sender<(String, PodReport)>,
    ) -> Result<(), Refusal> {
        let mut changes = self.changes();
        let mut sent = BTreeMap::new();
        loop {
            changes.mark_unchanged();
            let wanted = names.borrow_and_update().clone();
            let running: Vec<_> = {
                let state = self.state();
                if state.is_provider_lost {
                    return Err(Code::Unavailable.into());
                }
                let running =
                    state.running.iter().filter(|(name, run)| run.contract == contract && wanted.contains(*name));
                running.map(|(name, run)| (name.clone(), run.report.clone())).collect()
            };
            for (name, report) in running {
                if sent.insert(name.clone(), report.clone()).as_ref() != Some(&report) {
                    let _ = reports.send((name, report)).await;
                }
            }
            tokio::select! {
                Ok(()) = changes.changed() => {}
                changed = names.changed() => if changed.is_err() { return Ok(()) },
            }
        }
    }

    async fn refresh(
        &self,
        _contract: ContractId,
        _pod: &str,
        volumes: Vec<Volume>,
        _bundle: Option<Vec<u8>>,
    ) -> Result<(), Refusal> {
        self.change(|state| state.refreshed.push(volumes));
        Ok(())
    }

    async fn call(&self, _: ContractId, pod: &str, call: PodCall) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        let upgrade = call.upgrade.clone();
        let is_usage = call.action == PodAction::Usage;
        self.change(|state| state.calls.push((pod.to_owned(), call)));
        let Some(upgrade) = upgrade else {
            let (mut provider, stream) = duplex(64);
            let text = if is_usage { USAGE } else { "a line\n" };
            tokio::spawn(async move { provider.write_all(text.as_bytes()).await });
            return Ok((PodAnswer { status: 200, headers: Vec::new() }, Box::new(stream)));
        };
        Ok((PodAnswer { status: 101, headers: upgrade.headers }, echo()))
    }

    async fn last_lines(&self, id: IntentId) -> Option<Vec<String>> {
        self.state().results.contains_key(&id).then(|| vec!["the last line".to_owned()])
    }

    async fn table(&self, table: Table) -> Vec<(String, Value)> {
        let state = self.state();
        let row = |id: &IntentId| (id.to_string(), json!({"id": id.to_string()}));
        match table {
            Table::Flavours => vec![("small".to_owned(), json!({"id": "small"}))],
            Table::Contracts => state.claims.keys().map(row).collect(),
            Table::Intents => state.claims.keys().chain(state.pods.keys()).map(row).collect(),
        }
    }

    async fn connect(&self, _contract: ContractId, pod: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        self.change(|state| state.connections.push((pod.to_owned(), port)));
        Ok(echo())
    }
}

/// Returns a stream to a program that returns all bytes that it reads.
fn echo() -> Box<dyn Stream> {
    let (provider, stream) = duplex(64);
    tokio::spawn(async move {
        let (mut from, mut to) = split(provider);
        copy(&mut from, &mut to).await
    });
    Box::new(stream)
}
