//! Deletion of intents, and the list of changes that shows it.

use super::*;

#[test]
fn deleted_intent_stops_and_releases_everything() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    let delete = |ticket| Input::Delete { ticket: Ticket(ticket), id: ID, deletes_data: false };
    assert_eq!(requests_in(&harness.handle(delete(2))), ["undeploy 1 web contract 7", "respond 2"]);
    assert_eq!(requests_in(&harness.handle(delete(3))), ["respond 3"]);
    assert_eq!((harness.view().phase, harness.rows.len()), (Phase::Running, 1));
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }))),
        ["release 1"]
    );
    harness.handle(Input::Manager(ToOrchestrator::Released { request }));
    assert_eq!((harness.view().phase, harness.rows.len(), harness.manager.requests.len()), (Phase::Deleted, 0, 0));
    assert_eq!(requests_in(&harness.handle(delete(4))), ["respond 4"]);
    let other = harness.handle(Input::Delete { ticket: Ticket(5), id: IntentId([8; 16]), deletes_data: false });
    assert_eq!(requests_in(&other), ["respond 5 NotFound: there is no workload 08080808080808080808080808080808"]);
}

#[test]
fn an_intent_can_be_deleted_at_any_step() {
    let steps: [fn(&mut Harness); 4] = [
        |_| {},
        |harness| drop(harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(1), local: None }))),
        |harness| {
            drop(harness.handle(Input::Manager(ToOrchestrator::LookedUp {
                request: RequestId(2),
                local: Some(AllocationId([3; 16])),
            })))
        },
        |harness| drop(harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(1) }))),
    ];
    for until in 0..=steps.len() {
        let mut harness = Harness::new();
        harness.submit(&[("web", 2)]);
        steps[..until].iter().for_each(|step| step(&mut harness));
        let out = requests_in(&harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false }));
        assert_eq!(out, ["release 1", "release 2", "respond 2"], "after {until} steps");
        [1, 2]
            .into_iter()
            .for_each(|n| drop(harness.handle(Input::Manager(ToOrchestrator::Released { request: RequestId(n) }))));
        assert_eq!((harness.view().phase, harness.rows.len()), (Phase::Deleted, 0));
    }
    let mut harness = Harness::new();
    let request = harness.run(7);
    harness.handle(ended(request));
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(2), local: None }));
    harness.handle(Input::Manager(ToOrchestrator::Failed { request: RequestId(2), refusal: no_capacity() }));
    harness.handle(Input::Manager(ToOrchestrator::Released { request }));
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    assert_eq!((harness.view().phase, harness.manager.next_wake()), (Phase::Deleted, None));
}

#[test]
fn only_the_last_deleted_intents_are_remembered() {
    let mut harness = Harness::new();
    for number in 0..70 {
        let id = IntentId([number; 16]);
        let intent = intent(&[("web", 1)]);
        harness.handle(Input::Submit { ticket: Ticket(1), id, intent, contract: None });
        harness.handle(Input::Delete { ticket: Ticket(1), id, deletes_data: false });
        harness.handle(Input::Manager(ToOrchestrator::Released { request: RequestId(u64::from(number) + 1) }));
    }
    let ids: Vec<_> = harness.manager.intents().map(|view| view.id.0[0]).collect();
    assert_eq!(ids, (6..70).collect::<Vec<_>>());
}

#[test]
fn changes_lists_only_changed_intents() {
    let mut harness = Harness::new();
    let request = harness.run(7);
    let other = IntentId([8; 16]);
    harness.handle(Input::Submit { ticket: Ticket(1), id: other, intent: intent(&[("web", 1)]), contract: None });
    let ids = |changes: &Changes| changes.changed.iter().map(|view| view.id).collect::<Vec<_>>();
    let first = harness.manager.changes(0);
    assert_eq!((ids(&first), harness.manager.count()), (first.all.clone(), 2));
    assert!(ids(&harness.manager.changes(first.latest)).is_empty());
    harness.handle(Input::Manager(ToOrchestrator::Status {
        request,
        status: Status::BackingOff { reason: "trap".into(), delay: Span(1) },
    }));
    let second = harness.manager.changes(first.latest);
    assert_eq!((ids(&second), &second.all), (vec![ID], &first.all));
    assert_eq!(second.changed, [harness.view()]);
    harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
    harness.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }));
    harness.handle(Input::Manager(ToOrchestrator::Released { request }));
    let third = harness.manager.changes(second.latest);
    assert_eq!((ids(&third), third.changed[0].phase), (vec![ID], Phase::Deleted));
}
