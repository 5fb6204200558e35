//! The driver for containers: whether this node has one, and its settings.

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use daemon_files::{
    config::{self, Config, ContainerEngine, add_runtimes},
    data_dir::DataDir,
};
use daemon_host::{clock::Clock, host::AgentHandle};
use orchestrator::intent::{ALL_PORTS, UDP};
use rear_proto::{
    Signer,
    gpu::Device,
    library,
    pod::COMPOSE,
    tasks::{WORKERS, WORKERS_2},
};
use runtime::{
    ClusterError, Containers, ContainersConfig, DiskFloor, Driver, Drivers, Event, Kubernetes, KubernetesConfig,
    Library, Network, RelayConfig,
};
use tokio::sync::{mpsc, watch};
use vfabric::messages::RuntimeEvent;

pub use daemon_files::config::RUNTIME;

use crate::node::MIB;

/// The command with which this program connects a cluster's pods with a node elsewhere.
const SERVE_RELAY: &str = "serve-relay";
/// The command with which this program serves the sockets of a container.
pub const SERVE_SOCKETS: &str = "serve-sockets";

/// A check starts programs, and must not do so without a pause.
const LEAST_GPU_INTERVAL: Duration = Duration::from_millis(100);

/// The parts of the node that containers use.
pub(crate) struct Environment {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) library: Arc<dyn Library>,
}

/// Says in the configured offers which parts of customers' libraries and which ports workloads can use on this node, and
/// whether it starts workers.
pub(crate) fn announce_abilities(config: &mut Config, cluster: Option<&Kubernetes>) {
    let has_containers = config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME);
    let words: &[&str] = match cluster {
        None if !has_containers => &[library::FILES],
        None => &[library::IMAGES, library::FILES, ALL_PORTS, UDP, WORKERS, WORKERS_2, COMPOSE],
        Some(cluster) if cluster.receives_files() && config.runtime.kube_image_port > 0 => {
            &[library::IMAGES, library::FILES]
        }
        Some(cluster) if cluster.receives_files() => &[library::FILES],
        Some(_) => &[],
    };
    config.vfabric.runtimes.extend(words.iter().map(|word| (*word).to_owned()));
    config.offer.iter_mut().for_each(|offer| add_runtimes(offer, words));
}

/// The drivers of a node.
pub(crate) struct Runtimes {
    pub(crate) driver: Arc<dyn Driver>,
    /// The cluster, if containers run there.
    pub(crate) cluster: Option<Arc<Kubernetes>>,
    /// The GPUs of this machine, if containers run here.
    pub(crate) gpus: Option<watch::Receiver<Vec<Device>>>,
    /// Whether the disk of their engine has room.
    pub(crate) engine_room: Option<watch::Receiver<bool>>,
}

/// Returns the free space that the disk of the container engine must keep.
pub fn engine_floor(config: &Config) -> DiskFloor {
    match config.runtime.engine_floor_mib {
        0 => DiskFloor::AtLeast(config.storage.floor_mib.saturating_mul(MIB)),
        mib => DiskFloor::Fixed(mib.saturating_mul(MIB)),
    }
}

/// Tells the agent whether the disk of the container engine has room, now and after each change, until the agent ends.
pub(crate) async fn report_engine_room(mut room: watch::Receiver<bool>, agent: AgentHandle) {
    loop {
        let event = RuntimeEvent::EngineDisk { has_room: *room.borrow_and_update() };
        if agent.send_event(agent::Event::Runtime(event)).await.is_err() || room.changed().await.is_err() {
            return;
        }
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

/// Returns the driver for components alone, or with one for containers, if the configuration lists [`RUNTIME`].
///
/// # Errors
/// If there is no working container engine or cluster.
pub(crate) async fn add_driver(
    components: Arc<dyn Driver>,
    config: &Config,
    data: &DataDir,
    signer: &Signer,
    clock: &Arc<Clock>,
    events: mpsc::Sender<Event>,
    Environment { network, library }: Environment,
) -> anyhow::Result<Runtimes> {
    if !config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME) {
        return Ok(Runtimes { driver: components, cluster: None, gpus: None, engine_room: None });
    }
    let (owner, clock) = (signer.id().to_string(), Arc::clone(clock));
    let clock: runtime::Clock = Arc::new(move || clock.read().0);
    let unusable = "this node is configured to run containers; to run without them, remove \"oci\" from vfabric.runtimes and from the offers";
    let grace = config.vfabric.grace.to_std();
    if config.runtime.containers == ContainerEngine::Kubernetes {
        let containers = connect_cluster(&config.runtime, owner, Some(clock), network, events);
        let images = Some(config.runtime.kube_image_port).filter(|port| *port > 0);
        let containers = containers.await.context(unusable)?.with_longest_grace(grace);
        let containers = Arc::new(containers.with_library(library).with_images(images));
        let driver = Arc::new(Drivers { components, containers: Arc::clone(&containers) as _ });
        return Ok(Runtimes { driver, cluster: Some(containers), gpus: None, engine_room: None });
    }
    let settings = ContainersConfig {
        owner,
        // The engine mounts it, and has another working directory.
        folder: std::path::absolute(data.containers())?,
        serve_args: vec![SERVE_SOCKETS.to_owned()],
        log_bytes: 1 << 20,
        backoff: Duration::from_secs(1),
        backoff_longest: Duration::from_secs(60),
        well_after: Duration::from_secs(60),
        clock: Some(clock),
        network,
    };
    let containers = Containers::connect(settings, events).await.context(unusable)?.with_library(library);
    let config::Runtime { max_image_gib, docker_stats, cdi_dirs, check_gpus_every, .. } = &config.runtime;
    let containers = containers.with_image_limit(max_image_gib.saturating_mul(1 << 30)).with_statistics(*docker_stats);
    let containers = containers.with_longest_grace(grace).with_disk_floor(engine_floor(config));
    let containers = containers.with_gpus(cdi_dirs.clone(), check_gpus_every.to_std().max(LEAST_GPU_INTERVAL)).await;
    let (gpus, engine_room) = (Some(containers.gpus()), Some(containers.has_room()));
    let driver = Arc::new(Drivers { components, containers: Arc::new(containers) });
    Ok(Runtimes { driver, cluster: None, gpus, engine_room })
}

/// Connects to a Kubernetes cluster.
pub(crate) async fn connect_cluster(
    config: &config::Runtime,
    owner: String,
    clock: Option<runtime::Clock>,
    network: Arc<dyn Network>,
    events: mpsc::Sender<Event>,
) -> Result<Kubernetes, ClusterError> {
    let some = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let settings = KubernetesConfig {
        owner,
        kubeconfig: None,
        context: some(&config.kube_context),
        relay: some(&config.kube_image).map(|image| RelayConfig { image, command: SERVE_RELAY.to_owned() }),
        role: some(&config.kube_role),
        runtime_class: some(&config.oci_runtime),
        reaches_pods: config.reaches_pods,
        log_bytes: 1 << 20,
        backoff: Duration::from_secs(1),
        backoff_longest: Duration::from_secs(60),
        clock,
        network,
    };
    let cluster = Kubernetes::connect(settings, events).await?;
    cluster.limit_services(usize::try_from(config.kube_services).unwrap_or(usize::MAX));
    Ok(cluster)
}
