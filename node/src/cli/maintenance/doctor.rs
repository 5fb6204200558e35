//! `tombolo doctor`: checks this node and its surroundings, and names a remedy for each problem.
//!
//! | file | contents |
//! |---|---|
//! | `machine.rs`, `engine.rs`, `cluster.rs` | checks of the data directory, the machine, its container engine and its cluster, which need no
//! daemon |
//! | `engine_disk.rs` | checks of the container engine's disk and rights |
//! | `escapes.rs` | engines and runtimes with known ways out of a container |
//! | `guests.rs` | how far guests yield to the owner's other programs |
//! | `gpus.rs` | checks of this machine's GPUs, with and without the daemon |
//! | `daemon.rs`, `network.rs`, `limits.rs` | checks of the running daemon: its warnings, its domain and partners; its connections; its limits |

mod cluster;
mod daemon;
mod engine;
pub(crate) mod engine_disk;
mod escapes;
mod gpus;
mod guests;
mod limits;
mod machine;
mod network;

use ::daemon::api::schema::{Check, Checkup, Outcome};
use clap::Args;

use crate::cli::{
    Global,
    cells::{Cell, count},
    exit::AlreadyReported,
    terminal::{self, BAD, DIM, GOOD, HEADING},
};

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// Also list the checks that passed
    #[arg(long)]
    all: bool,
    /// Treat warnings as failures
    #[arg(long)]
    strict: bool,
}

/// Runs all checks.
async fn all(global: &Global) -> Vec<Check> {
    let (mut checks, config) = machine::checks(global);
    checks.extend(engine::checks(config.as_ref()).await);
    let (of_engine, of_versions, of_gpus, of_cluster, of_daemon) = tokio::join!(
        engine_disk::checks(config.as_ref()),
        escapes::checks(config.as_ref()),
        gpus::devices(config.as_ref()),
        cluster::checks(config.as_ref()),
        daemon::checks(global, config.as_ref())
    );
    checks.extend(of_engine);
    checks.extend(of_versions);
    checks.extend(of_gpus);
    checks.extend(of_cluster);
    checks.extend(of_daemon);
    checks
}

/// Returns the report as a file.
pub(crate) async fn report(global: &Global) -> anyhow::Result<(String, Vec<u8>)> {
    let checks = all(global).await;
    let ok = checks.iter().all(|check| check.result != Outcome::Failed);
    Ok(("doctor.json".to_owned(), serde_json::to_vec_pretty(&Checkup { ok, checks })?))
}

/// Prints the results of all checks. Fails if one of them has failed.
pub(crate) async fn doctor(global: &Global, args: &DoctorArgs) -> anyhow::Result<()> {
    let checks = all(global).await;
    let of = |outcome| checks.iter().filter(|check| check.result == outcome).count();
    let failed = of(Outcome::Failed);
    let warnings = of(Outcome::Warning);
    let ok = failed == 0 && (warnings == 0 || !args.strict);
    if global.json() {
        terminal::print_json(&Checkup { ok, checks })?;
    } else {
        let is_problem = |check: &&Check| matches!(check.result, Outcome::Failed | Outcome::Warning);
        checks.iter().filter(|check| args.all || is_problem(check)).try_for_each(print)?;
        let total = checks.len();
        let more = if args.all { "" } else { "; `tombolo doctor --all` lists them all" };
        let summary = format!("{total} checks: {failed} failed, {}{more}", count(warnings, "warning"));
        terminal::print_line(&format!("{HEADING}{summary}{HEADING:#}"))?;
    }
    if ok { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn print(check: &Check) -> std::io::Result<()> {
    let Check { id, result, found, remedy, .. } = check;
    let (style, word) = match result {
        Outcome::Ok => (GOOD, "ok"),
        Outcome::Warning => (BAD, "warning"),
        Outcome::Failed => (BAD, "FAILED"),
        Outcome::Skipped => (DIM, "skipped"),
    };
    terminal::print_line(&format!("{style}{word:8}{style:#} {id:15} {}", found.cell()))?;
    remedy.iter().try_for_each(|remedy| terminal::print_line(&format!("{:24} → {}", "", remedy.cell())))
}
