//! Carries the files of a container over to its successor, as an image.
//!
//! Podman can't move a container to another network namespace, so an unchanged one must be replaced when its namespace is. No engine can
//! change a container's OCI runtime, GPUs or mounts. A record in the pod's folder stands in for the container until the successor exists.
//! Both the record and the image are removed with that.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::ContainerConfig;
use bollard::query_parameters::{CommitContainerOptionsBuilder, InspectImageOptions, RemoveImageOptions};
use durable::atomic::{remove, sync_parent};
use serde::{Deserialize, Serialize};

use crate::engine::Engine;
use crate::engine::errors::{is_missing, unless_missing};

/// The name of a record is that of its container with this ending.
const SUFFIX: &str = ".saved";
/// Time limit for creating an image: a slow disk writes some hundred GB in this time.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3600);

/// The record of a container whose files are in an image.
#[derive(Serialize, Deserialize)]
pub(crate) struct Saved {
    /// The digest of its definition.
    pub(crate) digest: String,
    /// The id of its original image.
    pub(crate) image: String,
    /// The size of the files, which still counts against the pod's limit.
    pub(crate) bytes: u64,
}

impl Engine {
    /// Saves the files of a stopped container, and then removes it.
    pub(crate) async fn save_files(&self, name: &str, digest: &str, image: &str) -> Result<(), Error> {
        let saved = Saved { digest: digest.to_owned(), image: image.to_owned(), bytes: self.disk_use(name).await? };
        let options = CommitContainerOptionsBuilder::default().container(name).repo(&image_name(name)).tag("latest");
        let docker = self.docker.clone().with_timeout(COMMIT_TIMEOUT);
        docker.commit_container(options.pause(false).build(), ContainerConfig::default()).await?;
        let record = self.record(name);
        record.parent().map(fs::create_dir_all).transpose()?;
        fs::write(&record, serde_json::to_vec(&saved)?)?;
        fs::File::open(&record)?.sync_all()?;
        sync_parent(&record)?;
        self.remove(name).await
    }

    pub(crate) fn saved(&self, name: &str) -> Option<Saved> {
        serde_json::from_slice(&fs::read(self.record(name)).ok()?).ok()
    }

    /// Returns the names of a pod's containers that have saved files.
    pub(crate) fn saved_members(&self, id: &str) -> Vec<String> {
        let files = fs::read_dir(self.pod_folder(id)).into_iter().flatten().flatten();
        files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(SUFFIX)?.to_owned())).collect()
    }

    /// Returns the id of the image with a container's saved files.
    pub(super) async fn saved_image(&self, name: &str) -> Result<Option<String>, Error> {
        if self.saved(name).is_none() {
            return Ok(None);
        }
        match self.docker.inspect_image(&image_name(name), None::<InspectImageOptions>).await {
            Err(error) if is_missing(&error) => Ok(None),
            found => Ok(found?.id),
        }
    }

    /// Removes the saved files of a container that no longer exists.
    pub(crate) async fn remove_saved(&self, name: &str) -> Result<(), Error> {
        if self.profile().is_docker && !self.record(name).exists() {
            return Ok(());
        }
        unless_missing(self.docker.remove_image(&image_name(name), None::<RemoveImageOptions>, None).await.map(drop))?;
        let _ = remove(&self.record(name));
        Ok(())
    }

    fn record(&self, name: &str) -> PathBuf {
        let pod = name.rsplit_once('-').map_or(name, |(pod, _)| pod);
        self.folder.join(pod).join(format!("{name}{SUFFIX}"))
    }
}

fn image_name(container: &str) -> String {
    format!("tombolo.invalid/{container}")
}
