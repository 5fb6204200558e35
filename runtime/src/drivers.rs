//! Several drivers as one: each workload goes to the driver for its kind of program.
//!
//! This is for other programs, whose own drivers may override any method, so it passes on each one. The daemon doesn't use it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use driver::data::{BackendError, ContainerFiles, DataOptions, DataReport, Deletion, Halted, PodOptions, VolumeAccess};
use driver::logs::LogChunk;
use driver::pod::PodSpec;
use driver::spec::Spec;
use driver::{CallError, ConnectError, Driver, StartError, Stream, Usage};
use rear_proto::pod::{Bundle, PodAnswer, PodCall, PodReport, PodRequest, Volume};
use tokio::sync::watch;

/// A driver for components and one for containers.
pub struct Drivers {
    /// Runs WebAssembly components.
    pub components: Arc<dyn Driver>,
    /// Runs containers.
    pub containers: Arc<dyn Driver>,
}

impl Drivers {
    /// Returns the driver for a workload. Only that of containers may still have something of an earlier run.
    fn of(&self, id: &str) -> &dyn Driver {
        if self.components.follow(id).is_some() { &*self.components } else { &*self.containers }
    }
}

#[async_trait]
impl Driver for Drivers {
    fn name(&self) -> &'static str {
        "wasm and containers"
    }

    async fn start(&self, spec: Spec) -> Result<(), StartError> {
        self.components.start(spec).await
    }

    async fn start_mounted(&self, spec: Spec, mounts: BTreeMap<String, String>) -> Result<(), StartError> {
        self.components.start_mounted(spec, mounts).await
    }

    async fn start_pod(&self, pod: PodSpec) -> Result<(), StartError> {
        self.containers.start_pod(pod).await
    }

    async fn start_pod_with(&self, pod: PodSpec, options: PodOptions) -> Result<(), StartError> {
        self.containers.start_pod_with(pod, options).await
    }

    async fn adjust(&self, id: &str, options: DataOptions) {
        self.containers.adjust(id, options).await;
    }

    fn restore_priority(&self, id: &str) {
        self.containers.restore_priority(id);
    }

    fn data(&self, id: &str) -> Option<DataReport> {
        self.containers.data(id)
    }

    async fn halt(&self, id: &str, grace: Duration, files: ContainerFiles) -> Result<Halted, BackendError> {
        self.of(id).halt(id, grace, files).await
    }

    async fn delete_data(&self, id: &str, reason: Deletion) -> Result<(), BackendError> {
        self.containers.delete_data(id, reason).await
    }

    async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        self.containers.with_data().await
    }

    async fn volumes(&self, id: &str, access: VolumeAccess) -> Result<Box<dyn Stream>, CallError> {
        self.containers.volumes(id, access).await
    }

    async fn remove_leftovers(&self, is_gone: &(dyn for<'a> Fn(&'a str) -> bool + Send + Sync)) {
        self.containers.remove_leftovers(is_gone).await;
    }

    async fn stop(&self, id: &str, grace: Duration) {
        self.of(id).stop(id, grace).await;
    }

    async fn stop_and_keep(&self, id: &str, grace: Duration) -> Option<u64> {
        self.of(id).stop_and_keep(id, grace).await
    }

    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        self.of(id).connect(id, port).await
    }

    async fn forward(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        self.of(id).forward(id, port).await
    }

    async fn connect_udp(&self, id: &str, port: u16) -> Result<Box<dyn Stream>, ConnectError> {
        self.of(id).connect_udp(id, port).await
    }

    async fn logs(&self, id: &str, from: u64) -> LogChunk {
        self.of(id).logs(id, from).await
    }

    fn follow(&self, id: &str) -> Option<watch::Receiver<u64>> {
        self.of(id).follow(id)
    }

    fn containers(&self, id: &str) -> Option<watch::Receiver<PodReport>> {
        self.containers.containers(id)
    }

    async fn call(&self, id: &str, call: PodCall) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        self.containers.call(id, call).await
    }

    async fn request(&self, id: &str, request: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        self.containers.request(id, request).await
    }

    async fn refresh(&self, id: &str, volumes: Vec<Volume>, bundle: Option<Bundle>) -> Result<(), CallError> {
        self.containers.refresh(id, volumes, bundle).await
    }

    async fn sweep(&self, keep: &BTreeSet<String>) {
        tokio::join!(self.components.sweep(keep), self.containers.sweep(keep));
    }

    fn running(&self) -> Vec<String> {
        [self.components.running(), self.containers.running()].concat()
    }

    fn usage(&self, id: &str) -> Option<Usage> {
        self.of(id).usage(id)
    }

    async fn shutdown(&self) {
        tokio::join!(self.components.shutdown(), self.containers.shutdown());
    }
}
