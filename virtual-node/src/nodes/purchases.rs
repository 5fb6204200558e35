//! Decides which capacity to buy for pods that no node of the cluster can run, and tells their owners why there is none.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::api::core::v1::{Pod, Toleration};
use kernel::{Backoff, IntentId, Quantity, Resources, Span, Time};
use kube::{Resource as _, ResourceExt as _};
use orchestrator::intent::{Constraints, Intent};
use rear_proto::price::Rate;

use super::{
    action::Action,
    daemon_sets::DaemonSetPods,
    object::name_of,
    plan::{Coming, Purchase, plan},
    requests::CapacityRequests,
};
use crate::{
    TAINT, capacity_request::CapacityRequest, config::Limits, objects::belongs_to_daemon_set, offloading,
    pool::NodeClaim,
};

/// The pauses before capacity is bought again for a pod that has no node yet.
const BACKOFF: Backoff = Backoff { first: Span::secs(20), longest: Span::secs(1280) };
/// How long the next purchase may wait while ever more pods need one: controllers create hundreds of pods over many seconds, and a
/// node for the first few of them can't grow.
const BURST_TIME: Span = Span::secs(5);
/// How long a purchase for a single pod waits for an offer.
const WAIT: Span = Span::secs(60);
/// Parts of the messages with which schedulers say that a pod needs another node, in all versions.
const LACKS_NODE: [&str; 4] =
    ["Insufficient", "Too many pods", "didn't match Pod's node affinity", "didn't match node selector"];

/// The purchases of the last minutes. After a restart, it is empty: pods are then tried again at once.
#[derive(Debug)]
pub(super) struct Purchases {
    attempts: BTreeMap<String, Attempts>,
    /// The pods for which each claim is pending.
    pending: BTreeMap<IntentId, Vec<String>>,
    /// The most pods of the next purchase. Fewer after one for many pods has failed: no offer may be as large.
    max_pods: u64,
    /// The last published reason of each pod.
    published_reasons: BTreeMap<String, String>,
    /// When capacity was last bought, and the number of pods that have waited for more since then.
    burst: (Option<Time>, usize),
}

/// The purchases for one pod.
#[derive(Debug, Clone, Copy)]
struct Attempts {
    count: u32,
    /// When the next one may follow.
    next: Time,
    /// Whether the last one has found no offer.
    has_failed: bool,
}

impl Purchases {
    pub(super) const fn new() -> Self {
        Self {
            attempts: BTreeMap::new(),
            pending: BTreeMap::new(),
            max_pods: u64::MAX,
            published_reasons: BTreeMap::new(),
            burst: (None, 0),
        }
    }

    /// Returns whether to wait for more pods that need a node.
    fn awaits_more(&mut self, now: Time, waiting: usize) -> bool {
        let last = self.burst.0;
        let before = std::mem::replace(&mut self.burst.1, waiting);
        waiting > before && last.is_some_and(|last| now.since(last) < BURST_TIME)
    }

    /// Forgets pods and claims that are gone.
    pub(super) fn retain(&mut self, unschedulable: &[Arc<Pod>], claims: &[NodeClaim]) {
        let present: BTreeSet<_> = unschedulable.iter().filter_map(|pod| pod.uid()).collect();
        self.attempts.retain(|uid, _| present.contains(uid));
        self.published_reasons.retain(|uid, _| present.contains(uid));
        self.pending.retain(|id, _| claims.iter().any(|claim| claim.id == *id));
    }

    /// Returns the capacity that the pods need; warns the owners of pods that no virtual node can run.
    pub(super) fn requests(
        &mut self,
        unschedulable: &[Arc<Pod>],
        known: &CapacityRequests,
        uses_liqo: bool,
        out: &mut Vec<Action>,
    ) -> Vec<CapacityRequest> {
        let mut requests = Vec::new();
        for pod in unschedulable {
            match known.of(pod) {
                Ok(request) if request.needs_liqo && !uses_liqo => {
                    let reason = "Tombolo doesn't buy through Liqo here: set `liqo.buy=true` in its chart";
                    self.warn(pod, offloading::refusal(reason), out);
                }
                Ok(request) => requests.push(request.clone()),
                Err(reason) => self.warn(pod, reason.to_owned(), out),
            }
        }
        requests
    }

    /// Returns the pods of a pending claim.
    pub(super) fn pods_of(&self, claim: &IntentId) -> Option<&[String]> {
        self.pending.get(claim).map(Vec::as_slice)
    }

    /// Returns the pod of a pending claim if it is the only one: then the claim waits for an offer.
    pub(super) fn only_pod(&self, claim: &IntentId) -> Option<&String> {
        self.pending.get(claim).and_then(|pods| match &pods[..] {
            [pod] => Some(pod),
            _ => None,
        })
    }

    /// Returns whether a claim waits for an offer although its pod needs none any more.
    pub(super) fn is_obsolete(&self, claim: &IntentId) -> bool {
        self.only_pod(claim).is_some_and(|pod| !self.attempts.contains_key(pod))
    }

    /// Buys capacity for these requests, and for the pods of DaemonSets. `coming` is the capacity that is being bought or is
    /// new, and `claims` the number of existing claims. Returns whether a purchase waits for more pods.
    #[allow(clippy::too_many_arguments)]
    pub(super) fn buy(
        &mut self,
        now: Time,
        limits: &Limits,
        requests: &[CapacityRequest],
        daemon_sets: &DaemonSetPods,
        coming: Vec<Coming>,
        mut claims: usize,
        unschedulable: &[Arc<Pod>],
        out: &mut Vec<Action>,
    ) -> bool {
        let size = limits.size.saturating_sub(&daemon_sets.on(&Constraints::default()));
        let size = Resources { pods: size.pods.min(Quantity::units(self.max_pods)), ..size };
        for request in requests {
            let first = Attempts { count: 0, next: now + limits.delay, has_failed: false };
            self.attempts.entry(request.uid.clone()).or_insert(first);
        }
        let is_due = |uid: &str| self.attempts.get(uid).is_none_or(|attempts| attempts.next <= now);
        let (purchases, too_large) = plan(requests, coming, &size, is_due);
        for pod in with_uids(unschedulable, &too_large) {
            let reason = "the pod needs more resources than a single virtual node may have: request less, or raise the \
                limits in virtual-nodes.cpu and virtual-nodes.memory";
            self.warn(pod, reason.to_owned(), out);
        }
        if self.awaits_more(now, purchases.iter().map(|purchase| purchase.pods.len()).sum()) {
            return true;
        }
        let bought: Vec<_> = purchases.iter().flat_map(|purchase| &purchase.pods).chain(&too_large).cloned().collect();
        for mut purchase in purchases {
            if claims >= limits.nodes {
                for pod in with_uids(unschedulable, &purchase.pods) {
                    let reason =
                        format!("there are already {claims} virtual nodes, the most that virtual-nodes.nodes allows");
                    self.warn(pod, reason, out);
                }
                continue;
            }
            for uid in &purchase.pods {
                let count = self.attempts.get(uid).map_or(0, |attempts| attempts.count);
                let next = now + BACKOFF.wait(count);
                self.attempts.insert(uid.clone(), Attempts { count: count + 1, next, has_failed: false });
            }
            purchase.add_smaller(requests, &bought, &size);
            purchase.resources = purchase.resources.saturating_add(&daemon_sets.on(&purchase.place));
            let time = now.0.to_le_bytes();
            let parts: Vec<_> = purchase.pods.iter().map(String::as_bytes).chain([&time[..]]).collect();
            let id = IntentId::derive("virtual node", &parts);
            let pods = purchase.pods.clone();
            let intent = intent(&id, purchase, limits);
            if intent.ceiling.zip(intent.gpu_ceiling).is_some_and(|(all, each)| all.currency != each.currency) {
                let reason = "the maximum prices for the pod's virtual node and for each GPU are in different \
                     currencies: use the same currency";
                with_uids(unschedulable, &pods).for_each(|pod| self.warn(pod, reason.to_owned(), out));
                continue;
            }
            self.pending.insert(id, pods);
            claims += 1;
            self.burst = (Some(now), 0);
            out.push(Action::BuyCapacity { id, intent: Box::new(intent) });
        }
        false
    }

    /// Handles a claim that has its contract. There are offers again, so the pods that have found none share the next purchase.
    pub(super) fn succeeded(&mut self, now: Time, claim: &IntentId) {
        if self.pending.remove(claim).is_some() {
            self.max_pods = self.max_pods.saturating_mul(2);
            for attempts in self.attempts.values_mut().filter(|attempts| attempts.has_failed) {
                (attempts.next, attempts.has_failed) = (now, false);
            }
        }
    }

    /// Handles a claim that found no offer.
    pub(super) fn failed(
        &mut self,
        now: Time,
        claim: &IntentId,
        reason: &str,
        unschedulable: &[Arc<Pod>],
        out: &mut Vec<Action>,
    ) {
        let pods = self.pending.remove(claim).unwrap_or_default();
        self.burst.0 = None;
        if pods.len() > 1 {
            // Smaller purchases may succeed at once.
            self.max_pods = pods.len() as u64 / 2;
            for (_, attempts) in self.attempts.iter_mut().filter(|(uid, _)| pods.contains(uid)) {
                *attempts = Attempts { count: attempts.count.saturating_sub(1), next: now, has_failed: true };
            }
        } else {
            for pod in with_uids(unschedulable, &pods) {
                self.warn(pod, format!("found no capacity: {}", reason), out);
            }
            for (_, attempts) in self.attempts.iter_mut().filter(|(uid, _)| pods.contains(uid)) {
                attempts.has_failed = true;
            }
            self.max_pods = u64::MAX;
        }
    }

    /// Tells the owner of a pod once why it gets no virtual node.
    fn warn(&mut self, pod: &Arc<Pod>, reason: String, out: &mut Vec<Action>) {
        let before = self.published_reasons.insert(pod.uid().unwrap_or_default(), reason.clone());
        if before.as_ref() != Some(&reason) {
            out.push(Action::Warn { pod: Arc::clone(pod), reason });
        }
    }
}

fn with_uids<'a>(pods: &'a [Arc<Pod>], uids: &'a [String]) -> impl Iterator<Item = &'a Arc<Pod>> {
    pods.iter().filter(|pod| pod.meta().uid.as_ref().is_some_and(|uid| uids.contains(uid)))
}

/// Returns the intent that buys the capacity of a node.
fn intent(id: &IntentId, purchase: Purchase, limits: &Limits) -> Intent {
    let Purchase { resources, place, max_price, max_gpu_price, pods, .. } = purchase;
    // If there is no offer for many pods, there may be some for fewer.
    let wait = if pods.len() > 1 { Span::ZERO } else { WAIT };
    let lower = |own: Option<Rate>, limit: Option<Rate>| match (own, limit) {
        (Some(own), Some(limit)) if own.within(&limit) == Some(true) => Some(own),
        (own, limit) => limit.or(own),
    };
    Intent {
        place,
        ceiling: lower(max_price, limits.max_price),
        gpu_ceiling: lower(max_gpu_price, limits.max_gpu_price).filter(|_| !resources.gpu.is_zero()),
        wait: Some(wait),
        ..capacity_intent(id, resources)
    }
}

/// Returns an intent that buys these resources for a node, at any place and price.
pub fn capacity_intent(id: &IntentId, resources: Resources) -> Intent {
    Intent { capacity: Some(resources), ..Intent::new(name_of(id), Vec::new()) }
}

/// Returns whether a pod needs a virtual node: it tolerates one, and the cluster has no capacity for it, or no node of its kind.
pub(crate) fn needs_node(pod: &Pod) -> bool {
    let tolerations = pod.spec.iter().flat_map(|spec| spec.tolerations.iter().flatten());
    let tolerates =
        tolerations.into_iter().any(|toleration| toleration.key.as_deref() == Some(TAINT) && matches_taint(toleration));
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let lacks_node = |message: &String| LACKS_NODE.iter().any(|part| message.contains(part));
    let is_unschedulable = conditions.into_iter().any(|condition| {
        condition.type_ == "PodScheduled"
            && condition.reason.as_deref() == Some("Unschedulable")
            && condition.message.as_ref().is_some_and(lacks_node)
    });
    tolerates && is_unschedulable && pod.meta().deletion_timestamp.is_none() && !belongs_to_daemon_set(pod)
}

/// Returns whether a toleration with the right key lets the scheduler use virtual nodes, whose taint has no value.
fn matches_taint(toleration: &Toleration) -> bool {
    toleration.effect.as_deref().is_none_or(|effect| effect.is_empty() || effect == "NoSchedule")
        && (toleration.operator.as_deref() == Some("Exists")
            || toleration.value.as_deref().unwrap_or_default().is_empty())
}
