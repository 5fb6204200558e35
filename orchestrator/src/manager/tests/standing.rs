//! The states, sentences and events that people see.

use rear_proto::workload::{Cause, Reason};

use super::*;
use crate::view::{Change, Condition, Standing};

impl Harness {
    fn report(&mut self, request: RequestId, status: Status) {
        self.handle(Input::Manager(ToOrchestrator::Status { request, status }));
    }

    fn refuse_search(&mut self, request: RequestId, refusal: Refusal) {
        self.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        self.handle(Input::Manager(ToOrchestrator::Failed { request, refusal }));
    }

    fn says(&self) -> (Condition, u32, String) {
        let Standing { condition, restarts, problem, .. } = self.view().standing;
        (condition, restarts, problem.unwrap_or_default())
    }

    fn history(&self) -> Vec<(Change, u32)> {
        self.manager.events(&ID).map(|event| (event.change.clone(), event.count)).collect()
    }
}

fn backing_off(cause: Cause, text: &str) -> Status {
    Status::BackingOff { reason: Reason::new(cause, text), delay: Span::secs(20) }
}

#[test]
fn a_crash_loop_is_restarting_with_its_code_and_its_count() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    assert_eq!(harness.says(), (Condition::Running, 0, String::new()));
    harness.report(request, backing_off(Cause::Exited(3), "any words"));
    let problem = "web exited with code 3; retrying in 20 s".to_owned();
    assert_eq!(harness.says(), (Condition::Restarting, 1, problem.clone()));
    harness.report(request, Status::Starting);
    assert_eq!(harness.says(), (Condition::Restarting, 1, "web exited with code 3".to_owned()));
    harness.report(request, Status::Running);
    assert_eq!(harness.says(), (Condition::Running, 1, String::new()));
    let all = [Change::Submitted, Change::Placed(PROVIDER), Change::Started, Change::Ended(problem), Change::Started];
    assert_eq!(harness.history(), all.map(|change| (change, 1)));

    for _ in 0..100 {
        harness.report(request, backing_off(Cause::Exited(3), "any words"));
        harness.report(request, Status::Running);
    }
    assert_eq!((harness.says().1, harness.history().len()), (101, 32));
}

#[test]
fn an_intent_without_room_waits_through_its_searches_and_fails_with_the_cause() {
    let mut harness = Harness::new();
    let mut request = harness.submit(&[("web", 1)])[0];
    assert_eq!(harness.says(), (Condition::Starting, 0, String::new()));
    let problem = "no node has 1 core and 1Mi of memory free for web".to_owned();
    for _ in 0..3 {
        harness.refuse_search(request, no_capacity());
        harness.wake();
        assert_eq!(harness.says(), (Condition::Waiting, 0, problem.clone()));
        request = RequestId(request.0 + 1);
    }
    assert_eq!(harness.history(), [(Change::Submitted, 1), (Change::Waiting(problem.clone()), 3)]);
    harness.now = harness.now + Span::secs(86_400);
    harness.refuse_search(request, no_capacity());
    assert_eq!(harness.says(), (Condition::Failed, 0, format!("{problem}; gave up after 24 h")));
}

#[test]
fn a_missing_image_stays_the_problem_while_the_replica_looks_for_another_provider() {
    let mut harness = Harness::new();
    let request = harness.submit(&[("web", 1)])[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    harness.handle(ready(request, 7));
    for _ in 0..3 {
        harness.report(request, Status::Starting);
        harness.report(request, backing_off(Cause::NotStarted, "no image mysite:2"));
    }
    harness.refuse_search(RequestId(request.0 + 1), no_capacity());
    assert_eq!(harness.says(), (Condition::Restarting, 0, "no image mysite:2; web can't start".to_owned()));
}

#[test]
fn an_intent_has_the_most_urgent_state_of_its_replicas() {
    let mut harness = Harness::new();
    let requests = harness.submit(&[("web", 2)]);
    for request in &requests {
        let local = Some(AllocationId([u8::try_from(request.0).unwrap(); 16]));
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: *request, local }));
    }
    harness.report(requests[0], Status::Running);
    assert_eq!(harness.says().0, Condition::Starting);
    harness.report(requests[1], backing_off(Cause::Crashed, &"é\n".repeat(1000)));
    let view = harness.view();
    let (condition, _, problem) = harness.says();
    let replicas: Vec<_> =
        view.workloads.iter().map(|workload| (&*workload.component, workload.standing.condition)).collect();
    assert_eq!(replicas, [("web", Condition::Running), ("web", Condition::Restarting)]);
    assert_eq!(condition, Condition::Restarting);
    assert!(problem.len() < 300, "{problem}");
    assert!(!problem.contains('\n'), "{problem}");
}

#[test]
fn a_silent_provider_shows_until_it_responds() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    harness.handle(Input::Manager(ToOrchestrator::Silent { request, lasts: Config::default().lease }));
    assert_eq!(harness.says(), (Condition::Silent, 0, "the provider of web is not responding".to_owned()));
    assert_eq!(harness.manager.running(&ID), [], "nobody asks it for its usage");
    harness.handle(Input::Manager(ToOrchestrator::Heard { request }));
    assert_eq!((harness.says().0, harness.manager.running(&ID).len()), (Condition::Running, 1));
    assert_eq!(harness.history()[3..], [(Change::Silent(PROVIDER), 1), (Change::Heard, 1)]);
}
