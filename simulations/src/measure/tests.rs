//! Tests of the meter with small runs.

use kernel::Span;

use super::*;
use crate::{plan::Trim, scenario::Scenario};

/// A few nodes, with a load that exceeds their capacity.
const OVERLOADED: &str = r#"# A few nodes, and more wanted of them than they have.
length = "45s"
signing = "cheap"
wire = "values"
partners = "all"
[settings]
contract = { lease = "6s", activate-within = "4s" }
vfabric = { grace = "1s" }
[[domains]]
name = "rich"
nodes = 4
cpu = "2"
[[domains]]
name = "poor"
nodes = 3
offering = 0.0
[[load]]
per-second = 1.0
from = "poor"
cpu = "500m..1"
memory = "64Mi"
term = "1m"
lives = "10s..30s"
"#;

/// A borrower that crashes, and loses its memory of deleted intents.
const CRASH: &str = r#"[[faults]]
kind = "crash"
who = "poor"
at = "20s"
lasts = "5s"
"#;

/// Faults with other words in the data than in scenarios.
const RENAMED: &str = r#"[links]
between = { lost = 20 }
[[faults]]
kind = "skewed-clock"
at = "5s"
by = "1s"
lasts = "2s"
[[faults]]
kind = "narrow"
at = "10s"
bandwidth = 1_000_000
lasts = "2s"
[[faults]]
kind = "slow"
at = "15s"
latency = "100ms"
lasts = "2s"
[[faults]]
kind = "lossy"
at = "20s"
lost = 100
lasts = "2s"
"#;

/// Two domains with lossy links between them, and a fault that changes only the latency.
const TWINS: &str = r#"# Two equal domains.
length = "10s"
signing = "cheap"
wire = "values"
[links]
between = { lost = 20 }
[[domains]]
name = "twin"
count = 2
nodes = 2
[[faults]]
kind = "slow"
at = "5s"
latency = "100ms"
lasts = "2s"
"#;

fn run(seed: u64, faults: &str) -> (World, Tally, Measures) {
    run_trimmed(seed, &format!("{OVERLOADED}{faults}"), &Trim::default())
}

fn run_trimmed(seed: u64, scenario: &str, trim: &Trim) -> (World, Tally, Measures) {
    let scenario = Scenario::read("overloaded", scenario).unwrap();
    let plan = Plan::new(&scenario, seed, trim).unwrap();
    let mut world = World::new(&scenario, plan, seed).unwrap();
    let meter = Rc::new(RefCell::new(Meter::new(world.plan())));
    world.add_observer(Box::new(Rc::clone(&meter)));
    let until = world.begun() + Span::secs(110);
    while world.run(until, u64::MAX) {}
    let (tally, measures) = meter.borrow_mut().finish(&world);
    (world, tally, measures)
}

#[test]
fn measures_match_the_orchestrators() {
    let (world, tally, measures) = run(3, "");
    assert_eq!(tally.total, world.plan().arrivals.len() as u64);
    assert_eq!(tally.total, tally.running + tally.refused + tally.failed);
    assert!(tally.running > 0, "{tally:?}");
    assert!(tally.refused > 0, "{tally:?}");
    // The orchestrators still list deleted intents, so they give an independent count.
    let managers = (0..world.count()).filter_map(|node| world.managers(node));
    let views = managers.flat_map(|managers| managers.orchestrator.intents().collect::<Vec<_>>());
    let ran_count = views.filter(|view| view.times.running.is_some()).count() as u64;
    assert_eq!(tally.running, ran_count);
    // The sums by time, by domain and by reason are the same.
    let sum = |name: &str| measures.series[name].iter().sum::<f64>();
    assert_eq!([sum("came"), sum("ran"), sum("refused"), sum("failed")], {
        let Tally { total, running, refused, failed } = tally;
        [total, running, refused, failed].map(to_f64)
    });
    assert_eq!(measures.domains.iter().map(|domain| domain.ran).sum::<u64>(), tally.running);
    assert_eq!(measures.refusals.values().sum::<u64>(), tally.refused + tally.failed);
    assert_eq!(measures.to_running.iter().map(Vec::len).sum::<usize>() as u64, tally.running);
    assert_eq!(measures.messages.values().map(|message| message.0).sum::<u64>(), sum("messages") as u64);
}

#[test]
fn sold_and_bought_capacity_match() {
    let (_, tally, measures) = run(5, "");
    let [rich, poor] = measures.domains.as_slice() else { panic!("the scenario has two domains") };
    assert!(rich.sold > 100.0, "{rich:?} {poor:?}");
    assert!(rich.bought == 0.0, "{rich:?} {poor:?}");
    assert!(poor.sold == 0.0, "{rich:?} {poor:?}");
    // The two parties begin and end a contract some milliseconds apart.
    assert!((rich.sold - poor.bought).abs() < rich.sold * 0.03, "{rich:?} {poor:?}");
    let utilisation = &measures.series["utilisation"];
    assert!(utilisation.iter().all(|share| (0.0..=1.0).contains(share)));
    assert!(utilisation.iter().any(|share| *share > 0.5), "{utilisation:?}");
    assert!(utilisation.last() == Some(&0.0), "{utilisation:?}");
    // Every contract has a price, and each intent that ran had at least one contract.
    assert!(measures.prices.concat().len() as u64 >= tally.running);
}

#[test]
fn the_same_seed_gives_the_same_measures() {
    let measured = |seed| run(seed, CRASH).2;
    let json = |measures: &Measures| serde_json::to_string(measures).unwrap();
    let one = measured(7);
    assert_eq!(one.faults.iter().map(|fault| fault.kind).collect::<Vec<_>>(), ["crash"]);
    assert_eq!(json(&one), json(&measured(7)));
    assert_ne!(json(&one), json(&measured(8)));
}

#[test]
fn faults_are_named_as_in_scenarios() {
    let faults = run(3, RENAMED).2.faults;
    let names: Vec<_> = faults.iter().map(|fault| fault.name).collect();
    assert_eq!(names, ["skewed-clock", "narrow", "slow", "lossy"]);
    // The JSON field `kind` has words of its own.
    let kinds: Vec<_> = faults.iter().map(|fault| fault.kind).collect();
    assert_eq!(kinds, ["skew", "lossy", "lossy", "lossy"]);
}

#[test]
fn fault_keeps_its_name_in_a_trimmed_run() {
    for nodes in [None, Some(1)] {
        let (world, _, measures) = run_trimmed(3, TWINS, &Trim { nodes, ..Trim::default() });
        assert_eq!(world.plan().domains.len(), if nodes.is_some() { 1 } else { 2 });
        assert_eq!(measures.faults.iter().map(|fault| fault.name).collect::<Vec<_>>(), ["slow"]);
    }
}

#[test]
fn only_lost_providers_interrupt_intents() {
    assert_eq!(run(3, "").2.interruptions(), None);
    let (_, tally, measures) = run(3, &CRASH.replace("poor", "rich").replace("5s", "20s"));
    let (count, mean) = measures.interruptions().expect("the provider had workloads");
    assert!(count <= to_f64(tally.running), "{count} {tally:?}");
    // No intent lives longer than 30 seconds.
    assert!(mean > 0.0, "{mean}");
    assert!(mean < 30.0, "{mean}");
    assert_eq!(measures.series["interrupted"].last(), Some(&0.0));
}
