//! The command line: arguments, and the function that runs each command.

mod api_path;
mod client;
mod complete;
mod cp;
mod debug;
mod delete;
mod doctor;
mod domain;
mod drain;
mod empty;
mod exec;
mod explain;
mod federation;
mod global;
mod gpus;
mod intents;
mod job;
mod library;
mod logs;
mod maintenance;
mod market;
mod node;
mod partner;
mod patient;
#[cfg(test)]
mod reference;
mod replica;
mod response;
mod restart;
mod shell;
mod sim;
mod submit;
mod subscription;
mod system;
mod tables;
mod token;
mod ui;
mod wait;
mod zone;

use std::{io::Write as _, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::{CommandFactory as _, Parser, Subcommand};
use daemon::documents::EXAMPLE;
use rear_proto::membership::Role;

use debug::DebugArgs;
use doctor::DoctorArgs;
use domain::DomainCommand;
pub use exit::{Exit, WrongUsage};
pub use global::Global;
pub(crate) use global::{RoleArg, TableArgs, paths};
use intents::IntentsArgs;
use logs::LogsArgs;
use market::{DiscoverArgs, FlavoursArgs, ReserveArgs};
use node::{InitArgs, NodeCommand, RunArgs, RunOnly};
use partner::PartnerCommand;
pub use sim::{On, SimArgs};
use submit::SubmitArgs;
pub use terminal::eprint_line;
use token::TokenCommand;
use ui::UiArgs;
use wait::WaitArgs;

use crate::{cells, demo::DemoArgs, names, program};
pub use crate::{exit, terminal};

/// Join clusters into one peer-to-peer pool of compute
#[derive(Debug, Parser)]
#[command(name = "tombolo", version, propagate_version = true, max_term_width = 100)]
struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum IntentCommand {
    /// Print an example with comments, which runs as it is: `tombolo intent new | tombolo submit --wait -`
    New,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a demonstration on this machine: real daemons run a workload and then clean up
    Demo(DemoArgs),
    /// Create a node: its key and configuration, and a new domain or membership of an existing one
    Init(InitArgs),
    /// Run the daemon
    Run(RunArgs),
    /// Serve the sockets of a container's network namespace; the daemon starts this there
    #[command(name = "serve-sockets", hide = true)]
    ServeSockets {
        /// The folder for the Unix socket
        folder: PathBuf,
    },
    /// Run the tasks of a job; the daemon starts this in the job's container
    #[command(name = "run-tasks", hide = true)]
    RunTasks {
        /// The command of each task
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Connect a cluster's pods with a daemon elsewhere; the daemon starts this in a pod
    #[command(name = "serve-relay", hide = true)]
    ServeRelay,
    /// Receive the files of a library; the daemon starts this in a pod
    #[command(name = "receive-files", hide = true)]
    ReceiveFiles {
        /// The folder for them
        folder: PathBuf,
    },
    /// Connect the machines of a cluster with the images of libraries; the daemon starts this in pods
    #[command(name = "serve-images", hide = true)]
    ServeImages {
        /// The address of the daemon
        target: std::net::SocketAddr,
    },
    /// Tell each client whether this program can connect to an address; the daemon starts this in a pod
    #[command(name = "serve-network-test", hide = true)]
    ServeNetworkTest {
        /// The address
        target: std::net::SocketAddr,
    },
    /// Serve a page; the demonstration runs this in its containers
    #[command(name = "serve-tier", hide = true)]
    ServeTier,
    /// Open the dashboard of this node in a browser
    Ui(UiArgs),
    /// Run as an ordinary node, or drain this one before maintenance
    #[command(subcommand)]
    Node(NodeCommand),
    /// Run as a supernode (`tombolo supernode run`)
    #[command(subcommand)]
    Supernode(RunOnly),
    /// Run as a catalogue (`tombolo catalogue run`)
    #[command(subcommand)]
    Catalogue(RunOnly),
    /// Manage this domain's members: list, invite or remove nodes
    #[command(subcommand)]
    Domain(DomainCommand),
    /// Create, list or revoke tokens with limited rights for the API
    #[command(subcommand)]
    Token(TokenCommand),
    /// Manage partners, the other domains that this one trades with; run at a supernode
    #[command(subcommand)]
    Partner(PartnerCommand),
    /// Manage how this domain, as an operator, describes itself to partners; run at a supernode
    #[command(subcommand)]
    Federator(zone::FederatorCommand),
    /// Manage zones, the named sets of nodes that can be shared with partners; run at a supernode
    #[command(subcommand)]
    Zone(zone::ZoneCommand),
    /// Manage subscriptions, which fetch partners' offers regularly without registering there; run at a supernode
    #[command(subcommand)]
    Subscription(subscription::SubscriptionCommand),
    /// Publish models, images and other files, and share them with partners
    #[command(subcommand)]
    Library(library::LibraryCommand),
    /// Manage federations of domains: members, proposals and votes; run at a supernode
    #[command(subcommand)]
    Federation(federation::FederationCommand),
    /// Show this node's identity and state
    Status(TableArgs),
    /// List the nodes that this node is or was connected to
    Peers(TableArgs),
    /// List this node's offers, or change them
    Flavours(FlavoursArgs),
    /// List the offers of other nodes that this node knows
    Candidates(TableArgs),
    /// List reservations, as buyer and as seller
    Reservations(TableArgs),
    /// List contracts, as provider and as consumer
    Contracts(TableArgs),
    /// List this node's resources that contracts and local workloads use
    Allocations(TableArgs),
    /// List the virtual routers, one per contract
    Routers(TableArgs),
    /// List the ratings of other nodes
    Ratings(TableArgs),
    /// Query other nodes for flavours now (LIST_FLAVOURS)
    Discover(DiscoverArgs),
    /// Reserve a flavour manually
    Reserve(ReserveArgs),
    /// Purchase a reserved flavour
    Purchase {
        /// The reservation's id, or its start
        #[arg(add = complete::reservations())]
        reservation: String,
    },
    /// Renew a contract now
    Renew {
        /// The contract's id, or its start
        #[arg(add = complete::contracts())]
        contract: String,
    },
    /// End a reservation, a contract or an allocation
    Release {
        /// The id, or its start
        id: String,
        /// Remove the data that this node keeps there for its customer
        #[arg(long)]
        delete_data: bool,
    },
    /// Submit intents or Kubernetes manifests, which describe workloads to run
    Submit(SubmitArgs),
    /// Run programs on other machines, once or for each of many values, with files there and back
    #[command(subcommand)]
    Job(job::JobCommand),
    /// Write the manual pages to a folder; for packages
    #[command(hide = true)]
    Man {
        /// The folder
        folder: PathBuf,
    },
    /// Print an intent to begin with
    #[command(subcommand)]
    Intent(IntentCommand),
    /// List the intents, or show one of them
    Intents(IntentsArgs),
    /// Write an archive for a bug report, without keys, tokens and data of workloads
    Debug(DebugArgs),
    /// Check this node and its surroundings, with a remedy for each problem; works without a daemon, too
    Doctor(DoctorArgs),
    /// Explain why an intent waits, and which changes would let it run
    Explain {
        /// The intent's id, its start, or the intent's name
        #[arg(add = complete::intents())]
        id: String,
    },
    /// Print a workload's log
    Logs(LogsArgs),
    /// Run a command in a container of a workload, and end with its exit code
    Exec(exec::ExecArgs),
    /// Copy a file or a folder from a container of a workload, or into one
    Cp(cp::CpArgs),
    /// Stop the running workloads of an intent, and start them again in their places
    Restart(restart::RestartArgs),
    /// Wait until the jobs of an intent have ended, and end with their exit code
    Wait(WaitArgs),
    /// Delete an intent and stop its workloads
    Delete(delete::DeleteArgs),
    /// Verify the ledger, alone or against another node's
    Audit(maintenance::AuditArgs),
    /// Rebuild the tables from the ledger; the daemon must not be running
    Repair,
    /// Copy the node to a new directory: its ledger, keys, configuration and components; the daemon may be running
    Backup {
        /// The directory to create
        #[arg(value_parser = paths())]
        dir: PathBuf,
        /// Also copy the files of the library
        #[arg(long)]
        library: bool,
    },
    /// Create a data directory from a backup
    Restore {
        /// The backup that `tombolo backup` made
        #[arg(value_parser = paths())]
        dir: PathBuf,
        /// Restore the node of the system's service, and start it; needs the package, and the rights of root
        #[arg(long, conflicts_with = "data_dir")]
        system: bool,
    },
    /// Simulate thousands of nodes and their faults, reproducibly from a seed
    Sim(SimArgs),
    /// Print shell completions
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

/// Runs the program `tombolo`.
pub fn main() -> ExitCode {
    complete::answer();
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        // A program may end with the usual code for wrong arguments, too.
        Err(error) if error.use_stderr() && (runs_job() || runs_command()) => {
            let _ = error.print();
            return ExitCode::from(exit::OWN_ERROR);
        }
        Err(error) => error.exit(),
    };
    if let Command::RunTasks { command } = cli.command {
        return Exit::from_result(worker::run(command).context("the worker of the job has failed")).report();
    }
    if let Command::ServeSockets { folder } = &cli.command {
        // This command needs no log and no threads.
        let served = runtime::serve_sockets(folder);
        return Exit::from_result(served.with_context(|| format!("cannot serve sockets in {}", folder.display())))
            .report();
    }
    let is_daemon = matches!(
        cli.command,
        Command::Run(_) | Command::Node(NodeCommand::Run(_)) | Command::Supernode(_) | Command::Catalogue(_)
    );
    let level = cli.global.log_level(if is_daemon { "info" } else { "warn" });
    cli.global.colour();
    program::run(level, Box::pin(dispatch(cli)))
}

/// Returns whether the arguments are those of `job run`.
fn runs_job() -> bool {
    std::env::args_os().collect::<Vec<_>>().windows(2).any(|words| words == ["job", "run"])
}

/// Returns whether the arguments are those of `exec`.
fn runs_command() -> bool {
    let matches = Cli::command().ignore_errors(true).try_get_matches();
    matches.is_ok_and(|matches| matches.subcommand_name() == Some("exec"))
}

async fn dispatch(cli: Cli) -> anyhow::Result<()> {
    let Cli { global, command } = cli;
    match command {
        Command::Demo(args) => crate::demo::run(&args, global.json()).await,
        Command::Init(args) => node::init(&global, args).await,
        Command::Run(args) => node::run(&global, args, None).await,
        // `main` runs it.
        Command::ServeSockets { .. } | Command::RunTasks { .. } => Ok(()),
        Command::ServeRelay => Ok(runtime::serve_relay().await?),
        Command::ReceiveFiles { folder } => Ok(runtime::receive_files(std::io::stdin().lock(), &folder)?),
        Command::ServeImages { target } => Ok(runtime::serve_images(target).await?),
        Command::ServeNetworkTest { target } => Ok(runtime::serve_network_test(target).await?),
        Command::ServeTier => crate::demo::tier::serve().await,
        Command::Node(NodeCommand::Run(args)) => node::run(&global, args, Some(Role::Node)).await,
        Command::Node(NodeCommand::Drain(args)) => drain::drain(&global, args).await,
        Command::Supernode(RunOnly::Run(args)) => node::run(&global, args, Some(Role::Supernode)).await,
        Command::Catalogue(RunOnly::Run(args)) => node::run(&global, args, Some(Role::Catalogue)).await,
        Command::Domain(command) => domain::domain(&global, command).await,
        Command::Token(command) => token::token(&global, command).await,
        Command::Partner(command) => partner::partner(&global, command).await,
        Command::Status(table) => tables::show(&global, &tables::STATUS, &table).await,
        Command::Peers(table) => tables::show(&global, &tables::PEERS, &table).await,
        Command::Flavours(args) => market::flavours(&global, args).await,
        Command::Candidates(table) => tables::show(&global, &tables::CANDIDATES, &table).await,
        Command::Reservations(table) => tables::show(&global, &tables::RESERVATIONS, &table).await,
        Command::Contracts(table) => tables::show(&global, &tables::CONTRACTS, &table).await,
        Command::Allocations(table) => tables::show(&global, &tables::ALLOCATIONS, &table).await,
        Command::Routers(table) => tables::show(&global, &tables::ROUTERS, &table).await,
        Command::Ratings(table) => tables::show(&global, &tables::RATINGS, &table).await,
        Command::Discover(args) => market::discover(&global, args).await,
        Command::Reserve(args) => market::reserve(&global, args).await,
        Command::Federator(command) => zone::federator(&global, command).await,
        Command::Zone(command) => zone::zone(&global, command).await,
        Command::Subscription(command) => subscription::subscription(&global, command).await,
        Command::Library(command) => library::library(&global, command).await,
        Command::Federation(command) => federation::federation(&global, command).await,
        Command::Purchase { reservation } => market::purchase(&global, &reservation).await,
        Command::Renew { contract } => market::renew(&global, &contract).await,
        Command::Release { id, delete_data } => market::release(&global, id, delete_data).await,
        Command::Submit(args) => submit::submit(&global, &args).await,
        Command::Job(command) => job::job(&global, command).await,
        Command::Ui(args) => ui::ui(&global, &args).await,
        Command::Intent(IntentCommand::New) => Ok(std::io::stdout().lock().write_all(EXAMPLE.as_bytes())?),
        Command::Intents(args) => intents::intents(&global, args).await,
        Command::Debug(args) => debug::debug(&global, &args).await,
        Command::Doctor(args) => doctor::doctor(&global, &args).await,
        Command::Explain { id } => explain::explain(&global, &id).await,
        Command::Logs(args) => logs::logs(&global, &args).await,
        Command::Exec(args) => exec::exec(&global, args).await,
        Command::Cp(args) => cp::cp(&global, args).await,
        Command::Restart(args) => restart::restart(&global, args).await,
        Command::Wait(args) => wait::wait(&global, args).await,
        Command::Delete(args) => delete::delete(&global, &args).await,
        Command::Audit(args) => maintenance::audit(&global, args.against.as_deref()),
        Command::Repair => maintenance::repair(&global),
        Command::Backup { dir, library } => maintenance::backup(&global, &dir, library),
        Command::Restore { dir, system } => maintenance::restore(&global, &dir, system),
        Command::Sim(_) => sim::start(),
        Command::Man { folder } => {
            std::fs::create_dir_all(&folder)?;
            Ok(clap_mangen::generate_to(Cli::command(), folder)?)
        }
        Command::Completions { shell } => Ok(std::io::stdout().lock().write_all(&complete::script(shell)?)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
