//! The daemon: opens the data directory, starts a node on it, serves the API, and shuts down cleanly.

use std::{net::SocketAddr, path::Path, path::PathBuf, sync::Arc, time::Duration};

use agent::invariants::Grants;
use anyhow::Context as _;
use daemon_api as api;
use daemon_channels::{
    bundles::Bundles,
    expose::HostPorts,
    net::{listening, warnings},
    services::WorkloadNetwork,
};
use daemon_files::{config::Config, data_dir::DataDir, measure, system};
use daemon_gateway as gateway;
use daemon_host::{
    clock::SystemClocks,
    decode::DecodePool,
    failpoint::Failpoint,
    host::{AgentHandle, Observer},
    run::NodeRun,
};
use daemon_library::{Library, WorkloadLibrary};
use daemon_metrics::{Metrics, traces};
use daemon_virtual_nodes as virtual_nodes;
use futures::future::BoxFuture;
use kernel::NodeId;
use ledger::{
    Ledger, Opened, Options,
    commit::{Committer, Settings},
    store::Store,
};
use rear_proto::Table;
use runtime::{Cache, CacheLimits, Wasm};
use tokio::{net::TcpListener, sync::mpsc};

use crate::{
    cluster::{self, Provider, Seller},
    containers,
    node::{Platform, RunningNode, transport_config},
    schedules,
};

/// Reports from the driver that may wait for the agent.
const DRIVER_QUEUE: usize = 1024;
const MIB: u64 = 1 << 20;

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
    body: RunningNode,
    address_file: PathBuf,
}

impl Daemon {
    /// Starts a daemon on a data directory.
    ///
    /// # Errors
    /// One sentence that names the cause and the remedy.
    pub fn start<'a>(data: &'a DataDir, mut config: Config) -> BoxFuture<'a, anyhow::Result<Self>> {
        Box::pin(async move {
            let secret = data.node_secret()?;
            let signer = data.signer()?;
            let (ledger, store, opened) = open(data.path())?;
            let kept = opened.rows;
            let run = NodeRun::next(&kept, Arc::new(SystemClocks::new()))?;

            let limits = CacheLimits {
                module_bytes: config.runtime.max_module_mib.saturating_mul(MIB),
                total_bytes: config.runtime.modules_mib.saturating_mul(MIB),
            };
            let cache = Arc::new(Cache::open(data.modules(), limits)?);
            let floor = config.storage.floor_mib.saturating_mul(MIB);
            let library_limits = blob_store::Limits { bytes: config.library.size.to_units(), floor };
            let library = blob_store::Store::open(data.library(), library_limits).context("cannot open the library")?;
            let (events, reports) = mpsc::channel(DRIVER_QUEUE);
            let (driver_clock, clock) = (Arc::clone(&run.clock), Arc::clone(&run.clock));
            let wall_clock = Arc::clone(&run.clock);
            let driver_config = runtime::Config {
                scratch: config.runtime.scratch.then(|| data.scratch()),
                clock: Some(Arc::new(move || driver_clock.read().0)),
                ..runtime::Config::default()
            };
            let (bundles, network) = (Arc::new(Bundles::new(data.bundles())), WorkloadNetwork::default());
            let components = Wasm::new(driver_config, Arc::clone(&cache), events.clone())?;
            let library_access = WorkloadLibrary::default();
            let components = components.with_network(Arc::new(network.clone()));
            let components = Arc::new(components.with_library(Arc::new(library_access.clone())));
            let environment = containers::Environment {
                network: Arc::new(network.clone()),
                library: Arc::new(library_access.clone()),
            };
            let (driver, cluster) =
                containers::add_driver(components, &config, data, &signer, &run.clock, events, environment).await?;

            containers::announce_libraries(&mut config, cluster.as_deref());
            if config.name.is_empty() {
                config.name = measure::host_name();
            }

            let mut transport_config = transport_config(&config, *secret);
            transport_config.instance = transport::NodeInstance { started: run.clock.now().0, nonce: rand::random() };
            transport_config.listened = listening::last(&data.listened());
            let transport = transport::start(transport_config).await?;
            let listening = transport.0.listening().await;
            listening::remember(&data.listened(), &listening);
            if let Some(advice) = listening::unreachable_advice(&config.listen, &listening) {
                tracing::warn!("{advice}");
            }
            let listener = listen_for_api(config.api, &data.api_port()).await?;
            let api = listener.local_addr()?;
            let token = data.token()?.to_string();

            let external = cluster::external_addresses(&config, cluster.as_deref()).await;
            let provider = cluster.map(|cluster| Provider::new(cluster, &mut config, data.isolation()));
            let settings = Settings { floor, ..Settings::default() };
            let (committer, durable) = Committer::start(ledger, store, settings, data.path())?;
            let number = run.number;
            let started = run.clock.read().0 as f64 / 1000.0;
            let metrics = Metrics::new(started, data.path().to_owned(), committer.metrics_reader());
            committer.time_syncs(metrics.sync_timer());
            // Debug builds panic when the agent breaks an invariant.
            let observer: Box<dyn Observer> =
                if cfg!(debug_assertions) { Box::new(Grants::default()) } else { Box::new(()) };
            let ground = Platform {
                signer,
                run,
                rows: kept,
                commit_log: Box::new(committer),
                durable,
                external,
                transport,
                driver,
                cluster: provider.clone(),
                reports,
                modules: Arc::new(Arc::clone(&cache)),
                bundles: Arc::clone(&bundles),
                accounts: data.accounts(),
                library: Some(library),
                network,
                port_binder: Arc::new(HostPorts(config.expose)),
                decode_pool: DecodePool::default(),
                seed: rand::random(),
                observer: metrics.observe(observer),
                failpoint: Failpoint::from_env(),
            };
            let body = RunningNode::start(ground, &config).await?;
            metrics.connect(body.tunnels.clone());

            let agent_handle = body.agent_handle.clone();
            if let Some(provider) = provider {
                let seller = Seller { provider, node: body.id, agent: agent_handle.clone() };
                body.tasks.spawn(body.stop().run_until_cancelled_owned(seller.run()));
            }
            let (id, domain) = (body.id, body.domain.key);
            let max_module = usize::try_from(limits.module_bytes).unwrap_or(usize::MAX);
            let gateway = gateway::start(
                &config.gateway,
                data,
                &agent_handle,
                body.library.as_ref(),
                &body.addresses,
                &body.tasks,
                &body.stop(),
            )
            .await?;
            let (agent, tunnels) = (agent_handle.clone(), body.tunnels.clone());
            let pinning = body.library.clone().map(|library| (library, Arc::clone(&cache)));
            if let Some(virtual_nodes) =
                virtual_nodes::start(&config, id, agent, tunnels, Arc::clone(&bundles), pinning, clock).await?
            {
                body.tasks.spawn(body.stop().run_until_cancelled_owned(virtual_nodes));
            }
            body.tasks.spawn(body.stop().run_until_cancelled_owned(schedules::follow(agent_handle.clone())));
            if let Some(collector) = daemon_files::config::collector(&config.traces).map_err(anyhow::Error::msg)? {
                let exporting = traces::export(collector, agent_handle.clone(), id.to_string());
                body.tasks.spawn(body.stop().run_until_cancelled_owned(exporting));
            }
            let accounts = Arc::clone(&body.accounts).follow(body.tunnels.clone());
            body.tasks.spawn(body.stop().run_until_cancelled_owned(accounts));
            let (cleaning, stop) = (Arc::clone(&bundles).clean_regularly(agent_handle.clone()), body.stop());
            body.tasks.spawn(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = cleaning => {}
                }
            });
            if let Some(library) = body.library.clone() {
                library_access.connect(library.clone(), body.tunnels.clone());
                let (listener, login) =
                    Library::open_registry(&data.library()).await.context("cannot open the library's registry")?;
                body.tasks.spawn(body.stop().run_until_cancelled_owned(library.serve_registry(listener, login)));
            }
            let tokens = api::Tokens::open(token, data.api_tokens(), Arc::new(move || wall_clock.read()))
                .context("cannot read tokens.json")?;
            if let Some(folder) = system::runtime_folder() {
                let token = tokens.for_group().map_err(|problem| anyhow::anyhow!("{problem}"))?;
                let shared = system::share(&folder.join(system::TOKEN), &token)
                    .and_then(|()| system::share(&folder.join(system::ADDRESS), &format!("http://{api}\n")));
                shared.with_context(|| format!("cannot write to {}", folder.display()))?;
            }
            let state = api::State::new(
                agent_handle.clone(),
                cache,
                bundles,
                id,
                domain,
                number,
                tokens,
                max_module,
                body.stop(),
                gateway,
                body.library.clone(),
            );
            let net = body.net.clone();
            let program = std::env::current_exe().unwrap_or_default();
            state.observe(api::Surroundings { metrics, net, data: data.path().to_owned(), program });
            for address in &config.metrics {
                let listener = daemon_http::listener::listen(*address).await;
                let listener = listener.with_context(|| format!("cannot listen on {address} for metrics"))?;
                body.tasks.spawn(api::serve_metrics(listener, state.clone(), body.stop()));
            }
            body.tasks.spawn(api::serve(listener, state, body.stop()));
            body.tasks.spawn(warnings::log_warnings(agent_handle.clone(), body.stop()));
            data.write_api_address(&format!("http://{api}\n"))?;
            Ok(Self {
                id,
                addresses: body.addresses.clone(),
                api,
                agent_handle,
                body,
                address_file: data.api_address(),
            })
        })
    }

    /// Serves until `shutdown` completes or the node fails, then shuts everything down in order.
    ///
    /// # Errors
    /// The failure that ended the node.
    pub fn serve(self, shutdown: BoxFuture<'static, ()>) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(async move {
            let Self { mut body, address_file, .. } = self;
            body.until(shutdown).await;
            // Remove this first: clients then stop connecting, and the file of the next daemon stays.
            let _ = std::fs::remove_file(&address_file);
            body.end().await.map(drop)
        })
    }
}

/// Listens for the local API: on the port of the previous run, if none is configured. Otherwise a workload could get that port, and with
/// it the session of a dashboard that is still open.
async fn listen_for_api(configured: SocketAddr, file: &Path) -> anyhow::Result<TcpListener> {
    let last = std::fs::read_to_string(file).ok().and_then(|port| port.trim().parse().ok());
    let last = last.filter(|_| configured.port() == 0).map(|port| SocketAddr::new(configured.ip(), port));
    let listener = match last {
        Some(last) => TcpListener::bind(last).await.ok(),
        None => None,
    };
    let listener = match listener {
        Some(listener) => Ok(listener),
        None => TcpListener::bind(configured).await,
    };
    let listener = listener.with_context(|| format!("cannot listen on {configured} for the local API"))?;
    if let Err(error) = std::fs::write(file, format!("{}\n", listener.local_addr()?.port())) {
        tracing::warn!(%error, "cannot write {}: after a restart the API may have another port", file.display());
    }
    Ok(listener)
}

/// How long a new daemon waits for a killed one to release the data directory: the system still has to finish its disk
/// writes and free its memory.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// Opens the ledger and the store, and brings the store up to date with the ledger. On a full disk it returns no store:
/// the daemon reads nothing from it and can run without it until the next start.
///
/// # Errors
/// When either is damaged, in use, or written by a newer program.
pub fn open(dir: &Path) -> anyhow::Result<(Ledger, Option<Store>, Opened)> {
    let (ledger, opened) = Ledger::open(dir, patient_options())?;
    if let Some(torn) = opened.torn {
        tracing::warn!(offset = torn.offset, bytes = torn.bytes, "removed an incomplete write at the ledger's end");
    }
    let store = match Store::open(dir).and_then(|store| store.catch_up(&opened).map(|()| store)) {
        Ok(store) => Some(store),
        Err(error) if error.is_disk_full() => {
            tracing::warn!(%error, "the disk is full: the tables will not be updated until the next start");
            None
        }
        Err(error) => return Err(error.into()),
    };
    Ok((ledger, store, opened))
}

/// Returns the daemon's ledger options: like [`ledger_options`], but opening waits for a previous daemon to exit.
pub(crate) fn patient_options() -> Options {
    Options { lock_timeout: LOCK_TIMEOUT, ..ledger_options() }
}

/// Returns the options with which this program opens a ledger.
pub fn ledger_options() -> Options {
    let kept = [Table::Contracts, Table::Renewals].map(Into::into).into();
    Options { kept, ..Options::default() }
}
