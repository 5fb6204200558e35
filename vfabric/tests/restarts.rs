//! Restarts of a provider: the borrower notices them by its regular checks, or by the provider's notice.

use kernel::Span;
use manager_messages::ToVfabric;
use rear_proto::{
    Code,
    fabric::{FabricRequest, FabricResponse},
    workload::Status,
};
use vfabric::{Config, Input, PeeringState};

use crate::common::*;

// -- at the borrower ------------------------------------------------------------------------------------

/// A borrower with a running replica that checks its peering at intervals; the provider has started once.
fn checking() -> ManagerTest {
    checking_with(Config { lease: Span::secs(86_400), ..Config::default() })
}

fn checking_with(config: Config) -> ManagerTest {
    let mut test = ManagerTest::with(config);
    test.effects_of(peer());
    test.responds_with("ResourceRequest", offer(), version(1, 4), &["did ConsumerTold in Own(1)", "peered in Own(1)"]);
    test.on(deploy(THERE), &["send Deploy web"]).responds_with(
        "Deploy",
        deployed(Status::Running),
        version(1, 5),
        &["status 7 Running", "expose 7 http 80 of web there"],
    );
    assert_eq!(test.next_effects(), ["send ResourceRequest"]);
    test
}

#[test]
fn periodic_check_detects_provider_restart() {
    let mut test = checking();
    // The provider has not restarted, so there is nothing to do.
    test.responds_with("ResourceRequest", offer(), version(1, 6), &[]);
    assert_eq!(test.advance(Span::secs(20)), ["send ResourceRequest"]);
    test.responds_with("ResourceRequest", offer(), version(2, 1), &["send Deploy web"]).responds_with(
        "Deploy",
        deployed(Status::Starting),
        version(2, 2),
        &["status 7 Starting"],
    );
    // The provider may also respond that it does not know the contract.
    assert_eq!(test.next_effects(), ["send ResourceRequest"]);
    test.refuses("ResourceRequest", Code::NotFound, &[]);
    assert_eq!(test.manager.peerings().next().unwrap().state, PeeringState::Reopening);
    assert_eq!(test.next_effects(), ["send ResourceRequest"]);
    test.responds_with("ResourceRequest", offer(), version(3, 1), &["send Deploy web"]);
}

#[test]
fn failed_check_is_retried() {
    let mut test = checking();
    for n in 0..20 {
        if n % 2 == 0 {
            test.times_out("ResourceRequest", &[]);
        }
        assert_eq!(test.next_effects(), ["send ResourceRequest"]);
        assert_eq!(test.manager.peerings().next().unwrap().state, PeeringState::Open);
    }
    // Other work goes on meanwhile.
    test.on(undeploy(THERE), &["unexpose 7", "send Undeploy web"]);
    test.responds("Undeploy", FabricResponse::Done, &["undeployed 7"]).on(closed(), &[]).quiet_for(Span::secs(3600));
}

#[test]
fn silence_is_reported_until_the_provider_responds() {
    let mut test = checking_with(Config::default());
    let is_silent = |test: &mut ManagerTest| {
        let id = test.number("ResourceRequest");
        let timeout = Err(Code::Timeout.into());
        let effects = test.effects_of(Input::Manager(ToVfabric::Response { id, response: timeout }));
        assert_eq!(test.next_effects(), ["send ResourceRequest"]);
        effects.iter().any(|effect| effect.starts_with("silent"))
    };
    let failures = (0..40).take_while(|_| !is_silent(&mut test)).count();
    assert!((2..40).contains(&failures), "{failures}");
    // Any message of the provider ends it.
    let status = status_request("web", Status::Running);
    test.receives(status, &["heard", "reply 1 done"]);
    assert!(!is_silent(&mut test));
}

#[test]
fn the_whole_outage_counts_with_a_short_lease() {
    let mut test = checking_with(Config { lease: Span::secs(5), ..Config::default() });
    let began = test.now;
    for round in 0..20 {
        let id = test.number("ResourceRequest");
        let effects = test.effects_of(Input::Manager(ToVfabric::Response { id, response: Err(Code::Timeout.into()) }));
        assert!(round < 5 || effects == [format!("silent for {}", test.now.since(began))], "{effects:?}");
        test.next_effects();
    }
}

#[test]
fn restart_notice_triggers_redeploy() {
    let mut test = checking();
    test.responds_with("ResourceRequest", offer(), version(1, 6), &[]);
    let notice = |test: &mut ManagerTest, starts, expected: &[&str]| {
        test.receives_with(FabricRequest::Returned, version(starts, 1), expected);
    };
    // It has made its offer since this start.
    notice(&mut test, 1, &["reply 1 done"]);
    notice(&mut test, 2, &["reply 2 done", "send ResourceRequest"]);
    // A request from before the restart is repeated at once.
    test.quiet_for(Span::millis(250));
    notice(&mut test, 2, &["reply 3 done", "send ResourceRequest"]);
    test.responds_with("ResourceRequest", offer(), version(2, 2), &["send Deploy web"]);
    notice(&mut test, 2, &["reply 4 done"]);
    // A pending Undeploy is repeated too.
    test.on(undeploy(THERE), &["unexpose 7", "send Undeploy web"]).quiet_for(Span::millis(250));
    notice(&mut test, 3, &["reply 5 done", "send ResourceRequest", "send Undeploy web"]);
    test.on(closed(), &["undeployed 7"]);
    let text = format!("reply 6 Closed: contract {CONTRACT} is not active on this node");
    notice(&mut test, 3, &[&text]);
}

#[test]
fn restart_notice_repeats_pending_peering_request() {
    let mut test = ManagerTest::new();
    test.effects_of(peer());
    test.receives_with(
        FabricRequest::Returned,
        version(2, 1),
        &["reply 1 done", "send ResourceRequest traced in Own(1)"],
    );
}

#[test]
fn restart_notices_are_rate_limited() {
    let mut test = checking();
    test.responds_with("ResourceRequest", offer(), version(1, 6), &[]);
    let mut requests = 0;
    for starts in 2..1_002 {
        let input = test.request_input(FabricRequest::Returned, version(starts, 1));
        if test.effects_of(input).iter().any(|word| word == "send ResourceRequest") {
            requests += 1;
            test.responds_with("ResourceRequest", offer(), version(starts, 2), &["send Deploy web"]);
        }
        test.advance(Span::millis(1));
    }
    assert_eq!(requests, 4, "the notices must cause only four requests within a second");
}

#[test]
fn restart_notices_do_not_extend_opening_time() {
    let mut test = ManagerTest::new();
    test.effects_of(peer());
    let fails = (0..60).position(|_| {
        let input = test.request_input(FabricRequest::Returned, version(2, 1));
        let mut effects = test.effects_of(input);
        effects.extend(test.advance(Span::millis(500)));
        effects.iter().any(|word| word.starts_with("unpeered"))
    });
    assert_eq!(fails, Some(20), "the peering must fail after 10 s");
}

// -- at the provider ------------------------------------------------------------------------------------

fn restored() -> Input {
    Input::Manager(ToVfabric::Restored { contract: CONTRACT, borrower: PEER })
}

#[test]
fn restart_notice_is_retried_until_confirmed() {
    let mut test = ManagerTest::new();
    test.on(restored(), &[]);
    assert_eq!(test.next_effects(), ["send Returned"]);
    test.times_out("Returned", &[]);
    assert_eq!(test.next_effects(), ["send Returned"]);
    // The manager gets no result at all.
    assert_eq!(test.next_effects(), ["send Returned"]);
    test.refuses("Returned", Code::Closed, &[]);
    assert_eq!(test.next_effects(), ["send Returned"]);
    test.responds("Returned", FabricResponse::Done, &[]).quiet_for(Span::secs(3600));
}

#[test]
fn restart_notice_is_resent_on_reconnect() {
    let mut test = ManagerTest::new();
    test.on(restored(), &[]);
    for _ in 0..8 {
        assert_eq!(test.next_effects(), ["send Returned"]);
        test.times_out("Returned", &[]);
    }
    test.on(Input::Manager(ToVfabric::PeerUp { node: ME }), &[])
        .on(Input::Manager(ToVfabric::PeerUp { node: PEER }), &[]);
    assert_eq!(test.advance(Span::millis(400)), ["send Returned"]);
}

#[test]
fn restart_notice_stops_on_peering_request_or_contract_end() {
    let mut test = ManagerTest::new();
    test.on(restored(), &[]).receives(FabricRequest::open(CONTRACT), &["look up in Served(1)"]);
    test.effects_of(test.looked_up(Some(signed())));
    test.quiet_for(Span::secs(3600));
    let mut test = ManagerTest::new();
    test.on(restored(), &[])
        .on(Input::Manager(ToVfabric::Closed { contract: CONTRACT }), &[])
        .quiet_for(Span::secs(3600));
}
