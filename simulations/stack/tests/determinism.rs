//! A run depends only on its plan and its seed.

use std::{collections::BTreeSet, process::Command};

use kernel::Span;
use simulations::plan::FaultAct;

use crate::plans;

#[test]
fn the_same_seed_gives_the_same_run_and_another_one_another() {
    let plan = plans::story_three()
        .with_intent("alpha/C1", 9_000, 10_000)
        .with_fault(2_000, |node| FaultAct::Crash { node: node("beta/S0"), back_after: Span::secs(2) })
        .with_fault(7_000, |node| FaultAct::Partition { side: vec![node("beta/P1")], lasts: Span::secs(4) });
    let mut hashes = BTreeSet::new();
    for seed in 0..4 {
        let first = plan.run(seed).outcome;
        let again = plan.run(seed).outcome;
        assert_eq!(first.trace_hash, again.trace_hash, "seed {seed}");
        assert_eq!((first.events, first.violations), (again.events, again.violations));
        hashes.insert(first.trace_hash);
    }
    assert_eq!(hashes.len(), 4, "each seed gives a different run");
}

#[test]
fn the_same_seed_gives_the_same_run_in_another_process() {
    let run = |seed: &str| {
        let arguments = ["border-partition", "--nodes", "8", "--for", "20s", "--seed", seed];
        let output = Command::new(env!("CARGO_BIN_EXE_stack")).args(arguments).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let report: serde_json::Value =
            serde_json::from_str(&text).unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)));
        (report["traceHash"].as_str().unwrap().to_owned(), report)
    };
    let ((first, report), again, other) = std::thread::scope(|scope| {
        let again = scope.spawn(|| run("7").0);
        let other = scope.spawn(|| run("8").0);
        (run("7"), again.join().unwrap(), other.join().unwrap())
    });
    assert_eq!(first, again);
    assert_ne!(first, other);
    for field in ["scenario", "seed", "nodes", "virtualS", "wallS", "events", "violations", "intents"] {
        assert!(report.get(field).is_some(), "{field} is missing: {report}");
    }
    assert!(report["violations"].as_array().unwrap().is_empty(), "{report}");
}
