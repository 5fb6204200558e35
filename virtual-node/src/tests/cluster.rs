//! A cluster with a scheduler, whose virtual nodes this crate runs.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use kernel::{Quantity, Resources, Span};
use memory_cluster::{ApiServer, NODES, is_ready, scheduler, simulated_clock};
use serde_json::{Value, json};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::agent::Agent;
use crate::{
    ClusterServices, Context, TAINT, VirtualNodes,
    config::{Clock, Limits, Role, Settings},
    pod_id::PodId,
};

pub(crate) const PODS: &str = "/api/v1/namespaces/shop/pods";
const EVENTS: &str = "/apis/events.k8s.io/v1/events";
/// Longest simulated time until something happens: pauses after failures grow to minutes.
const DEADLINE: Duration = Duration::from_secs(3600);

pub(crate) struct Cluster {
    pub(crate) api: Arc<ApiServer>,
    pub(crate) agent: Arc<Agent>,
    /// The namespace of Liqo, from the next start on.
    pub(crate) liqo: Option<String>,
    clock: Clock,
    program: Option<Program>,
    _scheduler: AbortOnDropHandle<()>,
}

/// The running program.
struct Program {
    context: Arc<Context>,
    services: Arc<ClusterServices>,
    _running: AbortOnDropHandle<()>,
}

impl Cluster {
    pub(crate) async fn start() -> Self {
        let clock = simulated_clock();
        let api = Arc::new(ApiServer::new(Arc::clone(&clock)));
        let scheduler = tokio::spawn(scheduler::run(Arc::clone(&api), |_, _, _| true));
        let _scheduler = AbortOnDropHandle::new(scheduler);
        let mut cluster = Self { api, agent: Arc::default(), liqo: None, clock, program: None, _scheduler };
        cluster.restart().await;
        cluster
    }

    /// Returns a cluster with one pod, which runs on a virtual node.
    pub(crate) async fn with_pod(name: &str) -> Self {
        let cluster = Self::start().await;
        cluster.create(name);
        cluster.until_running(name).await;
        cluster
    }

    /// Ends the program, if it runs, and starts it again.
    pub(crate) async fn restart(&mut self) {
        self.program = None;
        let most = Quantity::units(u64::MAX);
        let size =
            Resources { cpu: Quantity::units(8), memory: most, pods: Quantity::units(20), storage: most, gpu: most };
        let settings = Settings {
            owner: "me".to_owned(),
            address: Ipv4Addr::LOCALHOST.into(),
            machine: Some("c1".to_owned()),
            port: 0,
            service_ports: None,
            limits: Limits {
                nodes: 4,
                size,
                max_price: None,
                max_gpu_price: None,
                delay: Span::ZERO,
                idle: Span::secs(60),
            },
            role: Some(Role {
                name: "reader".to_owned(),
                namespace: "tombolo".to_owned(),
                account: "tombolo".to_owned(),
            }),
            liqo: self.liqo.clone(),
            clock: Arc::clone(&self.clock),
        };
        let started = VirtualNodes::new(self.api.client(), settings, Arc::clone(&self.agent) as _).await.unwrap();
        let context = Arc::clone(&started.context);
        let services = started.cluster_services();
        let running = AbortOnDropHandle::new(tokio::spawn(started.run()));
        self.program = Some(Program { context, services, _running: running });
    }

    pub(crate) fn context(&self) -> &Context {
        &self.program.as_ref().unwrap().context
    }

    /// Returns the network of the cluster for remote pods.
    pub(crate) fn services(&self) -> &ClusterServices {
        &self.program.as_ref().unwrap().services
    }

    /// Creates a pod that tolerates virtual nodes, and returns its path.
    pub(crate) fn create(&self, name: &str) -> String {
        self.create_with(name, |_| ())
    }

    /// Creates such a pod with other fields, too.
    pub(crate) fn create_with(&self, name: &str, change: impl FnOnce(&mut Value)) -> String {
        let path = format!("{PODS}/{name}");
        let resources = json!({"cpu": "500m", "memory": "64Mi"});
        let resources = json!({"limits": resources, "requests": resources});
        let ports = json!([{"name": "http", "containerPort": 8080}]);
        let mut pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"labels": {"app": name}},
            "spec": {
                "containers": [{"name": "main", "image": "web:1", "resources": resources, "ports": ports}],
                "tolerations": [{"key": TAINT, "operator": "Exists"}],
            },
        });
        change(&mut pod);
        self.api.create(&path, pod).unwrap();
        path
    }

    /// Deletes an object as `kubectl delete` does.
    pub(crate) fn delete(&self, path: &str) {
        self.api.delete(path, &json!({})).unwrap();
    }

    pub(crate) fn pod(&self, name: &str) -> Option<Value> {
        self.api.find(&format!("{PODS}/{name}"))
    }

    /// Returns the id of a pod, which is also that of its intent.
    pub(crate) fn id(&self, name: &str) -> PodId {
        PodId::of(&serde_json::from_value(self.pod(name).unwrap()).unwrap())
    }

    /// Returns whether the provider runs a pod.
    pub(crate) fn runs(&self, id: PodId) -> bool {
        self.agent.state().running.contains_key(&id.workload())
    }

    /// Returns the path of the only virtual node.
    pub(crate) fn node(&self) -> String {
        let [node] = &self.api.paths(NODES)[..] else { panic!("there must be one node") };
        node.clone()
    }

    /// Returns whether an event about a pod has this text.
    pub(crate) fn has_event(&self, pod: &str, text: &str) -> bool {
        self.api.list(EVENTS).iter().any(|event| {
            event["regarding"]["name"] == pod && event["note"].as_str().is_some_and(|note| note.contains(text))
        })
    }

    /// Waits until the pod is ready.
    pub(crate) async fn until_running(&self, pod: &str) {
        self.until("the pod runs", || self.pod(pod).is_some_and(|pod| is_ready(&pod))).await;
    }

    pub(crate) async fn until_gone(&self, path: &str) {
        self.until("the object is gone", || self.api.find(path).is_none()).await;
    }

    /// Waits until all virtual nodes and their capacity are gone.
    pub(crate) async fn until_released(&self) {
        let is_released = || self.api.paths(NODES).is_empty() && self.agent.state().claims.is_empty();
        self.until("all capacity is released", is_released).await;
    }

    /// Waits for a condition, which the API server or the agent fulfils.
    pub(crate) async fn until(&self, claim: &str, is_fulfilled: impl Fn() -> bool) {
        let mut objects = self.api.changes();
        let mut agent = self.agent.activity();
        let waiting = async {
            while !is_fulfilled() {
                tokio::select! {
                    changed = objects.changed() => changed.unwrap(),
                    changed = agent.changed() => changed.unwrap(),
                }
            }
        };
        if timeout(DEADLINE, waiting).await.is_err() {
            let state = |path: &str| {
                self.api.list(path).iter().map(|object| object["status"]["conditions"].to_string()).collect::<Vec<_>>()
            };
            panic!("not yet: {claim}; pods: {:#?}, nodes: {:#?}", state("/api/v1/pods"), state(NODES));
        }
    }
}
