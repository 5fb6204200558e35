//! The metadata that is copied with an entry.

use std::{
    ffi::OsStr,
    fs::{File, Permissions},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown},
};

use rustix::{
    fs::{self, AtFlags, Gid, Timespec, Timestamps, UTIME_OMIT, Uid, XattrFlags},
    io::Errno,
};

use crate::Kind;

/// `None` leaves a value to the system.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Attributes {
    pub mode: Option<u32>,
    /// Seconds since 1970, and nanoseconds.
    pub modified: Option<(i64, u32)>,
    /// The user and the group.
    pub owner: Option<(u32, u32)>,
}

/// The extended attributes of a file or a folder.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extended {
    /// Names and values, in order.
    pub values: Vec<(String, Vec<u8>)>,
    /// Whether the original has others, which can't be copied.
    pub is_partial: bool,
}

impl Attributes {
    /// The time zero means that an archive has none for its folders and links.
    pub fn of(entry: &archive::Entry<'_>) -> Self {
        let seconds = entry.modified.filter(|time| *time > 0 || entry.kind == Kind::File);
        let modified = seconds.map(|seconds| entry.details.modified.unwrap_or((seconds, 0)));
        Self { mode: entry.mode, modified, owner: None }
    }

    pub fn read(file: &File) -> io::Result<Self> {
        let found = file.metadata()?;
        let modified = (found.mtime(), found.mtime_nsec() as u32);
        Ok(Self {
            mode: Some(found.mode() & 0o7777),
            modified: Some(modified),
            owner: Some((found.uid(), found.gid())),
        })
    }

    /// Gives them to an open file or folder. It tries the permissions even if the time is refused.
    pub fn apply(self, file: &File) -> io::Result<()> {
        // This clears the set-user-ID bit, so the permissions come later.
        if let Some((user, group)) = self.owner {
            fchown(file, Some(user), Some(group)).map_err(|error| {
                io::Error::new(
                    error.kind(),
                    format!("the destination doesn't accept the owner {user}:{group}: {error}"),
                )
            })?;
        }
        let timed = self.times().map_or(Ok(()), |times| fs::futimens(file, &times));
        if let Some(mode) = self.mode {
            file.set_permissions(Permissions::from_mode(mode))?;
        }
        Ok(timed?)
    }

    /// Gives the owner and the time to a symbolic link, which has no permissions.
    pub fn apply_to_symlink(self, folder: &File, name: &OsStr) -> io::Result<()> {
        let flags = AtFlags::SYMLINK_NOFOLLOW;
        if let Some((user, group)) = self.owner {
            fs::chownat(
                folder,
                name,
                Some(Uid::from_raw_unchecked(user)),
                Some(Gid::from_raw_unchecked(group)),
                flags,
            )?;
        }
        Ok(self.times().map_or(Ok(()), |times| fs::utimensat(folder, name, &times, flags))?)
    }

    fn times(self) -> Option<Timestamps> {
        self.modified.map(|(seconds, nanoseconds)| Timestamps {
            last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
            last_modification: Timespec { tv_sec: seconds, tv_nsec: nanoseconds.into() },
        })
    }
}

impl Extended {
    /// The most bytes in the names and values of one file: twice what ext4 can store.
    const MAX_BYTES: usize = 8 << 10;
    /// The longest list that a message about a volume can have.
    const MAX_VALUES: usize = 128;

    pub fn read(file: &File) -> Self {
        let mut names = [0; Self::MAX_BYTES];
        let listed = fs::flistxattr(file, &mut names[..]);
        let mut extended = Self { values: Vec::new(), is_partial: listed.is_err_and(|error| error != Errno::NOTSUP) };
        for name in names[..listed.unwrap_or(0)].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
            let mut value = [0; Self::MAX_BYTES];
            let length = fs::fgetxattr(file, name, &mut value[..]).ok();
            extended.add(name, length.map(|length| &value[..length]));
        }
        extended
    }

    /// Adds an attribute, or notes that it can't be copied.
    pub fn add(&mut self, name: &[u8], value: Option<&[u8]>) {
        // Each machine labels its own files.
        if name == b"security.selinux" {
            return;
        }
        if let (Ok(name), Some(value)) = (str::from_utf8(name), value) {
            self.values.push((name.to_owned(), value.to_vec()));
            if self.is_valid() {
                return self.values.sort();
            }
            self.values.pop();
        }
        self.is_partial = true;
    }

    pub fn is_valid(&self) -> bool {
        // The others would need privileges, or grant them.
        let is_allowed = |name: &str| name.starts_with("user.") || name.starts_with("system.posix_acl_");
        self.values.len() <= Self::MAX_VALUES
            && self.values.iter().all(|(name, _)| is_allowed(name) && !name.contains(['\0', '\n', '=']))
            && self.values.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() <= Self::MAX_BYTES
    }

    /// Replaces those of an open file or folder.
    pub fn apply(&self, file: &File) -> io::Result<()> {
        if !self.is_valid() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let present = Self::read(file).values;
        if present != self.values {
            for (name, _) in &present {
                fs::fremovexattr(file, name)?;
            }
            for (name, value) in &self.values {
                fs::fsetxattr(file, name, value, XattrFlags::empty())?;
            }
        }
        Ok(())
    }
}
