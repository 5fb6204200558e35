//! Tests of several paths to the same capacity: they are tried in turn, but only as long as one may succeed.

use super::*;
use manager_messages::{PeerOutcome, ToContract, ToDiscovery, ToRear};
use rear_proto::Code;

const SELECTOR: &str = "cpu>=1, memory>=1Gi";
/// The origin that all paths to node 2's offer share.
const ORIGIN_OF_2: FlavourId = FlavourId([2; 16]);

/// Node 2's own offer.
fn direct() -> Candidate {
    candidate(2)
}

/// Returns node 2's offer through a relay of the same domain, at this price.
fn relayed(by: u8, amount: &str) -> Candidate {
    let mut candidate = direct();
    candidate.flavour.provider.node = node(by);
    candidate.flavour.price.amount = amount.parse().unwrap();
    candidate
}

/// Returns an offer of another domain through supernode `by`; its id is the same at each supernode.
fn foreign(by: u8, amount: &str) -> Candidate {
    let mut candidate = relayed(by, amount);
    let flavour = &mut candidate.flavour;
    (flavour.owner, flavour.id) = (node(by), FlavourId([77; 16]));
    flavour.domain.key = DomainKey([8; 32]);
    candidate
}

/// Returns node 3's offer, which costs more than any path to node 2's.
fn other() -> Candidate {
    let mut candidate = candidate(3);
    candidate.flavour.price.amount = "0.9".parse().unwrap();
    candidate
}

/// Runs a request with these candidates and one response for each order. Returns the sellers tried, and the flavours
/// that the next discovery excludes.
fn tried(candidates: Vec<Candidate>, answers: &[(Option<Code>, &str)]) -> (Vec<u8>, Vec<FlavourId>) {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let mut out = n.handle(Input::Manager(ToRear::Found { request: request(1), candidates }));
    let mut tried = Vec::new();
    let mut answers = answers.iter();
    loop {
        let orders = out.iter().filter(|effect| matches!(effect, Effect::Contract(ToContract::Start { .. }))).count();
        assert!(orders <= 1, "more than one order at a time: {out:?}");
        if let Some(exclude) = out.iter().find_map(|effect| match effect {
            Effect::Discovery(ToDiscovery::Discover { exclude, .. }) => Some(exclude.clone()),
            _ => None,
        }) {
            assert!(answers.next().is_none(), "fewer orders than expected");
            return (tried, exclude);
        }
        let plan = placed_order(&out);
        tried.push(plan.seller.node.0[0]);
        let &(code, text) = answers.next().unwrap_or_else(|| panic!("more orders than expected: {tried:?}"));
        if code.is_none() {
            // The seller could not be reached: the refusal `Unavailable` comes from this node's own network layer.
            n.handle(Input::Manager(ToRear::PeerObserved { peer: plan.seller.node, outcome: PeerOutcome::Silent }));
        }
        let refusal = Refusal::new(code.unwrap_or(Code::Unavailable), text);
        out = n.handle(Input::Manager(ToRear::Refused { request: request(1), key: plan.key, refusal }));
    }
}

#[test]
fn other_paths_are_tried_next_after_a_failure() {
    for failure in [Code::Timeout, Code::Storage, Code::Overloaded, Code::Unavailable] {
        // A relay's refusal says nothing about the owner.
        let paths = || vec![other(), relayed(5, "0.81"), relayed(4, "0.8"), relayed(6, "0.82")];
        let answers = [(Some(failure), "no"); 4];
        assert_eq!(tried(paths(), &answers).0, [4, 5, 6, 3], "{failure}");
    }
}

#[test]
fn owners_refusal_excludes_all_paths() {
    let paths = || vec![direct(), relayed(4, "0.81"), relayed(5, "0.82"), other()];
    assert_eq!(tried(paths(), &[(Some(Code::Unavailable), "full"), (Some(Code::Unavailable), "full")]).0, [2, 3]);
    // If the owner is overloaded, silent or unreachable, a relay may still succeed.
    for failure in [Some(Code::Timeout), Some(Code::Storage), Some(Code::Overloaded), None] {
        assert_eq!(tried(paths(), &[(failure, "no"); 4]).0, [2, 4, 5, 3], "{failure:?}");
    }
}

#[test]
fn owners_refusal_excludes_paths_found_later() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let key =
        placed_order(&n.handle(Input::Manager(ToRear::Found { request: request(1), candidates: vec![direct()] }))).key;
    let full = Refusal::new(Code::Unavailable, "full");
    check(
        &n.handle(Input::Manager(ToRear::Refused { request: request(1), key, refusal: full })),
        "SelectorBuilt Discover-1",
    );
    n.handle(Input::Manager(ToRear::Discovered { request: request(1), partial: false, silent: 0 }));
    let found = Input::Manager(ToRear::Found { request: request(1), candidates: vec![relayed(4, "0.7"), other()] });
    assert_eq!(placed_order(&n.handle(found)).seller.node, node(3));
}

#[test]
fn copied_offer_does_not_exclude_the_original() {
    // Node 6 claims to own the offer, with the same origin and id, and then refuses.
    let copied = |owner: u8| {
        let mut copy = relayed(6, "0.7");
        copy.flavour.owner = node(owner);
        copy
    };
    let full = (Some(Code::Unavailable), "full");
    assert_eq!(tried(vec![direct(), copied(6), relayed(4, "0.81")], &[full, full]).0, [6, 2]);
    // Or it claims to relay it: the owner's own path comes first.
    assert_eq!(tried(vec![direct(), copied(2), other()], &[full; 2]).0, [2, 3]);
    // Or it claims to own the capacity of another domain.
    let answers = [full; 3];
    assert_eq!(tried(vec![foreign(4, "0.8"), copied(6), foreign(5, "0.81")], &answers).0, [6, 4, 5]);
}

#[test]
fn failed_seller_is_ranked_lower() {
    let mut n = Node::new(Config::default());
    let copied = || relayed(6, "0.79");
    let first = |n: &Node| {
        n.manager.rank(&SELECTOR.parse().unwrap(), vec![direct(), copied()])[0].candidate.flavour.provider.node.0[0]
    };
    assert_eq!(first(&n), 6);
    n.handle(Input::Manager(ToRear::PeerObserved { peer: node(6), outcome: PeerOutcome::Failed }));
    assert_eq!(first(&n), 2);
}

#[test]
fn offer_of_a_failed_relay_is_not_excluded() {
    let id = FlavourId([77; 16]);
    for failure in [Some(Code::Timeout), Some(Code::Storage), Some(Code::Overloaded), None] {
        assert_eq!(tried(vec![foreign(4, "0.8")], &[(failure, "no")]), (vec![4], vec![]), "{failure:?}");
    }
    // The same applies to an offer that was known before: its relay may have it again.
    for failure in [Code::Unavailable, Code::NotFound, Code::Closed] {
        assert_eq!(tried(vec![foreign(4, "0.8")], &[(Some(failure), "no")]), (vec![4], vec![]), "{failure}");
    }
    assert_eq!(tried(vec![foreign(4, "0.8")], &[(Some(Code::PriceTooLow), "dear")]), (vec![4], vec![id]));
    // In the same domain, no other node has this offer.
    let own = direct().flavour.id;
    assert_eq!(tried(vec![direct()], &[(Some(Code::Timeout), "silence")]), (vec![2], vec![own]));
}

#[test]
fn outdated_offer_is_retried_after_a_new_report() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let found = |later: u64| {
        let mut offer = foreign(4, "0.8");
        offer.seen = Time(offer.seen.0 + later);
        Input::Manager(ToRear::Found { request: request(1), candidates: vec![offer] })
    };
    for later in 0..2 {
        let key = placed_order(&n.handle(found(later))).key;
        n.handle(Input::Manager(ToRear::Refused { request: request(1), key, refusal: Code::NotFound.into() }));
        n.handle(Input::Manager(ToRear::Discovered { request: request(1), partial: false, silent: 0 }));
    }
    // The offer has not been reported again since.
    let out = n.handle(found(1));
    assert!(!out.iter().any(|effect| matches!(effect, Effect::Contract(ToContract::Start { .. }))), "{out:?}");
}

#[test]
fn same_offer_is_tried_through_another_supernode() {
    let mut n = Node::new(Config::default());
    n.handle(acquire(SELECTOR, Mode::Direct));
    let found = |candidates| Input::Manager(ToRear::Found { request: request(1), candidates });
    let key = placed_order(&n.handle(found(vec![foreign(4, "0.8")]))).key;
    n.handle(Input::Manager(ToRear::Refused { request: request(1), key, refusal: Code::Timeout.into() }));
    let out = n.handle(Input::Manager(ToRear::Discovered { request: request(1), partial: false, silent: 0 }));
    // Candidates that were tried don't reduce the number of new ones requested.
    assert!(matches!(out[..], [Effect::Discovery(ToDiscovery::Find { k: 17, .. })]), "{out:?}");
    assert_eq!(placed_order(&n.handle(found(vec![foreign(4, "0.8"), foreign(5, "0.85")]))).seller.node, node(5));
}

#[test]
fn all_paths_share_one_origin() {
    assert!([direct(), relayed(4, "1"), foreign(5, "1")].iter().all(|path| path.flavour.origin == ORIGIN_OF_2));
}

#[test]
fn a_direct_path_behind_a_relay_is_tried_only_if_the_order_misses_the_owner() {
    let paths = || vec![relayed(4, "0.8"), direct(), other()];
    let no = |code| (Some(code), "no");
    assert_eq!(tried(paths(), &[no(Code::NotFound), no(Code::Timeout), no(Code::Timeout)]).0, [4, 2, 3]);
    assert_eq!(tried(paths(), &[no(Code::Unavailable), no(Code::Unavailable)]).0, [4, 3]);
}

#[test]
fn silence_lowers_the_rating_of_an_owner_only_if_no_other_path_is_left() {
    for (candidates, lowered) in [(vec![direct(), relayed(4, "0.8")], 0), (vec![direct()], 1)] {
        let mut n = Node::new(Config::default());
        n.handle(acquire(SELECTOR, Mode::Direct));
        n.handle(Input::Manager(ToRear::Found { request: request(1), candidates }));
        n.handle(Input::Manager(ToRear::PeerObserved { peer: node(2), outcome: PeerOutcome::Silent }));
        assert_eq!(n.manager.ratings().filter(|(_, rating)| rating.score() < 0.5).count(), lowered);
    }
}
