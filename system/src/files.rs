//! Operations on files and file systems.

use std::{
    fs::{self, File, Metadata},
    io,
    os::unix::fs::MetadataExt as _,
    path::Path,
};

use rustix::{fs::OFlags, io::Errno};

/// Opens a file only to read its metadata. Outside Linux, the file must be readable, and can't be a symbolic link.
pub const METADATA_ONLY: OFlags = cfg_select! {
    target_os = "linux" => OFlags::PATH,
    _ => OFlags::RDONLY,
};

/// The metadata that changes whenever a file does.
///
/// Timestamps are coarse, and a write to a mapped page only updates them if the page was clean. Before a cache relies on a stamp, it
/// must wait until `changed` is past, flush the file, and check [`has_reliable_times`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// The device, and the inode's number there.
    pub inode: (u64, u64),
    pub size: u64,
    /// In seconds and nanoseconds.
    pub modified: (i64, i64),
    /// The `ctime`, which also reveals an edit by a program that restores the modification time.
    pub changed: (i64, i64),
}

impl Stamp {
    pub fn of(found: &Metadata) -> Self {
        let modified = (found.mtime(), found.mtime_nsec());
        let changed = (found.ctime(), found.ctime_nsec());
        Self { inode: (found.dev(), found.ino()), size: found.len(), modified, changed }
    }

    /// Returns `None` for anything but a regular file. A folder's times change with any of its entries.
    pub fn of_file(found: &Metadata) -> Option<Self> {
        found.is_file().then(|| Self::of(found))
    }
}

/// Returns whether an error reports an unreadable sector or a wrong checksum.
pub fn is_bad_medium(error: &io::Error) -> bool {
    match Errno::from_io_error(error) {
        Some(Errno::IO | Errno::BADMSG) => true,
        #[cfg(target_os = "linux")]
        Some(Errno::UCLEAN) => true,
        _ => false,
    }
}

/// Writes all changes of the file system that contains `file` to its disk.
pub fn sync_file_system(file: &File) -> io::Result<()> {
    cfg_select! {
        target_os = "linux" => Ok(rustix::fs::syncfs(file)?),
        _ => {
            rustix::fs::sync();
            // This also empties the drive's cache.
            file.sync_all()
        }
    }
}

/// Returns whether every change to a file whose pages are on the disk updates its `ctime`, even one through `mmap`.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub fn has_reliable_times(file: &File) -> bool {
    cfg_select! {
        target_os = "linux" => {
            // ext4, XFS and Btrfs.
            const RELIABLE: [u32; 3] = [0xef53, 0x5846_5342, 0x9123_683e];
            rustix::fs::fstatfs(file).is_ok_and(|statistics| RELIABLE.contains(&(statistics.f_type as u32)))
        }
        _ => false,
    }
}

/// Replaces part of a file with a hole. Returns `false` if the system or the file system can't.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub fn punch_hole(file: &File, start: u64, length: u64) -> bool {
    cfg_select! {
        target_os = "linux" => {
            use rustix::fs::{FallocateFlags, fallocate};
            fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, start, length).is_ok()
        }
        _ => false,
    }
}

/// Creates a file that needs no writable folder. Only Linux can.
pub fn in_memory() -> io::Result<File> {
    cfg_select! {
        target_os = "linux" => Ok(rustix::fs::memfd_create("tombolo", rustix::fs::MemfdFlags::CLOEXEC)?.into()),
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

/// Returns whether the files in a folder are kept in memory. Only Linux tells.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub fn is_in_memory(folder: &Path) -> bool {
    cfg_select! {
        target_os = "linux" => {
            // tmpfs and ramfs.
            const IN_MEMORY: [u32; 2] = [0x0102_1994, 0x8584_58f6];
            rustix::fs::statfs(folder).is_ok_and(|statistics| IN_MEMORY.contains(&(statistics.f_type as u32)))
        }
        _ => false,
    }
}

/// Returns whether Linux refuses to run the programs in a folder.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub fn is_noexec(folder: &Path) -> io::Result<bool> {
    cfg_select! {
        target_os = "linux" => Ok(rustix::fs::statvfs(folder)?.f_flag.contains(rustix::fs::StatVfsMountFlags::NOEXEC)),
        _ => Ok(false),
    }
}

/// Returns the deleted files below a folder that this process still has open. Only `/proc` reports them.
pub fn deleted_but_open(folder: &Path) -> io::Result<Vec<Metadata>> {
    let descriptors = match fs::read_dir("/proc/self/fd") {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        listed => listed?,
    };
    let folder = folder.canonicalize()?;
    let is_deleted = |descriptor: &Path| {
        fs::read_link(descriptor)
            .is_ok_and(|path| path.starts_with(&folder) && path.as_os_str().as_encoded_bytes().ends_with(b" (deleted)"))
    };
    // A file may be closed at any moment.
    let deleted = descriptors.flatten().map(|entry| entry.path()).filter(|descriptor| is_deleted(descriptor));
    Ok(deleted.filter_map(|descriptor| fs::metadata(descriptor).ok()).collect())
}
