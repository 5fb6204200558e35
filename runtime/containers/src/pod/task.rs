//! The task of one pod: starts its namespace, runs its containers, and in the end leaves only its data.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::ContainerCreateBody;
use driver::clock::now;
use driver::data::ContainerFiles;
use driver::library::Library;
use driver::lifecycle::{Ended, RestartTimes, Restarts, backing_off};
use driver::network::Network;
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all, select_all};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::Workload;
use super::board::{Board, State, status};
use super::current_runs::CurrentRuns;
use super::planning::{Members, Planner};
use super::setup::Setup;
use crate::container::supervisor::Supervisor;
use crate::container::{Member, interruptions, settings};
use crate::disk::Excess;
use crate::engine::Admission;
use crate::engine::errors::lost;
use crate::engine::parts::Parts;
use crate::namespace::pod_folder;
use crate::network::names::{Connections, PodNames};
use crate::network::neighbours::Routes;
use crate::volumes::Storage;
use crate::volumes::notes::Note;

/// How long a node that shuts down waits for pods that are stopping. They then have the rest of their grace period without it.
pub(crate) const CLOSING_TIMEOUT: Duration = Duration::from_secs(10);
/// How long restoring the network of a pod may delay its stop. It takes a few calls on this machine.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The task of one pod.
pub(crate) struct PodTask {
    pub(crate) workload: Arc<Workload>,
    /// Arguments with which this program serves sockets in the folder that follows.
    pub(crate) serve_args: Vec<String>,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) library: Arc<dyn Library>,
    pub(crate) backoff: RestartTimes,
    pub(crate) current: Arc<CurrentRuns>,
    /// Carries the pod's outgoing connections. It outlives a run, because programs need them to shut down cleanly.
    pub(crate) connections: Mutex<Option<Connections>>,
}

impl PodTask {
    /// Runs until the workload is stopped. If the node stops, its containers run on for the next run.
    pub(crate) async fn run_until_stopped(self) {
        let Workload { lifecycle, engine, spec, creations, .. } = &*self.workload;
        for container in spec.pod.all_containers() {
            engine.images.hold(&container.image).await;
        }
        if self.workload.spec.options.only_reconnects
            && tokio::time::timeout(RECONNECT_TIMEOUT, self.reconnect()).await.is_err()
        {
            tracing::warn!(id = spec.id, "cannot restore the network of a pod in time for its shutdown");
        }
        let ended = tokio::select! {
            biased;
            () = lifecycle.stop_requested() => None,
            () = lifecycle.closing() => {
                creations.close();
                creations.wait().await;
                return lifecycle.report(Status::Stopped).await;
            }
            status = self.run(), if !self.workload.spec.options.only_reconnects => Some(status),
        };
        // The engine completes pending creations: a container created after its removal would stay.
        creations.close();
        creations.wait().await;
        tokio::select! {
            () = self.finish(ended) => {}
            () = lifecycle.closing().then(|()| tokio::time::sleep(CLOSING_TIMEOUT)) => {}
        }
        lifecycle.report(Status::Stopped).await;
    }

    /// Carries the connections of a pod that is still running from an earlier run of the node.
    async fn reconnect(&self) {
        let Workload { spec, engine, .. } = &*self.workload;
        drop(engine.admission.subscribe().wait_for(|admission| *admission > Admission::None).await);
        let mut names = self.names().await;
        match names.publish().await {
            Ok(()) => *self.connections.lock() = Some(names.carry_on()),
            Err(error) => tracing::debug!(id = spec.id, %error, "cannot restore the network of a pod"),
        }
    }

    async fn names(&self) -> PodNames {
        let Workload { spec, folder, logs, .. } = &*self.workload;
        let neighbours = Box::new(Routes::new(spec.id.clone(), Arc::clone(&self.current)));
        PodNames::new(Arc::clone(spec), Arc::clone(&self.network), neighbours, folder.clone(), Arc::clone(logs)).await
    }

    /// Closes the connections of a pod that has `used` this much of its grace period.
    async fn drain(&self, used: Duration) {
        let Some(connections) = self.connections.lock().take() else { return };
        connections.outgoing.drain(&self.workload.lifecycle, self.workload.grace, used, &self.workload.logs).await;
    }

    /// Stops a pod that has `ended` by itself, or whose stop was requested.
    async fn finish(&self, ended: Option<Status>) {
        let Workload { lifecycle, spec, folder, left, reading, .. } = &*self.workload;
        if let Some(status) = &ended {
            let stopped = Box::pin(self.workload.stop_with_output());
            // The owner learns the result before the containers are gone. A node that stops earlier learns it from them later.
            tokio::select! {
                biased;
                () = lifecycle.closing() => return,
                () = stopped.then(|()| self.drain(Duration::ZERO)) => lifecycle.report(status.clone()).await,
            }
        } else {
            pod_folder::forget_start(folder).await;
            let since = now();
            Box::pin(self.workload.stop_with_output()).await;
            self.drain(now() - since).await;
        }
        self.workload.keep_written_files().await;
        // If the namespace is gone, the size from its start must not pass for the final one.
        self.workload.kept_bytes.send_replace(None);
        self.workload.settle_account().await;
        let released = {
            let _turn = reading.lock().await;
            self.release().await
        };
        self.workload.release_inputs().await;
        match released {
            // The data of an ended pod may change until its stop.
            Ok(parts) if ended.is_some() && parts.has_data() => {}
            Ok(parts) => drop(left.set(parts)),
            Err(error) => tracing::warn!(id = spec.id, %error, "cannot remove the containers of an ended pod yet"),
        }
        tokio::select! {
            () = lifecycle.stop_requested() => {}
            () = lifecycle.closing() => {}
        }
    }

    /// Runs until the pod ends without a stop; returns the final status.
    async fn run(&self) -> Status {
        let Workload { spec, lifecycle, folder, data, .. } = &*self.workload;
        lifecycle.report(Status::Starting).await;
        let mut retries = Restarts::new(Restart::OnFailure, self.backoff);
        let planner = Planner { workload: &self.workload, library: &*self.library, mismatches: 0.into() };
        let members = loop {
            match planner.plan().await {
                Ok(members) => break members,
                Err(ended) => {
                    if let Err(status) = self.back_off(&mut retries, ended).await {
                        return status;
                    }
                }
            }
        };
        if members.was_stopped && !data.resumes(spec.restart) {
            return Status::Failed { reason: interruptions::stopped() };
        }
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
                pod_folder::forget_start(folder).await;
                let text = format!("exceeded its time limit of {:?}", wall.unwrap_or_default());
                Status::Failed { reason: Reason::new(Cause::TimeLimit, text) }
            }
            status = self.repeat(&members) => status,
        }
    }

    /// Runs the pod, again in a new namespace if the engine loses that or the pod has filled the disk.
    async fn repeat(&self, members: &Members) -> Status {
        let mut restarts = Restarts::new(Restart::OnFailure, self.backoff);
        loop {
            let ended = match Box::pin(self.run_once(members)).await {
                Ok(status) => return status,
                Err(ended) => ended,
            };
            self.connections.lock().take();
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
        let _ = tokio::time::timeout(after, self.workload.until_budget_grows()).await;
        self.workload.until_admitted(self.backoff).await;
        if needs_room.swap(false, Ordering::Relaxed) {
            engine.disk.until(true).await;
        }
        lifecycle.report(Status::Starting).await;
        Ok(())
    }

    /// Runs the pod in one namespace; `Err` if that could not be created or has ended, or the pod has filled the disk.
    async fn run_once(&self, members: &Members) -> Result<Status, Ended> {
        let Workload { spec, data, .. } = &*self.workload;
        let is_adopted = members.is_adopted.swap(false, Ordering::Relaxed);
        let names = self.names();
        let ((volumes, started_at), mut names) =
            tokio::try_join!(self.start_namespace(members, is_adopted), names.map(Ok))?;
        let volumes = Arc::new(volumes);
        Box::pin(self.workload.measure_except(&volumes, &self.serve_args)).await;
        self.workload.open_account(is_adopted).await?;
        names.publish().await.map_err(|error| {
            tracing::warn!(id = spec.id, %error, "cannot set up the host names that a pod can resolve");
            Ended::Failure(Reason::new(
                Cause::NotStarted,
                "this node cannot set up host names in the network namespace of containers",
            ))
        })?;
        let namespace = self.workload.namespace();
        *self.connections.lock() = Some(names.carry_on());
        let excess = tokio::select! {
            excess = self.workload.until_excess() => excess,
            status = self.run_containers(members, &volumes) => {
                // The owner must know of the data before it learns of the end.
                if self.workload.keep_written_files().await {
                    self.report_volumes().await;
                }
                return Ok(status);
            }
            _ = self.workload.wait(&namespace, started_at.as_deref()) => {
                let reason = interruptions::stopped();
                return if data.resumes(spec.restart) { Err(Ended::Failure(reason)) } else { Ok(Status::Failed { reason }) };
            }
            () = self.follow_lifetimes() => unreachable!("it follows them for ever"),
        };
        if excess == Excess::Floor {
            tracing::warn!(id = spec.id, "stopping a pod to make room on the disk of the container engine");
            self.workload.needs_room.store(true, Ordering::Relaxed);
        }
        self.evict(members, excess).await
    }

    /// Creates the volumes, and a new namespace unless the pod `is_adopted`. Returns the names of the volumes, and the time at
    /// which the namespace has started. This continues if the caller is dropped, as the engine does.
    async fn start_namespace(
        &self,
        members: &Members,
        is_adopted: bool,
    ) -> Result<(Vec<String>, Option<String>), Ended> {
        let Workload { engine, creations, .. } = &*self.workload;
        let planned = self.workload.planned();
        let volumes = self.workload.volume_names(|_| true);
        if is_adopted {
            self.workload.adopt_seeds().await;
            // Its client was connected to the node's earlier run.
            engine.remove_one_off(&self.workload.spec.id).await;
            self.report_volumes().await;
            return Ok((volumes, engine.started_at(&self.workload.namespace()).await.map_err(lost)?));
        }
        let settings = self.clear(members).await.map_err(lost)?;
        if let Err(ended) = self.create_volumes().await {
            // This tells the owner which volumes still exist.
            Box::pin(self.workload.measure_except(&[], &self.serve_args)).await;
            self.workload.report_usage();
            return Err(ended);
        }
        // An engine checks and fills the volumes of a container when it creates that.
        // The control group of a guest depends on that of its running namespace.
        let can_be_early = planned.is_empty() && !self.workload.is_guest;
        let setup = Setup {
            workload: Arc::clone(&self.workload),
            settings,
            preparations: planned.iter().filter_map(|volume| volume.preparation.clone()).collect(),
            early: if can_be_early { members.first().to_vec() } else { Vec::new() },
        };
        let started = creations.spawn(setup.run()).await;
        Ok((volumes, started.unwrap_or_else(|error| Err(Ended::Final(error.to_string())))?))
    }

    /// Creates the volumes that are new, unless an expected one is missing or incomplete.
    async fn create_volumes(&self) -> Result<(), Ended> {
        let workload @ Workload { spec, engine, data, logs, .. } = &*self.workload;
        let locks = engine.locks.of(&workload.folder);
        let _turn = locks.volumes.lock().await;
        let with_note =
            |note| workload.volume_names(|volume| engine.has_note(&spec.id, &engine.volume(&spec.id, volume), note));
        if !with_note(Note::Incomplete).is_empty() {
            let text = "a copy into one of the service's volumes has not finished: stop the service, and then repeat \
                the copy or delete the volume";
            return Err(Ended::Failure(Reason::new(Cause::NotStarted, text)));
        }
        if !with_note(Note::Staged).is_empty() {
            let discarding = Box::pin(engine.discard_staged(&spec.id, &workload.program, &self.serve_args));
            discarding.await.map_err(|error| lost(error.into()))?;
        }
        let deleted = with_note(Note::Deleted);
        if workload.planned().iter().any(|volume| workload.is_persistent(volume)) {
            let declared = workload.volume_names(|volume| volume.place == Storage::Kept);
            let of_images =
                workload.volume_names(|volume| volume.place == Storage::Disk && workload.is_persistent(volume));
            let mut existing = workload.parts().await.map_err(lost)?.persistent;
            workload.prepare_records(&existing).map_err(|error| lost(error.into()))?;
            existing.extend(deleted.iter().cloned());
            data.check(&declared, &of_images, &existing)?;
            if existing.iter().any(|name| !declared.contains(name) && !of_images.contains(name)) {
                logs.note(
                    "this workload no longer uses one of its earlier volumes. That volume has been kept, and still \
                     counts towards the disk limit: see `tombolo volume list`",
                );
            }
        }
        for volume in workload.planned() {
            engine.create_volume(&spec.id, volume, workload.is_persistent(volume)).await.map_err(lost)?;
        }
        for name in &deleted {
            engine.store_note(&spec.id, name, Note::Deleted, None).await.map_err(|error| lost(error.into()))?;
        }
        self.report_volumes().await;
        Ok(())
    }

    async fn report_volumes(&self) {
        let workload @ Workload { spec, engine, .. } = &*self.workload;
        for volume in
            workload.planned().iter().filter(|volume| workload.is_persistent(volume) || volume.is_single_file())
        {
            if let Err(error) = engine.describe_volume(&spec.id, &volume.key, volume.size(&spec.pod)).await {
                tracing::warn!(id = spec.id, %error, "cannot save a pod's state in the data directory");
            }
        }
        let volumes = workload.volume_names(|volume| workload.is_persistent(volume));
        workload.data.found(volumes.into_iter().collect(), &workload.lifecycle).await;
        workload.data.found_files(!workload.unwritten_files().is_empty(), &workload.lifecycle).await;
    }

    /// Reports the volumes that become persistent while the pod runs.
    async fn follow_lifetimes(&self) {
        let mut options = self.workload.data.follow();
        loop {
            self.report_volumes().await;
            tokio::select! {
                _ = options.changed() => {}
                () = self.workload.until_file_is_written() => {}
            }
        }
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
        let _published = self.current.publish(&self.workload, members, volumes);
        let policy = |member: &Member| member.container.restart.unwrap_or(spec.restart);
        let is_service = |member: &Member| member.container.sidecar && member.container.restart.is_some();
        let services = members.init.iter().filter(|member| is_service(member)).count();
        let board = Board::new(members.containers.len() + services);
        let mut service_numbers = members.containers.len()..;
        let mut sidecars = Vec::new();
        // Init containers may be gone from the engine, but they must not run again beside the others.
        let is_initialised = members.containers.iter().any(|member| member.is_adopted.load(Ordering::Relaxed));
        for member in &members.init {
            if is_initialised && !member.container.sidecar {
                continue;
            }
            let started = CancellationToken::new();
            if !member.container.sidecar {
                // An init container that fails may try again, even if the others restart for ever.
                let restart = if policy(member).after_failure() { Restart::OnFailure } else { policy(member) };
                let init = self.supervisor(member, volumes, None, restart);
                let result = tokio::select! {
                    result = init.run(&started) => result,
                    ended = first_end(&mut sidecars) => ended,
                };
                if let Err(reason) = result {
                    return Status::Failed { reason };
                }
                continue;
            }
            let place = is_service(member).then(|| service_numbers.next()).flatten().map(|number| (&board, number));
            let sidecar = self.supervisor(member, volumes, place, member.container.restart.unwrap_or(Restart::Always));
            let ready = started.clone();
            sidecars.push(run_sidecar(sidecar, started, is_initialised).boxed());
            tokio::select! {
                Err(reason) = first_end(&mut sidecars) => return Status::Failed { reason },
                () = ready.cancelled() => {}
            }
        }
        let containers = members.containers.iter().enumerate().map(|(number, member)| {
            let supervisor = self.supervisor(member, volumes, Some((&board, number)), policy(member));
            let board = &board;
            async move {
                // A container that has ended can start again while others run.
                loop {
                    let _ = supervisor.run(&CancellationToken::new()).await;
                    member.until_restart().await;
                    board.set(number, State::Starting);
                }
            }
        });
        let reporting = async {
            let mut states = board.follow();
            let mut last = Status::Starting;
            loop {
                let status = status(&states.borrow_and_update());
                if status.has_ended() {
                    return;
                }
                if status != last {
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
    async fn evict(&self, members: &Members, excess: Excess) -> Result<Status, Ended> {
        let Workload { spec, engine, folder, data, .. } = &*self.workload;
        let reason = excess.reason(&self.workload);
        let runs_again =
            if excess == Excess::Floor { data.resumes(spec.restart) } else { spec.restart.after_failure() };
        if runs_again {
            pod_folder::forget_start(folder).await;
        }
        join_all(
            members.init.iter().chain(&members.containers).map(|member| engine.stop(&member.name, Duration::ZERO)),
        )
        .await;
        if !runs_again {
            return Ok(Status::Failed { reason });
        }
        if excess != Excess::Floor && !spec.pod.has_worker() {
            data.note_kill(format!("it was killed: {}", reason.text()));
        }
        // Scratch space must be free during the pause before the next run.
        self.workload.settle_account().await;
        self.clear(members).await.map_err(lost)?;
        Err(Ended::Failure(reason))
    }

    /// Ends the last run, and removes what doesn't survive a restart. Returns the settings for the namespace's container, unless
    /// the last one has stayed.
    async fn clear(&self, members: &Members) -> Result<Option<ContainerCreateBody>, Error> {
        let Workload { spec, engine, folder, program, claims, reading, .. } = &*self.workload;
        for member in members.all() {
            member.is_adopted.store(false, Ordering::Relaxed);
            member.is_created.store(false, Ordering::Relaxed);
        }
        let parts = self.workload.parts().await?;
        pod_folder::forget_start(folder).await;
        if parts.has_data() {
            // Its programs may still be saving.
            self.workload.stop().await;
            for name in &parts.running {
                engine.stop(name, Duration::ZERO).await?;
            }
        }
        if let Ok(_turn) = reading.try_lock() {
            for name in &parts.readers {
                engine.remove(name).await?;
            }
        }
        let gpus = claims.of(&spec.id).await;
        let server = settings::server(program, &self.serve_args, folder, &self.workload.volume_names(|_| true));
        let mut settings = engine.namespace_settings(spec, &gpus, server);
        self.workload.mount_for_seeds(&mut settings);
        settings.labels.get_or_insert_default().extend(self.workload.name_labels());
        let has_stayed = self.workload.remove_outdated(parts, &members.all(), &settings).await?;
        Ok((!has_stayed).then_some(settings))
    }

    /// Removes everything of the pod except its data.
    async fn release(&self) -> Result<Parts, Error> {
        let Workload { spec, engine, grace, lifecycle, .. } = &*self.workload;
        let grace = lifecycle.stop_order().borrow().map_or(*grace, |ordered| ordered.min(*grace));
        engine.release(&spec.id, self.workload.parts().await?, grace, ContainerFiles::Keep).await
    }
}

/// Runs a sidecar unless it can't start. A compose service may exit while the rest of its pod keeps running.
async fn run_sidecar(sidecar: Supervisor<'_>, started: CancellationToken, is_initialised: bool) -> Result<(), Reason> {
    loop {
        let result = sidecar.run(&started).await;
        let Some((board, number)) = sidecar.board else { return result };
        let container = &sidecar.member.container;
        if !is_initialised && !started.is_cancelled() && container.startup_probe.is_some() {
            result?;
            let text = format!("container '{}' has exited before it became healthy", container.name);
            return Err(Reason::new(Cause::Exited(0), text));
        }
        started.cancel();
        sidecar.member.until_restart().await;
        board.set(number, State::Starting);
    }
}

/// Waits until one of the sidecars has ended for good, which it only does if it can't start.
async fn first_end(sidecars: &mut [BoxFuture<'_, Result<(), Reason>>]) -> Result<(), Reason> {
    if sidecars.is_empty() {
        return std::future::pending().await;
    }
    select_all(sidecars).await.0
}
