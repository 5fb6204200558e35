//! Intents that only buy capacity, and those that run in it.

use rear_proto::pod::{Container, Pod};

use super::*;
use crate::intent::Image;

const POD: IntentId = IntentId([5; 16]);

fn capacity() -> Intent {
    let intent = intent(&[("web", 1)]);
    let resources = kernel::Resources { pods: kernel::Quantity::units(10), ..intent.workloads[0].workload.resources };
    Intent { workloads: Vec::new(), capacity: Some(resources), ..intent }
}

fn pod() -> Intent {
    let mut intent = intent(&[("web", 1)]);
    let container = Container { name: "web".into(), image: "nginx:1.27".into(), ..Container::default() };
    intent.workloads[0].workload.image = Image::Pod(Box::new(Pod::single(container)));
    Intent { within: Some(ID), ..intent }
}

fn submit(harness: &mut Harness, id: IntentId, intent: Intent) -> Vec<String> {
    requests_in(&harness.handle(Input::Submit { ticket: Ticket(1), id, intent, contract: None }))
}

/// Returns a manager with capacity under contract 4, and a pod that uses it.
fn with_pod() -> Harness {
    let mut harness = Harness::new();
    assert_eq!(submit(&mut harness, ID, capacity()), ["acquire 1 Direct", "respond 1"]);
    let out = harness.handle(ready(RequestId(1), 4));
    assert_eq!((requests_in(&out), harness.view().phase), (Vec::new(), Phase::Running));
    assert_eq!(submit(&mut harness, POD, pod()), ["deploy 2 web contract 4", "respond 1"]);
    harness
}

#[test]
fn a_pod_in_bought_capacity_buys_nothing_and_leaves_the_rest_to_others() {
    let mut harness = with_pod();
    let out = harness.handle(Input::Delete { ticket: Ticket(1), id: POD, deletes_data: false });
    assert_eq!(requests_in(&out), ["undeploy 2 web contract 4", "respond 1"]);
    harness.handle(Input::Manager(ToOrchestrator::Undeployed { request: RequestId(2), is_confirmed: true }));
    harness.handle(Input::Manager(ToOrchestrator::Released { request: RequestId(2) }));
    assert_eq!(harness.manager.phase(&POD), Some(Phase::Deleted));
    assert_eq!(harness.view().phase, Phase::Running);
}

#[test]
fn capacity_is_released_without_stopping_a_workload_and_its_pods_fail() {
    let mut harness = with_pod();
    let out = harness.handle(Input::Delete { ticket: Ticket(1), id: ID, deletes_data: false });
    assert_eq!(requests_in(&out), ["release 1", "undeploy 2 web contract 4", "respond 1"]);
    assert_eq!(harness.manager.phase(&POD), Some(Phase::Failed));
    let refused = submit(&mut harness, IntentId([6; 16]), pod());
    assert!(refused[0].contains("has no capacity"), "{refused:?}");
}

#[test]
fn capacity_that_loses_its_contract_fails_and_its_pods_end_with_it() {
    let mut harness = with_pod();
    assert_eq!(requests_in(&harness.handle(ended(RequestId(1)))), Vec::<String>::new());
    assert_eq!(harness.view().phase, Phase::Failed);
    assert_ne!(harness.manager.phase(&POD), Some(Phase::Failed), "its user may end it in order");
    let out = requests_in(&harness.handle(Input::Delete { ticket: Ticket(1), id: ID, deletes_data: false }));
    assert_eq!(out, ["release 1", "undeploy 2 web contract 4", "respond 1"]);
}

#[test]
fn pods_continue_after_a_restart_once_their_capacity_is_confirmed() {
    let mut harness = with_pod();
    harness.handle(Input::Manager(ToOrchestrator::Status { request: RequestId(2), status: Status::Running }));
    let out = requests_in(&harness.restart());
    assert!(out.iter().all(|request| request.starts_with("adopt")), "{out:?}");
    assert!(out.len() == 1, "{out:?}");
    let adopted = out[0].split(' ').nth(1).and_then(|number| number.parse().ok()).unwrap();
    let out = requests_in(&harness.handle(ready(RequestId(adopted), 4)));
    assert!(matches!(&*out, [deploy] if deploy.starts_with("deploy") && deploy.ends_with("web contract 4")), "{out:?}");
}

#[test]
fn a_notice_for_a_pod_counts_for_its_capacity() {
    let mut harness = with_pod();
    assert!(!harness.manager.has_notice(ID));
    let cause = rear_proto::lending::NoticeCause::Pause;
    harness.handle(Input::Manager(ToOrchestrator::Notice { request: RequestId(2), left: Span::secs(120), cause }));
    assert!(harness.manager.has_notice(ID));
}
