//! Runs the shipped scenarios with fixed seeds: all invariants must hold, and the same seed must give the same run.
//!
//! In `.ci/run simulator`, scenarios have their full size, except for large ones. Otherwise all are small and run
//! once, so that they take seconds. A failure prints the command that repeats it.

use std::ops::ControlFlow;

use kernel::Span;
use simulations::{
    plan::Trim,
    run,
    search::{Watch, command, search},
    shipped,
};

const QUICK: bool = !cfg!(feature = "thorough");

/// Runs a shipped scenario with at most this many nodes and minutes, for this many seeds from 1.
fn all_holds(name: &str, nodes: u32, minutes: u64, seeds: u64) {
    let scenario = shipped::by_name(name).expect("the scenario must be shipped");
    let (nodes, minutes, seeds) = if QUICK { (nodes.min(24), minutes.min(2), 1) } else { (nodes, minutes, seeds) };
    let length = Span::secs(60 * minutes);
    let trim = Trim {
        nodes: (scenario.nodes() > nodes.into()).then_some(nodes),
        length: (scenario.length > length).then_some(length),
        ..Trim::default()
    };
    let once = |seed, watch: &mut Watch<'_>| run::run(&scenario, seed, &trim, watch);
    let run = |seeds| search(&once, seeds, 1, &mut |_| ControlFlow::Continue(())).unwrap();
    let found = run(1..seeds + 1);
    if let Some(failure) = found.failed {
        let seed = failure.outcome.seed;
        let violation = failure.violation;
        panic!("{violation:#?}\nrepeat: {}", command(name, seed, &trim));
    }
    assert!(found.outcomes[0].events > 1000, "the run must have events");
    if QUICK {
        return;
    }
    let [first, second, ..] = &found.outcomes[..] else { panic!("this needs two seeds") };
    assert_ne!(first.trace_hash, second.trace_hash, "another seed must give another run");
    assert_eq!(first.trace_hash, run(1..2).outcomes[0].trace_hash, "the same seed must give the same run");
}

/// One run is as costly as dozens of the small pool.
#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn all_holds_in_a_pool_of_32_labs() {
    let scenario = shipped::by_name("pool").expect("the scenario must be shipped");
    let outcome = run::run(&scenario, 1, &Trim::default(), &mut |_| ControlFlow::Continue(()));
    assert_eq!(outcome.unwrap().violations, [], "repeat: tombolo sim pool --seed 1");
}

macro_rules! scenarios {
    ($($test:ident: $name:literal, $nodes:literal nodes, $minutes:literal min, $seeds:literal seeds;)*) => {
        $(#[test]
        fn $test() {
            all_holds($name, $nodes, $minutes, $seeds);
        })*

        #[test]
        fn all_shipped_scenarios_are_tested() {
            let shipped: Vec<_> = shipped::all().into_iter().map(|scenario| scenario.name).collect();
            assert_eq!(shipped, [$($name),*]);
        }
    };
}

scenarios! {
    all_holds_in_a_quiet_city: "quiet-city", 200 nodes, 60 min, 3 seeds;
    all_holds_in_a_flash_crowd: "flash-crowd", 200 nodes, 60 min, 3 seeds;
    all_holds_in_a_hotspot: "hotspot", 200 nodes, 60 min, 3 seeds;
    all_holds_in_a_full_house: "full-house", 200 nodes, 60 min, 3 seeds;
    all_holds_when_supernodes_are_lost: "supernode-lost", 200 nodes, 60 min, 3 seeds;
    all_holds_when_a_border_is_cut: "border-partition", 200 nodes, 60 min, 3 seeds;
    all_holds_when_a_node_flaps: "flapping-node", 200 nodes, 60 min, 3 seeds;
    all_holds_when_machines_sleep: "sleepers", 200 nodes, 60 min, 3 seeds;
    all_holds_for_data_on_lent_machines: "lenders", 200 nodes, 60 min, 3 seeds;
    all_holds_for_recurring_work: "routines", 200 nodes, 60 min, 3 seeds;
    all_holds_for_jobs_with_tasks: "batches", 200 nodes, 60 min, 3 seeds;
    all_holds_when_owners_return: "owners", 200 nodes, 60 min, 3 seeds;
    all_holds_when_tasks_share_gpus: "shared-cards", 200 nodes, 60 min, 3 seeds;
    all_holds_when_borrowers_take_turns: "turns", 200 nodes, 60 min, 3 seeds;
    all_holds_across_midnight: "midnight", 200 nodes, 120 min, 3 seeds;
    all_holds_on_bad_lines: "bad-lines", 200 nodes, 60 min, 3 seeds;
    all_holds_when_nodes_come_and_go: "churn", 200 nodes, 60 min, 3 seeds;
    all_holds_when_members_are_removed: "expelled", 200 nodes, 60 min, 3 seeds;
    all_holds_among_operators_of_zones: "zones", 200 nodes, 60 min, 3 seeds;
    all_holds_when_nine_domains_vote: "moot", 200 nodes, 60 min, 3 seeds;
    all_holds_in_a_small_pool: "small-pool", 200 nodes, 60 min, 2 seeds;
    all_holds_when_disks_are_lost: "disk-loss", 200 nodes, 60 min, 3 seeds;
    all_holds_when_clocks_are_off: "clock-skew", 200 nodes, 60 min, 3 seeds;
    all_holds_through_an_upgrade: "rolling-upgrade", 200 nodes, 60 min, 3 seeds;
    all_holds_among_liars: "liar", 200 nodes, 60 min, 3 seeds;
    all_holds_among_byzantine_members: "byzantine-members", 200 nodes, 60 min, 3 seeds;
    all_holds_among_byzantine_partners: "byzantine-partners", 200 nodes, 60 min, 3 seeds;
    all_holds_in_a_price_war: "price-war", 200 nodes, 60 min, 3 seeds;
    all_holds_in_a_market_of_catalogues: "catalogue-market", 200 nodes, 60 min, 3 seeds;
    all_holds_on_a_bad_day: "bad-day", 200 nodes, 60 min, 3 seeds;
    all_holds_among_resellers: "resellers", 200 nodes, 60 min, 3 seeds;
    all_holds_at_the_start_of_a_pool: "pool", 12 nodes, 1 min, 2 seeds;
    all_holds_among_a_hundred_domains: "hundred-domains", 200 nodes, 5 min, 2 seeds;
    all_holds_when_a_hundred_domains_vote: "hundred-votes", 200 nodes, 60 min, 2 seeds;
    all_holds_at_the_start_of_a_large_job: "hundred-thousand-tasks", 6 nodes, 2 min, 2 seeds;
    all_holds_among_ten_thousand_nodes: "ten-thousand-nodes", 500 nodes, 5 min, 2 seeds;
}
