//! The driver for pods, with Docker or Podman.
//!
//! A pod reaches nothing but itself and the names that it is given: its network namespace has only loopback, so neither
//! the provider's network nor other workloads are there. The driver passes connections into and out of the namespace.
//!
//! | file | contents |
//! |---|---|
//! | `operations.rs`, `workload.rs` | the implementation of `Backend`; the state of a pod |
//! | `task.rs`, `supervisor.rs`, `stopping.rs` | the task of one pod, and of one of its containers; their shutdown |
//! | `planning.rs`, `digests.rs`, `reuse.rs` | the containers that a pod needs; those of its last run that can start again |
//! | `saved_files.rs`, `numbering.rs` | keeps the files of a container that is replaced or absent; the numbers of containers |
//! | `seeds.rs` | the submitted files of writable volumes |
//! | `single_files.rs` | notices when a single mounted file becomes data |
//! | `interruptions.rs`, `output.rs`, `log_position.rs` | stops by somebody else; the output of a container; how far it has been read |
//! | `parts.rs`, `labels.rs`, `removal.rs` | the containers and volumes of pods in the engine; their labels; their removal |
//! | `setup.rs`, `member.rs` | the start of a pod's namespace, and of one of its containers |
//! | `board.rs`, `probes.rs` | the states of containers; their probes |
//! | `finding.rs`, `engine.rs` | the engine of this machine; calls to it |
//! | `profile.rs`, `responses.rs` | the facts that it reports; its responses with unknown values |
//! | `trial.rs`, `engine_watch.rs`, `admission.rs` | tests it with a pod; repeats that after changes; holds pods back meanwhile |
//! | `images.rs` | images |
//! | `pulled.rs` | how long images stay after their last workload |
//! | `library_images.rs`, `copying.rs` | loads images from the libraries of customers; the progress of copies from there |
//! | `settings.rs`, `volumes.rs`, `variables.rs` | the settings that isolate a container; its volumes and variables |
//! | `processors.rs`, `throttling.rs` | its limit on processor time; lowers that after its start |
//! | `bursting.rs` | divides spare CPU among containers without a limit |
//! | `priority.rs`, `weights.rs` | when a guest yields to other programs; the settings for that |
//! | `outside_use.rs`, `totals.rs` | what other programs use; the counters of the whole machine |
//! | `gpu_watch.rs`, `devices.rs` | the GPUs that the engine can give; those of each pod |
//! | `names.rs` | the names in a pod's namespace, and the connections to them |
//! | `handshakes.rs`, `packet_queue.rs` | lets such a connection succeed only if its target accepts it |
//! | `neighbours.rs`, `namespace/routes.rs` | direct routes to the pods of the same intent; their ends in a namespace |
//! | `more_ports.rs` | UDP to these names, and connections to any of their ports |
//! | `namespace.rs`, `rules.rs` | the program in the namespace, with its packet rules |
//! | `sockets.rs`, `program.rs` | requests to that program; the files that it needs |
//! | `pod_folder.rs` | the folder that the node shares with that program |
//! | `calls.rs` | commands, connections and logs for the pod's owner |
//! | `requests.rs`, `one_off.rs`, `current.rs` | commands with options, and restarts; one-off containers; the runs that these use |
//! | `files.rs` | copies files from and into containers |
//! | `access.rs`, `access_locks.rs`, `volume_notes.rs` | streams to whole volumes; their locks; what is stored about volumes |
//! | `disk.rs`, `disk/` | the engine's disk, and the limits of pods on it |
//! | `usage.rs`, `cgroups.rs`, `memory_kills.rs` | the processor time and memory that a pod uses; kills for lack of memory |
//! | `own_image.rs` | images that consist of this program |
//! | `leftovers.rs` | removes the containers and volumes of earlier runs, or of deleted nodes |

mod access;
mod access_locks;
mod admission;
mod board;
mod bursting;
mod calls;
mod cgroups;
mod copying;
mod current;
mod devices;
mod digests;
mod disk;
mod engine;
mod engine_watch;
mod errors;
mod files;
mod finding;
mod footprint;
mod gpu_watch;
mod handshakes;
mod images;
mod interruptions;
mod labels;
mod leftovers;
mod library_images;
mod log_position;
mod member;
mod memory_kills;
mod more_ports;
mod names;
mod namespace;
mod neighbours;
mod numbering;
mod one_off;
mod operations;
mod output;
mod outside_use;
mod own_image;
mod packet_queue;
mod parts;
mod planning;
mod platforms;
mod pod_folder;
mod podman;
mod pressure;
mod priority;
mod probes;
mod processors;
mod profile;
mod program;
mod pulled;
mod recent_pulls;
mod removal;
mod requests;
mod responses;
mod reuse;
mod rules;
mod saved_files;
mod seeds;
mod settings;
mod setup;
mod single_files;
mod sockets;
mod stopping;
mod supervisor;
mod task;
mod throttling;
mod totals;
mod trial;
mod usage;
mod variables;
mod volume_notes;
mod volumes;
mod weights;
mod workload;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use driver::Event;
use driver::library::{Library, NoLibrary};
use driver::lifecycle::{Registry, Reports};
use driver::logs::Clock;
use driver::network::Network;
use futures::future::BoxFuture;
pub use pod_files::copies::COPIED;
use rear_proto::gpu::Device;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use self::current::CurrentRuns;
use self::devices::Claims;
use self::engine::{Admission, Engine};
use self::gpu_watch::GpuWatch;
use self::program::Program;
use self::workload::Workload;

pub use pod_streams::client as command_client;

pub use self::disk::{DiskFloor, DiskSpace, EngineFacts, describe_engine};
pub use self::engine_watch::Verdict;
pub use self::finding::{EngineProblem, check_engine, find_engine, judge_engine, open_engine, start_remedy};
pub use self::footprint::Footprint;
pub use self::gpu_watch::find_gpus;
pub use self::images::image_ids;
pub use self::leftovers::remove_containers;
pub use self::outside_use::{OutsideMeter, OutsideReading};
pub use self::own_image::{create_image, remove_image};
pub use self::platforms::native_hosts;
pub use self::trial::{Isolation, TRIAL_ARGS, TrialFailure, TrialStep, serve_trial, try_engine};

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
    library: Arc<dyn Library>,
    /// The GPUs of this machine, with their latest readings.
    gpus: watch::Receiver<Vec<Device>>,
    claims: Arc<Claims>,
    /// The longest time that any pod gets to stop.
    longest_grace: Duration,
    workloads: Arc<Registry<Workload>>,
    current: Arc<CurrentRuns>,
    _bursting: AbortOnDropHandle<()>,
    reports: Reports,
    tasks: TaskTracker,
}

impl Containers {
    /// Connects to the engine at `DOCKER_HOST` or at the usual places, and reports to `events`; see [`driver::Driver`] for a full
    /// queue.
    ///
    /// # Errors
    /// If there is no engine on this machine, or it doesn't respond.
    pub fn connect(
        config: ContainersConfig,
        events: mpsc::Sender<Event>,
    ) -> BoxFuture<'static, Result<Self, EngineError>> {
        Box::pin(async move {
            let path = find_engine()?;
            let unusable = |reason| EngineError::Unusable { path: path.clone(), reason };
            open_engine(&path).map_err(|problem| unusable(problem.to_string()))?;
            let driver = Self::disconnected(config, events).await?;
            driver.engine.connect(&path).await.map_err(|error| unusable(errors::message(&error)))?;
            if let Some(problem) = finding::judge(&driver.engine.profile().info) {
                return Err(unusable(problem.to_string()));
            }
            driver.engine.prepare().await;
            driver.engine.admission.send_replace(Admission::All);
            Ok(driver)
        })
    }

    /// Creates a driver without an engine. Its pods wait until [`watch_engine`](Self::watch_engine) has found one.
    ///
    /// # Errors
    /// If the files of this program can't be found.
    pub async fn disconnected(config: ContainersConfig, events: mpsc::Sender<Event>) -> Result<Self, EngineError> {
        let folder = config.folder.clone();
        let program = tokio::task::spawn_blocking(move || Program::install(&folder)).await;
        let program = program.map_err(io::Error::other).flatten().map_err(EngineError::Program)?;
        let engine = Engine::new(config.owner.clone(), &config.folder).map_err(|_| EngineError::NotFound)?;
        Ok(Self::assemble(config, engine, Arc::new(program), events))
    }

    fn assemble(config: ContainersConfig, engine: Engine, program: Arc<Program>, events: mpsc::Sender<Event>) -> Self {
        let engine = Arc::new(engine);
        driver::tasks::spawn(engine_watch::watch_disk(Arc::downgrade(&engine)));
        let current = Arc::default();
        let bursting = driver::tasks::spawn(bursting::run(Arc::clone(&engine), Arc::clone(&current)));
        Self {
            config,
            engine,
            program,
            library: Arc::new(NoLibrary),
            gpus: watch::channel(Vec::new()).1,
            claims: Arc::default(),
            longest_grace: Duration::MAX,
            workloads: Arc::default(),
            current,
            _bursting: AbortOnDropHandle::new(bursting),
            reports: Reports { events, closing: CancellationToken::new() },
            tasks: TaskTracker::new(),
        }
    }

    /// Lets pods use images and files from the libraries of their customers.
    #[must_use]
    pub fn with_library(self, library: Arc<dyn Library>) -> Self {
        Self { library, ..self }
    }

    /// Refuses to pull images with more bytes, compressed.
    #[must_use]
    pub fn with_image_limit(self, bytes: u64) -> Self {
        self.engine.images.limit.store(bytes, Ordering::Relaxed);
        self
    }

    /// With `true`, the engine has statistics of all pods, also if these then start more slowly.
    #[must_use]
    pub fn with_statistics(self, is_wanted: bool) -> Self {
        self.engine.wants_statistics.fetch_or(is_wanted, Ordering::Relaxed);
        self
    }

    /// With `true`, set-user-ID programs such as `sudo` work in new containers that want them.
    #[must_use]
    pub fn with_sudo(self, is_allowed: bool) -> Self {
        self.engine.allows_sudo.store(is_allowed, Ordering::Relaxed);
        self
    }

    /// Caps the grace period of every pod, even if a limit or a probe stops it.
    #[must_use]
    pub fn with_longest_grace(self, longest_grace: Duration) -> Self {
        Self { longest_grace, ..self }
    }

    /// Keeps space free on the engine's disk: below the floor, the driver removes unused images, and then stops the pods that fill
    /// the disk, one after the other. It never removes their kept volumes.
    #[must_use]
    pub fn with_disk_floor(self, floor: DiskFloor) -> Self {
        self.engine.disk.keep_free(floor);
        self
    }

    /// Returns whether the engine's disk has room above its floor, with each later change.
    pub fn has_room(&self) -> watch::Receiver<bool> {
        self.engine.disk.has_room.subscribe()
    }

    /// Checks the GPUs of this machine now, and again after each `interval`. `folders` have the CDI files, unless the engine names
    /// its own.
    pub fn with_gpus(self, folders: Vec<PathBuf>, interval: Duration) -> BoxFuture<'static, Self> {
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
    match std::env::var(access::guard::VARIABLE) {
        Ok(pod) => access::guard::run(folder, &pod),
        Err(_) => namespace::serve(folder),
    }
}
