//! A lock that allows only one daemon for each data directory. The kernel releases it when the process ends, even after
//! a crash.
//!
//! It locks the file `lock`, as all versions do, and the directory itself, which stays locked if somebody removes that file.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::is_disk_full;

/// Name of the lock file in the data directory.
const LOCK: &str = "lock";
/// Pause between two attempts: short compared with the start of a node.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Why the data directory can't be locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another process has locked it.
    #[error("{} is in use by another tombolo{}", dir.display(), holder(*pid))]
    InUse {
        /// The data directory.
        dir: PathBuf,
        /// Process id of the other process, if known.
        pid: Option<u32>,
    },
    /// The lock file can't be used.
    #[error("cannot lock {}", dir.display())]
    Io {
        /// The data directory.
        dir: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
}

/// Exclusive use of a data directory, until dropped.
#[derive(Debug)]
pub struct DirLock {
    _file: Option<File>,
    _directory: Option<File>,
}

impl DirLock {
    /// Takes the lock without waiting.
    ///
    /// # Errors
    /// [`LockError::InUse`] if another process, or another part of this one, has the lock.
    pub fn take(dir: &Path) -> Result<Self, LockError> {
        let io = |source| LockError::Io { dir: dir.to_owned(), source };
        let mut options = OpenOptions::new();
        let in_use = || {
            // The process id only improves the message, so do without it if it can't be read.
            let pid = fs::read_to_string(dir.join(LOCK)).ok().and_then(|text| text.trim().parse().ok());
            LockError::InUse { dir: dir.to_owned(), pid }
        };
        let directory = match File::open(dir).map(|directory| (directory.try_lock(), directory)) {
            Ok((Ok(()), directory)) => Some(directory),
            Ok((Err(TryLockError::WouldBlock), _)) => return Err(in_use()),
            // Network file systems lock only files.
            Ok((Err(TryLockError::Error(_)), _)) | Err(_) => None,
        };
        let mut file = match options.read(true).write(true).create(true).truncate(false).open(dir.join(LOCK)) {
            Ok(file) => file,
            // Nobody can have locked a file that doesn't exist.
            Err(error)
                if directory.is_some() && (is_disk_full(&error) || error.kind() == io::ErrorKind::IsADirectory) =>
            {
                return Ok(Self { _file: None, _directory: directory });
            }
            Err(error) => return Err(io(error)),
        };
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(in_use()),
            Err(TryLockError::Error(error)) => return Err(io(error)),
        }
        // Write through the locked file handle. Ignore errors, since a full disk must not prevent a node from starting.
        let _ = file.set_len(0).and_then(|()| file.rewind()).and_then(|()| writeln!(file, "{}", std::process::id()));
        Ok(Self { _file: Some(file), _directory: directory })
    }
}

impl DirLock {
    /// Takes the lock, and retries for about `max_wait` while another process has it: a killed process may need a
    /// moment to disappear.
    ///
    /// # Errors
    /// Those of [`DirLock::take`], after the last attempt.
    pub fn take_within(dir: &Path, max_wait: Duration) -> Result<Self, LockError> {
        let mut has_warned = false;
        let tries = max_wait.as_millis().div_ceil(RETRY_PAUSE.as_millis());
        Self::take_again(dir, tries, |in_use| {
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!("{in_use}; waiting for up to {max_wait:?}");
            }
            std::thread::sleep(RETRY_PAUSE);
        })
    }

    /// Takes the lock with up to `tries` retries, and calls `pause` before each.
    pub(super) fn take_again(dir: &Path, tries: u128, mut pause: impl FnMut(&LockError)) -> Result<Self, LockError> {
        for _ in 0..tries {
            match Self::take(dir) {
                Err(in_use @ LockError::InUse { .. }) => pause(&in_use),
                other => return other,
            }
        }
        Self::take(dir)
    }
}

fn holder(pid: Option<u32>) -> String {
    pid.map(|pid| format!(" (process {pid})")).unwrap_or_default()
}
