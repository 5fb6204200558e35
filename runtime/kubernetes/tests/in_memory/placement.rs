//! The machines on which pods run.

use driver::pod::{Place, PodSpec};
use driver::{Cause, Reason, Status};
use kernel::Span;
use serde_json::{Value, json};

use crate::provider::{Provider, Setup, WEB, add_foreign_pod, add_machine, on, pass, web, with_gpus};

/// Runs a workload in a cluster with the further machine `b`, and returns the specification of its pod.
async fn placed(place: Place, change: impl FnOnce(&mut Value)) -> Value {
    let setup = Setup::new();
    add_machine(&setup.api, "b", change);
    let provider = setup.start().await;
    let pod = provider.run(PodSpec { place, ..web() }).await;
    provider.object(&pod)["spec"].take()
}

#[tokio::test(start_paused = true)]
async fn pod_runs_on_the_machine_whose_capacity_was_sold() {
    assert_eq!(placed(on("b"), |_| ()).await["nodeName"], "b");
}

#[tokio::test(start_paused = true)]
async fn pod_runs_elsewhere_if_the_sold_machine_is_cordoned() {
    assert_eq!(placed(on("b"), |node| node["spec"]["unschedulable"] = json!(true)).await["nodeName"], "a");
}

#[tokio::test(start_paused = true)]
async fn pod_runs_on_its_architecture_although_that_is_a_taint() {
    let arm = |node: &mut Value| {
        node["metadata"]["labels"]["kubernetes.io/arch"] = json!("arm64");
        node["spec"]["taints"] = json!([{"key": "kubernetes.io/arch", "value": "arm64", "effect": "NoSchedule"}]);
    };
    assert_eq!(placed(Place { architecture: "arm64".to_owned(), ..Place::default() }, arm).await["nodeName"], "b");
}

#[tokio::test(start_paused = true)]
async fn pod_with_accelerators_requests_the_kind_that_the_machines_have() {
    let spec = placed(Place { machine: None, gpus: 2, ..on("b") }, with_gpus).await;
    assert_eq!(spec["nodeName"], "b");
    assert_eq!(spec["containers"][0]["resources"]["limits"]["nvidia.com/gpu"], "2");
}

#[tokio::test(start_paused = true)]
async fn pod_moves_if_the_sold_machine_stays_full() {
    let setup = Setup::new();
    add_machine(&setup.api, "b", |_| ());
    add_foreign_pod(&setup.api, "database", "a", "4");
    let provider = setup.start().await;
    let pod = provider.run(PodSpec { place: on("a"), ..web() }).await;
    assert_eq!(provider.object(&pod)["spec"]["nodeName"], "b");
    let reason = Reason::new(
        Cause::NotStarted,
        "the cluster machine that provides the contract's capacity has no room for the pod",
    );
    assert!(provider.statuses(WEB).contains(&Status::BackingOff { reason, delay: Span::secs(1) }));
}

#[tokio::test(start_paused = true)]
async fn pod_for_any_machine_waits_until_one_has_room() {
    let provider = Provider::new().await;
    let database = add_foreign_pod(&provider.api, "database", "a", "4");
    provider.start(web()).await;
    assert_eq!(provider.back_off(WEB).await.text(), "no machine of the cluster has room for the pod");
    pass(120).await;
    provider.remove(&database);
    provider.kubelet.run(&provider.scheduled(WEB).await, true);
    provider.until_status(WEB, &Status::Running).await;
    assert_eq!(provider.calls("POST", "/pods?"), 1);
}
