//! Providers that accept a workload and don't start it.

use kernel::Quantity;
use rear_proto::{
    pod::{Volume, VolumeSource},
    workload::Restart,
};

use super::*;
use crate::intent::Image;

/// Gives the request a place on a contract.
fn place(harness: &mut Harness, request: RequestId, number: u8) {
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    harness.handle(ready(request, number));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Starting }));
}

/// Wakes the manager until it sends a request; returns the minutes until then, and the requests.
fn wait(harness: &mut Harness) -> (u64, Vec<String>) {
    let began = harness.now;
    let requests = (0..100).map(|_| requests_in(&harness.wake())).find(|requests| !requests.is_empty());
    (harness.now.since(began).as_secs() / 60, requests.unwrap_or_default())
}

#[test]
fn a_replica_leaves_a_provider_that_does_not_start_it_and_gives_the_next_one_twice_the_time() {
    let mut harness = Harness::new();
    let request = harness.submit(&[("web", 1)])[0];
    place(&mut harness, request, 1);
    let (minutes, requests) = wait(&mut harness);
    assert_eq!(requests, ["avoid 1", "give up 1", "undeploy 1 web contract 1", "release 1", "look up 2"]);
    assert_eq!(minutes, 7);
    assert_eq!(harness.view().reason.unwrap(), "workload 'web': the provider has not started the workload within 6m");
    place(&mut harness, RequestId(2), 2);
    assert_eq!(wait(&mut harness).0, 13);
}

#[test]
fn the_sleep_of_this_node_does_not_count_against_a_provider() {
    let mut harness = Harness::new();
    let request = harness.submit(&[("web", 1)])[0];
    place(&mut harness, request, 1);
    harness.now = harness.now + Span::secs(8 * 3600);
    assert_eq!(requests_in(&harness.wake()), [""; 0]);
}

#[test]
fn a_replica_that_has_run_stays() {
    let is_watched = |harness: &Harness| harness.manager.timers.has(&Timer { intent: ID, due: TimerKind::Starts });
    let mut harness = Harness::new();
    let request = harness.run(1);
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Starting }));
    assert!(!is_watched(&harness));
}

#[test]
fn a_replica_that_must_not_run_twice_fails_instead_of_moving() {
    let mut harness = Harness::new();
    let mut once = intent(&[("web", 1)]);
    once.workloads[0].workload.restart = Restart::Never;
    let request = harness.submit_intent(once)[0];
    place(&mut harness, request, 1);
    let why = "the provider has not started the workload within 6m, and 'restart: never' prevents another attempt";
    assert_eq!(wait(&mut harness).1, [format!("give up 1: {why}")]);
}

#[test]
fn a_replica_with_volumes_stays_and_is_reported() {
    let mut harness = Harness::new();
    let mut database = intent(&[("db", 1)]);
    let workload = &mut database.workloads[0].workload;
    (workload.image, workload.resources.storage) = (Image::Oci("db".to_owned()), Quantity::bytes(1 << 20));
    let volume = Volume { name: "data".to_owned(), source: VolumeSource::Kept { size: 1 << 20 } };
    workload.make_pod().unwrap().volumes.push(volume);
    let request = harness.submit_intent(database)[0];
    place(&mut harness, request, 1);
    (0..61).for_each(|_| assert_eq!(requests_in(&harness.wake()), [""; 0]));
    assert!(
        harness
            .view()
            .standing
            .problem
            .unwrap()
            .contains("within 1h. The workload can't move, because its data is at this provider")
    );
}
