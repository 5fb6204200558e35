//! Images: gets them from registries, and removes those that this node has pulled a while after their last use.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use bollard::query_parameters::{CreateImageOptionsBuilder, RemoveImageOptions};
use bollard::{Docker, models::ImageInspect};
use driver::library::StoredImage;
use driver::logs::Logs;
use driver::pod::Pull;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use rear_proto::pod::Probe;
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::copying::without_digest;
use super::errors::{PullFailure, TOO_LARGE, is_missing};
use super::finding::{connect, find_engine};
use super::image_check;
use super::library_images::{self, name_in_engine};
use super::pulled::{self, List, Pulled};

/// Three times the largest usual images, those for CUDA and servers of models.
const DEFAULT_LIMIT: u64 = 64 << 30;
/// Name of the file with the pulled images.
const FILE: &str = "pulled-images";

/// The images of the engine, as one node uses them.
pub(super) struct Images {
    docker: Docker,
    /// Most bytes of a pulled image, compressed.
    pub(super) limit: AtomicU64,
    /// The images that this node has pulled, by reference. A file has them, too, so that they are also removed after a
    /// crash.
    pulled: Mutex<List>,
    file: PathBuf,
    /// The references that are being pulled or loaded.
    turns: Mutex<BTreeMap<String, Arc<Mutex<()>>>>,
}

/// An image that is there.
#[derive(Debug, Clone, Default)]
pub(super) struct Image {
    /// Its id, which stays the same when its tag moves.
    pub(super) id: String,
    /// Whether its programs run as root.
    pub(super) is_root: bool,
    /// Its user, as `USER[:GROUP]`; empty for root.
    pub(super) user: String,
    /// Its `HEALTHCHECK`.
    pub(super) check: Option<Probe>,
    /// Paths at which it wants volumes.
    pub(super) volumes: Vec<String>,
    entry_point: Vec<String>,
    args: Vec<String>,
}

impl Image {
    /// Returns the program and the arguments that the engine would run for a container with these.
    pub(super) fn command_line(&self, command: Vec<String>, args: Vec<String>) -> Vec<String> {
        match (command.is_empty(), args.is_empty()) {
            (false, _) => [command, args].concat(),
            (true, false) => [self.entry_point.clone(), args].concat(),
            (true, true) => [self.entry_point.clone(), self.args.clone()].concat(),
        }
    }
}

impl Images {
    /// Reads the images that earlier runs have pulled.
    pub(super) fn open(docker: Docker, folder: &Path) -> Self {
        let file = folder.join(FILE);
        let stored = pulled::read(&fs::read_to_string(&file).unwrap_or_default());
        let pulled = Mutex::new(stored.into_iter().map(|(image, known)| (listed_name(&image), known)).collect());
        Self { docker, limit: AtomicU64::new(DEFAULT_LIMIT), pulled, file, turns: Mutex::default() }
    }

    /// Counts a workload that uses an image, unless this machine had the image before.
    pub(super) async fn hold(&self, image: &str) {
        let image = &*listed_name(image);
        let mut pulled = self.pulled.lock().await;
        if let Some(known) = pulled.get_mut(image) {
            known.users += 1;
            if known.unused_since.take().is_some() {
                self.save(&pulled);
            }
        } else if self.docker.inspect_image(image).await.is_err_and(|error| is_missing(&error)) {
            pulled.insert(image.to_owned(), Pulled { users: 1, ..Pulled::default() });
            self.save(&pulled);
        }
    }

    /// Counts the end of a workload that has used an image.
    pub(super) async fn release(&self, image: &str) {
        let image = &*listed_name(image);
        let mut pulled = self.pulled.lock().await;
        let Some(known) = pulled.get_mut(image) else { return };
        known.users = known.users.saturating_sub(1);
        if known.users > 0 {
            return;
        }
        known.is_stale = true;
        if known.ids.is_empty() {
            // After a failed pull, the operator may get the image by hand, and that one must stay.
            pulled.remove(image);
        } else if known.ids.len() > 1
            && let Ok(Some(present)) = self.find(image).await
            && known.ids.contains(&present.id)
        {
            // A tag that is used every hour never expires.
            self.remove_former(image, known, Some(&present.id)).await;
            known.ids = [present.id].into();
        } else {
            return;
        }
        self.save(&pulled);
    }

    /// Removes the images that no workload has used for a while, also those of earlier runs. `now` is in milliseconds.
    pub(super) async fn remove_unused(&self, now: u64) {
        let mut pulled = self.pulled.lock().await;
        if pulled::mark_unused(&mut pulled, now) {
            self.save(&pulled);
        }
        for image in pulled::expired(&pulled, now) {
            self.remove(&image, &mut pulled).await;
        }
    }

    async fn remove(&self, image: &str, pulled: &mut List) {
        let (Some(known), Ok(present)) = (pulled.get(image), self.find(image).await) else { return };
        let present = present.map(|found| found.id);
        // The operator may have given the name to an image of its own.
        let is_ours = known.ids.is_empty() || present.as_ref().is_none_or(|id| known.ids.contains(id));
        self.remove_former(image, known, present.as_ref()).await;
        if is_ours
            && let Err(error) = self.docker.remove_image(image, None::<RemoveImageOptions>, None).await
            && !is_missing(&error)
        {
            return tracing::debug!(image, %error, "cannot remove an image");
        }
        pulled.remove(image);
        self.save(pulled);
    }

    /// Removes the images that a tag no longer means.
    async fn remove_former(&self, image: &str, known: &Pulled, present: Option<&String>) {
        for id in known.ids.iter().filter(|id| present != Some(id)) {
            if let Err(error) = self.docker.remove_image(id, None::<RemoveImageOptions>, None).await {
                tracing::debug!(image, id, %error, "cannot remove a former image of a tag");
            }
        }
    }

    /// Notes which image a pulled reference means now.
    async fn note(&self, image: &str, id: &str) {
        let mut pulled = self.pulled.lock().await;
        let Some(known) = pulled.get_mut(&listed_name(image)) else { return };
        known.is_stale = false;
        if known.ids.insert(id.to_owned()) {
            self.save(&pulled);
        }
    }

    /// Waits until no other workload pulls or loads an image. The next one waits until the result is dropped.
    async fn turn(&self, image: &str) -> OwnedMutexGuard<()> {
        let mut turns = self.turns.lock().await;
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        let turn = Arc::clone(turns.entry(listed_name(image)).or_default());
        drop(turns);
        turn.lock_owned().await
    }

    fn save(&self, pulled: &List) {
        let names = pulled::write(pulled);
        // The first pod creates the folder, and may have none yet.
        let folder = self.file.parent().map_or(Ok(()), fs::create_dir_all);
        if let Err(error) = folder.and_then(|()| fs::write(&self.file, names)) {
            tracing::warn!(%error, "cannot store the names of pulled images; after a crash, they would stay");
        }
    }

    /// Returns an image that is there.
    pub(super) async fn find(&self, image: &str) -> Result<Option<Image>, Error> {
        match self.docker.inspect_image(&name_in_engine(image)).await {
            Ok(found) => Ok(Some(found.into())),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Loads an image of a library, unless it is there.
    pub(super) async fn load(&self, reference: &str, stored: StoredImage, logs: &Logs) -> Result<Image, Error> {
        if let Some(found) = self.find(reference).await? {
            return Ok(found);
        }
        logs.note(&format!("unpacking {}", without_digest(reference)));
        let name = name_in_engine(reference);
        let _turn = self.turn(&name).await;
        if let Some(found) = self.find(reference).await? {
            return Ok(found);
        }
        library_images::load(&self.docker, &name, stored).await?;
        let found = Image::from(self.docker.inspect_image(&name).await?);
        self.note(&name, &found.id).await;
        Ok(found)
    }

    /// Returns an image that a workload may use without asking its registry.
    async fn usable(&self, image: &str, pull: Pull) -> Result<Option<Image>, Error> {
        let (Pull::IfMissing, Some(found)) = (pull, self.find(image).await?) else { return Ok(None) };
        let pulled = self.pulled.lock().await;
        let is_stale = pulled.get(&listed_name(image)).is_some_and(|it| it.is_stale && it.ids.contains(&found.id));
        Ok((!is_stale).then_some(found))
    }

    /// Makes sure that an image is there; tries the credentials in their order.
    pub(super) async fn prepare(
        &self,
        image: &str,
        pull: Pull,
        credentials: Vec<DockerCredentials>,
        logs: &Logs,
    ) -> Result<Image, Error> {
        if let Some(found) = self.usable(image, pull).await? {
            return Ok(found);
        }
        let _turn = self.turn(image).await;
        if let Some(found) = self.usable(image, pull).await? {
            return Ok(found);
        }
        // Without credentials of its own, Podman would use the provider's for images of other domains.
        let none = (pull == Pull::Always).then(DockerCredentials::default);
        let mut credentials = credentials.into_iter();
        let mut tried = credentials.next().or(none);
        loop {
            let pulled = self.pull(image, tried, logs).await;
            tried = credentials.next();
            match pulled {
                Err(error) if tried.is_some() && PullFailure::of(&error) == PullFailure::Login => {}
                other => return other,
            }
        }
    }

    async fn pull(&self, image: &str, credentials: Option<DockerCredentials>, logs: &Logs) -> Result<Image, Error> {
        let options = CreateImageOptionsBuilder::default().from_image(&with_tag(image)).build();
        let mut layers = BTreeMap::new();
        let mut progress = std::pin::pin!(self.docker.create_image(Some(options), None, credentials));
        let mut shown = 0;
        while let Some(info) = progress.try_next().await? {
            let detail = info.progress_detail.unwrap_or_default();
            if let (Some(layer), Some(total)) = (info.id, detail.total) {
                layers.insert(layer, (detail.current.unwrap_or_default(), total));
            }
            let sum = |of: fn(&(i64, i64)) -> i64| layers.values().map(of).fold(0_i64, i64::saturating_add);
            let (current, total) = (sum(|layer| layer.0), sum(|layer| layer.1));
            if total.unsigned_abs() > self.limit.load(Ordering::Relaxed) {
                return Err(Error::DockerStreamError { error: TOO_LARGE.to_owned() });
            }
            // Each quarter, so that a large image fills no log.
            let quarters = current.saturating_mul(4) / total.max(1);
            if quarters > shown {
                shown = quarters;
                logs.note(&format!("pulling {image}: {} of {} MB", current / 1_000_000, total / 1_000_000));
            }
        }
        let found = Image::from(self.docker.inspect_image(image).await?);
        self.note(image, &found.id).await;
        Ok(found)
    }
}

impl From<ImageInspect> for Image {
    fn from(found: ImageInspect) -> Self {
        let config = found.config.unwrap_or_default();
        let user = config.user.unwrap_or_default();
        let is_root = matches!(user.split(':').next(), None | Some("" | "0" | "root"));
        Self {
            id: found.id.unwrap_or_default(),
            is_root,
            user,
            check: config.healthcheck.and_then(|health| image_check::probe(health, config.shell)),
            volumes: config.volumes.unwrap_or_default(),
            entry_point: config.entrypoint.unwrap_or_default(),
            args: config.cmd.unwrap_or_default(),
        }
    }
}

/// Returns the ids of images by their references; `None` if this machine lacks one of them, or has no engine.
pub fn image_ids(references: Vec<String>) -> BoxFuture<'static, Option<Vec<String>>> {
    Box::pin(async move {
        let docker = connect(&find_engine().ok()?).await.ok()?;
        let mut ids = Vec::new();
        for reference in references {
            ids.push(docker.inspect_image(&reference).await.ok()?.id?);
        }
        Some(ids)
    })
}

/// Returns a reference that names one image: without a tag, engines pull all of them.
fn with_tag(image: &str) -> String {
    let name = image.rsplit_once('/').map_or(image, |(_, name)| name);
    if name.contains([':', '@']) { image.to_owned() } else { format!("{image}:latest") }
}

/// Returns the same name for all spellings of a reference.
fn listed_name(image: &str) -> String {
    let name = with_tag(&name_in_engine(image));
    let is_host = |first: &str| first.contains(['.', ':']) || first == "localhost";
    let has_host = |name: &str| name.split_once('/').is_some_and(|(first, _)| is_host(first));
    let short = name.strip_prefix("docker.io/").filter(|rest| !has_host(rest)).unwrap_or(&name);
    short.strip_prefix("library/").filter(|rest| !rest.contains('/')).unwrap_or(short).to_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn spellings_of_one_image_have_one_name() {
        let spellings = ["nginx", "nginx:latest", "library/nginx", "docker.io/nginx", "docker.io/library/nginx:latest"];
        assert_eq!(spellings.map(listed_name), ["nginx:latest"; 5]);
        for other in ["docker.io/ghcr.io/web:1", "ghcr.io/library/web:1", "library/a/web:1"] {
            assert_eq!(listed_name(other), other);
        }
    }

    #[test]
    fn images_without_tag_or_digest_mean_the_latest() {
        let tagged = ["nginx", "nginx:1.27", "registry:5000/web", "ghcr.io/a/web@sha256:00"].map(with_tag);
        assert_eq!(tagged, ["nginx:latest", "nginx:1.27", "registry:5000/web:latest", "ghcr.io/a/web@sha256:00"]);
    }
}
