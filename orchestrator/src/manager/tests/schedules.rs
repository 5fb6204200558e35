//! Schedules with their runs, and the services that runs use.

use super::*;
use crate::intent::{Overlap, Port, Run, Schedule, Service, ServicePort};

/// Returns an intent with a service, and a job for each night.
fn site() -> Intent {
    let mut site = intent(&[("web", 1), ("backup", 1)]);
    let job = site.workloads.remove(1);
    site.workloads[0].workload.ports = vec![Port::tcp("http", 80)];
    site.schedules = vec![Schedule {
        name: "night".to_owned(),
        times: "30 2 * * *".to_owned(),
        time_zone: None,
        workloads: vec![job],
        overlap: Overlap::Allow,
        start_within: None,
        keep_succeeded: 3,
        keep_failed: 1,
        suspended: false,
    }];
    site
}

#[test]
fn a_run_uses_the_services_of_its_application_and_is_deleted_with_it() {
    let mut harness = Harness::new();
    let web = harness.submit_intent(site())[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: web, local: None }));
    harness.handle(ready(web, 1));
    harness.handle(Input::Manager(ToOrchestrator::Status { request: web, status: Status::Running }));

    let run = Run { of: ID, schedule: "night".to_owned(), at: Time(60_000) };
    let job = harness.manager.run(run.clone()).unwrap();
    assert_eq!((job.name.as_str(), job.workloads[0].workload.name.as_str()), ("night-1", "backup"));
    let id = IntentId([8; 16]);
    let out = harness.handle(Input::Submit { ticket: Ticket(1), id, intent: job, contract: None });
    let request = out.iter().find_map(|effect| match effect {
        Effect::Rear(ToRear::LookUp { request, .. }) => Some(*request),
        _ => None,
    });
    let services = harness.manager.services(request.unwrap()).unwrap();
    assert_eq!((services.intent, services.services[0].name.as_str()), (ID, "web"));
    assert_eq!(services.services[0].ports[0].backends.len(), 1);
    let view = &harness.manager.schedules(ID)[0];
    assert_eq!((view.intent, view.runs[0].id, view.runs[0].at), (ID, id, run.at));
    assert!(harness.manager.schedules(id).is_empty(), "a run has no schedules");

    harness.handle(Input::Delete { ticket: Ticket(1), id: ID, deletes_data: false });
    assert!(harness.manager.schedules(ID).is_empty());
    assert!(harness.manager.run(run).is_none());
    assert!(harness.manager.known().next().is_none(), "the run must be deleted, too");
}

#[test]
fn an_intent_of_schedules_alone_runs_until_it_is_deleted() {
    let mut harness = Harness::new();
    harness.submit_intent(Intent { workloads: Vec::new(), ..site() });
    assert_eq!(harness.view().phase, Phase::Running);
    assert_eq!(harness.manager.waiting(harness.now + Span::secs(600)).count(), 0);
    harness.restart();
    assert_eq!((harness.view().phase, harness.manager.schedules(ID).len()), (Phase::Running, 1));
    harness.handle(Input::Delete { ticket: Ticket(1), id: ID, deletes_data: false });
    assert_eq!(harness.view().phase, Phase::Deleted);
}

#[test]
fn a_service_may_lead_to_replicas_that_are_not_ready() {
    for unready in [false, true] {
        let mut harness = Harness::new();
        let ports = vec![ServicePort::tcp(80, 80)];
        let service = Service { name: "peers".to_owned(), ports, workloads: vec!["web".to_owned()], unready };
        let request = harness.submit_intent(Intent { services: vec![service], ..site() })[0];
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, 1));
        let backends =
            |harness: &Harness| harness.manager.services(request).unwrap().services[0].ports[0].backends.len();
        assert_eq!(backends(&harness), usize::from(unready));
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
        assert_eq!(backends(&harness), 1);
    }
}

#[test]
fn a_schedule_goes_on_when_the_jobs_beside_it_have_ended() {
    let mut harness = Harness::new();
    let request = harness.submit_intent(site())[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    harness.handle(ready(request, 1));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Succeeded }));
    harness.handle(Input::Manager(ToOrchestrator::LastLines { request, lines: Vec::new() }));
    assert_eq!((harness.view().phase, harness.manager.schedules(ID).len()), (Phase::Running, 1));
}

#[test]
fn a_changed_schedule_applies_from_then_on_and_the_runs_of_a_removed_one_end() {
    let mut harness = Harness::new();
    harness.submit_intent(site());
    let since = |harness: &Harness| harness.manager.schedules(ID)[0].since;
    let submitted = harness.now;
    harness.now = harness.now + Span::secs(60);
    let update = |harness: &mut Harness, intent| harness.handle(Input::Update { ticket: Ticket(1), id: ID, intent });
    let mut changed = site();
    changed.schedules[0].keep_failed = 2;
    update(&mut harness, changed.clone());
    assert_eq!(since(&harness), submitted);
    changed.schedules[0].times = "@daily".to_owned();
    update(&mut harness, changed.clone());
    assert_eq!(since(&harness), harness.now);

    let run = Run { of: ID, schedule: "night".to_owned(), at: harness.now + Span::secs(60) };
    let job = harness.manager.run(run.clone()).unwrap();
    let submit = |id, intent| Input::Submit { ticket: Ticket(1), id: IntentId([id; 16]), intent, contract: None };
    harness.handle(submit(8, job.clone()));
    harness.restart();
    assert_eq!(since(&harness), run.at, "the node must not repeat the run");
    changed.schedules.clear();
    update(&mut harness, changed);
    assert!(harness.manager.intent(&IntentId([8; 16])).is_none_or(|run| run.phase != Phase::Running));
    let refused = requests_in(&harness.handle(submit(7, job)));
    assert!(refused[0].contains("schedule 'night' no longer exists"), "{refused:?}");
}

#[test]
fn a_failed_run_counts_until_a_later_one_succeeds() {
    let mut harness = Harness::new();
    harness.submit_intent(site());
    let mut run = |number: u8, how: Status| {
        let run = Run { of: ID, schedule: "night".to_owned(), at: Time(60_000 * u64::from(number)) };
        let intent = Intent { wait: Some(Span::ZERO), ..harness.manager.run(run).unwrap() };
        let id = IntentId([number; 16]);
        let out = harness.handle(Input::Submit { ticket: Ticket(1), id, intent, contract: None });
        let request = out.iter().find_map(|effect| match effect {
            Effect::Rear(ToRear::LookUp { request, .. }) => Some(*request),
            _ => None,
        });
        let request = request.unwrap();
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, number));
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status: how }));
        harness.handle(Input::Manager(ToOrchestrator::LastLines { request, lines: Vec::new() }));
        let name = |(_, run): (&str, IntentId)| harness.manager.name(&run).unwrap().to_owned();
        harness.manager.failed_schedules().into_iter().map(name).collect::<Vec<_>>()
    };
    assert_eq!(run(1, Status::Succeeded), [""; 0]);
    assert_eq!(run(2, Status::Failed { reason: "the disk is full".into() }), ["night-2"]);
    assert_eq!(run(3, Status::Succeeded), [""; 0]);
}

const NIGHT: Time = Time(9_000_000);
const DAY: Span = Span::secs(86_400);

/// Lets the time pass, and returns the times of all runs.
fn runs_until(harness: &mut Harness, until: Time) -> Vec<Time> {
    while harness.manager.next_wake().is_some_and(|(at, _)| at <= until) {
        harness.wake();
    }
    harness.now = until;
    let mut times: Vec<_> = harness.manager.schedules(ID)[0].runs.iter().map(|run| run.at).collect();
    times.sort();
    times
}

/// Submits an intent with a schedule alone, whose runs wait for a place for long.
fn nightly(overlap: Overlap) -> Harness {
    let mut harness = Harness::new();
    let mut intent = Intent { workloads: Vec::new(), ..site() };
    intent.schedules[0].overlap = overlap;
    harness.submit_intent(intent);
    harness
}

#[test]
fn the_manager_starts_each_run_at_its_time_and_once_across_a_restart() {
    let mut harness = nightly(Overlap::Allow);
    assert_eq!(runs_until(&mut harness, NIGHT - Span::millis(1)), []);
    assert_eq!(runs_until(&mut harness, NIGHT), [NIGHT]);
    harness.restart();
    assert_eq!(runs_until(&mut harness, NIGHT + DAY), [NIGHT, NIGHT + DAY]);
}

#[test]
fn a_run_that_waits_for_an_earlier_one_starts_when_that_ends() {
    let mut harness = nightly(Overlap::Forbid);
    let late = NIGHT + DAY + Span::secs(60);
    assert_eq!(runs_until(&mut harness, late), [NIGHT]);
    let id = harness.manager.schedules(ID)[0].runs[0].id;
    harness.handle(Input::Delete { ticket: Ticket(1), id, deletes_data: false });
    assert_eq!(runs_until(&mut harness, late), [NIGHT + DAY]);
}

#[test]
fn a_schedule_that_cannot_start_a_run_says_so_and_tries_again() {
    let mut harness = nightly(Overlap::Allow);
    harness.manager.config.intents = 1;
    assert_eq!(runs_until(&mut harness, NIGHT), []);
    assert!(harness.view().reason.unwrap().contains("'night' cannot start a run: this node has reached its limit"));
    harness.manager.config.intents = 2;
    assert_eq!(runs_until(&mut harness, NIGHT + Span::secs(10)), [NIGHT]);
    assert_eq!(harness.view().reason, None);
}

#[test]
fn a_schedule_goes_on_after_a_clock_that_was_far_ahead() {
    let mut harness = nightly(Overlap::Allow);
    let right = harness.now;
    let wrong = NIGHT + DAY.times(365);
    harness.now = wrong;
    assert_eq!(runs_until(&mut harness, wrong), [wrong]);
    harness.now = right;
    harness.manager.clock_set(&ClockCorrection { before: wrong, after: right, since: wrong }, &mut Vec::new());
    assert_eq!(runs_until(&mut harness, NIGHT), [NIGHT, wrong]);
}

#[test]
fn a_clock_that_is_briefly_in_the_past_causes_no_run() {
    let mut harness = Harness::new();
    let right = NIGHT + DAY.times(365) + Span::secs(3600);
    harness.now = right;
    harness.submit_intent(Intent { workloads: Vec::new(), ..site() });
    harness.now = Time(0);
    harness.manager.clock_set(&ClockCorrection { before: right, after: Time(0), since: Time(0) }, &mut Vec::new());
    assert_eq!(runs_until(&mut harness, Time(60_000)), []);
    harness.now = right + Span::secs(60);
    assert_eq!(runs_until(&mut harness, right + Span::secs(60)), []);
}

#[test]
fn a_removed_node_starts_no_runs_and_says_why() {
    let mut harness = nightly(Overlap::Allow);
    harness.manager.refuse_runs(Some(Refusal::new(Code::NotAMember, "this node was removed")));
    assert_eq!(runs_until(&mut harness, NIGHT), []);
    assert_eq!(harness.view().reason.unwrap(), "schedule 'night' cannot start a run: this node was removed");
}

#[test]
fn a_schedule_shows_its_next_run_and_points_to_the_log_of_the_latest() {
    let mut harness = Harness::new();
    harness.submit_intent(Intent { workloads: Vec::new(), ..site() });
    let mut timetable = harness.view().schedules.remove(0);
    assert_eq!(timetable.next_run(Time(0)), Some(Time(150 * 60_000)));
    timetable.suspended = true;
    assert_eq!(timetable.next_run(Time(0)), None);
    assert!(harness.manager.schedule_log_hint(ID, None).unwrap().contains("no runs yet"));

    let intent = harness.manager.run(Run { of: ID, schedule: "night".to_owned(), at: Time(60_000) }).unwrap();
    harness.handle(Input::Submit { ticket: Ticket(1), id: IntentId([8; 16]), intent, contract: None });
    assert!(harness.manager.schedule_log_hint(ID, None).unwrap().contains("`tombolo logs night-1`"));
    assert_eq!(harness.manager.schedule_log_hint(ID, Some("other")), None);
}

#[test]
fn a_run_waits_until_its_provider_reopens_or_its_own_deadline() {
    for (start_within, expected) in [(None, 7290), (Some(600), 600)] {
        let mut harness = Harness::new();
        let mut site = Intent { workloads: Vec::new(), ..site() };
        site.schedules[0].start_within = start_within.map(Span::secs);
        harness.submit_intent(site);
        let intent = harness.manager.run(Run { of: ID, schedule: "night".to_owned(), at: harness.now }).unwrap();
        let id = IntentId([8; 16]);
        harness.handle(Input::Submit { ticket: Ticket(1), id, intent, contract: None });
        preemption::refuse(&mut harness, 1, Some(manager_messages::Outlook::Closed { left: Some(Span::secs(7200)) }));
        assert_eq!(harness.manager.standing(&id).unwrap().deadline, Some(harness.now + Span::secs(expected)));
        assert!(harness.manager.schedules(ID)[0].runs[0].awaits_provider);
    }
}

#[test]
fn a_run_waits_for_a_busy_machine_until_the_next_run_is_due() {
    let mut harness = Harness::new();
    harness.submit_intent(Intent { workloads: Vec::new(), ..site() });
    let intent = harness.manager.run(Run { of: ID, schedule: "night".to_owned(), at: harness.now }).unwrap();
    let id = IntentId([8; 16]);
    let requests = waiting::looked_up(&harness.handle(Input::Submit { ticket: Ticket(1), id, intent, contract: None }));
    waiting::refuse(&mut harness, &requests);

    let control = ExecutorReport::Survey([queue::offering("wasm", 4, 0, None)].into()).into();
    harness.handle(Input::Control { ticket: Ticket(2), id, control });
    assert_eq!(harness.manager.standing(&id).unwrap().deadline, Some(NIGHT));
}
