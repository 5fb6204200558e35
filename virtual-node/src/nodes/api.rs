//! Calls to the API server about virtual nodes. Objects that are already gone are no error.

use k8s_openapi::api::core::v1::{Node, NodeStatus, Pod};
use kube::{
    Api, Client, Error, Resource as _, ResourceExt as _,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams},
};
use kubernetes::{ClusterVersion, unless_missing};
use serde_json::{Value, json};

use super::object::{FINALIZER, IDLE, provider_id};
use crate::{eviction::delete, objects::TYPE};

/// Number of machines that tell about their cloud.
const MACHINES: u32 = 3;
/// Versions of Kubernetes on Amazon's cloud in which virtual nodes have no provider id: with a foreign one, the cluster's autoscaler
/// stops (until 1.32). Without one, earlier clusters delete the nodes (until 1.29).
const WITHOUT_PROVIDER_ID: std::ops::RangeInclusive<u32> = 30..=32;

/// Returns whether the nodes of a cluster can take a foreign provider id.
pub(super) async fn take_provider_id(client: &Client, version: ClusterVersion) -> Result<bool, Error> {
    let machines = ListParams::default().labels(&format!("{}!={}", TYPE.0, TYPE.1)).limit(MACHINES);
    let machines = Api::<Node>::all(client.clone()).list(&machines).await?;
    let mut ids = machines.iter().filter_map(|node| node.spec.as_ref()?.provider_id.as_deref());
    let is_amazon = ids.any(|id| id.starts_with("aws://"));
    Ok(!(is_amazon && WITHOUT_PROVIDER_ID.contains(&version.minor)))
}

/// Creates a node, unless it exists.
pub(super) async fn create_node(client: &Client, node: &Node) -> Result<(), Error> {
    match Api::<Node>::all(client.clone()).create(&PostParams::default(), node).await {
        Err(Error::Api(status)) if status.code == 409 => Ok(()),
        result => result.map(drop),
    }
}

pub(super) async fn publish_status(client: &Client, node: &str, status: &NodeStatus) -> Result<(), Error> {
    // Changes only the conditions that it names.
    let patch = Patch::Strategic(json!({ "status": status }));
    let nodes = Api::<Node>::all(client.clone());
    unless_missing(nodes.patch_status(node, &PatchParams::default(), &patch).await.map(drop)).map(drop)
}

pub(super) async fn set_provider_id(client: &Client, node: &str) -> Result<(), Error> {
    patch(client, node, json!({"spec": {"providerID": provider_id(node)}})).await
}

pub(super) async fn cordon(client: &Client, node: &str, is_idle: bool) -> Result<(), Error> {
    let mark = is_idle.then_some("true");
    patch(client, node, json!({"metadata": {"annotations": {IDLE: mark}}, "spec": {"unschedulable": true}})).await
}

pub(super) async fn uncordon(client: &Client, node: &str) -> Result<(), Error> {
    patch(client, node, json!({"metadata": {"annotations": {IDLE: null}}, "spec": {"unschedulable": false}})).await
}

async fn patch(client: &Client, node: &str, change: Value) -> Result<(), Error> {
    let nodes = Api::<Node>::all(client.clone());
    unless_missing(nodes.patch(node, &PatchParams::default(), &Patch::Merge(change)).await.map(drop)).map(drop)
}

pub(super) async fn delete_pod(client: &Client, pod: &Pod) -> Result<(), Error> {
    delete(client, &pod.metadata, None).await
}

pub(super) async fn delete_node(client: &Client, node: &str) -> Result<(), Error> {
    let nodes = Api::<Node>::all(client.clone());
    unless_missing(nodes.delete(node, &DeleteParams::default()).await.map(drop)).map(drop)
}

/// Removes a node with its last pods, without a grace period.
pub(super) async fn remove_node(client: &Client, node: &Node) -> Result<(), Error> {
    let name = node.name_any();
    let own = ListParams::default().fields(&format!("spec.nodeName={name}"));
    for pod in Api::<Pod>::all(client.clone()).list_metadata(&own).await?.items {
        delete(client, &pod.metadata, Some(0)).await?;
    }
    if node.meta().deletion_timestamp.is_none() {
        delete_node(client, &name).await?;
    }
    let others: Vec<_> = node.finalizers().iter().filter(|finalizer| *finalizer != FINALIZER).collect();
    patch(client, &name, json!({"metadata": {"finalizers": others}})).await
}
