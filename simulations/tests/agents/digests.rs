//! Tests of capacity digests in a world with many partners: fewer queries, with the same result.

use agent::Command;
use discovery::PartnerQueryCounts;
use kernel::Span;
use orchestrator::Phase;
use rear::offer::Offer;
use rear_proto::{Kind, Money};
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    domains::{alike, node, open, supernode},
    make::{id, impatient, intent, offer, resources},
};

const SC: NodeNo = 0;
const C: NodeNo = 1;
/// The provider of domain 1 has capacity for three; that of domain 5 is dearer and has capacity for two.
const P: NodeNo = 3;
const Q: NodeNo = 11;
const TERM: Span = Span::secs(300);

/// Creates an offer with another runtime than the intents need.
fn of_driver(driver: &str) -> Offer {
    let mut offer = offer(resources("4", "4Gi"));
    let Kind::K8Slice(slice) = &mut offer.kind else { panic!("the offer must be a K8Slice") };
    slice.runtimes = vec![driver.to_owned()];
    offer
}

/// Creates a borrower's domain with five partners: two can run its intents, one has another runtime, one is too small,
/// and one has no offers.
fn world(seed: u64, digests: bool) -> World {
    let mut dear = offer(resources("1", "128Mi"));
    dear.price.amount = Money(dear.price.amount.0 * 3);
    let plans = [
        vec![supernode(), node()],
        vec![supernode(), node().offering(offer(resources("1500m", "192Mi")))],
        vec![supernode(), node().offering(of_driver("oci"))],
        vec![supernode(), node().offering(offer(resources("300m", "48Mi")))],
        vec![supernode(), node()],
        vec![supernode(), node().offering(dear)],
    ];
    let mut config = open();
    config.discovery.digests = digests;
    let mut world = World::of_domains(seed, Faults::default(), alike(&config, plans));
    world.watch_borders();
    for partner in [2, 4, 6, 8, 10] {
        world.partner(SC, partner);
    }
    world.settle_in();
    world
}

/// Returns the phase of an intent, and the node on which it runs.
fn outcome(world: &World, number: u64) -> (Phase, Option<NodeNo>) {
    let view = world.managers_of(C).orchestrator.intent(&id(number)).unwrap();
    let contract = view.workloads[0].contract.filter(|_| view.phase == Phase::Running);
    (view.phase, contract.map(|contract| world.provider_of(C, contract).unwrap().0))
}

/// Submits six intents, with capacity for five; then deletes one, so that another one fits.
fn story(seed: u64, digests: bool) -> (Vec<(Phase, Option<NodeNo>)>, PartnerQueryCounts) {
    let mut world = world(seed, digests);
    let mut outcomes = Vec::new();
    for number in 1..=6 {
        world.submit(C, id(number), impatient(&format!("web-{number}"), 1, TERM));
        world.run(Span::secs(15));
        outcomes.push(outcome(&world, number));
    }
    world.command(C, Command::Delete(id(1)));
    world.run(Span::secs(4));
    world.submit(C, id(7), impatient("web-7", 1, TERM));
    world.run(Span::secs(15));
    outcomes.push(outcome(&world, 7));
    let lists = world.managers_of(SC).discovery.partner_lists();
    world.check_exposed();
    world.check_quiet();
    (outcomes, lists)
}

#[test]
fn digests_save_queries_without_losing_offers() {
    for seed in 1..=3 {
        let (with, few) = story(seed, true);
        let (without, all) = story(seed, false);
        let providers: Vec<_> = with.iter().map(|(_, provider)| *provider).collect();
        assert_eq!(providers, [Some(P), Some(P), Some(P), Some(Q), Some(Q), None, Some(P)], "{with:?}");
        assert_eq!(with, without);
        // Without digests, each query goes to all five partners; with digests, only the query that finds no capacity
        // anywhere does.
        assert_eq!((all.saved, all.sent % 5), (0, 0), "{all:?}");
        assert_eq!(few.after_all, 5, "{few:?}");
        assert!((few.sent - few.after_all) * 3 < all.sent, "{few:?} {all:?}");
    }
}

/// A partner's supernode crashes while it handles an order, and restarts: its domain's offers must be found again.
#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn offers_are_found_after_a_supernode_restart() {
    const SP: NodeNo = 2;
    for seed in 1..=6 {
        let mut config = open();
        config.discovery.digests = true;
        let nodes = [vec![supernode(), node()], vec![supernode(), node().offering(offer(resources("4", "4Gi")))]];
        let mut world = World::of_domains(seed, Faults::default(), alike(&config, nodes));
        world.partner(SC, SP);
        world.settle_in();
        for number in 1..=8 {
            world.submit(C, id(number), intent(&format!("web-{number}"), 1, TERM));
            world.run(Span::millis(seed * 7 * number % 120));
            world.kill(SP);
            world.run(Span::secs(10 + seed % 7));
            world.revive(SP);
            world.run(Span::millis(900 + 977 * number * seed % 12_000));
            world.command(C, Command::Delete(id(number)));
            world.run(Span::secs(1));
            let second = 100 + number;
            world.submit(C, id(second), intent(&format!("web-{second}"), 1, TERM));
            world.run(Span::secs(10));
            let (phase, provider) = outcome(&world, second);
            assert_eq!(
                (phase, provider),
                (Phase::Running, Some(P)),
                "seed {seed}, {number}: {:?}",
                world.managers_of(C).orchestrator.intent(&id(second)).unwrap().reason
            );
            world.command(C, Command::Delete(id(second)));
            world.run(Span::secs(5));
        }
    }
}
