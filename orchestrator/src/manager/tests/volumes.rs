//! Changes of workloads with persistent volumes.

use kernel::Quantity;
use manager_messages::Keep;
use rear_proto::{
    pod::{Mount, Pod, Volume, VolumeSource},
    workload::Restart,
};

use super::{
    data::{asked, confirm, database, finish, options, place, running, send, silent, status, terms},
    *,
};
use crate::intent::{DataRules, Image};

const NOTHING: [&str; 0] = [];
const STOP: &str = "stop 1 with Wanted";

/// Returns a version of a database that restarts as a service of a compose file does.
fn version(name: &str) -> Intent {
    let mut intent = database();
    intent.workloads[0].workload.restart = Restart::OnFailure;
    let pod = pod_of(&mut intent);
    pod.hostname = Some(name.into());
    pod.containers[0].mounts = vec![Mount { volume: "data".into(), path: "/data".into(), ..Mount::default() }];
    intent
}

fn pod_of(intent: &mut Intent) -> &mut Pod {
    let Image::Pod(pod) = &mut intent.workloads[0].workload.image else { panic!("expected a pod") };
    pod
}

/// Describes the requests, with the version that starts and the parts that stay.
fn orders(out: &[Effect]) -> Vec<String> {
    let describe = |effect: &Effect| match effect {
        Effect::Vfabric(ToVfabric::Deploy { request, workload, .. }) => {
            Some(format!("start {} as {}", request.0, workload.pod().unwrap().hostname.as_ref().unwrap()))
        }
        Effect::Vfabric(ToVfabric::Undeploy { request, keep, .. }) => {
            assert_eq!(*keep, Keep::Wanted);
            Some(format!("stop {} with {keep:?}", request.0))
        }
        Effect::Respond { result: Ok(_), .. } => None,
        other => short(other),
    };
    out.iter().filter_map(describe).collect()
}

fn change(harness: &mut Harness, intent: Intent) -> Vec<String> {
    orders(&harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent }))
}

fn stopped(harness: &mut Harness, is_confirmed: bool) -> Vec<String> {
    orders(&send(harness, ToOrchestrator::Undeployed { request: RequestId(1), is_confirmed }))
}

/// Restarts the node, and gives the replica its contract back.
fn restart(harness: &mut Harness) -> Vec<String> {
    assert_eq!(orders(&harness.restart()), ["adopt 1 contract 5"]);
    orders(&harness.handle(ready(RequestId(1), 5)))
}

/// Runs version `a`, and changes it to `b`.
fn changing() -> Harness {
    let mut harness = running(version("a"));
    assert_eq!(change(&mut harness, version("b")), [STOP]);
    harness
}

#[test]
fn the_new_version_starts_under_the_same_contract_only_after_a_confirmed_stop() {
    let mut harness = changing();
    assert_eq!(stopped(&mut harness, false), NOTHING);
    assert_eq!(orders(&harness.wake()), [STOP]);
    assert_eq!(stopped(&mut harness, true), ["start 1 as b"]);
    status(&mut harness, 1, Status::Running);
    assert_eq!((harness.view().phase, harness.view().workloads[0].contract), (Phase::Running, Some(contract(5))));
    // Once it is steady, a restart of the node leaves it alone.
    assert_eq!(orders(&harness.wake()), NOTHING);
    assert_eq!(restart(&mut harness), ["start 1 as b"]);
}

#[test]
fn a_restart_in_the_middle_stops_the_version_that_may_run() {
    for steps in 0..3 {
        let mut harness = changing();
        if steps > 0 {
            stopped(&mut harness, true);
        }
        if steps > 1 {
            status(&mut harness, 1, Status::Running);
        }
        for _ in 0..2 {
            assert_eq!(restart(&mut harness), [STOP]);
        }
        assert_eq!(stopped(&mut harness, true), ["start 1 as b"]);
    }
}

#[test]
fn a_second_change_meanwhile_takes_the_place_of_the_first() {
    for restarts in [false, true] {
        let mut harness = changing();
        if restarts {
            harness.restart();
        }
        assert_eq!(change(&mut harness, version("c")), NOTHING);
        let again = if restarts { harness.handle(ready(RequestId(1), 5)) } else { harness.wake() };
        assert_eq!(orders(&again), [STOP]);
        assert_eq!(stopped(&mut harness, true), ["start 1 as c"]);
    }
}

#[test]
fn a_new_version_that_fails_keeps_the_data_and_its_owner_can_go_back() {
    let end = Status::Failed { reason: "no such image".into() };
    let mut harness = changing();
    for restarts in [false, true] {
        if restarts {
            assert_eq!(restart(&mut harness), [STOP]);
        }
        assert_eq!(stopped(&mut harness, true), ["start 1 as b"]);
        status(&mut harness, 1, Status::Running);
        assert_eq!(orders(&finish(&mut harness, 1, end.clone())), NOTHING);
        assert!(harness.view().reason.unwrap().contains("its data has been kept"));
        assert_eq!(orders(&harness.wake()), [STOP]);
    }
    stopped(&mut harness, true);
    finish(&mut harness, 1, end);
    assert_eq!(change(&mut harness, version("a")), [STOP]);
    assert_eq!(stopped(&mut harness, true), ["start 1 as a"]);
}

#[test]
fn a_version_that_has_ended_does_not_pass_its_trial_by_waiting() {
    let mut harness = changing();
    stopped(&mut harness, true);
    status(&mut harness, 1, Status::Running);
    // Its trial would be over before its next try.
    harness.now = harness.now + Span::secs(40);
    assert_eq!(orders(&finish(&mut harness, 1, Status::Failed { reason: "exit 3".into() })), NOTHING);
    assert_eq!(orders(&harness.wake()), NOTHING);
    assert_eq!(orders(&harness.wake()), [STOP]);
}

#[test]
fn a_change_that_loses_its_contract_goes_on_where_the_data_is() {
    // A pod that was never ready may have written, too.
    let mut harness = Harness::new();
    harness.submit_intent(version("a"));
    place(&mut harness, 1, 5);
    assert_eq!(change(&mut harness, version("b")), [STOP]);
    assert_eq!(asked(&harness.handle(ended(RequestId(1)))), Some((RequestId(2), 5)));
    assert_eq!(change(&mut harness, version("c")), NOTHING);
    assert_eq!(orders(&place(&mut harness, 2, 5)), ["start 2 as c"]);
}

#[test]
fn a_workload_that_has_never_started_can_change_in_any_way() {
    let mut harness = Harness::new();
    harness.submit_intent(version("a"));
    let mut larger = version("b");
    larger.workloads[0].workload.resources.cpu = Quantity::units(2);
    assert_eq!(change(&mut harness, larger), ["release 1", "look up 2"]);
}

#[test]
fn changes_that_endanger_the_data_are_refused_with_their_obstacle() {
    fn scratch() -> Volume {
        Volume { name: "scratch".into(), source: VolumeSource::Empty { memory: false, size: 0 } }
    }
    type Edit = fn(&mut Intent);
    let edits: [(Edit, &str); 6] = [
        (|intent| intent.workloads[0].replicas = 2, "Keep the number of replicas at 1"),
        (|intent| intent.workloads[0].workload.restart = Restart::Never, "it is a job"),
        (|intent| intent.place.domains = vec!["elsewhere".into()], "another provider"),
        (|intent| pod_of(intent).volumes[0].source = VolumeSource::Kept { size: 2 }, "changing its persistent volumes"),
        (|intent| pod_of(intent).volumes.insert(0, scratch()), "changing its persistent volumes"),
        (
            |intent| pod_of(intent).containers[0].mounts[0].sub_path = Some("new".into()),
            "changing its persistent volumes",
        ),
    ];
    let refuses = |harness: &mut Harness, intent, obstacle: &str| {
        let out = change(harness, intent);
        assert!(out.len() == 1, "{out:?}");
        assert!(out[0].contains("cannot change 'db'"), "{out:?}");
        assert!(out[0].contains(obstacle), "{out:?}");
    };
    let mut harness = running(version("a"));
    for (edit, obstacle) in edits {
        let mut intent = version("b");
        edit(&mut intent);
        refuses(&mut harness, intent, obstacle);
    }
    silent(&mut harness, Span::secs(60));
    refuses(&mut harness, version("b"), "is not responding");

    // A provider that keeps no data.
    let mut harness = Harness::new();
    harness.submit_intent(version("a"));
    send(&mut harness, ToOrchestrator::LookedUp { request: RequestId(1), local: None });
    harness.handle(ready(RequestId(1), 5));
    refuses(&mut harness, version("b"), "may remove the data");
    harness.restart();
    refuses(&mut harness, version("b"), "may remove the data");
}

#[test]
fn a_new_version_that_succeeds_keeps_its_data() {
    let service = |name| {
        let mut intent = version(name);
        intent.workloads[0].workload.data = DataRules::COMPOSE;
        intent
    };
    let mut harness = running(service("a"));
    change(&mut harness, service("b"));
    stopped(&mut harness, true);
    assert_eq!(orders(&finish(&mut harness, 1, Status::Succeeded)), [STOP]);
    assert_eq!((harness.view().phase, harness.view().kept.len()), (Phase::Succeeded, 1));
}

#[test]
fn a_newer_image_reaches_a_workload_with_a_volume() {
    let built = |image: Option<u8>| {
        let mut intent = version("a");
        intent.workloads[0].workload.images = image.map(|image| Digest([image; 32]));
        intent
    };
    let mut harness = running(built(Some(1)));
    // A change while this machine lacks the image must not hide the next one.
    assert_eq!(change(&mut harness, Intent { away: Some(Span::secs(9)), ..built(None) }), NOTHING);
    assert_eq!(change(&mut harness, built(Some(2))), [STOP]);
    assert!(options(&confirm(&mut harness, 1)).renews_images);
}

#[test]
fn a_volume_keeps_its_position_until_an_engine_has_reported_it() {
    let mut harness = running(version("a"));
    let mut intent = version("b");
    let scratch = Volume { name: "scratch".into(), source: VolumeSource::Empty { memory: false, size: 0 } };
    pod_of(&mut intent).volumes.insert(0, scratch);
    assert!(change(&mut harness, intent.clone())[0].contains("changing its persistent volumes"));
    send(&mut harness, ToOrchestrator::VolumeUse { request: RequestId(1), used: [("data".into(), 0)].into() });
    assert_eq!(change(&mut harness, intent), [STOP]);
}

#[test]
fn a_grace_period_that_the_provider_cuts_is_reported() {
    let mut intent = version("a");
    pod_of(&mut intent).grace_seconds = Some(120);
    let mut harness = running(intent);
    terms(&mut harness, Span::secs(120));
    assert_eq!(harness.view().workloads[0].notes, NOTHING);
    terms(&mut harness, Span::secs(60));
    assert!(harness.view().workloads[0].notes[0].contains("from 2m to 1m"));
}

#[test]
fn a_compose_file_from_before_an_upgrade_is_unchanged_and_gets_the_new_rules() {
    for shows_origin in [false, true] {
        let mut intent = version("a");
        pod_of(&mut intent).open_unready = shows_origin;
        let mut stored = intent.clone();
        stored.workloads[0].workload.restart = Restart::Always;
        let mut harness = running(stored);
        for row in harness.rows.values_mut() {
            let mut record: crate::record::IntentRow = rear_proto::record::decode(Table::Intents, row).unwrap();
            record.0.intent.infer_data_rules();
            record.0.progress.lacks_data_details = true;
            *row = rear_proto::record::encode(&record);
        }
        harness.restart();
        let sent = options(&harness.handle(ready(RequestId(1), 5)));
        assert_eq!((sent.resumes, sent.expects_data), (shows_origin, true));
        intent.workloads[0].workload.data = DataRules::COMPOSE;
        assert!(harness.manager.is_submitted(&ID, &intent));
        assert_eq!(change(&mut harness, intent.clone()), Vec::from_iter((!shows_origin).then_some("start 1 as a")));
        harness.restart();
        assert!(options(&harness.handle(ready(RequestId(1), 5))).resumes);
        assert!(harness.manager.is_submitted(&ID, &intent));
    }
}

#[test]
fn a_stored_service_without_neighbours_is_told_from_a_pod_of_a_manifest() {
    for (mut intent, rules) in [(version("db"), DataRules::COMPOSE), (database(), DataRules::default())] {
        intent.infer_data_rules();
        assert_eq!(intent.workloads[0].workload.data, rules);
    }
}

#[test]
fn only_a_service_of_an_earlier_version_keeps_its_restart_policy() {
    use rear_proto::workload::Restart;

    let service = |restart, own| {
        let mut intent = version("a");
        let workload = &mut intent.workloads[0].workload;
        (workload.data, workload.restart) = (DataRules::COMPOSE, restart);
        let crate::intent::Image::Pod(pod) = &mut workload.image else { panic!("it has volumes") };
        pod.containers[0].restart = own;
        intent
    };
    let current = |restart| service(restart, Some(restart));
    let mut earlier = running(service(Restart::OnFailure, None));
    assert!(earlier.manager.is_submitted(&ID, &current(Restart::OnInterruption)));
    assert!(earlier.manager.is_submitted(&ID, &current(Restart::OnFailure)));
    assert_eq!(change(&mut earlier, Intent { away: Some(Span::secs(9)), ..current(Restart::OnInterruption) }), NOTHING);
    assert_eq!(change(&mut earlier, current(Restart::Never)), [STOP]);
    assert_eq!(change(&mut running(current(Restart::OnFailure)), current(Restart::OnInterruption)), [STOP]);
}
