//! Listings: tables in the form in which users read them, with what the ledger's rows don't say. A running node writes them anew.
//!
//! The key `2, table` has the digests of a listing's entries in their order, and `2, table, digest` has each entry. A change
//! therefore writes only the entries that differ, wherever the others have moved.

use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};

use super::{LISTING, Store, StoreError};
use crate::row::Table;

/// Bytes of an entry's digest: enough to rule out that two entries have the same.
const DIGEST: usize = 16;

impl Store {
    /// Returns the entries of a table's listing, if it has one.
    ///
    /// # Errors
    /// If sled can't read all of them.
    pub fn listing(&self, table: Table) -> Result<Option<Vec<Vec<u8>>>, StoreError> {
        let Some(order) = self.guarded(|db| db.get(place(table, &[])))? else { return Ok(None) };
        let mut entries = Vec::new();
        for digest in order.chunks(DIGEST) {
            let entry = self.guarded(|db| db.get(place(table, digest)))?;
            entries.push(entry.ok_or_else(|| self.damaged("a listing lacks an entry"))?.to_vec());
        }
        Ok(Some(entries))
    }

    /// Atomically replaces the listing of a table; `None` removes it.
    ///
    /// # Errors
    /// If sled fails.
    pub fn replace_listing(&self, table: Table, entries: Option<&[&[u8]]>) -> Result<(), StoreError> {
        let mut order = Vec::new();
        let mut wanted = BTreeMap::new();
        for entry in entries.unwrap_or_default() {
            let digest = &Sha256::digest(entry)[..DIGEST];
            order.extend_from_slice(digest);
            wanted.insert(place(table, digest), *entry);
        }
        if entries.is_some() {
            wanted.insert(place(table, &[]), &order);
        }
        self.guarded(|db| {
            let stored: BTreeMap<_, _> = db.scan_prefix(place(table, &[])).collect::<Result<_, _>>()?;
            let removed: Vec<_> = stored.keys().filter(|key| !wanted.contains_key(&key[..])).collect();
            wanted.retain(|key, value| stored.get(&key[..]).is_none_or(|old| old[..] != **value));
            // Even an empty batch would make the file grow.
            if removed.is_empty() && wanted.is_empty() {
                return Ok(());
            }
            let mut batch = sled::Batch::default();
            for key in removed {
                batch.remove(key);
            }
            for (key, value) in wanted {
                batch.insert(key, value);
            }
            db.apply_batch(batch)
        })
    }

    /// Returns a batch that writes all listings to other tables.
    pub(super) fn copy_listings(&self) -> Result<sled::Batch, StoreError> {
        self.guarded(|db| {
            let mut batch = sled::Batch::default();
            for stored in db.scan_prefix([LISTING]) {
                let (key, value) = stored?;
                batch.insert(key, value);
            }
            Ok(batch)
        })
    }
}

fn place(table: Table, digest: &[u8]) -> Vec<u8> {
    [&[LISTING, table.0], digest].concat()
}
