//! Gives a pod its claims before it is created.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use driver::data::Lifetimes;
use driver::lifecycle::Ended;
use driver::{Cause, Reason};
use k8s_openapi::api::core::v1::Pod;
use kernel::Quantity;
use rear_proto::pod::{Container, VolumeSource};

use super::PodTask;
use crate::images::image_config::ImageConfigs;
use crate::pod::Workload;
use crate::volumes::claims::{Claim, Claims};
use crate::volumes::layout::{Layout, Origin, PlannedVolume, Planner};
use crate::volumes::quota::once_permitted;
use crate::volumes::report;

/// How long a pod waits for a claim of the same name to go, before it reports that.
const ENDING_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between two looks at such a claim.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The volumes of one pod.
#[derive(Default)]
pub(crate) struct PodVolumes {
    pub(super) layout: Layout,
    /// All claims of the workload, with the latest measurements.
    pub(super) claims: parking_lot::Mutex<Vec<Claim>>,
    /// The free bytes of the measured volumes, by their keys. A small file system holds much less than its claim's size.
    pub(super) free: parking_lot::Mutex<BTreeMap<String, u64>>,
    /// About volumes that it lacks, or that are smaller than it declares.
    pub(super) warnings: Vec<String>,
    /// The path of an image's `VOLUME` that can't get a claim.
    unkept: Option<String>,
}

impl PodVolumes {
    /// Refuses a new pod that would lose data which its owner expects to last.
    pub(super) fn check_kept(&self) -> Result<(), Ended> {
        let Some(path) = &self.unkept else { return Ok(()) };
        Err(Ended::Final(format!(
            "the provider's cluster can't keep the files in the image's VOLUME {path}. Choose another provider with \
             --where, or if these files are disposable, pass --ephemeral or set 'x-tombolo: {{ ephemeral: true }}'"
        )))
    }
}

fn not_started(text: &str) -> Ended {
    Ended::Failure(Reason::new(Cause::NotStarted, text))
}

/// Returns the warning about a volume that gets no claim.
fn without_claim(volume: &PlannedVolume) -> Option<String> {
    let (_, path) = volume.paths.first()?;
    Some(match volume.origin {
        Origin::File(_) => format!("{path} is read-only, because the provider's cluster has no volume for it"),
        Origin::Image | Origin::Declared(_) => format!(
            "the files in {path} will be lost at the next restart, because the provider's cluster has no volume for them: save \
             them with `tombolo cp`, and declare a volume for that path"
        ),
    })
}

/// Returns the warning about a container whose image's configuration is unknown.
fn unread_image(container: &Container, layout: &Layout) -> String {
    let effect = if layout.has_image_volumes(&container.name) {
        "ignores the image's HEALTHCHECK: declare the health check yourself if you need it"
    } else {
        "ignores the image's HEALTHCHECK, and may lose the files in its VOLUMEs: declare any health check or volume \
         you need, or send the image from your machine by putting docker-daemon: before its name"
    };
    format!("the provider can't read the configuration of image '{}', so it {effect}", container.image)
}

impl PodTask {
    /// Decides where the volumes of the next pod are, after growing those that are too small.
    pub(super) async fn plan_volumes(&self, images: &ImageConfigs) -> Result<PodVolumes, Ended> {
        let Workload { spec, cluster, key, data, .. } = &*self.workload;
        let options = data.options();
        let refusal = |error| self.refusal(&error);
        let keeps_files = options.lifetimes == Lifetimes::Docker;
        if !keeps_files && !options.resumes && !spec.pod.keeps_data() {
            return Ok(PodVolumes::default());
        }
        let can_prepare = cluster.can_prepare_volumes();
        if !can_prepare && !spec.pod.seeds.is_empty() {
            return Err(not_started(
                "the provider's cluster can't copy the initial files into new volumes: either the cluster refuses \
                 containers that run as root, or runtime.kube-image isn't set",
            ));
        }
        let plan = |stored: &Claims| {
            cluster.allowances.plan_claims(key, spec, &options, |allowance| {
                let mut options = options;
                let stored = &stored.current;
                let known = &data.known();
                options.allowance = allowance;
                let layout = Planner { spec, pod: &key.1, options, images, stored, known, can_prepare }.plan();
                let unreserved = layout.unreserved();
                (layout, unreserved)
            })
        };
        let locks = cluster.volume_locks.of(&spec.id);
        let _turn = locks.claims.lock().await;
        let stored = self.stored_claims().await?;
        if !stored.superseded.is_empty() {
            cluster.end_helpers(key, None).await.map_err(refusal)?;
        }
        for claim in &stored.superseded {
            cluster.delete_claim(claim).await.map_err(refusal)?;
        }
        let mut layout = plan(&stored);
        let warnings = self.grow_claims(&layout, &stored).await?;
        if warnings.is_some() {
            layout = plan(&self.stored_claims().await?);
        }
        // The pod has never asked for these claims. Without a class they would wait for ever, and without first files be useless.
        let is_optional = |claim: &Claim, is_declared: bool| {
            !is_declared && claim.uid.is_empty() && !data.known().contains(&claim.name)
        };
        let wants_more =
            layout.claims.iter().enumerate().any(|(index, claim)| is_optional(claim, layout.is_declared(index)));
        let is_limited = !can_prepare || wants_more && !cluster.has_class_for_claims().await.map_err(refusal)?;
        let mut warnings = warnings.unwrap_or_default();
        let mut unkept = None;
        if is_limited {
            let dropped = layout.retain(|claim, is_declared| !is_optional(claim, is_declared));
            warnings.extend(dropped.iter().filter_map(without_claim));
            let of_images = dropped.into_iter().filter(|volume| volume.origin == Origin::Image);
            unkept = of_images.flat_map(|volume| volume.paths).next().map(|(_, path)| path);
        }
        let unread = spec.pod.all_containers().filter(|container| keeps_files && images.of(container).is_none());
        warnings.extend(unread.map(|container| unread_image(container, &layout)));
        Ok(PodVolumes { layout, warnings, unkept, ..PodVolumes::default() })
    }

    async fn stored_claims(&self) -> Result<Claims, Ended> {
        let Workload { spec, cluster, key, .. } = &*self.workload;
        cluster.claims(&spec.id, key).await.map_err(|error| self.refusal(&error))
    }

    /// Returns warnings about the claims that stay too small, or `None` if none was. The pod then starts with the room it has.
    async fn grow_claims(&self, layout: &Layout, stored: &Claims) -> Result<Option<Vec<String>>, Ended> {
        let Workload { spec, cluster, key, logs, has_tried_copy, .. } = &*self.workload;
        let mut warnings = None::<Vec<String>>;
        let refusal = |error| self.refusal(&error);
        let may_copy = !has_tried_copy.swap(true, Ordering::Relaxed) && cluster.can_prepare_volumes();
        let mut requested = stored.requested;
        if !self.fits_contract(stored) {
            return Ok(None);
        }
        for (index, wanted) in layout.claims.iter().enumerate() {
            let is_small = |claim: &&Claim| claim.name == wanted.name && claim.capacity < wanted.size;
            let Some(old) = stored.current.iter().find(is_small) else { continue };
            let has_pod = cluster.api::<Pod>(&key.0).get_opt(&key.1).await.map_err(refusal)?.is_some();
            // After a restart of this node, the claims of the borrower's other pods aren't counted yet.
            if has_pod && !layout.is_declared(index) || old.volumes().any(|(_, volume)| volume.is_incomplete) {
                continue;
            }
            requested = requested.saturating_add(wanted.size);
            cluster.permit_claims(&key.0, requested).await.map_err(refusal)?;
            let warnings = warnings.get_or_insert_default();
            // The size for an image's volume varies with the borrower's other volumes, which is no reason for a copy.
            let needs_room =
                layout.is_declared(index) || old.volumes().any(|(_, volume)| volume.bytes > old.capacity / 2);
            if old.is_bound && cluster.expand(old, wanted.size).await.map_err(refusal)? || !needs_room {
                continue;
            }
            let name = wanted.volume.as_deref().unwrap_or_default();
            let size = Quantity::bytes(old.capacity);
            let why = if !has_pod && !old.is_bound {
                cluster.delete_claim(old).await.map_err(refusal)?;
                continue;
            } else if has_pod || !may_copy || !cluster.has_class_for_claims().await.map_err(refusal)? {
                "the provider's cluster can't expand it".to_owned()
            } else {
                logs.note(&format!("the cluster can't expand volume '{name}', so it is being copied to a larger one"));
                let old = Claim { volume: wanted.volume.clone(), ..old.clone() };
                match cluster.copy_to_larger(&spec.id, key, &old, wanted.size).await {
                    Ok(()) => continue,
                    Err(error) => format!("it could be neither expanded nor copied ({error})"),
                }
            };
            let warning = format!(
                "volume '{name}' still has a size of {size}: {why}. To get more room, try `tombolo restart`, or \
                 switch to another provider with `tombolo move`"
            );
            logs.note(&warning);
            warnings.push(warning);
        }
        Ok(warnings)
    }

    /// Returns whether the contract has reserved the volumes that the pod declares.
    fn fits_contract(&self, stored: &Claims) -> bool {
        let spec = &self.workload.spec;
        let sizes = spec
            .pod
            .volumes
            .iter()
            .filter_map(|volume| if let VolumeSource::Kept { size } = volume.source { Some(size) } else { None });
        sizes.fold(stored.reserved_by_others, u64::saturating_add) <= spec.within.storage.to_units()
    }

    /// Checks that no expected claim is missing, and returns the claims.
    async fn check_claims(&self, layout: &Layout) -> Result<Claims, Ended> {
        let Workload { cluster, key, data, lifecycle, .. } = &*self.workload;
        let stored = self.stored_claims().await?;
        let mut existing: BTreeSet<_> = stored.current.iter().map(|claim| claim.name.clone()).collect();
        let persistent = report::of(&stored.current, false).volumes;
        let mut declared = Vec::new();
        let mut of_images = Vec::new();
        for (index, claim) in layout.claims.iter().enumerate().filter(|(_, claim)| claim.is_persistent()) {
            if layout.is_declared(index) { &mut declared } else { &mut of_images }.push(claim.name.clone());
        }
        let expects_any = data.options().expects_data || !data.known().is_empty();
        if expects_any && layout.claims.iter().any(|claim| !existing.contains(&claim.name)) {
            let deleted = cluster.deleted_volumes(key).await.map_err(|error| self.refusal(&error))?;
            let is_deleted = |claim: &&Claim| claim.volumes().all(|(id, _)| deleted.contains(&id));
            existing.extend(layout.claims.iter().filter(is_deleted).map(|claim| claim.name.clone()));
        }
        let checked = data.check(&declared, &of_images, &existing);
        // This tells the owner which volumes still exist.
        if checked.is_err() {
            data.measured_volumes(report::of(&stored.current, cluster.can_prepare_volumes()).usage);
        }
        checked?;
        if data.report().is_none_or(|report| report.is_missing) {
            data.found(&persistent & &data.known(), lifecycle).await;
        }
        Ok(stored)
    }

    /// Takes over the claims of a pod that runs already. It may be older than some volumes of the layout.
    pub(super) async fn adopt_claims(&self, volumes: &mut PodVolumes, pod: &Pod) -> Result<(), Ended> {
        let sources = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
        let mounted: Vec<_> =
            sources.filter_map(|volume| Some(&volume.persistent_volume_claim.as_ref()?.claim_name)).collect();
        let dropped = volumes.layout.retain(|claim, _| mounted.contains(&&claim.name));
        volumes.warnings.extend(dropped.iter().filter_map(without_claim));
        if volumes.layout.claims.is_empty() && self.workload.data.known().is_empty() {
            return Ok(());
        }
        let locks = self.workload.cluster.volume_locks.of(&self.workload.spec.id);
        let _turn = locks.claims.lock().await;
        let stored = self.check_claims(&volumes.layout).await?;
        self.store_claims(volumes, stored).await
    }

    /// Creates the claims that are new. The caller holds the lock on the claims until the pod exists.
    pub(super) async fn provide_claims(&self, volumes: &PodVolumes) -> Result<(), Ended> {
        let Workload { spec, cluster, key, data, .. } = &*self.workload;
        let layout = &volumes.layout;
        let refusal = |error| self.refusal(&error);
        if layout.claims.is_empty() && data.known().is_empty() {
            return Ok(());
        }
        let mut stored = self.check_claims(layout).await?;
        let mut waited = Duration::ZERO;
        while layout.claims.iter().any(|claim| stored.ending.contains(&claim.name)) {
            waited += CHECK_INTERVAL;
            if waited > ENDING_TIMEOUT {
                return Err(not_started("the cluster is still deleting an earlier volume"));
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
            stored = self.check_claims(layout).await?;
        }
        let is_incomplete = |claim: &Claim| {
            layout.volumes.iter().any(|volume| claim.get(volume.id).is_some_and(|record| record.is_incomplete))
        };
        if stored.current.iter().any(is_incomplete) {
            return Err(not_started(
                "a copy into one of the service's volumes has not finished: stop the service, and then repeat the \
                 copy or delete the volume",
            ));
        }
        for claim in &mut stored.current {
            if let Err(error) = cluster.discard_staged(&spec.id, key, claim).await {
                return Err(not_started(&format!("cannot remove the files of an unfinished import: {error}")));
            }
        }
        let uid_of = |name: &str| stored.current.iter().find(|claim| claim.name == name).map_or("", |claim| &claim.uid);
        if layout.claims.iter().any(|claim| claim.uid != uid_of(&claim.name)) {
            return Err(not_started("while the workload was starting, one of its volumes was created or deleted"));
        }
        let new: Vec<_> = layout.claims.iter().filter(|claim| claim.uid.is_empty()).collect();
        if !new.is_empty() {
            let unused = stored.current.iter().filter(|claim| layout.claims.iter().all(|used| used.name != claim.name));
            let most = spec.within.storage.to_units().saturating_add(data.options().allowance);
            // Otherwise a workload could collect any number of volumes, by renaming them.
            if unused.map(|claim| claim.size).fold(0, u64::saturating_add) > most {
                return Err(not_started(
                    "the workload's unused volumes leave no room for a new volume: find them with `tombolo volume \
                     list`, and remove some with `tombolo volume delete`",
                ));
            }
            if self.fits_contract(&stored) {
                let requested = new.iter().map(|claim| claim.size).fold(stored.requested, u64::saturating_add);
                cluster.permit_claims(&key.0, requested).await.map_err(refusal)?;
            }
        }
        for claim in new {
            stored
                .current
                .push(once_permitted(|| cluster.create_claim(&spec.id, &key.0, claim)).await.map_err(refusal)?);
        }
        self.store_claims(volumes, stored).await?;
        let ids: Vec<_> = layout.volumes.iter().map(|volume| volume.id).collect();
        cluster.forget_deletions(key, &ids).await.map_err(refusal)?;
        let helpers = cluster.helpers(&key.0, None).await.map_err(refusal)?.len();
        if helpers > 0 {
            cluster.permit_beside_helpers(&key.0, helpers as u64).await.map_err(refusal)?;
        }
        Ok(())
    }

    /// Notes in each claim which volumes the pod has there.
    async fn store_claims(&self, volumes: &PodVolumes, mut stored: Claims) -> Result<(), Ended> {
        let Workload { spec, cluster, .. } = &*self.workload;
        for claim in &mut stored.current {
            let before = claim.clone();
            let layout = &volumes.layout;
            let index = layout.claims.iter().position(|planned| planned.name == claim.name);
            let reserved =
                index.filter(|index| layout.is_declared(*index)).map_or(0, |index| layout.claims[index].size);
            claim.contents.unreserved = claim.size.saturating_sub(reserved);
            if let Some(planned) = index.map(|index| &layout.claims[index]) {
                claim.volume.clone_from(&planned.volume);
                for (id, volume) in planned.volumes() {
                    let entry = claim.entry(id);
                    (entry.key, entry.size) = (volume.key.clone(), volume.size);
                }
            }
            if *claim != before {
                cluster.store_claim(&spec.id, claim).await.map_err(|error| self.refusal(&error))?;
            }
        }
        *volumes.claims.lock() = stored.current;
        Ok(())
    }
}
