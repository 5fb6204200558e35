//! Stores modules in one directory, as files named by the SHA-256 of their bytes.
//!
//! The cache writes a file under a temporary name and then renames it. It checks the digest at every read. So it
//! detects and drops torn and damaged files, which callers can then store again. Beyond the total limit, it evicts the
//! least recently used module, but never one that a workload uses. A module from a borrower only evicts other
//! borrowers' modules, never those of the node's owner, which have a marker file. Only [`Cache::contains`],
//! [`Cache::hold`] and [`Cache::total_bytes`] never wait for the disk.

mod index;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use driver::spec::Digest;
use parking_lot::Mutex;

use self::index::{Index, Module, Owner};

/// Extension of the marker file that makes a module the owner's.
const OWNER_MARKER: &str = "own";

/// Size limits of a cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CacheLimits {
    /// Largest module, in bytes.
    pub module_bytes: u64,
    /// Largest total size, in bytes.
    pub total_bytes: u64,
}

impl Default for CacheLimits {
    /// 64 MiB for one module (large ones that include a language runtime have 20), 1 GiB in total.
    fn default() -> Self {
        Self { module_bytes: 64 << 20, total_bytes: 1 << 30 }
    }
}

/// Why the cache could not store or return a module.
#[derive(Debug, thiserror::Error)]
pub enum CacheError {
    /// The bytes don't match the expected digest.
    #[error("module has digest {found}, expected {expected}")]
    OtherContent {
        /// The expected digest.
        expected: Digest,
        /// The actual digest.
        found: Digest,
    },
    /// The module exceeds the size limit.
    #[error("module is {size} bytes, over the limit of {limit}")]
    TooLarge {
        /// Size of the module.
        size: u64,
        /// Limit for one module.
        limit: u64,
    },
    /// All modules that could be evicted are in use, or belong to the owner.
    #[error(
        "no space in the cache for a module of {size} bytes: all cached modules are in use or belong to this node's \
         owner"
    )]
    Full {
        /// Size of the new module.
        size: u64,
    },
    /// The module isn't in the cache.
    #[error("module {0} is not in the cache")]
    Unknown(Digest),
    /// The file had changed on disk; the cache dropped it.
    #[error("module {0} was damaged on disk and has been removed")]
    Damaged(Digest),
    /// A disk operation failed.
    #[error("cannot access the module cache at {path}")]
    Disk {
        /// The file or directory.
        path: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
}

impl CacheError {
    /// Returns the reason for other nodes and workloads' owners: without paths of this machine.
    pub fn public_reason(&self) -> String {
        match self {
            Self::Disk { .. } => "this node cannot access its module cache".to_owned(),
            Self::OtherContent { .. }
            | Self::TooLarge { .. }
            | Self::Full { .. }
            | Self::Unknown(_)
            | Self::Damaged(_) => self.to_string(),
        }
    }
}

/// The module cache. Share it in an `Arc`.
pub struct Cache {
    directory: PathBuf,
    limits: CacheLimits,
    index: Mutex<Index>,
    /// Serialises changes of the directory, so that directory and index stay consistent. Taken before the lock on the
    /// index, so that callers who only read the index never wait for the disk.
    writing: Mutex<()>,
}

// Unwind safety is part of the public API, and parking_lot's locks don't provide it.
impl std::panic::RefUnwindSafe for Cache {}

/// Prevents the eviction of a module until dropped.
pub struct InUse {
    cache: Arc<Cache>,
    digest: Digest,
}

impl Drop for InUse {
    fn drop(&mut self) {
        self.cache.index.lock().release(self.digest);
    }
}

impl Cache {
    /// Opens the cache in `directory` (by convention `modules/` in the node's data directory). Creates the directory if
    /// needed, and removes files that a crash left incomplete.
    pub fn open(directory: impl Into<PathBuf>, limits: CacheLimits) -> Result<Self, CacheError> {
        let directory = directory.into();
        let mut found = Vec::new();
        let owners = read_directory(&directory, &mut found)
            .map_err(|source| CacheError::Disk { path: directory.clone(), source })?;
        // The disk doesn't record uses, so modules are ordered by arrival after a restart.
        found.sort();
        let mut index = Index::default();
        for (_, digest, size) in found {
            index.uses += 1;
            let last_use = index.uses;
            let is_owners = owners.contains(&digest);
            let owner = if is_owners { Owner::NodeOwner } else { Owner::Borrower };
            index.insert(digest, Module { size, last_use, users: 0, owner });
        }
        Ok(Self { directory, limits, index: Mutex::new(index), writing: Mutex::default() })
    }

    /// Stores a module for the node's owner, and returns its digest. If a borrower's module has the same bytes, it
    /// becomes the owner's.
    pub fn put(&self, bytes: &[u8]) -> Result<Digest, CacheError> {
        self.fits(bytes)?;
        let digest = Digest::of(bytes);
        self.store(digest, bytes, Owner::NodeOwner)?;
        Ok(digest)
    }

    /// Stores a module from a borrower, if its bytes match the expected digest.
    pub fn put_expecting(&self, expected: Digest, bytes: &[u8]) -> Result<(), CacheError> {
        self.fits(bytes)?;
        let found = Digest::of(bytes);
        if found != expected {
            return Err(CacheError::OtherContent { expected, found });
        }
        self.store(expected, bytes, Owner::Borrower)
    }

    /// Returns the module's bytes after checking them.
    pub fn get(&self, digest: Digest) -> Result<Vec<u8>, CacheError> {
        // Prevents the eviction during the read.
        self.index.lock().touch(digest).ok_or(CacheError::Unknown(digest))?.users += 1;
        let path = self.path(digest);
        let read = fs::read(&path);
        self.index.lock().release(digest);
        match read {
            Ok(bytes) if Digest::of(&bytes) == digest => Ok(bytes),
            Ok(_) => {
                tracing::warn!(%digest, "removed a damaged module");
                self.discard(digest)?;
                Err(CacheError::Damaged(digest))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.discard(digest)?;
                Err(CacheError::Unknown(digest))
            }
            Err(source) => Err(CacheError::Disk { path, source }),
        }
    }

    /// Returns whether the index lists the module, without checking the file.
    pub fn contains(&self, digest: Digest) -> bool {
        self.index.lock().modules.contains_key(&digest)
    }

    /// Marks the module as used until the returned guard is dropped; `None` if the cache doesn't have it.
    pub fn hold(self: &Arc<Self>, digest: Digest) -> Option<InUse> {
        self.index.lock().touch(digest)?.users += 1;
        Some(InUse { cache: Arc::clone(self), digest })
    }

    /// Returns whether any guard holds the module.
    pub(crate) fn is_used(&self, digest: Digest) -> bool {
        self.index.lock().modules.get(&digest).is_some_and(|module| module.users > 0)
    }

    pub(crate) fn size(&self, digest: Digest) -> Option<u64> {
        self.index.lock().modules.get(&digest).map(|module| module.size)
    }

    /// Returns the bytes of modules that one borrower may use, so that others still find space.
    pub(crate) fn borrower_bytes(&self) -> u64 {
        self.limits.total_bytes / 2
    }

    /// Returns the total size of all modules, in bytes.
    pub fn total_bytes(&self) -> u64 {
        self.index.lock().total
    }

    fn fits(&self, bytes: &[u8]) -> Result<(), CacheError> {
        let size = bytes.len() as u64;
        let limit = self.limits.module_bytes.min(self.limits.total_bytes);
        if size > limit { Err(CacheError::TooLarge { size, limit }) } else { Ok(()) }
    }

    fn store(&self, digest: Digest, bytes: &[u8], owner: Owner) -> Result<(), CacheError> {
        let _writing = self.writing.lock();
        let known = self.index.lock().touch(digest).map(|module| module.owner);
        if known.is_none() {
            self.make_room(bytes.len() as u64, owner)?;
            self.write(digest, bytes)?;
        }
        if known.is_none_or(|known| known < owner) {
            self.mark(digest, owner)?;
        }
        Ok(())
    }

    fn write(&self, digest: Digest, bytes: &[u8]) -> Result<(), CacheError> {
        // Callers hold the lock on `writing`, so no other write uses this name.
        let temporary = self.directory.join(format!("{digest}.part"));
        write(&temporary, &self.path(digest), bytes).map_err(|source| {
            let _ = fs::remove_file(&temporary);
            CacheError::Disk { path: temporary, source }
        })?;
        let mut index = self.index.lock();
        let size = bytes.len() as u64;
        let last_use = index.uses;
        index.insert(digest, Module { size, last_use, users: 0, owner: Owner::Borrower });
        Ok(())
    }

    /// Sets the owner of a module.
    fn mark(&self, digest: Digest, owner: Owner) -> Result<(), CacheError> {
        if owner == Owner::NodeOwner {
            let path = self.path(digest).with_extension(OWNER_MARKER);
            fs::File::create(&path).map_err(|source| CacheError::Disk { path, source })?;
        }
        if let Some(module) = self.index.lock().modules.get_mut(&digest) {
            module.owner = owner;
        }
        Ok(())
    }

    /// Evicts modules until `size` more bytes fit.
    fn make_room(&self, size: u64, owner: Owner) -> Result<(), CacheError> {
        loop {
            let (evicted, module) = {
                let mut index = self.index.lock();
                if index.total + size <= self.limits.total_bytes {
                    return Ok(());
                }
                let evicted = index.next_eviction(owner).ok_or(CacheError::Full { size })?;
                // Remove it from the index first, so that nobody starts to use it in between.
                let Some(module) = index.remove(evicted) else { continue };
                (evicted, module)
            };
            if let Err(error) = self.remove_files(evicted) {
                self.index.lock().insert(evicted, module);
                return Err(error);
            }
            tracing::debug!(digest = %evicted, "evicted a module");
        }
    }

    /// Drops a module whose file is missing or damaged, with its marker: a borrower may store the same module later.
    fn discard(&self, digest: Digest) -> Result<(), CacheError> {
        let _writing = self.writing.lock();
        // Another caller may have stored it again since this one read the file.
        if fs::read(self.path(digest)).is_ok_and(|bytes| Digest::of(&bytes) == digest) {
            return Ok(());
        }
        self.index.lock().remove(digest);
        self.remove_files(digest)
    }

    fn remove_files(&self, digest: Digest) -> Result<(), CacheError> {
        let module = self.path(digest);
        for path in [module.with_extension(OWNER_MARKER), module] {
            match fs::remove_file(&path) {
                Err(source) if source.kind() != io::ErrorKind::NotFound => {
                    return Err(CacheError::Disk { path, source });
                }
                _ => {}
            }
        }
        Ok(())
    }

    pub(crate) fn path(&self, digest: Digest) -> PathBuf {
        self.directory.join(digest.to_string())
    }
}

/// Writes without a sync: the digest reveals damage by a power failure.
fn write(temporary: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    fs::File::create(temporary)?.write_all(bytes)?;
    fs::rename(temporary, path)
}

/// Lists modules with their modification time in nanoseconds, and returns those marked as the owner's. Removes
/// incomplete files, and ignores foreign ones.
fn read_directory(directory: &Path, found: &mut Vec<(u128, Digest, u64)>) -> io::Result<BTreeSet<Digest>> {
    fs::create_dir_all(directory)?;
    let mut owners = BTreeSet::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let Some(name) = name.to_str() else { continue };
        let metadata = entry.metadata()?;
        if !metadata.is_file() {
            continue;
        }
        match name.split_once('.') {
            Some((digest, OWNER_MARKER)) => owners.extend(digest.parse::<Digest>()),
            Some((_, rest)) if rest.ends_with("part") => fs::remove_file(entry.path())?,
            Some(_) => {}
            None => {
                if let Ok(digest) = name.parse::<Digest>() {
                    let arrived = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
                    found.push((arrived.as_nanos(), digest, metadata.len()));
                }
            }
        }
    }
    // A marker without its module would make a borrower's later copy the owner's.
    let stored: BTreeSet<_> = found.iter().map(|(_, digest, _)| *digest).collect();
    for digest in owners.difference(&stored) {
        fs::remove_file(directory.join(digest.to_string()).with_extension(OWNER_MARKER))?;
    }
    Ok(owners)
}

#[cfg(test)]
mod tests;
