//! The scheduler, which binds pods to nodes.

use std::sync::Arc;

use kernel::Quantity;
use serde_json::{Value, json};

use crate::{
    ApiServer, NODES, PODS,
    admission::{amount, total},
    is_ready,
    objects::{has_ended, items},
};

/// Returns whether a pod fits on a node, beside the other pods there.
pub type Filter = fn(pod: &Value, node: &Value, others: &[&Value]) -> bool;

/// Binds pods to nodes as long as these admit more, and reports which ones find none. Runs for ever.
pub async fn run(api: Arc<ApiServer>, fits: Filter) {
    let mut changes = api.changes();
    loop {
        changes.mark_unchanged();
        for path in api.paths(PODS) {
            let pod = api.find(&path).unwrap();
            if pod["spec"]["nodeName"].is_string() || !pod["metadata"]["deletionTimestamp"].is_null() {
                continue;
            }
            let node = api.list(NODES).into_iter().find(|node| admits(&api, node, &pod, fits));
            api.edit(&path, |pod| {
                let condition = match node {
                    Some(node) => {
                        pod["spec"]["nodeName"] = node["metadata"]["name"].clone();
                        json!({"type": "PodScheduled", "status": "True"})
                    }
                    None => json!({
                        "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
                        "message": "0/1 nodes are available: 1 Insufficient cpu.",
                    }),
                };
                pod["status"]["conditions"] = json!([condition]);
            });
        }
        changes.changed().await.unwrap();
    }
}

/// The [`Filter`] for requests, taints, the node selector, and an affinity to the names of nodes.
pub fn fits(pod: &Value, node: &Value, others: &[&Value]) -> bool {
    let spec = &pod["spec"];
    let has_room = ["cpu", "memory", "ephemeral-storage", "nvidia.com/gpu"].iter().all(|resource| {
        let requests = others.iter().chain([&pod]).map(|pod| total(pod, "requests", resource));
        requests.fold(Quantity::ZERO, Quantity::saturating_add) <= amount(&node["status"]["allocatable"][resource])
    });
    let is_tolerated = |taint: &Value| items(&spec["tolerations"]).any(|item| item["key"] == taint["key"]);
    let mut selector = spec["nodeSelector"].as_object().into_iter().flatten();
    let required = &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let is_named = |rule: &Value| items(&rule["values"]).any(|name| *name == node["metadata"]["name"]);
    has_room
        && items(&node["spec"]["taints"]).all(is_tolerated)
        && selector.all(|(label, value)| node["metadata"]["labels"][label] == *value)
        && (required.is_null()
            || items(&required["nodeSelectorTerms"]).any(|item| items(&item["matchFields"]).all(is_named)))
}

fn admits(api: &ApiServer, node: &Value, pod: &Value, fits: Filter) -> bool {
    let is_open = node["spec"]["unschedulable"] != true && node["metadata"]["deletionTimestamp"].is_null();
    // A nominated pod counts on its node before it is bound.
    let is_there = |other: &Value| {
        other["spec"].get("nodeName").unwrap_or(&other["status"]["nominatedNodeName"]) == &node["metadata"]["name"]
    };
    let all = api.list(PODS);
    let others: Vec<_> = all.iter().filter(|other| *other != pod && is_there(other) && !has_ended(other)).collect();
    let most: usize = node["status"]["allocatable"]["pods"].as_str().unwrap_or("0").parse().unwrap();
    is_open && is_ready(node) && others.len() < most && fits(pod, node, &others)
}
