//! Opens the paths below a folder one name at a time, so that no link leads out of it, even while another program changes it.

use std::{
    ffi::{OsStr, OsString},
    fs::File,
    io,
    os::{fd::OwnedFd, unix::ffi::OsStrExt as _},
    path::{Component, Path, PathBuf},
};

use rustix::{
    fs::{AtFlags, CWD, Dir, Mode, OFlags, openat, unlinkat},
    io::Errno,
};

/// The most folders that stay open. Few trees are deeper, and a process may have only 256 descriptors.
const MAX_OPEN: usize = 16;

/// A folder, with the descriptors on the way to the last path. Paths in order therefore open each folder once.
pub struct Root {
    top: File,
    /// The folder of the last path, if all of it could be opened.
    current: Option<PathBuf>,
    /// Its names. Only the innermost folders are open.
    levels: Vec<(OsString, Option<File>)>,
}

impl Root {
    /// Opens an existing folder. Its own path may have links.
    pub fn open(folder: &Path) -> io::Result<Self> {
        let folder = if folder.is_empty() { Path::new(".") } else { folder };
        Ok(Self::new(open_directory(|flags| openat(CWD, folder, flags, Mode::empty()))?))
    }

    const fn new(top: File) -> Self {
        Self { top, current: None, levels: Vec::new() }
    }

    pub fn try_clone(&self) -> io::Result<Self> {
        self.top.try_clone().map(Self::new)
    }

    pub const fn top(&self) -> &File {
        &self.top
    }

    /// Opens a folder.
    pub fn folder(&mut self, path: &Path) -> io::Result<&File> {
        self.folder_with(path, &mut open_folder)
    }

    /// Returns the folder that contains a path, and the name in it. The top has the name `.` in itself.
    pub fn locate<'a>(&mut self, path: &'a Path) -> io::Result<(&File, &'a OsStr)> {
        let (parent, name) = split(path)?;
        Ok((self.folder(parent)?, name))
    }

    /// Opens anything but a symbolic link. A new file is private.
    pub fn file(&mut self, path: &Path, flags: OFlags) -> io::Result<File> {
        let (folder, name) = self.locate(path)?;
        open_file(folder, name, flags, Mode::RUSR | Mode::WUSR)
    }

    /// Returns the names in a folder, in order.
    pub fn names(&mut self, path: &Path) -> io::Result<Vec<OsString>> {
        let mut names = Vec::new();
        for entry in Dir::new(open_file(self.folder(path)?, OsStr::new("."), OFlags::DIRECTORY, Mode::empty())?)? {
            let entry = entry?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name != "." && name != ".." {
                names.push(name.to_owned());
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    /// Removes whatever is at a path, with its contents.
    pub fn remove(&mut self, path: &Path) -> io::Result<()> {
        // Each path, and whether it is a folder that has been emptied.
        let mut rest = vec![(path.to_owned(), false)];
        while let Some((path, is_emptied)) = rest.pop() {
            let (folder, name) = self.locate(&path)?;
            match unlinkat(folder, name, if is_emptied { AtFlags::REMOVEDIR } else { AtFlags::empty() }) {
                Ok(()) | Err(Errno::NOENT) => {}
                // macOS has the second for folders.
                Err(error @ (Errno::ISDIR | Errno::PERM)) if !is_emptied => {
                    // Only root can empty a read-only folder. If this fails, so does the next removal.
                    let _ = rustix::fs::fchmod(self.folder(&path).map_err(|_| error)?, Mode::RWXU);
                    let names = self.names(&path)?;
                    rest.push((path.clone(), true));
                    rest.extend(names.iter().map(|name| (path.join(name), false)));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Like [`Self::folder`], with a function that opens each name on the way, and may create it.
    pub fn folder_with(
        &mut self,
        path: &Path,
        open: &mut dyn FnMut(&File, &OsStr) -> io::Result<File>,
    ) -> io::Result<&File> {
        if self.current.as_ref().is_none_or(|current| current.as_os_str() != path.as_os_str()) {
            self.current = None;
            let names = names_of(path)?;
            let shared = self.levels.iter().zip(&names).take_while(|((known, _), name)| known == **name).count();
            self.levels.truncate(shared);
            if self.levels.last().is_some_and(|(_, folder)| folder.is_none()) {
                self.levels.clear();
            }
            for name in &names[self.levels.len()..] {
                let folder = open(self.innermost(), name)?;
                self.levels.push((name.into(), Some(folder)));
                if let Some(outer) = self.levels.len().checked_sub(MAX_OPEN + 1) {
                    self.levels[outer].1 = None;
                }
            }
            self.current = Some(path.to_owned());
        }
        Ok(self.innermost())
    }

    fn innermost(&self) -> &File {
        self.levels.last().and_then(|(_, folder)| folder.as_ref()).unwrap_or(&self.top)
    }
}

/// Returns the folder of a path, and its name there.
pub(crate) fn split(path: &Path) -> io::Result<(&Path, &OsStr)> {
    match path.parent().zip(path.file_name()) {
        Some(parts) => Ok(parts),
        None if names_of(path)?.is_empty() => Ok((path, OsStr::new("."))),
        None => Err(io::ErrorKind::InvalidData.into()),
    }
}

fn names_of(path: &Path) -> io::Result<Vec<&OsStr>> {
    let parts = path.components().filter(|part| *part != Component::CurDir);
    let names = parts.map(|part| matches!(part, Component::Normal(_)).then_some(part.as_os_str()));
    names.collect::<Option<_>>().ok_or_else(|| io::ErrorKind::InvalidData.into())
}

pub(crate) fn open_file(folder: &File, name: &OsStr, flags: OFlags, mode: Mode) -> io::Result<File> {
    // Opening a pipe would wait for its other end.
    let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    Ok(openat(folder, name, flags, mode)?.into())
}

/// Opens a folder that is directly in another.
pub fn open_folder(parent: &File, name: &OsStr) -> io::Result<File> {
    open_directory(|flags| openat(parent, name, flags | OFlags::NOFOLLOW, Mode::empty())).map_err(|error| {
        match Errno::from_io_error(&error) {
            Some(Errno::NOTDIR | Errno::LOOP) => {
                io::Error::new(io::ErrorKind::NotADirectory, "a file or a symbolic link is in the place of a folder")
            }
            _ => error,
        }
    })
}

/// A folder that can't be listed may still be entered.
fn open_directory(open: impl Fn(OFlags) -> Result<OwnedFd, Errno>) -> io::Result<File> {
    let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
    match open(flags) {
        Err(Errno::ACCESS) => Ok(open(flags | system::files::METADATA_ONLY)?.into()),
        opened => Ok(opened?.into()),
    }
}
