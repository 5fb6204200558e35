//! The frozen trait [`Driver`], through which other programs use drivers, and its implementation for every [`Backend`].
//!
//! Those programs may also implement it themselves, so its default methods are frozen, too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use rear_proto::pod::{Bundle, PodAnswer, PodCall, PodReport, PodRequest, Volume};
use tokio::sync::watch;

use crate::backend::{Backend, Connection, Start, no_engine, refuse_required};
use crate::data::{BackendError, ContainerFiles, DataOptions, DataReport, Deletion, Halted, PodOptions, VolumeAccess};
use crate::logs::LogChunk;
use crate::pod::PodSpec;
use crate::spec::Spec;
use crate::{CallError, ConnectError, StartError, Stream, Usage};

/// Runs workloads.
///
/// A driver reports each change as an [`Event`](crate::Event) on the bounded queue passed to its constructor. While the queue is
/// full, the driver waits, which also blocks the workload's life cycle and callers of [`stop`](Self::stop). So the task
/// that reads the queue must never await the driver. Events of one workload arrive in order. Once the receiver is
/// dropped, the driver drops events.
#[async_trait]
pub trait Driver: Send + Sync {
    /// Returns the driver's name in the configuration and in `doctor`.
    fn name(&self) -> &'static str;

    /// Accepts a workload and returns. Events report its progress, starting with [`Status::Starting`](crate::Status::Starting).
    async fn start(&self, spec: Spec) -> Result<(), StartError>;

    /// Accepts a component that reads files of its customer's library: references, by the folders at which it finds them.
    async fn start_mounted(&self, spec: Spec, mounts: BTreeMap<String, String>) -> Result<(), StartError> {
        if mounts.is_empty() {
            return self.start(spec).await;
        }
        Err(no_library())
    }

    /// Accepts a pod, in the same way.
    async fn start_pod(&self, _pod: PodSpec) -> Result<(), StartError> {
        Err(no_engine())
    }

    /// Accepts a pod with options. By default, a driver refuses those that it would have to act on.
    async fn start_pod_with(&self, pod: PodSpec, options: PodOptions) -> Result<(), StartError> {
        refuse_required(&options)?;
        self.start_pod(pod).await
    }

    /// Changes the options of a pod, which keeps running. Does nothing for an unknown id.
    async fn adjust(&self, _id: &str, _options: DataOptions) {}

    /// Ends the low priority of a guest, so that it can save its work before it leaves. A stop does this too.
    fn restore_priority(&self, _id: &str) {}

    /// Returns the latest report on a pod's data, without waiting; `None` for an unknown id, or before the driver has looked.
    /// An [`Event`](crate::Event) follows each change of its volumes, even if the status stays the same.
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

    /// Stops a workload. Returns when it has released all resources and [`Status::Stopped`](crate::Status::Stopped) is on the queue.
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

    /// Opens a stream for the [`datagrams`](crate::datagrams) of one sender to a UDP port of a running workload. By default, there is no such port.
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

#[async_trait]
impl<B: Backend> Driver for B {
    fn name(&self) -> &'static str {
        self.description().name
    }

    async fn start(&self, spec: Spec) -> Result<(), StartError> {
        self.start_mounted(spec, BTreeMap::new()).await
    }

    async fn start_mounted(&self, spec: Spec, mounts: BTreeMap<String, String>) -> Result<(), StartError> {
        if self.description().runs_pods && !mounts.is_empty() {
            return Err(no_library());
        }
        Backend::start(self, Start::Component { spec, mounts }).await
    }

    async fn start_pod(&self, pod: PodSpec) -> Result<(), StartError> {
        self.start_pod_with(pod, PodOptions::default()).await
    }

    async fn start_pod_with(&self, spec: PodSpec, options: PodOptions) -> Result<(), StartError> {
        Backend::start(self, Start::Pod { spec, options }).await
    }

    async fn adjust(&self, id: &str, options: DataOptions) {
        Backend::adjust(self, id, options).await;
    }

    fn restore_priority(&self, id: &str) {
        Backend::restore_priority(self, id);
    }

    fn data(&self, id: &str) -> Option<DataReport> {
        Backend::data(self, id)
    }

    async fn halt(&self, id: &str, grace: Duration, files: ContainerFiles) -> Result<Halted, BackendError> {
        Backend::stop(self, id, grace, files).await
    }

    async fn delete_data(&self, id: &str, reason: Deletion) -> Result<(), BackendError> {
        Backend::delete_data(self, id, reason).await
    }

    async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        Backend::with_data(self).await
    }

    async fn volumes(&self, id: &str, access: VolumeAccess) -> Result<Box<dyn Stream>, CallError> {
        Backend::volumes(self, id, access).await
    }

    async fn remove_leftovers(&self, is_gone: &(dyn for<'a> Fn(&'a str) -> bool + Send + Sync)) {
        Backend::remove_leftovers(self, is_gone).await;
    }

    async fn stop(&self, id: &str, grace: Duration) {
        let result = match self.halt(id, grace, ContainerFiles::Remove).await {
            Ok(halted) if halted.data.is_some() => Backend::delete_data(self, id, Deletion::Owner).await,
            other => other.map(drop),
        };
        if let Err(error) = result {
            tracing::warn!(id, %error, "cannot remove a workload");
        }
    }

    async fn stop_and_keep(&self, id: &str, grace: Duration) -> Option<u64> {
        // A pod that the driver doesn't know, or can't stop, counts as having data of unknown size.
        let is_unknown_pod = self.description().runs_pods && self.log(id).is_none();
        match self.halt(id, grace, ContainerFiles::Keep).await {
            Ok(halted) => halted.data.map(|data| data.bytes).or(is_unknown_pod.then_some(0)),
            Err(error) => {
                tracing::warn!(id, %error, "cannot stop a workload");
                Some(0)
            }
        }
    }

    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        Backend::connect(self, id, port, Connection::Tcp).await
    }

    async fn forward(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        Backend::connect(self, id, port, Connection::Forwarded).await
    }

    async fn connect_udp(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        Backend::connect(self, id, port, Connection::Udp).await
    }

    async fn logs(&self, id: &str, from: u64) -> LogChunk {
        self.log(id).map(|log| log.read(from)).unwrap_or_default()
    }

    fn follow(&self, id: &str) -> Option<watch::Receiver<u64>> {
        Some(self.log(id)?.follow())
    }

    fn containers(&self, id: &str) -> Option<watch::Receiver<PodReport>> {
        Backend::containers(self, id)
    }

    async fn call(&self, id: &str, call: PodCall) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        Backend::call(self, id, PodRequest::Call(call)).await
    }

    async fn request(&self, id: &str, request: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        Backend::call(self, id, request).await
    }

    async fn refresh(&self, id: &str, volumes: Vec<Volume>, bundle: Option<Bundle>) -> Result<(), CallError> {
        Backend::refresh(self, id, volumes, bundle).await
    }

    async fn sweep(&self, keep: &BTreeSet<String>) {
        Backend::sweep(self, keep).await;
    }

    fn running(&self) -> Vec<String> {
        Backend::running(self)
    }

    fn usage(&self, id: &str) -> Option<Usage> {
        Backend::usage(self, id)
    }

    async fn shutdown(&self) {
        Backend::shutdown(self).await;
    }
}

fn no_library() -> StartError {
    StartError::Invalid("this node has no library".to_owned())
}
