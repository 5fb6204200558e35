//! The program continues after a restart: pods run on, and no stop gets lost.

use serde_json::json;

use super::cluster::{Cluster, PODS};

#[tokio::test(start_paused = true)]
async fn pods_run_on_during_a_restart() {
    let mut cluster = Cluster::with_pod("web").await;
    let before = cluster.api.versions(&format!("{PODS}/web")).len();
    cluster.restart().await;
    cluster.create("late");
    cluster.until_running("late").await;
    let versions = cluster.api.versions(&format!("{PODS}/web"));
    assert!(versions[before..].iter().all(|pod| pod["status"]["phase"] == "Running"), "its status stays");
    assert_eq!(cluster.agent.state().starts.len(), 2, "each pod starts once");
}

#[tokio::test(start_paused = true)]
async fn purchase_continues_after_a_restart() {
    let mut cluster = Cluster::start().await;
    cluster.create("web");
    cluster.until("capacity is bought", || !cluster.agent.state().claims.is_empty()).await;
    cluster.restart().await;
    cluster.until_running("web").await;
    assert_eq!(cluster.agent.state().claims.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn stop_survives_a_restart_of_the_program_and_the_agent() {
    let mut cluster = Cluster::with_pod("web").await;
    let id = cluster.id("web");
    let path = format!("{PODS}/web");
    cluster.agent.lose_provider();
    cluster.delete(&path);
    cluster.until("the provider misses the stop", || cluster.agent.state().lost_stops >= 1).await;
    cluster.agent.restart();
    cluster.restart().await;
    cluster.until("the stop is repeated", || cluster.agent.state().lost_stops >= 2).await;
    assert!(cluster.pod("web").is_some(), "it still runs");
    cluster.agent.find_provider();
    cluster.until_gone(&path).await;
    assert!(!cluster.runs(id));
}

#[tokio::test(start_paused = true)]
async fn forced_deletion_stops_a_pod_at_its_provider() {
    let cluster = Cluster::with_pod("web").await;
    let id = cluster.id("web");
    force(&cluster);
    cluster.until("the provider has stopped it", || !cluster.runs(id)).await;
    cluster.until("the node forgets the stop", || !remembers_stop(&cluster)).await;
}

#[tokio::test(start_paused = true)]
async fn stop_after_a_forced_deletion_survives_a_restart() {
    let mut cluster = Cluster::with_pod("web").await;
    let id = cluster.id("web");
    cluster.agent.lose_provider();
    force(&cluster);
    cluster.until("the node remembers the stop", || remembers_stop(&cluster)).await;
    cluster.until("the provider misses the stop", || cluster.agent.state().lost_stops >= 1).await;
    cluster.agent.restart();
    cluster.restart().await;
    cluster.agent.find_provider();
    cluster.until("the provider has stopped it", || !cluster.runs(id)).await;
    cluster.until("the node forgets the stop", || !remembers_stop(&cluster)).await;
}

#[tokio::test(start_paused = true)]
async fn successor_of_the_same_name_keeps_its_entry() {
    let cluster = Cluster::with_pod("web").await;
    let before = cluster.id("web");
    let pods = &cluster.context().pods;
    force(&cluster);
    cluster.create("web");
    cluster.until_running("web").await;
    cluster.until("the provider has stopped the first one", || !cluster.runs(before)).await;
    cluster.until("the node forgets the stop", || !remembers_stop(&cluster)).await;
    let known = pods.find("shop", "web").unwrap();
    assert!(known.id == cluster.id("web"));
    assert!(known.id != before);
}

/// Deletes the pod as `kubectl delete --force` does.
fn force(cluster: &Cluster) {
    cluster.api.delete(&format!("{PODS}/web"), &json!({"gracePeriodSeconds": 0})).unwrap();
    assert!(cluster.pod("web").is_none());
}

fn remembers_stop(cluster: &Cluster) -> bool {
    let node = cluster.api.find(&cluster.node()).unwrap();
    node["metadata"]["annotations"].as_object().unwrap().keys().any(|key| key.starts_with("tombolo.io/stopping-"))
}
