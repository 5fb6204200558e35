//! Folders of files for workloads: hard links to blobs, under the names that a manifest gives them.

use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use kernel::Digest;

use crate::{Store, StoreError, error::During as _, manifest::FileName, state::Tree};

/// Workloads run as other users, and may list the folders. The node's own settings for new files can be stricter.
const LISTABLE: u32 = 0o755;

impl Store {
    /// Returns the folder with the files of a manifest, and creates it if it is missing: completely, or not at all. Its
    /// files take no further space, and their blobs stay as long as the folder. Replaces missing and damaged files in an existing one.
    pub fn tree(&self, manifest: Digest, files: &BTreeMap<FileName, Digest>) -> Result<PathBuf, StoreError> {
        let path = self.folders.tree(manifest);
        for digest in files.values() {
            self.check(*digest).during("check a blob", &self.folders.blob(*digest))?;
        }
        {
            let mut state = self.state.lock();
            for digest in files.values() {
                // From now on, cleaning leaves the blob for an hour.
                self.find(&mut state, *digest).ok_or(StoreError::UnknownBlob(*digest))?.last_use = None;
            }
            if state.trees.contains_key(&manifest) && path.is_dir() {
                // The folder itself stays, since running workloads have it mounted.
                let restored =
                    files.iter().try_for_each(|(name, digest)| relink(&self.folders.blob(*digest), &path.join(name)));
                restored.during("restore the files of a manifest", &path)?;
                let whole = Tree { blobs: files.values().copied().collect(), other_bytes: 0 };
                let former = state.trees.insert(manifest, whole).map_or(0, |tree| tree.other_bytes);
                state.release(former);
                return Ok(path);
            }
        }
        let temporary = self.folders.temporary();
        let link = || {
            create_folder(&temporary)?;
            files.iter().try_for_each(|(name, digest)| link(&self.folders.blob(*digest), &temporary.join(name)))
        };
        let created = link().and_then(|()| {
            let mut state = self.state.lock();
            // Another caller may have been faster.
            if !(state.trees.contains_key(&manifest) && path.is_dir()) {
                fs::rename(&temporary, &path)?;
                state.trees.insert(manifest, Tree { blobs: files.values().copied().collect(), other_bytes: 0 });
            }
            Ok(())
        });
        let _ = durable::atomic::remove(&temporary);
        created.during("create a folder with the files of a manifest", &path)?;
        Ok(path)
    }

    /// Returns the manifests whose files have a folder.
    pub fn trees(&self) -> Vec<Digest> {
        self.state.lock().trees.keys().copied().collect()
    }

    /// Returns the bytes that the folder of a manifest takes besides its blobs; `None` if it has no folder.
    pub fn unpacked_size(&self, manifest: Digest) -> Option<u64> {
        self.state.lock().trees.get(&manifest).map(|tree| tree.other_bytes)
    }

    /// Removes the folder with the files of a manifest. A missing one is fine. Workloads must not use it any more.
    pub fn remove_tree(&self, manifest: Digest) -> Result<(), StoreError> {
        let path = self.folders.tree(manifest);
        let mut state = self.state.lock();
        let taken = self.folders.take_out(&path).during("remove the files of a manifest", &path)?;
        if let Some(tree) = state.trees.remove(&manifest) {
            state.release(tree.other_bytes);
            for digest in tree.blobs {
                // The blob was in use until now.
                if let Some(blob) = state.blobs.get_mut(&digest) {
                    blob.last_use = None;
                }
            }
        }
        // Under the lock, because the next folder for this manifest uses the same name. Most folders have no note.
        let _ = fs::remove_file(self.folders.tree_note(manifest));
        drop(state);
        taken.map_or(Ok(()), |taken| durable::atomic::remove(&taken).during("remove the files of a manifest", &taken))
    }
}

/// Makes a file a link to a blob, unless it is one.
pub(crate) fn relink(blob: &Path, file: &Path) -> io::Result<()> {
    let inode = fs::metadata(blob)?.ino();
    if fs::symlink_metadata(file).is_ok_and(|found| found.ino() == inode) {
        return Ok(());
    }
    // A file may have taken the place of a folder above it.
    let obstacle = file.ancestors().find(|path| fs::symlink_metadata(path).is_ok());
    obstacle.filter(|path| *path == file || !path.is_dir()).map_or(Ok(()), durable::atomic::remove)?;
    link(blob, file)
}

fn link(blob: &Path, file: &Path) -> io::Result<()> {
    file.parent().map_or(Ok(()), create_folder)?;
    fs::hard_link(blob, file)
}

pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_folder)?;
    fs::create_dir(path)?;
    fs::set_permissions(path, Permissions::from_mode(LISTABLE))
}
