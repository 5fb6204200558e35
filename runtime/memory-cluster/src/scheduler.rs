//! The scheduler, which binds pods to nodes.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{ApiServer, NODES, is_ready};

/// Binds pods to nodes as long as these admit more, and reports which ones find none.
pub async fn run(api: Arc<ApiServer>) {
    let mut changes = api.changes();
    loop {
        changes.mark_unchanged();
        for path in api.paths("/api/v1/pods") {
            let pod = api.find(&path).unwrap();
            if pod["spec"]["nodeName"].is_string() || !pod["metadata"]["deletionTimestamp"].is_null() {
                continue;
            }
            let node = api.list(NODES).into_iter().find(|node| admits_pod(&api, node));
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

fn admits_pod(api: &ApiServer, node: &Value) -> bool {
    let is_open = node["spec"]["unschedulable"] != true && node["metadata"]["deletionTimestamp"].is_null();
    let uses =
        |pod: &&Value| pod["spec"]["nodeName"] == node["metadata"]["name"] && pod["status"]["phase"] != "Succeeded";
    let most: usize = node["status"]["allocatable"]["pods"].as_str().unwrap_or("0").parse().unwrap();
    is_open && is_ready(node) && api.list("/api/v1/pods").iter().filter(uses).count() < most
}
