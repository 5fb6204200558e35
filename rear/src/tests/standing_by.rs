//! The buyer's standby orders, and its choice between firm offers and those with a notice.

use manager_messages::{RemoteData, Reservation, SearchOptions, Site};
use rear_proto::{
    Code,
    lending::{Closed, LendingTerms, NoticeCause},
    price::Money,
};

use super::*;

fn standby() -> SearchOptions {
    SearchOptions { stands_by: true, ..SearchOptions::default() }
}

/// Returns a machine of this domain that guests have filled. Higher numbers have younger guests.
fn own(number: u8) -> Candidate {
    let mut full = candidate(number);
    let terms = LendingTerms {
        notice: Some(Span::secs(120)),
        preemptible: std::mem::take(&mut full.flavour.available),
        youngest: Some(Time(number.into())),
        ..LendingTerms::default()
    };
    full.flavour.lending = terms;
    full.flavour.price.amount = Money(0);
    full
}

fn lent(number: u8) -> Candidate {
    let mut full = own(number);
    full.flavour.domain = rear_proto::flavour::Domain { key: DomainKey([number; 32]), name: format!("lab{number}") };
    full
}

/// Runs a search in which the sellers that `accepts` selects accept standby orders, and all other orders are refused. Returns the
/// sellers that were asked, and the last effects.
fn search(
    n: &mut Node,
    options: SearchOptions,
    offers: &[Candidate],
    accepts: fn(u8) -> bool,
) -> (Vec<u8>, Vec<Effect>) {
    let out = begin(n, options);
    respond(n, out, offers, accepts)
}

fn respond(
    n: &mut Node,
    mut out: Vec<Effect>,
    offers: &[Candidate],
    accepts: fn(u8) -> bool,
) -> (Vec<u8>, Vec<Effect>) {
    let mut asked = Vec::new();
    let request = request(1);
    loop {
        let response = match out.last().unwrap() {
            Effect::Discovery(ToDiscovery::Find { .. }) => ToRear::Found { request, candidates: offers.to_vec() },
            Effect::Discovery(ToDiscovery::Discover { .. }) => {
                ToRear::Discovered { request, partial: false, silent: 0 }
            }
            Effect::Contract(ToContract::Start { wish, .. }) => {
                let seller = wish.seller.node.0[0];
                asked.push(seller);
                let mut refusal = Refusal::from(Code::Unavailable);
                refusal.retry_after = wish.standby.filter(|_| accepts(seller)).map(|_| Span::secs(2));
                ToRear::Refused { request, key: wish.key, refusal }
            }
            _ => return (asked, out),
        };
        out = n.handle(Input::Manager(response));
    }
}

fn begin(n: &mut Node, wanted: SearchOptions) -> Vec<Effect> {
    let mut input = acquire("cpu>=1", Mode::Direct);
    if let Input::Manager(ToRear::Acquire { options, .. }) = &mut input {
        *options = wanted;
    }
    n.handle(input)
}

#[test]
fn an_owner_preempts_the_youngest_guests_instead_of_paying_and_stays_with_that_machine() {
    let mut n = Node::new(Config::default());
    let (asked, out) = search(&mut n, standby(), &[own(5), own(6), candidate(7), lent(8)], |_| true);
    assert_eq!(asked, [6]);
    check(&out, "Preempting Failed(Unavailable)");
    assert_eq!(search(&mut n, standby(), &[own(9), candidate(7)], |_| true).0, [6]);
    check(&n.handle(Input::Manager(ToRear::EndStandby { origin: ORIGIN })), "WithdrawStandby");
    assert_eq!(n.manager.pending(), 0);
}

#[test]
fn a_borrower_waits_at_four_providers_and_withdraws_when_one_has_room() {
    let mut n = Node::new(Config::default());
    let (asked, out) = search(&mut n, standby(), &[5, 6, 7, 8, 9].map(lent), |_| true);
    assert_eq!(asked.len(), 4);
    check(&out, "NextInLine Failed(Unavailable)");
    begin(&mut n, standby());
    let order = placed_order(&n.handle(Input::Manager(ToRear::Found { request: request(1), candidates: Vec::new() })));
    let signed =
        ToRear::Signed { request: request(1), key: order.key, contract: bought(1, order.seller.node), trace: OWN };
    assert!(describe(&n.handle(Input::Manager(signed))).contains("WithdrawStandby"));
}

#[test]
fn a_waiting_borrower_does_not_keep_asking_the_whole_pool() {
    let mut n = Node::new(Config::default());
    let pool = [5, 6, 7, 8, 9].map(lent);
    assert_eq!(search(&mut n, standby(), &pool[..4], |seller| seller == 5).0.len(), 4);
    for expected in [1, 2, 1, 4] {
        n.advance(Span::secs(15));
        assert_eq!(search(&mut n, standby(), &pool, |seller| seller == 5).0.len(), expected);
    }
}

#[test]
fn a_standby_order_survives_one_lost_repeat() {
    let mut n = Node::new(Config::default());
    search(&mut n, standby(), &[own(5)], |_| true);
    for expected in ["Preempting Failed(Unavailable)", "WithdrawStandby Failed(Unavailable)"] {
        begin(&mut n, standby());
        let key =
            placed_order(&n.handle(Input::Manager(ToRear::Found { request: request(1), candidates: Vec::new() }))).key;
        let out = n.handle(Input::Manager(ToRear::Refused { request: request(1), key, refusal: Code::Timeout.into() }));
        check(&respond(&mut n, out, &[], |_| true).1, expected);
    }
}

#[test]
fn a_declined_standby_order_is_no_fault_of_the_provider() {
    let mut n = Node::new(Config::default());
    for _ in 0..10 {
        n.advance(Span::secs(10));
        let offer = Candidate { seen: n.now, ..lent(5) };
        assert_eq!(search(&mut n, standby(), &[offer], |_| false).0, [5]);
    }
    assert!(!n.manager.is_tried_last(n.now, &lent(5).flavour));
    assert_eq!(n.manager.pending(), 0);
}

#[test]
fn only_an_owner_stands_by_for_several_replicas_and_only_if_all_would_fit() {
    for (offer, cores, expected) in [(own(5), "3", 1), (own(5), "4", 0), (lent(5), "1", 0)] {
        let options = SearchOptions { siblings: resources(cores, "0"), ..standby() };
        assert_eq!(search(&mut Node::new(Config::default()), options, &[offer], |_| true).0.len(), expected);
    }
}

#[test]
fn a_closed_provider_gets_no_order_and_explains_the_wait() {
    let mut offer = lent(5);
    offer.flavour.lending.closed = Some(Closed::new(NoticeCause::Pause, Some(NOW + Span::secs(3600))));
    let (asked, out) = search(&mut Node::new(Config::default()), standby(), &[offer], |_| true);
    assert!(asked.is_empty());
    assert_eq!(refusal_text(&out), "lab5 has paused lending for another 1h");
    assert!(describe(&out).contains(&format!("{:?}", Some(Span::secs(3600)))));
}

#[test]
fn a_replica_with_data_stands_by_at_its_provider_and_learns_why_it_waits() {
    for (accepts, expected) in
        [((|_| true) as fn(u8) -> bool, "first in the queue at lab5"), (|_| false, "lab5 has no free capacity")]
    {
        let mut n = Node::new(Config::default());
        let mut input = acquire("cpu>=1", Mode::Direct);
        if let Input::Manager(ToRear::Acquire { options, data, .. }) = &mut input {
            *options = standby();
            *data = Some(RemoteData { origin: lent(5).flavour.origin, channel: ORIGIN });
        }
        let out = n.handle(input);
        assert!(refusal_text(&respond(&mut n, out, &[lent(5)], accepts).1).contains(expected));
    }
}

#[test]
fn a_workload_that_prefers_a_firm_contract_does_not_pay_for_one() {
    let with_notice = Candidate { flavour: lent(5).flavour.without_guests(), ..lent(5) };
    let mut firm = candidate(6);
    firm.flavour.domain = lent(6).flavour.domain;
    firm.flavour.price.amount = Money(0);
    firm.flavour.properties.latency_ms = Some(100);
    for (prefers_firm, expected) in [(false, [5, 6, 7]), (true, [6, 5, 7])] {
        let options = SearchOptions { prefers_firm, ..SearchOptions::default() };
        let offers = [with_notice.clone(), firm.clone(), candidate(7)];
        assert_eq!(search(&mut Node::new(Config::default()), options, &offers, |_| false).0, expected);
    }
}

fn vacant(offer: Candidate) -> Candidate {
    let mut flavour = offer.flavour.without_guests();
    let terms = LendingTerms { notice: Some(Span::secs(120)), ..LendingTerms::default() };
    flavour.lending = terms;
    Candidate { flavour, ..offer }
}

#[test]
fn an_owner_looks_for_room_at_home_before_it_borrows() {
    let mut n = Node::new(Config::default());
    let mut distant = vacant(own(6));
    distant.flavour.properties.latency_ms = Some(100);
    assert_eq!(search(&mut n, SearchOptions::default(), &[vacant(lent(5)), distant], |_| false).0, [6, 5]);
    begin(&mut n, standby());
    let cached = ToRear::Found { request: request(1), candidates: vec![vacant(lent(5))] };
    check(&n.handle(Input::Manager(cached)), "SelectorBuilt Discover-0");
}

#[test]
fn an_owner_does_not_borrow_once_guests_are_leaving_for_it() {
    let mut n = Node::new(Config::default());
    search(&mut n, standby(), &[own(5)], |_| true);
    n.advance(Span::secs(30));
    assert_eq!(search(&mut n, standby(), &[vacant(lent(6))], |_| true).0, [5]);
}

#[test]
fn a_search_takes_no_free_room_on_a_reserved_machine_and_preempts_there_last() {
    let site = Site::Remote(own(6).flavour.origin);
    for (reserved, may_preempt, expected) in
        [(own(6), true, &[5, 6][..]), (own(6), false, &[5]), (vacant(own(6)), true, &[5]), (lent(6), true, &[5])]
    {
        let options = SearchOptions { reservation: Some(Reservation { site, may_preempt }), ..standby() };
        assert_eq!(search(&mut Node::new(Config::default()), options, &[own(5), reserved], |_| false).0, expected);
    }
}

#[test]
fn a_small_workload_leaves_a_whole_machine_to_a_nodes_large_ones() {
    let mut gap = own(5);
    gap.flavour.lending.preemptible.cpu = resources("1", "0").cpu;
    for (running, whole, accepts, expected) in [
        ("cpu>=4", own(6), (|_| true) as fn(u8) -> bool, &[5][..]),
        ("cpu>=4", vacant(own(6)), |_| true, &[5]),
        ("cpu>=4", vacant(own(6)), |_| false, &[5, 6]),
        ("cpu>=2", own(6), |_| true, &[6]),
        ("cpu>=2", vacant(own(6)), |_| true, &[6, 5]),
    ] {
        let mut n = Node::new(Config { offers: vec![offer("edge")], ..Config::default() });
        check(&n.handle(look_up(2, running)), "LookedUp(here)");
        assert_eq!(search(&mut n, standby(), &[gap.clone(), whole], accepts).0, expected);
    }
}

/// Buys a core of a member for the request with the same number, and returns the order's key.
fn buy_from(n: &mut Node, member: u8) -> Key {
    let other = request(member.into());
    let mut input = acquire("cpu>=1", Mode::Direct);
    if let Input::Manager(ToRear::Acquire { request, origin, .. }) = &mut input {
        *request = other;
        *origin = Key([member; 16]);
    }
    n.handle(input);
    let key =
        placed_order(&n.handle(Input::Manager(ToRear::Found { request: other, candidates: vec![candidate(member)] })))
            .key;
    n.handle(Input::Manager(ToRear::Signed {
        request: other,
        key,
        contract: bought(member, node(member)),
        trace: OWN,
    }));
    key
}

#[test]
fn a_small_workload_joins_the_oldest_one() {
    for (full, free) in [(5, 6), (6, 5)] {
        let mut n = Node::new(Config { offers: vec![offer("edge")], ..Config::default() });
        n.handle(look_up(2, "cpu>=4"));
        buy_from(&mut n, 5);
        buy_from(&mut n, 6);
        let mut offers = [own(full), vacant(own(free))];
        offers[0].flavour.lending.preemptible.cpu = resources("3", "0").cpu;
        offers[1].flavour.available.cpu = resources("1", "0").cpu;
        assert_eq!(search(&mut n, standby(), &offers, |_| true).0[0], 5);
    }
}

#[test]
fn a_borrower_searches_again_as_soon_as_its_node_frees_room_at_home() {
    let mut n = Node::new(Config::default());
    let key = buy_from(&mut n, 6);
    search(&mut n, standby(), &[lent(5)], |_| true);
    assert_eq!(search(&mut n, standby(), &[own(6)], |_| true).0, [5]);
    n.handle(Input::Manager(ToRear::Release { request: request(6) }));
    n.handle(Input::Manager(ToRear::Ended { key, allocation: allocation(6), reason: EndReason::Released }));
    assert_eq!(search(&mut n, standby(), &[own(6)], |_| true).0, [5, 6]);
}
