//! Reads a listing of a node whose daemon is stopped.
//!
//! sled locks its files and writes to them even for a reader, so a process of its own reads a copy. The data directory stays
//! as it is, and a daemon may start at any moment.

use std::{fs, io, os::unix::fs::PermissionsExt as _, path::Path};

use daemon_views::listings::Listing;
use ledger::store::TABLES;

use super::trial::Trial;

/// Returns a stored listing as JSON; `None` if the data directory has none that can be read.
pub fn stored_listing(dir: &Path, listing: Listing) -> Option<Vec<u8>> {
    // The tables hold secrets.
    let copy = tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o700)).tempdir().ok()?;
    if let Err(error) = copy_folder(&dir.join(TABLES), &copy.path().join(TABLES)) {
        tracing::debug!(%error, "cannot copy the database tables");
        return None;
    }
    let json = Trial::start(copy.path(), Some(listing))?.output().ok()?;
    (!json.is_empty()).then_some(json)
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_folder(&entry.path(), &target)?;
        } else if entry.path().is_file() {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
