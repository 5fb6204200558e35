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
use std::sync::atomic::Ordering;
use std::time::Duration;

use driver::Event;
use driver::library::{Library, NoLibrary};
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
use crate::config::{ClusterError, KubernetesConfig, PriorityClasses};
use crate::images::{self, Images};
use crate::network::{isolation, public_addresses, relay_pod};
use crate::pod::Workload;
use crate::volumes::abilities::{self, VolumeLimits};
use crate::{capacity, gpus};

/// The driver.
pub struct Kubernetes {
    config: KubernetesConfig,
    pub(super) cluster: Arc<Cluster>,
    library: Arc<dyn Library>,
    images: Option<Arc<Images>>,
    /// The longest time that any pod gets to stop.
    longest_grace: Duration,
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
    /// Connects to the cluster, and reports to `events`; see [`Driver`](driver::Driver) for a full queue.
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
            let reports = Reports { events, closing: CancellationToken::new() };
            Ok(Self {
                config,
                cluster,
                library: Arc::new(NoLibrary),
                images: None,
                longest_grace: Duration::MAX,
                workloads: Arc::default(),
                reports,
                tasks: TaskTracker::new(),
                contracts: Arc::default(),
                changes: watch::Sender::new(0),
                _watching: watching.into_iter().map(AbortOnDropHandle::new).collect(),
            })
        })
    }

    /// Caps the grace period of every pod, even if the cluster stops it because of a limit or a probe.
    #[must_use]
    pub fn with_longest_grace(self, longest_grace: Duration) -> Self {
        Self { longest_grace, ..self }
    }

    /// Gives new pods and placeholders these priorities. Only the first call counts.
    #[must_use]
    pub fn with_priority_classes(self, classes: PriorityClasses) -> Self {
        self.cluster.priority_classes.get_or_init(|| classes);
        self
    }

    /// Gives new claims this storage class; the default one if it is empty. Only the first name counts.
    #[must_use]
    pub fn with_storage_class(self, name: &str) -> Self {
        if !name.is_empty() {
            self.cluster.storage_class.get_or_init(|| name.to_owned());
        }
        self
    }

    /// Gives new pods with NVIDIA's GPUs this RuntimeClass, unless it is empty or they have one. Only the first name counts.
    #[must_use]
    pub fn with_gpu_class(self, name: &str) -> Self {
        if !name.is_empty() {
            self.cluster.gpu_class.get_or_init(|| name.to_owned());
        }
        self
    }

    /// With `true`, set-user-ID programs such as `sudo` work in new containers that want them.
    #[must_use]
    pub fn with_sudo(self, is_allowed: bool) -> Self {
        self.cluster.allows_sudo.store(is_allowed, Ordering::Relaxed);
        self
    }

    /// Lets pods mount files from the libraries of their customers.
    #[must_use]
    pub fn with_library(self, library: Arc<dyn Library>) -> Self {
        Self { library, ..self }
    }

    /// Lets pods use images from these libraries: the machines of the cluster get them at this port of their loopback address.
    /// Without a port, removes the pods of earlier runs that were for this.
    #[must_use]
    pub fn with_images(mut self, port: Option<u16>) -> Self {
        let cluster = Arc::clone(&self.cluster);
        let Some(port) = port else {
            driver::tasks::spawn(async move { images::remove(&cluster).await });
            return self;
        };
        let images = Arc::new(Images::new(port));
        let serving = driver::tasks::spawn(Arc::clone(&images).run(cluster));
        self._watching.push(AbortOnDropHandle::new(serving));
        self.images = Some(images);
        self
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

    /// Limits the number of Services that pods of customers may use, one for each name that a pod can open.
    pub fn limit_services(&self, most: usize) {
        self.cluster.services.set_limit(most);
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
