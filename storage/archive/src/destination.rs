//! Writes the entries of untrusted archives into a folder. No link is followed, so nothing outside of it can change.
//!
//! Everybody may read what it creates, since containers run as any user. Only the permission to execute a file is kept.

use std::{
    ffi::OsStr,
    fs::File,
    io::{self, Write as _},
    os::fd::{AsFd as _, BorrowedFd, OwnedFd},
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use rustix::{
    fs::{AtFlags, CWD, Mode, OFlags, fchmod, linkat, mkdirat, openat, symlinkat, unlinkat},
    io::Errno,
};

use crate::{Entry, Kind, inside};

const READABLE: Mode = Mode::from_raw_mode(0o644);
const EXECUTABLE: Mode = Mode::from_raw_mode(0o755);
/// The most levels of folders. Removing a folder takes a file descriptor for each.
const MAX_DEPTH: usize = 256;
/// The bytes that are copied at once.
const BUFFER: usize = 256 << 10;

/// A folder that is being filled. Several of them may work on the same folder at once.
pub struct Destination {
    root: OwnedFd,
    /// The folder of the last entry, which is usually that of the next one too.
    last: Option<(PathBuf, OwnedFd)>,
    new_folders: u64,
    buffer: Vec<u8>,
}

impl Destination {
    /// Opens an existing folder.
    pub fn open(folder: &Path) -> io::Result<Self> {
        Ok(Self { root: File::open(folder)?.into(), last: None, new_folders: 0, buffer: Vec::new() })
    }

    /// Returns how many folders it has created since the last call.
    pub fn take_new_folders(&mut self) -> u64 {
        std::mem::take(&mut self.new_folders)
    }

    /// Writes a file, a folder or a symbolic link, and the folders above it. Replaces an existing file or link.
    ///
    /// # Errors
    /// `InvalidData` for any other kind of entry.
    pub fn write(&mut self, entry: Entry<'_>) -> io::Result<()> {
        match &entry.kind {
            Kind::Folder => self.enter(&entry.path).map(drop),
            Kind::File => self.write_file(entry),
            Kind::Symlink(target) => {
                let (folder, name) = self.place_of(&entry.path)?;
                replacing(folder, name, || symlinkat(target, folder, name))
            }
            Kind::HardLink(_) | Kind::Special | Kind::Outside => Err(io::ErrorKind::InvalidData.into()),
        }
    }

    /// Gives an existing file a further name in the folder.
    pub fn link(&mut self, file: &Path, path: &Path) -> io::Result<()> {
        let (folder, name) = self.place_of(path)?;
        replacing(folder, name, || linkat(CWD, file, folder, name, AtFlags::empty()))
    }

    fn write_file(&mut self, entry: Entry<'_>) -> io::Result<()> {
        let is_executable = entry.mode.is_some_and(|mode| mode & 0o100 != 0);
        let mode = if is_executable { EXECUTABLE } else { READABLE };
        let (folder, name) = self.place_of(&entry.path)?;
        // Only a new file is opened. An existing one might be a link to a file elsewhere.
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let mut file = File::from(replacing(folder, name, || openat(folder, name, flags, mode))?);

        self.buffer.resize(BUFFER, 0);
        loop {
            let length = entry.content.read(&mut self.buffer)?;
            if length == 0 {
                break;
            }
            file.write_all(&self.buffer[..length])?;
        }

        // The umask may have removed permissions.
        fchmod(&file, mode)?;
        let Some(seconds) = entry.modified.and_then(|seconds| u64::try_from(seconds).ok()) else { return Ok(()) };
        file.set_modified(UNIX_EPOCH.checked_add(Duration::from_secs(seconds)).unwrap_or(UNIX_EPOCH))
    }

    /// Returns the folder of a path, and its name there.
    fn place_of<'a>(&mut self, path: &'a Path) -> io::Result<(BorrowedFd<'_>, &'a OsStr)> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        Ok((self.enter(parent)?, name))
    }

    /// Opens a folder, and creates it if it is missing.
    fn enter(&mut self, path: &Path) -> io::Result<BorrowedFd<'_>> {
        let folder = match self.last.take() {
            Some((last, folder)) if last == path => (last, folder),
            Some(_) | None => (path.to_owned(), self.open_below_root(path)?),
        };
        Ok(self.last.insert(folder).1.as_fd())
    }

    fn open_below_root(&mut self, path: &Path) -> io::Result<OwnedFd> {
        if path.components().count() > MAX_DEPTH {
            return Err(io::ErrorKind::InvalidFilename.into());
        }
        let mut folder = self.root.try_clone()?;
        for name in &inside(path).ok_or(io::ErrorKind::InvalidData)? {
            let is_new = match mkdirat(&folder, name, EXECUTABLE) {
                Ok(()) => true,
                Err(Errno::EXIST) => false,
                Err(error) => return Err(error.into()),
            };
            let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            folder = openat(&folder, name, flags, Mode::empty())?;
            if is_new {
                self.new_folders += 1;
                fchmod(&folder, EXECUTABLE)?;
            }
        }
        Ok(folder)
    }
}

/// Creates something under a name, after removing a file or a link that has this name.
fn replacing<T>(folder: BorrowedFd<'_>, name: &OsStr, create: impl Fn() -> Result<T, Errno>) -> io::Result<T> {
    match create() {
        Err(Errno::EXIST) => {
            unlinkat(folder, name, AtFlags::empty())?;
            Ok(create()?)
        }
        created => Ok(created?),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::{fs, os::unix::fs::MetadataExt as _};

    use super::*;
    use crate::Details;

    fn write(to: &mut Destination, path: &str, kind: Kind, mode: u32) -> io::Result<()> {
        to.write(Entry {
            path: path.into(),
            kind,
            mode: Some(mode),
            modified: Some(1000),
            details: Details::default(),
            size: 3,
            extents: Vec::new(),
            content: &mut &b"new"[..],
        })
    }

    #[test]
    fn everybody_can_read_the_files_and_programs_stay_executable() {
        let root = tempfile::tempdir().unwrap();
        let mut to = Destination::open(root.path()).unwrap();
        write(&mut to, "a/b/secret", Kind::File, 0o600).unwrap();
        write(&mut to, "a/program", Kind::File, 0o700).unwrap();
        write(&mut to, "a/empty", Kind::Folder, 0).unwrap();
        let modes = ["a/b", "a/b/secret", "a/program", "a/empty"]
            .map(|path| fs::metadata(root.path().join(path)).unwrap().mode() & 0o7777);
        assert_eq!(modes, [0o755, 0o644, 0o755, 0o755]);
        assert_eq!(fs::metadata(root.path().join("a/program")).unwrap().mtime(), 1000);
        assert_eq!(to.take_new_folders(), 3);
    }

    #[test]
    fn nothing_is_written_through_a_link() {
        let outside = tempfile::tempdir().unwrap();
        let root = tempfile::tempdir().unwrap();
        let victim = outside.path().join("victim");
        fs::write(&victim, "old").unwrap();
        let mut to = Destination::open(root.path()).unwrap();
        write(&mut to, "folder", Kind::Symlink(outside.path().to_owned()), 0).unwrap();
        write(&mut to, "soft", Kind::Symlink(victim.clone()), 0).unwrap();
        to.link(&victim, Path::new("hard")).unwrap();

        assert!(write(&mut to, "folder/victim", Kind::File, 0).is_err());
        assert!(write(&mut to, "folder/new", Kind::Folder, 0).is_err());
        assert!(write(&mut to, "../new", Kind::File, 0).is_err());
        assert!(to.link(&victim, Path::new("folder/new")).is_err());
        write(&mut to, "soft", Kind::File, 0).unwrap();
        write(&mut to, "hard", Kind::File, 0).unwrap();

        assert_eq!(fs::read_to_string(victim).unwrap(), "old");
        assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
    }
}
