//! Tests of zones: a partner that has registered a zone can use its nodes up to the quota, and nothing else.

use agent::{Command, CommandResponse};
use federation::commands::{CommandResult, OperatorCommand};
use kernel::{Quantity, Resources, Span};
use orchestrator::Phase;
use rear_proto::{Selector, local::Side};
use simulations::plan::NodeNo;

use crate::agents::world::{
    CrashKind, Faults, World,
    domains::{
        alike, catalogue, node,
        story_three::{C, P, SC, SP},
        supernode,
    },
    make::{fast, id, impatient, intent, offer, one, resources},
};

const TERM: Span = Span::secs(300);
/// The provider domain's second node, which is in no zone.
const HIDDEN: NodeNo = 4;
const ZONE: &str = "turin-edge";

/// Creates two partner domains that expose nothing by their configuration.
fn partners(seed: u64, faults: Faults) -> World {
    let small_offer = || offer(resources("1500m", "192Mi"));
    let nodes = [
        vec![supernode(), node()],
        vec![supernode(), node().offering(small_offer()), node().offering(offer(resources("7", "700Mi")))],
    ];
    let mut world = World::of_domains(seed, Faults::default(), alike(&fast(), nodes));
    world.watch_borders();
    world.partner(SC, SP);
    world.settle_in();
    world.set_faults(faults);
    world
}

fn phase(world: &World, number: u64) -> Phase {
    world.managers_of(C).orchestrator.intent(&id(number)).unwrap().phase
}

fn run(world: &mut World, number: u64) -> Phase {
    world.submit(C, id(number), impatient(&format!("web-{number}"), 1, TERM));
    world.run(Span::secs(15));
    phase(world, number)
}

/// Returns the processors in live contracts between the provider's supernode and the borrower's.
fn sold(world: &World) -> Quantity {
    let buyer = world.id(SC);
    let managers = world.managers_of(SP);
    let live =
        managers.contract.contracts().filter(|contract| contract.state.is_live() && contract.role == Side::Provider);
    let sum = live
        .filter(|contract| contract.buyer == buyer)
        .try_fold(Resources::default(), |sum, contract| sum.checked_add(&contract.partition));
    sum.unwrap().cpu
}

#[test]
fn a_workload_runs_in_a_shared_zone_up_to_its_quota() {
    let mut world = partners(1, Faults::default());
    assert_eq!(run(&mut world, 1), Phase::Failed);
    world.open_zone((SP, SC), ZONE, &[P], "1");
    assert_eq!((run(&mut world, 2), run(&mut world, 3)), (Phase::Running, Phase::Running));
    // There is capacity, but the quota is used up.
    assert_eq!((run(&mut world, 4), sold(&world)), (Phase::Failed, Quantity::units(1)));
    let zone = || ZONE.parse().unwrap();
    let partner = world.domain_name(SP);
    let refusal =
        world.operate(SC, OperatorCommand::DeregisterZone { zone: zone(), partner: partner.clone() }).unwrap_err();
    assert!(refusal.text().contains("contract"), "{refusal:?}");
    world.command(C, Command::Delete(id(2)));
    world.run(Span::secs(5));
    assert_eq!(run(&mut world, 5), Phase::Running);
    world.check_exposed();
    world.check_quiet();
    assert!(world.managers_of(SP).federation.zones().taken(&world.domain_key(SC), &zone()).is_zero());
    assert_eq!(world.operate(SC, OperatorCommand::DeregisterZone { zone: zone(), partner }), Ok(CommandResult::Done));
    assert_eq!(run(&mut world, 6), Phase::Failed);
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn concurrent_orders_never_exceed_the_quota() {
    for seed in 0..12 {
        let faults = Faults { lose: if seed % 2 == 0 { 0 } else { 20 }, ..Faults::default() };
        let mut world = partners(100 + seed, faults);
        world.open_zone((SP, SC), ZONE, &[P, HIDDEN], "1500m");
        for number in 0..8 {
            world.submit(C, id(number), intent(&format!("web-{number}"), 1, TERM));
        }
        let most = Quantity::millis(1500);
        for step in 0..60 {
            if step == 20 && seed % 3 == 0 {
                world.crash(SP, CrashKind::Seen);
            }
            world.run(Span::millis(250));
            if world.managers(SP).is_some() {
                let sold = sold(&world);
                assert!(sold <= most, "seed {seed}, step {step}: {sold}");
            }
        }
        world.heal();
        world.run(Span::secs(10));
        for number in 0..8 {
            world.command(C, Command::Delete(id(number)));
        }
        world.run(Span::secs(20));
        assert_eq!(run(&mut world, 9), Phase::Running, "seed {seed}: the quota must be free again");
        world.check_quiet();
    }
}

/// Searches in every possible way: LIST requests by all nodes of the other domain with various selectors,
/// subscriptions, and advertisements.
#[test]
fn nodes_outside_zones_are_hidden() {
    let nodes = [
        vec![supernode(), node()],
        vec![
            supernode(),
            node().offering(offer(resources("1500m", "192Mi"))),
            node().offering(offer(resources("7", "700Mi"))),
        ],
        vec![catalogue()],
    ];
    let mut config = fast();
    let to = vec!["domain-1".to_owned(), "catalogues".to_owned()];
    config.discovery.subscribe =
        to.into_iter().map(|to| discovery::subscriptions::Subscribe { to, selector: Selector::default() }).collect();
    let mut world = World::of_domains(7, Faults::default(), alike(&config, nodes));
    world.watch_borders();
    world.partner(SC, SP);
    world.settle_in();
    world.open_zone((SP, SC), ZONE, &[P], "8");
    world.run(Span::secs(30));
    for selector in ["", "cpu>=4", "cpu>=1", "memory>=500Mi", "domain=domain-1"] {
        for at in [SC, C] {
            let command = Command::Discover { selector: selector.parse().unwrap(), k: 256, explain: true };
            let ticket = world.command(at, command);
            world.run(Span::secs(3));
            let Some(Ok(CommandResponse::Discovered(found))) = world.response(at, ticket) else {
                panic!("the command must get a response")
            };
            let all = found.candidates.iter().chain(found.ruled_out.iter().map(|(candidate, _)| candidate));
            let bases: Vec<_> = all.map(|candidate| candidate.flavour.base.cpu).collect();
            assert!(bases.iter().all(|cpu| *cpu == Quantity::millis(1500)), "'{selector}' at {at}: {bases:?}");
        }
    }
    let visible_cpu = |at: NodeNo| {
        world.managers_of(at).discovery.candidates(world.now()).map(|candidate| candidate.flavour.base.cpu).max()
    };
    assert_eq!((visible_cpu(SC), visible_cpu(C)), (Some(Quantity::millis(1500)), Some(Quantity::millis(1500))));
    // The world checks the messages between domains; the catalogue has one offer, for the partner only.
    assert_eq!(world.managers_of(5).discovery.catalogued(), 1);
    world.check_exposed();
}

/// A domain with two supernodes, of which the first manages the relationship, and a provider.
#[test]
fn second_supernode_shows_the_zone_under_the_first_ones_name() {
    const OTHER: NodeNo = 3;
    const SELLER: NodeNo = 4;
    let small_offer = offer(resources("1500m", "192Mi"));
    let nodes = [vec![supernode(), node()], vec![supernode(), supernode(), node().offering(small_offer)]];
    let mut world = World::of_domains(31, Faults::default(), alike(&fast(), nodes));
    world.watch_borders();
    world.partner(SC, SP);
    world.settle_in();
    world.open_zone((SP, SC), ZONE, &[SELLER], "1");
    world.run(Span::secs(5));
    // Both supernodes show the zone, and both name the first one as the provider.
    let supernode = world.id(SP);
    for number in 1..5 {
        let phase = run(&mut world, number);
        assert_eq!(phase, if number < 3 { Phase::Running } else { Phase::Failed }, "{number}");
    }
    let providers: Vec<_> = world
        .managers_of(SC)
        .discovery
        .candidates(world.now())
        .map(|candidate| candidate.flavour.provider.node)
        .collect();
    assert!(!providers.is_empty(), "{providers:?}");
    assert!(providers.iter().all(|node| *node == supernode), "{providers:?}");
    let refusal = world.operate(OTHER, OperatorCommand::TakeOver(supernode)).unwrap_err();
    assert!(refusal.text().contains("remove it first"), "{refusal:?}");
    // The issuer can't be removed, and it is the first node of its domain; so the next test uses another supernode.
}

#[test]
fn successor_of_a_removed_supernode_keeps_the_quota() {
    const HOME: NodeNo = 3;
    const SELLER: NodeNo = 4;
    let small_offer = offer(resources("1500m", "192Mi"));
    let nodes = [vec![supernode(), node()], vec![supernode(), supernode(), node().offering(small_offer)]];
    let mut world = World::of_domains(32, Faults::default(), alike(&fast(), nodes));
    world.watch_borders();
    world.partner(SC, HOME);
    world.settle_in();
    world.open_zone((HOME, SC), ZONE, &[SELLER], "1");
    assert_eq!((run(&mut world, 1), run(&mut world, 2)), (Phase::Running, Phase::Running));
    let supernode = world.id(HOME);
    world.kill(HOME);
    world.command(SP, Command::Remove(supernode));
    world.run(Span::secs(3));
    assert_eq!(world.operate(SP, OperatorCommand::TakeOver(supernode)), Ok(CommandResult::Done));
    // Contracts through the old supernode end, and are replaced through the new one, within the same quota.
    for _ in 0..40 {
        world.run(Span::secs(1));
        assert!(sold(&world) <= Quantity::units(1), "{}", sold(&world));
    }
    assert_eq!(run(&mut world, 3), Phase::Failed, "the quota is used up by two intents");
    assert_eq!((phase(&world, 1), phase(&world, 2)), (Phase::Running, Phase::Running));
    let partner = world.domain_name(SC);
    let relationship = world.managers_of(SP).federation.interconnect().named(&partner);
    assert!(relationship.is_some());
}

/// A partner that may use one zone, but still knows the offers of another.
#[test]
fn partner_cannot_order_from_a_deregistered_zone() {
    const OTHER_ZONE: &str = "milan-edge";
    let mut world = partners(41, Faults::default());
    world.open_zone((SP, SC), ZONE, &[P], "1");
    world.open_zone((SP, SC), OTHER_ZONE, &[HIDDEN], "1");
    world.command(SC, Command::Discover { selector: Selector::default(), k: 256, explain: false });
    world.run(Span::secs(3));
    let visible_cpu = |world: &World, zone: &str| {
        let all = world.managers_of(SC).discovery.candidates(world.now());
        let mut inside = all
            .filter(|candidate| candidate.flavour.properties.additional.get("zone").is_some_and(|name| name == zone));
        inside.next().map(|candidate| candidate.flavour.id)
    };
    let allowed = visible_cpu(&world, ZONE).unwrap();
    let other = visible_cpu(&world, OTHER_ZONE).unwrap();
    let partner = world.domain_name(SP);
    // It orders by the known id before it learns that the zone is closed.
    world.command(SC, Command::Operate(OperatorCommand::DeregisterZone { zone: OTHER_ZONE.parse().unwrap(), partner }));
    while world
        .managers_of(SP)
        .federation
        .interconnect()
        .relationships()
        .any(|(_, relationship)| relationship.is_visible(&OTHER_ZONE.parse().unwrap()))
    {
        world.run(Span::millis(1));
    }
    assert_eq!(visible_cpu(&world, OTHER_ZONE), Some(other), "the partner must not know of the change yet");
    let mut order = |flavour, key: u8| {
        let reserve = Command::Reserve {
            flavour,
            provider: Some(world.id(SP)),
            need: one(),
            exactly: false,
            mode: rear_proto::Mode::Hold,
            term: TERM,
            activate_within: Span::secs(3),
            key: kernel::Key([key; 16]),
        };
        let ticket = world.command(SC, reserve);
        world.run(Span::secs(1));
        world.response(SC, ticket).unwrap().err().map(|refusal| refusal.code())
    };
    assert_eq!(order(other, 1), Some(rear_proto::Code::NotFound));
    assert_eq!(order(allowed, 2), None);
}

/// A provider that can't be told of a contract's end runs the workload until the lease expires.
#[test]
fn quota_is_freed_only_when_the_workload_has_ended() {
    let mut world = partners(51, Faults::default());
    world.open_zone((SP, SC), ZONE, &[P], "500m");
    assert_eq!(run(&mut world, 1), Phase::Running);
    let taken = |world: &World| {
        let partner = world.domain_key(SC);
        world.managers_of(SP).federation.zones().taken(&partner, &ZONE.parse().unwrap())
    };
    world.cut(SP, P, Span::secs(60));
    world.command(C, Command::Delete(id(1)));
    let mut waited = 0;
    while !taken(&world).is_zero() {
        world.run(Span::millis(100));
        waited += 1;
        assert!(waited < 1000, "the quota must be freed at some time");
    }
    assert!(world.instances(P).next().is_none(), "the workload must have ended after {waited} tenths of a second");
}
