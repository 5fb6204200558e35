//! Sets the attributes of files.

use std::{fs::File, io, path::Path};

use tree::Source;

use crate::{Error, piece::Attributes};

/// Changes nothing if the file has them already, so that its `ctime` stays.
pub(super) fn apply(file: &File, wanted: &Attributes) -> Result<(), Error> {
    wanted.extended().apply(file)?;
    if tree::Attributes::read(file)? != wanted.plain() {
        wanted.plain().apply(file)?;
    }
    Ok(())
}

/// Changes the contents of a folder, but not its time of modification.
pub(super) fn keeping_time(folder: &File, change: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let before = folder.metadata()?.modified()?;
    change()?;
    folder.set_modified(before)
}

/// Removes whatever is at a path, and leaves the time of its folder as it is.
pub(super) fn remove_keeping_time(volume: &mut Source, path: &Path) -> Result<(), Error> {
    if volume.find(path)?.is_none() {
        return Ok(());
    }
    let folder = volume.root().locate(path)?.0.try_clone()?;
    Ok(keeping_time(&folder, || volume.root().remove(path))?)
}
