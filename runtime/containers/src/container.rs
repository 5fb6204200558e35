//! One container of a pod in the engine: its creation and its start.
//!
//! | file | contents |
//! |---|---|
//! | `settings.rs` | the settings that isolate it |
//! | `covers.rs` | hides the provider's files that Podman would mount |
//! | `ulimits.rs` | the limits of its processes, such as open files |
//! | `digests.rs` | recognises changed settings |
//! | `supervisor.rs`, `probes.rs` | starts and restarts it; its probes |
//! | `interruptions.rs` | stops by somebody else |
//! | `output.rs`, `log_position.rs` | its output; how far that has been read |
//! | `saved_files.rs` | keeps its files when it is replaced or absent |

pub(crate) mod covers;
pub(crate) mod digests;
pub(crate) mod interruptions;
pub(crate) mod log_position;
mod output;
mod probes;
pub(crate) mod saved_files;
pub(crate) mod settings;
pub(crate) mod supervisor;
pub(crate) mod ulimits;

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use bollard::errors::Error;
use driver::image::search_path;
use driver::lifecycle::Ended;
use driver::spec::Limits;
use driver::variables::Variables;
use driver::{Cause, Reason};
use rear_proto::pod::{Container, Ulimits};
use rear_proto::tasks::SALVAGE_VARIABLE;
use tokio::sync::watch;

use self::digests::Digests;
use self::settings::ContainerPlan;
use crate::engine::errors::{is_refused_for_good, public_message};
use crate::images::Image;
use crate::namespace::pod_folder;
use crate::pod::Workload;
use crate::volumes::PlannedMount;

/// A container with everything that its start needs.
pub(super) struct Member {
    pub(super) container: Container,
    /// Its name in the engine.
    pub(super) name: String,
    pub(super) image: Image,
    pub(super) digests: Digests,
    pub(super) limits: Limits,
    /// Its GPUs, by their names for the engine.
    pub(super) gpus: Vec<String>,
    pub(super) mounts: Vec<PlannedMount>,
    /// Whether the container is there already, from before a restart of the node.
    pub(super) is_adopted: AtomicBool,
    /// Whether the engine has created it for its next start.
    pub(super) is_created: AtomicBool,
    /// How often it has ended because the machine ran out of memory.
    pub(super) shortages: AtomicU32,
    /// Whether its owner has asked for a restart since its last start.
    pub(super) wants_restart: watch::Sender<bool>,
}

/// Why a container is started.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Run,
    /// To store the result of a task that ran out of memory and took its worker with it.
    Salvage,
}

impl Member {
    /// Creates the container of a pod without volumes in advance. After a failure, its start tries again, and reports the cause.
    pub(super) async fn create_early(&self, workload: &Workload) {
        if self.has_had_files(workload) {
            return;
        }
        let Ok(plan) = self.plan(workload) else { return };
        let created = workload.engine.create_container(&self.name, plan, &[]).await;
        self.is_created.store(created.is_ok(), Ordering::Relaxed);
    }

    /// Starts the container, and returns the time of that. Unless the pod keeps its files, a new one replaces the last one.
    /// `volumes` has the names of those of the pod.
    pub(super) async fn start(
        &self,
        workload: &Workload,
        volumes: &[String],
        purpose: Purpose,
    ) -> Result<Option<String>, Ended> {
        let Workload { engine, folder, logs, .. } = workload;
        let refused = |error| not_started(&workload.spec.id, &error);
        let is_there = self.is_created.swap(false, Ordering::Relaxed)
            || workload.keeps_files() && engine.find(&self.name).await.map_err(refused)?.is_some();
        // Podman reads `mounts.conf` at each start, and the covers of an existing container can't change.
        let covers = engine.covers_for(&workload.spec).map_err(refused)?;
        if is_there && covers.is_some_and(|covers| !self.digests.settings.ends_with(&covers.suffix())) {
            let reason = "the settings of the provider's container engine have changed: stop and start the workload";
            return Err(Ended::Failure(Reason::new(Cause::NotStarted, reason)));
        }
        if !is_there {
            let is_missed = self.has_had_files(workload)
                || engine.saved(&self.name).is_some()
                    && engine.saved_image(&self.name).await.map_err(refused)?.is_none();
            if is_missed {
                let name = &self.container.name;
                logs.note(&format!(
                    "container '{name}' was removed at the provider, so its files outside of volumes are gone"
                ));
            }
            let mut plan = self.plan(workload).map_err(Ended::Final)?;
            if purpose == Purpose::Salvage {
                plan.variables.push(format!("{SALVAGE_VARIABLE}={}", self.limits.memory_bytes));
            }
            if is_missed || !workload.keeps_files() {
                engine.discard(&workload.spec.id, &self.name).await.map_err(refused)?;
            }
            engine.create_container(&self.name, plan, volumes).await.map_err(refused)?;
        }
        if workload.keeps_files() {
            pod_folder::mark(folder, &self.name).await;
        }
        engine.start(&self.name, !self.gpus.is_empty()).await.map_err(refused)
    }

    pub(super) async fn until_restart(&self) {
        drop(self.wants_restart.subscribe().wait_for(|is_wanted| *is_wanted).await);
    }

    /// Returns whether the container has kept its files so far, and the driver has not removed it.
    fn has_had_files(&self, workload: &Workload) -> bool {
        workload.keeps_files() && workload.folder.join(&self.name).exists()
    }

    pub(super) fn plan<'a>(&'a self, workload: &'a Workload) -> Result<ContainerPlan<'a>, String> {
        let env = search_path::resolve(&self.container, self.image.path.as_deref());
        let variables = Variables::of(&workload.spec, &Container { env, ..self.container.clone() })?;
        let expand = |texts: &[String]| texts.iter().map(|text| variables.expand(text)).collect::<Result<_, _>>();
        let requested_ulimits =
            variables.get(Ulimits::VARIABLE).map_or_else(|| self.container.ulimits.clone(), Ulimits::parse);
        let is_docker = workload.engine.profile().is_docker;
        let ulimits = workload.engine.default_ulimits.lock().grant(&requested_ulimits, is_docker, &workload.logs);
        Ok(ContainerPlan {
            spec: &workload.spec,
            container: &self.container,
            image: &self.image,
            limits: self.limits,
            ulimits,
            gpus: &self.gpus,
            mounts: &self.mounts,
            frozen: workload.frozen_volumes(),
            names: &workload.folder,
            variables: variables.to_engine(),
            command: expand(&self.container.command)?,
            args: expand(&self.container.args)?,
            program: &workload.program,
            namespace: workload.namespace(),
            digests: &self.digests,
            name_labels: workload.name_labels(),
            options: workload.data.options(),
            is_guest: workload.is_guest,
            grace: workload.grace,
        })
    }
}

fn not_started(id: &str, error: &Error) -> Ended {
    tracing::warn!(id, %error, "cannot start a container");
    let reason = format!("cannot start the container: {}", public_message(error));
    if is_refused_for_good(error) {
        Ended::Final(reason)
    } else {
        Ended::Failure(Reason::new(Cause::NotStarted, reason))
    }
}
