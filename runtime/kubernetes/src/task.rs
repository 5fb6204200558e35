//! The task of one workload: creates its pod, follows it, and replaces it if the cluster ends it.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use driver::library::{self, Library};
use driver::lifecycle::{Backoff, Ended, Lifecycle, Restarts, backing_off};
use driver::logs::Logs;
use driver::network::Network;
use driver::pod::{Place, PodSpec};
use driver::pod_data::PodData;
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kernel::Quantity;
use kube::api::DeleteParams;
use kube::{Api, Error, ResourceExt as _};
use rear_proto::pod::PodReport;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::cluster::{Cluster, POD, WORKLOAD, contract_of};
use super::errors::{code, message, unless_missing};
use super::files;
use super::images::{Images, PodImages};
use super::manifest::Objects;
use super::names::PodNames;
use super::placement::Placement;
use super::service_slots::NO_SERVICES;
use super::status::{self, Meaning};
use super::watching::Key;
use super::{output, report};

/// Time for the last lines of a pod that has ended.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two looks at a pod that is being removed, in case the watch has missed its end.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Time after the grace period in which a machine reports the end of a pod, if the machine still runs.
pub(super) const LOST_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause after a failed call.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// How long a pod waits for capacity on the machine whose capacity was sold.
const PLACEHOLDER_TIMEOUT: Duration = Duration::from_secs(10);

/// State shared between the driver and the task.
pub(super) struct Workload {
    pub(super) spec: Arc<PodSpec>,
    /// The time that its containers get to stop: its own wish, within the limit of this node.
    pub(super) grace: Duration,
    pub(super) lifecycle: Lifecycle,
    pub(super) logs: Arc<Logs>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) key: Key,
    /// The state of its containers, for the customer.
    pub(super) report: watch::Sender<PodReport>,
    pub(super) data: PodData,
    /// The claims that its task has left; unset if that has not removed everything else.
    pub(super) left: OnceLock<BTreeSet<String>>,
}

/// The task of one workload.
pub(super) struct PodTask {
    pub(super) workload: Arc<Workload>,
    pub(super) network: Arc<dyn Network>,
    pub(super) library: Arc<dyn Library>,
    pub(super) images: Option<Arc<Images>>,
    pub(super) backoff: Backoff,
    /// Whether the pod may run elsewhere than on the machine whose capacity was sold, which is full.
    pub(super) is_moved: AtomicBool,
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
        cluster.pods.forget(key);
        lifecycle.report(Status::Stopped).await;
    }

    /// Removes all objects of the pod except its claims. Repeats that until it succeeds, or the node stops.
    async fn remove_objects(&self) {
        let Workload { spec, lifecycle, cluster, key, left, data, .. } = &*self.workload;
        loop {
            let removed = if spec.pod.keeps_data() || !data.known().is_empty() {
                cluster.remove_objects(&spec.id, key).await
            } else {
                cluster.remove_owner(key).await.map(|()| BTreeSet::new())
            };
            match removed {
                Ok(claims) => return drop(left.set(claims)),
                // Without the namespace, this node has no rights there either.
                Err(error) if code(&error) == 403 => return,
                Err(error) => {
                    tracing::warn!(
                        id = spec.id,
                        error = message(&error),
                        "cannot remove a pod's Kubernetes objects, and will try again"
                    );
                }
            }
            tokio::select! {
                () = tokio::time::sleep(RETRY_PAUSE) => {}
                () = lifecycle.closing() => return,
            }
        }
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
        let Workload { spec, cluster, key, .. } = &*self.workload;
        let folders = library::folders(&spec.id, library::references(&spec.pod), &*self.library).await?;
        let images = PodImages::new(spec, &*self.library, self.images.as_ref()).await?;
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
        let objects = Objects::of(spec, &key.1, resolution, cluster.version, program.as_deref());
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

    /// Reports the pod's status until it ends.
    async fn follow(&self, claims: &BTreeSet<String>) -> Result<Status, Ended> {
        let Workload { spec, lifecycle, logs, cluster, key, report, .. } = &*self.workload;
        let memory = Quantity::bytes(spec.limits.memory_bytes).to_string();
        let mut pod = cluster.pods.follow(key);
        let outputs = spec.pod.all_containers().map(|container| {
            let (pods, name, pod) = (cluster.api::<Pod>(&key.0), key.1.clone(), pod.clone());
            let copying = output::copy(pods, name, container.name.clone(), pod, Arc::clone(logs));
            AbortOnDropHandle::new(tokio::spawn(copying))
        });
        let outputs: Vec<_> = outputs.collect();
        let (mut last, mut has_way) = (Status::Starting, false);
        let mut unchanged = std::pin::pin!(tokio::time::sleep(PLACEHOLDER_TIMEOUT));
        let ended = loop {
            let now = pod.borrow_and_update().clone();
            if let Some(pod) = &now {
                report.send_if_modified(|known| std::mem::replace(known, report::of(pod)) != *known);
                // Until then the claims are empty, and must not tie the workload to this provider.
                if status::has_started(pod) {
                    self.workload.data.found(claims.clone(), lifecycle).await;
                }
            }
            let meaning = match &now {
                Some(pod) => status::of(pod, &memory),
                None if self.is_gone(&cluster.api(&key.0)).await => {
                    Meaning::Lost("the cluster removed its pod".to_owned())
                }
                None => Meaning::Status(last.clone()),
            };
            match meaning {
                // It may have done a part of its work.
                Meaning::Lost(reason) if !self.workload.data.resumes(spec.restart) => {
                    break Ok(Status::Failed { reason: Reason::new(Cause::Lost, reason) });
                }
                Meaning::Lost(reason) => break Err(Ended::Failure(Reason::new(Cause::Lost, reason))),
                // The next pod starts with an empty disk.
                Meaning::Status(Status::Failed { reason })
                    if reason.cause == Some(Cause::DiskLimit) && spec.restart != Restart::Never =>
                {
                    break Err(Ended::Failure(reason));
                }
                Meaning::Status(status) if status.has_ended() => break Ok(status),
                Meaning::Status(status) if status != last => {
                    if let Status::BackingOff { reason, .. } = &status {
                        logs.note(reason.text());
                    }
                    lifecycle.report(status.clone()).await;
                    last = status;
                }
                Meaning::Status(_) => {}
            }
            let has_no_room = now.as_ref().is_some_and(|pod| status::is_unschedulable(pod));
            if let Some(waiting) = now.as_ref().filter(|_| has_no_room && !has_way) {
                match cluster.make_way(spec, key, waiting).await {
                    Ok(()) => has_way = true,
                    Err(error) => {
                        tracing::warn!(
                            id = spec.id,
                            error = message(&error),
                            "cannot free a contract's reserved capacity yet"
                        );
                    }
                }
            }
            // The pod may never change again.
            let repeats_call = now.is_none() || (has_no_room && !has_way);
            let may_move = has_no_room && spec.place.machine.is_some() && !self.is_moved.load(Ordering::Relaxed);
            tokio::select! {
                biased;
                changed = pod.changed() => {
                    if changed.is_err() {
                        break Err(Ended::Failure(Reason::new(Cause::Lost, "the API server stopped sending updates about pods")));
                    }
                    unchanged.set(tokio::time::sleep(PLACEHOLDER_TIMEOUT));
                }
                () = tokio::time::sleep(RETRY_PAUSE), if repeats_call => {}
                () = &mut unchanged, if may_move => {
                    self.is_moved.store(true, Ordering::Relaxed);
                    // Otherwise the next attempt would adopt this pod, which the scheduler can't place elsewhere.
                    self.remove_pod().await;
                    break Err(Ended::Failure(Reason::new(Cause::NotStarted, "the cluster machine that \
                        provides the contract's capacity has no room for the pod")));
                }
            }
        };
        let _ = tokio::time::timeout(LAST_LINES_TIMEOUT, join_all(outputs)).await;
        ended
    }

    async fn is_gone(&self, pods: &Api<Pod>) -> bool {
        match pods.get_opt(&self.workload.key.1).await {
            Ok(found) => {
                let is_gone = found.is_none();
                if !is_gone {
                    self.workload.cluster.pods.set(&self.workload.key, found);
                }
                is_gone
            }
            Err(_) => false,
        }
    }

    /// Deletes the pod, and returns when it is gone, or the node stops. The grace period may become shorter meanwhile.
    async fn remove_pod(&self) {
        let Workload { spec, lifecycle, cluster, key, .. } = &*self.workload;
        let own = self.workload.grace;
        let (pods, mut order) = (cluster.api::<Pod>(&key.0), lifecycle.stop_order());
        let mut is_late = false;
        loop {
            let grace = order.borrow_and_update().map_or(own, |ordered| ordered.min(own));
            // A shutdown orders a stop without grace, which is not meant for the pod.
            if lifecycle.is_closing() {
                return;
            }
            let seconds = if is_late { 0 } else { u32::try_from(grace.as_secs()).unwrap_or(u32::MAX) };
            let deleted = pods.delete(&key.1, &DeleteParams::default().grace_period(seconds)).await;
            let removed = async {
                match unless_missing(deleted.map(drop)) {
                    Ok(None) => {}
                    Ok(Some(())) => self.removed(&pods, cluster.pods.follow(key)).await,
                    Err(error) => {
                        tracing::warn!(
                            id = spec.id,
                            error = message(&error),
                            "cannot remove a pod, and will try again"
                        );
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                }
            };
            tokio::select! {
                () = removed => if self.is_gone(&pods).await { return },
                _ = order.changed() => {}
                // The cluster completes the deletion.
                () = lifecycle.closing() => return,
                // A machine that is gone never reports the end of its pods.
                () = tokio::time::sleep(grace + LOST_TIMEOUT), if !is_late => is_late = true,
            }
        }
    }

    async fn removed(&self, pods: &Api<Pod>, mut pod: watch::Receiver<Option<Arc<Pod>>>) {
        loop {
            let known = pod.borrow_and_update().clone();
            let Some(known) = known else { return };
            // Kubelets keep the object for ten seconds more.
            if status::has_terminated(&known) {
                let deleted = pods.delete(&known.name_any(), &DeleteParams::default().grace_period(0)).await;
                if matches!(unless_missing(deleted.map(drop)), Ok(None)) {
                    return;
                }
            }
            if tokio::time::timeout(CHECK_INTERVAL, pod.changed()).await.is_err() && self.is_gone(pods).await {
                return;
            }
        }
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
