//! Changes of running intents.

use rear_proto::pod::{Container, Pod, Volume, VolumeSource};

use super::*;
use crate::intent::Image;

fn update(harness: &mut Harness, intent: Intent) -> Vec<String> {
    requests_in(&harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent }))
}

fn status(harness: &mut Harness, request: u64, status: Status) -> Vec<String> {
    let request = RequestId(request);
    requests_in(&harness.handle(Input::Manager(ToOrchestrator::Status { request, status })))
}

fn looked_up(harness: &mut Harness, request: u64) {
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(request), local: None }));
}

/// Returns the intent of [`Harness::run`] with another variable.
fn changed(replicas: &[(&str, u16)]) -> Intent {
    let mut intent = intent(replicas);
    intent.workloads[0].workload.env.insert("VERSION".to_owned(), "2".to_owned());
    intent
}

#[test]
fn old_replica_serves_until_the_new_one_runs() {
    let mut harness = Harness::new();
    harness.run(7);
    assert_eq!(update(&mut harness, changed(&[("web", 1)])), ["look up 2", "respond 2"]);
    looked_up(&mut harness, 2);
    assert_eq!(requests_in(&harness.handle(ready(RequestId(2), 8))), ["deploy 2 web contract 8"]);
    assert_eq!(status(&mut harness, 2, Status::Running), ["undeploy 1 web contract 7"]);
    let stopped = Input::Manager(ToOrchestrator::Undeployed { request: RequestId(1), is_confirmed: true });
    assert_eq!(requests_in(&harness.handle(stopped)), ["release 1"]);
    assert_eq!((harness.view().phase, harness.view().workloads[0].contract), (Phase::Running, Some(contract(8))));
}

#[test]
fn unchanged_replicas_keep_running_while_others_are_added_and_removed() {
    let mut harness = Harness::new();
    harness.run(7);
    // The new order gives the replica another index.
    assert_eq!(update(&mut harness, intent(&[("db", 1), ("web", 1)])), ["look up 2", "respond 2"]);
    let out = status(&mut harness, 1, Status::BackingOff { reason: "exited".into(), delay: Span::secs(1) });
    assert!(out.is_empty());
    let views = harness.view().workloads;
    assert_eq!((&*views[0].name, &*views[1].name, &*views[1].status), ("db", "web", "BackingOff"));
    let out = update(&mut harness, intent(&[("db", 1)]));
    assert_eq!(out, ["undeploy 1 web contract 7", "respond 2"]);
}

#[test]
fn first_replica_serves_until_one_of_several_runs() {
    let mut harness = Harness::new();
    harness.run(7);
    assert_eq!(update(&mut harness, intent(&[("web", 2)])), ["look up 2", "look up 3", "respond 2"]);
    looked_up(&mut harness, 2);
    assert_eq!(requests_in(&harness.handle(ready(RequestId(2), 8))), ["deploy 2 web-1 contract 8"]);
    assert_eq!(status(&mut harness, 2, Status::Running), ["undeploy 1 web contract 7"]);
}

#[test]
fn old_replica_goes_on_if_the_new_version_fails() {
    let mut harness = Harness::new();
    harness.run(7);
    update(&mut harness, changed(&[("web", 1)]));
    looked_up(&mut harness, 2);
    harness.handle(ready(RequestId(2), 8));
    status(&mut harness, 2, Status::Failed { reason: "no such image".into() });
    let lines = Input::Manager(ToOrchestrator::LastLines { request: RequestId(2), lines: Vec::new() });
    assert_eq!(requests_in(&harness.handle(lines)), ["undeploy 2 web contract 8"]);
    assert!(harness.view().reason.unwrap().contains("the old one is still running: no such image"));
    // Back to the first version: a third replica replaces the first one, which was not changed itself.
    assert_eq!(update(&mut harness, intent(&[("web", 1)])), ["look up 3", "respond 2"]);
    looked_up(&mut harness, 3);
    harness.handle(ready(RequestId(3), 9));
    assert_eq!(status(&mut harness, 3, Status::Running), ["undeploy 1 web contract 7"]);
}

#[test]
fn old_replica_makes_room_if_there_is_no_capacity_for_both() {
    let mut harness = Harness::new();
    harness.run(7);
    update(&mut harness, changed(&[("web", 1)]));
    for request in 2..=4 {
        looked_up(&mut harness, request);
        let refusal = no_capacity();
        let out = harness.handle(Input::Manager(ToOrchestrator::Failed { request: RequestId(request), refusal }));
        let expected: &[&str] = if request == 4 { &["undeploy 1 web contract 7"] } else { &[] };
        assert_eq!(requests_in(&out), expected);
        harness.wake();
    }
}

#[test]
fn restart_during_a_change_stops_the_old_replica_and_starts_the_new_one() {
    let mut harness = Harness::new();
    harness.run(7);
    update(&mut harness, changed(&[("web", 1)]));
    let out = requests_in(&harness.restart());
    assert_eq!(out, ["adopt 1 contract 7", "undeploy 1 web contract 7", "look up 2"]);
}

#[test]
fn old_replica_follows_its_replacement_through_another_change() {
    let mut harness = Harness::new();
    harness.run(7);
    update(&mut harness, changed(&[("web", 1)]));
    let mut both = changed(&[("web", 1)]);
    both.workloads.insert(0, intent(&[("aaa", 1)]).workloads.remove(0));
    assert_eq!(update(&mut harness, both), ["look up 3", "respond 2"]);
    looked_up(&mut harness, 3);
    harness.handle(ready(RequestId(3), 9));
    assert!(status(&mut harness, 3, Status::Running).is_empty(), "'aaa' replaces nothing");
    // Without its replacement, the old replica is not needed any more.
    let out = update(&mut harness, intent(&[("aaa", 1)]));
    assert_eq!(out, ["undeploy 1 web contract 7", "release 2", "respond 2"]);
}

#[test]
fn added_workload_that_fails_does_not_stop_the_others() {
    let mut harness = Harness::new();
    harness.run(7);
    update(&mut harness, intent(&[("web", 1), ("db", 1)]));
    looked_up(&mut harness, 2);
    harness.handle(ready(RequestId(2), 8));
    status(&mut harness, 2, Status::Failed { reason: "no such image".into() });
    let lines = Input::Manager(ToOrchestrator::LastLines { request: RequestId(2), lines: Vec::new() });
    assert_eq!(requests_in(&harness.handle(lines)), ["undeploy 2 db contract 8"]);
    let view = harness.view();
    assert_eq!((&*view.workloads[0].status, &*view.workloads[1].status), ("Running", "Waiting"));
    assert!(view.reason.unwrap().contains("will be retried: no such image"));
}

#[test]
fn replacement_that_succeeds_at_once_ends_the_old_replica() {
    let mut harness = Harness::new();
    harness.run(7);
    update(&mut harness, changed(&[("web", 1)]));
    looked_up(&mut harness, 2);
    harness.handle(ready(RequestId(2), 8));
    status(&mut harness, 2, Status::Succeeded);
    let lines = Input::Manager(ToOrchestrator::LastLines { request: RequestId(2), lines: Vec::new() });
    let out = requests_in(&harness.handle(lines));
    assert_eq!(out, ["undeploy 2 web contract 8", "undeploy 1 web contract 7"]);
}

#[test]
fn change_of_an_intent_that_never_ran_starts_what_has_a_place_and_gives_it_new_time() {
    let mut harness = Harness::new();
    let requests = harness.submit(&[("web", 1), ("db", 1)]);
    let local = Some(AllocationId([3; 16]));
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: requests[0], local }));
    harness.now = harness.now + Span::secs(50);
    assert_eq!(update(&mut harness, intent(&[("web", 1)])), ["release 2", "deploy 1 web here", "respond 2"]);

    let mut harness = Harness::new();
    harness.submit(&[("web", 1)]);
    looked_up(&mut harness, 1);
    harness.now = harness.now + Span::secs(70);
    update(&mut harness, changed(&[("web", 1)]));
    looked_up(&mut harness, 2);
    harness.handle(Input::Manager(ToOrchestrator::Failed { request: RequestId(2), refusal: no_capacity() }));
    assert_ne!(harness.view().phase, Phase::Failed);
}

#[test]
fn end_of_an_old_replicas_place_starts_the_replacement_at_once() {
    let mut harness = Harness::new();
    harness.run(7);
    update(&mut harness, changed(&[("web", 1)]));
    looked_up(&mut harness, 2);
    harness.handle(Input::Manager(ToOrchestrator::Failed { request: RequestId(2), refusal: no_capacity() }));
    assert_eq!(requests_in(&harness.handle(ended(RequestId(1)))), ["release 1"]);
    assert_eq!(harness.manager.next_wake().unwrap().0, harness.now);
}

#[test]
fn a_changed_local_port_is_opened_while_the_replica_goes_on() {
    let with_port = |local: Option<u16>| {
        let mut intent = intent(&[("web", 1)]);
        intent.workloads[0].workload.ports = vec![Port::tcp("http", 80)];
        intent.workloads[0].local = local.map(|local| ("http".to_owned(), local)).into_iter().collect();
        intent
    };
    let exposed = |harness: &mut Harness, port: u16| {
        let url = format!("http://127.0.0.1:{port}/");
        let port = "http".to_owned();
        let request = RequestId(1);
        harness.handle(Input::Manager(ToOrchestrator::Exposed { request, port, url }));
    };
    let mut harness = Harness::new();
    harness.submit_intent(with_port(None));
    looked_up(&mut harness, 1);
    harness.handle(ready(RequestId(1), 7));
    status(&mut harness, 1, Status::Running);
    exposed(&mut harness, 40_000);
    assert_eq!(update(&mut harness, with_port(Some(8080))), ["expose 1 http", "respond 2"]);
    assert_eq!(harness.view().phase, Phase::Deploying, "it runs once the new port is open");
    // Another program has the port. The next change chooses another one.
    let why = Input::NotExposed { request: RequestId(1), port: "http".to_owned(), why: "it is taken".to_owned() };
    harness.handle(why);
    assert!(harness.view().reason.unwrap().contains("it is taken"));
    assert_eq!(update(&mut harness, with_port(Some(8081))), ["expose 1 http", "respond 2"]);
    exposed(&mut harness, 8081);
    assert_eq!((harness.view().phase, harness.view().reason), (Phase::Running, None));
    assert_eq!(update(&mut harness, with_port(Some(8081))), ["respond 2"]);
    assert_eq!(update(&mut harness, with_port(None)), ["respond 2"], "any port will do");
}

#[test]
fn an_application_without_replicas_is_stopped_and_starts_again() {
    let mut harness = Harness::new();
    harness.run(7);
    assert_eq!(update(&mut harness, intent(&[("web", 0)])), ["undeploy 1 web contract 7", "respond 2"]);
    let view = harness.view();
    assert_eq!(
        (view.phase, view.reason.as_deref()),
        (Phase::Running, Some("it is stopped because it is scaled to 0 replicas"))
    );
    assert_eq!(harness.manager.waiting(harness.now + Span::secs(600)).count(), 0, "it waits for nothing");
    harness.restart();
    assert_eq!(update(&mut harness, intent(&[("web", 1)])), ["look up 2", "respond 2"]);
}

#[test]
fn a_database_stays_when_only_its_image_or_its_retries_are_known_now() {
    let mut harness = Harness::new();
    let mut application = intent(&[("db", 1), ("web", 1)]);
    let container = Container { name: "db".into(), image: "postgres:17".into(), ..Container::default() };
    let mut pod = Pod::single(container);
    pod.volumes = vec![Volume { name: "data".into(), source: VolumeSource::Kept { size: 1 } }];
    application.workloads[0].workload.image = Image::Pod(Box::new(pod));
    super::jobs::run(&mut harness, application.clone());
    let database = &mut application.workloads[0].workload;
    (database.images, database.retries) = (Some(Digest([1; 32])), Some(6));
    assert_eq!(update(&mut harness, application.clone()), ["respond 2"]);
    application.workloads[0].workload.images = Some(Digest([2; 32]));
    assert!(update(&mut harness, application.clone())[0].contains("its provider may remove the data"));
    application.workloads[0].workload.args = vec!["-c".into()];
    let refused = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: application });
    assert!(matches!(&refused[..], [Effect::Respond { result: Err(_), .. }]), "{refused:?}");
}
