//! Turns a revision into a folder that containers can mount.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
};

use blob_store::{
    Unpacking,
    manifest::{Manifest, Part},
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kernel::Digest;
use library::{Borrower, Folder};
use rear_proto::{
    Code, Refusal,
    folders::MAX_FILES,
    library::{Blob, JOB_INPUT},
};

use super::{Parts, Revision};
use crate::{Library, copy::parse, folders::ask_terms, hosted_manifests, on_disk};

/// The parts of a folder that are being copied or unpacked at once. Most are small, and wait for the disk or the network.
const PARTS_AT_ONCE: usize = 8;
/// A borrower only hears of the transfer of a job's input if it has at least this many bytes. A smaller one needs no progress bar.
const LARGE_INPUT: u64 = 16 << 20;

/// Checks that workloads can mount a manifest.
pub(crate) fn check_mountable(manifest: &Manifest) -> Result<(), Refusal> {
    let files = manifest.files().len();
    if manifest.tree.is_some() || manifest.is_packed() || (files > 0 && files == manifest.layers.len()) {
        return Ok(());
    }
    let text = "the library item is empty, or has folders that another tool has packed as tar archives: publish the \
                files with `tombolo library publish`";
    Err(Refusal::new(Code::Malformed, text))
}

impl Revision<'_> {
    /// Tells a borrower how much is about to be fetched. Returns what to remember about it, if the folder may be kept.
    pub(super) async fn announce(&self, missing: u64) -> Option<Borrower> {
        let borrower = self.borrower.as_ref()?;
        if self.item.as_ref() == JOB_INPUT && missing < LARGE_INPUT {
            return None;
        }
        let terms = ask_terms(borrower, self.digest, missing).await?;
        Some(Borrower::new(borrower.id?, borrower.lodger, terms))
    }
}

impl Parts {
    pub(super) fn data_set(&self, name: &str) -> Result<PathBuf, Refusal> {
        let Some(folder) = self.data_sets.get(name) else {
            return Err(Refusal::new(Code::NotFound, format!("the provider no longer offers the data set '{name}'")));
        };
        if !folder.is_dir() {
            tracing::warn!(name, folder = %folder.display(), "the folder of a data set is missing");
            let text = format!("the folder of the data set '{name}' is missing at the provider: tell its operator");
            return Err(Refusal::new(Code::NotFound, text));
        }
        Ok(folder.clone())
    }

    /// Returns the folder with the files of a revision, after copying and unpacking whatever is missing.
    pub(super) async fn mount(&self, revision: &Revision<'_>) -> Result<PathBuf, Refusal> {
        check_mountable(&revision.manifest)?;
        self.note_kept_blobs(revision).await;
        let missing = revision.blobs.size().saturating_sub(self.library.present(&revision.blobs));
        let kept_for = revision.announce(missing).await;

        self.library.free_single_files(revision).await?;
        let path =
            if revision.manifest.is_packed() { self.unpack(revision).await? } else { self.hard_link(revision).await? };

        // Only now has the borrower proved that it has the files.
        self.keep(revision, kept_for).await;
        Ok(path)
    }

    /// Keeps a mount of this node, or a folder whose borrower has given terms for it.
    pub(super) async fn keep(&self, revision: &Revision<'_>, kept_for: Option<Borrower>) {
        let is_own_folder = revision.borrower.is_none() && revision.item.as_ref() != JOB_INPUT;
        if kept_for.is_some() || is_own_folder {
            let folder = Folder { item: revision.item.clone(), manifest: revision.digest };
            self.library.keep_folder(folder, kept_for).await;
        }
    }

    /// A borrower needn't prove again that it has the files of a version that is kept for it.
    async fn note_kept_blobs(&self, revision: &Revision<'_>) {
        let folder = Folder { item: revision.item.clone(), manifest: revision.digest };
        if let Some(id) = revision.borrower.as_ref().and_then(|borrower| borrower.id)
            && let Some(kept) = self.library.read_folders(move |known| known.kept_version(&folder, id)).await
            && let Some(manifest) = self.library.stored_manifest(kept).await
        {
            let mut holders = self.holders.lock();
            manifest.blobs().into_keys().for_each(|digest| holders.insert((id, digest)));
        }
    }

    /// Gets the files of a manifest that has a blob for each.
    async fn hard_link(&self, revision: &Revision<'_>) -> Result<PathBuf, Refusal> {
        self.bring(revision).await?;
        let store = self.library.store().clone();
        let digest = revision.digest;
        let files = revision.manifest.files();
        on_disk(move || store.tree(digest, &files)).await
    }

    /// Gets a packed folder. Each part is unpacked as soon as it has arrived, while others are still on their way.
    async fn unpack(&self, revision: &Revision<'_>) -> Result<PathBuf, Refusal> {
        let digest = revision.digest;
        let store = self.library.store().clone();
        let _only_one = self.library.0.unpacking.wait(digest).await;
        if let Some(path) = store.unpacked(digest) {
            self.bring(revision).await?;
            let parts = revision.manifest.parts.clone();
            return on_disk(move || store.repair_unpacked(digest, &parts)).await.map(|()| path);
        }

        // Several files may have the same content, and the configuration is no part at all.
        let mut parts_of: BTreeMap<Digest, Vec<Part>> = BTreeMap::new();
        for part in &revision.manifest.parts {
            parts_of.entry(part.blob().digest).or_default().push(part.clone());
        }
        let mut work = Vec::new();
        for blob in revision.blobs.iter() {
            work.push((*blob, parts_of.remove(&blob.digest).unwrap_or_default()));
        }

        let unpacking = Arc::new(on_disk(move || store.begin_unpacking(digest, MAX_FILES)).await?);
        let work = stream::iter(work).map(Ok);
        work.try_for_each_concurrent(PARTS_AT_ONCE, |(blob, parts)| self.add(revision, blob, parts, &unpacking))
            .await?;
        on_disk(move || unpacking.finish()).await
    }

    async fn add(
        &self,
        revision: &Revision<'_>,
        blob: Blob,
        parts: Vec<Part>,
        unpacking: &Arc<Unpacking>,
    ) -> Result<(), Refusal> {
        self.bring_blob(revision, blob).await?;
        let unpacking = Arc::clone(unpacking);
        let library = self.library.clone();
        let runtime = tokio::runtime::Handle::current();
        on_disk(move || {
            for part in &parts {
                unpacking.add(part, |bytes| runtime.block_on(library.make_room_now(bytes)))?;
            }
            Ok(())
        })
        .await
    }
}

impl Library {
    /// Removes the idle folders that have a revision's single files with other times, so that these needn't be copied. Their blobs
    /// stay, so the next workload that needs such a folder only unpacks it again.
    async fn free_single_files(&self, revision: &Revision<'_>) -> Result<(), Refusal> {
        // A workload that starts during a removal waits here before it looks for its folder.
        let _cleaning = self.0.cleaning.lock().await;
        let store = self.0.store.clone();
        let mut files: Vec<_> = revision.manifest.files().into_values().map(|digest| (digest, None)).collect();
        for part in &revision.manifest.parts {
            if let Part::File(_, blob, attributes) = part {
                files.push((blob.digest, *attributes));
            }
        }
        let mut trees = store.trees_in_the_way(&files);
        if trees.is_empty() || store.unpacked(revision.digest).is_some() {
            return Ok(());
        }
        let query = |managers: &agent::Managers, _| hosted_manifests(managers).collect::<BTreeSet<_>>();
        let hosted = self.0.agent.read(query).await.map_err(|_| Code::Unavailable)?;
        trees.retain(|tree| !hosted.contains(tree));
        on_disk(move || trees.into_iter().try_for_each(|tree| store.remove_tree(tree))).await
    }

    async fn stored_manifest(&self, digest: Digest) -> Option<Manifest> {
        parse(&self.manifest(digest).await?).ok()
    }

    /// Returns the size of the files in the folder of a manifest.
    pub(super) async fn mounted_size(&self, digest: Digest) -> Option<u64> {
        let manifest = self.stored_manifest(digest).await?;
        let mut sizes = vec![self.0.store.unpacked_size(digest)?];
        for part in &manifest.parts {
            if let Part::File(_, blob, _) = part {
                sizes.push(blob.size);
            }
        }
        sizes.extend(manifest.files().into_values().filter_map(|file| self.0.store.size(file)));
        Some(sizes.into_iter().fold(0, u64::saturating_add))
    }
}
