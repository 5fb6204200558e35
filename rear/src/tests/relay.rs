//! Tests of the relay's side: allocations of type Forwarding.

use super::*;

fn forward(number: u8) -> Input {
    Input::Manager(ToRear::Forward {
        allocation: allocation(number),
        buyer: node(7),
        seller: node(8),
        resources: resources("1", "1Gi"),
    })
}

fn bind(number: u8) -> Input {
    Input::Manager(ToRear::Bind { allocation: allocation(number), contract: contract(number) })
}

fn forwarding(number: u8) -> Input {
    Input::Manager(ToRear::Forwarding { allocation: allocation(number) })
}

fn close(number: u8) -> Input {
    Input::Manager(ToRear::Close { allocation: allocation(number), reason: EndReason::Released })
}

/// Returns a node with offers of its own, and one relayed contract in use.
fn relaying() -> Node {
    let mut n = Node::offering();
    n.handle(forward(1));
    n.handle(bind(1));
    n.handle(forwarding(1));
    n
}

#[test]
fn relayed_contract_takes_no_capacity_and_is_freed_on_close() {
    let mut n = Node::offering();
    check(&n.handle(forward(1)), "");
    assert_eq!((n.statuses(), n.available().as_str()), (vec!["Forwarding Inactive".to_owned()], "cpu 4, memory 8Gi"));
    check(&n.handle(bind(1)), "");
    check(&n.handle(forwarding(1)), "");
    assert_eq!((n.statuses(), n.available().as_str()), (vec!["Forwarding Active".to_owned()], "cpu 4, memory 8Gi"));
    let shown = n.manager.allocations().next().unwrap();
    assert_eq!((shown.contract, shown.resources), (Some(contract(1)), resources("1", "1Gi")));
    check(&n.handle(close(1)), "Freed");
    assert_eq!((n.statuses(), n.row_count(Table::Allocations)), (vec!["Forwarding Released".to_owned()], 0));
    // A hold without a contract ends in the same way.
    n.handle(forward(2));
    check(&n.handle(close(2)), "Freed");
    assert_eq!(n.row_count(Table::Allocations), 0);
}

#[test]
fn repeats_change_nothing() {
    let mut n = relaying();
    let shown = |n: &Node| n.manager.allocations().cloned().collect::<Vec<_>>();
    let before = shown(&n);
    for input in [forward(1), bind(1), forwarding(1)] {
        assert!(n.handle(input).is_empty());
    }
    assert_eq!(shown(&n), before);
    // Messages for a provider's or a borrower's allocation have no effect on a relay's.
    for input in [
        Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::None, data: None }),
        Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None }),
        Input::Manager(ToRear::Unpeered { allocation: allocation(1), refusal: rear_proto::Code::Timeout.into() }),
        forwarding(9),
        bind(9),
    ] {
        assert!(n.handle(input).is_empty());
    }
    assert_eq!(shown(&n), before);
    check(&n.handle(close(1)), "Freed");
    check(&n.handle(close(1)), "Freed");
    // Messages for a relay's allocation have no effect on a provider's.
    n.handle(reserve(3, resources("1", "1Gi"), "1EUR/h"));
    assert!(n.handle(forwarding(3)).is_empty());
    assert!(n.handle(forward(3)).is_empty());
    assert_eq!(
        n.manager.living().map(|allocation| (allocation.role.name(), allocation.status)).collect::<Vec<_>>(),
        [("Node", crate::Status::Inactive)]
    );
}

#[test]
fn buyer_and_seller_are_rated_by_the_relay() {
    let mut n = relaying();
    n.handle(bind(1));
    let contracts: Vec<_> = n.manager.ratings().map(|(peer, rating)| (peer, rating.contracts)).collect();
    assert_eq!(contracts, [(node(7), 1), (node(8), 1)]);
}

#[test]
fn relayed_contract_is_inactive_after_a_restart() {
    let mut n = relaying();
    check(&n.restart(), "");
    assert_eq!(n.statuses(), ["Forwarding Inactive"]);
    check(&n.handle(bind(1)), "");
    check(&n.advance(Span::secs(5)), "");
    assert_eq!(n.statuses(), ["Forwarding Inactive"]);
    check(&n.handle(forwarding(1)), "");
    assert_eq!(n.statuses(), ["Forwarding Active"]);
}

#[test]
fn unconfirmed_relay_allocation_is_dropped_after_a_start() {
    for confirmed in [forward(1), bind(1), forwarding(1)] {
        let mut n = relaying();
        n.handle(forward(2));
        n.restart();
        n.handle(confirmed);
        check(&n.advance(Span::secs(5)), "Freed");
        let living: Vec<_> = n.manager.living().map(|allocation| allocation.id).collect();
        assert_eq!((living, n.row_count(Table::Allocations)), (vec![allocation(1)], 1));
        check(&n.advance(Span::secs(3600)), "");
    }
}

#[test]
fn operator_can_evict_a_relayed_contract() {
    // By the id of the allocation or of the contract.
    for id in [allocation(1).0, contract(2).0] {
        let mut n = Node::offering();
        n.handle(forward(1));
        n.handle(Input::Manager(ToRear::Bind { allocation: allocation(1), contract: contract(2) }));
        let out = n.handle(Input::OperatorRelease { ticket: Ticket(4), id, deletes_data: false });
        assert!(
            matches!(out[..], [Effect::Contract(ToContract::Evict { allocation: evicted })] if evicted == allocation(1)),
            "{out:?}"
        );
        check(&n.handle(close(1)), "Freed Ok(Released)");
    }
}
