//! Provides the node that `lend` and `join` need: creates it, starts it, and changes its configuration.

use std::{net::IpAddr, time::Duration};

use anyhow::Context as _;
use clap::Args;
use client::{Client, routes, wait};
use daemon::{
    api::schema::{ClusterStatus, EngineState, NodeRole, Status},
    config::{Config, ContainerEngine},
    data_dir::DataDir,
    init::{self, Domain, Programs},
    measure,
};
use kernel::ip_of;
use system::clock::Stopwatch;

use crate::{
    cells::Cell as _,
    cli::{
        Global,
        node::{self, domain},
        output::facts::fact,
        process::{
            autostart,
            background::{self, Started},
            local_daemon::LocalDaemon,
            settings::Settings,
        },
        system_node,
        workloads::job::handover,
    },
    terminal,
};

/// After a restart, an earlier test of a cluster still counts, and the offers follow within this time.
const QUIET_GRACE: Duration = Duration::from_secs(2);
/// Longest wait for a cluster's offers. Its test takes at most two minutes, but a cluster that doesn't respond never gets there.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(180);

/// Settings for a node that the command creates.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "If this machine has no node yet")]
pub(super) struct NewNode {
    /// The name of the new node's domain, which is shown to the provider or borrower [default: the name of this machine]
    #[arg(long, value_name = "NAME", value_parser = domain::name)]
    domain: Option<String>,
    /// An address to listen on, such as /ip4/0.0.0.0/tcp/7401; may be repeated [default: port 7401 on all addresses]
    #[arg(long, value_name = "MULTIADDR")]
    listen: Vec<String>,
}

impl NewNode {
    /// Returns a new domain for the node.
    pub(super) fn own_domain(&self) -> Domain {
        let of_machine = || Some(measure::host_name()).filter(|name| !name.is_empty());
        Domain::Found(self.domain.clone().or_else(of_machine).unwrap_or_else(|| init::DEFAULT_DOMAIN.to_owned()))
    }
}

/// A node whose daemon runs.
pub(super) struct ReadyNode<'a> {
    global: &'a Global,
    /// Its data directory, unless the node is the system's, or is known only by its API.
    pub(super) data: Option<DataDir>,
    pub(super) status: Status,
    /// How this command has started the daemon, if it has.
    started: Option<Started>,
    /// Whether the command may still offer to start the node at boot.
    pub(super) offers_autostart: bool,
}

impl<'a> ReadyNode<'a> {
    /// Creates a node in a domain unless there is one, and starts its daemon unless it runs.
    pub(super) async fn provide(
        global: &'a Global,
        new: &NewNode,
        domain: Domain,
        offers: bool,
    ) -> anyhow::Result<Self> {
        let data = Self::own_data(global);
        let mut started = None;
        if let Some(data) = &data {
            if !data.has_node()? {
                create(global, data, new, domain, offers).await?;
            } else if new.domain.is_some() || !new.listen.is_empty() {
                terminal::eprint_line("note: this machine already has a node, so --domain and --listen are ignored");
            }
            started = background::ensure_running(global, data).await?;
        }
        let status = status(global).await?;
        Ok(Self { global, data, status, started, offers_autostart: true })
    }

    /// Returns whether [`Self::provide`] would create a node.
    pub(super) fn would_create(global: &Global) -> anyhow::Result<bool> {
        let Some(data) = Self::own_data(global) else { return Ok(false) };
        Ok(!data.has_node()?)
    }

    /// Returns the node's folder, unless the command is for the system's node or a remote one.
    fn own_data(global: &Global) -> Option<DataDir> {
        let is_own = !global.means_system() && global.api().is_none();
        Some(global.own_data_dir()).filter(|data| is_own && *data.path() != *daemon::system::DATA)
    }

    pub(super) fn client(&self) -> anyhow::Result<Client> {
        self.global.client()
    }

    pub(super) async fn read_status(&mut self) -> anyhow::Result<()> {
        self.status = status(self.global).await?;
        Ok(())
    }

    /// Returns the configuration, if this user may change it.
    pub(super) fn settings(&self) -> anyhow::Result<Option<Settings>> {
        self.data.as_ref().map(Settings::read).transpose()
    }

    /// Tells the user if the node asks the router for its ports.
    pub(super) fn print_port_mapping(&self) -> anyhow::Result<()> {
        let Some(Settings { config, .. }) = self.settings()? else { return Ok(()) };
        if config.transport.map_ports && config.listens_for_other_machines() {
            print_fact("router", node::PORT_MAPPING);
        }
        Ok(())
    }

    /// Returns whether the node is a supernode, or may make itself one.
    pub(super) fn can_be_supernode(&self) -> bool {
        match self.status.role {
            Some(NodeRole::Supernode) => true,
            Some(NodeRole::Node) => self.status.issuer,
            Some(NodeRole::Catalogue | NodeRole::Other(_)) | None => false,
        }
    }

    /// Returns the place at which a member runs the commands for partners.
    pub(super) fn place_of_supernode(&self) -> String {
        let domain = self.status.domain.name.cell();
        match self.status.supernodes.first() {
            Some(supernode) => format!("at {}, the supernode of domain {domain}", supernode.node.cell()),
            None => format!("at the first node of domain {domain}"),
        }
    }

    /// Waits until the daemon has tested its container engine, which it does within a deadline.
    pub(super) async fn await_trial(&mut self) -> anyhow::Result<()> {
        let is_testing = |status: &Status| status.engine == Some(EngineState::Testing);
        if is_testing(&self.status) {
            print_fact("waits", "for the daemon to test the container engine");
            self.status =
                wait::until(async || Ok(Some(status(self.global).await?).filter(|status| !is_testing(status)))).await?;
        }
        Ok(())
    }

    /// Waits until the daemon has tested the network of its cluster, and made its offers.
    pub(super) async fn await_cluster(&mut self) -> anyhow::Result<()> {
        let watch = Stopwatch::start();
        let mut has_said = false;
        let is_testing = |status: &Status| status.cluster.as_ref().is_some_and(ClusterStatus::is_testing);
        wait::until_true(async || {
            if is_testing(&self.status) {
                self.read_status().await?;
            }
            if !is_testing(&self.status) || watch.elapsed() >= CLUSTER_TIMEOUT {
                return Ok(true);
            }
            if watch.elapsed() > QUIET_GRACE && !std::mem::replace(&mut has_said, true) {
                print_fact("waits", "for the daemon to test whether the cluster's network isolates pods");
            }
            Ok(false)
        })
        .await
    }

    /// Stores changed settings, and restarts the daemon for them. Then tells how the daemon runs, if this command has started it.
    pub(super) async fn apply(&mut self, settings: Option<Settings>) -> anyhow::Result<()> {
        if let (Some(data), Some(settings)) =
            (&self.data, settings.filter(|settings| settings.needs_restart || !settings.changes.is_empty()))
        {
            let path = settings.path.display();
            if settings.changes.is_empty() {
                print_fact(
                    "restarts",
                    &format!("the daemon, because it is running with settings that differ from those in {path}"),
                );
            } else {
                let file = settings.write(data)?;
                print_fact("changed", &format!("{} in {}", settings.changes.join(", "), file.display()));
            }
            self.started = background::restart(self.global, data, self.status.starts).await?;
            self.status = status(self.global).await?;
        }
        let accepted = self.offer_autostart().await.unwrap_or_else(|error| {
            terminal::eprint_line(&format!("note: {error:#}"));
            None
        });
        if let Some(started) = self.started.take() {
            print_fact("daemon", &started.describe(self.global));
        } else if let Some(starts) = accepted {
            print_fact("daemon", &starts.describe(self.global));
        }
        Ok(())
    }

    async fn offer_autostart(&mut self) -> anyhow::Result<Option<autostart::Starts>> {
        let may_offer = std::mem::take(&mut self.offers_autostart);
        let Some(data) = self.data.as_ref().filter(|data| may_offer && autostart::can_offer(self.global, data)) else {
            return Ok(None);
        };
        let launch = LocalDaemon::find(data).await?.and_then(|daemon| daemon.launch);
        // Any other daemon may have a supervisor already.
        let is_ours = launch.is_some_and(|launch| launch.detached || launch.service && system_node::has_service(data));
        if is_ours { autostart::offer(self.global, data) } else { Ok(None) }
    }
}

async fn status(global: &Global) -> anyhow::Result<Status> {
    global.client()?.read(routes::status()).await?.pop().context("the daemon did not report its status")
}

async fn create(global: &Global, data: &DataDir, new: &NewNode, domain: Domain, offers: bool) -> anyhow::Result<()> {
    // A node without offers needs no engine. The daemon runs the trial.
    let has_engine = offers && containers::check_engine().await.is_ok();
    let created = init::init(data, domain, None, offers, programs(has_engine, &Config::default()).await).await?;
    print_fact("node", &format!("created in {}, in domain {}", data.path().display(), created.domain.name.cell()));
    if created.hands_over_jobs {
        print_fact("jobs", &handover::notice(global));
    }
    if global.has_default_dir() {
        system_node::use_folder(data.path())?;
    }
    if new.listen.is_empty() {
        return Ok(());
    }
    let mut settings = Settings::read(data)?;
    settings.set("", "listen", new.listen.clone())?;
    if new.listen.iter().all(|address| ip_of(address).as_ref().is_some_and(IpAddr::is_loopback)) {
        // No other machine could use such a node.
        settings.set("", "mdns", false)?;
        settings.set("transport", "map-ports", false)?;
    }
    settings.write(data).map(drop)
}

/// Returns the programs that this machine can run, with its GPUs.
pub(super) async fn programs(has_engine: bool, config: &Config) -> Programs {
    let mut programs =
        Programs { runtimes: vec!["wasm".to_owned()], containers: ContainerEngine::Docker, gpus: Vec::new() };
    if has_engine && config.runtime.containers == ContainerEngine::Apptainer {
        programs.containers = ContainerEngine::Apptainer;
        programs.runtimes.push(daemon::containers::RUNTIME.to_owned());
        programs.gpus = daemon::containers::find_apptainer_gpus().await;
    } else if has_engine {
        let gpus = containers::find_gpus(config.runtime.cdi_dirs.clone()).await;
        node::note_gpu_problems(&gpus);
        programs.runtimes.push(daemon::containers::RUNTIME.to_owned());
        programs.gpus = gpus.devices;
    }
    programs
}

/// Prints a fact on standard error: standard output is for the result.
pub(super) fn print_fact(label: &str, text: &str) {
    terminal::eprint_line(&fact(label, text));
}
