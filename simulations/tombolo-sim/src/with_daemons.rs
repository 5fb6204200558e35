//! Runs a scenario with real daemons, each a process of its own. This is slower, allows fewer nodes, and is not
//! reproducible.

use std::{ops::ControlFlow, pin::pin};

use serde_json::json;
use simulations::{plan::Trim, report, scenario::Scenario, search, search::Stopwatch};

use super::{SimArgs, bar::Bar, show};
use tombolo::cli::{WrongUsage, terminal};

use crate::processes;

/// Runs a scenario once, until it ends or the user interrupts it.
pub(super) async fn run_with_daemons(
    word: &str,
    scenario: &Scenario,
    trim: &Trim,
    args: &SimArgs,
    json: bool,
) -> anyhow::Result<()> {
    if args.seeds.is_some() || args.trace.is_some() {
        return Err(WrongUsage("`--on processes` cannot be combined with --seeds or --trace".to_owned()).into());
    }
    if !json {
        show::begin(scenario, &(args.seed..args.seed + 1), trim)?;
    }
    let stopwatch = Stopwatch::start();
    let interrupted = std::cell::Cell::new(false);
    let bar = Bar::searching(1);
    let mut watch = |progress| {
        bar.show_one(&progress);
        if interrupted.get() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    let result = {
        let mut work = pin!(processes::run(scenario, args.seed, trim, &mut watch));
        loop {
            tokio::select! {
                result = &mut work => break result,
                _ = tokio::signal::ctrl_c() => interrupted.set(true),
            }
        }
    };
    bar.clear();
    let processes::RunResult { mut outcome, mut left_out } = result?;
    if !scenario.misbehaviour.is_empty() {
        left_out.push("misbehaviour: left out, since real daemons can't be made to misbehave".to_owned());
    }
    outcome.wall_s = stopwatch.elapsed().as_secs_f64();
    let command = format!("{} --on processes", search::command(word, args.seed, trim));
    if let Some(dir) = &args.report {
        report::write(dir, std::slice::from_ref(&outcome), None, &command)?;
    }
    if json {
        let mut value = super::simulation(&outcome, &command)?;
        value["leftOut"] = json!(left_out);
        terminal::print_json(&value)?;
    } else {
        show::outcome(&outcome)?;
        show::left_out(&left_out)?;
        show::violations(&outcome.violations)?;
    }
    super::check_violations(&outcome)?;
    if interrupted.get() {
        anyhow::bail!("interrupted; no check had failed");
    }
    if json { Ok(()) } else { Ok(show::print_passed(1)?) }
}
