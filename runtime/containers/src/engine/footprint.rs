//! Lists and removes everything that a node has created in the engine.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bollard::errors::Error;
use bollard::query_parameters::{InspectContainerOptions, InspectImageOptions, RemoveImageOptions};
use driver::data::Deletion;
use futures::future::{BoxFuture, try_join_all};

use super::Engine;
use super::errors::{is_missing, message};
use super::responses::read;
use crate::container::settings::EMPTY_IMAGE;
use crate::namespace::pod_folder::DIGEST;
use crate::{EngineError, find_engine};

/// Docker's default. The files are deleted anyway, but a program may have connections to close.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// What a node has in the engine.
#[derive(Debug, Clone, Default)]
pub struct Footprint {
    /// The engine's socket.
    pub socket: PathBuf,
    /// The number of containers, including stopped ones and the node's helpers.
    pub containers: usize,
    /// The number of volumes.
    pub volumes: usize,
    /// The images that the node has pulled or loaded, and that the machine didn't have before.
    pub images: Vec<String>,
    /// Another driver's folder that these containers use. It belongs to a copy of the node, which has the same key.
    pub other_folder: Option<PathBuf>,
    /// Whether the node has started containers, but the engine has none of them. It is then probably another engine than the node's.
    pub is_missing: bool,
}

impl Footprint {
    /// Finds the objects of a node; `folder` is that of its driver.
    ///
    /// # Errors
    /// If there is no engine on this machine, or it refuses.
    pub fn read<'a>(node: &'a str, folder: &'a Path) -> BoxFuture<'a, Result<Self, EngineError>> {
        Box::pin(async move {
            let path = find_engine()?;
            let found = async { connect(node, folder, &path).await?.footprint().await }.await;
            found.map_err(|error| EngineError::Unusable { path, reason: message(&error) })
        })
    }

    /// Removes the objects of a decommissioned node. Returns the images that were kept because other containers use them.
    ///
    /// # Errors
    /// If there is no engine on this machine, or it refuses.
    pub fn remove<'a>(node: &'a str, folder: &'a Path) -> BoxFuture<'a, Result<Vec<String>, EngineError>> {
        Box::pin(async move {
            let path = find_engine()?;
            let left = async { connect(node, folder, &path).await?.remove_footprint().await }.await;
            left.map_err(|error| EngineError::Unusable { path, reason: message(&error) })
        })
    }
}

async fn connect(node: &str, folder: &Path, socket: &Path) -> Result<Engine, Error> {
    let engine = Engine::new(node.to_owned(), folder)?;
    engine.connect(socket).await?;
    Ok(engine)
}

impl Engine {
    async fn footprint(&self) -> Result<Footprint, Error> {
        let socket = self.socket().map(Path::to_owned).unwrap_or_default();
        let mut found = Footprint { socket, images: self.own_images().await?, ..Footprint::default() };
        let pods = self.pods().await?;
        let mut folders = std::fs::read_dir(&self.folder).into_iter().flatten().flatten();
        found.is_missing = pods.is_empty() && folders.any(|folder| folder.path().join(DIGEST).exists());
        for (id, parts) in pods {
            for name in parts.members.iter().chain(&parts.namespace) {
                found.other_folder = self.other_folder(&id, name).await?.or(found.other_folder);
            }
            found.containers +=
                parts.members.len() + parts.namespace.iter().len() + parts.readers.len() + parts.helpers.len();
            found.volumes += parts.persistent.len() + parts.scratch.len() + parts.in_memory.len();
        }
        Ok(found)
    }

    /// Returns the folder from which a container mounts its pod's files, unless that is this driver's or is gone.
    async fn other_folder(&self, id: &str, container: &str) -> Result<Option<PathBuf>, Error> {
        let mounts = match self.docker.inspect_container(container, None::<InspectContainerOptions>).await {
            Err(error) if is_missing(&error) => return Ok(None),
            found => read(found)?.mounts.unwrap_or_default(),
        };
        let sources = mounts.iter().filter_map(|mount| mount.source.as_deref()).map(Path::new);
        let mut folders =
            sources.filter_map(|source| source.ancestors().find(|folder| folder.ends_with(self.name(id)))?.parent());
        Ok(folders.find(|folder| *folder != self.folder && folder.try_exists().unwrap_or(true)).map(Path::to_owned))
    }

    /// Returns the names that still mean a pulled image, and the ids of pulled images that have no name.
    async fn own_images(&self) -> Result<Vec<String>, Error> {
        let mut own = Vec::new();
        for (name, ids) in self.images.pulled_ids().await {
            let present = self.images.find(&name).await?.map(|image| image.id);
            for id in ids {
                if present.as_ref() == Some(&id) {
                    own.push(name.clone());
                } else if self
                    .docker
                    .inspect_image(&id, None::<InspectImageOptions>)
                    .await
                    .is_ok_and(|image| image.repo_tags.unwrap_or_default().is_empty())
                {
                    own.push(id);
                }
            }
        }
        Ok(own)
    }

    async fn remove_footprint(&self) -> Result<Vec<String>, Error> {
        let pods = self.pods().await?;
        let mut stops = Vec::new();
        for (id, parts) in &pods {
            self.resume(id).await?;
            stops.extend(parts.members.intersection(&parts.running).map(|name| self.stop(name, STOP_GRACE)));
        }
        try_join_all(stops).await?;
        for id in pods.keys() {
            self.delete_data(id, Deletion::Administrator).await?;
        }
        self.release_images().await?;
        let mut left = Vec::new();
        for image in self.own_images().await? {
            match self.docker.remove_image(&image, None::<RemoveImageOptions>, None).await {
                Err(Error::DockerResponseServerError { status_code: 409, .. }) => left.push(image),
                Err(error) if !is_missing(&error) => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        // All nodes share it. The engine refuses while one of them uses it, and each creates it when needed.
        let _ = self.docker.remove_image(EMPTY_IMAGE, None::<RemoveImageOptions>, None).await;
        Ok(left)
    }
}
