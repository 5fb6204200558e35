//! Tests with many nodes: a race for scarce capacity across domains, and queries in a ring of partners.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Command, CommandResponse};
use kernel::{Quantity, Resource, Span};
use orchestrator::Phase;
use rear_proto::membership::Role;
use simulations::plan::{DomainNo, NodeNo};

use crate::agents::world::{
    Faults, World,
    domains::{Domain, Member, alike, node, open, supernode},
    make::{id, impatient, intent, offer, resources},
    seeds::{PrintsRepeat, seeds},
};

/// Fifty borrowers in three domains, each with two supernodes, and a provider behind two more supernodes.
#[test]
fn fifty_borrowers_compete_for_capacity_for_ten() {
    for seed in seeds(1..2) {
        let _tells = PrintsRepeat { seed };
        let borrowers = [17, 17, 16];
        let mut plans: Vec<Domain> = borrowers
            .iter()
            .map(|count| {
                let nodes = [vec![supernode(), supernode()], vec![node(); *count]].concat();
                Domain { config: open(), nodes }
            })
            .collect();
        let provider = node().offering(offer(resources("5000m", "640Mi")));
        plans.push(Domain { config: open(), nodes: vec![supernode(), supernode(), provider] });
        let mut world = World::of_domains(seed, Faults::default(), plans);
        let first = |domain: usize| borrowers[..domain].iter().map(|count| *count as NodeNo + 2).sum::<NodeNo>();
        let seller = first(3);
        (0..3).for_each(|domain| world.partner(first(domain), seller));
        world.settle_in();
        let at: Vec<NodeNo> = (0..seller).filter(|node| world.identity(*node).role == Role::Node).collect();
        assert_eq!(at.len(), 50);
        for (number, node) in at.iter().enumerate() {
            world.submit(*node, id(number as u64), impatient(&format!("web-{number}"), 1, Span::secs(300)));
        }
        world.run(Span::secs(40));
        let views: Vec<_> = at
            .iter()
            .enumerate()
            .map(|(number, node)| world.managers_of(*node).orchestrator.intent(&id(number as u64)).unwrap())
            .collect();
        let running = views.iter().filter(|view| view.phase == Phase::Running).count();
        let failed: Vec<_> = views.iter().filter(|view| view.phase == Phase::Failed).collect();
        if (running, failed.len()) != (10, 40) {
            let mut phases = BTreeMap::new();
            views.iter().for_each(|view| *phases.entry(view.phase).or_insert(0) += 1);
            world.fail(format!("{phases:?}"));
        }
        assert!(failed.iter().all(|view| view.reason.as_ref().is_some_and(|reason| !reason.is_empty())));
        let provider = world.managers_of(seller + 2);
        assert!(provider.rear.books().all(|book| book.available.of(Resource::Cpu) == Quantity::ZERO));
        assert_eq!(provider.rear.living().count(), 10);
        for (node, managers) in world.up() {
            let held = managers.contract.reservations(world.now());
            let held = held.filter(|hold| hold.state == contract::ReservationState::Held).count();
            assert_eq!((held, managers.contract.unsettled()), (0, 0), "node {node}");
        }
        world.check_relays();
        world.check_exposed();
        world.check_quiet();
    }
}

/// Creates domains with a supernode and a node with an offer; each domain is a partner of the next.
fn chain(seed: u64, domains: NodeNo, ring: bool, resale: bool) -> World {
    let mut config = open();
    config.discovery.expose[0].resale = resale;
    config.discovery.max_hops = 8;
    let nodes = || -> Vec<Member> { vec![supernode(), node().offering(offer(resources("1500m", "192Mi")))] };
    let mut world = World::of_domains(seed, Faults::default(), alike(&config, (0..domains).map(|_| nodes())));
    world.watch_borders();
    (1..domains).for_each(|domain| world.partner(2 * (domain - 1), 2 * domain));
    if ring {
        world.partner(2 * (domains - 1), 0);
    }
    world.settle_in();
    world
}

/// Searches for all offers at a node; returns the domains whose capacity was shown, and the number of responses by each
/// supernode.
fn search_all(world: &mut World, at: NodeNo) -> (BTreeSet<DomainNo>, BTreeMap<NodeNo, usize>) {
    let before = world.lists().len();
    let selector = rear_proto::Selector::default();
    let ticket = world.command(at, Command::Discover { selector, k: 64, explain: false });
    world.run(Span::secs(5));
    let Some(Ok(CommandResponse::Discovered(found))) = world.response(at, ticket) else {
        world.fail("the command must get a response")
    };
    let sellers = found.candidates.iter().map(|candidate| {
        world.owner_of(&candidate.flavour.origin).expect("the offer must belong to a node of this world")
    });
    let sellers = sellers.map(|node| world.domain(node)).collect();
    let mut visits = BTreeMap::new();
    let lists = world.lists().into_iter().skip(before);
    let supernodes = lists.filter(|node| world.identity(*node).role == Role::Supernode);
    supernodes.for_each(|node| *visits.entry(node).or_insert(0) += 1);
    (sellers, visits)
}

#[test]
fn query_in_a_ring_visits_each_partner_once() {
    for resale in [false, true] {
        let mut world = chain(2, 3, true, resale);
        let (sellers, visits) = search_all(&mut world, 1);
        assert_eq!(sellers, BTreeSet::from([1, 2]), "resale: {resale}");
        assert!(visits.values().all(|count| *count <= 1), "resale: {resale}: {visits:?}");
        world.check_exposed();
        world.check_quiet();
    }
}

#[test]
fn third_domain_is_hidden_without_resale() {
    let mut world = chain(3, 3, false, false);
    let (sellers, _) = search_all(&mut world, 1);
    assert_eq!(sellers, BTreeSet::from([1]));
    world.check_exposed();
    world.check_quiet();
}

#[test]
fn third_domain_sells_with_resale() {
    let mut world = chain(4, 3, false, true);
    let (sellers, visits) = search_all(&mut world, 1);
    assert_eq!(sellers, BTreeSet::from([1, 2]));
    assert!(visits.values().all(|count| *count <= 1), "{visits:?}");
    world.check_exposed();
    // Domain 0's node uses up the second domain, so that only the third is left.
    for number in 0..8 {
        world.submit(1, id(number), intent(&format!("web-{number}"), 1, Span::secs(300)));
        world.run(Span::secs(4));
    }
    let running: Vec<_> =
        world.managers_of(1).orchestrator.intents().filter(|view| view.phase == Phase::Running).collect();
    let providers: Vec<_> =
        running.iter().map(|view| Some(world.provider_of(1, view.workloads[0].contract?)?.0)).collect();
    assert!(providers.contains(&Some(3)), "{providers:?}");
    assert!(providers.contains(&Some(5)), "{providers:?}");
    world.check_quiet();
}
