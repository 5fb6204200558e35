//! ConfigMaps and Secrets of pods on virtual nodes.

use memory_cluster::Fault;
use serde_json::json;

use super::cluster::Cluster;

const MAP: &str = "/api/v1/namespaces/shop/configmaps/settings";
const BINDING: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings/reader";

/// Creates a pod with the files of a ConfigMap.
fn create_pod_with_files(cluster: &Cluster) {
    cluster.create_with("web", |pod| {
        pod["spec"]["volumes"] = json!([{"name": "settings", "configMap": {"name": "settings"}}]);
        pod["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "settings", "mountPath": "/settings"}]);
    });
}

#[tokio::test(start_paused = true)]
async fn changed_config_map_arrives_in_the_files_of_a_running_pod() {
    let cluster = Cluster::start().await;
    cluster.api.create(MAP, json!({"data": {"colour": "red"}})).unwrap();
    create_pod_with_files(&cluster);
    cluster.until_running("web").await;
    cluster.api.edit(MAP, |map| map["data"]["colour"] = json!("blue"));
    cluster.until("the provider has new files", || !cluster.agent.state().refreshed.is_empty()).await;
    assert_eq!(cluster.agent.state().refreshed[0][0].name, "settings");
}

#[tokio::test(start_paused = true)]
async fn program_takes_the_right_to_read_config_maps_where_pods_need_it() {
    let cluster = Cluster::start().await;
    cluster.api.create(MAP, json!({"data": {"colour": "red"}})).unwrap();
    // The API server grants the right after some time.
    let mut attempts = 0;
    cluster.api.fail(move |call| {
        attempts += u32::from(call.ends_with(MAP));
        (call.ends_with(MAP) && attempts < 5).then_some(Fault::Refused(403))
    });
    cluster.create("plain");
    cluster.until_running("plain").await;
    assert!(cluster.api.find(BINDING).is_none(), "this pod has no files");
    create_pod_with_files(&cluster);
    cluster.until_running("web").await;
    assert_eq!(cluster.api.find(BINDING).unwrap()["subjects"][0]["namespace"], "tombolo");
    assert!(!cluster.has_event("web", ""), "its owner needs to know nothing");
}

#[tokio::test(start_paused = true)]
async fn pod_waits_for_its_secret() {
    let cluster = Cluster::start().await;
    cluster.create_with("web", |pod| {
        let source = json!({"secretKeyRef": {"name": "login", "key": "password"}});
        pod["spec"]["containers"][0]["env"] = json!([{"name": "PASSWORD", "valueFrom": source}]);
    });
    cluster.until("an event names the Secret", || cluster.has_event("web", "login")).await;
    assert_eq!(cluster.pod("web").unwrap()["status"]["phase"], "Pending");
    cluster.api.create("/api/v1/namespaces/shop/secrets/login", json!({"data": {"password": "c2VjcmV0"}})).unwrap();
    cluster.until_running("web").await;
}
