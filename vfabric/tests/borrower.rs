//! The borrower's side of a peering, tested through the manager's inputs and effects.

use kernel::{Digest, Manager as _, NodeId, Span, Ticket};
use manager_messages::{ToOrchestrator, ToVfabric};
use rear_proto::{
    Code,
    fabric::{FabricRequest, FabricResponse, Undeployed},
    workload::{Cause, Reason, Status},
};
use vfabric::{Effect, Input, PeeringState};

use crate::common::*;

fn reconnected() -> Input {
    Input::Manager(ToVfabric::PeerUp { node: PEER })
}

/// A borrower whose web server runs at the remote party; the provider's latest version is 1.5.
fn running() -> ManagerTest {
    let mut test = ManagerTest::borrower();
    test.on(deploy(THERE), &["send Deploy web"]).responds_with(
        "Deploy",
        deployed(Status::Running),
        version(1, 5),
        &["status 7 Running", "expose 7 http 80 of web there"],
    );
    test
}

fn backing_off() -> Status {
    Status::BackingOff { reason: "a trap".into(), delay: Span::secs(1) }
}

fn status_report(status: Status) -> FabricRequest {
    status_request("web", status)
}

#[test]
fn one_request_opens_peering() {
    let mut test = ManagerTest::borrower();
    test.on(peer(), &["peered in Own(1)"]).quiet_for(Span::secs(3600));
    let peering = test.manager.peerings().next().unwrap();
    assert_eq!((peering.peer, peering.state), (PEER, PeeringState::Open));
}

#[test]
fn lost_peering_request_is_retried_without_new_step() {
    let mut test = ManagerTest::new();
    test.effects_of(peer());
    test.times_out("ResourceRequest", &[]);
    assert_eq!(test.next_effects(), ["send ResourceRequest traced in Own(1)"]);
    test.responds("ResourceRequest", offer(), &["did ConsumerTold in Own(1)", "peered in Own(1)"]);
}

#[test]
fn peering_times_out_and_can_be_requested_again() {
    let mut test = ManagerTest::new();
    test.effects_of(peer());
    let mut requests = 1;
    let end = loop {
        let id = test.number("ResourceRequest");
        let effects =
            test.effects_of(Input::Manager(ToVfabric::Response { id, response: Err(Code::Unavailable.into()) }));
        if !effects.is_empty() {
            break effects;
        }
        let effects = test.next_effects();
        assert_eq!(effects, ["send ResourceRequest traced in Own(1)"]);
        requests += 1;
    };
    assert_eq!(end, ["unpeered Timeout"], "an unreachable provider has not refused the peering");
    assert!(requests > 1, "the request must be retried");
    test.on(peer(), &["did ResourceRequestSent in Own(1)", "send ResourceRequest traced in Own(1)"]);
}

#[test]
fn missing_result_counts_as_timeout() {
    let mut test = ManagerTest::new();
    test.effects_of(peer());
    let effects = test.advance(Span::secs(60));
    assert_eq!(effects.last().map(String::as_str), Some("unpeered Timeout"), "{effects:?}");
}

#[test]
fn a_replica_runs_and_its_port_is_exposed_once() {
    let mut test = running();
    test.on(deploy(THERE), &["status 7 Running"])
        .receives(status_report(Status::Starting), &["status 7 Starting", "reply 1 done"])
        .receives(status_report(Status::Running), &["status 7 Running", "reply 2 done"])
        .on(
            Input::Exposed { request: WEB, port: "http".into(), url: "http://127.0.0.1:1/".into() },
            &["exposed 7 http http://127.0.0.1:1/"],
        )
        .quiet_for(Span::secs(3600));
}

#[test]
fn missing_component_is_sent_and_deploy_retried() {
    ManagerTest::borrower()
        .on(deploy(THERE), &["send Deploy web"])
        .responds("Deploy", FabricResponse::Missing(DIGEST), &["send component 0505"])
        .responds("Ship", FabricResponse::Done, &["send Deploy web"])
        .responds("Deploy", deployed(Status::Starting), &["status 7 Starting"]);
}

#[test]
fn component_requests_of_provider_are_limited() {
    ManagerTest::borrower().on(deploy(THERE), &["send Deploy web"]).responds(
        "Deploy",
        FabricResponse::Missing(Digest([9; 32])),
        &["status 7 Failed: the provider requested a different component", "last lines 7 0"],
    );
    let mut test = ManagerTest::borrower();
    test.effects_of(deploy(THERE));
    for _ in 0..3 {
        test.responds("Deploy", FabricResponse::Missing(DIGEST), &["send component 0505"]);
        test.responds("Ship", FabricResponse::Done, &["send Deploy web"]);
    }
    test.responds(
        "Deploy",
        FabricResponse::Missing(DIGEST),
        &["status 7 Failed: the provider keeps requesting the component", "last lines 7 0"],
    );
}

#[test]
fn unsendable_component_fails_replica() {
    for (code, text) in [(Code::NotFound, "NotFound"), (Code::TooLarge, "TooLarge")] {
        let mut test = ManagerTest::borrower();
        test.effects_of(deploy(THERE));
        test.responds("Deploy", FabricResponse::Missing(DIGEST), &["send component 0505"]);
        let expected = format!("status 7 Failed: cannot send the component to the provider: {text}: no");
        test.refuses("Ship", code, &[&expected, "last lines 7 0"]);
    }
}

#[test]
fn deploy_is_retried_until_contract_ends() {
    let mut test = ManagerTest::borrower();
    test.effects_of(deploy(THERE));
    for _ in 0..20 {
        test.times_out("Deploy", &[]);
        assert_eq!(test.next_effects(), ["send Deploy web"]);
    }
    test.on(closed(), &[]).quiet_for(Span::secs(3600));
}

#[test]
fn temporary_refusal_is_retried_and_permanent_one_fails() {
    let mut test = ManagerTest::borrower();
    test.effects_of(deploy(THERE));
    test.refuses("Deploy", Code::Overloaded, &[]);
    assert_eq!(test.next_effects(), ["send Deploy web"]);
    test.refuses("Deploy", Code::TooLarge, &["status 7 Failed: TooLarge: no", "last lines 7 0"])
        .quiet_for(Span::secs(3600))
        .on(deploy(THERE), &["send Deploy web"]);
}

#[test]
fn outdated_status_is_ignored() {
    running()
        .receives_with(status_report(failed("old")), version(1, 4), &["reply 1 done"])
        .receives_with(status_report(failed("same")), version(1, 5), &["reply 2 done"])
        .receives_with(status_report(backing_off()), version(1, 6), &["status 7 BackingOff: a trap", "reply 3 done"])
        .receives_with(status_report(Status::Starting), version(2, 1), &["status 7 Starting", "reply 4 done"])
        .receives_with(status_report(failed("of its life before")), version(1, 999), &["reply 5 done"]);
}

#[test]
fn reconnected_provider_gets_all_deploys_again() {
    let mut test = running();
    test.on(Input::Manager(ToVfabric::PeerUp { node: NodeId([9; 32]) }), &[])
        .on(reconnected(), &["send ResourceRequest"])
        .on(reconnected(), &[])
        .responds("ResourceRequest", offer(), &["send Deploy web"])
        .responds_with("Deploy", deployed(Status::Starting), version(2, 1), &["status 7 Starting"])
        .receives_with(status_report(Status::Running), version(2, 2), &["status 7 Running", "reply 1 done"]);
}

#[test]
fn repeated_not_found_loses_peering() {
    let mut test = ManagerTest::borrower();
    test.effects_of(deploy(THERE));
    test.refuses("Deploy", Code::Closed, &[]);
    assert_eq!(test.next_effects(), ["send ResourceRequest"]);
    test.responds("ResourceRequest", offer(), &["send Deploy web"]).refuses("Deploy", Code::Closed, &[]);
    for _ in 0..2 {
        assert_eq!(test.next_effects(), ["send ResourceRequest"]);
        test.refuses("ResourceRequest", Code::NotFound, &[]);
    }
    assert_eq!(test.next_effects(), ["send ResourceRequest"]);
    test.refuses("ResourceRequest", Code::NotFound, &["unpeered NotFound"])
        .quiet_for(Span::secs(3600))
        .on(closed(), &[]);
}

#[test]
fn timeouts_never_end_open_peering() {
    let mut test = running();
    test.effects_of(reconnected());
    for _ in 0..50 {
        test.times_out("ResourceRequest", &[]);
        assert_eq!(test.next_effects(), ["send ResourceRequest"]);
    }
}

#[test]
fn undeploy_closes_port_and_waits_for_provider() {
    let mut test = running();
    test.on(undeploy(THERE), &["unexpose 7", "send Undeploy web"])
        .on(undeploy(THERE), &[])
        .receives(
            status_report(Status::Stopped),
            &["reply 1 NotFound: no such workload is deployed under this contract"],
        )
        .responds("Undeploy", FabricResponse::Done, &["undeployed 7"])
        .on(undeploy(THERE), &["send Undeploy web"]);
}

#[test]
fn lost_undeploy_is_retried_before_time_limit() {
    let mut test = running();
    test.effects_of(undeploy(THERE));
    let start = test.now;
    for n in 0..3 {
        // No response comes, the remote party is busy, or the manager gets no result at all.
        match n {
            0 => drop(test.times_out("Undeploy", &[])),
            1 => drop(test.refuses("Undeploy", Code::Overloaded, &[])),
            _ => {}
        }
        assert_eq!(test.next_effects(), ["send Undeploy web"]);
    }
    assert!(test.now.since(start) < Span::secs(15), "{:?}", test.now.since(start));
    test.responds("Undeploy", FabricResponse::Done, &["undeployed 7"]).quiet_for(Span::secs(3600));
}

#[test]
fn short_relay_outage_loses_nothing() {
    let mut test = running();
    let next = Input::Manager(ToVfabric::Deploy {
        options: Default::default(),
        request: kernel::RequestId(8),
        on: THERE,
        workload: Box::new(workload("api")),
    });
    test.on(next, &["send Deploy api"]);
    // A relay is down. Its own refusals do not count as the provider's.
    for code in [Code::Unavailable, Code::Timeout, Code::Closed, Code::NotFound, Code::Overloaded] {
        let id = test.number("Deploy");
        test.on(Input::Manager(ToVfabric::Response { id, response: Err(code.into()) }), &[]);
        assert_eq!(test.next_effects(), ["send Deploy api"], "{code}");
    }
    test.responds("Deploy", deployed(Status::Running), &["status 8 Running", "expose 8 http 80 of api there"]);
    assert_eq!(test.manager.peerings().next().unwrap().state, PeeringState::Open);
}

#[test]
fn lost_component_is_resent() {
    let mut test = ManagerTest::borrower();
    test.effects_of(deploy(THERE));
    for n in 0..10 {
        test.responds("Deploy", FabricResponse::Missing(DIGEST), &["send component 0505"]);
        if n % 2 == 0 {
            test.times_out("Ship", &[]);
        } else {
            // The manager gets no result at all.
            test.quiet_for(Span::secs(301));
        }
        assert_eq!(test.next_effects(), ["send Deploy web"]);
    }
    test.responds("Deploy", FabricResponse::Missing(DIGEST), &["send component 0505"])
        .responds("Ship", FabricResponse::Done, &["send Deploy web"])
        .responds("Deploy", deployed(Status::Starting), &["status 7 Starting"]);
}

#[test]
fn reconnect_retries_pending_peering() {
    let mut test = ManagerTest::new();
    test.effects_of(peer());
    test.times_out("ResourceRequest", &[]);
    test.on(reconnected(), &["send ResourceRequest traced in Own(1)"]).on(reconnected(), &[]);
    test.responds("ResourceRequest", offer(), &["did ConsumerTold in Own(1)", "peered in Own(1)"]);

    let mut test = running();
    test.effects_of(reconnected());
    test.times_out("ResourceRequest", &[]).on(reconnected(), &["send ResourceRequest"]);
    test.responds("ResourceRequest", offer(), &["send Deploy web"]);
}

#[test]
fn undeploy_times_out_but_is_retried() {
    let mut test = running();
    test.effects_of(undeploy(THERE));
    let start = test.now;
    while test.next_effects() != ["undeployed 7", "send Undeploy web"] {}
    assert_eq!(test.now.since(start), Span::secs(15));
    for _ in 0..5 {
        test.times_out("Undeploy", &[]);
        assert_eq!(test.next_effects(), ["send Undeploy web"]);
    }
    test.on(closed(), &[]).quiet_for(Span::secs(3600));
}

#[test]
fn deploy_waits_for_room_being_freed() {
    let mut test = running();
    test.effects_of(undeploy(THERE));
    let next = Input::Manager(ToVfabric::Deploy {
        options: Default::default(),
        request: kernel::RequestId(8),
        on: THERE,
        workload: Box::new(workload("api")),
    });
    test.on(next, &["send Deploy api"]).refuses("Deploy", Code::TooLarge, &[]);
    assert_eq!(test.next_effects(), ["send Deploy api"]);
    test.responds("Undeploy", FabricResponse::Done, &["undeployed 7"]).refuses("Deploy", Code::TooLarge, &[]);
    assert_eq!(test.next_effects(), ["send Deploy api"]);
    test.refuses("Deploy", Code::TooLarge, &["status 8 Failed: TooLarge: no", "last lines 8 0"]);
}

#[test]
fn undeploy_without_peering_is_done_but_retried() {
    let mut test = running();
    test.on(undeploy(THERE), &["unexpose 7", "send Undeploy web"]).refuses("Undeploy", Code::Closed, &["undeployed 7"]);
    // But a Deploy that is still in transit could start it there, once the peering is open again.
    assert_eq!(test.manager.peerings().next().unwrap().state, PeeringState::Reopening);
    let mut effects = test.next_effects();
    effects.extend(test.next_effects());
    effects.sort();
    assert_eq!(effects, ["send ResourceRequest", "send Undeploy web"]);
    test.responds("ResourceRequest", offer(), &[]).responds("Undeploy", FabricResponse::Done, &[]);
    test.quiet_for(Span::secs(3600));
}

#[test]
fn contract_end_completes_pending_undeploys() {
    let mut test = running();
    test.on(closed(), &["unexpose 7"]).on(undeploy(THERE), &["undeployed 7"]).on(reconnected(), &[]);
    let mut test = running();
    test.effects_of(undeploy(THERE));
    test.on(closed(), &["undeployed 7"]).quiet_for(Span::secs(3600));
    assert_eq!(test.manager.peerings().count(), 0);
}

#[test]
fn virtual_node_is_cleared_at_once() {
    running().on(clear(), &["cleared"]);
}

#[test]
fn deploy_waits_for_peering_and_fails_without_one() {
    let mut test = ManagerTest::new();
    test.on(deploy(THERE), &[]);
    test.effects_of(peer());
    test.responds("ResourceRequest", offer(), &["did ConsumerTold in Own(1)", "peered in Own(1)", "send Deploy web"]);
    let mut test = ManagerTest::new();
    test.on(deploy(THERE), &[]);
    let effects = test.advance(Span::secs(60));
    assert_eq!(effects.len(), 2);
    assert!(effects[0].contains("is not active on this node"), "{effects:?}");
}

#[test]
fn remote_logs_are_requested_from_provider() {
    let mut test = running();
    let logs = |ticket| Input::Logs { ticket: Ticket(ticket), request: WEB, from: 3, wait: Span::secs(5) };
    test.on(logs(1), &["send Logs web from 3"])
        .responds("Logs", FabricResponse::Logs { lines: vec![line(3)], next: 4 }, &["respond 1 1 lines, next 4"])
        .on(logs(2), &["send Logs web from 3"])
        .refuses("Logs", Code::Overloaded, &["respond 2 Overloaded"])
        .on(logs(3), &["send Logs web from 3"]);
    assert_eq!(test.advance(Span::secs(60)), ["respond 3 Timeout"]);
    ManagerTest::new().on(logs(4), &["respond 4 NotFound"]);
}

#[test]
fn borrower_refuses_provider_requests() {
    let mut test = running();
    let closed = |ticket| {
        format!(
            "reply {ticket} Closed: the connection (peering) for contract {CONTRACT} is not open; send ResourceRequest first"
        )
    };
    test.receives(deploy_request(workload("evil")), &[&closed(1)])
        .receives(undeploy_request("web"), &[&closed(2)])
        .receives(FabricRequest::Logs { workload: "web".into(), from: 0, wait: Span::ZERO }, &[&closed(3)])
        .receives(FabricRequest::Close, &["unpeered Closed", "reply 4 done"]);
}

#[test]
fn unexpected_responses_are_ignored() {
    let mut test = running();
    let id = test.number("Deploy");
    for id in [id, 999] {
        test.on(Input::Manager(ToVfabric::Response { id, response: Err(Code::Timeout.into()) }), &[]);
    }
    test.quiet_for(Span::secs(3600));
}

#[test]
fn cause_of_a_failure_counts_whatever_its_wording_is() {
    for text in ["no such picture", "exited with code 3", "the workload does not fit", ""] {
        let mut test = running();
        let status = Status::Failed { reason: Reason::new(Cause::NotStarted, text) };
        let input = test.request_input(status_report(status), version(1, 6));
        let mut out = Vec::new();
        test.manager.handle(test.now, input, &mut out);
        let reported = out.iter().find_map(|effect| match effect {
            Effect::Orchestrator(ToOrchestrator::Status { status, .. }) => Some(status.cause()),
            _ => None,
        });
        assert_eq!(reported, Some(Some(Cause::NotStarted)), "{text}: {out:?}");
    }
}

#[test]
fn the_end_of_a_refused_replica_leaves_the_running_one_of_the_same_name() {
    let request = kernel::RequestId(8);
    let mut test = running();
    let second =
        ToVfabric::Deploy { options: Default::default(), request, on: THERE, workload: Box::new(workload("web")) };
    let refused = [
        "status 8 Failed: another replica named 'web' is already deployed on the same reserved capacity",
        "last lines 8 0",
    ];
    let keep = DELETE;
    test.on(Input::Manager(second), &refused)
        .on(
            Input::Manager(ToVfabric::Undeploy { request, on: THERE, workload: "web".to_owned(), keep }),
            &["undeployed 8"],
        )
        .quiet_for(Span::secs(3600))
        .on(undeploy(THERE), &["unexpose 7", "send Undeploy web"]);
}

#[test]
fn stopping_replica_has_a_log_whose_end_comes_with_the_confirmation() {
    let mut test = running();
    test.effects_of(undeploy(THERE));
    let logs = Input::Logs { ticket: kernel::Ticket(9), request: kernel::RequestId(7), from: 3, wait: Span::ZERO };
    test.on(logs, &["send Logs web from 3"]);
    let confirmation =
        FabricResponse::Undeployed(Undeployed { lines: vec![line(3), line(4)], ..Undeployed::default() });
    test.responds("Undeploy", confirmation, &["last lines 7 2", "undeployed 7"]);
}
