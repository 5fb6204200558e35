//! Trade across a border: valid endorsements, the rights of partners, and the facts hidden from them.

use kernel::{Key, Span};
use manager_messages::{NextHop, PeerOutcome, ToContract, ToRear};
use rear_proto::{
    Code, Endorsement, Mode, Order, Refusal, Request, Response,
    local::Caller,
    membership::Role,
    message::{EndReason, Release},
};

use super::{chain_world::*, samples::*, world::*};
use crate::{
    Config, Effect, Input,
    record::{ContractRecord, HoldRecord, OrderName},
    relay,
};

fn code(answer: Option<Response>) -> Option<Code> {
    if let Some(Response::Refused(refusal)) = answer { Some(refusal.code()) } else { None }
}

/// Returns the first request of this kind from one node to another.
fn sent_request(world: &World, from: usize, to: usize, kind: fn(&Request) -> bool) -> Request {
    let mut sent_request =
        world.sent_requests.iter().filter(|(by, of, request)| (*by, *of) == (from, to) && kind(request));
    sent_request.next().unwrap().2.clone()
}

fn is_reserve(request: &Request) -> bool {
    matches!(request, Request::Reserve(_))
}

#[test]
fn order_from_non_partner_domain_is_refused() {
    for gone in [SP, P4] {
        let mut world = chain();
        world.input(gone, Input::Manager(ToContract::Partners([].into())));
        world.buy(order_plan(id(SC), 1, Mode::Direct));
        world.deliver_all();
        assert_eq!(world.refusals(1), [Code::Unavailable]);
        assert_eq!(world.used(P4), 0);
        world.check_chain();
    }
}

#[test]
fn contract_endorsed_by_non_partner_is_released() {
    for gone in [C, SC] {
        let mut world = chain();
        world.input(gone, Input::Manager(ToContract::Partners([].into())));
        world.buy(order_plan(id(SC), 1, Mode::Direct));
        world.run(Span::secs(1));
        assert_eq!(world.refusals(1).len(), 1);
        assert_eq!(world.used(P4), 0);
        world.check_chain();
    }
}

#[test]
fn a_partner_is_endorsed_by_its_own_domain() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Direct));
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message);
    let Request::Reserve(mut reserve) = sent_request(&world, SC, SP, is_reserve) else { panic!("no RESERVE") };
    let order = reserve.order.open(&id(SC)).unwrap().clone();
    // Beta's own endorsement counts in beta, but not for orders from alpha.
    let key = order.tunnel_key;
    let proof = proof(BETA, id(SP), Role::Supernode);
    reserve.endorsement = Endorsement::vouch(key, proof, &signer(SP as u8 + 1));
    assert_eq!(code(world.request(SP, id(SC), Request::Reserve(reserve))), Some(Code::NotAMember));
}

#[test]
fn suspended_partner_can_release_but_not_order() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.suspended = true;
    let reserve = sent_request(&world, SC, SP, is_reserve);
    assert_eq!(code(world.request(SP, id(SC), reserve)), Some(Code::NotAMember));
    let key = world.live(SP).into_iter().find(|view| view.buyer == id(SC)).unwrap().key;
    let release = Release { key, buyer: id(SC), reason: EndReason::Released, vacate: false, withdraw_standby: false };
    world.request(SP, id(SC), Request::Release(release));
    world.run(Span::secs(30));
    assert!([C, SC, SP, P4].iter().all(|node| world.live(*node).is_empty()));
    world.check_chain();
}

#[test]
fn only_a_supernode_trades_with_a_partner() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    let reserve = sent_request(&world, SP, P4, is_reserve);
    let ticket = kernel::Ticket(u64::MAX);
    for caller in [
        Caller::Partner { domain: domain(ALPHA), on: true },
        Caller::Visitor { domain: domain(ALPHA) },
        Caller::Stranger,
    ] {
        let mut out = Vec::new();
        let request = Box::new(reserve.clone());
        let input = Input::PeerRequest { ticket, from: id(SP), caller, request, trace: rear_proto::Trace::None };
        kernel::Manager::handle(&mut world.nodes[P4].manager, NOW, input, &mut out);
        assert!(
            matches!(&out[..], [Effect::Reply { answer: Response::Refused(refusal), .. }] if refusal.code() == Code::NotAMember)
        );
    }
}

#[test]
fn supernodes_trade_directly_across_border() {
    let mut world = chain();
    world.nodes[SP].next_hop = None;
    world.nodes[SC].next_hop = None;
    let request = kernel::RequestId(1);
    let buy = Input::Manager(ToContract::Start {
        request,
        wish: Box::new(order_plan(id(SP), 1, Mode::Direct)),
        trace: rear_proto::Trace::None,
    });
    world.input(SC, buy);
    world.deliver_all();
    let [view] = &world.live(SP)[..] else { panic!("{:?}", world.nodes[SC].effects) };
    assert!(world.nodes[SP].manager.is_abroad(&view.id));
    assert!(world.nodes[SC].manager.is_abroad(&view.id));
    assert_eq!(world.routers(SP).0, 1);
}

#[test]
fn relay_for_partner_supernode_marks_provider_contract_cross_domain() {
    let mut world = chain();
    // The buyer is the partner's supernode: SP orders from P4 for SC.
    world.nodes[SC].next_hop = None;
    let request = kernel::RequestId(1);
    let buy = Input::Manager(ToContract::Start {
        request,
        wish: Box::new(order_plan(id(SP), 1, Mode::Direct)),
        trace: rear_proto::Trace::None,
    });
    world.input(SC, buy);
    world.deliver_all();
    assert_eq!([SC, SP, P4].map(|node| world.live(node).len()), [1, 2, 1]);
    assert!(world.nodes[P4].manager.is_abroad(&world.live(P4)[0].id));
}

#[test]
fn endorsement_is_replaced_only_at_the_border() {
    let key = [7; 32];
    let own = proof(ALPHA, id(SC), Role::Supernode);
    let signer = signer(SC as u8 + 1);
    let member = Endorsement::Member(credentials(id(C)));
    let foreign = Endorsement::vouch(key, proof(BETA, id(SP), Role::Supernode), &super::samples::signer(SP as u8 + 1));
    let vouched = Endorsement::vouch(key, own.clone(), &signer);
    for (held, leaves, passed) in
        [(&member, false, &vouched), (&member, true, &vouched), (&foreign, false, &foreign), (&foreign, true, &vouched)]
    {
        assert_eq!(&relay::endorse(held, key, leaves, &own, &signer), passed, "leaves: {leaves}");
    }
}

#[test]
fn relay_order_is_derived_from_received_order() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Direct));
    let Request::Reserve(reserve) = sent_request(&world, C, SC, is_reserve) else { panic!("no RESERVE") };
    let front: Order = reserve.order.claimed().cloned().unwrap();
    let next_hop = NextHop {
        seller: party(id(SP)),
        flavour: kernel::FlavourId([9; 16]),
        margin: "2.5%".parse().unwrap(),
        abroad: true,
    };
    let own = relay::order(&front, id(SC), &next_hop);
    assert_eq!(own, relay::order(&front, id(SC), &next_hop));
    assert_eq!(own.ceiling, rate("0.243902EUR/h"), "must be 0.25 without the margin, rounded down");
    assert_eq!(
        (own.placed, own.epoch, own.partition, own.tunnel_key),
        (front.placed, front.epoch, front.partition, front.tunnel_key)
    );
    let keys = [
        own.key,
        relay::order(&Order { key: Key([2; 16]), ..front.clone() }, id(SC), &next_hop).key,
        relay::order(&Order { buyer: id(P4), ..front.clone() }, id(SC), &next_hop).key,
        relay::order(&front, id(C), &next_hop).key,
        relay::order(&front, id(SC), &NextHop { seller: party(id(P4)), ..next_hop.clone() }).key,
    ];
    assert_eq!(std::collections::BTreeSet::from(keys).len(), keys.len());
    assert_eq!(own.key, relay::order(&front, id(SC), &NextHop { flavour: front.flavour, ..next_hop }).key);
}

#[test]
fn the_price_along_a_chain_stays_within_the_ceiling() {
    for (ceiling, refused) in [("0.20705EUR/h", None), ("0.207049EUR/h", Some(Code::PriceTooLow))] {
        let mut world = chain();
        let mut plan = order_plan(id(SC), 1, Mode::Direct);
        plan.ceiling = rate(ceiling);
        world.buy(plan);
        world.run(Span::secs(1));
        assert_eq!(world.refusals(1).first().copied(), refused, "{ceiling}");
        assert_eq!(world.used(P4), u64::from(refused.is_none()));
        world.check_chain();
    }
}

#[test]
fn order_loop_is_refused() {
    let mut world = chain();
    world.nodes[SP].next_hop = Some((SC, Default::default()));
    world.buy(order_plan(id(SC), 1, Mode::Direct));
    world.deliver_all();
    assert_eq!(world.refusals(1), [Code::LoopDetected]);
    assert!(world.sent_requests.iter().all(|(from, ..)| *from != SP));
    world.check_chain();
}

#[test]
fn each_hop_reserves_time_to_respond() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Direct));
    world.deliver_all();
    let deadline = |from: usize, to: usize| {
        let Request::Reserve(reserve) = sent_request(&world, from, to, is_reserve) else { panic!("no RESERVE") };
        reserve.deadline
    };
    let margin = Config::default().hop_margin;
    assert_eq!(deadline(SC, SP).plus(margin), deadline(C, SC));
    assert_eq!(deadline(SP, P4).plus(margin), deadline(SC, SP));
}

#[test]
fn supernode_has_higher_pending_limit() {
    let config = Config { pending_per_buyer: 2, pending_per_partner: 3, ..Config::default() };
    let mut world = World::chain(config);
    let three = [1, 2, 3].map(|key| {
        let mut plan = order_plan(id(SC), key, Mode::Hold);
        plan.partition.cpu = kernel::Quantity::units(1);
        world.buy(plan);
        world.deliver_all();
        world.refusals(key).first().copied()
    });
    // For its supernode, C is a single buyer.
    assert_eq!(three, [None, None, Some(Code::Overloaded)]);
    // The buyer at SP and P4 is a supernode, and may have one more than a plain buyer.
    let config = Config { pending_per_buyer: 2, pending_per_partner: 3, ..Config::default() };
    let mut world = World::chain(config);
    world.set_config(SC, Config { pending_per_buyer: 9, ..Config::default() });
    let four = [1, 2, 3, 4].map(|key| {
        world.buy(order_plan(id(SC), key, Mode::Hold));
        world.deliver_all();
        world.refusals(key).first().copied()
    });
    assert_eq!(four, [None, None, None, Some(Code::Overloaded)]);
}

#[test]
fn supernode_has_higher_hourly_limit() {
    let config = Config { orders_per_hour: 1, orders_per_hour_per_partner: 2, ..Config::default() };
    let mut world = World::chain(config);
    world.set_config(SC, Config::default());
    let three = [1, 2, 3].map(|key| {
        world.buy(order_plan(id(SC), key, Mode::Direct));
        world.deliver_all();
        world.refusals(key).first().copied()
    });
    assert_eq!(three, [None, None, Some(Code::Overloaded)]);
}

#[test]
fn only_the_unreachable_neighbour_is_rated_failed() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    world.run(Span::secs(30));
    world.cut = Some((SC, SP));
    world.run(Span::secs(130));
    let rated_failed = |node: usize| {
        let effects = world.nodes[node].effects.iter();
        let rated_failed = effects.filter_map(|effect| match effect {
            Effect::Rear(ToRear::PeerObserved { peer, outcome: PeerOutcome::Failed }) => Some(*peer),
            _ => None,
        });
        rated_failed.collect::<Vec<_>>()
    };
    assert_eq!(rated_failed(SC), [id(SP)]);
    assert_eq!(rated_failed(SP), [id(SC)]);
}

#[test]
fn contract_forgotten_by_next_hop_is_lost_for_requester() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    world.nodes[SP].tables.clear();
    world.nodes[SP].grants.clear();
    world.crash(SP);
    world.run(Span::secs(30));
    let reason = |node: usize, buyer: usize| {
        let view = world.nodes[node].manager.contracts().find(|view| view.buyer == id(buyer)).unwrap();
        view.reason
    };
    assert_eq!(reason(SC, SC), Some(EndReason::Forgotten));
    assert_eq!((reason(SC, C), reason(C, C)), (Some(EndReason::Lost), Some(EndReason::Lost)));
    assert_eq!(reason(P4, SP), Some(EndReason::Forgotten));
}

#[test]
fn refusal_hides_nodes_behind_border() {
    for code in Code::ALL.iter().filter(|code| **code != Code::Evicted) {
        let inner = Refusal::new(*code, "12D3KooWsecret at /ip4/10.0.0.1 is full").retry_after(Span::secs(3));
        let outer = relay::anonymised(&inner);
        assert!(!outer.text().contains("secret"), "{code}");
        assert_eq!(outer.retry_after, Some(Span::secs(3)));
        assert!(!matches!(outer.code(), Code::Malformed | Code::KeyReused | Code::NotAMember | Code::ClockSkew));
    }
}

#[test]
fn reason_for_an_eviction_crosses_the_border() {
    let refusal = Refusal::new(Code::Evicted, "too loud");
    assert_eq!(relay::anonymised(&refusal), refusal);
}

#[test]
fn records_keep_their_encoding() {
    use rear_proto::{Table, record::decode, wire::codec};
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Hold);
    let tables = &world.nodes[P].tables;
    let mut seen = 0;
    for ((table, key), value) in tables {
        let (_, body) = value.split_first_chunk::<2>().unwrap();
        // The last two fields say that the other party is in this domain, and that this node is no relay.
        let row = |body: Vec<u8>| [&[2, 0], &body[..], &[0, 0]].concat();
        match table {
            Table::Contracts => {
                let now: ContractRecord = codec::decode(body).unwrap();
                let ContractRecord { contract, side, peer, since, renew, was_active, end, .. } = now.clone();
                let bytes = row(codec::encode(&(contract, side, peer, since, renew, was_active, end)));
                assert_eq!(decode::<ContractRecord>(*table, &bytes), Ok(now));
            }
            Table::Reservations => {
                let now: HoldRecord = codec::decode(body).unwrap();
                let HoldRecord { reserved, side, peer, renew, lapses, purchased, end, .. } = now.clone();
                let bytes = row(codec::encode(&(reserved, side, peer, renew, lapses, purchased, end)));
                assert_eq!(decode::<HoldRecord>(*table, &bytes), Ok(now));
                assert!(OrderName::from_bytes(key).is_some());
            }
            _ => continue,
        }
        seen += 1;
    }
    assert_eq!(seen, 2);
}
