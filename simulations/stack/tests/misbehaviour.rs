//! The simulator's misbehaviour over the real transport: honest nodes pass the same checks.

use simulations::{
    misbehaviour::{Costs, NodeCosts},
    plan::Trim,
    scenario::Scenario,
};
use stack::SimulationInput;

const SETTINGS: &str = r#"
length = "25s"
quiet = "20s"
partners = "all"
load = [{ from = "home", per-second = 0.6, cpu = "200m", memory = "64Mi", term = "20s", lives = "25s" }]
[settings]
contract = { lease = "6s", activate-within = "4s", purchase-within = "3s", release-answer-within = "2s", capacity-back-within = "1500ms" }
vfabric = { grace = "1s", open-within = "2s" }
orchestrator = { start-within = "20s" }
"#;

/// Runs a world, and returns the costs after all checks have passed.
fn costs(world: &str) -> Costs {
    let scenario = Scenario::read("test", &format!("{world}{SETTINGS}")).unwrap();
    let outcome = stack::run(&SimulationInput::of(&scenario, 1, &Trim::default()).unwrap(), 1, None).unwrap().outcome;
    let costs = outcome.measures.misbehaviour.unwrap();
    assert!(outcome.violations.is_empty(), "{:#?}\n{costs:#?}", outcome.violations);
    assert!(costs.compared >= 4, "{:#?}\n{costs:#?}", outcome.violations);
    costs
}

fn is_doubted(node: &NodeCosts) -> bool {
    node.rating.is_some_and(|rating| rating < 0.5)
}

#[test]
fn members_that_never_deliver_are_rated_for_it_and_tried_last() {
    let costs = costs(
        r#"
domains = [{ name = "home", nodes = 6, offering = 0.1, cpu = "16" }]
misbehaviour = [
    { who = "home/2", kind = "oversell", offers = 20, costs = "2s" },
    { who = "home/3", kind = "renege", costs = "5s" },
    { who = "home/4", kind = "stall", costs = "3s" },
]"#,
    );
    assert!(costs.nodes.iter().all(|node| node.tried_last_by > 0 && is_doubted(node)), "{costs:#?}");
}

#[test]
fn a_hoarder_is_rated_for_it_and_others_still_get_capacity() {
    let costs = costs(
        r#"
domains = [{ name = "home", nodes = 3, offering = 0.3, cpu = "16" }]
misbehaviour = [{ who = "home/2", kind = "hoard", costs = "20s" }]"#,
    );
    assert!(costs.nodes[0].unused > 0, "{costs:#?}");
    assert!(is_doubted(&costs.nodes[0]), "{costs:#?}");
}

#[test]
fn a_partner_whose_messages_are_repeated_reordered_late_and_padded_breaks_nothing() {
    let costs = costs(
        r#"
domains = [{ name = "home", nodes = 1, offering = 0 }, { name = "fair", nodes = 1, cpu = "16" }, { name = "other", nodes = 0 }]
misbehaviour = [
    { who = "other/s1", kind = "pad", offers = 1, costs = "1s" },
    { who = "other/s1", kind = "repeat", costs = "0s" },
    { who = "other/s1", kind = "reorder", costs = "2s" },
    { who = "other/s1", kind = "delay", late = "0s..500ms", costs = "7s" },
]"#,
    );
    assert!(costs.nodes[0].offers > 0, "{costs:#?}");
    assert!(costs.nodes[0].rows > 0, "{costs:#?}");
}
