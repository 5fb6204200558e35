//! `tombolo sim`: describes the arguments of the program `tombolo-sim`, and starts it.

use std::{
    env,
    ffi::OsString,
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, bail};
use kernel::Span;

use crate::program;

/// The simulator's program, and the folder of its source.
const PROGRAM: &str = "tombolo-sim";
const SOURCE: &str = "simulations/tombolo-sim";
/// Options before `sim` whose values are arguments of their own.
const WITH_VALUE: [&str; 3] = ["--data-dir", "--api", "--color"];

/// The arguments of the simulator.
#[derive(Debug, clap::Args)]
pub struct SimArgs {
    /// The name of a built-in scenario, or the path of a file; if omitted, the built-in scenarios are listed
    pub scenario: Option<String>,
    /// List the built-in scenarios
    #[arg(long, conflicts_with = "scenario")]
    pub list: bool,
    /// Print a built-in scenario, which you can use as a template
    #[arg(long, requires = "scenario")]
    pub text: bool,
    /// The seed of all random choices; the same seed gives the same run
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub seed: u64,
    /// Repeat the simulation with this many seeds, starting at --seed, and stop at the first failure
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1_000_000_000), conflicts_with = "trace")]
    pub seeds: Option<u64>,
    /// Scale the scenario down to at most this many nodes, shrinking each domain proportionally
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub nodes: Option<u32>,
    /// How long to simulate, overriding the scenario's duration
    #[arg(long = "for", value_name = "SPAN")]
    pub length: Option<Span>,
    /// Only inject the scenario's faults with these numbers, such as 0-3,7; 'none' injects no faults
    #[arg(long, value_name = "LIST")]
    pub acts: Option<String>,
    /// Only submit the scenario's intents with these numbers, such as 0-12,40; 'none' submits no intents
    #[arg(long, value_name = "LIST")]
    pub arrivals: Option<String>,
    /// How many simulations to run in parallel when trying several seeds, or when searching for a smaller run that
    /// reproduces a failure [default: one per CPU]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub threads: Option<u16>,
    /// Don't search for a smaller run that reproduces a failure
    #[arg(long)]
    pub no_shrink: bool,
    /// Stop domains from sending summaries of their offers (digests) to partners, so that supernodes query their
    /// partners in every search
    #[arg(long)]
    pub no_digests: bool,
    /// Write a report to this directory, as HTML and as JSON
    #[arg(long, value_name = "DIR", value_parser = super::paths())]
    pub report: Option<PathBuf>,
    /// Write all events to this file, one per line
    #[arg(long, value_name = "FILE", value_parser = super::paths())]
    pub trace: Option<PathBuf>,
    /// Whether to run the scenario in simulated time (`world`) or with real daemons (`processes`)
    #[arg(long, value_name = "WHERE", default_value = "world")]
    pub on: On,
}

/// Where to run a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum On {
    /// In virtual time: the same seed gives the same run.
    World,
    /// With real daemons on this machine, in real time; only for small and short scenarios.
    Processes,
}

/// Continues as the simulator, with the same arguments.
///
/// # Errors
/// If the simulator is not installed.
pub(crate) fn start() -> anyhow::Result<()> {
    let own = system::program::path().context("cannot determine the path of this program")?;
    // `cargo run` names the folder of the package. Otherwise, cargo has built this program in SOURCE/target/PROFILE.
    let package = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    let root = package.as_deref().map_or_else(|| own.ancestors().nth(3), Path::parent);
    if let Some(root) = root.filter(|root| root.join(SOURCE).exists())
        && (package.is_some() || !own.with_file_name(PROGRAM).exists())
    {
        build(&own, root)?;
    }
    let program = program::find(PROGRAM).with_context(|| {
        format!(
            "cannot find the program {PROGRAM}: run `cargo install --path {SOURCE} --locked` in Tombolo's source \
             folder, or `cargo install --git URL {PROGRAM}` with the URL from which you installed tombolo"
        )
    })?;
    let error = Command::new(&program).args(without_sim(env::args_os().skip(1))).exec();
    Err(error).with_context(|| format!("cannot start {}", program.display()))
}

/// Builds the simulator with the profile of this program: `cargo run` builds only one program.
fn build(own: &Path, root: &Path) -> anyhow::Result<()> {
    let folder = own.parent().context("cannot determine this program's folder")?;
    let profile = folder.file_name().filter(|name| *name != "debug").unwrap_or_else(|| "dev".as_ref());
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // Unlike `--package`, `--bin` selects the same features as `cargo run`, so nothing is compiled twice.
    command.args(["build", "--bin", PROGRAM, "--profile"]).arg(profile).current_dir(root);
    command.arg("--target-dir").arg(folder.parent().unwrap_or(folder));
    // Some dependencies are built again if these variables of `cargo run` differ.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&name);
        }
    }
    let status = command.status().context("cannot build the simulator: cargo could not be started")?;
    if status.success() { Ok(()) } else { bail!("cannot build the simulator: cargo failed with {status}") }
}

/// Returns this program's arguments without the word `sim`.
fn without_sim(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments: Vec<_> = arguments.collect();
    let is_value = |at: usize| at > 0 && WITH_VALUE.iter().any(|option| arguments[at - 1] == *option);
    if let Some(at) = (0..arguments.len()).find(|at| arguments[*at] == "sim" && !is_value(*at)) {
        arguments.remove(at);
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_simulator_gets_all_arguments_but_the_command() {
        let without = |text: &str| without_sim(text.split(' ').map(OsString::from)).join(&OsString::from(" "));
        assert_eq!(without("sim quiet-city --seed 3"), "quiet-city --seed 3");
        assert_eq!(without("--json --data-dir sim sim sim"), "--json --data-dir sim sim");
        assert_eq!(without("--data-dir=sim -v sim"), "--data-dir=sim -v");
    }
}
