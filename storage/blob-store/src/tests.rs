//! Tests of the store on a real folder, with pieces of 10 bytes.

mod blobs;
mod copies;
mod damage;
mod kill;
mod random;
mod senders;
mod unpacking;
mod uploads;
mod versions;

use std::{collections::BTreeSet, fs, io::Read as _, path::PathBuf};

use kernel::{Digest, Time};
use tempfile::TempDir;

use crate::{Limits, Store};

const HOUR: u64 = 3_600_000;

/// A folder for a store that can be opened several times, as after a kill.
struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn open(&self, bytes: u64) -> Store {
        Store::open_with(self.0.path(), Limits { bytes, floor: 0 }, 10).unwrap()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Returns the names in one of the folders.
    fn names(&self, folder: &str) -> BTreeSet<String> {
        fs::read_dir(self.path(folder))
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect()
    }
}

fn read(store: &Store, digest: Digest) -> Vec<u8> {
    let mut bytes = Vec::new();
    store.open_blob(digest).unwrap().read_to_end(&mut bytes).unwrap();
    bytes
}

fn hours(hours: u64) -> Time {
    Time(hours * HOUR)
}
