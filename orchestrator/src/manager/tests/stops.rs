//! Stopping and starting services.

use manager_messages::Keep;
use rear_proto::workload::{LogLine, Program, Restart};

use super::{data::*, volume_changes::*, *};
use crate::view::{Condition, LaterLines};

pub(super) fn stopped(intent: Intent) -> Harness {
    let mut harness = at_engine(intent);
    assert_eq!(keeps(&control(&mut harness, UserCommand::Stop(Vec::new()))), [Keep::Wanted]);
    assert!(harness.view().is_stopping);
    release(&mut harness, 1);
    harness
}

#[test]
fn a_stop_survives_a_restart_and_leads_back_to_volumes_and_files() {
    for intent in [shop(), application(&[(&["web"], &[])])] {
        for submits in [false, true] {
            let mut harness = stopped(intent.clone());
            assert_eq!(requests_in(&harness.restart()), [""; 0]);
            assert_eq!((harness.view().standing.condition, harness.view().is_stopping), (Condition::Stopped, false));
            let out = if submits {
                update(&mut harness, intent.clone())
            } else {
                control(&mut harness, UserCommand::Start(Vec::new()))
            };
            assert_eq!(asked(&out), Some((RequestId(1), 5)));
            assert!(harness.manager.is_submitted(&ID, &intent));
        }
    }
}

#[test]
fn one_service_of_a_shared_pod_stops_alone() {
    let mut harness = at_engine(application(&[(&["db", "backup"], &["data"])]));
    control(&mut harness, UserCommand::Stop(vec!["db".into()]));
    let deployed = confirm(&mut harness, 1).into_iter().find_map(|effect| {
        if let Effect::Vfabric(ToVfabric::Deploy { workload, .. }) = effect {
            Some(workload.program.clone())
        } else {
            None
        }
    });
    let Some(Program::Pod(pod)) = deployed else { panic!("expected a pod") };
    assert!(pod.all_containers().map(|container| &container.name).eq(["backup"]));
}

#[test]
fn an_application_that_was_deleted_while_stopped_can_be_restored() {
    let mut harness = stopped(shop());
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    assert_eq!(asked(&harness.handle(Input::Restore { ticket: Ticket(2), id: ID })), Some((RequestId(2), 5)));
}

#[test]
fn a_deleted_application_is_not_restored_beside_a_namesake() {
    let mut harness = stopped(shop());
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    let namesake = IntentId([7; 16]);
    harness.handle(Input::Submit { ticket: Ticket(2), id: namesake, intent: shop(), contract: None });
    let refusal = requests_in(&harness.handle(Input::Restore { ticket: Ticket(2), id: ID })).remove(0);
    assert!(refusal.contains(&format!("tombolo delete {namesake}")), "{refusal}");

    harness.handle(Input::Delete { ticket: Ticket(2), id: namesake, deletes_data: false });
    assert!(asked(&harness.handle(Input::Restore { ticket: Ticket(2), id: ID })).is_some());
}

#[test]
fn a_stop_is_refused_if_the_start_would_fail() {
    let refusal = |mut harness: Harness| requests_in(&control(&mut harness, UserCommand::Stop(Vec::new()))).remove(0);
    let mut once = database();
    once.workloads[0].workload.restart = Restart::Never;
    assert!(refusal(running(once)).contains("restart: never"));
    let mut harness = Harness::new();
    harness.submit_intent(shop());
    send(&mut harness, ToOrchestrator::LookedUp { request: RequestId(1), local: None });
    harness.handle(ready(RequestId(1), 5));
    assert!(refusal(harness).contains("may remove the data"));
}

#[test]
fn a_service_starts_without_data_if_its_provider_has_reported_none() {
    let mut harness = Harness::new();
    harness.submit_intent(shop());
    place(&mut harness, 1, 5);
    terms(&mut harness, LONG);
    control(&mut harness, UserCommand::Stop(Vec::new()));
    release(&mut harness, 1);
    control(&mut harness, UserCommand::Start(Vec::new()));
    let empty = ToOrchestrator::Ready {
        request: RequestId(2),
        contract: contract(5),
        provider: PROVIDER,
        price: rate(),
        place: None,
        data: Some(manager_messages::DataTerms { kept_for: WEEK, ..Default::default() }),
        notice: None,
    };
    assert_eq!(requests_in(&send(&mut harness, empty)), ["deploy 2 db contract 5"]);
}

#[test]
fn a_start_includes_dependencies_even_behind_a_running_service() {
    let mut intent = application(&[(&["web", "api", "db", "other"], &["data"])]);
    intent.workloads[0].depends_on = [("web".into(), vec!["api".into()]), ("api".into(), vec!["db".into()])].into();
    let mut harness = at_engine(intent);
    control(&mut harness, UserCommand::Stop(vec!["web".into(), "db".into(), "other".into()]));
    control(&mut harness, UserCommand::Start(vec!["web".into()]));
    assert_eq!(harness.view().stopped, ["other"]);
}

#[test]
fn a_start_that_would_run_nothing_is_refused() {
    let mut intent = application(&[(&["migrate", "web"], &["data"])]);
    let pod = intent.workloads[0].workload.make_pod().unwrap();
    pod.init_containers.push(pod.containers.remove(0));
    let out = control(&mut stopped(intent), UserCommand::Start(vec!["migrate".into()]));
    assert!(requests_in(&out)[0].contains("start both"));
}

/// Restarts the replica of request 1, whose run has printed lines with these numbers.
fn restart_after(harness: &mut Harness, numbers: std::ops::Range<u64>) {
    control(harness, UserCommand::Restart(None));
    hand_over(harness, numbers);
    confirm(harness, 1);
    status(harness, 1, Status::Running);
}

fn hand_over(harness: &mut Harness, numbers: std::ops::Range<u64>) {
    let lines = numbers.map(|seq| LogLine { seq, stderr: false, text: "line".to_owned() }).collect();
    send(harness, ToOrchestrator::LastLines { request: RequestId(1), lines });
}

fn kept_numbers(harness: &Harness) -> Vec<u64> {
    harness.manager.whole_log(&ID, None, 0).unwrap().kept.iter().map(|line| line.seq).collect()
}

#[test]
fn a_log_goes_on_over_a_restart_and_a_stop_until_the_deletion() {
    let mut harness = at_engine(shop());
    restart_after(&mut harness, 0..2);
    control(&mut harness, UserCommand::Stop(Vec::new()));
    assert!(matches!(harness.manager.whole_log(&ID, None, 0).unwrap().later, LaterLines::Live(RequestId(1), _)));
    hand_over(&mut harness, 0..1);
    release(&mut harness, 1);
    assert_eq!(kept_numbers(&harness), [0, 1, 2]);
    assert_eq!(harness.manager.whole_log(&ID, None, 0).unwrap().later, LaterLines::None);

    harness.restart();
    assert_eq!(kept_numbers(&harness), [0, 1, 2], "the log outlives a restart of the node");

    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    assert_eq!(harness.manager.whole_log(&ID, None, 0), None);
    harness.restart();
    assert_eq!(harness.manager.whole_log(&ID, None, 0), None);
}

#[test]
fn only_the_end_of_the_earlier_runs_is_kept() {
    let mut harness = at_engine(shop());
    restart_after(&mut harness, 0..3000);
    restart_after(&mut harness, 0..3000);
    assert_eq!(kept_numbers(&harness), Vec::from_iter(6000 - 4096..6000));
    restart_after(&mut harness, 10..11);
    assert_eq!(kept_numbers(&harness), [6010]);
}

#[test]
fn a_changed_workload_begins_a_new_log() {
    let mut harness = at_engine(shop());
    restart_after(&mut harness, 0..2);
    update(&mut harness, shop());
    assert_eq!(kept_numbers(&harness), [0, 1]);

    let mut changed = shop();
    changed.workloads[0].workload.restart = Restart::OnFailure;
    update(&mut harness, changed);
    hand_over(&mut harness, 0..1);
    assert!(kept_numbers(&harness).is_empty());
}

#[test]
fn a_start_tells_the_provider_whether_the_log_of_the_stopped_run_has_arrived() {
    for has_arrived in [false, true] {
        let mut harness = at_engine(shop());
        restart_after(&mut harness, 0..2);
        control(&mut harness, UserCommand::Stop(Vec::new()));
        if has_arrived {
            hand_over(&mut harness, 0..1);
        }
        release(&mut harness, 1);
        harness.restart();
        let (RequestId(request), _) = asked(&control(&mut harness, UserCommand::Start(Vec::new()))).expect("an order");
        sell(&mut harness, request, 5);
        assert_eq!(options(&confirm(&mut harness, request)).has_earlier_log, has_arrived);
    }
}
