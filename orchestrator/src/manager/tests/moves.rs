//! Moves of volumes to another provider.

use manager_messages::Keep;

use super::{data::*, volume_changes::*, *};
use crate::volumes::CopySource;

fn finish_copy(harness: &mut Harness, is_final: bool, result: Result<(), CopyFailure>) -> Vec<Effect> {
    let [CopyAttempt { copy, .. }] = &harness.copies[..] else { panic!("expected one copy") };
    let CopySource::Replica(from, _) = copy.from else { panic!("expected a replica") };
    assert_eq!([from, copy.to.0], [5, 6].map(|number| Placement::Remote(contract(number))));
    assert_eq!(copy.is_final, is_final);
    harness.end_copy(result)
}

pub(super) fn searching() -> Harness {
    let mut harness = at_engine(shop());
    assert_eq!(requests_in(&control(&mut harness, UserCommand::Move("second".into()))), ["look up 2", "respond 2"]);
    harness
}

/// Takes a move from provider 5 to provider 6 as far as its last copy.
pub(super) fn almost_moved() -> Harness {
    let mut harness = searching();
    assert_eq!(requests_in(&place(&mut harness, 2, 6)), [""; 0]);
    let first = harness.copies[0].number;
    assert_eq!(keeps(&finish_copy(&mut harness, false, Ok(()))), [Keep::Wanted]);
    assert_eq!(harness.copies, []);
    assert_eq!(asked(&release(&mut harness, 1)), Some((RequestId(3), 5)));
    sell(&mut harness, 3, 5);
    // A repeated report doesn't count for the last copy.
    control(&mut harness, ExecutorReport::Copied { attempt: first, result: Ok(()) });
    harness
}

#[test]
fn a_move_starts_on_the_copy_and_keeps_the_original() {
    let mut harness = almost_moved();
    assert_eq!(keeps(&finish_copy(&mut harness, true, Ok(()))), [Keep::Wanted]);
    harness.restart();
    release(&mut harness, 1);
    assert_eq!(asked(&harness.wake()), Some((RequestId(2), 6)));
    sell(&mut harness, 2, 6);
    assert!(options(&confirm(&mut harness, 2)).expects_data);
    let volumes: Vec<_> = harness.manager.volumes().into_iter().map(|volume| (volume.name, volume.node.0[0])).collect();
    assert_eq!(volumes, [("data".into(), 6), ("data.old".into(), 5)]);
    // The file allows any provider.
    assert_eq!(requests_in(&update(&mut harness, shop())), ["respond 2"]);
}

#[test]
fn a_move_continues_after_a_restart() {
    let mut harness = almost_moved();
    assert_eq!(asked(&harness.restart()), Some((RequestId(1), 6)));
    sell(&mut harness, 1, 6);
    sell(&mut harness, 2, 5);
    finish_copy(&mut harness, true, Ok(()));
    assert_eq!(volume(&harness).node.0[0], 6);
}

#[test]
fn a_failed_or_cancelled_move_returns_to_the_original() {
    for fails in [true, false] {
        let mut harness = almost_moved();
        let out = if fails {
            finish_copy(&mut harness, true, Err(CopyFailure::Permanent("full".into())))
        } else {
            update(&mut harness, shop())
        };
        assert_eq!(keeps(&out), [DELETED]);
        send(&mut harness, ToOrchestrator::Released { request: RequestId(3) });
        assert_eq!(asked(&harness.wake()), Some((RequestId(4), 5)));
        assert!(requests_in(&out).contains(&"undeploy 2 db contract 6".to_owned()));
        assert!(harness.view().move_failure.is_some());
    }
}

#[test]
fn a_stopped_workload_does_not_wait_for_a_target_that_its_owner_has_taken_back() {
    for (reason, waits) in [(EndReason::Released, false), (EndReason::Lost, true)] {
        let mut harness = almost_moved();
        send(&mut harness, ToOrchestrator::Ended { request: RequestId(2), reason, text: String::new() });
        assert_eq!(harness.view().is_moving, waits);
        assert_eq!(harness.view().stopped.is_empty(), !waits);
    }
}

#[test]
fn a_move_without_a_target_stops_nothing() {
    let mut harness = searching();
    while harness.view().move_failure.is_none() {
        assert_eq!(keeps(&harness.wake()), []);
    }
    assert_eq!(harness.view().phase, Phase::Running);
}

#[test]
fn a_move_to_the_present_provider_copies_nothing() {
    let mut harness = searching();
    assert_eq!(requests_in(&place(&mut harness, 2, 5)), ["release 2"]);
    assert_eq!(harness.view().phase, Phase::Running);
}

#[test]
fn a_move_stays_away_from_providers_that_lack_a_local_image() {
    let mut intent = shop();
    let crate::intent::Image::Pod(pod) = &mut intent.workloads[0].workload.image else { unreachable!() };
    pod.containers[0].image = local_images::pinned();
    intent.place.domains = vec!["second".into()];
    let mut harness = at_engine(shop());
    update(&mut harness, intent);
    let out = send(&mut harness, ToOrchestrator::LookedUp { request: RequestId(2), local: None });
    assert_eq!(requests_in(&out), ["release 2"]);
    assert!(harness.view().reason.unwrap().contains("the local image app"));
}

#[test]
fn a_refused_submission_does_not_cancel_a_move() {
    let mut harness = almost_moved();
    let mut too_small = shop();
    too_small.workloads[0].resize_volume("data", 1);
    assert!(requests_in(&update(&mut harness, too_small))[0].contains("cannot change"));
    assert_eq!(harness.copies.len(), 1);
}

#[test]
fn a_removed_service_follows_a_move_when_it_returns() {
    let mut harness = at_engine(shop());
    update(&mut harness, application(&[(&["web"], &[])]));
    release(&mut harness, 1);
    control(&mut harness, UserCommand::Move("second".into()));
    let mut back = shop();
    back.place.domains = vec!["second".into()];
    update(&mut harness, back);
    assert!(harness.view().reason.unwrap().contains("a copy of the volumes"));
}

fn finish_copies(harness: &mut Harness) {
    while !harness.copies.is_empty() {
        harness.end_copy(Ok(()));
    }
}

/// Returns the name, the key, the replica and the provider of each volume.
fn places(harness: &Harness) -> Vec<String> {
    harness
        .manager
        .volumes()
        .iter()
        .map(|volume| format!("{} {} {} {}", volume.name, volume.key, volume.workload, volume.node.0[0]))
        .collect()
}

#[test]
fn separated_services_each_get_a_copy_of_their_volumes() {
    let mut harness = at_engine(application(&[(&["db", "web"], &["a", "b"])]));
    update(&mut harness, application(&[(&["db"], &["a"]), (&["web"], &["b"])]));
    sell(&mut harness, 2, 6);
    sell(&mut harness, 3, 7);
    finish_copies(&mut harness);
    release(&mut harness, 1);
    sell(&mut harness, 4, 5);
    finish_copies(&mut harness);
    assert_eq!(places(&harness), ["a a db 6", "a.old a db 5", "b b web 7", "b.old b db 5"]);
}

#[test]
fn joined_services_get_their_volumes_under_the_new_keys() {
    let mut harness = at_engine(application(&[(&["db"], &["x=a"])]));
    update(&mut harness, application(&[(&["db"], &["x=a"]), (&["web"], &["x=b"])]));
    place(&mut harness, 2, 6);
    send(&mut harness, ToOrchestrator::VolumeUse { request: RequestId(2), used: [("x".into(), 1)].into() });
    update(&mut harness, application(&[(&["backup", "db", "web"], &["x=b", "y=a"])]));
    sell(&mut harness, 3, 7);
    finish_copies(&mut harness);
    for (old, new, provider) in [(1, 4, 5), (2, 5, 6)] {
        release(&mut harness, old);
        sell(&mut harness, new, provider);
    }
    finish_copies(&mut harness);
    assert_eq!(places(&harness), ["a y backup 7", "a.old x db 5", "b x backup 7", "b.old x web 6"]);
}

#[test]
fn data_is_copied_if_another_service_takes_the_name_that_it_is_stored_under() {
    let mut harness = at_engine(shop());
    update(&mut harness, application(&[(&["postgres"], &["data"]), (&["db"], &[])]));
    sell(&mut harness, 2, 6);
    assert_eq!(harness.copies[0].copy.to.1, "postgres");
}
