//! The trait [`Backend`] for Docker and Podman.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bollard::errors::Error;
use driver::backend::{Backend, Connection, IsGone, Start};
use driver::data::{BackendError, ContainerFiles, DataOptions, DataReport, Deletion, Halted, VolumeAccess};
use driver::lifecycle::{Lifecycle, RestartTimes, stop_all};
use driver::logs::Logs;
use driver::pod::{LEAST_DISK, PodSpec};
use driver::pod_data::PodData;
use driver::{CallError, ConnectError, StartError, Status, Stream};
use futures::FutureExt as _;
use rear_proto::pod::{PodAction, PodAnswer, PodRequest};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::calls::commands;
use crate::engine::{Admission, errors};
use crate::namespace::sockets;
use crate::pod::Workload;
use crate::pod::numbering::Numbering;
use crate::pod::task::{CLOSING_TIMEOUT, PodTask};
use crate::volumes::access;
use crate::{Containers, disk};

#[async_trait]
impl Backend for Containers {
    async fn start(&self, start: Start) -> Result<(), StartError> {
        let Start::Pod(pod) = start else {
            return Err(StartError::Invalid("the container runtime cannot run WebAssembly components".to_owned()));
        };
        let id = pod.id.clone();
        self.dismiss_survivor(&id).await;
        let workload = Arc::new(Workload {
            lifecycle: Lifecycle::new(id.clone(), self.reports.clone()),
            logs: Arc::new(Logs::new(self.config.log_bytes, self.config.clock.clone()).after(&pod.options.earlier_log)),
            log_positions: parking_lot::Mutex::default(),
            is_guest: pod.options.is_guest,
            leaving: CancellationToken::new(),
            resists_pause: watch::Sender::new(false),
            data: PodData::new(&pod.options),
            folder: self.engine.pod_folder(&id),
            engine: Arc::clone(&self.engine),
            program: Arc::clone(&self.program),
            grace: pod.grace().min(self.config.longest_grace),
            copying: self.copy_turn(&pod),
            numbering: Numbering::read(&self.engine.pod_folder(&id), &pod.pod),
            spec: Arc::new(pod),
            claims: Arc::clone(&self.claims),
            gpus: self.gpus.clone(),
            creations: TaskTracker::new(),
            has_run: AtomicBool::new(false),
            clock: self.config.clock.clone(),
            namespace: watch::Sender::new(self.engine.namespace(&id)),
            volumes: OnceLock::new(),
            kept_bytes: watch::Sender::default(),
            volume_bytes: parking_lot::Mutex::default(),
            left: OnceLock::new(),
            reading: tokio::sync::Mutex::default(),
            needs_room: AtomicBool::new(false),
            is_frozen: AtomicBool::new(false),
            seeding: Arc::default(),
        });
        self.workloads.insert(&id, &workload)?;
        let task = PodTask {
            workload: Arc::clone(&workload),
            serve_args: self.config.serve_args.clone(),
            network: Arc::clone(&self.config.network),
            library: Arc::clone(&self.config.library),
            connections: None.into(),
            current: Arc::clone(&self.current),
            backoff: RestartTimes {
                first: self.config.backoff,
                longest: self.config.backoff_longest,
                well_after: self.config.well_after,
            },
        };
        let workloads = Arc::clone(&self.workloads);
        self.tasks.spawn(async move {
            workload.until_admitted(task.backoff).await;
            // In a task of its own, so that a defect in one pod doesn't keep the driver waiting for ever.
            if let Err(error) = driver::tasks::spawn(task.run_until_stopped()).await {
                tracing::error!(id, %error, "the internal task that manages a pod has failed");
                workload.lifecycle.report(Status::Stopped).await;
            }
            workload.claims.release(&id).await;
            workload.engine.disk.accounts().remove(&id);
            workload.engine.disk.budgets().remove(&id);
            workloads.remove(&id);
            workload.lifecycle.gone.cancel();
        });
        Ok(())
    }

    async fn adjust(&self, id: &str, options: DataOptions) {
        let Some(workload) = self.workloads.get(id) else { return };
        workload.data.adjust(options);
        self.engine.bursts.note();
        self.engine.disk.accounts().allow(id, options.allowance);
        self.engine.disk.budgets().adjust(id, options.budget);
        workload.store_lifetimes().await;
    }

    fn restore_priority(&self, id: &str) {
        if let Some(workload) = self.workloads.get(id) {
            workload.leaving.cancel();
        }
    }

    async fn restore_network(&self, pod: PodSpec) {
        self.connect_survivor(pod);
    }

    fn data(&self, id: &str) -> Option<DataReport> {
        self.workloads.get(id)?.data.report()
    }

    async fn stop(&self, id: &str, grace: Duration, files: ContainerFiles) -> Result<Halted, BackendError> {
        let workload = self.workloads.get(id);
        let logs = match &workload {
            Some(workload) => Arc::clone(&workload.logs),
            None => Arc::new(Logs::new(self.config.log_bytes, self.config.clock.clone())),
        };
        let halting = async {
            stop_all(workload.iter().cloned().collect(), |workload| &workload.lifecycle, grace).await;
            let released = self.release(id, workload.as_deref(), &logs, grace, files).await;
            self.dismiss_survivor(id).await;
            released.map_err(failure)
        };
        let data = tokio::select! {
            data = halting => data?,
            () = self.reports.closing.cancelled().then(|()| tokio::time::sleep(CLOSING_TIMEOUT)) => {
                return Err(BackendError::new(StartError::ShuttingDown));
            }
        };
        Ok(Halted::new(data, logs.tail()))
    }

    async fn delete_data(&self, id: &str, reason: Deletion) -> Result<(), BackendError> {
        self.engine.delete_data(id, reason).await.map_err(failure)
    }

    async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        let mut admission = self.engine.admission.subscribe();
        drop(
            self.reports
                .closing
                .run_until_cancelled(admission.wait_for(|admission| *admission > Admission::None))
                .await,
        );
        let pods = self.engine.pods().await.map_err(failure)?;
        Ok(pods.into_iter().filter(|(_, parts)| parts.has_data()).map(|(id, _)| id).collect())
    }

    async fn volumes(&self, id: &str, access: VolumeAccess) -> Result<Box<dyn Stream>, CallError> {
        access::Session::open(self, id, access)
    }

    async fn connect(&self, id: &str, port: u16, kind: Connection) -> Result<Box<dyn Stream>, ConnectError> {
        match kind {
            Connection::Tcp => Ok(Box::new(self.dial(id, port).await?)),
            Connection::Forwarded => Ok(Box::new(proxying::Socket::from(self.dial(id, port).await?))),
            Connection::Udp => {
                // A pod that asks for all ports means those of TCP.
                let folder = self.serving(id, port, |spec| spec.ports.contains(&port))?;
                let socket = sockets::dial_udp(&folder, port).await;
                Ok(driver::datagrams::stream_of(socket.map_err(|error| not_serving(id, port, &error))?))
            }
        }
    }

    fn log(&self, id: &str) -> Option<Arc<Logs>> {
        Some(Arc::clone(&self.workloads.get(id)?.logs))
    }

    async fn sweep(&self, keep: &BTreeSet<String>) {
        let swept = self.workloads.select(|id, _| !keep.contains(id));
        stop_all(swept, |workload| &workload.lifecycle, Duration::ZERO).await;
    }

    async fn keep_image(&self, id: &str) {
        if *self.engine.admission.borrow() != Admission::None {
            self.engine.keep_image(id).await;
        }
    }

    async fn remove_leftovers(&self, is_gone: &IsGone<'_>) {
        if *self.engine.admission.borrow() == Admission::None {
            return;
        }
        let is_left = |id: &str| self.workloads.get(id).is_none() && is_gone(id);
        if let Err(error) = self.engine.remove_leftovers(is_left).await {
            tracing::warn!(%error, "cannot remove the containers left over from an earlier run");
        }
        if let Err(error) = self.engine.release_images().await {
            tracing::warn!(%error, "cannot remove this node's tags from the images that it no longer needs");
        }
        self.engine.images.remove_unused(self.config.clock.as_ref().map_or(0, |clock| clock())).await;
    }

    fn running(&self) -> Vec<String> {
        self.workloads.running(|workload| &workload.lifecycle)
    }

    async fn call(&self, id: &str, request: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        let call = match request {
            PodRequest::Call(call) => call,
            PodRequest::OwnFiles => return self.engine.own_files(id).await,
            PodRequest::Command(_) | PodRequest::Restart(_) => return commands::answer(self.current.get(id), request),
        };
        match (self.workloads.get(id), &call.action) {
            (Some(workload), _) => workload.call(call, self.config.clock.as_ref()).await,
            (None, PodAction::Usage) => self.engine.usage_of_leftover(id).await,
            (None, PodAction::Read { container, path }) => self.engine.read_stopped(id, container, path).await,
            (None, _) => Err(CallError::Unavailable),
        }
    }

    /// Leaves the containers running: the node's next run continues them.
    async fn shutdown(&self) {
        self.workloads.close();
        self.reports.closing.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

impl Containers {
    async fn dial(&self, id: &str, port: u16) -> Result<tokio::net::TcpStream, ConnectError> {
        let folder = self.serving(id, port, |spec| spec.accepts(port))?;
        sockets::dial(&folder, port).await.map_err(|error| not_serving(id, port, &error))
    }

    /// Returns the turn for the copies of a pod. Pods that share the storage of their contract also share this.
    fn copy_turn(&self, pod: &PodSpec) -> Arc<tokio::sync::Mutex<()>> {
        let shares = |spec: &PodSpec| spec.limits.storage_bytes == 0 && spec.disk_bytes() > LEAST_DISK;
        let is_beside = |id: &str| disk::contract_of(id) == disk::contract_of(&pod.id);
        let sharing = self.workloads.select(|id, other| is_beside(id) && shares(pod) && shares(&other.spec));
        sharing.first().map(|other| Arc::clone(&other.copying)).unwrap_or_default()
    }

    /// Removes everything of a pod except its data, and reports on that. `ended` is the pod, if it has had a task until now.
    async fn release(
        &self,
        id: &str,
        ended: Option<&Workload>,
        logs: &Arc<Logs>,
        grace: Duration,
        files: ContainerFiles,
    ) -> Result<Option<DataReport>, Error> {
        let parts = match (ended, ended.and_then(|workload| workload.left.get())) {
            (_, Some(left)) => left.clone(),
            (Some(workload), None) => workload.parts().await?,
            (None, None) => self.engine.parts(id).await?,
        };
        let mut left =
            self.engine.release(id, parts, grace.min(self.config.longest_grace), ContainerFiles::Keep).await?;
        if ended.is_none() {
            self.engine.recover_output(id, &left.members, logs).await;
        }
        self.engine.close_output(id, &left.members).await;
        Box::pin(self.engine.keep_changed_files(id, &mut left, &self.program, &self.config.serve_args)).await;
        let left = self.engine.release(id, left, Duration::ZERO, files).await?;
        if !left.has_data() {
            return Ok(None);
        }
        let in_volumes = match ended.and_then(|workload| workload.bytes_in(&left.persistent)) {
            Some(bytes) => bytes,
            None => self.engine.measure_volumes(id, &left.persistent, &self.program, &self.config.serve_args).await,
        };
        let mut report = DataReport::default();
        let in_containers = self.engine.measure_containers(&left.members).await;
        report.bytes = in_volumes.values().copied().fold(in_containers, u64::saturating_add);
        report.usage = self.engine.volume_usage(id, &in_volumes);
        report.volumes = left.persistent;
        Ok(Some(report))
    }

    /// Returns the folder of a pod that accepts streams now, if it `has` the port.
    fn serving(&self, id: &str, port: u16, has: impl Fn(&PodSpec) -> bool) -> Result<PathBuf, ConnectError> {
        if let Some(survivor) = self.survivors.get(id)
            && has(&survivor.spec)
        {
            return Ok(survivor.folder.clone());
        }
        let workload = self.workloads.get(id).ok_or_else(|| ConnectError::UnknownWorkload(id.to_owned()))?;
        if !has(&workload.spec) {
            return Err(ConnectError::UnknownPort { id: id.to_owned(), port });
        }
        if !workload.is_serving() {
            return Err(ConnectError::NotServing(id.to_owned()));
        }
        Ok(workload.folder.clone())
    }
}

fn failure(error: Error) -> BackendError {
    BackendError::new(errors::message(&error))
}

fn not_serving(id: &str, port: u16, error: &io::Error) -> ConnectError {
    tracing::debug!(id, port, %error, "cannot connect to a pod");
    ConnectError::NotServing(id.to_owned())
}
