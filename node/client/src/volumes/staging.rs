//! The local copy between a volume and its archive. Unlike a tar file, it can be compared and updated block by block.

use std::{
    env,
    io::{self, PipeReader, Read},
    path::{Path, PathBuf},
    thread::{self, JoinHandle},
};

use anyhow::Context as _;
use volume_sync::{Error, Store, Summary};

use crate::{
    Client,
    delivery::staging::{Temporary, remove_leftovers},
    text::{Cell as _, count},
};

/// The name of the only snapshot.
pub(super) const SNAPSHOT: &str = "volume";
/// Space that stays free for other programs, such as the daemon.
const KEEP_FREE: u64 = 256 << 20;

/// The snapshot as a tar archive.
pub struct Archive {
    bytes: PipeReader,
    writing: Option<JoinHandle<Result<(), Error>>>,
}

impl Archive {
    /// Leaves out the regular files that aren't wanted.
    pub(super) fn of(store: Store, is_wanted: impl Fn(&Path) -> bool + Send + 'static) -> io::Result<Self> {
        let (bytes, writer) = io::pipe()?;
        let writing = thread::Builder::new().spawn(move || store.write_files(SNAPSHOT, is_wanted, writer))?;
        Ok(Self { bytes, writing: Some(writing) })
    }
}

impl Read for Archive {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.bytes.read(buffer)?;
        match self.writing.take_if(|_| count == 0 && !buffer.is_empty()).map(JoinHandle::join) {
            Some(Ok(Err(error))) => Err(io::Error::other(error)),
            _ => Ok(count),
        }
    }
}

/// Creates a private folder that is removed when it is dropped. It avoids `/tmp`, which is often in memory.
pub(super) fn temporary() -> anyhow::Result<Temporary> {
    let on_disk = Some(PathBuf::from("/var/tmp")).filter(|folder| env::var_os("TMPDIR").is_none() && folder.is_dir());
    let parent = on_disk.unwrap_or_else(env::temp_dir);
    remove_leftovers(&parent);
    Temporary::new_in(&parent)
        .with_context(|| format!("cannot write to {}: set TMPDIR to another folder", parent.display()))
}

pub(super) fn open(folder: &Path) -> anyhow::Result<Store> {
    Store::temporary(folder, KEEP_FREE).with_context(|| format!("cannot use {}", folder.display()))
}

/// Says which disk is full, for an error while filling the store in `folder`.
pub(super) fn explain(error: Error, folder: &Path) -> anyhow::Error {
    if matches!(error, Error::DiskFull) {
        anyhow::anyhow!("not enough space for a temporary copy in {}: free some, and try again", folder.display())
    } else {
        error.into()
    }
}

pub(super) fn note_skipped(client: &Client, Summary { skipped, .. }: &Summary) {
    if skipped.count > 0 {
        let files = count(skipped.count as usize, "special file");
        client.note(&format!("left out {files} (sockets, pipes or devices): {}", skipped.names.cell()));
    }
}
