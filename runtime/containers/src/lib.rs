//! The driver for pods, with Docker or Podman.
//!
//! A pod reaches nothing but itself and the names that it is given: its network namespace has only loopback, so neither
//! the provider's network nor other workloads are there. The driver passes connections into and out of the namespace.
//!
//! Each module with a folder lists its files.
//!
//! | module | contents |
//! |---|---|
//! | `backend` | the implementation of `Backend`: start here |
//! | `pod` | the state of one pod, and the task that runs it |
//! | `container` | one container of a pod: its settings, start, probes and output |
//! | `engine` | finds Docker or Podman, calls it, and lists and removes what pods have there |
//! | `trial` | tests the engine with a pod |
//! | `images` | gets images, and removes unused ones |
//! | `volumes` | the volumes of a pod, and their owner's access to them |
//! | `disk` | the engine's disk, and the limits of pods on it |
//! | `cpu` | limits, spare CPU, and the low priority of guests |
//! | `gpu` | the GPUs that the engine can give, and those of each pod |
//! | `usage` | measures the processor time and memory of pods and of other programs |
//! | `network` | the daemon's side of a pod's connections to names |
//! | `namespace` | the helper program in a pod's network namespace, and requests to it |
//! | `calls` | what the owner does with a running pod: commands, copies of files, logs |

mod backend;
mod calls;
mod container;
mod cpu;
mod disk;
mod engine;
mod gpu;
mod images;
mod namespace;
mod network;
mod pod;
mod trial;
mod usage;
mod volumes;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use driver::Event;
use driver::library::Library;
use driver::lifecycle::{Registry, Reports};
use driver::logs::Clock;
use driver::network::Network;
use futures::future::BoxFuture;
pub use pod_files::copies::COPIED;
use rear_proto::gpu::Device;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use self::engine::Engine;
use self::gpu::assignment::Claims;
use self::gpu::checks::GpuWatch;
use self::namespace::program::Program;
use self::pod::Workload;
use self::pod::current_runs::CurrentRuns;

pub use pod_streams::client as command_client;

pub use self::disk::{DiskFloor, DiskSpace, EngineFacts, describe_engine};
pub use self::engine::finding::{EngineProblem, check_engine, find_engine, judge_engine, open_engine, start_remedy};
pub use self::engine::footprint::Footprint;
pub use self::engine::leftovers::remove_containers;
pub use self::engine::versions::engine_versions;
pub use self::gpu::checks::find_gpus;
pub use self::images::image_ids;
pub use self::images::own_image::{create_image, remove_image};
pub use self::images::platforms::native_hosts;
pub use self::trial::engine_watch::Verdict;
pub use self::trial::{Isolation, TRIAL_ARGS, TrialFailure, TrialStep, serve_trial, try_data_set, try_engine};
pub use self::usage::outside_use::{OutsideMeter, OutsideReading};

/// Settings of the driver.
#[derive(Clone)]
pub struct ContainersConfig {
    /// The id of the node. The driver removes only containers with this label.
    pub owner: String,
    /// Folder for the sockets to containers; only the driver may use it.
    pub folder: PathBuf,
    /// Arguments with which this program calls [`serve_sockets`] for the folder that follows them.
    pub serve_args: Vec<String>,
    /// Log size of each workload, in bytes.
    pub log_bytes: usize,
    /// First back-off before a container restarts; doubles each time.
    pub backoff: Duration,
    /// Longest back-off.
    pub backoff_longest: Duration,
    /// Running time after which the back-off starts from the first value again.
    pub well_after: Duration,
    /// Clock for the timestamps of log lines, and for the age of unused images.
    pub clock: Option<Clock>,
    /// Connects pods to other workloads.
    pub network: Arc<dyn Network>,
    /// Provides images and files from the libraries of borrowers.
    pub library: Arc<dyn Library>,
    /// The most bytes of an image to pull, compressed.
    pub image_bytes: u64,
    /// Whether the engine has statistics of all pods, even if these then start more slowly.
    pub wants_statistics: bool,
    /// Whether set-user-ID programs such as `sudo` work in new containers that want them.
    pub allows_sudo: bool,
    /// The longest time that any pod gets to stop, even if a limit or a probe stops it.
    pub longest_grace: Duration,
    /// The space to keep free on the engine's disk. Below it, the driver removes unused images, and then stops the pods that fill the
    /// disk, one after the other. It never removes their kept volumes.
    pub disk_floor: DiskFloor,
}

/// Why the driver could not start.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The address names an engine on another machine.
    #[error("DOCKER_HOST is '{0}', but containers need an engine on this machine: set it to unix:///PATH")]
    Remote(String),
    /// No engine has a socket at the usual places.
    #[error("found no container engine: start Docker or Podman, or set DOCKER_HOST to unix:///PATH")]
    NotFound,
    /// The engine doesn't respond.
    #[error("cannot use the container engine at {}: {reason}", path.display())]
    Unusable {
        /// The engine's socket.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The system doesn't tell which files this program consists of.
    #[error("cannot find the tombolo executable or its shared libraries")]
    Program(#[source] io::Error),
}

/// The driver. Its containers run on when it ends; the node's next run continues them, or removes them if their
/// workloads are gone.
pub struct Containers {
    config: ContainersConfig,
    engine: Arc<Engine>,
    program: Arc<Program>,
    /// The GPUs of this machine, with their latest readings.
    gpus: watch::Receiver<Vec<Device>>,
    claims: Arc<Claims>,
    workloads: Arc<Registry<Workload>>,
    survivors: Registry<network::survivors::Survivor>,
    current: Arc<CurrentRuns>,
    _bursting: AbortOnDropHandle<()>,
    reports: Reports,
    tasks: TaskTracker,
}

impl Containers {
    /// Creates a driver that reports to `events`. Its pods wait until [`watch_engine`](Self::watch_engine) has found one.
    ///
    /// # Errors
    /// If the files of this program can't be found.
    pub async fn new(config: ContainersConfig, events: mpsc::Sender<Event>) -> Result<Self, EngineError> {
        let folder = config.folder.clone();
        let program = tokio::task::spawn_blocking(move || Program::install(&folder)).await;
        let program = program.map_err(io::Error::other).flatten().map_err(EngineError::Program)?;
        let engine = Engine::new(config.owner.clone(), &config.folder).map_err(|_| EngineError::NotFound)?;
        Ok(Self::assemble(config, engine, Arc::new(program), events))
    }

    fn assemble(
        config: ContainersConfig,
        mut engine: Engine,
        program: Arc<Program>,
        events: mpsc::Sender<Event>,
    ) -> Self {
        engine.images.limit = config.image_bytes;
        engine.wants_statistics = config.wants_statistics;
        engine.allows_sudo = config.allows_sudo;
        engine.disk.keep_free(config.disk_floor);
        let engine = Arc::new(engine);
        driver::tasks::spawn(trial::engine_watch::watch_disk(Arc::downgrade(&engine)));
        let current = Arc::default();
        let bursting = driver::tasks::spawn(cpu::bursting::run(Arc::clone(&engine), Arc::clone(&current)));
        Self {
            config,
            engine,
            program,
            gpus: watch::channel(Vec::new()).1,
            claims: Arc::default(),
            workloads: Arc::default(),
            survivors: Registry::default(),
            current,
            _bursting: AbortOnDropHandle::new(bursting),
            reports: Reports { events, closing: CancellationToken::new() },
            tasks: TaskTracker::new(),
        }
    }

    /// Returns whether the engine's disk has room above its floor, with each later change.
    pub fn has_room(&self) -> watch::Receiver<bool> {
        self.engine.disk.has_room.subscribe()
    }

    /// Checks the GPUs of this machine now, and again after each `interval`. `folders` have the CDI files, unless the engine names
    /// its own.
    pub fn watch_gpus(self, folders: Vec<PathBuf>, interval: Duration) -> BoxFuture<'static, Self> {
        Box::pin(async move {
            self.engine.cdi_dirs.get_or_init(|| folders.clone());
            let mut checks = GpuWatch::new(self.engine.docker.clone(), folders);
            let survey = checks.check().await;
            for problem in &survey.problems {
                tracing::warn!("{problem}: {}", problem.remedy());
            }
            let (results, gpus) = watch::channel(survey.devices);
            driver::tasks::spawn(checks.run(interval, results));
            Self { gpus, ..self }
        })
    }

    /// Returns the GPUs that pods can have, with the result of each later check.
    pub fn gpus(&self) -> watch::Receiver<Vec<Device>> {
        self.gpus.clone()
    }
}

/// Runs a helper process of the driver. In a container, it serves the daemon's requests until it is ended.
///
/// # Errors
/// If the Unix socket can't be created in `folder`.
pub fn serve_sockets(folder: &Path) -> io::Result<()> {
    match std::env::var(volumes::access::guard::VARIABLE) {
        Ok(pod) => volumes::access::guard::run(folder, &pod),
        Err(_) => namespace::serve(folder),
    }
}
