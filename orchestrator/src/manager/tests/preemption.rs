//! Replicas that wait for guests to leave, and replicas that get notice themselves.

use manager_messages::{Keep, Outlook, Reservation, Site};
use rear_proto::{Code, lending::NoticeCause, workload::Restart};

use super::{data::*, *};

const REPEAT: Span = Span::secs(2);

fn server(replicas: u16) -> Intent {
    let mut intent = intent(&[("web", replicas)]);
    intent.workloads[0].workload.restart = Restart::Always;
    intent
}

pub(super) fn refuse(harness: &mut Harness, request: u64, outlook: Option<Outlook>) -> Vec<String> {
    let request = RequestId(request);
    let mut refusal = no_capacity();
    if let Some(outlook) = outlook {
        send(harness, ToOrchestrator::Outlook { request, outlook });
        refusal.retry_after = (!matches!(outlook, Outlook::Closed { .. })).then_some(REPEAT);
    }
    requests_in(&send(harness, ToOrchestrator::Failed { request, refusal }))
}

pub(super) fn give_notice(harness: &mut Harness) -> Vec<String> {
    let notice = ToOrchestrator::Notice { request: RequestId(1), left: Span::secs(120), cause: NoticeCause::Pause };
    requests_in(&send(harness, notice))
}

#[test]
fn a_standby_order_is_repeated_at_the_providers_pace_beyond_the_default_wait() {
    let mut harness = Harness::new();
    let start = harness.now;
    harness.submit_intent(server(1));
    for request in 1..=100 {
        assert!(refuse(&mut harness, request, Some(Outlook::Preempting)).is_empty());
        assert_eq!(requests_in(&harness.wake()), [format!("look up {}", request + 1)]);
    }
    assert_eq!(harness.now.since(start), REPEAT.times(100));
}

#[test]
fn an_explicit_wait_ends_on_time_and_withdraws_the_order() {
    let mut harness = Harness::new();
    harness.submit_intent(Intent { wait: Some(Span::millis(100)), ..server(1) });
    refuse(&mut harness, 1, Some(Outlook::NextInLine));
    assert_eq!(requests_in(&harness.wake()), ["end standby"]);
    assert_eq!(harness.view().phase, Phase::Failed);
}

#[test]
fn an_owners_intents_preempt_in_parallel_but_a_borrowers_queue() {
    for (outlook, searches) in [(Outlook::Preempting, true), (Outlook::NextInLine, false)] {
        let mut harness = Harness::new();
        harness.submit_intent(server(1));
        refuse(&mut harness, 1, Some(outlook));
        let intent = Intent { name: "second".into(), ..server(1) };
        let id = IntentId([8; 16]);
        harness.handle(Input::Submit { ticket: Ticket(2), id, intent, contract: None });
        assert_eq!(harness.manager.intents[&id].set[0].may_get_capacity(), searches);
    }
}

#[test]
fn a_replica_keeps_its_room_while_guests_leave_for_its_sibling() {
    let mut harness = Harness::new();
    harness.submit_intent(server(2));
    send(&mut harness, ToOrchestrator::LookedUp { request: RequestId(1), local: Some(AllocationId([3; 16])) });
    assert!(refuse(&mut harness, 2, Some(Outlook::Preempting)).is_empty());
}

#[test]
fn an_intent_stops_preempting_if_one_of_its_replicas_cannot_fit() {
    let mut harness = Harness::new();
    harness.submit_intent(server(2));
    refuse(&mut harness, 1, Some(Outlook::Preempting));
    assert_eq!(refuse(&mut harness, 2, None), ["end standby"]);
    harness.wake();
    let out = send(&mut harness, ToOrchestrator::LookedUp { request: RequestId(3), local: None });
    assert!(
        out.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::Acquire { options, .. }) if !options.stands_by))
    );
}

#[test]
fn a_server_under_notice_serves_until_its_replacement_runs() {
    let mut harness = running(server(1));
    assert_eq!(give_notice(&mut harness), ["look up 2"]);
    assert!(give_notice(&mut harness).is_empty());
    for request in 2..8 {
        assert!(refuse(&mut harness, request, Some(Outlook::Preempting)).is_empty());
        while requests_in(&harness.wake()).is_empty() {}
    }
    place(&mut harness, 8, 6);
    assert!(requests_in(&status(&mut harness, 8, Status::Running)).contains(&"undeploy 1 web contract 5".to_owned()));
    assert_eq!(harness.view().standing.restarts, 0);
}

#[test]
fn a_server_with_nowhere_to_move_only_uses_its_notice_if_nobody_is_waiting() {
    for (cause, expected) in [(NoticeCause::Pause, vec!["undeploy 1 web contract 5"]), (NoticeCause::Hours, vec![])] {
        let mut harness = running(server(1));
        send(&mut harness, ToOrchestrator::Notice { request: RequestId(1), left: Span::secs(120), cause });
        for request in 2..4 {
            assert!(refuse(&mut harness, request, Some(Outlook::Closed { left: None })).is_empty());
            while requests_in(&harness.wake()).is_empty() {}
        }
        assert_eq!(refuse(&mut harness, 4, Some(Outlook::Closed { left: None })), expected);
    }
}

#[test]
fn a_database_uses_its_notice_and_then_waits_for_its_data() {
    let mut harness = running(database());
    assert!(give_notice(&mut harness).is_empty());
    let end = ToOrchestrator::Ended { request: RequestId(1), reason: EndReason::Released, text: String::new() };
    let out = send(&mut harness, end);
    assert_eq!(keeps(&out), [Keep::Wanted]);
    assert_eq!(asked(&out), Some((RequestId(2), 5)));
    assert!(harness.view().reason.unwrap().ends_with(NoticeCause::Pause.sentence()));
    refuse(&mut harness, 2, Some(Outlook::Closed { left: None }));
    assert!(!harness.view().reason.unwrap().contains("--delete-data"));
    assert_eq!(harness.manager.intents[&ID].placer.lost_replicas(), 0);
}

#[test]
fn a_timeout_does_not_keep_an_intent_from_preempting() {
    let mut harness = Harness::new();
    harness.submit_intent(server(2));
    refuse(&mut harness, 1, Some(Outlook::Preempting));
    send(&mut harness, ToOrchestrator::Failed { request: RequestId(2), refusal: Code::Timeout.into() });
    assert!(harness.manager.intents[&ID].placer.queue.may_stand_by(harness.now));
}

#[test]
fn the_default_wait_lasts_until_a_provider_reopens_if_that_is_within_a_week() {
    for (wait, left, expected) in [
        (None, Some(7200), 7290),
        (Some(60), Some(7200), 60),
        (None, None, 60),
        (None, Some(700_000), 60),
        (Some(5), Some(7200), 5),
    ] {
        let mut harness = Harness::new();
        harness.submit_intent(Intent { wait: wait.map(Span::secs), ..server(1) });
        refuse(&mut harness, 1, Some(Outlook::Closed { left: left.map(Span::secs) }));
        assert_eq!(harness.view().standing.deadline, Some(harness.now + Span::secs(expected)));
    }
}

#[test]
fn only_the_first_intent_of_a_queue_is_next_in_line() {
    let mut harness = Harness::new();
    harness.submit_intent(server(1));
    refuse(&mut harness, 1, Some(Outlook::NextInLine));
    let id = IntentId([8; 16]);
    harness.handle(Input::Submit {
        ticket: Ticket(2),
        id,
        intent: Intent { name: "second".into(), ..server(1) },
        contract: None,
    });
    assert!(harness.manager.stands_by(&ID));
    assert!(!harness.manager.stands_by(&id));
    assert!(harness.manager.intent(&id).unwrap().reason.unwrap().ends_with("ahead of it in the queue"));
}

fn submit_job(harness: &mut Harness, number: u8, cores: u64) -> Vec<Effect> {
    let mut intent = Intent { name: format!("job-{number}"), ..server(1) };
    intent.workloads[0].workload.restart = Restart::OnFailure;
    intent.workloads[0].workload.resources.cpu = kernel::Quantity::units(cores);
    harness.handle(Input::Submit { ticket: Ticket(2), id: IntentId([number; 16]), intent, contract: None })
}

#[test]
fn a_turn_reserves_one_machine_where_only_new_intents_preempt() {
    let last_reservation = |out: Vec<Effect>| {
        out.iter()
            .filter_map(|effect| {
                if let Effect::Rear(ToRear::LookUp { options, .. }) = effect { options.reservation } else { None }
            })
            .next_back()
    };
    let mut harness = Harness::new();
    submit_job(&mut harness, 1, 2);
    refuse(&mut harness, 1, None);
    submit_job(&mut harness, 2, 1);
    place(&mut harness, 2, 6);
    status(&mut harness, 2, Status::Running);
    harness.now = harness.now + Span::secs(600);
    harness.wake();
    refuse(&mut harness, 3, None);
    let site = Site::Remote(kernel::FlavourId([6; 16]));
    assert_eq!(last_reservation(submit_job(&mut harness, 3, 1)), Some(Reservation { site, may_preempt: true }));
    refuse(&mut harness, 4, None);
    harness.now = harness.now + Span::secs(30);
    assert_eq!(last_reservation(harness.wake()), Some(Reservation { site, may_preempt: false }));
}

#[test]
fn the_whole_queue_waits_for_a_provider_that_reopens() {
    let mut harness = Harness::new();
    let closed = Some(Outlook::Closed { left: Some(Span::secs(7200)) });
    harness.submit_intent(server(1));
    refuse(&mut harness, 1, closed);
    let id = IntentId([8; 16]);
    harness.handle(Input::Submit {
        ticket: Ticket(2),
        id,
        intent: Intent { name: "second".into(), ..server(1) },
        contract: None,
    });
    refuse(&mut harness, 2, closed);
    let first = harness.view().standing;
    let second = harness.manager.standing(&id).unwrap();
    assert_eq!((second.deadline, second.problem), (first.deadline, first.problem));
}

#[test]
fn a_database_gets_a_slot_of_a_job_on_the_machine_with_its_data() {
    // This is also the outlook at a provider that has no room.
    let full = Some(Outlook::Closed { left: None });
    for (machine, outlook, gives_way) in [(5, None, true), (6, None, false), (5, full, true)] {
        let mut harness = running(database());
        let id = IntentId([8; 16]);
        let intent = Intent { name: "batch".into(), ..queue::job("") };
        harness.handle(Input::Submit { ticket: Ticket(2), id, intent, contract: None });
        place(&mut harness, 2, machine);
        status(&mut harness, 2, Status::Running);
        harness.handle(ended(RequestId(1)));
        refuse(&mut harness, 3, outlook);
        assert_eq!(harness.manager.line.turn.as_ref().is_some_and(|turn| turn.donors.contains(&id)), gives_way);
    }
}

#[test]
fn an_evicted_database_takes_no_slot_of_a_job() {
    let mut harness = running(database());
    let intent = Intent { name: "batch".into(), ..queue::job("") };
    harness.handle(Input::Submit { ticket: Ticket(2), id: IntentId([8; 16]), intent, contract: None });
    place(&mut harness, 2, 5);
    status(&mut harness, 2, Status::Running);
    harness.handle(ended(RequestId(1)));
    send(
        &mut harness,
        ToOrchestrator::Failed { request: RequestId(3), refusal: Refusal::new(Code::Evicted, "too loud") },
    );
    assert!(harness.manager.line.turn.is_none());
    assert!(harness.view().standing.problem.unwrap().contains("too loud"));
}

#[test]
fn an_eviction_explains_the_wait_while_the_known_offer_still_looks_full() {
    for intent in [database(), server(1)] {
        let mut harness = running(intent);
        send(
            &mut harness,
            ToOrchestrator::Evicted { request: RequestId(1), refusal: Refusal::new(Code::Evicted, "too loud") },
        );
        let request = RequestId(1);
        let reason = EndReason::Released;
        send(&mut harness, ToOrchestrator::Ended { request, reason, text: "released".to_owned() });
        refuse(&mut harness, 2, None);
        assert!(harness.view().standing.problem.unwrap().contains("too loud"));

        harness.now = harness.now + Span::secs(40);
        assert_eq!(requests_in(&harness.wake()).len(), 1);
        refuse(&mut harness, 3, None);
        assert!(!harness.view().standing.problem.unwrap().contains("too loud"), "it may have been undone");
    }
}

#[test]
fn an_eviction_explains_the_wait_while_the_provider_is_closed() {
    for intent in [database(), server(1)] {
        let mut harness = running(intent);
        let request = RequestId(1);
        send(&mut harness, ToOrchestrator::Evicted { request, refusal: Refusal::new(Code::Evicted, "too loud") });
        send(&mut harness, ToOrchestrator::Ended { request, reason: EndReason::Released, text: "released".to_owned() });
        harness.now = harness.now + Span::secs(40);
        refuse(&mut harness, 2, Some(Outlook::Closed { left: Some(LONG) }));
        let problem = harness.view().standing.problem.unwrap();
        assert!(problem.contains("too loud; it needs another machine"), "{problem}");
    }
}

#[test]
fn the_wait_for_a_provider_survives_a_restart() {
    let mut harness = Harness::new();
    harness.submit_intent(server(1));
    refuse(&mut harness, 1, Some(Outlook::Closed { left: Some(LONG) }));
    harness.now = harness.now + Span::secs(600);
    assert_eq!(requests_in(&harness.restart()), ["look up 1"]);
    assert!(harness.view().standing.expects_capacity);
}

#[test]
fn a_preempted_guest_only_pays_if_it_has_a_maximum_price() {
    let free = "0EUR/h".parse().unwrap();
    for (ceiling, is_told) in [(None, true), (None, false), (Some(rate()), true)] {
        let mut harness = Harness::new();
        harness.submit_intent(Intent { ceiling, ..server(1) });
        let request = RequestId(1);
        send(&mut harness, ToOrchestrator::LookedUp { request, local: None });
        let ready = ToOrchestrator::Ready {
            request,
            contract: contract(4),
            provider: PROVIDER,
            price: free,
            data: None,
            place: None,
            notice: Some(REPEAT),
        };
        send(&mut harness, ready);
        send(&mut harness, ToOrchestrator::Status { request, status: Status::Running });
        assert_eq!(harness.manager.intents[&ID].set.ceiling(0), ceiling);
        if is_told {
            give_notice(&mut harness);
            assert_eq!(harness.manager.intents[&ID].set.ceiling(0), ceiling.or(Some(free)));
        }
        harness.restart();
        assert_eq!(harness.manager.intents[&ID].set.ceiling(0), ceiling.or(Some(free)));
    }
}
