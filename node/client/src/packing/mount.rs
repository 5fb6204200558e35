//! Stores a folder or a file of this machine that a workload mounts.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use compose::SINGLE_FILE;
use orchestrator::intent::{Image, Intent, local_folder};
use pod_files::merge::{Access, AccessList};
use rear_proto::pod::{Mount, VolumeSource};
use tokio::task::spawn_blocking;

use super::{
    listing::{File, Listing, RULES, Source, Walk, Written, stamps_of},
    trees,
};
use crate::{Client, text::listed_paths};

/// A mount whose files have been listed.
pub struct LocalMount {
    /// Without links.
    pub path: PathBuf,
    /// Its path as the user knows it.
    pub shown: String,
    /// What stands for it in an intent until it has been stored.
    pub reference: String,
    /// Whether it is a file, which then has the name [`SINGLE_FILE`] in its folder.
    pub is_file: bool,
    pub listing: Listing,
}

impl LocalMount {
    pub fn list(path: &Path, shown: String, walk: Walk<'_>) -> anyhow::Result<Self> {
        Self::list_with(path, shown, walk, None)
    }

    /// Lists a mount, together with what containers have `written` to it.
    pub(crate) fn list_with(
        path: &Path,
        shown: String,
        mut walk: Walk<'_>,
        written: Option<&Written>,
    ) -> anyhow::Result<Self> {
        let path = path.canonicalize().with_context(|| format!("cannot read {shown}"))?;
        let is_file = path.is_file();
        ensure!(is_file || path.is_dir(), "{shown} is not a regular file or a folder: save its data to a file");
        let name = PathBuf::from(if is_file { SINGLE_FILE } else { "" });

        let source = Source::new(path.clone(), name);
        walk.add_source(&source)?;
        if let Some(written) = written {
            walk.add_written(&source, written)?;
        }
        let reference = local_folder::reference(&path).map_err(|refusal| anyhow!("{}", refusal.text()))?.to_string();
        Ok(Self { path, shown, reference, is_file, listing: walk.finish()? })
    }

    /// Returns the owners and permissions of its files, which a writable copy keeps.
    pub fn access_list(&self) -> anyhow::Result<AccessList> {
        self.access_list_with(|_, local| local)
    }

    /// Returns the same, with what `adjust` makes of each entry's owner and permissions.
    pub(crate) fn access_list_with(&self, adjust: impl Fn(&File, Access) -> Access) -> anyhow::Result<AccessList> {
        let access = |file: &File| adjust(file, Access { owner: file.owner, mode: file.mode & 0o777 });
        let metadata = self.path.metadata().with_context(|| format!("cannot read {}", self.shown))?;
        let top = access(&File::new(self.path.clone(), PathBuf::new(), &metadata));
        let mut list =
            AccessList::new(if self.is_file { Access { owner: top.owner, ..Access::default() } } else { top });
        for file in self.listing.files.iter().filter(|file| !file.is_symlink()) {
            let name = file.name.to_string_lossy();
            if file.is_folder {
                list.add_folder(&name, access(file));
            } else {
                list.add_file(&name, access(file));
            }
        }
        Ok(list)
    }

    /// Returns the files, with an empty folder wherever a container mounts something over one that is left out. Fails if such a
    /// path doesn't exist at all, since no engine can create it in a read-only mount.
    fn with_mount_points(&self, intent: &Intent) -> anyhow::Result<Vec<File>> {
        let mut files = self.listing.files.clone();
        let own = VolumeSource::Library { reference: self.reference.clone() };
        for component in &intent.workloads {
            let Image::Pod(pod) = &component.workload.image else { continue };
            let own_volumes = pod.volumes.iter().filter(|volume| volume.source == own);
            let names: Vec<_> = own_volumes.map(|volume| &volume.name).collect();
            for container in pod.all_containers() {
                for outer in container.mounts.iter().filter(|mount| names.contains(&&mount.volume)) {
                    self.add_mount_points(outer, &container.mounts, &mut files)?;
                }
            }
        }
        Ok(files)
    }

    fn add_mount_points(&self, outer: &Mount, all: &[Mount], files: &mut Vec<File>) -> anyhow::Result<()> {
        let inner = all.iter().filter_map(|mount| Path::new(&mount.path).strip_prefix(&outer.path).ok());
        // The first name is enough: below another mount, the rest is that one's matter.
        for name in inner.filter_map(|path| path.iter().next()) {
            let Err(index) = files.binary_search_by(|file| file.name.as_path().cmp(Path::new(name))) else { continue };
            let path = self.path.join(name);
            let shown = &self.shown;
            let text = name.display();
            let remedy = match path.symlink_metadata() {
                Ok(metadata) if metadata.is_dir() => {
                    files.insert(index, File::new(path, name.into(), &metadata));
                    continue;
                }
                Ok(_) => format!("send yours by adding !/{text} to {RULES}, or choose another path"),
                Err(_) => format!("create {shown}/{text}"),
            };
            bail!(
                "cannot mount anything at {}/{text}, because the read-only {shown} has no {text}: {remedy}",
                outer.path
            );
        }
        Ok(())
    }

    /// Stores the files, and makes an intent refer to them. Returns a warning if they have changed meanwhile.
    pub async fn store_for(&self, client: &Client, intent: &mut Intent) -> anyhow::Result<Option<String>> {
        let reference = self.upload_for(client, intent).await?;
        self.finish(intent, &reference).await
    }

    /// Stores the files, and returns their reference.
    pub(crate) async fn upload_for(&self, client: &Client, intent: &Intent) -> anyhow::Result<String> {
        let files = self.with_mount_points(intent)?;
        let title = format!("packing {}", self.shown);
        Ok(trees::store(client, &local_folder::name(&self.path), files, trees::Role::Mount, &title).await?.reference)
    }

    /// Does the rest of [`Self::store_for`], once nothing reads the files any more.
    pub(crate) async fn finish(&self, intent: &mut Intent, reference: &str) -> anyhow::Result<Option<String>> {
        intent.replace_folder(&self.reference, reference);
        let stamps = stamps_of(&self.listing.files);
        let changed = spawn_blocking(move || stamps.changed()).await?;
        if changed.is_empty() {
            return Ok(None);
        }
        Ok(Some(format!(
            "{} changed while {} was being packed, so the mount may have a mix of old and new data",
            listed_paths(&changed),
            self.shown
        )))
    }
}
