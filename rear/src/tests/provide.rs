//! Tests of the provider's side: offers, grants, and the end of allocations.

use super::*;
use manager_messages::{ToContract, ToDiscovery, ToRear};
use rear_proto::Code;

fn close(number: u8) -> Input {
    Input::Manager(ToRear::Close { allocation: allocation(number), reason: EndReason::Released })
}

fn bind(number: u8) -> Input {
    Input::Manager(ToRear::Bind { allocation: allocation(number), contract: contract(number) })
}

#[test]
fn granted_capacity_is_subtracted_and_returned_exactly() {
    let mut n = Node::offering();
    let before = n.manager.flavours().next().unwrap();
    let out = n.handle(reserve(1, resources("1", "1Gi"), "0.2EUR/h"));
    check(&out, "FlavourReduced ReservedAtSeller Granted(0.2EUR/h)");
    assert_eq!(n.available(), "cpu 3, memory 7Gi");
    let announced = out
        .iter()
        .any(|effect| matches!(effect, Effect::Discovery(ToDiscovery::OwnChanged(f)) if f.epoch > before.epoch));
    assert!(announced, "{out:?}");
    check(&n.handle(bind(1)), "");
    check(
        &n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::Served(8), data: None })),
        "ProviderActivated Activated",
    );
    assert_eq!(n.statuses(), ["Node Active"]);
    check(&n.handle(close(1)), "Clear");
    assert_eq!((n.statuses(), n.available().as_str()), (vec!["Node Released".to_owned()], "cpu 3, memory 7Gi"));
    check(&n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None })), "Freed");
    let after = n.manager.flavours().next().unwrap();
    assert_eq!(Flavour { epoch: before.epoch, ..after.clone() }, before);
    assert!(after.epoch > before.epoch);
    assert_eq!((n.statuses(), n.row_count(Table::Allocations)), (vec!["Node Released".to_owned()], 0));
}

#[test]
fn hold_without_a_contract_is_freed_at_once() {
    let mut n = Node::offering();
    n.handle(reserve(1, resources("4", "8Gi"), "1EUR/h"));
    check(&n.handle(close(1)), "Freed");
    assert_eq!(n.available(), "cpu 4, memory 8Gi");
}

#[test]
fn invalid_partitions_and_prices_are_refused() {
    let mut n = Node::offering();
    let mut row = |cpu: &str, memory: &str, ceiling: &str, code: Code| {
        let out = n.handle(reserve(1, resources(cpu, memory), ceiling));
        check(&out, &format!("Denied({code})"));
    };
    row("100m", "1Gi", "1EUR/h", Code::BelowMinimum);
    row("600m", "1Gi", "1EUR/h", Code::NotAStep);
    row("5", "1Gi", "1EUR/h", Code::TooLarge);
    row("1", "1Gi", "0.199999EUR/h", Code::PriceTooLow);
    row("1", "1Gi", "1USD/h", Code::CurrencyMismatch);
    assert_eq!(n.available(), "cpu 4, memory 8Gi");
    assert!(
        refusal_text(&n.handle(reserve(1, resources("1", "1Gi"), "1USD/h"))).ends_with("is priced in EUR, not in USD")
    );
    let elsewhere = Input::Manager(ToRear::Reserve {
        holder: None,
        excess: None,
        domain: DomainKey([3; 32]),
        standby: None,
        is_probe: false,
        workload: None,
        allocation: allocation(2),
        buyer: node(7),
        flavour: FlavourId([5; 16]),
        partition: resources("1", "1Gi"),
        ceiling: rate("1EUR/h"),
        trace: Trace::None,
        name: allocation(2),
        borrower: Box::new(Borrower::Domain),
    });
    check(&n.handle(elsewhere), "Denied(NotFound)");
}

#[test]
fn grants_never_exceed_available_capacity() {
    let mut n = Node::offering();
    check(&n.handle(reserve(1, resources("3", "1Gi"), "1EUR/h")), "FlavourReduced ReservedAtSeller Granted(0.6EUR/h)");
    let out = n.handle(reserve(2, resources("1500m", "1Gi"), "1EUR/h"));
    check(&out, "Denied(Unavailable)");
    assert!(refusal_text(&out).ends_with("cpu: 1500m wanted, 1 available"), "{}", refusal_text(&out));
    // The buyer may have seen an older epoch; the available capacity is enough.
    check(&n.handle(reserve(3, resources("1", "1Gi"), "1EUR/h")), "FlavourReduced ReservedAtSeller Granted(0.2EUR/h)");
}

#[test]
fn repeats_change_nothing() {
    let mut n = Node::offering();
    let first = n.handle(reserve(1, resources("1", "1Gi"), "1EUR/h"));
    let again = n.handle(reserve(1, resources("1", "1Gi"), "1EUR/h"));
    check(&again, "Granted(0.2EUR/h)");
    let epoch = |out: &[Effect]| {
        out.iter()
            .find_map(|effect| {
                if let Effect::Contract(ToContract::Granted { epoch, .. }) = effect { Some(*epoch) } else { None }
            })
            .unwrap()
    };
    assert_eq!(epoch(&first), epoch(&again));
    check(&n.handle(reserve(1, resources("2", "1Gi"), "1EUR/h")), "Denied(KeyReused)");
    n.handle(bind(1));
    assert!(n.handle(bind(1)).is_empty());
    check(
        &n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::None, data: None })),
        "Activated",
    );
    check(
        &n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::Served(1), data: None })),
        "Activated",
    );
    // A `Cleared` before `Close` has no effect on the later one.
    assert!(n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None })).is_empty());
    check(&n.handle(close(1)), "Clear");
    assert!(n.handle(close(1)).is_empty());
    check(&n.handle(reserve(1, resources("1", "1Gi"), "1EUR/h")), "Denied(Closed)");
    check(&n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None })), "Freed");
    assert!(n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None })).is_empty());
    check(&n.handle(close(1)), "Freed");
    assert!(
        n.handle(Input::Manager(ToRear::Peered { allocation: allocation(1), trace: Trace::None, data: None }))
            .is_empty()
    );
    assert_eq!(n.available(), "cpu 4, memory 8Gi");
}

#[test]
fn operator_can_offer_and_withdraw() {
    let mut n = Node::new(Config::default());
    let ticket = Ticket(1);
    let id = offer("edge").flavour(&ME);
    check(&n.handle(Input::Offer { ticket, offer: Box::new(offer("edge")) }), "Ok(Offered)");
    assert_eq!(n.manager.flavours().next().unwrap().id, id);
    // Repeating the offer changes nothing.
    assert_eq!(n.handle(Input::Offer { ticket, offer: Box::new(offer("edge")) }).len(), 1);
    let bad = Offer { base: Resources::default(), ..offer("bad") };
    let out = n.handle(Input::Offer { ticket, offer: Box::new(bad) });
    check(&out, "Err(Malformed)");
    assert!(refusal_text(&out).starts_with("offer 'bad' is empty"));
    // Other nodes would reject every response that contains this offer.
    let mut unreadable = offer("unreadable");
    unreadable.properties.tags.push("x".repeat(300));
    check(&n.handle(Input::Offer { ticket, offer: Box::new(unreadable) }), "Err(TooLarge)");
    n.restart();
    assert_eq!(n.manager.flavours().count(), 1);
    check(&n.handle(Input::Withdraw { ticket, flavour: id }), "OwnGone Ok(Withdrawn)");
    check(&n.handle(Input::Withdraw { ticket, flavour: id }), "Err(NotFound)");
    check(&n.handle(reserve(1, resources("1", "1Gi"), "1EUR/h")), "Denied(NotFound)");
    assert_eq!(n.row_count(Table::Flavours), 0);
}

#[test]
fn withdrawn_flavour_keeps_its_allocations() {
    let mut n = Node::offering();
    n.handle(reserve(1, resources("1", "1Gi"), "1EUR/h"));
    let flavour = n.edge();
    n.handle(Input::Withdraw { ticket: Ticket(1), flavour });
    // The configuration still contains the offer; the operator's withdrawal applies until it is offered again.
    n.restart();
    assert_eq!(n.manager.flavours().count(), 0);
    n.handle(Input::Offer { ticket: Ticket(1), offer: Box::new(offer("edge")) });
    assert_eq!(n.available(), "cpu 3, memory 7Gi");
}

#[test]
fn base_below_allocated_capacity_leaves_nothing_available() {
    let mut n = Node::offering();
    n.handle(reserve(1, resources("3", "3Gi"), "1EUR/h"));
    n.config.offers[0].base = resources("2", "8Gi");
    n.restart();
    assert_eq!(n.available(), "memory 5Gi");
    check(&n.handle(reserve(2, resources("500m", "512Mi"), "1EUR/h")), "Denied(Unavailable)");
    check(&n.handle(close(1)), "Freed");
    assert_eq!(n.available(), "cpu 2, memory 8Gi");
    let book = n.manager.books().next().unwrap();
    assert_eq!((book.base, book.taken), (book.available, Resources::default()));
}

#[test]
fn a_change_of_name_or_address_is_announced() {
    let mut n = Node::offering();
    let domain = rear_proto::flavour::Domain { key: DomainKey([3; 32]), name: "alpha".to_owned() };
    let named = || Input::Named { domain: domain.clone(), addresses: vec!["/ip4/1.2.3.4".to_owned()] };
    let out = n.handle(named());
    assert!(
        matches!(&out[..], [Effect::Discovery(ToDiscovery::OwnChanged(f))] if f.domain.name == "alpha" && f.provider.addresses.len() == 1)
    );
    assert!(n.handle(named()).is_empty());
}

#[test]
fn local_use_takes_and_returns_capacity() {
    let mut n = Node::offering();
    // The amount is below the minimum partition and the price above the filter; neither matters for own capacity.
    check(&n.handle(look_up(1, "cpu>=100m, memory>=1Mi, price<=0.000001EUR/h")), "LookedUp(here)");
    assert_eq!(n.available(), "cpu 3900m, memory 8191Mi");
    check(&n.handle(look_up(1, "cpu>=100m")), "LookedUp(here)");
    check(&n.handle(look_up(2, "cpu>=4")), "LookedUp(no)");
    check(&n.handle(look_up(3, "arch=arm64")), "LookedUp(no)");
    check(&n.handle(look_up(4, "domain=beta")), "LookedUp(no)");
    assert_eq!(n.statuses(), ["Local Active"]);
    let local = n.manager.allocations().next().unwrap().id;
    check(&n.handle(Input::Manager(ToRear::Release { request: request(1) })), "Clear");
    assert!(n.handle(Input::Manager(ToRear::Release { request: request(1) })).is_empty());
    assert_eq!(n.available(), "cpu 3900m, memory 8191Mi");
    check(&n.handle(Input::Manager(ToRear::Cleared { allocation: local, left: None })), "Released");
    assert_eq!((n.available().as_str(), n.manager.pending()), ("cpu 4, memory 8Gi", 0));
    check(&n.handle(Input::Manager(ToRear::Release { request: request(1) })), "Released");
}

#[test]
fn local_use_prefers_the_tightest_fit() {
    let small = Offer { base: resources("1", "2Gi"), ..offer("small") };
    let mut n = Node::new(Config { offers: vec![offer("edge"), small.clone()], ..Config::default() });
    n.handle(look_up(1, "cpu>=1"));
    assert_eq!(n.manager.allocations().next().unwrap().role.flavour(), Some(small.flavour(&ME)));
}

#[test]
fn freed_allocations_are_shown_for_a_while() {
    let mut n = Node::new(Config { offers: vec![offer("edge")], released_shown: 2, ..Config::default() });
    for number in 1..=5 {
        n.handle(reserve(number, resources("1", "1Gi"), "1EUR/h"));
        n.handle(close(number));
    }
    assert_eq!(
        n.manager.allocations().map(|allocation| allocation.id).collect::<Vec<_>>(),
        [allocation(4), allocation(5)]
    );
}

#[test]
fn drain_continues_after_a_restart_until_it_is_ended() {
    let mut n = Node::offering();
    n.handle(reserve(1, resources("1", "1Gi"), "0.2EUR/h"));
    n.handle(bind(1));
    n.handle(look_up(2, "cpu>=1, memory>=1Gi"));
    n.handle(Input::Drain { ticket: Ticket(1), on: true });
    let effects = describe(&n.restart());
    assert!(effects.contains("Evict"), "{effects}");
    assert!(effects.contains("Vacate"), "{effects}");
    assert_eq!(n.manager.flavours().count(), 0);

    n.handle(Input::Drain { ticket: Ticket(1), on: false });
    n.restart();
    assert_eq!(n.manager.flavours().count(), 1);
}

#[test]
fn drained_node_offers_nothing_and_ends_what_runs_here() {
    let mut n = Node::offering();
    n.handle(reserve(1, resources("1", "1Gi"), "0.2EUR/h"));
    n.handle(bind(1));
    check(&n.handle(look_up(2, "cpu>=1, memory>=1Gi")), "LookedUp(here)");
    let drain = |on| Input::Drain { ticket: Ticket(1), on };
    check(&n.handle(drain(true)), "OwnGone Evict Vacate Ok(Draining(true,2))");
    assert_eq!(n.manager.flavours().count(), 0);
    check(&n.handle(reserve(3, resources("1", "1Gi"), "0.2EUR/h")), "Denied(NotFound)");
    check(&n.handle(look_up(4, "cpu>=1, memory>=1Gi")), "LookedUp(no)");
    let local = n.manager.living().find(|part| matches!(part.role, crate::Role::Local { .. })).unwrap().id;
    check(&n.handle(Input::Vacated { allocation: local }), "Ended(Released) Clear");
    n.handle(Input::Manager(ToRear::Cleared { allocation: local, left: None }));
    check(&n.handle(drain(true)), "Ok(Draining(true,1))");
    n.handle(close(1));
    n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None }));
    check(&n.handle(drain(true)), "Ok(Draining(true,0))");
    check(&n.handle(drain(false)), "Ok(Draining(false,0))");
    assert_eq!(n.available(), "cpu 4, memory 8Gi");
}
