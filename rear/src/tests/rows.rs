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
    stay::<OwnFlavour>(Table::Flavours, include_str!("rows/flavours.v3.hex"));
    stay::<Rating>(Table::Ratings, include_str!("rows/ratings.v1.hex"));
}

#[test]
fn allocations_of_version_2_have_no_kept_data() {
    let rows = include_str!("rows/allocations.v2.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/allocations.v9.hex").lines()) {
        let old: Allocation = record::decode(Table::Allocations, &hex::decode(row).unwrap()).unwrap();
        assert_eq!((old.kept, hex::encode(record::encode(&old))), (None, next.to_owned()));
    }
}

#[test]
fn flavours_of_version_1_lead_nowhere() {
    let rows = include_str!("rows/flavours.v1.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/flavours.v3.hex").lines()) {
        let own: OwnFlavour = record::decode(Table::Flavours, &hex::decode(row).unwrap()).unwrap();
        assert_eq!((&own.offer.access, hex::encode(record::encode(&own))), (&None, next.to_owned()));
    }
}

#[test]
fn flavours_of_version_2_have_no_price_for_gpus() {
    let rows = include_str!("rows/flavours.v2.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/flavours.v3.hex").lines()) {
        let own: OwnFlavour = record::decode(Table::Flavours, &hex::decode(row).unwrap()).unwrap();
        assert_eq!((own.offer.gpu_price, hex::encode(record::encode(&own))), (None, next.to_owned()));
    }
}

#[test]
fn allocations_of_version_3_have_no_devices() {
    let rows = include_str!("rows/allocations.v3.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/allocations.v9.hex").lines()) {
        let old: Allocation = record::decode(Table::Allocations, &hex::decode(row).unwrap()).unwrap();
        assert_eq!((old.devices.len(), hex::encode(record::encode(&old))), (0, next.to_owned()));
    }
}

#[test]
fn allocations_of_version_4_have_no_terms_yet() {
    let rows = include_str!("rows/allocations.v4.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/allocations.v9.hex").lines()) {
        let old: Allocation = record::decode(Table::Allocations, &hex::decode(row).unwrap()).unwrap();
        assert_eq!((&old.custody.customer, hex::encode(record::encode(&old))), (&None, next.to_owned()));
    }
}

#[test]
fn allocations_of_version_5_are_firm() {
    let rows = include_str!("rows/allocations.v5.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/allocations.v9.hex").lines()) {
        let old: Allocation = record::decode(Table::Allocations, &hex::decode(row).unwrap()).unwrap();
        assert_eq!((old.guest, hex::encode(record::encode(&old))), (None, next.to_owned()));
    }
}

#[test]
fn allocations_of_version_6_have_no_holder() {
    let rows = include_str!("rows/allocations.v6.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/allocations.v9.hex").lines()) {
        let old: Allocation = record::decode(Table::Allocations, &hex::decode(row).unwrap()).unwrap();
        assert_eq!((old.tenure, hex::encode(record::encode(&old))), (None, next.to_owned()));
    }
}

#[test]
fn allocations_of_version_7_have_no_provider() {
    let rows = include_str!("rows/allocations.v7.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/allocations.v9.hex").lines()) {
        let old: Allocation = record::decode(Table::Allocations, &hex::decode(row).unwrap()).unwrap();
        assert_eq!((old.provider, hex::encode(record::encode(&old))), (None, next.to_owned()));
    }
}

#[test]
fn sales_of_version_8_await_their_customers() {
    let rows = include_str!("rows/allocations.v8.hex").lines();
    for (row, next) in rows.zip(include_str!("rows/allocations.v9.hex").lines()) {
        let old: Allocation = record::decode(Table::Allocations, &hex::decode(row).unwrap()).unwrap();
        let is_sale = old.role.buyer().is_some();
        assert_eq!((old.awaits_upgrade, hex::encode(record::encode(&old))), (is_sale, next.to_owned()));
    }
}
