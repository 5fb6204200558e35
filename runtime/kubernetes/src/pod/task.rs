//! The task of one workload: creates its pod, follows it, and replaces it if the cluster ends it.

mod follow;
mod inspections;
mod like_docker;
mod removal;
mod room;
mod volume_use;
mod volumes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use driver::data::Lifetimes;
use driver::image::search_path;
use driver::library::{self, Library};
use driver::lifecycle::{Ended, RestartTimes, Restarts, backing_off};
use driver::network::Network;
use driver::pod::LEAST_DISK;
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use k8s_openapi::api::core::v1::{Pod, PodSpec, Secret};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Error, ResourceExt as _};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use self::room::Search;
use self::volumes::PodVolumes;
use super::status::{self, Meaning};
use super::{Workload, library_files};
use crate::cluster::amount::quantity;
use crate::cluster::errors::{code, message};
use crate::cluster::own_pods::disk_of;
use crate::cluster::{Cluster, POD, contract_of};
use crate::images::image_config::ImageConfigs;
use crate::images::users::Ids;
use crate::images::{Images, PodImages};
use crate::manifest::Objects;
use crate::network::names::PodNames;
use crate::network::neighbours::Neighbours;
use crate::network::service_slots::NO_SERVICES;
use crate::volumes::quota::once_permitted;

/// Time after the grace period in which a machine reports the end of a pod, if the machine still runs.
pub(crate) const LOST_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause after a failed call.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Longer than a program may remember an answer, so that one which reconnects has asked again.
const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The resource for the files that a pod writes outside its volumes.
const DISK: &str = "ephemeral-storage";

/// The task of one workload.
pub(crate) struct PodTask {
    pub(crate) workload: Arc<Workload>,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) library: Arc<dyn Library>,
    pub(crate) images: Option<Arc<Images>>,
    pub(crate) backoff: RestartTimes,
    pub(crate) search: Mutex<Search>,
    /// The ids behind the user names, by the names of their containers.
    pub(crate) users: Mutex<BTreeMap<String, Ids>>,
    /// The `VOLUME`s of the images that it has inspected.
    pub(crate) image_volumes: Mutex<BTreeMap<String, Vec<String>>>,
    /// Those of its latest pod.
    pub(crate) volumes: Mutex<Arc<PodVolumes>>,
    /// The tasks that copy the output of its latest pod. They go on while the pod shuts down.
    pub(crate) outputs: Mutex<Vec<AbortOnDropHandle<()>>>,
}

impl PodTask {
    /// Runs until the workload is stopped; then its pod is gone. If the node stops, the pod stays for the next run.
    pub(crate) async fn run_until_stopped(self) {
        let Workload { lifecycle, cluster, key, grace, logs, .. } = &*self.workload;
        // These outlive the run, because programs need them to shut down cleanly.
        let mut names = None;
        let ended = tokio::select! {
            biased;
            () = lifecycle.stop_requested() => None,
            status = self.run(&mut names) => Some(status),
        };
        // The pod stays meanwhile, so that the node still finds its result after a restart.
        let has_exited = ended.is_some() && cluster.pods.find(key).is_some_and(|pod| status::has_ended(&pod));
        if let Some(names) = names.take_if(|_| has_exited) {
            names.client.outgoing.drain(lifecycle, *grace, Duration::ZERO, logs).await;
        }
        if lifecycle.is_closing() {
            return lifecycle.report(Status::Stopped).await;
        }
        Box::pin(self.measure_before_stop()).await;
        let since = driver::clock::now();
        self.remove_pod().await;
        if let Some(names) = names.filter(|_| ended.is_none()) {
            names.client.outgoing.drain(lifecycle, *grace, driver::clock::now() - since, logs).await;
        }
        cluster.allowances.forget(key);
        if let Some(status) = ended {
            lifecycle.report(status).await;
            lifecycle.stop_requested().await;
        }
        if lifecycle.is_closing() {
            return lifecycle.report(Status::Stopped).await;
        }
        self.remove_objects().await;
        Neighbours::forget(cluster, key);
        cluster.pods.forget(key);
        self.finish_output(follow::LAST_LINES_TIMEOUT).await;
        lifecycle.report(Status::Stopped).await;
    }

    /// Runs until the pod ends without a stop; returns the final status.
    async fn run(&self, names: &mut Option<PodNames>) -> Status {
        let Workload { lifecycle, logs, .. } = &*self.workload;
        let mut restarts = Restarts::new(Restart::OnFailure, self.backoff);
        lifecycle.report(Status::Starting).await;
        loop {
            *names = None;
            let ended = match Box::pin(self.run_once(names)).await {
                Ok(Status::Starting) => continue,
                Ok(status) => return status,
                Err(ended) => ended,
            };
            let (reason, after) = match restarts.next(ended, Duration::ZERO) {
                Ok(next) => next,
                Err(status) => return status,
            };
            logs.note(reason.text());
            lifecycle.report(backing_off(reason, after)).await;
            tokio::time::sleep(after).await;
            lifecycle.report(Status::Starting).await;
        }
    }

    /// Runs one pod. `Err` if it could not be created, or the cluster has ended it; `Starting` if another takes its place at once.
    async fn run_once(&self, kept: &mut Option<PodNames>) -> Result<Status, Ended> {
        let Workload { spec, cluster, key, data, .. } = &*self.workload;
        let folders = library::folders(&spec.id, library::references(&spec.pod), &*self.library).await?;
        let images = PodImages::new(spec, &*self.library, self.images.as_ref()).await?;
        let keeps_files = data.options().lifetimes == Lifetimes::Docker;
        let configs = ImageConfigs::read(spec, &*self.library, |container| {
            keeps_files || container.worker || container.image_check || search_path::is_extended(container)
        })
        .await;
        // A pod from before a restart of this node runs on without its registry.
        let runs =
            || cluster.pods.find(key).is_some_and(|pod| Cluster::is_same(&pod, spec) && !status::has_ended(&pod));
        let mut configs = configs.or_else(|ended| if runs() { Ok(ImageConfigs::default()) } else { Err(ended) })?;
        configs.notes.iter().for_each(|note| self.workload.logs.note(note));
        configs.inspected.clone_from(&self.image_volumes.lock());
        // The pod's copies of the folders count towards its disk limit.
        let mut options = data.options();
        for (_, reference) in library::references(&spec.pod) {
            let size = self.library.folder_size(reference).await.unwrap_or(0);
            options.allowance = options.allowance.saturating_add(size);
        }
        cluster.allowances.grant(key, spec, &options);
        let created = cluster.create_contract(&key.0, contract_of(&spec.id), &spec.within, &spec.place).await;
        created.map_err(|error| self.refusal(&error))?;
        let owner = cluster.create_owner(key).await.map_err(|error| self.refusal(&error))?;
        let network = Arc::clone(&self.network);
        let cluster = Arc::clone(cluster);
        let logs = Arc::clone(&self.workload.logs);
        let names = PodNames::new(Arc::clone(spec), network, cluster, key.clone(), owner.clone(), logs);
        let names = kept.insert(names.await);
        let resolution = names.publish().await.map_err(|error| self.refusal(&error))?;
        let cluster = Arc::clone(&self.workload.cluster);
        let program = cluster.endpoint().await.pod.map(|pod| pod.image);
        let mut volumes = Box::pin(self.plan_volumes(&configs)).await?;
        let objects =
            Objects::of(spec, &key.1, resolution, cluster.version, program.as_deref(), (&configs, &volumes.layout));
        let mut objects = objects.map_err(Ended::Final)?;
        images.rename(&mut objects.pod);
        if !Box::pin(self.create(objects, &mut volumes, &configs, owner)).await? {
            return Ok(Status::Starting);
        }
        let volumes = Arc::new(volumes);
        *self.volumes.lock() = Arc::clone(&volumes);
        let neighbours = Arc::clone(&names.neighbours);
        tokio::select! {
            ended = self.follow(&volumes) => ended,
            () = self.watch_addresses(&neighbours) => unreachable!("it watches for ever"),
            () = Box::pin(self.watch_volumes(&volumes)) => unreachable!("it watches for ever"),
            () = library_files::serve(cluster, key.clone(), folders) => unreachable!("it serves for ever"),
            () = names.follow() => Err(Ended::Failure(Reason::new(
                Cause::Lost,
                "the provider can no longer update the host names that this pod uses to reach other workloads",
            ))),
        }
    }

    /// Creates the pod, unless it runs already, from before a restart of this node. Returns `false` if it must be planned again.
    async fn create(
        &self,
        mut objects: Objects,
        volumes: &mut PodVolumes,
        images: &ImageConfigs,
        owner: OwnerReference,
    ) -> Result<bool, Ended> {
        let Workload { spec, cluster, key, data, .. } = &*self.workload;
        let digest = spec.digest();
        let refusal = |error| self.refusal(&error);
        let pods = cluster.api::<Pod>(&key.0);
        let found = pods.get_opt(&key.1).await.map_err(refusal)?;
        // A workload without restarts never runs twice: the end of this pod is its result.
        let is_replaced = |pod: &Pod| match status::of(pod, "") {
            Meaning::Lost(_) => data.resumes(spec.restart),
            Meaning::Status(status) => matches!(status, Status::Failed { .. }) && spec.restart.after_failure(),
        };
        if let Some(pod) = found {
            if Cluster::is_same(&pod, spec) && !is_replaced(&pod) {
                self.adopt_claims(volumes, &pod).await?;
                cluster.allowances.adopt(key, disk_of(&pod).map_or(0, |(_, allowance)| allowance));
                cluster.pods.set(key, Some(pod));
                return Ok(true);
            }
            self.remove_pod().await;
        }
        volumes.check_kept()?;
        for login in self.library.registry_access(&spec.id).await.logins {
            objects.add_login(&key.1, login).map_err(Ended::Final)?;
        }
        let owners = Some(vec![owner]);
        let Objects { mut pod, secrets } = objects;
        let priority = self.place(pod.spec.get_or_insert_default())?;
        self.set_grace(pod.spec.get_or_insert_default());
        self.limit_disk(pod.spec.get_or_insert_default());
        self.enlarge_shared_memory(pod.spec.get_or_insert_default());
        self.allow_sudo(pod.spec.get_or_insert_default());
        for mut secret in secrets {
            secret.metadata.owner_references.clone_from(&owners);
            cluster.replace::<Secret>(&key.0, secret).await.map_err(refusal)?;
        }
        pod.metadata.owner_references = owners;
        if Box::pin(self.find_image_volumes(&mut pod, images, &volumes.layout)).await? {
            return Ok(false);
        }
        self.set_users(&mut pod).await?;
        pod.metadata.annotations = Some(Cluster::annotations(&spec.id, &digest, &spec.place));
        pod.labels_mut().insert(POD.to_owned(), key.1.clone());
        pod.labels_mut().extend(data.labels("tombolo.io/", &spec.name));
        // A kubelet doesn't give the group a local volume that another pod has mounted.
        if spec.pod.fs_group.is_some() {
            cluster.until_unmounted(&spec.id).await;
        }
        let locks = cluster.volume_locks.of(&spec.id);
        let _turn = locks.claims.lock().await;
        Box::pin(self.provide_claims(volumes)).await?;
        locks.pods.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let create = || Box::pin(cluster.create_pod(&key.0, pod.clone(), priority));
        // The quota counts a pod that has filled the claims or inspected an image for a moment after its end.
        let is_first = volumes.layout.claims.is_empty() && images.inspected.is_empty() && self.users.lock().is_empty();
        let created = if is_first { create().await } else { once_permitted(create).await };
        let created = created.map_err(refusal)?;
        let has_sidecars = created.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
        let has_sidecars = has_sidecars.filter(|init| init.restart_policy.is_some()).count();
        if has_sidecars < spec.pod.init_containers.iter().filter(|init| init.sidecar).count() {
            // Older clusters drop the field, and would wait for the end of the sidecar.
            return Err(Ended::Final(
                "the provider's cluster runs no sidecars: they need Kubernetes 1.29 or later".to_owned(),
            ));
        }
        cluster.pods.add(key, created);
        Ok(true)
    }

    /// The reason for an error of the API server.
    fn refusal(&self, error: &Error) -> Ended {
        let text = message(error);
        tracing::warn!(id = self.workload.spec.id, error = text, "cannot create a pod");
        // The first one is that of the API server.
        if ["range is full", NO_SERVICES].iter().any(|part| text.contains(part)) {
            return Ended::Failure(Reason::new(Cause::NotStarted, NO_SERVICES));
        }
        let known = [
            "exceeded quota",
            "RuntimeClass",
            "PodSecurity",
            "security context constraint",
            "ValidatingAdmissionPolicy",
        ];
        let known = known.into_iter().find(|part| text.contains(part));
        let why = known.map_or_else(String::new, |known| format!(" ({known})"));
        let reason = format!("the provider's cluster refuses the pod{why}");
        match code(error) {
            400 | 422 => Ended::Final(reason),
            403 if known.is_some_and(|known| known != "exceeded quota") => Ended::Final(reason),
            // The quota still counts an ended pod for a moment, and a namespace may still be ending.
            403 => Ended::Failure(Reason::new(Cause::NotStarted, reason)),
            _ => Ended::Failure(Reason::new(Cause::NotStarted, "the provider's cluster does not respond as expected")),
        }
    }

    /// Warns the borrower if the pod may still be using the address of another pod that has been replaced. Runs for ever.
    async fn watch_addresses(&self, neighbours: &Neighbours) {
        let Workload { logs, address_warnings, .. } = &*self.workload;
        let warning = |name: &String| {
            format!(
                "'{name}' has a new address: if a service that connects to it only resolves host names at startup, as \
                 nginx does, run `tombolo restart` for the connecting service"
            )
        };
        let mut earlier = Vec::new();
        loop {
            let outdated = neighbours.outdated().await;
            let warnings: Vec<_> = outdated.iter().filter(|name| earlier.contains(*name)).map(warning).collect();
            let known = std::mem::replace(&mut *address_warnings.lock(), warnings.clone());
            warnings.iter().filter(|text| !known.contains(text)).for_each(|text| logs.note(text));
            earlier = outdated;
            tokio::time::sleep(ADDRESS_CHECK_INTERVAL).await;
        }
    }

    /// Reduces the share of a pod without a request to the storage that the other pods of its contract have left, and adds its
    /// allowance. The scheduler only reserves the share.
    fn limit_disk(&self, pod: &mut PodSpec) {
        let Workload { spec, cluster, key, data, logs, noted_disk, .. } = &*self.workload;
        let Some(amounts) = pod.containers.first_mut().and_then(|container| container.resources.as_mut()) else {
            return;
        };
        let Some(limit) = amounts.limits.as_mut().and_then(|limits| limits.get_mut(DISK)) else { return };
        let mut share = spec.storage_share();
        let program = quantity(limit).to_units().saturating_sub(share.max(LEAST_DISK));
        if spec.limits.storage_bytes == 0 {
            let others = cluster.pods.reserved_disk(&key.0).into_iter();
            share = share.min(others.fold(spec.within.storage.to_units(), u64::saturating_sub));
        }
        let reserved = share.max(LEAST_DISK);
        let most = share.saturating_add(cluster.allowances.of(key)).max(LEAST_DISK);
        let with_program = |bytes: u64| Quantity(bytes.saturating_add(program).to_string());
        *limit = with_program(most);
        if most > reserved {
            amounts.requests.get_or_insert_default().insert(DISK.to_owned(), with_program(reserved));
        }
        if data.options().lifetimes == Lifetimes::Docker && noted_disk.swap(most, Ordering::Relaxed) != most {
            logs.note(&format!(
                "in this Kubernetes cluster, files outside of volumes are limited to {} MiB, and are lost at each restart",
                most >> 20
            ));
        }
    }
}
