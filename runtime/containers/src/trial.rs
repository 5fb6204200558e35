//! Tests an engine with one small pod, which consists of this program and needs no registry.
//!
//! A second driver starts the pod in the same way as the worker of a job. That driver has its own owner and folder, so no node
//! mistakes the pod for a borrower's.
//!
//! | file | contents |
//! |---|---|
//! | `pod.rs` | the pod, and the checks from outside |
//! | `inside.rs` | the program in the pod |
//! | `mounts.rs` | the mounts that the engine has added to the pod |
//! | `verdict.rs` | the results, with their remedies |
//! | `workspace.rs` | the folder of a trial, which shows whether the trial is still running |
//! | `engine_watch.rs` | repeats the trial when the engine appears or changes |

pub(crate) mod engine_watch;
mod inside;
mod mounts;
mod pod;
mod verdict;
mod workspace;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use driver::backend::Backend as _;
use driver::data::ContainerFiles;
use driver::library::NoLibrary;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::inside::Report;
pub use self::inside::{TRIAL_ARGS, serve_trial};
pub use self::verdict::{Isolation, TrialFailure, TrialStep};
use self::workspace::Workspace;
use crate::container::covers::Covers;
use crate::engine::errors::message;
use crate::engine::finding::{client, find_engine, is_podman, open_engine};
use crate::engine::{Admission, Engine};
use crate::namespace::program::Program;
use crate::pod::task::CLOSING_TIMEOUT;
use crate::{Containers, ContainersConfig, DiskFloor};

/// Time between two checks that the engine responds, which cost it almost nothing.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(3);
/// Time after which an engine counts as hung. Even a busy one answers a ping within seconds.
const PING_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for a call that involves real work, which can be very slow on a busy machine.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for the pod, which usually needs a second or two. An emulated machine can need minutes.
const POD_TIMEOUT: Duration = Duration::from_secs(240);
/// The owner of all trial pods, in place of a node's id.
const OWNER: &str = "trial";
/// Room for the report, or for the errors of a program that can't start.
const LOG_BYTES: usize = 64 << 10;

/// The settings of a node's trials.
pub(crate) struct Trial {
    /// The folder in which each trial creates its own.
    pub(crate) folder: PathBuf,
    pub(crate) program: Arc<Program>,
    pub(crate) serve_args: Vec<String>,
    /// The OCI runtime for other domains, which gets a second pod.
    pub(crate) oci_runtime: Option<String>,
    /// Ends a trial early. Dropping it instead would leave its pod behind.
    pub(crate) closing: CancellationToken,
}

/// Runs a trial pod in the engine of this machine, and others with `oci_runtime` and with Podman's covers. Returns the
/// isolation for other domains.
///
/// This program must call [`serve_sockets`](crate::serve_sockets) for `serve_args`, and [`serve_trial`] for [`TRIAL_ARGS`].
///
/// # Errors
/// If the engine is missing, or can't run pods within their limits.
pub fn try_engine(
    serve_args: Vec<String>,
    oci_runtime: Option<String>,
) -> BoxFuture<'static, Result<Isolation, TrialFailure>> {
    Box::pin(async move {
        let (trial, engine) = Trial::alone(serve_args, oci_runtime).await?;
        trial.run(&engine).await
    })
}

/// Returns why a container can't read a folder as a data set; `None` if it can, or if the engine runs no pods at all.
pub fn try_data_set(
    serve_args: Vec<String>,
    oci_runtime: Option<String>,
    folder: PathBuf,
) -> BoxFuture<'static, Option<String>> {
    Box::pin(async move {
        let (trial, engine) = Trial::alone(serve_args, oci_runtime).await.ok()?;
        let runtime = trial.oci_runtime.as_deref();
        match trial.run_pod(&engine, runtime, None, Some(folder)).boxed().await {
            Ok(report) => report.data_set.err(),
            Err(failure) => {
                trial.run_pod(&engine, runtime, None, None).boxed().await.ok().map(|_| failure.problem.found)
            }
        }
    })
}

/// Finds the engine unless its socket is known, and reads its profile.
pub(crate) async fn reach(engine: &Engine) -> Result<(), TrialFailure> {
    let socket = engine.socket().map(Path::to_owned).map_or_else(find_engine, Ok).map_err(TrialFailure::not_found)?;
    open_engine(&socket).map_err(|problem| TrialFailure { step: TrialStep::Connection, problem })?;
    // Podman's service may only be started by the first request.
    let may_be_starting = engine.socket().is_none() && is_podman(&socket);
    let connected = tokio::select! {
        connected = timeout(RESPONSE_TIMEOUT, engine.connect(&socket)) => connected.unwrap_or(Err(Error::RequestTimeoutError)),
        failure = until_hung(&socket), if !may_be_starting => return Err(failure),
    };
    connected.map_err(|error| TrialFailure::silent(&socket, &message(&error)))
}

/// Waits until the engine leaves a ping unanswered. An error counts as an answer.
pub(crate) async fn until_hung(socket: &Path) -> TrialFailure {
    loop {
        sleep(PING_INTERVAL).await;
        if timeout(PING_TIMEOUT, async { client(socket)?.ping().await }).await.is_err() {
            return TrialFailure::silent(socket, &format!("waited {} s", PING_TIMEOUT.as_secs()));
        }
    }
}

impl Trial {
    /// Prepares a trial outside of a node, and connects to the engine.
    async fn alone(serve_args: Vec<String>, oci_runtime: Option<String>) -> Result<(Self, Engine), TrialFailure> {
        let folder = std::env::temp_dir();
        let engine = Engine::new(OWNER.to_owned(), &folder).map_err(|error| TrialFailure::files(&folder, &error))?;
        reach(&engine).await?;
        let program = Arc::new(Program::current().map_err(|error| TrialFailure::files(&folder, &error))?);
        Ok((Self { folder, program, serve_args, oci_runtime, closing: CancellationToken::new() }, engine))
    }

    /// Tests an engine that has responded.
    pub(crate) async fn run(&self, engine: &Engine) -> Result<Isolation, TrialFailure> {
        let profile = engine.profile();
        let runtime = self.oci_runtime.as_deref();
        let mut report = self.run_pod(engine, None, None, None).boxed().await?;
        if runtime.is_some() {
            report = self.run_pod(engine, runtime, None, None).boxed().await?;
        }
        let isolation = Isolation::of(&report, &profile.info, runtime)?;
        if profile.is_docker {
            return Ok(isolation);
        }
        let covers = self.find_covers(engine, report).boxed().await;
        engine.covers.send_replace(covers.clone().ok());
        Ok(covers.map_or_else(Isolation::refused, |_| isolation))
    }

    /// Covers the mounts that Podman has added to a pod, and checks the result with another pod.
    ///
    /// # Errors
    /// A sentence for the operator, about what another domain would still get.
    async fn find_covers(&self, engine: &Engine, uncovered: Report) -> Result<Covers, String> {
        if !uncovered.devices.is_empty() {
            return Err(format!("Podman gives every container the device {}", uncovered.devices.join(", ")));
        }
        let unknown = |error| format!("a trial pod can't list its mounts ({error})");
        let found: Vec<_> = uncovered.mounts.map_err(unknown)?.into_iter().map(|mount| mount.cover).collect();
        let paths = found.iter().map(|cover| cover.path.as_str()).collect::<Vec<_>>().join(", ");
        let covers = Covers::new(found);
        let covered = self.run_pod(engine, None, Some(covers.clone()), None).await.map_err(|failure| {
            format!("Podman's default mounts ({paths}) can't be hidden: {}", failure.problem.found)
        })?;
        match covered.mounts.map_err(unknown)?.into_iter().find(|mount| !mount.is_covered) {
            Some(mount) => {
                Err(format!("Podman mounts this machine's files at {} in every container", mount.cover.path))
            }
            None => Ok(covers),
        }
    }

    async fn run_pod(
        &self,
        engine: &Engine,
        runtime: Option<&str>,
        covers: Option<Covers>,
        data_set: Option<PathBuf>,
    ) -> Result<Report, TrialFailure> {
        let workspace = Workspace::create(&self.folder).map_err(|error| TrialFailure::files(&self.folder, &error))?;
        let (sender, events) = mpsc::channel(1);
        let own = engine.for_owner(OWNER.to_owned(), workspace.path());
        own.covers.send_replace(covers);
        let mut config = self.config(&workspace, engine);
        if let Some(folder) = &data_set {
            config.library = Arc::new(pod::DataSet(folder.clone()));
        }
        let driver = Containers::assemble(config, own, Arc::clone(&self.program), sender);
        driver.engine.admission.send_replace(Admission::All);
        let result = tokio::select! {
            result = pod::check(&driver, events, &workspace.id, runtime, data_set.is_some()) => result,
            _ = timeout(POD_TIMEOUT, self.closing.cancelled()) => {
                Err((TrialStep::Deadline, format!("the time limit is {} s", POD_TIMEOUT.as_secs())))
            }
        };
        tokio::select! {
            cleaned = timeout(RESPONSE_TIMEOUT, clean(&driver, &workspace)) => match cleaned.unwrap_or(Err(Error::RequestTimeoutError)) {
                Ok(()) => workspace.remove(),
                Err(error) => tracing::warn!(%error, "cannot remove the trial pod that tested the engine; the next \
                    test will remove it"),
            },
            () = self.closing.cancelled().then(|()| sleep(CLOSING_TIMEOUT)) => {}
        }
        // A sandbox may report limits that the kernel wouldn't grant to other containers.
        if let Ok(report) = &result
            && runtime.is_none()
        {
            engine.default_ulimits.lock().clone_from(&report.ulimits);
        }
        result.map_err(|(step, detail)| TrialFailure::of_pod(step, &detail, &engine.profile().info, runtime))
    }

    fn config(&self, workspace: &Workspace, engine: &Engine) -> ContainersConfig {
        ContainersConfig {
            owner: OWNER.to_owned(),
            folder: workspace.path().to_owned(),
            serve_args: self.serve_args.clone(),
            log_bytes: LOG_BYTES,
            // The first failure ends the trial.
            backoff: POD_TIMEOUT,
            backoff_longest: POD_TIMEOUT,
            well_after: POD_TIMEOUT,
            clock: None,
            network: Arc::new(pod::Neighbour),
            library: Arc::new(NoLibrary),
            image_bytes: u64::MAX,
            wants_statistics: engine.wants_statistics,
            allows_sudo: false,
            longest_grace: Duration::MAX,
            disk_floor: DiskFloor::Fixed(0),
        }
    }
}

/// Removes the pod of this trial, and those of trials that were killed.
async fn clean(driver: &Containers, workspace: &Workspace) -> Result<(), Error> {
    let _ = driver.stop(&workspace.id, Duration::ZERO, ContainerFiles::Remove).await;
    let abandoned = workspace.abandoned();
    let is_over =
        |id: &str| id == workspace.id || abandoned.iter().any(|other| other.id == id) || workspace.has_outlived(id);
    driver.engine.remove_leftovers(is_over).await?;
    abandoned.into_iter().for_each(Workspace::remove);
    Ok(())
}
