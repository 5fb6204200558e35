//! A dead server and a full library are reported, and a sleeping laptop is not.

use std::fs;

use serde_json::Value;
use tombolo::sandbox::Node;

use crate::support::{self, FAST, noise, offer, rows, text};

/// Returns one check of `doctor`.
async fn check(node: &Node, id: &str) -> Value {
    let output = node.command(&["doctor", "--json"]).await.unwrap();
    let checkup: Value = serde_json::from_str(&output.stdout).unwrap();
    rows(&checkup["checks"]).iter().find(|check| check["id"] == id).unwrap().clone()
}

async fn assert_metric(node: &Node, line: &str) {
    let metrics = node.client().unwrap().text("/metrics").await.unwrap();
    assert!(metrics.lines().any(|found| found.starts_with(line)), "no {line} in\n{metrics}");
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_supernode_names_its_dead_servers_but_no_laptop() {
    let sandbox = support::sandbox();
    let mut lab = sandbox.create_domain_as("lab", "bio", "supernode", FAST).await.unwrap();
    let mut members = Vec::new();
    for (name, offers) in [("laptop", String::new()), ("gpu1", offer("1", "1Gi", 8)), ("gpu2", offer("1", "1Gi", 8))] {
        members.push(sandbox.join(name, &lab, &format!("name = \"{name}\"\n{FAST}{offers}")).await.unwrap());
    }
    lab.until("/v1/candidates", |offers| rows(offers).len() == 2).await.unwrap();
    lab.until("/v1/peers", |peers| rows(peers).iter().all(|peer| peer["name"].is_string())).await.unwrap();
    for member in &mut members {
        member.stop().await.unwrap();
    }
    lab.until("/v1/peers", |peers| rows(peers).iter().all(|peer| peer["connected"] == false)).await.unwrap();

    lab.stop().await.unwrap();
    lab.start().await.unwrap();
    assert_eq!(text(&check(&lab, "members").await, "found"), "2 nodes are not connected: gpu1, gpu2");
    assert_metric(&lab, "tombolo_lost_servers 2").await;

    for server in &mut members[1..] {
        server.start().await.unwrap();
        lab.wait_for_peer(server).await.unwrap();
    }
    assert_eq!(check(&lab, "members").await["result"], "ok");
}

#[tokio::test(flavor = "multi_thread")]
async fn full_library_is_a_problem() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("lab", "bio", "[library]\nsize = \"16Mi\"").await.unwrap();
    assert_eq!(check(&node, "library").await["result"], "ok");

    let weights = sandbox.path().join("weights");
    fs::write(&weights, noise("weights", 13 << 20)).unwrap();
    node.expect(&["library", "publish", "heart:1", weights.to_str().unwrap()]).await.unwrap();
    assert_eq!(check(&node, "library").await["result"], "warning");
    assert_metric(&node, "tombolo_warning{kind=\"library\"} 1").await;
    assert_metric(&node, "tombolo_library_size_bytes 16777216").await;
}
