//! Each kind of misbehaviour alone, of a member and of a partner's supernode: honest nodes pass all checks, and learn.

use std::ops::ControlFlow;

use kernel::{Quantity, Span};
use simulations::{
    misbehaviour::Costs,
    outcome::Outcome,
    plan::Trim,
    run::run,
    scenario::{Range, Scenario},
};

const SEEDS: u64 = if cfg!(feature = "thorough") { 8 } else { 1 };

/// `home` buys at home and from two partners; `home/1` sells, and `home/2` doesn't.
const WORLD: &str = r#"
length = "80s"
quiet = "30s"
signing = "cheap"
partners = "all"
domains = [{ name = "home", nodes = 4, offering = 0.5, cpu = "16" }, { name = "fair", nodes = 2, cpu = "16" }, { name = "other", nodes = 1 }]
[settings]
contract = { lease = "6s", activate-within = "4s", purchase-within = "3s", release-answer-within = "2s", capacity-back-within = "1500ms" }
vfabric = { grace = "1s", open-within = "3s" }
orchestrator = { start-within = "30s" }
"#;

fn scenario(who: &str, kind: &str, more: &str) -> Scenario {
    let place = if who.starts_with("home") { "home" } else { "abroad" };
    let load = "from = 'home'\nper-second = 0.5\ncpu = '1'\nmemory = '64Mi'\nterm = '20s'\nlives = '30s'";
    let text =
        format!("{WORLD}[[load]]\nplace = '{place}'\n{load}\n[[misbehaviour]]\nwho = '{who}'\nkind = '{kind}'\n{more}");
    Scenario::read("test", &text).unwrap()
}

fn outcome(scenario: &Scenario, seed: u64) -> Outcome {
    run(scenario, seed, &Trim::default(), &mut |_| ControlFlow::Continue(())).unwrap()
}

/// Returns the costs in each seed, after all checks have passed.
fn costs(scenario: Scenario) -> impl Iterator<Item = Costs> {
    (1..=SEEDS).map(move |seed| {
        let Outcome { violations, measures, .. } = outcome(&scenario, seed);
        assert!(
            violations.is_empty(),
            "seed {seed}: {violations:#?}\n{:?}\n{:?}",
            scenario.misbehaviour,
            measures.misbehaviour
        );
        let costs = measures.misbehaviour.unwrap();
        assert!(costs.compared > 0, "seed {seed}: {costs:?}");
        costs
    })
}

#[test]
fn a_member_that_never_delivers_is_rated_for_it_and_tried_last() {
    for (kind, more) in
        [("oversell", "offers = 40\ncosts = '2s'"), ("renege", "costs = '7s'"), ("stall", "costs = '5s'")]
    {
        let mut scenario = scenario("home/1", kind, more);
        // The load averages 15 CPUs. The one honest seller must cover its peaks, or intents would wait for capacity too.
        let cpu = Quantity::units(32);
        scenario.domains[0].cpu = Range { least: cpu, most: cpu };
        for costs in costs(scenario) {
            let node = &costs.nodes[0];
            assert!(node.tried_last_by > 0, "{costs:?}");
            assert!(node.rating.is_some_and(|rating| rating < 0.5), "{costs:?}");
            assert!(costs.delayed_late * 4 <= costs.compared, "{costs:?}");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn a_partner_cannot_hide_honest_offers_behind_its_own() {
    for costs in costs(scenario("other/s1", "oversell", "offers = 100\ncosts = '3s'")) {
        assert!(costs.nodes[0].tried_last_by > 0, "{costs:?}");
    }
}

#[test]
fn a_node_behind_an_honest_supernode_is_tried_last_and_its_neighbour_is_not() {
    // Its further offer and its usual one may each be tried once.
    for costs in costs(scenario("fair/1", "stall", "costs = '12s'")) {
        assert!(costs.nodes[0].tried_last_by > 0, "{costs:?}");
        assert!(costs.delayed > 0, "{costs:?}");
        assert!(costs.delayed_late * 4 <= costs.compared, "{costs:?}");
    }
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn a_hoarder_is_rated_for_it_and_others_still_get_capacity() {
    for who in ["home/2", "other/s1"] {
        for costs in costs(scenario(who, "hoard", "costs = '20s'")) {
            let node = &costs.nodes[0];
            assert!(node.unused > 0, "{costs:?}");
            assert!(node.rating.is_some_and(|rating| rating < 0.5), "{costs:?}");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn repeated_reordered_late_and_padded_messages_break_nothing() {
    for who in ["home/1", "other/s1"] {
        for (kind, bound) in [("repeat", "1s"), ("reorder", "3s"), ("delay", "25s"), ("pad", "1s")] {
            let mut scenario = scenario(who, kind, &format!("offers = 1\ncosts = '{bound}'"));
            if !cfg!(feature = "thorough") {
                scenario.length = Span::secs(20);
            }
            assert!(costs(scenario).all(|costs| costs.longest_delay <= costs.bound));
        }
    }
}

#[test]
fn the_audit_finds_intents_that_wait_for_ever() {
    let mut scenario = scenario("home/1", "stall", "costs = '5s'");
    scenario.settings.orchestrator.start_within = Span::ZERO;
    assert_eq!(outcome(&scenario, 1).violations.first().map(|violation| violation.what.as_str()), Some("delay"));
}
