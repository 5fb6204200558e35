//! The pods of a node end before its capacity is released.

use super::cluster::Cluster;

#[test]
fn pods_of_a_deleted_node_end_before_its_capacity_is_released() {
    let mut cluster = Cluster::with_pods(&["a"]);
    let node = cluster.nodes.keys().next().unwrap().clone();
    cluster.delete_node(&node);
    assert_eq!(cluster.decide(), ["cordon", "publish ContractEnds", "evict pod a"]);
    assert_eq!(cluster.decide(), [""; 0], "the pod has its grace period");
    cluster.end();
    assert_eq!(cluster.decide(), ["release"]);
    assert_eq!(cluster.decide(), [""; 0], "the finalizer keeps the node");
    cluster.end();
    assert_eq!(cluster.decide(), ["remove node"]);
}

#[test]
fn pods_of_a_contract_that_ends_are_deleted_first() {
    let mut cluster = Cluster::with_pods(&["a", "b"]);
    cluster.fail("the contract ends soon");
    assert_eq!(cluster.decide(), ["cordon", "publish ContractEnds", "evict pod a", "evict pod b"]);
    cluster.restart();
    assert_eq!(cluster.settle(), ["release", "remove node"]);
}

#[test]
fn pods_of_an_intent_that_its_user_deletes_are_replaced() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.claims.values_mut().for_each(|claim| claim.phase = crate::pool::ClaimPhase::Ending);
    assert_eq!(cluster.decide(), ["cordon", "publish ContractEnds", "evict pod a"]);
}

#[test]
fn capacity_is_not_released_before_the_scheduler_knows_the_end() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.pods.clear();
    cluster.fail("the contract ends soon");
    assert_eq!(cluster.decide(), ["cordon", "publish ContractEnds"]);
    assert_eq!(cluster.decide(), ["release"]);
}

#[test]
fn node_whose_contract_is_lost_goes_with_its_pods() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.claims.clear();
    assert_eq!(cluster.decide(), ["remove node"]);
    assert!(cluster.pods.is_empty());
}

#[test]
fn node_is_not_ready_while_its_provider_does_not_respond() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.claims.values_mut().for_each(|claim| claim.is_connected = false);
    assert_eq!(cluster.decide(), ["publish ProviderUnreachable"]);
    assert_eq!(cluster.after(30), [""; 0], "the pod stays");
    cluster.claims.values_mut().for_each(|claim| claim.is_connected = true);
    assert_eq!(cluster.decide(), ["publish Ready"]);
}

#[test]
fn status_that_the_cluster_has_changed_is_published_again() {
    let mut cluster = Cluster::with_pods(&["a"]);
    let node = cluster.nodes.keys().next().unwrap().clone();
    let status = cluster.node(&node).status.as_mut().unwrap();
    status.conditions.as_mut().unwrap()[0].status = "Unknown".to_owned();
    assert_eq!(cluster.decide(), ["publish Ready"]);
}

#[test]
fn node_without_a_contract_is_released_at_once() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.fail("the contract has ended");
    cluster.claims.values_mut().for_each(|claim| claim.contract = None);
    assert_eq!(cluster.decide(), ["cordon", "release"]);
}

#[test]
fn pod_whose_budget_refuses_its_eviction_is_deleted_after_a_while() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.has_budget = false;
    cluster.fail("the contract ends soon");
    assert_eq!(cluster.decide(), ["cordon", "publish ContractEnds", "evict pod a"]);
    cluster.now = cluster.now + kernel::Span::secs(29);
    assert_eq!(cluster.decide(), ["evict pod a"]);
    cluster.now = cluster.now + kernel::Span::secs(1);
    assert_eq!(cluster.decide(), ["delete pod a"]);
}

#[test]
fn condition_that_another_controller_has_changed_is_published_again() {
    let mut cluster = Cluster::with_pods(&["a"]);
    let node = cluster.nodes.keys().next().unwrap().clone();
    let conditions = cluster.node(&node).status.as_mut().unwrap().conditions.as_mut().unwrap();
    let network = conditions.iter_mut().find(|condition| condition.type_ == "NetworkUnavailable").unwrap();
    (network.status, network.reason) = ("True".to_owned(), Some("NoRouteCreated".to_owned()));
    assert_eq!(cluster.decide(), ["publish Ready"]);
    assert_eq!(cluster.decide(), [""; 0]);
}

#[test]
fn node_is_cordoned_during_a_notice_and_keeps_its_pods() {
    let mut cluster = Cluster::with_pods(&["a"]);
    cluster.claims.values_mut().for_each(|claim| claim.has_notice = true);
    assert_eq!(cluster.decide(), ["cordon"]);
    assert_eq!(cluster.decide(), [""; 0]);
    // The agent doesn't store notices.
    cluster.claims.values_mut().for_each(|claim| claim.has_notice = false);
    cluster.restart();
    assert_eq!(cluster.after(30), [""; 0]);
}
