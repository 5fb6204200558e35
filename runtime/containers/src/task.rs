//! The task of one pod: prepares its images, namespace and volumes, runs its containers, and removes everything.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use driver::library::{self, Library, not_copied};
use driver::lifecycle::{Backoff, Ended, Restarts, backing_off};
use driver::network::Network;
use driver::pod::{Pull, content, limits};
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all, select_all};
use rear_proto::library::Reference;
use rear_proto::pod::Container;
use tokio_util::sync::CancellationToken;

use super::board::{Board, status};
use super::copying::Noting;
use super::credentials::credentials;
use super::devices::{self, Claim};
use super::disk::Excess;
use super::errors::{PullFailure, lost, public_message};
use super::images::Image;
use super::member::Member;
use super::names::PodNames;
use super::pod_folder;
use super::setup::{STARTED_AT, Setup};
use super::supervisor::Supervisor;
use super::volumes::{Storage, Volumes};
use super::workload::Workload;

/// Pause between two attempts to remove a container.
const REMOVAL_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Time limit for removing a pod.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);

/// The task of one pod.
pub(super) struct PodTask {
    pub(super) workload: Arc<Workload>,
    /// Arguments with which this program serves sockets in the folder that follows.
    pub(super) serve_args: Vec<String>,
    pub(super) network: Arc<dyn Network>,
    pub(super) library: Arc<dyn Library>,
    pub(super) backoff: Backoff,
}

/// A pod with its images.
struct Members {
    /// Whether the pod runs already, from before a restart of the node.
    is_adopted: AtomicBool,
    init: Vec<Arc<Member>>,
    containers: Vec<Arc<Member>>,
    volumes: Volumes,
}

impl Members {
    /// Returns the containers that start first.
    fn first(&self) -> &[Arc<Member>] {
        self.init.get(..1).unwrap_or(&self.containers)
    }
}

impl PodTask {
    /// Runs until the workload is stopped; then nothing of it is left on the engine. If the node stops, its containers run
    /// on for the next run.
    pub(super) async fn run_until_stopped(self) {
        let Workload { lifecycle, engine, spec, creations, .. } = &*self.workload;
        for container in spec.pod.all_containers() {
            engine.images.hold(&container.image).await;
        }
        let ended = tokio::select! {
            biased;
            () = lifecycle.stop_requested() => None,
            () = lifecycle.closing() => {
                creations.close();
                creations.wait().await;
                return lifecycle.report(Status::Stopped).await;
            }
            status = self.run() => Some(status),
        };
        // The engine completes pending creations: a container created after its removal would stay.
        creations.close();
        creations.wait().await;
        let keeps_data = || self.workload.keeps_data.load(Ordering::Relaxed);
        let Some(status) = ended else {
            self.stop().await;
            self.remove(!keeps_data()).await;
            return lifecycle.report(Status::Stopped).await;
        };
        // The owner learns the result before the containers are gone. A node that stops earlier learns it from them later.
        tokio::select! {
            biased;
            () = lifecycle.closing() => return lifecycle.report(Status::Stopped).await,
            () = self.stop() => lifecycle.report(status).await,
        }
        // Some volumes stay until the owner has confirmed the end.
        self.remove(false).await;
        tokio::select! {
            biased;
            () = lifecycle.stop_requested() => self.remove_volumes(!keeps_data()).await,
            // The next run removes the rest.
            () = lifecycle.closing() => {}
        }
        lifecycle.report(Status::Stopped).await;
    }

    /// Runs until the pod ends without a stop; returns the final status.
    async fn run(&self) -> Status {
        let Workload { spec, lifecycle, .. } = &*self.workload;
        lifecycle.report(Status::Starting).await;
        let mut retries = Restarts::new(Restart::OnFailure, self.backoff);
        let members = loop {
            match self.prepare().await {
                Ok(members) => break members,
                Err(ended) => {
                    if let Err(status) = self.back_off(&mut retries, ended).await {
                        return status;
                    }
                }
            }
        };
        let wall = spec.limits.wall;
        let too_long = async {
            match wall {
                Some(limit) => tokio::time::sleep(limit).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = too_long => {
                self.forget_start().await;
                let text = format!("exceeded its time limit of {:?}", wall.unwrap_or_default());
                Status::Failed { reason: Reason::new(Cause::TimeLimit, text) }
            }
            status = self.repeat(&members) => status,
        }
    }

    /// Marks the namespace as unusable before the pod is stopped: a run after a restart of the node must not take the stopped
    /// containers for ended ones.
    async fn forget_start(&self) {
        let Workload { spec, folder, .. } = &*self.workload;
        if let Err(error) = tokio::fs::write(folder.join(STARTED_AT), "").await {
            tracing::warn!(id = spec.id, %error, "cannot write a file of a pod");
        }
    }

    /// Gets the images, and plans the containers.
    async fn prepare(&self) -> Result<Members, Ended> {
        let spec = &self.workload.spec;
        let secrets =
            spec.pod.pull_secrets.iter().map(|number| content(spec, &rear_proto::pod::Value::Bundled(*number)));
        let secrets: Vec<_> = secrets.collect::<Result<_, _>>().map_err(Ended::Final)?;
        let (mut members, mut volumes) = (Vec::new(), Volumes::default());
        let engine = &self.workload.engine;
        let folders = self.workload.folder.parent().unwrap_or(&self.workload.folder);
        let Claim { devices: gpus, is_new } = self.workload.claims.take(engine, spec, folders).await?;
        let is_adopted = !is_new
            && engine.has(&engine.namespace(&spec.id), spec, true).await.map_err(lost)?
            && self.has_old_namespace().await?;
        let folders = library::folders(&spec.id, library::references(&spec.pod), &self.noting_library()).await?;
        for (number, container) in spec.pod.all_containers().enumerate() {
            let image = self.image(container, &secrets, is_adopted).await?;
            let mounts = volumes.mounts(spec, container, &image, &folders).map_err(Ended::Final)?;
            let name = engine.container(&spec.id, number);
            let is_there = is_adopted && engine.has(&name, spec, false).await.map_err(lost)?;
            let own_check = || image.check.clone().filter(|_| container.image_check);
            members.push(Arc::new(Member {
                container: Container {
                    readiness_probe: container.readiness_probe.clone().or_else(own_check),
                    ..container.clone()
                },
                is_adopted: AtomicBool::new(is_there),
                is_created: AtomicBool::new(false),
                name,
                limits: limits(spec, container),
                gpus: devices::of_container(spec, &gpus, number),
                image,
                mounts,
            }));
        }
        let kept = volumes.0.iter().enumerate().filter(|(_, volume)| volume.place == Storage::Kept);
        let _ = self.workload.kept_volumes.set(kept.map(|(number, _)| number).collect());
        let containers = members.split_off(spec.pod.init_containers.len());
        Ok(Members { is_adopted: AtomicBool::new(is_adopted), init: members, containers, volumes })
    }

    /// Returns whether the namespace is that of the node's earlier run. If its container was restarted meanwhile, the other
    /// containers are still in the namespace from before.
    async fn has_old_namespace(&self) -> Result<bool, Ended> {
        let Workload { spec, engine, folder, .. } = &*self.workload;
        if !pod_folder::is_whole(folder) {
            return Ok(false);
        }
        // Earlier versions have stored no time.
        let Ok(stored) = tokio::fs::read_to_string(folder.join(STARTED_AT)).await else { return Ok(true) };
        Ok(engine.started_at(&engine.namespace(&spec.id)).await.map_err(lost)?.unwrap_or_default() == stored)
    }

    fn noting_library(&self) -> Noting<'_> {
        Noting { library: &*self.library, logs: &self.workload.logs }
    }

    /// Gets an image from the customer's library.
    async fn library_image(&self, reference: &str, is_adopted: bool) -> Result<Image, Ended> {
        let Workload { spec, engine, logs, .. } = &*self.workload;
        if is_adopted && let Some(image) = engine.images.find(reference).await.map_err(lost)? {
            return Ok(image);
        }
        logs.note(&format!("copying {reference}"));
        let stored = self.noting_library().image(&spec.id, reference).await;
        let stored = stored.map_err(|refusal| not_copied(reference, &refusal))?;
        engine.images.load(reference, stored, logs).await.map_err(|error| {
            tracing::warn!(id = spec.id, %error, "cannot load an image");
            if let failure @ (PullFailure::NoRoom | PullFailure::TooLarge) = PullFailure::of(&error) {
                return failure.end(reference, spec);
            }
            let reason = format!("cannot load image '{reference}': {}", public_message(&error));
            Ended::Failure(Reason::new(Cause::NotStarted, reason))
        })
    }

    async fn image(&self, container: &Container, secrets: &[Vec<u8>], is_adopted: bool) -> Result<Image, Ended> {
        let image = if Reference::is_one(&container.image) {
            self.library_image(&container.image, is_adopted).await?
        } else {
            self.registry_image(container, secrets, is_adopted).await?
        };
        if container.non_root && container.user.unwrap_or(u32::from(!image.is_root)) == 0 {
            let reason = format!("image '{}' runs as root, which the pod forbids: set a user id", container.image);
            return Err(Ended::Final(reason));
        }
        Ok(image)
    }

    async fn registry_image(
        &self,
        container: &Container,
        secrets: &[Vec<u8>],
        is_adopted: bool,
    ) -> Result<Image, Ended> {
        let Workload { spec, engine, logs, .. } = &*self.workload;
        let reference = &container.image;
        let pull = match (is_adopted || spec.local_images.contains(reference), container.always_pull) {
            (true, _) => Pull::IfMissing,
            (false, true) => Pull::Always,
            (false, false) => spec.pull,
        };
        if is_adopted && let Some(image) = engine.images.find(reference).await.map_err(lost)? {
            return Ok(image);
        }
        let prepared = engine.images.prepare(reference, pull, credentials(reference, secrets), logs).await;
        prepared.map_err(|error| {
            tracing::warn!(id = spec.id, %error, "cannot get an image");
            PullFailure::of(&error).end(reference, spec)
        })
    }

    /// Runs the pod, again in a new namespace if the engine loses that or the pod has filled the disk.
    async fn repeat(&self, members: &Members) -> Status {
        let mut restarts = Restarts::new(Restart::OnFailure, self.backoff);
        loop {
            let ended = match self.run_once(members).await {
                Ok(status) => return status,
                Err(ended) => ended,
            };
            if let Err(status) = self.back_off(&mut restarts, ended).await {
                return status;
            }
        }
    }

    /// Waits until the next attempt.
    ///
    /// # Errors
    /// The final status, if there is none.
    async fn back_off(&self, restarts: &mut Restarts, ended: Ended) -> Result<(), Status> {
        let Workload { lifecycle, logs, engine, needs_room, .. } = &*self.workload;
        let (reason, after) = restarts.next(ended, Duration::ZERO)?;
        logs.note(reason.text());
        lifecycle.report(backing_off(reason, after)).await;
        tokio::time::sleep(after).await;
        if needs_room.swap(false, Ordering::Relaxed) {
            engine.disk.until(true).await;
        }
        lifecycle.report(Status::Starting).await;
        Ok(())
    }

    /// Runs the pod in one namespace; `Err` if that could not be created or has ended, or the pod has filled the disk.
    async fn run_once(&self, members: &Members) -> Result<Status, Ended> {
        let Workload { spec, engine, folder, logs, .. } = &*self.workload;
        let is_adopted = members.is_adopted.swap(false, Ordering::Relaxed);
        let names = PodNames::new(Arc::clone(spec), Arc::clone(&self.network), folder.clone(), Arc::clone(logs));
        let ((volumes, started_at), mut names) =
            tokio::try_join!(self.start_namespace(members, is_adopted), names.map(Ok))?;
        let volumes = Arc::new(volumes);
        self.workload.open_account(is_adopted).await;
        names.publish().await.map_err(|error| {
            tracing::warn!(id = spec.id, %error, "cannot set the names of a pod");
            Ended::Failure(Reason::new(
                Cause::NotStarted,
                "this node cannot set names in the network namespace of containers",
            ))
        })?;
        let namespace = engine.namespace(&spec.id);
        let on_disk = members.volumes.0.iter().enumerate().filter(|(_, volume)| volume.is_on_disk());
        let on_disk: Vec<_> = on_disk.map(|(number, _)| number).collect();
        let loss = |text| Err(Ended::Failure(Reason::new(Cause::Lost, text)));
        let excess = tokio::select! {
            excess = self.workload.until_excess(&on_disk) => excess,
            status = self.run_containers(members, &volumes) => return Ok(status),
            _ = engine.wait(&namespace, started_at.as_deref()) => {
                return loss("the container engine lost the network namespace");
            }
            () = names.follow() => return loss("the names of other workloads ended"),
        };
        if excess == Excess::Floor {
            tracing::warn!(id = spec.id, "stopping a pod to make room on the disk of the container engine");
            self.workload.needs_room.store(true, Ordering::Relaxed);
        }
        self.evict(members, excess.reason()).await
    }

    /// Creates the volumes, and a new namespace unless the pod `is_adopted`. Returns the names of the volumes, and the time at
    /// which the namespace has started. This continues if the caller is dropped, as the engine does.
    async fn start_namespace(
        &self,
        members: &Members,
        is_adopted: bool,
    ) -> Result<(Vec<String>, Option<String>), Ended> {
        let Workload { spec, engine, creations, .. } = &*self.workload;
        if !is_adopted {
            self.clear(members).await?;
        }
        let planned = &members.volumes.0;
        let mut volumes = Vec::new();
        for volume in planned {
            volumes.push(engine.create_volume(&spec.id, volume).await.map_err(lost)?);
        }
        if is_adopted {
            return Ok((volumes, engine.started_at(&engine.namespace(&spec.id)).await.map_err(lost)?));
        }
        // An engine checks and fills the volumes of a container when it creates that.
        let can_be_early = planned.is_empty();
        let setup = Setup {
            workload: Arc::clone(&self.workload),
            serve_args: self.serve_args.clone(),
            volumes: volumes.clone(),
            preparations: planned.iter().filter_map(|volume| volume.preparation.clone()).collect(),
            seeds: planned.iter().filter_map(|volume| volume.seed.clone()).collect(),
            early: if can_be_early { members.first().to_vec() } else { Vec::new() },
        };
        let started = creations.spawn(setup.run()).await;
        Ok((volumes, started.unwrap_or_else(|error| Err(Ended::Final(error.to_string())))?))
    }

    const fn supervisor<'a>(
        &'a self,
        member: &'a Arc<Member>,
        volumes: &'a Arc<Vec<String>>,
        board: Option<(&'a Board, usize)>,
        restart: Restart,
    ) -> Supervisor<'a> {
        Supervisor { workload: &self.workload, member, volumes, board, restart, backoff: self.backoff }
    }

    async fn run_containers(&self, members: &Members, volumes: &Arc<Vec<String>>) -> Status {
        let Workload { spec, lifecycle, .. } = &*self.workload;
        // An init container that fails may try again, even if the others restart for ever.
        let init_restart = if spec.restart == Restart::Never { Restart::Never } else { Restart::OnFailure };
        let mut sidecars = Vec::new();
        // Init containers may be gone from the engine, but they must not run again beside the others.
        let is_initialised = members.containers.iter().any(|member| member.is_adopted.load(Ordering::Relaxed));
        for member in &members.init {
            if is_initialised && !member.container.sidecar {
                continue;
            }
            let started = CancellationToken::new();
            if !member.container.sidecar {
                let init = self.supervisor(member, volumes, None, init_restart);
                let result = tokio::select! {
                    result = init.run(&started) => result,
                    ended = first_end(&mut sidecars) => ended,
                };
                if let Err(reason) = result {
                    return Status::Failed { reason };
                }
                continue;
            }
            let sidecar = self.supervisor(member, volumes, None, Restart::Always);
            let ready = started.clone();
            sidecars.push(Box::pin(async move { sidecar.run(&started).await }));
            tokio::select! {
                Err(reason) = first_end(&mut sidecars) => return Status::Failed { reason },
                () = ready.cancelled() => {}
            }
        }
        let board = Board::new(members.containers.len());
        let containers = members.containers.iter().enumerate().map(|(number, member)| {
            let supervisor = self.supervisor(member, volumes, Some((&board, number)), spec.restart);
            async move { supervisor.run(&CancellationToken::new()).await }
        });
        let reporting = async {
            let (mut states, mut last) = (board.follow(), Status::Starting);
            loop {
                let status = status(&states.borrow_and_update());
                if status != last && !status.has_ended() {
                    lifecycle.report(status.clone()).await;
                    last = status;
                }
                if states.changed().await.is_err() {
                    return;
                }
            }
        };
        let all = join_all(containers);
        let sidecars = async {
            join_all(sidecars).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            _ = all => {}
            () = reporting => {}
            () = sidecars => {}
        }
        status(&board.follow().borrow())
    }

    /// Ends a run for a limit on the disk. The containers get no time to stop, in which they could write on.
    async fn evict(&self, members: &Members, reason: Reason) -> Result<Status, Ended> {
        let Workload { spec, engine, .. } = &*self.workload;
        if spec.restart != Restart::Never {
            self.forget_start().await;
        }
        join_all(members.init.iter().chain(&members.containers).map(|it| engine.stop(&it.name, Duration::ZERO))).await;
        if spec.restart == Restart::Never {
            return Ok(Status::Failed { reason });
        }
        // The space must be free during the pause before the next run.
        self.workload.measure_kept().await;
        self.clear(members).await?;
        Err(Ended::Failure(reason))
    }

    /// Removes the containers of the last run, and all volumes that don't survive restarts.
    async fn clear(&self, members: &Members) -> Result<(), Ended> {
        let Workload { spec, engine, .. } = &*self.workload;
        for member in members.init.iter().chain(&members.containers) {
            member.is_adopted.store(false, Ordering::Relaxed);
            member.is_created.store(false, Ordering::Relaxed);
            // Podman removes no namespace while a container uses it.
            engine.remove(&member.name).await.map_err(lost)?;
        }
        engine.remove(&engine.namespace(&spec.id)).await.map_err(lost)?;
        self.remove_volumes(false).await;
        Ok(())
    }

    /// Asks all containers to stop, and waits at most for the grace period, which may become shorter meanwhile.
    async fn stop(&self) {
        let Workload { spec, engine, lifecycle, .. } = &*self.workload;
        let mut order = lifecycle.stop_order();
        loop {
            let own = self.workload.grace;
            let grace = order.borrow_and_update().map_or(own, |ordered| ordered.min(own));
            let containers = spec.pod.all_containers().enumerate().map(|(number, container)| {
                let name = engine.container(&spec.id, number);
                async move { super::supervisor::stop(engine, &name, container, grace).await }
            });
            tokio::select! {
                _ = join_all(containers) => return,
                _ = order.changed() => {}
            }
        }
    }

    /// Removes everything of the pod; `all`: also volumes that survive restarts.
    async fn remove(&self, all: bool) {
        let Workload { spec, engine, folder, .. } = &*self.workload;
        if !all {
            self.workload.measure_kept().await;
        }
        let containers = (0..spec.pod.all_containers().count()).map(|number| engine.container(&spec.id, number));
        let names: Vec<_> = containers.chain([engine.namespace(&spec.id)]).collect();
        let removal = async {
            for name in names {
                while let Err(error) = engine.remove(&name).await {
                    tracing::debug!(name, %error, "cannot remove a container yet");
                    tokio::time::sleep(REMOVAL_RETRY_PAUSE).await;
                }
            }
            for container in spec.pod.all_containers() {
                engine.images.release(&container.image).await;
            }
        };
        if tokio::time::timeout(REMOVAL_TIMEOUT, removal).await.is_err() {
            tracing::warn!(id = spec.id, "cannot remove a pod; the next start of the node tries again");
        }
        self.remove_volumes(all).await;
        let _ = tokio::fs::remove_dir_all(folder).await;
    }

    async fn remove_volumes(&self, all: bool) {
        let id = &self.workload.spec.id;
        if let Err(error) = self.workload.engine.remove_volumes(|owner| owner == id, all).await {
            tracing::warn!(id, %error, "cannot remove the volumes of a pod");
        }
        let kept = if all { 0 } else { self.workload.kept_bytes.load(Ordering::Relaxed) };
        self.workload.engine.disk.accounts().stopped(id, kept);
    }
}

/// Waits until one of the sidecars has ended for good, which it only does if it can't start.
async fn first_end(sidecars: &mut [BoxFuture<'_, Result<(), Reason>>]) -> Result<(), Reason> {
    if sidecars.is_empty() {
        return std::future::pending().await;
    }
    select_all(sidecars).await.0
}
