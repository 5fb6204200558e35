//! The life of a slot: starts its container, starts it again after a failure, and stops it.

use std::{fs, process::ExitStatus, sync::Arc, time::Duration};

use driver::{
    Cause, Reason, Status,
    clock::now,
    lifecycle::{Ended, Lifecycle, Reports, RestartTimes, Restarts, backing_off},
    logs::{Lines, LogStream, Logs},
    pod::PodSpec,
    pod_data::PodData,
};
use parking_lot::Mutex;
use procfs_core::{FromRead as _, process};
use rear_proto::pod::Container;
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _},
    process::Child,
    time::{sleep, timeout},
};

use crate::{
    Machine,
    images::Image,
    launch::Launch,
    mounts,
    program::{not_started, start_worker},
    slot_folder::{JOB_VOLUME, SlotFolder},
};

/// The same pauses as with a container engine.
const BACKOFF: RestartTimes = RestartTimes {
    first: Duration::from_secs(1),
    longest: Duration::from_secs(60),
    well_after: Duration::from_secs(60),
};
/// The log only has the messages of Apptainer and the worker, since the output of tasks is part of their results.
const LOG_BYTES: usize = 64 << 10;
/// How long Apptainer may take to exit after its container's first process has been killed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Slot {
    pub(crate) machine: Arc<Machine>,
    pub(crate) spec: PodSpec,
    pub(crate) container: Container,
    pub(crate) folder: SlotFolder,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) logs: Arc<Logs>,
    pub(crate) data: PodData,
    /// Whether the container is on the machine's network.
    pub(crate) shares_network: bool,
    /// The worker's process, while it runs.
    pub(crate) worker: Mutex<Option<Pid>>,
}

impl Slot {
    pub(crate) fn new(machine: Arc<Machine>, spec: PodSpec, container: Container, reports: Reports) -> Self {
        Self {
            folder: SlotFolder::new(&machine.slots, &spec.id),
            lifecycle: Lifecycle::new(spec.id.clone(), reports),
            logs: Arc::new(Logs::new(LOG_BYTES, Some(Arc::clone(&machine.clock))).after(&spec.options.earlier_log)),
            shares_network: gets_network(&spec),
            data: PodData::new(&spec.options),
            worker: Mutex::default(),
            machine,
            spec,
            container,
        }
    }

    /// Runs until the slot is stopped, or the driver shuts down.
    pub(crate) async fn run(&self) {
        let mut restarts = Restarts::new(self.spec.restart, BACKOFF);
        loop {
            self.lifecycle.report(Status::Starting).await;
            let began = now();
            let Some(ended) = self.run_once().await else { return };
            if let Ended::Failure(reason) = &ended {
                self.logs.note(&reason.to_string());
            }
            match restarts.next(ended, now() - began) {
                Ok((reason, pause)) => {
                    self.lifecycle.report(backing_off(reason, pause)).await;
                    if timeout(pause, self.until_dismissed()).await.is_ok() {
                        return;
                    }
                }
                Err(status) => {
                    self.lifecycle.report(status).await;
                    return self.until_dismissed().await;
                }
            }
        }
    }

    async fn until_dismissed(&self) {
        tokio::select! {
            () = self.lifecycle.stop_requested() => {}
            () = self.lifecycle.closing() => {}
        }
    }

    /// Runs the container once; `None` if the slot has been dismissed.
    async fn run_once(&self) -> Option<Ended> {
        let started = tokio::select! {
            biased;
            () = self.until_dismissed() => return None,
            started = self.start() => started,
        };
        let (mut child, _image) = match started {
            Ok(started) => started,
            Err(ended) => return Some(ended),
        };

        // The worker exits when its output is closed, so this must stay open until it has stopped.
        let output = child.stdout.take();
        let logging = copy_to_log(child.stderr.take(), Arc::clone(&self.logs));
        let supervising = async {
            self.lifecycle.report(Status::Running).await;
            let ended = tokio::select! {
                biased;
                () = self.until_dismissed() => None,
                status = child.wait() => Some(status.map_or_else(not_started, end_of)),
            };
            if ended.is_none() {
                self.stop(&mut child).await;
            }
            *self.worker.lock() = None;
            drop(output);
            ended
        };
        tokio::pin!(supervising);
        tokio::select! {
            biased;
            () = logging => supervising.await,
            ended = &mut supervising => ended,
        }
    }

    /// Starts the container, and waits until its worker is ready.
    async fn start(&self) -> Result<(Child, Image), Ended> {
        let Self { machine, spec, container, folder, .. } = self;
        let volumes = [JOB_VOLUME.to_owned()];
        let existing = volumes.iter().filter(|_| folder.job().exists()).cloned().collect();
        self.data.check(&volumes, &[], &existing)?;
        folder.prepare(&spec.id).await.map_err(not_started)?;
        self.data.found(volumes.into(), &self.lifecycle).await;

        let mounting = mounts::prepare(spec, container, folder, &*machine.library);
        let (image, mounts) = tokio::try_join!(machine.images.get(machine, spec, container), mounting)?;
        let launch =
            Launch { machine, spec, container, image: &image, folder, mounts, shares_network: self.shares_network };
        let command = launch.command()?;
        let child = start_worker(command, folder.listen().map_err(not_started)?).await.map_err(not_started)?;
        *self.worker.lock() = child.id().and_then(first_process);
        Ok((child, image))
    }

    /// Asks the worker to end its task, and kills it at the end of the grace period. A node that shuts down gives none.
    async fn stop(&self, child: &mut Child) {
        self.signal(Signal::TERM);
        let began = now();
        let mut order = self.lifecycle.stop_order();
        loop {
            let grace = order.borrow_and_update().unwrap_or_default();
            tokio::select! {
                _ = child.wait() => return,
                () = sleep(grace.saturating_sub(now() - began)) => break,
                () = self.lifecycle.closing() => break,
                Ok(()) = order.changed() => {}
            }
        }
        // The end of the first process ends all others of the container.
        self.signal(Signal::KILL);
        let _ = timeout(EXIT_TIMEOUT, child.wait()).await;
    }

    fn signal(&self, signal: Signal) {
        if let Some(worker) = *self.worker.lock() {
            let _ = kill_process(worker, signal);
        }
    }
}

/// Single hosts can't be allowed. So a workload of another domain only gets the machine's network if it may reach everything.
fn gets_network(spec: &PodSpec) -> bool {
    spec.reach.iter().any(|entry| !spec.is_foreign || entry == "*:*")
}

/// Returns the child of a process that is the first one in a namespace of its own.
fn first_process(parent: u32) -> Option<Pid> {
    for entry in fs::read_dir("/proc").ok()?.flatten() {
        let Ok(status) = process::Status::from_file(entry.path().join("status")) else { continue };
        let is_first = status.nspid.is_some_and(|ids| ids.last() == Some(&1));
        if is_first && u32::try_from(status.ppid) == Ok(parent) {
            return Pid::from_raw(status.pid);
        }
    }
    None
}

async fn copy_to_log(stream: Option<impl AsyncRead + Unpin>, logs: Arc<Logs>) {
    let Some(mut stream) = stream else { return };
    let mut lines = Lines::new(logs, LogStream::Stderr);
    let mut buffer = vec![0; 8 << 10];
    while let Ok(count @ 1..) = stream.read(&mut buffer).await {
        lines.write(&buffer[..count]);
    }
}

fn end_of(status: ExitStatus) -> Ended {
    match status.code() {
        Some(0) => Ended::Success,
        // Only a signal from outside ends a worker like this, such as that of Slurm at the end of a job.
        Some(129..) | None => {
            Ended::Failure(Reason::new(Cause::Lost, "its container was stopped by the provider's machine"))
        }
        Some(code) => Ended::Failure(Reason::new(Cause::Exited(code), format!("exited with code {code}"))),
    }
}

#[cfg(test)]
mod tests {
    use driver::pod::sample;
    use rear_proto::pod::Pod;

    use super::*;

    #[test]
    fn another_domain_only_gets_the_network_if_it_may_reach_everything() {
        let own = PodSpec { reach: vec!["example.org".to_owned()], ..sample(Pod::default()) };
        assert!(gets_network(&own));
        assert!(!gets_network(&PodSpec { reach: Vec::new(), ..own.clone() }));
        let foreign = PodSpec { is_foreign: true, ..own };
        assert!(!gets_network(&foreign));
        assert!(gets_network(&PodSpec { reach: vec!["*:*".to_owned()], ..foreign }));
    }
}
