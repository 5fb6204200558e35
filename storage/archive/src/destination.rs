//! Writes the entries of untrusted archives into a folder. No link is followed, so nothing outside of it can change.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::File,
    io::{self, BufReader, Read, Seek as _, SeekFrom},
    os::fd::{AsFd as _, BorrowedFd, OwnedFd},
    path::{Path, PathBuf},
};

use rustix::{
    fs::{
        AtFlags, CWD, FileType, Mode, OFlags, RawMode, Timespec, Timestamps, UTIME_OMIT, fchmod, fstat, futimens,
        linkat, mkdirat, openat, renameat, statat, symlinkat, unlinkat, utimensat,
    },
    io::Errno,
};

use crate::{Entry, Kind, details::exact_time, inside, reader::classify};

/// The most levels of folders. Removing a folder takes a file descriptor for each.
pub const MAX_DEPTH: usize = 256;
/// The most bytes that are copied at once.
const BUFFER: u64 = 256 << 10;

/// Permissions, and a time in seconds since 1970 and nanoseconds. `None` leaves them to the system.
#[derive(Debug, Clone, Copy, Default)]
pub struct Attributes {
    pub mode: Option<u32>,
    pub modified: Option<(i64, u32)>,
}

impl Attributes {
    pub fn of(entry: &Entry<'_>) -> Self {
        Self::new(&entry.kind, entry.mode, entry.modified, entry.details.modified)
    }

    /// The time zero means that an archive has none for its folders and links.
    fn new(kind: &Kind, mode: Option<u32>, seconds: Option<i64>, exact: Option<(i64, u32)>) -> Self {
        let seconds = seconds.filter(|time| *time > 0 || *kind == Kind::File);
        Self { mode: mode.map(|mode| mode & 0o777), modified: seconds.map(|seconds| exact.unwrap_or((seconds, 0))) }
    }

    fn times(self) -> Option<Timestamps> {
        let last_access = Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT };
        self.modified.map(|(tv_sec, fraction)| Timestamps {
            last_access,
            last_modification: Timespec { tv_sec, tv_nsec: fraction.into() },
        })
    }

    /// Gives them to an open file or folder. The bits in `kept` are added to the permissions.
    fn apply(self, file: BorrowedFd<'_>, kept: Mode) -> Result<(), Errno> {
        let timed = self.times().map_or(Ok(()), |times| futimens(file, &times));
        self.mode.map_or(Ok(()), |mode| fchmod(file, Mode::from_raw_mode(mode as RawMode) | kept)).and(timed)
    }
}

/// A folder that is being filled. Several of them may work on the same folder at once.
pub struct Destination {
    root: OwnedFd,
    is_exact: bool,
    /// The folder of the last entry, which is usually that of the next one too.
    last: Option<(PathBuf, OwnedFd)>,
    new_folders: u64,
    /// What [`Self::finish`] gives to folders.
    folders: BTreeMap<PathBuf, Attributes>,
    lacks_attributes: bool,
}

impl Destination {
    /// Opens an existing folder for containers, which run as any user. Everybody may read what it creates, and only the owner may
    /// write.
    pub fn open(folder: &Path) -> io::Result<Self> {
        let root = File::open(folder)?.into();
        Ok(Self {
            root,
            is_exact: false,
            last: None,
            new_folders: 0,
            folders: BTreeMap::new(),
            lacks_attributes: false,
        })
    }

    /// Opens an existing folder, in which entries keep their exact permissions. Call [`Self::finish`] after the last one.
    pub fn exact(folder: &Path) -> io::Result<Self> {
        Ok(Self { is_exact: true, ..Self::open(folder)? })
    }

    /// Returns how many folders it has created since the last call.
    pub fn take_new_folders(&mut self) -> u64 {
        std::mem::take(&mut self.new_folders)
    }

    /// Returns whether the file system has refused exact permissions or times, as FAT does.
    pub const fn lacks_attributes(&self) -> bool {
        self.lacks_attributes
    }

    /// Writes a file, a folder or a symbolic link, and the folders above it. Replaces an existing file or link.
    ///
    /// # Errors
    /// `InvalidData` for any other kind of entry.
    pub fn write(&mut self, entry: Entry<'_>) -> io::Result<()> {
        let attributes = Attributes::of(&entry);
        let content = BufReader::with_capacity(entry.size.min(BUFFER) as usize, entry.content);
        self.create(&entry.path, &entry.kind, attributes, content)
    }

    /// Writes all entries of an archive on disk, whose headers it trusts to fit into memory. The kernel copies the contents, and clones
    /// them if the file system allows it.
    pub fn unpack(&mut self, archive: &Path) -> io::Result<()> {
        let mut source = File::open(archive)?;
        for entry in tar::Archive::new(File::open(archive)?).entries_with_seek()? {
            let entry = entry?;
            let (path, kind) = classify(&entry)?;
            let header = entry.header();
            let seconds = header.mtime().ok().map(u64::cast_signed);
            let attributes = Attributes::new(&kind, header.mode().ok(), seconds, exact_time(header));
            source.seek(SeekFrom::Start(entry.raw_file_position()))?;
            let mut content = (&source).take(entry.size());
            self.create(&path, &kind, attributes, &mut content)?;
            if content.limit() > 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }

    /// Like [`Self::write`], for the parts of an entry. Only a file uses `content`, and is removed if that can't be copied.
    pub fn create(
        &mut self,
        path: &Path,
        kind: &Kind,
        attributes: Attributes,
        mut content: impl Read,
    ) -> io::Result<()> {
        let applied = match kind {
            Kind::Folder if self.is_exact => {
                self.folders.insert(path.to_owned(), attributes);
                apply_to_folder(self.enter(path)?, Attributes { modified: None, ..attributes }, Mode::RWXU)
            }
            Kind::Folder => self.enter(path).map(|_| Ok(()))?,
            Kind::File => {
                let mode = if self.is_exact { attributes.mode } else { Some(readable(attributes.mode)) };
                let (folder, name) = self.place_of(path)?;
                // Only a new file is opened. An existing one might be a link to a file elsewhere.
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                let first_mode = Mode::from_raw_mode(mode.unwrap_or(0o666) as RawMode);
                let mut file = File::from(replacing(folder, name, || openat(folder, name, flags, first_mode))?);
                if let Err(error) = io::copy(&mut content, &mut file) {
                    let _ = unlinkat(folder, name, AtFlags::empty());
                    return Err(error);
                }
                // The umask may have removed permissions.
                Attributes { mode, ..attributes }.apply(file.as_fd(), Mode::empty())
            }
            Kind::Symlink(target) => {
                let (folder, name) = self.place_of(path)?;
                replacing(folder, name, || symlinkat(target, folder, name))?;
                attributes.times().map_or(Ok(()), |times| utimensat(folder, name, &times, AtFlags::SYMLINK_NOFOLLOW))
            }
            Kind::HardLink(_) | Kind::Special | Kind::Outside => return Err(io::ErrorKind::InvalidData.into()),
        };
        self.lacks_attributes |= applied.is_err();
        if self.is_exact { Ok(()) } else { Ok(applied?) }
    }

    /// Gives folders their permissions and times. This comes last, because new contents need write access, and change the time.
    pub fn finish(&mut self) -> io::Result<()> {
        while let Some((path, attributes)) = self.folders.pop_last() {
            let applied = apply_to_folder(self.enter(&path)?, attributes, Mode::empty());
            self.lacks_attributes |= applied.is_err();
        }
        Ok(())
    }

    /// Gives an existing file a further name in the folder.
    pub fn hard_link(&mut self, file: &Path, path: &Path) -> io::Result<()> {
        let (folder, name) = self.place_of(path)?;
        replacing(folder, name, || linkat(CWD, file, folder, name, AtFlags::empty()))
    }

    /// Gives a file or a link another name in its folder.
    pub fn rename(&mut self, path: &Path, new_name: &OsStr) -> io::Result<()> {
        let (folder, name) = self.place_of(path)?;
        let new_name = Path::new(new_name).file_name().ok_or(io::ErrorKind::InvalidData)?;
        Ok(renameat(folder, name, folder, new_name)?)
    }

    /// Returns whether there is a folder at a path; `None` if there is nothing. Creates the folders above it.
    pub fn is_folder(&mut self, path: &Path) -> io::Result<Option<bool>> {
        let (folder, name) = self.place_of(path)?;
        match statat(folder, name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => Ok(None),
            found => Ok(Some(FileType::from_raw_mode(found?.st_mode).is_dir())),
        }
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
        let mode = Mode::from_raw_mode(if self.is_exact { 0o777 } else { 0o755 });
        let mut folder = self.root.try_clone()?;
        for name in &inside(path).ok_or(io::ErrorKind::InvalidData)? {
            let is_new = match mkdirat(&folder, name, mode) {
                Ok(()) => true,
                Err(Errno::EXIST) => false,
                Err(error) => return Err(error.into()),
            };
            let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            folder = openat(&folder, name, flags, Mode::empty()).map_err(|error| match error {
                Errno::NOTDIR | Errno::LOOP => io::Error::new(
                    io::ErrorKind::NotADirectory,
                    "a file or a symbolic link is in the place of a folder",
                ),
                error => error.into(),
            })?;
            self.new_folders += u64::from(is_new);
            if is_new && !self.is_exact {
                fchmod(&folder, mode)?;
            }
        }
        Ok(folder)
    }
}

/// Returns permissions with which everybody can read a file, and run it if its owner can.
fn readable(mode: Option<u32>) -> u32 {
    let mode = mode.unwrap_or(0o644);
    mode & 0o200 | if mode & 0o100 == 0 { 0o444 } else { 0o555 }
}

/// Keeps the bit by which the contents of a shared folder inherit its group.
fn apply_to_folder(folder: BorrowedFd<'_>, attributes: Attributes, kept: Mode) -> Result<(), Errno> {
    attributes.apply(folder, kept | Mode::from_raw_mode(fstat(folder)?.st_mode) & Mode::SGID)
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
    fn exact_copy_keeps_permissions_times_and_the_replaced_version() {
        let [source, root] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut from = Destination::exact(source.path()).unwrap();
        write(&mut from, "a", Kind::Folder, 0o550).unwrap();
        write(&mut from, "a/file", Kind::File, 0o460).unwrap();
        write(&mut from, "a/link", Kind::Symlink("file".into()), 0o777).unwrap();
        from.finish().unwrap();

        let names = ["a", "a/file", "a/link"];
        let replaces = Some(kernel::Digest::of(b"old"));
        let mut bytes = Vec::new();
        for name in names {
            let mut file = crate::LocalFile::open(&source.path().join(name)).unwrap();
            file.replaces = replaces;
            file.nanoseconds = 7;
            file.write(name.as_ref(), &mut bytes).unwrap();
        }
        crate::write_end(&mut bytes).unwrap();
        let mut records = Vec::new();
        crate::read(&*bytes, |entry| {
            records.push(entry.details.replaces);
            Ok::<_, crate::Unreadable>(())
        })
        .unwrap();
        assert_eq!(records, [replaces; 3]);

        let archive = source.path().join("archive");
        fs::write(&archive, bytes).unwrap();
        let mut to = Destination::exact(root.path()).unwrap();
        to.unpack(&archive).unwrap();
        to.finish().unwrap();
        let [folder, file, symlink] = names.map(|name| root.path().join(name).symlink_metadata().unwrap());
        assert_eq!([folder.mode() & 0o777, file.mode() & 0o777], [0o550, 0o460]);
        assert_eq!([folder.mtime(), file.mtime(), symlink.mtime()], [1000; 3]);
        assert_eq!([folder.mtime_nsec(), file.mtime_nsec(), symlink.mtime_nsec()], [7; 3]);
        assert_eq!(fs::read_to_string(root.path().join("a/link")).unwrap(), "new");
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
        to.hard_link(&victim, Path::new("hard")).unwrap();

        assert!(write(&mut to, "folder/victim", Kind::File, 0).is_err());
        assert!(write(&mut to, "folder/new", Kind::Folder, 0).is_err());
        assert!(write(&mut to, "../new", Kind::File, 0).is_err());
        assert!(to.hard_link(&victim, Path::new("folder/new")).is_err());
        write(&mut to, "soft", Kind::File, 0).unwrap();
        write(&mut to, "hard", Kind::File, 0).unwrap();

        assert_eq!(fs::read_to_string(victim).unwrap(), "old");
        assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
    }
}
