//! Tests with a malicious partner: invalid responses and requests of its supernode must be refused, lower its rating
//! and cause no loss to other nodes; another partner sells instead.

use agent::Command;
use kernel::{Digest, FlavourId, Rng, Span};
use orchestrator::Phase;
use rear_proto::{
    Contract, Endorsement, Money, Request, Response, Signed, Signer,
    contract::EndorsedKey,
    fabric::FabricRequest,
    message::{Keepalive, Release},
};
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    domains::{alike, node, open, supernode},
    make::{id, intent, offer, resources},
    message_filter::{MessageFilter, change_requests, change_responses},
};

const SC: NodeNo = 0;
const C: NodeNo = 1;
const SP: NodeNo = 2;
const P: NodeNo = 3;
const SG: NodeNo = 4;
const G: NodeNo = 5;
const TERM: Span = Span::secs(300);

/// Creates a borrower's domain with two partners; the malicious one has the better offer.
fn world(seed: u64) -> World {
    let small_offer = offer(resources("1500m", "192Mi"));
    let mut cheap = small_offer.clone();
    cheap.price.amount = Money(small_offer.price.amount.0 / 2);
    let plans = [
        vec![supernode(), node()],
        vec![supernode(), node().offering(cheap)],
        vec![supernode(), node().offering(small_offer)],
    ];
    let mut world = World::of_domains(seed, Faults::default(), alike(&open(), plans));
    world.watch_borders();
    world.partner(SC, SP);
    world.partner(SC, SG);
    world.settle_in();
    world
}

fn phase(world: &World, number: u64) -> Phase {
    world.managers_of(C).orchestrator.intent(&id(number)).unwrap().phase
}

fn provider(world: &World, number: u64) -> Option<NodeNo> {
    let contract = world.managers_of(C).orchestrator.intent(&id(number)).unwrap().workloads[0].contract?;
    Some(world.provider_of(C, contract)?.0)
}

fn score(world: &World, at: NodeNo, of: NodeNo) -> u32 {
    let of = world.id(of);
    let rating = world.managers_of(at).rear.ratings().find(|(node, _)| *node == of);
    rating.map_or(500, |(_, rating)| rating.score_millis())
}

/// Checks that the intent runs at the honest partner while `filter` changes the other's messages, and that nothing is
/// left at the malicious one.
#[track_caller]
fn check(seed: u64, filter: Option<Box<dyn MessageFilter>>, rated: bool) {
    let mut world = world(seed);
    world.set_message_filter(filter);
    world.submit(C, id(1), intent("web", 1, TERM));
    world.run(Span::secs(20));
    if (phase(&world, 1), provider(&world, 1)) != (Phase::Running, Some(G)) {
        let view = world.managers_of(C).orchestrator.intent(&id(1));
        world.fail(format!("the intent must run at the honest partner: {view:#?}"));
    }
    let liar_score = score(&world, SC, SP);
    let honest_score = score(&world, SC, SG);
    assert!(
        !rated || liar_score < honest_score,
        "the malicious partner must have the lower rating: {liar_score} and {honest_score}"
    );
    // Neither other nodes nor the provider behind the malicious supernode lose anything.
    world.run(Span::secs(20));
    let books = |node: NodeNo| world.managers_of(node).rear.books().all(|book| book.taken.is_zero());
    assert!(books(P));
    world.set_message_filter(None);
    world.run(Span::secs(10));
    assert_eq!(provider(&world, 1), Some(G));
    world.check_quiet();
}

#[test]
fn unresponsive_partner_causes_no_loss() {
    check(
        1,
        change_responses(SP, |_, _, response| {
            (!matches!(response, Response::Flavours(_) | Response::Contract(_))).then_some(response)
        }),
        true,
    );
}

#[test]
fn partner_without_contract_response_causes_no_loss() {
    check(
        2,
        change_responses(SP, |_, _, response| (!matches!(response, Response::Contract(_))).then_some(response)),
        true,
    );
}

#[test]
fn partner_with_random_responses_causes_no_loss() {
    let mut responses: Vec<Response> = vec![Response::Released, Response::Dead(Vec::new()), Response::Noted];
    let mut rng = Rng::from_number(3);
    let garbage = change_responses(SP, move |_, _, response| {
        responses.push(response);
        let at = rng.below(responses.len() as u64 - 1);
        Some(responses[usize::try_from(at).unwrap()].clone())
    });
    check(3, garbage, false);
}

#[test]
fn partner_with_invented_offers_causes_no_loss() {
    let mut rng = Rng::from_number(4);
    let invent = change_responses(SP, move |_, _, response| {
        let Response::Flavours(mut flavours) = response else { return Some(response) };
        for flavour in &mut flavours.flavours {
            flavour.id = FlavourId(rng.bytes());
        }
        Some(Response::Flavours(flavours))
    });
    check(4, invent, false);
}

/// Changes each contract that the partner signs, and signs it again.
fn resign(change: impl Fn(&mut Contract, &Signer) + 'static) -> Option<Box<dyn MessageFilter>> {
    change_responses(SP, move |world, to, response| {
        let Response::Contract(signed) = &response else { return Some(response) };
        if to != SC {
            return Some(response);
        }
        let mut contract = signed.claimed().unwrap().clone();
        let signer = world.identity(SP).signer.clone();
        change(&mut contract, &signer);
        Some(Response::Contract(Signed::new(contract, &signer)))
    })
}

#[test]
fn a_contract_with_a_swapped_tunnel_key_is_refused() {
    check(5, resign(|contract, _| contract.tunnel_key = [7; 32]), true);
}

#[test]
fn a_contract_with_a_forged_endorsement_is_refused() {
    // Endorsements by a node that is not a supernode, for another key, and without a supernode.
    let swap = |contract: &mut Contract, _: &Signer| {
        contract.tunnel_key = [7; 32];
        let stranger = Signer::from_secret(&[9; 32]);
        if let Endorsement::Supernode(vouched) = &contract.endorsement {
            let credentials = vouched.credentials.clone();
            contract.endorsement = Endorsement::vouch([7; 32], credentials, &stranger);
        }
    };
    check(6, resign(swap), true);
    let other = |contract: &mut Contract, signer: &Signer| {
        if let Endorsement::Supernode(vouched) = &contract.endorsement {
            let credentials = vouched.credentials.clone();
            contract.endorsement = Endorsement::vouch([8; 32], credentials, signer);
        }
    };
    check(7, resign(other), true);
    let member = |contract: &mut Contract, _: &Signer| {
        if let Endorsement::Supernode(vouched) = &contract.endorsement {
            contract.endorsement = Endorsement::Member(EndorsedKey::clone(vouched).credentials);
        }
    };
    check(8, resign(member), true);
}

#[test]
fn contract_that_differs_from_the_order_is_refused() {
    check(9, resign(|contract, _| contract.price.amount.0 *= 100), true);
    let extended = |contract: &mut Contract, _: &Signer| contract.term = contract.term.times(100);
    check(10, resign(extended), true);
}

#[test]
fn replayed_contract_is_refused() {
    let mut world = world(11);
    // At first the partner behaves, and its contract is recorded.
    world.submit(C, id(0), intent("first", 1, TERM));
    world.run(Span::secs(5));
    assert_eq!((phase(&world, 0), provider(&world, 0)), (Phase::Running, Some(P)));
    let sold = world.managers_of(SP).contract.contracts().find(|contract| contract.seller == world.id(SP)).unwrap();
    assert!(world.disk(SP).has(rear_proto::Table::Contracts, &sold.id.0));
    let mut old = None;
    let repeats = change_responses(SP, move |_, _, response| match response {
        Response::Contract(signed) => Some(Response::Contract(old.get_or_insert(signed).clone())),
        other => Some(other),
    });
    world.set_message_filter(repeats);
    world.submit(C, id(1), intent("second", 1, TERM));
    world.run(Span::secs(5));
    world.submit(C, id(2), intent("third", 1, TERM));
    world.run(Span::secs(15));
    // The second intent gets the true contract, which the partner repeats for the third.
    assert_eq!((provider(&world, 1), provider(&world, 2)), (Some(P), Some(G)));
    world.set_message_filter(None);
    world.run(Span::secs(20));
    world.check_quiet();
}

#[test]
fn an_altered_order_is_refused_and_nothing_is_sold() {
    // The partner's own supernode changes the order that it forwards to its node.
    let forge = |node: NodeNo| {
        change_requests(node, |request| {
            if let Request::Reserve(reserve) = request {
                let mut order = reserve.order.claimed().unwrap().clone();
                order.tunnel_key = [7; 32];
                reserve.order = Signed::new(order, &Signer::from_secret(&[9; 32]));
            }
        })
    };
    check(12, forge(SP), false);
}

#[test]
fn partner_cannot_use_or_end_other_contracts() {
    let mut world = world(13);
    world.submit(C, id(1), intent("web", 1, TERM));
    world.run(Span::secs(5));
    assert_eq!((phase(&world, 1), provider(&world, 1)), (Phase::Running, Some(P)));
    let contracts: Vec<_> = {
        let all = [C, SC, SP, P].into_iter().flat_map(|node| world.managers_of(node).contract.contracts());
        all.map(|contract| (contract.id, contract.key, contract.buyer)).collect()
    };
    let before = world.managers_of(C).orchestrator.intent(&id(1)).unwrap().workloads[0].contract;
    // It knows the contracts, and sends requests about them.
    world.stop_watching_borders();
    let mut without_router = 0;
    for (contract, key, buyer) in contracts {
        for to in [SC, SP, P, C] {
            without_router +=
                usize::from(!world.engine().send_channel_request_as(SG, to, contract, FabricRequest::Close));
            world.engine().send_request_as(
                SG,
                to,
                Request::Keepalive(Keepalive { contracts: vec![contract], shares: Vec::new() }),
            );
            for buyer in [buyer, world.id(SG)] {
                let reason = rear_proto::message::EndReason::Released;
                let release = Release { key, buyer, reason, vacate: false, withdraw_standby: false };
                world.engine().send_request_as(SG, to, Request::Release(release));
            }
        }
        let unknown = kernel::ContractId::from(Digest([1; 32]));
        without_router += usize::from(!world.engine().send_channel_request_as(SG, SC, unknown, FabricRequest::Close));
    }
    assert!(without_router > 10);
    world.run(Span::secs(20));
    let after = world.managers_of(C).orchestrator.intent(&id(1)).unwrap();
    assert_eq!((after.phase, after.workloads[0].contract), (Phase::Running, before));
    world.command(C, Command::Delete(id(1)));
    world.run(Span::secs(5));
    world.check_quiet();
}
