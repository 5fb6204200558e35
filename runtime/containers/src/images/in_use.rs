//! Keeps the machine's own images while workloads need them.
//!
//! In containerd's image store, an image disappears as soon as a build takes its last tag, even if a container runs it. So the node
//! adds a tag of its own. Other stores keep such an image until somebody prunes it.
#![allow(clippy::disallowed_types, reason = "the engine's client takes hash maps, and their order doesn't matter")]

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use bollard::errors::Error;
use bollard::query_parameters::{
    InspectImageOptions, ListContainersOptionsBuilder, ListImagesOptionsBuilder, RemoveImageOptions,
    TagImageOptionsBuilder,
};
use driver::clock::now;

use crate::engine::Engine;
use crate::engine::errors::{is_missing, unless_missing};
use crate::engine::labels::OWNER;
use crate::engine::responses::read;

/// How long an image stays without a container or a new request. The daemon repeats its requests twice in this time.
const KEEP_GRACE: Duration = Duration::from_secs(60);

impl Engine {
    /// Keeps the image with this id for [`KEEP_GRACE`], and then for as long as one of this node's containers uses it.
    pub(crate) async fn keep_image(&self, id: &str) {
        if !self.disk.facts().uses_containerd {
            return;
        }
        self.kept_images.lock().insert(id.to_owned(), now());
        if let Err(error) = self.add_own_tag(id).await
            && !is_missing(&error)
        {
            tracing::warn!(id, %error, "cannot tag an image that a workload needs, so a rebuild may remove it");
        }
    }

    async fn add_own_tag(&self, id: &str) -> Result<(), Error> {
        let repository = self.own_repository();
        let tag = id.trim_start_matches("sha256:");
        let names = self.docker.inspect_image(id, None::<InspectImageOptions>).await?.repo_tags.unwrap_or_default();
        // No build can take a tag from an image without any, but removing the node's tag would delete it.
        if names.is_empty() || names.contains(&format!("{repository}:{tag}")) {
            return Ok(());
        }
        let options = TagImageOptionsBuilder::default().repo(&repository).tag(tag).build();
        self.docker.tag_image(id, Some(options)).await
    }

    /// Removes the node's tag from the images that it no longer needs. The engine deletes those that have no other tag.
    pub(crate) async fn release_images(&self) -> Result<(), Error> {
        if !self.disk.facts().uses_containerd {
            return Ok(());
        }
        self.kept_images.lock().retain(|_, asked_at| now() - *asked_at < KEEP_GRACE);
        let repository = self.own_repository();
        let filters = HashMap::from([("reference", vec![repository.as_str()])]);
        let options = ListImagesOptionsBuilder::default().filters(&filters).build();
        let tagged = self.docker.list_images(Some(options)).await?;
        if tagged.is_empty() {
            return Ok(());
        }
        let used = self.images_of_containers().await?;
        for image in tagged {
            if used.contains(&image.id) || self.kept_images.lock().contains_key(&image.id) {
                continue;
            }
            let name = format!("{repository}:{}", image.id.trim_start_matches("sha256:"));
            // If somebody else's container uses the image, the engine only removes the tag.
            let options = RemoveImageOptions { force: true, ..RemoveImageOptions::default() };
            unless_missing(self.docker.remove_image(&name, Some(options), None).await.map(drop))?;
        }
        Ok(())
    }

    /// Returns the ids of the images of this node's containers, including stopped ones.
    async fn images_of_containers(&self) -> Result<BTreeSet<String>, Error> {
        let filters = HashMap::from([("label", vec![format!("{OWNER}={}", self.owner)])]);
        let options = ListContainersOptionsBuilder::default().all(true).filters(&filters).build();
        let containers = read(self.docker.list_containers(Some(options)).await)?;
        Ok(containers.into_iter().filter_map(|container| container.image_id).collect())
    }

    /// Returns the repository of the node's tags. Each node that uses the engine has its own.
    fn own_repository(&self) -> String {
        format!("tombolo.invalid/in-use/{}", self.name("images"))
    }
}
