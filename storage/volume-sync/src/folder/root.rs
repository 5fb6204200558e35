//! Opens the paths of a volume one name at a time, so that no link leads out of it, even while a workload changes it.

use std::{
    ffi::OsStr,
    fs::{File, Metadata},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use rustix::{
    fs::{Mode, OFlags, openat},
    io::Errno,
};

use super::RECORD;

#[derive(Clone)]
pub(super) struct Root {
    pub(super) folder: Arc<File>,
    /// The file outside the folder that is read as its [`RECORD`].
    pub(super) record: Option<PathBuf>,
    /// The folder of the last path, which is usually that of the next one too. Clones share it, and a path is located before it is
    /// removed, so this is never a folder that the copy has removed.
    last: Arc<Mutex<(PathBuf, Arc<File>)>>,
}

impl Root {
    pub(super) fn new(path: &Path) -> io::Result<Self> {
        let folder = rustix::fs::open(path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
        let folder = Arc::new(File::from(folder));
        Ok(Self { last: Arc::new(Mutex::new((PathBuf::new(), Arc::clone(&folder)))), folder, record: None })
    }

    /// Returns the folder that contains a path, and the name in it.
    pub(super) fn locate<'a>(&self, path: &'a Path) -> io::Result<(Arc<File>, &'a OsStr)> {
        let parent = path.parent().unwrap_or(path);
        let mut last = self.last.lock();
        if last.0 != parent {
            let mut folder = Arc::clone(&self.folder);
            for name in parent {
                folder = Arc::new(open_in(&folder, name, OFlags::DIRECTORY)?);
            }
            *last = (parent.to_owned(), folder);
        }
        Ok((Arc::clone(&last.1), path.file_name().unwrap_or(".".as_ref())))
    }

    pub(super) fn open(&self, path: &Path, flags: OFlags) -> io::Result<File> {
        if let Some(record) = self.record.as_ref().filter(|_| path == Path::new(RECORD)) {
            return File::open(record);
        }
        let (folder, name) = self.locate(path)?;
        open_in(&folder, name, flags)
    }

    /// Returns `None` if the path is gone, or no longer has a type that suits the flags.
    pub(super) fn find(&self, path: &Path, flags: OFlags) -> io::Result<Option<(File, Metadata)>> {
        let is_gone = |errno| matches!(errno, Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::NXIO);
        match self.open(path, flags) {
            Ok(file) => file.metadata().map(|metadata| Some((file, metadata))),
            Err(error) if Errno::from_io_error(&error).is_some_and(is_gone) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the free space of the file system, including the part that only root may use; `u64::MAX` if it has no size.
    pub(super) fn free_bytes(&self) -> io::Result<u64> {
        let found = rustix::fs::fstatvfs(&self.folder)?;
        Ok(if found.f_blocks == 0 { u64::MAX } else { found.f_bfree.saturating_mul(found.f_frsize) })
    }

    pub(super) fn metadata(&self, path: &Path) -> io::Result<Option<Metadata>> {
        Ok(self.find(path, system::files::METADATA_ONLY)?.map(|(_, metadata)| metadata))
    }
}

fn open_in(folder: &File, name: &OsStr, flags: OFlags) -> io::Result<File> {
    // Opening a pipe would wait for its other end.
    let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    Ok(openat(folder, name, flags, Mode::RUSR | Mode::WUSR)?.into())
}
