//! A name that only one process of the machine can hold.

use std::{
    env,
    fs::{File, TryLockError},
    io,
    os::{fd::OwnedFd, unix::net::UnixDatagram},
    path::Path,
};

use crate::{IS_LINUX, sockets::unix_address};

/// Holds a name until it is dropped or the process ends. On macOS, each user has separate names.
#[derive(Debug)]
pub struct NameLock {
    _holder: OwnedFd,
}

impl NameLock {
    /// Takes a name.
    ///
    /// # Errors
    /// `AddrInUse` if the name is held already.
    pub fn take(name: &str) -> io::Result<Self> {
        if !IS_LINUX {
            return Self::with_file(&env::temp_dir(), name);
        }
        // An abstract socket leaves nothing behind.
        Ok(Self { _holder: UnixDatagram::bind_addr(&unix_address(&format!("@{name}"))?)?.into() })
    }

    fn with_file(folder: &Path, name: &str) -> io::Result<Self> {
        let path = folder.join(format!("{}.lock", name.replace('/', "-")));
        let file = File::options().create(true).append(true).open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Self { _holder: file.into() }),
            Err(TryLockError::WouldBlock) => Err(io::ErrorKind::AddrInUse.into()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_has_one_holder() {
        let folder = tempfile::tempdir().unwrap();
        let name = format!("tombolo/{}", folder.path().file_name().unwrap().display());
        let ways: [&dyn Fn(&str) -> _; 2] = [&NameLock::take, &|name| NameLock::with_file(folder.path(), name)];
        for take in ways {
            let _held = take(&name).unwrap();
            assert_eq!(take(&name).unwrap_err().kind(), io::ErrorKind::AddrInUse);
            take(&format!("{name}-other")).unwrap();
        }
    }
}
