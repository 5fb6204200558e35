//! Stores an archive without a second copy of its files, so that packing doesn't count against the job's disk limit.
//!
//! The file `ID` has the archive without the contents of the moved files. Each of these is `ID.parts/OFFSET`, named after its
//! position in the whole archive.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Read as _, Seek as _, SeekFrom, Write},
    path::{Path, PathBuf},
};

use kernel::Digest;

use crate::{
    archive::{self, Purpose},
    disk, family,
    messages::Packed,
};

/// Up to this many bytes, copying the files is cheaper than moving them.
const MAX_COPIED: u64 = 1 << 20;

/// A file, folder or link for an archive.
pub(crate) struct Item {
    pub(crate) path: PathBuf,
    pub(crate) name: PathBuf,
    pub(crate) size: u64,
    /// Whether nothing needs it at its path any more.
    pub(crate) may_move: bool,
    /// The digest of the input file that it replaces.
    pub(crate) replaces: Option<Digest>,
}

/// Where an archive has the contents of its files.
pub(crate) type Extents = Vec<(PathBuf, std::ops::Range<u64>)>;

/// An archive on the worker's volume.
pub(crate) struct Parcel(PathBuf);

impl Parcel {
    pub(crate) fn new(folder: &Path, id: u64) -> Self {
        Self(folder.join(id.to_string()))
    }

    /// Returns the id of the parcel to which a path belongs.
    pub(crate) fn id_of(path: &Path) -> Option<u64> {
        path.file_stem()?.to_str()?.parse().ok()
    }

    fn parts_folder(&self) -> PathBuf {
        self.0.with_extension("parts")
    }

    fn parts(&self) -> BTreeMap<u64, PathBuf> {
        let parts = fs::read_dir(self.parts_folder()).into_iter().flatten().flatten();
        parts.filter_map(|part| Some((part.file_name().to_str()?.parse().ok()?, part.path()))).collect()
    }

    /// Packs the items as a result; `None` if there are none. Also returns where the contents of each file are.
    pub(crate) fn pack(&self, items: &[Item]) -> io::Result<Option<(Packed, Extents)>> {
        if items.is_empty() {
            return Ok(None);
        }
        let movable = movable(items);
        let files = items.iter().map(|item| (&item.path, &item.name, item.replaces));
        let mut gaps = Vec::new();
        let mut extents = Vec::new();
        let packed = archive::pack_with(files, self.create()?, Purpose::Result, |path, contents, to| {
            extents.push((path.to_owned(), to.size()..to.size() + contents.limit()));
            let contents = &mut archive::padded(contents);
            if movable.contains(path) {
                gaps.push((path.to_owned(), to.size()));
                to.skip(contents)
            } else {
                io::copy(contents, to).map(drop)
            }
        })?;
        self.fill(&gaps)?;
        Ok(Some((packed, extents)))
    }

    /// Creates the file for all that isn't moved.
    pub(crate) fn create(&self) -> io::Result<File> {
        File::create(&self.0)
    }

    /// Adds the files that belong at these offsets.
    pub(crate) fn fill(&self, gaps: &[(PathBuf, u64)]) -> io::Result<()> {
        if !gaps.is_empty() {
            fs::create_dir(self.parts_folder())?;
        }
        for (path, offset) in gaps {
            let part = self.parts_folder().join(offset.to_string());
            // A file may be in both a result and a checkpoint. The runner removes the originals.
            fs::hard_link(path, &part).or_else(|_| fs::copy(path, &part).map(drop))?;
        }
        Ok(())
    }

    /// Returns the size of the whole archive, as far as its files exist.
    pub(crate) fn size(&self) -> u64 {
        self.parts().values().chain([&self.0]).flat_map(fs::metadata).map(|file| file.len()).sum()
    }

    /// Writes the whole archive, from an offset on.
    pub(crate) fn send(&self, from: u64, to: &mut impl Write) -> io::Result<()> {
        let rest = File::open(&self.0)?;
        let mut position = 0;
        let mut send_until = |mut file: &File, end: u64| {
            let length = end.saturating_sub(position);
            let skipped = from.saturating_sub(position).min(length);
            position = end;
            file.seek(SeekFrom::Current(skipped.cast_signed()))?;
            io::copy(&mut file.take(length - skipped), to).map(drop)
        };
        for (offset, path) in self.parts() {
            let part = File::open(path)?;
            send_until(&rest, offset)?;
            send_until(&part, offset.saturating_add(part.metadata()?.len()))?;
        }
        send_until(&rest, u64::MAX)
    }

    pub(crate) fn remove(&self) {
        // Either may be missing.
        let _ = fs::remove_file(&self.0);
        let _ = disk::remove_any(&self.parts_folder());
    }
}

/// Returns the files that are better moved than copied.
pub(crate) fn movable(items: &[Item]) -> BTreeSet<&Path> {
    if items.iter().map(|item| item.size).sum::<u64>() <= MAX_COPIED {
        return BTreeSet::new();
    }
    // A server started by the setup would keep writing to the file after it was moved.
    let open = family::all_written_files();
    let closed = items.iter().filter(|item| item.may_move && item.size > 0 && !open.contains(&item.path));
    closed.map(|item| &*item.path).collect()
}
