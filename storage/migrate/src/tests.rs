//! Checks that old rows become the rows whose encoding the managers' own tests pin.

#![allow(clippy::unwrap_used)]

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

use kernel::{DomainKey, Resources, Span, Time};
use ledger::{LEDGER, LEDGER_COPY, Options};
use rear::{Allocation, Expiry, KeptData};
use rear_proto::{membership::Role, record};
use serde::Serialize;

use super::*;

const ALLOCATIONS: &str = include_str!("../../../rear/src/tests/rows/allocations.v9.hex");

fn rewritten(table: Table, key: &[u8], old: &[u8]) -> Vec<u8> {
    let new = current(table, key, old).unwrap().unwrap();
    assert_eq!(current(table, key, &new), Ok(None), "a row is only rewritten once");
    new
}

/// Checks that the rows of each old sample become the first rows of the new one.
fn assert_samples(table: Table, key: &[u8], old: &[&str], new: &str) {
    for (old, new) in old.iter().flat_map(|rows| rows.lines().zip(new.lines())) {
        assert_eq!(hex::encode(rewritten(table, key, &hex::decode(old).unwrap())), new);
    }
}

fn row(version: u16, fields: impl Serialize) -> Vec<u8> {
    [&version.to_le_bytes()[..], &codec::encode(&fields)].concat()
}

#[test]
fn samples_become_those_of_the_managers() {
    let allocations = [
        include_str!("samples/allocations.v2.hex"),
        include_str!("samples/allocations.v3.hex"),
        include_str!("samples/allocations.v4.hex"),
        include_str!("samples/allocations.v5.hex"),
        include_str!("samples/allocations.v6.hex"),
        include_str!("samples/allocations.v7.hex"),
        include_str!("samples/allocations.v8.hex"),
    ];
    assert_samples(Table::Allocations, &[1; 16], &allocations, ALLOCATIONS);

    let old = [
        include_str!("samples/flavours.v1.hex"),
        include_str!("samples/flavours.v2.hex"),
        include_str!("samples/flavours.v3.hex"),
    ];
    assert_samples(Table::Flavours, &[1; 16], &old, include_str!("../../../rear/src/tests/rows/flavours.v4.hex"));

    let old = [
        include_str!("samples/edges.v1.hex"),
        include_str!("samples/edges.v2.hex"),
        include_str!("samples/edges.v3.hex"),
    ];
    assert_samples(Table::Interconnect, b"edge/1", &old, include_str!("../../../federation/src/record/edges.v4.hex"));

    let old = [include_str!("samples/subscriptions.v1.hex"), include_str!("samples/subscriptions.v2.hex")];
    assert_samples(
        Table::Subscriptions,
        &[1; 8],
        &old,
        include_str!("../../../discovery/src/record/subscriptions.v3.hex"),
    );

    let old = [include_str!("samples/ended.v1.hex"), include_str!("samples/ended.v2.hex")];
    assert_samples(Table::Ended, &[1; 18], &old, include_str!("../../../orchestrator/src/record/ended.v3.hex"));

    let old = [include_str!("samples/workloads.v1.hex"), include_str!("samples/workloads.v7.hex")];
    assert_samples(
        Table::Workloads,
        &[1; 20],
        &old,
        include_str!("../../../vfabric/src/provider/record/workloads.v8.hex"),
    );
}

#[test]
fn a_subscription_keeps_its_filters_on_gpus() {
    let subscription = |version, text: &str| {
        let selector: rear_proto::Selector = text.parse().unwrap();
        row(version, (DomainKey([3; 32]), selector, [0u8; 4]))
    };
    let packed = r#"property.tombolo-filter not in ("gpu-memory>=24Gi"), property.rack not in ("gpu-model=L4"),
        property.tombolo-filter not in ("gpu-model in (L4, \"RTX 4090\")")"#;
    let unpacked = r#"gpu-memory>=24Gi, property.rack not in ("gpu-model=L4"), gpu-model in (L4, "RTX 4090")"#;
    assert_eq!(rewritten(Table::Subscriptions, &[1; 8], &subscription(2, packed)), subscription(3, unpacked));
}

#[test]
fn an_offer_that_is_no_slice_keeps_its_fields() {
    let fields = ("db", 2u32, "reach:a.test", "further fields");
    assert_eq!(rewritten(Table::Flavours, &[1; 16], &row(3, fields)), row(4, fields));
}

#[test]
fn only_old_cached_offers_are_dropped() {
    let cached = |key: &str, version| Row::put(Table::Candidates.into(), key, row(version, "fields"));
    let tables = in_memory(Tables::from_iter([cached("old", 1), cached("new", 2)])).unwrap();
    assert_eq!(tables, Tables::from_iter([cached("new", 2)]));
}

#[test]
fn an_allocation_of_version_1_is_read_whole() {
    let mut old = hex::decode(include_str!("samples/allocations.v2.hex").lines().next().unwrap()).unwrap();
    old[0] = 1;
    assert_eq!(hex::encode(rewritten(Table::Allocations, &[1; 16], &old)), ALLOCATIONS.lines().next().unwrap());
}

#[test]
fn data_that_was_kept_is_not_deleted_at_the_end_of_its_period() {
    let decoded = |row: &[u8]| record::decode::<Allocation>(Table::Allocations, row).unwrap();
    let mut sale = decoded(&hex::decode(ALLOCATIONS.lines().next().unwrap()).unwrap());
    for (before, expiry) in [(Expiry::Deletion, Expiry::Overdue), (Expiry::Never, Expiry::Never)] {
        let kept = KeptData { since: Time(1), left: Span(2), bytes: 3, expiry: before };
        sale.kept = Some(kept);
        let mut old = row(8, &sale);
        old.pop();
        assert_eq!(decoded(&rewritten(Table::Allocations, &[1; 16], &old)).kept, Some(KeptData { expiry, ..kept }));
    }
}

#[test]
fn every_version_of_a_job_or_a_workload_gets_the_fields_that_it_lacks() {
    let job = [6, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0];
    for (version, lacking) in (1..).zip([5, 4, 3, 2, 0]) {
        let old = [&[version, 0], &job[2..job.len() - lacking]].concat();
        assert_eq!(rewritten(Table::Tasks, &[0xff; 20], &old), job);
    }

    let workloads = include_str!("samples/workloads.v7.hex");
    let workload = hex::decode(workloads.lines().next().unwrap()).unwrap();
    for (version, lacking) in (1..).zip([12, 11, 9, 5, 4, 2]) {
        let old = [&[version, 0], &workload[2..workload.len() - lacking]].concat();
        assert_eq!(rewritten(Table::Workloads, &[1; 20], &old), rewritten(Table::Workloads, &[1; 20], &workload));
    }
}

#[test]
fn appended_fields_get_their_defaults() {
    let none = None::<()>;
    let token = (Role::Node, Time(7), none);
    let invitation = ("beta", Time(7), Some(DomainKey([3; 32])));
    let loan = Some(("zone0001", Resources::default(), true));
    let criteria = ("", "", none, none);
    for (table, key, old, new) in [
        (Table::Starts, "starts", row(1, (7, Time(5))), row(4, (7, Time(5), none))),
        (Table::Starts, "starts", row(2, (7, Time(5), Some(Time(1)))), row(4, (7, Time(5), Some(Time(1))))),
        (Table::Contracts, "id", row(1, "fields"), row(2, ("fields", false, none))),
        (Table::Reservations, "id", row(1, "fields"), row(2, ("fields", false, none))),
        (Table::Tokens, "id", row(1, token), row(3, (token, none, false))),
        (Table::Tokens, "id", row(2, (token, Some("mira"))), row(3, (token, Some("mira"), false))),
        (Table::Partners, "invite/1", row(1, invitation), row(3, (invitation, none))),
        (Table::Partners, "invite/1", row(2, (invitation, &loan)), row(3, (invitation, &loan))),
        (Table::Library, "f12345678", row(1, "fields"), row(2, ("fields", criteria))),
    ] {
        assert_eq!(rewritten(table, key.as_bytes(), &old), new, "{table:?}");
    }
}

#[test]
fn other_records_of_the_same_tables_stay_as_they_are() {
    for (table, key) in [
        (Table::Starts, "unused"),
        (Table::Ended, "0123456789abcdeflog/web"),
        (Table::Tasks, "0123456789abcdef\0\0\0\0"),
        (Table::Partners, "partner/1"),
        (Table::Interconnect, "stake/1"),
        (Table::Library, "rmodel\0main"),
    ] {
        assert_eq!(current(table, key.as_bytes(), &row(1, "fields")), Ok(None), "{table:?}");
    }
}

#[test]
fn unknown_versions_are_left_to_the_managers_which_refuse_them() {
    for (version, why) in [(0, "unknown version 0"), (10, "written by a newer tombolo")] {
        let row = row(version, "fields");
        assert_eq!(current(Table::Allocations, &[1; 16], &row), Ok(None));
        assert!(record::decode::<Allocation>(Table::Allocations, &row).unwrap_err().why.contains(why));
    }
}

fn signer() -> Signer {
    Signer::from_secret(&[1; 32])
}

/// Returns a folder whose ledger has had these changes.
fn folder_with(rows: &[Row]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let (mut ledger, _) = Ledger::open(folder.path(), Options::default()).unwrap();
    ledger.append([rows]).unwrap();
    ledger.sync().unwrap();
    folder
}

fn old_starts() -> Row {
    Row::put(Table::Starts.into(), "starts", row(3, (7, Time(5), None::<Time>)))
}

/// Upgrades the ledger of a folder, and returns its rows.
fn upgraded(folder: &Path) -> Tables {
    let (mut ledger, mut opened) = Ledger::open(folder, Options::default()).unwrap();
    Upgrade::plan(&opened.rows, &signer()).unwrap().unwrap().store(&mut ledger, &mut opened).unwrap();
    assert_eq!(opened.last_seq, ledger.last_seq());
    assert_eq!(opened.rows, ledger.read_rows().unwrap());
    opened.rows
}

#[test]
fn a_ledger_is_upgraded_once_and_its_private_copy_can_be_upgraded_again() {
    let folder = folder_with(&[old_starts()]);
    let rows = upgraded(folder.path());
    assert_eq!(rows, in_memory(Tables::from_iter([old_starts()])).unwrap());
    assert!(Upgrade::plan(&rows, &signer()).unwrap().is_none());

    let copy = folder.path().join(LEDGER_COPY);
    assert_eq!(fs::metadata(&copy).unwrap().permissions().mode() & 0o777, 0o600);
    fs::rename(copy, folder.path().join(LEDGER)).unwrap();
    assert_eq!(upgraded(folder.path()), rows);
}

#[test]
fn neither_the_ledger_nor_its_copy_keeps_a_present_or_deleted_secret() {
    let secret = row(16, "TOKEN=tulip");
    let present = Row::put(Table::Intents.into(), "id", secret.clone());
    let deleted = Row::removed(Table::Intents.into(), "id");
    for (changes, expected) in
        [(vec![old_starts(), present.clone()], Some(&secret[..])), (vec![old_starts(), present, deleted], None)]
    {
        let folder = folder_with(&changes);
        let rows = upgraded(folder.path());
        for name in [LEDGER, LEDGER_COPY] {
            let bytes = fs::read(folder.path().join(name)).unwrap();
            assert!(!String::from_utf8_lossy(&bytes).contains("tulip"), "{name}");
        }
        let stored = rows.value(Table::Intents.into(), b"id");
        let plain = stored.map(|value| encrypted::decrypt_row(&signer(), Table::Intents, b"id", value).unwrap());
        assert_eq!(plain.as_deref(), expected);
    }
}

#[test]
fn a_damaged_row_prevents_the_upgrade() {
    let rows = Tables::from_iter([Row::put(Table::Intents.into(), "id", row(15, "damaged"))]);
    assert!(Upgrade::plan(&rows, &signer()).is_err());
}
