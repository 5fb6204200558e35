//! Remembers the index of a folder and the digests of its files, so that unchanged files aren't read again. Without it, the next
//! command only takes longer.
//!
//! ```text
//! digests   (stamp: 7 × u64  count: u32  digests) for each file, little-endian
//! ```

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Write as _},
    path::PathBuf,
};

use kernel::Digest;
use tempfile::NamedTempFile;
use tree::{ChunkDigest, Index, Stamp};

use crate::packing::digest_cache;

/// The extensions of its files.
const INDEX: &str = "index";
const DIGESTS: &str = "digests";
const INPUT: &str = "input";

type StampBytes = [u8; 56];

/// The place of one folder in the cache, if the user has one.
#[derive(Clone)]
pub(super) struct Cache(pub(super) Option<PathBuf>);

/// The digests of files, in their stored form.
#[derive(Default, PartialEq, Eq)]
pub(super) struct Digests(Vec<u8>);

/// The same, by the files' stamps.
pub(super) struct Lookup<'a>(BTreeMap<&'a StampBytes, &'a [ChunkDigest]>);

impl Cache {
    pub(super) fn open(name: &str) -> Self {
        Self(digest_cache::open().map(|folder| folder.join(Digest::of(name.as_bytes()).to_string())))
    }

    /// Returns the last index, if it has this digest.
    pub(super) fn index(&self, digest: Digest) -> Option<Index> {
        Index::decode(self.read(INDEX).filter(|bytes| Digest::of(bytes) == digest)?).ok()
    }

    pub(super) fn store_index(&self, index: &Index) {
        if self.read(INDEX).as_deref() != Some(index.as_bytes()) {
            let _ = self.write(INDEX, index.as_bytes());
        }
    }

    /// Returns the manifest of the last job input with this folder.
    pub(super) fn input(&self) -> Option<Digest> {
        self.read(INPUT)?.try_into().ok().map(Digest)
    }

    pub(super) fn store_input(&self, manifest: Digest) {
        let _ = self.write(INPUT, &manifest.0);
    }

    pub(super) fn digests(&self) -> Digests {
        Digests(self.read(DIGESTS).unwrap_or_default())
    }

    pub(super) fn store_digests(&self, digests: &Digests) {
        let _ = self.write(DIGESTS, &digests.0);
    }

    fn read(&self, extension: &str) -> Option<Vec<u8>> {
        fs::read(self.0.as_ref()?.with_extension(extension)).ok()
    }

    /// Several commands may write at once, and a mix of their bytes could give a file the digests of another.
    fn write(&self, extension: &str, bytes: &[u8]) -> io::Result<()> {
        let Some((path, folder)) = self.0.as_ref().and_then(|path| Some((path, path.parent()?))) else { return Ok(()) };
        fs::create_dir_all(folder)?;
        let mut file = NamedTempFile::new_in(folder)?;
        file.write_all(bytes)?;
        file.persist(path.with_extension(extension))?;
        Ok(())
    }
}

impl Digests {
    pub(super) fn add(&mut self, stamp: Stamp, digests: &[ChunkDigest]) {
        self.0.extend(bytes_of(stamp));
        self.0.extend((digests.len() as u32).to_le_bytes());
        self.0.extend_from_slice(digests.as_flattened());
    }

    pub(super) fn lookup(&self) -> Lookup<'_> {
        let mut rest = self.0.as_slice();
        let files = std::iter::from_fn(|| {
            let (stamp, after_stamp) = rest.split_first_chunk()?;
            let (count, after_count) = after_stamp.split_first_chunk()?;
            let length = u32::from_le_bytes(*count) as usize * size_of::<ChunkDigest>();
            let (digests, after_digests) = after_count.split_at_checked(length)?;
            rest = after_digests;
            Some((stamp, digests.as_chunks().0))
        });
        Lookup(files.collect())
    }
}

impl<'a> Lookup<'a> {
    pub(super) fn find(&self, stamp: Stamp) -> Option<&'a [ChunkDigest]> {
        self.0.get(&bytes_of(stamp)).copied()
    }
}

fn bytes_of(Stamp { inode, size, modified, changed }: Stamp) -> StampBytes {
    let [a, b, c, d] = [modified.0, modified.1, changed.0, changed.1].map(i64::cast_unsigned);
    let words = [inode.1, inode.0, size, a, b, c, d].map(u64::to_le_bytes);
    std::array::from_fn(|index| words.as_flattened()[index])
}
