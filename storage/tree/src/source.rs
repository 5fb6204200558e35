//! Reads a folder that other programs may be changing.

use std::{
    collections::{BTreeMap, btree_map},
    ffi::OsString,
    fs::File,
    io,
    os::unix::ffi::OsStringExt as _,
    path::{Path, PathBuf},
    vec,
};

use rustix::{
    fs::{AtFlags, FileType, OFlags, Stat, fstat, readlinkat, statat},
    io::Errno,
};

use crate::{Attributes, Entry, Kind, Root, Stamp};

/// The unit of `st_blocks`.
const SECTOR: u64 = 512;

/// A folder that is being read. Listing takes one system call for each file, and opens none.
pub struct Source {
    root: Root,
}

/// An entry as it was found. It has its owner and all bits of its mode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    pub entry: Entry,
    pub stamp: Stamp,
    /// Whether it isn't a folder, and has several names.
    pub has_other_names: bool,
    /// The bytes that it takes on the disk.
    pub allocated: u64,
}

/// Visits paths in the order of [`Path`], so each folder comes before its contents. It passes over what disappears meanwhile, and
/// can continue after an error. Every name of a file is a [`Kind::File`]: see [`HardLinks`].
pub struct Walk {
    source: Source,
    /// The current folder and those above it, with the names that are left.
    folders: Vec<(PathBuf, vec::IntoIter<OsString>)>,
    /// The path to visit first.
    start: Option<PathBuf>,
    /// The last path if it is a folder, whose contents come next.
    unopened: Option<PathBuf>,
}

/// Remembers the first name of each file that has several. Only show it the entries that are sent.
#[derive(Default)]
pub struct HardLinks(BTreeMap<Stamp, PathBuf>);

impl Source {
    /// Opens a folder. Its own path may have links.
    pub fn open(folder: &Path) -> io::Result<Self> {
        Ok(Self { root: Root::open(folder)? })
    }

    /// Opens the folder that contains a path, and returns the path's name in it. That is empty for a path such as `/`.
    pub fn around(path: &Path) -> io::Result<(Self, &Path)> {
        let (folder, name) = folder_and_name(path);
        Ok((Self::open(folder)?, name))
    }

    pub const fn root(&mut self) -> &mut Root {
        &mut self.root
    }

    /// Returns what is at a path, if anything is, and no link is on the way.
    pub fn find(&mut self, path: &Path) -> io::Result<Option<Listed>> {
        find(&mut self.root, path)
    }

    /// Visits a path, and everything below it.
    pub fn walk(&self, start: &Path) -> io::Result<Walk> {
        let source = Self { root: self.root.try_clone()? };
        Ok(Walk { source, folders: Vec::new(), start: Some(start.to_owned()), unopened: None })
    }

    /// Lists the top and all entries that `keep` accepts, except those in a folder that it has refused. Further names of a file are hard
    /// links.
    pub fn list(&self, mut keep: impl FnMut(&Listed) -> bool) -> io::Result<Vec<Listed>> {
        let mut walk = self.walk(Path::new(""))?;
        let mut hard_links = HardLinks::default();
        let mut all = Vec::new();
        while let Some(mut listed) = walk.next().transpose()? {
            if listed.entry.path.is_empty() || keep(&listed) {
                hard_links.resolve(&mut listed);
                all.push(listed);
            } else {
                walk.skip_contents();
            }
        }
        Ok(all)
    }

    /// Opens a regular file or a folder, and returns what it is like now.
    ///
    /// # Errors
    /// `NotFound` if there is nothing at the path, or something else.
    pub fn read(&mut self, path: &Path) -> io::Result<(File, Listed)> {
        let file = unless_gone(self.root.file(path, OFlags::RDONLY))?.ok_or(Errno::NOENT)?;
        let found = fstat(&file)?;
        let kind = match FileType::from_raw_mode(found.st_mode) {
            FileType::RegularFile => Kind::File,
            FileType::Directory => Kind::Folder,
            _ => return Err(Errno::NOENT.into()),
        };
        Ok((file, Listed::new(path, kind, &found)))
    }
}

impl Listed {
    #[allow(clippy::unnecessary_cast, reason = "the fields' types differ between systems")]
    fn new(path: &Path, kind: Kind, found: &Stat) -> Self {
        let stamp = Stamp {
            inode: (found.st_dev as u64, found.st_ino as u64),
            size: found.st_size as u64,
            modified: (found.st_mtime as i64, found.st_mtime_nsec as i64),
            changed: (found.st_ctime as i64, found.st_ctime_nsec as i64),
        };
        let attributes = Attributes {
            mode: Some(found.st_mode as u32 & 0o7777),
            modified: Some((stamp.modified.0, stamp.modified.1 as u32)),
            owner: Some((found.st_uid, found.st_gid)),
        };
        let size = if kind == Kind::File { stamp.size } else { 0 };
        let has_other_names = kind != Kind::Folder && found.st_nlink > 1;
        let entry = Entry { size, attributes, ..Entry::new(path, kind) };
        Self { entry, stamp, has_other_names, allocated: found.st_blocks as u64 * SECTOR }
    }
}

impl Walk {
    /// Leaves out the contents of the last entry.
    pub fn skip_contents(&mut self) {
        self.unopened = None;
    }

    /// Returns the source of this walk, which has the folder of the last entry open.
    pub const fn source(&mut self) -> &mut Source {
        &mut self.source
    }

    fn advance(&mut self) -> io::Result<Option<Listed>> {
        if let Some(folder) = self.unopened.take() {
            let names = unless_gone(self.source.root.names(&folder)).map_err(|error| at(&folder, &error))?;
            self.folders.push((folder, names.unwrap_or_default().into_iter()));
        }
        while let Some(path) = self.next_path() {
            if let Some(listed) = self.source.find(&path).map_err(|error| at(&path, &error))? {
                self.unopened = (listed.entry.kind == Kind::Folder).then_some(path);
                return Ok(Some(listed));
            }
        }
        Ok(None)
    }

    fn next_path(&mut self) -> Option<PathBuf> {
        while let Some((folder, names)) = self.folders.last_mut() {
            if let Some(name) = names.next() {
                return Some(folder.join(name));
            }
            self.folders.pop();
        }
        self.start.take()
    }
}

impl Iterator for Walk {
    type Item = io::Result<Listed>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance().transpose()
    }
}

impl HardLinks {
    /// Turns a file into a hard link if it has been seen under another name. The whole stamp must match, since an inode's number is
    /// reused, and some network file systems repeat it.
    pub fn resolve(&mut self, listed: &mut Listed) {
        if listed.has_other_names && listed.entry.kind == Kind::File {
            match self.0.entry(listed.stamp) {
                btree_map::Entry::Vacant(new) => drop(new.insert(listed.entry.path.clone())),
                btree_map::Entry::Occupied(first) if *first.get() == listed.entry.path => {}
                btree_map::Entry::Occupied(first) => listed.entry.kind = Kind::HardLink(first.get().clone()),
            }
        }
    }
}

pub(crate) fn folder_and_name(path: &Path) -> (&Path, &Path) {
    path.parent().zip(path.file_name().map(Path::new)).unwrap_or((path, Path::new("")))
}

pub(crate) fn find(root: &mut Root, path: &Path) -> io::Result<Option<Listed>> {
    let found = root.locate(path).and_then(|(folder, name)| {
        let found = statat(folder, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let kind = match FileType::from_raw_mode(found.st_mode) {
            FileType::RegularFile => Kind::File,
            FileType::Directory => Kind::Folder,
            FileType::Symlink => {
                Kind::Symlink(OsString::from_vec(readlinkat(folder, name, Vec::new())?.into_bytes()).into())
            }
            _ => Kind::Special,
        };
        Ok(Listed::new(path, kind, &found))
    });
    unless_gone(found)
}

/// Returns `None` if a path is gone, or something else has taken its place or that of a folder above it.
fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
        Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::LOOP | Errno::NXIO)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Adds a path to an error.
pub(crate) fn at(path: &Path, error: &io::Error) -> io::Error {
    let path = if path.is_empty() { Path::new(".") } else { path };
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
