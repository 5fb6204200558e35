//! Guests that have been given notice, or that yield to another borrower.

use kernel::{Key, Quantity, Resources, Span};
use manager_messages::{COLLECTOR_CPU, FoundContract, Keep, Notice, ToRear, ToVfabric};
use rear_proto::{
    Code, Refusal,
    fabric::{FabricRequest, FabricResponse},
    lending::NoticeCause,
    pod::{Container, Pod, Value, Variable},
    tasks::KEY_VARIABLE,
    workload::{Cause, Deployment, Program, Purpose, Reason, Restart, Status},
};
use vfabric::{Effect, Input, messages::RuntimeEvent};

use crate::common::*;

const PERIOD: Span = Span::secs(40);

fn worker() -> Deployment {
    let env = vec![Variable { name: KEY_VARIABLE.to_owned(), value: Value::Text(Key([7; 16]).to_string()) }];
    let container =
        Container { name: "web".to_owned(), image: "web".to_owned(), worker: true, env, ..Container::default() };
    let purpose = Purpose::Worker { key: Key([7; 16]) };
    Deployment { program: Program::Pod(Pod::single(container).into()), purpose, ..workload("web") }
}

fn hosting(workload: Deployment) -> ManagerTest {
    let config = vfabric::Config { runtimes: vec!["wasm".to_owned(), "oci".to_owned()], ..config() };
    let mut test = ManagerTest::provider_of(config, FoundContract { notice: Some(PERIOD), ..signed() });
    test.effects_of_request(deploy_request(workload));
    test.effects_of(status("web", Status::Running));
    test
}

fn notice(test: &ManagerTest) -> Input {
    let notice = Notice { given: test.now, deadline: test.now + PERIOD, cause: NoticeCause::Pause };
    Input::Vacate { allocation: ALLOCATION, notice: Some(notice) }
}

fn under_notice(workload: Deployment) -> ManagerTest {
    let mut test = hosting(workload);
    test.effects_of(notice(&test));
    test.responds("Status", FabricResponse::Done, &[]);
    test
}

fn held() -> Input {
    Input::Runtime(RuntimeEvent::Held { instance: instance("web") })
}

fn turn(on: bool) -> Input {
    Input::Manager(ToVfabric::Yield { allocation: ALLOCATION, on })
}

#[test]
fn task_is_interrupted_after_a_quarter_of_the_notice_and_nothing_extends_the_deadline() {
    let mut test = hosting(worker());
    let notice = notice(&test);
    test.on(notice.clone(), &["send Status web Running", "restore priority", "hold with 20s"]);
    test.responds("Status", FabricResponse::Done, &[]).quiet_for(Span::secs(9)).on(notice, &[]);
    assert_eq!(test.advance(Span::secs(1)), ["stop web in 30s"]);
    assert_eq!(test.quiet_for(Span::secs(29)).advance(Span::secs(1)), ["vacated"]);
}

#[test]
fn idle_worker_stops_at_once_and_its_borrower_gets_a_moment_to_delete_the_volume() {
    for is_online in [true, false] {
        let mut test = under_notice(worker());
        let stopped = RuntimeEvent::Gone { instance: instance("web"), data: Some(report(&["job"], 1)) };
        test.on(held(), &["stop web in 40s"]);
        assert!(!test.effects_of(Input::Runtime(stopped)).contains(&"vacated".to_owned()));
        let effects = if is_online {
            test.receives(undeploy_request("web"), &["stop web in 0s"]).effects_of(gone("web"))
        } else {
            test.advance(Span::secs(2))
        };
        assert_eq!(effects.last().unwrap(), "vacated");
    }
}

#[test]
fn server_runs_until_only_its_grace_period_is_left_and_nothing_new_starts() {
    let mut test = under_notice(workload("web"));
    assert!(test.effects_of_request(deploy_request(workload("new")))[0].contains("Unavailable"));
    assert_eq!(test.quiet_for(Span::secs(29)).advance(Span::secs(1)), ["stop web in 10s"]);
    test.on(status("web", Status::Succeeded), &[]).on(gone("web"), &["vacated"]);
}

#[test]
fn job_that_must_not_run_twice_is_reported_as_failed_while_the_contract_lasts() {
    let mut test = under_notice(Deployment { restart: Restart::Never, ..workload("web") });
    let effects = test.quiet_for(Span::secs(27)).advance(Span::secs(1));
    assert!(effects[0].starts_with("send Status web Failed: its provider needed the machine back"), "{effects:?}");
    assert_eq!(test.advance(Span::secs(2)), ["vacated"]);
    test.now = test.now + Span::secs(7);
    test.on(clear(), &["stop web in 3s"]);
}

#[test]
fn yielding_worker_is_never_interrupted_and_can_go_on() {
    let mut test = hosting(worker());
    test.on(turn(true), &["hold with 20s"]).on(turn(true), &[]);
    assert!(test.advance(Span::secs(600)).iter().all(|effect| effect.starts_with("send Status")));
    test.on(held(), &["yielded"]).on(turn(false), &["resume"]).on(held(), &[]);
}

#[test]
fn slot_without_a_worker_yields_between_two_tasks() {
    let task = |name| Deployment { purpose: Purpose::Task, ..workload(name) };
    let mut test = hosting(task("web"));
    test.on(turn(true), &[]).receives(undeploy_request("web"), &["stop web in 10s"]);
    test.on(gone("web"), &["reply 3 done", "yielded"]);
    assert!(test.effects_of_request(deploy_request(task("next")))[0].contains("Unavailable"));
    assert!(test.on(turn(false), &[]).effects_of_request(deploy_request(task("next")))[0].starts_with("start"));
}

#[test]
fn borrower_learns_of_the_notice_before_the_status() {
    let mut provider = hosting(workload("web"));
    provider.effects_of(notice(&provider));
    let Effect::Send { message, .. } = provider.effects.remove(0) else { panic!("the customer must be told first") };
    let mut borrower = ManagerTest::borrower();
    borrower.effects_of(deploy(THERE));
    let input = borrower.request_input(message.request, message.version);
    assert_eq!(borrower.effects_of(input)[..2], ["notice of 40s", "status 7 Running"]);
}

#[test]
fn deadline_applies_to_a_container_from_before_a_restart() {
    let mut test = hosting(worker());
    test.effects_of(Input::Runtime(RuntimeEvent::Data { instance: instance("web"), report: report(&["job"], 1) }));
    let notice = notice(&test);
    assert_eq!(test.restart().on(notice, &[]).advance(Span::secs(10)), ["stop web in 30s"]);
    assert_eq!(test.effects_of(gone("web")).last().unwrap(), "vacated");
}

#[test]
fn pod_without_data_from_before_a_restart_is_stopped_before_its_capacity_is_free() {
    let pod = || Deployment { program: Program::Container("web".to_owned()), ..workload("web") };
    let mut test = hosting(pod());
    let notice = notice(&test);
    assert_eq!(test.restart().on(notice, &[]).advance(Span::secs(30)), ["stop web in 10s"]);
    assert_eq!(test.effects_of(gone("web")).last().unwrap(), "vacated");
    hosting(pod()).restart().on(clear(), &["stop web in 10s"]);
}

#[test]
fn stop_of_a_worker_cannot_outlast_a_later_notice() {
    hosting(worker()).on(Input::Vacate { allocation: ALLOCATION, notice: None }, &["stop web in 40s"]);
}

#[test]
fn job_gets_half_of_a_short_notice_to_finish() {
    for (restart, expected) in [(Restart::Never, "send Status web Failed"), (Restart::OnFailure, "stop web in 5s")] {
        let mut test = hosting(Deployment { restart, ..workload("web") });
        let notice = Notice { given: test.now, deadline: test.now + Span::secs(10), cause: NoticeCause::Pause };
        test.effects_of(Input::Vacate { allocation: ALLOCATION, notice: Some(notice) });
        test.responds("Status", FabricResponse::Done, &[]).quiet_for(Span::secs(4));
        assert!(test.advance(Span::secs(1))[0].starts_with(expected));
    }
}

#[test]
fn contract_for_storage_runs_nothing_but_a_collector() {
    let mut test = hosting(worker());
    let partition = Resources { storage: Quantity::bytes(1 << 20), ..Resources::default() };
    test.restart().effects_of_request(FabricRequest::open(CONTRACT));
    let found = test.looked_up(Some(FoundContract { partition, ..signed() }));
    test.effects_of(found);
    let trace = rear_proto::Trace::None;
    test.effects_of(Input::Manager(ToVfabric::Activated {
        allocation: ALLOCATION,
        kept_for: PERIOD,
        becomes_overdue: false,
        trace,
    }));
    let mut starts = |workload, cpu| {
        let deploy = deploy_request(Deployment { resources: Resources { cpu, ..partition }, ..workload });
        test.effects_of_request(deploy).iter().any(|effect| effect.starts_with("start"))
    };
    assert!(!starts(worker(), Quantity::units(1)));
    assert!(!starts(workload("web"), COLLECTOR_CPU));
    assert!(!starts(Deployment { name: "other".to_owned(), ..worker() }, COLLECTOR_CPU));
    assert!(starts(worker(), COLLECTOR_CPU));
}

#[test]
fn drain_cuts_a_notice_down_to_the_grace_period() {
    let mut test = under_notice(workload("web"));
    test.on(Input::Vacate { allocation: ALLOCATION, notice: None }, &["stop web in 10s"]);
    let repeated = notice(&test);
    assert_eq!(test.on(repeated, &[]).advance(Span::secs(10)), ["vacated"]);
}

#[test]
fn guest_gets_its_grace_period_if_this_node_has_missed_the_deadline() {
    let mut test = under_notice(workload("web"));
    test.now = test.now + PERIOD.times(2);
    test.on(clear(), &["stop web in 10s"]);
}

#[test]
fn preempted_job_without_data_leaves_nothing_behind() {
    let program = Program::Container("job".to_owned());
    let mut test =
        under_notice(Deployment { program, restart: Restart::OnFailure, ports: Vec::new(), ..workload("web") });
    test.advance(Span::secs(30));
    test.effects_of(Input::Runtime(RuntimeEvent::LastLines { instance: instance("web"), lines: vec![line(4)] }));
    test.effects_of(gone("web"));
    test.effects_of(Input::Manager(ToVfabric::Clear { allocation: ALLOCATION, keep: Keep::All }));
    assert!(test.effects.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::Cleared { left: None, .. }))));
}

#[test]
fn borrower_hears_of_an_eviction_before_the_contract_ends() {
    for (restart, report) in [(Restart::Always, "Running"), (Restart::Never, "Failed: too loud")] {
        let mut test = hosting(Deployment { restart, ..workload("web") });
        let evicted = ToVfabric::Evicted { allocation: ALLOCATION, refusal: Refusal::new(Code::Evicted, "too loud") };
        assert_eq!(test.effects_of(Input::Manager(evicted))[0], format!("send Status web {report}"));
        test.on(Input::Vacate { allocation: ALLOCATION, notice: None }, &[]);
        assert_eq!(test.advance(Span::secs(2)), ["vacated"]);
        test.on(clear(), &["stop web in 10s"]);
    }
}

/// Evictions are stored with the fingerprints of their workloads.
#[test]
fn fingerprints_never_change() {
    let container = Container { name: "main".to_owned(), image: "postgres:17".to_owned(), ..Container::default() };
    let mut privileged = container.clone();
    privileged.request_sudo(true);
    let mut worker = container.clone();
    worker.env.push(Variable { name: KEY_VARIABLE.to_owned(), value: Value::Text("key".to_owned()) });
    let pod = |container| Program::Pod(Pod { containers: vec![container], ..Pod::default() }.into());

    let programs =
        [workload("web").program, Program::Container("nginx".to_owned()), pod(container), pod(privileged), pod(worker)];
    let fingerprints = programs.map(|program| {
        let test = hosting(Deployment { program, ..workload("web") });
        test.manager.provider().fingerprints(ALLOCATION)[0].to_string()
    });
    assert_eq!(
        fingerprints,
        [
            "94a960d2e8390c6098758b8f70ba9ad0",
            "c919adc23d3160ca6d976abefede57c7",
            "9fa94eddc31cc369f2d8165454cc0206",
            "0fe87a9423ef0b7b483417e79cd8de4f",
            "44666e1241088d31fe3752b479bb2342"
        ]
    );
}

#[test]
fn evicted_workload_is_recognised_under_another_contract() {
    let fingerprint = hosting(workload("web")).manager.provider().fingerprints(ALLOCATION)[0];
    let mut test = ManagerTest::provider_of(config(), signed());
    let workloads = vec![(fingerprint, Refusal::new(Code::Evicted, "too loud"))];
    test.on(Input::Manager(ToVfabric::Barred { allocation: ALLOCATION, workloads }), &[]);
    let is_barred = |name| test.effects_of_request(deploy_request(workload(name)))[0].contains("too loud");
    assert_eq!(["web", "other"].map(is_barred), [true, false]);
}

#[test]
fn guest_that_its_provider_has_ended_does_not_use_up_its_notice() {
    let backing_off = |cause| {
        let reason = Reason::new(cause, "it is down");
        status("web", Status::BackingOff { reason, delay: Span::secs(1) })
    };
    let stops = |cause| {
        under_notice(workload("web")).effects_of(backing_off(cause)).iter().any(|line| line.starts_with("stop web"))
    };
    assert_eq!([Cause::Lost, Cause::NotStarted, Cause::Exited(1)].map(stops), [true, true, false]);
}
