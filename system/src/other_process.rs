//! Identifies another process without its help, so that a signal never reaches the wrong one.
//!
//! A process id in a file proves nothing: it may be stale, or belong to the numbering of a container.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use rustix::{
    fs::{FlockOperation, Mode, OFlags, fcntl_lock, open},
    process::{FlockType, Pid, fcntl_getlk},
};

/// A POSIX record lock, whose holder the kernel reports to other processes. The holder must not open the file a second
/// time, because closing it would release the lock.
#[derive(Debug)]
pub struct Badge {
    _file: File,
}

impl Badge {
    /// Locks a file, which is created if necessary. The lock is shared, so it keeps nobody out.
    ///
    /// # Errors
    /// If the file can't be created, or its file system has no locks.
    pub fn take(path: &Path) -> io::Result<Self> {
        let file = open(path, OFlags::CREATE | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR)?;
        fcntl_lock(&file, FlockOperation::NonBlockingLockShared)?;
        Ok(Self { _file: file.into() })
    }

    /// Returns another process that holds this lock, if it is visible from here.
    pub fn holder(path: &Path) -> Option<Pid> {
        let file = open(path, OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).ok()?;
        fcntl_getlk(file, &FlockType::WriteLock.into()).ok()??.pid
    }
}

/// How a process was started.
#[derive(Debug)]
pub struct Invocation {
    pub arguments: Vec<String>,
    /// Whether it is the main process of a systemd service.
    pub is_service: bool,
}

impl Invocation {
    /// Returns that of a process that has a file open. Returns `None` if it doesn't, or if `/proc` doesn't show it.
    pub fn of_user_of(file: &Path, process: Pid) -> Option<Self> {
        let folder = Path::new("/proc").join(process.as_raw_pid().to_string());
        let mut files = fs::read_dir(folder.join("fd")).ok()?.flatten();
        files.find(|open| fs::read_link(open.path()).is_ok_and(|target| target == file))?;
        let words = |name| -> Vec<String> {
            let bytes = fs::read(folder.join(name)).unwrap_or_default();
            String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned).collect()
        };
        let is_service = words("environ").contains(&format!("SYSTEMD_EXEC_PID={}", process.as_raw_pid()));
        Some(Self { arguments: words("cmdline"), is_service })
    }
}
