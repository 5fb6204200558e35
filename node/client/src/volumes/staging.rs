//! The local copy between a volume and its archive. Unlike a tar file, it can be compared and updated block by block.

use std::{
    env,
    fs::Permissions,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use tempfile::TempDir;
use volume_sync::{Error, Store, Summary};

use crate::{
    Client,
    text::{Cell as _, count},
};

/// The name of the only snapshot.
pub(super) const SNAPSHOT: &str = "volume";
/// Space that stays free for other programs, such as the daemon.
const KEEP_FREE: u64 = 256 << 20;

/// Creates a private folder that is removed when it is dropped. It avoids `/tmp`, which is often in memory.
pub(super) fn temporary() -> anyhow::Result<TempDir> {
    let on_disk = Some(PathBuf::from("/var/tmp")).filter(|folder| env::var_os("TMPDIR").is_none() && folder.is_dir());
    let parent = on_disk.unwrap_or_else(env::temp_dir);
    let folder =
        tempfile::Builder::new().prefix("tombolo-").permissions(Permissions::from_mode(0o700)).tempdir_in(&parent);
    folder.with_context(|| format!("cannot write to {}: set TMPDIR to another folder", parent.display()))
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
