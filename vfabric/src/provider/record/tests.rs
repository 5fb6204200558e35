//! Checks that stored rows can be read, and are encoded to the same bytes again.

#![allow(clippy::unwrap_used)]

use rear_proto::{record, workload::Restart};

use super::*;

/// A component that was started, a container that failed, and a component that succeeded.
const ROWS: &str = include_str!("workloads.v8.hex");

#[test]
fn records_round_trip() {
    let mut ends = Vec::new();
    for text in ROWS.lines() {
        let bytes = hex::decode(text).unwrap();
        let row: WorkloadRecord = record::decode(Table::Workloads, &bytes).unwrap();
        assert_eq!(record::encode(&row), bytes);
        let WorkloadRecord { workload, end, lines, .. } = row;
        assert_eq!((&workload.name[..], &workload.args[..]), ("job-1", &["--loud".to_owned()][..]));
        assert_eq!((&workload.reach[..], lines.len()), (&["example.org:443".to_owned()][..], 2));
        ends.push((matches!(workload.program, Program::Component { .. }), workload.restart, end));
    }
    let failed = Status::Failed { reason: "exit 1".into() };
    let expected = [
        (true, Restart::Never, None),
        (false, Restart::OnFailure, Some(failed)),
        (true, Restart::Always, Some(Status::Succeeded)),
    ];
    assert_eq!(ends, expected);
}

#[test]
fn a_record_keeps_its_data() {
    let bytes = hex::decode(ROWS.lines().nth(1).unwrap()).unwrap();
    let failed: WorkloadRecord = record::decode(Table::Workloads, &bytes).unwrap();
    // The last eleven fields begin with the size of the data, and whether the workload is stopped.
    let row = [&bytes[..bytes.len() - 11], &[1, 7, 1], &[0; 9]].concat();
    let stored: WorkloadRecord = record::decode(Table::Workloads, &row).unwrap();
    assert_eq!(stored, WorkloadRecord { data: Some(7), is_stopped: true, ..failed });
    assert_eq!(stored.keep(), Keep::Data);
    assert_eq!(record::encode(&stored), row);
}

#[test]
fn the_data_of_a_deleted_workload_is_kept_without_its_variables() {
    let mut running = WorkloadRecord { is_stopped: false, ..WorkloadRecord::unknown("db".to_owned()) };
    running.workload.env.insert("PASSWORD".to_owned(), "tulip".to_owned());
    assert_eq!(running.clone().reduced(Keep::Wanted).unwrap().workload, running.workload);
    assert!(running.reduced(Keep::Data).unwrap().workload.env.is_empty());
}
