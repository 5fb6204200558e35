//! Ended workloads stay ended at both ends of a contract and across restarts, and their last log lines are kept.

use kernel::Span;
use manager_messages::ToVfabric;
use rear_proto::{
    Code,
    fabric::{FabricRequest, FabricResponse},
    workload::{Deployment, Restart, Status},
};
use vfabric::{Input, messages::RuntimeEvent};

use crate::common::*;

const RESTARTED: &str = "its node restarted while it was running, and 'restart: never' prevents running it again";

/// A job that may run only once.
fn run_once_job() -> Deployment {
    Deployment { restart: Restart::Never, ports: Vec::new(), ..workload("job") }
}

/// Opens the provider's peering, again or for the first time.
fn open(test: &mut ManagerTest) {
    let input = test.request_input(FabricRequest::open(CONTRACT), None);
    test.effects_of(input);
    let found = test.looked_up(Some(signed()));
    test.effects_of(found);
    test.effects_of(Input::Manager(ToVfabric::Activated {
        becomes_overdue: false,
        allocation: ALLOCATION,
        trace: rear_proto::Trace::None,
        kept_for: Span::ZERO,
    }));
}

fn logs(from: u64) -> FabricRequest {
    FabricRequest::Logs { workload: "job".to_owned(), from, wait: Span::ZERO }
}

/// Delivers the lines that the runtime has read.
fn read(test: &mut ManagerTest, lines: u64, next: u64, expected: &[&str]) {
    let inquiry = test.number("read");
    test.on(Input::Runtime(RuntimeEvent::LogsRead { inquiry, lines: (0..lines).map(line).collect(), next }), expected);
}

/// A provider with a running job.
fn provider() -> ManagerTest {
    let mut test = ManagerTest::new();
    open(&mut test);
    test.receives(deploy_request(run_once_job()), &["store job", "start job within cpu 2, memory 128Mi"])
        .on(status("job", Status::Running), &["reply 2 deployed Running"]);
    test
}

#[test]
fn ended_job_does_not_rerun_after_provider_restart() {
    let mut test = provider();
    test.on(status("job", Status::Succeeded), &["send Status job Succeeded", "store job", "read the end of job"]);
    read(&mut test, 0, 2, &["read job from 0 wait 0s"]);
    read(&mut test, 2, 2, &["store job"]);
    test.receives(deploy_request(run_once_job()), &["reply 3 deployed Succeeded"]);

    for ticket in [4, 8] {
        test.restart();
        open(&mut test);
        test.receives(deploy_request(run_once_job()), &[&format!("reply {} deployed Succeeded", ticket + 1)])
            .receives(logs(0), &[&format!("reply {} 2 lines, next 2", ticket + 2)])
            // A borrower requests the end of the log first, so that it can read the last lines alone.
            .receives(logs(u64::MAX), &[&format!("reply {} 0 lines, next 2", ticket + 3)]);
    }
    // A client that follows the log gets its response only after its wait, or it would send requests without pause.
    let follows = FabricRequest::Logs { workload: "job".to_owned(), from: 2, wait: Span::secs(20) };
    test.receives(follows, &[]).quiet_for(Span::secs(19));
    assert_eq!(test.next_effects(), ["reply 12 0 lines, next 2"]);
    // The borrower has stopped the job, so it may run again.
    test.receives(undeploy_request("job"), &["stop job in 10s"])
        .on(gone("job"), &["reply 13 done", "delete job"])
        .receives(deploy_request(run_once_job()), &["store job", "start job within cpu 2, memory 128Mi"]);
}

#[test]
fn interrupted_run_once_job_fails() {
    let mut test = provider();
    test.restart();
    open(&mut test);
    test.receives(deploy_request(run_once_job()), &[&format!("reply 4 deployed Failed: {RESTARTED}")]);
}

#[test]
fn cleared_allocation_has_no_rows() {
    let mut test = provider();
    test.restart().on(clear(), &["delete job", "cleared"]).restart();
    open(&mut test);
    test.receives(deploy_request(run_once_job()), &["store job", "start job within cpu 2, memory 128Mi"]);
}

fn deploy_job() -> Input {
    Input::Manager(ToVfabric::Deploy {
        options: Default::default(),
        request: WEB,
        on: THERE,
        workload: Box::new(run_once_job()),
    })
}

fn status_report(status: Status) -> FabricRequest {
    status_request("job", status)
}

/// A borrower whose job runs at a provider that has started once.
fn borrower() -> ManagerTest {
    let mut test = ManagerTest::new();
    test.effects_of(peer());
    let effects = ["did ConsumerTold in Own(1)", "peered in Own(1)"];
    test.responds_with("ResourceRequest", offer(), version(1, 1), &effects);
    let running = deployed(Status::Running);
    test.on(deploy_job(), &["send Deploy job"]).responds("Deploy", running, &["status 7 Running"]);
    test
}

fn lines(count: u64, next: u64) -> FabricResponse {
    FabricResponse::Logs { lines: (0..count).map(line).collect(), next }
}

#[test]
fn last_lines_are_fetched_once_and_status_is_final() {
    let mut test = borrower();
    test.receives(
        status_report(Status::Succeeded),
        &["status 7 Succeeded", "send Logs job from its end", "reply 1 done"],
    )
    .responds("Logs", lines(0, 3), &["send Logs job from 0"])
    .responds("Logs", lines(3, 3), &["last lines 7 3"])
    .receives(status_report(Status::Running), &["reply 2 done"])
    .on(Input::Manager(ToVfabric::PeerUp { node: PEER }), &["send ResourceRequest"])
    .responds_with("ResourceRequest", offer(), version(2, 1), &[])
    .on(deploy_job(), &["status 7 Succeeded", "last lines 7 3"])
    .quiet_for(Span::secs(3600));
}

#[test]
fn unavailable_last_lines_are_given_up() {
    // The provider has forgotten the lines.
    let mut test = borrower();
    test.effects_of_request(status_report(failed("exit 1")));
    test.refuses("Logs", Code::NotFound, &["last lines 7 0"]).quiet_for(Span::secs(3600));
    // The provider has restarted, and still has the lines.
    let mut test = borrower();
    test.effects_of_request(status_report(failed("exit 1")));
    test.refuses("Logs", Code::Closed, &[]);
    assert_eq!(test.next_effects(), ["send ResourceRequest"]);
    test.responds_with("ResourceRequest", offer(), version(2, 1), &["send Logs job from its end"])
        .responds("Logs", lines(0, 1), &["send Logs job from 0"])
        .responds("Logs", lines(1, 1), &["last lines 7 1"]);
    // The provider is gone.
    let mut test = borrower();
    test.effects_of_request(status_report(failed("exit 1")));
    let effects = test.advance(Span::secs(60));
    assert_eq!(effects, ["send Logs job from its end", "send Logs job from its end", "last lines 7 0"]);
}

#[test]
fn run_once_job_is_deployed_again_after_a_restart_of_its_provider() {
    let mut test = borrower();
    test.effects_of(Input::Manager(ToVfabric::PeerUp { node: PEER }));
    test.responds_with("ResourceRequest", offer(), version(2, 1), &["send Deploy job"]);
}
