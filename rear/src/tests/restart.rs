//! Tests of allocations after a restart: which are confirmed, claimed or given back.

use super::*;
use manager_messages::{ToDiscovery, ToRear};
use rear_proto::{Code, local::Placement};

fn restored(key: Key) -> Input {
    Input::Manager(ToRear::Restored { key, contract: bought(1, node(2)) })
}

fn adopt() -> Input {
    Input::Manager(ToRear::Adopt { request: request(5), on: Placement::Remote(contract(1)), origin: ORIGIN })
}

/// Returns a node that was restarted with a virtual node in use, and the order's key.
fn restarted() -> (Node, Key) {
    let mut n = Node::new(Config::default());
    n.handle(acquire("cpu>=1, memory>=1Gi", Mode::Direct));
    let key =
        placed_order(&n.handle(Input::Manager(ToRear::Found { request: request(1), candidates: vec![candidate(2)] })))
            .key;
    n.handle(Input::Manager(ToRear::Signed { request: request(1), key, contract: bought(1, node(2)), trace: OWN }));
    n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: OWN, data: None }));
    n.restart();
    assert_eq!(n.statuses(), ["VirtualNode Inactive"]);
    (n, key)
}

#[test]
fn granted_capacity_stays_allocated_after_a_restart() {
    let mut n = Node::offering();
    n.handle(reserve(1, resources("1", "1Gi"), "1EUR/h"));
    n.handle(Input::Manager(ToRear::Bind { allocation: allocation(1), contract: contract(1) }));
    n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::None, data: None }));
    let epoch = n.manager.flavours().next().unwrap().epoch;
    let out = n.restart();
    assert!(
        out.iter().any(|effect| matches!(effect, Effect::Discovery(ToDiscovery::OwnChanged(f)) if f.epoch > epoch))
    );
    assert_eq!((n.statuses(), n.available().as_str()), (vec!["Node Inactive".to_owned()], "cpu 3, memory 7Gi"));
    check(
        &n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::Served(1), data: None })),
        "ProviderActivated Activated",
    );
    n.advance(Span::secs(60));
    assert_eq!(n.available(), "cpu 3, memory 7Gi");
}

#[test]
fn released_capacity_is_cleared_again_at_the_start() {
    let mut n = Node::offering();
    n.handle(reserve(1, resources("1", "1Gi"), "1EUR/h"));
    n.handle(Input::Manager(ToRear::Bind { allocation: allocation(1), contract: contract(1) }));
    n.handle(Input::Manager(ToRear::Close { allocation: allocation(1), reason: EndReason::Released }));
    check(&n.restart(), "Clear");
    check(&n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None })), "Freed");
    assert_eq!((n.available().as_str(), n.row_count(Table::Allocations)), ("cpu 4, memory 8Gi", 0));
    check(&n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None })), "");
}

#[test]
fn adopted_virtual_node_is_peered_in_any_order_of_messages() {
    let (mut n, key) = restarted();
    check(&n.handle(restored(key)), "");
    check(&n.handle(adopt()), "Peer");
    check(
        &n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::None, data: None })),
        "Ready",
    );
    check(&n.advance(Span::secs(60)), "");

    let (mut n, key) = restarted();
    check(&n.handle(adopt()), "");
    check(&n.handle(restored(key)), "Peer");
    check(
        &n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::None, data: None })),
        "Ready",
    );
    check(&n.handle(Input::Manager(ToRear::Release { request: request(5) })), "End(Released)");
    let ended = Input::Manager(ToRear::Ended { key, allocation: allocation(1), reason: EndReason::Released });
    check(&n.handle(ended), "Released");
}

#[test]
fn adopted_virtual_node_ends_if_its_peering_fails() {
    let (mut n, key) = restarted();
    n.handle(restored(key));
    n.handle(adopt());
    let refusal = Refusal::new(Code::Timeout, "the provider did not respond");
    check(&n.handle(Input::Manager(ToRear::Unpeered { allocation: allocation(1), refusal })), "End(Lost) Ended(Lost)");
}

#[test]
fn unconfirmed_virtual_node_is_dropped() {
    let (mut n, _) = restarted();
    check(&n.handle(adopt()), "");
    check(&n.advance(Span::secs(5)), "Ended(Forgotten)");
    assert_eq!((n.row_count(Table::Allocations), n.manager.pending()), (0, 0));
    check(&n.handle(adopt()), "Ended(Forgotten)");
}

#[test]
fn unclaimed_allocation_is_given_back() {
    let (mut n, key) = restarted();
    n.handle(restored(key));
    check(&n.advance(Span::secs(5)), "End(Released)");
    check(&n.handle(Input::Manager(ToRear::Ended { key, allocation: allocation(1), reason: EndReason::Released })), "");
    assert_eq!(n.row_count(Table::Allocations), 0);

    let mut n = Node::offering();
    n.handle(look_up(1, "cpu>=1"));
    let local = n.manager.allocations().next().unwrap().id;
    n.restart();
    check(&n.advance(Span::secs(5)), "Clear");
    check(&n.handle(Input::Manager(ToRear::Cleared { allocation: local, left: None })), "");
    assert_eq!(n.available(), "cpu 4, memory 8Gi");
}

#[test]
fn operators_contract_survives_a_restart() {
    let mut n = Node::new(Config::default());
    let reserve = Input::OperatorReserve {
        ticket: Ticket(1),
        flavour: candidate(2).flavour.id,
        provider: None,
        need: resources("1", "1Gi"),
        exactly: false,
        mode: Mode::Direct,
        term: Span::secs(600),
        activate_within: Span::secs(60),
        key: ORIGIN,
    };
    let out = n.handle(reserve);
    let [Effect::Discovery(ToDiscovery::Find { request, .. })] = out[..] else { panic!("{out:?}") };
    n.handle(Input::Manager(ToRear::Found { request, candidates: vec![candidate(2)] }));
    n.handle(Input::Manager(ToRear::Signed { request, key: ORIGIN, contract: bought(1, node(2)), trace: Trace::None }));
    n.restart();
    n.handle(restored(ORIGIN));
    check(&n.advance(Span::secs(5)), "");
    assert_eq!(n.statuses(), ["VirtualNode Inactive"]);
}

#[test]
fn local_use_is_adopted_only_by_its_own_request() {
    let mut n = Node::offering();
    n.handle(look_up(1, "cpu>=1"));
    let local = n.manager.allocations().next().unwrap().id;
    n.restart();
    let adopt = |origin| Input::Manager(ToRear::Adopt { request: request(5), on: Placement::Local(local), origin });
    check(&n.handle(adopt(Key([66; 16]))), "Ended(Forgotten)");
    check(&n.handle(adopt(Key([1; 16]))), "LookedUp(here)");
    check(&n.advance(Span::secs(5)), "");
    assert_eq!(n.available(), "cpu 3, memory 8Gi");
}

#[test]
fn removed_configured_offer_is_withdrawn() {
    let mut n = Node::new(Config { offers: vec![offer("edge"), offer("core")], ..Config::default() });
    n.config.offers.remove(0);
    n.config.offers[0].base = resources("2", "2Gi");
    check(&n.restart(), "OwnGone");
    assert_eq!((n.available().as_str(), n.row_count(Table::Flavours)), ("cpu 2, memory 2Gi", 1));
}

#[test]
fn unreadable_record_is_an_error() {
    let mut manager = Manager::new(Config::default(), ME, DomainKey([3; 32]));
    assert!(manager.restore(Table::Allocations, &[1; 16], &[9, 9, 9]).is_err());
    assert!(manager.restore(Table::Flavours, &[1; 3], &[1, 0]).is_err());
    assert!(manager.restore(Table::Contracts, &[1; 16], &[1, 0]).is_err());
}
