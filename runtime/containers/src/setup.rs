//! The start of a pod's network namespace, until its containers can start.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use bollard::models::ContainerCreateBody;
use driver::lifecycle::Ended;
use driver::{Cause, Reason};
use futures::future::join_all;

use super::errors::lost;
use super::member::Member;
use super::names;
use super::pod_folder::{self, DIGEST, STARTED_AT};
use super::seeds::PlannedSeed;
use super::sockets::{self, Command, Preparation};
use super::workload::Workload;

/// The namespace of a pod of which nothing runs.
pub(super) struct Setup {
    pub(super) workload: Arc<Workload>,
    /// The settings of its container; `None` if that of the last run starts again.
    pub(super) settings: Option<ContainerCreateBody>,
    pub(super) preparations: Vec<Preparation>,
    pub(super) seeds: Vec<PlannedSeed>,
    /// The containers that the engine creates while the namespace starts.
    pub(super) early: Vec<Arc<Member>>,
}

impl Setup {
    /// Starts the namespace and fills the volumes; returns the time of that start.
    pub(super) async fn run(self) -> Result<Option<String>, Ended> {
        let Workload { spec, engine, folder, .. } = &*self.workload;
        let broken = |error| broken(&spec.id, &error);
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
        sockets::send_first(folder, Command::Prepare(self.preparations)).await.map_err(broken)?;
        for seed in self.seeds {
            let seed = engine.resolve_seed(&spec.id, seed).await.map_err(lost)?;
            sockets::send(folder, Command::Seed(seed)).await.map_err(|error| {
                tracing::warn!(id = spec.id, %error, "cannot fill a volume");
                Ended::Failure(Reason::new(Cause::NotStarted, "this node cannot write the first files of a volume"))
            })?;
        }
        if spec.pod.share_processes {
            sockets::send(folder, Command::Reap).await.map_err(broken)?;
        }
        tokio::fs::write(folder.join(DIGEST), spec.digest()).await.map_err(broken)?;
        tokio::fs::write(folder.join(STARTED_AT), started_at.clone().unwrap_or_default()).await.map_err(broken)?;
        Ok(started_at)
    }
}

fn create_folder(folder: &Path) -> io::Result<()> {
    pod_folder::create(folder)?;
    names::create_files(folder)?;
    // The next run of the node uses only a namespace that is complete.
    fs::write(folder.join(STARTED_AT), "")
}

fn broken(id: &str, error: &io::Error) -> Ended {
    tracing::warn!(id, %error, "cannot create the network namespace of a pod");
    Ended::Failure(Reason::new(Cause::NotStarted, "this node cannot create a network namespace for containers"))
}
