//! The buyer: the responses that it accepts, its retries and its releases.

use kernel::{Key, Manager as _, OutgoingRequestId, RequestId, Span};
use manager_messages::{PeerOutcome, ToContract, ToRear};
use rear_proto::{
    Code, Contract, Mode, Order, Refusal, Request, Reserved, Response, Signed, Signer, Trace,
    message::{EndReason, Release},
};

use super::{samples::*, world::*};
use crate::{Config, Effect, Input, Manager};

fn outcomes(world: &World) -> Vec<PeerOutcome> {
    let outcome = |effect: &Effect| match effect {
        Effect::Rear(ToRear::PeerObserved { outcome, .. }) => Some(*outcome),
        _ => None,
    };
    world.nodes[C].effects.iter().filter_map(outcome).collect()
}

/// Returns the names of all messages in transit.
fn message_names(world: &World) -> Vec<&'static str> {
    let name = |message: &Message| match message {
        Message::Request { request, .. } => request.name(),
        Message::Response { .. } => "answer",
    };
    world.in_transit.iter().map(name).collect()
}

/// Changes the seller's response before the buyer receives it.
fn with_response(mode: Mode, change: impl FnOnce(Response) -> Response) -> World {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, mode));
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message);
    let Some(Message::Response { to, starts, request_id, answer }) = world.in_transit.pop_front() else {
        panic!("no response")
    };
    world.deliver(Message::Response { to, starts, request_id, answer: change(answer) });
    world
}

fn sign_changed(answer: Response, by: &Signer, change: impl FnOnce(&mut Contract)) -> Response {
    let Response::Contract(signed) = answer else { panic!("{answer:?}") };
    let mut contract = signed.claimed().cloned().unwrap();
    change(&mut contract);
    Response::Contract(Signed::new(contract, by))
}

#[test]
fn invalid_contract_is_refused_and_released() {
    type Change = fn(Response) -> Response;
    let changes: [(&str, Change); 9] = [
        ("signed by another", |answer| sign_changed(answer, &signer(9), |_| {})),
        ("at a higher price", |answer| sign_changed(answer, &signer(2), |contract| contract.price = rate("0.3EUR/h"))),
        ("with a longer term", |answer| {
            sign_changed(answer, &signer(2), |contract| contract.term = contract.term.plus(Span::millis(1)))
        }),
        ("with a term of zero", |answer| sign_changed(answer, &signer(2), |contract| contract.term = Span::ZERO)),
        ("with a longer time to activate", |answer| {
            sign_changed(answer, &signer(2), |contract| contract.activate_within = Span::secs(11))
        }),
        ("started late", |answer| {
            sign_changed(answer, &signer(2), |contract| contract.start = contract.start + Span::secs(61))
        }),
        ("with another node's endorsement", |answer| {
            sign_changed(answer, &signer(2), |contract| {
                contract.endorsement = rear_proto::Endorsement::Member(credentials(id(C)));
            })
        }),
        ("for another order", |answer| {
            sign_changed(answer, &signer(2), |contract| {
                let order = Order { key: Key([8; 16]), ..contract.order.claimed().cloned().unwrap() };
                contract.order = Signed::new(order, &signer(1));
            })
        }),
        ("of another response type", |_| Response::Released),
    ];
    for (what, change) in changes {
        let mut world = with_response(Mode::Direct, change);
        assert_eq!(world.refusals(1), [Code::Malformed], "{what}");
        assert_eq!(outcomes(&world), [PeerOutcome::Failed], "{what}");
        assert_eq!(message_names(&world), ["RELEASE"], "{what}");
        assert!(world.nodes[C].ledger.is_empty(), "{what}");
        world.deliver_all();
        assert_eq!(world.used(P), 0, "{what}");
        world.check_idle();
    }
}

#[test]
fn invalid_hold_is_refused_and_released() {
    let mut world = with_response(Mode::Hold, |answer| {
        let Response::Reserved(signed) = answer else { panic!("{answer:?}") };
        let reserved = Reserved { price: rate("9EUR/h"), ..signed.claimed().cloned().unwrap() };
        Response::Reserved(Signed::new(reserved, &signer(2)))
    });
    assert_eq!(world.refusals(1), [Code::Malformed]);
    world.deliver_all();
    world.check_idle();
}

#[test]
fn contract_in_place_of_a_hold_is_refused() {
    let world = with_response(Mode::Hold, |answer| {
        let Response::Reserved(signed) = answer else { panic!("{answer:?}") };
        let reserved = signed.claimed().cloned().unwrap();
        let contract = Contract {
            order: reserved.order,
            held: None,
            price: reserved.price,
            start: reserved.at,
            term: reserved.term,
            activate_within: Span::secs(10),
            backed_by: None,
            tunnel_key: [1; 32],
            endorsement: rear_proto::Endorsement::Member(credentials(id(P))),
            away: Span::ZERO,
            firm_for: None,
            notice: None,
        };
        Response::Contract(Signed::new(contract, &signer(2)))
    });
    assert_eq!(world.refusals(1), [Code::Malformed]);
}

#[test]
fn lost_request_is_retried_with_same_key() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    world.in_transit.clear();
    world.advance(Span::secs(4), false);
    assert_eq!(message_names(&world), ["RESERVE_FLAVOUR"]);
    world.deliver_all();
    assert_eq!(world.live(C).len(), 1);
    assert_eq!(world.steps(C).len(), 2, "each step must be recorded once");
    world.check_idle();
}

#[test]
fn lost_response_is_repeated() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message);
    world.in_transit.clear();
    world.advance(Span::secs(4), false);
    world.deliver_all();
    assert_eq!(world.live(C)[0].digest, world.live(P)[0].digest);
    assert_eq!(world.used(P), 1);
}

#[test]
fn unresponsive_seller_gets_release() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = World::new(Config::default());
        world.buy(order_plan(id(P), 1, mode));
        let message = world.in_transit.pop_front().unwrap();
        world.deliver(message);
        world.in_transit.clear();
        world.advance(Span::millis(2_600), false);
        world.in_transit.clear();
        world.advance(Span::millis(6_000), false);
        assert_eq!(world.refusals(1), [Code::Timeout]);
        assert_eq!(outcomes(&world), [PeerOutcome::Silent]);
        assert_eq!(world.used(P), 1);
        world.deliver_all();
        assert_eq!(world.used(P), 0);
        world.check_idle();
    }
}

#[test]
fn unanswered_purchase_is_released() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Hold));
    world.deliver_all();
    world.purchase(1);
    for _ in 0..8 {
        world.advance(Span::secs(1), false);
        world.in_transit.retain(|message| matches!(message, Message::Request { request: Request::Release(_), .. }));
    }
    assert_eq!(world.refusals(1), [Code::Timeout]);
    world.deliver_all();
    world.check_idle();
}

#[test]
fn a_node_without_membership_or_disk_buys_nothing() {
    let mut world = World::new(Config::default());
    world.input(C, Input::Storage { ok: false });
    world.buy(order_plan(id(P), 1, Mode::Direct));
    assert_eq!(world.refusals(1), [Code::Storage]);
    world.input(C, Input::Storage { ok: true });
    world.nodes[C].manager = non_member(1, Config::default());
    world.buy(order_plan(id(P), 2, Mode::Direct));
    assert_eq!(world.refusals(2), [Code::NotAMember]);
    world.buy(order_plan(id(C), 3, Mode::Direct));
    assert_eq!(world.refusals(3), [Code::Malformed]);
    assert!(world.in_transit.is_empty());
}

#[test]
fn a_key_is_used_once() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    // Repeating the same request has no effect.
    world.buy(order_plan(id(P), 1, Mode::Direct));
    assert_eq!(world.in_transit.len(), 1);
    world.deliver_all();
    world.end(1);
    world.deliver_all();
    world.buy(order_plan(id(P), 1, Mode::Direct));
    assert_eq!(world.refusals(1), [Code::Closed]);
}

#[test]
fn contract_is_released_when_disk_is_full() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    world.input(C, Input::Storage { ok: false });
    world.deliver_all();
    assert_eq!(world.refusals(1), [Code::Storage]);
    world.check_idle();
}

#[test]
fn seller_can_release_at_any_stage() {
    let seller_ends = |world: &mut World, reason: EndReason| {
        let release = Release { key: Key([1; 16]), buyer: id(C), reason, vacate: false, withdraw_standby: false };
        assert_eq!(world.request(C, id(P), Request::Release(release)), Some(Response::Released));
    };
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    seller_ends(&mut world, EndReason::Released);
    assert_eq!((world.refusals(1), world.ends(1)), (vec![Code::Closed], vec![]));

    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Hold));
    world.deliver_all();
    seller_ends(&mut world, EndReason::Expired);
    assert_eq!((world.refusals(1), world.ends(1)), (vec![], vec![EndReason::Expired]));

    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    seller_ends(&mut world, EndReason::Lost);
    assert_eq!((world.refusals(1), world.ends(1)), (vec![], vec![EndReason::Lost]));
    assert_eq!(world.routers(C), (1, 1));
    assert_eq!(world.view(C, contract).reason, Some(EndReason::Lost));
    // A RELEASE from any other node has no effect.
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    let release = Release {
        key: Key([1; 16]),
        buyer: id(C),
        reason: EndReason::Released,
        vacate: false,
        withdraw_standby: false,
    };
    assert_eq!(world.request(C, signer(9).id(), Request::Release(release)), Some(Response::Released));
    assert_eq!(world.live(C).len(), 1);
}

#[test]
fn keepalive_for_pending_order_is_not_dead() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message);
    let answer = world.in_transit.pop_front().unwrap();
    let contract = world.live(P)[0].id;
    let keepalive = rear_proto::message::Keepalive { contracts: vec![contract], shares: Vec::new() };
    let dead = world.request(C, id(P), Request::Keepalive(keepalive.clone()));
    assert_eq!(dead, Some(Response::Dead(vec![])));
    world.end(1);
    assert_eq!(world.request(C, id(P), Request::Keepalive(keepalive)), Some(Response::Dead(vec![contract])));
    drop(answer);
}

#[test]
fn refused_renewal_is_reported_once() {
    let config = Config { max_total_term: Span::secs(400), ..Config::default() };
    let mut world = World::new(config);
    let mut plan = order_plan(id(P), 1, Mode::Direct);
    (plan.renew, plan.term) = (true, Span::secs(300));
    world.buy(plan);
    world.deliver_all();
    let contract = world.live(C)[0].id;
    world.activate(contract);
    world.run(Span::secs(299));
    let refused = |effect: &&Effect| matches!(effect, Effect::Rear(ToRear::NotRenewed { .. }));
    assert_eq!(world.nodes[C].effects.iter().filter(refused).count(), 1);
    world.run(Span::secs(2));
    assert_eq!(world.ends(1), [EndReason::Expired]);
    world.check_idle();
}

#[test]
fn unanswered_renewal_is_retried() {
    let mut world = World::new(Config::default());
    let mut plan = order_plan(id(P), 1, Mode::Direct);
    (plan.renew, plan.term) = (true, Span::secs(120));
    world.buy(plan);
    world.deliver_all();
    let contract = world.live(C)[0].id;
    world.activate(contract);
    world.run(Span::secs(75));
    // The renewal is granted, but its response is lost.
    world.advance(Span::secs(5), false);
    while let Some(at) = world.in_transit.iter().position(|message| matches!(message, Message::Request { .. })) {
        let message = world.in_transit.remove(at).unwrap();
        world.deliver(message);
    }
    world.in_transit.clear();
    assert_eq!((world.view(C, contract).renewals, world.view(P, contract).renewals), (0, 1));
    world.run(Span::secs(20));
    assert_eq!((world.view(C, contract).renewals, world.view(P, contract).renewals), (1, 1));
    assert_eq!(world.view(C, contract).end, world.view(P, contract).end);
}

/// A single buyer that has sent RESERVE, and the number of that request.
fn buyer_with_request() -> (Manager, OutgoingRequestId) {
    let mut buyer = member(1, Config::default());
    let mut out = Vec::new();
    let wish = Box::new(order_plan(id(P), 1, Mode::Direct));
    buyer.handle(NOW, Input::Manager(ToContract::Start { request: RequestId(1), wish, trace: Trace::None }), &mut out);
    (buyer, last_request(&out).unwrap().0)
}

/// Returns the last request among the effects: its number and its name.
fn last_request(effects: &[Effect]) -> Option<(OutgoingRequestId, &'static str)> {
    let last_request_id = |effect: &Effect| match effect {
        Effect::SendRequest { request_id, request, .. } => Some((*request_id, request.name())),
        _ => None,
    };
    effects.iter().rev().find_map(last_request_id)
}

fn respond(buyer: &mut Manager, request_id: OutgoingRequestId, answer: Result<Response, Refusal>) -> Vec<Effect> {
    let mut out = Vec::new();
    buyer.handle(NOW + Span::secs(4), Input::PeerResponse { request_id, from: id(P), answer }, &mut out);
    out
}

fn refused(effects: &[Effect]) -> Option<Code> {
    let refusal = |effect: &Effect| match effect {
        Effect::Rear(ToRear::Refused { refusal, .. }) => Some(refusal.code()),
        _ => None,
    };
    effects.iter().find_map(refusal)
}

#[test]
fn refusal_ends_request_at_once() {
    for code in [Code::Unavailable, Code::Overloaded, Code::PriceTooLow] {
        // A refusal comes from the seller, or from this node because it did not reach the seller; that one says
        // nothing about the offer.
        let reported = if code == Code::Unavailable { Code::Timeout } else { code };
        for (response, expected) in [(Ok(Response::Refused(code.into())), code), (Err(code.into()), reported)] {
            let (mut buyer, request_id) = buyer_with_request();
            let out = respond(&mut buyer, request_id, response);
            assert_eq!((refused(&out), last_request(&out)), (Some(expected), None));
        }
    }
}

#[test]
fn busy_seller_is_retried_after_its_delay() {
    let busy = |after| Refusal::new(Code::Overloaded, "too much at once").retry_after(after);
    let soon = busy(Span::millis(250));
    for response in [Ok(Response::Refused(soon.clone())), Err(soon)] {
        let (mut buyer, mut request_id) = buyer_with_request();
        // A request that the seller was too busy for does not count as one of the two tries.
        for _ in 0..3 {
            let out = respond(&mut buyer, request_id, response.clone());
            assert_eq!((refused(&out), last_request(&out)), (None, None));
            let mut out = Vec::new();
            buyer.wake(NOW + Span::millis(4250), &mut out);
            request_id = last_request(&out).unwrap().0;
        }
        let out = respond(&mut buyer, request_id, Err(busy(Span::secs(10))));
        assert_eq!(refused(&out), Some(Code::Overloaded), "a response after the deadline is of no use");
    }
    let (mut buyer, request_id) = buyer_with_request();
    respond(&mut buyer, request_id, Err(busy(Span::ZERO)));
    let mut out = Vec::new();
    buyer.wake(NOW + Span::millis(4010), &mut out);
    assert_eq!(last_request(&out), None, "a buyer must pause before it retries, even if the seller asks for no delay");
}

#[test]
fn unreadable_response_leads_to_release() {
    let (mut buyer, request_id) = buyer_with_request();
    let out = respond(&mut buyer, request_id, Err(Code::Malformed.into()));
    assert_eq!(refused(&out), Some(Code::Malformed));
    assert_eq!(last_request(&out).unwrap().1, "RELEASE");
}

#[test]
fn refused_retry_leads_to_release() {
    let (mut buyer, first) = buyer_with_request();
    let mut out = Vec::new();
    buyer.wake(NOW + Span::millis(3_600), &mut out);
    let (second, name) = last_request(&out).unwrap();
    assert_eq!(name, "RESERVE_FLAVOUR");
    // The first try's refusal has no effect as long as the second may still be granted.
    let refusal = || Ok(Response::Refused(Code::Storage.into()));
    assert!(respond(&mut buyer, first, refusal()).is_empty());
    let out = respond(&mut buyer, second, refusal());
    assert_eq!(refused(&out), Some(Code::Storage));
    assert_eq!(last_request(&out).unwrap().1, "RELEASE");
}

#[test]
fn late_contract_is_released() {
    let mut world = World::new(Config::default());
    let mut plan = order_plan(id(P), 1, Mode::Direct);
    plan.activate_within = Some(Span::secs(1));
    world.buy(plan);
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message);
    world.advance(Span::millis(1000), false);
    let at = world.in_transit.iter().position(|message| matches!(message, Message::Response { .. })).unwrap();
    let late = world.in_transit.remove(at).unwrap();
    world.deliver(late);
    assert_eq!(world.refusals(1), [Code::Timeout]);
    assert!(world.live(C).is_empty());
    world.deliver_all();
    world.check_idle();
}

#[test]
fn unexpected_grant_is_released() {
    let (mut buyer, request_id) = buyer_with_request();
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    let contract = world.nodes[C].ledger.iter().find(|row| row.table == rear_proto::Table::Contracts).unwrap();
    let record: crate::record::ContractRecord =
        rear_proto::record::decode(contract.table, contract.value.as_ref().unwrap()).unwrap();
    // The buyer gave up the request and its RELEASE was answered; then the grant arrives for a request that is
    // already forgotten.
    let out = respond(&mut buyer, request_id, Ok(Response::Refused(Code::Unavailable.into())));
    assert_eq!(refused(&out), Some(Code::Unavailable));
    for request_id in [request_id, OutgoingRequestId(99)] {
        let mut buyer = member(1, Config::default());
        let out = respond(&mut buyer, request_id, Ok(Response::Contract(record.contract.clone())));
        assert_eq!(last_request(&out).map(|(_, name)| name), Some("RELEASE"));
        assert_eq!(out.len(), 1);
    }
    // A contract over another node's order is ignored.
    let mut other = member(9, Config::default());
    assert!(respond(&mut other, OutgoingRequestId(1), Ok(Response::Contract(record.contract))).is_empty());
}

#[test]
fn an_order_is_sent_at_most_as_often_as_the_limit_allows() {
    let mut world = World::new(Config { tries: 3, ..Config::default() });
    world.cut = Some((C, P));
    world.buy(order_plan(id(P), 1, Mode::Direct));
    world.run(Span::secs(30));
    let sent = world.sent_requests.iter().filter(|(.., request)| matches!(request, Request::Reserve(_)));
    assert_eq!((sent.count(), world.refusals(1)), (3, vec![Code::Timeout]));
}
