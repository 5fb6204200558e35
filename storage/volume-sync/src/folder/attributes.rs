//! Reads and sets the attributes of files.

use std::{
    ffi::OsStr,
    fs::{File, Metadata, Permissions},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown},
};

use rustix::{
    fs::{self, AtFlags, Gid, Timespec, Timestamps, UTIME_OMIT, Uid, XattrFlags},
    io::Errno,
};

use crate::{
    Error,
    piece::{Attributes, MAX_EXTENDED},
};

pub(super) fn read(file: &File, metadata: &Metadata) -> Attributes {
    let mut attributes = Attributes {
        user: metadata.uid(),
        group: metadata.gid(),
        mode: metadata.mode() & 0o7777,
        modified: modified(metadata),
        ..Attributes::default()
    };
    if metadata.is_file() || metadata.is_dir() {
        let mut names = [0; MAX_EXTENDED];
        let listed = fs::flistxattr(file, &mut names[..]);
        attributes.is_partial = listed.is_err_and(|error| error != Errno::NOTSUP);
        for name in names[..listed.unwrap_or(0)].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
            let mut value = [0; MAX_EXTENDED];
            let length = fs::fgetxattr(file, name, &mut value[..]).ok();
            attributes.extend(name, length.map(|length| &value[..length]));
        }
    }
    attributes
}

pub(super) fn apply(file: &File, wanted: &Attributes) -> Result<(), Error> {
    let present = read(file, &file.metadata()?);
    if present == *wanted {
        return Ok(());
    }
    // This clears the set-user-ID bit, so the mode comes later.
    fchown(file, Some(wanted.user), Some(wanted.group)).map_err(|error| {
        Error::Failed(format!("the destination doesn't accept the owner {}:{}: {error}", wanted.user, wanted.group))
    })?;
    if present.extended != wanted.extended {
        for (name, _) in &present.extended {
            fs::fremovexattr(file, name)?;
        }
        for (name, value) in &wanted.extended {
            fs::fsetxattr(file, name, value, XattrFlags::empty())?;
        }
    }
    file.set_permissions(Permissions::from_mode(wanted.mode))?;
    Ok(fs::futimens(file, &timestamps(wanted.modified))?)
}

pub(super) fn apply_to_symlink(folder: &File, name: &OsStr, wanted: &Attributes) -> Result<(), Error> {
    let flags = AtFlags::SYMLINK_NOFOLLOW;
    fs::chownat(folder, name, Some(Uid::from_raw(wanted.user)), Some(Gid::from_raw(wanted.group)), flags)?;
    Ok(fs::utimensat(folder, name, &timestamps(wanted.modified), flags)?)
}

/// Changes the contents of a folder, but not its time of modification.
pub(super) fn keeping_time(folder: &File, change: impl FnOnce() -> Result<(), Error>) -> Result<(), Error> {
    let before = modified(&folder.metadata()?);
    change()?;
    Ok(fs::futimens(folder, &timestamps(before))?)
}

pub(super) fn modified(metadata: &Metadata) -> (i64, u32) {
    (metadata.mtime(), metadata.mtime_nsec() as u32)
}

fn timestamps((seconds, nanoseconds): (i64, u32)) -> Timestamps {
    Timestamps {
        last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
        last_modification: Timespec { tv_sec: seconds, tv_nsec: nanoseconds.into() },
    }
}
