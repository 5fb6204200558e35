//! The platform of a real machine: opens the data directory, the drivers and the network.

use std::sync::Arc;

use agent::invariants::Grants;
use anyhow::Context as _;
use daemon_channels::{
    bundles::Bundles,
    expose::HostPorts,
    net::{listening, proxy},
    services::WorkloadNetwork,
};
use daemon_files::{config::Config, data_dir::DataDir, measure, repairs::Repairs};
use daemon_host::{
    clock::{Clock, SystemClocks},
    decode::DecodePool,
    failpoint::Failpoint,
    host::Observer,
    run::NodeRun,
};
use daemon_library::WorkloadLibrary;
use daemon_metrics::Metrics;
use daemon_views::activity_log::ActivityLog;
use kernel::Reach;
use ledger::{
    commit::{Committer, Settings},
    store::SharedStore,
};
use tokio::sync::mpsc;
use wasm_driver::{Cache, CacheLimits, CompilerProcess, Wasm};

use crate::{
    MIB,
    borrowers::Borrowers,
    cluster::{self, Connected, take_template},
    containers::{self, EngineReports, Environment},
    node::{Platform, transport_config},
    old_files::OldFiles,
    storage,
};

/// The argument with which the daemon starts its own program, which must then call [`wasm_driver::compile_component`].
pub const COMPILE_COMMAND: &str = "compile-component";
/// Reports from the driver that may wait for the agent.
const DRIVER_QUEUE: usize = 1024;

/// The parts of a platform that the daemon uses, too.
pub(crate) struct Machine {
    pub(crate) clock: Arc<Clock>,
    pub(crate) store: SharedStore,
    pub(crate) cache: Arc<Cache>,
    pub(crate) bundles: Arc<Bundles>,
    pub(crate) workload_library: WorkloadLibrary,
    pub(crate) borrowers: Borrowers,
    pub(crate) metrics: Metrics,
    /// The GPUs that containers can have, if they run on this machine.
    pub(crate) gpus: Option<tokio::sync::watch::Receiver<Vec<rear_proto::gpu::Device>>>,
    /// Their engine.
    pub(crate) engine: Option<EngineReports>,
}

/// Opens the platform, and completes the configuration with facts of the machine.
pub(crate) async fn open(
    data: &DataDir,
    config: &mut Config,
    repairs: &Repairs,
) -> anyhow::Result<(Platform, Machine)> {
    config.rear.hosts = containers::enforceable_hosts(&config.runtime)?;
    let signer = data.signer()?;
    let (ledger, store, opened) = storage::open_and_repair(data.path(), repairs)?;
    let old_files = OldFiles::read(data.path(), &signer, &opened.rows)?;
    let run = NodeRun::next(&opened.rows, Arc::new(SystemClocks::new()))?;
    let floor = config.storage.floor_mib.saturating_mul(MIB);
    let library_limits = blob_store::Limits { bytes: config.library.size.to_units(), floor };
    let library = blob_store::Store::open(data.library(), library_limits).context("cannot open the library")?;

    let (events, reports) = mpsc::channel(DRIVER_QUEUE);
    let network = WorkloadNetwork::default();
    let workload_library = WorkloadLibrary::default();
    let borrowers = Borrowers::default();
    let environment = Environment { network: Arc::new(network.clone()), library: Arc::new(workload_library.clone()) };
    let (cache, components) = open_components(data, config, &run.clock, events.clone(), &environment, &borrowers)?;
    let components = Arc::new(components);
    let containers::PodRuntime { driver: pods, cluster, gpus, engine } =
        containers::open(config, data, &signer, &run.clock, events, environment).await?;
    config.rear.gpus = Some(gpus.as_ref().map(|gpus| gpus.borrow().clone()).unwrap_or_default());
    config.rear.engine = engine.as_ref().map(EngineReports::state);
    config.rear.restore = data.last_restore();
    containers::announce_abilities(config, cluster.as_deref());
    if config.name.is_empty() {
        config.name = measure::host_name();
    }

    let transport = start_transport(data, config, &run.clock).await?;
    let external = cluster::external_addresses(config, cluster.as_deref()).await;
    let cluster = cluster.map(|cluster| Connected {
        cluster,
        template: take_template(&mut config.offer),
        tested: data.isolation(),
    });

    let settings = Settings { floor, erased_tables: storage::ERASED_TABLES, ..Settings::default() };
    let (committer, durable) = Committer::start(ledger, store, settings, data.path())?;
    let started = run.clock.read().0 as f64 / 1000.0;
    let metrics = Metrics::new(started, data.path().to_owned(), committer.metrics_reader());
    committer.time_syncs(metrics.sync_timer());
    // Debug builds panic when the agent breaks an invariant.
    let observer: Box<dyn Observer> = if cfg!(debug_assertions) { Box::new(Grants::default()) } else { Box::new(()) };

    let bundles = Arc::new(Bundles::new(data.bundles()).with_floor(floor));
    let machine = Machine {
        clock: Arc::clone(&run.clock),
        store: committer.store(),
        cache,
        bundles,
        workload_library,
        borrowers,
        metrics,
        gpus,
        engine,
    };
    let platform = Platform {
        signer,
        run,
        rows: opened.rows,
        commit_log: Box::new(committer),
        durable,
        external,
        transport,
        components,
        pods,
        cluster,
        reports,
        modules: Arc::new(Arc::clone(&machine.cache)),
        bundles: Arc::clone(&machine.bundles),
        folder: data.path().to_owned(),
        old_files,
        results: data.results(),
        library: Some(library),
        network,
        port_binder: Arc::new(HostPorts(config.expose)),
        decode_pool: DecodePool::default(),
        seed: rand::random(),
        observer: machine.metrics.observe(Box::new(ActivityLog::new(observer))),
        failpoint: Failpoint::from_env(),
    };
    Ok((platform, machine))
}

/// Opens the cache of components, and their driver.
fn open_components(
    data: &DataDir,
    config: &Config,
    clock: &Arc<Clock>,
    events: mpsc::Sender<driver::Event>,
    environment: &Environment,
    borrowers: &Borrowers,
) -> anyhow::Result<(Arc<Cache>, Wasm)> {
    let limits = CacheLimits {
        module_bytes: config.runtime.max_module_mib.saturating_mul(MIB),
        total_bytes: config.runtime.modules_mib.saturating_mul(MIB),
    };
    let cache = Arc::new(Cache::open(data.modules(), limits)?);
    let clock = Arc::clone(clock);
    let settings = wasm_driver::Config {
        scratch: config.runtime.scratch.then(|| data.scratch()),
        clock: Some(Arc::new(move || clock.read().0)),
        network: Arc::clone(&environment.network),
        library: Arc::clone(&environment.library),
        borrowers: Some(Arc::new(borrowers.clone())),
        ..wasm_driver::Config::default()
    };
    let mut compiler = CompilerProcess::new([COMPILE_COMMAND], data.compiled());
    compiler.directory_bytes = config.runtime.compiled_mib.saturating_mul(MIB);
    compiler.memory_bytes = config.runtime.compile_memory_mib.saturating_mul(MIB);
    compiler.time = config.runtime.compile_time.to_std();
    let with_compiler = wasm_driver::Config { compiler: Some(compiler), ..settings.clone() };
    let driver = match Wasm::new(with_compiler, Arc::clone(&cache), events.clone()) {
        // A node also starts if its disk has no room for the compiler's folders.
        Err(error) if measure::free_space(data.path()).is_ok_and(|free| free < MIB) => {
            tracing::warn!(%error, "the disk is too full to set up the separate compiler process: until the node is \
                restarted, WebAssembly components are compiled inside the daemon, without memory or time limits");
            Wasm::new(settings, Arc::clone(&cache), events)?
        }
        opened => opened?,
    };
    Ok((cache, driver))
}

/// Starts to listen for other nodes, at the ports of the last run if none is configured.
async fn start_transport(
    data: &DataDir,
    config: &Config,
    clock: &Clock,
) -> anyhow::Result<(transport::Handle, transport::Events)> {
    let mut settings = transport_config(config, *data.node_secret()?);
    settings.instance = transport::NodeInstance { started: clock.now().0, nonce: rand::random() };
    settings.listened = listening::last(&data.listened());
    settings.proxy = proxy::from_environment();
    settings.hole_punching = config.announce.then_some(Reach::World);
    let is_open = config.listens_for_other_machines();
    settings.map_ports = is_open && config.transport.map_ports;
    let (handle, events) = transport::start(settings).await?;
    let addresses = handle.listening().await;
    listening::remember(&data.listened(), &addresses);
    if is_open
        && config.transport.port_443
        && listening::lacks_https(&addresses, &config.external_addresses)
        && let Err(error) = handle.listen(listening::HTTPS).await
    {
        tracing::warn!(
            "{error}; members whose firewalls only allow HTTPS can't connect. Free up port 443 and give the program \
             CAP_NET_BIND_SERVICE, or set `transport.port-443 = false`"
        );
    }
    if let Some(advice) = listening::unreachable_advice(&config.listen, &addresses) {
        tracing::warn!("{advice}");
    }
    Ok((handle, events))
}
