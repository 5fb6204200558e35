//! Stores a folder or a file of this machine that a workload mounts.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, ensure};
use compose::SINGLE_FILE;
use daemon::api::schema::{FolderBody, FolderParts, StoredFolder};
use orchestrator::intent::{Image, Intent, local_folder};
use rear_proto::pod::{Mount, VolumeSource};
use tokio::task::spawn_blocking;

use super::{
    listing::{Listing, Purpose, Source, Walk, stamps_of},
    parts, upload,
};
use crate::cli::{
    cells::listed_paths,
    client::{Client, response::read},
};

/// The most parts of a mount, which a manifest allows.
const MAX_PARTS: usize = 2048;

/// A mount whose files have been listed.
pub(crate) struct LocalMount {
    /// Without links.
    path: PathBuf,
    /// Its path as the user knows it.
    pub(crate) shown: String,
    /// What stands for it in an intent until it has been stored.
    pub(crate) reference: String,
    /// Whether it is a file, which then has the name [`SINGLE_FILE`] in its folder.
    pub(crate) is_file: bool,
    pub(crate) listing: Listing,
}

impl LocalMount {
    pub(crate) fn list(path: &Path, shown: String, purpose: Purpose, follows_links: bool) -> anyhow::Result<Self> {
        let path = path.canonicalize().with_context(|| format!("cannot read {shown}"))?;
        let is_file = path.is_file();
        ensure!(is_file || path.is_dir(), "{shown} is not a regular file or a folder: save its data to a file");
        let name = PathBuf::from(if is_file { SINGLE_FILE } else { "" });

        let mut walk = Walk::new(purpose, follows_links);
        let source = Source { root: path.clone(), name, replaces: false, results: Vec::new() };
        walk.add_source(&source)?;
        let reference = local_folder::reference(&path).map_err(|refusal| anyhow!("{}", refusal.text()))?.to_string();
        Ok(Self { path, shown, reference, is_file, listing: walk.finish()? })
    }

    /// Fails if a container mounts something inside this folder at a path that doesn't exist. No engine can create that in a
    /// read-only mount.
    fn check_inner_mounts(&self, intent: &Intent) -> anyhow::Result<()> {
        let own = VolumeSource::Library { reference: self.reference.clone() };
        for component in &intent.workloads {
            let Image::Pod(pod) = &component.workload.image else { continue };
            let own_volumes = pod.volumes.iter().filter(|volume| volume.source == own);
            let names: Vec<_> = own_volumes.map(|volume| &volume.name).collect();
            for container in pod.all_containers() {
                for outer in container.mounts.iter().filter(|mount| names.contains(&&mount.volume)) {
                    self.check_mount_points(outer, &container.mounts)?;
                }
            }
        }
        Ok(())
    }

    fn check_mount_points(&self, outer: &Mount, all: &[Mount]) -> anyhow::Result<()> {
        let inner = all.iter().filter_map(|mount| Path::new(&mount.path).strip_prefix(&outer.path).ok());
        // The first name is enough: below another mount, the rest is that one's matter.
        for name in inner.filter_map(|path| path.iter().next()) {
            ensure!(
                self.listing.files.iter().any(|file| file.name == name),
                "cannot mount anything at {}/{name}, because the read-only {shown} has no {name}: create {shown}/{name}",
                outer.path,
                name = name.display(),
                shown = self.shown
            );
        }
        Ok(())
    }

    pub(crate) async fn upload(&self, client: &Client) -> anyhow::Result<FolderParts> {
        let parts = parts::of_folder(&self.listing.files, MAX_PARTS);
        upload::upload_folder(client, &parts, &format!("packing {}", self.shown)).await
    }

    /// Stores the files, and makes an intent refer to them. Returns a warning if they have changed meanwhile.
    pub(crate) async fn store_for(&self, client: &Client, intent: &mut Intent) -> anyhow::Result<Option<String>> {
        self.check_inner_mounts(intent)?;
        let parts = self.upload(client).await?;
        let stamps = stamps_of(&self.listing.files);
        let changed = spawn_blocking(move || stamps.changed());

        let reference = store_parts(client, &self.path, parts).await?;
        intent.replace_folder(&self.reference, &reference);

        let changed = changed.await?;
        if changed.is_empty() {
            return Ok(None);
        }
        Ok(Some(format!(
            "warning: {} changed while {} was being packed, so the mount may have a mix of old and new data",
            listed_paths(&changed),
            self.shown
        )))
    }
}

/// Makes uploaded parts the current version of the folder at a path, and returns its reference.
pub(crate) async fn store_parts(client: &Client, path: &Path, parts: FolderParts) -> anyhow::Result<String> {
    let body = FolderBody { name: local_folder::name(path), parts };
    let StoredFolder { reference } = read(&client.post("/v1/library/folders", &body).await?)?;
    Ok(reference)
}
