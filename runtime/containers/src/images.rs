//! Images: gets them from registries, and removes those that this node has pulled a while after their last use.
//!
//! | file | contents |
//! |---|---|
//! | `from_library.rs`, `copy_progress.rs` | loads images from the libraries of borrowers; the progress of copies from there |
//! | `recent_pulls.rs` | lets replicas share one pull |
//! | `platforms.rs` | whether this machine can run an image's architecture |
//! | `reservations.rs`, `charges.rs` | disk space for images that are arriving; the storage budgets for which they count |
//! | `retention.rs` | how long images stay after their last workload |
//! | `in_use.rs` | keeps the machine's own images through a rebuild |
//! | `own_image.rs` | images that consist of this program |

mod charges;
pub(crate) mod copy_progress;
mod from_library;
mod in_use;
pub(crate) mod own_image;
pub(crate) mod platforms;
mod recent_pulls;
mod reservations;
mod retention;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bollard::Docker;
use bollard::auth::DockerCredentials;
use bollard::errors::Error;
use bollard::models::{ContainerConfig, ImageConfig, ImageInspect};
use bollard::query_parameters::{CreateImageOptionsBuilder, InspectImageOptions, RemoveImageOptions};
use driver::clock::now;
use driver::image::{HealthCheck, Login, logins};
use driver::library::{ArrivingImage, RegistryAccess};
use driver::logs::Logs;
use driver::pod::Pull;
use durable::SmallFile;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use rear_proto::pod::Probe;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio_util::task::TaskTracker;

use self::copy_progress::without_digest;
use self::from_library::name_in_engine;
use self::recent_pulls::RecentPulls;
use self::reservations::Claims;
use self::retention::{List, Pulled};
use crate::disk::{Disk, LOOK_INTERVAL};
use crate::engine::errors::{NO_ROOM, OVER_BUDGET, PullFailure, TOO_LARGE, is_missing};
use crate::engine::finding::{client, find_engine};

/// How long the engine may take to begin a pull. Podman retries for over two minutes before it reports a rate limit.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(600);
/// Name of the file with the pulled images.
const FILE: &str = "pulled-images";

/// The images of the engine, as one node uses them.
pub(super) struct Images {
    docker: Docker,
    disk: Arc<Disk>,
    /// Most bytes of a pulled or loaded image, compressed.
    pub(super) limit: u64,
    /// The images that this node has pulled, by reference. A file has them, too, so that they are also removed after a
    /// crash.
    pulled: Mutex<List>,
    file: SmallFile,
    /// Whether the file lacks a change, as after a full disk.
    is_unsaved: AtomicBool,
    /// The references that are being pulled, loaded or removed.
    turns: Mutex<BTreeMap<String, Arc<Mutex<()>>>>,
    recent: Mutex<RecentPulls>,
    claims: Claims,
    /// The sizes of fetched images in containerd's image store, by their ids.
    sizes: parking_lot::Mutex<BTreeMap<String, u64>>,
    /// Has a token for each image that the engine is pulling, unpacking or removing.
    work: TaskTracker,
}

/// An image that is there.
#[derive(Debug, Clone, Default)]
pub(super) struct Image {
    /// Its id, which stays the same when its tag moves.
    pub(super) id: String,
    /// Its references in the registries that it came from, each as `NAME@sha256:DIGEST`.
    repo_digests: Vec<String>,
    /// Its size in the engine's description: unpacked, except in containerd's image store.
    bytes: u64,
    /// The size of its copy in this node's library, if it has just come from there.
    library_bytes: u64,
    pub(super) architecture: String,
    /// Whether its programs run as root.
    pub(super) is_root: bool,
    /// Its user, as `USER[:GROUP]`; empty for root.
    pub(super) user: String,
    /// Its `HEALTHCHECK`.
    pub(super) check: Option<Probe>,
    /// Paths at which it wants volumes.
    pub(super) volumes: BTreeSet<String>,
    pub(super) entry_point: Vec<String>,
    args: Vec<String>,
    /// Its variable `PATH`.
    pub(super) path: Option<String>,
    /// Its `Env`, unchecked.
    pub(super) variables: Vec<String>,
}

impl Image {
    /// Returns the reference that pins it in the repository of `reference`, if it has one, and then its id.
    pub(super) fn digests(&self, reference: &str) -> String {
        let repository = |image: &str| {
            let name = listed_name(image.split('@').next().unwrap_or(image));
            name.rsplit_once(':').map(|(repository, _)| repository.to_owned())
        };
        let pinned = self.repo_digests.iter().find(|pinned| repository(pinned) == repository(reference));
        // Podman leaves the algorithm out of an id.
        let id = format!("sha256:{}", self.id.trim_start_matches("sha256:"));
        Vec::from_iter(pinned.cloned().into_iter().chain([id])).join(" ")
    }

    /// Describes an image that the engine has lost, by the settings that a container has taken from it. That container can still run.
    pub(super) fn of_container(id: &str, container: ContainerConfig) -> Self {
        let ContainerConfig { user, healthcheck, shell, volumes, entrypoint, cmd, .. } = container;
        let config = ImageConfig { user, healthcheck, shell, volumes, entrypoint, cmd, ..ImageConfig::default() };
        ImageInspect { id: Some(id.to_owned()), config: Some(config), ..ImageInspect::default() }.into()
    }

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
    pub(super) fn open(docker: Docker, disk: Arc<Disk>, folder: &Path) -> Self {
        let file = SmallFile::new(folder.join(FILE));
        let stored = file.read(retention::parse).ok().flatten().unwrap_or_default();
        disk.budgets().charges = retention::charges(&stored);
        let pulled = Mutex::new(stored.into_iter().map(|(image, known)| (listed_name(&image), known)).collect());
        let limit = u64::MAX;
        let is_unsaved = AtomicBool::new(false);
        let (turns, recent, claims, sizes, work) = Default::default();
        Self { docker, disk, limit, pulled, file, is_unsaved, turns, recent, claims, sizes, work }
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
        } else if self
            .docker
            .inspect_image(image, None::<InspectImageOptions>)
            .await
            .is_err_and(|error| is_missing(&error))
        {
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
            self.remove_former(image, &known.ids, Some(&present.id)).await;
            known.ids = [present.id].into();
        } else {
            return;
        }
        self.save(&pulled);
    }

    /// Removes the images that no workload has used for a while, also those of earlier runs. `now` is in milliseconds.
    pub(super) async fn remove_unused(&self, now: u64) {
        let mut pulled = self.pulled.lock().await;
        if retention::mark_unused(&mut pulled, now) || self.is_unsaved.load(Ordering::Relaxed) {
            self.save(&pulled);
        }
        let expired = retention::expired(&pulled, now);
        drop(pulled);
        for image in expired {
            self.remove(&image).await;
        }
    }

    /// Removes unused images, the oldest first, until the disk can spare so many bytes.
    ///
    /// # Errors
    /// If it still can't.
    pub(super) async fn make_room(&self, bytes: u64) -> Result<(), Error> {
        let has_room = || self.disk.spare() >= bytes;
        if has_room() {
            return Ok(());
        }
        let unused = retention::unused(&*self.pulled.lock().await);
        for image in unused {
            self.remove(&image).await;
            if has_room() {
                return Ok(());
            }
        }
        Err(refused(NO_ROOM))
    }

    /// Completes once the disk is too full, and removing unused images doesn't help.
    async fn shortage(&self) -> Error {
        loop {
            self.disk.until(false).await;
            if let Err(refusal) = self.make_room(1).await {
                return refusal;
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    /// Returns an image that has just arrived, unless it has taken the last room: its unpacked size is unknown before.
    async fn accept(&self, image: &str, is_new: bool, owner: Option<&str>) -> Result<Image, Error> {
        let found = Image::from(self.docker.inspect_image(image, None::<InspectImageOptions>).await?);
        self.note(image, &found.id, owner).await;
        if is_new && let Err(error) = self.make_room(1).await {
            self.docker.remove_image(image, None::<RemoveImageOptions>, None).await?;
            return Err(error);
        }
        Ok(found)
    }

    /// Removes an image unless a workload has come for it. Only later workloads with this image wait meanwhile.
    async fn remove(&self, image: &str) {
        let Ok(_turn) = self.turn_of(image).await.try_lock_owned() else { return };
        let mut pulled = self.pulled.lock().await;
        let Some(known) = pulled.get_mut(image).filter(|known| known.users == 0) else { return };
        known.is_stale = true;
        let ids = known.ids.clone();
        drop(pulled);
        let _work = self.work.token();
        let Ok(present) = self.find(image).await else { return };
        let present = present.map(|found| found.id);
        // The operator may have given the name to an image of its own.
        let is_ours = ids.is_empty() || present.as_ref().is_none_or(|id| ids.contains(id));
        self.remove_former(image, &ids, present.as_ref()).await;
        if is_ours
            && let Err(error) = self.docker.remove_image(image, None::<RemoveImageOptions>, None).await
            && !is_missing(&error)
        {
            return tracing::debug!(image, %error, "cannot remove an image");
        }
        let mut pulled = self.pulled.lock().await;
        if pulled.get(image).is_some_and(|known| known.users == 0) {
            pulled.remove(image);
            self.save(&pulled);
        }
    }

    /// Removes the images that a tag no longer means.
    async fn remove_former(&self, image: &str, ids: &BTreeSet<String>, present: Option<&String>) {
        for id in ids.iter().filter(|id| present != Some(id)) {
            if let Err(error) = self.docker.remove_image(id, None::<RemoveImageOptions>, None).await {
                tracing::debug!(image, id, %error, "cannot remove an old image whose tag now points to another image");
            }
        }
    }

    /// Records which image a pulled reference means now. `owner` is the borrower whose login was used.
    async fn note(&self, image: &str, id: &str, owner: Option<&str>) {
        let mut pulled = self.pulled.lock().await;
        let Some(known) = pulled.get_mut(&listed_name(image)) else { return };
        known.is_stale = false;
        let is_new = known.ids.insert(id.to_owned());
        let before = known.owners.clone();
        // Access to an earlier image of the tag says nothing about this one.
        if is_new || owner.is_none() {
            known.owners.clear();
        }
        if is_new || !before.is_empty() {
            known.owners.extend(owner.map(str::to_owned));
        }
        if is_new || known.owners != before {
            self.save(&pulled);
        }
    }

    /// Returns each reference that this node has pulled, with the ids that it has meant.
    pub(super) async fn pulled_ids(&self) -> Vec<(String, BTreeSet<String>)> {
        self.pulled.lock().await.iter().map(|(name, known)| (name.clone(), known.ids.clone())).collect()
    }

    /// Returns how many images the engine is working on. Waiting for a library's files doesn't count.
    pub(super) fn in_progress(&self) -> usize {
        self.work.len()
    }

    /// Waits until nobody else pulls, loads or removes an image. The next one waits until the result is dropped.
    async fn turn(&self, image: &str) -> OwnedMutexGuard<()> {
        self.turn_of(image).await.lock_owned().await
    }

    async fn turn_of(&self, image: &str) -> Arc<Mutex<()>> {
        let mut turns = self.turns.lock().await;
        turns.retain(|_, turn| Arc::strong_count(turn) > 1);
        Arc::clone(turns.entry(listed_name(image)).or_default())
    }

    fn save(&self, pulled: &List) {
        self.disk.budgets().charges = retention::charges(pulled);
        let saved = self.file.update(retention::write(pulled).as_bytes());
        let has_warned = self.is_unsaved.swap(saved.is_err(), Ordering::Relaxed);
        if let (Err(error), false) = (saved, has_warned) {
            tracing::warn!(
                %error,
                "cannot save the list of pulled images, so they would not be cleaned up after a crash"
            );
        }
    }

    /// Returns an image that is there.
    pub(super) async fn find(&self, image: &str) -> Result<Option<Image>, Error> {
        match self.docker.inspect_image(&name_in_engine(image), None::<InspectImageOptions>).await {
            Ok(found) => Ok(Some(found.into())),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Loads an image of a library, unless it is there. `copied` completes once the library has verified all its files.
    pub(super) async fn load(
        &self,
        reference: &str,
        image: ArrivingImage,
        copied: impl Future<Output = ()>,
        logs: &Logs,
    ) -> Result<Image, Error> {
        let name = name_in_engine(reference);
        let _turn = self.turn(&name).await;
        if let Some(found) = self.find(reference).await? {
            return Ok(found);
        }
        let bytes = image.bytes();
        if bytes > self.limit {
            return Err(refused(TOO_LARGE));
        }
        // The engine stores the archive before it unpacks it.
        let _claim = self.claims.claim(bytes.saturating_mul(2), |bytes| self.make_room(bytes)).await?;
        let mut _work = None;
        let approval = async {
            copied.await;
            _work = Some(self.work.token());
            logs.note(&format!("unpacking {}", without_digest(reference)));
            // The library's own copy may have taken some of that room.
            self.make_room(bytes).await
        };
        tokio::select! {
            loaded = from_library::load(&self.docker, &name, image, approval) => loaded?,
            refusal = self.shortage() => return Err(refusal),
        }
        let image = self.accept(&name, true, None).await?;
        Ok(Image { library_bytes: bytes, ..image })
    }

    /// Returns an image that a borrower may use without asking its registry; `None` stands for every borrower.
    pub(super) async fn usable(&self, image: &str, pull: Pull, borrower: Option<&str>) -> Result<Option<Image>, Error> {
        if pull == Pull::Always {
            return Ok(None);
        }
        let Some(found) = self.find(image).await? else { return Ok(None) };
        // Until a pull has ended, the list doesn't know the owner of its image.
        let is_arriving = borrower.is_none() && self.turn_of(image).await.try_lock().is_err();
        let pulled = self.pulled.lock().await;
        let is_stale =
            pulled.get(&listed_name(image)).is_some_and(|image| image.is_stale && image.ids.contains(&found.id));
        Ok((!is_arriving && !is_stale && retention::permits(&pulled, &found.id, borrower)).then_some(found))
    }

    /// Makes sure that an image is there, and that the borrower may use it. It downloads no more than `budget` bytes.
    pub(super) async fn prepare(
        &self,
        image: &str,
        pull: Pull,
        access: &RegistryAccess,
        budget: u64,
        logs: &Logs,
    ) -> Result<Image, PullFailure> {
        let borrower = access.borrower.map_or_else(|| "self".to_owned(), |node| node.to_string());
        let _turn = self.turn(image).await;
        if let Some(found) = self.usable(image, pull, Some(&borrower)).await.map_err(|error| failure(image, &error))? {
            return Ok(found);
        }
        if is_id(image) {
            return Err(PullFailure::Removed);
        }
        let recent = self.recent.lock().await.find(access, image, now()).transpose()?;
        if let Some(id) = recent
            && let Ok(Some(found)) = self.find(image).await
            && found.id == id
        {
            return Ok(found);
        }
        let logins =
            logins(image, &access.logins).into_iter().map(|login| (Some(credentials(login)), Some(&*borrower)));
        // The last attempt has no login, so that an expired one doesn't block a public image. Without empty credentials, Podman
        // would use the provider's for images of other domains.
        let anonymous = ((pull == Pull::Always).then(DockerCredentials::default), None);
        let attempts: Vec<_> = logins.chain([anonymous]).collect();
        let mut result = Err(PullFailure::Login);
        for (login, owner) in attempts {
            let pulled = self.pull(image, login, owner, budget, logs).await.map_err(|error| failure(image, &error));
            // Any other failure says more than a refused login.
            if pulled.is_ok() || matches!(result, Err(PullFailure::Login)) {
                result = pulled;
            }
            if !result.as_ref().is_err_and(|failure| failure.may_depend_on_login()) {
                break;
            }
        }
        self.recent.lock().await.record(access, image, result.clone().map(|found| found.id), now());
        result
    }

    async fn pull(
        &self,
        image: &str,
        credentials: Option<DockerCredentials>,
        owner: Option<&str>,
        budget: u64,
        logs: &Logs,
    ) -> Result<Image, Error> {
        // Asking the registry about an image that is there takes no room.
        let is_new = self.find(image).await?.is_none();
        if is_new {
            self.make_room(1).await?;
        }
        // A tag may have moved to a large image.
        let is_watched = is_new || self.disk.spare() > 0;
        let _work = self.work.token();
        // Podman reports no sizes. Engines end a pull when their client leaves.
        tokio::select! {
            downloaded = self.download(image, credentials, budget, logs) => downloaded?,
            refusal = self.shortage(), if is_watched => return Err(refusal),
        }
        self.accept(image, is_new, owner).await
    }

    async fn download(
        &self,
        image: &str,
        credentials: Option<DockerCredentials>,
        budget: u64,
        logs: &Logs,
    ) -> Result<(), Error> {
        let options = CreateImageOptionsBuilder::default().from_image(&with_tag(image)).build();
        let mut layers = BTreeMap::new();
        let docker = self.docker.clone().with_timeout(RESPONSE_TIMEOUT);
        let mut progress = std::pin::pin!(docker.create_image(Some(options), None, credentials));
        let mut shown = 0;
        while let Some(info) = progress.try_next().await? {
            let detail = info.progress_detail.unwrap_or_default();
            if let (Some(layer), Some(total)) = (info.id, detail.total) {
                layers.insert(layer, (detail.current.unwrap_or_default(), total));
            }
            let sum = |of: fn(&(i64, i64)) -> i64| layers.values().map(of).fold(0_i64, i64::saturating_add);
            let current = sum(|layer| layer.0);
            let total = sum(|layer| layer.1);
            if total.unsigned_abs() > self.limit {
                return Err(refused(TOO_LARGE));
            }
            if total.unsigned_abs() > budget {
                return Err(refused(OVER_BUDGET));
            }
            self.make_room(u64::try_from(total.saturating_sub(current)).unwrap_or_default()).await?;
            // Each quarter, so that a large image fills no log.
            let quarters = current.saturating_mul(4) / total.max(1);
            if quarters > shown {
                shown = quarters;
                logs.note(&format!("pulling {image}: {} of {} MB", current / 1_000_000, total / 1_000_000));
            }
        }
        Ok(())
    }
}

fn failure(image: &str, error: &Error) -> PullFailure {
    tracing::warn!(image, %error, "cannot get an image");
    PullFailure::of(error)
}

fn credentials(login: Login) -> DockerCredentials {
    DockerCredentials {
        username: login.username,
        password: login.password,
        identitytoken: login.identity_token,
        registrytoken: login.registry_token,
        serveraddress: Some(login.address),
        ..DockerCredentials::default()
    }
}

fn refused(reason: &str) -> Error {
    Error::DockerStreamError { error: reason.to_owned() }
}

impl From<ImageInspect> for Image {
    fn from(found: ImageInspect) -> Self {
        let config = found.config.unwrap_or_default();
        let user = config.user.unwrap_or_default();
        let variables = config.env.unwrap_or_default();
        let is_root = matches!(user.split(':').next(), None | Some("" | "0" | "root"));
        Self {
            id: found.id.unwrap_or_default(),
            repo_digests: found.repo_digests.unwrap_or_default(),
            bytes: found.size.and_then(|size| size.try_into().ok()).unwrap_or_default(),
            library_bytes: 0,
            architecture: found.architecture.unwrap_or_default(),
            is_root,
            user,
            check: config.healthcheck.and_then(|healthcheck| {
                let check = HealthCheck {
                    test: healthcheck.test,
                    interval: healthcheck.interval,
                    timeout: healthcheck.timeout,
                    retries: healthcheck.retries,
                };
                check.probe(config.shell)
            }),
            volumes: BTreeSet::from_iter(config.volumes.unwrap_or_default()),
            path: driver::image::search_path::of_image(&variables),
            variables,
            entry_point: config.entrypoint.unwrap_or_default(),
            args: config.cmd.unwrap_or_default(),
        }
    }
}

/// Returns the ids of images by their references; `None` if this machine lacks one of them, or has no engine.
pub fn image_ids(references: Vec<String>) -> BoxFuture<'static, Option<Vec<String>>> {
    Box::pin(async move {
        let docker = client(&find_engine().ok()?).ok()?;
        let mut ids = Vec::new();
        for reference in references {
            ids.push(docker.inspect_image(&reference, None::<InspectImageOptions>).await.ok()?.id?);
        }
        Some(ids)
    })
}

/// Returns whether a reference is the id of an image, which no registry can resolve.
pub(crate) fn is_id(reference: &str) -> bool {
    reference.strip_prefix("sha256:").is_some_and(|id| id.parse::<kernel::Digest>().is_ok())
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
