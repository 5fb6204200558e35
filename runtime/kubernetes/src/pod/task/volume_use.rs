//! Reports on the volumes of a pod while it exists.

use std::sync::Arc;
use std::time::Duration;

use driver::clock::now;
use driver::lifecycle::backing_off;
use driver::{Cause, Reason, Status};
use k8s_openapi::api::core::v1::Pod;
use tokio::time::{sleep, timeout};

use super::PodTask;
use super::volumes::PodVolumes;
use crate::cluster::errors::message;
use crate::cluster::exec::is_running;
use crate::pod::{Workload, program, status};
use crate::volumes::layout::{Origin, PlannedVolume};
use crate::volumes::{first_files, report};

/// How long a claim may wait for its volume before the borrower hears of it. Owners try another provider after three such reports.
const BIND_TIMEOUT: Duration = Duration::from_secs(45);
/// Pause between two looks at a mounted file. Until the owner knows of a change, a failover would start from the submitted file.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
/// Least pause between two measurements. Each is a command through the API server.
const MEASURE_INTERVAL: Duration = Duration::from_secs(30);
/// The pause after a measurement is this many times as long as it, so that large volumes take little processor time.
const REST: u32 = 50;
/// The longest that a measurement may delay a stop.
const LAST_MEASURE_TIMEOUT: Duration = Duration::from_secs(2);

impl PodTask {
    /// Tells the owner about the claims once a container of the borrower's image has run. Until then they are empty, and must not
    /// tie the workload to this provider.
    pub(super) async fn report_volumes(&self, volumes: &PodVolumes, pod: &Pod) {
        let Workload { cluster, data, lifecycle, logs, .. } = &*self.workload;
        if !has_used_volumes(pod) {
            return;
        }
        for claim in &mut *volumes.claims.lock() {
            claim.is_bound |= volumes.layout.claims.iter().any(|mounted| mounted.name == claim.name);
        }
        let before = data.report().unwrap_or_default();
        let new = report::of(&volumes.claims.lock(), cluster.can_prepare_volumes());
        let of_files = first_files::warnings(pod);
        of_files.iter().filter(|text| !before.warnings.contains(text)).for_each(|text| logs.note(text));
        data.note_conflicts([&volumes.warnings[..], &of_files, &nearly_full(volumes)].concat());
        data.measured(new.bytes);
        data.measured_volumes(new.usage);
        data.found(new.volumes, lifecycle).await;
        data.found_files(new.has_writable_files, lifecycle).await;
    }

    /// Reports claims that get no volume, and then measures the volumes for ever.
    pub(super) async fn watch_volumes(&self, volumes: &PodVolumes) {
        let Workload { spec, cluster, key, .. } = &*self.workload;
        if volumes.layout.claims.is_empty() {
            return std::future::pending().await;
        }
        self.until_bound(volumes).await;
        if !self.lists_volumes() {
            return std::future::pending().await;
        }
        let mut states = cluster.pods.follow(key);
        let mut due = now();
        loop {
            let runs = |pod: &Pod| spec.pod.containers.iter().any(|container| is_running(pod, &container.name));
            let state = states.wait_for(|pod| pod.as_deref().is_some_and(runs)).await.map(|pod| pod.clone());
            let Ok(Some(pod)) = state else { return std::future::pending().await };
            let began = now();
            for volume in &volumes.layout.volumes {
                self.look_at(volumes, volume, &pod, due <= began).await;
            }
            if due <= began {
                due = now() + ((now() - began) * REST).clamp(MEASURE_INTERVAL, MEASURE_INTERVAL * 20);
            }
            self.report_volumes(volumes, &pod).await;
            sleep(LOOK_INTERVAL).await;
        }
    }

    /// Returns whether the owner gets a list of the volumes. That of a worker holds no data of the owner's.
    fn lists_volumes(&self) -> bool {
        !self.workload.spec.pod.has_worker() && self.workload.cluster.can_prepare_volumes()
    }

    /// Takes the figures that the owner sees while the workload is stopped, unless the stop is urgent.
    pub(super) async fn measure_before_stop(&self) {
        let Workload { spec, cluster, key, data, lifecycle, .. } = &*self.workload;
        let volumes = Arc::clone(&self.volumes.lock());
        let has_time = lifecycle.stop_order().borrow().is_some_and(|grace| grace > LAST_MEASURE_TIMEOUT);
        let Some(pod) = cluster.pods.find(key).filter(|_| has_time && self.lists_volumes()) else { return };
        let measuring = async {
            for volume in &volumes.layout.volumes {
                let Some((bytes, _)) = cluster.measure(key, &pod, volume).await else { continue };
                let mut usage = data.report().unwrap_or_default().usage;
                usage.entry(volume.key.clone()).and_modify(|usage| usage.bytes = bytes);
                data.measured_volumes(usage);
            }
        };
        if timeout(LAST_MEASURE_TIMEOUT, measuring).await.is_err() {
            tracing::debug!(id = spec.id, "timed out measuring a pod's volumes before stopping the pod");
        }
    }

    async fn look_at(&self, volumes: &PodVolumes, volume: &PlannedVolume, pod: &Pod, is_due: bool) {
        let Workload { spec, cluster, key, .. } = &*self.workload;
        let is_unwritten =
            volumes.claims.lock().iter().any(|claim| claim.get(volume.id).is_some() && !claim.is_persistent());
        let is_needed =
            if is_unwritten { cluster.is_written(key, pod, spec, volume).await == Some(true) } else { is_due };
        if !is_needed {
            return;
        }
        let (bytes, free) = cluster.measure(key, pod, volume).await.unzip();
        volumes.free.lock().extend(free.flatten().map(|free| (volume.key.clone(), free)));
        let locks = cluster.volume_locks.of(&spec.id);
        let _turn = locks.claims.lock().await;
        // The owner may have deleted volumes that the pod doesn't mount.
        let Ok(stored) = cluster.claims(&spec.id, key).await else { return };
        let mut claims = stored.current;
        for claim in &mut claims {
            let known = volumes.claims.lock().iter().find(|other| other.uid == claim.uid).cloned();
            for (id, known) in known.iter().flat_map(|claim| claim.volumes()) {
                claim.contents.volumes.entry(id.to_string()).and_modify(|volume| volume.bytes = known.bytes);
            }
            if claim.get(volume.id).is_none() {
                continue;
            }
            let entry = claim.entry(volume.id);
            entry.bytes = bytes.unwrap_or(entry.bytes);
            if std::mem::take(&mut entry.is_unwritten)
                && let Err(error) = cluster.store_claim(&spec.id, claim).await
            {
                return tracing::warn!(
                    id = spec.id,
                    error = message(&error),
                    "cannot record that a container has changed a mounted file"
                );
            }
        }
        *volumes.claims.lock() = claims;
    }

    /// While a provisioner works on a claim, its pod shows no problem, even if that never ends.
    async fn until_bound(&self, volumes: &PodVolumes) {
        let Workload { spec, cluster, key, lifecycle, logs, .. } = &*self.workload;
        let mut states = cluster.pods.follow(key);
        let mut reported = None;
        while timeout(BIND_TIMEOUT, states.wait_for(|pod| pod.as_deref().is_some_and(status::is_bound))).await.is_err()
        {
            let Ok(stored) = cluster.claims(&spec.id, key).await else { continue };
            let is_waiting = |name: &String| stored.current.iter().any(|claim| claim.name == *name && !claim.is_bound);
            let lacks_room = states.borrow().as_deref().is_some_and(status::is_unschedulable);
            let text = match cluster.has_class_for_claims().await {
                _ if !volumes.layout.claims.iter().any(|claim| is_waiting(&claim.name)) => continue,
                Ok(false) => "the provider's cluster has no default storage class, and no volume that suits the pod",
                Ok(true) if !lacks_room => {
                    "the provider's cluster has not created the pod's volume: its storage is slow, full or failing"
                }
                Ok(true) | Err(_) => continue,
            };
            let status = backing_off(Reason::new(Cause::NotStarted, text), BIND_TIMEOUT);
            if reported.replace(status.clone()).is_none() {
                logs.note(text);
            }
            lifecycle.report(Status::Starting).await;
            lifecycle.report(status).await;
        }
        if reported.is_some_and(|status| status == lifecycle.status()) {
            lifecycle.report(Status::Starting).await;
        }
    }
}

/// Warns about the volumes that have less than a fifth of their space left.
fn nearly_full(volumes: &PodVolumes) -> Vec<String> {
    let claims = volumes.claims.lock();
    let free = volumes.free.lock();
    let warning = |volume: &PlannedVolume| {
        let (used, capacity) = claims.iter().find_map(|claim| Some((claim.get(volume.id)?.bytes, claim.capacity)))?;
        let left = capacity.saturating_sub(used).min(*free.get(&volume.key).unwrap_or(&capacity));
        let remedy = match volume.origin {
            Origin::Declared(_) => "enlarge it with `tombolo volume resize`",
            Origin::Image => "raise `disk` or ask for a higher storage limit, and restart the service",
            Origin::File(_) => "move the file into a volume of a suitable size",
        };
        let (_, path) = volume.paths.first()?;
        (left < used / 4).then(|| format!("the volume at {path} is nearly full: {remedy}"))
    };
    volumes.layout.volumes.iter().filter_map(warning).collect()
}

fn has_used_volumes(pod: &Pod) -> bool {
    let all =
        pod.status.iter().flat_map(|status| status.init_container_statuses.iter().chain(&status.container_statuses));
    let mut states = all
        .flatten()
        .filter(|status| status.name != program::INSTALLER)
        .flat_map(|status| status.state.iter().chain(&status.last_state));
    states.any(|state| state.running.is_some() || state.terminated.is_some())
}
