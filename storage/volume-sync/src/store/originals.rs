//! Files of this machine that a snapshot may use in place of its chunks, so that their data neither is sent nor takes space.

use std::{collections::BTreeMap, fs::File, ops::Range, os::unix::fs::FileExt as _, path::Path, sync::Arc};

use parking_lot::Mutex;

use crate::{
    Error,
    blocks::{Digest, Digests, padded},
};

/// Opens the file that may have the same content as a path of the volume.
type Open = dyn Fn(&Path) -> Option<File> + Send + Sync;

/// The user's files of a mount.
#[derive(Clone, Default)]
pub(super) struct Originals(pub(super) Option<Arc<Open>>);

/// An archive that is being imported.
pub(super) struct ArchiveFile {
    file: File,
    /// The offset and the CRC of each chunk that it has in one piece. The sink compares the digests, so this cheap check only
    /// names the cause of a difference.
    places: Mutex<BTreeMap<Digest, (u64, u32)>>,
}

impl Originals {
    /// Returns a chunk of the volume's file, if the original has the same one in the same place.
    pub(super) fn load(&self, path: &Path, range: &Range<u64>, id: Digest) -> Option<Vec<u8>> {
        let chunk = read(&self.0.as_ref()?(path)?, range.start, range.end - range.start)?;
        (Digests::of(&chunk).id() == id).then_some(chunk)
    }
}

impl ArchiveFile {
    pub(super) const fn new(file: File) -> Self {
        Self { file, places: Mutex::new(BTreeMap::new()) }
    }

    pub(super) fn insert(&self, id: Digest, offset: u64, chunk: &[u8]) {
        self.places.lock().insert(id, (offset, crc32fast::hash(chunk)));
    }

    /// Returns `None` for a chunk that isn't here.
    pub(super) fn load(&self, id: Digest, length: u64) -> Option<Result<Vec<u8>, Error>> {
        let (offset, checksum) = *self.places.lock().get(&id)?;
        let changed = || Error::Archive("the archive has changed during the import: repeat the command".to_owned());
        Some(read(&self.file, offset, length).filter(|chunk| crc32fast::hash(chunk) == checksum).ok_or_else(changed))
    }
}

fn read(file: &File, offset: u64, length: u64) -> Option<Vec<u8>> {
    let mut chunk = padded(length);
    file.read_exact_at(&mut chunk[..length as usize], offset).ok()?;
    Some(chunk)
}
