//! Checks that stored rows can be read, and are encoded to the same bytes again.
//!
//! The manager uses the stored structs directly. If one of them gets a new field, this test fails, and the record needs
//! a new version.

use rear_proto::{Record, record};

use super::*;
use crate::{allocation::Allocation, capacity::OwnFlavour, rating::Rating};

fn stay<R: Record>(table: Table, rows: &str) {
    for row in rows.lines() {
        let record: R = record::decode(table, &hex::decode(row).unwrap()).unwrap();
        assert_eq!(hex::encode(record::encode(&record)), row);
    }
}

#[test]
fn rows_keep_their_encoding() {
    stay::<Allocation>(Table::Allocations, include_str!("rows/allocations.v9.hex"));
    stay::<OwnFlavour>(Table::Flavours, include_str!("rows/flavours.v4.hex"));
    stay::<Rating>(Table::Ratings, include_str!("rows/ratings.v1.hex"));
}
