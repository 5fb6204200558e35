//! A provider's cluster in memory with the driver, and the workloads that tests run there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use driver::backend::{Backend as _, Start};
use driver::data::{BackendError, ContainerFiles, Deletion, Halted, PodOptions};
use driver::library::NoLibrary;
use driver::network::Isolated;
use driver::pod::{Place, PodSpec, sample};
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use kernel::{Quantity, Resources};
use kubernetes::{ClusterAccess, ClusterError, Kubernetes, KubernetesConfig, Placeholder, PriorityClasses};
use memory_cluster::{ApiServer, Fault, Kubelet, NAMESPACES, NODES, PODS, collector, scheduler, simulated_clock};
use rear_proto::pod::{Container, Pod, Volume, VolumeSource};
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The id of the usual workload.
pub(crate) const WEB: &str = "shop/web";
/// The image of the driver's own pod.
pub(crate) const PROGRAM: &str = "tombolo:1";
/// Longest time until something happens. It is simulated, except in tests with sockets.
const DEADLINE: Duration = Duration::from_secs(240);

/// A cluster, and the settings of a driver that has not started.
pub(crate) struct Setup {
    pub(crate) api: Arc<ApiServer>,
    pub(crate) config: KubernetesConfig,
    /// The name of the driver's pod, if it runs in the cluster.
    own_pod: Option<String>,
}

/// A cluster with a driver.
pub(crate) struct Provider {
    pub(crate) api: Arc<ApiServer>,
    pub(crate) kubelet: Kubelet,
    pub(crate) driver: Kubernetes,
    setup: Setup,
    /// The statuses that the driver has reported since its start, by the ids of their workloads.
    statuses: watch::Receiver<BTreeMap<String, Vec<Status>>>,
    _controllers: JoinSet<()>,
    _violations: crate::openshift::Violations,
}

impl Setup {
    pub(crate) fn new() -> Self {
        Self::of_version(36)
    }

    /// Returns a cluster of Kubernetes 1.`minor` with the machine `a`.
    pub(crate) fn of_version(minor: u32) -> Self {
        let api = Arc::new(ApiServer::new(simulated_clock()).with_admission(minor));
        for name in ["default", "kube-system"] {
            api.create(&format!("{NAMESPACES}/{name}"), json!({})).unwrap();
        }
        // The driver listens on the address from which it would reach this one.
        let endpoints = json!({"subsets": [{"addresses": [{"ip": "127.0.0.1"}]}]});
        api.create("/api/v1/namespaces/default/endpoints/kubernetes", endpoints).unwrap();
        add_machine(&api, "a", |_| ());
        let config = KubernetesConfig {
            owner: "me".to_owned(),
            kubeconfig: None,
            context: None,
            relay: None,
            role: None,
            runtime_class: None,
            reaches_pods: false,
            log_bytes: 1 << 20,
            backoff: Duration::from_secs(1),
            backoff_longest: Duration::from_secs(4),
            clock: None,
            network: Arc::new(Isolated),
            library: Arc::new(NoLibrary),
            image_port: None,
            longest_grace: Duration::MAX,
            priority_classes: PriorityClasses::default(),
            storage_class: None,
            gpu_class: None,
            allows_sudo: false,
            max_services: usize::MAX,
        };
        Self { api, config, own_pod: None }
    }

    /// Returns a cluster in which the driver runs as a pod.
    pub(crate) fn inside() -> Self {
        let setup = Self::new();
        let pod = json!({
            "metadata": {"labels": {"app.kubernetes.io/name": "tombolo"}},
            "spec": {"nodeName": "a", "serviceAccountName": "node", "containers": [{"name": "node", "image": PROGRAM}]},
        });
        setup.api.create("/api/v1/namespaces/default/pods/tombolo-0", pod).unwrap();
        Self { own_pod: Some("tombolo-0".to_owned()), ..setup }
    }

    /// Adds the RuntimeClass `kata` for borrowers' pods, with an overhead of a quarter of a core.
    pub(crate) fn with_runtime_class(mut self) -> Self {
        let class = json!({"handler": "kata", "overhead": {"podFixed": {"cpu": "250m"}}});
        self.api.create("/apis/node.k8s.io/v1/runtimeclasses/kata", class).unwrap();
        self.config.runtime_class = Some("kata".to_owned());
        self
    }

    pub(crate) async fn access(&self) -> Result<ClusterAccess, String> {
        ClusterAccess::with_client(self.api.client(), "http://127.0.0.1".parse().unwrap(), self.own_pod.clone()).await
    }

    /// Starts a driver, and waits until it knows the machines.
    pub(crate) async fn connect(
        &self,
    ) -> Result<(Kubernetes, watch::Receiver<BTreeMap<String, Vec<Status>>>), ClusterError> {
        let (sender, mut events) = mpsc::channel(16);
        let driver = Kubernetes::with_access(self.access().await.unwrap(), self.config.clone(), sender).await?;
        let (record, statuses) = watch::channel(BTreeMap::<_, Vec<_>>::new());
        tokio::spawn(async move {
            while let Some(event) = events.recv().await {
                record.send_modify(|all| all.entry(event.id).or_default().push(event.status));
            }
        });
        soon(driver.machines().wait_for(Option::is_some)).await.unwrap();
        Ok((driver, statuses))
    }

    pub(crate) async fn start(self) -> Provider {
        let api = Arc::clone(&self.api);
        let mut controllers = JoinSet::new();
        controllers.spawn(scheduler::run(Arc::clone(&api), scheduler::fits));
        controllers.spawn(collector::run(Arc::clone(&api)));
        let violations = crate::openshift::Violations::default();
        controllers.spawn(violations.collect(Arc::clone(&api)));
        let (driver, statuses) = self.connect().await.unwrap();
        let kubelet = Kubelet::start(Arc::clone(&api));
        Provider { api, kubelet, driver, setup: self, statuses, _controllers: controllers, _violations: violations }
    }
}

impl Provider {
    pub(crate) async fn new() -> Self {
        Setup::new().start().await
    }

    /// Returns a provider that runs a workload, and the path of its pod.
    pub(crate) async fn running(spec: PodSpec) -> (Self, String) {
        let provider = Self::new().await;
        let pod = provider.run(spec).await;
        (provider, pod)
    }

    /// Ends the driver, and starts another one without workloads.
    pub(crate) async fn restart(&mut self) {
        self.restart_with(|_| ()).await;
    }

    pub(crate) async fn restart_with(&mut self, change: impl FnOnce(&mut Setup)) {
        soon(self.driver.shutdown()).await;
        change(&mut self.setup);
        (self.driver, self.statuses) = self.setup.connect().await.unwrap();
    }

    pub(crate) async fn start(&self, spec: PodSpec) {
        self.driver.start(Start::Pod(spec)).await.unwrap();
    }

    /// Starts a workload, and returns the path of its pod once that has a machine.
    pub(crate) async fn schedule(&self, spec: PodSpec) -> String {
        let id = spec.id.clone();
        self.start(spec).await;
        self.scheduled(&id).await
    }

    /// Does the same, and waits until the workload runs.
    pub(crate) async fn run(&self, spec: PodSpec) -> String {
        let id = spec.id.clone();
        let pod = self.schedule(spec).await;
        self.kubelet.run(&pod, true);
        self.until_status(&id, &Status::Running).await;
        pod
    }

    pub(crate) async fn start_with(&self, spec: PodSpec, options: PodOptions) {
        self.start(PodSpec { options, ..spec }).await;
    }

    pub(crate) async fn stop(&self, id: &str) {
        self.stop_within(id, Duration::from_secs(60)).await;
    }

    /// Stops a workload, and deletes its data.
    pub(crate) async fn stop_within(&self, id: &str, grace: Duration) {
        let halted = soon(self.driver.stop(id, grace, ContainerFiles::Remove)).await;
        if halted.is_ok_and(|halted| halted.data.is_some()) {
            soon(self.driver.delete_data(id, Deletion::Owner)).await.unwrap();
        }
    }

    /// Stops the usual workload, and keeps its data.
    pub(crate) async fn halt(&self, grace: Duration) -> Result<Halted, BackendError> {
        soon(self.driver.stop(WEB, grace, ContainerFiles::Keep)).await
    }

    pub(crate) async fn hold(&self, placeholders: &[&Placeholder]) {
        soon(self.driver.hold(placeholders.iter().copied().cloned().collect(), BTreeSet::new())).await.unwrap();
    }

    /// Returns the path of a workload's pod.
    pub(crate) fn pod_of(&self, id: &str) -> Option<String> {
        let is_of = |path: &String| self.object(path)["metadata"]["annotations"]["tombolo.io/workload"] == id;
        self.api.paths(PODS).into_iter().find(is_of)
    }

    /// Waits until a workload has a pod with a machine that has not started it yet, and returns its path.
    pub(crate) async fn scheduled(&self, id: &str) -> String {
        let is_new = |pod: Value| pod["spec"]["nodeName"].is_string() && pod["status"]["phase"] == "Pending";
        self.wait("a new pod has a machine", || self.pod_of(id).filter(|path| is_new(self.object(path)))).await
    }

    /// Returns an object, or `null`.
    pub(crate) fn object(&self, path: &str) -> Value {
        self.api.find(path).unwrap_or_default()
    }

    pub(crate) fn uid(&self, path: &str) -> Value {
        self.object(path)["metadata"]["uid"].clone()
    }

    /// Deletes an object without a grace period.
    pub(crate) fn remove(&self, path: &str) {
        self.api.delete(path, &json!({"gracePeriodSeconds": 0})).unwrap();
    }

    /// Returns whether an object exists, and nobody has deleted it.
    pub(crate) fn stays(&self, path: &str) -> bool {
        self.api.find(path).is_some_and(|object| object["metadata"]["deletionTimestamp"].is_null())
    }

    /// Returns the number of calls with a method whose path and parameters contain a text.
    pub(crate) fn calls(&self, method: &str, part: &str) -> usize {
        self.api.calls().borrow().iter().filter(|call| call.starts_with(method) && call.contains(part)).count()
    }

    /// Lets some of the next calls with a method fail, if their path ends with a text. Returns the number of faults so far.
    pub(crate) fn fail(
        &self,
        times: usize,
        method: &'static str,
        end: &str,
        fault: Fault,
    ) -> impl Fn() -> usize + use<> {
        let count = Arc::new(AtomicUsize::new(0));
        let end = end.to_owned();
        let counting = Arc::clone(&count);
        self.api.fail(move |call| {
            let fails = call.starts_with(method) && call.ends_with(&end) && counting.load(Ordering::Relaxed) < times;
            counting.fetch_add(fails.into(), Ordering::Relaxed);
            fails.then_some(fault)
        });
        move || count.load(Ordering::Relaxed)
    }

    pub(crate) fn statuses(&self, id: &str) -> Vec<Status> {
        self.statuses.borrow().get(id).cloned().unwrap_or_default()
    }

    /// Waits until this is the latest status of a workload.
    pub(crate) async fn until_status(&self, id: &str, status: &Status) {
        self.until(&format!("{id} is {status:?}"), || self.statuses(id).last() == Some(status)).await;
    }

    /// Waits until a workload has ended, and returns its status.
    pub(crate) async fn end(&self, id: &str) -> Status {
        self.wait("the workload has ended", || self.statuses(id).into_iter().find(Status::has_ended)).await
    }

    /// Waits for the first back-off of a workload, and returns its reason.
    pub(crate) async fn back_off(&self, id: &str) -> Reason {
        let reason = |status| if let Status::BackingOff { reason, .. } = status { Some(reason) } else { None };
        self.wait("the workload backs off", || self.statuses(id).into_iter().find_map(reason)).await
    }

    pub(crate) async fn until_gone(&self, path: &str) {
        self.until(&format!("{path} is gone"), || self.api.find(path).is_none()).await;
    }

    pub(crate) async fn until(&self, claim: &str, is_fulfilled: impl Fn() -> bool) {
        self.wait(claim, || is_fulfilled().then_some(())).await;
    }

    /// Waits for a value that depends on objects, calls or statuses.
    pub(crate) async fn wait<T>(&self, claim: &str, find: impl Fn() -> Option<T>) -> T {
        let mut objects = self.api.changes();
        let mut calls = self.api.calls();
        let mut statuses = self.statuses.clone();
        let waiting = async {
            loop {
                if let Some(found) = find() {
                    return found;
                }
                tokio::select! {
                    changed = objects.changed() => changed.unwrap(),
                    changed = calls.changed() => changed.unwrap(),
                    changed = statuses.changed() => changed.unwrap(),
                }
            }
        };
        let found = timeout(DEADLINE, waiting).await;
        found.unwrap_or_else(|_| panic!("not yet: {claim}; {:?} {:#?}", *self.statuses.borrow(), self.api.all().keys()))
    }
}

/// Waits for a result until the deadline.
pub(crate) async fn soon<T>(work: impl Future<Output = T>) -> T {
    timeout(DEADLINE, work).await.unwrap()
}

/// Lets simulated time pass, before a test asserts that something has not happened.
pub(crate) async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// Adds a machine with four cores.
pub(crate) fn add_machine(api: &ApiServer, name: &str, change: impl FnOnce(&mut Value)) {
    let mut node = json!({
        "metadata": {"labels": {"kubernetes.io/arch": "amd64"}},
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "allocatable": {"cpu": "4", "memory": "8Gi", "pods": "110", "ephemeral-storage": "100Gi"},
        },
    });
    change(&mut node);
    api.create(&format!("{NODES}/{name}"), node).unwrap();
}

/// Gives a machine two accelerators, and reserves it for pods that use them.
pub(crate) fn with_gpus(node: &mut Value) {
    node["status"]["allocatable"]["nvidia.com/gpu"] = json!("2");
    node["spec"]["taints"] = json!([{"key": "nvidia.com/gpu", "effect": "NoSchedule"}]);
}

/// Adds a pod of the cluster itself to a machine, and returns its path.
pub(crate) fn add_foreign_pod(api: &ApiServer, name: &str, machine: &str, cpu: &str) -> String {
    let container = json!({"name": "main", "image": "other", "resources": {"requests": {"cpu": cpu}}});
    let path = format!("{NAMESPACES}/default/pods/{name}");
    api.create(&path, json!({"spec": {"nodeName": machine, "containers": [container]}})).unwrap();
    path
}

pub(crate) fn container(name: &str) -> Container {
    Container { name: name.to_owned(), image: "web:1".to_owned(), ..Container::default() }
}

/// Returns a workload with half a core and 64 MiB, in a contract for two of them.
pub(crate) fn workload(id: &str) -> PodSpec {
    let within = Resources {
        cpu: Quantity::units(1),
        memory: Quantity::bytes(128 << 20),
        storage: Quantity::bytes(1 << 30),
        pods: Quantity::units(2),
        ..Resources::default()
    };
    let name = id.split_once('/').unwrap().1.to_owned();
    PodSpec { id: id.to_owned(), name, within, ..sample(Pod::single(container("main"))) }
}

pub(crate) fn web() -> PodSpec {
    workload(WEB)
}

pub(crate) fn web_with(change: impl FnOnce(&mut PodSpec)) -> PodSpec {
    let mut spec = web();
    change(&mut spec);
    spec
}

/// Returns a workload that never runs twice.
pub(crate) fn job() -> PodSpec {
    PodSpec { restart: Restart::Never, ..web() }
}

/// Returns a workload with the volume `data`.
pub(crate) fn with_volume(source: VolumeSource) -> PodSpec {
    web_with(|spec| spec.pod.volumes.push(Volume { name: "data".to_owned(), source }))
}

pub(crate) fn on(machine: &str) -> Place {
    Place { machine: Some(machine.to_owned()), architecture: "amd64".to_owned(), ..Place::default() }
}

/// Returns the capacity of a contract on the machine `a`.
pub(crate) fn room(contract: &str, cpu_millis: u64) -> Placeholder {
    let resources = Resources { cpu: Quantity::millis(cpu_millis), ..web().within };
    Placeholder { contract: contract.to_owned(), resources, place: on("a") }
}

pub(crate) fn failed(cause: Cause, text: &str) -> Status {
    Status::Failed { reason: Reason::new(cause, text) }
}

/// Returns the path of an object's namespace.
pub(crate) fn namespace(path: &str) -> String {
    format!("{NAMESPACES}/{}", path.split("/namespaces/").nth(1).unwrap().split('/').next().unwrap())
}

/// Returns the path of objects in the namespace of another one, for instance of `secrets/web-0`.
pub(crate) fn beside(path: &str, rest: &str) -> String {
    let group = match rest.split('/').next().unwrap() {
        "networkpolicies" => "/apis/networking.k8s.io/v1",
        "endpointslices" => "/apis/discovery.k8s.io/v1",
        "rolebindings" => "/apis/rbac.authorization.k8s.io/v1",
        _ => "/api/v1",
    };
    format!("{}/{rest}", namespace(path).replace("/api/v1", group))
}
