//! Decides about the slice of a claim, and about the node that Liqo makes of it.
//!
//! ```text
//!  slice created ─► node ready ── idle, slice deleted, contract ends ─┐
//!        └────────────┴────────── denied, node not ready ─────────────┴─► pods end ─► slice deleted ─► capacity released ─► finalizer removed
//! ```
//! Liqo removes the node once the slice is gone. As for other nodes, each decision compares all objects.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::core::v1::{Node, Pod};
use kernel::{IntentId, Span, Time};
use kube::{ResourceExt as _, api::DynamicObject};
use kubernetes::liqo::Slice;

use crate::{
    nodes::{
        action::Action,
        decide::{EVICTION_TIMEOUT, SCHEDULING_TIMEOUT, uses_node},
        object::{CLAIM, FINALIZER, is_cordoned, is_cordoned_as_idle},
        purchases::needs_node,
    },
    objects::{OWNER, TYPE},
    offloading::is_offloaded,
    pool::{ClaimPhase, NodeClaim},
};

/// How long a slice may be denied: the provider answers again after each change of its contracts.
const DENIAL_TIMEOUT: Span = Span::secs(20);
/// How long a slice may lack a node that is ready. Liqo starts a pod for each node, whose image it may have to pull.
const NODE_TIMEOUT: Span = Span::secs(300);
/// How long a pod on a ready node may lack the status of its containers. Liqo reports none for a pod that the provider refuses.
const STATUS_TIMEOUT: Span = Span::secs(120);
/// How long new contracts don't use Liqo with a provider at which it has failed: the borrower pays for each attempt.
const FAILURE_PAUSE: Span = Span::secs(600);
/// How long the pods of a node may take to end: those of a lost provider never do.
const DRAIN_GRACE: Span = Span::secs(90);

/// Liqo's objects in the borrower's cluster.
#[derive(Debug, Default)]
pub(super) struct LiqoObjects {
    /// The slices of this program.
    pub(super) slices: Vec<Arc<DynamicObject>>,
    /// All nodes of Liqo.
    pub(super) nodes: Vec<Arc<Node>>,
    /// The pods on the node of each claim.
    pub(super) pods: BTreeMap<IntentId, Vec<Arc<Pod>>>,
}

/// An action for a claim that uses Liqo. Repeating it changes nothing.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Step {
    CreateSlice(Arc<DynamicObject>),
    /// Deletes a slice; its finalizer keeps it.
    DeleteSlice(Arc<DynamicObject>),
    /// Lets a slice go whose capacity is released.
    RemoveFinalizer(Arc<DynamicObject>),
    /// Gives Liqo's node the labels by which pods choose virtual nodes.
    Label {
        node: String,
        labels: BTreeMap<String, String>,
    },
    Act(Action),
}

/// Decides about the claims that use Liqo.
#[derive(Debug)]
pub(super) struct LiqoManager {
    owner: String,
    /// How long a node without pods stays.
    idle: Span,
    claims: BTreeMap<IntentId, State>,
    /// When Liqo last failed to make a node or to start a pod, or lost a slice, by the tenant namespace of the provider.
    failures: BTreeMap<Option<String>, Time>,
}

/// The facts about a claim that the cluster doesn't store. After a restart, its times begin again.
#[derive(Debug, Default)]
struct State {
    /// Its slice, until the cluster has that.
    wanted: Option<Arc<DynamicObject>>,
    /// When its node was first ready.
    ready_at: Option<Time>,
    unready_since: Option<Time>,
    denied_since: Option<Time>,
    idle_since: Option<Time>,
    /// Since when each pod without a status has been on its ready node, by the pod's uid.
    unreported_since: BTreeMap<Option<String>, Time>,
    /// Since when its pods have to leave.
    ends_since: Option<Time>,
    /// Whether this program has deleted its slice, because its node was idle.
    is_given_up: bool,
}

/// A claim with its objects.
#[derive(Clone, Copy)]
struct Parts<'a> {
    claim: &'a NodeClaim,
    slice: Option<&'a Arc<DynamicObject>>,
    node: Option<&'a Node>,
    pods: &'a [Arc<Pod>],
}

/// Returns the claim of a slice.
pub(super) fn claim_of_slice(slice: &DynamicObject) -> Option<IntentId> {
    slice.annotations().get(CLAIM)?.parse().ok()
}

impl LiqoManager {
    pub(super) const fn new(owner: String, idle: Span) -> Self {
        Self { owner, idle, claims: BTreeMap::new(), failures: BTreeMap::new() }
    }

    pub(super) fn has(&self, claim: &IntentId) -> bool {
        self.claims.contains_key(claim)
    }

    /// Returns whether Liqo has lately failed at the provider of this slice.
    pub(super) fn has_failed(&self, slice: &DynamicObject) -> bool {
        self.failures.contains_key(&slice.namespace())
    }

    /// Lets a claim use Liqo, with this slice.
    pub(super) fn add(&mut self, claim: IntentId, mut slice: DynamicObject) {
        slice.labels_mut().insert(OWNER.to_owned(), self.owner.clone());
        slice.annotations_mut().insert(CLAIM.to_owned(), claim.to_string());
        slice.finalizers_mut().push(FINALIZER.to_owned());
        self.claims.insert(claim, State { wanted: Some(Arc::new(slice)), ..State::default() });
    }

    /// Returns the claims that use Liqo, and for each whether the scheduler has yet to use its capacity.
    pub(super) fn coming(&self, now: Time) -> impl Iterator<Item = (IntentId, bool)> {
        self.claims.iter().map(move |(id, state)| (*id, state.ends_since.is_none() && state.awaits_pods(now)))
    }

    /// Returns the next steps. `pending` are the pods without a node.
    pub(super) fn decide(
        &mut self,
        now: Time,
        claims: &[NodeClaim],
        pending: &[Arc<Pod>],
        objects: &LiqoObjects,
    ) -> Vec<Step> {
        let mut out = Vec::new();
        let exists = |id: &IntentId| claims.iter().any(|claim| claim.id == *id);
        self.claims.retain(|id, _| exists(id));
        self.failures.retain(|_, time| now.since(*time) < FAILURE_PAUSE);
        for slice in &objects.slices {
            match claim_of_slice(slice).filter(exists) {
                Some(id) => self.claims.entry(id).or_default().wanted = None,
                None if !is_deleting(slice) => out.push(Step::DeleteSlice(Arc::clone(slice))),
                None if slice.finalizers().iter().any(|finalizer| finalizer == FINALIZER) => {
                    out.push(Step::RemoveFinalizer(Arc::clone(slice)));
                }
                None => {}
            }
        }
        for claim in claims {
            let Some(state) = self.claims.get_mut(&claim.id) else { continue };
            let slice = objects.slices.iter().find(|slice| claim_of_slice(slice) == Some(claim.id));
            let node =
                slice.and_then(|slice| objects.nodes.iter().find(|node| node.metadata.name == slice.metadata.name));
            let pods = objects.pods.get(&claim.id).map(Vec::as_slice).unwrap_or_default();
            let parts = Parts { claim, slice, node: node.map(|node| &**node), pods };
            let is_deleted = slice.map_or(state.wanted.is_none(), |slice| is_deleting(slice));
            let has_ended = match claim.phase {
                // After a restart, a claim is pending until its provider has answered.
                ClaimPhase::Pending | ClaimPhase::Open => false,
                ClaimPhase::Failed(_) | ClaimPhase::Ending => true,
            };
            // `liqoctl unpeer` deletes all slices, and waits until there is none. So the evicted pods must not cause new ones.
            if is_deleted && !has_ended && state.ends_since.is_none() && !state.is_given_up {
                self.failures.extend(slice.map(|slice| (slice.namespace(), now)));
            }
            if is_deleted || has_ended || state.ends_since.is_some() {
                state.end(now, parts, &mut out);
            } else if let Some(reason) = state.failure(now, parts) {
                let in_vain = slice.or(state.wanted.as_ref()).filter(|_| state.ready_at.is_none());
                self.failures.extend(in_vain.map(|slice| (slice.namespace(), now)));
                let waiting = pending.iter().filter(|pod| needs_node(pod) && is_offloaded(pod)).chain(pods);
                out.extend(waiting.map(|pod| Step::Act(Action::Warn { pod: Arc::clone(pod), reason: reason.clone() })));
                state.end(now, parts, &mut out);
            } else {
                out.extend(state.wanted.clone().map(Step::CreateSlice));
                let (refused, others) = state.split_refused(now, parts);
                if let Some((slice, node)) = slice.zip(parts.node).filter(|_| !refused.is_empty()) {
                    self.failures.insert(slice.namespace(), now);
                    turn_away(node, refused, &mut out);
                }
                state.keep(now, self.idle, Parts { pods: &others, ..parts }, &mut out);
            }
        }
        out
    }
}

impl State {
    /// Returns why Liqo has made no node that works, once that has lasted too long.
    fn failure(&mut self, now: Time, Parts { slice, node, .. }: Parts<'_>) -> Option<String> {
        let conditions = ["Authentication", "Resources"].map(|name| Slice(slice?).condition(name));
        let denial = conditions.into_iter().flatten().find(|condition| !condition.is_accepted);
        let is_ready = node.is_some_and(is_ready);
        self.ready_at = self.ready_at.or(is_ready.then_some(now));
        let is_denied = lasts(&mut self.denied_since, denial.is_some(), now, DENIAL_TIMEOUT);
        let is_missing = lasts(&mut self.unready_since, !is_ready, now, NODE_TIMEOUT);
        match denial.filter(|_| is_denied) {
            Some(denial) => Some(format!("the provider denied the contract's ResourceSlice: {}", denial.message)),
            None => is_missing.then(|| {
                format!(
                    "the contract's Liqo node has been missing or not ready for {NODE_TIMEOUT}: run `liqoctl info \
                     peer`"
                )
            }),
        }
    }

    /// Returns the pods that Liqo has not started in time, and the others. The scheduler doesn't know Liqo's quota, and binds any
    /// pod that seems to fit.
    fn split_refused(&mut self, now: Time, Parts { node, pods, .. }: Parts<'_>) -> (Vec<Arc<Pod>>, Vec<Arc<Pod>>) {
        let is_unreported = |pod: &&Arc<Pod>| {
            let has_status = pod.status.as_ref().is_some_and(|status| status.container_statuses.is_some());
            !has_status && uses_node(pod) && node.is_some_and(is_ready)
        };
        let since = |pod: &Arc<Pod>| (pod.uid(), self.unreported_since.get(&pod.uid()).copied().unwrap_or(now));
        self.unreported_since = pods.iter().filter(is_unreported).map(since).collect();
        let is_overdue = |since: &Time| now.since(*since) >= STATUS_TIMEOUT;
        pods.iter().cloned().partition(|pod| self.unreported_since.get(&pod.uid()).is_some_and(is_overdue))
    }

    /// Labels the node of an open claim, and deletes its slice after some time without pods.
    fn keep(&mut self, now: Time, idle: Span, Parts { claim, slice, node, pods }: Parts<'_>, out: &mut Vec<Step>) {
        let (Some(slice), Some(node)) = (slice, node) else { return };
        let labels = claim.labels.iter().cloned().chain([(TYPE.0.to_owned(), TYPE.1.to_owned())]);
        let labels: BTreeMap<_, _> = labels.filter(|(name, value)| node.labels().get(name) != Some(value)).collect();
        if !labels.is_empty() {
            out.push(Step::Label { node: node.name_any(), labels });
        }
        let is_used = pods.iter().any(|pod| uses_node(pod));
        let is_idle = lasts(&mut self.idle_since, !is_used, now, idle);
        if is_used || self.awaits_pods(now) {
            self.is_given_up = false;
            // The scheduler may have bound a pod just before the node was cordoned.
            if is_cordoned_as_idle(node) {
                out.push(Step::Act(Action::Uncordon { node: node.name_any() }));
            }
        } else if is_idle {
            self.is_given_up = is_cordoned(node);
            out.push(match is_cordoned(node) {
                false => Step::Act(Action::Cordon { node: node.name_any(), is_idle: true }),
                true => Step::DeleteSlice(Arc::clone(slice)),
            });
        }
    }

    /// Ends the pods of a claim, deletes its slice, and then releases its capacity.
    fn end(&mut self, now: Time, Parts { claim, slice, node, pods }: Parts<'_>, out: &mut Vec<Step>) {
        let passed = now.since(*self.ends_since.get_or_insert(now));
        let open = node.filter(|node| !is_cordoned(node));
        out.extend(open.map(|node| Step::Act(Action::Cordon { node: node.name_any(), is_idle: false })));
        let mut remaining = pods.iter().filter(|pod| uses_node(pod)).peekable();
        // The scheduler may bind pods until the node is cordoned.
        if (remaining.peek().is_none() && open.is_none()) || passed >= DRAIN_GRACE {
            match slice.filter(|slice| !is_deleting(slice)) {
                Some(slice) => out.push(Step::DeleteSlice(Arc::clone(slice))),
                None if claim.phase == ClaimPhase::Ending => {}
                None => out.push(Step::Act(Action::ReleaseCapacity(claim.id))),
            }
        }
        let end = if passed < EVICTION_TIMEOUT { Action::EvictPod } else { Action::DeletePod };
        out.extend(remaining.filter(|pod| pod.metadata.deletion_timestamp.is_none()).cloned().map(end).map(Step::Act));
    }

    fn awaits_pods(&self, now: Time) -> bool {
        self.ready_at.is_none_or(|time| now.since(time) < SCHEDULING_TIMEOUT)
    }
}

/// Evicts refused pods, once their replacements can't get the same node. Its other pods run on.
fn turn_away(node: &Node, refused: Vec<Arc<Pod>>, out: &mut Vec<Step>) {
    if !is_cordoned(node) || is_cordoned_as_idle(node) {
        return out.push(Step::Act(Action::Cordon { node: node.name_any(), is_idle: false }));
    }
    for pod in refused.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
        let reason = format!(
            "Liqo has not started the pod within {STATUS_TIMEOUT}, so the pod is evicted: see its FailedReflection \
             events for the reason"
        );
        out.extend([Action::Warn { pod: Arc::clone(&pod), reason }, Action::EvictPod(pod)].map(Step::Act));
    }
}

/// Notes since when a condition holds, and returns whether it has held for `span`.
fn lasts(since: &mut Option<Time>, holds: bool, now: Time, span: Span) -> bool {
    *since = since.or(Some(now)).filter(|_| holds);
    since.is_some_and(|since| now.since(since) >= span)
}

fn is_deleting(slice: &DynamicObject) -> bool {
    slice.metadata.deletion_timestamp.is_some()
}

fn is_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}
