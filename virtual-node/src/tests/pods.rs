//! Pods on virtual nodes, from their creation to their end.

use memory_cluster::{NODES, is_ready};
use orchestrator::intent::{Image, PERMITTED_HOSTS};
use rear_proto::{
    pod::PodReport,
    workload::{Cause, Reason},
};
use serde_json::json;

use super::cluster::{Cluster, PODS};
use crate::pool::Progress;

#[tokio::test(start_paused = true)]
async fn pod_without_a_node_runs_at_a_provider() {
    let cluster = Cluster::with_pod("web").await;
    let pod = cluster.pod("web").unwrap();
    assert_eq!((&pod["status"]["phase"], &pod["status"]["hostIP"]), (&json!("Running"), &json!("127.0.0.1")));
    assert_eq!(format!("{NODES}/{}", pod["spec"]["nodeName"].as_str().unwrap()), cluster.node());
    assert_eq!(cluster.agent.state().starts, [cluster.id("web").workload()]);
}

#[tokio::test(start_paused = true)]
async fn pod_reaches_the_permitted_hosts_unless_it_names_some() {
    let cluster = Cluster::with_pod("web").await;
    cluster.create_with("job", |pod| pod["metadata"]["annotations"] = json!({"tombolo.io/reach": "a.test"}));
    cluster.until_running("job").await;
    let reach = |name: &str| {
        let id = cluster.id(name).0;
        cluster.agent.state().pods[&id].workloads[0].workload.reach.clone()
    };
    assert_eq!([reach("web"), reach("job")], [[PERMITTED_HOSTS], ["a.test"]]);
}

#[tokio::test(start_paused = true)]
async fn gpu_stays_with_its_container_behind_a_sidecar() {
    let cluster = Cluster::start().await;
    cluster.create_with("model", |pod| {
        let server = json!({"name": "server", "image": "server:1", "resources": {"limits": {"nvidia.com/gpu": "1"}}});
        pod["spec"]["containers"].as_array_mut().unwrap().push(server);
        pod["spec"]["nodeSelector"] = json!({"nvidia.com/gpu.product": "NVIDIA-L4"});
    });
    cluster.until_running("model").await;
    let id = cluster.id("model").0;
    let image = cluster.agent.state().pods[&id].workloads[0].workload.image.clone();
    assert!(matches!(image, Image::Pod(pod) if pod.divide_gpus(1) == [0..0, 0..1]));
}

#[tokio::test(start_paused = true)]
async fn pod_gets_the_gpu_that_its_annotation_has_bought() {
    let cluster = Cluster::start().await;
    cluster.create_with("model", |pod| pod["metadata"]["annotations"] = json!({"tombolo.io/selector": "gpu>=1"}));
    cluster.until_running("model").await;
    let id = cluster.id("model").0;
    assert_eq!(cluster.agent.state().pods[&id].workloads[0].workload.resources.gpu.to_units(), 1);
}

#[tokio::test(start_paused = true)]
async fn pods_of_one_moment_share_a_node() {
    let cluster = Cluster::start().await;
    let names = ["a", "b", "c"];
    names.iter().for_each(|name| drop(cluster.create(name)));
    for name in names {
        cluster.until_running(name).await;
    }
    assert_eq!(cluster.api.paths(NODES).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn pod_that_tolerates_no_virtual_node_causes_none() {
    let cluster = Cluster::start().await;
    cluster.create_with("own", |pod| pod["spec"]["tolerations"] = json!([]));
    cluster.create("web");
    cluster.until_running("web").await;
    assert_eq!(cluster.agent.state().claims.values().next().unwrap().resources.pods.to_units(), 1);
}

#[tokio::test(start_paused = true)]
async fn deleted_pod_stays_until_its_provider_has_stopped_it() {
    let cluster = Cluster::with_pod("web").await;
    let id = cluster.id("web");
    cluster.agent.lose_provider();
    cluster.delete(&format!("{PODS}/web"));
    cluster.until("the stop is repeated", || cluster.agent.state().lost_stops >= 3).await;
    assert!(cluster.pod("web").is_some());
    assert!(cluster.runs(id));
    cluster.agent.find_provider();
    cluster.until_gone(&format!("{PODS}/web")).await;
    assert!(!cluster.runs(id));
}

#[tokio::test(start_paused = true)]
async fn containers_show_what_their_provider_reports() {
    let cluster = Cluster::with_pod("web").await;
    let shows = |restarts: u32, is_ready: bool| {
        let status = cluster.pod("web").unwrap()["status"]["containerStatuses"][0].clone();
        status["restartCount"] == restarts && status["ready"] == is_ready
    };
    let report = |restarts: u32, is_ready: bool| {
        cluster.agent.change(|state| {
            let PodReport { is_ready: is_pod_ready, containers } =
                &mut state.running.values_mut().next().unwrap().report;
            *is_pod_ready = is_ready;
            (containers[0].restarts, containers[0].is_ready) = (restarts, is_ready);
        });
    };
    report(1, false);
    cluster.until("the container has started again", || shows(1, false)).await;
    assert!(!is_ready(&cluster.pod("web").unwrap()));
    cluster.agent.lose_provider();
    let is_node_ready = || is_ready(&cluster.api.find(&cluster.node()).unwrap());
    cluster.until("the node notices the interruption", || !is_node_ready()).await;
    report(2, true);
    cluster.agent.find_provider();
    cluster.until("reports arrive again after an interruption", || shows(2, true)).await;
}

#[tokio::test(start_paused = true)]
async fn result_of_a_job_arrives_and_its_provider_keeps_nothing() {
    let cluster = Cluster::start().await;
    let path = cluster.create_with("job", |pod| pod["spec"]["restartPolicy"] = json!("Never"));
    cluster.until_running("job").await;
    let id = cluster.id("job").0;
    let failed = Progress::Failed(Reason::new(Cause::Exited(3), "it crashed"));
    cluster.agent.change(|state| {
        state.running.clear();
        state.results.insert(id, failed);
    });
    cluster.until("the pod has failed", || cluster.pod("job").unwrap()["status"]["phase"] == "Failed").await;
    let status = &cluster.pod("job").unwrap()["status"]["containerStatuses"][0];
    assert_eq!(status["state"]["terminated"]["exitCode"], 3);
    cluster.delete(&path);
    cluster.until_gone(&path).await;
    // The API server removes a pod that has ended without waiting for its node.
    cluster.until("the agent has forgotten the pod", || cluster.agent.state().pods.is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn owner_learns_why_a_provider_refuses_a_pod_and_it_is_tried_again() {
    let cluster = Cluster::with_pod("first").await;
    cluster.agent.change(|state| {
        let id = *state.pods.keys().next().unwrap();
        state.running.clear();
        state.results.insert(id, Progress::Refused(Reason::new(Cause::NotStarted, "cannot get image 'web:1'")));
    });
    cluster.until("an event names the reason", || cluster.has_event("first", "cannot get image 'web:1'")).await;
    cluster.until_running("first").await;
    assert_eq!(cluster.agent.state().starts.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn pod_that_is_too_large_for_its_provider_makes_room_for_its_replacement() {
    let cluster = Cluster::start().await;
    let path = cluster.create_with("web", |pod| {
        let owner =
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "1", "controller": true});
        pod["metadata"]["ownerReferences"] = json!([owner]);
    });
    cluster.until_running("web").await;
    let id = cluster.id("web").0;
    let refused = Progress::Refused(Reason::new(Cause::TooLarge, "it needs 2 cpu"));
    cluster.agent.change(|state| drop(state.results.insert(id, refused)));
    cluster.until_gone(&path).await;
}
