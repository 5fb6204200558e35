//! The driver for containers: whether this node has one, and its settings.

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use daemon_files::{
    config::{self, Config, ContainerEngine, add_runtimes},
    data_dir::DataDir,
};
use daemon_host::clock::Clock;
use orchestrator::intent::{ALL_PORTS, UDP};
use rear_proto::{Signer, library};
use runtime::{
    ClusterError, Containers, ContainersConfig, Driver, Drivers, Event, Kubernetes, KubernetesConfig, Library, Network,
    RelayConfig,
};
use tokio::sync::mpsc;

pub use daemon_files::config::RUNTIME;

/// The command with which this program connects a cluster's pods with a node elsewhere.
const SERVE_RELAY: &str = "serve-relay";
/// The command with which this program serves the sockets of a container.
const SERVE_SOCKETS: &str = "serve-sockets";

/// The parts of the node that containers use.
pub(crate) struct Environment {
    pub(crate) network: Arc<dyn Network>,
    pub(crate) library: Arc<dyn Library>,
}

/// Says in the configured offers which parts of customers' libraries, and which ports, workloads can use on this node.
pub(crate) fn announce_abilities(config: &mut Config, cluster: Option<&Kubernetes>) {
    let has_containers = config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME);
    let words: &[&str] = match cluster {
        None if !has_containers => &[library::FILES],
        None => &[library::IMAGES, library::FILES, ALL_PORTS, UDP],
        Some(cluster) if cluster.receives_files() && config.runtime.kube_image_port > 0 => {
            &[library::IMAGES, library::FILES]
        }
        Some(cluster) if cluster.receives_files() => &[library::FILES],
        Some(_) => &[],
    };
    config.vfabric.runtimes.extend(words.iter().map(|word| (*word).to_owned()));
    config.offer.iter_mut().for_each(|offer| add_runtimes(offer, words));
}

/// Returns the driver for components alone, or with one for containers, if the configuration lists [`RUNTIME`]; also the
/// cluster, if containers run there.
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
) -> anyhow::Result<(Arc<dyn Driver>, Option<Arc<Kubernetes>>)> {
    if !config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME) {
        return Ok((components, None));
    }
    let (owner, clock) = (signer.id().to_string(), Arc::clone(clock));
    let clock: runtime::Clock = Arc::new(move || clock.read().0);
    let unusable = "this node is configured to run containers; to run without them, remove \"oci\" from vfabric.runtimes and from the offers";
    if config.runtime.containers == ContainerEngine::Kubernetes {
        let containers = connect_cluster(&config.runtime, owner, Some(clock), network, events);
        let images = Some(config.runtime.kube_image_port).filter(|port| *port > 0);
        let containers = Arc::new(containers.await.context(unusable)?.with_library(library).with_images(images));
        return Ok((Arc::new(Drivers { components, containers: Arc::clone(&containers) as _ }), Some(containers)));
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
    Ok((Arc::new(Drivers { components, containers: Arc::new(containers) }), None))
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
