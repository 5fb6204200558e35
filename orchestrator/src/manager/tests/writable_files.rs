//! A single mounted file that its service saves only when it exits.

use kernel::Quantity;
use manager_messages::Keep;
use rear_proto::{data::VolumeState, pod::VolumeSource};

use super::{data::*, volume_changes::*, *};
use crate::intent::Image;

fn cache(image: &str) -> Intent {
    let mut intent = application(&[(&["db"], &["dump=./dump"])]);
    let Image::Pod(pod) = &mut intent.workloads[0].workload.image else { unreachable!() };
    pod.volumes[0].source = VolumeSource::Files { files: Vec::new() };
    pod.containers[0].image = image.into();
    intent
}

fn unsaved() -> Harness {
    let mut harness = running(cache("redis:7"));
    report(&mut harness, 1, VolumeState::Possible);
    harness
}

fn save(harness: &mut Harness) {
    send(harness, ToOrchestrator::VolumeUse { request: RequestId(1), used: [("dump.file".into(), 9)].into() });
}

#[test]
fn an_unchanged_file_does_not_prevent_a_failover() {
    let mut harness = unsaved();
    assert_eq!(harness.manager.volumes(), []);
    assert_eq!(silent(&mut harness, Span::secs(60)), ["look up 2"]);
}

#[test]
fn a_new_version_waits_for_the_file() {
    let mut harness = unsaved();
    assert_eq!(keeps(&update(&mut harness, cache("redis:8"))), [Keep::Wanted]);
    save(&mut harness);
    assert!(options(&confirm(&mut harness, 1)).expects_data);
}

#[test]
fn a_larger_version_returns_to_the_file_even_if_its_report_is_lost() {
    for is_reported in [true, false] {
        let mut harness = unsaved();
        let mut larger = cache("redis:7");
        larger.workloads[0].workload.resources.cpu = Quantity::units(2);
        update(&mut harness, larger);
        assert_eq!(keeps(&grant(&mut harness, 2)), [Keep::Wanted]);
        if is_reported {
            save(&mut harness);
        }
        release(&mut harness, 1);
        assert_eq!(asked(&harness.wake()), Some((RequestId(3), 5)));
        assert_eq!(harness.manager.volumes().len(), usize::from(is_reported));
    }
}

#[test]
fn a_stop_or_a_deletion_keeps_the_file_as_a_volume() {
    let stop = Input::Control { ticket: Ticket(2), id: ID, control: UserCommand::Stop(Vec::new()).into() };
    for input in [stop, Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false }] {
        let mut harness = unsaved();
        harness.handle(input);
        save(&mut harness);
        release(&mut harness, 1);
        harness.restart();
        assert_eq!(volume(&harness).name, "dump-file");
    }
}

#[test]
fn a_move_takes_the_file_along_if_it_is_saved() {
    for is_saved in [true, false] {
        let mut harness = unsaved();

        control(&mut harness, UserCommand::Move("second".into()));
        place(&mut harness, 2, 6);
        harness.end_copy(Ok(()));
        if is_saved {
            save(&mut harness);
        }
        release(&mut harness, 1);
        sell(&mut harness, 3, 5);
        harness.end_copy(Ok(()));
        let nodes: Vec<_> = harness.manager.volumes().iter().map(|volume| volume.node.0[0]).collect();
        assert_eq!(nodes, if is_saved { &[6, 5][..] } else { &[] });
        assert_eq!(harness.manager.needs(&ID)[0].tie.is_some(), is_saved);
    }
}

#[test]
fn a_changed_file_follows_its_service_to_another_name() {
    let mut harness = unsaved();
    save(&mut harness);
    let mut renamed = cache("redis:7");
    renamed.workloads[0].workload.name = "cache".into();
    update(&mut harness, renamed);
    assert_eq!(volume(&harness).component, "cache");
}

#[test]
fn a_stopped_service_without_volumes_does_not_ask_its_old_provider_after_a_move() {
    let mut harness = unsaved();
    control(&mut harness, UserCommand::Stop(Vec::new()));
    release(&mut harness, 1);
    control(&mut harness, UserCommand::Move("second".into()));
    assert_eq!(asked(&control(&mut harness, UserCommand::Start(Vec::new()))), None);
}

#[test]
fn the_owner_is_told_of_a_file_that_was_saved_after_its_mount_changed() {
    let mut harness = unsaved();
    let is_told =
        |harness: &Harness| harness.view().workloads[0].notes.iter().any(|note| note.contains("no longer mounts"));
    save(&mut harness);
    assert!(!is_told(&harness));
    send(&mut harness, ToOrchestrator::VolumeUse { request: RequestId(1), used: [("old.file".into(), 9)].into() });
    assert!(is_told(&harness));
}
