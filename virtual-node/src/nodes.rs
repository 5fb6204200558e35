//! Virtual nodes: observes the cluster and the pool, and carries out the decisions.
//!
//! | file | purpose |
//! |---|---|
//! | `decide.rs`, `action.rs` | the decisions about a node, from its purchase to its release; the actions that follow |
//! | `purchases.rs`, `plan.rs`, `daemon_sets.rs` | which capacity to buy, and when; which pods share it; the pods of DaemonSets |
//! | `requests.rs` | the capacity that each pod needs |
//! | `object.rs`, `allocatable.rs` | the Node object; the resources that the scheduler may give to pods |
//! | `api.rs`, `lease.rs` | the calls to the API server; the renewal of leases |
//! | `liqo.rs`, `liqo/` | nodes that Liqo makes |

mod action;
mod allocatable;
mod api;
mod daemon_sets;
mod decide;
mod lease;
mod liqo;
mod object;
mod plan;
mod purchases;
mod requests;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::{Node, Pod};
use kernel::{ContractId, IntentId};
use kube::{Api, Client, Error, runtime::watcher};
use kubernetes::{Watched, with_timeout};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use self::{
    action::Action,
    daemon_sets::DaemonSetPods,
    decide::{NodeManager, Observed},
    object::{NodeTemplate, claim_of, name_of},
    purchases::needs_node,
};
pub use self::{object::name_of as node_name, purchases::capacity_intent};
use crate::{
    Context,
    eviction::evict,
    objects::OWNER,
    pods::NodePods,
    pool::{ClaimPhase, NodeClaim},
};

/// Waits this long after the last change, so that pods created together share a node.
const BATCH_PAUSE: Duration = Duration::from_millis(200);
/// Longest time to wait for more pods.
const MAX_BATCH_TIME: Duration = Duration::from_secs(1);
/// Pause after a failed call without which nothing can start.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Longest time between two decisions: some depend on the time alone.
const DECIDE_INTERVAL: Duration = Duration::from_secs(5);

/// Deletes the node of a claim, which ends its pods and then releases its capacity.
pub(crate) async fn delete(client: &Client, claim: &IntentId) -> Result<(), Error> {
    api::delete_node(client, &name_of(claim)).await
}

/// Follows the cluster for ever.
pub(crate) async fn run(context: Arc<Context>) {
    let changed = Arc::new(Notify::new());
    let unbound = watcher::Config::default().fields("spec.nodeName=");
    let pending = Watched::new(Api::<Pod>::all(context.client.clone()), unbound, Arc::clone(&changed));
    let own = watcher::Config::default().labels(&format!("{OWNER}={}", context.settings.owner));
    let nodes = Watched::new(Api::<Node>::all(context.client.clone()), own, Arc::clone(&changed));
    tokio::join!(pending.ready(), nodes.ready());
    let template = NodeTemplate {
        owner: context.settings.owner.clone(),
        address: context.settings.address,
        port: context.port,
        version: context.version.clone(),
        has_provider_id: take_provider_id(&context).await,
    };
    let mut manager = NodeManager::new(template, context.settings.limits.clone());
    let mut liqo = context.settings.liqo.clone().map(|namespace| liqo::Liqo::new(&context, namespace, &changed));
    let mut runner = Runner { context, pending, nodes, changed, live: BTreeMap::new() };
    let mut claims = runner.context.pool.changes();
    loop {
        claims.mark_unchanged();
        // Without a list of claims, all nodes would seem to have lost theirs.
        if let Some(mut observed) = runner.observe().await
            && let Some(for_liqo) = match &mut liqo {
                Some(liqo) => liqo.take_claims(&mut observed, &manager).await,
                None => Some(Vec::new()),
            }
        {
            for action in for_liqo.into_iter().chain(manager.decide(runner.context.now(), &observed)) {
                runner.act(action).await;
            }
        }
        tokio::select! {
            () = runner.changed.notified() => {}
            Ok(()) = claims.changed() => {}
            () = sleep(if manager.awaits_pods { MAX_BATCH_TIME } else { DECIDE_INTERVAL }) => {}
        }
        // Controllers create their pods one after the other.
        let batch = async { while timeout(BATCH_PAUSE, runner.changed.notified()).await.is_ok() {} };
        let _ = timeout(MAX_BATCH_TIME, batch).await;
    }
}

/// Returns whether the nodes of the cluster can take a foreign provider id, once the API server tells.
async fn take_provider_id(context: &Context) -> bool {
    loop {
        match with_timeout(api::take_provider_id(&context.client, context.cluster)).await {
            Ok(can_take) => return can_take,
            Err(error) => tracing::warn!(%error, "cannot list the machines of the cluster yet"),
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Observes the cluster and the pool, and acts there.
struct Runner {
    context: Arc<Context>,
    /// Pods without a node.
    pending: Watched<Pod>,
    nodes: Watched<Node>,
    changed: Arc<Notify>,
    /// The nodes whose pods this program runs.
    live: BTreeMap<IntentId, LiveNode>,
}

/// A node whose pods this program runs.
struct LiveNode {
    pods: NodePods,
    contract: ContractId,
    _renewing: AbortOnDropHandle<()>,
}

impl Runner {
    /// Returns all objects on which decisions depend; `None` if the agent is shutting down.
    async fn observe(&mut self) -> Option<Observed> {
        let claims = self.context.pool.claims().await?;
        let nodes = self.nodes.all();
        let pending = self.pending.all();
        for claim in claims.iter().filter(|claim| claim.phase != ClaimPhase::Pending) {
            if self.live.contains_key(&claim.id) {
                continue;
            }
            let node = nodes.iter().find(|node| claim_of(node) == Some(claim.id));
            if let (Some(node), Some(contract)) = (node, claim.contract) {
                let live = self.run_node(claim, node, contract).await;
                self.live.insert(claim.id, live);
            }
        }
        // The response to the removal of a node may be lost.
        let exists = |id: &IntentId| {
            claims.iter().any(|claim| claim.id == *id) || nodes.iter().any(|node| claim_of(node) == Some(*id))
        };
        self.live.retain(|id, _| exists(id));
        let pods = self.live.iter().map(|(id, live)| (*id, live.pods.all())).collect();
        let daemon_sets = match pending.iter().any(|pod| needs_node(pod)) {
            true => DaemonSetPods::list(&self.context.client).await,
            false => DaemonSetPods::default(),
        };
        Some(Observed { claims, nodes, pods, pending, daemon_sets, liqo: BTreeMap::new(), uses_liqo: false })
    }

    /// Runs the pods of a node, and renews its lease.
    async fn run_node(&self, claim: &NodeClaim, node: &Arc<Node>, contract: ContractId) -> LiveNode {
        let renewing = lease::renew_regularly(Arc::clone(&self.context), Arc::clone(node));
        let pods = NodePods::run(&self.context, node, claim, contract, Arc::clone(&self.changed));
        pods.ready().await;
        LiveNode { pods, contract, _renewing: AbortOnDropHandle::new(tokio::spawn(renewing)) }
    }

    /// Carries out an action. The next decision repeats it if it fails.
    async fn act(&mut self, action: Action) {
        let context = Arc::clone(&self.context);
        let client = &context.client;
        let pool = &context.pool;
        let result = with_timeout(async {
            match action {
                Action::BuyCapacity { id, intent } => {
                    tracing::info!(claim = %id, "buying capacity for a virtual node");
                    if let Err(refusal) = pool.submit(id, *intent, Vec::new()).await {
                        tracing::warn!(%refusal, "cannot buy capacity for a virtual node");
                    }
                    Ok(())
                }
                Action::ReleaseCapacity(claim) => {
                    // A claim that is gone needs no release.
                    let _ = pool.delete(claim).await;
                    Ok(())
                }
                Action::CreateNode(node) => api::create_node(client, &node).await,
                Action::PublishStatus { node, status } => api::publish_status(client, &node, &status).await,
                Action::Cordon { node, is_idle } => api::cordon(client, &node, is_idle).await,
                Action::Uncordon { node } => api::uncordon(client, &node).await,
                Action::SetProviderId { node } => api::set_provider_id(client, &node).await,
                Action::EvictPod(pod) => evict(client, &pod).await,
                Action::DeletePod(pod) => api::delete_pod(client, &pod).await,
                Action::DeleteNode { node } => {
                    tracing::info!(node, "removing a virtual node without pods");
                    api::delete_node(client, &node).await
                }
                Action::RemoveNode { claim, node } => self.remove_node(claim, &node).await,
                Action::Warn { pod, reason } => {
                    self.context.warn(&pod, "NoVirtualNode", "Schedule", reason).await;
                    Ok(())
                }
            }
        })
        .await;
        if let Err(error) = result {
            tracing::warn!(%error, "cannot update a virtual node yet");
        }
    }

    async fn remove_node(&mut self, claim: IntentId, node: &Node) -> Result<(), Error> {
        api::remove_node(&self.context.client, node).await?;
        for pod in self.context.pool.inside(claim).await {
            let _ = self.context.pool.delete(pod).await;
        }
        if let Some(live) = self.live.remove(&claim) {
            self.context.pods.remove_all(live.contract);
        }
        Ok(())
    }
}
