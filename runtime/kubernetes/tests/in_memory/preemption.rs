//! Priorities, and sold capacity that loses its room. The tests preempt pods as the scheduler does.

use std::time::Duration;

use driver::data::PodOptions;
use driver::pod::PodSpec;
use driver::{Cause, Status};
use kernel::{Quantity, Span};
use kubernetes::Displacement;
use memory_cluster::{NODES, PODS};
use rear_proto::pod::{Check, Probe};
use serde_json::{Value, json};

use crate::placeholders::add_rival;
use crate::provider::{Provider, Setup, WEB, add_foreign_pod, add_machine, job, on, pass, room, soon, web};

const CLASSES: &str = "/apis/scheduling.k8s.io/v1/priorityclasses";

async fn with_classes() -> Provider {
    let mut setup = Setup::new();
    for (name, value) in [("guest", -5), ("firm", 100), ("reclaim", 100)] {
        setup.api.create(&format!("{CLASSES}/{name}"), json!({"value": value})).unwrap();
    }
    let classes = &mut setup.config.priority_classes;
    [classes.guest, classes.firm, classes.reclaim] = ["guest", "firm", "reclaim"].map(|name| Some(name.to_owned()));
    setup.start().await
}

async fn start_guest(provider: &Provider, spec: PodSpec) {
    let options = PodOptions { notice: Some(Span::secs(120)), ..PodOptions::default() };
    provider.start_with(PodSpec { place: on("a"), ..spec }, options).await;
}

async fn run_guest(provider: &Provider, spec: PodSpec) -> String {
    start_guest(provider, spec).await;
    let pod = provider.scheduled(WEB).await;
    provider.kubelet.run(&pod, true);
    provider.until_status(WEB, &Status::Running).await;
    pod
}

fn preempt(provider: &Provider, pod: &str) {
    provider.kubelet.ends_pods(false);
    let condition = json!({"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"});
    provider.api.edit(pod, |pod| pod["status"]["conditions"].as_array_mut().unwrap().push(condition));
    provider.api.delete(pod, &json!({})).unwrap();
}

/// Returns the class of each pod whose path contains a text.
fn classes(provider: &Provider, part: &str) -> Vec<Value> {
    let paths = provider.api.paths(PODS).into_iter().filter(|path| path.contains(part));
    paths.map(|path| provider.object(&path)["spec"]["priorityClassName"].take()).collect()
}

fn displacement(provider: &Provider, id: &str) -> Option<Displacement> {
    provider.driver.displacements().borrow().get(id).copied()
}

async fn until_displacement(provider: &Provider, id: &str, state: Option<Displacement>) {
    soon(provider.driver.displacements().wait_for(|all| all.get(id).copied() == state)).await.unwrap();
}

/// Holds the contract `shop` as often as the daemon would in some seconds.
async fn keep_holding(provider: &Provider, cpu_millis: u64, pods: u64, seconds: u64) {
    let mut placeholder = room("shop", cpu_millis);
    placeholder.resources.pods = Quantity::units(pods);
    for _ in 0..seconds / 5 {
        provider.hold(&[&placeholder]).await;
        pass(5).await;
    }
}

#[tokio::test(start_paused = true)]
async fn guest_has_a_low_priority_and_its_notice_to_stop_except_after_a_probe() {
    let provider = with_classes().await;
    let mut spec = web();
    let probe = Probe { check: Check::Tcp { port: 80 }, delay: 0, period: 1, timeout: 1, failures: 1, successes: 1 };
    spec.pod.containers[0].liveness_probe = Some(probe);
    let pod = provider.object(&run_guest(&provider, spec).await)["spec"].take();
    assert_eq!((&pod["priority"], &pod["terminationGracePeriodSeconds"]), (&json!(-5), &json!(120)));
    assert_eq!(pod["containers"][0]["livenessProbe"]["terminationGracePeriodSeconds"], 30);
}

#[tokio::test(start_paused = true)]
async fn placeholders_have_the_priority_of_their_contract() {
    for (guest, class) in [("shop", "guest"), ("blog", "firm")] {
        let provider = with_classes().await;
        provider.driver.hold(vec![room("shop", 1000)], [guest.to_owned()].into()).await.unwrap();
        assert_eq!(classes(&provider, "/room-"), [class]);
    }
}

#[tokio::test(start_paused = true)]
async fn guest_runs_although_its_class_is_missing() {
    let provider = with_classes().await;
    provider.remove(&format!("{CLASSES}/guest"));
    run_guest(&provider, web()).await;
    assert_eq!(classes(&provider, "/web"), [Value::Null]);
}

#[tokio::test(start_paused = true)]
async fn pod_of_an_earlier_version_runs_on_without_a_class() {
    let (mut provider, pod) = Provider::running(PodSpec { place: on("a"), ..web() }).await;
    let first = provider.uid(&pod);
    provider.restart_with(|setup| setup.config.priority_classes.guest = Some("guest".to_owned())).await;
    start_guest(&provider, web()).await;
    provider.until_status(WEB, &Status::Running).await;
    assert!(provider.uid(&pod) == first);
    assert!(provider.stays(&pod));
}

#[tokio::test(start_paused = true)]
async fn preempted_guest_serves_until_it_exits_and_gets_no_new_pod() {
    let provider = with_classes().await;
    let pod = run_guest(&provider, web()).await;
    preempt(&provider, &pod);
    until_displacement(&provider, WEB, Some(Displacement::Preempted)).await;
    pass(100).await;
    assert_eq!(provider.statuses(WEB).pop(), Some(Status::Running));
    assert_eq!(provider.object(&pod)["metadata"]["deletionGracePeriodSeconds"], 120);
    provider.kubelet.ends_pods(true);
    let reason = provider.back_off(WEB).await;
    assert!(reason.cause == Some(Cause::Lost), "{reason}");
    assert!(reason.text().contains("preempted"), "{reason}");
    pass(600).await;
    assert_eq!(provider.pod_of(WEB), None);
    provider.stop(WEB).await;
    assert_eq!(displacement(&provider, WEB), None);
}

#[tokio::test(start_paused = true)]
async fn preempted_guest_that_must_not_run_twice_fails() {
    let provider = with_classes().await;
    preempt(&provider, &run_guest(&provider, job()).await);
    until_displacement(&provider, WEB, Some(Displacement::Preempted)).await;
    provider.kubelet.ends_pods(true);
    assert_eq!(provider.end(WEB).await.cause(), Some(Cause::Lost));
}

#[tokio::test(start_paused = true)]
async fn preempted_pod_of_a_firm_contract_is_replaced() {
    let (provider, pod) = Provider::running(web()).await;
    preempt(&provider, &pod);
    provider.back_off(WEB).await;
    provider.kubelet.ends_pods(true);
    provider.scheduled(WEB).await;
    assert_eq!(displacement(&provider, WEB), None);
}

#[tokio::test(start_paused = true)]
async fn pod_without_room_is_overdue_after_a_minute_however_often_it_is_replaced() {
    let provider = with_classes().await;
    let database = add_foreign_pod(&provider.api, "database", "a", "4");
    provider.start(PodSpec { place: on("a"), ..web() }).await;
    pass(59).await;
    assert_eq!((displacement(&provider, WEB), provider.calls("POST", "/pods?")), (Some(Displacement::Waiting), 3));
    pass(2).await;
    assert_eq!(displacement(&provider, WEB), Some(Displacement::Overdue));
    provider.remove(&database);
    until_displacement(&provider, WEB, None).await;
}

#[tokio::test(start_paused = true)]
async fn firm_pod_preempts_only_after_it_has_lost_its_room_and_waits_for_its_victims() {
    let provider = with_classes().await;
    add_machine(&provider.api, "b", |_| ());
    let database = add_foreign_pod(&provider.api, "database", "a", "4");
    provider.start(PodSpec { place: on("a"), ..web() }).await;
    provider.back_off(WEB).await;
    assert_eq!(classes(&provider, "/web"), ["firm"]);
    provider.until("the pod may preempt", || classes(&provider, "/web") == ["reclaim"]).await;
    provider.api.edit(&provider.pod_of(WEB).unwrap(), |pod| pod["status"]["nominatedNodeName"] = json!("a"));
    pass(30).await;
    provider.remove(&database);
    let pod = provider.scheduled(WEB).await;
    assert_eq!(provider.object(&pod)["spec"]["nodeName"], "a");
    provider.kubelet.run(&pod, true);
    provider.until_status(WEB, &Status::Running).await;
    provider.remove(&pod);
    provider.until("its successor doesn't preempt", || classes(&provider, "/web") == ["firm"]).await;
}

#[tokio::test(start_paused = true)]
async fn nobody_preempts_as_a_guest_or_on_another_machine() {
    for is_guest in [true, false] {
        let provider = with_classes().await;
        add_foreign_pod(&provider.api, "database", "a", "4");
        if is_guest {
            start_guest(&provider, web()).await;
        } else {
            provider.start(PodSpec { place: on("drained"), ..web() }).await;
        }
        until_displacement(&provider, WEB, Some(Displacement::Overdue)).await;
        assert_eq!(provider.calls("POST", "/pods?"), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn worker_on_a_drained_machine_stays_reachable_until_it_exits() {
    let setup = Setup::inside();
    let provider = setup.start().await;
    let mut spec = web();
    spec.pod.containers[0].worker = true;
    spec.pod.containers[0].command = vec!["true".to_owned()];
    let pod = provider.run(spec).await;
    provider.kubelet.ends_pods(false);
    provider.api.edit(&format!("{NODES}/a"), |node| node["spec"]["unschedulable"] = json!(true));
    provider.api.delete(&pod, &json!({})).unwrap();
    pass(10).await;
    assert_eq!(provider.statuses(WEB).pop(), Some(Status::Running));
    provider.kubelet.ends_pods(true);
    until_displacement(&provider, WEB, Some(Displacement::Overdue)).await;
    provider.stop_within(WEB, Duration::ZERO).await;
}

#[tokio::test(start_paused = true)]
async fn placeholder_without_room_tries_to_reclaim_it_and_is_then_overdue() {
    let provider = with_classes().await;
    let database = add_foreign_pod(&provider.api, "database", "a", "4");
    keep_holding(&provider, 1000, 2, 60).await;
    assert_eq!((classes(&provider, "/room-"), provider.calls("POST", "/pods?")), (vec![json!("reclaim")], 2));
    assert_eq!(displacement(&provider, "shop"), Some(Displacement::Waiting));
    keep_holding(&provider, 1000, 2, 10).await;
    assert_eq!(displacement(&provider, "shop"), Some(Displacement::Overdue));
    provider.remove(&database);
    keep_holding(&provider, 1000, 2, 10).await;
    assert_eq!(displacement(&provider, "shop"), None);
}

#[tokio::test(start_paused = true)]
async fn contract_does_not_miss_a_rest_that_no_pod_could_use() {
    for (pods, expected) in [(1, None), (2, Some(Displacement::Overdue)), (0, Some(Displacement::Overdue))] {
        let (provider, _) = Provider::running(PodSpec { place: on("a"), ..web() }).await;
        add_foreign_pod(&provider.api, "database", "a", "3500m");
        keep_holding(&provider, 600, pods, 80).await;
        assert_eq!(displacement(&provider, "shop"), expected, "{pods}");
    }
}

#[tokio::test(start_paused = true)]
async fn room_that_the_scheduler_clears_for_an_own_pod_is_not_offered() {
    let provider = with_classes().await;
    run_guest(&provider, web()).await;
    let rival = add_rival(&provider, "4");
    provider.api.edit(&rival, |pod| pod["status"]["nominatedNodeName"] = json!("a"));
    let mut machines = provider.driver.machines();
    soon(machines.wait_for(|all| all.iter().flatten().all(|machine| machine.free.cpu.is_zero()))).await.unwrap();
}
