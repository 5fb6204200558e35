//! The daemon: starts a node on this machine, serves the API, and shuts down cleanly.

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context as _;
use daemon_api as api;
use daemon_channels::net::warnings;
use daemon_files::{config::Config, data_dir::DataDir, repairs::Repairs, system};
use daemon_host::{clock::Clock, host::AgentHandle};
use daemon_http::{last_port, partners::address::Gateway};
use daemon_library::Library;
use daemon_metrics::traces;
use daemon_views::{listings::Listing, stored_listings::StoredListings};
use daemon_volumes::{Backups, Providers};
use futures::future::BoxFuture;
use kernel::NodeId;
use tokio::{net::TcpListener, sync::watch};

use crate::{
    MIB,
    cluster::Seller,
    containers,
    machine::{self, Machine},
    node::RunningNode,
    notifications, port_mapping,
};

/// How long a stopping daemon tries to save its listings: on a full disk, the agent may answer nothing.
const SAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// A running daemon.
pub struct Daemon {
    /// The node's id.
    pub id: NodeId,
    /// The addresses on which it accepts other nodes, each with its peer id.
    pub addresses: Vec<String>,
    /// The address of its local API.
    pub api: SocketAddr,
    /// The handle to its agent.
    pub agent_handle: AgentHandle,
    node: RunningNode,
    listings: StoredListings,
    address_file: PathBuf,
    repaired: api::Repaired,
}

impl Daemon {
    /// Starts a daemon on a data directory, with the repairs from [`recreate`](crate::recreate::recreate).
    ///
    /// # Errors
    /// One sentence that names the cause and the remedy.
    pub fn start(
        data: &DataDir,
        mut config: Config,
        repairs: Repairs,
        control: api::ProcessControl,
    ) -> BoxFuture<'_, anyhow::Result<Self>> {
        Box::pin(async move {
            let may_only_borrow = port_mapping::depends_on_ledger(&config);
            if may_only_borrow {
                config.transport.map_ports = false;
            }
            let (platform, machine) = machine::open(data, &mut config, &repairs).await?;
            // With another port, a workload could get the former one, and with it the session of a dashboard that is still open.
            let listener = last_port::listen(config.api, &data.api_port()).await;
            let listener = listener.with_context(|| format!("cannot listen on {} for the local API", config.api))?;
            let starts = platform.run.number;
            let transport = platform.transport.0.clone();
            let node = RunningNode::start(platform, &config).await?;
            if may_only_borrow {
                node.spawn(port_mapping::follow(transport, node.agent_handle.clone()));
            }
            machine.borrowers.connect(node.agent_handle.clone());
            machine.metrics.connect(node.tunnels.clone());
            if let Some(provider) = node.cluster.clone() {
                provider.liqo.iter().for_each(|liqo| node.tunnels.offer_liqo(Arc::clone(liqo)));
                node.spawn(Seller { provider, node: node.id, agent: node.agent_handle.clone() }.run());
            }
            let gateway = start_gateway(data, &config, &node).await?;
            start_tasks(data, &config, &node, &machine).await?;
            let api = listener.local_addr()?;
            let tokens = open_tokens(data, api, Arc::clone(&machine.clock))?;
            repairs.remember();
            let clock = Arc::clone(&machine.clock);
            let repaired: api::Repaired = Arc::new(move || repairs.warning(clock.read()));
            repaired().iter().for_each(|warning| tracing::warn!("{warning}"));
            let listings = StoredListings::new(node.agent_handle.clone(), machine.store, Arc::clone(&machine.clock));
            node.spawn(listings.clone().save_regularly());
            let (warning_sender, unsent_notifications) = watch::channel(None);
            let parts = api::Parts {
                tokens,
                agent: node.agent_handle.clone(),
                cache: machine.cache,
                bundles: machine.bundles,
                id: node.id,
                domain: node.domain.key,
                starts,
                max_module: usize::try_from(config.runtime.max_module_mib.saturating_mul(MIB)).unwrap_or(usize::MAX),
                stop: node.stop(),
                gateway,
                library: node.library.clone(),
                lab: config.lab.clone(),
                surroundings: Some(api::Surroundings {
                    listings: listings.clone(),
                    metrics: machine.metrics,
                    net: node.net.clone(),
                    tunnels: node.tunnels.clone(),
                    backends: Arc::clone(&node.backends),
                    jobs: node.jobs.clone(),
                    backups: start_volumes(&node, data.volume_backups(), config.storage.floor_mib),
                    public_ports: node.public_ports.clone(),
                    expose: node.expose.clone(),
                    data: data.path().to_owned(),
                    repaired: Arc::clone(&repaired),
                    unsent_notifications,
                    cluster: node.cluster.clone().map(|provider| Arc::new(provider) as _),
                    control,
                    program: ::system::program::path().unwrap_or_default(),
                }),
            };
            let state = api::State::new(parts);
            serve_api(listener, state.clone(), &config, &node).await?;
            data.write_api_address(&format!("http://{api}\n"))?;
            notifications::start(&node, &config, state, warning_sender);
            let id = node.id;
            let addresses = node.addresses.clone();
            let agent_handle = node.agent_handle.clone();
            Ok(Self { id, addresses, api, agent_handle, node, listings, address_file: data.api_address(), repaired })
        })
    }

    /// Serves until `shutdown` completes or the node fails, then shuts everything down in order.
    ///
    /// # Errors
    /// The failure that ended the node.
    pub fn serve(self, shutdown: BoxFuture<'static, ()>) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(async move {
            let Self { mut node, listings, address_file, repaired, .. } = self;
            node.until(shutdown).await;
            // Commands read these as soon as the address is gone.
            let _ = tokio::time::timeout(SAVE_TIMEOUT, listings.save(&Listing::ALL)).await;
            // Remove this before the node ends: clients then stop connecting, and the file of the next daemon stays.
            let _ = std::fs::remove_file(&address_file);
            // This notes the files of this run, which the next one expects.
            repaired();
            node.end().await.map(drop)
        })
    }
}

async fn start_gateway(data: &DataDir, config: &Config, node: &RunningNode) -> anyhow::Result<Option<Gateway>> {
    let parts = daemon_gateway::Node {
        agent: &node.agent_handle,
        library: node.library.as_ref(),
        identity: &node.gateway,
        addresses: &node.addresses,
        outer_addresses: &config.federation.outer_addresses,
        tasks: &node.tasks,
        stop: &node.stop(),
    };
    daemon_gateway::start(&config.gateway, data, parts).await
}

/// Starts the tasks that run beside the agent on a real machine.
async fn start_tasks(data: &DataDir, config: &Config, node: &RunningNode, machine: &Machine) -> anyhow::Result<()> {
    let agent = || node.agent_handle.clone();
    let pinning = node.library.clone().map(|library| (library, Arc::clone(&machine.cache)));
    let bundles = Arc::clone(&machine.bundles);
    let clock = Arc::clone(&machine.clock);
    let buyer = daemon_virtual_nodes::Buyer::new(config, agent())?;
    let seller = daemon_fluidos::start(config, node.fluidos.clone(), node.id, &node.domain.name, buyer.clone()).await?;
    let virtual_nodes =
        daemon_virtual_nodes::start(config, node.id, buyer, node.tunnels.clone(), bundles, pinning, clock).await?;
    if let Some(virtual_nodes) = virtual_nodes {
        node.spawn(virtual_nodes);
    }
    if let Some(seller) = seller {
        node.spawn(seller);
    }
    if let Some(collector) = daemon_files::config::collector(&config.traces).map_err(anyhow::Error::msg)? {
        node.spawn(traces::export(collector, agent(), node.id.to_string()));
    }
    if let Some(gpus) = machine.gpus.clone() {
        node.spawn(containers::report_gpus(gpus, agent()));
    }
    if let Some(engine) = machine.engine.clone() {
        if let Some(meter) = engine.meter.clone().filter(|_| config.runtime.count_outside_use) {
            let always_lent = kernel::Quantity::units(config.runtime.always_lent_cores);
            node.spawn(crate::outside_use::report(meter, always_lent, agent()));
        }
        node.spawn(engine.forward(agent()));
    }
    node.spawn(node.jobs.clone().clean());
    node.spawn(node.jobs.clone().measure_regularly());
    node.spawn(Arc::clone(&machine.bundles).clean_regularly(agent()));
    if let Some(library) = node.library.clone() {
        let kept_share = config.library.kept_share;
        let least_allowance = config.library.least_allowance.to_units();
        let limits = daemon_library::FileLimits { least_allowance, kept_share };
        let data_sets = config.runtime.data_set_folders().map_err(anyhow::Error::msg)?;
        machine.workload_library.connect(library.clone(), node.tunnels.clone(), limits, data_sets);
        node.spawn(library.clone().watch_folders(crate::containers::engine_floor(config)));
        let (listener, login) =
            Library::open_registry(&data.library()).await.context("cannot open the library's registry")?;
        node.spawn(library.clone().check_blobs());
        node.spawn(library.serve_registry(listener, login));
    }
    node.tasks.spawn(warnings::log_warnings(agent(), node.stop()));
    Ok(())
}

/// Reads the tokens of the API. A node of the system shares one, and the API's address, with its group.
fn open_tokens(data: &DataDir, api: SocketAddr, clock: Arc<Clock>) -> anyhow::Result<api::Tokens> {
    let tokens = api::Tokens::open(data.token()?.to_string(), data.api_tokens(), Arc::new(move || clock.read()))
        .context("cannot read tokens.json")?;
    if let Some(folder) = system::runtime_folder() {
        match tokens.for_group() {
            Ok(token) => system::share(&folder.join(system::TOKEN), &token),
            // A node also starts on a full disk.
            Err(problem) => {
                tracing::warn!(
                    "members of the node's Unix group have no API token until the daemon restarts: {problem}"
                );
                Ok(())
            }
        }
        .and_then(|()| system::share(&folder.join(system::ADDRESS), &format!("http://{api}\n")))
        .with_context(|| format!("cannot write to {}", folder.display()))?;
    }
    Ok(tokens)
}

/// Serves the local API, and the metrics at their own addresses.
async fn serve_api(
    listener: TcpListener,
    state: api::State,
    config: &Config,
    node: &RunningNode,
) -> anyhow::Result<()> {
    for address in &config.metrics {
        let listener = daemon_http::listener::listen(*address).await;
        let listener = listener.with_context(|| format!("cannot listen on {address} for metrics"))?;
        node.tasks.spawn(api::serve_metrics(listener, state.clone(), node.stop()));
    }
    node.tasks.spawn(api::serve(listener, state, node.stop()));
    Ok(())
}

/// Starts the background work on the volumes of this node's applications.
fn start_volumes(node: &RunningNode, folder: PathBuf, floor_mib: u64) -> Arc<Backups> {
    let providers = Providers { agent: node.agent_handle.clone(), tunnels: node.tunnels.clone() };
    // At the floor itself, the node would refuse new contracts.
    let backups = Backups::open(providers, folder, floor_mib.saturating_mul(2 * MIB));
    // Nothing else sets it.
    let _ = node.backups.set(Arc::clone(&backups));
    node.spawn(Arc::clone(&backups).follow_schedules());
    backups
}
