//! Virtual nodes, from their purchase to their release.

use kernel::Quantity;
use memory_cluster::NODES;
use serde_json::json;

use super::cluster::{Cluster, PODS};

#[tokio::test(start_paused = true)]
async fn node_renews_its_lease() {
    let cluster = Cluster::with_pod("web").await;
    let node = cluster.api.find(&cluster.node()).unwrap();
    let lease = format!(
        "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{}",
        node["metadata"]["name"].as_str().unwrap()
    );
    cluster.until("the lease is renewed", || cluster.api.versions(&lease).len() == 4).await;
    let versions = cluster.api.versions(&lease);
    assert_eq!(versions[0]["metadata"]["ownerReferences"][0]["uid"], node["metadata"]["uid"]);
    let times: Vec<_> = versions.iter().map(|lease| lease["spec"]["renewTime"].as_str().unwrap()).collect();
    assert!(times.is_sorted(), "{times:?}");
    assert!(times[0] < times[3], "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn node_goes_with_its_last_pod() {
    let cluster = Cluster::with_pod("web").await;
    cluster.delete(&format!("{PODS}/web"));
    cluster.until_released().await;
    assert_eq!(cluster.agent.state().evicted, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn node_whose_contract_ends_is_drained_and_removed() {
    let cluster = Cluster::with_pod("web").await;
    let id = cluster.id("web");
    cluster.agent.end_contracts();
    cluster.until_released().await;
    assert!(cluster.pod("web").is_none());
    assert!(!cluster.runs(id));
    assert_eq!(cluster.agent.state().evicted, [""; 0], "its pods end before");
}

#[tokio::test(start_paused = true)]
async fn deleted_node_stays_until_its_pods_have_ended() {
    let cluster = Cluster::with_pod("web").await;
    let node = cluster.node();
    cluster.agent.lose_provider();
    cluster.delete(&node);
    cluster.until("its pod is being stopped", || cluster.agent.state().lost_stops >= 2).await;
    assert!(cluster.api.find(&node).is_some());
    assert!(cluster.pod("web").is_some());
    cluster.agent.find_provider();
    cluster.until_released().await;
    assert_eq!(cluster.agent.state().evicted, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn finalizers_of_others_keep_the_node_after_its_release() {
    let cluster = Cluster::with_pod("web").await;
    let node = cluster.node();
    cluster.api.edit(&node, |node| node["metadata"]["finalizers"].as_array_mut().unwrap().push(json!("cloud/disk")));
    cluster.delete(&node);
    let finalizers = || cluster.api.find(&node).unwrap()["metadata"]["finalizers"].clone();
    cluster.until("only the other finalizer is left", || finalizers() == json!(["cloud/disk"])).await;
    assert!(cluster.pod("web").is_none());
    assert!(cluster.agent.state().claims.is_empty());
}

#[tokio::test(start_paused = true)]
async fn node_is_not_ready_while_its_provider_does_not_respond() {
    let cluster = Cluster::with_pod("web").await;
    let reason = || cluster.api.find(&cluster.node()).unwrap()["status"]["conditions"][0]["reason"].clone();
    cluster.agent.lose_provider();
    cluster.until("the node shows it", || reason() == "ProviderUnreachable").await;
    cluster.agent.find_provider();
    cluster.until("the node is ready again", || reason() == "ContractActive").await;
}

#[tokio::test(start_paused = true)]
async fn owner_of_a_pod_learns_that_there_is_no_offer_until_there_is_one() {
    let cluster = Cluster::start().await;
    cluster.agent.change(|state| state.no_offer = Some("no domain sells capacity".to_owned()));
    cluster.create("web");
    cluster.until("an event tells", || cluster.has_event("web", "no domain sells capacity")).await;
    cluster.agent.change(|state| state.no_offer = None);
    cluster.until_running("web").await;
}

#[tokio::test(start_paused = true)]
async fn pod_that_waits_for_an_offer_holds_up_no_other_one() {
    let cluster = Cluster::start().await;
    cluster.agent.change(|state| state.largest_offer = Some(Quantity::units(1)));
    cluster.create_with("video", |pod| pod["spec"]["containers"][0]["resources"]["limits"]["cpu"] = json!("4"));
    cluster.until("its purchase waits", || !cluster.agent.state().claims.is_empty()).await;
    cluster.create("api");
    cluster.until_running("api").await;
}

#[tokio::test(start_paused = true)]
async fn pods_of_daemon_sets_get_capacity_and_go_with_the_node() {
    let cluster = Cluster::start().await;
    let limits = json!({"limits": {"cpu": "100m", "memory": "16Mi"}});
    let spec = json!({
        "containers": [{"name": "log", "image": "log:1", "resources": limits}], "tolerations": [{"operator": "Exists"}],
    });
    let set = json!({"spec": {"selector": {}, "template": {"metadata": {"labels": {"app": "log"}}, "spec": spec}}});
    cluster.api.create("/apis/apps/v1/namespaces/kube-system/daemonsets/log", set).unwrap();
    cluster.create("web");
    cluster.until_running("web").await;
    assert_eq!(cluster.agent.state().claims.values().next().unwrap().resources.cpu.to_millis(), 600);
    let node = cluster.api.find(&cluster.node()).unwrap()["metadata"]["name"].clone();
    let path = cluster.create_with("log", |pod| {
        pod["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "log", "uid": "1"}]);
        pod["spec"]["nodeName"] = node;
    });
    cluster.until_running("log").await;
    cluster.delete(&format!("{PODS}/web"));
    cluster.until_gone(&path).await;
    cluster.until("the node is gone", || cluster.api.paths(NODES).is_empty()).await;
}
