//! The Node object of a virtual node: its fields, its status, and their meaning.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use k8s_openapi::{
    api::core::v1::{
        DaemonEndpoint, Node, NodeAddress, NodeCondition, NodeDaemonEndpoints, NodeSpec, NodeStatus, NodeSystemInfo,
        Taint,
    },
    apimachinery::pkg::{
        api::resource::Quantity,
        apis::meta::v1::{ObjectMeta, Time},
    },
    jiff::Timestamp,
};
use kernel::{IntentId, Resources};
use kube::{Resource as _, ResourceExt as _};

use crate::{
    TAINT,
    gpus::NodeGpus,
    objects::{OWNER, TYPE},
    pool::NodeClaim,
};

/// Annotation with the path at which metrics servers read the usage of a node's pods.
const METRICS_PATH: &str = "metrics.k8s.io/resource-metrics-path";
/// Annotation with the intent of the claim.
pub(super) const CLAIM: &str = "tombolo.io/intent";
/// Annotation of a node that only this program has cordoned, because it had no pods.
pub(super) const IDLE: &str = "tombolo.io/idle";
/// Keeps the node until nothing runs there any more: clusters of clouds delete nodes that they don't know.
pub(super) const FINALIZER: &str = "tombolo.io/contract";
/// Labels of nodes that the controllers of Azure and of Google leave alone.
const UNMANAGED: [(&str, &str); 2] =
    [("kubernetes.azure.com/managed", "false"), ("components.gke.io/gke-unmanaged-node", "true")];

/// The properties that all virtual nodes of this program share.
#[derive(Debug, Clone)]
pub(crate) struct NodeTemplate {
    /// The id of the Tombolo node, which owns the virtual nodes.
    pub(crate) owner: String,
    /// The address and the port of the kubelet's endpoint.
    pub(crate) address: IpAddr,
    pub(crate) port: u16,
    /// The version of the cluster, which virtual nodes report as their own.
    pub(crate) version: String,
    /// Whether virtual nodes have a provider id.
    pub(crate) has_provider_id: bool,
}

/// The changing part of a node's status.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct NodeState {
    /// The contract's resources.
    pub(crate) capacity: Resources,
    /// The resources that the scheduler may give to pods.
    pub(crate) allocatable: Resources,
    pub(crate) gpus: NodeGpus,
    /// Why the node isn't ready: a reason and a message.
    pub(crate) problem: Option<(&'static str, String)>,
}

/// Returns the name of a claim's node.
pub fn name_of(claim: &IntentId) -> String {
    format!("tombolo-{}", &claim.to_string()[..8])
}

/// Returns the provider id of a node. Controllers of clouds delete a node that isn't ready and that they don't know, but not one of
/// another provider.
pub(crate) fn provider_id(node: &str) -> String {
    format!("tombolo://{node}")
}

/// Returns the claim of a node.
pub(crate) fn claim_of(node: &Node) -> Option<IntentId> {
    node.annotations().get(CLAIM)?.parse().ok()
}

/// Returns whether the scheduler leaves a node out.
pub(crate) fn is_cordoned(node: &Node) -> bool {
    node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true)
}

/// Returns whether a node is cordoned only because it had no pods.
pub(crate) fn is_cordoned_as_idle(node: &Node) -> bool {
    is_cordoned(node) && node.annotations().contains_key(IDLE)
}

/// Returns whether the cluster is deleting a node.
pub(crate) fn is_deleting(node: &Node) -> bool {
    node.meta().deletion_timestamp.is_some()
}

/// Returns the number of pods that the scheduler may bind to a node, by its published status.
pub(crate) fn published_pods(node: &Node) -> Option<u64> {
    let allocatable = node.status.as_ref()?.allocatable.as_ref()?;
    Some(value(allocatable.get("pods")?)?.to_units())
}

impl NodeTemplate {
    /// Returns the Node object of a claim. It has its status from the start: controllers of clouds take a node without one for
    /// lost.
    pub(crate) fn object(&self, claim: &NodeClaim, state: &NodeState, now: Timestamp) -> Node {
        let name = name_of(&claim.id);
        let fixed = [
            TYPE,
            ("kubernetes.io/os", "linux"),
            ("kubernetes.io/hostname", &name),
            ("node.kubernetes.io/exclude-from-external-load-balancers", "true"),
            (OWNER, &self.owner),
        ];
        let fixed = fixed.into_iter().chain(UNMANAGED);
        let mut labels: BTreeMap<_, _> = fixed.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        labels.extend(claim.labels.iter().cloned().chain(state.gpus.labels.clone()));
        let taint = Taint { key: TAINT.to_owned(), effect: "NoSchedule".to_owned(), ..Taint::default() };
        let provider_id = self.has_provider_id.then(|| provider_id(&name));
        let metrics = (METRICS_PATH.to_owned(), format!("/metrics/resource/{name}"));
        let mut node = Node {
            metadata: ObjectMeta {
                name: Some(name),
                labels: Some(labels),
                annotations: Some(BTreeMap::from([(CLAIM.to_owned(), claim.id.to_string()), metrics])),
                finalizers: Some(vec![FINALIZER.to_owned()]),
                ..ObjectMeta::default()
            },
            spec: Some(NodeSpec { taints: Some(vec![taint]), provider_id, ..NodeSpec::default() }),
            status: None,
        };
        node.status = Some(self.status(&node, state, now));
        node
    }

    /// Returns whether a node lacks the provider id that it should have. That happens when a cluster is upgraded from a
    /// version in which virtual nodes can't have one.
    pub(crate) fn lacks_provider_id(&self, node: &Node) -> bool {
        self.has_provider_id && node.spec.as_ref().is_none_or(|spec| spec.provider_id.is_none())
    }

    /// Returns the status with which a node shows its state; `None` if the cluster has it already. The cluster itself changes
    /// the conditions if leases are late.
    pub(crate) fn changed_status(&self, node: &Node, state: &NodeState, now: Timestamp) -> Option<NodeStatus> {
        let status = self.status(node, state, now);
        let is_published = node.status.as_ref().is_some_and(|published| is_same(published, &status));
        (!is_published).then_some(status)
    }

    fn status(&self, node: &Node, state: &NodeState, now: Timestamp) -> NodeStatus {
        let known = node.status.clone().unwrap_or_default();
        let architecture = node.labels().get("kubernetes.io/arch").cloned().unwrap_or_else(|| "amd64".to_owned());
        let condition = |name: &str, status: &str, reason: &str, message: &str| {
            let before = known
                .conditions
                .iter()
                .flatten()
                .find(|condition| condition.type_ == name && condition.status == status);
            NodeCondition {
                type_: name.to_owned(),
                status: status.to_owned(),
                reason: Some(reason.to_owned()),
                message: Some(message.to_owned()),
                last_heartbeat_time: Some(Time(now)),
                last_transition_time: before
                    .and_then(|condition| condition.last_transition_time.clone())
                    .or(Some(Time(now))),
            }
        };
        let ready = match &state.problem {
            None => condition("Ready", "True", "ContractActive", "the provider has reserved the capacity"),
            Some((reason, message)) => condition("Ready", "False", reason, message),
        };
        let absent = ["MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable"];
        let absent = absent.map(|name| condition(name, "False", "ContractActive", ""));
        NodeStatus {
            capacity: Some(amounts(&state.capacity, &state.capacity, &state.gpus.resources)),
            allocatable: Some(amounts(&state.allocatable, &state.capacity, &state.gpus.resources)),
            conditions: Some([ready].into_iter().chain(absent).collect()),
            // No host name: the API server would try to look it up.
            addresses: Some(vec![NodeAddress { type_: "InternalIP".to_owned(), address: self.address.to_string() }]),
            daemon_endpoints: Some(NodeDaemonEndpoints {
                kubelet_endpoint: Some(DaemonEndpoint { port: i32::from(self.port) }),
            }),
            node_info: Some(NodeSystemInfo {
                architecture,
                operating_system: "linux".to_owned(),
                os_image: "Tombolo".to_owned(),
                kubelet_version: format!("{}-tombolo.{}", self.version, env!("CARGO_PKG_VERSION")),
                kube_proxy_version: self.version.clone(),
                container_runtime_version: format!("tombolo://{}", env!("CARGO_PKG_VERSION")),
                ..NodeSystemInfo::default()
            }),
            ..NodeStatus::default()
        }
    }
}

/// Returns whether a published status has all that matters of another one. Its times may differ, and the notation of its
/// amounts, which the API server changes.
fn is_same(published: &NodeStatus, status: &NodeStatus) -> bool {
    let has_all = |published: &Option<BTreeMap<String, Quantity>>, amounts: &Option<BTreeMap<String, Quantity>>| {
        let published = |name: &String| published.as_ref().and_then(|published| value(published.get(name)?));
        amounts.iter().flatten().all(|(name, amount)| published(name) == value(amount))
    };
    // Other controllers change them, too: that of routes, if it has none to the node. Some networks only add a reason of their own.
    let has_condition = |condition: &NodeCondition| {
        let found = published.conditions.iter().flatten().find(|other| other.type_ == condition.type_);
        found.is_some_and(|other| {
            let is_same_text = (&other.reason, &other.message) == (&condition.reason, &condition.message);
            other.status == condition.status && (condition.type_ != "Ready" || is_same_text)
        })
    };
    let version = |status: &NodeStatus| status.node_info.as_ref().map(|info| info.kubelet_version.clone());
    has_all(&published.capacity, &status.capacity)
        && has_all(&published.allocatable, &status.allocatable)
        && status.conditions.iter().flatten().all(has_condition)
        && published.daemon_endpoints == status.daemon_endpoints
        && version(published) == version(status)
        && status
            .addresses
            .iter()
            .flatten()
            .all(|address| published.addresses.iter().flatten().any(|other| other == address))
}

fn value(amount: &Quantity) -> Option<kernel::Quantity> {
    amount.0.parse().ok()
}

/// Returns resources as the cluster writes them, each that `capacity` has: a patch keeps amounts that are only missing.
fn amounts(resources: &Resources, capacity: &Resources, gpu_names: &BTreeSet<String>) -> BTreeMap<String, Quantity> {
    let mut amounts = BTreeMap::from([
        ("cpu".to_owned(), Quantity(format!("{}m", resources.cpu.to_millis()))),
        ("memory".to_owned(), Quantity(resources.memory.to_units().to_string())),
        ("pods".to_owned(), Quantity(resources.pods.to_units().to_string())),
    ]);
    if !capacity.storage.is_zero() {
        amounts.insert("ephemeral-storage".to_owned(), Quantity(resources.storage.to_units().to_string()));
    }
    // Each name has all GPUs: the number of pods keeps the scheduler from giving one away twice.
    for name in gpu_names {
        amounts.insert(name.clone(), Quantity(resources.gpu.to_units().to_string()));
    }
    amounts
}
