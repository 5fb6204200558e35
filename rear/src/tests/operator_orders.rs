//! Tests of the operator's orders.

use super::*;
use manager_messages::{ToContract, ToDiscovery, ToRear};
use rear_proto::Code;

const KEY: Key = Key([4; 16]);
const T: Ticket = Ticket(1);

fn reserve_for_operator(need: Resources, exactly: bool, mode: Mode) -> Input {
    Input::OperatorReserve {
        ticket: T,
        flavour: candidate(2).flavour.id,
        provider: None,
        need,
        exactly,
        mode,
        term: Span::secs(600),
        activate_within: Span::secs(120),
        key: KEY,
    }
}

/// Returns the request id in a `Find`.
#[track_caller]
fn find_request(out: &[Effect]) -> RequestId {
    match out {
        [Effect::Discovery(ToDiscovery::Find { request, .. })] => *request,
        other => panic!("{other:?}"),
    }
}

fn reserved(mode: Mode) -> (Node, RequestId) {
    let mut n = Node::offering();
    let request = find_request(&n.handle(reserve_for_operator(resources("600m", "0"), false, mode)));
    let plan = placed_order(&n.handle(Input::Manager(ToRear::Found { request, candidates: vec![candidate(2)] })));
    assert_eq!((plan.key, plan.partition, plan.renew), (KEY, resources("1", "512Mi"), false));
    assert_eq!(plan.activate_within, Some(Span::secs(120)));
    (n, request)
}

fn signed_order() -> (Node, RequestId) {
    let (mut n, request) = reserved(Mode::Direct);
    let signed = Input::Manager(ToRear::Signed { request, key: KEY, contract: bought(1, node(2)), trace: Trace::None });
    check(&n.handle(signed), "Ok(Signed)");
    assert_eq!(n.manager.pending(), 0);
    (n, request)
}

fn held() -> (Node, RequestId) {
    let (mut n, request) = reserved(Mode::Hold);
    let held =
        Input::Manager(ToRear::Held { request, key: KEY, price: rate("0.2EUR/h"), purchase_within: Span::secs(30) });
    check(&n.handle(held), "Ok(Held)");
    (n, request)
}

#[test]
fn operator_can_purchase_a_held_reservation() {
    let (mut n, request) = held();
    check(&n.handle(Input::OperatorPurchase { ticket: T, key: KEY }), "Purchase");
    check(&n.handle(Input::OperatorPurchase { ticket: T, key: KEY }), "Err(Unavailable)");
    let signed = Input::Manager(ToRear::Signed { request, key: KEY, contract: bought(1, node(2)), trace: Trace::None });
    check(&n.handle(signed), "Ok(Signed)");
    assert_eq!(n.statuses(), ["VirtualNode Inactive"]);
    check(&n.handle(Input::OperatorPurchase { ticket: T, key: KEY }), "Ok(Signed)");
}

#[test]
fn expired_hold_can_not_be_purchased() {
    let (mut n, _) = held();
    check(
        &n.handle(Input::Manager(ToRear::Ended { key: KEY, allocation: allocation(1), reason: EndReason::Expired })),
        "",
    );
    assert_eq!(n.manager.pending(), 0);
    // The Contract Manager decides whether the reservation still exists.
    let out = n.handle(Input::OperatorPurchase { ticket: T, key: KEY });
    let Some(Effect::Contract(ToContract::Purchase { request, .. })) = out.first() else { panic!("{out:?}") };
    let refusal = Refusal::new(Code::Expired, "it has lapsed");
    check(&n.handle(Input::Manager(ToRear::Refused { request: *request, key: KEY, refusal })), "Err(Expired)");
    assert_eq!(n.manager.pending(), 0);
}

#[test]
fn invalid_reservation_is_refused_with_a_reason() {
    let mut n = Node::offering();
    let request = find_request(&n.handle(reserve_for_operator(resources("600m", "512Mi"), true, Mode::Direct)));
    let out = n.handle(Input::Manager(ToRear::Found { request, candidates: vec![candidate(2)] }));
    check(&out, "Err(NotAStep)");
    assert!(refusal_text(&out).ends_with("cpu 600m is not 500m plus a multiple of 500m"));
    let request = find_request(&n.handle(reserve_for_operator(resources("100m", "512Mi"), true, Mode::Direct)));
    check(&n.handle(Input::Manager(ToRear::Found { request, candidates: vec![candidate(2)] })), "Err(BelowMinimum)");
    let request = find_request(&n.handle(reserve_for_operator(resources("40", "0"), false, Mode::Direct)));
    check(&n.handle(Input::Manager(ToRear::Found { request, candidates: vec![candidate(2)] })), "Err(TooLarge)");
    let request = find_request(&n.handle(reserve_for_operator(resources("1", "0"), false, Mode::Direct)));
    check(&n.handle(Input::Manager(ToRear::Found { request, candidates: vec![] })), "Err(NotFound)");
    let own = n.edge();
    let Input::OperatorReserve { ticket, provider, need, exactly, mode, term, activate_within, key, .. } =
        reserve_for_operator(resources("1", "0"), false, Mode::Direct)
    else {
        unreachable!()
    };
    let flavour = own;
    let input = Input::OperatorReserve { ticket, flavour, provider, need, exactly, mode, term, activate_within, key };
    check(&n.handle(input), "Err(NotFound)");
    assert_eq!(n.manager.pending(), 0);
}

#[test]
fn next_seller_is_tried_with_another_key() {
    let mut n = Node::offering();
    let request = find_request(&n.handle(reserve_for_operator(resources("1", "0"), false, Mode::Direct)));
    let mut relayed = candidate(2);
    relayed.flavour.provider.node = node(3);
    let first =
        placed_order(&n.handle(Input::Manager(ToRear::Found { request, candidates: vec![relayed, candidate(2)] })));
    assert_eq!(first.seller.node, node(2));
    let refusal = || Refusal::new(Code::Timeout, "no response");
    let second =
        placed_order(&n.handle(Input::Manager(ToRear::Refused { request, key: first.key, refusal: refusal() })));
    assert!(second.seller.node == node(3));
    assert!(second.key != first.key);
    check(&n.handle(Input::Manager(ToRear::Refused { request, key: second.key, refusal: refusal() })), "Err(Timeout)");
}

#[test]
fn intent_uses_but_does_not_end_an_operators_contract() {
    let (mut n, _) = signed_order();
    let using = |number| Input::Manager(ToRear::Use { request: request(number), contract: contract(1), trace: OWN });
    check(&n.handle(using(1)), "PeeringStarted Peer");
    check(
        &n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: OWN, data: None })),
        "ConsumerActivated PhasesOver Ready",
    );
    // Another intent may use the virtual node that is already peered.
    check(&n.handle(using(2)), "ConsumerActivated PhasesOver Ready");
    check(&n.handle(Input::Manager(ToRear::Release { request: request(1) })), "Released");
    assert_eq!(n.statuses(), ["VirtualNode Active"]);
    let refusal = Refusal::new(Code::Timeout, "the provider did not respond");
    check(&n.handle(Input::Manager(ToRear::Unpeered { allocation: allocation(1), refusal })), "Ended(Lost)");
    check(&n.handle(Input::OperatorRelease { ticket: T, id: contract(1).0, deletes_data: false }), "End(Released)");
    let ended = Input::Manager(ToRear::Ended { key: KEY, allocation: allocation(1), reason: EndReason::Released });
    check(&n.handle(ended), "Ok(Released)");
    check(&n.handle(using(3)), "Failed(NotFound)");
}

#[test]
fn failed_peering_fails_the_intent_but_keeps_the_contract() {
    let (mut n, _) = signed_order();
    n.handle(Input::Manager(ToRear::Use { request: request(1), contract: contract(1), trace: OWN }));
    let refusal = Refusal::new(Code::Timeout, "the provider did not respond");
    check(&n.handle(Input::Manager(ToRear::Unpeered { allocation: allocation(1), refusal })), "Failed(Timeout)");
    assert_eq!(n.statuses(), ["VirtualNode Inactive"]);
}

#[test]
fn contract_can_be_released_by_any_of_its_ids() {
    for id in [KEY.0, contract(1).0, allocation(1).0] {
        let (mut n, _) = signed_order();
        check(&n.handle(Input::OperatorRelease { ticket: T, id, deletes_data: false }), "End(Released)");
        check(&n.handle(Input::OperatorRelease { ticket: Ticket(2), id, deletes_data: false }), "");
        let ended = Input::Manager(ToRear::Ended { key: KEY, allocation: allocation(1), reason: EndReason::Released });
        check(&n.handle(ended), "Ok(Released) Ok(Released)");
    }
    let (mut n, _) = held();
    check(&n.handle(Input::OperatorRelease { ticket: T, id: KEY.0, deletes_data: false }), "End(Released)");
    let ended = Input::Manager(ToRear::Ended { key: KEY, allocation: allocation(1), reason: EndReason::Released });
    check(&n.handle(ended), "Ok(Released)");
}

#[test]
fn allocation_of_an_intent_can_not_be_released_by_the_operator() {
    let mut n = Node::offering();
    n.handle(look_up(1, "cpu>=1"));
    let local = n.manager.allocations().next().unwrap().id;
    let out = n.handle(Input::OperatorRelease { ticket: T, id: local.0, deletes_data: false });
    check(&out, "Err(Unavailable)");
    assert!(refusal_text(&out).contains("is used by a workload"));
    check(&n.handle(Input::OperatorRelease { ticket: T, id: [77; 16], deletes_data: false }), "Err(NotFound)");
}

#[test]
fn sold_capacity_can_be_evicted_by_contract_or_allocation_id() {
    for id in [contract(3).0, allocation(3).0] {
        let mut n = Node::offering();
        n.handle(reserve(3, resources("1", "1Gi"), "1EUR/h"));
        n.handle(Input::Manager(ToRear::Bind { allocation: allocation(3), contract: contract(3) }));
        check(&n.handle(Input::OperatorRelease { ticket: T, id, deletes_data: false }), "Evict");
        check(
            &n.handle(Input::Manager(ToRear::Close { allocation: allocation(3), reason: EndReason::Released })),
            "Clear",
        );
        // The operator gets the response only when the capacity is free.
        check(
            &n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(3), left: None })),
            "Freed Ok(Released)",
        );
        assert_eq!(n.available(), "cpu 4, memory 8Gi");
    }
}

#[test]
fn operator_can_not_reserve_at_a_removed_node() {
    let mut n = Node::offering();
    let gone = |n: &mut Node| n.handle(Input::Manager(ToRear::MemberGone { node: node(2), removed: true }));
    let request = find_request(&n.handle(reserve_for_operator(resources("600m", "0"), false, Mode::Direct)));
    gone(&mut n);
    check(&n.handle(Input::Manager(ToRear::Found { request, candidates: vec![candidate(2)] })), "Err(NotFound)");
    // The removed node is another seller of a flavour that was found before.
    let mut n = Node::offering();
    let request = find_request(&n.handle(reserve_for_operator(resources("600m", "0"), false, Mode::Direct)));
    let mut other = candidate(3);
    other.flavour.id = candidate(2).flavour.id;
    let plan =
        placed_order(&n.handle(Input::Manager(ToRear::Found { request, candidates: vec![other, candidate(2)] })));
    n.handle(Input::Manager(ToRear::MemberGone {
        node: if plan.seller.node == node(2) { node(3) } else { node(2) },
        removed: true,
    }));
    let refusal = Refusal::new(Code::Unavailable, "no room");
    check(&n.handle(Input::Manager(ToRear::Refused { request, key: plan.key, refusal })), "Err(Unavailable)");
}
