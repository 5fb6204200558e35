//! Library behind the program `tombolo-sim`, which `tombolo sim` starts: it simulates thousands of nodes in virtual time, from
//! a scenario and a seed.
//!
//! The library `simulations` does the simulation; this crate has the program's output. Its arguments are in
//! `node/src/cli/sim.rs`, so that `tombolo` knows them, too.
//!
//! | file | purpose |
//! |---|---|
//! | `select.rs` | finds the scenario to run |
//! | `show.rs`, `bar.rs` | output for people, and the progress bar |
//! | `replay.rs` | replays a job trace |
//! | `trace.rs` | writes a trace of all events to a file |
//! | `with_daemons.rs` | the output of a run with real daemons |
//! | `processes.rs`, `processes/` | runs the scenario with real daemons |

mod bar;
pub mod processes;
mod replay;
mod select;
mod show;
mod trace;
mod with_daemons;

use std::{
    ops::{ControlFlow, Range},
    path::PathBuf,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::{Context as _, bail};
use clap::Parser;
use serde_json::{Value, json};
use simulations::{
    outcome::{Outcome, Violation},
    plan::{PlanError, Trim},
    regressions, report, run,
    scenario::Scenario,
    search::{self, Budget, Failure, Found, Indices, Shrunk, Watch},
    shipped,
};
use tombolo::{
    cli::{Global, On, SimArgs, WrongUsage, terminal},
    program,
};

use bar::Bar;
use trace::Trace;

/// The limits of shrinking a failure: how many runs, and how much time.
const BUDGET: (u32, Duration) = (600, Duration::from_secs(120));

/// Parses the name of a planted bug.
#[cfg(feature = "planted")]
fn parse_bug(name: &str) -> Result<kernel::planted::Bug, String> {
    let names = || kernel::planted::Bug::ALL.iter().map(|bug| bug.name()).collect::<Vec<_>>().join(", ");
    let bug = kernel::planted::Bug::ALL.iter().copied().find(|bug| bug.name() == name);
    bug.ok_or_else(|| format!("unknown bug; expected one of {}", names()))
}

/// Simulate thousands of nodes and their faults, reproducibly from a seed
#[derive(Debug, Parser)]
#[command(name = "tombolo-sim", version, max_term_width = 100)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(flatten)]
    args: SimArgs,
    /// Run with a deliberate bug in the code, to test that the auditor finds it
    #[cfg(feature = "planted")]
    #[arg(long, hide = true, value_name = "BUG", value_parser = parse_bug)]
    plant: Option<kernel::planted::Bug>,
}

/// Runs the program.
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    let level = cli.global.log_level("warn");
    cli.global.colour();
    program::run(level, Box::pin(simulate(cli)))
}

/// Runs the simulation on a thread of its own, until it ends or the user interrupts it.
async fn simulate(cli: Cli) -> anyhow::Result<()> {
    let args = cli.args;
    let json = cli.global.json();
    let Some(name) = args.scenario.clone() else { return show::list(json) };
    if args.text {
        return select::print_text(&name);
    }
    let scenario = select::scenario(&name, &args)?;
    let trim = trim(&args)?;
    if args.on == On::Processes {
        if scenario.needs_simulator() {
            bail!(WrongUsage(
                "[[lending]], [pool] and [replay] don't work with real daemons: leave out --on".to_owned()
            ));
        }
        return with_daemons::run_with_daemons(&name, &scenario, &trim, &args, json).await;
    }
    let interrupted = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&interrupted);
    let sim = Sim {
        scenario_name: name,
        scenario,
        args,
        trim,
        json,
        interrupted: flag,
        #[cfg(feature = "planted")]
        plant: cli.plant,
    };
    let mut work = tokio::task::spawn_blocking(move || sim.run());
    tokio::select! {
        done = &mut work => done.context("the simulation failed")?,
        _ = tokio::signal::ctrl_c() => {
            interrupted.store(true, Ordering::Relaxed);
            work.await.context("the simulation failed")?
        }
    }
}

/// The command's arguments, and whether the user has interrupted it.
struct Sim {
    /// The scenario's name or path, as the user typed it.
    scenario_name: String,
    scenario: Scenario,
    args: SimArgs,
    trim: Trim,
    json: bool,
    interrupted: Arc<AtomicBool>,
    #[cfg(feature = "planted")]
    plant: Option<kernel::planted::Bug>,
}

/// A failure after shrinking.
struct ShrunkFailure {
    /// The outcome of the smaller run.
    outcome: Outcome,
    trim: Trim,
    shrunk: Option<Shrunk>,
}

/// Returns the parts of the scenario to which the user has limited the run.
fn trim(args: &SimArgs) -> Result<Trim, WrongUsage> {
    let numbers = |flag: &str, list: Option<&String>| {
        let parsed = list.map(|list| list.parse::<Indices>().map(Indices::into_inner)).transpose();
        parsed.map_err(|error| WrongUsage(format!("{flag}: {error}")))
    };
    Ok(Trim {
        nodes: args.nodes,
        length: args.length,
        acts: numbers("--acts", args.acts.as_ref())?,
        arrivals: numbers("--arrivals", args.arrivals.as_ref())?,
    })
}

impl Sim {
    fn run(&self) -> anyhow::Result<()> {
        let seeds = self.args.seed..self.args.seed.saturating_add(self.args.seeds.unwrap_or(1));
        if !self.json {
            show::begin(&self.scenario, &seeds, &self.trim)?;
        }
        if let Some(replay) = &self.scenario.replay {
            return self.replay(&replay.file);
        }
        let trace = self.args.trace.as_deref().map(Trace::create).transpose()?;
        let found = self.search(seeds.clone(), trace.as_ref())?;
        if let Some(trace) = &trace {
            trace.end()?;
        }
        let smaller = found.failed.as_ref().map(|failure| self.shrink(failure));
        let page = self.report(&found)?;
        if self.json {
            terminal::print_json(&self.as_json(&found, smaller.as_ref(), &seeds)?)?;
        } else {
            self.print_found(&found, smaller.as_ref(), &seeds)?;
            if let Some(page) = page {
                show::print_report_path(&page)?;
            }
        }
        self.check_found(&found, &seeds)
    }

    fn threads(&self) -> usize {
        self.args.threads.map_or_else(search::processors, usize::from)
    }

    /// Runs one seed.
    fn run_seed(
        &self,
        seed: u64,
        trim: &Trim,
        trace: Option<&Trace>,
        watch: &mut Watch<'_>,
    ) -> Result<Outcome, PlanError> {
        #[cfg(feature = "planted")]
        let _planted = self.plant.map(kernel::planted::Bug::plant);
        run::traced(&self.scenario, seed, trim, trace.map(Trace::reader), watch)
    }

    fn check_interrupted(&self) -> ControlFlow<()> {
        if self.interrupted.load(Ordering::Relaxed) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn search(&self, seeds: Range<u64>, trace: Option<&Trace>) -> anyhow::Result<Found> {
        let bar = Bar::searching(seeds.end - seeds.start);
        let found = search::search(
            &|seed, watch: &mut Watch<'_>| self.run_seed(seed, &self.trim, trace, watch),
            seeds,
            self.threads(),
            &mut |progress| {
                bar.show(progress);
                self.check_interrupted()
            },
        );
        bar.clear();
        found.map_err(|error| WrongUsage(format!("{}: {error}", self.scenario_name)).into())
    }

    /// Shrinks a failure, unless the user turned that off, chose faults or intents, or a smaller run can't fail the
    /// same way.
    fn shrink(&self, failure: &Failure) -> ShrunkFailure {
        let trim = &self.trim;
        let seed = failure.outcome.seed;
        let as_it_is = ShrunkFailure { outcome: failure.outcome.clone(), trim: trim.clone(), shrunk: None };
        if self.args.no_shrink || !failure.may_shrink() || trim.acts.is_some() || trim.arrivals.is_some() {
            return as_it_is;
        }
        let (runs, time) = BUDGET;
        let budget = Budget { runs, time, threads: self.threads() };
        let bar = Bar::shrinking();
        let shrunk = search::shrink_failure(
            &self.scenario,
            &|seed, trim: &Trim, watch: &mut Watch<'_>| self.run_seed(seed, trim, None, watch),
            failure,
            trim,
            budget,
            &mut || self.check_interrupted(),
        );
        bar.clear();
        let repeated = search::search(
            &|seed, watch: &mut Watch<'_>| self.run_seed(seed, &shrunk.trim, None, watch),
            seed..seed + 1,
            1,
            &mut |_| ControlFlow::Continue(()),
        );
        match repeated.ok().and_then(|found| found.failed) {
            Some(failure) => {
                ShrunkFailure { outcome: failure.outcome, trim: shrunk.trim.clone(), shrunk: Some(shrunk) }
            }
            None => as_it_is,
        }
    }

    /// Writes the report if `--report` is set, and returns its path.
    fn report(&self, found: &Found) -> anyhow::Result<Option<PathBuf>> {
        let Some(dir) = &self.args.report else { return Ok(None) };
        let failed = found.failed.as_ref().map(|failure| &failure.outcome);
        let runs: Vec<Outcome> = failed.into_iter().chain(&found.stopped).chain(&found.outcomes).cloned().collect();
        let Some(shown) = runs.first() else { return Ok(None) };
        let without = self.without_digests(shown.seed);
        Ok(Some(report::write(dir, &runs, without.as_ref(), &self.command(shown.seed, &self.trim))?))
    }

    /// Repeats the run without digests, for comparison, if there are partners that receive them.
    fn without_digests(&self, seed: u64) -> Option<Outcome> {
        if !self.scenario.settings.discovery.digests || self.scenario.domain_count() < 2 {
            return None;
        }
        let mut scenario = self.scenario.clone();
        scenario.settings.discovery.digests = false;
        let bar = Bar::comparing();
        let run = |seed, watch: &mut Watch<'_>| run::run(&scenario, seed, &self.trim, watch);
        let found = search::search(&run, seed..seed + 1, 1, &mut |progress| {
            bar.show(progress);
            self.check_interrupted()
        });
        bar.clear();
        let found = found.ok()?;
        found.outcomes.into_iter().next().or(found.failed.map(|failure| failure.outcome))
    }

    fn command(&self, seed: u64, trim: &Trim) -> String {
        let mut command = search::command(&self.scenario_name, seed, trim);
        if self.args.no_digests {
            command.push_str(" --no-digests");
        }
        #[cfg(feature = "planted")]
        if let Some(bug) = self.plant {
            let program = "cargo run --release -p tombolo-sim --features planted --";
            command = format!("{} --plant {}", command.replacen("tombolo sim", program, 1), bug.name());
        }
        command
    }

    fn print_found(&self, found: &Found, smaller: Option<&ShrunkFailure>, seeds: &Range<u64>) -> anyhow::Result<()> {
        let single = seeds.end - seeds.start == 1;
        match (&found.failed, smaller) {
            (Some(failure), Some(smaller)) => {
                if !single {
                    terminal::print_line(&format!(
                        "seed {} failed; {} seeds before it passed",
                        failure.outcome.seed, found.passed
                    ))?;
                }
                show::outcome(&failure.outcome)?;
                show::violations(&smaller.outcome.violations)?;
                if let Some(shrunk) = &smaller.shrunk {
                    show::shrunk(&self.scenario, failure.outcome.seed, shrunk)?;
                }
                show::repeat(&self.command(failure.outcome.seed, &smaller.trim))?;
                self.print_regression(failure.outcome.seed, smaller)?;
            }
            _ => {
                if let Some(outcome) = found.stopped.as_ref().or(found.outcomes.first()) {
                    show::outcome(outcome)?;
                }
                if found.passed == seeds.end - seeds.start {
                    show::print_passed(found.passed)?;
                }
            }
        }
        Ok(())
    }

    /// Prints the row that records a failure of a shipped scenario in `simulations/regressions.toml`.
    fn print_regression(&self, seed: u64, smaller: &ShrunkFailure) -> anyhow::Result<()> {
        #[cfg(feature = "planted")]
        if self.plant.is_some() {
            return Ok(());
        }
        let is_shipped = shipped::text(&self.scenario_name).is_some() && !self.args.no_digests;
        let Some(violation) = smaller.outcome.violations.first().filter(|_| is_shipped) else { return Ok(()) };
        let row = regressions::row(&self.scenario_name, seed, &smaller.trim, violation)?;
        Ok(show::print_regression_row(&row)?)
    }

    fn as_json(&self, found: &Found, smaller: Option<&ShrunkFailure>, seeds: &Range<u64>) -> anyhow::Result<Value> {
        let failed = found.failed.as_ref().map(|failure| self.simulation(&failure.outcome, &self.trim)).transpose()?;
        let mut value = if self.args.seeds.is_some() {
            let count = seeds.end - seeds.start;
            let mut head =
                json!({ "scenario": self.scenario.name, "seed": seeds.start, "seeds": count, "passed": found.passed });
            if let Some(failed) = failed {
                head["failed"] = failed;
            }
            head
        } else if let Some(failed) = failed {
            failed
        } else {
            let outcome = found.stopped.as_ref().or(found.outcomes.first()).context("no run was completed")?;
            self.simulation(outcome, &self.trim)?
        };
        if let Some(smaller) = smaller {
            let small = self.simulation(&smaller.outcome, &smaller.trim)?;
            value["command"] = small["command"].clone();
            if smaller.shrunk.is_some() {
                value["smaller"] = small;
            }
        }
        Ok(value)
    }

    fn simulation(&self, outcome: &Outcome, trim: &Trim) -> anyhow::Result<Value> {
        simulation(outcome, &self.command(outcome.seed, trim))
    }

    /// Returns an error if a run failed or was interrupted.
    fn check_found(&self, found: &Found, seeds: &Range<u64>) -> anyhow::Result<()> {
        if let Some(failure) = &found.failed {
            check_violations(&failure.outcome)?;
        }
        let count = seeds.end - seeds.start;
        if found.passed < count {
            bail!("interrupted after {} of {count} runs; no check had failed", found.passed);
        }
        Ok(())
    }
}

/// Returns a run as JSON, with the command that repeats it. Other programs rely on these fields.
fn simulation(outcome: &Outcome, command: &str) -> anyhow::Result<Value> {
    let mut value = serde_json::to_value(outcome)?;
    value["figures"] = serde_json::to_value(outcome.figures())?;
    value["refusals"] = serde_json::to_value(&outcome.measures.refusals)?;
    value["bytesPerNode"] = outcome.measures.bytes_per_node.into();
    value["command"] = command.into();
    Ok(value)
}

/// Returns an error with a run's first violation, if it has one.
fn check_violations(outcome: &Outcome) -> anyhow::Result<()> {
    let Some(Violation { what, detail, .. }) = outcome.violations.first() else { return Ok(()) };
    let scenario = terminal::escape_controls(&outcome.scenario);
    let seed = outcome.seed;
    bail!("{scenario} failed for seed {seed}: {what}: {}", terminal::escape_controls(detail));
}
