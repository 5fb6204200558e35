//! Nodes that Liqo makes: the capacity of a claim becomes a ResourceSlice instead of a virtual node of this program.
//!
//! | file | purpose |
//! |---|---|
//! | `choice.rs` | whether a claim uses Liqo |
//! | `decide.rs` | the decisions about its slice and its node, until its release |

mod choice;
mod decide;

use std::{collections::BTreeMap, sync::Arc};

use futures::future::join_all;
use k8s_openapi::api::core::v1::{Node, Pod};
use kernel::{IntentId, Span, Time};
use kube::{
    Api, Error, ResourceExt as _,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams},
    runtime::watcher,
};
use kubernetes::{
    Watched,
    liqo::{Kind, VIRTUAL_NODE, slice_name},
    with_timeout,
};
use serde_json::json;
use tokio::sync::Notify;

use self::{
    choice::{Reason, choose},
    decide::{LiqoManager, LiqoObjects, Step, claim_of_slice},
};
use super::{
    action::Action,
    decide::{NodeManager, Observed},
    object::{FINALIZER, claim_of},
    purchases::needs_node,
};
use crate::{
    Context,
    objects::OWNER,
    offloading::{self, is_offloaded, needs_liqo},
    pool::{ClaimPhase, NodeClaim},
};

/// How long a claim waits for the provider's answer, before it gets a virtual node of this program.
const CHOICE_TIMEOUT: Span = Span::secs(30);

/// Observes the slices of claims and their nodes, and acts there.
pub(super) struct Liqo {
    context: Arc<Context>,
    /// The namespace in which Liqo is installed.
    namespace: String,
    changed: Arc<Notify>,
    /// `None` until the cluster has shown that it has this kind.
    slices: Option<Watched<DynamicObject>>,
    nodes: Watched<Node>,
    /// The pods on the node of each slice.
    pods: BTreeMap<IntentId, Watched<Pod>>,
    /// The claims that have neither a node nor a slice.
    choices: BTreeMap<IntentId, Choice>,
    manager: LiqoManager,
}

#[derive(Debug, Clone)]
enum Choice {
    /// It has waited for an answer since this time, for the pods with these ids if they are known.
    Open(Time, Option<Vec<String>>),
    Own,
    /// Liqo can't make its node, and its pods accept no other.
    Release,
}

impl Liqo {
    pub(super) fn new(context: &Arc<Context>, namespace: String, changed: &Arc<Notify>) -> Self {
        let of_liqo = watcher::Config::default().labels(VIRTUAL_NODE);
        Self {
            context: Arc::clone(context),
            namespace,
            changed: Arc::clone(changed),
            slices: None,
            nodes: Watched::new(Api::all(context.client.clone()), of_liqo, Arc::clone(changed)),
            pods: BTreeMap::new(),
            choices: BTreeMap::new(),
            manager: LiqoManager::new(context.settings.owner.clone(), context.settings.limits.idle),
        }
    }

    /// Handles the claims that use Liqo, adds them to `observed`, and returns the actions that are the same for all nodes. `None`
    /// if the slices are unknown: then any claim may have one.
    pub(super) async fn take_claims(&mut self, observed: &mut Observed, own: &NodeManager) -> Option<Vec<Action>> {
        let slices = self.slices().await?;
        self.choose(observed, &slices, own).await;
        self.follow_pods(&slices).await;
        let pods = self.pods.iter().map(|(id, pods)| (*id, pods.all())).collect();
        let objects = LiqoObjects { slices, nodes: self.nodes.all(), pods };
        let now = self.context.now();
        let mut actions = Vec::new();
        for step in self.manager.decide(now, &observed.claims, &observed.pending, &objects) {
            match with_timeout(self.carry_out(step, &mut actions)).await {
                // The next decision sees the object as it is.
                Err(Error::Api(status)) if status.code == 409 => {}
                Err(error) => tracing::warn!(%error, "cannot update a Liqo ResourceSlice yet"),
                Ok(()) => {}
            }
        }
        let open = self.choices.iter().filter(|(_, choice)| matches!(choice, Choice::Open(..)));
        observed.liqo = open.map(|(id, _)| (*id, true)).chain(self.manager.coming(now)).collect();
        for (id, _) in self.choices.iter().filter(|(_, choice)| matches!(choice, Choice::Release)) {
            observed.liqo.insert(*id, false);
            actions.push(Action::ReleaseCapacity(*id));
        }
        observed.uses_liqo = true;
        observed.pods.extend(objects.pods);
        if observed.pending.iter().any(|pod| needs_node(pod) && is_offloaded(pod)) {
            observed.daemon_sets.count_for_liqo();
        }
        Some(actions)
    }

    /// Returns the slices of this program; `None` if the API server doesn't tell.
    async fn slices(&mut self) -> Option<Vec<Arc<DynamicObject>>> {
        let client = &self.context.client;
        let own = format!("{OWNER}={}", self.context.settings.owner);
        self.nodes.ready().await;
        if self.slices.is_none() {
            // A watch would wait for ever in a cluster without Liqo.
            match with_timeout(Kind::ResourceSlice.all(client).list(&ListParams::default().limit(1))).await {
                Ok(_) => {}
                Err(Error::Api(status)) if matches!(status.code, 403 | 404) => return Some(Vec::new()),
                Err(error) => {
                    tracing::warn!(%error, "cannot list Liqo's ResourceSlices yet");
                    return None;
                }
            }
        }
        let slices = self.slices.get_or_insert_with(|| Kind::ResourceSlice.watch(client, &own, &self.changed));
        slices.ready().await;
        Some(slices.all())
    }

    /// Chooses between Liqo and a virtual node of this program, for each new contract.
    async fn choose(&mut self, observed: &Observed, slices: &[Arc<DynamicObject>], own: &NodeManager) {
        let is_new = |claim: &&NodeClaim| {
            claim.phase == ClaimPhase::Open
                && !claim.is_ordered
                && !self.manager.has(&claim.id)
                && !slices.iter().any(|slice| claim_of_slice(slice) == Some(claim.id))
                && !observed.nodes.iter().any(|node| claim_of(node) == Some(claim.id))
        };
        let new: Vec<_> = observed.claims.iter().filter(is_new).collect();
        self.choices.retain(|id, _| new.iter().any(|claim| claim.id == *id));
        let context = &self.context;
        let namespace = &self.namespace;
        let mut open = Vec::new();
        for claim in new {
            let first = || Choice::Open(context.now(), own.pods_of(&claim.id).map(<[_]>::to_vec));
            let Choice::Open(since, uids) = self.choices.entry(claim.id).or_insert_with(first).clone() else {
                continue;
            };
            // Its slice exists, although this program may not list it now. A second node would end the pods of the first.
            let name = claim.contract.as_ref().map(slice_name);
            if self.slices.is_none() && self.nodes.all().iter().any(|node| node.metadata.name == name) {
                continue;
            }
            // After a restart, the claim may be for any pod that waits.
            let is_its =
                |pod: &&Arc<Pod>| uids.as_ref().is_none_or(|uids| pod.uid().is_some_and(|uid| uids.contains(&uid)));
            let pods: Vec<_> = observed.pending.iter().filter(|pod| needs_node(pod)).filter(is_its).collect();
            let has_slices = self.slices.is_some();
            open.push(async move { (claim, since, choose(context, namespace, has_slices, claim, &pods).await, pods) });
        }
        for (claim, since, chosen, pods) in join_all(open).await {
            let works = |slice| if self.manager.has_failed(&slice) { Err(Reason::HasFailed) } else { Ok(slice) };
            match chosen.and_then(works) {
                Ok(slice) => {
                    tracing::info!(claim = %claim.id, slice = slice.name_any(), "asking Liqo for a node");
                    self.choices.remove(&claim.id);
                    self.manager.add(claim.id, slice);
                }
                Err(Reason::NoAnswer(_)) if context.now().since(since) < CHOICE_TIMEOUT => {}
                Err(reason) if !pods.is_empty() && pods.iter().all(|pod| pod.spec.as_ref().is_some_and(needs_liqo)) => {
                    self.choices.insert(claim.id, Choice::Release);
                    for pod in pods {
                        context.warn(pod, "NoVirtualNode", "Schedule", offloading::refusal(&reason)).await;
                    }
                }
                Err(reason) => {
                    tracing::info!(claim = %claim.id, %reason, "making a virtual node without Liqo");
                    self.choices.insert(claim.id, Choice::Own);
                    for pod in pods {
                        let note = format!("Tombolo creates the virtual node instead of Liqo: {reason}");
                        context.warn(pod, "WithoutLiqo", "Schedule", note).await;
                    }
                }
            }
        }
    }

    async fn follow_pods(&mut self, slices: &[Arc<DynamicObject>]) {
        let mut before = std::mem::take(&mut self.pods);
        for (id, slice) in slices.iter().filter_map(|slice| Some((claim_of_slice(slice)?, slice))) {
            let pods = before.remove(&id).unwrap_or_else(|| {
                let there = watcher::Config::default().fields(&format!("spec.nodeName={}", slice.name_any()));
                Watched::new(Api::all(self.context.client.clone()), there, Arc::clone(&self.changed))
            });
            pods.ready().await;
            self.pods.insert(id, pods);
        }
    }

    /// Carries out a step, or adds it to the actions.
    async fn carry_out(&self, step: Step, actions: &mut Vec<Action>) -> Result<(), Error> {
        let client = &self.context.client;
        let parameters = PatchParams::default();
        let slices = |slice: &DynamicObject| Kind::ResourceSlice.beside(client, slice);
        let result = match step {
            Step::Act(action) => {
                actions.push(action);
                Ok(())
            }
            Step::CreateSlice(slice) => return slices(&slice).create(&PostParams::default(), &slice).await.map(drop),
            Step::DeleteSlice(slice) => {
                slices(&slice).delete(&slice.name_any(), &DeleteParams::default()).await.map(drop)
            }
            Step::RemoveFinalizer(slice) => {
                let others: Vec<_> = slice.finalizers().iter().filter(|finalizer| *finalizer != FINALIZER).collect();
                let patch = json!({"metadata": {"resourceVersion": slice.resource_version(), "finalizers": others}});
                slices(&slice).patch(&slice.name_any(), &parameters, &Patch::Merge(patch)).await.map(drop)
            }
            Step::Label { node, labels } => {
                let patch = Patch::Merge(json!({"metadata": {"labels": labels}}));
                Api::<Node>::all(client.clone()).patch(&node, &parameters, &patch).await.map(drop)
            }
        };
        kubernetes::unless_missing(result).map(drop)
    }
}
