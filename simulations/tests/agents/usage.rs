//! Usage sums equal the auditor's count across midnight, despite crashes, and both sides of a receipt count almost the same.

use std::collections::BTreeSet;

use contract::usage::{Day, Direction};
use federation::receipt::Hours;
use kernel::Span;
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

/// Each lab's node buys from the other's, through both supernodes. All are off until the evening of November 30.
const NEW_MONTH: &str = r#"length = "16d3h"
quiet = "65m"
partners = "all"
links = { inside.latency = "1ms..20ms", between = { latency = "50ms..300ms", late = 100 } }
domains = [{ name = "lab", count = 2, nodes = 1 }]
faults = [{ kind = "churn", count = "all", at = "1s", lasts = "16d1h" }]

[[load]]
place = "abroad"
per-second = 1
pattern = { first = 8 }
cpu = "100m..500m"
memory = "64Mi..128Mi"
term = "10m..2h"
lives = "1h"
"#;

fn audited(scenario: &Scenario) -> World {
    audited_plan(scenario, Plan::new(scenario, 1, &Trim::default()).unwrap())
}

fn audited_plan(scenario: &Scenario, plan: Plan) -> World {
    let auditor = Auditor::new(scenario, plan.nodes.len());
    let mut world = World::new(scenario, plan, 1).unwrap();
    world.add_observer(Box::new(auditor));
    world.run(world.begun() + scenario.length + scenario.quiet, u64::MAX);
    world.finish();
    assert_eq!(world.violations(), []);
    world
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn sums_are_exact_on_both_sides_of_midnight() {
    let world = audited(&shipped::by_name("midnight").unwrap());
    let sums =
        (0..world.count()).flat_map(|node| world.managers(node).unwrap().contract.usage().sums(world.now(), Day::ALL));
    let seen: BTreeSet<_> = sums.map(|(day, account, _)| (day, account.direction)).collect();
    for direction in [Direction::Lent, Direction::Borrowed, Direction::Own] {
        assert_eq!(seen.iter().filter(|(_, other)| *other == direction).count(), 2, "{direction:?}");
    }
}

#[test]
fn both_sides_count_contracts_of_an_hour_within_a_thousandth() {
    let scenario = Scenario::read("new-month", NEW_MONTH).unwrap();
    let mut plan = Plan::new(&scenario, 1, &Trim::default()).unwrap();
    // At 23:28.
    plan.arrivals.iter_mut().for_each(|arrival| arrival.at = arrival.at.plus(Span::secs(16 * 86_400 + 75 * 60)));
    let world = audited_plan(&scenario, plan);
    let receipts: Vec<_> =
        (0..world.count()).flat_map(|node| world.managers(node).unwrap().federation.receipts().latest()).collect();
    assert_eq!(receipts.len(), 4, "each supernode must have one for each month");
    let figures = |hours: &Hours| [hours.cores, hours.gib, hours.cost.values().next().unwrap().0];
    let mut largest = 0.0_f64;
    for receipt in receipts {
        let [own, other] = receipt.verify().unwrap().map(|side| &side.statement.used);
        for (lent, borrowed) in figures(&own.lent).into_iter().zip(figures(&other.borrowed)) {
            largest = largest.max(lent.abs_diff(borrowed) as f64 / lent as f64);
        }
    }
    println!("the largest difference is {:.4} %", largest * 100.0);
    assert!(largest < 0.001);
}

#[test]
#[ignore = "a measurement for release builds"]
fn sums_are_exact_after_a_hundred_thousand_contracts() {
    let world = audited(&Scenario::read("busy", BUSY).unwrap());
    for node in 0..world.count() {
        let sums: Vec<_> = world.managers(node).unwrap().contract.usage().sums(world.now(), Day::ALL).collect();
        let contracts: usize = sums.iter().map(|(.., sum)| sum.ended).sum();
        println!("{}: {contracts} contracts in {} rows, {} starts", world.name(node), sums.len(), world.starts(node));
        assert!(contracts >= 100_000);
        assert!(sums.len() == 2);
    }
}
