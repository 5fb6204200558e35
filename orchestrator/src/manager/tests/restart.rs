//! Intents resume from their rows after a restart.

use rear_proto::local::LocalPort;

use super::*;

#[test]
fn placed_replica_reclaims_place_after_restart() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    let before = harness.view();
    harness.now = harness.now + Span::secs(5);
    assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 7"]);
    assert_eq!(harness.view().phase, Phase::Deploying);
    let out = harness.handle(ready(request, 7));
    assert_eq!(requests_in(&out), ["deploy 1 web contract 7"]);
    assert!(recorded_steps(&out).is_empty(), "steps must not be recorded again");
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    let after = harness.view();
    assert_eq!((after.phase, after.times, after.workloads), (Phase::Running, before.times, before.workloads));
    assert_eq!((after.steps.len(), after.story), (6, 1));
}

#[test]
fn local_port_is_chosen_or_stays_the_same() {
    let mut harness = Harness::new();
    let mut wanted = intent(&[("web", 1)]);
    let port = |name: &str, port| Port::tcp(name, port);
    wanted.workloads[0].workload.ports = vec![port("http", 80), port("admin", 81)];
    wanted.workloads[0].local = BTreeMap::from([("admin".to_owned(), 8081)]);
    wanted.wait = Some(Span::secs(7));
    harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent: wanted.clone(), contract: None });
    let request = RequestId(1);
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([3; 16])) }));
    assert_eq!(harness.manager.local_port(request, "http"), LocalPort::Free);
    assert_eq!(harness.manager.local_port(request, "admin"), LocalPort::Chosen(8081));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    harness.handle(Input::NotExposed { request, port: "admin".to_owned(), why: "the port is in use".to_owned() });
    let view = harness.view();
    let why = "workload 'web': cannot open port 'admin' on this machine: the port is in use";
    assert_eq!((view.phase, view.reason.as_deref()), (Phase::Deploying, Some(why)));
    for (name, number) in [("http", 4711), ("admin", 8081)] {
        let url = format!("http://127.0.0.1:{number}/");
        harness.handle(Input::Manager(ToOrchestrator::Exposed { request, port: name.to_owned(), url }));
    }
    assert_eq!((harness.view().phase, harness.view().reason), (Phase::Running, None));
    harness.restart();
    assert_eq!(harness.manager.local_port(request, "http"), LocalPort::Last(4711));
    assert_eq!(harness.manager.local_port(request, "admin"), LocalPort::Chosen(8081));
    assert_eq!(*harness.manager.intents[&ID].intent(), wanted);
}

#[test]
fn placed_replicas_recover_individually() {
    let mut harness = Harness::new();
    for request in harness.submit(&[("web", 2)]) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(Input::Manager(ToOrchestrator::Held { request }));
    }
    harness.handle(ready(RequestId(1), 1));
    harness.handle(ready(RequestId(2), 2));
    assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 1", "adopt 2 contract 2"]);
    harness.handle(ended(RequestId(1)));
    assert_eq!(requests_in(&harness.handle(ready(RequestId(2), 2))), ["deploy 2 web-2 contract 2"]);
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(3), local: None }))),
        ["acquire 3 Direct"]
    );
}

#[test]
fn lost_place_is_replaced_after_restart() {
    let mut harness = Harness::new();
    harness.run(7);
    harness.restart();
    assert_eq!(
        requests_in(&harness.handle(ended(RequestId(1)))),
        ["undeploy 1 web contract 7", "release 1", "look up 2"]
    );
    let local = harness
        .handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(2), local: Some(AllocationId([3; 16])) }));
    assert_eq!(requests_in(&local), ["deploy 2 web here"]);
    assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 7", "undeploy 1 web contract 7", "adopt 2 here"]);
}

#[test]
fn open_requests_restart_after_restart() {
    let mut harness = Harness::new();
    harness.submit(&[("web", 2)]);
    harness
        .handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(1), local: Some(AllocationId([3; 16])) }));
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(2), local: None }));
    harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(2) }));
    let purchase_lost = harness.restart();
    assert_eq!(requests_in(&purchase_lost), ["adopt 1 here", "look up 2"]);
    let here = Some(AllocationId([3; 16]));
    assert!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(1), local: here })))
            .is_empty()
    );
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(2), local: None }))),
        ["acquire 2 Hold"]
    );
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(2) }))),
        ["purchase 2"]
    );
    assert_eq!(
        requests_in(&harness.handle(ready(RequestId(2), 2))),
        ["deploy 1 web-1 here", "deploy 2 web-2 contract 2"]
    );
}

#[test]
fn the_origin_of_a_replica_is_the_same_after_a_restart_and_unlike_any_others() {
    let origins = |out: &[Effect]| -> Vec<_> {
        out.iter()
            .filter_map(
                |effect| if let Effect::Rear(ToRear::LookUp { origin, .. }) = effect { Some(*origin) } else { None },
            )
            .collect()
    };
    let mut harness = Harness::new();
    let intent = intent(&[("web", 2), ("db", 1)]);
    let before = origins(&harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None }));
    let after = origins(&harness.restart());
    assert_eq!(before, after);
    assert_eq!(BTreeSet::from_iter(after).len(), 3);
}

#[test]
fn deletion_resumes_after_restart() {
    let mut harness = Harness::new();
    harness.run(7);
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    for _ in 0..2 {
        assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 7", "undeploy 1 web contract 7"]);
    }
    // The contract may have ended in the meantime; then there is no workload to stop.
    assert_eq!(requests_in(&harness.handle(ended(RequestId(1)))), ["release 1"]);
    harness.handle(Input::Manager(ToOrchestrator::Released { request: RequestId(1) }));
    assert_eq!((harness.view().phase, harness.rows.len()), (Phase::Deleted, 0));
    // An intent that only had open requests disappears at once.
    let mut harness = Harness::new();
    harness.submit(&[("web", 1)]);
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    assert_eq!(harness.rows.len(), 1, "the row must stay until the release is done");
    harness.restart();
    assert_eq!((harness.view().phase, harness.rows.len()), (Phase::Deleted, 0));
}

#[test]
fn failed_intent_keeps_reason_after_restart() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    harness
        .handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Failed { reason: "exit 1".into() } }));
    harness.handle(Input::Manager(ToOrchestrator::LastLines { request, lines: Vec::new() }));
    let before = harness.view();
    assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 7", "undeploy 1 web contract 7"]);
    let after = harness.view();
    assert_eq!((after.phase, after.reason), (Phase::Failed, before.reason));
    harness.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }));
    harness.handle(Input::Manager(ToOrchestrator::Released { request }));
    assert!(requests_in(&harness.restart()).is_empty());
    assert_eq!(harness.view().phase, Phase::Failed);
}

#[test]
fn a_row_is_written_when_a_placement_changes_and_not_at_each_step() {
    let mut harness = Harness::new();
    let keeps = |out: Vec<Effect>| out.iter().filter(|effect| matches!(effect, Effect::Keep(_))).count();
    let intent = intent(&[("web", 1)]);
    let request = RequestId(1);
    assert_eq!(keeps(harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None })), 1);
    assert_eq!(keeps(harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }))), 0);
    let step = step(Action::ReservationStarted, ME, Span::ZERO);
    assert_eq!(keeps(harness.handle(Input::Recorded { trace: Trace::Own(1), step })), 0);
    assert_eq!(keeps(harness.handle(ready(request, 7))), 1);
    assert_eq!(keeps(harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Starting }))), 0);
    assert_eq!(keeps(harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }))), 1);
    assert_eq!(keeps(harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Succeeded }))), 0);
}

#[test]
fn a_damaged_row_is_an_error_and_no_panic() {
    let mut harness = Harness::new();
    harness.run(7);
    let (key, value) = harness.rows.first_key_value().unwrap();
    for cut in 0..value.len() {
        assert!(harness.manager.restore(Table::Intents, key, &value[..cut]).is_err());
    }
    assert!(harness.manager.restore(Table::Intents, &key[1..], value).is_err());
    assert!(harness.manager.restore(Table::Ratings, key, value).is_err());
    assert!(harness.manager.restore(Table::Intents, key, value).is_ok());
}
