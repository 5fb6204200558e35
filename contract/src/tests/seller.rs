//! The seller: its refusals, their order, and its responses to repeats.

use kernel::{ContractId, Key, NodeId, Span, Time};
use manager_messages::ToContract;
use rear_proto::{
    Code, Contract, Endorsement, Mode, Order, Purchase, RenewalRequest, Request, Reserved, Response, Signed,
    message::{EndReason, PurchaseRequest, Release, Renew, Reserve},
};

use super::{samples::*, world::*};
use crate::{CLOCK_REMEDY, Config, Input};

fn order(key: u8, mode: Mode) -> Order {
    Order {
        key: Key([key; 16]),
        buyer: id(C),
        seller: id(P),
        placed: NOW,
        flavour: kernel::FlavourId([6; 16]),
        epoch: Default::default(),
        partition: cores(1),
        mode,
        term: Span::secs(3600),
        activate_within: Span::secs(10),
        ceiling: rate("0.25EUR/h"),
        tunnel_key: [7; 32],
        options: Default::default(),
    }
}

fn reserve(order: Order) -> Reserve {
    Reserve {
        now: NOW,
        deadline: Span::secs(5),
        endorsement: Endorsement::Member(credentials(id(C))),
        order: Signed::new(order, &signer(1)),
        age: None,
    }
}

fn world() -> World {
    World::new(Config::default())
}

fn send_reserve(world: &mut World, reserve: Reserve) -> Response {
    world.request(P, id(C), Request::Reserve(reserve)).expect("expected an immediate response")
}

fn code(answer: &Response) -> Option<Code> {
    if let Response::Refused(refusal) = answer { Some(refusal.code()) } else { None }
}

fn hold_in(answer: Response) -> Signed<Reserved> {
    if let Response::Reserved(reserved) = answer { reserved } else { panic!("{answer:?}") }
}

fn contract_in(answer: Response) -> Signed<Contract> {
    if let Response::Contract(contract) = answer { contract } else { panic!("{answer:?}") }
}

fn purchase(world: &mut World, key: u8, reserved: &Signed<Reserved>) -> Response {
    let purchase = Purchase { key: Key([key; 16]), reserved: reserved.digest() };
    let buy = PurchaseRequest {
        now: world.now,
        deadline: Span::secs(5),
        purchase: Signed::new(purchase, &signer(1)),
        age: None,
    };
    world.request(P, id(C), Request::Purchase(buy)).expect("expected an immediate response")
}

fn release(world: &mut World, from: NodeId, buyer: NodeId, key: u8) -> Option<Response> {
    let reason = EndReason::Released;
    let release = Release { key: Key([key; 16]), buyer, reason, vacate: false, withdraw_standby: false };
    world.request(P, from, Request::Release(release))
}

fn renew(world: &mut World, contract: &Signed<Contract>, change: impl FnOnce(&mut RenewalRequest)) -> Response {
    let mut request =
        RenewalRequest { contract: contract.digest(), n: 1, term: Span::secs(60), ceiling: rate("0.25EUR/h") };
    change(&mut request);
    let renew = Renew { now: world.now, deadline: Span::secs(5), request: Signed::new(request, &signer(1)) };
    world.request(P, id(C), Request::Renew(renew)).expect("expected an immediate response")
}

#[test]
fn invalid_order_is_refused_and_takes_no_capacity() {
    type Change = fn(&mut Order);
    let orders: [(&str, Change, Code); 9] = [
        ("of another buyer", |order| order.buyer = id(P), Code::Malformed),
        ("for another seller", |order| order.seller = signer(9).id(), Code::Malformed),
        ("placed long ago", |order| order.placed = Time(NOW.0 - 61_000), Code::Expired),
        ("placed far ahead", |order| order.placed = Time(NOW.0 + 61_000), Code::Expired),
        ("without a term", |order| order.term = Span::ZERO, Code::Malformed),
        ("over the longest term", |order| order.term = Span::secs(31 * 86_400), Code::TooLarge),
        ("over the longest time to activate", |order| order.activate_within = Span::secs(601), Code::TooLarge),
        ("over the free capacity", |order| order.partition = cores(POOL + 1), Code::Unavailable),
        (
            "over the free capacity, as a hold",
            |order| {
                order.mode = Mode::Hold;
                order.partition = cores(POOL + 1);
            },
            Code::Unavailable,
        ),
    ];
    for (what, change, refused) in orders {
        let mut world = world();
        let mut order = order(1, Mode::Direct);
        change(&mut order);
        assert_eq!(code(&send_reserve(&mut world, reserve(order))), Some(refused), "{what}");
        assert_eq!(world.used(P), 0, "{what}");
        assert!(world.nodes[P].ledger.is_empty(), "{what}");
    }
}

#[test]
fn refusal_tells_old_orders_from_those_dated_ahead() {
    let refused = |placed: Time| {
        let order = Order { placed, ..order(1, Mode::Direct) };
        let Response::Refused(refusal) = send_reserve(&mut world(), reserve(order)) else {
            panic!("expected a refusal")
        };
        refusal.text()
    };
    let key = Key([1; 16]);
    assert_eq!(
        refused(Time(NOW.0 - 61_000)),
        format!("order {key} was placed 1m1s ago, more than the 1m allowed: place a new order")
    );
    assert_eq!(
        refused(Time(NOW.0 + 61_000)),
        format!(
            "the borrower's clock was 1m1s ahead of the provider's when order {key} was placed, \
             more than the 1m allowed{CLOCK_REMEDY}"
        )
    );
}

#[test]
fn requester_must_be_signer_and_member() {
    let good = || reserve(order(1, Mode::Direct));
    let mut world = world();
    let by_another = Reserve { order: Signed::new(order(1, Mode::Direct), &signer(9)), ..good() };
    assert_eq!(code(&send_reserve(&mut world, by_another)), Some(Code::Malformed));
    let other = world.request(P, signer(9).id(), Request::Reserve(good())).unwrap();
    assert_eq!(code(&other), Some(Code::Malformed));
    let not_theirs = Reserve { endorsement: Endorsement::Member(credentials(id(P))), ..good() };
    assert_eq!(code(&send_reserve(&mut world, not_theirs)), Some(Code::NotAMember));
    for apart in [-31_000i64, 31_000] {
        let skewed = Reserve { now: Time(NOW.0.checked_add_signed(apart).unwrap()), ..good() };
        assert_eq!(code(&send_reserve(&mut world, skewed)), Some(Code::ClockSkew));
    }
    assert_eq!(world.used(P), 0);
    contract_in(send_reserve(&mut world, good()));
}

#[test]
fn seller_with_full_disk_makes_no_promises() {
    let mut world = world();
    let contract = contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
    let reserved = hold_in(send_reserve(&mut world, reserve(order(2, Mode::Hold))));
    world.input(P, Input::Storage { ok: false });
    assert_eq!(code(&send_reserve(&mut world, reserve(order(3, Mode::Direct)))), Some(Code::Storage));
    assert_eq!(code(&purchase(&mut world, 2, &reserved)), Some(Code::Storage));
    assert_eq!(code(&renew(&mut world, &contract, |_| {})), Some(Code::Storage));
    // Promises can still be released.
    assert_eq!(release(&mut world, id(C), id(C), 1), Some(Response::Released));
    world.input(P, Input::Storage { ok: true });
    contract_in(purchase(&mut world, 2, &reserved));
}

#[test]
fn repeat_gets_identical_response() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = world();
        let first = send_reserve(&mut world, reserve(order(1, mode)));
        world.advance(Span::secs(4), false);
        let again = Reserve { now: world.now, deadline: Span::secs(1), ..reserve(order(1, mode)) };
        assert_eq!(send_reserve(&mut world, again), first);
        assert_eq!(world.used(P), 1);
    }
}

#[test]
fn a_repeat_after_the_purchase_still_gets_the_hold() {
    let mut world = world();
    let first = send_reserve(&mut world, reserve(order(1, Mode::Hold)));
    let reserved = hold_in(first.clone());
    let contract = purchase(&mut world, 1, &reserved);
    assert_eq!(send_reserve(&mut world, reserve(order(1, Mode::Hold))), first);
    assert_eq!(purchase(&mut world, 1, &reserved), contract);
    assert_eq!(world.used(P), 1);
}

#[test]
fn a_refusal_is_remembered_for_twice_the_deadline() {
    let mut world = world();
    let large = || {
        let mut order = order(1, Mode::Direct);
        order.partition = cores(POOL);
        reserve(order)
    };
    contract_in(send_reserve(&mut world, reserve(order(2, Mode::Direct))));
    let first = send_reserve(&mut world, large());
    assert_eq!(code(&first), Some(Code::Unavailable));
    release(&mut world, id(C), id(C), 2);
    assert_eq!(
        send_reserve(&mut world, large()),
        first,
        "a repeat must get the same refusal, even if capacity is free now"
    );
    world.advance(Span::millis(9_999), false);
    assert_eq!(send_reserve(&mut world, large()), first);
    world.advance(Span::millis(1), false);
    contract_in(send_reserve(&mut world, large()));
}

#[test]
fn reused_key_with_other_content_is_refused() {
    let other = |key, mode| reserve(Order { term: Span::secs(60), ..order(key, mode) });
    let mut world = world();
    let reserved = hold_in(send_reserve(&mut world, reserve(order(1, Mode::Hold))));
    assert_eq!(code(&send_reserve(&mut world, other(1, Mode::Hold))), Some(Code::KeyReused));
    contract_in(purchase(&mut world, 1, &reserved));
    assert_eq!(code(&send_reserve(&mut world, other(1, Mode::Hold))), Some(Code::KeyReused));
    release(&mut world, id(C), id(C), 1);
    assert_eq!(code(&send_reserve(&mut world, other(1, Mode::Hold))), Some(Code::KeyReused));
    let mut large = order(2, Mode::Direct);
    large.partition = cores(9);
    send_reserve(&mut world, reserve(large));
    assert_eq!(code(&send_reserve(&mut world, other(2, Mode::Direct))), Some(Code::KeyReused));
}

#[test]
fn two_buyers_may_use_the_same_key() {
    let mut world = world();
    contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
    let theirs = Order { buyer: signer(9).id(), ..order(1, Mode::Direct) };
    let theirs = Reserve {
        endorsement: Endorsement::Member(credentials(signer(9).id())),
        order: Signed::new(theirs, &signer(9)),
        ..reserve(order(1, Mode::Direct))
    };
    contract_in(world.request(P, signer(9).id(), Request::Reserve(theirs)).unwrap());
    assert_eq!(world.used(P), 2);
}

#[test]
fn released_order_refuses_repeats() {
    let mut world = world();
    let reserved = hold_in(send_reserve(&mut world, reserve(order(1, Mode::Hold))));
    contract_in(send_reserve(&mut world, reserve(order(2, Mode::Direct))));
    for key in [1, 2] {
        assert_eq!(release(&mut world, id(C), id(C), key), Some(Response::Released));
        assert_eq!(release(&mut world, id(C), id(C), key), Some(Response::Released));
    }
    assert_eq!(code(&send_reserve(&mut world, reserve(order(1, Mode::Hold)))), Some(Code::Closed));
    assert_eq!(code(&send_reserve(&mut world, reserve(order(2, Mode::Direct)))), Some(Code::Closed));
    assert_eq!(code(&purchase(&mut world, 1, &reserved)), Some(Code::Closed));
    assert_eq!(world.used(P), 0);
}

#[test]
fn reserve_after_its_release_is_refused() {
    let mut world = world();
    assert_eq!(release(&mut world, id(C), id(C), 1), Some(Response::Released));
    assert_eq!(code(&send_reserve(&mut world, reserve(order(1, Mode::Direct)))), Some(Code::Closed));
    world.advance(Span::secs(10), false);
    contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
}

#[test]
fn only_the_parties_can_release() {
    let mut world = world();
    contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
    let other = signer(9).id();
    assert_eq!(code(&release(&mut world, other, id(C), 1).unwrap()), Some(Code::Malformed));
    assert_eq!(release(&mut world, other, other, 1), Some(Response::Released));
    assert_eq!(release(&mut world, other, id(P), 1), Some(Response::Released));
    assert_eq!(world.used(P), 1);
}

#[test]
fn pending_orders_per_buyer_are_limited() {
    let config = Config { pending_per_buyer: 2, ..Config::default() };
    let mut world = World::new(config);
    let first = contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
    hold_in(send_reserve(&mut world, reserve(order(2, Mode::Hold))));
    let refused = send_reserve(&mut world, reserve(order(3, Mode::Direct)));
    assert_eq!(code(&refused), Some(Code::Overloaded));
    // An active contract is no longer pending, and `Overloaded` is not remembered.
    world.input(P, Input::Manager(ToContract::Activated { contract: ContractId::from(first.digest()) }));
    contract_in(send_reserve(&mut world, reserve(order(3, Mode::Direct))));
    assert_eq!(code(&send_reserve(&mut world, reserve(order(4, Mode::Direct)))), Some(Code::Overloaded));
    release(&mut world, id(C), id(C), 2);
    contract_in(send_reserve(&mut world, reserve(order(4, Mode::Direct))));
}

#[test]
fn purchase_of_expired_hold_is_refused_before_timer_runs() {
    let mut world = world();
    let reserved = hold_in(send_reserve(&mut world, reserve(order(1, Mode::Hold))));
    // The node was busy, and its timer is overdue.
    world.now = world.now + Config::default().purchase_within;
    assert_eq!(code(&purchase(&mut world, 1, &reserved)), Some(Code::Expired));
    assert_eq!(world.used(P), 0);
}

#[test]
fn purchase_must_match_own_hold() {
    let mut world = world();
    let reserved = hold_in(send_reserve(&mut world, reserve(order(1, Mode::Hold))));
    contract_in(send_reserve(&mut world, reserve(order(2, Mode::Direct))));
    let other = hold_in(send_reserve(&mut world, reserve(order(3, Mode::Hold))));
    assert_eq!(code(&purchase(&mut world, 9, &reserved)), Some(Code::NotFound));
    assert_eq!(code(&purchase(&mut world, 1, &other)), Some(Code::KeyReused));
    assert_eq!(code(&purchase(&mut world, 2, &reserved)), Some(Code::KeyReused));
    world.advance(Span::secs(30), false);
    assert_eq!(code(&purchase(&mut world, 1, &reserved)), Some(Code::Expired));
}

#[test]
fn renewals_must_be_consecutive() {
    let mut world = world();
    let contract = contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
    let end = |world: &World| world.live(P)[0].end;
    let before = end(&world);
    assert_eq!(code(&renew(&mut world, &contract, |request| request.n = 0)), Some(Code::Malformed));
    assert_eq!(code(&renew(&mut world, &contract, |request| request.n = 2)), Some(Code::Malformed));
    let first = renew(&mut world, &contract, |_| {});
    assert!(matches!(first, Response::Renewed(_)), "{first:?}");
    assert_eq!(renew(&mut world, &contract, |_| {}), first);
    assert_eq!(end(&world), before + Span::secs(60));
    assert_eq!(code(&renew(&mut world, &contract, |request| request.term = Span::secs(61))), Some(Code::KeyReused));
    assert!(matches!(renew(&mut world, &contract, |request| request.n = 2), Response::Renewed(_)));
    assert_eq!(
        renew(&mut world, &contract, |_| {}),
        first,
        "a repeat must get the same response, even after the second renewal"
    );
    assert_eq!(end(&world), before + Span::secs(120));
}

#[test]
fn a_renewal_is_within_the_sellers_limits() {
    let mut world = world();
    let contract = contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
    let mut refused = |change: fn(&mut RenewalRequest)| code(&renew(&mut world, &contract, change));
    assert_eq!(refused(|request| request.ceiling = rate("0.19EUR/h")), Some(Code::PriceTooLow));
    assert_eq!(refused(|request| request.ceiling = rate("9USD/h")), Some(Code::CurrencyMismatch));
    assert_eq!(refused(|request| request.term = Span::ZERO), Some(Code::Malformed));
    assert_eq!(refused(|request| request.term = Span::secs(365 * 86_400)), Some(Code::TooLarge));
    assert_eq!(refused(|request| request.contract = kernel::Digest([1; 32])), Some(Code::NotFound));
}

#[test]
fn hourly_limit_ignores_repeats() {
    let mut world = World::new(Config { orders_per_hour: 3, ..Config::default() });
    let contract = contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
    release(&mut world, id(C), id(C), 1);
    hold_in(send_reserve(&mut world, reserve(order(2, Mode::Hold))));
    hold_in(send_reserve(&mut world, reserve(order(2, Mode::Hold))));
    assert_eq!(code(&renew(&mut world, &contract, |_| {})), Some(Code::Closed));
    let contract = contract_in(send_reserve(&mut world, reserve(order(3, Mode::Direct))));
    assert_eq!(code(&send_reserve(&mut world, reserve(order(4, Mode::Direct)))), Some(Code::Overloaded));
    assert_eq!(code(&renew(&mut world, &contract, |_| {})), Some(Code::Overloaded));
    assert_eq!(contract_in(send_reserve(&mut world, reserve(order(3, Mode::Direct)))), contract);
}

#[test]
fn release_wins_over_renewal() {
    let mut world = world();
    let contract = contract_in(send_reserve(&mut world, reserve(order(1, Mode::Direct))));
    assert!(matches!(renew(&mut world, &contract, |_| {}), Response::Renewed(_)));
    release(&mut world, id(C), id(C), 1);
    assert_eq!(code(&renew(&mut world, &contract, |_| {})), Some(Code::Closed));
    assert_eq!(code(&renew(&mut world, &contract, |request| request.n = 2)), Some(Code::Closed));
}

#[test]
fn eviction_notifies_buyer() {
    let mut world = world();
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    let allocation = *world.nodes[P].grants.keys().next().unwrap();
    world.input(P, Input::Manager(ToContract::Evict { allocation }));
    world.deliver_all();
    assert_eq!(world.ends(1), [EndReason::Released]);
    assert!(world.live(C).is_empty());
    assert!(world.live(P).is_empty());
    world.free();
    world.deliver_all();
    assert_eq!(world.used(P), 0);
    world.check_idle();
}

#[test]
fn foreign_release_does_not_cancel_notification() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    let allocation = *world.nodes[P].grants.keys().next().unwrap();
    world.input(P, Input::Manager(ToContract::Evict { allocation }));
    world.in_transit.clear();
    let other = signer(9).id();
    assert!(matches!(release(&mut world, other, id(C), 1), Some(Response::Refused(_))));
    assert_eq!(release(&mut world, other, other, 1), Some(Response::Released));
    assert_eq!(world.nodes[P].manager.unsettled(), 1, "the RELEASE to the buyer must still be pending");
    world.input(P, Input::Manager(ToContract::PeerUp { node: id(C) }));
    world.deliver_all();
    assert_eq!(world.ends(1), [EndReason::Released]);
}

#[test]
fn a_seller_without_proof_of_membership_promises_nothing() {
    let mut world = world();
    world.nodes[P].manager = non_member(2, Config::default());
    assert_eq!(code(&send_reserve(&mut world, reserve(order(1, Mode::Direct)))), Some(Code::Unavailable));
    assert_eq!(world.used(P), 0);
}

#[test]
fn pending_orders_of_all_buyers_are_limited() {
    let mut world = World::new(Config { pending: 2, ..Config::default() });
    let answers = [7, 8, 9].map(|number| {
        let buyer = signer(number);
        let theirs = Reserve {
            endorsement: Endorsement::Member(credentials(buyer.id())),
            order: Signed::new(Order { buyer: buyer.id(), ..order(1, Mode::Hold) }, &buyer),
            ..reserve(order(1, Mode::Hold))
        };
        code(&world.request(P, buyer.id(), Request::Reserve(theirs)).unwrap())
    });
    assert_eq!(answers, [None, None, Some(Code::Overloaded)]);
}

#[test]
fn only_the_last_ended_orders_are_remembered_and_shown() {
    let mut world = World::new(Config { max_keys: 3, ended_shown: 2, ..Config::default() });
    for (key, mode) in (1..=8).zip([Mode::Direct, Mode::Hold].into_iter().cycle()) {
        assert_eq!(code(&send_reserve(&mut world, reserve(order(key, mode)))), None);
        release(&mut world, id(C), id(C), key);
    }
    let seller = &world.nodes[P];
    assert_eq!(seller.tables.keys().filter(|(table, _)| *table == rear_proto::Table::Keys).count(), 3);
    assert_eq!((seller.manager.contracts().count(), seller.manager.reservations(world.now).count()), (2, 2));
    assert_eq!(code(&send_reserve(&mut world, reserve(order(8, Mode::Hold)))), Some(Code::Closed));
}

#[test]
fn only_the_last_early_releases_of_a_buyer_are_remembered() {
    let mut world = World::new(Config { max_refusals_per_buyer: 2, ..Config::default() });
    for key in 1..=3 {
        release(&mut world, id(C), id(C), key);
    }
    let answers = [1, 2, 3].map(|key| code(&send_reserve(&mut world, reserve(order(key, Mode::Direct)))));
    assert_eq!(answers, [None, Some(Code::Closed), Some(Code::Closed)]);
}
