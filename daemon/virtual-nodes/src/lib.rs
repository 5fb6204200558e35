//! Virtual nodes of this node's cluster: lets them use the agent and the tunnels.

mod buyer;

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use agent::{Command, Managers};
use anyhow::{Context as _, bail};
use contract::ContractView;
use daemon_channels::{bundles::Bundles, expose::Opener as _, tunnel::Tunnels};
use daemon_files::config::{self, Config};
use daemon_host::{clock::Clock, host::AgentHandle};
use daemon_library::Library;
use daemon_schema::{Amounts, Rate, VirtualNode};
use daemon_views::{page, tables as view};
use driver::Stream;
use kernel::{ContractId, IntentId, NodeId, Time};
use kubernetes::{ClusterAccess, liqo};
use orchestrator::{
    Phase,
    intent::{Constraints, Intent},
    view::LogPlace,
};
use rear_proto::{
    Refusal,
    flavour::Flavour,
    gpu::Description,
    pod::{PodAnswer, PodCall, PodReport, Volume},
    workload::{Cause, Reason},
};
use serde_json::Value;
use tokio::sync::{broadcast::error::RecvError, mpsc, watch};
use vfabric::{PeeringState, messages::Target};
use virtual_node::{ClaimPhase, NodeClaim, Pool, Progress, Role, Settings, Table, VirtualNodes, workload_of};
use wasm_driver::Cache;

pub use self::buyer::{Buyer, ordered_name};

/// The most rows of a table in the cluster.
const MAX_ROWS: usize = 256;
/// How long a connection waits for its pod.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts virtual nodes, if the configuration has them; the result runs for ever.
///
/// # Errors
/// If there is no cluster, or it can't have virtual nodes.
pub async fn start(
    config: &Config,
    owner: NodeId,
    buyer: Buyer,
    tunnels: Tunnels,
    bundles: Arc<Bundles>,
    library: Option<(Library, Arc<Cache>)>,
    clock: Arc<Clock>,
) -> anyhow::Result<Option<impl Future<Output = ()> + Send + use<>>> {
    let config::VirtualNodes { enabled, port, .. } = &config.virtual_nodes;
    if !enabled {
        release_capacity(&buyer.agent).await;
        return Ok(None);
    }
    let unusable = "virtual-nodes.enabled needs a Kubernetes cluster";
    let context = Some(config.runtime.kube_context.as_str()).filter(|context| !context.is_empty());
    let access = ClusterAccess::open(None, context).await.map_err(anyhow::Error::msg).context(unusable)?;
    let address = access.address().await.map_err(anyhow::Error::msg).context(unusable)?;
    let kube_role = Some(config.virtual_nodes.kube_role.clone()).filter(|role| !role.is_empty());
    let role = match (kube_role, access.account()) {
        (Some(name), Some((namespace, account))) => Some(Role { name, namespace, account }),
        (Some(_), None) => {
            bail!("virtual-nodes.kube-role only works if the daemon runs inside the cluster: remove this setting")
        }
        (None, _) => None,
    };
    let settings = Settings {
        // Labels have at most 63 characters.
        owner: owner.to_string().chars().rev().take(16).collect(),
        address,
        machine: access.machine(),
        port: *port,
        service_ports: config.virtual_nodes.ports().map_err(anyhow::Error::msg)?,
        limits: buyer.limits.clone(),
        role,
        liqo: config.virtual_nodes.liqo.then(|| config.runtime.liqo_namespace.clone()),
        clock: Arc::new(move || clock.read()),
    };
    let pool = Arc::new(AgentPool::new(buyer, tunnels.clone(), bundles, library));
    let virtual_nodes = VirtualNodes::new(access.client, settings, pool).await?;
    tunnels.offer_cluster_services(virtual_nodes.cluster_services());
    Ok(Some(virtual_nodes.run()))
}

/// Releases the capacity of an earlier run that had virtual nodes.
async fn release_capacity(agent: &AgentHandle) {
    let claims =
        agent.read(|managers, _| managers.orchestrator.capacity_intents().map(|(id, ..)| id).collect::<Vec<_>>());
    for claim in claims.await.unwrap_or_default() {
        let _ = agent.command(Command::Delete(claim)).await;
    }
}

/// The agent and its tunnels.
struct AgentPool {
    buyer: Buyer,
    agent: AgentHandle,
    tunnels: Tunnels,
    bundles: Arc<Bundles>,
    /// Also the components that users upload.
    library: Option<(Library, Arc<Cache>)>,
    changes: watch::Sender<u64>,
}

impl AgentPool {
    fn new(buyer: Buyer, tunnels: Tunnels, bundles: Arc<Bundles>, library: Option<(Library, Arc<Cache>)>) -> Self {
        let agent = buyer.agent.clone();
        let changes = watch::Sender::new(0);
        let counter = changes.clone();
        let mut changed = agent.watch();
        tokio::spawn(async move {
            while !matches!(changed.recv().await, Err(RecvError::Closed)) {
                counter.send_modify(|count: &mut u64| *count += 1);
            }
        });
        Self { buyer, agent, tunnels, bundles, library, changes }
    }
}

#[async_trait::async_trait]
impl Pool for AgentPool {
    async fn submit(&self, id: IntentId, mut intent: Intent, bundles: Vec<Vec<u8>>) -> Result<(), Refusal> {
        if intent.capacity.is_some() {
            return self.buyer.buy(id, intent).await;
        }
        if let Some((library, components)) = &self.library {
            library.pin(&mut intent, components).await?;
        }
        for bundle in bundles {
            self.bundles.put(&bundle)?;
        }
        self.agent.command(Command::Submit { id, intent, contract: None }).await.map(drop)
    }

    async fn delete(&self, id: IntentId) -> Result<(), Refusal> {
        self.agent.command(Command::Delete(id)).await.map(drop)
    }

    async fn claims(&self) -> Option<Vec<NodeClaim>> {
        self.agent.read(claims).await.ok()
    }

    async fn inside(&self, claim: IntentId) -> Vec<IntentId> {
        self.agent.read(move |managers, _| managers.orchestrator.inside(claim).collect()).await.unwrap_or_default()
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    async fn progress(&self, id: IntentId) -> Option<Progress> {
        match self.agent.read(move |managers, _| progress(managers, &id)).await {
            Ok(progress) => progress,
            // The agent is shutting down, and the pod may run on.
            Err(_) => std::future::pending().await,
        }
    }

    async fn follow(
        &self,
        contract: ContractId,
        names: watch::Receiver<BTreeSet<String>>,
        reports: mpsc::Sender<(String, PodReport)>,
    ) -> Result<(), Refusal> {
        self.tunnels.follow_pods(contract, names, reports).await
    }

    async fn refresh(
        &self,
        contract: ContractId,
        pod: &str,
        volumes: Vec<Volume>,
        bundle: Option<Vec<u8>>,
    ) -> Result<(), Refusal> {
        self.tunnels.refresh_pod(contract, pod, &volumes, bundle).await
    }

    async fn call(
        &self,
        contract: ContractId,
        pod: &str,
        call: PodCall,
    ) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        self.tunnels.call_pod(contract, pod, &call.into()).await
    }

    async fn last_lines(&self, id: IntentId) -> Option<Vec<String>> {
        let query = move |managers: &Managers, _: Time| match managers.orchestrator.log_of(&id, None)?.place {
            LogPlace::Kept(lines) => Some(lines.iter().map(|line| line.text.clone()).collect()),
            LogPlace::Live(_) => None,
        };
        self.agent.read(query).await.ok().flatten()
    }

    async fn table(&self, table: Table) -> Vec<(String, Value)> {
        let query = move |managers: &Managers, now: Time| match table {
            Table::Flavours => (json(view::candidates(managers, now)), None),
            Table::Contracts => {
                let live = managers.contract.contracts().filter(|contract| contract.state.is_live());
                (json(view::contracts(managers, now)), Some(live.map(|contract| contract.id.to_string()).collect()))
            }
            Table::Intents => {
                let live = managers.orchestrator.intents().filter(|intent| intent.phase != Phase::Deleted);
                let live: Vec<_> = live.collect();
                (json(page::deferred(move || live.iter().map(view::listed).collect::<Vec<_>>())), None)
            }
        };
        let Ok((render, live)) = self.agent.read(query).await else { return Vec::new() };
        rows(render(), live.as_ref())
    }

    async fn ask_for_liqo(&self, contract: ContractId, cluster: &liqo::ClusterId) -> Result<liqo::Answer, Refusal> {
        self.tunnels.ask_for_liqo(contract, cluster).await
    }

    async fn connect(&self, contract: ContractId, pod: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        let target = Target::There { contract, workload: pod.to_owned() };
        self.tunnels.open(&target, port, OPEN_TIMEOUT).await
    }
}

/// Returns a function that creates the JSON of a table.
fn json<T: 'static>(render: page::Render<T>) -> Box<dyn FnOnce() -> Value + Send> {
    Box::new(move || render().to_value())
}

/// Returns the rows of a table, only the `live` ones if there is such a list, without the fields that always change.
fn rows(table: Value, live: Option<&BTreeSet<String>>) -> Vec<(String, Value)> {
    let Value::Array(rows) = table else { return Vec::new() };
    let row = |mut row: Value| {
        let constant = |name: &str, value: &Value| {
            !value.is_null() && !["ageS", "epoch", "expiresInS", "rank", "why"].contains(&name)
        };
        row.as_object_mut()?.retain(|name, value| constant(name, value));
        let id = row["id"].as_str()?.to_owned();
        live.is_none_or(|live| live.contains(&id)).then_some((id, row))
    };
    rows.into_iter().filter_map(row).take(MAX_ROWS).collect()
}

/// Returns all virtual nodes, for the API.
pub fn table(managers: &Managers, now: Time) -> Vec<VirtualNode> {
    let row = |claim: NodeClaim| {
        let (phase, reason) = match claim.phase {
            ClaimPhase::Pending => ("Pending", None),
            ClaimPhase::Open => ("Open", None),
            ClaimPhase::Failed(reason) => ("Failed", Some(reason)),
            ClaimPhase::Ending => ("Ending", None),
        };
        let contract = managers.contract.contracts().find(|known| Some(known.id) == claim.contract);
        VirtualNode {
            id: claim.id,
            phase: phase.into(),
            reason,
            ready: phase == "Open" && claim.is_connected,
            contract: claim.contract,
            resources: Amounts(claim.resources),
            pods: managers.orchestrator.inside(claim.id).count(),
            price: contract.map(|contract| Rate::from(&contract.price)),
        }
    };
    claims(managers, now).into_iter().map(row).collect()
}

/// Returns the capacity of all virtual nodes.
pub fn claims(managers: &Managers, now: Time) -> Vec<NodeClaim> {
    let claim = |(id, intent, is_ending): (IntentId, &Intent, bool)| {
        let workload = managers.orchestrator.workloads(&id).into_iter().next();
        let contract = workload.and_then(|workload| workload.contract);
        let phase = match managers.orchestrator.phase(&id)? {
            _ if is_ending => ClaimPhase::Ending,
            Phase::Failed => ClaimPhase::Failed(reason(managers, &id).unwrap_or_default()),
            Phase::Running => ClaimPhase::Open,
            Phase::Deleted => return None,
            _ => ClaimPhase::Pending,
        };
        let mut peerings = managers.vfabric.peerings();
        let is_open = peerings.any(|peering| Some(peering.contract) == contract && peering.state == PeeringState::Open);
        let is_silent = contract.is_some_and(|contract| managers.contract.misses_keepalives(now, &contract));
        let bought = managers.contract.contracts().find(|known| Some(known.id) == contract);
        let mut offers = managers.discovery.candidates(now).map(|view| view.flavour);
        let offer = bought.as_ref().and_then(|contract| offers.find(|offer| offer.id == contract.flavour));
        let requested = intent.capacity.unwrap_or_default();
        Some(NodeClaim {
            id,
            phase,
            contract,
            is_ordered: intent.name == ordered_name(&id),
            is_connected: is_open && !is_silent,
            has_notice: managers.orchestrator.has_notice(id),
            place: intent.place.clone(),
            resources: bought.as_ref().map_or(requested, |contract| contract.partition),
            gpus: offer.and_then(Description::of),
            labels: labels(&intent.place, bought.as_ref(), offer),
        })
    };
    managers.orchestrator.capacity_intents().filter_map(claim).collect()
}

/// Returns the labels that tell about the provider. A place that the pods have asked for is a label in the same words.
fn labels(place: &Constraints, bought: Option<&ContractView>, offer: Option<&Flavour>) -> Vec<(String, String)> {
    let country = || offer?.location.as_ref()?.country.clone();
    let location = place.location.clone().or_else(country);
    let architecture = || offer?.kind.architecture().map(str::to_owned);
    let domain = || offer.map(|offer| offer.domain.name.clone());
    let found = [
        ("kubernetes.io/arch", place.architecture.clone().or_else(architecture)),
        ("topology.kubernetes.io/region", location.clone()),
        // A node without a zone would end the cluster's routing by zones.
        ("topology.kubernetes.io/zone", location.or_else(|| Some("remote".to_owned()))),
        ("tombolo.io/domain", place.domains.first().cloned().or_else(domain)),
        ("tombolo.io/price", bought.map(|contract| contract.price.to_string())),
    ];
    found.into_iter().filter_map(|(key, value)| Some((key.to_owned(), label(&value?)))).collect()
}

/// Returns a text as the value of a label.
fn label(text: &str) -> String {
    let plain: String =
        text.chars().map(|c| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' }).collect();
    let longest: String = plain.trim_start_matches(['-', '_', '.']).chars().take(63).collect();
    longest.trim_end_matches(['-', '_', '.']).to_owned()
}

fn progress(managers: &Managers, id: &IntentId) -> Option<Progress> {
    let phase = managers.orchestrator.phase(id).filter(|phase| *phase != Phase::Deleted);
    let Some(phase) = phase else {
        // Until its provider has confirmed the end, no other pod may take its place.
        return managers.vfabric.borrower().is_stopping(&workload_of(id)).then_some(Progress::Starting(None));
    };
    Some(match phase {
        Phase::Running => Progress::Running,
        Phase::Succeeded => Progress::Succeeded,
        Phase::Failed => {
            let mut reason: Reason =
                reason(managers, id).unwrap_or_else(|| "the provider isn't running the workload".to_owned()).into();
            reason.cause = managers.orchestrator.workloads(id).into_iter().find_map(|workload| workload.cause);
            match reason.cause {
                Some(Cause::NotStarted | Cause::TooLarge | Cause::NoRoom) => Progress::Refused(reason),
                _ => Progress::Failed(reason),
            }
        }
        Phase::Pending | Phase::Discovering | Phase::Reserving | Phase::Peering | Phase::Deploying | Phase::Deleted => {
            Progress::Starting(reason(managers, id))
        }
    })
}

/// Returns the reason for the phase of an intent with one workload.
fn reason(managers: &Managers, id: &IntentId) -> Option<String> {
    let of_workload = managers.orchestrator.workloads(id).into_iter().find_map(|workload| workload.reason);
    of_workload.or_else(|| managers.orchestrator.times(id).and_then(|(_, reason)| reason.map(str::to_owned)))
}
