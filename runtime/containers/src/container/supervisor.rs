//! One container of a pod: starts, probes and restarts it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bollard::errors::Error;
use driver::clock::now;
use driver::lifecycle::{Ended, RestartTimes, Restarts};
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use rear_proto::pod::{Container, Mount, PreStop, SeedSource};
use tokio_util::sync::CancellationToken;

use super::log_position::LogPosition;
use super::probes::Probed;
use super::{Member, Purpose, interruptions};
use crate::cpu::priority::Priority;
use crate::engine::errors::lost;
use crate::engine::{Exit, time};
use crate::namespace::pod_folder;
use crate::pod::Workload;
use crate::pod::board::{Board, State};
use crate::usage::memory_kills::KillWatch;

/// Exit code of a container that could not start in a pod that has run, as in Kubernetes.
const START_ERROR: i32 = 128;
/// Least time for a program to stop, also if its `preStop` has used up the grace period.
const MIN_GRACE: Duration = Duration::from_secs(2);

/// Runs one container.
pub(crate) struct Supervisor<'a> {
    pub(crate) workload: &'a Arc<Workload>,
    pub(crate) member: &'a Arc<Member>,
    /// Names of the pod's volumes in the engine.
    pub(crate) volumes: &'a Arc<Vec<String>>,
    /// Where it reports its state, and its number there; `None` for init containers.
    pub(crate) board: Option<(&'a Board, usize)>,
    pub(crate) restart: Restart,
    pub(crate) backoff: RestartTimes,
}

impl Supervisor<'_> {
    /// Runs the container until it has ended for good; `Err` with the reason if it failed. `started` is cancelled when it
    /// runs for the first time.
    pub(crate) async fn run(&self, started: &CancellationToken) -> Result<(), Reason> {
        let mut restarts = Restarts::new(self.restart, self.backoff);
        let mut is_reported =
            self.member.is_adopted.load(Ordering::Relaxed) && self.workload.folder.join(self.report_marker()).exists();
        if !self.member.is_adopted.load(Ordering::Relaxed) && self.workload.keeps_files() {
            let prefix = self.workload.log_prefix(&self.member.container.name);
            self.workload.save_start_of_output(&self.member.name, &prefix).await;
        }
        let result = loop {
            let since = now();
            let was_reported = std::mem::take(&mut is_reported);
            self.member.wants_restart.send_replace(false);
            let next = match self.run_once(started, Purpose::Run).await {
                _ if *self.member.wants_restart.borrow() => continue,
                // The failure is the task's, and the borrower learns of it from the task's result.
                Ended::Failure(reason) if self.salvage_task(&reason, started).await => continue,
                Ended::Failure(reason) if self.resumes_after(&reason).await => {
                    Ok((reason, restarts.pause(now() - since)))
                }
                ended => restarts.next(ended, now() - since),
            };
            match next {
                // The borrower would count this failure twice.
                Ok(_) if was_reported => self.report(State::Starting),
                Ok((reason, after)) => {
                    let reason = self.named(reason);
                    self.note(reason.text());
                    pod_folder::mark(&self.workload.folder, &self.report_marker()).await;
                    self.report(State::BackingOff { reason, after });
                    let _ = tokio::time::timeout(after, self.member.until_restart()).await;
                    self.report(State::Starting);
                }
                Err(Status::Failed { mut reason }) => {
                    if self.workload.has_run.load(Ordering::Relaxed) && reason.cause == Some(Cause::NotStarted) {
                        reason.cause = Some(Cause::Exited(START_ERROR));
                    }
                    let reason = self.named(reason);
                    // The pod may keep running, in which case its status doesn't show this failure.
                    if self.member.container.restart.is_some() && self.workload.spec.pod.all_containers().count() > 1 {
                        self.note(reason.text());
                    }
                    break Err(reason);
                }
                Err(_) => break Ok(()),
            }
        };
        self.report(State::Ended(result.clone()));
        result
    }

    /// Returns the name of the file that tells a restarted node that it has already reported the container's latest exit.
    fn report_marker(&self) -> String {
        format!("{}.reported", self.member.name)
    }

    /// Has a worker that was killed for lack of memory store the result of its task. Returns whether there is such a result.
    async fn salvage_task(&self, reason: &Reason, started: &CancellationToken) -> bool {
        self.member.container.worker
            && reason.cause == Some(Cause::OutOfMemory)
            && matches!(self.run_once(started, Purpose::Salvage).await, Ended::Success)
    }

    /// Returns whether the provider has caused a failure, and the container runs again whatever its policy.
    async fn resumes_after(&self, reason: &Reason) -> bool {
        let Workload { data, engine, .. } = &**self.workload;
        // No container can start while the engine or the namespace is down.
        (data.options().resumes || self.restart == Restart::OnInterruption)
            && (reason.cause == Some(Cause::Lost) || !engine.runs(&self.workload.namespace()).await)
    }

    fn note(&self, text: &str) {
        self.workload.logs.note(&(self.workload.log_prefix(&self.member.container.name) + text));
    }

    fn report(&self, state: State) {
        if let Some((board, number)) = self.board {
            board.set(number, state);
        }
    }

    /// Adds the container's name to a reason, if the pod has several.
    fn named(&self, reason: Reason) -> Reason {
        let is_only = self.workload.spec.pod.all_containers().count() == 1;
        let name = &self.member.container.name;
        if is_only { reason } else { reason.reworded(|text| format!("container '{name}': {text}")) }
    }

    async fn run_once(&self, started: &CancellationToken, purpose: Purpose) -> Ended {
        let name = &self.member.name;
        let engine = &self.workload.engine;
        let is_adopted = self.member.is_adopted.load(Ordering::Relaxed);
        let is_unseen = is_adopted && !engine.runs(name).await;
        let earlier_output = if !self.workload.keeps_files() {
            LogPosition::default()
        } else if is_adopted {
            self.workload.saved_start_of_output(name).await
        } else {
            self.workload.end_of_output(name).await
        };
        let started_at = match self.start(purpose, earlier_output).await {
            Ok(time) => time,
            Err(ended) => return ended,
        };
        if !is_adopted {
            let _ = tokio::fs::remove_file(self.workload.folder.join(self.report_marker())).await;
        }
        self.workload.has_run.store(true, Ordering::Relaxed);
        let ended = CancellationToken::new();
        let running = async {
            let mut exit = std::pin::pin!(self.workload.wait(name, started_at.as_deref()));
            let priority = Priority::default();
            let mut kills = KillWatch::new(self.workload, self.member);
            let probed = tokio::select! {
                exit = &mut exit => Ok(exit),
                reason = self.probe(started, &priority) => Err(reason),
                () = self.member.until_restart() => Err("its owner has restarted it".to_owned()),
                Some(never) = priority.follow(self.workload, self.member) => match never {},
                Some(never) = kills.follow() => match never {},
            };
            let kill = match probed {
                Ok(Ok(Exit::Ended { code, out_of_memory, .. })) => kills.at_exit(code, out_of_memory),
                Ok(Ok(Exit::Restarted) | Err(_)) | Err(_) => None,
            };
            let result = match probed {
                Ok(Ok(Exit::Ended { at, .. }))
                    if self.workload.was_stopped(name, time(started_at.as_deref()).zip(at), is_unseen).await =>
                {
                    Ended::Failure(interruptions::stopped())
                }
                Ok(exit) => kill.map_or_else(|| ended_by(exit), |kill| Ended::Failure(kills.reason(kill))),
                Err(reason) => {
                    stop(self.workload, &self.member.container, self.workload.grace).await;
                    let _ = exit.await;
                    Ended::Failure(Reason::new(Cause::Unhealthy, reason))
                }
            };
            ended.cancel();
            result
        };
        let prefix = self.workload.log_prefix(&self.member.container.name);
        let ((), result) = tokio::join!(self.workload.copy_output(name, &prefix, earlier_output, &ended), running);
        result
    }

    /// Creates and starts the container, and returns the time of its start. This continues if the caller is dropped, as the
    /// engine does.
    async fn start(&self, purpose: Purpose, earlier_output: LogPosition) -> Result<Option<String>, Ended> {
        if self.member.is_adopted.swap(false, Ordering::Relaxed) {
            // The earlier run of the node may have ended during the start.
            end_start(self.workload, self.member);
            return self.workload.engine.started_at(&self.member.name).await.map_err(lost);
        }
        let workload = Arc::clone(self.workload);
        let member = Arc::clone(self.member);
        let volumes = Arc::clone(self.volumes);
        // Containers that share a volume start in their order, so that the first image with files fills it.
        let is_seeded = |mount: &Mount| workload.spec.pod.seed(&mount.volume) == Some(&SeedSource::Image);
        let may_fill = member.container.mounts.iter().any(is_seeded);
        let turn = if may_fill { Some(Arc::clone(&workload.seeding).lock_owned().await) } else { None };
        let started = self.workload.creations.spawn(async move {
            let _turn = turn;
            let started = member.start(&workload, &volumes, purpose).await;
            if started.is_ok() {
                // The pod may be stopped before any output has been copied.
                workload.log_positions.lock().insert(member.name.clone(), earlier_output);
            }
            end_start(&workload, &member);
            started
        });
        started.await.unwrap_or_else(|error| Err(Ended::Final(error.to_string())))
    }

    /// Probes the container while it runs; returns the reason why it must end.
    async fn probe(&self, started: &CancellationToken, priority: &Priority) -> String {
        let Member { container, name, .. } = &**self.member;
        let Workload { engine, folder, spec, .. } = &**self.workload;
        let priority = self.workload.is_guest.then_some(priority);
        let probed = Probed { engine, name, folder, priority, is_eager: spec.pod.open_unready };
        if let Some(probe) = &container.startup_probe {
            self.report(State::Unready);
            if let Err(reason) = probed.start(probe).await {
                return format!("its startup probe failed: {reason}");
            }
        }
        started.cancel();
        let readiness = async {
            match &container.readiness_probe {
                None => self.report(State::Ready),
                Some(probe) => {
                    self.report(State::Unready);
                    let report = |result: Result<(), String>| {
                        if let Err(reason) = &result {
                            self.note(self.named(format!("not ready: {reason}").into()).text());
                        }
                        self.report(if result.is_ok() { State::Ready } else { State::Unready });
                        true
                    };
                    probed.repeat(probe, false, report).await;
                }
            }
            std::future::pending().await
        };
        let liveness = async {
            let Some(probe) = &container.liveness_probe else { return std::future::pending().await };
            let mut failure = String::new();
            let report = |result: Result<(), String>| {
                failure = result.err().unwrap_or_default();
                false
            };
            probed.repeat(probe, true, report).await;
            format!("its liveness probe failed: {failure}")
        };
        tokio::select! {
            reason = readiness => reason,
            reason = liveness => reason,
        }
    }
}

/// Gives a started container its own limit on processor time.
fn end_start(workload: &Workload, member: &Member) {
    if workload.is_burstable(member) {
        return workload.engine.bursts.note_start(&member.name);
    }
    workload.engine.end_start(&member.name, member.limits, workload.spec.oci_runtime.as_deref());
}

/// Asks a container to stop if it runs, and kills it after the grace period.
pub(crate) async fn stop(workload: &Workload, container: &Container, grace: Duration) {
    let engine = &workload.engine;
    let name = &*workload.name_of(container);
    if !engine.runs(name).await {
        return;
    }
    let since = now();
    let prepared = async {
        match &container.pre_stop {
            None => {}
            Some(PreStop::Sleep(seconds)) => tokio::time::sleep(Duration::from_secs((*seconds).into())).await,
            Some(PreStop::Command(command)) => drop(engine.run(name, command).await),
        }
    };
    let stopped = async {
        let _ = tokio::time::timeout(grace, prepared).await;
        // The program always gets some time itself, as in Kubernetes.
        if let Err(error) = engine.stop(name, grace.saturating_sub(now() - since).max(MIN_GRACE.min(grace))).await {
            tracing::debug!(name, %error, "cannot stop a container");
        }
    };
    tokio::join!(workload.restore_weight(container), stopped);
}

/// Returns how a container has ended.
fn ended_by(exit: Result<Exit, Error>) -> Ended {
    match exit {
        Ok(Exit::Ended { code: 0, .. }) => Ended::Success,
        Ok(Exit::Ended { code, .. }) => {
            let exited = Cause::Exited(i32::try_from(code).unwrap_or(i32::MAX));
            Ended::Failure(Reason::new(exited, format!("exited with code {code}")))
        }
        Ok(Exit::Restarted) => {
            let text = "another program on the provider's machine restarted the container";
            Ended::Failure(Reason::new(Cause::Lost, text))
        }
        Err(_) => {
            Ended::Failure(Reason::new(Cause::Lost, "the container engine no longer has any record of the container"))
        }
    }
}
