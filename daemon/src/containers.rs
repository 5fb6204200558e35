//! The driver for containers: whether this node has one, and its settings.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::Context as _;
use containers::{Containers, ContainersConfig, DiskFloor, Isolation, OutsideMeter, TrialFailure, Verdict};
use daemon_files::{
    config::{self, Config, ContainerEngine, add_data_set, add_runtimes},
    data_dir::DataDir,
};
use daemon_host::{clock::Clock, host::AgentHandle};
use driver::{Event, backend::Backend, library::Library, network::Network};
use kubernetes::{ClusterError, Kubernetes, KubernetesConfig, PriorityClasses, RelayConfig};
use orchestrator::intent::Ability;
use rear_proto::{Signer, gpu::Device, hosts::AllowedHosts, limits::LOG_BYTES};
use tokio::sync::{mpsc, watch};
use vfabric::messages::{EngineState, RuntimeEvent};

pub use apptainer::{
    Program as ApptainerProgram, Unusable as UnusableApptainer, find_gpus as find_apptainer_gpus, find_granted_gpus,
    remove_tree,
};
pub use daemon_files::config::RUNTIME;

use crate::MIB;

/// The command with which this program connects a cluster's pods with a node elsewhere.
const SERVE_RELAY: &str = "serve-relay";
/// The command with which this program serves the sockets of a container.
pub const SERVE_SOCKETS: &str = "serve-sockets";

/// A check starts programs, and must not do so without a pause.
const LEAST_GPU_INTERVAL: Duration = Duration::from_millis(100);
/// How long the start of a node waits for the first trial of its engine, so that its first offers include containers. This is well
/// below the time that systemd and `tombolo node start` allow.
const FIRST_TRIAL_GRACE: Duration = Duration::from_secs(20);

/// The parts of the node that containers use.
pub(crate) struct Environment {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) library: Arc<dyn Library>,
}

/// Says in the configured offers which parts of borrowers' libraries and which ports workloads can use on this node, and whether it
/// starts workers.
pub(crate) fn announce_abilities(config: &mut Config, cluster: Option<&Kubernetes>) {
    let has_containers = config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME);
    let abilities = match cluster {
        Some(cluster) => abilities_of(cluster, config.runtime.kube_image_port > 0),
        // The offer of a node on a login machine stands for machines with Apptainer, although the node has no containers itself.
        None if config.runtime.containers == ContainerEngine::Apptainer => Ability::OF_APPTAINER.to_vec(),
        None if has_containers => Ability::OF_ENGINES.to_vec(),
        None => vec![Ability::LibraryFiles],
    };
    config.vfabric.runtimes.extend(abilities.iter().map(|ability| ability.word().to_owned()));
    let data_sets = config.runtime.data_set_folders().unwrap_or_default();
    for offer in &mut config.offer {
        add_runtimes(offer, &abilities);
        data_sets.keys().for_each(|name| add_data_set(offer, name));
    }
}

/// Returns the hosts that a workload of this domain gets if it asks for none. With Apptainer, any host means the machine's own
/// network, where other users could reach the workload's ports.
pub(crate) fn unasked_reach(settings: &config::Runtime) -> Vec<String> {
    let is_isolated = settings.containers == ContainerEngine::Apptainer && !settings.host_network;
    if is_isolated { Vec::new() } else { settings.own_reach.clone() }
}

/// Returns the allowed hosts that the node's engine can provide. Apptainer gives all of the network, or none.
pub(crate) fn enforceable_hosts(settings: &config::Runtime) -> anyhow::Result<AllowedHosts> {
    let mut hosts = settings.allowed_hosts().map_err(anyhow::Error::msg)?;
    if settings.containers == ContainerEngine::Apptainer {
        hosts.reach.retain(|entry| entry == orchestrator::intent::PERMITTED_HOSTS);
        hosts.own_reach.retain(|entry| entry == orchestrator::intent::PERMITTED_HOSTS);
    }
    Ok(hosts)
}

fn abilities_of(cluster: &Kubernetes, serves_images: bool) -> Vec<Ability> {
    let mut abilities = Vec::new();
    if cluster.receives_files() {
        if serves_images {
            abilities.push(Ability::LibraryImages);
        }
        abilities.extend([Ability::LibraryFiles, Ability::Workers, Ability::Compose]);
    }
    abilities.push(Ability::ClusterPorts);
    if cluster.carries_udp() {
        abilities.push(Ability::Udp);
    }
    abilities
}

/// The driver for pods, if a node has one, with what it tells about the machine or the cluster.
#[derive(Default)]
pub(crate) struct PodRuntime {
    pub(crate) driver: Option<Arc<dyn Backend>>,
    /// The cluster, if containers run there.
    pub(crate) cluster: Option<Arc<Kubernetes>>,
    /// The GPUs of this machine, if containers run here.
    pub(crate) gpus: Option<watch::Receiver<Vec<Device>>>,
    /// Their engine.
    pub(crate) engine: Option<EngineReports>,
}

/// The driver's latest findings about Docker or Podman.
#[derive(Clone)]
pub(crate) struct EngineReports {
    has_room: watch::Receiver<bool>,
    verdict: watch::Receiver<Verdict>,
    pub(crate) meter: Option<OutsideMeter>,
}

impl EngineReports {
    pub(crate) fn state(&self) -> EngineState {
        match self.verdict.borrow().clone() {
            None => EngineState::Testing,
            Some(Ok(isolation)) => EngineState::Ready { isolation: isolation.to_string() },
            Some(Err(TrialFailure { problem, .. })) => {
                EngineState::Unusable { cause: problem.found, remedy: problem.remedy }
            }
        }
    }

    /// Passes them to the agent, now and after each change, until the agent ends.
    pub(crate) async fn forward(mut self, agent: AgentHandle) {
        self.has_room.mark_changed();
        self.verdict.mark_changed();
        loop {
            let event = tokio::select! {
                Ok(()) = self.has_room.changed() => RuntimeEvent::EngineDisk { has_room: *self.has_room.borrow() },
                Ok(()) = self.verdict.changed() => RuntimeEvent::Engine(self.state()),
                else => return,
            };
            if agent.send_event(agent::Event::Runtime(event)).await.is_err() {
                return;
            }
        }
    }
}

/// Runs the trial that a daemon with this configuration would run, and returns the isolation for other domains.
///
/// # Errors
/// If the engine is missing, or fails the trial.
pub async fn try_engine(config: &Config) -> Result<Isolation, TrialFailure> {
    containers::try_engine(vec![SERVE_SOCKETS.to_owned()], oci_runtime(config)).await
}

/// Returns why a container of this node couldn't read a folder as a data set; `None` if nothing shows that it couldn't.
pub async fn try_data_set(config: &Config, folder: &Path) -> Option<String> {
    containers::try_data_set(vec![SERVE_SOCKETS.to_owned()], oci_runtime(config), folder.to_owned()).await
}

fn oci_runtime(config: &Config) -> Option<String> {
    Some(config.runtime.oci_runtime.clone()).filter(|name| !name.is_empty())
}

/// Returns the free space that the disk of the container engine must keep.
pub fn engine_floor(config: &Config) -> DiskFloor {
    match config.runtime.engine_floor_mib {
        0 => DiskFloor::AtLeast(config.storage.floor_mib.saturating_mul(MIB)),
        mib => DiskFloor::Fixed(mib.saturating_mul(MIB)),
    }
}

/// Passes each check of the GPUs to the agent, until that ends.
pub(crate) async fn report_gpus(mut gpus: watch::Receiver<Vec<Device>>, agent: AgentHandle) {
    while gpus.changed().await.is_ok() {
        let devices = gpus.borrow_and_update().clone();
        if agent.send_event(agent::Event::Gpus(devices)).await.is_err() {
            return;
        }
    }
}

/// Opens the driver for pods, if the configuration lists [`RUNTIME`].
///
/// # Errors
/// If there is no working cluster. Docker or Podman may come later.
pub(crate) async fn open(
    config: &Config,
    data: &DataDir,
    signer: &Signer,
    clock: &Arc<Clock>,
    events: mpsc::Sender<Event>,
    environment: Environment,
) -> anyhow::Result<PodRuntime> {
    if !config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME) {
        return Ok(PodRuntime::default());
    }
    let owner = signer.id().to_string();
    let clock = Arc::clone(clock);
    let clock: driver::logs::Clock = Arc::new(move || clock.read().0);
    let unusable = "this node is configured to run containers; to run without them, remove \"oci\" from vfabric.runtimes and from the offers";
    if !::system::IS_LINUX {
        return Err(anyhow::anyhow!(::system::NEEDS_LINUX).context(unusable));
    }
    if config.runtime.containers == ContainerEngine::Kubernetes {
        let containers = connect_cluster(config, owner, Some(clock), environment, events);
        let containers = Arc::new(containers.await.context(unusable)?);
        let driver = Some(Arc::clone(&containers) as _);
        return Ok(PodRuntime { driver, cluster: Some(containers), gpus: None, engine: None });
    }
    let Environment { network, library } = environment;
    if config.runtime.containers == ContainerEngine::Apptainer {
        let folder = std::path::absolute(data.apptainer())?;
        let program = match ApptainerProgram::try_in(&folder).await {
            Err(UnusableApptainer { without_networks: Some(program), .. }) if config.runtime.host_network => program,
            verdict => verdict.context(unusable)?,
        };
        let undelivered = config.runtime.undelivered.clone();
        let driver =
            apptainer::Apptainer::new(program, &folder, undelivered, library, clock, events).context(unusable)?;
        let (_, gpus) = watch::channel(find_apptainer_gpus().await);
        return Ok(PodRuntime { driver: Some(Arc::new(driver)), cluster: None, gpus: Some(gpus), engine: None });
    }
    let settings = ContainersConfig {
        owner,
        // The engine mounts it, and has another working directory.
        folder: std::path::absolute(data.containers())?,
        serve_args: vec![SERVE_SOCKETS.to_owned()],
        log_bytes: LOG_BYTES,
        backoff: Duration::from_secs(1),
        backoff_longest: Duration::from_secs(60),
        well_after: Duration::from_secs(60),
        clock: Some(clock),
        network,
        library,
        image_bytes: config.runtime.max_image_gib.saturating_mul(1 << 30),
        wants_statistics: config.runtime.docker_stats,
        allows_sudo: config.runtime.sudo,
        longest_grace: config.vfabric.grace.to_std(),
        disk_floor: engine_floor(config),
    };
    let containers = Containers::new(settings, events).await.context(unusable)?;
    let config::Runtime { cdi_dirs, check_gpus_every, .. } = &config.runtime;
    let mut verdict = containers.watch_engine(oci_runtime(config));
    drop(tokio::time::timeout(FIRST_TRIAL_GRACE, verdict.wait_for(Option::is_some)).await);
    let containers = containers.watch_gpus(cdi_dirs.clone(), check_gpus_every.to_std().max(LEAST_GPU_INTERVAL)).await;
    let gpus = Some(containers.gpus());
    let engine = Some(EngineReports { has_room: containers.has_room(), verdict, meter: containers.outside_meter() });
    Ok(PodRuntime { driver: Some(Arc::new(containers)), cluster: None, gpus, engine })
}

/// Connects to a Kubernetes cluster.
pub(crate) async fn connect_cluster(
    config: &Config,
    owner: String,
    clock: Option<driver::logs::Clock>,
    Environment { network, library }: Environment,
    events: mpsc::Sender<Event>,
) -> Result<Kubernetes, ClusterError> {
    let longest_grace = config.vfabric.grace.to_std();
    let config = &config.runtime;
    let some = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let settings = KubernetesConfig {
        owner,
        kubeconfig: None,
        context: some(&config.kube_context),
        relay: some(&config.kube_image).map(|image| RelayConfig { image, command: SERVE_RELAY.to_owned() }),
        role: some(&config.kube_role),
        runtime_class: some(&config.oci_runtime),
        reaches_pods: config.reaches_pods,
        log_bytes: LOG_BYTES,
        backoff: Duration::from_secs(1),
        backoff_longest: Duration::from_secs(60),
        clock,
        network,
        library,
        image_port: Some(config.kube_image_port).filter(|port| *port > 0),
        longest_grace,
        priority_classes: PriorityClasses {
            guest: some(&config.kube_guest_class),
            firm: some(&config.kube_firm_class),
            reclaim: some(&config.kube_reclaim_class),
        },
        storage_class: some(&config.kube_storage_class),
        gpu_class: some(&config.kube_gpu_class),
        allows_sudo: config.sudo,
        max_services: usize::try_from(config.kube_services).unwrap_or(usize::MAX),
    };
    Kubernetes::connect(settings, events).await
}
