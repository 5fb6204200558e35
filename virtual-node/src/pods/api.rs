//! Calls to the API server about a pod on a virtual node. They concern this pod only, and none that has replaced it under the
//! same name.

use k8s_openapi::api::core::v1::{Node, Pod, PodStatus};
use kube::{
    Api, Client, Error, ResourceExt as _,
    api::{Patch, PatchParams},
};
use kubernetes::unless_missing;
use serde_json::{Value, json};

use super::status::CONDITIONS;
use crate::{eviction::delete, objects::has_ended, pod_id::PodId};

/// Start of the annotations of a node with the ids of pods that have to end, although the cluster has removed them.
const STOPPING: &str = "tombolo.io/stopping-";

fn api(client: &Client, pod: &Pod) -> Api<Pod> {
    Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default())
}

pub(super) async fn publish_status(client: &Client, pod: &Pod, status: &PodStatus) -> Result<(), Error> {
    let mut status = status.clone();
    // Other controllers may be changing theirs.
    status.conditions.iter_mut().for_each(|all| all.retain(|condition| CONDITIONS.contains(&condition.type_.as_str())));
    let mut status = json!(status);
    // A merge keeps fields that are only missing.
    for name in ["message", "reason"] {
        if status.get(name).is_none() {
            status[name] = json!(null);
        }
    }
    patch_status(client, pod, status).await
}

async fn patch_status(client: &Client, pod: &Pod, status: Value) -> Result<(), Error> {
    // Changes only the conditions that it names.
    let patch = Patch::Strategic(json!({"metadata": {"uid": pod.uid()}, "status": status}));
    api(client, pod).patch_status(&pod.name_any(), &PatchParams::default(), &patch).await.map(drop)
}

/// Tells the cluster that a pod has ended, which removes it.
pub(super) async fn confirm_end(client: &Client, pod: &Pod) -> Result<(), Error> {
    if !has_ended(pod) {
        // Controllers of jobs wait for a final phase.
        match patch_status(client, pod, json!({"phase": "Failed"})).await {
            Err(Error::Api(status)) if matches!(status.code, 404 | 409 | 422) => {}
            result => result?,
        }
    }
    delete(client, &pod.metadata, Some(0)).await
}

/// Stores on a node that a pod has to end, or that it has.
pub(super) async fn store_stop(client: &Client, node: &str, pod: PodId, is_stopping: bool) -> Result<(), Error> {
    let mark = is_stopping.then_some("true");
    let patch = Patch::Merge(json!({"metadata": {"annotations": {format!("{STOPPING}{}", pod.0): mark}}}));
    let nodes = Api::<Node>::all(client.clone());
    unless_missing(nodes.patch(node, &PatchParams::default(), &patch).await.map(drop)).map(drop)
}

/// Returns the pods that have to end, although the cluster has removed them.
pub(super) fn stored_stops(node: &Node) -> impl Iterator<Item = PodId> {
    let ids = node.annotations().keys().filter_map(|key| key.strip_prefix(STOPPING));
    ids.filter_map(|id| id.parse().ok().map(PodId))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use kernel::IntentId;

    use super::*;

    #[test]
    fn node_remembers_the_ids_of_stopping_pods() {
        let id = PodId(IntentId([7; 16]));
        let annotations = json!({format!("{STOPPING}{}", id.0): "true", "tombolo.io/intent": IntentId([8; 16])});
        let node = serde_json::from_value(json!({"metadata": {"annotations": annotations}})).unwrap();
        assert_eq!(stored_stops(&node).collect::<Vec<_>>(), [id]);
    }
}
