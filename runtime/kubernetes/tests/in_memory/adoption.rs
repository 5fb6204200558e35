//! Restarts of the node, whose pods run on meanwhile.

use driver::backend::{Backend as _, Start};
use driver::data::PodOptions;
use driver::pod::PodSpec;
use driver::{Cause, StartError, Status};
use tokio::join;

use crate::provider::{Provider, WEB, beside, failed, job, namespace, on, room, soon, web, web_with, workload};

#[tokio::test(start_paused = true)]
async fn shutdown_leaves_the_pods_and_accepts_no_more_workloads() {
    let (provider, pod) = Provider::running(web()).await;
    soon(provider.driver.shutdown()).await;
    assert!(provider.stays(&pod));
    assert!(provider.stays(&namespace(&pod)));
    assert!(provider.stays(&beside(&pod, "configmaps/web")));
    assert_eq!(provider.driver.start(Start::Pod(workload("shop/cache"))).await, Err(StartError::ShuttingDown));
}

#[tokio::test(start_paused = true)]
async fn shutdown_leaves_the_rest_of_a_slow_stop_to_the_cluster() {
    // The task sees the shutdown and its order to stop in a random sequence.
    for _ in 0..16 {
        let (provider, pod) = Provider::running(web()).await;
        provider.kubelet.ends_pods(false);
        let closing = async {
            provider.until("the pod is ending", || !provider.stays(&pod)).await;
            provider.driver.shutdown().await;
        };
        join!(provider.stop(WEB), closing);
        assert_eq!(provider.object(&pod)["metadata"]["deletionGracePeriodSeconds"], 30);
    }
}

#[tokio::test(start_paused = true)]
async fn next_run_continues_the_same_pod_also_if_its_place_has_changed() {
    for spec in [web(), PodSpec { place: on("b"), ..web() }] {
        let (mut provider, pod) = Provider::running(web()).await;
        let before = provider.object(&pod);
        provider.restart().await;
        provider.start(spec).await;
        provider.until_status(WEB, &Status::Running).await;
        assert_eq!(provider.object(&pod), before);
    }
}

#[tokio::test(start_paused = true)]
async fn names_and_digest_are_those_of_existing_pods() {
    let (provider, pod) = Provider::running(web()).await;
    provider.hold(&[&room("blog", 1000)]).await;
    let digest = provider.object(&pod)["metadata"]["annotations"]["tombolo.io/spec"].clone();
    assert_eq!(digest, "9e97c69b435a6e59034af6d72db47a36542e2417b4e30ded3c7f5f479d973a74");
    let pinned = [
        "/api/v1/namespaces/tombolo-111b64c3f1759ad8/pods/web",
        "/api/v1/namespaces/tombolo-d2a07b850114d2a3/pods/room-def53e95f1fc7a2a",
    ];
    assert_eq!(provider.api.paths(memory_cluster::PODS), pinned);
}

#[tokio::test(start_paused = true)]
async fn next_run_replaces_a_pod_with_another_specification() {
    let (mut provider, _) = Provider::running(web()).await;
    provider.restart().await;
    let pod = provider.run(web_with(|spec| spec.pod.containers[0].image = "web:2".to_owned())).await;
    assert_eq!(provider.object(&pod)["spec"]["containers"][0]["image"], "docker.io/library/web:2");
}

#[tokio::test(start_paused = true)]
async fn next_run_replaces_an_evicted_pod_without_a_back_off() {
    let (mut provider, pod) = Provider::running(web()).await;
    provider.restart().await;
    provider.kubelet.fail(&pod, "Evicted", "The node was low on resource: memory.");
    provider.run(web()).await;
    assert_eq!(provider.statuses(WEB), [Status::Starting, Status::Running]);
}

#[tokio::test(start_paused = true)]
async fn job_that_has_ended_while_the_node_was_down_does_not_run_twice() {
    for (code, status) in [(0, Status::Succeeded), (3, failed(Cause::Exited(3), "exited with code 3"))] {
        let (mut provider, pod) = Provider::running(job()).await;
        provider.restart().await;
        provider.kubelet.exit(&pod, code);
        provider.start(job()).await;
        assert_eq!(provider.end(WEB).await, status);
        assert_eq!(provider.calls("POST", "/pods?"), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn next_run_keeps_a_placeholder() {
    let mut provider = Provider::new().await;
    provider.hold(&[&room("shop", 1000)]).await;
    provider.restart().await;
    provider.hold(&[&room("shop", 1000)]).await;
    assert_eq!((provider.calls("POST", "/pods?"), provider.calls("DELETE", "")), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn stop_removes_the_pod_of_an_earlier_run_and_no_other() {
    let (mut provider, web) = Provider::running(web()).await;
    let cache = provider.run(workload("shop/cache")).await;
    provider.restart().await;
    provider.stop(WEB).await;
    assert!(provider.api.find(&web).is_none());
    assert!(provider.stays(&cache));
    assert!(provider.stays(&namespace(&cache)));
}

#[tokio::test(start_paused = true)]
async fn leftovers_of_ended_contracts_are_removed() {
    let (mut provider, shop) = Provider::running(web()).await;
    let blog = provider.run(workload("blog/web")).await;
    provider.restart().await;
    provider.driver.remove_leftovers(&|id| id.starts_with("blog/")).await;
    provider.until_gone(&namespace(&blog)).await;
    assert!(provider.stays(&shop));
    assert!(provider.stays(&namespace(&shop)));
}

#[tokio::test(start_paused = true)]
async fn workloads_and_placeholders_of_this_run_are_no_leftovers() {
    let (provider, _) = Provider::running(web()).await;
    provider.hold(&[&room("blog", 1000)]).await;
    provider.driver.remove_leftovers(&|_| true).await;
    assert_eq!(provider.calls("DELETE", "/pods/") + provider.calls("DELETE", "/configmaps/"), 0);
    assert!(provider.api.paths(memory_cluster::NAMESPACES).iter().all(|path| provider.stays(path)));
}

#[tokio::test(start_paused = true)]
async fn objects_of_another_node_are_no_leftovers() {
    let (mut provider, pod) = Provider::running(web()).await;
    provider.restart_with(|setup| setup.config.owner = "other".to_owned()).await;
    provider.driver.remove_leftovers(&|_| true).await;
    provider.stop(WEB).await;
    assert!(provider.stays(&pod));
    assert!(provider.stays(&namespace(&pod)));
}

#[tokio::test(start_paused = true)]
async fn new_pod_is_labelled_with_its_names_but_an_existing_one_is_not_replaced() {
    let mut options = PodOptions { owner: Some("Mira's laptop!".to_owned()), ..PodOptions::default() };
    options.data.application = "shop".parse().ok();
    let provider = Provider::new().await;
    provider.start_with(web(), options.clone()).await;
    let pod = provider.object(&provider.scheduled(WEB).await);
    for (key, value) in [("owner", "Mira-s-laptop"), ("application", "shop"), ("name", "web")] {
        assert_eq!(pod["metadata"]["labels"][format!("tombolo.io/{key}")], value);
    }

    let (mut provider, pod) = Provider::running(web()).await;
    let before = provider.uid(&pod);
    provider.restart().await;
    provider.start_with(web(), options).await;
    provider.until_status(WEB, &Status::Running).await;
    assert_eq!(provider.uid(&pod), before);
}
