//! Reads, moves and removes files, whichever owners and permissions a task has given them.

use std::{
    fs::{self, Metadata},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::Path,
};

use rustix::{
    fs::{Access, access},
    io::Errno,
};
use tree::{Kind, Listed, Sink, Source};

use crate::sudo;

/// Returns whether the worker isn't allowed to read a file, or to look into a folder.
pub(crate) fn is_unreadable(path: &Path) -> bool {
    let is_denied = |wanted| access(path, wanted) == Err(Errno::ACCESS);
    path.symlink_metadata().is_ok_and(|metadata| {
        metadata.is_file() && is_denied(Access::READ_OK)
            || metadata.is_dir() && is_denied(Access::READ_OK | Access::EXEC_OK)
    })
}

/// Lets the owner of an unreadable file or folder read it. Returns whether that has helped the worker.
pub(crate) fn make_readable(path: &Path) -> bool {
    let allow = |found: Metadata| {
        let mode = found.mode() | if found.is_dir() { 0o500 } else { 0o400 };
        fs::set_permissions(path, fs::Permissions::from_mode(mode))
    };
    is_unreadable(path) && path.symlink_metadata().and_then(allow).is_ok() && !is_unreadable(path)
}

/// Removes whatever is at a path.
pub(crate) fn remove_any(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => remove(path),
        Ok(_) => fs::remove_file(path).or_else(|error| sudo::remove_if_denied(path, error)),
        Err(_) => Ok(()),
    }
}

/// Moves a file or a folder, merging it with a folder that is already there.
pub(crate) fn merge(from: &Path, to: &Path) -> io::Result<()> {
    match (fs::symlink_metadata(from)?.is_dir(), fs::symlink_metadata(to).map(|metadata| metadata.is_dir())) {
        (true, Ok(true)) => {
            for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
                merge(&entry.path(), &to.join(entry.file_name()))?;
            }
            return fs::remove_dir(from);
        }
        (false, Ok(true)) => remove(to)?,
        (true, Ok(false)) => fs::remove_file(to)?,
        (false, Ok(false)) | (_, Err(_)) => {}
    }
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            copy_tree(from, to).and_then(|()| remove_any(from))
        }
        moved => moved,
    }
}

/// Copies a file or a folder to a path with the same last name.
fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    let (source, name) = Source::around(from)?;
    let mut sink = Sink::exact(to.parent().unwrap_or(to))?;
    let mut walk = source.walk(name)?;
    while let Some(Listed { entry, .. }) = walk.next().transpose()? {
        if entry.kind == Kind::File {
            sink.create(&entry, walk.source().read(&entry.path)?.0)?;
        } else {
            sink.create(&entry, io::empty())?;
        }
    }
    sink.finish()
}

/// Makes a folder exist, without contents.
pub(crate) fn empty(path: &Path) -> io::Result<()> {
    match fs::read_dir(path).map(|mut entries| entries.next().is_some()) {
        Ok(false) if !sudo::is_foreign(path) => Ok(()),
        Err(error) if error.kind() != io::ErrorKind::PermissionDenied => fs::create_dir_all(path),
        Ok(_) | Err(_) => remove(path).and_then(|()| fs::create_dir(path)),
    }
}

/// Removes a folder with its contents.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    let removed = fs::remove_dir_all(path).or_else(|_| unlock(path).and_then(|()| fs::remove_dir_all(path)));
    removed.or_else(|error| sudo::remove_if_denied(path, error))
}

/// Makes a folder and those below it writable: some programs leave folders that only root could empty.
fn unlock(folder: &Path) -> io::Result<()> {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o700))?;
    let mut inner = fs::read_dir(folder)?.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    inner.try_for_each(|entry| unlock(&entry.path()))
}
