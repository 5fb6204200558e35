//! A hidden folder at the top of a volume, in which a copy's files wait until all of them have arrived.
//!
//! The volume keeps its old files meanwhile, and other copies don't see the folder. It outlives a broken connection, so that the copy can
//! resume. A driver removes it before a container mounts the volume.

use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use tree::{Extended, Kind, Root, Source};

use super::attributes::{self, keeping_time, remove_keeping_time};
use crate::{Error, piece::Attributes};

/// The name of the folder.
pub const STAGING_FOLDER: &str = ".tombolo-import";

/// Returns the folder that gets a volume's new files.
pub(super) fn new_files(volume: &Path) -> PathBuf {
    volume.join(STAGING_FOLDER).join("new")
}

/// Creates the folder for the new files, unless an earlier attempt has left it.
pub(super) fn create(volume: &Path) -> Result<(), Error> {
    let mut files = Source::open(volume)?;
    if files.find(&new_files(Path::new("")))?.is_some_and(|found| found.entry.kind == Kind::Folder) {
        return Ok(());
    }
    discard(volume)?;
    Ok(keeping_time(files.root().top(), || DirBuilder::new().recursive(true).mode(0o700).create(new_files(volume)))?)
}

/// Exchanges the old files for the new ones. This only renames, so the volume has a mixture of both for just a moment.
pub(super) fn swap(volume: &Path) -> Result<(), Error> {
    let new = Root::open(&new_files(volume))?;
    let attributes = Attributes::new(tree::Attributes::read(new.top())?, Extended::read(new.top()));
    let old = tempfile::tempdir_in(volume.join(STAGING_FOLDER))?.keep();
    move_entries(volume, &old)?;
    move_entries(&new_files(volume), volume)?;
    let root = Root::open(volume)?;
    attributes::apply(root.top(), &attributes)?;
    Ok(system::files::sync_file_system(root.top())?)
}

/// Removes the folder with all of its files.
pub(super) fn discard(volume: &Path) -> Result<(), Error> {
    remove_keeping_time(&mut Source::open(volume)?, STAGING_FOLDER.as_ref())
}

fn move_entries(from: &Path, to: &Path) -> Result<(), Error> {
    // Some file systems skip entries if a folder changes while it is being listed.
    let entries: Vec<_> = fs::read_dir(from)?.collect::<Result<_, _>>()?;
    for entry in entries {
        if entry.file_name() != STAGING_FOLDER {
            fs::rename(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}
