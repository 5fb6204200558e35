//! The mark of a restore from a backup. It tells the node that its volumes may be newer than its ledger.

use std::io;

use durable::{SmallFile, inventory::RESTORED};
use kernel::Key;

use super::DataDir;

impl DataDir {
    /// Gives the directory a new mark.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn mark_restored(&self) -> io::Result<()> {
        SmallFile::new(self.path().join(RESTORED)).write_json(&Key(rand::random()))
    }

    /// Returns the mark of the latest restore.
    pub fn last_restore(&self) -> Option<Key> {
        SmallFile::new(self.path().join(RESTORED)).json_or_default()
    }
}
