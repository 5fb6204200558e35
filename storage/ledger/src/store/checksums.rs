//! A checksum of each table. With those of another process, a start compares the tables with the ledger without reading them itself:
//! sled would keep much of the memory for that.

use std::collections::BTreeMap;

use crc32fast::Hasher;

use super::{ROW, Store, StoreError};
use crate::row::{Table, Tables};

/// Bytes of a table's number and its checksum.
const ENTRY: usize = 5;

/// The checksums of the tables that have rows. The default knows none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checksums(BTreeMap<Table, u32>);

impl Checksums {
    /// Returns them as bytes, for another process of this program.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.iter().flat_map(|(table, sum)| [table.0].into_iter().chain(sum.to_be_bytes())).collect()
    }

    /// Reads the result of [`to_bytes`](Self::to_bytes).
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Self {
        let entries = bytes.as_chunks::<ENTRY>().0.iter();
        Self(entries.map(|[table, sum @ ..]| (Table(*table), u32::from_be_bytes(*sum))).collect())
    }

    /// Returns the tables that have exactly these rows, in their order.
    pub(super) fn equal_to(&self, rows: &Tables) -> Vec<Table> {
        let of = |table| rows.iter(table).fold(0, |sum, (key, value)| with_row(sum, key, value));
        self.0.iter().filter(|(table, sum)| of(**table) == **sum).map(|(table, _)| *table).collect()
    }
}

fn with_row(sum: u32, key: &[u8], value: &[u8]) -> u32 {
    let mut hasher = Hasher::new_with_initial(sum);
    for part in [key, value] {
        hasher.update(&part.len().to_be_bytes());
        hasher.update(part);
    }
    hasher.finalize()
}

impl Store {
    /// Reads every row, and returns the checksums.
    ///
    /// # Errors
    /// If sled can't read all of them.
    pub fn checksums(&self) -> Result<Checksums, StoreError> {
        self.guarded(|db| {
            let mut sums = BTreeMap::new();
            // Listings have no checksum, but reading them finds their damage.
            for row in db.range([ROW]..) {
                let (place, value) = row?;
                if let [ROW, table, key @ ..] = &*place {
                    let sum = sums.entry(Table(*table)).or_default();
                    *sum = with_row(*sum, key, &value);
                }
            }
            Ok(Checksums(sums))
        })
    }
}
