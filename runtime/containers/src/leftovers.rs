//! Removes the containers and volumes that nodes have left on the engine.

use std::collections::BTreeSet;
use std::env;
use std::path::Path;
use std::time::Duration;

use bollard::errors::Error;
use futures::future::{BoxFuture, join_all};

use super::engine::{Engine, NAME_PREFIX};
use super::errors::message;
use super::{EngineError, find_engine};

impl Engine {
    /// Asks the programs of a pod that has no task to end, so that they can save their data.
    pub(super) async fn stop_pod(&self, id: &str, grace: Duration) {
        let all = self.containers().await.unwrap_or_default();
        let programs = all.iter().filter(|(name, pod)| pod == id && *name != self.namespace(id));
        join_all(programs.map(|(name, _)| self.stop(name, grace))).await;
    }

    /// Removes everything of the pods that `is_gone` selects, which have no task; `folder` has their files. `all`: also volumes
    /// that survive restarts.
    pub(super) async fn remove_pods(
        &self,
        folder: &Path,
        is_gone: impl Fn(&str) -> bool,
        all: bool,
    ) -> Result<(), Error> {
        let mut left: Vec<_> = self.containers().await?.into_iter().filter(|(_, id)| is_gone(id)).collect();
        // Podman removes no namespace while a container uses it.
        left.sort_by_key(|(name, id)| *name == self.namespace(id));
        for (name, id) in left {
            self.remove(&name).await?;
            let _ = std::fs::remove_dir_all(folder.join(self.name(&id)));
        }
        self.remove_volumes(is_gone, all).await
    }

    /// Removes the files of pods that have no containers: an earlier run has ended between the two. No pod may be starting.
    pub(super) async fn remove_lone_folders(&self, folder: &Path) -> Result<(), Error> {
        let used: BTreeSet<_> = self.containers().await?.iter().map(|(_, id)| self.name(id)).collect();
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            if entry.file_name().to_str().is_some_and(|name| name.starts_with(NAME_PREFIX) && !used.contains(name)) {
                let _ = std::fs::remove_dir_all(entry.path());
            }
        }
        Ok(())
    }
}

/// Removes all containers and volumes of a node that doesn't run and won't run again.
///
/// # Errors
/// If there is no engine on this machine, or it refuses.
pub fn remove_containers(node: &str) -> BoxFuture<'_, Result<(), EngineError>> {
    Box::pin(async move {
        let path = find_engine()?;
        // The node's own files are gone, too.
        let folder = env::temp_dir();
        let removed = async {
            Engine::connect(&path, node.to_owned(), &folder).await?.remove_pods(&folder, |_| true, true).await
        };
        removed.await.map_err(|error| EngineError::Unusable { path, reason: message(&error) })
    })
}
