//! Tests of reservations that nobody uses: they keep only a share of an offer or a quota, and cost only their own buyer a pause.

use agent::{Command, CommandResponse};
use kernel::{FlavourId, Key, Span};
use orchestrator::Phase;
use rear_proto::{Code, Mode};
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    domains::{alike, node, supernode},
    make::{fast, id, impatient, offer, resources},
};

/// The supernode and two members of one domain; the supernode and the provider of its partner.
const SC: NodeNo = 0;
const HOARDER: NodeNo = 1;
const OTHER: NodeNo = 2;
const SP: NodeNo = 3;
const P: NodeNo = 4;
/// Longer than the firm time, and than the news of its end takes.
const LATER: Span = Span::secs(20);
const LONG: Span = Span::secs(600);

/// Returns one domain, whose first node offers two cores.
fn one_domain() -> World {
    let mut world = World::new(7, Faults::default(), vec![vec![offer(resources("2", "1Gi"))], vec![], vec![]], &fast());
    world.settle_in();
    world
}

/// Returns two domains; the first has a quota of two cores at a provider with eight.
fn two_domains() -> World {
    let nodes = [vec![supernode(), node(), node()], vec![supernode(), node().offering(offer(resources("8", "4Gi")))]];
    let mut world = World::of_domains(7, Faults::default(), alike(&fast(), nodes));
    world.partner(SC, SP);
    world.settle_in();
    world.open_zone((SP, SC), "spare-zone", &[P], "2");
    world
}

fn flavour(world: &mut World, buyer: NodeNo) -> FlavourId {
    let ticket = world.command(buyer, Command::Discover { selector: Default::default(), k: 16, explain: false });
    world.run(Span::secs(3));
    let Some(Ok(CommandResponse::Discovered(found))) = world.response(buyer, ticket) else { panic!("no response") };
    found.candidates[0].flavour.id
}

/// Reserves cores by hand; returns the code of a refusal.
fn reserve(world: &mut World, buyer: NodeNo, flavour: FlavourId, key: u8, cpu: &str, within: Span) -> Option<Code> {
    let need = kernel::Resources { pods: kernel::Quantity::units(1), ..resources(cpu, "64Mi") };
    let provider = None;
    let exactly = false;
    let mode = Mode::Direct;
    let term = LONG.times(2);
    let key = Key([key; 16]);
    let order = Command::Reserve { flavour, provider, need, exactly, mode, term, activate_within: within, key };
    let ticket = world.command(buyer, order);
    world.run(Span::secs(3));
    world.response(buyer, ticket).unwrap().err().map(|refusal| refusal.code())
}

/// Submits an intent for half a core, which doesn't wait; returns whether it runs.
fn runs(world: &mut World, buyer: NodeNo, number: u64) -> bool {
    world.submit(buyer, id(number), impatient(&format!("web-{number}"), 1, LONG));
    world.run(Span::secs(15));
    world.managers_of(buyer).orchestrator.intent(&id(number)).unwrap().phase == Phase::Running
}

fn live_contracts(world: &World, node: NodeNo) -> usize {
    world.managers_of(node).contract.contracts().filter(|contract| contract.state.is_live()).count()
}

#[test]
fn an_unused_contract_for_a_whole_offer_or_quota_lasts_until_another_buyer_needs_the_room() {
    for (mut world, buyer) in [(one_domain(), OTHER), (one_domain(), SC), (two_domains(), OTHER)] {
        let flavour = flavour(&mut world, HOARDER);
        assert_eq!(reserve(&mut world, HOARDER, flavour, 1, "2", LONG), None);
        assert!(!runs(&mut world, buyer, 1), "the contract is firm at first");
        world.run(Span::secs(120));
        assert_eq!(live_contracts(&world, HOARDER), 1);
        assert!(runs(&mut world, buyer, 2));
        assert_eq!(live_contracts(&world, HOARDER), 0);
    }
}

#[test]
fn unused_contracts_keep_half_of_an_offer_or_quota_also_after_a_restart() {
    for (mut world, seller) in [(one_domain(), SC), (two_domains(), SP)] {
        let flavour = flavour(&mut world, HOARDER);
        assert_eq!([1, 2].map(|key| reserve(&mut world, HOARDER, flavour, key, "1", LONG)), [None; 2]);
        world.kill(seller);
        world.revive(seller);
        world.run(LATER.times(2));
        assert_eq!([1, 2, 3].map(|number| runs(&mut world, OTHER, number)), [true, true, false]);
        assert_eq!(live_contracts(&world, HOARDER), 1);
    }
}

#[test]
fn a_buyer_does_not_displace_its_own_contract_and_keeps_it_by_using_it() {
    let mut world = one_domain();
    let flavour = flavour(&mut world, HOARDER);
    assert_eq!(reserve(&mut world, HOARDER, flavour, 1, "2", LONG), None);
    world.run(LATER);
    assert!(!runs(&mut world, HOARDER, 1));
    let contract = world.managers_of(HOARDER).contract.contracts().next().map(|contract| contract.id);
    world.command(HOARDER, Command::Submit { id: id(2), intent: impatient("late", 1, LONG), contract });
    world.run(LATER);
    assert!(!runs(&mut world, OTHER, 3));
    assert_eq!(world.managers_of(HOARDER).orchestrator.intent(&id(2)).unwrap().phase, Phase::Running);
}

#[test]
fn the_lapses_of_one_member_cost_its_domain_no_pause() {
    let mut world = two_domains();
    let refusals = [1, 2, 3, 4].map(|key| {
        world.run(Span::secs(10));
        let flavour = flavour(&mut world, HOARDER);
        reserve(&mut world, HOARDER, flavour, key, "500m", Span::secs(15))
    });
    assert_eq!(refusals, [None, None, None, Some(Code::Overloaded)]);
    assert!(runs(&mut world, OTHER, 1));
}
