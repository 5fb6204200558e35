//! Nodes that Liqo makes. The tests answer slices and create nodes, as its controllers do.

use kubernetes::liqo::{Answer, Obstacle, TAINT};
use memory_cluster::{Fault, Kubelet, NODES};
use serde_json::{Value, json};

use super::cluster::{Cluster, PODS};
use crate::pool::ClaimPhase;

const SLICES: &str = "/apis/authentication.liqo.io/v1beta1/resourceslices";
const BETA: &str = "/apis/core.liqo.io/v1beta1/foreignclusters/beta";

fn agreed() -> Option<Answer> {
    Some(Ok("beta".to_owned().try_into().unwrap()))
}

/// Returns the cluster `alpha`, which Liqo has peered with the provider's cluster `beta`.
async fn peered() -> Cluster {
    let mut cluster = Cluster::start().await;
    let labels = json!({"app.kubernetes.io/name": "clusterid-configmap"});
    let id = json!({"metadata": {"labels": labels}, "data": {"CLUSTER_ID": "alpha"}});
    cluster.api.create("/api/v1/namespaces/liqo/configmaps/id", id).unwrap();
    let status = json!({"role": "Provider", "tenantNamespace": {"local": "liqo-tenant-beta"}});
    cluster.api.create(BETA, json!({"spec": {"clusterID": "beta"}, "status": status})).unwrap();
    cluster.agent.state().liqo = agreed();
    cluster.liqo = Some("liqo".to_owned());
    cluster.restart().await;
    cluster
}

fn offload(cluster: &Cluster, pod: &str) {
    offload_with(cluster, pod, |_| ());
}

fn offload_with(cluster: &Cluster, pod: &str, change: impl FnOnce(&mut Value)) {
    let toleration = json!({"key": TAINT, "operator": "Exists", "effect": "NoExecute"});
    cluster.create_with(pod, |pod| {
        pod["spec"]["tolerations"].as_array_mut().unwrap().push(toleration);
        change(&mut pod["spec"]);
    });
}

/// Waits for the only slice, and returns its path.
async fn slice(cluster: &Cluster) -> String {
    cluster.until("there is a slice", || cluster.api.paths(SLICES).len() == 1).await;
    cluster.api.paths(SLICES).remove(0)
}

/// Makes the node of a slice, and returns its path once the pod `web` is there.
async fn make_node(cluster: &Cluster, slice: &str) -> String {
    let slice = cluster.api.find(slice).unwrap();
    let path = format!("{NODES}/{}", slice["metadata"]["name"].as_str().unwrap());
    let status =
        json!({"conditions": [{"type": "Ready", "status": "True"}], "allocatable": slice["spec"]["resources"]});
    let labels = json!({"liqo.io/type": "virtual-node"});
    cluster.api.create(&path, json!({"metadata": {"labels": labels}, "status": status})).unwrap();
    cluster.until("the pod has a node", || cluster.pod("web").unwrap()["spec"]["nodeName"].is_string()).await;
    path
}

/// Returns a cluster whose pod `web` runs on a node of Liqo, with the paths of the slice and the node.
async fn running() -> (Cluster, String, String) {
    let cluster = peered().await;
    offload(&cluster, "web");
    let slice = slice(&cluster).await;
    let node = make_node(&cluster, &slice).await;
    Kubelet::start(cluster.api.clone()).run(&format!("{PODS}/web"), true);
    (cluster, slice, node)
}

async fn until_ended(cluster: &Cluster, slice: &str) {
    cluster.until_gone(slice).await;
    assert!(cluster.agent.state().claims.is_empty(), "the slice stays until its capacity is released");
}

fn purchases(cluster: &Cluster) -> usize {
    let calls = cluster.api.calls();
    let is_new = |call: &&String| call.starts_with("POST") && call.contains("/resourceslices");
    calls.borrow().iter().filter(is_new).count()
}

#[tokio::test(start_paused = true)]
async fn contract_becomes_a_slice_and_no_node_of_this_program() {
    let (cluster, slice, node) = running().await;
    let contract = cluster.agent.state().claims.values().next().unwrap().contract.unwrap();
    assert!(slice.ends_with(&format!("/liqo-tenant-beta/resourceslices/tombolo-{}", &contract.to_string()[..12])));
    let slice = cluster.api.find(&slice).unwrap();
    let resources = &slice["spec"]["resources"];
    assert_eq!((&slice["spec"]["class"], &slice["spec"]["providerClusterID"]), (&json!("tombolo"), &json!("beta")));
    assert_eq!((&resources["cpu"], &resources["pods"]), (&json!("500m"), &json!("1")));
    assert_eq!(slice["metadata"]["labels"]["liqo.io/remoteID"], "beta");
    let domain = || cluster.api.find(&node).unwrap()["metadata"]["labels"]["tombolo.io/domain"].take();
    cluster.until("pods can choose the node", || domain() == "beta").await;
    assert_eq!(cluster.api.paths(NODES), [node]);
    assert!(cluster.agent.state().pods.is_empty(), "Liqo runs the pod");
}

#[tokio::test(start_paused = true)]
async fn pod_waits_for_liqo_without_a_second_purchase_until_the_node_is_overdue() {
    let mut cluster = peered().await;
    offload(&cluster, "web");
    let slice = slice(&cluster).await;
    cluster.restart().await;
    cluster.until("the pod has the reason", || cluster.has_event("web", "missing or not ready")).await;
    assert!(cluster.api.paths(NODES).is_empty());
    let first = |object: &Value| object["metadata"]["name"] == slice.rsplit('/').next().unwrap();
    cluster.until("the contract ends", || !cluster.api.list(SLICES).iter().any(first)).await;
    assert_eq!(purchases(&cluster), 1);
}

#[tokio::test(start_paused = true)]
async fn slice_has_room_for_the_pods_of_daemon_sets_that_reach_nodes_of_liqo() {
    let cluster = peered().await;
    for (name, effect) in [("proxy", Value::Null), ("elsewhere", json!("NoSchedule"))] {
        let container = json!({"name": "main", "image": "agent:1", "resources": {"requests": {"cpu": "100m"}}});
        let tolerations = json!([{"operator": "Exists", "effect": effect}]);
        let pod = json!({"spec": {"containers": [container], "hostNetwork": true, "tolerations": tolerations}});
        let path = format!("/apis/apps/v1/namespaces/kube-system/daemonsets/{name}");
        cluster.api.create(&path, json!({"spec": {"selector": {}, "template": pod}})).unwrap();
    }
    offload(&cluster, "web");
    let resources = cluster.api.find(&slice(&cluster).await).unwrap()["spec"]["resources"].take();
    assert_eq!((&resources["cpu"], &resources["pods"]), (&json!("600m"), &json!("2")));
}

#[tokio::test(start_paused = true)]
async fn nodes_of_liqo_count_for_the_most_nodes() {
    let cluster = peered().await;
    for number in 0..5 {
        let limits = json!({"cpu": "8", "memory": "64Mi"});
        cluster.create_with(&format!("web-{number}"), |pod| {
            pod["spec"]["containers"][0]["resources"] = json!({"limits": limits, "requests": limits});
            pod["spec"]["tolerations"].as_array_mut().unwrap().push(json!({"key": TAINT, "operator": "Exists"}));
        });
    }
    let is_refused =
        || (0..5).any(|number| cluster.has_event(&format!("web-{number}"), "there are already 4 virtual nodes"));
    cluster.until("four have a slice", || is_refused() && cluster.api.paths(SLICES).len() == 4).await;
    assert_eq!(cluster.agent.state().claims.len(), 4);
}

#[tokio::test(start_paused = true)]
async fn idle_node_loses_its_slice_also_after_a_restart() {
    let (mut cluster, slice, node) = running().await;
    cluster.restart().await;
    cluster.api.delete(&format!("{PODS}/web"), &json!({"gracePeriodSeconds": 0})).unwrap();
    until_ended(&cluster, &slice).await;
    assert_eq!(cluster.api.find(&node).unwrap()["spec"]["unschedulable"], true);
    assert_eq!((purchases(&cluster), cluster.api.paths(NODES)), (1, vec![node]));
}

#[tokio::test(start_paused = true)]
async fn claim_that_is_pending_after_a_restart_keeps_its_pods() {
    let (mut cluster, slice, node) = running().await;
    cluster.agent.change(|state| {
        for claim in state.claims.values_mut() {
            claim.phase = ClaimPhase::Pending;
            claim.labels.push(("seen".to_owned(), "pending".to_owned()));
        }
    });
    cluster.restart().await;
    let is_seen = || cluster.api.find(&node).unwrap()["metadata"]["labels"]["seen"] == "pending";
    cluster.until("the node has the label of the pending claim", is_seen).await;
    assert!(cluster.api.find(&node).unwrap()["spec"]["unschedulable"].is_null());
    assert!(cluster.api.find(&slice).unwrap()["metadata"]["deletionTimestamp"].is_null());
    assert!(cluster.pod("web").unwrap()["metadata"]["deletionTimestamp"].is_null());
}

#[tokio::test(start_paused = true)]
async fn deleted_slice_evicts_its_pods_and_releases_the_contract() {
    let (cluster, slice, _) = running().await;
    let _kubelet = Kubelet::start(cluster.api.clone());
    cluster.delete(&slice);
    until_ended(&cluster, &slice).await;
    assert!(cluster.pod("web").is_none());
}

#[tokio::test(start_paused = true)]
async fn slice_goes_with_its_contract_although_its_pods_never_end() {
    let (cluster, slice, _) = running().await;
    cluster.agent.end_contracts();
    until_ended(&cluster, &slice).await;
    assert!(cluster.pod("web").unwrap()["metadata"]["deletionTimestamp"].is_string());
}

#[tokio::test(start_paused = true)]
async fn slice_of_a_released_claim_is_deleted() {
    let (cluster, slice, _) = running().await;
    cluster.agent.change(|state| state.claims.clear());
    until_ended(&cluster, &slice).await;
}

#[tokio::test(start_paused = true)]
async fn denied_slice_is_given_up_with_its_reason_and_the_next_contract_does_without_liqo() {
    let cluster = peered().await;
    offload(&cluster, "web");
    let slice = slice(&cluster).await;
    let denial = json!([{"type": "Resources", "status": "Denied", "message": "other amounts"}]);
    cluster.api.edit(&slice, |slice| slice["status"]["conditions"] = denial);
    cluster.until_gone(&slice).await;
    assert!(cluster.has_event("web", "denied the contract's ResourceSlice: other amounts"));
    cluster.until_running("web").await;
    assert!(cluster.has_event("web", "did not create a node for the last contract"));
    assert!(purchases(&cluster) == 1);
}

#[tokio::test(start_paused = true)]
async fn contract_keeps_its_node_of_liqo_while_slices_are_forbidden() {
    let (mut cluster, _, node) = running().await;
    cluster.api.fail(|call| call.contains("/resourceslices").then_some(Fault::Refused(403)));
    cluster.restart().await;
    // Each decision begins with such a call.
    let lists = |calls: &[String]| calls.iter().filter(|call| call.contains("/resourceslices")).count();
    let mut calls = cluster.api.calls();
    let before = lists(&calls.borrow());
    calls.wait_for(|calls| lists(calls) > before + 10).await.unwrap();
    assert_eq!((cluster.api.paths(NODES), cluster.agent.state().claims.len()), (vec![node], 1));
}

#[tokio::test(start_paused = true)]
async fn pod_gets_a_node_of_this_program_and_the_reason_if_liqo_cannot_run_it() {
    type Change = fn(&mut Cluster);
    let cases: [(Change, &str); 6] = [
        (|cluster| cluster.agent.state().liqo = Some(Err(Obstacle::Off)), "runtime.liqo"),
        (|cluster| cluster.agent.state().liqo = Some(Err(Obstacle::Relay)), "relayed through another node"),
        (|cluster| cluster.agent.state().liqo = None, "isn't responding"),
        (|cluster| cluster.api.edit(BETA, |object| object["status"]["role"] = json!("Consumer")), "has not peered"),
        (|cluster| cluster.liqo = Some("elsewhere".to_owned()), "can't find Liqo"),
        (|cluster| cluster.api.fail(|call| call.contains("liqo.io").then_some(Fault::Refused(404))), "can't find Liqo"),
    ];
    for (change, reason) in cases {
        let mut cluster = peered().await;
        change(&mut cluster);
        cluster.restart().await;
        offload(&cluster, "web");
        cluster.until_running("web").await;
        assert!(cluster.has_event("web", reason), "{reason}");
        assert!(purchases(&cluster) == 0, "{reason}");
    }
    let cluster = peered().await;
    cluster.create("web");
    cluster.until_running("web").await;
    assert!(cluster.has_event("web", "Liqo doesn't offload the pod shop/web"));
}

#[tokio::test(start_paused = true)]
async fn pod_that_the_quota_would_refuse_or_keep_counting_gets_a_node_of_this_program() {
    type Change = fn(&mut Value);
    let cases: [(Change, &str); 4] = [
        (|pod| pod["restartPolicy"] = json!("Never"), "runs to completion"),
        (|pod| pod["restartPolicy"] = json!("OnFailure"), "runs to completion"),
        (|pod| pod["containers"][0]["resources"]["requests"]["cpu"] = json!("400m"), "its container 'main'"),
        (|pod| pod["initContainers"] = json!([{"name": "setup", "image": "web:1"}]), "its container 'setup'"),
    ];
    for (change, reason) in cases {
        let cluster = peered().await;
        offload_with(&cluster, "web", change);
        cluster.until("the pod has the reason", || cluster.has_event("web", reason)).await;
        assert_eq!(purchases(&cluster), 0, "{reason}");
    }
}

#[tokio::test(start_paused = true)]
async fn pod_that_liqo_never_starts_does_not_keep_its_contract() {
    let cluster = peered().await;
    offload_with(&cluster, "web", |pod| pod["containers"][0]["resources"]["limits"]["memory"] = json!("67108864"));
    let slice = slice(&cluster).await;
    make_node(&cluster, &slice).await;
    let _kubelet = Kubelet::start(cluster.api.clone());
    until_ended(&cluster, &slice).await;
    assert!(cluster.has_event("web", "Liqo has not started the pod"));
    assert!(cluster.pod("web").is_none());
    offload(&cluster, "next");
    cluster.until("Liqo gets no second try", || cluster.has_event("next", "did not start one of its pods")).await;
}

#[tokio::test(start_paused = true)]
async fn refused_pod_closes_its_node_but_the_other_pods_run_on() {
    let (cluster, slice, node) = running().await;
    let _kubelet = Kubelet::start(cluster.api.clone());
    offload_with(&cluster, "job", |pod| pod["nodeName"] = json!(node.rsplit('/').next()));
    cluster.until_gone(&format!("{PODS}/job")).await;
    assert_eq!(cluster.api.find(&node).unwrap()["spec"]["unschedulable"], true);
    for path in [slice, format!("{PODS}/web")] {
        assert!(cluster.api.find(&path).unwrap()["metadata"]["deletionTimestamp"].is_null());
    }
}

fn select_liqo(spec: &mut Value) {
    spec["nodeSelector"] = json!({"liqo.io/type": "virtual-node"});
}

#[tokio::test(start_paused = true)]
async fn each_of_liqos_ways_to_run_elsewhere_buys_a_slice() {
    let ways: [fn(&mut Value); 3] = [
        select_liqo,
        |spec| spec["runtimeClassName"] = json!("liqo"),
        |spec| {
            let rule = json!({"key": "liqo.io/type", "operator": "In", "values": ["virtual-node"]});
            let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [rule]}]});
            spec["affinity"] = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}});
        },
    ];
    for way in ways {
        let cluster = peered().await;
        offload_with(&cluster, "web", way);
        make_node(&cluster, &slice(&cluster).await).await;
    }
}

#[tokio::test(start_paused = true)]
async fn pod_that_needs_liqo_gets_the_reason_and_no_other_node() {
    type Change = fn(&mut Cluster);
    let cases: [(Change, &str, &str); 3] = [
        (|cluster| cluster.liqo = None, "Always", "liqo.buy=true"),
        (|_| (), "Never", "runs to completion"),
        (|cluster| cluster.agent.state().liqo = Some(Err(Obstacle::Off)), "Always", "runtime.liqo"),
    ];
    for (change, restart, reason) in cases {
        let mut cluster = peered().await;
        change(&mut cluster);
        cluster.restart().await;
        offload_with(&cluster, "web", |spec| {
            select_liqo(spec);
            spec["restartPolicy"] = json!(restart);
        });
        cluster.until(reason, || cluster.has_event("web", reason) && cluster.agent.state().claims.is_empty()).await;
        assert!(cluster.api.paths(NODES).is_empty(), "{reason}");
    }
}

#[tokio::test(start_paused = true)]
async fn slice_that_somebody_else_deletes_is_not_replaced() {
    let (cluster, slice, node) = running().await;
    let _kubelet = Kubelet::start(cluster.api.clone());
    cluster.delete(&slice);
    until_ended(&cluster, &slice).await;
    cluster.delete(&node);
    offload(&cluster, "next");
    cluster.until("it does without Liqo", || cluster.has_event("next", "deleted its slice")).await;
    assert_eq!(purchases(&cluster), 1);
}

#[tokio::test(start_paused = true)]
async fn slice_that_was_idle_is_replaced() {
    let (cluster, first, node) = running().await;
    cluster.api.delete(&format!("{PODS}/web"), &json!({"gracePeriodSeconds": 0})).unwrap();
    until_ended(&cluster, &first).await;
    cluster.delete(&node);
    offload(&cluster, "next");
    assert_ne!(slice(&cluster).await, first);
}
