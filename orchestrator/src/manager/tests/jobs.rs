//! Jobs: a replica that ended never runs again; the orchestrator releases its capacity, and keeps its last log lines.

use manager_messages::ToOrchestrator;
use rear_proto::{
    pod::{Container, Pod},
    workload::{Cause, LogLine, Reason, Restart},
};

use super::*;
use crate::{
    intent::Image,
    view::{Log, LogPlace},
};

fn line(seq: u64, text: &str) -> LogLine {
    LogLine { seq, stderr: false, text: text.to_owned() }
}

fn status(request: RequestId, status: Status) -> Input {
    Input::Manager(ToOrchestrator::Status { request, status })
}

fn failed() -> Status {
    Status::Failed { reason: "exit 3".into() }
}

/// Returns an intent of these workloads, of which the first may run only once.
fn once(replicas: &[(&str, u16)]) -> Intent {
    let mut intent = intent(replicas);
    intent.workloads[0].workload.restart = Restart::Never;
    intent
}

/// Submits an intent and runs each of its replicas on another node, the first under contract 1.
pub(super) fn run(harness: &mut Harness, intent: Intent) -> Vec<RequestId> {
    let out = harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None });
    let requests: Vec<_> = out.iter().filter_map(Effect::looks_up).collect();
    for &request in &requests {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(Input::Manager(ToOrchestrator::Held { request }));
    }
    for (number, &request) in (1..).zip(&requests) {
        harness.handle(ready(request, number));
    }
    for &request in &requests {
        harness.handle(status(request, Status::Running));
    }
    assert_eq!(harness.view().phase, Phase::Running);
    requests
}

impl Effect {
    fn looks_up(&self) -> Option<RequestId> {
        if let Self::Rear(ToRear::LookUp { request, .. }) = self { Some(*request) } else { None }
    }
}

/// Ends a replica, and returns the requests to other managers that follow.
fn end(harness: &mut Harness, request: RequestId, how: Status, lines: Vec<LogLine>) -> Vec<String> {
    assert!(requests_in(&harness.handle(status(request, how))).is_empty(), "the log must be read before the release");
    requests_in(&harness.handle(Input::Manager(ToOrchestrator::LastLines { request, lines })))
}

fn confirm_release(harness: &mut Harness, request: RequestId) {
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }))),
        [format!("release {}", request.0)]
    );
    harness.handle(Input::Manager(ToOrchestrator::Released { request }));
}

fn kept_lines(harness: &Harness) -> Vec<String> {
    match harness.manager.log_of(&ID, None) {
        Some(Log { place: LogPlace::Kept(lines), .. }) => lines.iter().map(|line| line.text.clone()).collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn succeeded_job_releases_capacity_and_keeps_logs() {
    let mut harness = Harness::new();
    let request = run(&mut harness, intent(&[("job", 1)]))[0];
    assert_eq!(end(&mut harness, request, Status::Succeeded, vec![line(7, "done")]), ["undeploy 1 job contract 1"]);
    let check = |harness: &Harness| {
        let view = harness.view();
        assert_eq!((view.phase, view.reason), (Phase::Succeeded, None));
        assert_eq!((&view.workloads[0].status[..], view.workloads[0].node), ("Succeeded", Some(PROVIDER)));
        assert_eq!(kept_lines(harness), ["done"]);
    };
    check(&harness);
    // A crash before the release has finished changes nothing.
    assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 1", "undeploy 1 job contract 1"]);
    confirm_release(&mut harness, request);
    check(&harness);
    assert!(requests_in(&harness.restart()).is_empty(), "an ended job must not run again");
    check(&harness);

    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    assert_eq!((harness.view().phase, harness.rows.len()), (Phase::Deleted, 0));
}

#[test]
fn a_job_that_has_failed_fails_its_intent_and_keeps_its_last_lines() {
    let mut harness = Harness::new();
    let request = run(&mut harness, once(&[("job", 1)]))[0];
    assert_eq!(end(&mut harness, request, failed(), vec![line(0, "no database")]), ["undeploy 1 job contract 1"]);
    confirm_release(&mut harness, request);
    for _ in 0..2 {
        let view = harness.view();
        assert_eq!((view.phase, view.reason.as_deref()), (Phase::Failed, Some("workload 'job' failed: exit 3")));
        assert_eq!(view.workloads[0].reason.as_deref(), Some("exit 3"));
        assert_eq!(kept_lines(&harness), ["no database"]);
        assert!(requests_in(&harness.restart()).is_empty());
    }
}

#[test]
fn a_place_that_is_lost_when_the_job_has_ended_is_not_replaced() {
    let mut harness = Harness::new();
    let request = run(&mut harness, intent(&[("job", 1)]))[0];
    harness.handle(status(request, Status::Succeeded));
    assert_eq!(requests_in(&harness.handle(ended(request))), ["undeploy 1 job contract 1"]);
    assert_eq!(harness.view().phase, Phase::Succeeded);
}

#[test]
fn a_job_that_may_run_once_is_not_placed_again() {
    for restarts in [false, true] {
        let mut harness = Harness::new();
        let request = run(&mut harness, once(&[("job", 1)]))[0];
        if restarts {
            assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 1"]);
        }
        assert_eq!(requests_in(&harness.handle(ended(request))), ["undeploy 1 job contract 1"]);
        let view = harness.view();
        assert_eq!(view.phase, Phase::Failed);
        assert!(view.reason.unwrap().contains("'restart: never' prevents running it again"));
    }
    // A job that may restart gets a new place.
    let mut harness = Harness::new();
    let request = run(&mut harness, intent(&[("job", 1)]))[0];
    assert!(requests_in(&harness.handle(ended(request))).contains(&"look up 2".to_owned()));
}

#[test]
fn job_ends_while_service_keeps_running() {
    let mut harness = Harness::new();
    let [job, web] = run(&mut harness, intent(&[("job", 1), ("web", 1)]))[..] else { panic!("expected two requests") };
    assert_eq!(end(&mut harness, job, Status::Succeeded, Vec::new()), ["undeploy 1 job contract 1"]);
    confirm_release(&mut harness, job);
    assert_eq!(harness.view().phase, Phase::Running);
    // The orchestrator replaces the service when it loses its place, but not the job.
    let out = requests_in(&harness.handle(ended(web)));
    assert_eq!(out, ["undeploy 2 web contract 2", "release 2", "look up 3"]);
    assert_eq!(harness.manager.log_of(&ID, Some("job")).unwrap().replica, "job");
    let out = requests_in(&harness.restart());
    assert!(!out.iter().any(|line| line.contains("job")), "{out:?}");
    assert_eq!(out.iter().filter(|line| line.starts_with("look up")).count(), 1, "{out:?}");
}

/// Returns an application of pods.
fn pods(replicas: &[(&str, u16)]) -> Intent {
    let mut application = intent(replicas);
    let container = Container { name: "main".to_owned(), image: "nginx".to_owned(), ..Container::default() };
    for component in &mut application.workloads {
        component.workload.image = Image::Pod(Box::new(Pod::single(container.clone())));
    }
    application
}

#[test]
fn failed_pod_stops_the_others_of_its_job_only() {
    let mut harness = Harness::new();
    let mut application = pods(&[("job", 2), ("web", 1)]);
    application.workloads[0].workload.restart = Restart::Never;
    let [_, second, _] = run(&mut harness, application)[..] else { panic!("expected three requests") };
    let out = end(&mut harness, second, failed(), Vec::new());
    assert_eq!(out, ["undeploy 2 job-2 contract 2", "undeploy 1 job-1 contract 1"]);
    let view = harness.view();
    assert_eq!((view.phase, view.reason.as_deref()), (Phase::Running, Some("workload 'job-2' failed: exit 3")));
}

#[test]
fn application_that_is_submitted_again_starts_its_failed_pod_again() {
    let mut harness = Harness::new();
    let application = pods(&[("migration", 1), ("web", 1)]);
    let [migration, _] = run(&mut harness, application.clone())[..] else { panic!("expected two requests") };
    let submit = |harness: &mut Harness| {
        let intent = application.clone();
        requests_in(&harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent }))
    };
    assert_eq!(submit(&mut harness), ["respond 2"]);
    end(&mut harness, migration, failed(), Vec::new());
    confirm_release(&mut harness, migration);
    assert_eq!(submit(&mut harness), ["look up 3", "respond 2"]);
}

#[test]
fn failed_pod_leaves_the_others_and_their_volumes() {
    let mut harness = Harness::new();
    let application = pods(&[("migration", 1), ("db", 1)]);
    let [migration, mut db] = run(&mut harness, application)[..] else { panic!("expected two requests") };
    assert_eq!(end(&mut harness, migration, failed(), Vec::new()), ["undeploy 1 migration contract 1"]);
    confirm_release(&mut harness, migration);
    for _ in 0..2 {
        let view = harness.view();
        assert_eq!((view.phase, view.reason.as_deref()), (Phase::Running, Some("workload 'migration' failed: exit 3")));
        assert_eq!([&*view.workloads[0].status, &*view.workloads[1].status], ["Failed", "Running"]);
        assert_eq!(requests_in(&harness.restart()), ["adopt 1 contract 2"]);
        db = RequestId(1);
        harness.handle(ready(db, 2));
        harness.handle(status(db, Status::Running));
    }
    // When nothing goes on, the intent has failed.
    end(&mut harness, db, Status::Succeeded, Vec::new());
    assert_eq!(harness.view().phase, Phase::Failed);
}

#[test]
fn restarted_workload_shows_reason() {
    let mut harness = Harness::new();
    let request = run(&mut harness, intent(&[("web", 1)]))[0];
    let crashed = Status::BackingOff { reason: "exit 1".into(), delay: Span::secs(1) };
    // It may run briefly each time; the view must keep the reason even then.
    let phases = [(crashed, Phase::Deploying), (Status::Starting, Phase::Deploying), (Status::Running, Phase::Running)];
    for (how, phase) in phases {
        harness.handle(status(request, how));
        let view = harness.view();
        let reason = "workload 'web': exit 1; restarting it";
        assert_eq!((view.phase, view.reason.as_deref()), (phase, Some(reason)));
        assert_eq!(harness.manager.times(&ID).unwrap().1, Some(reason));
    }
    harness.wake();
    assert_eq!((harness.view().phase, harness.view().reason), (Phase::Running, None));
    assert_eq!(harness.manager.next_wake(), None);
}

#[test]
fn ended_intents_make_room_for_new_ones_oldest_first() {
    let mut harness = Harness::new();
    harness.manager = Manager::new(Config { intents: 3, ..Config::default() }, ME);
    let id = |number| IntentId([number; 16]);
    let submit = |harness: &mut Harness, number: u8| {
        harness.now = harness.now + Span::secs(1);
        let ticket = Ticket(u64::from(number));
        let intent = intent(&[("job", 1)]);
        let out = harness.handle(Input::Submit { ticket, id: id(number), intent, contract: None });
        let accepted = out.iter().any(|effect| matches!(effect, Effect::Respond { result: Ok(_), .. }));
        (accepted, out.iter().find_map(Effect::looks_up))
    };
    // Ids differ in order from the arrivals.
    for number in [8, 5, 6] {
        let request = submit(&mut harness, number).1.unwrap();
        if number == 6 {
            break;
        }
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, number));
        end(&mut harness, request, Status::Succeeded, vec![line(0, "done")]);
        confirm_release(&mut harness, request);
    }
    let known = |harness: &Harness| harness.manager.intents().map(|view| view.id.0[0]).collect::<Vec<_>>();
    assert_eq!(known(&harness), [5, 6, 8]);
    assert!(submit(&mut harness, 1).0);
    assert_eq!(known(&harness), [1, 5, 6], "the oldest ended intent must be removed");
    assert!(submit(&mut harness, 2).0);
    assert_eq!(known(&harness), [1, 2, 6]);
    assert!(!submit(&mut harness, 3).0, "a live intent must not be removed");
    assert_eq!(harness.rows.len(), 3, "the rows of removed intents must be deleted");
}

#[test]
fn the_logs_of_ended_intents_are_bounded_together() {
    let mut harness = Harness::new();
    let id = |number| IntentId([number; 16]);
    let megabytes = 1 + u8::try_from(crate::replica::list::MAX_LOG_BYTES >> 20).unwrap();
    // Text and overhead of the line make one megabyte.
    let text = "x".repeat((1 << 20) - 64);
    for number in 1..=megabytes {
        harness.now = harness.now + Span::secs(1);
        let submit = Input::Submit { ticket: Ticket(1), id: id(number), intent: intent(&[("job", 1)]), contract: None };
        let request = harness.handle(submit).iter().find_map(Effect::looks_up).unwrap();
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, number));
        end(&mut harness, request, Status::Succeeded, vec![line(0, &text)]);
    }
    for restarted in [false, true] {
        if restarted {
            harness.restart();
        }
        let bytes = |number| match harness.manager.log_of(&id(number), None).unwrap().place {
            LogPlace::Kept(lines) => lines.iter().map(|line| line.text.len()).sum::<usize>(),
            LogPlace::Live(_) => panic!("the log must be stored with the intent"),
        };
        assert_eq!([1, 2, 3, megabytes].map(bytes), [16 << 10, 16 << 10, text.len(), text.len()]);
    }
}

#[test]
fn a_job_that_fails_more_often_than_it_may_ends() {
    let mut harness = Harness::new();
    let mut limited = intent(&[("sum", 1)]);
    limited.workloads[0].workload.retries = Some(2);
    let request = run(&mut harness, limited)[0];
    let fail = |harness: &mut Harness, reason: Reason| {
        let back_off = Status::BackingOff { reason, delay: Span::secs(1) };
        let out = requests_in(&harness.handle(status(request, back_off)));
        harness.handle(status(request, Status::Running));
        out
    };
    assert_eq!(fail(&mut harness, "exit code 3".into()), [""; 0]);
    // Only its own failures count.
    assert_eq!(fail(&mut harness, Reason::new(Cause::NotStarted, "cannot get image")), [""; 0]);
    assert_eq!(fail(&mut harness, Reason::new(Cause::Exited(0), "finished successfully")), [""; 0]);
    assert_eq!(fail(&mut harness, "exit code 3".into()), [""; 0]);
    assert_eq!(fail(&mut harness, "exit code 3".into()), ["give up 1: exit code 3; it has failed 3 times"]);
}
