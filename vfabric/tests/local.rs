//! Replicas that run on the node that wants them.

use kernel::{Span, Ticket};
use manager_messages::ToVfabric;
use rear_proto::workload::{Program, Status};
use vfabric::{Input, messages::RuntimeEvent};

use crate::common::*;

const STARTED: &str = "start web within cpu 1, memory 64Mi";

fn running() -> ManagerTest {
    let mut test = ManagerTest::new();
    test.on(deploy(HERE), &[STARTED])
        .on(status("web", Status::Starting), &["status 7 Starting"])
        .on(status("web", Status::Running), &["status 7 Running", "expose 7 http 80 of web here"]);
    test
}

#[test]
fn local_replica_runs_and_stops() {
    let mut test = running();
    test.on(deploy(HERE), &["status 7 Running"])
        .on(status("web", failed("a trap")), &["status 7 Failed: a trap", "store web", "read the end of web"])
        .on(undeploy(HERE), &["unexpose 7", "stop web in 10s"])
        .on(undeploy(HERE), &[])
        .on(gone("web"), &["delete web", "undeployed 7"])
        .on(clear(), &["cleared"])
        .quiet_for(Span::secs(3600));
    assert_eq!(test.manager.provider().workloads().count(), 0);
}

#[test]
fn a_replica_that_fails_too_often_ends_with_its_last_lines() {
    let mut test = running();
    let end = Input::Manager(ToVfabric::GiveUp { request: WEB, reason: "it has failed 3 times".into() });
    test.on(end, &["status 7 Failed: it has failed 3 times", "store web", "read the end of web"])
        .on(status("web", Status::Running), &[])
        .on(undeploy(HERE), &["unexpose 7", "stop web in 10s"]);
}

#[test]
fn undeploy_of_unknown_replica_is_immediate() {
    ManagerTest::new().on(undeploy(HERE), &["undeployed 7"]);
}

#[test]
fn clearing_waits_for_the_workload_and_closes_its_port() {
    running()
        .on(clear(), &["unexpose 7", "stop web in 10s"])
        .on(undeploy(HERE), &[])
        .on(gone("web"), &["cleared", "undeployed 7"])
        .quiet_for(Span::secs(3600));
}

#[test]
fn undeploy_times_out_but_capacity_stays_reserved() {
    let mut test = running();
    test.effects_of(undeploy(HERE));
    assert_eq!(test.advance(Span::secs(15)), ["undeployed 7"]);
    test.on(clear(), &[]);
    assert_eq!(test.manager.provider().workloads().count(), 1);
    test.on(gone("web"), &["cleared"]);
}

#[test]
fn replica_waits_for_predecessor_to_stop() {
    let mut test = running();
    test.effects_of(undeploy(HERE));
    let next = kernel::RequestId(8);
    let input = Input::Manager(ToVfabric::Deploy {
        options: Default::default(),
        request: next,
        on: HERE,
        workload: Box::new(workload("web")),
    });
    test.on(input, &[]).on(gone("web"), &["undeployed 7", STARTED]);
    test.on(status("web", Status::Running), &["status 8 Running", "expose 8 http 80 of web here"]);
}

#[test]
fn unsupported_workload_fails_with_reason() {
    let mut test = ManagerTest::new();
    test.effects_of(deploy(HERE));
    let missing = Input::Runtime(RuntimeEvent::Missing { instance: instance("web"), digest: DIGEST });
    let sentence = format!("status 7 Failed: the component {DIGEST} is not in this node's cache: submit it again");
    test.on(missing, &[&sentence, "last lines 7 0"]).on(deploy(HERE), &[STARTED]);

    let mut container = workload("web");
    container.program = Program::Container("nginx".into());
    let effects = ManagerTest::new().effects_of(Input::Manager(ToVfabric::Deploy {
        options: Default::default(),
        request: WEB,
        on: HERE,
        workload: Box::new(container),
    }));
    assert_eq!(effects.len(), 2);
    assert!(effects[0].contains("cannot run oci workloads (supported: wasm)"), "{effects:?}");
}

#[test]
fn duplicate_replica_name_fails() {
    let input = Input::Manager(ToVfabric::Deploy {
        options: Default::default(),
        request: kernel::RequestId(8),
        on: HERE,
        workload: Box::new(workload("web")),
    });
    running().on(
        input,
        &[
            "status 8 Failed: another replica named 'web' is already deployed on the same reserved capacity",
            "last lines 8 0",
        ],
    );
}

#[test]
fn moved_replica_stops_at_old_place() {
    let mut test = running();
    test.effects_of(peer());
    test.responds("ResourceRequest", offer(), &["did ConsumerTold in Own(1)", "peered in Own(1)"]);
    test.on(deploy(THERE), &["unexpose 7", "stop web in 10s", "send Deploy web"]).on(gone("web"), &[]);
    assert_eq!(test.manager.provider().workloads().count(), 0);
}

#[test]
fn local_logs_are_read_here() {
    let mut test = running();
    test.on(
        Input::Logs { ticket: Ticket(1), request: WEB, from: 0, wait: Span::secs(999) },
        &["read web from 0 wait 30s"],
    );
    let inquiry = test.number("read");
    test.on(
        Input::Runtime(RuntimeEvent::LogsRead { inquiry, lines: vec![line(0), line(1)], next: 2 }),
        &["respond 1 2 lines, next 2"],
    );
}
