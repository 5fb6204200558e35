//! The state of one pod, which the driver and the pod's task share.
//!
//! | file | contents |
//! |---|---|
//! | `task.rs` | the task that runs the pod, from its start until only its data is left |
//! | `admission.rs` | holds it back while the engine is missing or has failed its trial |
//! | `planning.rs`, `reuse.rs`, `numbering.rs` | the containers that it needs; those of its last run that can start again; their numbers |
//! | `setup.rs`, `stopping.rs` | the start of its namespace; the order in which its containers stop |
//! | `board.rs` | the states of its containers, and the status that follows from them |
//! | `current_runs.rs` | the running pods, for the requests of their owners |

mod admission;
pub(crate) mod board;
pub(crate) mod current_runs;
pub(crate) mod numbering;
mod planning;
mod reuse;
pub(crate) mod setup;
mod stopping;
pub(crate) mod task;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bollard::errors::Error;
use driver::Status;
use driver::data::Lifetimes;
use driver::lifecycle::Lifecycle;
use driver::logs::{Clock, Logs};
use driver::pod::PodSpec;
use driver::pod_data::PodData;
use rear_proto::gpu::Device;
use rear_proto::pod::Container;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::numbering::Numbering;
use crate::container::log_position::LogPosition;
use crate::engine::parts::Parts;
use crate::engine::{Engine, labels};
use crate::gpu::assignment::Claims;
use crate::namespace::pod_folder::{self, KEEPS_FILES};
use crate::namespace::program::Program;
use crate::volumes::{PlannedVolume, Storage, Volumes};

/// State shared between the driver and a pod's task.
pub(super) struct Workload {
    pub(super) spec: Arc<PodSpec>,
    /// The time that its containers get to stop: its own wish, within the limit of this node.
    pub(super) grace: Duration,
    /// Whether it yields to the other programs of this machine.
    pub(super) is_guest: bool,
    /// Cancelled when its notice begins.
    pub(super) leaving: CancellationToken,
    /// Set from a failed attempt to pause it until that pause ends.
    pub(super) resists_pause: watch::Sender<bool>,
    pub(super) lifecycle: Lifecycle,
    pub(super) logs: Arc<Logs>,
    /// How far each unfinished copy of a container's output has come, by the container's name in the engine.
    pub(super) log_positions: parking_lot::Mutex<BTreeMap<String, LogPosition>>,
    pub(super) engine: Arc<Engine>,
    pub(super) program: Arc<Program>,
    /// The GPUs of all pods.
    pub(super) claims: Arc<Claims>,
    /// The GPUs of this machine, with their latest readings.
    pub(super) gpus: watch::Receiver<Vec<Device>>,
    /// Folder with the socket to the namespace, and the files for all containers.
    pub(super) folder: PathBuf,
    /// Containers that the engine is creating.
    pub(super) creations: TaskTracker,
    /// Whether one of its containers has started.
    pub(super) has_run: AtomicBool,
    pub(super) data: PodData,
    pub(super) clock: Option<Clock>,
    /// The name of the container that holds its namespace.
    pub(super) namespace: watch::Sender<String>,
    pub(super) numbering: Numbering,
    /// Its volumes, once its images are known.
    pub(super) volumes: OnceLock<Volumes>,
    /// The bytes in its persistent volumes when it last started or ended.
    pub(super) kept_bytes: watch::Sender<Option<u64>>,
    /// The latest measurement of each persistent volume, by its name in the engine.
    pub(super) volume_bytes: parking_lot::Mutex<BTreeMap<String, u64>>,
    /// What its task has left in the engine; unset if that has failed to stop it.
    pub(super) left: OnceLock<Parts>,
    /// Whether it was stopped to make room on the engine's disk, and waits for room.
    pub(super) needs_room: AtomicBool,
    /// Whether its kept volumes are read-only, because they have kept growing beyond their limit.
    pub(super) is_frozen: AtomicBool,
    /// Held while a container starts whose image may fill a kept volume.
    pub(super) seeding: Arc<Mutex<()>>,
    /// Held while files are copied from or into a container.
    pub(super) copying: Arc<Mutex<()>>,
    /// Held while a container of the driver reads its volumes for a copy.
    pub(super) reading: Mutex<()>,
}

impl Workload {
    pub(super) fn name_labels(&self) -> Vec<(String, String)> {
        self.data.labels(labels::PREFIX, &self.spec.name)
    }

    /// Returns whether it accepts connections now. The borrower decides whether they may arrive before it is ready.
    pub(super) fn is_serving(&self) -> bool {
        let status = self.lifecycle.status();
        let has_others = self.spec.pod.open_unready && matches!(status, Status::BackingOff { .. });
        matches!(status, Status::Starting | Status::Running) || has_others
    }

    /// Returns whether it has Docker's lifetimes.
    pub(super) fn keeps_files(&self) -> bool {
        self.data.options().lifetimes == Lifetimes::Docker
    }

    /// Stores these lifetimes for the time when the pod has no task.
    pub(super) async fn store_lifetimes(&self) {
        if self.keeps_files() {
            pod_folder::mark(&self.folder, KEEPS_FILES).await;
            let numbering = self.numbering.clone();
            let folder = self.folder.clone();
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || numbering.store(&folder)).await {
                tracing::warn!(id = self.spec.id, %error, "cannot save a pod's state in the data directory");
            }
        }
    }

    /// Returns the name of one of its containers in the engine.
    pub(super) fn name_of(&self, container: &Container) -> String {
        self.engine.container(&self.spec.id, self.numbering.of(&container.name))
    }

    /// Returns the names of all containers that may have files, including those that have left the pod.
    pub(super) fn container_names(&self) -> impl Iterator<Item = String> {
        (0..self.numbering.count()).map(|number| self.engine.container(&self.spec.id, number))
    }

    pub(super) fn namespace(&self) -> String {
        self.namespace.borrow().clone()
    }

    /// Returns its volumes; none until its images are known.
    pub(super) fn planned(&self) -> &[PlannedVolume] {
        self.volumes.get().map_or(&[], |volumes| &volumes.0)
    }

    pub(super) fn is_persistent(&self, volume: &PlannedVolume) -> bool {
        match volume.place {
            Storage::Kept => true,
            Storage::Disk => {
                let name = self.engine.volume(&self.spec.id, volume);
                let is_data =
                    if volume.is_single_file() { self.folder.join(&name).exists() } else { self.keeps_files() };
                is_data || self.data.known().contains(&name)
            }
            Storage::Memory { .. } => false,
        }
    }

    /// Returns the numbers of the volumes that `is_wanted` selects.
    pub(super) fn volume_numbers(&self, is_wanted: impl Fn(&PlannedVolume) -> bool) -> Vec<usize> {
        self.planned().iter().enumerate().filter(|(_, volume)| is_wanted(volume)).map(|(number, _)| number).collect()
    }

    /// Returns the names of these volumes in the engine.
    pub(super) fn volume_names(&self, is_wanted: impl Fn(&PlannedVolume) -> bool) -> Vec<String> {
        self.planned()
            .iter()
            .filter(|volume| is_wanted(volume))
            .map(|volume| self.engine.volume(&self.spec.id, volume))
            .collect()
    }

    /// Returns what it has in the engine. A volume that has once been persistent stays so.
    pub(super) async fn parts(&self) -> Result<Parts, Error> {
        self.store_lifetimes().await;
        let mut parts = self.engine.marked_parts(&self.spec.id).await?;
        let known = self.data.known();
        parts.persistent.extend(parts.scratch.extract_if(.., |name| known.contains(name)));
        if self.keeps_files() {
            parts.keep_all();
        }
        Ok(parts)
    }
}
