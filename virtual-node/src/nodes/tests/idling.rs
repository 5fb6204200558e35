//! A node without pods goes after some time, and never with a pod.

use serde_json::json;

use super::cluster::{Cluster, pod};

fn finish(cluster: &mut Cluster, pod: &str) {
    cluster.pod(pod).status = Some(serde_json::from_value(json!({"phase": "Succeeded"})).unwrap());
}

#[test]
fn node_without_pods_goes_after_the_idle_time() {
    let mut cluster = Cluster::with_pods(&["a"]);
    assert_eq!(cluster.after(3600), [""; 0], "its pod runs");
    cluster.pods.clear();
    cluster.settle();
    assert_eq!(cluster.after(59), [""; 0]);
    let expected = ["cordon", "delete node", "publish ContractEnds", "release", "remove node"];
    assert_eq!(cluster.after(1), expected);
    assert_eq!((cluster.nodes.len(), cluster.claims.len()), (0, 0));
}

#[test]
fn ordered_node_stays_without_pods() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.claims.values_mut().for_each(|claim| claim.is_ordered = true);
    cluster.pods.clear();
    cluster.settle();
    assert_eq!((cluster.after(3600), cluster.nodes.len()), (Vec::new(), 1));
}

#[test]
fn pods_of_daemon_sets_and_pods_that_have_ended_do_not_keep_a_node() {
    let mut cluster = Cluster::with_pods(&["a", "b"]);
    finish(&mut cluster, "a");
    let owner = json!([{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "log", "uid": "1"}]);
    cluster.pod("b").metadata.owner_references = Some(serde_json::from_value(owner).unwrap());
    cluster.settle();
    assert!(cluster.after(60).contains(&"remove node".to_owned()));
    assert!(cluster.pods.is_empty(), "they go with the node");
}

#[test]
fn pod_that_arrives_with_the_cordon_keeps_the_node() {
    let mut cluster = Cluster::with_pods(&["a"]);
    let node = cluster.nodes.keys().next().unwrap().clone();
    let mut late = cluster.pod("a").clone();
    late.metadata.name = Some("late".to_owned());
    cluster.pods.clear();
    cluster.settle();
    cluster.now = cluster.now + kernel::Span::secs(60);
    assert_eq!(cluster.decide(), ["cordon"]);
    cluster.pods.insert("late".to_owned(), late.into());
    assert!(cluster.settle().contains(&"uncordon".to_owned()));
    assert_eq!((cluster.pods_on(&node).count(), cluster.after(3600)), (1, Vec::new()));
}

#[test]
fn node_that_has_just_admitted_a_pod_waits_for_it() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.pods.clear();
    cluster.settle();
    cluster.now = cluster.now + kernel::Span::secs(59);
    cluster.create(pod("b"));
    cluster.schedule();
    assert_eq!(cluster.decide(), ["publish Ready"], "it admits the pod, so nothing is bought");
    cluster.now = cluster.now + kernel::Span::secs(2);
    assert_eq!(cluster.decide(), [""; 0], "the scheduler needs some seconds");
    cluster.settle();
    assert_eq!((cluster.waiting(), cluster.nodes.len()), (0, 1));
}

#[test]
fn node_that_its_user_has_cordoned_stays_cordoned() {
    let mut cluster = Cluster::with_pods(&["a"]);
    let node = cluster.nodes.keys().next().unwrap().clone();
    cluster.node(&node).spec.as_mut().unwrap().unschedulable = Some(true);
    assert_eq!(cluster.after(3600), [""; 0]);
}
