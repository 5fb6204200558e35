//! An API server with faults delays the work of virtual nodes, and breaks nothing.

use std::collections::BTreeMap;

use memory_cluster::Fault;

use super::cluster::{Cluster, PODS};

/// Runs and deletes a pod. The first two attempts of each call to the API server fail, if its method is one of these.
async fn run_pod_with(fault: Fault, methods: &'static [&'static str]) {
    let cluster = Cluster::start().await;
    let mut attempts: BTreeMap<String, u32> = BTreeMap::new();
    cluster.api.fail(move |call| {
        let count = attempts.entry(call.to_owned()).or_default();
        *count += 1;
        (*count <= 2 && methods.iter().any(|method| call.starts_with(method))).then_some(fault)
    });
    cluster.create("web");
    cluster.until_running("web").await;
    let id = cluster.id("web");
    cluster.delete(&format!("{PODS}/web"));
    cluster.until_released().await;
    assert!(cluster.pod("web").is_none());
    assert!(!cluster.runs(id));
    let state = cluster.agent.state();
    assert_eq!((state.starts.len(), &state.evicted[..]), (1, &[][..]), "it starts once, and ends before its node");
}

#[tokio::test(start_paused = true)]
async fn internal_errors_only_delay() {
    run_pod_with(Fault::Refused(500), &["GET", "POST", "PATCH", "DELETE"]).await;
}

#[tokio::test(start_paused = true)]
async fn conflicts_only_delay() {
    run_pod_with(Fault::Refused(409), &["PATCH"]).await;
}

#[tokio::test(start_paused = true)]
async fn calls_without_a_response_only_delay() {
    run_pod_with(Fault::Silence, &["GET", "POST", "PATCH", "DELETE"]).await;
}

#[tokio::test(start_paused = true)]
async fn lost_responses_change_nothing() {
    run_pod_with(Fault::Lost, &["POST", "PATCH", "DELETE"]).await;
}
