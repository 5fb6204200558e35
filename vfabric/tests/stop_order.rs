//! Workloads that stop before those that they depend on.

use kernel::{AllocationId, Key, RequestId, Span, Time};
use manager_messages::{Keep, Notice, ToVfabric};
use rear_proto::{
    data::{DataOptions, Lifetimes, StopOrder},
    fabric::FabricResponse,
    lending::NoticeCause,
    local::Placement,
    workload::{Deployment, Program, Status},
};
use vfabric::{
    Input,
    messages::{Instance, RuntimeEvent},
};

use crate::common::*;

/// The workloads by rank. Each has its own allocation, and a grace period of ten seconds.
const NAMES: [&str; 3] = ["web", "api", "db"];

fn of_rank(rank: u8) -> Instance {
    Instance { allocation: AllocationId([rank; 16]), workload: NAMES[usize::from(rank)].to_owned() }
}

fn deploy(rank: u8, on: Placement) -> Input {
    deploy_with(rank, on, DataOptions::default())
}

fn deploy_with(rank: u8, on: Placement, mut options: DataOptions) -> Input {
    options.lifetimes = Lifetimes::Docker;
    options.stop_order = Some(StopOrder::new(Key([1; 16]), rank));
    let workload =
        Box::new(Deployment { program: Program::Container("shop".to_owned()), ..workload(&of_rank(rank).workload) });
    Input::Manager(ToVfabric::Deploy { request: RequestId(rank.into()), on, workload, options })
}

fn undeploy(rank: u8) -> Input {
    let workload = of_rank(rank).workload;
    Input::Manager(ToVfabric::Undeploy { request: RequestId(rank.into()), on: THERE, workload, keep: Keep::Wanted })
}

fn shop() -> ManagerTest {
    let mut test = ManagerTest::with(vfabric::Config { runtimes: vec!["oci".to_owned()], ..config() });
    for rank in 0..3 {
        test.effects_of(deploy(rank, Placement::Local(of_rank(rank).allocation)));
        test.effects_of(Input::Runtime(RuntimeEvent::Status { instance: of_rank(rank), status: Status::Running }));
    }
    test
}

/// Returns the shop, with workloads of these ranks that can't move.
fn tied_shop(ranks: &[u8]) -> ManagerTest {
    let mut test = shop();
    let options = DataOptions { cannot_move: true, ..DataOptions::default() };
    for rank in ranks {
        test.effects_of(deploy_with(*rank, Placement::Local(of_rank(*rank).allocation), options));
    }
    test
}

fn commands(effects: impl IntoIterator<Item = String>) -> String {
    let is_command = |effect: &String| effect.starts_with("stop") || effect.starts_with("reconnect");
    Vec::from_iter(effects.into_iter().filter(is_command)).join("; ")
}

fn notice(given: Time, seconds: u64) -> impl Fn(AllocationId) -> Input {
    let notice = Some(Notice { given, deadline: given + Span::secs(seconds), cause: NoticeCause::Pause });
    move |allocation| Input::Vacate { allocation, notice }
}

fn tell(test: &mut ManagerTest, ranks: &[u8], input: impl Fn(AllocationId) -> Input) -> String {
    commands(ranks.iter().flat_map(|rank| test.effects_of(input(of_rank(*rank).allocation))))
}

fn wait(test: &mut ManagerTest, seconds: u64) -> String {
    commands(test.advance(Span::secs(seconds)))
}

fn end(test: &mut ManagerTest, rank: u8) -> String {
    commands(test.effects_of(Input::Runtime(RuntimeEvent::Gone { instance: of_rank(rank), data: None })))
}

fn assert_dependencies_follow(test: &mut ManagerTest) {
    assert_eq!(wait(test, 9), "");
    assert_eq!(end(test, 0), "stop api in 10s");
    assert_eq!(wait(test, 9), "");
    assert_eq!(end(test, 1), "stop db in 10s");
}

#[test]
fn notice_leaves_time_for_each_rank_in_turn() {
    for ranks in [[0, 1, 2], [2, 1, 0]] {
        let test = &mut shop();
        assert_eq!(tell(test, &ranks, notice(test.now, 40)), "");
        assert_eq!(wait(test, 9), "");
        assert_eq!(wait(test, 1), "stop web in 10s");
        assert_dependencies_follow(test);
    }
}

#[test]
fn servers_that_cannot_move_stop_at_once_and_in_order() {
    let test = &mut tied_shop(&[0, 1, 2]);
    assert_eq!(tell(test, &[2, 1, 0], notice(test.now, 120)), "stop web in 10s");
    assert_dependencies_follow(test);
}

#[test]
fn dependencies_that_cannot_move_serve_a_dependent_that_can() {
    let test = &mut tied_shop(&[1, 2]);
    assert_eq!(tell(test, &[2, 1, 0], notice(test.now, 120)), "");
    assert_eq!(wait(test, 89), "");
    assert_eq!(wait(test, 1), "stop web in 10s");
    assert_dependencies_follow(test);
}

#[test]
fn servers_that_cannot_move_run_until_the_lending_hours_end() {
    let test = &mut tied_shop(&[0, 1, 2]);
    let notice = Some(Notice { given: test.now, deadline: test.now + Span::secs(120), cause: NoticeCause::Hours });
    assert_eq!(tell(test, &[2, 1, 0], |allocation| Input::Vacate { allocation, notice }), "");
    assert_eq!(wait(test, 89), "");
}

#[test]
fn slow_dependents_leave_their_dependencies_a_share_of_a_short_notice() {
    let test = &mut shop();
    assert_eq!(tell(test, &[2, 1, 0], notice(test.now, 12)), "stop web in 10s");
    assert_eq!(wait(test, 4), "");
    assert!(wait(test, 1).starts_with("stop api in 7"));
    assert_eq!(wait(test, 3), "");
    assert!(wait(test, 1).starts_with("stop db in 3"));
}

#[test]
fn dependency_does_not_wait_for_dependents_that_stay() {
    let test = &mut shop();
    tell(test, &[2], notice(test.now, 40));
    assert_eq!(wait(test, 29), "");
    assert!(wait(test, 2).starts_with("stop db in 9"));
}

#[test]
fn drain_and_end_of_contracts_keep_the_order() {
    let drain = |allocation| Input::Vacate { allocation, notice: None };
    let clear = |allocation| Input::Manager(ToVfabric::Clear { allocation, keep: Keep::All });
    for input in [drain, clear] {
        let test = &mut shop();
        assert_eq!(tell(test, &[2, 1, 0], input), "stop web in 10s");
        assert_dependencies_follow(test);
    }
}

#[test]
fn missed_deadline_gives_each_guest_its_time_once() {
    let test = &mut shop();
    let notice = notice(test.now, 40);
    for grace in ["10s", "3s"] {
        test.now = test.now + Span::secs(100);
        let expected = format!("reconnect db; reconnect api; reconnect web; stop web in {grace}");
        assert_eq!(tell(test.restart(), &[2, 1, 0], &notice), expected);
    }
    assert_dependencies_follow(test);
}

#[test]
fn borrower_restarts_a_dependent_around_the_stop_of_its_dependency() {
    let mut test = ManagerTest::borrower();
    test.effects_of(deploy(0, THERE));
    test.effects_of(deploy(2, THERE));
    assert!(test.on(undeploy(2), &[]).effects_of(undeploy(0))[0].starts_with("send Undeploy web"));
    assert!(test.quiet_for(Span::secs(2)).manager.may_run_at(THERE, "web"));
    test.responds("Undeploy", FabricResponse::Done, &["undeployed 0"]);
    assert!(!test.manager.may_run_at(THERE, "web"));
    assert!(test.on(deploy(0, THERE), &[]).next_effects()[0].starts_with("send Undeploy db"));
    test.quiet_for(Span::secs(2)).responds("Undeploy", FabricResponse::Done, &["undeployed 2"]);
    assert!(test.next_effects()[0].starts_with("send Deploy web"));
}
