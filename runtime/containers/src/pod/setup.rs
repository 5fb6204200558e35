//! The start of a pod's network namespace, until its containers can start.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bollard::models::ContainerCreateBody;
use bollard::query_parameters::AttachContainerOptionsBuilder;
use driver::lifecycle::Ended;
use driver::{Cause, Reason};
use futures::StreamExt as _;
use futures::future::join_all;

use super::Workload;
use crate::container::Member;
use crate::engine::Engine;
use crate::engine::errors::lost;
use crate::namespace::pod_folder::{self, DIGEST, STARTED_AT};
use crate::namespace::sockets::{self, Command, Preparation};
use crate::network::names;

/// Attempts to reach a helper that is running but not listening yet. Each takes seconds, and a slow machine needs several.
const ATTEMPTS: u32 = 12;
/// Time for a failing helper to print its error, and the most pieces of its output to read.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_PIECES: usize = 8;

/// The namespace of a pod of which nothing runs.
pub(crate) struct Setup {
    pub(crate) workload: Arc<Workload>,
    /// The settings of its container; `None` if that of the last run starts again.
    pub(crate) settings: Option<ContainerCreateBody>,
    pub(crate) preparations: Vec<Preparation>,
    /// The containers that the engine creates while the namespace starts.
    pub(crate) early: Vec<Arc<Member>>,
}

impl Setup {
    /// Starts the namespace and fills the volumes; returns the time of that start.
    pub(crate) async fn run(self) -> Result<Option<String>, Ended> {
        let Workload { spec, engine, folder, .. } = &*self.workload;
        let broken = |error| broken(engine, &spec.id, &error);
        let created = tokio::task::spawn_blocking({
            let folder = folder.clone();
            move || create_folder(&folder)
        });
        created.await.map_err(io::Error::other).flatten().map_err(broken)?;
        let namespace = self.workload.namespace();
        if let Some(settings) = self.settings {
            engine.create_empty(&namespace, settings).await.map_err(lost)?;
        }
        let early = join_all(self.early.iter().map(|member| member.create_early(&self.workload)));
        let started_at = tokio::join!(engine.start(&namespace, false), early).0.map_err(lost)?;
        send_first(engine, &namespace, folder, Command::Prepare(self.preparations)).await.map_err(broken)?;
        self.workload.seed_volumes().await?;
        if spec.pod.share_processes {
            sockets::send(folder, Command::Reap).await.map_err(broken)?;
        }
        tokio::fs::write(folder.join(DIGEST), spec.digest()).await.map_err(broken)?;
        tokio::fs::write(folder.join(STARTED_AT), started_at.clone().unwrap_or_default()).await.map_err(broken)?;
        Ok(started_at)
    }
}

/// Sends the first request to the helper in a namespace's container. If the helper has exited, the error has its output.
pub(crate) async fn send_first(engine: &Engine, name: &str, folder: &Path, command: Command) -> io::Result<u64> {
    for _ in 0..ATTEMPTS {
        match sockets::send_first(folder, command.clone()).await {
            Err(_) if !engine.runs(name).await => {
                let output = repeat_output(engine, name).await.unwrap_or_default();
                return Err(io::Error::other(format!("the pod's helper has exited: {}", output.trim())));
            }
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused) => {}
            result => return result,
        }
    }
    Err(io::Error::other("the pod's helper isn't responding"))
}

/// Starts a container again to read its output, since the engine keeps no log of helpers.
async fn repeat_output(engine: &Engine, name: &str) -> Option<String> {
    let options = AttachContainerOptionsBuilder::default().stream(true).stdout(true).stderr(true).build();
    let output = engine.docker.attach_container(name, Some(options)).await.ok()?.output;
    engine.start(name, false).await.ok()?;
    let pieces = output.take(MAX_PIECES).take_until(tokio::time::sleep(OUTPUT_TIMEOUT));
    Some(pieces.map(|piece| piece.map(|text| text.to_string()).unwrap_or_default()).collect().await)
}

fn create_folder(folder: &Path) -> io::Result<()> {
    pod_folder::create(folder)?;
    names::create_files(folder)?;
    // The next run of the node uses only a namespace that is complete.
    fs::write(folder.join(STARTED_AT), "")
}

fn broken(engine: &Engine, id: &str, error: &io::Error) -> Ended {
    engine.record_failure(error.to_string());
    tracing::warn!(id, %error, "cannot create the network namespace of a pod");
    Ended::Failure(Reason::new(Cause::NotStarted, "this node cannot create a network namespace for containers"))
}
