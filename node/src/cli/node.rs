//! `tombolo init` and `tombolo run`.

pub(super) mod domain;
pub(super) mod drain;
mod greeting;
pub(super) mod removal;

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _},
    os::unix::process::CommandExt as _,
    path::PathBuf,
};

use anyhow::Context as _;
use clap::{Args, Subcommand, ValueEnum};
use containers::TrialStep;
use daemon::{
    Daemon,
    api::ProcessControl,
    config::{Config, ContainerEngine},
    containers::ApptainerProgram,
    data_dir::DataDir,
    host::AgentHandle,
    init::{self, Domain, Programs},
    last_config::LastConfig,
    measure, open_files,
    overrides::Overrides,
    recreate::recreate,
};
use futures::{FutureExt as _, future::select};
use gpus::Survey as MachineGpus;
use rear::gpus::{by_kind, summary};
use rear_proto::{
    flavour::Party,
    membership::{Role, Token},
};
use serde_json::json;
use system::text;
use tokio::{
    signal::unix::{SignalKind, signal},
    task::unconstrained,
};

use super::{
    Global, RoleArg,
    exit::WrongUsage,
    paths,
    process::{autostart::AutostartArgs, background, local_daemon, presence},
    system_node, terminal,
    workloads::job::handover,
};
use drain::DrainArgs;
use removal::RemoveArgs;

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Create a domain with this name, with this node as its first member [default: home]
    #[arg(long, value_name = "NAME", conflicts_with = "join", value_parser = domain::name)]
    domain: Option<String>,
    /// Join a domain with a token from `tombolo domain invite`
    #[arg(long, value_name = "TOKEN")]
    join: Option<String>,
    /// The node's role [default: supernode for a new domain, or the role in the token]
    #[arg(long)]
    role: Option<RoleArg>,
    /// Do nothing if the data directory has a node already, so that a script can be repeated
    #[arg(long)]
    if_missing: bool,
    /// Create the system-wide node, and start it; requires root privileges and Tombolo's system package
    #[arg(long, conflicts_with = "data_dir")]
    system: bool,
    /// Create the node without detecting or offering this machine's capacity
    #[arg(long)]
    no_offer: bool,
    /// The runtimes that this node uses and offers to others, separated by commas [default: wasm, and docker if this
    /// user can use Docker or Podman, or else apptainer if that works]. A node with containers runs WebAssembly only for
    /// its own domain. If the node already exists, pass `docker` to enable containers on it
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    runtime: Vec<RuntimeArg>,
}

/// A kind of programs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum RuntimeArg {
    /// WebAssembly components
    Wasm,
    /// Containers, with Docker or Podman
    Docker,
    /// Containers, in a Kubernetes cluster
    Kubernetes,
    /// The containers of jobs and shells, with Apptainer
    Apptainer,
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// Use this configuration file instead of the one in the data directory
    #[arg(long, value_name = "FILE", value_parser = paths())]
    config: Option<PathBuf>,
    /// The node's role, overriding the configuration
    #[arg(long)]
    role: Option<RoleArg>,
    /// An address to listen on instead of the configured ones, such as /ip4/0.0.0.0/tcp/7401; may be repeated
    #[arg(long, value_name = "MULTIADDR")]
    listen: Vec<String>,
    /// Leave the terminal, and limit the size of daemon.log; `node start` sets this
    #[arg(long, hide = true)]
    detached: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Run the daemon
    Run(RunArgs),
    /// Start the daemon in the background, as a systemd user service if the package provides one, or otherwise as a
    /// detached process
    Start,
    /// Stop the daemon, but not its containers
    Stop,
    /// Show or change whether this node starts at boot
    ///
    /// Needs no root privileges. Uses a systemd user service, or otherwise your crontab. On macOS, the node starts when
    /// you log in. This command doesn't start or stop the daemon.
    Autostart(AutostartArgs),
    /// Stop offering capacity, and move or stop everything that runs on this node
    ///
    /// The node stays drained, even after a restart, until you run this command with --end.
    Drain(DrainArgs),
    /// Permanently remove this node, with its containers, volumes, images, service and files
    ///
    /// Lists the owners whose data would be deleted, and asks for confirmation. Anything that the node didn't create
    /// is left alone. If the command is interrupted, run it again.
    Remove(RemoveArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum RunOnly {
    /// Run the daemon
    Run(RunArgs),
}

/// What the setting `transport.map-ports` does, in words that follow "the router".
pub(super) const PORT_MAPPING: &str = "is asked by UPnP to open this node's port to the internet; to prevent that, set \
    `map-ports = false` in config.toml";

/// File descriptors needed besides connections to other nodes: for the API, workloads and the disk.
const OTHER_FILES: u64 = 1024;

/// Creates a node.
pub(crate) async fn init(global: &Global, args: InitArgs) -> anyhow::Result<()> {
    let wants_containers = args.runtime.iter().any(|runtime| *runtime != RuntimeArg::Wasm);
    anyhow::ensure!(system::IS_LINUX || !wants_containers, system::NEEDS_LINUX);
    if args.system {
        return system_node::init(args.runtime.contains(&RuntimeArg::Docker));
    }
    let role = args.role.map(Role::from);
    let data = global.own_data_dir();
    if args.if_missing && data.has_node()? {
        return Ok(());
    }
    let is_only_runtime = args.domain.is_none() && args.join.is_none() && role.is_none() && !args.no_offer;
    if is_only_runtime && args.runtime.contains(&RuntimeArg::Docker) && data.has_node()? {
        return add_containers(global, &data).await;
    }
    if role == Some(Role::Supernode) && args.join.is_none() && data.has_node()? {
        anyhow::bail!(
            "{} already contains a node; nothing was changed. If this node created its domain, you can make it a \
             supernode: set `role = \"supernode\"` at the top of {}, and restart the node",
            data.path().display(),
            data.config().display()
        );
    }
    let domain = match args.join {
        Some(token) => Domain::Join(token.parse::<Token>().map_err(|error| WrongUsage(error.to_string()))?),
        None => Domain::Found(args.domain.unwrap_or_else(|| init::DEFAULT_DOMAIN.to_owned())),
    };
    if let (Domain::Join(token), Some(role)) = (&domain, role)
        && token.role != role
    {
        let chosen_role = role.name();
        let token_role = token.role.name();
        return Err(WrongUsage(format!(
            "--role {chosen_role}: the token is for a {token_role}; create another token with `tombolo domain invite --role \
             {chosen_role}`"
        ))
        .into());
    }
    // Catalogues serve the offers of others, and make none.
    let offer = !args.no_offer && role != Some(Role::Catalogue);
    let mut runtimes: BTreeSet<_> = args.runtime.into_iter().collect();
    let is_chosen = !runtimes.is_empty();
    if !is_chosen {
        runtimes.insert(RuntimeArg::Wasm);
    }
    let wants_engine = !is_chosen && role != Some(Role::Catalogue);
    let needs_trial = wants_engine || runtimes.contains(&RuntimeArg::Docker);
    let trial = if needs_trial { Some(daemon::containers::try_engine(&Config::default()).await) } else { None };
    if matches!(trial, Some(Ok(_))) {
        runtimes.insert(RuntimeArg::Docker);
    }
    let may_use_apptainer = wants_engine && !matches!(trial, Some(Ok(_))) && ApptainerProgram::locate().is_some();
    let mut apptainer = None;
    if may_use_apptainer || runtimes.contains(&RuntimeArg::Apptainer) {
        match ApptainerProgram::try_in(&std::env::temp_dir()).await {
            Ok(program) => apptainer = Some(program),
            Err(problem) if may_use_apptainer => {
                terminal::eprint_line(&format!("note: this node can't use Apptainer: {problem}"))
            }
            Err(problem) => return Err(problem.into()),
        }
    }
    if apptainer.is_some() {
        runtimes.insert(RuntimeArg::Apptainer);
    }
    if runtimes.iter().filter(|runtime| **runtime != RuntimeArg::Wasm).count() > 1 {
        let text = "--runtime: choose docker or kubernetes or apptainer; a node can only use one of them";
        return Err(WrongUsage(text.into()).into());
    }
    let in_cluster = runtimes.contains(&RuntimeArg::Kubernetes);
    let in_engine = runtimes.contains(&RuntimeArg::Docker);
    let mut gpus = MachineGpus::default();
    let mut engine = ContainerEngine::Docker;
    if in_engine {
        gpus = containers::find_gpus(Config::default().runtime.cdi_dirs).await;
    } else if in_cluster {
        engine = ContainerEngine::Kubernetes;
    } else if apptainer.is_some() {
        engine = ContainerEngine::Apptainer;
        gpus.devices = daemon::containers::find_apptainer_gpus().await;
    }
    let programs = Programs {
        gpus: gpus.devices.clone(),
        runtimes: runtimes
            .into_iter()
            .map(|runtime| match runtime {
                RuntimeArg::Wasm => "wasm".to_owned(),
                RuntimeArg::Docker | RuntimeArg::Kubernetes | RuntimeArg::Apptainer => {
                    daemon::containers::RUNTIME.to_owned()
                }
            })
            .collect(),
        containers: engine,
    };
    let created = init::init(&data, domain, role, offer, programs).await?;
    if created.hands_over_jobs {
        terminal::eprint_line(&format!("note: {}", handover::notice(global)));
    }
    if global.json() {
        if created.maps_ports {
            terminal::eprint_line(&format!("note: the router {PORT_MAPPING}"));
        }
        let text = json!({
            "id": created.id.to_string(),
            "domain": { "name": created.domain.name, "key": created.domain.key.to_string() },
            "dataDir": data.path(),
            "config": data.config(),
        });
        return terminal::print_json(&text);
    }
    terminal::print_line(&format!("node    {}", created.id))?;
    terminal::print_line(&format!("domain  {} ({})", created.domain.name, created.domain.key))?;
    terminal::print_line(&format!("config  {}", data.config().display()))?;
    if created.founded {
        terminal::print_line(&format!(
            "key     {} (the domain's root key; you can store it offline)",
            data.domain_key().display()
        ))?;
    }
    if !created.has_usual_port {
        terminal::print_line("port    another program is using port 7401, so this node will listen on other ports")?;
    }
    if let Some(offered) = created.offered {
        let amounts = if in_cluster {
            "the free capacity of the cluster's machines".to_owned()
        } else {
            format!("cpu {}, memory {}", offered.cpu, offered.memory)
        };
        terminal::print_line(&format!("offers  {amounts}; you can change these amounts in config.toml"))?;
    }
    print_gpus(&gpus, created.offered.is_some())?;
    if created.maps_ports {
        terminal::print_line(&format!("router  {PORT_MAPPING}"))?;
    }
    match trial {
        _ if let Some(program) = &apptainer => {
            terminal::print_line(&format!("runs    jobs and shells, too, with {}", program.path().display()))?;
        }
        Some(Ok(_)) => {
            let engine = containers::find_engine()?;
            terminal::print_line(&format!("runs    containers, too, with the engine at {}", engine.display()))?;
            if containers::describe_engine().await.is_some_and(|facts| !facts.is_rootless) {
                terminal::print_line(&format!("        {}", super::maintenance::doctor::engine_disk::ROOT))?;
            }
        }
        Some(Err(problem)) if in_engine => {
            terminal::eprint_line(&format!("note: this node can't offer containers yet: {problem}"))
        }
        Some(Err(problem)) if problem.step != TrialStep::Search => {
            let command = global.command("tombolo init --runtime docker");
            terminal::eprint_line(&format!(
                "note: this node can't run containers: {problem}. Then run `{command}` to enable containers"
            ));
        }
        Some(Err(_)) | None => {}
    }
    if data.path() == std::path::Path::new(daemon::system::DATA) {
        return Ok(()); // `init --system` starts the service.
    }
    if global.has_default_dir() {
        system_node::use_folder(data.path())?;
    }
    Ok(terminal::print_line(&format!("next    {}", system_node::start_command(global)))?)
}

/// Names the GPUs of a new node, and the reasons why others are missing.
fn print_gpus(gpus: &MachineGpus, is_offered: bool) -> io::Result<()> {
    for kind in by_kind(gpus.devices.iter().filter(|device| device.fault.is_none())) {
        let state = if is_offered { "offered" } else { "not offered" };
        terminal::print_line(&format!("gpus    {}, {state}", summary(kind)))?;
    }
    note_gpu_problems(gpus);
    Ok(())
}

/// Prints the reasons why GPUs of this machine can't be offered.
pub(super) fn note_gpu_problems(MachineGpus { devices, problems }: &MachineGpus) {
    for (name, fault) in devices.iter().filter_map(|device| Some((&device.name, device.fault?))) {
        terminal::eprint_line(&format!("note: the GPU {name} {fault}, so it is not offered: check its driver"));
    }
    problems.iter().for_each(|problem| terminal::eprint_line(&format!("note: {problem}: {}", problem.remedy())));
}

/// Adds containers to an existing node.
async fn add_containers(global: &Global, data: &DataDir) -> anyhow::Result<()> {
    daemon::containers::try_engine(&Config::default()).await?;
    let is_new = init::add_containers(data)?;
    let text =
        if is_new { "this node will run containers after a restart" } else { "this node already runs containers" };
    terminal::print_line(text)?;
    let is_system = data.path() == std::path::Path::new(daemon::system::DATA);
    if is_new && !is_system {
        terminal::print_line(&format!("next    {}", system_node::restart_command(global)))?;
    }
    Ok(())
}

/// Runs the daemon until a signal or its API ends it.
pub(crate) async fn run(global: &Global, args: RunArgs, role: Option<Role>) -> anyhow::Result<()> {
    let RunArgs { config, role: configured, listen, detached } = args;
    // Handle signals from here on, so that even an early one ends the daemon cleanly.
    let signal = crate::signals::termination()?;
    let late_signal = crate::signals::termination()?;
    let restart = restart_requested()?;
    let data = global.own_data_dir();
    // Check for a node first: without one, that is the error to report, not its missing configuration.
    system_node::as_owner(&data)?;
    data.node_secret()?;
    data.check_access()?;
    if detached {
        background::detach(&data).context("cannot detach from the terminal")?;
    }
    // Only needed if the API doesn't respond, and a node also starts on a full disk.
    let _badge = system::other_process::Badge::take(&data.daemon_lock());
    let repairs = recreate(&data, config.is_none())?;
    let control =
        ProcessControl::new(local_daemon::this_process(&data, detached, role.is_some() || configured.is_some()));
    let [stop, late_stop] =
        [signal, late_signal].map(|signal| select(signal.boxed(), control.stop_requested().boxed()));
    let restart = select(restart.boxed(), control.restart_requested().boxed()).map(drop).boxed().shared();
    // A node also starts on a full disk.
    if let Err(error) = data.use_config(config.as_deref()) {
        tracing::warn!(%error, "cannot store the path of the configuration: `tombolo doctor` may check the wrong file");
    }
    let files = open_files::raise();
    let own_text = config.is_none().then(|| text::read(&data.config(), text::DOCUMENT).ok()).flatten();
    let mut config = with_overrides(&data, Config::read(&config.unwrap_or_else(|| data.config()))?)?;
    let needed = u64::from(config.transport.max_connections) + OTHER_FILES;
    if let Some(files) = files.filter(|files| *files < needed) {
        tracing::warn!(
            files,
            needed,
            "the open file limit is too low for the maximum number of connections (see `ulimit -n`)"
        );
    }
    if let Some(role) = role.or_else(|| configured.map(Role::from)) {
        config.role = role;
    }
    if !listen.is_empty() {
        config.listen = listen;
    }
    if let Some(api) = global.api_to_serve()? {
        config.api = api;
    }
    if let Some(warning) = measure::oversold_storage(&config.offer, data.path()) {
        tracing::warn!("{warning}");
    }
    if config.runtime.containers == ContainerEngine::Docker
        && daemon::config::runs_containers(&config)
        && let Some(space) = containers::describe_engine().await.and_then(|facts| facts.space())
        && let Some(warning) = measure::oversold_engine(&config.offer, space.size)
    {
        tracing::warn!("{warning}");
    }
    let daemon = Daemon::start(&data, config, repairs, control).await?;
    let _presence = presence::announce(daemon.id);
    own_text.iter().for_each(|text| LastConfig::of(&data).keep(text));
    let flavours: Vec<_> = daemon.agent_handle.read(|managers, _| managers.rear.flavours().collect()).await?;
    if let Some(warning) = measure::oversold(flavours) {
        tracing::warn!("{warning}");
    }
    let Party { node, addresses } = Party { node: daemon.id, addresses: daemon.addresses.clone() };
    if global.json() {
        let ready = json!({ "ready": true, "id": node.to_string(), "addresses": addresses, "api": format!("http://{}", daemon.api) });
        terminal::print_line(&ready.to_string())?;
    } else if has_reader() {
        greeting::print(global, &daemon).await?;
    } else {
        terminal::print_line(&format!("ready {node} api http://{} listening {}", daemon.api, addresses.join(" ")))?;
    }
    daemon::system::notify_ready();
    let either = select(stop, restart.clone()).map(drop);
    let shutdown = shutdown_after(either, daemon.agent_handle.clone()).boxed();
    daemon.serve(shutdown).await?;
    let is_stopped = unconstrained(late_stop).now_or_never().is_some();
    if restart.peek().is_some() && !is_stopped { start_again() } else { Ok(()) }
}

/// Applies the settings that `lend` could not write to the file, and forgets those that have changed there since.
fn with_overrides(data: &DataDir, in_file: Config) -> anyhow::Result<Config> {
    let (overrides, lapsed) = Overrides::read(data, &in_file)?;
    for name in &lapsed {
        tracing::warn!(
            "the configuration has a new value for {name}, so the value set with `tombolo lend` no longer applies"
        );
    }
    // A node also starts on a full disk.
    if !lapsed.is_empty()
        && let Err(error) = overrides.write()
    {
        tracing::warn!(%error, "cannot write {}", data.overrides().display());
    }
    Ok(overrides.applied_to(in_file))
}

/// Completes when the daemon should stop: after a signal, once no workload is still saving its work. Ctrl-C ends that wait, but
/// another SIGTERM doesn't, so that `node stop` can be repeated.
async fn shutdown_after(signal: impl Future<Output = ()>, agent: AgentHandle) {
    signal.await;
    tokio::select! {
        () = daemon::shutdown::let_workloads_finish(agent) => {}
        Ok(()) = tokio::signal::ctrl_c() => {}
    }
}

/// Returns whether a person reads the output of the daemon, who needs a greeting and the warnings, but not the whole log.
pub(crate) fn has_reader() -> bool {
    io::stdout().is_terminal() && io::stderr().is_terminal()
}

/// Catches SIGUSR1 from now on. The future completes with the first one.
fn restart_requested() -> anyhow::Result<impl Future<Output = ()>> {
    let mut requests = signal(SignalKind::user_defined1()).context("cannot handle SIGUSR1")?;
    Ok(async move {
        requests.recv().await;
    })
}

/// Runs this command again in this process, and only returns if that fails. A pod, a service manager or a terminal may
/// depend on the process.
fn start_again() -> anyhow::Result<()> {
    let mut words = std::env::args_os();
    let name = words.next().unwrap_or_default();
    // An upgrade may have removed the program's folder.
    let program = system::program::path().unwrap_or_else(|_| name.clone().into());
    Err(std::process::Command::new(program).arg0(name).args(words).exec()).context("cannot restart the daemon")
}
