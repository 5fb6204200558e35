//! The pods on virtual nodes: each one becomes an intent that uses the capacity of its node, and shows the state that the provider reports.
//!
//! | file | purpose |
//! |---|---|
//! | `decide.rs`, `status.rs` | the decisions about a pod; its status, as a kubelet would report it |
//! | `task.rs`, `api.rs` | observes a pod, and carries out the decisions; the calls to the API server |
//! | `reports.rs` | the provider's reports about all pods of a node |
//! | `stop.rs` | ends a pod whose intent is gone |
//! | `files.rs` | the files of a pod that follow its ConfigMaps and Secrets |

mod api;
mod decide;
mod files;
mod reports;
pub(crate) mod status;
mod stop;
mod task;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::{
    api::core::v1::{Node, Pod},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kernel::ContractId;
use kube::{Api, ResourceExt as _, runtime::watcher};
use kubernetes::Watched;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use self::{
    api::stored_stops,
    reports::{Reports, follow_reports},
    task::PodTask,
};
use crate::{Context, pod_id::PodId, pool::NodeClaim};

/// The pods on one node.
pub(crate) struct NodePods {
    pods: Arc<Watched<Pod>>,
    _running: AbortOnDropHandle<()>,
}

/// The task of a pod. A closed channel tells it that the cluster has removed the pod.
type Task = (Option<watch::Sender<Arc<Pod>>>, AbortOnDropHandle<()>);

impl NodePods {
    /// Runs the pods that the scheduler binds to a node; notifies `changed` of each change.
    pub(crate) fn run(
        context: &Arc<Context>,
        node: &Node,
        claim: &NodeClaim,
        contract: ContractId,
        changed: Arc<Notify>,
    ) -> Self {
        let name = node.name_any();
        let stored: BTreeSet<_> = stored_stops(node).collect();
        let own = Arc::new(Notify::new());
        let only = watcher::Config::default().fields(&format!("spec.nodeName={name}"));
        let pods = Arc::new(Watched::new(Api::all(context.client.clone()), only, Arc::clone(&own)));
        let context = Arc::clone(context);
        let known = Arc::clone(&pods);
        let claim = claim.clone();
        let running = async move {
            let names = watch::Sender::new(BTreeSet::new());
            let reports = Arc::<Reports>::default();
            let following = follow_reports(Arc::clone(&context), contract, names.subscribe(), Arc::clone(&reports));
            let _following = AbortOnDropHandle::new(tokio::spawn(following));
            let mut tasks: BTreeMap<PodId, Task> = BTreeMap::new();
            known.ready().await;
            let ids = |pods: &[Arc<Pod>]| pods.iter().map(|pod| PodId::of(pod)).collect::<BTreeSet<_>>();
            // Pods that the cluster has removed, and that have to end.
            let present = ids(&known.all());
            let inside = context.pool.inside(claim.id).await;
            let removed: BTreeSet<_> = inside.into_iter().map(PodId).chain(stored.iter().copied()).collect();
            for id in removed.difference(&present).copied() {
                let metadata = ObjectMeta { uid: Some(id.0.to_string()), ..ObjectMeta::default() };
                let (_, gone) = watch::channel(Arc::new(Pod { metadata, ..Pod::default() }));
                let task = PodTask::new(&context, id, (&name, &claim), contract, gone, reports.subscribe(id));
                let task = if stored.contains(&id) { task.with_stored_stop() } else { task };
                tasks.insert(id, (None, AbortOnDropHandle::new(tokio::spawn(task.run()))));
            }
            loop {
                let pods = known.all();
                let present = ids(&pods);
                tasks.iter_mut().filter(|(id, _)| !present.contains(id)).for_each(|(_, (sender, _))| *sender = None);
                tasks.retain(|_, (sender, task)| sender.is_some() || !task.is_finished());
                for pod in pods {
                    let id = PodId::of(&pod);
                    if let Some((Some(sender), _)) = tasks.get(&id) {
                        sender.send_if_modified(|last| {
                            let is_new = last.resource_version() != pod.resource_version();
                            *last = pod;
                            is_new
                        });
                        continue;
                    }
                    let (sender, receiver) = watch::channel(pod);
                    let task = PodTask::new(&context, id, (&name, &claim), contract, receiver, reports.subscribe(id));
                    tasks.insert(id, (Some(sender), AbortOnDropHandle::new(tokio::spawn(task.run()))));
                }
                names.send_if_modified(|last| {
                    let workloads: BTreeSet<_> = present.iter().map(|id| id.workload()).collect();
                    std::mem::replace(last, workloads) != *last
                });
                changed.notify_one();
                own.notified().await;
            }
        };
        Self { pods, _running: AbortOnDropHandle::new(tokio::spawn(running)) }
    }

    /// Returns the pods on the node.
    pub(crate) fn all(&self) -> Vec<Arc<Pod>> {
        self.pods.all()
    }

    /// Waits until all pods on the node are known.
    pub(crate) async fn ready(&self) {
        self.pods.ready().await;
    }
}
