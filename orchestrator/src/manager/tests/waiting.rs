//! Waiting for capacity before the first start: the reason shown, the retries, and the end of the wait.

use super::*;

/// A refusal from a provider that accepts no more orders at once.
pub(super) fn later() -> Refusal {
    Refusal::new(Code::Overloaded, "this buyer has 32 holds").retry_after(Span::secs(10))
}

/// Refuses capacity for all these requests, and returns the requests to other managers that follow.
pub(super) fn refuse(harness: &mut Harness, requests: &[RequestId]) -> Vec<String> {
    let mut out = Vec::new();
    for &request in requests {
        out.extend(harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None })));
        out.extend(harness.handle(Input::Manager(ToOrchestrator::Failed { request, refusal: no_capacity() })));
    }
    requests_in(&out)
}

pub(super) fn looked_up(out: &[Effect]) -> Vec<RequestId> {
    out.iter()
        .filter_map(
            |effect| if let Effect::Rear(ToRear::LookUp { request, .. }) = effect { Some(*request) } else { None },
        )
        .collect()
}

fn server() -> Intent {
    let mut intent = intent(&[("web", 1)]);
    intent.workloads[0].workload.ports = vec![Port::tcp("http", 80)];
    intent
}

#[test]
fn lost_replicas_of_different_sizes_pause_between_their_searches() {
    let mut harness = Harness::new();
    let mut intent = intent(&[("web", 1), ("db", 1)]);
    intent.workloads[1].workload.resources.cpu = kernel::Quantity::units(2);
    intent.workloads.iter_mut().for_each(|workload| workload.workload.restart = rear_proto::workload::Restart::Always);
    let placed = harness.submit_intent(intent);
    for (&request, id) in placed.iter().zip(1..) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([id; 16])) }));
    }
    for &request in &placed {
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    }
    let mut searches: Vec<_> = placed.iter().flat_map(|request| looked_up(&harness.handle(ended(*request)))).collect();
    searches.extend((searches.len()..2).flat_map(|_| looked_up(&harness.wake())));
    assert_eq!(searches.len(), 2);
    let next = refuse(&mut harness, &searches);
    assert!(!next.iter().any(|line| line.starts_with("look up")), "{next:?}");
}

#[test]
fn jobs_wait_for_a_day() {
    assert_eq!((intent(&[("batch", 1)]).wait_limit(), server().wait_limit()), (Span::secs(86_400), Span::secs(60)));
}

#[test]
fn intent_retries_until_capacity_is_available() {
    let mut harness = Harness::new();
    let mut requests = harness.submit(&[("web", 1)]);
    for _ in 0..5 {
        refuse(&mut harness, &requests);
        let view = harness.view();
        let why = "workload 'web': Unavailable: no node has capacity";
        assert_eq!((view.phase, view.reason.as_deref()), (Phase::Discovering, Some(why)));
        assert_eq!(view.workloads[0].status, "Waiting");
        requests = looked_up(&harness.wake());
    }
    let request = requests[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    harness.handle(ready(request, 7));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    let view = harness.view();
    assert_eq!((view.phase, view.reason), (Phase::Running, None));
    let recorded: Vec<_> = view.steps.iter().map(|step| step.action).collect();
    assert_eq!(recorded.iter().filter(|action| **action == Action::IntentArrived).count(), 1);
    assert_eq!(
        recorded.iter().filter(|action| **action == Action::ResourcesLookedUp).count(),
        1,
        "only the steps of the last attempt must be listed"
    );
    assert!(view.steps.iter().all(|step| (step.story, view.story) == (1, 1) && step.step > 0));
    assert_eq!(harness.manager.next_wake(), None);
}

#[test]
fn an_intent_fails_when_its_wait_is_over_and_is_not_started_any_more() {
    for (wait, waited) in [(None, "1m"), (Some(Span::secs(5)), "5s")] {
        let mut harness = Harness::new();
        let arrived = harness.now;
        let mut requests = harness.submit_intent(Intent { wait, ..server() });
        let mut searches = 0;
        while harness.view().phase != Phase::Failed {
            refuse(&mut harness, &requests);
            requests = looked_up(&harness.wake());
            searches += 1;
        }
        assert_eq!(harness.now, arrived + wait.unwrap_or(crate::intent::DEFAULT_WAIT));
        assert!((12..24).contains(&searches), "{searches} searches within {waited}");
        let why = format!("workload 'web': Unavailable: no node has capacity; gave up after {waited}");
        assert_eq!(harness.view().reason, Some(why.clone()));
        for _ in 0..2 {
            assert!(requests_in(&harness.handle(Input::CapacityMayBeAvailable)).is_empty());
            assert_eq!((harness.manager.next_wake(), harness.manager.requests.len()), (None, 0));
            assert!(requests_in(&harness.restart()).is_empty());
            assert_eq!((harness.view().phase, harness.view().reason.as_deref()), (Phase::Failed, Some(&why[..])));
        }
    }
}

#[test]
fn a_wait_that_ends_while_the_node_is_stopped_fails_the_intent() {
    for refused in [false, true] {
        for (stopped, phase) in [(Span::secs(30), Phase::Discovering), (Span::secs(60), Phase::Failed)] {
            let mut harness = Harness::new();
            let requests = harness.submit_intent(server());
            if refused {
                refuse(&mut harness, &requests);
            }
            harness.now = harness.now + stopped;
            let out = harness.restart();
            assert_eq!(looked_up(&out).len(), usize::from(phase != Phase::Failed));
            assert_eq!(harness.view().phase, phase);
            let why = match refused {
                true => "workload 'web': Unavailable: no node has capacity; gave up after 1m",
                false => "this node was stopped while the workload was still waiting for capacity; gave up after 1m",
            };
            assert!(
                phase != Phase::Failed || harness.view().reason.as_deref() == Some(why),
                "{:?}",
                harness.view().reason
            );
        }
    }
}

#[test]
fn an_attempt_that_is_the_first_may_take_longer_than_the_wait() {
    let mut harness = Harness::new();
    let request = harness.submit_intent(without_wait(&[("web", 1)]))[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    harness.now = harness.now + Span::secs(3);
    assert_eq!(requests_in(&harness.handle(ready(request, 7))), ["deploy 1 web contract 7"]);
}

#[test]
fn capacity_event_shortens_pause_once() {
    let mut harness = Harness::new();
    let mut requests = harness.submit(&[("web", 1)]);
    for _ in 0..8 {
        refuse(&mut harness, &requests);
        requests = looked_up(&harness.wake());
    }
    refuse(&mut harness, &requests);
    let planned = harness.manager.next_wake().unwrap().0;
    harness.handle(Input::CapacityMayBeAvailable);
    let shortened = harness.manager.next_wake().unwrap().0;
    assert!(shortened > harness.now, "{:?} {shortened:?} {planned:?}", harness.now);
    assert!(shortened < planned, "{:?} {shortened:?} {planned:?}", harness.now);
    harness.handle(Input::CapacityMayBeAvailable);
    assert_eq!(harness.manager.next_wake().unwrap().0, shortened);
    harness.now = shortened;
    assert_eq!(looked_up(&harness.wake()).len(), 1);
}

#[test]
fn released_capacity_triggers_retry() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    let other = IntentId([8; 16]);
    let waiting = intent(&[("db", 1)]);
    let out = harness.handle(Input::Submit { ticket: Ticket(2), id: other, intent: waiting, contract: None });
    refuse(&mut harness, &looked_up(&out));
    let planned = harness.manager.next_wake().unwrap().0;
    harness.handle(Input::Delete { ticket: Ticket(3), id: ID, deletes_data: false });
    harness.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }));
    harness.handle(Input::Manager(ToOrchestrator::Released { request }));
    assert!(harness.manager.next_wake().unwrap().0 < planned);
}

#[test]
fn several_replicas_hold_nothing_while_they_wait() {
    let mut harness = Harness::new();
    let mut requests = harness.submit(&[("web", 3)]);
    for released in [["acquire 3 Hold", "release 1", "release 2"], ["acquire 6 Hold", "release 4", "release 5"]] {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp {
            request: requests[0],
            local: Some(AllocationId([3; 16])),
        }));
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: requests[1], local: None }));
        harness.handle(Input::Manager(ToOrchestrator::Held { request: requests[1] }));
        assert_eq!(refuse(&mut harness, &requests[2..]), released);
        requests = looked_up(&harness.wake());
    }
    // After a restart, the node continues the releases and doesn't claim the places again.
    let after_restart = requests_in(&harness.restart());
    let leaving = ["adopt 1 here", "undeploy 1 web-1 here", "adopt 2 here", "undeploy 2 web-1 here"];
    assert_eq!(after_restart, [&leaving[..], &["look up 3", "look up 4", "look up 5"]].concat());
}

#[test]
fn orders_over_provider_limit_are_sent_in_portions() {
    let mut harness = Harness::new();
    let requests = harness.submit(&[("web", 5)]);
    for &request in &requests {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    }
    // The provider refuses three requests before it holds capacity for the other two.
    for &request in &requests[2..] {
        assert!(
            requests_in(&harness.handle(Input::Manager(ToOrchestrator::Failed { request, refusal: later() })))
                .is_empty()
        );
    }
    harness.handle(Input::Manager(ToOrchestrator::Held { request: requests[0] }));
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::Held { request: requests[1] }))),
        ["purchase 1", "purchase 2"]
    );
    harness.handle(ready(requests[0], 1));
    let next = harness.handle(ready(requests[1], 2));
    assert_eq!(
        requests_in(&next),
        ["look up 6", "look up 7", "look up 8"],
        "the next portion must start once the first two have places"
    );
    for request in looked_up(&next) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    }
    harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(6) }));
    harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(7) }));
    let last = harness.handle(Input::Manager(ToOrchestrator::Failed { request: RequestId(8), refusal: later() }));
    assert_eq!(requests_in(&last), ["purchase 6", "purchase 7"]);
    harness.handle(ready(RequestId(6), 3));
    let next = looked_up(&harness.handle(ready(RequestId(7), 4)));
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: next[0], local: None }));
    assert_eq!(requests_in(&harness.handle(Input::Manager(ToOrchestrator::Held { request: next[0] }))), ["purchase 9"]);
    let deployed = requests_in(&harness.handle(ready(next[0], 5)));
    assert_eq!(deployed.iter().filter(|word| word.starts_with("deploy")).count(), 5, "{deployed:?}");
}

#[test]
fn an_intent_waits_for_the_provider_of_a_contract_made_by_hand() {
    let mut harness = Harness::new();
    let by_hand = Some(contract(5));
    harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent: intent(&[("web", 1)]), contract: by_hand });
    let silent = Refusal::new(Code::Timeout, "the provider can't be reached");
    harness.handle(Input::Manager(ToOrchestrator::Failed { request: RequestId(1), refusal: silent }));
    assert_eq!(harness.view().phase, Phase::Discovering);
    assert_eq!(requests_in(&harness.wake()), ["use 2 contract 5"]);
}

#[test]
fn permanent_refusal_fails_immediately() {
    let mut harness = Harness::new();
    let by_hand = Some(contract(5));
    harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent: intent(&[("web", 1)]), contract: by_hand });
    let unknown = Refusal::new(Code::NotFound, "contract not found");
    harness.handle(Input::Manager(ToOrchestrator::Failed { request: RequestId(1), refusal: unknown }));
    assert_eq!(harness.view().phase, Phase::Failed);
}

#[test]
fn container_waits_for_a_node_that_runs_containers() {
    let mut harness = Harness::new();
    let mut container = intent(&[("web", 1)]);
    container.workloads[0].workload.image = crate::intent::Image::Oci("nginx".to_owned());
    let requests = harness.submit_intent(container);
    refuse(&mut harness, &requests);
    assert_eq!(harness.view().phase, Phase::Discovering);
}
