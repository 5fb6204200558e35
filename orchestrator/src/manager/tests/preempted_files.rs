//! Containers without volumes that keep their files when they are preempted.

use manager_messages::{Keep, Outlook};
use rear_proto::{Code, workload::Restart};

use super::{
    data::*,
    image_volumes::{drain, service},
    preemption::{give_notice, refuse},
    *,
};

const PAUSED: Option<Outlook> = Some(Outlook::Closed { left: None });

fn preempted(intent: Intent) -> Harness {
    let mut harness = running(intent);
    assert!(give_notice(&mut harness).is_empty());
    assert_eq!(keeps(&send(&mut harness, drain())), [Keep::Wanted]);
    send(&mut harness, ToOrchestrator::Released { request: RequestId(1) });
    refuse(&mut harness, 2, PAUSED);
    harness
}

/// Refuses many orders for the files, as a provider does that is switched off.
fn assert_waits(harness: &mut Harness) {
    for _ in 0..20 {
        let (request, _) = (0..3).find_map(|_| asked(&harness.wake())).unwrap();
        refuse(harness, request.0, None);
    }
}

#[test]
fn servers_and_jobs_wait_for_their_files_even_after_a_restart() {
    for restart in [Restart::Always, Restart::OnFailure] {
        let mut intent = service();
        intent.workloads[0].workload.restart = restart;
        let mut harness = preempted(intent);
        assert!(harness.manager.waiting_hint(&ID, Some("db")).unwrap().contains("has its data"));
        assert_eq!(asked(&harness.restart()), Some((RequestId(1), 5)));
        refuse(&mut harness, 1, None);
        assert!(matches!(harness.manager.needs(&ID)[0].tie, Some(crate::view::Tie::Files(_))));
        assert_waits(&mut harness);
    }
}

#[test]
fn a_container_also_waits_if_its_node_has_missed_the_notice() {
    let mut harness = running(service());
    harness.restart();
    send(&mut harness, drain());
    refuse(&mut harness, 2, PAUSED);
    assert_waits(&mut harness);
}

#[test]
fn a_container_moves_when_its_owner_gives_up_the_files() {
    let mut harness = preempted(service());
    let out = harness.handle(Input::DeleteData { ticket: Ticket(2), id: ID });
    assert!(requests_in(&out).contains(&"look up 3".to_owned()));

    let mut harness = preempted(service());
    let mut ephemeral = service();
    ephemeral.workloads[0].workload.data = Default::default();
    update(&mut harness, ephemeral);
    assert_eq!(requests_in(&harness.wake()), ["look up 3"]);
}

#[test]
fn a_container_moves_when_the_loan_has_ended() {
    let mut harness = preempted(service());
    harness.wake();
    send(&mut harness, ToOrchestrator::Failed { request: RequestId(3), refusal: Code::NotShared.into() });
    assert_eq!(requests_in(&harness.wake()), ["look up 4"]);
}

#[test]
fn one_of_several_replicas_moves_during_its_notice() {
    let mut harness = running(service());
    control(&mut harness, UserCommand::Scale([("db".to_owned(), 2)].into()));
    assert_eq!(give_notice(&mut harness), ["look up 3"]);
}

#[test]
fn the_stop_of_a_preempted_server_needs_no_confirmation() {
    let mut harness = preempted(database());
    control(&mut harness, UserCommand::Stop(Vec::new()));
    assert_eq!(harness.view().standing.problem, None);
}

#[test]
fn a_move_reports_that_the_files_stay_behind() {
    let mut harness = preempted(service());
    control(&mut harness, UserCommand::Move("second".into()));
    let events = format!("{:?}", Vec::from_iter(harness.manager.events(&ID)));
    assert!(events.contains("without the files"), "{events}");
}

#[test]
fn a_container_in_a_cluster_has_no_files_to_wait_for() {
    let mut harness = Harness::new();
    harness.submit_intent(service());
    super::homes::place_in_cluster(&mut harness, 1, 5);
    status(&mut harness, 1, Status::Running);
    assert_eq!(give_notice(&mut harness), ["look up 2"]);
}

#[test]
fn the_provider_learns_whether_a_server_can_move() {
    let mut harness = Harness::new();
    harness.submit_intent(service());
    assert!(options(&place(&mut harness, 1, 5)).cannot_move);
    status(&mut harness, 1, Status::Running);
    let scaled = control(&mut harness, UserCommand::Scale([("db".to_owned(), 2)].into()));
    assert!(!options(&scaled).cannot_move);
}
