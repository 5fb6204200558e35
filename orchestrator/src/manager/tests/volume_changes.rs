//! Changes of compose services whose volumes are at a container engine.

use kernel::Quantity;
use manager_messages::Keep;
use rear_proto::pod::{Container, Mount, Pod, Volume, VolumeSource};

use super::{data::*, *};
use crate::{
    intent::{DataRules, Image},
    volumes::{VolumeUse, VolumeView},
};

/// Returns an application with a workload for each entry: its services, and its volumes as `NAME` or `KEY=NAME`.
pub(super) fn application(workloads: &[(&[&str], &[&str])]) -> Intent {
    let component = |(services, volumes): &(&[&str], &[&str])| {
        let mut component = database().workloads.remove(0);
        let names = volumes.iter().map(|volume| volume.split_once('=').unwrap_or((volume, volume)));
        component.volume_names = names.map(|(key, name)| (key.into(), name.into())).collect();
        let keys = || component.volume_names.keys();
        let mount = |key: &String| Mount { volume: key.clone(), path: format!("/{key}"), ..Mount::default() };
        let container = |name: &&str| Container {
            name: (*name).into(),
            image: "postgres:17".into(),
            mounts: keys().map(mount).collect(),
            ..Container::default()
        };
        let volumes =
            keys().map(|key| Volume { name: key.clone(), source: VolumeSource::Kept { size: 100 } }).collect();
        let pod = Pod { containers: services.iter().map(container).collect(), volumes, ..Pod::default() };
        component.workload.image = Image::Pod(Box::new(pod));
        component.workload.name = services[0].into();
        component.workload.data = DataRules::COMPOSE;
        component
    };
    Intent { workloads: workloads.iter().map(component).collect(), ..database() }
}

pub(super) fn shop() -> Intent {
    application(&[(&["db"], &["data"])])
}

/// Runs a single workload, whose provider reports 50 bytes in each volume.
pub(super) fn at_engine(intent: Intent) -> Harness {
    let used = intent.workloads[0].volume_names.keys().map(|key| (key.clone(), 50)).collect();
    let mut harness = running(intent);
    send(&mut harness, ToOrchestrator::VolumeUse { request: RequestId(1), used });
    harness
}

pub(super) fn volume(harness: &Harness) -> VolumeView {
    harness.manager.volumes().remove(0)
}

fn larger(mut intent: Intent) -> Intent {
    intent.workloads[0].workload.resources.cpu = Quantity::units(2);
    intent
}

#[test]
fn a_change_that_the_provider_refuses_or_ignores_stops_nothing() {
    for responds in [true, false] {
        let mut harness = at_engine(shop());
        assert_eq!(requests_in(&update(&mut harness, larger(shop()))), ["probe 2 contract 5"]);
        let refusal = ToOrchestrator::Failed { request: RequestId(2), refusal: no_capacity() };
        let out = requests_in(&if responds { send(&mut harness, refusal) } else { harness.wake() });
        assert!(out.len() == 2, "{out:?}");
        assert!(out[0] == "release 2", "{out:?}");
        assert!(out[1].contains("cannot change 'db'"), "{out:?}");
        assert!(harness.manager.is_submitted(&ID, &shop()));
    }
}

#[test]
fn a_service_without_volumes_only_makes_room_for_a_version_that_fits() {
    let web = || application(&[(&["web"], &[])]);
    let mut harness = running(web());
    update(&mut harness, larger(web()));
    let fail = |harness: &mut Harness, request| {
        requests_in(&send(harness, ToOrchestrator::Failed { request: RequestId(request), refusal: no_capacity() }))
    };
    for request in 2..4 {
        fail(&mut harness, request);
        harness.wake();
    }
    assert_eq!(fail(&mut harness, 4), ["probe 5 contract 5"]);
    assert_eq!(fail(&mut harness, 5), ["release 5"]);
    assert!(harness.view().standing.problem.unwrap().contains("still running"));
    harness.wake();
    fail(&mut harness, 6);
    assert_eq!(keeps(&grant(&mut harness, 7)), [Keep::Data]);
}

#[test]
fn a_new_service_does_not_take_the_room_of_a_growing_one() {
    let mut harness = at_engine(shop());
    update(&mut harness, larger(application(&[(&["db"], &["data"]), (&["web"], &[])])));
    assert_eq!(requests_in(&grant(&mut harness, 2)), ["release 2", "undeploy 1 db contract 5", "respond 2"]);
    release(&mut harness, 1);
    assert_eq!(requests_in(&harness.wake()), ["acquire 3 Direct"]);
    sell(&mut harness, 3, 5);
    assert_eq!(requests_in(&harness.wake()), ["look up 4"]);
}

#[test]
fn a_removed_service_gets_its_data_back() {
    let mut harness = at_engine(shop());
    assert_eq!(keeps(&update(&mut harness, application(&[(&["web"], &[])]))), [Keep::Wanted]);
    release(&mut harness, 1);
    harness.restart();
    assert_eq!(volume(&harness).state, VolumeUse::Unused);
    assert_eq!(asked(&update(&mut harness, shop())), Some((RequestId(2), 5)));
}

#[test]
fn data_follows_its_name_to_a_renamed_or_regrouped_service() {
    for services in [&["postgres"][..], &["backup", "db"]] {
        let mut harness = at_engine(shop());
        let changed = application(&[(services, &["data"])]);
        assert_eq!(harness.manager.destination(&changed, &["test".into()]), Destination::Live(ID, "test".into()));
        let out = update(&mut harness, changed);
        assert_eq!(requests_in(&out), ["undeploy 1 db contract 5", "respond 2"]);
        assert_eq!(keeps(&harness.restart()), [Keep::Wanted]);
        release(&mut harness, 1);
        assert_eq!(asked(&harness.wake()), Some((RequestId(2), 5)));
        sell(&mut harness, 2, 5);
        assert_eq!(requests_in(&confirm(&mut harness, 2)), ["deploy 2 db contract 5"]);
    }
}

#[test]
fn folders_keep_their_data_when_they_swap_their_targets() {
    let mut harness = at_engine(application(&[(&["db"], &["a=./one", "b=./two"])]));
    let swapped = application(&[(&["db"], &["a=./two", "b=./one"])]);
    update(&mut harness, swapped.clone());
    assert_eq!((&*volume(&harness).key, &*volume(&harness).mounts[0].path), ("a", "/b"));
    assert!(harness.manager.is_submitted(&ID, &swapped));
}

#[test]
fn volumes_are_not_joined_if_their_provider_cannot_copy_them() {
    let mut harness = at_engine(application(&[(&["db"], &["a"])]));
    update(&mut harness, application(&[(&["db"], &["a"]), (&["web"], &["b"])]));
    place(&mut harness, 2, 6);
    let together = application(&[(&["db", "web"], &["a", "b"])]);
    assert!(requests_in(&update(&mut harness, together))[0].contains("requires copying them"));
}

#[test]
fn a_new_size_lasts_until_the_file_has_another_one() {
    let mut harness = at_engine(shop());
    let place = volume(&harness).place;
    let resize = |size| UserCommand::ResizeVolume { place, key: "data".into(), size };
    assert!(requests_in(&control(&mut harness, resize(10)))[0].contains("Choose a larger size"));
    control(&mut harness, resize(300));
    grant(&mut harness, 2);
    harness.restart();
    assert_eq!(volume(&harness).size, Some(300));
    assert!(harness.manager.is_submitted(&ID, &shop()));
    let mut edited = shop();
    edited.workloads[0].resize_volume("data", 200);
    edited.workloads[0].resized_from.clear();
    update(&mut harness, edited);
    assert_eq!(volume(&harness).size, Some(200));
}

#[test]
fn the_volumes_stay_when_the_last_mount_is_removed() {
    let mut intent = shop();
    intent.workloads[0].workload.make_pod().unwrap().open_unready = true;
    let unmounted = application(&[(&["db"], &[])]);
    assert_eq!(keeps(&update(&mut at_engine(intent), unmounted)), [Keep::Wanted]);
}

#[test]
fn the_capacity_in_a_cluster_outlasts_a_shrink_but_not_a_growth() {
    let mut harness = at_engine(shop());
    let capacities = [("data".to_owned(), 80)].into();
    send(&mut harness, ToOrchestrator::VolumeCapacities { request: RequestId(1), capacities });
    control(&mut harness, UserCommand::Stop(Vec::new()));
    harness.restart();
    assert_eq!((volume(&harness).size, volume(&harness).capacity), (Some(100), Some(80)));
    let place = volume(&harness).place;
    for (size, capacity) in [(60, Some(80)), (300, None)] {
        control(&mut harness, UserCommand::ResizeVolume { place, key: "data".into(), size });
        assert_eq!((volume(&harness).size, volume(&harness).capacity), (Some(size), capacity));
    }
}

#[test]
fn a_mount_is_home_from_a_fetch_after_its_stop_until_its_next_start() {
    assert_eq!(volume(&at_engine(shop())).unfetched_path(), None);
    let mut harness = at_engine(application(&[(&["db"], &["out=./out"])]));
    let fetch = |harness: &mut Harness| {
        let VolumeView { place, key, .. } = volume(harness);
        control(harness, crate::messages::ExecutorReport::VolumeFetched { place, key });
    };
    let stop = |harness: &mut Harness, request| {
        control(harness, UserCommand::Stop(Vec::new()));
        release(harness, request);
    };
    fetch(&mut harness);
    stop(&mut harness, 1);
    assert_eq!(volume(&harness).unfetched_path(), Some("./out"));
    fetch(&mut harness);
    harness.restart();
    assert_eq!(volume(&harness).unfetched_path(), None);

    let (RequestId(request), _) = asked(&control(&mut harness, UserCommand::Start(Vec::new()))).expect("an order");
    sell(&mut harness, request, 5);
    stop(&mut harness, request);
    assert_eq!(volume(&harness).unfetched_path(), Some("./out"));
}

#[test]
fn the_use_at_a_stop_is_stored() {
    let mut harness = at_engine(shop());
    control(&mut harness, UserCommand::Stop(Vec::new()));
    let used = [(volume(&harness).key, 12_345)].into();
    send(&mut harness, ToOrchestrator::VolumeUse { request: RequestId(1), used });
    harness.restart();
    assert_eq!(volume(&harness).used, Some(12_345));
}

#[test]
fn a_volume_goes_to_the_only_pod_that_needs_it_but_never_to_two() {
    let mut harness = at_engine(application(&[(&["db", "web"], &["data"])]));
    let mut apart = application(&[(&["db"], &["data"]), (&["web"], &["data"])]);
    assert!(requests_in(&update(&mut harness, apart.clone()))[0].contains("would run separately"));
    apart.workloads[0].replicas = 0;
    update(&mut harness, apart);
    assert!(harness.view().is_moving);
}

#[test]
fn a_folder_goes_to_its_last_reader() {
    let mut harness = at_engine(application(&[(&["build", "web"], &["out=./site"])]));
    let mut reader = application(&[(&["web"], &["www=./site"])]);
    let pod = reader.workloads[0].workload.make_pod().unwrap();
    pod.volumes[0].source = VolumeSource::Files { files: Vec::new() };
    pod.containers[0].mounts[0].read_only = true;
    update(&mut harness, reader.clone());
    grant(&mut harness, 2);
    assert_eq!(volume(&harness).mounts[0].path, "/www");
    assert!(harness.manager.is_submitted(&ID, &reader));
}

#[test]
fn readers_are_told_when_they_lose_sight_of_written_files() {
    let mut harness = at_engine(application(&[(&["build", "web", "cdn"], &["out=./site"])]));
    let mut readers = application(&[(&["web"], &["www=./site"]), (&["cdn"], &["www=./site"])]);
    for reader in &mut readers.workloads {
        let pod = reader.workload.make_pod().unwrap();
        pod.volumes[0].source = VolumeSource::Files { files: Vec::new() };
        pod.containers[0].mounts[0].read_only = true;
    }
    update(&mut harness, readers);
    let notes = harness.view().workloads.into_iter().flat_map(|workload| workload.notes);
    assert_eq!(notes.filter(|note| note.contains("'./site' is now mounted read-only")).count(), 2);
}

#[test]
fn a_renamed_service_is_recognised_by_its_folders() {
    let harness = at_engine(application(&[(&["db"], &["data=./data"])]));
    let renamed = application(&[(&["postgres"], &["data=./data"])]);
    assert_eq!(harness.manager.destination(&renamed, &["test".into()]), Destination::Live(ID, "test".into()));
}

#[test]
fn the_owner_is_told_of_a_volume_that_another_one_replaces() {
    let mut harness = at_engine(shop());
    update(&mut harness, application(&[(&["db"], &["store"])]));
    assert!(harness.view().workloads[0].notes.iter().any(|note| note.contains("no longer mounts 'data'")));
}
