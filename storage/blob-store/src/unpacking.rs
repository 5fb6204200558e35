//! Builds the folder of a packed manifest from its parts, in any order and several at once.
//!
//! It is filled under a temporary name, and only gets its real one when all files are on the disk. So a folder is whole or
//! missing, whenever the node is killed or the disk fills up.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufReader},
    path::{Path, PathBuf},
    thread,
};

use ::tree::Sink;
use archive::{Entry, Kind, Unreadable};
use kernel::Digest;
use parking_lot::Mutex;

use crate::{
    Blob, Store, StoreError, error::During as _, folders::sync_folder, manifest::Part, state::Tree, tree::create_folder,
};

/// The unit in which file systems usually give space to files and folders.
const DISK_BLOCK: u64 = 4096;
/// What an empty file or a link takes, for its inode and its name.
const LEAST_ENTRY: u64 = 512;
/// Space is reserved in steps of this size, since each step asks the file system for its free space.
const RESERVATION_STEP: u64 = 4 << 20;
const READ_BUFFER: usize = 256 << 10;

/// A folder that is being unpacked. It is removed if this is dropped before [`Self::finish`].
pub struct Unpacking {
    store: Store,
    manifest: Digest,
    temporary: PathBuf,
    most_entries: u64,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    /// What is in the folder so far.
    tree: Tree,
    entries: u64,
    /// Their times are set last, because any part may add to them.
    folders: BTreeMap<PathBuf, ::tree::Entry>,
    /// The bytes that count towards the store's quota for this folder.
    reserved: u64,
}

impl Store {
    /// Begins the folder of a packed manifest, which may have this many files, links and folders.
    pub fn begin_unpacking(&self, manifest: Digest, most_entries: usize) -> Result<Unpacking, StoreError> {
        let temporary = self.folders.temporary();
        create_folder(&temporary).during("create a folder for unpacked files", &temporary)?;
        let most_entries = most_entries as u64;
        Ok(Unpacking { store: self.clone(), manifest, temporary, most_entries, progress: Mutex::default() })
    }

    /// Returns the folder of a packed manifest, if it has been unpacked.
    pub fn unpacked(&self, manifest: Digest) -> Option<PathBuf> {
        let path = self.folders.tree(manifest);
        let is_known = self.state.lock().trees.contains_key(&manifest);
        if is_known && path.is_dir() { Some(path) } else { None }
    }

    /// Replaces the single files of an unpacked folder whose blobs were damaged and have arrived again.
    pub fn repair_unpacked(&self, manifest: Digest, parts: &[Part]) -> Result<(), StoreError> {
        let folder = self.folders.tree(manifest);
        for part in parts {
            if let Part::File(name, blob, attributes) = part {
                self.restore(blob.digest, *attributes, &folder.join(name))?;
            }
        }
        Ok(())
    }
}

impl Unpacking {
    /// Adds the files of a part whose blob is here. Calls `make_room` before it takes more bytes of the quota.
    pub fn add(&self, part: &Part, make_room: impl Fn(u64)) -> Result<(), StoreError> {
        let Blob { digest, size } = part.blob();
        let blob = self.store.file(digest).ok_or(StoreError::UnknownBlob(digest))?;
        let mut destination = self.written(Sink::readable(&self.temporary))?;
        let step = size.min(RESERVATION_STEP);
        match part {
            Part::File(name, _, attributes) => {
                let hard_link = |file: &Path| self.written(destination.adopt(file, name.as_ref()));
                let copied =
                    self.store.place(digest, *attributes, hard_link, |bytes| self.count(0, bytes, 0, &make_room))?;
                let mut progress = self.progress.lock();
                progress.tree.blobs.extend(copied.is_none().then_some(digest));
                progress.tree.attributes.extend(attributes.map(|attributes| (digest, attributes)));
                drop(progress);
                let folders = destination.take_new_folders();
                self.count(folders + 1, folders * DISK_BLOCK, 0, &make_room)
            }
            Part::Archive(_) => {
                let archive = File::open(&blob).during("read an archive", &blob)?;
                archive::read(BufReader::with_capacity(READ_BUFFER, archive), |entry| {
                    if entry.kind == Kind::Folder {
                        self.progress.lock().folders.insert(entry.path.clone(), (&entry).into());
                    } else {
                        self.count(1, disk_use(&entry), step, &make_room)?;
                    }
                    self.written(destination.write(entry))?;
                    let folders = destination.take_new_folders();
                    self.count(folders, folders * DISK_BLOCK, step, &make_room)
                })
            }
        }
    }

    /// Waits for the disk, and gives the folder its name. Returns its path.
    pub fn finish(&self) -> Result<PathBuf, StoreError> {
        let folders = &self.store.folders;
        let path = folders.tree(self.manifest);
        let mut progress = self.progress.lock();
        let tree = std::mem::take(&mut progress.tree);
        self.written(Sink::readable(&self.temporary).and_then(|mut sink| {
            progress.folders.values().try_for_each(|folder| sink.create(folder, io::empty()))?;
            sink.finish()
        }))?;

        // Somebody may have deleted an earlier folder, which the store still counts.
        self.store.remove_tree(self.manifest)?;
        let note = serde_json::to_vec(&tree).unwrap_or_default();
        self.written(fs::write(folders.tree_note(self.manifest), note))?;
        // One call for the whole file system is far quicker than one for each file.
        self.written(File::open(&self.temporary).and_then(|folder| system::files::sync_file_system(&folder)))?;

        let mut state = self.store.state.lock();
        self.written(fs::rename(&self.temporary, &path))?;
        progress.reserved -= tree.other_bytes;
        state.trees.insert(self.manifest, tree);
        drop(state);
        self.written(sync_folder(&folders.files))?;
        Ok(path)
    }

    /// Counts further entries and their bytes. If the reservation is used up, reserves at least `step` more.
    fn count(&self, entries: u64, bytes: u64, step: u64, make_room: &impl Fn(u64)) -> Result<(), StoreError> {
        let mut progress = self.progress.lock();
        progress.entries += entries;
        if progress.entries > self.most_entries {
            return Err(StoreError::Unpackable(format!("it has more than {} files", self.most_entries)));
        }
        let needed = progress.tree.other_bytes.saturating_add(bytes);
        if needed > progress.reserved {
            let more = (needed - progress.reserved).max(step);
            make_room(more);
            self.store.state.lock().reserve(more)?;
            progress.reserved += more;
        }
        progress.tree.other_bytes = needed;
        Ok(())
    }

    /// Tells the failures that the archives have caused from those of the disk, which another attempt may not have.
    fn written<T>(&self, result: io::Result<T>) -> Result<T, StoreError> {
        use io::ErrorKind::{InvalidData, InvalidFilename, IsADirectory, NotADirectory};
        match result {
            Err(error) if matches!(error.kind(), InvalidData | InvalidFilename | IsADirectory | NotADirectory) => {
                Err(StoreError::Unpackable(format!("it has a file that can't be created ({})", error.kind())))
            }
            result => result.during("unpack a folder", &self.temporary),
        }
    }
}

impl Drop for Unpacking {
    fn drop(&mut self) {
        let store = self.store.clone();
        let temporary = self.temporary.clone();
        let reserved = self.progress.get_mut().reserved;
        if !temporary.exists() {
            return store.state.lock().release(reserved);
        }
        // Removing many files takes a while, and this may be a thread of an async runtime. If the thread or the removal
        // fails, the next start of the program removes the rest.
        let _ = thread::Builder::new().spawn(move || {
            let _ = durable::atomic::remove(&temporary);
            store.state.lock().release(reserved);
        });
    }
}

impl From<Unreadable> for StoreError {
    fn from(error: Unreadable) -> Self {
        Self::Unpackable(error.to_string())
    }
}

fn disk_use(entry: &Entry<'_>) -> u64 {
    entry.size.div_ceil(DISK_BLOCK).saturating_mul(DISK_BLOCK).max(LEAST_ENTRY)
}
