//! Calls to the container engine, Docker or Podman.
//!
//! | file | contents |
//! |---|---|
//! | `finding.rs`, `profile.rs` | finds the engine of this machine; the facts that it reports |
//! | `errors.rs`, `responses.rs` | its errors; its responses with unknown values |
//! | `versions.rs` | the versions of the engine and of its runtime |
//! | `podman.rs` | the calls that only Podman has |
//! | `parts.rs`, `labels.rs`, `removal.rs` | the containers and volumes of pods in the engine; their labels; their removal |
//! | `leftovers.rs` | removes those of earlier runs, or of deleted nodes |
//! | `footprint.rs` | lists and removes everything that a node has created |
#![allow(clippy::disallowed_types, reason = "the engine's client takes hash maps, and their order doesn't matter")]

pub(crate) mod errors;
pub(crate) mod finding;
pub(crate) mod footprint;
pub(crate) mod labels;
pub(crate) mod leftovers;
pub(crate) mod parts;
mod podman;
mod profile;
mod removal;
pub(crate) mod responses;
pub(crate) mod versions;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bollard::Docker;
use bollard::errors::Error;
use bollard::exec::{CreateExecOptions, StartExecResults};
use bollard::models::{ContainerCreateBody, ContainerInspectResponse, SystemInfo};
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, InspectContainerOptionsBuilder, KillContainerOptionsBuilder,
    RemoveContainerOptionsBuilder, StopContainerOptionsBuilder, WaitContainerOptionsBuilder,
};
use driver::pod::PodSpec;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use jiff::Timestamp;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::sync::{Notify, watch};

use self::errors::{NO_DEVICES, is_missing, message, unless_missing};
use self::labels::{GPUS, OWNER, SPEC, WORKLOAD};
use self::profile::Profile;
use self::responses::read;
use crate::container::covers::Covers;
use crate::container::ulimits::DefaultUlimits;
use crate::disk::{Disk, EngineFacts};
use crate::images::Images;
use crate::volumes::access_locks::AccessLocks;

/// The start of the names of all containers, volumes and folders of pods.
pub(super) const NAME_PREFIX: &str = "tombolo-";
/// Pause between two looks at a container whose wait has ended early.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Looks at a container before an engine that doesn't respond counts as lost.
const LOOKS: u32 = 30;

/// An engine, as one node uses it.
pub(super) struct Engine {
    pub(super) docker: Docker,
    pub(super) images: Images,
    /// When each image was last asked to [stay](Self::keep_image), by its id.
    pub(super) kept_images: Mutex<BTreeMap<String, Instant>>,
    pub(super) default_ulimits: Mutex<DefaultUlimits>,
    pub(super) disk: Arc<Disk>,
    pub(super) locks: AccessLocks,
    pub(super) bursts: CpuChanges,
    pub(super) owner: String,
    /// The folder with the folders of all pods.
    pub(super) folder: PathBuf,
    /// The socket at which it first responded. Another engine would lack the data of the pods.
    socket: Arc<OnceLock<PathBuf>>,
    profile: Mutex<Arc<Profile>>,
    pub(super) admission: watch::Sender<Admission>,
    /// The covers that have passed the latest trial of Podman. Other domains' containers don't start there without them.
    pub(super) covers: watch::Sender<Option<Covers>>,
    /// Whether the operator wants the engine's statistics of all pods.
    pub(super) wants_statistics: bool,
    /// The configured folders with CDI files.
    pub(super) cdi_dirs: OnceLock<Vec<PathBuf>>,
    /// Whether set-user-ID programs work in the containers that want them.
    pub(super) allows_sudo: bool,
    /// The latest reason why a part of a pod didn't start. It may describe this machine, so borrowers must not see it.
    last_failure: Mutex<Option<String>>,
}

/// The pods that may start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Admission {
    /// The engine doesn't respond.
    None,
    /// Those that the node already had. Their owners must be able to reach their data.
    Known,
    All,
}

/// What becomes of the variables that Podman's `containers.conf` gives to every container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Defaults {
    Kept,
    Dropped,
}

/// How a container ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exit {
    /// Its program has ended.
    Ended { code: i64, out_of_memory: bool, at: Option<Timestamp> },
    /// It runs again, since somebody else has restarted it.
    Restarted,
}

impl Engine {
    /// Returns an engine whose calls fail until it is [connected](Self::connect); `folder` is for the driver's own files.
    pub(super) fn new(owner: String, folder: &Path) -> Result<Self, Error> {
        let socket = Arc::default();
        Ok(Self::with_client(finding::late_client(Arc::clone(&socket))?, socket, owner, folder))
    }

    /// Returns the same engine as another owner uses it.
    pub(super) fn for_owner(&self, owner: String, folder: &Path) -> Self {
        let engine = Self::with_client(self.docker.clone(), Arc::clone(&self.socket), owner, folder);
        engine.learn(self.profile().info.clone());
        engine
    }

    fn with_client(docker: Docker, socket: Arc<OnceLock<PathBuf>>, owner: String, folder: &Path) -> Self {
        let disk = Arc::new(Disk::new(EngineFacts::default()));
        Self {
            bursts: CpuChanges::default(),
            images: Images::open(docker.clone(), Arc::clone(&disk), folder),
            kept_images: Mutex::default(),
            default_ulimits: Mutex::default(),
            docker,
            disk,
            locks: AccessLocks::default(),
            owner,
            // Containers that keep their files are recognised by their mounts, among other things.
            folder: folder.canonicalize().unwrap_or_else(|_| folder.to_owned()),
            socket,
            profile: Mutex::new(Arc::new(Profile::new(SystemInfo::default()))),
            wants_statistics: false,
            admission: watch::Sender::new(Admission::None),
            covers: watch::Sender::new(None),
            cdi_dirs: OnceLock::new(),
            allows_sudo: false,
            last_failure: Mutex::default(),
        }
    }

    /// Reads the profile of the engine behind a Unix socket. After the first success, all calls use that socket.
    pub(super) async fn connect(&self, socket: &Path) -> Result<(), Error> {
        self.learn(finding::info(socket).await?);
        self.socket.get_or_init(|| socket.to_owned());
        Ok(())
    }

    fn learn(&self, info: SystemInfo) {
        self.disk.learn(EngineFacts::read(&info));
        *self.profile.lock() = Arc::new(Profile::new(info));
    }

    /// Runs once when the engine has responded, before any pod starts.
    pub(super) async fn prepare(&self) {
        if let Err(error) = self.end_earlier_access().await {
            tracing::warn!(%error, "cannot clean up after interrupted copies of volumes");
        }
        if let Err(error) = self.remove_lone_folders().await {
            tracing::warn!(%error, "cannot remove the files of earlier pods");
        }
        let facts = self.disk.facts();
        if facts.space().is_none() {
            let folder = facts.folder.display();
            tracing::warn!(
                "cannot measure the disk of the container engine at {folder}, so its minimum free space \
                 can't be enforced"
            );
        }
    }

    pub(super) fn socket(&self) -> Option<&Path> {
        self.socket.get().map(PathBuf::as_path)
    }

    pub(super) fn profile(&self) -> Arc<Profile> {
        Arc::clone(&self.profile.lock())
    }

    /// Returns whether namespaces start without the engine's network.
    pub(super) fn skips_network(&self) -> bool {
        self.profile().can_skip_network && !self.wants_statistics
    }

    pub(super) fn last_failure(&self) -> Option<String> {
        self.last_failure.lock().clone()
    }

    pub(super) fn record_failure(&self, text: String) {
        *self.last_failure.lock() = Some(text);
    }

    pub(super) fn recorded<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        result.inspect_err(|error| self.record_failure(message(error)))
    }

    /// Returns the start of the names of a workload's containers and volumes. It is unique on this machine, also if
    /// several nodes use one engine.
    pub(super) fn name(&self, id: &str) -> String {
        let digest = hex::encode(Sha256::digest(format!("{} {id}", self.owner)));
        format!("{NAME_PREFIX}{}", &digest[..24])
    }

    /// Returns the name of a pod's container by its [number](crate::pod::numbering).
    pub(super) fn container(&self, id: &str, number: usize) -> String {
        format!("{}-{number}", self.name(id))
    }

    /// Returns the name of a pod's one-off container.
    pub(super) fn one_off(&self, id: &str) -> String {
        format!("{}-once", self.name(id))
    }

    /// Returns the folder that the node shares with a pod.
    pub(super) fn pod_folder(&self, id: &str) -> PathBuf {
        self.folder.join(self.name(id))
    }

    /// Returns the usual name of the container that holds a pod's network namespace.
    pub(super) fn namespace(&self, id: &str) -> String {
        format!("{}-net", self.name(id))
    }

    pub(super) fn defaults_for(&self, spec: &PodSpec) -> Defaults {
        if self.must_cover(spec) { Defaults::Dropped } else { Defaults::Kept }
    }

    /// Creates a container, whose name must be free.
    pub(super) async fn create(
        &self,
        name: &str,
        mut body: ContainerCreateBody,
        defaults: Defaults,
    ) -> Result<(), Error> {
        if let Err(error) = self.create_once(name, body.clone(), defaults).await {
            // An engine may lack the rights for the quotas of its file system.
            if body.host_config.as_mut().and_then(|host| host.storage_opt.take()).is_none() {
                return self.recorded(Err(error));
            }
            self.recorded(self.create_once(name, body, defaults).await)?;
            tracing::warn!(
                name,
                %error,
                "the container engine refused to limit the size of a container's writable layer"
            );
        }
        Ok(())
    }

    fn create_once<'a>(
        &'a self,
        name: &'a str,
        body: ContainerCreateBody,
        defaults: Defaults,
    ) -> BoxFuture<'a, Result<(), Error>> {
        match defaults {
            Defaults::Kept => {
                let options = CreateContainerOptionsBuilder::default().name(name).build();
                Box::pin(async move { self.docker.create_container(Some(options), body).await.map(drop) })
            }
            Defaults::Dropped => Box::pin(self.create_without_default_variables(name, body)),
        }
    }

    /// Starts a created container, and returns the time of that.
    pub(super) async fn start(&self, name: &str, needs_devices: bool) -> Result<Option<String>, Error> {
        self.recorded(self.docker.start_container(name, None).await)?;
        if needs_devices && !self.has_devices(name).await? {
            self.stop(name, Duration::ZERO).await?;
            return Err(Error::DockerStreamError { error: NO_DEVICES.to_owned() });
        }
        self.started_at(name).await
    }

    /// Returns whether a container has got devices: old engines start it without them, and report success. Docker repeats the
    /// request, and Podman lists the device files from the start on.
    async fn has_devices(&self, name: &str) -> Result<bool, Error> {
        let host = self.inspect(name).await?.host_config.unwrap_or_default();
        Ok(host.devices.is_some_and(|files| !files.is_empty())
            || host.device_requests.is_some_and(|all| !all.is_empty()))
    }

    /// Returns the time of a container's latest start, as the engine writes it. Each start has its own.
    pub(super) async fn started_at(&self, name: &str) -> Result<Option<String>, Error> {
        Ok(self.inspect(name).await?.state.and_then(|state| state.started_at))
    }

    pub(super) async fn inspect(&self, name: &str) -> Result<ContainerInspectResponse, Error> {
        read(self.docker.inspect_container(name, None).await)
    }

    /// Returns a container, if it exists.
    pub(super) async fn find(&self, name: &str) -> Result<Option<ContainerInspectResponse>, Error> {
        match self.inspect(name).await {
            Err(error) if is_missing(&error) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns whether a container runs, as far as the engine responds.
    pub(super) async fn runs(&self, name: &str) -> bool {
        let state = self.inspect(name).await.ok().and_then(|found| found.state);
        state.is_some_and(|state| state.running == Some(true))
    }

    /// Waits until a container that has started at this time ends. It may run again by then.
    pub(super) async fn wait(&self, name: &str, started_at: Option<&str>) -> Result<Exit, Error> {
        let mut looks = 0;
        loop {
            let options = WaitContainerOptionsBuilder::default().condition("not-running").build();
            // This also ends when the engine restarts, which the container may survive.
            let _ = std::pin::pin!(self.docker.wait_container(name, Some(options))).next().await;
            match self.inspect(name).await {
                Ok(found) => {
                    let state = found.state.unwrap_or_default();
                    // Podman doesn't count a paused container as running.
                    if state.running != Some(true) && state.paused != Some(true) {
                        let out_of_memory = state.oom_killed.unwrap_or_default();
                        let at = time(state.finished_at.as_deref());
                        return Ok(Exit::Ended { code: state.exit_code.unwrap_or_default(), out_of_memory, at });
                    }
                    if started_at.is_some() && state.started_at.as_deref() != started_at {
                        return Ok(Exit::Restarted);
                    }
                }
                Err(error) if is_missing(&error) || looks == LOOKS => return Err(error),
                Err(_) => looks += 1,
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Runs a command in a container, and returns its exit code.
    pub(super) async fn run(&self, name: &str, command: &[String]) -> Result<i64, Error> {
        let options = CreateExecOptions {
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            cmd: Some(command.to_vec()),
            ..CreateExecOptions::default()
        };
        let id = self.docker.create_exec(name, options).await?.id;
        if let StartExecResults::Attached { mut output, .. } = self.docker.start_exec(&id, None).await? {
            while output.next().await.is_some() {}
        }
        Ok(self.docker.inspect_exec(&id).await?.exit_code.unwrap_or(-1))
    }

    /// Returns the bytes that a container has written to its own layer.
    pub(super) async fn disk_use(&self, name: &str) -> Result<u64, Error> {
        let options = InspectContainerOptionsBuilder::default().size(true).build();
        let written = match read(self.docker.inspect_container(name, Some(options)).await) {
            Err(error) if is_missing(&error) => None,
            found => found?.size_rw,
        };
        let saved = self.saved(name).map_or(0, |saved| saved.bytes);
        Ok(written.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or_default().saturating_add(saved))
    }

    /// Asks a container to stop, and kills it after the grace period.
    pub(super) async fn stop(&self, name: &str, grace: Duration) -> Result<(), Error> {
        let seconds = i32::try_from(grace.as_millis().div_ceil(1000)).unwrap_or(i32::MAX);
        let options = StopContainerOptionsBuilder::default().t(seconds).build();
        let docker = self.docker.clone().with_timeout(self.docker.timeout().saturating_add(grace));
        unless_missing(docker.stop_container(name, Some(options)).await.map(drop))
    }

    /// Sends a signal to the first process of a container.
    pub(super) async fn signal(&self, name: &str, signal: &str) -> Result<(), Error> {
        self.docker.kill_container(name, Some(KillContainerOptionsBuilder::default().signal(signal).build())).await
    }

    /// Removes a container with its anonymous volumes, running or not.
    pub(super) async fn remove(&self, name: &str) -> Result<(), Error> {
        if !self.profile().is_docker {
            // Podman would wait for the container's own grace period.
            let _ = self.stop(name, Duration::ZERO).await;
        }
        let options = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
        unless_missing(self.docker.remove_container(name, Some(options)).await)
    }

    /// Returns the folder of this machine in which the engine stores a volume.
    pub(super) async fn folder_of(&self, volume: &str) -> Result<String, Error> {
        Ok(self.docker.inspect_volume(volume).await?.mountpoint)
    }

    pub(super) fn labels_with_gpus(&self, id: &str, spec: &str, gpus: &[String]) -> HashMap<String, String> {
        let mut labels = self.labels(id, spec);
        labels.extend((!gpus.is_empty()).then(|| (GPUS.to_owned(), gpus.join(" "))));
        labels
    }

    pub(super) fn labels(&self, id: &str, spec: &str) -> HashMap<String, String> {
        let labels = [(OWNER, self.owner.as_str()), (WORKLOAD, id), (SPEC, spec)];
        labels.map(|(label, value)| (label.to_owned(), value.to_owned())).into()
    }
}

/// Reads a time as engines write it.
pub(super) fn time(text: Option<&str>) -> Option<Timestamp> {
    text?.parse().ok()
}

/// Returns a label of a container.
pub(super) fn label<'a>(container: &'a ContainerInspectResponse, name: &str) -> Option<&'a str> {
    container.config.as_ref()?.labels.as_ref()?.get(name).map(String::as_str)
}

/// The events that call for a new division of [spare CPU](crate::cpu::bursting).
#[derive(Default)]
pub(super) struct CpuChanges {
    /// The names of the containers that have started since the last division.
    pub(super) started: Mutex<BTreeSet<String>>,
    pub(super) any: Notify,
}

impl CpuChanges {
    pub(super) fn note_start(&self, name: &str) {
        self.started.lock().insert(name.to_owned());
        self.note();
    }

    pub(super) fn note(&self) {
        self.any.notify_one();
    }
}
