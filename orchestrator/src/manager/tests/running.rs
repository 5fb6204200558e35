//! Running intents: lost places and failed workloads, and when to look for a new place.

use rear_proto::workload::{Cause, Reason};

use super::*;

#[test]
fn first_loss_is_retried_immediately() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    let out = harness.handle(ended(request));
    assert_eq!(requests_in(&out), ["undeploy 1 web contract 7", "release 1", "look up 2"]);
    let view = harness.view();
    assert_eq!((view.phase, view.workloads[0].node, view.workloads[0].endpoints.len()), (Phase::Discovering, None, 0));
    assert_eq!(view.reason.as_deref(), Some("workload 'web': the other party stopped responding"));
    assert!(requests_in(&harness.handle(Input::Manager(ToOrchestrator::Released { request }))).is_empty());
    let again = RequestId(2);
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: again, local: None }))),
        ["acquire 2 Direct"]
    );
    assert_eq!(requests_in(&harness.handle(ready(again, 8))), ["deploy 2 web contract 8"]);
    harness.handle(Input::Manager(ToOrchestrator::Status { request: again, status: Status::Running }));
    assert_eq!((harness.view().phase, harness.view().reason), (Phase::Running, None));
    assert_eq!(harness.manager.requests.len(), 1);
}

#[test]
fn intent_that_ran_retries_forever() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    harness.handle(ended(request));
    let mut last = harness.now;
    let mut waits = Vec::new();
    for number in 2..12 {
        let request = RequestId(number);
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        assert!(
            requests_in(&harness.handle(Input::Manager(ToOrchestrator::Failed { request, refusal: no_capacity() })))
                .is_empty()
        );
        assert_eq!(harness.view().phase, Phase::Discovering);
        assert_eq!(requests_in(&harness.wake()), [format!("look up {}", number + 1)]);
        waits.push(harness.now.since(last));
        last = harness.now;
    }
    assert!(waits.is_sorted(), "{waits:?}");
    assert!(waits[9] <= Config::default().longest_retry, "{waits:?}");
    assert!(waits[9] > Span::secs(20), "{waits:?}");
    assert!(harness.view().steps.len() <= 12, "the steps of older attempts must be dropped");
}

#[test]
fn retry_after_is_respected_up_to_longest_retry() {
    for (asked_for, expected) in [(Span::secs(7), Span::secs(7)), (Span::secs(7000), Config::default().longest_retry)] {
        let mut harness = Harness::new();
        let request = harness.run(7);
        harness.handle(ended(request));
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(2), local: None }));
        harness.handle(Input::Manager(ToOrchestrator::Failed {
            request: RequestId(2),
            refusal: no_capacity().retry_after(asked_for),
        }));
        let wait = harness.now.until(harness.manager.next_wake().unwrap().0);
        assert_eq!(wait, expected);
    }
}

#[test]
fn steps_of_the_latest_attempts_keep_their_own_times() {
    let mut harness = Harness::new();
    let mut request = harness.run(7);
    for _ in 0..5 {
        harness.now = harness.now + Span::secs(100);
        harness.restart();
        harness.handle(ended(RequestId(1)));
        harness.handle(Input::Manager(ToOrchestrator::Released { request: RequestId(1) }));
        request = RequestId(2);
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.now = harness.now + Span::secs(1);
        harness.handle(ready(request, 7));
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    }
    let late = step(Action::ConsumerTold, ME, Span::millis(1500));
    harness.handle(Input::Recorded { trace: Trace::Own(request.0), step: late });
    let times: Vec<_> = harness.view().steps.iter().map(|step| (step.step, step.at_ms / 100)).collect();
    // Steps of the last two attempts. The test sets each step's time to the start of its story.
    let before = [(3, 4030), (4, 4030), (30, 4030), (31, 4030)];
    let last = [(3, 5040), (4, 5040), (30, 5040), (31, 5040), (27, 5055)];
    assert_eq!(times, [&before[..], &last[..]].concat());
}

#[test]
fn stable_run_resets_backoff() {
    let mut harness = Harness::new();
    let mut request = harness.run(7);
    for _ in 0..3 {
        harness.now = harness.now + Config::default().steady_after;
        assert!(requests_in(&harness.handle(ended(request))).iter().any(|what| what.starts_with("look up")));
        request = RequestId(request.0 + 1);
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, 8));
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    }
    harness.now = harness.now + Config::default().steady_after;
    let crashed = Status::BackingOff { reason: "exit 1".into(), delay: Span::secs(1) };
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: crashed }));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    let left = requests_in(&harness.handle(ended(request)));
    assert_eq!(left, [format!("undeploy {} web contract 8", request.0), format!("release {}", request.0)]);
    assert!(harness.manager.next_wake().is_some());
}

#[test]
fn repeated_losses_before_first_run_fail_intent() {
    let mut harness = Harness::new();
    let mut request = harness.submit_intent(without_wait(&[("web", 1)]))[0];
    for _ in 0..4 {
        assert_ne!(harness.view().phase, Phase::Failed);
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(ready(request, 7));
        let mut out = harness.handle(ended(request));
        if harness.manager.next_wake().is_some() {
            out = harness.wake();
        }
        if let Some(Effect::Rear(ToRear::LookUp { request: next, .. })) =
            out.iter().find(|effect| matches!(effect, Effect::Rear(ToRear::LookUp { .. })))
        {
            request = *next;
        }
    }
    assert_eq!(harness.view().phase, Phase::Failed);
}

#[test]
fn failed_workload_fails_intent_and_releases_everything() {
    let mut harness = Harness::new();
    let requests = harness.submit(&[("web", 1), ("db", 1)]);
    for &request in &requests {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp {
            request,
            local: Some(AllocationId([request.0 as u8; 16])),
        }));
    }
    let status = |request, status| Input::Manager(ToOrchestrator::Status { request, status });
    harness.handle(status(requests[0], Status::Running));
    harness.handle(status(requests[1], Status::BackingOff { reason: "exit 1".into(), delay: Span::secs(1) }));
    assert_eq!(harness.view().phase, Phase::Deploying);
    harness.handle(status(requests[1], Status::Failed { reason: "exit 1".into() }));
    let out = harness.handle(Input::Manager(ToOrchestrator::LastLines { request: requests[1], lines: Vec::new() }));
    assert_eq!(requests_in(&out), ["undeploy 2 db here", "undeploy 1 web here"]);
    assert_eq!(harness.view().reason.as_deref(), Some("workload 'db' failed: exit 1"));
    for request in requests {
        assert_eq!(
            requests_in(&harness.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }))),
            [format!("release {}", request.0)]
        );
        harness.handle(Input::Manager(ToOrchestrator::Released { request }));
    }
    assert_eq!((harness.view().phase, harness.manager.requests.len()), (Phase::Failed, 0));
}

#[test]
fn a_job_that_ended_well_counts_as_running() {
    let mut harness = Harness::new();
    let request = harness.submit(&[("job", 1)])[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([3; 16])) }));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Succeeded }));
    assert_eq!((harness.view().phase, &harness.view().workloads[0].status[..]), (Phase::Running, "Succeeded"));
}

#[test]
fn duplicate_and_late_messages_change_nothing() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    let twice = [
        Input::Manager(ToOrchestrator::LookedUp { request, local: None }),
        Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([3; 16])) }),
        Input::Manager(ToOrchestrator::Held { request }),
        ready(request, 7),
        Input::Manager(ToOrchestrator::Status { request, status: Status::Running }),
        Input::Manager(ToOrchestrator::Released { request }),
        Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }),
        Input::Manager(ToOrchestrator::Failed { request: RequestId(99), refusal: no_capacity() }),
        ended(RequestId(99)),
        Input::Recorded { trace: Trace::Served(1), step: step(Action::ListSent, ME, Span::ZERO) },
        Input::Recorded { trace: Trace::Own(99), step: step(Action::ListSent, ME, Span::ZERO) },
    ];
    for input in twice {
        let out = harness.handle(input.clone());
        assert!(out.is_empty(), "{input:?} gave {out:?}");
    }
    harness.handle(ended(request));
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(2), local: None }));
    for input in
        [ready(request, 7), ended(request), Input::Manager(ToOrchestrator::Failed { request, refusal: no_capacity() })]
    {
        assert!(requests_in(&harness.handle(input)).is_empty(), "messages for an old request must have no effect");
    }
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    for input in [
        ready(request, 7),
        Input::Manager(ToOrchestrator::Status { request, status: Status::Stopped }),
        Input::Manager(ToOrchestrator::Held { request }),
    ] {
        assert!(requests_in(&harness.handle(input)).is_empty());
    }
}

#[test]
fn a_replica_leaves_a_provider_without_space_for_its_files() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    let reason = Reason::new(Cause::TooLarge, "the library has no space");
    let status = Status::BackingOff { reason, delay: Span::secs(1) };
    let out = requests_in(&harness.handle(Input::Manager(ToOrchestrator::Status { request, status })));
    assert_eq!(out[..2], ["avoid 1", "undeploy 1 web contract 7"]);
}
