//! A Kubernetes cluster as a provider.
//!
//! | file | contents |
//! |---|---|
//! | `offers.rs` | the offers of its machines |
//! | `parts.rs`, `sources.rs` | the division of a machine among flavours; the machine and the GPUs behind each flavour |
//! | `federations.rs` | the domain's federations as objects of the cluster |
//! | `liqo.rs` | the contracts whose pods Liqo runs |
//! | `placeholders.rs` | the machine of each contract; the capacity of contracts that run nothing yet |
//! | `displacements.rs` | the contracts that have lost their room |

mod displacements;
mod federations;
mod liqo;
mod offers;
mod parts;
mod placeholders;
mod sources;

use std::{path::PathBuf, sync::Arc, time::Duration};

use daemon_api::schema::ClusterStatus;
use daemon_files::config::{self, Config};
use daemon_host::{
    host::AgentHandle,
    stored::{Prefix, StoredMaps},
};
use driver::network::Isolated;
use kernel::{Backoff, NodeId, Span};
use kubernetes::{ClusterError, Kubernetes};
use rear::offer::Offer;
use tokio::sync::{mpsc, watch};

use self::{liqo::StoredBindings, sources::Sources};
pub(crate) use self::{
    offers::{default_template, take_template},
    sources::Source,
};
pub use self::{parts::Limits, placeholders::Places};
use crate::containers;

/// Name of the offers of machines if the configuration has none.
const NAME: &str = "cluster";
/// Pause after a change: pods often start and end in groups.
const BATCH_PAUSE: Duration = Duration::from_secs(1);
/// Time for the addresses of this node's Service at the start, so that the first tokens have them.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(2);
/// The pauses before the network is tested again after a failed test.
const TEST_BACKOFF: Backoff = Backoff { first: Span::secs(300), longest: Span::secs(86_400) };
/// The command with which this program answers the test of the cluster's network.
const SERVE_NETWORK_TEST: &str = "serve-network-test";

/// Checks that there is a cluster for a new node.
///
/// # Errors
/// If there is none, or it doesn't respond.
pub(crate) async fn check() -> Result<(), ClusterError> {
    let (events, _) = mpsc::channel(1);
    let environment =
        containers::Environment { network: Arc::new(Isolated), library: Arc::new(driver::library::NoLibrary) };
    containers::connect_cluster(&config::Config::default(), String::new(), None, environment, events).await.map(drop)
}

/// Returns the configured addresses for other networks, and those of this node's Service as soon as it has some.
pub(crate) async fn external_addresses(config: &Config, cluster: Option<&Kubernetes>) -> watch::Receiver<Vec<String>> {
    let configured = config.external_addresses.clone();
    let (addresses, receiver) = watch::channel(configured.clone());
    let service = &config.runtime.kube_service;
    let Some(cluster) = cluster.filter(|_| !service.is_empty()) else { return receiver };
    let mut of_service = cluster.addresses(service.clone());
    // The addresses of a new load balancer come later.
    let _ = tokio::time::timeout(ADDRESS_TIMEOUT, of_service.wait_for(|found| !found.is_empty())).await;
    let all = move |found: &[String]| [configured.as_slice(), found].concat();
    addresses.send_replace(all(&of_service.borrow_and_update()));
    tokio::spawn(async move {
        loop {
            tokio::select! {
                changed = of_service.changed() => if changed.is_err() { return },
                () = addresses.closed() => return,
            }
            addresses.send_replace(all(&of_service.borrow_and_update()));
        }
    });
    receiver
}

/// The parts of a cluster's provider that exist before its node starts.
pub struct Connected {
    pub(crate) cluster: Arc<Kubernetes>,
    pub(crate) template: Offer,
    pub(crate) tested: PathBuf,
}

/// A cluster whose capacity this node sells.
#[derive(Clone)]
pub(crate) struct Provider {
    cluster: Arc<Kubernetes>,
    /// The offer whose price and rules apply to all machines.
    template: Offer,
    limits: Limits,
    sources: Sources,
    /// Whether the operator has said that the cluster's network isolates pods.
    is_configured: bool,
    /// Whether the cluster's network isolates pods from each other; `None` while that is not known.
    is_isolated: watch::Sender<Option<bool>>,
    /// The same for the API, once the offers reflect it.
    status: watch::Sender<ClusterStatus>,
    /// A file with the id of the cluster that has passed the test. With it, partners' pods continue at once after a restart.
    tested: PathBuf,
    /// Liqo in the cluster, if this node sells through it.
    pub(crate) liqo: Option<Arc<kubernetes::liqo::Provider>>,
}

impl Provider {
    pub(crate) fn open(
        connected: Connected,
        settings: &config::Runtime,
        maps: &StoredMaps<'_>,
    ) -> anyhow::Result<Self> {
        let Connected { cluster, mut template, tested } = connected;
        if settings.liqo {
            // Liqo's pods aren't workloads of this node, so a notice wouldn't reach them.
            template.properties.additional.insert(rear::FIRM_PROPERTY.to_owned(), true.to_string());
        }
        let was_isolated = std::fs::read_to_string(&tested).is_ok_and(|known| known == cluster.cluster());
        let bindings = Box::new(StoredBindings(maps.open(Prefix::LIQO)?));
        let liqo = || kubernetes::liqo::Provider::with_bindings(&cluster, settings.liqo_namespace.clone(), bindings);
        Ok(Self {
            liqo: settings.liqo.then(liqo).map(Arc::new),
            cluster,
            template,
            limits: Limits::of(settings),
            sources: maps.open(Prefix::SOURCES)?,
            is_isolated: watch::Sender::new((settings.isolates_pods || was_isolated).then_some(true)),
            is_configured: settings.isolates_pods,
            status: watch::Sender::default(),
            tested,
        })
    }

    /// Returns where the pods of a node's contracts run.
    pub(crate) fn places(&self, node: NodeId) -> Places {
        let is_isolated = self.is_isolated.subscribe();
        let sources = self.sources.clone();
        Places { cluster: Arc::clone(&self.cluster), template: self.template.name.clone(), node, is_isolated, sources }
    }
}

impl daemon_api::Cluster for Provider {
    fn status(&self) -> ClusterStatus {
        self.status.borrow().clone()
    }

    fn machine(&self, flavour: &kernel::FlavourId) -> Option<String> {
        self.sources.get(flavour).map(|source| source.machine)
    }
}

/// Sells the capacity of a cluster.
pub(crate) struct Seller {
    pub(crate) provider: Provider,
    pub(crate) node: NodeId,
    pub(crate) agent: AgentHandle,
}

impl Seller {
    /// Keeps the offers, the placeholders of contracts and the copies of federations up to date until the driver ends.
    pub(crate) async fn run(self) {
        tokio::join!(
            self.offer_machines(),
            self.keep_placeholders(),
            self.report_displacements(),
            self.test_network(),
            self.copy_federations(),
            self.serve_liqo(),
        );
    }

    /// Tests whether the network isolates pods, unless the operator has said so.
    async fn test_network(&self) {
        let Provider { cluster, is_isolated, tested, is_configured, status, .. } = &self.provider;
        if *is_configured {
            return;
        }
        let mut pauses = TEST_BACKOFF.pauses();
        loop {
            let result = cluster.isolates_pods(SERVE_NETWORK_TEST).await;
            let known = *is_isolated.borrow();
            // A test without a result changes nothing.
            let is_proven = result.as_ref().copied().unwrap_or(known == Some(true));
            status.send_modify(|status| {
                (status.problem, status.remedy) = (!is_proven).then(|| obstacle(&result)).unzip()
            });
            is_isolated.send_replace(Some(is_proven));
            match result {
                Ok(true) => {
                    tracing::info!("the cluster enforces NetworkPolicies: its capacity is offered to partners, too");
                    let _ = durable::SmallFile::new(tested).update(cluster.cluster().as_bytes());
                    return;
                }
                // The log has this warning already.
                _ if known == Some(false) => {}
                Ok(false) => {
                    tracing::warn!(
                        "the cluster does not enforce NetworkPolicies: its capacity is offered to this domain only. \
                         Install a network plugin that enforces them, such as Calico or Cilium"
                    );
                    let _ = std::fs::remove_file(tested);
                }
                Err(error) => tracing::warn!(
                    %error,
                    "cannot test whether the cluster enforces NetworkPolicies: until this is known, its capacity is offered to this \
                     domain only. If you know that the cluster enforces them, set runtime.isolates-pods to true"
                ),
            }
            tokio::time::sleep(pauses.after_failure()).await;
        }
    }
}

/// Returns why a test keeps partners out, and the remedy.
fn obstacle(result: &Result<bool, ClusterError>) -> (String, String) {
    let (problem, remedy) = match result {
        Ok(_) => (
            "the cluster does not enforce NetworkPolicies, so borrowers' workloads could reach your network".to_owned(),
            "install a network plugin that enforces them, such as Calico or Cilium, and restart the node",
        ),
        Err(error) => (
            format!("the test for NetworkPolicies was inconclusive ({error})"),
            "restart the node to test again; if you know that the cluster enforces NetworkPolicies, set \
             isolatesPods=true in the Helm chart, or runtime.isolates-pods = true",
        ),
    };
    (problem, remedy.to_owned())
}
