//! The trait that every driver implements, and that the daemon calls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use rear_proto::pod::{Bundle, PodAnswer, PodReport, PodRequest, Volume};
use tokio::sync::watch;

use crate::data::{BackendError, ContainerFiles, DataOptions, DataReport, Deletion, Halted, VolumeAccess};
use crate::logs::Logs;
use crate::pod::PodSpec;
use crate::spec::Spec;
use crate::{CallError, ConnectError, StartError, Stream, Usage};

/// Runs workloads. The methods with a default are optional features.
///
/// A driver reports each change as an [`Event`](crate::Event) on the bounded queue passed to its constructor. While the queue is
/// full, the driver waits, and so do callers of [`stop`](Self::stop). So the task that reads the queue must never await the
/// driver. Events of one workload arrive in order.
#[async_trait]
pub trait Backend: Send + Sync {
    /// Accepts a workload and returns. Events report its progress.
    async fn start(&self, start: Start) -> Result<(), StartError>;

    /// Stops a workload, even one from an earlier run of the node, and leaves its persistent volumes. An unknown id counts as
    /// stopped already. Dropping the future doesn't cancel the stop.
    ///
    /// # Errors
    /// If some of it may still be running.
    async fn stop(&self, id: &str, grace: Duration, files: ContainerFiles) -> Result<Halted, BackendError>;

    /// Opens a stream to a port of a running workload.
    async fn connect(&self, id: &str, port: u16, kind: Connection) -> Result<Box<dyn Stream>, ConnectError>;

    /// Returns the log of a workload; `None` for an unknown id. Don't keep it: its followers only learn that the workload is gone
    /// when the log is dropped.
    fn log(&self, id: &str) -> Option<Arc<Logs>>;

    /// Returns the ids of workloads that are starting, running or in back-off.
    fn running(&self) -> Vec<String>;

    /// Stops all workloads that are not in `keep`. Their persistent data stays.
    async fn sweep(&self, keep: &BTreeSet<String>);

    /// Ends the driver's tasks, and refuses later starts. Pods may run on, for the node's next run to continue.
    async fn shutdown(&self);

    // -- access to running workloads --------------------------------------------------------------------

    /// Carries out a request to a pod, such as a command, and returns the answer and the stream of its data.
    async fn call(&self, _id: &str, _request: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        Err(CallError::Unsupported)
    }

    /// Returns a workload's resource usage, if the driver knows it without a [`call`](Self::call).
    fn usage(&self, _id: &str) -> Option<Usage> {
        None
    }

    /// Follows the states of a pod's containers; the channel closes when the pod is gone.
    fn containers(&self, _id: &str) -> Option<watch::Receiver<PodReport>> {
        None
    }

    /// Changes the options of a pod, which keeps running. Does nothing for an unknown id.
    async fn adjust(&self, _id: &str, _options: DataOptions) {}

    /// Replaces the content of files in the volumes of a pod, with a bundle for their values. The pod keeps running.
    async fn refresh(&self, _id: &str, _volumes: Vec<Volume>, _bundle: Option<Bundle>) -> Result<(), CallError> {
        Err(CallError::Unsupported)
    }

    /// Ends the low priority of a guest, so that it can save its work before it leaves. A stop does this too.
    fn restore_priority(&self, _id: &str) {}

    /// Carries the connections from and to a pod that has outlived an earlier run of the node, until it is started or stopped.
    /// By default, such a pod has no network until then.
    async fn restore_network(&self, _pod: PodSpec) {}

    // -- what outlasts a workload -----------------------------------------------------------------------

    /// Returns the latest report on a pod's data, without waiting. An event follows each change of its volumes.
    fn data(&self, _id: &str) -> Option<DataReport> {
        None
    }

    /// Returns the ids of the workloads that have persistent volumes or containers with their own files, running or not.
    async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        Ok(BTreeSet::new())
    }

    /// Opens a stream on which the owner copies or deletes the persistent volumes of a workload. That may be running, stopped, or
    /// new to this node.
    async fn volumes(&self, _id: &str, _access: VolumeAccess) -> Result<Box<dyn Stream>, CallError> {
        Err(CallError::Unsupported)
    }

    /// Deletes all that is left of a stopped workload. No other method deletes persistent data without its owner's request.
    async fn delete_data(&self, id: &str, _reason: Deletion) -> Result<(), BackendError> {
        self.stop(id, Duration::ZERO, ContainerFiles::Remove).await?;
        Ok(())
    }

    /// Protects the machine's image with this id from a rebuild. The protection ends after a minute, unless the call is repeated or a
    /// container uses the image.
    async fn keep_image(&self, _id: &str) {}

    /// Removes what the node's earlier runs have left of workloads that are gone, unless they have data.
    async fn remove_leftovers(&self, _is_gone: &IsGone<'_>) {}
}

/// Tells whether the workload with an id will never be started again.
pub type IsGone<'a> = dyn Fn(&str) -> bool + Send + Sync + 'a;

/// A workload to start.
#[allow(clippy::large_enum_variant, reason = "it is only passed on, never stored")]
pub enum Start {
    /// A WebAssembly component.
    Component {
        /// The component.
        spec: Spec,
        /// The files that it reads from its borrower's library: references, by the folders at which it finds them.
        mounts: BTreeMap<String, String>,
    },
    /// A pod.
    Pod(PodSpec),
}

impl Start {
    /// Returns the id of the workload.
    pub fn id(&self) -> &str {
        match self {
            Self::Component { spec, .. } => &spec.id,
            Self::Pod(spec) => &spec.id,
        }
    }

    /// Returns a component with its mounts, for a driver that runs nothing else.
    ///
    /// # Errors
    /// If this is a pod.
    pub fn into_component(self) -> Result<(Spec, BTreeMap<String, String>), StartError> {
        match self {
            Self::Component { spec, mounts } => Ok((spec, mounts)),
            Self::Pod(_) => Err(StartError::Invalid("this node has no container engine".to_owned())),
        }
    }
}

/// The kind of a stream to a workload's port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connection {
    /// This node's own TCP connection.
    Tcp,
    /// Somebody else's TCP connection. If the stream is dropped without a shutdown, the workload should get an error instead of
    /// the end of its input.
    Forwarded,
    /// The [`datagrams`](crate::datagrams) of one sender.
    Udp,
}
