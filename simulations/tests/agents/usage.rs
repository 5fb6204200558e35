//! Usage sums equal the auditor's count across midnight, despite crashes.

use std::collections::BTreeSet;

use contract::usage::{Day, Direction};
use simulations::{
    audit::Auditor,
    plan::{Plan, Trim},
    scenario::Scenario,
    shipped,
    world::World,
};

const BUSY: &str = r#"# Busy: one node borrows from another all evening.
length = "115m"
partners = "all"
settings.contract = { orders-per-hour = 100000, orders-per-hour-per-partner = 100000, ended-shown = 16 }
domains = [{ name = "office", nodes = 1, offering = 0 }, { name = "lab", nodes = 1, cpu = "64" }]
load = [{ from = "office", per-second = 16, cpu = "100m..300m", memory = "64Mi..128Mi", term = "10m", lives = "1s" }]
faults = [{ kind = "crash", every = "4m..6m", lasts = "200ms..2s" }]
"#;

fn audited(scenario: &Scenario) -> World {
    let plan = Plan::new(scenario, 1, &Trim::default()).unwrap();
    let auditor = Auditor::new(scenario, plan.nodes.len());
    let mut world = World::new(scenario, plan, 1).unwrap();
    world.add_observer(Box::new(auditor));
    world.run(world.begun() + scenario.length + scenario.quiet, u64::MAX);
    world.finish();
    assert_eq!(world.violations(), []);
    world
}

#[test]
fn sums_are_exact_on_both_sides_of_midnight() {
    let world = audited(&shipped::by_name("midnight").unwrap());
    let sums = (0..world.count()).flat_map(|node| world.managers(node).unwrap().contract.usage(world.now(), Day::ALL));
    let seen: BTreeSet<_> = sums.map(|(day, account, _)| (day, account.direction)).collect();
    for direction in [Direction::Lent, Direction::Borrowed, Direction::Own] {
        assert_eq!(seen.iter().filter(|(_, it)| *it == direction).count(), 2, "{direction:?}");
    }
}

#[test]
#[ignore = "a measurement for release builds"]
fn sums_are_exact_after_a_hundred_thousand_contracts() {
    let world = audited(&Scenario::read("busy", BUSY).unwrap());
    for node in 0..world.count() {
        let sums: Vec<_> = world.managers(node).unwrap().contract.usage(world.now(), Day::ALL).collect();
        let contracts: usize = sums.iter().map(|(.., sum)| sum.ended).sum();
        println!("{}: {contracts} contracts in {} rows, {} starts", world.name(node), sums.len(), world.starts(node));
        assert!(contracts >= 100_000 && sums.len() == 2);
    }
}
