//! Offers, contracts and intents, as `kubectl` shows and deletes them.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use memory_cluster::Fault;
use serde_json::json;

use super::cluster::Cluster;

const INTENTS: &str = "/apis/tombolo.io/v1/intents";
const KIND: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/intents.tombolo.io";

/// Returns a cluster that shows the intents of a pod and of its node.
async fn cluster() -> Cluster {
    let cluster = Cluster::with_pod("web").await;
    cluster.api.create(KIND, json!({"metadata": {"finalizers": ["cleanup"]}, "spec": {}})).unwrap();
    cluster.until("both intents are visible", || cluster.api.paths(INTENTS).len() == 2).await;
    cluster
}

/// Returns the path of the node's intent.
fn claim(cluster: &Cluster) -> String {
    format!("{INTENTS}/{}", cluster.agent.state().claims.keys().next().unwrap())
}

#[tokio::test(start_paused = true)]
async fn tables_of_the_agent_are_visible() {
    let cluster = cluster().await;
    let names = |kind: &str| cluster.api.paths(&format!("/apis/tombolo.io/v1/{kind}"));
    assert_eq!(
        (names("flavours"), names("contracts").len()),
        (vec!["/apis/tombolo.io/v1/flavours/small".to_owned()], 1)
    );
    cluster.agent.end_contracts();
    cluster.until("nothing is left", || names("contracts").is_empty() && names("intents").is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn tables_are_visible_although_the_api_server_failed_at_the_start() {
    let mut cluster = Cluster::with_pod("web").await;
    let mut failures = 0;
    cluster.api.fail(move |call| {
        failures += u32::from(call == "GET /apis/tombolo.io/v1");
        (call == "GET /apis/tombolo.io/v1" && failures <= 2).then_some(Fault::Refused(500))
    });
    cluster.api.paths(INTENTS).iter().for_each(|path| cluster.api.edit(path, |object| object["spec"] = json!({})));
    cluster.restart().await;
    let has_row = |path: &String| cluster.api.find(path).unwrap()["spec"]["id"].is_string();
    cluster
        .until("the intents are up to date", || {
            cluster.api.paths(INTENTS).iter().filter(|path| has_row(path)).count() == 2
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn deletion_of_a_nodes_intent_ends_its_pods_first() {
    let cluster = cluster().await;
    let id = cluster.id("web");
    let claim = claim(&cluster);
    cluster.agent.lose_provider();
    cluster.delete(&claim);
    cluster.until("its pod is being stopped", || cluster.agent.state().lost_stops >= 1).await;
    assert!(cluster.api.find(&claim).is_some(), "its capacity is still in use");
    cluster.agent.find_provider();
    cluster.until_gone(&claim).await;
    assert!(!cluster.runs(id));
    assert!(cluster.pod("web").is_none());
    assert_eq!(cluster.agent.state().evicted, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn deleted_intent_of_a_pod_comes_back() {
    let cluster = cluster().await;
    let path = format!("{INTENTS}/{}", cluster.id("web").0);
    let before = cluster.api.find(&path).unwrap();
    cluster.delete(&path);
    cluster.until("the pod starts again", || cluster.agent.state().starts.len() == 2).await;
    cluster.until_running("web").await;
    let is_new = || cluster.api.find(&path).is_some_and(|now| now["metadata"]["uid"] != before["metadata"]["uid"]);
    cluster.until("its intent is visible again", is_new).await;
}

#[tokio::test(start_paused = true)]
async fn removal_of_the_kind_releases_no_intent() {
    let cluster = cluster().await;
    cluster.delete(KIND);
    let count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&count);
    cluster.api.fail(move |call| {
        counter.fetch_add(usize::from(call.ends_with(KIND)), Ordering::Relaxed);
        None
    });
    cluster.api.paths(INTENTS).iter().for_each(|path| cluster.delete(path));
    cluster.until("the program has seen both deletions", || count.load(Ordering::Relaxed) >= 2).await;
    assert!(cluster.runs(cluster.id("web")));
    assert!(cluster.api.find(&cluster.node()).is_some());
}
