//! A cluster, its scheduler and a provider in memory. Carries out the actions of a manager.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::{
    api::{
        apps::v1::DaemonSet,
        core::v1::{Node, NodeStatus, Pod, PodCondition},
    },
    apimachinery::pkg::apis::meta::v1,
};
use kernel::{ContractId, IntentId, Quantity, Resources, Span, Time};
use kube::{Resource as _, ResourceExt as _};
use orchestrator::intent::{Constraints, Intent};
use serde_json::{Value, json};

use super::super::{
    action::Action,
    decide::{NodeManager, Observed},
    object::{NodeTemplate, claim_of, is_cordoned, name_of},
    purchases::needs_node,
};
use crate::{
    TAINT,
    config::Limits,
    gpus::{GpuRequest, NodeGpus},
    nodes::daemon_sets::DaemonSetPods,
    objects::{belongs_to_daemon_set, has_ended, timestamp},
    pool::{ClaimPhase, NodeClaim},
};

/// The time that these tests start with.
const START: Time = Time(1_800_000_000_000);

pub(super) struct Cluster {
    pub(super) now: Time,
    pub(super) manager: NodeManager,
    pub(super) limits: Limits,
    pub(super) claims: BTreeMap<IntentId, NodeClaim>,
    /// The last purchase.
    pub(super) intent: Option<Intent>,
    pub(super) nodes: BTreeMap<String, Arc<Node>>,
    pub(super) pods: BTreeMap<String, Arc<Pod>>,
    pub(super) daemon_sets: Vec<DaemonSet>,
    /// Whether disruption budgets permit evictions.
    pub(super) has_budget: bool,
}

pub(super) fn limits() -> Limits {
    let size = Resources {
        cpu: Quantity::units(8),
        memory: Quantity::bytes(16 << 30),
        pods: Quantity::units(20),
        storage: Quantity::MAX,
        gpu: Quantity::MAX,
    };
    Limits { nodes: 4, size, max_price: None, max_gpu_price: None, delay: Span::ZERO, idle: Span::secs(60) }
}

fn manager(limits: &Limits) -> NodeManager {
    let address = [10, 0, 0, 1].into();
    let owner = "me".to_owned();
    let version = "v1.36.0".to_owned();
    let template = NodeTemplate { owner, address, port: 10250, version, has_provider_id: true };
    NodeManager::new(template, limits.clone())
}

/// Returns a pod that tolerates virtual nodes, with one container of half a core.
pub(super) fn pod(name: &str) -> Value {
    let resources = json!({"cpu": "500m", "memory": "64Mi"});
    json!({
        "metadata": {"name": name, "namespace": "shop", "uid": name},
        "spec": {
            "containers": [{"name": "web", "image": "web:1", "resources": {"limits": resources, "requests": resources}}],
            "tolerations": [{"key": TAINT, "operator": "Exists"}],
        },
    })
}

impl Cluster {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            now: START,
            manager: manager(&limits),
            limits,
            claims: BTreeMap::new(),
            intent: None,
            nodes: BTreeMap::new(),
            pods: BTreeMap::new(),
            daemon_sets: Vec::new(),
            has_budget: true,
        }
    }

    /// Returns a cluster with one virtual node for these pods, which run there.
    pub(super) fn with_pods(names: &[&str]) -> Self {
        let mut cluster = Self::new(limits());
        names.iter().for_each(|name| cluster.create(pod(name)));
        cluster.schedule();
        cluster.decide();
        cluster.sell();
        cluster.settle();
        assert!(cluster.pods.values().all(|pod| cluster.node_of(pod).is_some()), "all pods run");
        cluster
    }

    /// Simulates a restart of the program.
    pub(super) fn restart(&mut self) {
        self.manager = manager(&self.limits);
    }

    pub(super) fn create(&mut self, pod: Value) {
        let pod: Pod = serde_json::from_value(pod).unwrap();
        self.pods.insert(pod.name_any(), Arc::new(pod));
    }

    pub(super) fn pod(&mut self, name: &str) -> &mut Pod {
        Arc::make_mut(self.pods.get_mut(name).unwrap())
    }

    pub(super) fn node(&mut self, name: &str) -> &mut Node {
        Arc::make_mut(self.nodes.get_mut(name).unwrap())
    }

    /// The scheduler binds each pod to a node with enough allocatable resources, or reports that there is none.
    pub(super) fn schedule(&mut self) {
        let names: Vec<_> = self.pods.keys().cloned().collect();
        for name in names {
            let pod = &self.pods[&name];
            if self.node_of(pod).is_some() || pod.meta().deletion_timestamp.is_some() {
                continue;
            }
            let request = kubernetes::requested(pod.spec.as_ref().unwrap());
            let request = Resources { gpu: Quantity::ZERO, ..request };
            let gpus = GpuRequest::of(pod.spec.as_ref().unwrap());
            let fits = |node: &&Arc<Node>| self.free(node).holds(&request).is_ok() && gpus.accepts(&NodeGpus::of(node));
            let node = self.nodes.values().find(fits).map(|node| node.name_any());
            let Some(pod) = self.pods.get_mut(&name).map(Arc::make_mut) else { continue };
            let message = "0/1 nodes are available: 1 Insufficient cpu.".to_owned();
            let (status, reason, message) = match node {
                Some(_) => ("True", None, None),
                None => ("False", Some("Unschedulable".to_owned()), Some(message)),
            };
            let condition = PodCondition {
                type_: "PodScheduled".to_owned(),
                status: status.to_owned(),
                reason,
                message,
                ..PodCondition::default()
            };
            pod.spec.as_mut().unwrap().node_name = node;
            pod.status.get_or_insert_default().conditions = Some(vec![condition]);
        }
    }

    /// Returns the resources that the scheduler may still use on a node.
    fn free(&self, node: &Node) -> Resources {
        let status = node.status.clone().unwrap_or_default();
        let is_ready = status
            .conditions
            .iter()
            .flatten()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True");
        if !is_ready || is_cordoned(node) || node.meta().deletion_timestamp.is_some() {
            return Resources::default();
        }
        let amounts = status.allocatable.unwrap_or_default();
        let amount = |name: &str| amounts.get(name).map_or(Quantity::ZERO, |amount| amount.0.parse().unwrap());
        let all =
            Resources { cpu: amount("cpu"), memory: amount("memory"), pods: amount("pods"), ..Resources::default() };
        let name = node.name_any();
        let used = self.pods_on(&name).filter(|pod| !has_ended(pod));
        used.fold(all, |free, pod| free.saturating_sub(&kubernetes::requested(pod.spec.as_ref().unwrap())))
    }

    pub(super) fn node_of<'a>(&self, pod: &'a Pod) -> Option<&'a str> {
        pod.spec.as_ref()?.node_name.as_deref()
    }

    pub(super) fn pods_on<'a>(&'a self, node: &'a str) -> impl Iterator<Item = &'a Arc<Pod>> {
        self.pods.values().filter(move |pod| self.node_of(pod) == Some(node))
    }

    pub(super) fn uses_node(&self, claim: &IntentId) -> bool {
        self.pods_on(&name_of(claim)).any(|pod| !has_ended(pod) && !belongs_to_daemon_set(pod))
    }

    /// Returns the number of pods that need a virtual node.
    pub(super) fn waiting(&self) -> usize {
        self.pods.values().filter(|pod| needs_node(pod)).count()
    }

    /// Lets the manager decide, and carries out its actions; returns them as texts.
    pub(super) fn decide(&mut self) -> Vec<String> {
        let pods = self.claims.values();
        let pods = pods.map(|claim| (claim.id, self.pods_on(&name_of(&claim.id)).cloned().collect()));
        let observed = Observed {
            claims: self.claims.values().cloned().collect(),
            nodes: self.nodes.values().cloned().collect(),
            pods: pods.collect(),
            pending: self.pods.values().filter(|pod| self.node_of(pod).is_none()).cloned().collect(),
            daemon_sets: DaemonSetPods::new(self.daemon_sets.clone()),
            liqo: BTreeMap::new(),
            uses_liqo: false,
        };
        let actions = self.manager.decide(self.now, &observed);
        actions.into_iter().map(|action| self.act(action)).collect()
    }

    fn act(&mut self, action: Action) -> String {
        let now = Some(v1::Time(timestamp(self.now)));
        match action {
            Action::BuyCapacity { id, intent } => {
                let resources = intent.capacity.unwrap();
                let place = intent.place.clone();
                let text = format!("buy {} pods, {} cpu", resources.pods, resources.cpu);
                self.intent = Some(*intent);
                self.claims.insert(id, claim(id, place, resources));
                text
            }
            Action::ReleaseCapacity(id) => {
                let claim = self.claims.get_mut(&id).unwrap();
                claim.phase = ClaimPhase::Ending;
                assert!(claim.contract.is_none() || !self.uses_node(&id), "a pod uses the released node");
                "release".to_owned()
            }
            Action::CreateNode(mut node) => {
                node.metadata.creation_timestamp = now;
                node.status = node.status.map(normalised);
                self.nodes.insert(node.name_any(), Arc::from(node));
                "create node".to_owned()
            }
            Action::SetProviderId { node } => {
                self.node(&node).spec.get_or_insert_default().provider_id = Some(format!("tombolo://{node}"));
                "set provider id".to_owned()
            }
            Action::PublishStatus { node, status } => {
                let ready = status.conditions.as_ref().unwrap()[0].clone();
                let reason = ready.reason.filter(|_| ready.status != "True");
                self.node(&node).status = Some(normalised(*status));
                format!("publish {}", reason.as_deref().unwrap_or("Ready"))
            }
            Action::Cordon { node, is_idle } => {
                let node = self.node(&node);
                node.spec.get_or_insert_default().unschedulable = Some(true);
                if is_idle {
                    node.annotations_mut().insert("tombolo.io/idle".to_owned(), "true".to_owned());
                }
                "cordon".to_owned()
            }
            Action::Uncordon { node } => {
                let node = self.node(&node);
                node.spec.get_or_insert_default().unschedulable = Some(false);
                node.annotations_mut().remove("tombolo.io/idle");
                "uncordon".to_owned()
            }
            Action::EvictPod(pod) => {
                if self.has_budget {
                    self.pod(&pod.name_any()).meta_mut().deletion_timestamp = now;
                }
                format!("evict pod {}", pod.name_any())
            }
            Action::DeletePod(pod) => {
                self.pod(&pod.name_any()).meta_mut().deletion_timestamp = now;
                format!("delete pod {}", pod.name_any())
            }
            Action::DeleteNode { node } => {
                self.delete_node(&node);
                "delete node".to_owned()
            }
            Action::RemoveNode { claim, node } => {
                assert!(!self.claims.contains_key(&claim));
                assert!(claim_of(&node) == Some(claim));
                self.pods.retain(|_, pod| pod.spec.as_ref().unwrap().node_name != Some(node.name_any()));
                self.nodes.remove(&node.name_any());
                "remove node".to_owned()
            }
            Action::Warn { pod, reason } => format!("warn {}: {reason}", pod.name_any()),
        }
    }

    pub(super) fn delete_node(&mut self, name: &str) {
        let now = v1::Time(timestamp(self.now));
        self.node(name).meta_mut().deletion_timestamp.get_or_insert(now);
    }

    /// Providers sell all capacity that is being bought.
    pub(super) fn sell(&mut self) {
        for claim in self.claims.values_mut().filter(|claim| claim.phase == ClaimPhase::Pending) {
            (claim.phase, claim.contract, claim.is_connected) = (ClaimPhase::Open, Some(ContractId(claim.id.0)), true);
        }
    }

    /// No provider has an offer, or all contracts end.
    pub(super) fn fail(&mut self, reason: &str) {
        self.claims.values_mut().for_each(|claim| claim.phase = ClaimPhase::Failed(reason.to_owned()));
    }

    /// Pods that are being deleted end, and so do claims that are being released.
    pub(super) fn end(&mut self) {
        self.pods.retain(|_, pod| pod.meta().deletion_timestamp.is_none());
        self.claims.retain(|_, claim| claim.phase != ClaimPhase::Ending);
    }

    /// Lets everybody act until nothing changes; returns the actions of the manager.
    pub(super) fn settle(&mut self) -> Vec<String> {
        let mut all = Vec::new();
        for _ in 0..20 {
            self.end();
            self.schedule();
            let actions = self.decide();
            if actions.is_empty() {
                return all;
            }
            all.extend(actions);
        }
        panic!("the manager never comes to rest: {all:?}");
    }

    pub(super) fn after(&mut self, seconds: u64) -> Vec<String> {
        self.now = self.now + Span::secs(seconds);
        self.settle()
    }
}

fn claim(id: IntentId, place: Constraints, resources: Resources) -> NodeClaim {
    let phase = ClaimPhase::Pending;
    NodeClaim {
        id,
        phase,
        contract: None,
        is_ordered: false,
        has_notice: false,
        is_connected: false,
        place,
        resources,
        gpus: None,
        labels: Vec::new(),
    }
}

/// Writes the amounts as the API server does.
fn normalised(mut status: NodeStatus) -> NodeStatus {
    for amount in [&mut status.capacity, &mut status.allocatable].into_iter().flatten().flat_map(BTreeMap::values_mut) {
        amount.0 = amount.0.parse::<Quantity>().unwrap().to_string();
    }
    status
}
