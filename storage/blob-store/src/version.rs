//! Makes the folder for a version of a tree out of that for an earlier one.
//!
//! The folder has its name from the start, but is only whole once its index is beside it. What an interruption leaves is the base of
//! the next attempt.

use std::{
    fs::{self, File},
    io,
    path::Path,
    sync::Arc,
};

use ::tree::{Batch, Index, Update};
use kernel::Digest;

use crate::{Store, StoreError, error::During as _, folders::sync_folder, state::Tree, tree::create_folder};

const ACTION: &str = "write a mounted folder";

/// The folder from which a version starts.
pub struct Base {
    pub manifest: Digest,
    /// What the folder has had. It is empty if the folder was never whole.
    pub index: Arc<Index>,
    /// Whether the folder is known to have exactly that. Otherwise, it is listed.
    pub is_certain: bool,
    /// Whether no workload uses the folder, so that it can be renamed. Otherwise, its files are linked.
    pub is_idle: bool,
}

/// A folder that lacks some content.
pub struct Version {
    store: Store,
    manifest: Digest,
    index: Arc<Index>,
    update: Update,
}

impl Store {
    /// Returns the index of a tree's folder, if that is whole.
    pub fn index_of(&self, manifest: Digest) -> Option<Index> {
        self.unpacked(manifest)?;
        Index::decode(fs::read(self.folders.tree_index(manifest)).ok()?).ok()
    }

    /// Begins or continues the folder of a tree, and returns the batches that it lacks; `None` if it is whole. An existing folder is
    /// its own base. Calls `make_room` before it takes more bytes of the quota; without that, the folder only needs room on the disk.
    pub fn begin_version(
        &self,
        manifest: Digest,
        index: Arc<Index>,
        base: Option<Base>,
        make_room: Option<&dyn Fn(u64)>,
    ) -> Result<Option<(Version, Vec<Batch>)>, StoreError> {
        let path = self.folders.tree(manifest);
        let present = match base {
            Some(base) if base.manifest == manifest && self.unpacked(manifest).is_some() => {
                let found = written(Index::scan(&path, &base.index), &path)?;
                if found == *index && self.folders.tree_index(manifest).exists() {
                    return Ok(None);
                }
                written(durable::atomic::remove(&self.folders.tree_index(manifest)), &path)?;
                Arc::new(found)
            }
            base => {
                // Somebody may have deleted an earlier folder, which the store still counts.
                self.remove_tree(manifest)?;
                written(self.start_from(manifest, &index, base), &path)?
            }
        };
        // After a crash, no index may describe files that have changed since.
        written(sync_folder(&self.folders.files), &path)?;
        let space = index.space();
        // After a restart, shared files count for each folder.
        let note = match make_room {
            Some(make_room) => {
                self.reserve_tree(manifest, space, make_room)?;
                Tree { other_bytes: space, ..Tree::default() }
            }
            None => {
                self.exempt_tree(manifest, space, space.saturating_sub(present.space()))?;
                Tree { uncounted_bytes: space, ..Tree::default() }
            }
        };
        written(fs::write(self.folders.tree_note(manifest), serde_json::to_vec(&note).unwrap_or_default()), &path)?;

        let begun = Update::begin(&path, &self.folders.temporary(), &present, Arc::clone(&index));
        let (update, batches) = written(begun, &path)?;
        Ok(Some((Version { store: self.clone(), manifest, index, update }, batches)))
    }

    /// Creates the folder of a tree, and returns what it has.
    fn start_from(&self, manifest: Digest, index: &Index, base: Option<Base>) -> io::Result<Arc<Index>> {
        let path = self.folders.tree(manifest);
        let mut state = self.state.lock();
        let base = base.filter(|base| state.trees.contains_key(&base.manifest));
        let base = base.filter(|base| self.folders.tree(base.manifest).is_dir());
        let mut tree = Tree::default();
        if let Some(base) = base.as_ref().filter(|base| base.is_idle) {
            durable::atomic::remove(&self.folders.tree_index(base.manifest))?;
            durable::atomic::remove(&self.folders.tree_note(base.manifest))?;
            fs::rename(self.folders.tree(base.manifest), &path)?;
            tree.other_bytes = state.forget_tree(base.manifest).map_or(0, |former| former.other_bytes);
        } else {
            create_folder(&path)?;
        }
        state.trees.insert(manifest, tree);
        drop(state);

        let Some(base) = base else { return Ok(Arc::default()) };
        // If the base is removed meanwhile, the rest of its files are sent.
        let has_all = base.is_idle || ::tree::link_files(&self.folders.tree(base.manifest), &path).is_ok();
        let present = if has_all && base.is_certain { base.index } else { Arc::new(Index::scan(&path, &base.index)?) };
        if !base.is_idle {
            let shared = index.space_shared_with(&present);
            let mut state = self.state.lock();
            let is_counted = state.trees.contains_key(&base.manifest);
            if let Some(tree) = state.trees.get_mut(&manifest).filter(|_| is_counted) {
                tree.shared = Some((base.manifest, shared));
            }
        }
        Ok(present)
    }

    /// Makes a folder count with this much space, less what another folder has counted for their shared files.
    fn reserve_tree(&self, manifest: Digest, space: u64, make_room: &dyn Fn(u64)) -> Result<(), StoreError> {
        make_room(space.saturating_sub(self.unpacked_size(manifest).unwrap_or(0)));
        let mut state = self.state.lock();
        let counted = state.trees.get(&manifest).ok_or(StoreError::UnknownBlob(manifest))?;
        let before = counted.other_bytes;
        let after = space.saturating_sub(counted.shared_bytes());
        state.reserve(after.saturating_sub(before))?;
        state.release(before.saturating_sub(after));
        state.trees.entry(manifest).or_default().other_bytes = after;
        Ok(())
    }

    /// Notes the space of a folder that doesn't count, if the disk has the bytes that it still needs.
    fn exempt_tree(&self, manifest: Digest, space: u64, needed: u64) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        let free = state.free_on_disk();
        if needed > free {
            return Err(StoreError::DiskFull { needed, free });
        }
        let tree = state.trees.get_mut(&manifest).ok_or(StoreError::UnknownBlob(manifest))?;
        let former = std::mem::replace(tree, Tree { uncounted_bytes: space, ..Tree::default() });
        state.release(former.other_bytes);
        Ok(())
    }
}

impl Version {
    /// Checks and writes the bytes of a batch.
    pub fn write(&self, batch: &Batch, bytes: &[u8]) -> Result<(), StoreError> {
        written(self.update.write(batch, bytes), &self.store.folders.tree(self.manifest))
    }

    /// Completes the folder, so that containers can use it.
    pub fn finish(&self) -> Result<(), StoreError> {
        written(self.update.finish(), &self.store.folders.tree(self.manifest))
    }

    /// Waits for the disk, and marks the finished folder as whole for later runs of the node.
    pub fn persist(&self) -> Result<(), StoreError> {
        let folders = &self.store.folders;
        let path = folders.tree(self.manifest);
        // One call for the whole file system is far quicker than one for each file.
        written(File::open(&path).and_then(|folder| system::files::sync_file_system(&folder)), &path)?;
        let index = folders.tree_index(self.manifest);
        written(folders.replace(&index, self.index.as_bytes()), &path)?;
        if self.store.unpacked(self.manifest).is_none() {
            written(durable::atomic::remove(&index), &path)?;
            return Err(StoreError::UnknownBlob(self.manifest));
        }
        Ok(())
    }
}

/// Tells the failures that the tree has caused from those of the disk, which another attempt may not have.
fn written<T>(result: io::Result<T>, folder: &Path) -> Result<T, StoreError> {
    match result {
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::InvalidFilename) => {
            Err(StoreError::Unpackable(error.to_string()))
        }
        result => result.during(ACTION, folder),
    }
}
