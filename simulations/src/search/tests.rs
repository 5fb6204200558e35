//! Tests of searches with synthetic runs.
#![allow(clippy::unwrap_used, clippy::panic)]

use super::*;

fn outcome(seed: u64, violations: &[&str]) -> Outcome {
    let violation =
        |what: &&str| Violation { what: (*what).to_owned(), at_ms: 5, node: String::new(), detail: String::new() };
    Outcome { seed, events: 10, violations: violations.iter().map(violation).collect(), ..Outcome::default() }
}

fn going(_: &SearchProgress) -> ControlFlow<()> {
    ControlFlow::Continue(())
}

#[test]
fn search_returns_the_lowest_failing_seed() {
    for threads in [1, 2, 9] {
        let run = |seed: u64, _: &mut Watch<'_>| {
            let violated: &[&str] = if seed >= 130 { &["liveness", "invariant 1"] } else { &[] };
            Ok(outcome(seed, violated))
        };
        let found = search(&run, 100..1000, threads, &mut going).unwrap();
        let failed = found.failed.unwrap();
        assert_eq!((found.passed, failed.outcome.seed, failed.violation.what.as_str()), (30, 130, "liveness"));
        let seeds: Vec<u64> = found.outcomes.iter().map(|outcome| outcome.seed).collect();
        assert_eq!(seeds, (100..116).collect::<Vec<u64>>());
    }
}

#[test]
fn search_without_failures_runs_all_seeds() {
    let found = search(&|seed, _: &mut Watch<'_>| Ok(outcome(seed, &[])), 5..60, 3, &mut going).unwrap();
    assert_eq!((found.passed, found.outcomes.len(), found.failed.is_none()), (55, 16, true));
    let none = search(&|seed, _: &mut Watch<'_>| Ok(outcome(seed, &[])), 5..5, 3, &mut going).unwrap();
    assert_eq!((none.passed, none.failed.is_none()), (0, true));
}

#[test]
fn panic_is_reported_as_a_violation() {
    let run = |seed: u64, watch: &mut Watch<'_>| {
        let _ = watch(Progress { age: Span::secs(3), of: Span::secs(9), events: 77 });
        assert_ne!(seed, 4, "the fourth");
        Ok(outcome(seed, &[]))
    };
    let failed = search(&run, 0..9, 2, &mut going).unwrap().failed.unwrap();
    assert!(failed.violation.what.starts_with("panic at "));
    assert!(failed.violation.what.contains("search/tests.rs:"));
    assert!(failed.violation.detail.contains("the fourth"), "{}", failed.violation.detail);
    assert_eq!((failed.violation.at_ms, failed.outcome.seed, failed.outcome.events), (3000, 4, 77));
}

#[test]
fn impossible_plan_is_an_error() {
    let run = |_: u64, _: &mut Watch<'_>| Err(PlanError("no such node".to_owned()));
    assert_eq!(search(&run, 0..9, 2, &mut going).unwrap_err().to_string(), "no such node");
}

#[test]
fn stopped_search_returns_the_partial_outcome() {
    let run = |seed: u64, watch: &mut Watch<'_>| {
        while watch(Progress { age: Span::secs(1), of: Span::secs(2), events: 1 }).is_continue() {
            std::thread::yield_now();
        }
        Ok(outcome(seed, &[]))
    };
    let mut seen = Vec::new();
    let found = search(&run, 3..4, 1, &mut |progress| {
        seen.push(*progress);
        if progress.share > 0.4 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    let found = found.unwrap();
    assert_eq!((found.passed, found.failed.is_none(), found.stopped.unwrap().seed), (0, true, 3));
    let last = seen.last().unwrap();
    assert_eq!((last.passed, last.of, last.events, last.share), (0, 1, 1, 0.5));
}
