//! Folders of files for workloads: hard links to blobs, under the names that a manifest gives them.

use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use kernel::Digest;

use crate::{
    Store, StoreError,
    error::During as _,
    manifest::FileName,
    state::{State, Tree},
};

/// Workloads run as other users, and may list the folders. The node's own settings for new files can be stricter.
const LISTABLE: u32 = 0o755;

impl Store {
    /// Returns the folder with the files of a manifest, and creates it if it is missing: completely, or not at all. Its
    /// files are usually links, whose blobs stay as long as the folder. Replaces missing and damaged files in an existing one.
    pub fn tree(&self, manifest: Digest, files: &BTreeMap<FileName, Digest>) -> Result<PathBuf, StoreError> {
        let path = self.folders.tree(manifest);
        for digest in files.values() {
            self.check(*digest).during("check a blob", &self.folders.blob(*digest))?;
        }
        let exists = |state: &State| state.trees.contains_key(&manifest) && path.is_dir();
        let mut state = self.state.lock();
        for digest in files.values() {
            // From now on, cleaning leaves the blob for an hour.
            self.find(&mut state, *digest).ok_or(StoreError::UnknownBlob(*digest))?.last_use = None;
        }
        // An existing folder stays, since running workloads have it mounted.
        let is_new = !exists(&state);
        drop(state);

        let folder = if is_new { self.folders.temporary() } else { path.clone() };
        let action = "create a folder with the files of a manifest";
        let add = if is_new { Self::create_file } else { Self::restore };
        let fill = || {
            create_folder(&folder).during(action, &path)?;
            let mut tree = Tree::default();
            for (name, digest) in files {
                match add(self, *digest, None, &folder.join(name))? {
                    Some(copied) => tree.other_bytes += copied,
                    None => drop(tree.blobs.insert(*digest)),
                }
            }
            let mut state = self.state.lock();
            if is_new {
                // Another caller may have been faster.
                if exists(&state) {
                    return Ok(());
                }
                fs::rename(&folder, &path).during(action, &path)?;
            }
            state.used += tree.other_bytes;
            let former = state.trees.insert(manifest, tree).map_or(0, |tree| tree.other_bytes);
            state.release(former);
            Ok(())
        };
        let filled: Result<(), StoreError> = fill();
        if is_new {
            let _ = durable::atomic::remove(&folder);
        }
        filled.map(|()| path)
    }

    /// Returns the manifests whose files have a folder.
    pub fn trees(&self) -> Vec<Digest> {
        self.state.lock().trees.keys().copied().collect()
    }

    /// Returns the bytes that the folder of a manifest takes besides its blobs; `None` if it has no folder.
    pub fn unpacked_size(&self, manifest: Digest) -> Option<u64> {
        self.state.lock().trees.get(&manifest).map(|tree| tree.other_bytes + tree.shared_bytes() + tree.uncounted_bytes)
    }

    /// Removes the folder with the files of a manifest. A missing one is fine. Workloads must not use it any more.
    pub fn remove_tree(&self, manifest: Digest) -> Result<(), StoreError> {
        let path = self.folders.tree(manifest);
        let mut state = self.state.lock();
        durable::atomic::remove(&self.folders.tree_index(manifest)).during("remove the files of a manifest", &path)?;
        let taken = self.folders.take_out(&path).during("remove the files of a manifest", &path)?;
        if let Some(tree) = state.forget_tree(manifest) {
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

pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_folder)?;
    fs::create_dir(path)?;
    fs::set_permissions(path, Permissions::from_mode(LISTABLE))
}
