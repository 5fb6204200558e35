//! The trait [`Backend`] for a cluster.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use driver::backend::{Backend, Connection, IsGone, Start};
use driver::data::{BackendError, ContainerFiles, DataOptions, DataReport, Deletion, Halted, VolumeAccess};
use driver::lifecycle::{Lifecycle, RestartTimes, stop_all};
use driver::logs::Logs;
use driver::pod::PodSpec;
use driver::pod_data::PodData;
use driver::{CallError, ConnectError, StartError, Status, Stream};
use k8s_openapi::api::core::v1::{Pod, Secret};
use rear_proto::pod::{Bundle, PodAnswer, PodReport, PodRequest, Volume};
use tokio::sync::watch;

use super::Kubernetes;
use crate::cluster::contract_of;
use crate::cluster::errors::message;
use crate::manifest;
use crate::pod::Workload;
use crate::pod::task::PodTask;
use crate::volumes::session::Session;

/// Time limit for connecting to a pod.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

fn failure(error: kube::Error) -> BackendError {
    BackendError::new(message(&error))
}

impl Kubernetes {
    async fn dial<S: Stream + From<tokio::net::TcpStream> + 'static>(
        &self,
        id: &str,
        port: u16,
    ) -> Result<Box<dyn Stream>, ConnectError> {
        let workload = self.serving(id, port, |spec| spec.accepts(port))?;
        let refused = || ConnectError::NotServing(id.to_owned());
        let (namespace, name) = &workload.key;
        if !self.cluster.reaches_pods {
            let mut forward = self.cluster.api::<Pod>(namespace).portforward(name, &[port]).await.map_err(|error| {
                tracing::debug!(id, port, error = message(&error), "cannot forward a port of a pod");
                refused()
            })?;
            return forward.take_stream(port).map(|stream| Box::new(stream) as _).ok_or_else(refused);
        }
        let address = self.cluster.pods.address(&workload.key).ok_or_else(refused)?;
        match tokio::time::timeout(CONNECT_TIMEOUT, self.cluster.connect_to::<S>(address, port)).await {
            Ok(Ok(stream)) => Ok(stream),
            _ => Err(refused()),
        }
    }

    /// Returns a workload that takes connections to a port now. Its borrower decides whether they may arrive before it is ready.
    fn serving(&self, id: &str, port: u16, has_port: impl Fn(&PodSpec) -> bool) -> Result<Arc<Workload>, ConnectError> {
        let workload = self.workloads.get(id).ok_or_else(|| ConnectError::UnknownWorkload(id.to_owned()))?;
        if !has_port(&workload.spec) {
            return Err(ConnectError::UnknownPort { id: id.to_owned(), port });
        }
        match workload.lifecycle.status() {
            Status::Starting | Status::Running => Ok(workload),
            // Its other containers still run.
            Status::BackingOff { .. } if workload.spec.pod.open_unready => Ok(workload),
            _ => Err(ConnectError::NotServing(id.to_owned())),
        }
    }
}

#[async_trait]
impl Backend for Kubernetes {
    async fn start(&self, start: Start) -> Result<(), StartError> {
        let Start::Pod(pod) = start else {
            return Err(StartError::Invalid("the Kubernetes runtime cannot run WebAssembly components".to_owned()));
        };
        if pod.options.only_reconnects {
            return Err(StartError::Invalid(
                "the Kubernetes runtime doesn't support reconnecting to a pod without also starting the pod".to_owned(),
            ));
        }
        let id = pod.id.clone();
        let workload = Arc::new(Workload {
            lifecycle: Lifecycle::new(id.clone(), self.reports.clone()),
            logs: Arc::new(Logs::new(self.config.log_bytes, self.config.clock.clone()).after(&pod.options.earlier_log)),
            notice: pod.options.notice.map(kernel::Span::to_std),
            data: PodData::new(&pod.options),
            key: self.cluster.key(&id, &pod.name),
            report: watch::Sender::default(),
            cluster: Arc::clone(&self.cluster),
            grace: pod.grace().min(self.config.longest_grace),
            spec: Arc::new(pod),
            left: OnceLock::new(),
            noted_disk: 0.into(),
            address_warnings: Default::default(),
            has_tried_copy: false.into(),
        });
        self.workloads.insert(&id, &workload)?;
        self.cluster.pods.expect(&workload.key);
        let backoff = RestartTimes {
            first: self.config.backoff,
            longest: self.config.backoff_longest,
            well_after: Duration::MAX,
        };
        let workload_of_task = Arc::clone(&workload);
        let network = Arc::clone(&self.config.network);
        let library = Arc::clone(&self.config.library);
        let images = self.images.clone();
        let search = parking_lot::Mutex::default();
        let task = PodTask {
            outputs: Default::default(),
            workload: workload_of_task,
            network,
            library,
            images,
            backoff,
            users: Default::default(),
            image_volumes: Default::default(),
            volumes: Default::default(),
            search,
        };
        let workloads = Arc::clone(&self.workloads);
        let contracts = Arc::clone(&self.contracts);
        let changes = self.changes.clone();
        changes.send_modify(|count| *count += 1);
        self.tasks.spawn(async move {
            // In a task of its own, so that a defect in one pod doesn't keep the driver waiting for ever.
            if let Err(error) = driver::tasks::spawn(task.run_until_stopped()).await {
                tracing::error!(id, %error, "the internal task that manages a pod has failed");
                workload.lifecycle.report(Status::Stopped).await;
            }
            workload.cluster.displacements.forget(|other| other == id);
            workloads.remove(&id);
            let namespace = &workload.key.0;
            let cluster = &workload.cluster;
            let is_last = workloads.select(|_, other| other.key.0 == *namespace).is_empty();
            let has_ended = !contracts.lock().contains(contract_of(&id));
            changes.send_modify(|count| *count += 1);
            if is_last
                && has_ended
                && !workload.lifecycle.is_closing()
                && let Err(error) = cluster.remove_contract(namespace).await
            {
                tracing::warn!(namespace, error = message(&error), "cannot remove the namespace of an ended contract");
            }
            workload.lifecycle.gone.cancel();
        });
        Ok(())
    }

    async fn adjust(&self, id: &str, options: DataOptions) {
        if let Some(workload) = self.workloads.get(id) {
            workload.data.adjust(options);
        }
    }

    fn data(&self, id: &str) -> Option<DataReport> {
        let workload = self.workloads.get(id)?;
        let mut report = workload.data.report()?;
        report.warnings.extend_from_slice(&workload.address_warnings.lock());
        Some(report)
    }

    async fn stop(&self, id: &str, grace: Duration, _files: ContainerFiles) -> Result<Halted, BackendError> {
        let workload = self.workloads.get(id);
        stop_all(workload.iter().cloned().collect(), |workload| &workload.lifecycle, grace).await;
        let ending = async {
            let claims = match workload.as_ref().and_then(|workload| workload.left.get()) {
                Some(claims) => claims.clone(),
                None => self.end_pod(id, grace.min(self.config.longest_grace)).await?,
            };
            if claims.is_empty() {
                return Ok(DataReport::default());
            }
            let key = workload.as_ref().map_or_else(|| self.cluster.key_of(id), |workload| workload.key.clone());
            let last = workload.as_ref().and_then(|workload| workload.data.report()).unwrap_or_default();
            self.cluster.settle_claims(id, &key, &last).await
        };
        let ended = self.reports.closing.run_until_cancelled(Box::pin(ending)).await;
        let report = ended.ok_or_else(|| BackendError::new(StartError::ShuttingDown))?.map_err(failure)?;
        let data = Some(report).filter(|report| !report.volumes.is_empty());
        Ok(Halted::new(data, workload.map(|workload| workload.logs.tail()).unwrap_or_default()))
    }

    async fn delete_data(&self, id: &str, reason: Deletion) -> Result<(), BackendError> {
        self.cluster.delete_data(id, &self.cluster.key_of(id), reason).await.map_err(failure)
    }

    async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        self.cluster.with_data().await.map_err(failure)
    }

    async fn volumes(&self, id: &str, access: VolumeAccess) -> Result<Box<dyn Stream>, CallError> {
        let (stream, serving) = Session::open(&self.cluster, id, access)?;
        self.tasks.spawn(self.reports.closing.clone().run_until_cancelled_owned(serving));
        Ok(stream)
    }

    async fn connect(&self, id: &str, port: u16, kind: Connection) -> Result<Box<dyn Stream>, ConnectError> {
        match kind {
            Connection::Tcp => self.dial::<tokio::net::TcpStream>(id, port).await,
            Connection::Forwarded => self.dial::<proxying::Socket>(id, port).await,
            Connection::Udp => {
                let workload =
                    self.serving(id, port, |spec| self.cluster.carries_udp() && spec.ports.contains(&port))?;
                let refused = || ConnectError::NotServing(id.to_owned());
                let address = self.cluster.pods.address(&workload.key).ok_or_else(refused)?;
                self.cluster.send_to(address, port).await.map_err(|_| refused())
            }
        }
    }

    fn log(&self, id: &str) -> Option<Arc<Logs>> {
        Some(Arc::clone(&self.workloads.get(id)?.logs))
    }

    fn containers(&self, id: &str) -> Option<watch::Receiver<PodReport>> {
        Some(self.workloads.get(id)?.report.subscribe())
    }

    async fn call(&self, id: &str, request: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        let PodRequest::Call(call) = request else { return Err(CallError::Unsupported) };
        let workload = self.workloads.get(id).ok_or(CallError::Unavailable)?;
        Box::pin(workload.call(call)).await
    }

    async fn refresh(&self, id: &str, volumes: Vec<Volume>, bundle: Option<Bundle>) -> Result<(), CallError> {
        let workload = self.workloads.get(id).ok_or(CallError::Unavailable)?;
        let Workload { cluster, key, spec, .. } = &*workload;
        let secrets = manifest::changed_files(spec, &key.1, &volumes, bundle).map_err(|_| CallError::Invalid)?;
        let replacing = async {
            let owner = cluster.create_owner(key).await?;
            for mut secret in secrets {
                secret.metadata.owner_references = Some(vec![owner.clone()]);
                cluster.replace::<Secret>(&key.0, secret).await?;
            }
            Ok::<_, kube::Error>(())
        };
        replacing.await.map_err(|error| {
            tracing::warn!(id, error = message(&error), "cannot update the mounted files of a pod");
            CallError::Unavailable
        })
    }

    async fn sweep(&self, keep: &BTreeSet<String>) {
        let swept = self.workloads.select(|id, _| !keep.contains(id));
        stop_all(swept, |workload| &workload.lifecycle, Duration::ZERO).await;
    }

    async fn remove_leftovers(&self, is_gone: &IsGone<'_>) {
        if let Err(error) = self.cluster.remove_old_helpers().await {
            tracing::warn!(
                error = message(&error),
                "cannot remove the helper pods that were copying volumes before the daemon restarted"
            );
        }
        if let Err(error) = self.remove_pods(|id| self.workloads.get(id).is_none() && is_gone(id)).await {
            tracing::warn!(
                error = message(&error),
                "cannot remove the pods left over from before the daemon restarted"
            );
        }
    }

    fn running(&self) -> Vec<String> {
        self.workloads.running(|workload| &workload.lifecycle)
    }

    /// Leaves the pods running: the node's next run continues them.
    async fn shutdown(&self) {
        let all = self.workloads.close();
        self.reports.closing.cancel();
        stop_all(all, |workload| &workload.lifecycle, Duration::ZERO).await;
        self.tasks.close();
        self.tasks.wait().await;
        // They refer to the cluster.
        self.cluster.name_services.lock().clear();
    }
}
