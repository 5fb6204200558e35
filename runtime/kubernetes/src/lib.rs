//! The driver for pods in a Kubernetes cluster.
//!
//! Each contract has a namespace, and each workload in it a pod with an owner, so that `kubectl drain` works. Pods survive
//! a restart of the node, which recognises them by their annotations.
//!
//! | file | contents |
//! |---|---|
//! | `task.rs` | the task of one workload |
//! | `manifest.rs`, `status.rs` | a pod as the cluster takes it; the meaning of its status |
//! | `access.rs`, `cluster.rs`, `errors.rs`, `watching.rs` | access to the API server; calls to it and their errors; the states of all pods |
//! | `watched.rs`, `copies.rs` | objects of one kind with all changes; copies of this node's tables, for `kubectl get` |
//! | `claims.rs` | persistent volumes |
//! | `namespaces.rs`, `isolation.rs` | the namespaces of contracts; a test whether the cluster isolates their pods |
//! | `machine.rs`, `capacity.rs` | a machine and the requests of a pod; the free capacity of all machines |
//! | `gpus.rs`, `gpus/` | the GPUs of a machine: from device plugins and labels, or from ResourceSlices |
//! | `placement.rs`, `placeholders.rs` | the machine of a pod; the capacity of contracts without one |
//! | `liqo.rs`, `liqo/` | contracts whose pods Liqo runs |
//! | `names.rs`, `output.rs` | names of other workloads as Services; output of containers |
//! | `name_service.rs`, `service_slots.rs` | one of these Services; their number |
//! | `report.rs`, `calls.rs`, `usage.rs` | for customers: the state of their containers; commands, logs and ports; their usage |
//! | `endpoint.rs`, `connections.rs` | the address at which pods reach this node; connections with them |
//! | `relay.rs`, `relay_pod.rs` | connections through a pod of this program, for a node outside the cluster; that pod |
//! | `files.rs`, `images.rs`, `images/` | files and images from the libraries of customers |
//! | `endpoint_slices.rs`, `version.rs` | the endpoints of Services; the version of the cluster |
//! | `addresses.rs` | the addresses of this node's Service |
//! | `rights.rs` | the rights of this program's account, and autoscalers beside it, for `tombolo doctor` |

mod access;
mod addresses;
mod amount;
mod calls;
mod capacity;
mod claims;
mod cluster;
mod connections;
mod copies;
mod endpoint;
mod endpoint_slices;
mod errors;
mod files;
mod gpus;
mod images;
mod isolation;
pub mod liqo;
mod machine;
mod manifest;
mod name_service;
mod names;
mod namespaces;
mod output;
mod placeholders;
mod placement;
mod relay;
mod relay_pod;
mod report;
mod rights;
mod service_slots;
mod status;
mod task;
mod usage;
mod version;
mod watched;
mod watching;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use driver::data::{BackendError, ContainerFiles, DataOptions, DataReport, Deletion, Halted, Lifetimes, PodOptions};
use driver::library::{Library, NoLibrary};
use driver::lifecycle::{Backoff, Lifecycle, Registry, Reports, stop_all};
use driver::logs::{Clock, LogChunk, Logs};
use driver::network::Network;
use driver::pod::PodSpec;
use driver::pod_data::PodData;
use driver::spec::Spec;
use driver::{CallError, ConnectError, Driver, Event, StartError, Status, Usage};
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kernel::{Quantity, Resources};
use kube::api::DeleteParams;
use parking_lot::Mutex;
use rear_proto::pod::{Bundle, PodAnswer, PodCall, PodReport, Volume};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

pub use driver::Stream;

pub use self::access::ClusterAccess;
use self::cluster::{Cluster, contract_of};
pub use self::copies::{CopiedRows, Copies};
pub use self::endpoint_slices::{address_type, endpoint_slices, slice_labels};
use self::errors::message;
pub use self::errors::{unless_missing, with_timeout};
pub use self::files::receive_files;
pub use self::gpus::{GpuObstacle, GpuPool, GpuSurvey, UnusableGpus};
use self::images::Images;
pub use self::images::serve_images;
pub use self::isolation::serve_network_test;
pub use self::machine::{Gpu, Machine, requested};
pub use self::namespaces::role_binding;
pub use self::placeholders::Placeholder;
pub use self::relay::serve_relay;
pub use self::rights::Right;
use self::task::{PodTask, Workload};
pub use self::version::ClusterVersion;
pub use self::watched::Watched;

/// Time limit for connecting to a pod.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Settings of the driver.
#[derive(Clone)]
pub struct KubernetesConfig {
    /// The id of the node. The driver removes only objects with this label.
    pub owner: String,
    /// The kubeconfig; `None` for the cluster that this program runs in, or else the usual file.
    pub kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig; `None` for its current one.
    pub context: Option<String>,
    /// The relay for a cluster whose pods can't reach this machine.
    pub relay: Option<RelayConfig>,
    /// The ClusterRole that the driver takes in the namespaces that it creates; `None` if its account has the rights of this
    /// role everywhere.
    pub role: Option<String>,
    /// The RuntimeClass of customers' pods, whose overhead comes on top of their contracts.
    pub runtime_class: Option<String>,
    /// Whether this machine reaches the addresses of pods, as the machines of the cluster do. Otherwise the API server
    /// forwards all connections, which takes longer. Always so in the cluster itself.
    pub reaches_pods: bool,
    /// Log size of each workload, in bytes.
    pub log_bytes: usize,
    /// First pause before a pod is replaced; doubles each time.
    pub backoff: Duration,
    /// Longest pause.
    pub backoff_longest: Duration,
    /// Clock for the timestamps of log lines.
    pub clock: Option<Clock>,
    /// Connects pods to other workloads.
    pub network: Arc<dyn Network>,
}

/// A pod that connects the cluster's pods with this node.
#[derive(Debug, Clone)]
pub struct RelayConfig {
    /// An image of this program.
    pub image: String,
    /// The command with which it calls [`serve_relay`].
    pub command: String,
}

/// The cluster can't be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use the Kubernetes cluster: {0}")]
pub struct ClusterError(String);

/// The driver.
pub struct Kubernetes {
    config: KubernetesConfig,
    cluster: Arc<Cluster>,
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
    changes: watch::Sender<u64>,
    _watching: Vec<AbortOnDropHandle<()>>,
}

impl Kubernetes {
    /// Connects to the cluster, and reports to `events`; see [`Driver`] for a full queue.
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
            let mut watching = vec![tokio::spawn(watching), tokio::spawn(finding), tokio::spawn(measuring)];
            if let (Some(relay), Some(settings)) = (cluster.relay.clone(), config.relay.clone()) {
                watching.push(tokio::spawn(relay_pod::run(relay, Arc::clone(&cluster), settings)));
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

    /// Gives no pod more time to stop, also when the cluster ends it for a limit or a probe.
    #[must_use]
    pub fn with_longest_grace(self, longest_grace: Duration) -> Self {
        Self { longest_grace, ..self }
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
            tokio::spawn(async move { images::remove(&cluster).await });
            return self;
        };
        let images = Arc::new(Images::new(port));
        let serving = tokio::spawn(Arc::clone(&images).run(cluster));
        self._watching.push(AbortOnDropHandle::new(serving));
        self.images = Some(images);
        self
    }

    /// Returns whether the cluster has an image of this program, which pods need for these files.
    pub fn receives_files(&self) -> bool {
        self.cluster.relay.is_some() || self.cluster.endpoint.borrow().as_ref().is_some_and(|it| it.pod.is_some())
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

    /// Reserves the capacity of these contracts that no workload uses. The list has all contracts that have not ended.
    ///
    /// # Errors
    /// If the API server refuses; a later call tries everything again.
    pub fn hold(&self, mut placeholders: Vec<Placeholder>) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            let live: BTreeSet<_> = placeholders.iter().map(|placeholder| placeholder.contract.clone()).collect();
            let before = std::mem::replace(&mut *self.contracts.lock(), live.clone());
            let workloads_of = |contract: &str| self.workloads.select(|id, _| contract_of(id) == contract);
            let mut failure = None;
            for ended in before.difference(&live).filter(|contract| workloads_of(contract).is_empty()) {
                if let Err(error) = self.cluster.remove_contract(&self.cluster.namespace_of(ended)).await {
                    // The next call finds it again.
                    self.contracts.lock().insert(ended.clone());
                    failure = Some(error);
                }
            }
            // Until the scheduler has chosen a machine for a pod, the placeholder keeps the capacity.
            let (mut starting, has_machine) = (Vec::new(), |workload: &Workload| {
                let pod = self.cluster.pods.follow(&workload.key).borrow().clone();
                pod.is_some_and(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some()))
            });
            let liqo = self.cluster.liqo.borrow().clone();
            placeholders.retain_mut(|placeholder| {
                let workloads = workloads_of(&placeholder.contract);
                if !workloads.iter().all(|workload| has_machine(workload)) {
                    starting.push(placeholder.contract.clone());
                    return false;
                }
                for Workload { spec, .. } in workloads.iter().map(|workload| &**workload) {
                    let used = Resources {
                        cpu: Quantity::millis(spec.limits.cpu_millis),
                        memory: Quantity::bytes(spec.limits.memory_bytes),
                        storage: Quantity::bytes(spec.storage_share()),
                        gpu: Quantity::units(spec.place.gpus),
                        ..Resources::default()
                    };
                    placeholder.place.gpus = placeholder.place.gpus.saturating_sub(spec.place.gpus);
                    placeholder.resources = placeholder.resources.saturating_sub(&used);
                }
                if let Some(used) = liqo.requests.get(&placeholder.contract) {
                    placeholder.resources = placeholder.resources.saturating_sub(used);
                }
                let Resources { cpu, memory, .. } = placeholder.resources;
                !(cpu.is_zero() && memory.is_zero() && placeholder.place.gpus == 0)
            });
            let held = self.cluster.hold(&placeholders, &starting, &liqo.waiting).await;
            failure.map_or(held, Err).map_err(|error| ClusterError(message(&error)))
        })
    }

    /// Keeps copies of rows as objects of a kind for ever, if the cluster has its definition.
    pub fn copy_rows<'a>(
        &'a self,
        kind: &'a str,
        plural: &'a str,
        label: (&'static str, String),
        rows: watch::Receiver<CopiedRows>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(copies::run(self.cluster.client.clone(), kind, plural, label, rows))
    }

    /// Returns a channel that changes when a workload starts or ends.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Tests whether the cluster's network enforces NetworkPolicies, with a pod of this program; `command` makes it call
    /// [`serve_network_test`] with the address that follows.
    ///
    /// # Errors
    /// If the test has no result, as always for a node outside of the cluster without a relay.
    pub fn isolates_pods<'a>(&'a self, command: &'a str) -> BoxFuture<'a, Result<bool, ClusterError>> {
        Box::pin(async move { isolation::test(&self.cluster, command).await.map_err(ClusterError) })
    }

    /// Returns the multiaddresses at which a Service of this program's namespace is reachable from outside, with all later
    /// changes.
    pub fn addresses(&self, service: String) -> watch::Receiver<Vec<String>> {
        let (sender, addresses) = watch::channel(Vec::new());
        // The task ends when the caller drops the receiver, so `shutdown` doesn't wait for it.
        tokio::spawn(addresses::follow(Arc::clone(&self.cluster), service, sender));
        addresses
    }

    /// Stops a workload without a task, and returns its claims. Waits for its end: the next pod must not meet it on its volumes.
    async fn end_pod(&self, id: &str, grace: Duration) -> Result<BTreeSet<String>, kube::Error> {
        let (cluster, all) = (&self.cluster, self.cluster.workloads().await?);
        let found = all.iter().find(|(other, _)| other == id).map(|(_, key)| key);
        let key = found.cloned().unwrap_or_else(|| cluster.key_of(id));
        let pods = cluster.api::<Pod>(&key.0);
        let delete = async |grace: Duration| {
            let parameters = DeleteParams::default().grace_period(u32::try_from(grace.as_secs()).unwrap_or(u32::MAX));
            unless_missing(pods.delete(&key.1, &parameters).await.map(drop))?;
            while pods.get_opt(&key.1).await?.is_some() {
                tokio::time::sleep(task::RETRY_PAUSE).await;
            }
            Ok::<_, kube::Error>(())
        };
        if found.is_some() {
            match tokio::time::timeout(grace.saturating_add(task::LOST_TIMEOUT), delete(grace)).await {
                Ok(deleted) => deleted?,
                // A machine that is gone never reports the end of its pods.
                Err(_) => with_timeout(delete(Duration::ZERO)).await?,
            }
        } else if all.iter().any(|(_, other)| *other == key)
            || cluster.contracts().await?.iter().all(|(name, _)| *name != key.0)
        {
            return cluster.claims_of(id, &key).await;
        }
        cluster.remove_objects(id, &key).await
    }

    /// Removes the workloads without claims that `is_gone` selects, which have no task.
    async fn remove_pods(&self, is_gone: impl Fn(&str) -> bool) -> Result<(), kube::Error> {
        let mut living = BTreeSet::new();
        for (id, key) in self.cluster.workloads().await? {
            if !is_gone(&id) || !self.cluster.claims_of(&id, &key).await?.is_empty() {
                living.insert(key.0);
                continue;
            }
            let pods = self.cluster.api::<Pod>(&key.0);
            unless_missing(pods.delete(&key.1, &DeleteParams::default().grace_period(0)).await.map(drop))?;
        }
        for (namespace, contract) in self.cluster.contracts().await? {
            if !living.contains(&namespace) && is_gone(&format!("{contract}/")) {
                self.cluster.remove_contract(&namespace).await?;
            }
        }
        Ok(())
    }
}

fn failure(error: kube::Error) -> BackendError {
    BackendError::new(message(&error))
}

#[async_trait]
impl Driver for Kubernetes {
    fn name(&self) -> &'static str {
        "kubernetes"
    }

    async fn start(&self, _spec: Spec) -> Result<(), StartError> {
        Err(StartError::Invalid("the Kubernetes runtime cannot run WebAssembly components".to_owned()))
    }

    async fn start_pod(&self, pod: PodSpec) -> Result<(), StartError> {
        self.start_pod_with(pod, PodOptions::default()).await
    }

    async fn start_pod_with(&self, pod: PodSpec, options: PodOptions) -> Result<(), StartError> {
        if options.only_reconnects {
            return Err(StartError::Invalid("a pod in a cluster can't be reconnected without starting it".to_owned()));
        }
        // A contract made by hand has not asked for the runtime.
        if pod.pod.needs_compose() {
            let text = "a Kubernetes cluster doesn't support the 'compose' runtime, which this pod needs: use a provider \
                 with Docker or Podman";
            return Err(StartError::Invalid(text.to_owned()));
        }
        let id = pod.id.clone();
        let workload = Arc::new(Workload {
            lifecycle: Lifecycle::new(id.clone(), self.reports.clone()),
            logs: Arc::new(Logs::new(self.config.log_bytes, self.config.clock.clone()).after(&options.earlier_log)),
            data: PodData::new(options),
            key: self.cluster.key(&id, &pod.name),
            report: watch::Sender::default(),
            cluster: Arc::clone(&self.cluster),
            grace: pod.grace().min(self.longest_grace),
            spec: Arc::new(pod),
            left: OnceLock::new(),
        });
        self.workloads.insert(&id, &workload)?;
        if workload.data.options().lifetimes == Lifetimes::Docker {
            workload.logs.note(
                "its provider is a Kubernetes cluster: files outside of declared volumes are lost at each restart, even \
                 those in an image's VOLUME, and `disk` doesn't raise the size limit for such files",
            );
        }
        let backoff =
            Backoff { first: self.config.backoff, longest: self.config.backoff_longest, well_after: Duration::MAX };
        let (workload_of_task, network) = (Arc::clone(&workload), Arc::clone(&self.config.network));
        let (library, images, is_moved) = (Arc::clone(&self.library), self.images.clone(), AtomicBool::new(false));
        let task = PodTask { workload: workload_of_task, network, library, images, backoff, is_moved };
        let (workloads, contracts) = (Arc::clone(&self.workloads), Arc::clone(&self.contracts));
        let changes = self.changes.clone();
        changes.send_modify(|count| *count += 1);
        self.tasks.spawn(async move {
            // In a task of its own, so that a defect in one pod doesn't keep the driver waiting for ever.
            if let Err(error) = tokio::spawn(task.run_until_stopped()).await {
                tracing::error!(id, %error, "the internal task that manages a pod has failed");
                workload.lifecycle.report(Status::Stopped).await;
            }
            workloads.remove(&id);
            let (namespace, cluster) = (&workload.key.0, &workload.cluster);
            let is_last = workloads.select(|_, other| other.key.0 == *namespace).is_empty();
            let has_ended = !contracts.lock().contains(contract_of(&id));
            changes.send_modify(|count| *count += 1);
            if is_last
                && has_ended
                && !workload.lifecycle.is_closing()
                && let Err(error) = cluster.remove_contract(namespace).await
            {
                tracing::warn!(namespace, error = message(&error), "cannot remove the namespace of an ended contract");
            }
            workload.lifecycle.gone.cancel();
        });
        Ok(())
    }

    async fn adjust(&self, id: &str, options: DataOptions) {
        if let Some(workload) = self.workloads.get(id) {
            workload.data.adjust(options);
        }
    }

    fn data(&self, id: &str) -> Option<DataReport> {
        self.workloads.get(id)?.data.report()
    }

    /// The API server doesn't know the bytes in a volume.
    async fn halt(&self, id: &str, grace: Duration, _files: ContainerFiles) -> Result<Halted, BackendError> {
        let workload = self.workloads.get(id);
        stop_all(workload.iter().cloned().collect(), |workload| &workload.lifecycle, grace).await;
        let mut report = DataReport::default();
        report.volumes = match workload.as_ref().and_then(|workload| workload.left.get()) {
            Some(claims) => claims.clone(),
            None => {
                let ended =
                    self.reports.closing.run_until_cancelled(self.end_pod(id, grace.min(self.longest_grace))).await;
                ended.ok_or_else(|| BackendError::new(StartError::ShuttingDown))?.map_err(failure)?
            }
        };
        let data = Some(report).filter(|report| !report.volumes.is_empty());
        Ok(Halted::new(data, workload.map(|workload| workload.logs.tail()).unwrap_or_default()))
    }

    async fn delete_data(&self, id: &str, reason: Deletion) -> Result<(), BackendError> {
        self.cluster.delete_data(id, &self.cluster.key_of(id), reason).await.map_err(failure)
    }

    async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        self.cluster.with_data().await.map_err(failure)
    }

    async fn stop(&self, id: &str, grace: Duration) {
        driver::stops::stop(self, id, grace).await;
    }

    async fn stop_and_keep(&self, id: &str, grace: Duration) -> Option<u64> {
        driver::stops::stop_and_keep(self, id, grace).await
    }

    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        let workload = self.workloads.get(id).ok_or_else(|| ConnectError::UnknownWorkload(id.to_owned()))?;
        if !workload.spec.accepts(port) {
            return Err(ConnectError::UnknownPort { id: id.to_owned(), port });
        }
        let refused = || ConnectError::NotServing(id.to_owned());
        // The consumer decides whether connections may arrive before the pod is ready.
        if !matches!(workload.lifecycle.status(), Status::Starting | Status::Running) {
            return Err(refused());
        }
        let (namespace, name) = &workload.key;
        if !self.cluster.reaches_pods {
            let mut forward = self.cluster.api::<Pod>(namespace).portforward(name, &[port]).await.map_err(|error| {
                tracing::debug!(id, port, error = message(&error), "cannot forward a port of a pod");
                refused()
            })?;
            return forward.take_stream(port).map(|stream| Box::new(stream) as _).ok_or_else(refused);
        }
        let pod = self.cluster.pods.follow(&workload.key).borrow().clone();
        let address = pod.and_then(|pod| pod.status.as_ref()?.pod_ip.clone()).ok_or_else(refused)?;
        let address = address.parse().map_err(|_| refused())?;
        match tokio::time::timeout(CONNECT_TIMEOUT, self.cluster.connect_to(address, port)).await {
            Ok(Ok(stream)) => Ok(stream),
            _ => Err(refused()),
        }
    }

    async fn logs(&self, id: &str, from: u64) -> LogChunk {
        self.workloads.get(id).map(|workload| workload.logs.read(from)).unwrap_or_default()
    }

    fn follow(&self, id: &str) -> Option<watch::Receiver<u64>> {
        Some(self.workloads.get(id)?.logs.follow())
    }

    fn containers(&self, id: &str) -> Option<watch::Receiver<PodReport>> {
        Some(self.workloads.get(id)?.report.subscribe())
    }

    async fn call(&self, id: &str, call: PodCall) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        let workload = self.workloads.get(id).ok_or(CallError::Unavailable)?;
        self.cluster.call(&workload.key, call).await
    }

    async fn refresh(&self, id: &str, volumes: Vec<Volume>, bundle: Option<Bundle>) -> Result<(), CallError> {
        let workload = self.workloads.get(id).ok_or(CallError::Unavailable)?;
        let Workload { cluster, key, spec, .. } = &*workload;
        let secrets = manifest::changed_files(spec, &key.1, &volumes, bundle).map_err(|_| CallError::Invalid)?;
        let replacing = async {
            let owner = cluster.create_owner(key).await?;
            for mut secret in secrets {
                secret.metadata.owner_references = Some(vec![owner.clone()]);
                cluster.replace::<Secret>(&key.0, secret).await?;
            }
            Ok::<_, kube::Error>(())
        };
        replacing.await.map_err(|error| {
            tracing::warn!(id, error = message(&error), "cannot change the files of a pod");
            CallError::Unavailable
        })
    }

    async fn sweep(&self, keep: &BTreeSet<String>) {
        let swept = self.workloads.select(|id, _| !keep.contains(id));
        stop_all(swept, |workload| &workload.lifecycle, Duration::ZERO).await;
    }

    async fn remove_leftovers(&self, is_gone: &(dyn for<'a> Fn(&'a str) -> bool + Send + Sync)) {
        if let Err(error) = self.remove_pods(|id| self.workloads.get(id).is_none() && is_gone(id)).await {
            tracing::warn!(error = message(&error), "cannot remove the pods of an earlier run");
        }
    }

    fn running(&self) -> Vec<String> {
        self.workloads.running(|workload| &workload.lifecycle)
    }

    fn usage(&self, _id: &str) -> Option<Usage> {
        None
    }

    /// Leaves the pods running: the node's next run continues them.
    async fn shutdown(&self) {
        let all = self.workloads.close();
        self.reports.closing.cancel();
        stop_all(all, |workload| &workload.lifecycle, Duration::ZERO).await;
        self.tasks.close();
        self.tasks.wait().await;
        // They refer to the cluster.
        self.cluster.name_services.lock().clear();
    }
}
