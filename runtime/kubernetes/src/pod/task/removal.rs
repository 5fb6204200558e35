//! Removes a pod and its objects.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use driver::data::Lifetimes;
use k8s_openapi::api::core::v1::Pod;
use kube::api::DeleteParams;
use kube::{Api, ResourceExt as _};
use tokio::sync::watch;

use super::{LOST_TIMEOUT, PodTask, RETRY_PAUSE};
use crate::cluster::errors::{code, message, unless_missing};
use crate::pod::{Workload, status};

/// Pause between two looks at a pod that is being removed, in case the watch has missed its end.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl PodTask {
    /// Removes all objects of the pod except its claims. Repeats that until it succeeds, or the node stops.
    pub(super) async fn remove_objects(&self) {
        let Workload { spec, lifecycle, cluster, key, left, data, .. } = &*self.workload;
        loop {
            let keeps_files = data.options().lifetimes == Lifetimes::Docker;
            let removed = if keeps_files || spec.pod.keeps_data() || !data.known().is_empty() {
                cluster.remove_objects(&spec.id, key).await
            } else {
                cluster.remove_owner(key).await.map(|()| BTreeSet::new())
            };
            match removed {
                Ok(claims) => return drop(left.set(claims)),
                // Without the namespace, this node has no rights there either.
                Err(error) if code(&error) == 403 => return,
                Err(error) => {
                    tracing::warn!(
                        id = spec.id,
                        error = message(&error),
                        "couldn't remove a pod's Kubernetes objects; will try again"
                    );
                }
            }
            tokio::select! {
                () = tokio::time::sleep(RETRY_PAUSE) => {}
                () = lifecycle.closing() => return,
            }
        }
    }

    pub(super) async fn is_gone(&self, pods: &Api<Pod>) -> bool {
        match pods.get_opt(&self.workload.key.1).await {
            Ok(found) => {
                let is_gone = found.is_none();
                if !is_gone {
                    self.workload.cluster.pods.set(&self.workload.key, found);
                }
                is_gone
            }
            Err(_) => false,
        }
    }

    /// Deletes the pod, and returns when it is gone, or the node stops. The grace period may become shorter meanwhile.
    pub(super) async fn remove_pod(&self) {
        let Workload { spec, lifecycle, cluster, key, .. } = &*self.workload;
        let own = self.workload.grace;
        let pods = cluster.api::<Pod>(&key.0);
        let mut order = lifecycle.stop_order();
        let mut is_late = false;
        loop {
            let grace = order.borrow_and_update().map_or(own, |ordered| ordered.min(own));
            // A shutdown orders a stop without grace, which is not meant for the pod.
            if lifecycle.is_closing() {
                return;
            }
            let seconds = if is_late { 0 } else { u32::try_from(grace.as_secs()).unwrap_or(u32::MAX) };
            let deleted = pods.delete(&key.1, &DeleteParams::default().grace_period(seconds)).await;
            let removed = async {
                match unless_missing(deleted.map(drop)) {
                    Ok(None) => {}
                    Ok(Some(())) => self.removed(&pods, cluster.pods.follow(key)).await,
                    // The pod's namespace was never created, so this node has no rights there.
                    Err(error) if code(&error) == 403 && self.is_gone(&pods).await => {}
                    Err(error) => {
                        tracing::warn!(id = spec.id, error = message(&error), "couldn't remove a pod; will try again");
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                }
            };
            tokio::select! {
                () = removed => if self.is_gone(&pods).await { return },
                _ = order.changed() => {}
                // The cluster completes the deletion.
                () = lifecycle.closing() => return,
                // A machine that is gone never reports the end of its pods.
                () = tokio::time::sleep(grace + LOST_TIMEOUT), if !is_late => is_late = true,
            }
        }
    }

    async fn removed(&self, pods: &Api<Pod>, mut pod: watch::Receiver<Option<Arc<Pod>>>) {
        loop {
            let known = pod.borrow_and_update().clone();
            let Some(known) = known else { return };
            // Kubelets keep the object for ten seconds more.
            if status::has_terminated(&known) {
                let deleted = pods.delete(&known.name_any(), &DeleteParams::default().grace_period(0)).await;
                if matches!(unless_missing(deleted.map(drop)), Ok(None)) {
                    return;
                }
            }
            if tokio::time::timeout(CHECK_INTERVAL, pod.changed()).await.is_err() && self.is_gone(pods).await {
                return;
            }
        }
    }
}
