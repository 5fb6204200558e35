//! Visits the paths of a volume in order, each folder before its contents. It leaves out the [staging folder](super::staging).

use std::{collections::BTreeSet, path::Path};

use tree::{Kind, Listed, Source};

use super::staging::STAGING_FOLDER;
use crate::{
    Error,
    outline::{LEAST_FILE, MAX_FILES},
    piece::RelativePath,
};

pub(super) struct Walk {
    pub(super) all: tree::Walk,
    below: RelativePath,
    visited: u64,
}

impl Walk {
    /// Only visits what is at, below or above a path.
    pub(super) fn new(volume: &Source, below: RelativePath) -> Result<Self, Error> {
        Ok(Self { all: volume.walk(Path::new(""))?, below, visited: 0 })
    }

    pub(super) fn next(&mut self) -> Result<Option<(RelativePath, Listed)>, Error> {
        while let Some(found) = self.all.next().transpose()? {
            let path = &found.entry.path;
            let is_wanted = path.starts_with(&*self.below) || self.below.starts_with(path);
            if !is_wanted || path == Path::new(STAGING_FOLDER) {
                self.all.skip_contents();
                continue;
            }
            self.visited += 1;
            if self.visited > MAX_FILES {
                return Err(Error::TooManyFiles);
            }
            return Ok(Some((RelativePath::new(path)?, found)));
        }
        Ok(None)
    }
}

/// Returns whether a volume has any regular file that isn't empty.
pub(super) fn has_data(volume: &Source) -> Result<bool, Error> {
    let mut walk = Walk::new(volume, RelativePath::default())?;
    while let Some((_, found)) = walk.next()? {
        if found.entry.size > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the disk space of a volume's contents.
pub(super) fn measure(folder: &Path) -> Result<u64, Error> {
    measure_with(folder, |_, _| Ok(()))
}

/// Like [`measure`], but fails if a file can't be read, so that a copy fails before it has changed its destination.
pub(super) fn measure_readable(folder: &Path) -> Result<u64, Error> {
    measure_with(folder, |source, path| match source.read(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(Error::from(error).at(path)),
        Ok(_) | Err(_) => Ok(()),
    })
}

fn measure_with(folder: &Path, check: fn(&mut Source, &Path) -> Result<(), Error>) -> Result<u64, Error> {
    let mut walk = Walk::new(&Source::open(folder)?, RelativePath::default())?;
    let mut linked = BTreeSet::new();
    let mut bytes = 0;
    walk.next()?;
    while let Some((path, found)) = walk.next()? {
        if found.entry.kind == Kind::File {
            check(walk.all.source(), &path)?;
        }
        let is_first = !found.has_other_names || linked.insert(found.stamp.inode);
        bytes += if is_first { allocated(&found) } else { LEAST_FILE };
    }
    Ok(bytes)
}

pub(super) fn allocated(found: &Listed) -> u64 {
    found.allocated.max(LEAST_FILE)
}
