//! Tests of the borrower's side: from a request to a virtual node, and back.

use super::*;
use manager_messages::{ToContract, ToDiscovery, ToOrchestrator, ToRear};
use rear_proto::Code;

const SELECTOR: &str = "cpu>=1, memory>=1Gi";

fn found(candidates: Vec<Candidate>) -> Input {
    Input::Manager(ToRear::Found { request: request(1), candidates })
}

fn discovered() -> Input {
    Input::Manager(ToRear::Discovered { request: request(1), partial: false, silent: 0 })
}

fn signed(key: Key, number: u8) -> Input {
    Input::Manager(ToRear::Signed { request: request(1), key, contract: bought(number, node(2)), trace: OWN })
}

fn refused(key: Key, code: Code, text: &str) -> Input {
    Input::Manager(ToRear::Refused { request: request(1), key, refusal: Refusal::new(code, text) })
}

fn peered(number: u8) -> Input {
    Input::Manager(ToRear::Peered { allocation: allocation(number), trace: OWN, data: None })
}

fn unpeered(number: u8) -> Input {
    let refusal = Refusal::new(Code::Timeout, "the provider did not respond");
    Input::Manager(ToRear::Unpeered { allocation: allocation(number), refusal })
}

fn ended(key: Key, number: u8, reason: EndReason) -> Input {
    Input::Manager(ToRear::Ended { key, allocation: allocation(number), reason })
}

fn release() -> Input {
    Input::Manager(ToRear::Release { request: request(1) })
}

/// Returns a node whose request waits for the response to its first order, and the order's key.
fn ordered(mode: Mode) -> (Node, Key) {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, mode));
    let key = placed_order(&n.handle(found(vec![candidate(2)]))).key;
    (n, key)
}

/// Returns a node whose request is ready, and the order's key.
fn ready() -> (Node, Key) {
    let (mut n, key) = ordered(Mode::Direct);
    n.handle(signed(key, 1));
    n.handle(peered(1));
    (n, key)
}

#[test]
fn steps_of_an_acquisition_are_reported_in_order() {
    let mut n = Node::new(Config::default());
    check(&n.handle(look_up(1, SELECTOR)), "LookedUp(no)");
    check(&n.handle(acquire(SELECTOR, Mode::Direct)), "CandidatesLookedUp Find");
    check(&n.handle(found(vec![])), "SelectorBuilt Discover-0");
    check(&n.handle(discovered()), "Find");
    let out = n.handle(found(vec![candidate(2)]));
    check(&out, "CandidateFound ReservationStarted Start");
    let plan = placed_order(&out);
    assert_eq!(plan.seller.node, node(2));
    assert_eq!(plan.partition, resources("1", "1Gi"));
    assert_eq!(plan.ceiling, rate("0.202EUR/h"));
    assert!(plan.renew);
    assert!(plan.activate_within.is_none());
    check(&n.handle(signed(plan.key, 1)), "VirtualNodeAllocated PeeringStarted Peer");
    assert_eq!((n.statuses(), n.row_count(Table::Allocations)), (vec!["VirtualNode Inactive".to_owned()], 1));
    let out = n.handle(peered(1));
    check(&out, "ConsumerActivated PhasesOver Ready");
    assert!(matches!(out.last(), Some(Effect::Orchestrator(ToOrchestrator::Ready { provider, price, .. }))
        if *provider == node(2) && *price == rate("0.2EUR/h")));
    assert_eq!(n.statuses(), ["VirtualNode Active"]);
    check(&n.handle(release()), "End(Released)");
    check(&n.handle(ended(plan.key, 1, EndReason::Released)), "Released");
    assert_eq!((n.manager.pending(), n.row_count(Table::Allocations)), (0, 0));
}

#[test]
fn a_candidate_in_the_index_needs_no_discovery() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    check(&n.handle(found(vec![candidate(2)])), "CandidateFound ReservationStarted Start");
}

#[test]
fn own_offers_are_no_candidates() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    check(&n.handle(found(vec![candidate(1)])), "SelectorBuilt Discover-0");
}

#[test]
fn a_request_holds_first_and_purchases_on_command() {
    let (mut n, key) = ordered(Mode::Hold);
    let held = || {
        Input::Manager(ToRear::Held {
            request: request(1),
            key,
            price: rate("0.2EUR/h"),
            purchase_within: Span::secs(30),
        })
    };
    check(&n.handle(held()), "Holding");
    assert!(n.handle(held()).is_empty());
    check(&n.handle(Input::Manager(ToRear::Purchase { request: request(1) })), "Purchase");
    assert!(n.handle(Input::Manager(ToRear::Purchase { request: request(1) })).is_empty());
    check(&n.handle(signed(key, 1)), "VirtualNodeAllocated PeeringStarted Peer");
}

#[test]
fn lost_hold_is_reported() {
    let (mut n, key) = ordered(Mode::Hold);
    n.handle(Input::Manager(ToRear::Held {
        request: request(1),
        key,
        price: rate("0.2EUR/h"),
        purchase_within: Span::secs(30),
    }));
    check(&n.handle(ended(key, 1, EndReason::Expired)), "Ended(Expired)");
    assert_eq!(n.manager.pending(), 0);
    let (mut n, key) = ordered(Mode::Hold);
    n.handle(Input::Manager(ToRear::Held {
        request: request(1),
        key,
        price: rate("0.2EUR/h"),
        purchase_within: Span::secs(30),
    }));
    n.handle(Input::Manager(ToRear::Purchase { request: request(1) }));
    check(&n.handle(refused(key, Code::Expired, "too late")), "Failed(Expired)");
    assert_eq!(n.manager.pending(), 0);
}

#[test]
fn refusals_lead_to_the_next_candidate_and_then_to_a_discovery() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let first = placed_order(&n.handle(found(vec![candidate(2), candidate(3)])));
    let out = n.handle(refused(first.key, Code::Unavailable, "full"));
    check(&out, "Start");
    let second = placed_order(&out);
    assert_ne!((first.seller.node, first.key), (second.seller.node, second.key));
    check(&n.handle(refused(second.key, Code::Storage, "its disk is full")), "SelectorBuilt Discover-2");
    check(&n.handle(discovered()), "Find");
    // Sellers that have refused are not tried again.
    let third = placed_order(&n.handle(found(vec![candidate(2), candidate(3), candidate(4)])));
    assert_eq!(third.seller.node, node(4));
    check(&n.handle(refused(third.key, Code::Unavailable, "full")), "Discover-3");
    n.handle(discovered());
    let out = n.handle(found(vec![candidate(2), candidate(3), candidate(4)]));
    check(&out, "Failed(Storage)");
    let text = refusal_text(&out);
    assert!(text.starts_with("all 3 reservation requests were refused: "), "{text}");
    assert!(text.contains("its disk is full"), "{text}");
    assert!(text.contains(&node(4).short()), "{text}");
    assert_eq!(n.manager.pending(), 0);
}

#[test]
fn refusal_explains_a_rounded_amount() {
    let mut n = Node::new(Config::default());
    n.handle(acquire("cpu>=1200m, memory>=1Gi", Mode::Direct));
    let order = placed_order(&n.handle(found(vec![candidate(2)])));
    n.handle(refused(order.key, Code::Unavailable, "cpu: 1500m wanted, 1 available"));
    n.handle(discovered());
    let text = refusal_text(&n.handle(found(vec![])));
    let why = "cpu: 1500m wanted, 1 available (the request for cpu 1200m was rounded up to 1500m, the next size that the offer allows)";
    assert!(text.ends_with(why), "{text}");
}

#[test]
fn no_second_discovery_without_a_new_candidate() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    n.handle(found(vec![]));
    n.handle(Input::Manager(ToRear::Discovered { request: request(1), partial: true, silent: 2 }));
    let out = n.handle(found(vec![]));
    check(&out, "Failed(Unavailable)");
    assert_eq!(refusal_text(&out), "no offer found for 'cpu>=1, memory>=1Gi'; 2 nodes did not respond to the search");
}

#[test]
fn late_or_unexpected_responses_are_ignored() {
    let (mut n, key) = ordered(Mode::Direct);
    assert!(n.handle(found(vec![candidate(3)])).is_empty());
    assert!(n.handle(discovered()).is_empty());
    assert!(n.handle(refused(Key([1; 16]), Code::Unavailable, "full")).is_empty());
    assert!(n.handle(acquire(SELECTOR, Mode::Direct)).is_empty());
    n.handle(signed(key, 1));
    assert!(n.handle(signed(key, 1)).is_empty());
    n.handle(peered(1));
    assert!(n.handle(peered(1)).is_empty());
    // No request waits for this contract.
    check(&n.handle(signed(Key([8; 16]), 8)), "End(Released)");
}

#[test]
fn ceiling_tolerates_a_small_increase_up_to_the_maximum_price() {
    let order = |selector: &str, ceiling: Option<&str>| {
        let mut n = Node::new(Config::default());
        let Input::Manager(ToRear::Acquire { request, selector, mode, term, origin, trace, .. }) =
            acquire(selector, Mode::Direct)
        else {
            unreachable!()
        };
        let ceiling = ceiling.map(rate);
        n.handle(Input::Manager(ToRear::Acquire {
            request,
            selector,
            mode,
            term,
            away: Span::ZERO,
            ceiling,
            origin,
            trace,
            data: None,
            options: Default::default(),
            preferences: Box::default(),
        }));
        n.handle(found(vec![candidate(2)]))
    };
    assert_eq!(placed_order(&order(SELECTOR, None)).ceiling, rate("0.202EUR/h"));
    assert_eq!(placed_order(&order(SELECTOR, Some("1EUR/h"))).ceiling, rate("0.202EUR/h"));
    assert_eq!(placed_order(&order(SELECTOR, Some("0.201EUR/h"))).ceiling, rate("0.201EUR/h"));
    assert_eq!(placed_order(&order(&format!("{SELECTOR}, price<=0.2EUR/h"), Some("1EUR/h"))).ceiling, rate("0.2EUR/h"));
    check(&order(SELECTOR, Some("0.1EUR/h")), "SelectorBuilt Discover-0");
    check(&order(SELECTOR, Some("1USD/h")), "SelectorBuilt Discover-0");
}

#[test]
fn smallest_sufficient_partition_is_ordered() {
    let mut n = Node::new(Config::default());
    n.handle(acquire("cpu>=1100m, memory>=100Mi", Mode::Direct));
    assert_eq!(placed_order(&n.handle(found(vec![candidate(2)]))).partition, resources("1500m", "512Mi"));
}

#[test]
fn order_keys_never_repeat() {
    let (mut n, first) = ordered(Mode::Direct);
    n.handle(release());
    n.handle(ended(first, 1, EndReason::Released));
    n.handle(acquire(SELECTOR, Mode::Direct));
    let second = placed_order(&n.handle(found(vec![candidate(2)]))).key;
    n.restart();
    n.handle(acquire(SELECTOR, Mode::Direct));
    let third = placed_order(&n.handle(found(vec![candidate(2)]))).key;
    assert!(first != second);
    assert!(second != third);
    assert!(first != third);
}

#[test]
fn failed_peering_ends_the_contract_and_tries_the_next() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let first = placed_order(&n.handle(found(vec![candidate(2), candidate(3)])));
    n.handle(signed(first.key, 1));
    let out = n.handle(unpeered(1));
    check(&out, "End(Lost) Start");
    let second = placed_order(&out);
    assert!(n.handle(unpeered(1)).is_empty());
    check(&n.handle(ended(first.key, 1, EndReason::Lost)), "");
    n.handle(signed(second.key, 2));
    check(&n.handle(peered(2)), "ConsumerActivated PhasesOver Ready");
    check(&n.handle(release()), "End(Released)");
    check(&n.handle(ended(second.key, 2, EndReason::Released)), "Released");
}

#[test]
fn contract_ended_before_peering_is_replaced() {
    let (mut n, key) = ordered(Mode::Direct);
    n.handle(signed(key, 1));
    check(&n.handle(ended(key, 1, EndReason::NotActivated)), "SelectorBuilt Discover-1");
}

#[test]
fn release_waits_for_all_ending_contracts() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let first = placed_order(&n.handle(found(vec![candidate(2), candidate(3)])));
    n.handle(signed(first.key, 1));
    let second = placed_order(&n.handle(unpeered(1)));
    check(&n.handle(release()), "End(Released)");
    check(&n.handle(ended(second.key, 2, EndReason::Released)), "");
    check(&n.handle(ended(first.key, 1, EndReason::Lost)), "Released");
    assert_eq!((n.manager.pending(), n.row_count(Table::Allocations)), (0, 0));
}

#[test]
fn order_can_be_cancelled_at_any_stage() {
    // Before there is an order.
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    check(&n.handle(release()), "Released");
    assert!(n.handle(found(vec![candidate(2)])).is_empty());
    // While the order is open, for each response of the seller.
    for answer in 0..3 {
        let (mut n, key) = ordered(Mode::Direct);
        check(&n.handle(release()), "End(Released)");
        match answer {
            0 => check(&n.handle(refused(key, Code::Closed, "cancelled")), "Released"),
            1 => check(&n.handle(ended(key, 1, EndReason::Released)), "Released"),
            _ => {
                check(&n.handle(signed(key, 1)), "");
                check(&n.handle(ended(key, 1, EndReason::Released)), "Released");
            }
        }
        assert_eq!((n.manager.pending(), n.statuses().len()), (0, 0));
    }
    // During the peering.
    let (mut n, key) = ordered(Mode::Direct);
    n.handle(signed(key, 1));
    check(&n.handle(release()), "End(Released)");
    check(&n.handle(peered(1)), "");
    check(&n.handle(ended(key, 1, EndReason::Released)), "Released");
    assert_eq!(n.statuses(), ["VirtualNode Released"]);
}

#[test]
fn end_of_a_placement_is_reported_once() {
    let (mut n, key) = ready();
    let out = n.handle(ended(key, 1, EndReason::Lost));
    check(&out, "Ended(Lost)");
    assert_eq!(n.statuses(), ["VirtualNode Released"]);
    assert!(n.handle(ended(key, 1, EndReason::Lost)).is_empty());
    check(&n.handle(release()), "Released");

    let (mut n, key) = ready();
    check(&n.handle(unpeered(1)), "End(Lost) Ended(Lost)");
    check(&n.handle(release()), "");
    check(&n.handle(ended(key, 1, EndReason::Lost)), "Released");

    let (mut n, key) = ready();
    let not_renewed =
        || Input::Manager(ToRear::NotRenewed { key, refusal: Refusal::new(Code::PriceTooLow, "the price has risen") });
    let out = n.handle(not_renewed());
    check(&out, "Ended(Expired)");
    assert!(refusal_text(&out).contains("the price has risen"));
    assert!(n.handle(not_renewed()).is_empty());
    check(&n.handle(ended(key, 1, EndReason::Expired)), "");
    check(&n.handle(release()), "Released");
}

#[test]
fn request_can_be_retried_after_a_loss() {
    let (mut n, key) = ready();
    n.handle(unpeered(1));
    check(&n.handle(acquire(SELECTOR, Mode::Direct)), "CandidatesLookedUp Find");
    check(&n.handle(ended(key, 1, EndReason::Lost)), "");
    check(&n.handle(found(vec![candidate(2)])), "CandidateFound ReservationStarted Start");

    // A released request also waits for the end of its earlier contract.
    let (mut n, key) = ready();
    n.handle(unpeered(1));
    n.handle(acquire(SELECTOR, Mode::Direct));
    check(&n.handle(release()), "");
    check(&n.handle(ended(key, 1, EndReason::Lost)), "Released");
}

#[test]
fn peers_are_rated_by_outcomes() {
    let (n, _) = ready();
    let rating = n.manager.ratings().next().unwrap();
    assert_eq!((rating.0, rating.1.contracts), (node(2), 1));
    let mut n = Node::offering();
    let outcome = manager_messages::PeerOutcome::Failed;
    n.handle(Input::Manager(ToRear::PeerObserved { peer: node(4), outcome }));
    n.handle(Input::RoundTrip { peer: node(4), span: Span::millis(7) });
    n.advance(Span::secs(61));
    n.restart();
    let (_, rating) = n.manager.ratings().next().unwrap();
    assert_eq!((rating.failures, rating.score(), rating.round_trip_ms()), (1, 0.25, Some(7)));
}

#[test]
fn removed_node_gets_no_orders() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let key = placed_order(&n.handle(found(vec![candidate(2), candidate(3), candidate(4)]))).key;
    let search = n.manager.buyer().requests().get(&request(1)).unwrap().search.as_ref().unwrap();
    let first = search.current.as_ref().unwrap().seller.node;
    let [gone, left] = [node(2), node(3), node(4)].into_iter().filter(|other| *other != first).collect::<Vec<_>>()[..]
    else {
        panic!("expected two other candidates")
    };
    n.handle(Input::Manager(ToRear::MemberGone { node: gone, removed: true }));
    let next = placed_order(&n.handle(refused(key, Code::Unavailable, "no room")));
    assert_eq!(next.seller.node, left);
    // A discovery that started before the removal returns the node afterwards.
    n.handle(refused(next.key, Code::Unavailable, "no room"));
    n.handle(discovered());
    let late = candidate((2..=4).find(|number| node(*number) == gone).unwrap());
    let out = n.handle(found(vec![late]));
    assert!(!out.iter().any(|effect| matches!(effect, Effect::Contract(ToContract::Start { .. }))), "{out:?}");
}

#[test]
fn last_removed_nodes_are_remembered() {
    let mut n = Node::new(Config::default());
    // The nodes that are removed last have the lowest ids.
    for number in (0..3000_u16).rev() {
        let mut node = NodeId([0; 32]);
        node.0[..2].copy_from_slice(&number.to_be_bytes());
        n.handle(Input::Manager(ToRear::MemberGone { node, removed: true }));
        // A repeated removal takes no other node's place.
        n.handle(Input::Manager(ToRear::MemberGone { node, removed: true }));
    }
    let is_remembered =
        |number: u16| n.manager.buyer().sellers().removed().iter().any(|node| node.0[..2] == number.to_be_bytes());
    assert!((0..1024).all(is_remembered));
    assert!(!is_remembered(1024));
}

#[test]
fn discovery_gets_the_price_ceiling() {
    let mut n = Node::new(Config::default());
    let mut input = acquire(SELECTOR, Mode::Direct);
    if let Input::Manager(ToRear::Acquire { ceiling, .. }) = &mut input {
        *ceiling = Some(rate("0.01EUR/h"));
    }
    n.handle(input);
    let out = n.handle(found(vec![candidate(2)]));
    let query = out.iter().find_map(|effect| match effect {
        Effect::Discovery(ToDiscovery::Discover { selector, ceiling, .. }) => Some((selector.to_string(), *ceiling)),
        _ => None,
    });
    assert_eq!(
        query,
        Some((SELECTOR.to_owned(), Some(rate("0.01EUR/h")))),
        "the ceiling must not be part of the selector"
    );
}

#[test]
fn an_offer_whose_service_failed_is_tried_last() {
    let (mut n, key) = ready();
    n.handle(Input::Manager(ToRear::Avoid { request: request(1) }));
    n.handle(release());
    n.handle(ended(key, 1, EndReason::Released));
    let both = || found(vec![candidate(2), candidate(3)]);
    n.handle(acquire(SELECTOR, Mode::Direct));
    let plan = placed_order(&n.handle(both()));
    assert_eq!(plan.seller.node, node(3));
    check(&n.handle(refused(plan.key, Code::Unavailable, "it is full")), "SelectorBuilt Discover-1");
    check(&n.handle(discovered()), "Find");
    check(&n.handle(both()), "Find");
    assert_eq!(placed_order(&n.handle(both())).seller.node, node(2));
}

/// Returns the offer of node 2 at a hundredth of the usual price, as reported at this moment, and that of node 3.
fn cheap_and_usual(n: &Node) -> Input {
    let mut cheap = Candidate { seen: n.now, ..candidate(2) };
    cheap.flavour.price.amount = "0.008".parse().unwrap();
    found(vec![cheap, candidate(3)])
}

#[test]
fn the_cheapest_seller_is_tried_last_for_hours_after_it_has_not_started_a_workload() {
    let (mut n, key) = ready();
    n.handle(Input::Manager(ToRear::Avoid { request: request(1) }));
    check(&n.handle(Input::Manager(ToRear::GiveUp { request: request(1) })), "End(Lost)");
    n.handle(ended(key, 1, EndReason::Lost));
    // Other replicas have not tried it themselves.
    n.manager.buyer_mut().sellers_mut().avoid_none();
    for (hours, seller) in [(4, 3), (1, 2)] {
        n.advance(Span::secs(hours * 3600));
        n.handle(acquire(SELECTOR, Mode::Direct));
        let plan = placed_order(&n.handle(cheap_and_usual(&n)));
        assert_eq!(plan.seller.node, node(seller));
        n.handle(release());
        n.handle(ended(plan.key, 2, EndReason::Released));
    }
}

#[test]
fn a_seller_that_keeps_refusing_its_own_offer_is_rated_for_it_and_tried_last() {
    let mut n = Node::new(Config::default());
    let sellers = [(); 4].map(|()| {
        n.advance(Span::secs(1));
        n.handle(acquire(SELECTOR, Mode::Direct));
        let first = placed_order(&n.handle(cheap_and_usual(&n)));
        let mut key = first.key;
        if first.seller.node == node(2) {
            key = placed_order(&n.handle(refused(key, Code::Unavailable, "it is full"))).key;
        }
        n.handle(release());
        n.handle(ended(key, 1, EndReason::Released));
        first.seller.node.0[0]
    });
    assert_eq!(sellers, [2, 2, 2, 3]);
    assert!(n.manager.buyer().sellers().ratings().of(&node(2)).unwrap().score_millis() < 500);
}

#[test]
fn a_seller_with_a_setback_is_tried_when_a_discovery_finds_no_other() {
    let (mut n, key) = ordered(Mode::Direct);
    n.handle(refused(key, Code::Timeout, "it did not answer"));
    n.handle(release());
    n.handle(acquire(SELECTOR, Mode::Direct));
    check(&n.handle(found(vec![candidate(2)])), "SelectorBuilt Discover-1");
    n.handle(discovered());
    assert_eq!(placed_order(&n.handle(found(vec![]))).seller.node, node(2));
}

#[test]
fn an_undelivered_offer_of_a_partner_costs_neither_its_neighbours_nor_the_supernode() {
    let of_partner = |number: u8, amount: &str| {
        let mut offer = candidate(2);
        (offer.flavour.id, offer.flavour.origin) = (FlavourId([number; 16]), FlavourId([number; 16]));
        (offer.flavour.domain.key, offer.flavour.price.amount) = (DomainKey([8; 32]), amount.parse().unwrap());
        offer
    };
    let all = || found(vec![of_partner(10, "0.01"), of_partner(11, "0.1"), candidate(3)]);
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let key = placed_order(&n.handle(all())).key;
    n.handle(signed(key, 1));
    n.handle(peered(1));
    n.handle(Input::Manager(ToRear::Avoid { request: request(1) }));
    check(&n.handle(Input::Manager(ToRear::GiveUp { request: request(1) })), "End(Released)");
    n.handle(ended(key, 1, EndReason::Released));
    n.manager.buyer_mut().sellers_mut().avoid_none();
    n.handle(acquire(SELECTOR, Mode::Direct));
    assert_eq!(placed_order(&n.handle(all())).flavour, FlavourId([11; 16]));
}

#[test]
fn among_sellers_with_setbacks_the_worst_is_last_however_cheap_it_is() {
    use crate::buying::{Fault, Source};
    let mut n = Node::new(Config::default());
    n.manager.buyer_mut().sellers_mut().setbacks_mut().note_fault(n.now, Source::Member(node(2)), Fault::Undelivered);
    n.manager.buyer_mut().sellers_mut().setbacks_mut().note_fault(n.now, Source::Member(node(3)), Fault::Refused);
    n.handle(acquire(SELECTOR, Mode::Direct));
    n.handle(cheap_and_usual(&n));
    n.handle(discovered());
    assert_eq!(placed_order(&n.handle(cheap_and_usual(&n))).seller.node, node(3));
}

#[test]
fn a_search_that_others_will_follow_prefers_machines_and_names_its_cluster() {
    let cluster = crate::ClusterId::of_node(node(2));
    let mut cheap = candidate(2);
    cheap.flavour.price.amount = "0.01".parse().unwrap();
    cluster.write(&mut cheap.flavour.properties);
    let mut n = Node::new(Config::default());
    let mut search = acquire(SELECTOR, Mode::Direct);
    if let Input::Manager(ToRear::Acquire { options, .. }) = &mut search {
        options.together = Some(Default::default());
    }
    n.handle(search);
    let first = placed_order(&n.handle(found(vec![cheap, candidate(3)])));
    assert_eq!(first.seller.node, node(3));
    let key = placed_order(&n.handle(refused(first.key, Code::Unavailable, "full"))).key;
    n.handle(signed(key, 1));
    let is_named = |effect: &Effect| matches!(effect, Effect::Orchestrator(ToOrchestrator::InCluster { cluster: named, .. }) if *named == cluster);
    assert!(n.handle(peered(1)).iter().any(is_named));
}

#[test]
fn a_task_only_orders_from_an_allocation_with_enough_time_left() {
    use manager_messages::allocations::Lifetime;

    let mut n = Node::new(Config::default());
    let hour = Span::secs(3600);
    let too_short = Lifetime { length: hour.divided(2), end: None };
    let nearly_over = Lifetime { length: hour.times(4), end: Some(n.now + hour.divided(2)) };
    let enough = Lifetime { length: hour.times(4), end: Some(n.now + hour.times(2)) };
    let mut candidates = vec![candidate(2), candidate(3), candidate(4)];
    for (candidate, lifetime) in candidates.iter_mut().zip([too_short, nearly_over, enough]) {
        lifetime.write(&mut candidate.flavour.properties);
    }
    candidates[2].flavour.price.amount = candidates[2].flavour.price.amount.with_tolerance(500);
    let mut search = acquire(SELECTOR, Mode::Direct);
    if let Input::Manager(ToRear::Acquire { options, .. }) = &mut search {
        options.task_time = Some(hour);
    }
    n.handle(search);
    let order = placed_order(&n.handle(found(candidates)));
    assert_eq!(order.seller.node, node(4));
    n.handle(signed(order.key, 1));
    let is_told = |effect: &Effect| matches!(effect, Effect::Orchestrator(ToOrchestrator::Lasts { lifetime, .. }) if *lifetime == enough);
    assert!(n.handle(peered(1)).iter().any(is_told));
}
