//! The status of a workload, from its start to its end.

use driver::backend::{Backend as _, Start};
use driver::pod::PodSpec;
use driver::spec::Restart;
use driver::{Cause, Reason, StartError, Status};
use rear_proto::pod::{ContainerEnd, ContainerReport, ContainerState, PodReport};
use serde_json::json;

use crate::provider::{Provider, WEB, failed, job, pass, soon, web};

/// The kubelet's message for a pod that has filled its disk.
const DISK_FULL: &str = "Pod ephemeral local storage usage exceeds the total limit of containers 256Mi.";

async fn report(provider: &Provider, is_wanted: impl FnMut(&PodReport) -> bool) -> PodReport {
    soon(provider.driver.containers(WEB).unwrap().wait_for(is_wanted)).await.unwrap().clone()
}

/// Waits until a workload runs in a new pod, and returns the reason for that.
async fn replaced(provider: &Provider) -> Reason {
    let reason = provider.back_off(WEB).await;
    provider.kubelet.run(&provider.scheduled(WEB).await, true);
    provider.until_status(WEB, &Status::Running).await;
    assert_eq!(provider.calls("POST", "/pods?"), 2);
    reason
}

#[tokio::test(start_paused = true)]
async fn workload_runs_only_while_its_pod_is_ready() {
    let provider = Provider::new().await;
    let pod = provider.schedule(web()).await;
    provider.kubelet.run(&pod, false);
    report(&provider, |report| report.containers.iter().any(|container| container.has_started)).await;
    assert_eq!((provider.statuses(WEB), provider.driver.running()), (vec![Status::Starting], vec![WEB.to_owned()]));
    provider.kubelet.run(&pod, true);
    provider.until_status(WEB, &Status::Running).await;
    provider.kubelet.run(&pod, false);
    provider.until_status(WEB, &Status::Starting).await;
}

#[tokio::test(start_paused = true)]
async fn change_of_a_pod_without_a_new_status_is_no_event() {
    let (provider, pod) = Provider::running(web()).await;
    provider.api.edit(&pod, |pod| pod["status"]["containerStatuses"][0]["restartCount"] = json!(1));
    report(&provider, |report| report.containers[0].restarts == 1).await;
    pass(60).await;
    assert_eq!(provider.statuses(WEB), [Status::Starting, Status::Running]);
}

#[tokio::test(start_paused = true)]
async fn id_is_taken_until_its_workload_is_stopped() {
    let (provider, pod) = Provider::running(job()).await;
    provider.kubelet.exit(&pod, 0);
    provider.end(WEB).await;
    assert_eq!(provider.driver.start(Start::Pod(job())).await, Err(StartError::AlreadyExists(WEB.to_owned())));
    provider.stop(WEB).await;
    assert_eq!(provider.driver.start(Start::Pod(job())).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn finished_job_reports_its_result_and_frees_its_machine() {
    for (end, status) in [
        (json!({"exitCode": 0}), Status::Succeeded),
        (json!({"exitCode": 3, "reason": "Error"}), failed(Cause::Exited(3), "exited with code 3")),
        (
            json!({"exitCode": 137, "reason": "OOMKilled"}),
            failed(Cause::OutOfMemory, "out of memory: its limit is 64Mi"),
        ),
    ] {
        let (provider, pod) = Provider::running(job()).await;
        provider.kubelet.end(&pod, end);
        assert_eq!(provider.end(WEB).await, status);
        assert_eq!((provider.api.find(&pod), provider.driver.running()), (None, Vec::new()));
    }
}

#[tokio::test(start_paused = true)]
async fn kubelet_restarts_an_ended_container_in_the_same_pod() {
    for (restart, code, text) in
        [(Restart::OnFailure, 3, "exited with code 3"), (Restart::Always, 0, "finished successfully")]
    {
        let (provider, pod) = Provider::running(PodSpec { restart, ..web() }).await;
        provider.kubelet.exit(&pod, code);
        assert_eq!(provider.back_off(WEB).await, Reason::new(Cause::Exited(code), text));
        provider.kubelet.run(&pod, true);
        provider.until_status(WEB, &Status::Running).await;
        assert_eq!(provider.calls("POST", "/pods?"), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn workload_fails_if_another_attempt_cannot_start_its_container() {
    for (reason, message, text) in [
        (
            "ErrImagePull",
            "mirror.corp/web:1: not found",
            "cannot get image 'docker.io/library/web:1': its registry has no such image",
        ),
        (
            "RunContainerError",
            "/run/runc: exec: \"pyton\": executable file not found in $PATH: unknown",
            "cannot start container 'main': exec: \"pyton\": executable file not found in $PATH",
        ),
        ("InvalidImageName", "", "cannot get image 'docker.io/library/web:1'"),
        (
            "InvalidImageName",
            "invalid reference format",
            "cannot get image 'docker.io/library/web:1': that isn't a valid name of an image",
        ),
        (
            "CreateContainerConfigError",
            "container has runAsNonRoot and image will run as root",
            "cannot start container 'main'",
        ),
    ] {
        let provider = Provider::new().await;
        provider.kubelet.wait(&provider.schedule(web()).await, reason, message);
        assert_eq!(provider.end(WEB).await, failed(Cause::NotStarted, text));
    }
}

#[tokio::test(start_paused = true)]
async fn workload_waits_for_a_registry_that_does_not_respond() {
    let provider = Provider::new().await;
    let pod = provider.schedule(job()).await;
    provider.kubelet.wait(&pod, "ImagePullBackOff", "dial tcp: i/o timeout");
    assert_eq!(
        provider.back_off(WEB).await,
        Reason::new(
            Cause::NotStarted,
            "cannot get image 'docker.io/library/web:1': the provider can't reach its registry"
        )
    );
    provider.kubelet.run(&pod, true);
    provider.until_status(WEB, &Status::Running).await;
}

#[tokio::test(start_paused = true)]
async fn workload_beyond_its_time_limit_is_not_restarted() {
    let (provider, pod) = Provider::running(web()).await;
    provider.kubelet.fail(&pod, "DeadlineExceeded", "Pod was active on the node longer than the specified deadline");
    assert_eq!(provider.end(WEB).await, failed(Cause::TimeLimit, "exceeded its time limit"));
}

#[tokio::test(start_paused = true)]
async fn full_disk_ends_a_job_and_gives_a_service_a_new_pod() {
    let reason = Reason::new(Cause::DiskLimit, "exceeded its disk limit");
    let (provider, pod) = Provider::running(job()).await;
    provider.kubelet.fail(&pod, "Evicted", DISK_FULL);
    assert_eq!(provider.end(WEB).await, Status::Failed { reason: reason.clone() });
    let (provider, pod) = Provider::running(web()).await;
    provider.kubelet.fail(&pod, "Evicted", DISK_FULL);
    assert_eq!(replaced(&provider).await, reason);
}

#[tokio::test(start_paused = true)]
async fn evicted_pod_is_replaced() {
    let (provider, pod) = Provider::running(web()).await;
    provider.kubelet.fail(&pod, "Evicted", "The node was low on resource: memory.");
    assert_eq!(
        replaced(&provider).await,
        Reason::new(Cause::Lost, "the cluster has ended the workload's pod: Evicted")
    );
}

#[tokio::test(start_paused = true)]
async fn pod_that_somebody_removes_is_replaced() {
    let (provider, pod) = Provider::running(web()).await;
    provider.remove(&pod);
    assert_eq!(replaced(&provider).await, Reason::new(Cause::Lost, "the cluster removed its pod"));
}

#[tokio::test(start_paused = true)]
async fn pod_on_a_lost_machine_is_replaced_without_its_kubelet() {
    let (provider, pod) = Provider::running(web()).await;
    provider.kubelet.ends_pods(false);
    provider.api.delete(&pod, &json!({})).unwrap();
    assert!(!report(&provider, |report| !report.is_ready).await.containers[0].is_ready);
    assert_eq!(replaced(&provider).await, Reason::new(Cause::Lost, "the cluster is removing the workload's pod"));
}

#[tokio::test(start_paused = true)]
async fn job_whose_pod_is_lost_does_not_run_twice() {
    let (provider, pod) = Provider::running(job()).await;
    provider.remove(&pod);
    assert_eq!(provider.end(WEB).await, failed(Cause::Lost, "the cluster removed its pod"));
    pass(60).await;
    assert_eq!(provider.calls("POST", "/pods?"), 1);
}

#[tokio::test(start_paused = true)]
async fn report_has_the_state_and_the_last_end_of_each_container() {
    let (provider, pod) = Provider::running(web()).await;
    let started = "2027-01-15T08:00:00Z";
    let ended = "2027-01-15T08:00:09Z";
    let end =
        json!({"exitCode": 3, "reason": "Error", "message": "no database", "startedAt": started, "finishedAt": ended});
    provider.kubelet.end(&pod, end);
    provider.kubelet.run(&pod, true);
    let reason = "Error".to_owned();
    let message = "no database".to_owned();
    let expected = ContainerReport {
        name: "main".to_owned(),
        image_id: "sha256:1".to_owned(),
        is_ready: true,
        has_started: true,
        restarts: 1,
        state: ContainerState::Running { since: 1_800_000_000 },
        last_end: Some(ContainerEnd { code: 3, reason, message, started: 1_800_000_000, ended: 1_800_000_009 }),
    };
    assert_eq!(
        report(&provider, |report| report.is_ready && report.containers[0].restarts == 1).await.containers,
        [expected]
    );
}

#[tokio::test(start_paused = true)]
async fn report_has_no_messages_about_the_machines_of_the_provider() {
    let (provider, pod) = Provider::running(web()).await;
    provider.kubelet.end(&pod, json!({"exitCode": 128, "reason": "StartError", "message": "/var/lib/kubelet is full"}));
    let container = report(&provider, |report| !report.is_ready).await.containers.remove(0);
    assert_eq!(container.state, ContainerState::Waiting { reason: "CrashLoopBackOff".to_owned() });
    assert_eq!(
        container.last_end,
        Some(ContainerEnd { code: 128, reason: "StartError".to_owned(), ..Default::default() })
    );
}
