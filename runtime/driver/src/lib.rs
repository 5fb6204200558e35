//! Runs workloads: the trait that every driver implements, with the types that it shares with its caller.
//!
//! The modules have the types of workloads, and the code that several drivers need.
//!
//! | file | contents |
//! |---|---|
//! | `spec.rs`, `pod.rs`, `pod/` | specifications of components and of pods |
//! | `lifecycle.rs`, `logs.rs`, `clock.rs` | status, restarts and output of workloads |
//! | `pod_data.rs`, `data.rs` | the data of a running pod; what stopped workloads leave behind |
//! | `stops.rs` | stops that keep or delete data in one call |
//! | `image.rs`, `image/` | the configuration of an image, its registry, and logins for that |
//! | `program.rs` | this program in a container of any image |
//! | `library.rs` | images and files from the libraries of customers |
//! | `network.rs`, `links.rs`, `outgoing.rs`, `dns.rs` | the names that workloads can open, and connections to them |
//! | `fair.rs` | fair shares of costly work |
//! | `tasks.rs` | tasks that compile quickly |
//! | `datagrams.rs` | UDP in streams |
//! | `outside.rs`, `patterns.rs`, `tls.rs` | connections to hosts outside of this node |
#![warn(missing_docs)]

pub mod clock;
pub mod data;
pub mod datagrams;
pub mod dns;
pub mod fair;
pub mod image;
pub mod library;
pub mod lifecycle;
pub mod links;
pub mod logs;
pub mod network;
pub mod outgoing;
pub mod outside;
pub mod patterns;
pub mod pod;
pub mod pod_data;
pub mod program;
pub mod spec;
pub mod stops;
pub mod tasks;
pub mod tls;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Cursor;
use std::time::Duration;

use async_trait::async_trait;
use rear_proto::pod::{Bundle, PodAnswer, PodCall, PodReport, PodRequest, Volume};
pub use rear_proto::workload::{Cause, Reason, Status};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;

use crate::data::{BackendError, ContainerFiles, DataOptions, DataReport, Deletion, Halted, PodOptions, VolumeAccess};
use crate::logs::LogChunk;
use crate::pod::PodSpec;
use crate::spec::{Digest, Spec};

/// A byte stream to a port of a workload.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Runs workloads.
///
/// A driver reports each change as an [`Event`] on the bounded queue passed to its constructor. While the queue is
/// full, the driver waits, which also blocks the workload's life cycle and callers of [`stop`](Self::stop). So the task
/// that reads the queue must never await the driver. Events of one workload arrive in order. Once the receiver is
/// dropped, the driver drops events.
#[async_trait]
pub trait Driver: Send + Sync {
    /// Returns the driver's name in the configuration and in `doctor`.
    fn name(&self) -> &'static str;

    /// Accepts a workload and returns. Events report its progress, starting with [`Status::Starting`].
    async fn start(&self, spec: Spec) -> Result<(), StartError>;

    /// Accepts a component that reads files of its customer's library: references, by the folders at which it finds them.
    async fn start_mounted(&self, spec: Spec, mounts: BTreeMap<String, String>) -> Result<(), StartError> {
        if mounts.is_empty() {
            return self.start(spec).await;
        }
        Err(StartError::Invalid("this node has no library".to_owned()))
    }

    /// Accepts a pod, in the same way.
    async fn start_pod(&self, _pod: PodSpec) -> Result<(), StartError> {
        Err(StartError::Invalid("this node has no container engine".to_owned()))
    }

    /// Accepts a pod with options. By default, a driver refuses those that it would have to act on.
    async fn start_pod_with(&self, pod: PodSpec, options: PodOptions) -> Result<(), StartError> {
        let mut required = options.data;
        // A provider is free to withhold these.
        required.wants_sudo = false;
        (required.burstable, required.spare_cpu) = Default::default();
        // The node decides when each pod stops.
        required.stop_order = None;
        // This is only for people to read.
        required.application = None;
        if required != DataOptions::default() || !options.volumes.is_empty() || options.only_reconnects {
            return Err(StartError::Invalid(
                "this node has no container engine that can keep a workload's data".to_owned(),
            ));
        }
        self.start_pod(pod).await
    }

    /// Changes the options of a pod, which keeps running. Does nothing for an unknown id.
    async fn adjust(&self, _id: &str, _options: DataOptions) {}

    /// Ends the low priority of a guest, so that it can save its work before it leaves. A stop does this too.
    fn restore_priority(&self, _id: &str) {}

    /// Returns the latest report on a pod's data, without waiting; `None` for an unknown id, or before the driver has looked.
    /// An [`Event`] follows each change of its volumes, even if the status stays the same.
    fn data(&self, _id: &str) -> Option<DataReport> {
        None
    }

    /// Stops a workload, even one from an earlier run of the node, and leaves its persistent volumes.
    ///
    /// # Errors
    /// If some of it may still be running.
    async fn halt(&self, id: &str, grace: Duration, _files: ContainerFiles) -> Result<Halted, BackendError> {
        let data = self.stop_and_keep(id, grace).await.map(|bytes| {
            let mut report = DataReport::default();
            report.bytes = bytes;
            report
        });
        Ok(Halted { data, log: Vec::new() })
    }

    /// Deletes the persistent data of a halted workload. Nothing else deletes such data, except for [`stop`](Self::stop), which
    /// does so on behalf of its owner.
    ///
    /// # Errors
    /// If some of it may be left.
    async fn delete_data(&self, id: &str, _reason: Deletion) -> Result<(), BackendError> {
        self.stop(id, Duration::ZERO).await;
        Ok(())
    }

    /// Returns the ids of the workloads that have persistent volumes or containers with their own files, running or not.
    ///
    /// # Errors
    /// If the driver can't tell.
    async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        Ok(BTreeSet::new())
    }

    /// Opens a stream on which the owner copies or deletes the persistent volumes of a workload. That may be running, stopped, or
    /// new to this node.
    async fn volumes(&self, _id: &str, _access: VolumeAccess) -> Result<Box<dyn Stream>, CallError> {
        Err(CallError::Unsupported)
    }

    /// Removes leftovers of the node's earlier runs if the workload is gone, unless it is among those
    /// [`with_data`](Self::with_data). The driver may continue others when they are started again.
    async fn remove_leftovers(&self, _is_gone: &(dyn for<'a> Fn(&'a str) -> bool + Send + Sync)) {}

    /// Stops a workload. Returns when it has released all resources and [`Status::Stopped`] is on the queue.
    ///
    /// Open requests may finish within `grace`; workloads that can't be asked to stop end immediately. An unknown id
    /// counts as stopped already. Dropping the future doesn't cancel the stop.
    async fn stop(&self, id: &str, grace: Duration);

    /// Stops a workload in the same way, but leaves its persistent volumes for a later start with the same id. Returns their
    /// bytes, or 0 if the driver can't tell; `None` if there are none. An unknown id counts as stopped, with data.
    async fn stop_and_keep(&self, id: &str, grace: Duration) -> Option<u64> {
        self.stop(id, grace).await;
        None
    }

    /// Opens a stream to a port of a running workload.
    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError>;

    /// Opens such a stream for somebody else's connection. If it is dropped without a shutdown, the workload should get an error instead
    /// of the end of its input. By default, this is the same as [`Self::connect`].
    async fn forward(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        self.connect(id, port).await
    }

    /// Opens a stream for the [`datagrams`] of one sender to a UDP port of a running workload. By default, there is no such port.
    async fn connect_udp(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        Err(ConnectError::UnknownPort { id: id.to_owned(), port })
    }

    /// Returns the stored lines from sequence number `from` on, as many as fit one chunk. Empty for an unknown id.
    async fn logs(&self, id: &str, from: u64) -> LogChunk;

    /// Returns a channel that holds the sequence number of the next line, and closes when the workload is gone. `None`
    /// for an unknown id.
    fn follow(&self, id: &str) -> Option<watch::Receiver<u64>>;

    /// Follows the containers of a pod; the channel closes when the pod is gone. `None` for an unknown id, or if the driver
    /// reports only the status of the whole.
    fn containers(&self, _id: &str) -> Option<watch::Receiver<PodReport>> {
        None
    }

    /// Carries out a call to a container of a pod, and returns the answer and the stream of its data.
    async fn call(&self, _id: &str, _call: PodCall) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        Err(CallError::Unsupported)
    }

    /// Carries out any call to a pod. By default, a driver supports only those of [`call`](Self::call).
    async fn request(&self, id: &str, request: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        let PodRequest::Call(call) = request else { return Err(CallError::Unsupported) };
        self.call(id, call).await
    }

    /// Replaces the content of files in the volumes of a pod, with a bundle for their values. The pod keeps running.
    async fn refresh(&self, _id: &str, _volumes: Vec<Volume>, _bundle: Option<Bundle>) -> Result<(), CallError> {
        Err(CallError::Unsupported)
    }

    /// Stops all workloads that are not in `keep`, including leftovers from before a restart of the node. Their persistent data stays.
    async fn sweep(&self, keep: &BTreeSet<String>);

    /// Returns the ids of workloads that are starting, running or in back-off, without those that ended by themselves.
    fn running(&self) -> Vec<String>;

    /// Returns a workload's resource usage; `None` for an unknown id, or if the driver doesn't measure it.
    fn usage(&self, id: &str) -> Option<Usage>;

    /// Stops everything, and returns when nothing runs any more. Later calls of [`start`](Self::start) fail.
    async fn shutdown(&self);
}

/// A status change of a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The workload's [`Spec::id`].
    pub id: String,
    /// The new status.
    pub status: Status,
}

/// Resource usage of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Usage {
    /// Processor time since the start.
    pub cpu: Duration,
    /// Memory in use now, in bytes.
    pub memory_bytes: u64,
    /// Highest memory usage so far, in bytes.
    pub memory_peak_bytes: u64,
}

/// Why a driver rejects a workload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The module isn't in the cache yet.
    #[error("module {0} is not in the cache")]
    UnknownModule(Digest),
    /// A workload with this id exists.
    #[error("workload {0} already exists")]
    AlreadyExists(String),
    /// No driver could satisfy the specification.
    #[error("cannot run the workload: {0}")]
    Invalid(String),
    /// The node is shutting down.
    #[error("the driver is shutting down")]
    ShuttingDown,
}

/// Why a call to a container failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The driver can't carry out such calls.
    #[error("the provider's container engine doesn't support this operation")]
    Unsupported,
    /// The call has invalid parts.
    #[error("the call is invalid")]
    Invalid,
    /// The pod doesn't exist, or its cluster doesn't respond.
    #[error("the pod can't be reached now")]
    Unavailable,
    /// The provider's cluster has refused the call with this HTTP status.
    #[error(
        "the provider's cluster refused the call (HTTP {0}): check that the container's name is correct and that the \
        container is running"
    )]
    Refused(u16),
}

/// Returns the answer to a call that is a text.
pub fn text_answer(status: u16, text: impl Into<Vec<u8>>) -> (PodAnswer, Box<dyn Stream>) {
    let stream = tokio::io::join(Cursor::new(text.into()), tokio::io::empty());
    (PodAnswer { status, headers: Vec::new() }, Box::new(stream))
}

/// Why a stream could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// No workload has this id.
    #[error("workload {0} not found")]
    UnknownWorkload(String),
    /// The specification doesn't list the port.
    #[error("workload {id} has no port {port}")]
    UnknownPort {
        /// Id of the workload.
        id: String,
        /// The requested port.
        port: u16,
    },
    /// The workload accepts no streams now: it is starting, stopping or ended, or it is a command.
    #[error("workload {0} is not accepting connections")]
    NotServing(String),
    /// The workload has reached its limit of connections.
    #[error("workload {0} has too many connections")]
    Busy(String),
}
