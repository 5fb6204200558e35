//! The state of all tables, which a start and a compaction need for a moment.
//!
//! All values share one buffer. The system takes a large buffer back when it is dropped; the allocator would keep many small ones.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use super::{Row, Table};

/// Bytes of replaced values that stay in the buffer in any case.
const LEAST_WASTE: usize = 1 << 20;

/// State of all tables after applying rows in order.
#[derive(Clone, Default)]
pub struct Tables {
    /// The place of each value in the buffer. It has no empty tables.
    places: BTreeMap<Table, BTreeMap<Vec<u8>, Range<usize>>>,
    values: Vec<u8>,
    /// Bytes of the buffer that belong to no row any more.
    waste: usize,
}

impl Tables {
    /// Applies a change.
    pub fn apply(&mut self, Row { table, key, value }: Row) {
        let rows = self.places.entry(table).or_default();
        let replaced = match value {
            Some(value) => {
                self.values.extend_from_slice(&value);
                rows.insert(key, self.values.len() - value.len()..self.values.len())
            }
            None => rows.remove(&key),
        };
        if rows.is_empty() {
            self.places.remove(&table);
        }
        self.waste += replaced.map_or(0, |place| place.len());
        if self.waste > LEAST_WASTE.max(self.values.len() / 3) {
            self.close_gaps();
        }
    }

    fn close_gaps(&mut self) {
        let mut places: Vec<_> = self.places.values_mut().flat_map(BTreeMap::values_mut).collect();
        places.sort_unstable_by_key(|place| place.start);
        let mut end = 0;
        for place in places {
            self.values.copy_within(place.clone(), end);
            *place = end..end + place.len();
            end = place.end;
        }
        self.values.truncate(end);
        self.waste = 0;
    }

    /// Returns the value of a row, if it exists.
    #[must_use]
    pub fn value(&self, table: Table, key: &[u8]) -> Option<&[u8]> {
        Some(&self.values[self.places.get(&table)?.get(key)?.clone()])
    }

    /// Returns the rows of one table as (key, value), ordered by key.
    pub fn iter(&self, table: Table) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.places.get(&table).into_iter().flatten().map(|(key, place)| (key.as_slice(), &self.values[place.clone()]))
    }

    /// Returns the rows of all tables as (table, key, value), ordered by table and key.
    pub fn all(&self) -> impl Iterator<Item = (Table, &[u8], &[u8])> {
        self.places.keys().flat_map(|table| self.iter(*table).map(|(key, value)| (*table, key, value)))
    }

    /// Returns the number of rows in all tables.
    #[must_use]
    pub fn len(&self) -> usize {
        self.places.values().map(BTreeMap::len).sum()
    }

    /// Returns whether all tables are empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }
}

impl PartialEq for Tables {
    fn eq(&self, other: &Self) -> bool {
        self.all().eq(other.all())
    }
}

impl Eq for Tables {}

impl fmt::Debug for Tables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all()).finish()
    }
}

impl Extend<Row> for Tables {
    fn extend<I: IntoIterator<Item = Row>>(&mut self, rows: I) {
        rows.into_iter().for_each(|row| self.apply(row));
    }
}

impl FromIterator<Row> for Tables {
    fn from_iter<I: IntoIterator<Item = Row>>(rows: I) -> Self {
        let mut tables = Self::default();
        tables.extend(rows);
        tables
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn each_row_has_its_last_value_and_replaced_ones_take_little_room(
            changes in prop::collection::vec((0..3_u8, 0..4_u8, prop::option::of(prop_oneof![0..3_usize, 0..LEAST_WASTE / 2])), 0..60),
        ) {
            let mut tables = Tables::default();
            let mut expected = BTreeMap::new();
            for (number, (table, key, length)) in (0..).zip(changes) {
                let table = Table(table);
                let key = vec![key];
                let value = length.map(|length| vec![number; length]);
                expected.insert((table, key.clone()), value.clone());
                tables.apply(Row { table, key, value });
                let present = expected.iter().filter_map(|((table, key), value)| Some((*table, &key[..], value.as_deref()?)));
                prop_assert!(tables.all().eq(present));
                let bytes: usize = tables.all().map(|(.., value)| value.len()).sum();
                prop_assert!(tables.values.len() <= bytes + LEAST_WASTE.max(bytes / 2));
                prop_assert_eq!(tables.is_empty(), expected.values().all(Option::is_none));
            }
        }
    }
}
