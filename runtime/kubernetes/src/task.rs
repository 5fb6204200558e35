//! The task of one workload: creates its pod, follows it, and replaces it if the cluster ends it.

mod follow;
mod removal;
mod room;
mod users;
mod volume_use;
mod volumes;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use driver::data::Lifetimes;
use driver::library::{self, Library};
use driver::lifecycle::{Backoff, Ended, Restarts, backing_off};
use driver::network::Network;
use driver::pod::Place;
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Error, ResourceExt as _};

use super::cluster::{Cluster, POD, WORKLOAD, contract_of};
use super::errors::{code, message};
use super::files;
use super::image_config::ImageConfigs;
use super::images::{Images, PodImages};
use super::manifest::Objects;
use super::names::PodNames;
use super::neighbours::Neighbours;
use super::placement::Placement;
use super::service_slots::NO_SERVICES;
use super::status::{self, Meaning};
use super::users::Ids;
use super::workload::Workload;

/// Time after the grace period in which a machine reports the end of a pod, if the machine still runs.
pub(super) const LOST_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause after a failed call.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The task of one workload.
pub(super) struct PodTask {
    pub(super) workload: Arc<Workload>,
    pub(super) network: Arc<dyn Network>,
    pub(super) library: Arc<dyn Library>,
    pub(super) images: Option<Arc<Images>>,
    pub(super) backoff: Backoff,
    pub(super) search: Mutex<Search>,
    /// The ids behind the user names, by the names of their containers.
    pub(super) users: Mutex<BTreeMap<String, Ids>>,
}

impl PodTask {
    /// Runs until the workload is stopped; then its pod is gone. If the node stops, the pod stays for the next run.
    pub(super) async fn run_until_stopped(self) {
        let Workload { lifecycle, cluster, key, .. } = &*self.workload;
        let ended = tokio::select! {
            biased;
            () = lifecycle.stop_requested() => None,
            status = self.run() => Some(status),
        };
        if lifecycle.is_closing() {
            return lifecycle.report(Status::Stopped).await;
        }
        self.remove_pod().await;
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
        lifecycle.report(Status::Stopped).await;
    }

    /// Checks that no expected claim of the pod is missing.
    async fn check_claims(&self, claims: &[PersistentVolumeClaim]) -> Result<(), Ended> {
        let Workload { spec, cluster, key, data, .. } = &*self.workload;
        let declared: Vec<_> = claims.iter().map(PersistentVolumeClaim::name_any).collect();
        let (mut existing, mut is_ending) = (BTreeSet::new(), false);
        for name in &declared {
            match cluster.adopt_claim(&spec.id, &key.0, name).await.map_err(|error| self.refusal(&error))? {
                Some(claim) if claim.deletion_timestamp.is_some() => is_ending = true,
                claim => existing.extend(claim.map(|_| name.clone())),
            }
        }
        data.check(&declared, &[], &existing)?;
        if is_ending {
            return Err(Ended::Failure(Reason::new(
                Cause::NotStarted,
                "the cluster is still deleting an earlier volume",
            )));
        }
        data.found(&existing & &data.known(), &self.workload.lifecycle).await;
        Ok(())
    }

    /// Runs until the pod ends without a stop; returns the final status.
    async fn run(&self) -> Status {
        let Workload { lifecycle, logs, .. } = &*self.workload;
        let mut restarts = Restarts::new(Restart::OnFailure, self.backoff);
        lifecycle.report(Status::Starting).await;
        loop {
            let ended = match Box::pin(self.run_once()).await {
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

    /// Runs one pod. `Err` if it could not be created, or the cluster has ended it.
    async fn run_once(&self) -> Result<Status, Ended> {
        let Workload { spec, cluster, key, data, .. } = &*self.workload;
        let folders = library::folders(&spec.id, library::references(&spec.pod), &*self.library).await?;
        let images = PodImages::new(spec, &*self.library, self.images.as_ref()).await?;
        let keeps_files = data.options().lifetimes == Lifetimes::Docker;
        let configs = ImageConfigs::read(spec, &*self.library, |it| keeps_files || it.worker || it.image_check).await?;
        let created = cluster.create_contract(&key.0, contract_of(&spec.id), &spec.within, &spec.place).await;
        created.map_err(|error| self.refusal(&error))?;
        let owner = cluster.create_owner(key).await.map_err(|error| self.refusal(&error))?;
        let shares_services = cluster.shares_services(key).await.map_err(|error| self.refusal(&error))?;
        let (network, cluster) = (Arc::clone(&self.network), Arc::clone(cluster));
        let logs = Arc::clone(&self.workload.logs);
        let names =
            PodNames::new(Arc::clone(spec), network, cluster, key.clone(), owner.clone(), shares_services, logs);
        let mut names = names.await;
        let resolution = names.publish().await.map_err(|error| self.refusal(&error))?;
        let cluster = Arc::clone(&self.workload.cluster);
        let program = cluster.endpoint().await.pod.map(|pod| pod.image);
        let objects = Objects::of(spec, &key.1, resolution, cluster.version, program.as_deref(), &configs);
        let mut objects = objects.map_err(Ended::Final)?;
        images.rename(&mut objects.pod);
        let assigned = cluster.assign_claims(&spec.id, key, &mut objects.pod, &mut objects.claims);
        assigned.await.map_err(|error| self.refusal(&error))?;
        let claims = objects.claims.iter().map(PersistentVolumeClaim::name_any).collect();
        Box::pin(self.create(objects, owner, shares_services)).await?;
        tokio::select! {
            ended = self.follow(&claims) => ended,
            () = files::serve(cluster, key.clone(), folders) => unreachable!("it serves for ever"),
            () = names.follow() => Err(Ended::Failure(Reason::new(Cause::Lost, "the names of other workloads ended"))),
        }
    }

    /// Creates the pod, unless it runs already, from before a restart of this node.
    async fn create(&self, mut objects: Objects, owner: OwnerReference, shares_services: bool) -> Result<(), Ended> {
        let Workload { spec, cluster, key, data, .. } = &*self.workload;
        self.check_claims(&objects.claims).await?;
        let (digest, refusal) = (spec.digest(), |error| self.refusal(&error));
        let pods = cluster.api::<Pod>(&key.0);
        let found = pods.get_opt(&key.1).await.map_err(refusal)?;
        // A workload without restarts never runs twice: the end of this pod is its result.
        let is_replaced = |pod: &Pod| match status::of(pod, "") {
            Meaning::Lost(_) => data.resumes(spec.restart),
            Meaning::Status(status) => matches!(status, Status::Failed { .. }) && spec.restart != Restart::Never,
        };
        tokio::spawn(Arc::clone(cluster).remove_old_endpoints(key.0.clone()));
        if let Some(pod) = found {
            if Cluster::is_same(&pod, spec) && !is_replaced(&pod) {
                cluster.pods.set(key, Some(pod));
                return Ok(());
            }
            self.remove_pod().await;
            // Whoever has deleted the pod may have deleted a claim during its grace period.
            self.check_claims(&objects.claims).await?;
        }
        for login in self.library.registry_access(&spec.id).await.logins {
            objects.add_login(&key.1, login).map_err(Ended::Final)?;
        }
        let owners = Some(vec![owner]);
        let Objects { mut pod, secrets, claims } = objects;
        self.place(pod.spec.get_or_insert_default())?;
        // The kubelet grants this time after the pod's deadline, too.
        if self.workload.grace < spec.grace() {
            let seconds = i64::try_from(self.workload.grace.as_secs()).unwrap_or(i64::MAX);
            super::manifest::shorten_grace(pod.spec.get_or_insert_default(), seconds);
        }
        for mut secret in secrets {
            secret.metadata.owner_references.clone_from(&owners);
            cluster.replace::<Secret>(&key.0, secret).await.map_err(refusal)?;
        }
        for mut claim in claims {
            claim.annotations_mut().insert(WORKLOAD.to_owned(), spec.id.clone());
            cluster.apply(&key.0, claim).await.map_err(refusal)?;
        }
        pod.metadata.owner_references = owners;
        self.set_users(&mut pod).await?;
        pod.metadata.annotations = Some(Cluster::annotations(&spec.id, &digest, &spec.place));
        if shares_services {
            Cluster::mark_shared(&mut pod);
        }
        pod.labels_mut().insert(POD.to_owned(), key.1.clone());
        pod.labels_mut().extend(data.labels("tombolo.io/", &spec.name));
        let created = cluster.create(&key.0, pod).await.map_err(refusal)?;
        let has_sidecars = created.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
        let has_sidecars = has_sidecars.filter(|init| init.restart_policy.is_some()).count();
        if has_sidecars < spec.pod.init_containers.iter().filter(|init| init.sidecar).count() {
            // Older clusters drop the field, and would wait for the end of the sidecar.
            return Err(Ended::Final(
                "the provider's cluster runs no sidecars: they need Kubernetes 1.29 or later".to_owned(),
            ));
        }
        cluster.pods.add(key, created);
        Ok(())
    }

    /// Chooses the machines of the pod, and gives its containers their GPUs.
    fn place(&self, pod: &mut k8s_openapi::api::core::v1::PodSpec) -> Result<(), Ended> {
        let Workload { spec, cluster, .. } = &*self.workload;
        let (asked, bought) = (spec.pod.gpus(), spec.place.gpus);
        if asked > bought {
            let gpus = if asked == 1 { "GPU" } else { "GPUs" };
            return Err(Ended::Final(format!(
                "its containers ask for {asked} {gpus}, but its contract includes {bought}"
            )));
        }
        let sold = spec.place.machine.clone().filter(|_| !self.is_moved.load(Ordering::Relaxed));
        let (place, machines) = (Place { machine: sold, ..spec.place.clone() }, cluster.machines.borrow());
        let Some(placement) = Placement::find(&place, machines.as_deref().unwrap_or_default()) else {
            let reason = "no machine of the cluster currently has the GPUs that the pod's contract specifies";
            return Err(Ended::Failure(Reason::new(Cause::NotStarted, reason)));
        };
        placement.restrict(pod);
        placement.give_gpus(pod, &spec.pod, bought);
        Ok(())
    }

    /// The reason for an error of the API server.
    fn refusal(&self, error: &Error) -> Ended {
        let text = message(error);
        tracing::warn!(id = self.workload.spec.id, error = text, "cannot create a pod");
        // The first one is that of the API server.
        if ["range is full", NO_SERVICES].iter().any(|part| text.contains(part)) {
            return Ended::Failure(Reason::new(Cause::NotStarted, NO_SERVICES));
        }
        let known = ["exceeded quota", "RuntimeClass", "PodSecurity", "security context constraint"];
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
}
