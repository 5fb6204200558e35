//! Data that stays after its contract.

use manager_messages::{Keep, RemoteData};

use super::*;

const WEEK: Span = Span::secs(7 * 86_400);

/// Creates a node that offers 10Gi of storage.
fn provider() -> Node {
    let mut offer = offer("edge");
    offer.base.storage = "10Gi".parse().unwrap();
    Node::new(Config { offers: vec![offer], ..Config::default() })
}

fn hold(n: &mut Node, number: u8, buyer: u8, storage: &str) {
    let out = n.handle(Input::Manager(ToRear::Reserve {
        allocation: allocation(number),
        buyer: node(buyer),
        flavour: n.edge(),
        partition: Resources { storage: storage.parse().unwrap(), ..resources("500m", "512Mi") },
        ceiling: rate("1EUR/h"),
        trace: Trace::None,
        returns: true,
    }));
    assert!(describe(&out).contains("Granted"), "{out:?}");
}

fn sell(n: &mut Node, number: u8, buyer: u8, storage: &str) {
    hold(n, number, buyer, storage);
    n.handle(Input::Manager(ToRear::Bind { allocation: allocation(number), contract: contract(number) }));
}

fn close(n: &mut Node, number: u8, reason: EndReason) -> Vec<Effect> {
    n.handle(Input::Manager(ToRear::Close { allocation: allocation(number), reason }))
}

/// Sells storage, and ends the contract with data left; returns the effects of the last step.
fn leave_data(n: &mut Node, number: u8, buyer: u8, storage: &str) -> Vec<Effect> {
    sell(n, number, buyer, storage);
    close(n, number, EndReason::Lost);
    n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(number), left: Some(1) }))
}

/// Returns the numbers of the allocations that are cleared, each with the parts that stay.
fn clears(out: &[Effect]) -> Vec<(u8, Keep)> {
    let clear = |effect: &Effect| match effect {
        Effect::Vfabric(ToVfabric::Clear { allocation, keep }) => Some((allocation.0[0], *keep)),
        _ => None,
    };
    out.iter().filter_map(clear).collect()
}

#[test]
fn no_end_of_a_contract_removes_data() {
    for reason in [EndReason::Released, EndReason::Expired, EndReason::Lost, EndReason::Forgotten, EndReason::Removed] {
        let mut n = provider();
        sell(&mut n, 1, 7, "1Gi");
        assert_eq!(clears(&close(&mut n, 1, reason)), [(1, Keep::All)], "{reason:?}");
    }
}

#[test]
fn data_goes_after_a_week() {
    let mut n = provider();
    leave_data(&mut n, 1, 7, "1Gi");
    while clears(&n.advance(n.now.until(n.manager.next_wake().unwrap().0))).is_empty() {}
    assert_eq!(n.now.since(NOW), WEEK);
}

#[test]
fn a_full_disk_removes_only_data_that_takes_storage_and_shortens_no_other_time() {
    let mut n = provider();
    leave_data(&mut n, 1, 7, "0");
    leave_data(&mut n, 2, 8, "1Gi");
    n.advance(WEEK.divided(100));
    assert_eq!(clears(&n.handle(Input::Storage { ok: false })), [(2, Keep::Nothing)]);
    for _ in 0..120 {
        assert_eq!(clears(&n.advance(Span::secs(30))), []);
    }
    let left: Vec<_> = n.manager.kept().filter_map(|it| Some(it.kept?.left)).collect();
    assert_eq!(left, [WEEK.minus(n.now.since(NOW))]);
    assert_eq!(n.manager.removed_early().map(|it| (it.allocation, it.customer)), Some((allocation(2), node(8))));
}

#[test]
fn the_customer_with_the_most_data_loses_its_oldest() {
    let mut n = provider();
    for (number, buyer) in [(1, 7), (2, 8)] {
        assert_eq!(clears(&leave_data(&mut n, number, buyer, "2Gi")), []);
        n.advance(Span::secs(1));
    }
    assert_eq!(clears(&leave_data(&mut n, 3, 8, "2Gi")), [(2, Keep::Nothing)]);
}

#[test]
fn data_survives_a_drain_only_if_there_is_room_to_keep_it() {
    let mut n = provider();
    sell(&mut n, 1, 7, "6Gi");
    assert!(n.manager.keeps_after_drain(&allocation(1)));
    n.handle(Input::Storage { ok: false });
    assert!(!n.manager.keeps_after_drain(&allocation(1)), "the disk is full");
    n.handle(Input::Storage { ok: true });
    sell(&mut n, 2, 8, "1Gi");
    assert!(!n.manager.keeps_after_drain(&allocation(1)), "both exceed the share");

    let mut n = Node::new(Config { keep_data: Span::ZERO, ..n.config });
    sell(&mut n, 1, 7, "1Gi");
    assert!(!n.manager.keeps_after_drain(&allocation(1)));
}

#[test]
fn a_restart_continues_a_removal_and_does_not_take_a_lapsed_hold_for_one() {
    let mut n = provider();
    leave_data(&mut n, 1, 7, "1Gi");
    leave_data(&mut n, 2, 7, "1Gi");
    hold(&mut n, 1, 7, "1Gi");
    close(&mut n, 1, EndReason::Expired);
    n.handle(Input::OperatorRelease { ticket: Ticket(1), id: allocation(2).0, deletes_data: true });
    assert_eq!(clears(&n.restart()), [(1, Keep::All), (2, Keep::Nothing)]);
}

#[test]
fn a_search_for_data_asks_only_for_the_offer_that_has_it() {
    let mut n = Node::new(Config::default());
    let origin = FlavourId([20; 16]);
    let Input::Manager(mut message) = acquire("cpu>=1", Mode::Direct) else { unreachable!() };
    if let ToRear::Acquire { data, .. } = &mut message {
        *data = Some(RemoteData { origin, channel: ORIGIN });
    }
    let out = n.handle(Input::Manager(message));
    let is_meant = |effect: &Effect| {
        use manager_messages::OfferQuery::Origin;
        matches!(effect, Effect::Discovery(ToDiscovery::Find { pick: Origin(of, _), .. }) if *of == origin)
    };
    assert!(out.iter().any(is_meant), "{out:?}");
}
