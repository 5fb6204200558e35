//! Plans the containers of a pod, from its images and from what an earlier run has left in the engine.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use bollard::errors::Error;
use bollard::models::ContainerConfig;
use driver::image::check_variables;
use driver::library::{self, Library, not_copied};
use driver::lifecycle::Ended;
use driver::pod::{Pull, content, limits};
use driver::{Cause, Reason};
use futures::future::try_join;
use futures::{FutureExt as _, TryFutureExt as _};
use jiff::Timestamp;
use pod_files::keys::{file_key, written_files};
use rear_proto::library::Reference;
use rear_proto::pod::{Container, Value};
use tokio::sync::{SetOnce, watch};

use super::Workload;
use crate::container::covers::Covers;
use crate::container::settings::EMPTY_IMAGE;
use crate::container::{Member, digests};
use crate::disk::Arrival;
use crate::engine::errors::{PullFailure, lost, other_architecture, public_message};
use crate::engine::labels::{SETTINGS, SPEC};
use crate::engine::parts::Parts;
use crate::engine::{label, time};
use crate::gpu::assignment::{self, Claim};
use crate::images::copy_progress::{Noting, without_digest};
use crate::images::{Image, is_id, platforms};
use crate::namespace::pod_folder::{self, DIGEST, STARTED_AT};
use crate::volumes::Volumes;

/// How often an image of another architecture counts as a temporary failure. The owner tries another provider after three failures,
/// and allows each further provider one more, so the workload fails at the fourth one.
const MAX_MISMATCHES: u32 = 5;

/// A pod with its images.
pub(crate) struct Members {
    /// Whether the pod runs already, from before a restart of the node.
    pub(crate) is_adopted: AtomicBool,
    /// Whether somebody has stopped it while the node was down.
    pub(crate) was_stopped: bool,
    pub(crate) init: Vec<Arc<Member>>,
    pub(crate) containers: Vec<Arc<Member>>,
}

/// Plans one pod.
pub(crate) struct Planner<'a> {
    pub(crate) workload: &'a Workload,
    pub(crate) library: &'a dyn Library,
    /// The attempts that have found an image of another architecture.
    pub(crate) mismatches: AtomicU32,
}

/// The namespace that the node's earlier run has started for the same specification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Earlier {
    /// There is none that the node can use.
    Absent,
    /// It runs since this time.
    Running(Option<Timestamp>),
    /// Somebody else has stopped or restarted it.
    Stopped,
}

impl Members {
    /// Returns the containers that start first.
    pub(crate) fn first(&self) -> &[Arc<Member>] {
        self.init.get(..1).unwrap_or(&self.containers)
    }

    pub(crate) fn all(&self) -> Vec<&Arc<Member>> {
        self.init.iter().chain(&self.containers).collect()
    }
}

impl Planner<'_> {
    /// Gets the images, and plans the containers.
    pub(crate) async fn plan(&self) -> Result<Members, Ended> {
        let Workload { spec, engine, folder, claims, data, .. } = self.workload;
        let secrets = spec.pod.pull_secrets.iter().map(|number| content(spec, &Value::Bundled(*number)));
        let secrets: Vec<_> = secrets.collect::<Result<_, _>>().map_err(Ended::Final)?;
        let mut members = Vec::new();
        let mut fetched = BTreeMap::new();
        let mut volumes = Volumes::default();
        let Claim { devices, is_new } = claims.take(engine, spec).await?;
        let parts = self.workload.parts().await.map_err(lost)?;
        // Kubernetes mounts all such files read-only.
        let mut written = written_files(&spec.pod);
        written.retain(|_| self.workload.keeps_files() || data.options().resumes);
        let is_outdated = written.iter().any(|name| {
            let name = engine.volume_by_key(&spec.id, &file_key(name));
            !parts.persistent.contains(&name) && !parts.scratch.contains(&name)
        });
        let covers = engine.covers_for(spec).map_err(lost)?;
        let lacks_covers = self.lacks_covers(covers.as_ref()).await.map_err(lost)?;
        let earlier = if is_new || is_outdated || lacks_covers {
            Earlier::Absent
        } else {
            self.earlier(&parts).await.map_err(lost)?
        };
        let is_adopted = matches!(earlier, Earlier::Running(_));
        let keeps_images = self.workload.keeps_files() && !data.options().renews_images;
        let arrival = match (is_adopted, parts.has_data()) {
            (true, _) => Arrival::Running,
            (false, true) => Arrival::WithData,
            (false, false) => Arrival::New,
        };
        self.workload.enter_budget(arrival).await?;
        let folders = library::folders(&spec.id, library::references(&spec.pod), &self.noting_library()).await?;
        for (number, container) in spec.pod.all_containers().enumerate() {
            let name = self.workload.name_of(container);
            let gpus = assignment::of_container(spec, &devices, number);
            let digests = digests::digests(spec, container, &gpus, &folders, folder).map_err(Ended::Final)?;
            let digests = if self.workload.is_guest { digests.of_guest() } else { digests };
            let digests = digests.with_covers(covers.as_ref());
            let found = engine.find(&name).await.map_err(lost)?;
            let found =
                found.filter(|found| is_adopted || keeps_images && digests::has_definition(found, spec, &digests));
            let found = found.unwrap_or_default();
            let saved =
                engine.saved(&name).filter(|saved| is_adopted || keeps_images && saved.digest == digests.definition);
            let present = saved
                .as_ref()
                .map(|saved| &*saved.image)
                .or(found.image.as_deref())
                .or(is_adopted.then_some(&container.image));
            let image = self.image(container, &secrets, present, found.config).await?;
            if engine.images.is_fetched(&image.id).await {
                fetched.insert(image.id.clone(), engine.images.disk_use(&image).await.map_err(lost)?);
            } else if container.image != EMPTY_IMAGE {
                // The machine's own images cost a borrower nothing, but their owner may rebuild them.
                engine.keep_image(&image.id).await;
            }
            let mounts = volumes.mounts(spec, container, &image, &folders, &written).map_err(Ended::Final)?;
            // A container that keeps its files may not have started in this namespace yet.
            let started_at = found.state.and_then(|state| time(state.started_at.as_deref()));
            let is_there =
                matches!(earlier, Earlier::Running(since) if started_at > since || parts.running.contains(&name));
            let own_check = if container.image_check { engine.check_of(&image).await.map_err(lost)? } else { None };
            members.push(Arc::new(Member {
                container: Container {
                    readiness_probe: container.readiness_probe.clone().or(own_check),
                    ..container.clone()
                },
                is_adopted: AtomicBool::new(is_there),
                is_created: AtomicBool::new(false),
                shortages: 0.into(),
                wants_restart: watch::Sender::new(false),
                limits: limits(spec, container),
                name,
                digests,
                gpus,
                image,
                mounts,
            }));
        }
        let mut sizes = Vec::new();
        for (name, reference) in library::references(&spec.pod) {
            sizes.push((folders[name].clone(), self.library.folder_size(reference).await));
        }
        self.workload.charge_inputs(fetched, sizes, arrival).await?;
        volumes.separate(engine, &spec.id, &parts).map_err(Ended::Final)?;
        let _ = self.workload.volumes.set(volumes);
        let containers = members.split_off(spec.pod.init_containers.len());
        let was_stopped = earlier == Earlier::Stopped && !parts.members.is_empty();
        Ok(Members { is_adopted: AtomicBool::new(is_adopted), was_stopped, init: members, containers })
    }

    /// Returns whether an earlier run has left a container with other covers, which must not go on running.
    async fn lacks_covers(&self, covers: Option<&Covers>) -> Result<bool, Error> {
        let Some(suffix) = covers.map(Covers::suffix) else { return Ok(false) };
        for container in self.workload.spec.pod.all_containers() {
            let found = self.workload.engine.find(&self.workload.name_of(container)).await?;
            if found.is_some_and(|found| !label(&found, SETTINGS).is_some_and(|digest| digest.ends_with(&suffix))) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn earlier(&self, parts: &Parts) -> Result<Earlier, Error> {
        let Workload { spec, engine, folder, namespace, .. } = self.workload;
        let Some(name) = &parts.namespace else { return Ok(Earlier::Absent) };
        namespace.send_replace(name.clone());
        let found = engine.inspect(name).await?;
        // The folder of a pod that an earlier version has started may have no digest, and no time.
        let digest = tokio::fs::read_to_string(folder.join(DIGEST)).await.ok();
        let stored = tokio::fs::read_to_string(folder.join(STARTED_AT)).await.ok();
        let is_same = digest.as_deref().or(label(&found, SPEC)).is_some_and(|digest| spec.has_digest(digest));
        let started_at = found.state.and_then(|state| state.started_at);
        Ok(if !is_same || !pod_folder::is_whole(folder) {
            Earlier::Absent
        } else if parts.running.contains(name) && (stored.is_none() || stored == started_at) {
            Earlier::Running(time(started_at.as_deref()))
        } else if time(stored.as_deref()).is_some() {
            Earlier::Stopped
        } else {
            Earlier::Absent
        })
    }

    fn noting_library(&self) -> Noting<'_> {
        Noting { library: self.library, logs: &self.workload.logs }
    }

    /// Gets an image from the borrower's library.
    async fn library_image(&self, reference: &str) -> Result<Image, Ended> {
        let Workload { spec, engine, logs, .. } = self.workload;
        logs.note(&format!("copying {reference}"));
        let refused = |refusal| not_copied(reference, &refusal);
        let noting = self.noting_library();
        let (image, copy) = self.library.arriving_image(&spec.id, reference).await.map_err(refused)?;
        let copied = SetOnce::new();
        let copying = noting.follow(&spec.id, reference, copy).map_ok(|()| copied.set(())).map_err(refused);
        let loading = engine.images.load(reference, image, copied.wait().map(|()| ()), logs).map_err(|error| {
            tracing::warn!(id = spec.id, %error, "cannot load an image");
            if let failure @ (PullFailure::NoRoom | PullFailure::TooLarge) = PullFailure::of(&error) {
                return failure.end(reference, spec);
            }
            let reason = format!("cannot load image '{reference}': {}", public_message(&error));
            Ended::Failure(Reason::new(Cause::NotStarted, reason))
        });
        // Even if the engine has the image already, the copy must show that this borrower has it.
        Ok(try_join(copying, loading).await?.1)
    }

    /// Returns the `present` image if the engine has it, and otherwise gets that of the container. `existing` has the settings of
    /// the container in the engine, if that stays.
    async fn image(
        &self,
        container: &Container,
        secrets: &[Vec<u8>],
        present: Option<&str>,
        existing: Option<ContainerConfig>,
    ) -> Result<Image, Ended> {
        // Another build would cost the container its files, or isn't the one that was submitted.
        let needs_same_image = self.workload.keeps_files() || is_id(&container.image);
        let image = if let Some(present) = present
            && let Some(image) = self.workload.engine.images.find(present).await.map_err(lost)?
        {
            image
        } else if needs_same_image && let Some((id, existing)) = present.zip(existing) {
            Image::of_container(id, existing)
        } else if Reference::is_one(&container.image) {
            self.runnable(container, Box::pin(self.library_image(&container.image)).await?)?
        } else {
            self.runnable(container, self.registry_image(container, secrets).await?)?
        };
        check_variables(without_digest(&container.image), &image.variables).map_err(Ended::Final)?;
        if container.non_root && container.user.unwrap_or(u32::from(!image.is_root)) == 0 {
            let reason =
                format!("image '{}' runs as root, which the pod forbids: set a user id other than 0", container.image);
            return Err(Ended::Final(reason));
        }
        Ok(image)
    }

    async fn registry_image(&self, container: &Container, secrets: &[Vec<u8>]) -> Result<Image, Ended> {
        let Workload { spec, engine, logs, .. } = self.workload;
        let reference = &container.image;
        let pull = match (spec.is_local_image(reference), container.always_pull) {
            (true, _) => Pull::IfMissing,
            (false, true) => Pull::Always,
            (false, false) => spec.pull,
        };
        if let Some(found) = engine.images.usable(reference, pull, None).await.map_err(lost)? {
            return Ok(found);
        }
        let mut access = self.library.registry_access(&spec.id).await;
        access.logins = [secrets, &access.logins].concat();
        let budget = self.workload.data.options().budget.map_or(u64::MAX, |budget| budget.limit);
        engine.images.prepare(reference, pull, &access, budget, logs).await.map_err(|failure| {
            if failure == PullFailure::OtherPlatform {
                self.mismatch(failure.reason(reference))
            } else if access.is_incomplete && failure.may_depend_on_login() {
                Ended::Failure(Reason::new(Cause::NotStarted, failure.reason(reference)))
            } else {
                failure.end(reference, spec)
            }
        })
    }

    fn runnable(&self, container: &Container, image: Image) -> Result<Image, Ended> {
        if platforms::can_run(&image.architecture) {
            return Ok(image);
        }
        Err(self.mismatch(other_architecture(without_digest(&container.image), &image.architecture)))
    }

    fn mismatch(&self, reason: String) -> Ended {
        if self.mismatches.fetch_add(1, Ordering::Relaxed) < MAX_MISMATCHES {
            Ended::Failure(Reason::new(Cause::NotStarted, reason))
        } else {
            Ended::Final(reason)
        }
    }
}
