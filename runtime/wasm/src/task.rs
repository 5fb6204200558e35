//! The task of one workload: prepares, runs, restarts and ends it.
//!
//! ```text
//! Starting ─► Running ─► Succeeded │ Failed        stays until it is stopped, so that its log remains readable
//!    ▲           │
//!    └─ BackingOff                                  stop, from any state ─► Stopped
//! ```

use std::sync::Arc;
use std::time::Duration;

use driver::clock::now;
use driver::library::{self, Library};
use driver::lifecycle::{Ended, Lifecycle, Reports, RestartTimes, Restarts, backing_off};
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use parking_lot::Mutex;
use wasmtime_wasi::I32Exit;
use wasmtime_wasi::p2::bindings::CommandPre;

use super::compiled::{CompileError, Compiler, Program, Request};
use super::guest::{Guest, WorkloadContext, reason};
use super::scratch;
use super::service::Service;
use super::ticker::Ticker;
use crate::borrowers::Part;
use crate::cache::InUse;
use crate::cpu::Metered;

/// State shared between the driver and a workload's task.
pub(crate) struct Workload {
    pub(crate) setup: Arc<WorkloadContext>,
    pub(crate) lifecycle: Lifecycle,
    /// Present while the workload serves requests.
    pub(crate) service: Mutex<Option<Arc<Service>>>,
}

impl Workload {
    pub(crate) fn new(setup: WorkloadContext, reports: Reports) -> Arc<Self> {
        let lifecycle = Lifecycle::new(setup.spec.id.clone(), reports);
        Arc::new(Self { setup: Arc::new(setup), lifecycle, service: Mutex::new(None) })
    }
}

/// The task of one workload.
pub(crate) struct WorkloadTask {
    pub(crate) workload: Arc<Workload>,
    /// The name of its queue at the compiler.
    pub(crate) borrower: String,
    pub(crate) compiler: Arc<Compiler>,
    pub(crate) library: Arc<dyn Library>,
    pub(crate) ticker: Arc<Ticker>,
    pub(crate) backoff: RestartTimes,
}

impl WorkloadTask {
    /// Runs until the workload is stopped; holds the module and the part of its borrower's share until it has ended.
    pub(crate) async fn run_until_stopped(self, module: InUse, part: Option<Part>) {
        if let Some(directory) = self.workload.setup.scratch.clone()
            && let Err(error) = scratch::make(directory).await
        {
            self.workload.setup.logs.note(&format!("cannot create the scratch directory: {error}"));
        }
        let ended = tokio::select! {
            biased;
            () = self.workload.lifecycle.stop_requested() => None,
            status = self.run(part.as_ref()) => Some(status),
        };
        self.close_service().await;
        drop((module, part));
        scratch::remove(self.workload.setup.scratch.clone()).await;
        if let Some(status) = ended {
            // The status has the reason for a failure; the log only has the workload's own output.
            self.report(status).await;
            self.workload.lifecycle.stop_requested().await;
        }
        self.report(Status::Stopped).await;
    }

    /// Runs until the workload ends without a stop; returns the final status.
    async fn run(&self, part: Option<&Part>) -> Status {
        self.report(Status::Starting).await;
        let setup = &self.workload.setup;
        if let Err(status) = self.copy_files().await {
            return status;
        }
        let request = Request { digest: setup.spec.component, borrower: &self.borrower, part, logs: &setup.logs };
        let program = match self.compiler.program(request).await {
            Ok(program) => program,
            Err(CompileError::Cache(error)) => {
                tracing::warn!(id = %setup.spec.id, error = sentence(&error), "cannot load a component");
                return Status::Failed { reason: Reason::new(Cause::NotStarted, error.public_reason()) };
            }
            Err(error) => return Status::Failed { reason: Reason::new(Cause::NotStarted, sentence(&error)) },
        };
        let limits = setup.spec.limits;
        let too_long = async {
            match limits.wall {
                Some(limit) => tokio::time::sleep(limit).await,
                None => std::future::pending().await,
            }
        };
        let reason = tokio::select! {
            biased;
            () = too_long => {
                let text = format!("exceeded its time limit of {:?}", limits.wall.unwrap_or_default());
                Reason::new(Cause::TimeLimit, text)
            }
            () = scratch::overflow(setup.scratch.as_deref(), limits.storage_bytes) => {
                let text = format!("exceeded the limit of {} bytes for its scratch directory", limits.storage_bytes);
                Reason::new(Cause::DiskLimit, text)
            }
            status = self.attempts(program) => return status,
        };
        Status::Failed { reason }
    }

    async fn attempts(&self, program: Program) -> Status {
        match program {
            Program::Service(program) => {
                match Service::open(Arc::clone(&self.workload.setup), program, Arc::clone(&self.ticker)).await {
                    Ok(service) => *self.workload.service.lock() = Some(service),
                    Err(reason) => return Status::Failed { reason: Reason::new(Cause::NotStarted, reason) },
                }
                self.report(Status::Running).await;
                std::future::pending().await
            }
            Program::Command(program) => self.repeat(&program).await,
        }
    }

    /// Gets the files of the borrower's library that the workload reads.
    async fn copy_files(&self) -> Result<(), Status> {
        let setup = &self.workload.setup;
        // The program has done nothing yet, so it can't do anything twice.
        let mut restarts = Restarts::new(Restart::OnFailure, self.backoff);
        loop {
            match library::folders(&setup.spec.id, setup.mounts.iter(), &*self.library).await {
                Ok(folders) => {
                    let _ = setup.files.set(folders);
                    return Ok(());
                }
                Err(ended) => self.pause(&mut restarts, ended, Duration::ZERO).await?,
            }
        }
    }

    async fn repeat(&self, program: &CommandPre<Guest>) -> Status {
        let mut restarts = Restarts::new(self.workload.setup.spec.restart, self.backoff);
        loop {
            let started = now();
            let ended = self.run_once(program).await;
            if let Err(status) = self.pause(&mut restarts, ended, now() - started).await {
                return status;
            }
        }
    }

    /// Waits until the next attempt.
    ///
    /// # Errors
    /// The final status, if there is none.
    async fn pause(&self, restarts: &mut Restarts, ended: Ended, ran: Duration) -> Result<(), Status> {
        let (reason, after) = restarts.next(ended, ran)?;
        self.workload.setup.logs.note(reason.text());
        self.report(backing_off(reason, after)).await;
        tokio::time::sleep(after).await;
        self.report(Status::Starting).await;
        Ok(())
    }

    async fn run_once(&self, program: &CommandPre<Guest>) -> Ended {
        let setup = &self.workload.setup;
        let mut store = match setup.store(program.engine(), &self.ticker) {
            Ok(store) => store,
            Err(error) => return Ended::Final(error.root_cause().to_string()),
        };
        let command = match Metered::new(&setup.account, program.instantiate_async(&mut store)).await {
            Ok(command) => command,
            Err(error) => return Ended::Final(reason(&error, &store.data().share)),
        };
        self.report(Status::Running).await;
        match Metered::new(&setup.account, command.wasi_cli_run().call_run(&mut store)).await {
            Ok(Ok(())) => Ended::Success,
            Ok(Err(())) => {
                Ended::Failure(Reason::new(Cause::Exited(1), with_refusal("ended with an error".into(), &store)))
            }
            Err(error) => match error.downcast_ref::<I32Exit>() {
                Some(I32Exit(0)) => Ended::Success,
                Some(I32Exit(code)) => {
                    let text = with_refusal(format!("exited with code {code}"), &store);
                    Ended::Failure(Reason::new(Cause::Exited(*code), text))
                }
                None => {
                    let share = &store.data().share;
                    let cause = share.last_refusal().map_or(Cause::Crashed, |_| Cause::OutOfMemory);
                    Ended::Failure(Reason::new(cause, reason(&error, share)))
                }
            },
        }
    }

    /// Closes the service, if there is one: immediately, or after the grace period of a stop. The period may become
    /// shorter while this waits.
    async fn close_service(&self) {
        let Some(service) = self.workload.service.lock().take() else { return };
        let mut order = self.workload.lifecycle.stop_order();
        loop {
            let grace = order.borrow_and_update().unwrap_or_default();
            tokio::select! {
                () = service.close(grace) => return,
                _ = order.changed() => {}
            }
        }
    }

    async fn report(&self, status: Status) {
        self.workload.lifecycle.report(status).await;
    }
}

fn with_refusal(what: String, store: &wasmtime::Store<Guest>) -> String {
    match store.data().share.last_refusal() {
        Some(memory) => format!("{memory} ({what})"),
        None => what,
    }
}

/// Joins an error and its causes in one line.
fn sentence(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
