//! Removes the containers and volumes that nodes have left on the engine.

use std::collections::BTreeSet;
use std::env;
use std::time::Duration;

use bollard::errors::Error;
use driver::data::{ContainerFiles, Deletion};
use futures::future::BoxFuture;

use super::errors::message;
use super::{Engine, NAME_PREFIX};
use crate::namespace::pod_folder::KEEPS_FILES;
use crate::{EngineError, find_engine};

impl Engine {
    /// Removes the pods without data that `is_gone` selects, which have no task.
    pub(crate) async fn remove_leftovers(&self, is_gone: impl Fn(&str) -> bool) -> Result<(), Error> {
        for (id, parts) in self.pods().await? {
            if !parts.has_data() && is_gone(&id) {
                self.release(&id, parts, Duration::ZERO, ContainerFiles::Keep).await?;
            }
        }
        Ok(())
    }

    /// Removes the folders of pods that have nothing in the engine, except for those that will miss their files. No pod may be
    /// starting.
    pub(super) async fn remove_lone_folders(&self) -> Result<(), Error> {
        let used: BTreeSet<_> = self.pods().await?.keys().map(|id| self.name(id)).collect();
        for entry in std::fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            if entry.file_name().to_str().is_some_and(|name| name.starts_with(NAME_PREFIX) && !used.contains(name))
                && !entry.path().join(KEEPS_FILES).exists()
            {
                let _ = std::fs::remove_dir_all(entry.path());
            }
        }
        Ok(())
    }
}

/// Removes all containers and volumes of a node that doesn't run and won't run again, on behalf of its administrator.
///
/// # Errors
/// If there is no engine on this machine, or it refuses.
pub fn remove_containers(node: &str) -> BoxFuture<'_, Result<(), EngineError>> {
    Box::pin(async move {
        let path = find_engine()?;
        // The node's own files are gone, too.
        let folder = env::temp_dir();
        let removed = async {
            let engine = Engine::new(node.to_owned(), &folder)?;
            engine.connect(&path).await?;
            for id in engine.pods().await?.keys() {
                engine.delete_data(id, Deletion::Administrator).await?;
            }
            Ok(())
        };
        removed.await.map_err(|error| EngineError::Unusable { path, reason: message(&error) })
    })
}
