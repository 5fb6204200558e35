//! Runs a scenario with the daemon's real code in virtual time, and prints the outcome as JSON.

use std::{fs, io, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Parser;
use kernel::Span;
use simulations::{plan::Trim, scenario::Scenario, shipped};
use stack::{SimulationInput, Text};

/// Run a scenario with the daemon's real code and libp2p in virtual time, with tens of nodes.
#[derive(Parser)]
struct Args {
    /// The path of a scenario file, or the name of a shipped scenario.
    scenario: String,
    /// The seed; the same seed gives the same run.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The maximum number of nodes; each needs some megabytes of memory, and time.
    #[arg(long, default_value_t = 30)]
    nodes: u32,
    /// The length of the run, such as `60s`; by default, that of the scenario.
    #[arg(long = "for")]
    length: Option<Span>,
    /// Write all events with their virtual times to this file; the trace hash is the hash of this text.
    #[arg(long)]
    trace: Option<PathBuf>,
    /// Print the outcome of each intent on standard error.
    #[arg(long)]
    intents: bool,
}

fn main() -> anyhow::Result<ExitCode> {
    let filter = tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "off".into());
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr).init();
    let args = Args::parse();
    let scenario = scenario(&args.scenario)?;
    let trim = Trim { nodes: Some(args.nodes), length: args.length, ..Trim::default() };
    let input = SimulationInput::of(&scenario, args.seed, &trim)?;
    let text = match &args.trace {
        Some(path) => {
            let file = fs::File::create(path).with_context(|| format!("cannot write {}", path.display()))?;
            Some(Box::new(io::BufWriter::new(file)) as Text)
        }
        None => None,
    };
    let report = stack::run(&input, args.seed, text)?;
    for part in &report.left_out {
        eprintln!("left out: {part}");
    }
    if let Some(costs) = &report.outcome.measures.misbehaviour {
        eprintln!("misbehaviour: {}", serde_json::to_string(costs)?);
    }
    if args.intents {
        for intent in &report.intents {
            eprintln!("{}", serde_json::to_string(intent)?);
        }
    }
    println!("{}", serde_json::to_string_pretty(&report.outcome)?);
    Ok(if report.outcome.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn scenario(name_or_path: &str) -> anyhow::Result<Scenario> {
    let (name, text) = match shipped::text(name_or_path) {
        Some(text) => (name_or_path.to_owned(), text.to_owned()),
        None => {
            let text =
                system::text::read(std::path::Path::new(name_or_path), system::text::DOCUMENT).with_context(|| {
                    format!("{name_or_path} is neither a file nor a scenario{}", shipped::hint(name_or_path))
                })?;
            let name = std::path::Path::new(name_or_path).file_stem().unwrap_or_default();
            (name.to_string_lossy().into_owned(), text)
        }
    };
    let scenario = Scenario::read(&name, &text)?;
    anyhow::ensure!(
        !scenario.needs_simulator(),
        "[[lending]], [pool] and [replay] are not supported here: run this scenario with `tombolo sim`"
    );
    Ok(scenario)
}
