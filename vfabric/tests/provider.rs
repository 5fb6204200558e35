//! The provider's side of a peering, tested through the manager's inputs and effects.

use kernel::{Manager as _, NodeId, Rng, Span, Ticket, Time};
use manager_messages::{FoundContract, Keep, ToVfabric};
use rear_proto::{
    Code, Refusal, Trace,
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
    workload::{Deployment, Port, Program, Status},
};
use vfabric::{Config, Effect, Input, Manager, PeeringState, messages::RuntimeEvent};

use crate::common::*;

fn peering_request() -> FabricRequest {
    FabricRequest::open(CONTRACT)
}

fn backing_off() -> Status {
    Status::BackingOff { reason: "a trap".into(), delay: Span::secs(1) }
}

fn activated() -> Input {
    Input::Manager(ToVfabric::Activated {
        becomes_overdue: false,
        allocation: ALLOCATION,
        trace: Trace::None,
        kept_for: Span::ZERO,
    })
}

#[test]
fn a_stranger_without_a_contract_is_refused() {
    for found in [None, Some(FoundContract { borrower: NodeId([9; 32]), ..signed() })] {
        let mut test = ManagerTest::new();
        test.receives(peering_request(), &["look up in Served(1)"]);
        let looked_up = test.looked_up(found);
        let effects = test.effects_of(looked_up);
        assert_eq!(effects.len(), 1);
        assert!(effects[0].starts_with("reply 1 NotFound"), "{effects:?}");
        assert_eq!(test.manager.peerings().count(), 0);
    }
}

#[test]
fn component_of_another_domain_starts_only_where_the_owner_allows_it() {
    for (abroad, refuses_foreign_components) in [(true, true), (true, false), (false, true)] {
        let config = Config { refuses_foreign_components, ..config() };
        let mut test = ManagerTest::provider_of(config, FoundContract { abroad, ..signed() });
        let effects = test.effects_of_request(deploy_request(workload("web")));
        let has_started = effects.iter().any(|effect| effect.starts_with("start web"));
        assert_eq!(has_started, !(abroad && refuses_foreign_components), "{effects:?}");
    }
}

#[test]
fn repeated_requests_share_one_peering() {
    let mut test = ManagerTest::new();
    test.receives(peering_request(), &["look up in Served(1)"]);
    let first = test.looked_up(Some(signed()));
    test.receives(peering_request(), &["look up in Served(2)"]);
    let second = test.looked_up(Some(signed()));
    test.on(second, &["did ProviderTold in Served(2)", "peered in Served(2)"])
        .on(first, &[])
        .on(
            activated(),
            &[
                "did ResourceOfferSent in Served(2)",
                "reply 2 offer of cpu 2, memory 128Mi",
                "did ResourceOfferSent in Served(1)",
                "reply 1 offer of cpu 2, memory 128Mi",
            ],
        )
        .on(activated(), &[])
        .receives(peering_request(), &["look up in Served(3)"]);
    let again = test.looked_up(Some(signed()));
    test.on(again, &["did ResourceOfferSent in Served(3)", "reply 3 offer of cpu 2, memory 128Mi"]);
}

#[test]
fn waiting_requests_are_limited() {
    let mut test = ManagerTest::new();
    for n in 1..=9 {
        let input = test.request_input(peering_request(), None);
        test.effects_of(input);
        let found = test.looked_up(Some(signed()));
        let effects = test.effects_of(found);
        let refused = effects.iter().any(|word| word.contains("Overloaded"));
        assert_eq!(refused, n > 4, "{effects:?}");
    }
}

#[test]
fn deploy_before_peering_is_refused() {
    let mut test = ManagerTest::new();
    let closed = |ticket| {
        format!(
            "reply {ticket} Closed: the connection (peering) for contract {CONTRACT} is not open; send ResourceRequest first"
        )
    };
    test.receives(deploy_request(workload("web")), &[&closed(1)])
        .receives(peering_request(), &["look up in Served(2)"]);
    let found = test.looked_up(Some(signed()));
    test.effects_of(found);
    test.receives(deploy_request(workload("web")), &[&closed(3)]);
}

#[test]
fn first_status_answers_deploy_and_changes_are_reported() {
    let mut test = ManagerTest::hosting();
    test.receives(deploy_request(workload("web")), &["reply 3 deployed Running"])
        .on(status("web", Status::Running), &[])
        .on(status("web", failed("a trap")), &["send Status web Failed: a trap", "store web", "read the end of web"])
        .responds("Status", FabricResponse::Done, &[])
        .quiet_for(Span::secs(3600));
}

#[test]
fn status_in_deploy_response_is_reported_again() {
    let mut test = ManagerTest::hosting();
    assert_eq!(test.next_effects(), ["send Status web Running"]);
    test.responds("Status", FabricResponse::Done, &[]).quiet_for(Span::secs(3600));
}

#[test]
fn status_is_retried_until_confirmed_or_contract_ends() {
    let mut test = ManagerTest::hosting();
    test.effects_of(status("web", backing_off()));
    for _ in 0..20 {
        test.times_out("Status", &[]);
        assert_eq!(test.next_effects(), ["send Status web BackingOff: a trap"]);
    }
    test.on(status("web", Status::Running), &["send Status web Running"]);
    let stale = test.number("Status");
    test.on(status("web", Status::Succeeded), &["send Status web Succeeded", "store web", "read the end of web"]);
    test.on(Input::Manager(ToVfabric::Response { id: stale, response: Err(Code::Timeout.into()) }), &[]);
    test.times_out("Status", &[]).on(Input::Manager(ToVfabric::PeerUp { node: PEER }), &["send Status web Succeeded"]);
    test.times_out("Status", &[]).on(closed(), &["stop web in 10s"]).on(gone("web"), &["store web", "cleared"]);
    test.quiet_for(Span::secs(3600));
}

#[test]
fn lost_status_report_is_retried() {
    let mut test = ManagerTest::hosting();
    test.effects_of(status("web", failed("a trap")));
    for n in 0..8 {
        let id = test.number("Status");
        let refused = |code: Code| Input::Manager(ToVfabric::Response { id, response: Err(code.into()) });
        match n % 4 {
            0 => drop(test.on(refused(Code::Unavailable), &[])),
            1 => drop(test.refuses("Status", Code::Overloaded, &[])),
            // The refusal comes from a relay on the way, and not from the borrower.
            2 => drop(test.on(refused(Code::Closed), &[])),
            // The manager gets no result at all.
            _ => {}
        }
        assert_eq!(test.next_effects(), ["send Status web Failed: a trap"], "{n}");
    }
    test.responds("Status", FabricResponse::Done, &[]).quiet_for(Span::secs(3600));
}

#[test]
fn workload_for_other_domain_keeps_its_flag() {
    for abroad in [true, false] {
        let started = format!("start web within cpu 2, memory 128Mi{}", if abroad { " abroad" } else { "" });
        // The second manager starts anew, and learns this from Contract alone.
        for _ in 0..2 {
            let mut test = ManagerTest::new();
            test.receives(peering_request(), &["look up in Served(1)"]);
            let found = test.looked_up(Some(FoundContract { abroad, ..signed() }));
            test.effects_of(found);
            test.effects_of(activated());
            test.receives(deploy_request(workload("web")), &[&started])
                .receives(undeploy_request("web"), &["stop web in 10s"])
                .on(gone("web"), &["reply 2 Closed: workload 'web' was stopped before it started", "reply 3 done"])
                .receives(deploy_request(workload("web")), &[&started]);
        }
    }
}

#[test]
fn offer_contains_number_of_starts() {
    let offered = |starts: u32| {
        let mut manager = Manager::new(config(), ME, Rng::from_number(1));
        let mut out = Vec::new();
        manager.start(Time(0), starts, &mut out);
        let message = FabricRequestMessage { request: peering_request(), tell: false, version: None };
        let ticket = Ticket(1);
        let trace = Trace::None;
        let mut handle = |input| {
            out.clear();
            manager.handle(Time(1), input, &mut out);
            out.clone()
        };
        handle(Input::Manager(ToVfabric::Received {
            ticket,
            contract: CONTRACT,
            peer: PEER,
            message: Box::new(message),
            trace,
        }));
        handle(Input::Manager(ToVfabric::LookedUp { inquiry: 1, found: Some(signed()), trace }));
        match &handle(activated())[..] {
            [.., Effect::Reply { response, .. }] => response.version.unwrap().starts,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!([3, 4].map(offered), [3, 4]);
}

#[test]
fn status_reports_stop_when_borrower_forgot_replica() {
    for code in [Code::NotFound, Code::Closed] {
        let mut test = ManagerTest::hosting();
        test.effects_of(status("web", failed("a trap")));
        test.refuses("Status", code, &[]).quiet_for(Span::secs(3600));
    }
}

#[test]
fn deploy_response_requests_missing_component() {
    let mut test = ManagerTest::provider();
    let missing = || Input::Runtime(RuntimeEvent::Missing { instance: instance("web"), digest: DIGEST });
    test.receives(deploy_request(workload("web")), &["start web within cpu 2, memory 128Mi"])
        .receives(deploy_request(workload("web")), &[])
        .on(missing(), &["reply 2 missing", "reply 3 missing"])
        .on(missing(), &[])
        .receives(deploy_request(workload("web")), &["start web within cpu 2, memory 128Mi"])
        .on(status("web", Status::Starting), &["reply 4 deployed Starting"])
        .on(status("web", Status::Running), &["send Status web Running"]);
}

#[test]
fn data_of_stopped_workloads_takes_storage_of_the_partition() {
    use rear_proto::pod::{Container, Pod, Volume, VolumeSource};

    let storage = kernel::Quantity::bytes(600 << 20);
    let mut test = ManagerTest::with(Config { runtimes: vec!["oci".to_owned()], ..config() });
    test.effects_of_request(peering_request());
    let partition = kernel::Resources { storage, ..resources(2) };
    let found = test.looked_up(Some(FoundContract { partition, ..signed() }));
    test.effects_of(found);
    let kept_for = Span::secs(60);
    test.effects_of(Input::Manager(ToVfabric::Activated {
        becomes_overdue: false,
        allocation: ALLOCATION,
        trace: Trace::None,
        kept_for,
    }));
    let deploy = |test: &mut ManagerTest, name: &str| {
        let mut pod = Pod::single(Container { name: "db".to_owned(), image: "db".to_owned(), ..Container::default() });
        pod.volumes.push(Volume { name: "data".to_owned(), source: VolumeSource::Kept { size: 600 << 20 } });
        let resources = kernel::Resources { storage, ..resources(1) };
        let workload = Deployment { program: Program::Pod(pod.into()), resources, ..workload(name) };
        test.effects_of_request(deploy_request(workload)).concat()
    };
    assert!(deploy(&mut test, "first").contains("start first"));
    let undeploy = test.request_input(undeploy_keeping("first", Keep::Data), None);
    test.effects_of(undeploy);
    test.effects_of(Input::Runtime(RuntimeEvent::Gone {
        instance: instance("first"),
        data: Some(report(&[], 500 << 20)),
    }));
    let refused = deploy(&mut test, "second");
    assert!(refused.contains("storage: 600Mi wanted, 100Mi available"), "{refused}");
    assert!(deploy(&mut test, "first").contains("start first"));
}

#[test]
fn a_partition_is_never_exceeded() {
    let mut test = ManagerTest::hosting();
    let mut big = workload("big");
    big.resources = resources(2);
    let mut hungry = workload("hungry");
    hungry.resources.memory = resources(2).memory;
    test.receives(
        deploy_request(big.clone()),
        &["reply 3 TooLarge: workload 'big' does not fit: cpu: 2 wanted, 1 available"],
    )
    .receives(
        deploy_request(hungry),
        &["reply 4 TooLarge: workload 'hungry' does not fit: memory: 128Mi wanted, 64Mi available"],
    )
    .receives(deploy_request(workload("api")), &["start api within cpu 2, memory 128Mi"])
    .receives(
        deploy_request(workload("third")),
        &["reply 6 TooLarge: workload 'third' does not fit: cpu: 1 wanted, 0 available"],
    )
    .receives(undeploy_request("web"), &["stop web in 10s"])
    // A workload that is being stopped still takes its share.
    .receives(
        deploy_request(workload("third")),
        &["reply 8 TooLarge: workload 'third' does not fit: cpu: 1 wanted, 0 available"],
    )
    .on(gone("web"), &["reply 7 done"])
    .receives(deploy_request(workload("third")), &["start third within cpu 2, memory 128Mi"]);
}

#[test]
fn a_workload_that_names_no_memory_takes_all_of_it() {
    let unlimited = |name: &str| {
        let mut workload = workload(name);
        workload.resources.memory = kernel::Quantity::ZERO;
        deploy_request(workload)
    };
    ManagerTest::provider().receives(unlimited("web"), &["start web within cpu 2, memory 128Mi"]).receives(
        unlimited("api"),
        &["reply 3 TooLarge: workload 'api' does not fit: memory: 128Mi wanted, 0 available"],
    );
    ManagerTest::hosting().receives(
        unlimited("api"),
        &["reply 3 TooLarge: workload 'api' does not fit: memory: 128Mi wanted, 64Mi available"],
    );
}

#[test]
fn there_are_no_more_workloads_than_pods_or_than_the_limit() {
    let tiny = |name: &str| {
        let mut workload = workload(name);
        workload.resources.cpu = kernel::Quantity::millis(1);
        workload.resources.memory = kernel::Quantity::bytes(1);
        deploy_request(workload)
    };
    let refused = |ticket, most| {
        format!("reply {ticket} TooLarge: workload 'c' does not fit: the limit of {most} pods has been reached")
    };
    let mut test = ManagerTest::provider_with(Config { workloads_per_contract: 2, ..Config::default() });
    let started = |name| format!("start {name} within cpu 2, memory 128Mi");
    test.receives(tiny("a"), &[&started("a")])
        .receives(tiny("b"), &[&started("b")])
        .receives(tiny("c"), &[&refused(4, 2)]);
}

#[test]
fn invalid_workloads_are_refused_with_a_reason() {
    let with = |change: &dyn Fn(&mut Deployment)| {
        let mut workload = workload("web");
        change(&mut workload);
        workload
    };
    for (workload, expected) in [
        (with(&|workload| workload.program = Program::Container("nginx".into())), "Unavailable: node"),
        (with(&|workload| workload.name = "../etc".into()), "Malformed: invalid workload name '../etc'"),
        (with(&|workload| workload.name = String::new()), "Malformed: invalid workload name ''"),
        (with(&|workload| workload.name = "x".repeat(999)), "Malformed: invalid workload name 'xxx"),
        (with(&|workload| workload.ports = vec![Port { name: "http".into(), port: 0 }]), "Malformed: port 1"),
        (with(&|workload| workload.ports = vec![workload.ports[0].clone(); 2]), "Malformed: port 2"),
        (
            with(&|workload| workload.ports = vec![workload.ports[0].clone(); 99]),
            "TooLarge: workload 'web' has 99 ports",
        ),
        (with(&|workload| workload.args = vec!["x".repeat(70_000)]), "TooLarge: arguments"),
        (with(&|workload| workload.args = vec!["a\0b".into()]), "Malformed: workload 'web' has an argument"),
        (
            with(&|workload| drop(workload.env.insert("A=B".into(), String::new()))),
            "Malformed: workload 'web' has an argument",
        ),
    ] {
        let mut test = ManagerTest::provider();
        let input = test.request_input(deploy_request(workload), None);
        let effects = test.effects_of(input);
        assert_eq!(effects.len(), 1, "{effects:?}");
        assert!(effects[0].starts_with(&format!("reply 2 {expected}")), "{effects:?}");
    }
}

#[test]
fn workload_name_cannot_change_content() {
    let mut test = ManagerTest::hosting();
    let mut other = workload("web");
    other.env.insert("GREETING".into(), "hello".into());
    test.receives(
        deploy_request(other.clone()),
        &["reply 3 KeyReused: a different workload named 'web' is already running under this contract"],
    )
    .receives(undeploy_request("web"), &["stop web in 10s"])
    .receives(deploy_request(other.clone()), &["reply 5 Unavailable: workload 'web' is being stopped"])
    .on(gone("web"), &["reply 4 done"])
    .receives(deploy_request(other), &["start web within cpu 2, memory 128Mi"]);
}

#[test]
fn all_undeploys_are_confirmed_when_workload_is_gone() {
    let mut test = ManagerTest::hosting();
    test.receives(undeploy_request("web"), &["stop web in 10s"])
        .receives(undeploy_request("web"), &[])
        .on(status("web", Status::Stopped), &[])
        .on(gone("web"), &["reply 3 done", "reply 4 done"])
        .on(gone("web"), &[])
        .receives(undeploy_request("web"), &["reply 5 done"])
        .receives(undeploy_request("never"), &["reply 6 done"])
        .quiet_for(Span::secs(3600));
}

#[test]
fn a_stopping_workload_is_not_reported_as_starting() {
    ManagerTest::provider()
        .receives(deploy_request(workload("web")), &["start web within cpu 2, memory 128Mi"])
        .receives(undeploy_request("web"), &["stop web in 10s"])
        .on(status("web", Status::Starting), &[])
        .on(gone("web"), &["reply 2 Closed: workload 'web' was stopped before it started", "reply 3 done"]);
}

#[test]
fn outdated_deploy_starts_nothing() {
    let deploy = || deploy_request(workload("web"));
    let mut test = ManagerTest::provider();
    test.receives_with(undeploy_request("web"), version(1, 2), &["reply 2 done"])
        .receives_with(
            deploy(),
            version(1, 1),
            &["reply 3 Closed: workload 'web' was undeployed after this request was sent"],
        )
        .receives_with(deploy(), version(1, 3), &["start web within cpu 2, memory 128Mi"])
        // An Undeploy that arrives after a later Deploy stops nothing.
        .receives_with(undeploy_request("web"), version(1, 2), &["reply 5 done"])
        .receives_with(undeploy_request("web"), version(2, 1), &["stop web in 10s"]);
}

#[test]
fn allocation_is_gone_after_last_workload() {
    let mut test = ManagerTest::hosting();
    test.receives(deploy_request(workload("api")), &["start api within cpu 2, memory 128Mi"])
        .on(closed(), &["stop api in 10s", "stop web in 10s"])
        .on(clear(), &[])
        .on(closed(), &[])
        .on(gone("api"), &["reply 3 Closed: workload 'api' was stopped before it started"])
        .on(gone("web"), &["cleared"])
        .on(clear(), &["cleared"])
        .quiet_for(Span::secs(3600));
    assert_eq!(test.manager.peerings().count() + test.manager.provider().workloads().count(), 0);
}

#[test]
fn closing_allocation_accepts_no_deploy() {
    let mut test = ManagerTest::hosting();
    test.on(clear(), &["stop web in 10s"]);
    assert_eq!(test.manager.peerings().next().unwrap().state, PeeringState::Closing);
    test.receives(
        deploy_request(workload("api")),
        &[&format!(
            "reply 3 Closed: the connection (peering) for contract {CONTRACT} is not open; send ResourceRequest first"
        )],
    );
    test.receives(peering_request(), &["look up in Served(4)"]);
    let found = test.looked_up(Some(signed()));
    test.on(found, &[&format!("reply 4 Closed: contract {CONTRACT} has ended")]);
}

#[test]
fn unused_allocation_is_cleared_at_once() {
    ManagerTest::new().on(clear(), &["cleared"]);
    ManagerTest::provider().on(clear(), &["cleared"]).on(clear(), &["cleared"]);
    ManagerTest::provider().on(closed(), &["cleared"]);
}

#[test]
fn waiting_peering_request_is_refused_at_end() {
    let mut test = ManagerTest::new();
    test.receives(peering_request(), &["look up in Served(1)"]);
    let found = test.looked_up(Some(signed()));
    test.effects_of(found);
    test.on(clear(), &[&format!("reply 1 Closed: contract {CONTRACT} has ended"), "cleared"]).on(activated(), &[]);
}

#[test]
fn stuck_workload_is_reported_and_stopped_again() {
    let mut test = ManagerTest::hosting();
    test.effects_of(closed());
    assert_eq!(test.manager.provider().stuck().count(), 0);
    assert_eq!(test.advance(Span::secs(60)), ["stop web in 0s"]);
    let stuck = test.manager.provider().stuck().next().unwrap();
    assert_eq!((stuck.allocation, stuck.workloads), (ALLOCATION, vec!["web".to_owned()]));
    test.on(gone("web"), &["cleared"]).quiet_for(Span::secs(3600));
    assert_eq!(test.manager.provider().stuck().count(), 0);
}

#[test]
fn lost_instance_counts_as_failed() {
    let mut test = ManagerTest::hosting();
    test.on(
        gone("web"),
        &[
            "send Status web Failed: the runtime no longer has any record of the workload",
            "store web",
            "read the end of web",
        ],
    )
    .receives(undeploy_request("web"), &["stop web in 10s"])
    .on(gone("web"), &["reply 3 done", "delete web"]);
}

#[test]
fn restarted_provider_reports_closed_peering() {
    let mut test = ManagerTest::new();
    assert!(test.manager.restore(rear_proto::Table::Peerings, b"key", b"value").is_err());
    test.receives(
        undeploy_request("web"),
        &[&format!(
            "reply 1 Closed: the connection (peering) for contract {CONTRACT} is not open; send ResourceRequest first"
        )],
    );
}

#[test]
fn log_followers_are_limited() {
    let mut test = ManagerTest::provider_with(Config { followers_per_contract: 2, ..Config::default() });
    test.effects_of(Input::Manager(ToVfabric::LookedUp { inquiry: 0, found: None, trace: Trace::None }));
    let input = test.request_input(deploy_request(workload("web")), None);
    test.effects_of(input);
    test.effects_of(status("web", Status::Running));
    let logs = |from| FabricRequest::Logs { workload: "web".into(), from, wait: Span::secs(3600) };
    test.receives(logs(0), &["read web from 0 wait 30s"]);
    let first = test.number("read");
    test.receives(logs(9), &["read web from 9 wait 30s"])
        .receives(logs(9), &["reply 5 Overloaded: too many log requests are pending under this contract"])
        .receives(undeploy_request("none"), &["reply 6 done"])
        .on(
            Input::Runtime(RuntimeEvent::LogsRead { inquiry: first, lines: vec![line(0)], next: 1 }),
            &["reply 3 1 lines, next 1"],
        )
        .on(Input::Runtime(RuntimeEvent::LogsRead { inquiry: first, lines: vec![line(0)], next: 1 }), &[])
        .receives(logs(1), &["read web from 1 wait 30s"])
        .receives(
            FabricRequest::Logs { workload: "none".into(), from: 0, wait: Span::ZERO },
            &["reply 8 NotFound: no such workload is running under this contract"],
        );
    let ended = format!("Closed: contract {CONTRACT} has ended");
    test.on(closed(), &[&format!("reply 4 {ended}"), &format!("reply 7 {ended}"), "stop web in 10s"]);
}

#[test]
fn a_borrower_that_closes_the_peering_has_its_workloads_stopped() {
    ManagerTest::hosting().receives(FabricRequest::Close, &["stop web in 10s", "reply 3 done"]).on(gone("web"), &[]);
}

#[test]
fn status_from_borrower_is_refused() {
    let report = status_request("web", Status::Running);
    ManagerTest::hosting()
        .receives(report, &[&format!("reply 3 Closed: contract {CONTRACT} is not active on this node")]);
}

#[test]
fn unexpected_responses_are_ignored() {
    let response = FabricResponseMessage { answer: FabricResponse::Done, steps: Vec::new(), version: None };
    let mut test = ManagerTest::hosting();
    test.on(Input::Manager(ToVfabric::Response { id: 999, response: Ok(response) }), &[])
        .on(Input::Manager(ToVfabric::Response { id: 998, response: Err(Refusal::from(Code::Timeout)) }), &[])
        .on(status("never", Status::Running), &[])
        .on(gone("never"), &[]);
}
