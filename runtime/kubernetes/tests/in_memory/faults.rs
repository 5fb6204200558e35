//! Failures of the API server.

use driver::pod::PodSpec;
use driver::{Cause, Reason, Status};
use memory_cluster::{Fault, NAMESPACES, PODS};
use rear_proto::pod::{File, Value, Volume, VolumeSource};

use crate::provider::{Provider, WEB, failed, job, pass, web, with_volume};

/// Returns a workload that needs objects of all kinds.
fn complete() -> PodSpec {
    let mut spec = with_volume(VolumeSource::Kept { size: 1 });
    let files = vec![File { path: "name".to_owned(), content: Value::PodName, mode: 0o644 }];
    spec.pod.volumes.push(Volume { name: "settings".to_owned(), source: VolumeSource::Files { files } });
    spec
}

/// Returns whether a call is one of those that start a workload.
fn is_for_start(call: &str) -> bool {
    call.contains("/namespaces") && !call.contains("/log")
}

#[tokio::test(start_paused = true)]
async fn workload_gets_the_same_objects_whichever_call_of_its_start_fails() {
    let provider = Provider::new().await;
    let before = provider.api.calls().borrow().len();
    provider.run(complete()).await;
    let calls = provider.api.calls().borrow()[before..].iter().filter(|call| is_for_start(call)).count();
    let expected: Vec<_> = provider.api.all().into_keys().collect();
    assert!(calls > 10);
    for fault in [Fault::Refused(500), Fault::Lost] {
        for failing in 0..calls {
            let provider = Provider::new().await;
            let mut numbers = 0..;
            provider.api.fail(move |call| (is_for_start(call) && numbers.next() == Some(failing)).then_some(fault));
            provider.run(complete()).await;
            assert_eq!(provider.api.all().into_keys().collect::<Vec<_>>(), expected, "{fault:?} in call {failing}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn pauses_between_failed_starts_double_up_to_the_longest() {
    let provider = Provider::new().await;
    let _ = provider.fail(4, "POST", NAMESPACES, Fault::Explained(500, "etcd at 10.0.0.7 has no leader"));
    provider.run(web()).await;
    let pause = |status| if let Status::BackingOff { reason, delay } = status { Some((reason, delay)) } else { None };
    let reason = Reason::new(Cause::NotStarted, "the provider's cluster does not respond as expected");
    let expected = [1, 2, 4, 4].map(|seconds| (reason.clone(), kernel::Span::secs(seconds)));
    assert_eq!(provider.statuses(WEB).into_iter().filter_map(pause).collect::<Vec<_>>(), expected);
}

#[tokio::test(start_paused = true)]
async fn job_whose_creation_has_no_response_gets_only_one_pod() {
    let provider = Provider::new().await;
    let faults = provider.fail(1, "POST", "/pods", Fault::Lost);
    provider.run(job()).await;
    assert_eq!((faults(), provider.calls("POST", "/pods?")), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn start_is_repeated_after_a_conflict() {
    let provider = Provider::new().await;
    let faults =
        provider.fail(1, "POST", "/pods", Fault::Explained(409, "Operation cannot be fulfilled on resourcequotas"));
    provider.run(job()).await;
    assert_eq!(faults(), 1);
}

#[tokio::test(start_paused = true)]
async fn start_is_repeated_if_the_api_server_never_responds() {
    let provider = Provider::new().await;
    let faults = provider.fail(1, "POST", NAMESPACES, Fault::Silence);
    provider.run(web()).await;
    assert_eq!(faults(), 1);
}

#[tokio::test(start_paused = true)]
async fn lasting_refusal_fails_the_workload_without_the_words_of_the_cluster() {
    for (status, message, why) in [
        (422, "spec.hostname: Invalid value", ""),
        (400, "admission webhook \"policy.corp\" denied the request", ""),
        (403, "violates PodSecurity \"restricted:latest\"", " (PodSecurity)"),
        (403, "unable to validate against any security context constraint", " (security context constraint)"),
    ] {
        let provider = Provider::new().await;
        let _ = provider.fail(1, "POST", "/pods", Fault::Explained(status, message));
        provider.start(web()).await;
        let text = format!("the provider's cluster refuses the pod{why}");
        assert_eq!(provider.end(WEB).await, failed(Cause::NotStarted, &text));
    }
}

#[tokio::test(start_paused = true)]
async fn workload_fails_if_its_runtime_class_is_gone() {
    let provider = Provider::new().await;
    provider.start(PodSpec { oci_runtime: Some("kata".to_owned()), ..web() }).await;
    let text = "the provider's cluster refuses the pod (RuntimeClass)";
    assert_eq!(provider.end(WEB).await, failed(Cause::NotStarted, text));
}

#[tokio::test(start_paused = true)]
async fn workload_runs_on_while_the_api_server_is_down() {
    let (provider, pod) = Provider::running(job()).await;
    provider.api.fail(|_| Some(Fault::Refused(503)));
    provider.api.close_watches();
    provider.api.close_logs();
    pass(600).await;
    assert_eq!(provider.statuses(WEB), [Status::Starting, Status::Running]);
    provider.kubelet.exit(&pod, 0);
    provider.api.fail(|_| None);
    assert_eq!(provider.end(WEB).await, Status::Succeeded);
}

#[tokio::test(start_paused = true)]
async fn end_of_a_pod_is_noticed_after_the_watch_has_missed_it() {
    let (provider, pod) = Provider::running(job()).await;
    provider.api.stall_watches();
    provider.kubelet.exit(&pod, 3);
    provider.api.expire_watches();
    assert_eq!(provider.end(WEB).await.cause(), Some(Cause::Exited(3)));
}

#[tokio::test(start_paused = true)]
async fn removal_of_a_pod_is_noticed_after_the_watch_has_missed_it() {
    let (provider, pod) = Provider::running(job()).await;
    provider.api.stall_watches();
    provider.remove(&pod);
    provider.api.expire_watches();
    assert_eq!(provider.end(WEB).await.cause(), Some(Cause::Lost));
}

#[tokio::test(start_paused = true)]
async fn removal_of_a_pod_is_noticed_although_the_first_check_fails() {
    let (provider, pod) = Provider::running(job()).await;
    let faults = provider.fail(1, "GET", &pod, Fault::Refused(500));
    provider.remove(&pod);
    assert_eq!((provider.end(WEB).await.cause(), faults()), (Some(Cause::Lost), 1));
}

#[tokio::test(start_paused = true)]
async fn pod_that_is_newer_than_a_list_does_not_count_as_lost() {
    let provider = Provider::new().await;
    provider.api.stall_watches();
    provider.api.create(&format!("{NAMESPACES}/other"), serde_json::json!({})).unwrap();
    let lists = || {
        provider
            .api
            .calls()
            .borrow()
            .iter()
            .filter(|call| call.contains("labelSelector") && !call.contains("watch"))
            .count()
    };
    let before = lists();
    let _ = provider.fail(usize::MAX, "GET", PODS, Fault::Late(std::time::Duration::from_secs(5)));
    provider.api.expire_watches();
    provider.until("the driver has asked for a list", || lists() > before).await;
    let pod = provider.schedule(job()).await;
    pass(60).await;
    provider.kubelet.run(&pod, true);
    provider.until_status(WEB, &Status::Running).await;
    assert_eq!(provider.statuses(WEB), [Status::Starting, Status::Running]);
}
