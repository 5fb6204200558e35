//! Faults in the simulation of the daemon's real code: the invariants still hold.

use kernel::Span;
use orchestrator::Phase;
use simulations::plan::FaultAct;
use stack::IntentOutcome;

use crate::plans::{self, PlanBuilder};

/// Returns all four stories, each with the names of its nodes.
fn stories() -> [(PlanBuilder, &'static [&'static str]); 4] {
    [
        (plans::story_one(), &["alpha/C0", "alpha/P1", "alpha/P2"]),
        (plans::story_two(), &["alpha/S0", "alpha/C1", "alpha/P2", "alpha/P3"]),
        (plans::story_three(), &["alpha/S0", "alpha/C1", "beta/S0", "beta/P1"]),
        (plans::story_four(), &["market/K0", "alpha/S0", "alpha/C1", "beta/S0", "beta/P1"]),
    ]
}

/// Returns the name of a story's borrower.
fn borrower(plan: &PlanBuilder) -> &'static str {
    if plan.has("alpha/C0") { "alpha/C0" } else { "alpha/C1" }
}

fn ran(intent: &IntentOutcome, seed: u64) {
    assert!(intent.ran_at_ms.is_some(), "seed {seed}: {intent:?}");
    assert!(intent.page.is_some(), "seed {seed}: {intent:?}");
}

#[test]
fn a_healed_partition_leaves_nothing_behind_and_later_intents_run() {
    for seed in 0..2 {
        let plan = plans::story_three()
            .with_fault(4_000, |node| FaultAct::Partition {
                side: vec![node("alpha/S0"), node("alpha/C1")],
                lasts: Span::secs(12),
            })
            .with_intent("alpha/C1", 45_000, 10_000)
            .with_length(60);
        let report = plan.run_checked(seed);
        report.intents.iter().for_each(|intent| ran(intent, seed));
    }
}

#[test]
fn messages_held_for_less_than_a_lease_are_not_lost() {
    for seed in 0..2 {
        let hold = |node: &dyn Fn(&str) -> u32| FaultAct::Hold { side: vec![node("alpha/C1")], lasts: Span::secs(3) };
        let before = plans::story_three().with_intent("alpha/C1", 6_500, 9_000).with_fault(5_000, hold);
        let report = before.run_checked(seed);
        ran(&report.intents[0], seed);
        // The second intent arrives while the messages are held, and runs once they are delivered.
        ran(&report.intents[1], seed);
    }
}

#[test]
fn each_node_may_crash_at_any_step_and_lose_unsynced_data() {
    for (number, (plan, nodes)) in (0..).zip(stories()) {
        // The runs of each node are independent, so they share the processors.
        std::thread::scope(|scope| {
            for (place, node) in (0..).zip(nodes) {
                let plan = &plan;
                scope.spawn(move || crash(plan, node, 100 * number + 10 * place));
            }
        });
    }
}

/// Runs a story several times, and crashes the node at another step each time.
fn crash(plan: &PlanBuilder, node: &str, first_seed: u64) {
    // Each second node has other times. Most are during the story, one is after it. The seed determines the latencies, and
    // so the step that the crash hits.
    let times = if first_seed.is_multiple_of(20) { [640, 710, 3_180, 3_300] } else { [680, 750, 3_200, 3_700] };
    for (seed, at) in (first_seed..).zip(times) {
        let plan = plan
            .clone()
            .with_fault(at, |by_name| FaultAct::Crash { node: by_name(node), back_after: Span::secs(2) })
            .with_intent(borrower(plan), 30_000, 10_000)
            .with_length(45);
        let report = plan.run_checked(seed);
        let last = report.intents.last().unwrap();
        assert!(last.page.is_some(), "{node} crashed at {at}, seed {seed}: {last:?}");
    }
}

#[test]
fn workloads_of_a_restarted_node_run_again_within_their_lifetime() {
    for (plan, nodes) in stories() {
        for (seed, node) in (0..).zip(nodes) {
            // Beyond a domain border, nobody learns that a provider has restarted, so it takes a lease until the
            // contract ends.
            let plan = plan
                .clone()
                .with_lifetime(28)
                .with_fault(4_000, |by_name| FaultAct::Bounce { node: by_name(node) })
                .with_intent(borrower(&plan), 32_000, 10_000)
                .with_length(45);
            let report = plan.run_checked(seed);
            report.intents.iter().for_each(|intent| ran(intent, seed));
            assert_eq!(report.intents[0].phase, Some(Phase::Running), "{node} ended, seed {seed}");
        }
    }
}

#[test]
fn a_clock_that_is_set_and_a_disk_that_is_full_break_no_promise() {
    for seed in 0..2 {
        let plan = plans::story_three()
            .with_fault(5_000, |node| FaultAct::Skew { node: node("beta/P1"), ahead: 20_000, lasts: Span::secs(8) })
            .with_fault(6_000, |node| FaultAct::FullDisk { node: node("beta/S0"), lasts: Span::secs(5) })
            .with_intent("alpha/C1", 7_000, 5_000)
            .with_intent("alpha/C1", 40_000, 10_000)
            .with_length(55);
        let report = plan.run_checked(seed);
        ran(&report.intents[0], seed);
        ran(&report.intents[2], seed);
    }
}
