//! The `wasm` driver: runs WebAssembly components for WASI 0.2 in this process, with wasmtime.
//!
//! Guests run on separate worker threads, so that they never delay the node. Each guest yields after a time slice
//! (`ticker`), is charged for its processor time and paused when it exceeds its share (`cpu`), and takes memory
//! from its workload's budget only (`memory`). By default, guests have no access to files, sockets or other
//! hosts; such calls return an error and don't end the guest. `task` runs one workload, and `service` serves HTTP. `cache` stores
//! modules by digest, and `compiled` compiles them within the shares of their `borrowers`.
//!
//! | subject | files |
//! |---|---|
//! | stored modules | `cache.rs`, `inspect.rs`, `borrowers.rs` |
//! | compiling in a separate process with resource limits | `compiled.rs` |
//! | running a workload | `task.rs`, `guest.rs`, `scratch.rs` |
//! | its limits | `cpu.rs`, `ticker.rs`, `memory.rs`, `handles.rs` |
//! | incoming requests | `service.rs`, `pipe.rs` |
//! | outgoing requests | `outgoing.rs`, `hosts.rs`, `neighbours.rs` |
#![warn(missing_docs)]

mod borrowers;
mod cache;
mod compiled;
mod cpu;
mod guest;
mod handles;
mod hosts;
mod inspect;
mod memory;
mod neighbours;
mod outgoing;
mod pipe;
mod scratch;
mod service;
mod task;
mod ticker;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use driver::backend::{Backend, Connection, Start};
use driver::clock::now;
use driver::data::{BackendError, ContainerFiles, Halted};
use driver::library::{Library, NoLibrary};
use driver::lifecycle::{Registry, Reports, RestartTimes, stop_all};
use driver::logs::{Clock, Logs};
use driver::network::{Isolated, Network};
use driver::spec::Spec;
use driver::tls::TlsClient;
use driver::{ConnectError, Event, StartError, Stream, Usage};
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::compiled::Compiler;
use self::guest::WorkloadContext;
use self::outgoing::Dialler;
use self::task::{Workload, WorkloadTask};
use self::ticker::Ticker;
use crate::borrowers::Shares;
use crate::cpu::Account;
use crate::memory::Budget;
use crate::neighbours::Neighbours;

pub use self::borrowers::Borrowers;
pub use self::cache::{Cache, CacheError, CacheLimits, InUse};
pub use self::compiled::{CompilerProcess, compile_component};
pub use self::hosts::common_hosts;
pub use self::inspect::{Kind, NotAComponent, inspect};

/// Settings of the driver.
#[derive(Clone)]
pub struct Config {
    /// Maximum number of compiled modules in memory, besides those that workloads use.
    pub compiled: usize,
    /// Maximum number of bytes of compiled code in memory. Code of running workloads counts, but is never dropped.
    pub compiled_bytes: u64,
    /// Log size of each workload, in bytes.
    pub log_bytes: usize,
    /// Worker threads for guests; `None` for one per core.
    pub threads: Option<usize>,
    /// Directory for scratch directories; if `None`, the driver rejects workloads that want one. Only the driver may
    /// use it: a sweep removes everything else in it.
    pub scratch: Option<PathBuf>,
    /// First back-off before a command restarts; doubles each time.
    pub backoff: Duration,
    /// Longest back-off.
    pub backoff_longest: Duration,
    /// Running time after which a command's back-off starts from the first value again.
    pub well_after: Duration,
    /// How long a request waits for memory that other requests use, before it gets a 503.
    pub memory_timeout: Duration,
    /// Clock for the timestamps of log lines.
    pub clock: Option<Clock>,
    /// The process that compiles each component within limits, and keeps compiled code on the disk. Components of strangers need
    /// one: without it, threads of this process compile, and nothing can limit or stop them.
    pub compiler: Option<CompilerProcess>,
    /// Connects workloads to each other.
    pub network: Arc<dyn Network>,
    /// Provides files from the libraries of borrowers.
    pub library: Arc<dyn Library>,
    /// Lets borrowers take turns at the compiler, and limits the components of each to half of the cache, and their compiled code
    /// to about their memory. Without it, each workload has its own turn, and no such limits.
    pub borrowers: Option<Arc<dyn Borrowers>>,
}

impl Default for Config {
    /// 64 compiled modules with at most 128 MiB together (a few that include a language runtime), 1 MiB of log,
    /// back-offs from 1 s to 1 min that reset after 1 min, 30 s for a request to get memory.
    fn default() -> Self {
        Self {
            compiled: 64,
            compiled_bytes: 128 << 20,
            log_bytes: 1 << 20,
            threads: None,
            scratch: None,
            backoff: Duration::from_secs(1),
            backoff_longest: Duration::from_secs(60),
            well_after: Duration::from_secs(60),
            memory_timeout: Duration::from_secs(30),
            clock: None,
            compiler: None,
            network: Arc::new(Isolated),
            library: Arc::new(NoLibrary),
            borrowers: None,
        }
    }
}

/// Why the driver could not start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The WebAssembly engine doesn't support this machine.
    #[error("cannot start the WebAssembly engine: {0}")]
    Engine(String),
    /// The system provided no threads.
    #[error("cannot start the worker threads for workloads")]
    Threads(#[source] std::io::Error),
}

/// The driver. Dropping it without [`shutdown`](Backend::shutdown) ends all workloads without events.
pub struct Wasm {
    config: Config,
    cache: Arc<Cache>,
    compiler: Arc<Compiler>,
    ticker: Arc<Ticker>,
    workloads: Arc<Registry<Workload>>,
    reports: Reports,
    tasks: TaskTracker,
    guests: Option<tokio::runtime::Runtime>,
    tls: Arc<TlsClient>,
    shares: Arc<Shares>,
}

impl Wasm {
    /// Creates a driver that runs modules of `cache` and reports to `events`; see [`Backend`] for a full queue.
    pub fn new(config: Config, cache: Arc<Cache>, events: mpsc::Sender<Event>) -> Result<Self, OpenError> {
        let limits = compiled::Limits { programs: config.compiled, bytes: config.compiled_bytes };
        let compiler = Compiler::new(Arc::clone(&cache), limits, config.compiler.clone())
            .map_err(|error| OpenError::Engine(format!("{error:#}")))?;
        let ticker = Arc::new(Ticker::new(compiler.engine()).map_err(OpenError::Threads)?);
        let mut guests = tokio::runtime::Builder::new_multi_thread();
        if let Some(threads) = config.threads {
            guests.worker_threads(threads.max(1));
        }
        // Lookups of names may block the 512 threads of the default.
        guests.max_blocking_threads(1024);
        // A poll can take a whole time slice here, so check timers and streams more often than every 61 polls, the
        // default.
        let guests =
            guests.event_interval(4).thread_name("wasm-guest").enable_all().build().map_err(OpenError::Threads)?;
        Ok(Self {
            shares: Arc::new(Shares::new(cache.borrower_bytes())),
            config,
            cache,
            compiler,
            ticker,
            workloads: Arc::default(),
            reports: Reports { events, closing: CancellationToken::new() },
            tasks: TaskTracker::new(),
            guests: Some(guests),
            tls: Arc::default(),
        })
    }

    fn setup(&self, spec: Spec, mounts: BTreeMap<String, String>) -> Result<WorkloadContext, StartError> {
        let invalid = |reason: &str| Err(StartError::Invalid(reason.into()));
        if spec.id.is_empty() {
            return invalid("its id is empty");
        }
        if spec.limits.cpu_millis == 0 || spec.limits.memory_bytes == 0 {
            return invalid("its CPU or memory limit is zero");
        }
        let scratch = match (&self.config.scratch, spec.allow.scratch) {
            (_, false) => None,
            (Some(root), true) => Some(scratch::directory_of(root, &spec.id)),
            (None, true) => return invalid("this node does not allow scratch directories"),
        };
        Ok(WorkloadContext {
            logs: Arc::new(Logs::new(self.config.log_bytes, self.config.clock.clone())),
            account: Account::new(spec.limits.cpu_millis, now()),
            budget: Arc::new(Budget::new(spec.limits.memory_bytes)),
            scratch,
            mounts,
            files: OnceLock::new(),
            dialler: Arc::new(Dialler {
                neighbours: Neighbours::new(spec.id.clone(), Arc::clone(&self.config.network)),
                tls: Arc::clone(&self.tls),
                connections: Arc::new(Semaphore::new(outgoing::MAX_CONNECTIONS)),
            }),
            memory_timeout: self.config.memory_timeout,
            spec,
        })
    }
}

#[async_trait]
impl Backend for Wasm {
    async fn start(&self, start: Start) -> Result<(), StartError> {
        let (spec, mounts) = start.into_component()?;
        let setup = self.setup(spec, mounts)?;
        let id = setup.spec.id.clone();
        let module = self.cache.hold(setup.spec.component).ok_or(StartError::UnknownModule(setup.spec.component))?;
        let (borrower, part) = match &self.config.borrowers {
            None => (id.clone(), None),
            Some(borrowers) => {
                let borrower = borrowers.of(&id).await;
                let size = self.cache.size(setup.spec.component).unwrap_or(0);
                let part = borrower.as_ref().map(|borrower| self.shares.admit(borrower, &setup.spec, size)).transpose();
                (borrower.unwrap_or_default(), part.map_err(|error| StartError::Invalid(error.to_string()))?)
            }
        };
        let workload = Workload::new(setup, self.reports.clone());
        self.workloads.insert(&id, &workload)?;
        let workload_task = WorkloadTask {
            workload: Arc::clone(&workload),
            borrower,
            compiler: Arc::clone(&self.compiler),
            library: Arc::clone(&self.config.library),
            ticker: Arc::clone(&self.ticker),
            backoff: RestartTimes {
                first: self.config.backoff,
                longest: self.config.backoff_longest,
                well_after: self.config.well_after,
            },
        };
        let workloads = Arc::clone(&self.workloads);
        let compiler = Arc::clone(&self.compiler);
        let task = async move {
            workload_task.run_until_stopped(module, part).await;
            compiler.trim();
            workloads.remove(&id);
            workload.lifecycle.gone.cancel();
        };
        match &self.guests {
            Some(guests) => drop(self.tasks.spawn_on(task, guests.handle())),
            None => return Err(StartError::ShuttingDown),
        }
        Ok(())
    }

    async fn stop(&self, id: &str, grace: Duration, _files: ContainerFiles) -> Result<Halted, BackendError> {
        let log = self.log(id);
        stop_all(self.workloads.get(id).into_iter().collect(), |workload| &workload.lifecycle, grace).await;
        Ok(Halted::new(None, log.map(|log| log.tail()).unwrap_or_default()))
    }

    async fn connect(&self, id: &str, port: u16, kind: Connection) -> Result<Box<dyn Stream>, ConnectError> {
        if kind == Connection::Udp {
            return Err(ConnectError::UnknownPort { id: id.into(), port });
        }
        let workload = self.workloads.get(id).ok_or_else(|| ConnectError::UnknownWorkload(id.into()))?;
        if !workload.setup.spec.ports.contains(&port) {
            return Err(ConnectError::UnknownPort { id: id.into(), port });
        }
        // Hold the lock while opening the stream, so that a service taken out for closing knows all its connections.
        let service = workload.service.lock();
        let service = service.as_ref().ok_or_else(|| ConnectError::NotServing(id.into()))?;
        let stream = service.connect().ok_or_else(|| ConnectError::Busy(id.into()))?;
        Ok(Box::new(stream))
    }

    fn log(&self, id: &str) -> Option<Arc<Logs>> {
        Some(Arc::clone(&self.workloads.get(id)?.setup.logs))
    }

    async fn sweep(&self, keep: &BTreeSet<String>) {
        let swept = self.workloads.select(|id, _| !keep.contains(id));
        stop_all(swept, |workload| &workload.lifecycle, Duration::ZERO).await;
        if let Some(root) = self.config.scratch.clone() {
            scratch::sweep(root, keep).await;
        }
    }

    fn running(&self) -> Vec<String> {
        self.workloads.running(|workload| &workload.lifecycle)
    }

    fn usage(&self, id: &str) -> Option<Usage> {
        let setup = &self.workloads.get(id)?.setup;
        Some(Usage {
            cpu: setup.account.used(),
            memory_bytes: setup.budget.used(),
            memory_peak_bytes: setup.budget.peak(),
        })
    }

    async fn shutdown(&self) {
        let all = self.workloads.close();
        self.reports.closing.cancel();
        stop_all(all, |workload| &workload.lifecycle, Duration::ZERO).await;
        self.tasks.close();
        self.tasks.wait().await;
    }
}

impl Drop for Wasm {
    fn drop(&mut self) {
        // Waiting here could block a thread of the runtime. Callers who want to wait use `shutdown` first.
        if let Some(guests) = self.guests.take() {
            guests.shutdown_background();
        }
    }
}

/// Returns a size in MiB, rounded up.
fn mib(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}
