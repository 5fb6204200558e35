//! Measures this project beside bare references, and compares the results with their aims: `just bench [PART…]`.
//!
//! Everything runs on this machine, over loopback. The results are printed, and written to `target/bench.json`.
//!
//! | file | contents |
//! |---|---|
//! | `table.rs` | the results |
//! | `world.rs` | two partner domains with real daemons |
//! | `pair.rs` | a borrower, and a provider with Docker |
//! | `services.rs` | PostgreSQL and Redis between two services, beside Docker Compose |
//! | `links.rs` | a transfer between services at two providers |
//! | `image.rs` | a large image from the library |
//! | `jobs.rs`, `hyperqueue_tasks.py` | large input and short tasks; these tasks with HyperQueue |
//! | `folders.rs`, `rsync.rs` | large inputs and mounts; copying them with rsync |
//! | `tasks.rs` | the reset after each task; live output |
//! | `volumes.rs` | `cp`, exporting and importing a volume, and bringing a mount home |
//! | `uplink.rs` | a mount for four providers over a laptop's slow link |
//! | `messages.rs` | LIST_FLAVOURS |
//! | `stories.rs` | an intent whose workload runs in another domain |
//! | `market.rs` | contracts with one provider; intents at a busy API |
//! | `containers.rs`, `docker.rs`, `nomad.rs` | containers on another node; the same with Docker alone, and with Nomad |
//! | `members.rs` | a supernode with 1,000 members: the cost of metrics and of a dashboard |
//! | `start.rs` | start, memory and processor time of a daemon |
//! | `tunnel.rs`, `bare.rs` | the throughput of contracts; the same chain without them |
//! | `distance.rs`, `link.py` | the same over a long link that loses packets; that link |
//! | `library.rs` | a large file of a partner's library |
//! | `lookup.rs` | queries over a million offers |
//! | `simulator.rs` | the simulator |
//! | `large.rs` | commands and restarts of a node with ten times the usual size |
#![allow(clippy::disallowed_methods, reason = "benchmarks measure real time")]
#![allow(clippy::expect_used, clippy::panic, reason = "a wrong result must end the benchmark")]

mod bare;
mod containers;
mod distance;
mod docker;
mod folders;
mod image;
mod jobs;
mod large;
mod library;
mod links;
mod lookup;
mod market;
mod members;
mod messages;
mod nomad;
mod packages;
mod pair;
mod rsync;
mod services;
mod simulator;
mod start;
mod stories;
mod table;
mod tasks;
mod tunnel;
mod uplink;
mod volumes;
mod world;

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Parser, ValueEnum};

use self::table::Table;

/// Measure the speed of Tombolo beside bare references
#[derive(Debug, Parser)]
struct Args {
    /// The parts to measure; by default all that need no large node
    #[arg(value_enum)]
    parts: Vec<Part>,
    /// The program whose daemons are measured; by default, `tombolo` beside this program
    #[arg(long)]
    program: Option<PathBuf>,
    /// The file for the results
    #[arg(long, default_value = "target/bench.json")]
    output: PathBuf,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Services,
    /// A transfer between services at two providers.
    Links,
    Jobs,
    /// A large input for many tasks, and live output.
    Tasks,
    Folders,
    Volumes,
    /// Jobs with PyTorch, which takes about 35 GB of disk.
    Packages,
    /// A job for four providers over a slow link.
    Uplink,
    Image,
    Messages,
    Stories,
    Market,
    Members,
    Containers,
    Start,
    Tunnel,
    Distance,
    Library,
    Lookup,
    Simulator,
    ManyMembers,
    ManyPartners,
    ManyContracts,
    ManyIntents,
    LargeJobs,
    LargeFolders,
}

impl Part {
    const fn is_large(self) -> bool {
        matches!(
            self,
            Self::ManyMembers
                | Self::ManyPartners
                | Self::ManyContracts
                | Self::ManyIntents
                | Self::LargeJobs
                | Self::LargeFolders
        )
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    if let Some(program) = std::env::var_os(distance::INSIDE) {
        println!("{}", serde_json::to_string(&distance::measure_inside(program.as_ref()).await?)?);
        return Ok(());
    }
    if let Some(program) = std::env::var_os(uplink::INSIDE) {
        println!("{}", serde_json::to_string(&uplink::measure_inside(program.as_ref()).await?)?);
        return Ok(());
    }
    let Args { parts, program, output } = Args::parse();
    let program = match program {
        Some(program) => program,
        None => std::env::current_exe()?.with_file_name("tombolo"),
    };
    anyhow::ensure!(
        program.exists(),
        "{} is missing: run `cargo build --release -p tombolo -p tombolo-sim` first",
        program.display()
    );
    let program = program.canonicalize().context("cannot find the program")?;
    let usual = Part::value_variants().iter().copied().filter(|part| !part.is_large());
    let parts = if parts.is_empty() { usual.collect() } else { parts };
    let mut table = Table::read(&output);
    for part in parts {
        let name = part.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default();
        eprintln!("measuring {name}");
        let rows = match part {
            Part::Services => services::measure(&program).await?,
            Part::Links => links::measure(&program).await?,
            Part::Jobs => jobs::measure(&program).await?,
            Part::Tasks => tasks::measure(&program).await?,
            Part::Volumes => volumes::measure(&program).await?,
            Part::Folders => folders::measure(&program).await?,
            Part::Packages => packages::measure(&program).await?,
            Part::Uplink => uplink::measure(&program).await?,
            Part::LargeFolders => folders::measure_growth(&program).await?,
            Part::Image => image::measure(&program).await?,
            Part::LargeJobs => jobs::measure_growth(&program).await?,
            Part::Messages => messages::measure(&program).await?,
            Part::Stories => stories::measure(&program).await?,
            Part::Market => market::measure(&program).await?,
            Part::Members => members::measure(&program).await?,
            Part::Containers => containers::measure(&program).await?,
            Part::Start => start::measure(&program).await?,
            Part::Tunnel => tunnel::measure().await?,
            Part::Distance => distance::measure(&program).await?,
            Part::Library => library::measure(&program).await?,
            Part::Lookup => lookup::measure(),
            Part::Simulator => simulator::measure(&program).await?,
            Part::ManyMembers => large::members(&program).await?,
            Part::ManyPartners => large::partners(&program).await?,
            Part::ManyContracts => large::contracts(&program).await?,
            Part::ManyIntents => large::intents(&program).await?,
        };
        table.replace(&name, rows);
        table.write(&output)?;
    }
    print!("{table}");
    Ok(())
}
