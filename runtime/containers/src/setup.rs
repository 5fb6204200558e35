//! The start of a pod's network namespace, until its containers can start.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use driver::clock::now;
use driver::lifecycle::Ended;
use driver::{Cause, Reason};
use futures::future::join_all;

use super::errors::lost;
use super::member::Member;
use super::seeds::PlannedSeed;
use super::sockets::{self, Command, Preparation};
use super::workload::Workload;
use super::{names, pod_folder};

/// Folder in the namespace's container that the driver shares with it.
const SHARED: &str = "/shared";
/// File in that folder with the time at which the namespace's container has started.
pub(super) const STARTED_AT: &str = "started-at";
/// How long the program in a new namespace may take until it serves, and the pause between two requests.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const START_PAUSE: Duration = Duration::from_millis(1);

/// A new namespace, of a pod that has no containers in the engine.
pub(super) struct Setup {
    pub(super) workload: Arc<Workload>,
    /// Arguments with which this program serves sockets in the folder that follows.
    pub(super) serve_args: Vec<String>,
    /// Names of the pod's volumes in the engine.
    pub(super) volumes: Vec<String>,
    pub(super) preparations: Vec<Preparation>,
    pub(super) seeds: Vec<PlannedSeed>,
    /// The containers that the engine creates while the namespace starts.
    pub(super) early: Vec<Arc<Member>>,
}

impl Setup {
    /// Starts the namespace and fills the volumes; returns the time of that start.
    pub(super) async fn run(self) -> Result<Option<String>, Ended> {
        let Workload { spec, engine, folder, program, claims, .. } = &*self.workload;
        let broken = |error| broken(&spec.id, &error);
        let created = tokio::task::spawn_blocking({
            let folder = folder.clone();
            move || create_folder(&folder)
        });
        created.await.map_err(io::Error::other).flatten().map_err(broken)?;
        let args: Vec<_> = self.serve_args.iter().cloned().chain([SHARED.to_owned()]).collect();
        let gpus = claims.of(&spec.id).await;
        engine.create_namespace(spec, program, &args, (folder, SHARED), &self.volumes, &gpus).await.map_err(lost)?;
        let early = join_all(self.early.iter().map(|member| member.create_early(&self.workload)));
        let namespace = engine.namespace(&spec.id);
        let started_at = tokio::join!(engine.start(&namespace, false), early).0.map_err(lost)?;
        let since = now();
        while let Err(error) = sockets::send(folder, Command::Prepare(self.preparations.clone())).await {
            if now() - since >= START_TIMEOUT {
                return Err(broken(error));
            }
            tokio::time::sleep(START_PAUSE).await;
        }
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
        tokio::fs::write(folder.join(STARTED_AT), started_at.clone().unwrap_or_default()).await.map_err(broken)?;
        Ok(started_at)
    }
}

fn create_folder(folder: &Path) -> io::Result<()> {
    pod_folder::clear_obstacles(folder)?;
    fs::create_dir_all(folder)?;
    // The program there may be another user; the folder above is closed to others.
    fs::set_permissions(folder, Permissions::from_mode(0o777))?;
    names::create_files(folder)?;
    // The next run of the node uses only a namespace that is complete.
    fs::write(folder.join(STARTED_AT), "")
}

fn broken(id: &str, error: &io::Error) -> Ended {
    tracing::warn!(id, %error, "cannot create the network namespace of a pod");
    Ended::Failure(Reason::new(Cause::NotStarted, "this node cannot create a network namespace for containers"))
}
