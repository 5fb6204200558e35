//! The data of workloads, tested through the manager's inputs and effects.

use kernel::Span;
use manager_messages::{FoundContract, Keep, LeftData, ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{
    Trace,
    data::{DataOptions, DataReport, Deletion, Lifetimes, PodOptions, VolumeState},
    fabric::{FabricRequest, FabricResponse, ResourceOffer, Undeploy},
    local::Placement,
    pod::{Container, Pod},
    workload::{Deployment, Program, Restart, Status},
};
use vfabric::{
    Config, Effect, Input, ProgramState,
    messages::{RuntimeCommand, RuntimeEvent},
};

use crate::common::*;

/// Returns a value from the first effect of the latest input that matches a pattern.
macro_rules! effect {
    ($test:expr, $pattern:pat => $value:expr) => {
        $test.effects.iter().find_map(|effect| if let $pattern = effect { Some($value) } else { None })
    };
}

fn with_containers() -> Config {
    Config { runtimes: vec!["oci".to_owned()], ..config() }
}

/// A pod that declares no volumes.
fn pod(grace_seconds: Option<u32>) -> Deployment {
    let pod = Pod::single(Container { name: "web".to_owned(), image: "web".to_owned(), ..Container::default() });
    Deployment { program: Program::Pod(Pod { grace_seconds, ..pod }.into()), ..workload("web") }
}

fn docker(allowance: u64) -> DataOptions {
    let mut options = DataOptions::default();
    (options.lifetimes, options.allowance) = (Lifetimes::Docker, allowance);
    options
}

fn deploy_with(on: Placement, workload: Deployment, options: DataOptions) -> Input {
    Input::Manager(ToVfabric::Deploy { request: WEB, on, workload: Box::new(workload), options })
}

fn clear_with(keep: Keep) -> Input {
    Input::Manager(ToVfabric::Clear { allocation: ALLOCATION, keep })
}

fn data(report: DataReport) -> Input {
    Input::Runtime(RuntimeEvent::Data { instance: instance("web"), report })
}

fn gone_with(volumes: &[&str]) -> Input {
    Input::Runtime(RuntimeEvent::Gone { instance: instance("web"), data: Some(report(volumes, 9)) })
}

fn started(test: &ManagerTest) -> Option<PodOptions> {
    effect!(test, Effect::Runtime(RuntimeCommand::Start { options, .. }) => (**options).clone())
}

fn stopped(test: &ManagerTest) -> Option<Keep> {
    effect!(test, Effect::Runtime(RuntimeCommand::Stop { keep, .. }) => *keep)
}

fn left(test: &ManagerTest) -> Option<LeftData> {
    effect!(test, Effect::Rear(ToRear::Cleared { left, .. }) => *left).unwrap()
}

/// A provider that runs a borrower's pod, whose image has these volumes.
fn hosting(volumes: &[&str]) -> ManagerTest {
    let mut test = ManagerTest::provider_with(with_containers());
    let deploy = test.request_input(FabricRequest::deploy(pod(None), docker(0)), None);
    for input in [deploy, data(report(volumes, 0)), status("web", Status::Running)] {
        test.effects_of(input);
    }
    test
}

#[test]
fn end_of_a_contract_deletes_nothing_and_all_files_are_wanted() {
    for volumes in [&["a"][..], &[]] {
        let mut test = hosting(volumes);
        assert_eq!(stopped(test.on(closed(), &["stop web in 10s"])), Some(Keep::All));
        assert_eq!(
            left(test.on(gone_with(volumes), &["store web", "cleared"])),
            Some(LeftData { bytes: 9, is_wanted: true })
        );
        let expiry = Keep::Nothing(Deletion::Expired);
        assert_eq!(stopped(test.on(clear_with(expiry), &["stop web in 10s"])), Some(expiry));
        assert_eq!(left(test.on(gone("web"), &["delete web", "cleared"])), None);
    }
}

#[test]
fn deletion_during_a_stop_follows_it() {
    let mut test = hosting(&["a"]);
    test.on(closed(), &["stop web in 10s"]).on(clear(), &[]).on(gone_with(&["a"]), &["stop web in 0s"]);
    assert_eq!(stopped(&test), Some(DELETE));
    test.on(gone("web"), &["delete web", "cleared"]);
}

#[test]
fn contract_without_capacity_deletes_data_and_runs_nothing() {
    let mut test = hosting(&["a"]);
    test.restart().effects_of_request(FabricRequest::open(CONTRACT));
    let found = test.looked_up(Some(FoundContract { partition: resources(0), ..signed() }));
    test.effects_of(found);
    let allocation = ALLOCATION;
    let kept_for = Span::secs(1);
    let trace = Trace::None;
    test.effects_of(Input::Manager(ToVfabric::Activated { allocation, kept_for, becomes_overdue: false, trace }));
    let unlimited = Deployment { resources: resources(0), ..pod(None) };
    assert!(
        test.effects_of_request(deploy_request(unlimited)).concat().contains("can only be used to read or delete data")
    );
    test.receives(undeploy_request("web"), &["stop web in 10s"]);
    assert_eq!(stopped(&test), Some(DELETE));
}

#[test]
fn owners_decision_outlasts_the_contract_and_a_restart() {
    for (sent, keep) in [(Keep::Data, Keep::Data), (Keep::Wanted, Keep::Wanted), (Keep::All, Keep::Wanted)] {
        let mut test = hosting(&["a"]);
        test.receives(undeploy_keeping("web", sent), &["stop web in 10s"]);
        test.effects_of(gone_with(&["a"]));
        assert_eq!(stopped(test.restart().on(clear_with(Keep::All), &["stop web in 10s"])), Some(keep));
        test.effects_of(gone_with(&["a"]));
        assert_eq!(left(&test).unwrap().is_wanted, keep == Keep::Wanted);
    }
}

#[test]
fn results_of_a_stopped_worker_are_wanted() {
    let container = Container { name: "web".to_owned(), image: "web".to_owned(), worker: true, ..Container::default() };
    let worker = Deployment { program: Program::Pod(Pod::single(container).into()), ..workload("web") };
    let mut test = ManagerTest::with(Config {
        runtimes: vec!["oci".to_owned(), rear_proto::tasks::WORKERS.to_owned()],
        ..config()
    });
    let stop = Input::Manager(ToVfabric::Undeploy { request: WEB, on: HERE, workload: "web".into(), keep: Keep::Data });
    for input in [deploy_with(HERE, worker, docker(0)), data(report(&["a"], 9)), stop, gone_with(&["a"])] {
        test.effects_of(input);
    }
    test.effects_of(clear_with(Keep::All));
    assert_eq!(left(&test), Some(LeftData { bytes: 9, is_wanted: true }));
}

#[test]
fn volumes_that_have_disappeared_are_still_expected() {
    for end in [gone_with(&["a"]), gone("web")] {
        let mut test = hosting(&["a", "b"]);
        test.effects_of(closed());
        test.effects_of(end);
        test.restart().effects_of(deploy_with(HERE, pod(None), docker(0)));
        assert_eq!(started(&test).unwrap().volumes, report(&["a", "b"], 0).volumes);
    }
}

#[test]
fn borrower_learns_of_missing_volumes_although_the_status_is_the_same() {
    let mut provider = hosting(&["a"]);
    let mut missing = report(&[], 0);
    missing.is_missing = true;
    provider.on(data(missing), &["send Status web Running"]);
    let message = effect!(provider, Effect::Send { message, .. } => (**message).clone()).unwrap();

    let mut borrower = ManagerTest::borrower();
    borrower.on(deploy_with(THERE, pod(None), docker(0)), &["send Deploy web"]);
    let report = borrower.request_input(message.request.clone(), message.version);
    assert_eq!(borrower.effects_of(report)[..2], ["volumes Missing", "status 7 Running"]);
    let FabricRequest::Status(mut outdated) = message.request else { panic!("expected a status") };
    outdated.report.data.state = Some(VolumeState::Present);
    borrower.receives_with(FabricRequest::Status(outdated), version(0, 1), &["reply 2 done"]);
}

#[test]
fn unknown_data_is_stored_reported_once_and_kept() {
    let stored = || Input::Runtime(RuntimeEvent::Stored { instances: vec![instance("web")] });
    hosting(&["a"]).on(stored(), &[]);
    let mut test = ManagerTest::with(with_containers());
    test.on(stored(), &["store web", "data found"]).restart().on(stored(), &[]);
    assert_eq!(stopped(test.on(clear_with(Keep::All), &["stop web in 10s"])), Some(Keep::Wanted));
    test.effects_of(gone_with(&["a"]));
    assert_eq!(left(&test), Some(LeftData { bytes: 9, is_wanted: true }));
    assert_eq!(test.manager.provider().kept_on(ALLOCATION).collect::<Vec<_>>(), ["web"]);
}

#[test]
fn allowance_follows_the_owner_and_the_room_without_a_restart() {
    let room = |bytes| Input::Manager(ToVfabric::Room { allocation: ALLOCATION, bytes });
    ManagerTest::with(with_containers())
        .on(
            deploy_with(HERE, pod(None), docker(500)),
            &["store web", "start web within cpu 1, memory 64Mi", "written 0"],
        )
        .on(room(900), &[])
        .on(deploy_with(HERE, pod(None), docker(1000)), &["allow 900"])
        .on(data(report(&[], 100)), &[])
        .on(data(report(&[], 10_000_000)), &["written 10000000"])
        .on(room(300), &["allow 300"]);
}

#[test]
fn with_a_storage_budget_every_byte_is_reported() {
    let budget = |budget| Input::Manager(ToVfabric::Budget { allocation: ALLOCATION, budget });
    let limited = rear_proto::data::StorageBudget::new(kernel::Key([1; 16]), 1000, 0);
    let mut test = ManagerTest::with(with_containers());
    test.effects_of(deploy_with(HERE, pod(None), docker(0)));
    test.on(budget(Some(limited)), &["allow 0", "occupies 0 + 0"])
        .on(budget(Some(limited)), &[])
        .on(data(report(&[], 100)), &["occupies 100 + 0"])
        .on(budget(None), &["allow 0"])
        .on(data(report(&[], 200)), &[]);
}

#[test]
fn workload_that_resumes_runs_again_after_a_restart_of_its_node() {
    for resumes in [true, false] {
        let mut test = ManagerTest::with(with_containers());
        let mut options = docker(0);
        options.resumes = resumes;
        let deploy = || deploy_with(HERE, Deployment { restart: Restart::Never, ..pod(None) }, options);
        test.effects_of(deploy());
        test.restart().effects_of(deploy());
        assert_eq!(started(&test).is_some(), resumes);
    }
}

#[test]
fn log_of_a_workload_that_ended_with_its_contract_awaits_the_owner() {
    for restart in [Restart::OnFailure, Restart::Never] {
        let job = Deployment { restart, ports: Vec::new(), ..pod(None) };
        let mut test = ManagerTest::provider_with(with_containers());
        test.effects_of_request(deploy_request(job.clone()));
        let lines = Input::Runtime(RuntimeEvent::LastLines { instance: instance("web"), lines: vec![line(4)] });
        for input in [status("web", Status::Running), closed(), lines, gone("web"), clear_with(Keep::All)] {
            test.effects_of(input);
        }
        test.restart().effects_of(deploy_with(HERE, job, DataOptions::default()));
        let lines = match restart {
            Restart::Never => {
                effect!(test, Effect::Orchestrator(ToOrchestrator::LastLines { lines, .. }) => lines.clone())
            }
            Restart::Always | Restart::OnFailure | Restart::OnInterruption => {
                started(&test).map(|options| options.earlier_log)
            }
        };
        assert_eq!(lines, Some(vec![line(4)]), "{restart:?}");
    }
}

#[test]
fn grace_periods_of_minutes_are_honoured_up_to_the_limit() {
    for (asked, granted) in [(None, 30), (Some(300), 300), (Some(3600), 600)] {
        let mut test = ManagerTest::with(with_containers());
        let granted = Span::secs(granted);
        test.effects_of(deploy_with(HERE, pod(asked), DataOptions::default()));
        test.on(clear_with(Keep::All), &[&format!("stop web in {granted}")]).quiet_for(granted);
    }
}

#[test]
fn borrower_reports_the_limit_and_waits_for_a_long_stop() {
    let mut test = ManagerTest::new();
    let limit = Span::secs(120);
    let offer = FabricResponse::ResourceOffer(Box::new(ResourceOffer { longest_grace: limit, ..Default::default() }));
    test.effects_of(peer());
    test.responds("ResourceRequest", offer, &["did ConsumerTold in Own(1)", "peered in Own(1)"]);
    test.on(deploy_with(THERE, pod(Some(300)), docker(0)), &["send Deploy web"]);
    let reported = effect!(test, Effect::Orchestrator(ToOrchestrator::Terms { longest_grace, .. }) => *longest_grace);
    assert_eq!(reported, Some(limit));
    test.responds("Deploy", deployed(Status::Starting), &["status 7 Starting"]);
    test.effects_of(undeploy(THERE));
    assert!(!test.advance(limit).contains(&"undeployed 7".to_owned()));
    assert!(test.advance(Span::secs(5)).contains(&"undeployed 7".to_owned()));
}

fn using(bytes: u64) -> DataReport {
    let mut report = report(&["a"], bytes);
    report.usage.entry("a".to_owned()).or_default().bytes = bytes;
    report
}

fn stream_opened(may_write: bool) -> Input {
    Input::Runtime(RuntimeEvent::VolumesOpened { instance: instance("web"), may_write })
}

fn stream_closed() -> Input {
    Input::Runtime(RuntimeEvent::VolumesClosed { instance: instance("web") })
}

fn measured(bytes: u64) -> Input {
    Input::Runtime(RuntimeEvent::Gone { instance: instance("web"), data: Some(using(bytes)) })
}

#[test]
fn notable_use_and_warnings_reach_the_owner() {
    let mut provider = ManagerTest::provider_with(with_containers());
    provider.effects_of_request(deploy_request(pod(None)));
    provider.effects_of(status("web", Status::Running));
    provider.on(data(using(1000)), &["store web", "send Status web Running"]).on(data(using(1005)), &[]);
    let mut warned = using(1005);
    warned.warnings = vec!["x".repeat(512); 9];
    provider.on(data(warned), &["send Status web Running"]);
    let message = effect!(provider, Effect::Send { message, .. } => (**message).clone()).unwrap();
    message.validate().unwrap();

    let mut borrower = ManagerTest::borrower();
    borrower.on(deploy_with(THERE, pod(None), docker(0)), &["send Deploy web"]);
    let report = borrower.request_input(message.request, message.version);
    assert_eq!(borrower.effects_of(report)[..3], ["volumes Present", "used [1005]", "9 warnings"]);
}

#[test]
fn data_that_is_written_before_any_deploy_is_counted_and_kept() {
    let mut test = ManagerTest::provider_with(with_containers());
    test.on(stream_opened(false), &[]).on(stream_opened(true), &["store web"]).on(stream_closed(), &[]);
    assert_eq!(stopped(test.on(stream_closed(), &["stop web in 10s"])), Some(Keep::Wanted));
    test.on(measured(70), &["store web", "written 70"]);
    let limit = |name: &str| {
        test.manager.provider().admit_to_volumes(THERE, name.to_owned(), |_| 100).map(|(_, limit)| limit).ok()
    };
    assert_eq!(["web", "other", "../web"].map(limit), [Some(100), Some(30), None]);
    test.effects_of(closed());
    assert_eq!(left(&test), Some(LeftData { bytes: 70, is_wanted: true }));
    assert!(test.manager.provider().admit_to_volumes(THERE, "web".to_owned(), |_| 100).is_err());
    assert!(test.restart().manager.provider().volumes().map(|volume| volume.usage.bytes).eq([70]));
}

#[test]
fn a_stream_that_is_cut_with_its_contract_is_measured_too() {
    let mut test = ManagerTest::provider_with(with_containers());
    // The second stream opens while the result of the first one is measured.
    for input in [stream_opened(true), stream_closed(), stream_opened(true), gone("web")] {
        test.effects_of(input);
    }
    assert!(test.manager.provider().admit_to_volumes(THERE, "other".to_owned(), |_| 100).is_err());
    test.on(closed(), &["stop web in 10s"]).effects_of(measured(5));
    assert_eq!(left(&test), Some(LeftData { bytes: 5, is_wanted: true }));
    test.on(stream_closed(), &[]);
}

#[test]
fn a_stream_stops_no_running_workload() {
    hosting(&["a"]).on(stream_opened(true), &[]).on(stream_closed(), &[]);
}

#[test]
fn the_owner_learns_how_much_a_stopped_workload_has_left() {
    let stop = |on| Input::Manager(ToVfabric::Undeploy { request: WEB, on, workload: "web".into(), keep: Keep::Data });
    let mut own = ManagerTest::with(with_containers());
    own.effects_of(deploy_with(HERE, pod(None), docker(0)));
    own.effects_of(stop(HERE));
    own.on(measured(70), &["used [70]", "store web", "undeployed 7"]);

    let mut provider = ManagerTest::provider_with(with_containers());
    provider.effects_of_request(deploy_request(pod(None)));
    provider.effects_of(status("web", Status::Running));
    let mut borrower = ManagerTest::borrower();
    borrower.effects_of(stop(THERE));
    let message = effect!(borrower, Effect::Send { message, .. } => (**message).clone()).unwrap();
    let request = provider.request_input(message.request.clone(), message.version);
    provider.effects_of(request);
    provider.effects_of(measured(70));
    let done = effect!(provider, Effect::Reply { response, .. } => (**response).clone()).unwrap();
    let repeated = provider.request_input(message.request, message.version);
    provider.effects_of(repeated);
    assert_eq!(effect!(provider, Effect::Reply { response, .. } => (**response).clone()), Some(done.clone()));
    borrower.responds_with("Undeploy", done.answer, done.version, &["used [70]", "undeployed 7"]);
}

#[test]
fn containers_that_are_given_up_during_their_stop_are_removed() {
    let mut test = ManagerTest::with(with_containers());
    test.effects_of(deploy_with(HERE, pod(None), docker(0)));
    test.effects_of(clear_with(Keep::All));
    test.effects_of(clear_with(Keep::Data));
    test.on(gone_with(&[]), &["stop web in 0s"]);
    assert!(!test.effects_of(gone_with(&["data"])).contains(&"stop web in 0s".to_owned()));
}

#[test]
fn program_keeps_its_name_and_age_across_a_restart_but_not_across_a_stop() {
    let mut test = ManagerTest::with(with_containers());
    let mut options = docker(0);
    options.application = Some("shop".parse().unwrap());
    let deploy = || deploy_with(HERE, pod(None), options);
    let listed = |test: &ManagerTest| {
        test.manager.provider().programs().next().map(|program| (program.application, program.state, program.since))
    };
    let first = Some(test.now);
    test.effects_of(deploy());
    test.effects_of(status("web", Status::Running));
    assert_eq!(listed(&test), Some((options.application, ProgramState::Running, first)));

    test.now = test.now + Span::secs(60);
    test.restart();
    assert_eq!(listed(&test), Some((options.application, ProgramState::Unknown, first)));
    test.effects_of(deploy());
    assert_eq!(listed(&test), Some((options.application, ProgramState::Starting, first)));

    test.effects_of(clear_with(Keep::All));
    assert_eq!(listed(&test), Some((options.application, ProgramState::Stopping, first)));
    test.effects_of(gone_with(&["a"]));
    assert_eq!(listed(&test), None);
    test.restart().effects_of(deploy());
    assert_eq!(listed(&test), Some((options.application, ProgramState::Starting, Some(test.now))));
}

#[test]
fn each_undeploy_that_wants_the_log_gets_its_end_until_the_next_start() {
    let undeploy = undeploy_request("web");
    let wants_log = FabricRequest::Undeploy(Undeploy { workload: "web".to_owned(), keep: DELETE, wants_log: true });
    let lines = Input::Runtime(RuntimeEvent::LastLines { instance: instance("web"), lines: vec![line(4)] });
    let mut test = ManagerTest::hosting();
    test.receives(wants_log.clone(), &["stop web in 10s"])
        .on(lines.clone(), &[])
        .on(gone("web"), &["reply 3 1 lines, next 5"])
        .receives(wants_log, &["reply 4 1 lines, next 5"]);

    // This time, the borrower doesn't ask for the log.
    test.effects_of_request(deploy_request(workload("web")));
    test.effects_of(status("web", Status::Running));
    test.receives(undeploy, &["stop web in 10s"]).on(lines, &[]).on(gone("web"), &["reply 6 done"]);
}

#[test]
fn log_that_the_owner_has_not_received_begins_the_next_run() {
    for (is_asked_for, has_earlier_log) in [(false, false), (true, false), (true, true)] {
        let mut test = ManagerTest::provider_with(with_containers());
        test.effects_of_request(deploy_request(pod(None)));
        test.effects_of(status("web", Status::Running));
        let undeploy = Undeploy { workload: "web".to_owned(), keep: Keep::Wanted, wants_log: is_asked_for };
        test.receives(FabricRequest::Undeploy(undeploy), &["stop web in 30s"]);
        test.effects_of(Input::Runtime(RuntimeEvent::LastLines { instance: instance("web"), lines: vec![line(4)] }));
        test.effects_of(gone_with(&["a"]));

        let options = DataOptions { has_earlier_log, ..DataOptions::default() };
        test.restart().effects_of(deploy_with(HERE, pod(None), options));
        let expected = if has_earlier_log { Vec::new() } else { vec![line(4)] };
        assert_eq!(started(&test).map(|options| options.earlier_log), Some(expected));
    }
}
