//! Runs all shipped scenarios for a short time with new seeds, and prints each failure with the command that repeats
//! it. Every scenario runs at least once; further rounds start until SECONDS have passed. Exits with 1 after a failure.
//!
//! `cargo run --release -p simulations --example fresh -- FIRST_SEED [SECONDS]`, for example with `$(date +%s)`.

use std::{ops::ControlFlow, process::ExitCode, time::Duration};

use kernel::Span;
use simulations::{
    plan::Trim,
    regressions, run,
    search::{Budget, Stopwatch, Watch, command, processors, search, shrink_failure},
    shipped,
};

/// Limits for large scenarios, so that all have their turn.
const NODES: u32 = 300;
const LENGTH: Span = Span::secs(600);
/// A smaller run is only a convenience, so the search for one is short.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(15);

fn main() -> ExitCode {
    let mut numbers = std::env::args().skip(1).map(|text| text.parse::<u64>().ok());
    let first = numbers.next().flatten().unwrap_or(1);
    let time = Duration::from_secs(numbers.next().flatten().unwrap_or(60));
    let stopwatch = Stopwatch::start();
    let threads = processors();
    let at_once = threads as u64;
    let mut held = 0;
    let mut failed = 0;
    for round in (0..).take_while(|round| *round == 0 || stopwatch.elapsed() < time) {
        for scenario in shipped::all() {
            let trim = Trim {
                nodes: (scenario.nodes() > NODES.into()).then_some(NODES),
                length: (scenario.length > LENGTH).then_some(LENGTH),
                ..Trim::default()
            };
            let seeds = first.saturating_add(round * at_once)..first.saturating_add((round + 1) * at_once);
            let run = |seed, trim: &Trim, watch: &mut Watch<'_>| run::run(&scenario, seed, trim, watch);
            let whole = |seed, watch: &mut Watch<'_>| run(seed, &trim, watch);
            let found = match search(&whole, seeds, threads, &mut |_| ControlFlow::Continue(())) {
                Ok(found) => found,
                Err(error) => {
                    println!("{}: {error}", scenario.name);
                    failed += 1;
                    continue;
                }
            };
            held += found.passed;
            let Some(failure) = found.failed else { continue };
            failed += 1;
            println!("{} failed: {}: {}", scenario.name, failure.violation.what, failure.violation.detail);
            let seed = failure.outcome.seed;
            println!("  repeat: {}", command(&scenario.name, seed, &trim));
            if let Ok(row) = regressions::row(&scenario.name, seed, &trim, &failure.violation) {
                println!("  row for regressions.toml:\n{row}");
            }
            if !failure.may_shrink() {
                continue;
            }
            let budget = Budget { runs: 200, time: SHRINK_TIMEOUT, threads };
            let shrunk = shrink_failure(&scenario, &run, &failure, &trim, budget, &mut || ControlFlow::Continue(()));
            println!("  smaller run: {}", command(&scenario.name, seed, &shrunk.trim));
        }
    }
    println!("new seeds from {first}: {held} runs passed, {failed} failed");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
