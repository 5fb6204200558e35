//! Decides about virtual nodes, from their purchase to their release.
//!
//! ```text
//!  pods that need a node, capacity for them (`purchases.rs`) ─► node ready ── idle ──────┐
//!                                                                   │                    ▼
//!                                                                   ├── deleted ─► cordoned, pods end ─► capacity released ─► finalizer removed
//!                                                                   └── contract ends ───┘
//! ```
//! Each decision compares all objects, so the first one after a restart continues where the last one ended. An action may fail:
//! the next decision repeats it.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::core::v1::{Node, Pod};
use kernel::{IntentId, Span, Time};
use kube::{Resource as _, ResourceExt as _};

use super::{
    action::Action,
    allocatable::{allocatable, sum},
    daemon_sets::{DaemonSetPods, waiting_for},
    object::{NodeState, NodeTemplate, claim_of, is_cordoned, is_cordoned_as_idle, is_deleting, published_pods},
    plan::Coming,
    purchases::{Purchases, needs_node},
    requests::{CapacityRequests, PodSize},
};
use crate::{
    capacity_request::CapacityRequest,
    config::Limits,
    gpus::NodeGpus,
    objects::{belongs_to_daemon_set, has_ended, timestamp},
    pool::{ClaimPhase, NodeClaim},
};

/// How long the disruption budget of a pod may keep it on a node that ends.
pub(super) const EVICTION_TIMEOUT: Span = Span::secs(30);
/// How long the scheduler may take to use new capacity: its longest pause, with some time to spare.
pub(super) const SCHEDULING_TIMEOUT: Span = Span::secs(15);

/// How long a new node with GPUs admits no pod while pods without GPUs wait for their own node: the scheduler may bind them to
/// either. It is shorter than [`SCHEDULING_TIMEOUT`], so that nothing is bought twice.
const YIELDING_TIMEOUT: Span = Span::secs(10);

/// The objects on which decisions about nodes depend.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    /// All intents that buy capacity for nodes.
    pub(crate) claims: Vec<NodeClaim>,
    /// The virtual nodes of this program.
    pub(crate) nodes: Vec<Arc<Node>>,
    /// The pods on the node of each claim with a contract.
    pub(crate) pods: BTreeMap<IntentId, Vec<Arc<Pod>>>,
    /// The pods that the scheduler has bound to no node.
    pub(crate) pending: Vec<Arc<Pod>>,
    pub(crate) daemon_sets: DaemonSetPods,
    /// The claims whose nodes Liqo makes, and for each whether the scheduler has yet to use its capacity.
    pub(crate) liqo: BTreeMap<IntentId, bool>,
    /// Whether new claims may use Liqo.
    pub(crate) uses_liqo: bool,
}

/// Decides about the virtual nodes of a cluster.
#[derive(Debug)]
pub(crate) struct NodeManager {
    template: NodeTemplate,
    limits: Limits,
    purchases: Purchases,
    requests: CapacityRequests,
    times: BTreeMap<IntentId, NodeTimes>,
    /// Whether a purchase waits for more pods, so that the next decision is due soon.
    pub(crate) awaits_pods: bool,
}

/// Times of a node that the cluster doesn't store. After a restart, they begin again.
#[derive(Debug, Clone, Copy, Default)]
struct NodeTimes {
    /// When the node last admitted more pods than before.
    grown_at: Option<Time>,
    /// Since when it has had no pods.
    idle_since: Option<Time>,
    /// Since when its pods have to leave.
    ends_since: Option<Time>,
}

impl NodeManager {
    pub(crate) fn new(template: NodeTemplate, limits: Limits) -> Self {
        let requests = CapacityRequests::default();
        Self { template, limits, purchases: Purchases::new(), requests, times: BTreeMap::new(), awaits_pods: false }
    }

    /// Returns the ids of the pods for which a claim was bought, until a decision has seen its contract.
    pub(crate) fn pods_of(&self, claim: &IntentId) -> Option<&[String]> {
        self.purchases.pods_of(claim)
    }

    /// Returns the next actions.
    pub(crate) fn decide(&mut self, now: Time, observed: &Observed) -> Vec<Action> {
        let Observed { claims, pending, daemon_sets, .. } = observed;
        let mut out = Vec::new();
        let nodes: BTreeMap<_, _> = observed.nodes.iter().filter_map(|node| Some((claim_of(node)?, node))).collect();
        for (id, node) in nodes.iter().filter(|(id, _)| !claims.iter().any(|claim| claim.id == **id)) {
            out.push(Action::RemoveNode { claim: *id, node: Arc::clone(node) });
        }
        self.times.retain(|id, _| nodes.contains_key(id));
        let unschedulable: Vec<_> = pending.iter().filter(|pod| needs_node(pod)).cloned().collect();
        self.requests.update(observed.pods.values().flatten().chain(&unschedulable));
        self.purchases.retain(&unschedulable, claims);
        let requests = self.purchases.requests(&unschedulable, &self.requests, observed.uses_liqo, &mut out);
        for claim in claims {
            match (&claim.phase, nodes.get(&claim.id)) {
                (_, None) if observed.liqo.contains_key(&claim.id) => self.purchases.succeeded(now, &claim.id),
                (ClaimPhase::Pending, _) if self.purchases.is_obsolete(&claim.id) => {
                    out.push(Action::ReleaseCapacity(claim.id));
                }
                (ClaimPhase::Pending, _) | (ClaimPhase::Ending, None) => {}
                (ClaimPhase::Open, None) => {
                    self.purchases.succeeded(now, &claim.id);
                    let waiting = requests.iter().filter(|request| request.may_use(&claim.place, None));
                    let mut waiting: Vec<_> =
                        waiting.filter(|request| request.resources.gpu <= claim.resources.gpu).collect();
                    // The pod with the most GPUs has caused the purchase, and gets its labels first.
                    waiting.sort_by_key(|request| std::cmp::Reverse(request.resources.gpu));
                    let gpus = NodeGpus::new(claim, waiting.into_iter().map(|request| &request.gpus));
                    let state = state(claim, gpus, true, &[], &requests, &daemon_sets.sizes(&claim.place));
                    out.push(Action::CreateNode(Box::new(self.template.object(claim, &state, timestamp(now)))));
                }
                (ClaimPhase::Open, Some(node)) if is_deleting(node) => {
                    self.drain(now, claim, node, "the node is being deleted", observed, &mut out);
                }
                (ClaimPhase::Open, Some(node)) => self.update(now, claim, node, &requests, observed, &mut out),
                (ClaimPhase::Ending, Some(node)) => {
                    self.drain(now, claim, node, "the capacity is being released", observed, &mut out);
                }
                (ClaimPhase::Failed(reason), Some(node)) => self.drain(now, claim, node, reason, observed, &mut out),
                (ClaimPhase::Failed(reason), None) => {
                    self.purchases.failed(now, &claim.id, reason, &unschedulable, &mut out);
                    out.push(Action::ReleaseCapacity(claim.id));
                }
            }
        }
        self.awaits_pods = false;
        if !requests.is_empty() {
            let coming = self.coming(now, &nodes, observed);
            let Self { purchases, limits, .. } = self;
            self.awaits_pods =
                purchases.buy(now, limits, &requests, daemon_sets, coming, claims.len(), &unschedulable, &mut out);
        }
        out
    }

    /// Updates the node of an open claim, and releases it after some time without pods.
    fn update(
        &mut self,
        now: Time,
        claim: &NodeClaim,
        node: &Node,
        requests: &[CapacityRequest],
        observed: &Observed,
        out: &mut Vec<Action>,
    ) {
        let Some(pods) = observed.pods.get(&claim.id).filter(|_| claim.contract.is_some()) else { return };
        if self.template.lacks_provider_id(node) {
            out.push(Action::SetProviderId { node: node.name_any() });
        }
        let daemon_pods = waiting_for(&node.name_any(), &observed.pending);
        let is_new = created(node).is_some_and(|time| now.since(time) < YIELDING_TIMEOUT);
        let state = state(claim, NodeGpus::of(node), is_new, &self.requests.sizes(pods.iter()), requests, &daemon_pods);
        self.publish(now, node, &state, out);
        let is_used = claim.is_ordered || pods.iter().any(|pod| uses_node(pod) && !self.is_stray(pod, claim));
        let times = self.times.entry(claim.id).or_default();
        if published_pods(node).is_some_and(|before| before < state.allocatable.pods.to_units()) {
            times.grown_at = Some(now);
        }
        times.idle_since = times.idle_since.or(Some(now)).filter(|_| !is_used);
        let idle_for = times.idle_since.map_or(Span::ZERO, |since| now.since(since));
        if claim.has_notice && (!is_cordoned(node) || is_cordoned_as_idle(node)) {
            // Its pods may use the time that is left. A notice is never withdrawn, so the cordon stays.
            out.push(Action::Cordon { node: node.name_any(), is_idle: false });
        } else if is_used || self.awaits_pods(now, claim.id, node) {
            // The scheduler may have bound a pod just before the node was cordoned.
            if is_cordoned_as_idle(node) {
                out.push(Action::Uncordon { node: node.name_any() });
            }
        } else if idle_for >= self.limits.idle {
            // The next decision sees the pods that the scheduler has just bound.
            out.push(match is_cordoned(node) {
                false => Action::Cordon { node: node.name_any(), is_idle: true },
                true => Action::DeleteNode { node: node.name_any() },
            });
        }
    }

    /// Returns whether a pod has none of its node's GPUs, and can move to a cheaper node without losing work.
    fn is_stray(&self, pod: &Pod, claim: &NodeClaim) -> bool {
        !claim.resources.gpu.is_zero()
            && self.requests.of(pod).is_ok_and(|request| request.resources.gpu.is_zero())
            && pod.owner_references().iter().any(|owner| owner.kind == "ReplicaSet")
    }

    /// Ends the pods of a node, and then releases its capacity.
    fn drain(
        &mut self,
        now: Time,
        claim: &NodeClaim,
        node: &Node,
        reason: &str,
        observed: &Observed,
        out: &mut Vec<Action>,
    ) {
        if !is_cordoned(node) {
            out.push(Action::Cordon { node: node.name_any(), is_idle: false });
        }
        let Some(pods) = observed.pods.get(&claim.id).filter(|_| claim.contract.is_some()) else {
            // It has no contract, so nothing runs there.
            return out.extend((claim.phase != ClaimPhase::Ending).then_some(Action::ReleaseCapacity(claim.id)));
        };
        // A released node keeps its first reason.
        if claim.phase != ClaimPhase::Ending || !is_cordoned(node) {
            let problem = Some(("ContractEnds", reason.to_owned()));
            let state = NodeState {
                capacity: claim.resources,
                allocatable: claim.resources,
                gpus: NodeGpus::of(node),
                problem,
            };
            self.publish(now, node, &state, out);
        }
        let mut remaining = pods.iter().filter(|pod| uses_node(pod)).peekable();
        // The scheduler may bind pods until the node is cordoned.
        if remaining.peek().is_none() && is_cordoned(node) && claim.phase != ClaimPhase::Ending {
            out.push(Action::ReleaseCapacity(claim.id));
        }
        let is_running = |pod: &&Arc<Pod>| pod.meta().deletion_timestamp.is_none();
        let since = *self.times.entry(claim.id).or_default().ends_since.get_or_insert(now);
        let end = if now.since(since) < EVICTION_TIMEOUT { Action::EvictPod } else { Action::DeletePod };
        out.extend(remaining.filter(is_running).cloned().map(end));
    }

    fn publish(&self, now: Time, node: &Node, state: &NodeState, out: &mut Vec<Action>) {
        if let Some(status) = self.template.changed_status(node, state, timestamp(now)) {
            out.push(Action::PublishStatus { node: node.name_any(), status: Box::new(status) });
        }
    }

    /// Returns the capacity that the scheduler can't use yet.
    fn coming(&self, now: Time, nodes: &BTreeMap<IntentId, &Arc<Node>>, observed: &Observed) -> Vec<Coming> {
        let free = |claim: &NodeClaim| {
            let is_coming = match (&claim.phase, nodes.get(&claim.id)) {
                (ClaimPhase::Pending, _) => !self.purchases.is_obsolete(&claim.id),
                (ClaimPhase::Open, None) => observed.liqo.get(&claim.id).copied().unwrap_or(true),
                (ClaimPhase::Open, Some(node)) => {
                    let accepts_pods = !is_deleting(node) && (!is_cordoned(node) || is_cordoned_as_idle(node));
                    accepts_pods && self.awaits_pods(now, claim.id, node)
                }
                (ClaimPhase::Failed(_) | ClaimPhase::Ending, _) => false,
            };
            let pods = observed.pods.get(&claim.id).into_iter().flatten().filter(|pod| !belongs_to_daemon_set(pod));
            let used = sum(self.requests.sizes(pods).iter().map(|pod| pod.limits));
            let used = used.saturating_add(&observed.daemon_sets.on(&claim.place));
            is_coming.then(|| Coming {
                free: claim.resources.saturating_sub(&used),
                place: claim.place.clone(),
                gpus: nodes.get(&claim.id).map(|node| NodeGpus::of(node)),
                pod: self.purchases.only_pod(&claim.id).cloned(),
            })
        };
        observed.claims.iter().filter_map(free).collect()
    }

    /// Returns whether the scheduler may still have to use new capacity of a node.
    fn awaits_pods(&self, now: Time, claim: IntentId, node: &Node) -> bool {
        let grown = self.times.get(&claim).and_then(|times| times.grown_at);
        let is_recent = |time: Time| now.since(time) < SCHEDULING_TIMEOUT;
        created(node).is_none_or(is_recent) || grown.is_some_and(is_recent)
    }
}

fn created(node: &Node) -> Option<Time> {
    u64::try_from(node.meta().creation_timestamp.as_ref()?.0.as_millisecond()).ok().map(Time)
}

/// Returns the state of an open claim's node, with the sizes of the pods that run there and of those that wait for it.
fn state(
    claim: &NodeClaim,
    gpus: NodeGpus,
    is_new: bool,
    running: &[PodSize],
    requests: &[CapacityRequest],
    daemon_pods: &[PodSize],
) -> NodeState {
    let would_intrude = |request: &CapacityRequest| {
        request.resources.gpu.is_zero()
            && request.can_run(&claim.place)
            && claim.resources.holds(&request.resources).is_ok()
    };
    let yields = is_new && !claim.resources.gpu.is_zero() && requests.iter().any(would_intrude);
    let waiting = requests.iter().filter(|request| !yields && request.may_use(&claim.place, Some(&gpus)));
    let waiting: Vec<_> = waiting.map(|request| request.resources).collect();
    let allocatable = allocatable(&claim.resources, running, &waiting, daemon_pods);
    let problem = (!claim.is_connected).then(|| ("ProviderUnreachable", "the provider isn't responding".to_owned()));
    NodeState { capacity: claim.resources, allocatable, gpus, problem }
}

/// Returns whether a pod keeps its node: pods of DaemonSets and pods that have ended go with it.
pub(super) fn uses_node(pod: &Pod) -> bool {
    !belongs_to_daemon_set(pod) && !has_ended(pod)
}
