//! Tests of the search with real runs: the failure is the same on any number of threads, and the smaller run fails in
//! the same way.

use std::{ops::ControlFlow, time::Duration};

use kernel::Quantity;
use simulations::{
    plan::Trim,
    run::run,
    scenario::{Range, Scenario},
    search::{Budget, SearchProgress, Watch, search, shrink_failure},
};

/// Returns a city in which only a quarter of the nodes have offers, so that most intents need another node; each must
/// reach a stated state `within` this time.
fn city(within: &str) -> Scenario {
    let text = format!(
        r#"# A small city with crashes.
        length = "2m"
        settings = {{ contract = {{ lease = "6s", activate-within = "4s" }}, vfabric = {{ grace = "1s" }} }}
        domains = [{{ name = "city", nodes = 9, offering = 0.25 }}]
        load = [{{ per-second = 0.5, cpu = "100m", memory = "16Mi", term = "30s", lives = "20s" }}]
        faults = [{{ kind = "bounce", every = "10s..20s" }}]
        hold = {{ stated-within = "{within}" }}"#
    );
    Scenario::read("city", &text).unwrap()
}

fn going(_: &SearchProgress) -> ControlFlow<()> {
    ControlFlow::Continue(())
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn search_is_deterministic_on_any_number_of_threads() {
    // With this limit some seeds pass and others fail.
    let scenario = city("60ms");
    let trim = Trim::default();
    let once = |seed, watch: &mut Watch<'_>| run(&scenario, seed, &trim, watch);
    let found = |threads| search(&once, 1..13, threads, &mut going).unwrap();
    let one = found(1);
    let many = found(4);
    assert_eq!(one.passed, many.passed);
    let hashes = |found: &simulations::search::Found| {
        found.outcomes.iter().map(|outcome| outcome.trace_hash.clone()).collect::<Vec<_>>()
    };
    assert_eq!(hashes(&one), hashes(&many));
    let of = |found: simulations::search::Found| {
        found.failed.map(|failure| (failure.outcome.seed, failure.outcome.trace_hash))
    };
    assert_eq!(of(one), of(many));
}

#[test]
fn failing_run_shrinks_reproducibly() {
    // No node has that much, so each intent waits for longer than the limit, with or without faults.
    let mut scenario = city("10s");
    scenario.load[0].cpu = Range::just(Quantity::units(64));
    let once = |seed, watch: &mut Watch<'_>| run(&scenario, seed, &Trim::default(), watch);
    let failure = search(&once, 7..9, 2, &mut going).unwrap().failed.unwrap();
    assert_eq!((failure.outcome.seed, failure.violation.what.as_str()), (7, "liveness"));
    let budget = Budget { runs: 200, time: Duration::MAX, threads: 2 };
    let run_one = |seed, trim: &Trim, watch: &mut Watch<'_>| run(&scenario, seed, trim, watch);
    let mut go_on = || ControlFlow::Continue(());
    let shrunk = shrink_failure(&scenario, &run_one, &failure, &Trim::default(), budget, &mut go_on);
    assert!(shrunk.done);
    assert!(shrunk.to.acts == 0, "few intents must be enough: {shrunk:?}");
    assert!(shrunk.to.arrivals <= 3, "few intents must be enough: {shrunk:?}");
    assert!(shrunk.to.nodes < shrunk.from.nodes);
    assert!(shrunk.to.length < shrunk.from.length);
    let repeat = || run(&scenario, 7, &shrunk.trim, &mut |_| ControlFlow::Continue(())).unwrap();
    let first = repeat();
    let second = repeat();
    assert_eq!(first.violations, std::slice::from_ref(&shrunk.violation));
    assert_eq!(first.trace_hash, second.trace_hash);
}
