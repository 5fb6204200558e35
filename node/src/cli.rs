//! The command line: arguments, and the function that runs each command. The crate `client` does the work on files, and talks to
//! the daemon.
//!
//! | folder | commands |
//! |---|---|
//! | `workloads` | `submit`, `job`, `intents`, `logs`, `exec`, `volume`, `stop` and the others that concern a workload |
//! | `library` | `library` |
//! | `lending` | `lend`, `join`, `pool`, `evict` |
//! | `partners` | `partner`, `federator`, `zone`, `subscription`, `federation` |
//! | `market` | `discover`, `reserve`, `flavours` and other trading by hand; `usage` |
//! | `node` | `init`, `run`, `node drain`, `node remove`, `domain` |
//! | `process` | `node start`, `node stop`, `node autostart`; and the hidden commands in pods |
//! | `access` | `token`, `user`, `ui` |
//! | `maintenance` | `doctor`, `debug`, `backup`, `restore`, `audit`, `archive`, `repair`, `cache` |
//! | `sim.rs` | `sim` |
//!
//! | folder | what the commands share |
//! |---|---|
//! | `arguments` | global options, amounts, completions, and the help |
//! | `output` | phrases, and the tables of `ps`, `status` and the other lists |
//! | `locator.rs` | finds the daemon |
//! | `system_node.rs` | the node of the system's service |

mod access;
mod arguments;
mod lending;
mod library;
mod locator;
mod maintenance;
mod market;
mod node;
mod output;
mod partners;
mod process;
mod sim;
mod slurm;
mod system_node;
mod workloads;

use std::{ffi::OsString, io::Write as _, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use daemon::api::schema::ReleaseBody;
use documents::EXAMPLE;
use rear_proto::membership::Role;

use access::{
    token::{self, TokenCommand},
    ui::{self, UiArgs},
    user,
};
pub use arguments::global::Global;
pub(crate) use arguments::global::{RoleArg, TableArgs, paths};
use arguments::{complete, docker_run, habits, help};
pub use exit::{Exit, WrongUsage};
use lending::{evict, join, lend, pool};
use maintenance::{
    archive,
    debug::{self, DebugArgs},
    doctor::{self, DoctorArgs},
};
use market::{
    DiscoverArgs, FlavoursArgs, ReserveArgs,
    requests::{self, RequestTableArgs},
    usage,
};
use node::{
    InitArgs, NodeCommand, RunArgs, RunOnly,
    domain::{self, DomainCommand},
    drain, removal,
};
use output::tables::{self, LabTableArgs};
use partners::{
    federation,
    partner::{self, PartnerCommand},
    subscription, zone,
};
use process::{autostart, background, in_pod};
pub use sim::{On, SimArgs};
pub use terminal::eprint_line;
use workloads::{
    cp, delete, exec, explain,
    intents::{self, IntentsArgs},
    job, lifecycle,
    logs::{self, LogsArgs},
    port, restart, scale,
    submit::{self, SubmitArgs},
    tes, volume,
    wait::{self, WaitArgs},
};

use crate::{cells, demo::DemoArgs, program, time_zone};

pub use crate::{exit, terminal};

/// Join machines and clusters into one peer-to-peer pool of compute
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
    /// Print a commented example intent file that is ready to run: `tombolo intent new | tombolo submit --wait -`
    New,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a demonstration on this machine
    ///
    /// The demonstration starts real daemons, runs a workload on them, and then cleans up.
    Demo(DemoArgs),
    /// Lend this machine to another organisation, or take it back
    ///
    /// Creates and starts a node if necessary, and enables containers if Docker or Podman is available. Repeat the
    /// command to change the borrower's resource limit, or to replace a lost invitation. If the output is piped, only
    /// the invitation is printed.
    Lend(Box<lend::LendArgs>),
    /// List loans and open invitations, with their usage and limits
    ///
    /// Shows what this domain lends and what it borrows. Each amount is written as USED/LIMIT. A limit of `all` means
    /// that the borrower may use everything that the machine offers. Reserved resources count as used, even while idle.
    Loans(TableArgs),
    /// List the machines that your workloads can use
    ///
    /// Shows the machines of your own lab, and those that you borrow by a loan or through a pool. Each amount is
    /// written as FREE/TOTAL, where the total is at most your limit. Other labs don't reveal the names of their machines.
    Machines(TableArgs),
    /// Show your pool of labs, create one, invite a lab, or leave
    Pool(Box<pool::PoolArgs>),
    /// Run jobs in the allocations of your account at a Slurm cluster
    #[command(subcommand)]
    Slurm(Box<slurm::SlurmCommand>),
    /// Stop someone else's workload, and keep it off this machine
    ///
    /// The workload gets its usual grace period to shut down, and its volumes are kept. Its owner is told why, and the
    /// workload moves to another machine if it can. None of its replicas can return until you run `evict --undo`.
    Evict(evict::EvictArgs),
    /// Accept an invitation: borrow a machine, or join a domain
    ///
    /// Creates and starts a node if necessary.
    Join(join::JoinArgs),
    /// Create a node, in a new domain or an existing one
    Init(InitArgs),
    /// Run this node's daemon
    Run(RunArgs),
    /// Read the tables of a data directory; the daemon starts this before it opens them
    #[command(name = "read-tables", hide = true)]
    ReadTables {
        /// The data directory
        folder: PathBuf,
        /// The listing to print
        listing: Option<String>,
    },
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
    /// Run a command beside the task of a job; `exec` starts this in the job's container
    #[command(name = "enter-task", hide = true)]
    EnterTask {
        /// The command
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Open a terminal on a provider, with your files and packages
    ///
    /// The shell is a job, and takes the options of `job run`. When you exit it, the files that you have changed come
    /// back. It survives a lost connection: pass its name with --name to attach again.
    Shell(Box<job::ShellArgs>),
    /// Run the tasks of WDL and Nextflow workflows as jobs
    ///
    /// Serves GA4GH's Task Execution Service (TES) 1.1 to your own programs on this machine, until you press Ctrl-C.
    /// Its jobs keep running then, and the same command takes them over. `tes config` prints the settings for your
    /// workflow engine.
    Tes(Box<tes::TesArgs>),
    /// Install or print the settings that let ssh reach a shell
    ///
    /// The shell called NAME is then the host NAME.tombolo. Printed settings belong at the top of ~/.ssh/config.
    SshConfig {
        /// Write the settings to ~/.ssh/tombolo.conf, and include that file at the top of ~/.ssh/config
        #[arg(long)]
        install: bool,
    },
    /// Connect standard input and output to the SSH server of a shell; ssh starts this
    #[command(name = "ssh-proxy", hide = true)]
    SshProxy {
        /// NAME.tombolo
        host: String,
        /// The public key that may log in
        key: PathBuf,
    },
    #[command(flatten)]
    InPod(in_pod::PodCommand),
    /// Serve a page; the demonstration runs this in its containers
    #[command(name = "serve-tier", hide = true)]
    ServeTier,
    /// Open the dashboard of this node in a browser
    Ui(UiArgs),
    /// Start, stop, drain or remove this node
    #[command(subcommand)]
    Node(NodeCommand),
    /// Run as a supernode (`tombolo supernode run`)
    #[command(subcommand)]
    Supernode(RunOnly),
    /// Run as a catalogue (`tombolo catalogue run`)
    #[command(subcommand)]
    Catalogue(RunOnly),
    /// List, invite or remove the nodes of this domain
    #[command(subcommand)]
    Domain(DomainCommand),
    /// Create, list or revoke tokens with limited rights for the API
    #[command(subcommand)]
    Token(TokenCommand),
    /// List, limit or remove the users of this node
    #[command(subcommand)]
    User(user::UserCommand),
    /// Manage the domains that this one trades with
    ///
    /// Run these commands at a supernode.
    #[command(subcommand)]
    Partner(PartnerCommand),
    /// Manage the details that partners see about this domain
    ///
    /// Run these commands at a supernode.
    #[command(subcommand)]
    Federator(zone::FederatorCommand),
    /// Share named sets of nodes with partners
    ///
    /// Run these commands at a supernode.
    #[command(subcommand)]
    Zone(zone::ZoneCommand),
    /// Fetch partners' offers on a schedule or on demand
    ///
    /// Run these commands at a supernode.
    #[command(subcommand)]
    Subscription(subscription::SubscriptionCommand),
    /// Publish models, images and other files, and share them
    #[command(subcommand)]
    Library(library::LibraryCommand),
    /// Manage federations of domains: members, proposals and votes
    ///
    /// Run these commands at a supernode.
    #[command(subcommand)]
    Federation(federation::FederationCommand),
    /// Show this node's identity and state
    Status(TableArgs),
    /// List the nodes that this node is or was connected to
    Peers(TableArgs),
    /// List this node's offers, or change them
    Flavours(FlavoursArgs),
    /// List the offers that this node has received from other nodes
    Candidates(TableArgs),
    /// List the reservations that this node has made or granted
    Reservations(RequestTableArgs),
    /// List this node's contracts to buy or sell capacity
    Contracts(RequestTableArgs),
    /// Show resource usage and costs by month, partner and user
    ///
    /// Counts the hours for which cores, memory and GPUs were reserved, whether this node lent them, borrowed them or
    /// used its own. A member of a lab adds your usage at the lab's node. Dates are in UTC.
    Usage(usage::UsageArgs),
    /// List this node's resources that are in use
    Allocations(TableArgs),
    /// List the virtual routers that carry each contract's traffic
    Routers(TableArgs),
    /// List this node's reliability ratings of other nodes
    Ratings(TableArgs),
    /// Search other nodes for offers of capacity
    Discover(DiscoverArgs),
    /// Manually reserve capacity from an offer (a flavour)
    Reserve(ReserveArgs),
    /// Buy the capacity that you reserved with `reserve --hold`
    Purchase {
        /// The reservation's id, or a prefix of it
        #[arg(add = complete::reservations())]
        reservation: String,
    },
    /// Renew a contract now
    Renew {
        /// The contract's id, or a prefix of it
        #[arg(add = complete::contracts())]
        contract: String,
    },
    /// End a reservation, a contract or an allocation
    ///
    /// On a lent machine, this also keeps the borrower's workload from returning, as `evict` does.
    Release {
        /// The id, or a prefix of it
        id: String,
        /// Also delete the borrower's data on this machine; `tombolo ps --disk` lists it with its id
        #[arg(long)]
        delete_data: bool,
        /// Let a borrower's workload get a new contract on this machine
        #[arg(long)]
        allow_return: bool,
    },
    /// Run an image, a compose file, manifests or an intent file
    Submit(Box<SubmitArgs>),
    /// Run a program once or many times, and fetch its results
    #[command(subcommand)]
    Job(job::JobCommand),
    /// Write the manual pages to a folder; for packages
    #[command(hide = true)]
    Man {
        /// The folder
        folder: PathBuf,
    },
    /// Print an example intent file to start from
    #[command(subcommand)]
    Intent(IntentCommand),
    /// List the submitted workloads, or show one of them
    Intents(IntentsArgs),
    /// List what runs on this machine, and what you run elsewhere
    ///
    /// Shows each workload's owner, image and age, and the cores and memory that it is using right now. Usage is left
    /// out if a provider doesn't report it within a few seconds. For workloads that are queued, stopped or finished,
    /// see `tombolo intents`.
    Ps {
        /// Show the disk space of each workload on this machine instead, including the data of stopped ones
        #[arg(long)]
        disk: bool,
        #[command(flatten)]
        table: TableArgs,
    },
    /// List everybody's running and waiting work in your lab
    ///
    /// Shows who holds the machines, and your position in the queue, but not the names, commands or files of other
    /// users' workloads. RUNNING and LEFT count tasks. CPU, MEMORY and GPU are what a workload holds or, while it waits,
    /// what it needs to start. A node without a lab shows its own queue.
    Queue(LabTableArgs),
    /// Write an archive for a bug report
    ///
    /// The archive contains no keys, tokens or workload data.
    Debug(DebugArgs),
    /// Check this node for problems, and suggest fixes
    ///
    /// This command also works when the daemon isn't running.
    Doctor(DoctorArgs),
    /// Explain why a workload is waiting, and what would help
    Explain {
        /// The workload's name, id, or a prefix of its id
        #[arg(add = complete::intents())]
        id: String,
    },
    /// Print a workload's log
    Logs(LogsArgs),
    /// Run a command in a workload's container
    ///
    /// Exits with the command's exit code.
    Exec(exec::ExecArgs),
    /// Copy files to or from a workload's container
    Cp(cp::CpArgs),
    /// List, resize, export, import or back up volumes
    #[command(alias = "volumes")]
    Volume(volume::VolumeArgs),
    /// List a workload's ports, or open one to other machines
    #[command(subcommand)]
    Port(port::PortCommand),
    /// Restart workloads on their current providers
    Restart(restart::RestartArgs),
    /// Change the number of replicas of a workload
    Scale(scale::ScaleArgs),
    /// Stop a workload or some of its services, and keep their data
    ///
    /// Stopped services release their CPUs and memory, but keep their volumes, container files and addresses. Use
    /// `start` or `submit` to start them again.
    Stop(lifecycle::StopArgs),
    /// Start stopped services and their dependencies
    Start(lifecycle::StartArgs),
    /// Move a workload to another provider, with its volumes
    ///
    /// The workload keeps running while its volumes are copied, and only stops while the final changes are copied. Files outside of volumes don't move.
    Move(lifecycle::MoveArgs),
    /// Wait for a workload's jobs to finish
    ///
    /// Exits with the exit code of the jobs.
    Wait(WaitArgs),
    /// Stop workloads and delete them
    ///
    /// Name the workloads, or choose them with --state, --user, --since and --older-than. With these options, the
    /// command lists the matching workloads, including servers, and asks before it deletes them.
    Delete(delete::DeleteArgs),
    /// Verify the contract ledger, or compare it with another node's
    Audit(maintenance::AuditArgs),
    /// Move ended contracts from the ledger to signed files
    ///
    /// This makes the ledger smaller, and `audit` still verifies the archived contracts. You don't need to stop the
    /// daemon.
    Archive(archive::ArchiveArgs),
    /// Show or free the caches of packages and mounted folders
    Cache {
        /// Delete those that no workload or finished job needs. Providers also delete their copies of your folders
        #[arg(long)]
        free: bool,
    },
    /// Rebuild the node's database tables from its ledger
    ///
    /// The daemon must not be running.
    Repair,
    /// Back up this node to a new directory
    ///
    /// The backup contains the node's ledger, keys, configuration and WebAssembly components. You don't need to stop
    /// the daemon.
    Backup {
        /// The directory to create
        #[arg(value_parser = paths())]
        dir: PathBuf,
        /// Also copy the files of the library
        #[arg(long)]
        library: bool,
        /// Also copy the results and checkpoints of jobs
        #[arg(long)]
        results: bool,
    },
    /// Create a data directory from a backup
    Restore {
        /// The backup that `tombolo backup` made
        #[arg(value_parser = paths())]
        dir: PathBuf,
        /// Restore the system-wide node, and start it; requires root privileges and Tombolo's system package
        #[arg(long, conflicts_with = "data_dir")]
        system: bool,
    },
    /// Simulate thousands of nodes, with reproducible random faults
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
    let arguments: Vec<_> = std::env::args_os().collect();
    // Each new component waits for this, so it skips the parser.
    if arguments.get(1).is_some_and(|command| command == daemon::COMPILE_COMMAND) {
        return wasm_driver::compile_component().into();
    }
    // So does each new pod.
    if let [_, command, folder] = &arguments[..]
        && command == daemon::containers::SERVE_SOCKETS
        && folder.as_encoded_bytes().starts_with(b"/")
    {
        return serve_sockets(folder.as_ref());
    }
    if let [_, command, rest @ ..] = &arguments[..]
        && command == kubernetes::POD_FILES
    {
        return Exit::from_result(kubernetes::serve_pod_files(rest).map_err(Into::into)).report();
    }
    if arguments.iter().skip(1).eq(containers::TRIAL_ARGS) {
        return Exit::from_result(containers::serve_trial().context("the trial pod has failed")).report();
    }
    let cli = match parse(&arguments) {
        Ok(cli) => cli,
        // A program may end with the usual code for wrong arguments, too.
        Err(error)
            if error.use_stderr() && (runs_job(&arguments) || command_name(&arguments).as_deref() == Some("exec")) =>
        {
            let _ = error.print();
            return ExitCode::from(exit::OWN_ERROR);
        }
        Err(error) => error.exit(),
    };
    if let Command::RunTasks { command } = cli.command {
        return Exit::from_result(worker::run(command).context("the job's worker failed")).report();
    }
    if let Command::EnterTask { command } = &cli.command {
        return worker::enter(command);
    }
    if let Command::ReadTables { folder, listing } = &cli.command {
        return daemon::read_tables(folder, listing.as_deref());
    }
    if let Command::ServeSockets { folder } = &cli.command {
        return serve_sockets(folder);
    }
    let is_daemon = matches!(
        cli.command,
        Command::Run(_) | Command::Node(NodeCommand::Run(_)) | Command::Supernode(_) | Command::Catalogue(_)
    );
    let level = cli.global.log_level(if is_daemon && !node::has_reader() { "info" } else { "warn" });
    cli.global.colour();
    program::run(level, Box::pin(dispatch(cli)))
}

/// Runs the command of that name, which needs no log and no threads.
fn serve_sockets(folder: &std::path::Path) -> ExitCode {
    let served = containers::serve_sockets(folder);
    Exit::from_result(served.with_context(|| format!("cannot serve sockets in {}", folder.display()))).report()
}

/// Parses the arguments, with advice for habits from other programs.
fn parse(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    let error = match parse_exactly(arguments) {
        Ok(cli) => return Ok(cli),
        Err(error) => error,
    };
    if let Some(shorter) = habits::without_list(arguments) {
        return parse_exactly(&shorter);
    }
    let command = if runs_job(arguments) { Some("job run".to_owned()) } else { command_name(arguments) };
    Err(help::all_commands(arguments).unwrap_or_else(|| habits::advise(error, command.as_deref())))
}

fn parse_exactly(arguments: &[OsString]) -> Result<Cli, clap::Error> {
    let command = help::command();
    let line = docker_run::translate(&command, arguments)?;
    let cli = Cli::from_arg_matches(&command.try_get_matches_from(line.arguments)?)?;
    if let Some(option) = line.late_option {
        eprint_line(&format!(
            "warning: {option} is read as an option of Tombolo: to pass it to the container, put `--` before the command"
        ));
    }
    Ok(cli)
}

/// Returns whether the arguments are those of `job run`.
fn runs_job(arguments: &[OsString]) -> bool {
    arguments.windows(2).any(|words| words == ["job", "run"])
}

/// Returns the command that the arguments name, even if they are wrong otherwise.
fn command_name(arguments: &[OsString]) -> Option<String> {
    let matches = Cli::command().ignore_errors(true).try_get_matches_from(arguments).ok()?;
    matches.subcommand_name().map(str::to_owned)
}

async fn dispatch(cli: Cli) -> anyhow::Result<()> {
    let Cli { global, command } = cli;
    job::migrate_origins();
    match command {
        Command::Demo(args) => crate::demo::run(&args, global.json(), global.is_verbose()).await,
        Command::Lend(args) => lend::lend(&global, *args).await,
        Command::Loans(args) => {
            intents::warn_of_lost_access(&global).await?;
            tables::show(&global, &tables::LOANS, &args).await
        }
        Command::Machines(table) => pool::machines(&global, &table).await,
        Command::Pool(args) => Box::pin(pool::pool(&global, *args)).await,
        Command::Slurm(command) => Box::pin(slurm::slurm(*command)).await,
        Command::Evict(args) => evict::evict(&global, args).await,
        Command::Join(args) => join::join(&global, args).await,
        Command::Init(args) => node::init(&global, args).await,
        Command::Run(args) => node::run(&global, args, None).await,
        // `main` runs it.
        Command::ReadTables { .. }
        | Command::ServeSockets { .. }
        | Command::RunTasks { .. }
        | Command::EnterTask { .. } => Ok(()),
        Command::Shell(args) => Box::pin(job::shell(&global, *args)).await.map_err(exit::OwnError::wrap),
        Command::Tes(args) => Box::pin(tes::tes(&global, *args)).await,
        Command::SshConfig { install } => job::ssh::configure(&global, install),
        Command::SshProxy { host, key } => job::ssh::proxy(&global, &host, &key).await,
        Command::InPod(command) => in_pod::run(command).await,
        Command::ServeTier => crate::demo::tier::serve().await,
        Command::Node(NodeCommand::Run(args)) => node::run(&global, args, Some(Role::Node)).await,
        Command::Node(NodeCommand::Start) => background::start_command(&global).await,
        Command::Node(NodeCommand::Stop) => background::stop_command(&global).await,
        Command::Node(NodeCommand::Autostart(args)) => autostart::autostart(&global, &args),
        Command::Node(NodeCommand::Remove(args)) => removal::remove(&global, args).await,
        Command::Node(NodeCommand::Drain(args)) => drain::drain(&global, args).await,
        Command::Supernode(RunOnly::Run(args)) => node::run(&global, args, Some(Role::Supernode)).await,
        Command::Catalogue(RunOnly::Run(args)) => node::run(&global, args, Some(Role::Catalogue)).await,
        Command::Domain(command) => domain::domain(&global, command).await,
        Command::Token(command) => token::token(&global, command).await,
        Command::User(command) => user::user(&global, command).await,
        Command::Partner(command) => partner::partner(&global, command).await,
        Command::Status(table) => tables::show(&global, &tables::STATUS, &table).await,
        Command::Peers(table) => tables::show(&global, &tables::PEERS, &table).await,
        Command::Flavours(args) => market::flavours(&global, args).await,
        Command::Candidates(table) => {
            tables::show_listing(&global, &tables::CANDIDATES, daemon::Listing::Candidates, &table).await
        }
        Command::Reservations(args) => requests::list(&global, &tables::RESERVATIONS, args).await,
        Command::Usage(args) => usage::usage(&global, args).await,
        Command::Contracts(args) => requests::list(&global, &tables::CONTRACTS, args).await,
        Command::Allocations(table) => {
            tables::show_listing(&global, &tables::ALLOCATIONS, daemon::Listing::Allocations, &table).await
        }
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
        Command::Release { id, delete_data, allow_return } => {
            market::release(&global, ReleaseBody { id, delete_data, allow_return }).await
        }
        Command::Submit(args) => submit::submit(&global, &args).await,
        Command::Job(command) => job::job(&global, command).await,
        Command::Ui(args) => ui::ui(&global, &args).await,
        Command::Intent(IntentCommand::New) => Ok(std::io::stdout().lock().write_all(EXAMPLE.as_bytes())?),
        Command::Intents(args) => intents::intents(&global, args).await,
        Command::Ps { disk: false, table } => {
            job::handover::warn_of_absence(&global).await?;
            tables::show(&global, &tables::PS, &table).await
        }
        Command::Ps { disk: true, table } => tables::show(&global, &tables::DISK, &table).await,
        Command::Queue(args) => tables::show_with_lab(&global, &tables::QUEUE, &args).await,
        Command::Debug(args) => debug::debug(&global, &args).await,
        Command::Doctor(args) => doctor::doctor(&global, &args).await,
        Command::Explain { id } => explain::explain(&global, &id).await,
        Command::Logs(args) => logs::logs(&global, &args).await,
        Command::Exec(args) => exec::exec(&global, args).await,
        Command::Cp(args) => cp::cp(&global, args).await,
        Command::Port(command) => port::port(&global, command).await,
        Command::Volume(args) => volume::volume(&global, args).await,
        Command::Stop(args) => lifecycle::stop(&global, args).await,
        Command::Start(args) => lifecycle::start(&global, args).await,
        Command::Move(args) => lifecycle::move_to(&global, args).await,
        Command::Scale(args) => scale::scale(&global, args).await,
        Command::Restart(args) => restart::restart(&global, args).await,
        Command::Wait(args) => wait::wait(&global, args).await,
        Command::Delete(args) => delete::delete(&global, &args).await,
        Command::Audit(args) => maintenance::audit(&global, &args),
        Command::Archive(args) => archive::archive(&global, args).await,
        Command::Cache { free } => maintenance::cache::cache(&global, free).await,
        Command::Repair => maintenance::repair(&global),
        Command::Backup { dir, library, results } => {
            maintenance::backup(&global, &dir, daemon::backup::Extras { library, results })
        }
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
