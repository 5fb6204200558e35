//! The state of one pod, which the driver and the pod's task share.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use driver::lifecycle::Lifecycle;
use driver::logs::Logs;
use driver::pod::PodSpec;
use rear_proto::gpu::Device;
use tokio::sync::{Mutex, watch};
use tokio_util::task::TaskTracker;

use super::devices::Claims;
use super::engine::Engine;
use super::program::Program;

/// State shared between the driver and a pod's task.
pub(super) struct Workload {
    pub(super) spec: Arc<PodSpec>,
    /// The time that its containers get to stop: its own wish, within the limit of this node.
    pub(super) grace: Duration,
    pub(super) lifecycle: Lifecycle,
    pub(super) logs: Arc<Logs>,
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
    /// Numbers of the volumes that survive restarts of the pod.
    pub(super) kept_volumes: OnceLock<Vec<usize>>,
    /// Whether these stay when the pod is stopped.
    pub(super) keeps_data: AtomicBool,
    /// Their bytes when the pod last started or ended.
    pub(super) kept_bytes: AtomicU64,
    /// Whether it was stopped to make room on the engine's disk, and waits for room.
    pub(super) needs_room: AtomicBool,
    /// Whether its kept volumes are read-only, because they have kept growing beyond their limit.
    pub(super) is_frozen: AtomicBool,
    /// Held while a container starts whose image may fill a kept volume.
    pub(super) seeding: Arc<Mutex<()>>,
    /// Held while files are copied from or into a container.
    pub(super) copying: Arc<Mutex<()>>,
}
