//! A row, the unit of storage, and the tables that result from applying rows.
//!
//! This module doesn't interpret keys and values, and knows no names of tables.

mod tables;

pub use self::tables::Tables;

/// Number of a table. The writers of rows define names and meanings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Table(pub u8);

/// A change to one row of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Table of the row.
    pub table: Table,
    /// Key, unique in its table.
    pub key: Vec<u8>,
    /// New value; `None` deletes the row.
    pub value: Option<Vec<u8>>,
}

impl Row {
    /// Returns a change that writes a row.
    #[must_use]
    pub fn put(table: Table, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        Self { table, key: key.into(), value: Some(value.into()) }
    }

    /// Returns a change that deletes a row.
    #[must_use]
    pub fn removed(table: Table, key: impl Into<Vec<u8>>) -> Self {
        Self { table, key: key.into(), value: None }
    }
}

impl From<rear_proto::Row> for Row {
    fn from(row: rear_proto::Row) -> Self {
        Self { table: row.table.into(), key: row.key, value: row.value }
    }
}

impl From<rear_proto::Table> for Table {
    fn from(table: rear_proto::Table) -> Self {
        Self(table.number())
    }
}
