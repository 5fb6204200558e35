//! The stop of workloads.

use std::collections::BTreeSet;
use std::time::Duration;

use driver::backend::Backend as _;
use driver::data::{ContainerFiles, DataOptions, PodOptions};
use driver::{Cause, Status};
use memory_cluster::Fault;
use rear_proto::workload::LogLine;
use serde_json::json;
use tokio::join;

use crate::provider::{Provider, WEB, beside, job, namespace, pass, room, soon, web, web_with, workload};

/// Waits until the pod is deleted with this grace period.
async fn until_grace(provider: &Provider, pod: &str, seconds: u64) {
    provider
        .until("the pod is ending", || provider.object(pod)["metadata"]["deletionGracePeriodSeconds"] == seconds)
        .await;
}

#[tokio::test(start_paused = true)]
async fn stop_removes_the_pod_and_forgets_the_workload() {
    let (provider, pod) = Provider::running(web()).await;
    let mut report = provider.driver.containers(WEB).unwrap();
    provider.stop(WEB).await;
    assert_eq!((provider.api.find(&pod), provider.driver.running()), (None, Vec::new()));
    assert_eq!(provider.end(WEB).await, Status::Stopped);
    assert!(soon(report.wait_for(|_| false)).await.is_err());
    assert!(provider.driver.containers(WEB).is_none());
}

#[tokio::test(start_paused = true)]
async fn only_the_rules_of_the_contract_stay_after_a_stop() {
    let (provider, pod) = Provider::running(web()).await;
    provider.hold(&[&room("shop", 1000)]).await;
    provider.stop(WEB).await;
    let inside = format!("{}/", namespace(&pod).replace("/api/v1", ""));
    let is_left = |path: &String| path.contains(&inside) && !path.ends_with("/tombolo.contract");
    provider.until("the objects of the pod are gone", || !provider.api.all().keys().any(is_left)).await;
    assert!(provider.stays(&beside(&pod, "resourcequotas/tombolo.contract")));
}

#[tokio::test(start_paused = true)]
async fn pod_gets_the_shorter_of_its_own_grace_period_and_that_of_the_stop() {
    for (own, ordered, expected) in [(None, 60, 30), (Some(5), 60, 5), (Some(90), 20, 20)] {
        let (provider, pod) = Provider::running(web_with(|spec| spec.pod.grace_seconds = own)).await;
        provider.stop_within(WEB, Duration::from_secs(ordered)).await;
        assert_eq!(provider.api.versions(&pod).pop().unwrap()["metadata"]["deletionGracePeriodSeconds"], expected);
    }
}

#[tokio::test(start_paused = true)]
async fn stop_returns_as_soon_as_the_containers_have_ended() {
    let (provider, pod) = Provider::running(web_with(|spec| spec.pod.grace_seconds = Some(3600))).await;
    provider.kubelet.ends_pods(false);
    let ending = async {
        pass(20).await;
        assert!(provider.api.find(&pod).is_some());
        assert!(provider.statuses(WEB).pop() == Some(Status::Running));
        let ended = json!({"terminated": {"exitCode": 0}});
        provider.api.edit(&pod, |pod| pod["status"]["containerStatuses"][0]["state"] = ended);
    };
    join!(provider.stop_within(WEB, Duration::from_secs(3600)), ending);
    assert_eq!(provider.api.find(&pod), None);
}

#[tokio::test(start_paused = true)]
async fn second_stop_shortens_the_grace_period() {
    let (provider, pod) = Provider::running(web()).await;
    provider.kubelet.ends_pods(false);
    let hurrying = async {
        until_grace(&provider, &pod, 30).await;
        join!(provider.stop_within(WEB, Duration::from_secs(2)), until_grace(&provider, &pod, 2));
    };
    join!(provider.stop(WEB), hurrying);
}

#[tokio::test(start_paused = true)]
async fn stop_ends_although_the_machine_of_the_pod_is_lost() {
    let (provider, pod) = Provider::running(web()).await;
    provider.kubelet.ends_pods(false);
    provider.stop(WEB).await;
    assert_eq!(provider.api.find(&pod), None);
}

#[tokio::test(start_paused = true)]
async fn stop_repeats_a_refused_deletion() {
    let (provider, pod) = Provider::running(web()).await;
    let faults = provider.fail(3, "DELETE", &pod, Fault::Refused(500));
    provider.stop(WEB).await;
    assert_eq!((faults(), provider.api.find(&pod)), (3, None));
}

#[tokio::test(start_paused = true)]
async fn stop_notices_the_end_of_a_pod_without_the_watch() {
    let (provider, _) = Provider::running(web_with(|spec| spec.pod.grace_seconds = Some(3600))).await;
    provider.api.stall_watches();
    provider.stop_within(WEB, Duration::from_secs(3600)).await;
    assert_eq!(provider.end(WEB).await, Status::Stopped);
}

#[tokio::test(start_paused = true)]
async fn workload_that_is_stopped_during_its_back_off_gets_no_new_pod() {
    let (provider, pod) = Provider::running(web()).await;
    provider.remove(&pod);
    provider.back_off(WEB).await;
    provider.stop(WEB).await;
    pass(60).await;
    assert_eq!((provider.calls("POST", "/pods?"), provider.statuses(WEB).pop()), (1, Some(Status::Stopped)));
}

#[tokio::test(start_paused = true)]
async fn sweep_stops_the_workloads_that_it_does_not_keep() {
    let (provider, web) = Provider::running(web()).await;
    let cache = provider.run(workload("shop/cache")).await;
    soon(provider.driver.sweep(&BTreeSet::from([WEB.to_owned()]))).await;
    assert_eq!(provider.driver.running(), [WEB]);
    assert!(provider.stays(&web));
    assert!(provider.api.find(&cache).is_none());
}

#[tokio::test(start_paused = true)]
async fn start_and_stop_of_a_workload_are_changes() {
    let provider = Provider::new().await;
    let mut changes = provider.driver.changes();
    provider.run(web()).await;
    assert!(changes.has_changed().unwrap());
    changes.mark_unchanged();
    provider.stop(WEB).await;
    assert!(changes.has_changed().unwrap());
}

#[tokio::test(start_paused = true)]
async fn own_grace_period_extends_no_limit_beyond_that_of_the_provider() {
    for (own, expected) in [(Some(3600), 10), (None, 10), (Some(3), 3)] {
        let mut setup = crate::provider::Setup::new();
        setup.config.longest_grace = Duration::from_secs(10);
        let provider = setup.start().await;
        let pod = provider.run(web_with(|spec| spec.pod.grace_seconds = own)).await;
        assert_eq!(provider.object(&pod)["spec"]["terminationGracePeriodSeconds"], expected);
    }
}

#[tokio::test(start_paused = true)]
async fn wait_before_a_stop_fits_into_the_grace_period_of_the_provider() {
    let mut setup = crate::provider::Setup::new();
    setup.config.longest_grace = Duration::from_secs(10);
    let provider = setup.start().await;
    let wait = Some(rear_proto::pod::PreStop::Sleep(15));
    let pod = provider.run(web_with(|spec| spec.pod.containers[0].pre_stop = wait)).await;
    assert_eq!(provider.object(&pod)["spec"]["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"], 10);
}

#[tokio::test(start_paused = true)]
async fn halt_fails_while_a_pod_of_an_earlier_run_may_be_running() {
    let (mut provider, pod) = Provider::running(web()).await;
    provider.restart().await;
    let _ = provider.fail(1, "DELETE", &pod, Fault::Refused(500));
    let halt = || soon(provider.driver.stop(WEB, Duration::ZERO, ContainerFiles::Keep));
    halt().await.unwrap_err();
    assert_eq!((halt().await.unwrap().data, provider.api.find(&pod)), (None, None));
}

#[tokio::test(start_paused = true)]
async fn halt_returns_the_log_with_the_lines_of_the_earlier_run() {
    let provider = Provider::new().await;
    let options = PodOptions {
        earlier_log: vec![LogLine { seq: 7, stderr: false, text: "saved".to_owned() }],
        ..PodOptions::default()
    };
    provider.start_with(web(), options).await;
    let log = soon(provider.driver.stop(WEB, Duration::ZERO, ContainerFiles::Keep)).await.unwrap().log;
    assert_eq!((log[0].seq, log[0].text.as_str()), (0, "saved"));
}

#[tokio::test(start_paused = true)]
async fn halt_returns_the_lines_of_the_shutdown() {
    let (provider, pod) = Provider::running(web()).await;
    provider.kubelet.ends_pods(false);
    let halting = provider.driver.stop(WEB, Duration::from_secs(7), ContainerFiles::Keep);
    let (halted, ()) = join!(soon(halting), async {
        until_grace(&provider, &pod, 7).await;
        provider.api.print(&pod, "main", "goodbye");
        provider.remove(&pod);
    });
    assert_eq!(halted.unwrap().log[0].text, "goodbye");
}

#[tokio::test(start_paused = true)]
async fn pod_without_restarts_runs_again_after_a_deletion_if_it_resumes() {
    let (provider, pod) = Provider::running(job()).await;
    let options = DataOptions { resumes: true, ..DataOptions::default() };
    provider.driver.adjust(WEB, options).await;
    provider.remove(&pod);
    assert_eq!(provider.back_off(WEB).await.cause, Some(Cause::Lost));
    provider.scheduled(WEB).await;
}
