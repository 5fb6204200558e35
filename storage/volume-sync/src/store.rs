//! A folder of named snapshots, which share the data that they have in common.
//!
//! | file | contents |
//! |---|---|
//! | `chunks.rs`, `snapshot.rs` | the two kinds of files in a store |
//! | `pack.rs` | the one file with the chunks of a temporary store |
//! | `originals.rs` | the files outside of it that have some of its chunks |
//! | `source.rs`, `sink.rs` | reads a snapshot; writes one |
//! | `import.rs`, `export.rs` | turns a tar archive into a snapshot; the reverse |
//! | `compression.rs` | recognises an archive's format, and decompresses it |

mod chunks;
mod compression;
mod export;
mod import;
mod originals;
mod pack;
mod sink;
mod snapshot;
mod source;

use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, File, TryLockError},
    io::{Read, Write},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

pub use self::export::Holes;
use self::{
    chunks::Chunks,
    originals::{ArchiveFile, Originals},
    pack::Pack,
    sink::StoreSink,
    snapshot::Snapshot,
    source::StoreSource,
};
use crate::{Error, Summary, VolumeId, Volumes, server::Server};

/// Its methods block, except for those that return [`Volumes`].
#[derive(Clone)]
pub struct Store {
    snapshots: PathBuf,
    chunks: Chunks,
}

impl Store {
    /// Opens or creates a store, which leaves `keep_free` bytes of its disk free. It is locked until its last user is dropped.
    pub fn open(folder: &Path, keep_free: u64) -> Result<Self, Error> {
        let snapshots = folder.join("snapshots");
        let chunks = folder.join("chunks");
        for folder in [&snapshots, &chunks] {
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        }
        let lock = File::create(folder.join("lock"))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => Error::Busy,
            TryLockError::Error(error) => error.into(),
        })?;
        Ok(Self { snapshots, chunks: Chunks::new(chunks, keep_free, lock) })
    }

    /// Opens a store whose snapshot is read straight away. Unless it has data from an earlier attempt, its chunks aren't synced, and
    /// are only verified when they are read.
    pub fn temporary(folder: &Path, keep_free: u64) -> Result<Self, Error> {
        let mut store = Self::open(folder, keep_free)?;
        let pack = Pack::open(&store.chunks.folder.join("pack"))?;
        store.chunks.are_temporary = pack.is_empty();
        store.chunks.pack = Some(Arc::new(pack));
        Ok(store)
    }

    /// Lets a new temporary store do without the chunks that files of this machine have too. `open` returns the file for a path of the
    /// volume. The source learns whether that file has what it offers, and the snapshot can only be read as an archive.
    #[must_use]
    pub fn with_originals(mut self, open: impl Fn(&Path) -> Option<File> + Send + Sync + 'static) -> Self {
        self.chunks.originals = Originals(Some(Arc::new(open)));
        self
    }

    /// Lets a new temporary store read its chunks from the file that [`Self::read_tar`] will get, unless that is compressed.
    #[must_use]
    pub fn with_archive(mut self, file: File) -> Self {
        self.chunks.archive = Some(Arc::new(ArchiveFile::new(file)));
        self
    }

    /// Opens a store without locking it, only for reading. That fails if the snapshot is removed meanwhile.
    pub fn open_to_read(folder: &Path) -> Result<Self, Error> {
        let chunks = Chunks::new(folder.join("chunks"), u64::MAX, File::open(folder)?);
        Ok(Self { snapshots: folder.join("snapshots"), chunks })
    }

    /// Returns a sink whose commit creates or replaces a snapshot.
    pub fn sink(&self, name: &str) -> Volumes {
        let sink = StoreSink::new(self.chunks.clone(), self.snapshots.join(name));
        Volumes::local(Server { source: None, sink: Some(Box::new(sink)) })
    }

    /// Listing this source verifies the whole snapshot, so a damaged one never reaches a sink, unless the store is temporary.
    pub fn source(&self, name: &str) -> Volumes {
        Volumes::local(Server { source: Some(Box::new(self.reader(name))), sink: None })
    }

    /// Returns the names of all snapshots, sorted.
    pub fn snapshots(&self) -> Result<Vec<String>, Error> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.snapshots)? {
            names.extend(entry?.file_name().into_string());
        }
        names.sort();
        Ok(names)
    }

    /// Removes the other snapshots, and all data that no snapshot needs. No copy into the store may be running.
    pub fn retain(&self, keep: impl Fn(&str) -> bool) -> Result<(), Error> {
        for name in self.snapshots()?.iter().filter(|name| !keep(name)) {
            fs::remove_file(self.snapshots.join(name))?;
        }
        File::open(&self.snapshots)?.sync_all()?;
        let mut needed = BTreeSet::new();
        for name in self.snapshots()? {
            let mut snapshot = Snapshot::open(&self.snapshots.join(name))?;
            while let Some(id) = snapshot.next_chunk()? {
                self.chunks.mark(id, &mut needed)?;
            }
        }
        self.chunks.sweep(&needed)
    }

    /// Stores a tar archive, which may be compressed with gzip or zstd, as a snapshot of [`VolumeId::ONLY`].
    /// The first `strip` parts of each path are removed.
    pub fn read_tar(&self, name: &str, mut input: impl Read, strip: usize) -> Result<Summary, Error> {
        import::read(self.chunks.clone(), self.snapshots.join(name), &mut input, strip)
    }

    /// Writes one volume of a snapshot as a tar archive. After a failure, the archive has no end marker.
    pub fn write_tar(&self, name: &str, volume: VolumeId, holes: Holes, mut output: impl Write) -> Result<(), Error> {
        export::write(self.reader(name), volume, holes, &|_| true, &mut output)
    }

    /// Like [`Self::write_tar`] for [`VolumeId::ONLY`] and [`Holes::Zeros`], but leaves out the regular files that aren't wanted.
    pub fn write_files(
        &self,
        name: &str,
        is_wanted: impl Fn(&Path) -> bool,
        mut output: impl Write,
    ) -> Result<(), Error> {
        export::write(self.reader(name), VolumeId::ONLY, Holes::Zeros, &is_wanted, &mut output)
    }

    fn reader(&self, name: &str) -> StoreSource {
        StoreSource::new(self.chunks.clone(), self.snapshots.join(name))
    }
}
