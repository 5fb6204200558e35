//! Offered services that an intent uses: their accounts come before the workloads, and other accounts restart these.

use super::*;
use crate::intent::UsedService;

const WEB: RequestId = RequestId(1);
const DB: RequestId = RequestId(2);

/// Returns an intent with a workload that uses a database of another node.
fn shop() -> Intent {
    let db = UsedService { name: "db".to_owned(), service: "postgres".to_owned(), ceiling: None };
    Intent { uses: vec![db], ..intent(&[("web", 1)]) }
}

/// This node has capacity for a replica, or lacks it.
fn looked_up(harness: &mut Harness, request: RequestId, is_here: bool) -> Vec<String> {
    let local = is_here.then_some(AllocationId([3; 16]));
    requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local })))
}

fn status(harness: &mut Harness, request: RequestId, status: Status) -> Vec<String> {
    requests_in(&harness.handle(Input::Manager(ToOrchestrator::Status { request, status })))
}

/// The seller has the account, and this node gets it.
fn account(harness: &mut Harness, request: RequestId) -> Vec<String> {
    assert_eq!(status(harness, request, Status::Running), [format!("fetch account {}", request.0)]);
    requests_in(&harness.handle(Input::AccountOpened { request, ports: vec![5432] }))
}

/// Submits the intent, whose workload gets a place on this node.
fn submitted() -> Harness {
    let mut harness = Harness::new();
    let out = harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent: shop(), contract: None });
    assert_eq!(requests_in(&out), ["look up 1", "look up 2", "respond 1"]);
    assert!(looked_up(&mut harness, WEB, true).is_empty());
    harness
}

/// Runs the intent with the service under contract 5.
fn running() -> Harness {
    let mut harness = submitted();
    assert_eq!(looked_up(&mut harness, DB, false), ["acquire 2 Hold"]);
    let held = harness.handle(Input::Manager(ToOrchestrator::Held { request: DB }));
    assert_eq!(requests_in(&held), ["purchase 2"]);
    assert_eq!(requests_in(&harness.handle(ready(DB, 5))), ["deploy 2 db contract 5"]);
    assert_eq!((harness.manager.accounts_for(WEB), harness.manager.accounts_for(DB)), (None, Some(Vec::new())));
    assert_eq!(account(&mut harness, DB), ["deploy 1 web here"]);
    assert!(status(&mut harness, WEB, Status::Running).is_empty());
    assert_eq!(harness.view().phase, Phase::Running);
    harness
}

#[test]
fn workloads_start_with_the_accounts_and_reach_the_service_by_its_name() {
    let harness = running();
    assert_eq!(harness.manager.accounts_for(WEB), Some(vec![("db".to_owned(), Placement::Remote(contract(5)))]));
    let services = harness.manager.services(WEB).unwrap().services;
    let [db] = &services[..] else { panic!("{services:?}") };
    assert_eq!((db.name.as_str(), db.ports[0].port), ("db", 5432));
    assert_eq!(db.ports[0].backends[0].on, Placement::Remote(contract(5)));
}

#[test]
fn a_service_of_this_node_needs_no_contract() {
    let mut harness = submitted();
    assert_eq!(looked_up(&mut harness, DB, true), ["deploy 2 db here"]);
    assert_eq!(account(&mut harness, DB), ["deploy 1 web here"]);
}

#[test]
fn another_account_restarts_the_workloads_in_their_places() {
    let mut harness = running();
    let out = requests_in(&harness.handle(ended(DB)));
    assert_eq!(out, ["undeploy 2 db contract 5", "release 2", "look up 3"]);
    assert_eq!(harness.manager.accounts_for(WEB), None);
    let again = RequestId(3);
    assert_eq!(looked_up(&mut harness, again, false), ["acquire 3 Direct"]);
    assert_eq!(requests_in(&harness.handle(ready(again, 6))), ["deploy 3 db contract 6"]);
    assert_eq!(account(&mut harness, again), ["undeploy 1 web here"]);
    let stopped = harness.handle(Input::Manager(ToOrchestrator::Undeployed { request: WEB, is_confirmed: true }));
    assert_eq!(requests_in(&stopped), ["deploy 1 web here"]);
    status(&mut harness, WEB, Status::Running);
    assert_eq!(harness.view().phase, Phase::Running);
}

#[test]
fn workloads_run_on_with_the_same_account_after_a_restart() {
    let mut harness = running();
    assert_eq!(requests_in(&harness.restart()), ["adopt 1 here", "adopt 2 contract 5"]);
    assert!(looked_up(&mut harness, WEB, true).is_empty());
    assert_eq!(requests_in(&harness.handle(ready(DB, 5))), ["deploy 2 db contract 5"]);
    assert_eq!(account(&mut harness, DB), ["deploy 1 web here"]);
}

#[test]
fn a_seller_without_an_account_is_replaced_and_the_reason_names_the_service() {
    let mut harness = running();
    let failed = Status::Failed { reason: "the provider cannot create an account now".into() };
    let out = status(&mut harness, DB, failed);
    assert_eq!(out, ["avoid 2", "undeploy 2 db contract 5", "look up 3"]);
    assert_eq!(requests_in(&data::confirm(&mut harness, DB.0)), ["release 2"]);
    let reason = harness.view().reason.unwrap();
    assert!(reason.starts_with("service 'db': "), "{reason}");
    assert!(reason.contains("cannot create an account"), "{reason}");
}

#[test]
fn services_end_with_the_last_workload() {
    let mut harness = running();
    assert!(status(&mut harness, WEB, Status::Succeeded).is_empty());
    let read = harness.handle(Input::Manager(ToOrchestrator::LastLines { request: WEB, lines: Vec::new() }));
    assert_eq!(requests_in(&read), ["undeploy 1 web here", "undeploy 2 db contract 5"]);
    assert_eq!(harness.view().phase, Phase::Succeeded);
}

#[test]
fn a_stopped_workload_keeps_the_account_though_a_job_has_succeeded() {
    let mut harness = running();
    let stopped = Intent { uses: shop().uses, ..intent(&[("web", 1), ("shop", 0)]) };
    harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: stopped });
    status(&mut harness, WEB, Status::Succeeded);
    let read = harness.handle(Input::Manager(ToOrchestrator::LastLines { request: WEB, lines: Vec::new() }));
    assert_eq!(requests_in(&read), ["undeploy 1 web here"]);
}

#[test]
fn the_manager_asks_again_for_an_account_until_it_has_it() {
    let mut harness = submitted();
    looked_up(&mut harness, DB, false);
    harness.handle(Input::Manager(ToOrchestrator::Held { request: DB }));
    harness.handle(ready(DB, 5));
    assert_eq!(status(&mut harness, DB, Status::Running), ["fetch account 2"]);
    let began = harness.now;
    assert!(requests_in(&harness.handle(Input::AccountFailed { request: DB })).is_empty());
    assert_eq!(requests_in(&harness.wake()), ["fetch account 2"]);
    assert_eq!(harness.now, began + Span::secs(1));
    // No report at all.
    assert_eq!(requests_in(&harness.wake()), ["fetch account 2"]);
    assert_eq!(harness.now, began + Span::secs(12));
    harness.handle(Input::AccountOpened { request: DB, ports: vec![5432] });
    assert!(!harness.manager.timers.has(&Timer { intent: ID, due: TimerKind::Accounts }));
}
