//! The driver as its caller sees it.
//!
//! | file | contents |
//! |---|---|
//! | `backend.rs` | the trait [`Backend`](driver::backend::Backend) |
//! | `holding.rs` | the capacity of contracts that no workload uses |
//! | `leftovers.rs` | pods of earlier runs, which have no task |

mod backend;
mod holding;
mod leftovers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use driver::Event;
use driver::lifecycle::{Registry, Reports};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use crate::capacity::displacement::Displacement;
use crate::capacity::machine::Machine;
use crate::cluster::Cluster;
use crate::cluster::access::ClusterAccess;
use crate::cluster::table_copies::{self, CopiedRows};
use crate::config::{ClusterError, KubernetesConfig};
use crate::images::{self, Images};
use crate::network::{isolation, public_addresses, relay_pod};
use crate::pod::Workload;
use crate::volumes::abilities::{self, VolumeLimits};
use crate::{capacity, gpus};

/// The driver.
pub struct Kubernetes {
    config: KubernetesConfig,
    pub(super) cluster: Arc<Cluster>,
    images: Option<Arc<Images>>,
    workloads: Arc<Registry<Workload>>,
    reports: Reports,
    tasks: TaskTracker,
    /// The contracts that have not ended, as the caller has listed them. Their namespaces stay, also without a workload.
    contracts: Arc<Mutex<BTreeSet<String>>>,
    /// Counts the workloads that have started or ended.
    pub(super) changes: watch::Sender<u64>,
    _watching: Vec<AbortOnDropHandle<()>>,
}

impl Kubernetes {
    /// Connects to the cluster, and reports to `events`; see [`Backend`](driver::backend::Backend) for a full queue.
    ///
    /// # Errors
    /// If there is no cluster, or it doesn't respond.
    pub fn connect(
        config: KubernetesConfig,
        events: mpsc::Sender<Event>,
    ) -> BoxFuture<'static, Result<Self, ClusterError>> {
        Box::pin(async move {
            let access = ClusterAccess::open(config.kubeconfig.as_deref(), config.context.as_deref()).await;
            Self::with_access(access.map_err(ClusterError)?, config, events).await
        })
    }

    /// Does the same for a cluster that the caller has opened, instead of the one that `config` names.
    ///
    /// # Errors
    /// If the cluster doesn't respond, or doesn't suit the settings.
    pub fn with_access(
        access: ClusterAccess,
        config: KubernetesConfig,
        events: mpsc::Sender<Event>,
    ) -> BoxFuture<'static, Result<Self, ClusterError>> {
        Box::pin(async move {
            let cluster = Cluster::connect(access.clone(), &config).await.map_err(ClusterError)?;
            let cluster = Arc::new(cluster);
            let watching = {
                let cluster = Arc::clone(&cluster);
                async move { cluster.pods.run(cluster.client.clone(), cluster.selector()).await }
            };
            let (found, devices) = watch::channel(None);
            let mut access = access;
            access.client = cluster.client.clone();
            let finding = gpus::dynamic::follow(access, found);
            let measuring = capacity::follow(Arc::clone(&cluster), devices);
            let mut watching =
                vec![driver::tasks::spawn(watching), driver::tasks::spawn(finding), driver::tasks::spawn(measuring)];
            if let (Some(relay), Some(settings)) = (cluster.relay.clone(), config.relay.clone()) {
                watching.push(driver::tasks::spawn(relay_pod::run(relay, Arc::clone(&cluster), settings)));
            }
            let images = config.image_port.map(|port| Arc::new(Images::new(port)));
            watching.push(match images.clone() {
                Some(images) => driver::tasks::spawn(images.run(Arc::clone(&cluster))),
                None => driver::tasks::spawn(images::remove(Arc::clone(&cluster))),
            });
            let reports = Reports { events, closing: CancellationToken::new() };
            Ok(Self {
                config,
                cluster,
                images,
                workloads: Arc::default(),
                reports,
                tasks: TaskTracker::new(),
                contracts: Arc::default(),
                changes: watch::Sender::new(0),
                _watching: watching.into_iter().map(AbortOnDropHandle::new).collect(),
            })
        })
    }

    /// Returns whether the cluster has an image of this program, which pods need for these files.
    pub fn receives_files(&self) -> bool {
        self.cluster.has_own_image()
    }

    /// Returns whether pods can serve and reach UDP ports.
    pub fn carries_udp(&self) -> bool {
        self.cluster.carries_udp()
    }

    /// Returns an id of the cluster, which no other has.
    pub fn cluster(&self) -> &str {
        &self.cluster.id
    }

    /// Returns the machines of the cluster with all later changes; `None` until they are known.
    pub fn machines(&self) -> watch::Receiver<Option<Vec<Machine>>> {
        self.cluster.machines.subscribe()
    }

    /// Returns the sold capacity that has no room, with all later changes: by the id of a workload, or by the contract of
    /// placeholders.
    pub fn displacements(&self) -> watch::Receiver<BTreeMap<String, Displacement>> {
        self.cluster.displacements.follow()
    }

    /// Keeps copies of rows as objects of a kind for ever, if the cluster has its definition.
    pub fn copy_rows<'a>(
        &'a self,
        kind: &'a str,
        plural: &'a str,
        label: (&'static str, String),
        rows: watch::Receiver<CopiedRows>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(table_copies::run(self.cluster.client.clone(), kind, plural, label, rows))
    }

    /// Returns a channel that changes when a workload starts or ends.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Tests whether the cluster's network enforces NetworkPolicies, with a pod of this program; `command` makes it call
    /// [`serve_network_test`](crate::serve_network_test) with the address that follows.
    ///
    /// # Errors
    /// If the test has no result, as always for a node outside of the cluster without a relay.
    pub fn isolates_pods<'a>(&'a self, command: &'a str) -> BoxFuture<'a, Result<bool, ClusterError>> {
        Box::pin(async move { isolation::test(&self.cluster, command).await.map_err(ClusterError) })
    }

    /// Returns what the cluster doesn't do for volumes, with all later changes.
    pub fn volume_limits(&self) -> watch::Receiver<VolumeLimits> {
        let (sender, limits) = watch::channel(VolumeLimits::default());
        driver::tasks::spawn(abilities::follow(Arc::clone(&self.cluster), sender));
        limits
    }

    /// Returns the multiaddresses at which a Service of this program's namespace is reachable from outside, with all later
    /// changes.
    pub fn addresses(&self, service: String) -> watch::Receiver<Vec<String>> {
        let (sender, addresses) = watch::channel(Vec::new());
        // The task ends when the caller drops the receiver, so `shutdown` doesn't wait for it.
        driver::tasks::spawn(public_addresses::follow(Arc::clone(&self.cluster), service, sender));
        addresses
    }
}
