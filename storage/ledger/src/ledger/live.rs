//! The size of the rows that count: all else in the file is waste, which a compaction removes.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use super::frame;
use crate::row::{Table, Tables};

/// The length of each present row, by a hash of its place. Two equal hashes only make the sum a little too small.
#[derive(Default)]
pub(super) struct LiveRows {
    lengths: BTreeMap<u64, u64>,
    bytes: u64,
}

impl LiveRows {
    pub(super) fn of(tables: &Tables) -> Self {
        let lengths: BTreeMap<u64, u64> =
            tables.all().map(|(table, key, value)| (place(table, key), length(key, value))).collect();
        Self { bytes: lengths.values().sum(), lengths }
    }

    pub(super) fn apply(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        let before = match value {
            Some(value) => {
                self.bytes += length(key, value);
                self.lengths.insert(place(table, key), length(key, value))
            }
            None => self.lengths.remove(&place(table, key)),
        };
        self.bytes -= before.unwrap_or(0);
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }
}

fn length(key: &[u8], value: &[u8]) -> u64 {
    frame::row_len(key, Some(value)) as u64
}

fn place(table: Table, key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (table, key).hash(&mut hasher);
    hasher.finish()
}
