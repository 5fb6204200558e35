//! Replicas with Docker's lifetimes: the volumes of their images, and their containers' files.

use kernel::Quantity;
use manager_messages::Keep;
use rear_proto::{
    data::VolumeState,
    workload::{Cause, Reason, Restart},
};

use super::{data::*, *};
use crate::intent::DataRules;

pub(super) fn service() -> Intent {
    let mut intent = database();
    let workload = &mut intent.workloads[0].workload;
    (workload.image, workload.data) = (pod(Vec::new()), DataRules::COMPOSE);
    intent
}

fn with_volume(intent: Intent) -> Harness {
    let mut harness = running(intent);
    report(&mut harness, 1, VolumeState::Present);
    harness
}

fn scale(harness: &mut Harness, replicas: u16) -> Vec<Effect> {
    control(harness, UserCommand::Scale([("db".to_owned(), replicas)].into()))
}

#[test]
fn scaling_up_finds_the_volume_of_a_removed_replica_under_its_name() {
    let mut harness = with_volume(service());
    assert_eq!(keeps(&scale(&mut harness, 0)), [Keep::Wanted]);
    assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 5", "undeploy 1 db contract 5"]);
    release(&mut harness, 1);
    assert_eq!(requests_in(&scale(&mut harness, 2)), ["acquire 2 Direct", "look up 3", "respond 2"]);
    place(&mut harness, 2, 5);
    assert_eq!(requests_in(&confirm(&mut harness, 2)), ["deploy 2 db contract 5"]);
}

#[test]
fn a_replica_that_gets_another_host_name_keeps_its_volume() {
    let mut harness = with_volume(open_service());
    assert_eq!(keeps(&scale(&mut harness, 2)), [Keep::Wanted]);
    assert_eq!(requests_in(&confirm(&mut harness, 1)), ["deploy 1 db contract 5"]);
}

fn open_service() -> Intent {
    let mut intent = service();
    intent.workloads[0].workload.all_ports = true;
    intent
}

#[test]
fn first_replica_keeps_its_containers_and_another_one_serves_while_it_restarts() {
    let mut harness = running(open_service());
    // The repeated Deploy only tells the provider that the first replica can now move.
    assert_eq!(requests_in(&scale(&mut harness, 2)), ["deploy 1 db contract 5", "look up 2", "respond 2"]);
    place(&mut harness, 2, 6);
    assert_eq!(keeps(&status(&mut harness, 2, Status::Running)), [Keep::Wanted]);
    assert_eq!(requests_in(&confirm(&mut harness, 1)), ["deploy 1 db contract 5"]);
    status(&mut harness, 1, Status::Running);

    assert_eq!(requests_in(&update(&mut harness, open_service())), ["undeploy 1 db contract 5", "respond 2"]);
    assert_eq!(requests_in(&confirm(&mut harness, 1)), ["deploy 1 db contract 5"]);
    assert_eq!(requests_in(&status(&mut harness, 1, Status::Running)), ["undeploy 2 db-2 contract 6"]);
}

#[test]
fn scaling_that_is_undone_before_a_sibling_runs_restarts_nothing() {
    let mut harness = running(open_service());
    for replicas in [2, 3, 1] {
        assert_eq!(keeps(&scale(&mut harness, replicas)), []);
    }
}

#[test]
fn first_replica_does_not_wait_for_ever_for_an_unready_sibling() {
    let mut harness = running(open_service());
    scale(&mut harness, 2);
    harness.now = harness.now + Span::secs(149);
    place(&mut harness, 2, 6);
    let started = harness.now;
    assert!((0..9).any(|_| requests_in(&harness.wake()) == ["undeploy 1 db contract 5"]));
    assert!(harness.now.since(started) > Span::secs(120), "the sibling's time counts from its own start");
}

#[test]
fn replica_that_waits_for_a_dependency_keeps_its_containers_through_another_change() {
    let mut harness = running(service());
    let mut next = open_service();
    let mut setup = next.workloads[0].clone();
    setup.workload.name = "setup".to_owned();
    next.workloads.push(setup);
    next.workloads[0].after.insert("setup".into(), crate::intent::Condition::Ready);
    update(&mut harness, next);
    assert_eq!(requests_in(&confirm(&mut harness, 1)), [""; 0]);
    assert_eq!(keeps(&update(&mut harness, service())), [Keep::Wanted]);
    assert_eq!(requests_in(&confirm(&mut harness, 1)), ["deploy 1 db contract 5"]);
}

#[test]
fn replica_that_has_finished_under_an_earlier_name_does_not_run_again() {
    let mut intent = open_service();
    intent.workloads[0].workload.restart = Restart::OnFailure;
    let mut harness = running(intent);
    scale(&mut harness, 2);
    place(&mut harness, 2, 6);
    finish(&mut harness, 1, Status::Succeeded);
    release(&mut harness, 1);
    assert_eq!(requests_in(&scale(&mut harness, 3)), ["look up 3", "respond 2"]);
}

#[test]
fn containers_stay_when_their_ports_open_although_the_node_restarts_meanwhile() {
    let mut harness = running(service());
    assert_eq!(requests_in(&update(&mut harness, open_service())), ["undeploy 1 db contract 5", "respond 2"]);
    harness.restart();
    assert_eq!(keeps(&sell(&mut harness, 1, 5)), [Keep::Wanted]);
    assert_eq!(requests_in(&confirm(&mut harness, 1)), ["deploy 1 db contract 5"]);
}

#[test]
fn replica_under_an_earlier_name_has_an_address_that_leads_only_to_itself() {
    let mut harness = with_volume(open_service());
    scale(&mut harness, 2);
    let address = |reader, name: &str| {
        let services = harness.manager.services(RequestId(reader)).unwrap().services;
        services.into_iter().find(|service| service.name == name).unwrap().all_ports.unwrap().address
    };
    assert_eq!(address(1, "db"), address(2, "db-1"));
    assert_ne!(address(1, "db"), address(2, "db"));
}

#[test]
fn other_resources_get_a_new_contract_at_the_same_place() {
    let mut harness = with_volume(service());
    let mut larger = service();
    larger.workloads[0].workload.resources.cpu = Quantity::units(2);
    update(&mut harness, larger);
    let out = grant(&mut harness, 2);
    assert_eq!((keeps(&out), asked(&out)), (vec![Keep::Wanted], None));
    // `submit --delete-data` for another workload must not hit it on its way.
    assert!(requests_in(&harness.handle(Input::DeleteData { ticket: Ticket(2), id: ID }))[0].contains("NotFound"));
    release(&mut harness, 1);
    assert_eq!(asked(&harness.wake()), Some((RequestId(3), 5)));
    // Somebody has taken the room meanwhile, so its owner goes back.
    send(&mut harness, ToOrchestrator::Failed { request: RequestId(3), refusal: no_capacity() });
    let problem = harness.view().standing.problem.unwrap();
    assert!(problem.contains("with fewer resources"), "{problem}");
    assert!(problem.contains("which deletes"), "{problem}");
    assert_eq!(asked(&update(&mut harness, service())), Some((RequestId(4), 5)));
    // Fewer resources don't help while the provider has paused.
    super::preemption::refuse(&mut harness, 4, Some(manager_messages::Outlook::Closed { left: None }));
    let reason = harness.view().reason.unwrap();
    assert!(!reason.contains("with fewer resources"), "{reason}");
    assert!(reason.contains("tombolo move"), "{reason}");
}

#[test]
fn a_single_replica_moves_only_at_its_owners_command() {
    let mut harness = with_volume(service());
    let mut moved = service();
    moved.place.domains = vec!["elsewhere".into()];
    assert!(requests_in(&update(&mut harness, moved.clone()))[0].contains("--delete-data"));
    let out = control(&mut harness, UserCommand::UpdateDeletingData(Box::new(moved)));
    assert_eq!((keeps(&out), asked(&out)), (vec![DELETED], None));

    assert_eq!(silent(&mut with_volume(service()), LONG), ["acquire 2 Direct"]);
}

#[test]
fn one_of_several_replicas_leaves_a_silent_provider_unless_that_responds_first() {
    let mut harness = with_volume(service());
    scale(&mut harness, 2);
    assert_eq!(silent(&mut harness, Span::secs(60)), ["look up 3"]);
    assert_eq!(harness.view().kept.len(), 1);
    assert!(options(&send(&mut harness, ToOrchestrator::Heard { request: RequestId(1) })).expects_data);
    assert_eq!(harness.view().kept, []);
}

#[test]
fn a_container_returns_to_its_files_after_a_lapse_but_does_not_wait_for_them() {
    let mut harness = running(service());
    let out = harness.handle(ended(RequestId(1)));
    assert!((Span::secs(45)..Span::secs(180)).contains(&refuse_all(&mut harness, out)));

    assert_eq!(silent(&mut running(service()), Span::secs(60)), ["look up 2"]);
    assert_eq!(asked(&send(&mut running(service()), drain())), None);
}

pub(super) fn drain() -> ToOrchestrator {
    ToOrchestrator::Ended { request: RequestId(1), reason: EndReason::Released, text: String::new() }
}

fn has_told(harness: &Harness, text: &str) -> bool {
    harness.manager.events(&ID).any(|event| format!("{event:?}").contains(text))
}

#[test]
fn a_container_that_finds_no_other_provider_gets_its_files_back() {
    for loss in [drain(), ToOrchestrator::Silent { request: RequestId(1), lasts: LONG }] {
        let mut harness = running(service());
        terms(&mut harness, LONG);
        assert!(keeps(&send(&mut harness, loss)).iter().all(|keep| *keep == Keep::Wanted));
        send(&mut harness, ToOrchestrator::Failed { request: RequestId(2), refusal: no_capacity() });
        harness.wake();
        assert_eq!(asked(&place(&mut harness, 3, 5)), Some((RequestId(4), 5)));
        assert_eq!(requests_in(&sell(&mut harness, 4, 5)), ["deploy 4 db contract 5"]);
        status(&mut harness, 4, Status::Running);
        assert!(harness.view().kept.is_empty());
        assert!(!has_told(&harness, "without"));
    }
}

#[test]
fn the_way_back_to_its_files_survives_a_restart_and_is_tried_only_once() {
    let mut harness = running(service());
    send(&mut harness, drain());
    send(&mut harness, ToOrchestrator::Released { request: RequestId(1) });
    assert_eq!(requests_in(&harness.restart()), ["look up 1"]);
    let out = place(&mut harness, 1, 5);
    assert_eq!(asked(&out), Some((RequestId(2), 5)));
    refuse_all(&mut harness, out);
    assert_eq!(requests_in(&place(&mut harness, 11, 5)), ["deploy 11 db contract 5"]);
}

#[test]
fn a_container_that_has_moved_says_so_and_leaves_its_files_until_the_deletion() {
    let mut harness = running(service());
    terms(&mut harness, LONG);
    send(&mut harness, drain());
    assert_eq!(asked(&send(&mut harness, ToOrchestrator::Released { request: RequestId(1) })), None);
    place(&mut harness, 2, 6);
    assert_eq!(asked(&status(&mut harness, 2, Status::Running)), None);
    assert!(has_told(&harness, "without the files"));
    harness.now = harness.now + Span::secs(30 * 86_400);
    assert_eq!(asked(&harness.restart()), None);
    assert_eq!(harness.view().kept.len(), 1);

    let out = harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    assert_eq!(asked(&out).map(|(_, provider)| provider), Some(5));
}

#[test]
fn the_image_volume_of_a_removed_sibling_stays_wanted() {
    let mut harness = with_volume(service());
    scale(&mut harness, 2);
    let mut out = scale(&mut harness, 0);
    for _ in 0..3 {
        if keeps(&out).is_empty() {
            out = harness.wake();
        }
    }
    assert_eq!(keeps(&out), [Keep::Wanted]);
}

#[test]
fn a_deletion_reaches_the_files_at_a_provider_that_was_away() {
    let mut harness = running(service());
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: true });
    send(&mut harness, ToOrchestrator::Undeployed { request: RequestId(1), is_confirmed: false });
    send(&mut harness, ToOrchestrator::Released { request: RequestId(1) });
    assert!(harness.view().standing.problem.is_some_and(|problem| problem.contains("will be deleted")));
    assert_eq!(keeps(&sell(&mut harness, 2, 5)), [DELETED]);
    confirm(&mut harness, 2);
    assert!(harness.rows.is_empty());
}

#[test]
fn a_changed_container_leaves_nothing_to_return_to() {
    let mut harness = running(service());
    let mut larger = service();
    terms(&mut harness, LONG);
    larger.workloads[0].workload.resources.cpu = Quantity::units(2);
    assert_eq!(requests_in(&update(&mut harness, larger)), ["look up 2", "respond 2"]);
    place(&mut harness, 2, 6);
    assert_eq!(keeps(&status(&mut harness, 2, Status::Running)), [Keep::Data]);
    assert_eq!(asked(&release(&mut harness, 1)), None);
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    release(&mut harness, 2);
    assert!(harness.rows.is_empty());
}

#[test]
fn a_single_replica_becomes_ephemeral_only_if_its_owner_gives_up_its_data() {
    let mut harness = with_volume(service());
    let mut ephemeral = service();
    ephemeral.workloads[0].workload.data = DataRules::default();
    assert!(requests_in(&update(&mut harness, ephemeral.clone()))[0].contains("--delete-data"));
    assert_eq!(keeps(&control(&mut harness, UserCommand::UpdateDeletingData(Box::new(ephemeral)))), [DELETED]);
}

#[test]
fn more_disk_restarts_nothing() {
    let mut harness = with_volume(service());
    let mut intent = service();
    intent.workloads[0].workload.data.disk = Quantity::bytes(9 << 30);
    let out = update(&mut harness, intent);
    assert_eq!(requests_in(&out), ["deploy 1 db contract 5", "respond 2"]);
    assert_eq!(options(&out).allowance, 9 << 30);
}

#[test]
fn a_named_volume_that_may_hide_that_of_the_image_is_reported_and_can_be_removed_again() {
    let mut harness = with_volume(service());
    let mut named = database();
    named.workloads[0].workload.data = DataRules::COMPOSE;
    update(&mut harness, named);
    confirm(&mut harness, 1);
    assert!(harness.view().workloads[0].notes[0].contains("the image's volume are hidden"));
    assert_eq!(keeps(&update(&mut harness, service())), [Keep::Wanted]);
}

#[test]
fn a_container_gets_its_files_back_if_its_provider_has_room_at_once() {
    let mut harness = running(service());
    send(&mut harness, drain());
    assert_eq!(asked(&place(&mut harness, 2, 5)), Some((RequestId(3), 5)));

    // The same right after it has stopped asking for them.
    let mut harness = running(service());
    let out = harness.handle(ended(RequestId(1)));
    refuse_all(&mut harness, out);
    assert_eq!(asked(&place(&mut harness, 11, 5)), Some((RequestId(12), 5)));
}

#[test]
fn a_container_that_is_changed_during_a_drain_does_not_wait_for_its_files() {
    let mut harness = running(service());
    let mut larger = service();
    send(&mut harness, drain());
    larger.workloads[0].workload.resources.cpu = Quantity::units(2);
    assert!(requests_in(&update(&mut harness, larger)).contains(&"look up 3".to_owned()));
}

#[test]
fn the_last_of_several_replicas_waits_for_its_volume() {
    let mut harness = with_volume(service());
    scale(&mut harness, 2);
    assert_eq!(silent(&mut harness, LONG), ["look up 3"]);
    scale(&mut harness, 1);
    assert_eq!(asked(&place(&mut harness, 3, 6)), Some((RequestId(4), 5)));
}

#[test]
fn a_stopped_replica_does_not_start_without_its_volume_after_a_change() {
    let mut ephemeral = service();
    let mut moved = service();
    ephemeral.workloads[0].workload.data = DataRules::default();
    moved.place.domains = vec!["elsewhere".into()];
    for changed in [ephemeral, moved] {
        let mut harness = with_volume(service());
        scale(&mut harness, 0);
        release(&mut harness, 1);
        assert!(requests_in(&update(&mut harness, changed.clone()))[0].contains("--delete-data"));
        assert_eq!(
            asked(&control(&mut harness, UserCommand::UpdateDeletingData(Box::new(changed)))),
            Some((RequestId(3), 5))
        );
        assert_eq!(keeps(&sell(&mut harness, 3, 5)), [DELETED]);
    }
}

/// Returns a container that has crashed, and whose contract has ended.
fn exited(rules: DataRules) -> Harness {
    let mut intent = service();
    (intent.workloads[0].workload.restart, intent.workloads[0].workload.data) = (Restart::OnInterruption, rules);
    let mut harness = running(intent);
    let data = Some(manager_messages::DataTerms { kept_for: WEEK, is_there: true, becomes_overdue: true });
    send(&mut harness, ToOrchestrator::Terms { request: RequestId(1), data, longest_grace: LONG });
    let crash = Status::Failed { reason: Reason::new(Cause::NotStarted, "it crashed") };
    assert_eq!(keeps(&finish(&mut harness, 1, crash)), [Keep::Wanted]);
    release(&mut harness, 1);
    harness
}

#[test]
fn an_exited_container_starts_again_with_its_files_and_loses_them_with_its_deletion() {
    let mut harness = exited(DataRules::DOCKER);
    harness.restart();
    assert_eq!(harness.manager.containers_of(&ID).len(), 1);
    assert_eq!(asked(&control(&mut harness, UserCommand::Start(Vec::new()))).map(|(_, provider)| provider), Some(5));

    let mut harness = exited(DataRules::DOCKER);
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    assert_eq!(keeps(&sell(&mut harness, 2, 5)), [Keep::Data]);
}

#[test]
fn only_a_compose_service_that_is_submitted_again_gets_the_files_of_its_exited_container() {
    for (rules, provider) in [(DataRules::COMPOSE, Some(5)), (DataRules::DOCKER, None)] {
        let mut harness = exited(rules);
        let intent = harness.manager.definition(&ID).unwrap().clone();
        let out = harness.handle(Input::Submit { ticket: Ticket(2), id: IntentId([7; 16]), intent, contract: None });
        assert_eq!(asked(&out).map(|(_, provider)| provider), provider);
        assert_eq!(harness.view().kept, []);
    }
}

#[test]
fn only_a_new_place_for_an_unchanged_container_leaves_its_files_behind() {
    let harness = running(service());
    let left = |next: &Intent| harness.manager.containers_left_by(&ID, next).len();
    assert_eq!(left(&service()), 0);
    assert_eq!(harness.manager.containers_left_by_move(&ID, "elsewhere".into()).len(), 1);
    let mut replaced = database();
    replaced.workloads[0].workload.data = DataRules::COMPOSE;
    replaced.place.domains = vec!["elsewhere".into()];
    assert_eq!(left(&replaced), 0);
}
