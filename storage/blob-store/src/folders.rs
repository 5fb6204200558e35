//! The names of the store's files, and the few ways in which it changes them.
//!
//! | name | contents |
//! |---|---|
//! | `blobs/DIGEST` | a blob, read-only |
//! | `partial/NAME.copy`, `partial/ID.upload` | the bytes of an unfinished transfer |
//! | `partial/NAME.json`, `partial/ID.json` | its progress |
//! | `partial/*.tmp` | files and folders that are being written or removed |
//! | `receipts/NAME` | nothing: it records that a sender's copy was finished |
//! | `files/DIGEST/` | the files of a manifest |
//! | `files/DIGEST.json` | for a packed folder or a tree, what that contains, so that a start needn't count its files |
//! | `files/DIGEST.index` | the index of a tree whose folder is whole |

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

use kernel::Digest;

use crate::UploadId;

/// The folder with the blobs in that of the store.
pub const BLOBS: &str = "blobs";
/// Extension of the bytes of an unfinished copy.
pub(crate) const COPY: &str = "copy";
/// Extension of the bytes of an unfinished upload.
pub(crate) const UPLOAD: &str = "upload";
/// Extension of a transfer's progress.
pub(crate) const PROGRESS: &str = "json";
/// Extension of files and folders that mean nothing after a restart.
const TEMPORARY: &str = "tmp";

/// The folders of a store.
pub(crate) struct Folders {
    pub(crate) blobs: PathBuf,
    pub(crate) partial: PathBuf,
    pub(crate) receipts: PathBuf,
    pub(crate) files: PathBuf,
    /// The number of temporary names so far.
    temporaries: AtomicU64,
}

impl Folders {
    pub(crate) fn new(root: &Path) -> Self {
        let folder = |name| root.join(name);
        let blobs = folder(BLOBS);
        let partial = folder("partial");
        let receipts = folder("receipts");
        let files = folder("files");
        Self { blobs, partial, receipts, files, temporaries: AtomicU64::new(0) }
    }

    pub(crate) fn blob(&self, digest: Digest) -> PathBuf {
        self.blobs.join(digest.to_string())
    }

    pub(crate) fn copy(&self, name: Digest) -> PathBuf {
        self.partial.join(format!("{name}.{COPY}"))
    }

    pub(crate) fn receipt(&self, name: Digest) -> PathBuf {
        self.receipts.join(name.to_string())
    }

    pub(crate) fn upload(&self, id: UploadId) -> PathBuf {
        self.partial.join(format!("{id}.{UPLOAD}"))
    }

    pub(crate) fn tree(&self, manifest: Digest) -> PathBuf {
        self.files.join(manifest.to_string())
    }

    pub(crate) fn tree_note(&self, manifest: Digest) -> PathBuf {
        self.files.join(format!("{manifest}.json"))
    }

    pub(crate) fn tree_index(&self, manifest: Digest) -> PathBuf {
        self.files.join(format!("{manifest}.index"))
    }

    /// Returns an unused name that the next start of the program removes.
    pub(crate) fn temporary(&self) -> PathBuf {
        let number = self.temporaries.fetch_add(1, Ordering::Relaxed);
        self.partial.join(format!("{number}.{TEMPORARY}"))
    }

    /// Replaces a small file, so that after a crash it has the former or the new content.
    pub(crate) fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let temporary = self.temporary();
        let write = || {
            let mut file = File::create(&temporary)?;
            file.write_all(bytes)?;
            file.sync_data()?;
            fs::rename(&temporary, path)
        };
        write().inspect_err(|_| drop(fs::remove_file(&temporary)))
    }

    /// Takes a file or folder out of its place at once, and returns its temporary name, or `None` if it is missing.
    /// [`durable::atomic::remove`] then frees the space, which can take a while.
    pub(crate) fn take_out(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        let temporary = self.temporary();
        match fs::rename(path, &temporary) {
            Ok(()) => Ok(Some(temporary)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Makes sure that new names in a folder survive a power failure.
pub(crate) fn sync_folder(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
