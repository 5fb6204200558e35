//! Identifies the contents that input files had before a task changed them. Their times wouldn't do, because a new checkout of
//! the same project has other ones.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
};

use kernel::Digest;

use crate::archive::{self, Extent, Hashing};

/// Reads each file from the input's archives at most once, and only when a checkpoint needs it.
#[derive(Default)]
pub(crate) struct Originals {
    extents: BTreeMap<OsString, Extent>,
    digests: BTreeMap<PathBuf, Digest>,
}

impl Originals {
    pub(crate) fn digest(&mut self, archives: &[PathBuf], name: &Path) -> io::Result<Digest> {
        if let Some(digest) = self.digests.get(name) {
            return Ok(*digest);
        }
        if self.extents.is_empty() {
            for archive in archives {
                self.extents.extend(archive::extents(archive, Path::new(""))?);
            }
        }
        let extent = self.extents.get(name.as_os_str()).ok_or(io::ErrorKind::NotFound)?;
        let mut file = File::open(&extent.file)?;
        file.seek(SeekFrom::Start(extent.offset))?;
        let mut hashing = Hashing::new(io::sink());
        io::copy(&mut file.take(extent.size), &mut hashing)?;
        Ok(*self.digests.entry(name.to_owned()).or_insert(hashing.finish()?.digest))
    }
}
