//! Identifies the contents that input files had before a task changed them. Their times wouldn't do, because a new checkout of
//! the same project has other ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
};

use kernel::Digest;
use tree::Kind;

use crate::{
    archive::Hashing,
    input::{self, Extent},
};

/// Reads each file from the input at most once, and only when a task has changed it.
#[derive(Default)]
pub(crate) struct Originals {
    extents: BTreeMap<OsString, Extent>,
    /// The digest of a link is that of its target's path.
    digests: BTreeMap<PathBuf, Digest>,
    is_indexed: bool,
    /// The files that the running task never got, because its checkpoint has replaced them.
    pub(crate) unseen: BTreeSet<PathBuf>,
}

impl Originals {
    pub(crate) fn digest(&mut self, sources: &[PathBuf], name: &Path) -> io::Result<Digest> {
        if !self.is_indexed {
            for (entry, extent) in input::members(sources)? {
                if let Kind::Symlink(target) = entry.kind {
                    self.digests.insert(entry.path, Digest::of(target.as_os_str().as_encoded_bytes()));
                } else if entry.kind != Kind::Folder {
                    self.extents.insert(entry.path.into(), extent);
                }
            }
            self.is_indexed = true;
        }
        if let Some(digest) = self.digests.get(name) {
            return Ok(*digest);
        }
        let extent = self.extents.get(name.as_os_str()).ok_or(io::ErrorKind::NotFound)?;
        let mut file = File::open(&extent.file)?;
        file.seek(SeekFrom::Start(extent.offset))?;
        let mut hashing = Hashing::new(io::sink());
        io::copy(&mut file.take(extent.size), &mut hashing)?;
        Ok(*self.digests.entry(name.to_owned()).or_insert(hashing.finish()?.digest))
    }
}
