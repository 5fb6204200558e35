//! The rows on a disk, sorted by table and key, each in a single allocation.
//!
//! All nodes of a domain store the same certificates, members and partners, so equal rows of these tables share their
//! memory.

use std::{collections::BTreeSet, sync::Arc};

use rear_proto::{Row, Table};

/// A full list of rows grows by its length divided by this number.
const GROWTH: usize = 8;
/// The number of additional shared rows after which unused ones are dropped.
const SLACK: usize = 4096;

/// A row: the number of its table, the length of its key, its key, its value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct StoredRow(Arc<[u8]>);

const HEAD: usize = 3;

impl StoredRow {
    /// Keys are cut at 64 KiB; real ones have at most a hundred bytes.
    fn new(table: Table, key: &[u8], value: &[u8]) -> Self {
        let length = u16::try_from(key.len()).unwrap_or(u16::MAX);
        let [low, high] = length.to_le_bytes();
        Self([&[table.number(), low, high], &key[..length.into()], value].concat().into())
    }

    fn table(&self) -> u8 {
        self.0[0]
    }

    fn split(&self) -> (&[u8], &[u8]) {
        self.0[HEAD..].split_at(u16::from_le_bytes([self.0[1], self.0[2]]).into())
    }

    fn name(&self) -> (u8, &[u8]) {
        (self.table(), self.split().0)
    }
}

/// The rows of a disk.
#[derive(Debug, Clone, Default)]
pub struct Rows(Vec<StoredRow>);

impl Rows {
    fn position(&self, table: Table, key: &[u8]) -> Result<usize, usize> {
        self.0.binary_search_by(|stored| stored.name().cmp(&(table.number(), key)))
    }

    /// Returns whether there is a row with this key.
    pub fn has(&self, table: Table, key: &[u8]) -> bool {
        self.position(table, key).is_ok()
    }

    /// Returns all rows as (table, key, value), sorted by table and key.
    pub fn iter(&self) -> impl Iterator<Item = (Table, &[u8], &[u8])> {
        self.0.iter().filter_map(|stored| {
            let (key, value) = stored.split();
            Some((Table::from_number(stored.table())?, key, value))
        })
    }

    /// Returns the number of rows in all tables.
    pub(crate) const fn total(&self) -> usize {
        self.0.len()
    }

    /// Returns the number of rows of a table whose keys have this prefix.
    pub fn count(&self, table: Table, prefix: &[u8]) -> usize {
        let first = self.position(table, prefix).unwrap_or_else(|at| at);
        let is_of_it = |stored: &&StoredRow| stored.table() == table.number() && stored.split().0.starts_with(prefix);
        self.0[first..].iter().take_while(is_of_it).count()
    }

    /// Writes or deletes a row.
    pub(crate) fn apply(&mut self, row: &Row, shared: &mut SharedRows) {
        let Row { table, key, value } = row;
        let position = self.position(*table, key);
        match (position, value) {
            (Ok(at), Some(value)) => self.0[at] = shared.shared(*table, key, value),
            (Err(at), Some(value)) => {
                if self.0.len() == self.0.capacity() {
                    self.0.reserve_exact(self.0.len() / GROWTH + 1);
                }
                self.0.insert(at, shared.shared(*table, key, value));
            }
            (Ok(at), None) => drop(self.0.remove(at)),
            (Err(_), None) => {}
        }
    }

    /// Deletes all rows except those of one table.
    pub(crate) fn delete_all_except(&mut self, table: Table) {
        self.0.retain(|stored| stored.table() == table.number());
    }
}

/// Rows that many disks have in common.
#[derive(Debug, Default)]
pub(crate) struct SharedRows {
    rows: BTreeSet<StoredRow>,
    /// The number of rows after unused ones were last dropped.
    left: usize,
}

impl SharedRows {
    fn shared(&mut self, table: Table, key: &[u8], value: &[u8]) -> StoredRow {
        let stored = StoredRow::new(table, key, value);
        if !matches!(table, Table::Membership | Table::Members | Table::Partners) {
            return stored;
        }
        if let Some(known) = self.rows.get(&stored) {
            return known.clone();
        }
        if self.rows.len() >= 2 * self.left + SLACK {
            self.rows.retain(|stored| Arc::strong_count(&stored.0) > 1);
            self.left = self.rows.len();
        }
        self.rows.insert(stored.clone());
        stored
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    type Model = BTreeMap<(Table, Vec<u8>), Vec<u8>>;

    fn row(table: usize, key: Vec<u8>, value: Option<Vec<u8>>) -> Row {
        Row { table: Table::ALL[table % Table::ALL.len()], key, value }
    }

    proptest! {
        #[test]
        fn rows_behave_like_a_map(
            rows in prop::collection::vec(
                (0..16usize, prop::collection::vec(0..3u8, 0..4), prop::option::of(prop::collection::vec(0..3u8, 0..3))),
                0..200,
            ),
        ) {
            let mut disks = [Rows::default(), Rows::default()];
            let mut model = Model::new();
            let mut shared = SharedRows::default();
            for (table, key, value) in rows {
                let row = row(table, key, value);
                disks.iter_mut().for_each(|disk| disk.apply(&row, &mut shared));
                match row.value {
                    Some(value) => model.insert((row.table, row.key), value),
                    None => model.remove(&(row.table, row.key)),
                };
            }
            for disk in &disks {
                let all = disk.iter().map(|(table, key, value)| ((table, key.to_vec()), value.to_vec()));
                prop_assert_eq!(all.collect::<Vec<_>>(), model.clone().into_iter().collect::<Vec<_>>());
                for (table, key) in model.keys() {
                    prop_assert!(disk.has(*table, key));
                    let begins = |(of, other): &&(Table, Vec<u8>)| of == table && other.starts_with(&key[..key.len() / 2]);
                    prop_assert_eq!(disk.count(*table, &key[..key.len() / 2]), model.keys().filter(begins).count());
                }
            }
        }
    }

    #[test]
    fn equal_rows_are_shared_and_dropped_when_unused() {
        let mut a = Rows::default();
        let mut b = Rows::default();
        let mut shared = SharedRows::default();
        let member = |n: usize| row(Table::Members as usize, n.to_le_bytes().to_vec(), Some(vec![7; 100]));
        a.apply(&member(1), &mut shared);
        b.apply(&member(1), &mut shared);
        assert!(Arc::ptr_eq(&a.0[0].0, &b.0[0].0));
        for n in 2..3 * SLACK {
            a.apply(&member(n), &mut shared);
            a.apply(&Row { value: None, ..member(n) }, &mut shared);
        }
        assert!(shared.rows.len() <= SLACK + 2);
        assert!(shared.rows.contains(&b.0[0]), "rows that a disk uses must stay");
    }
}
