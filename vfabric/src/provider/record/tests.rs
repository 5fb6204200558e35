//! Checks that stored rows can be read, and are encoded to the same bytes again.

#![allow(clippy::unwrap_used)]

use rear_proto::{
    record,
    workload::{Image, LogLine, Restart},
};

use super::*;

/// A component that was started, a container that failed, and a component that succeeded.
const ROWS: &str = include_str!("workloads.v7.hex");

#[test]
fn records_round_trip() {
    let mut ends = Vec::new();
    for text in ROWS.lines() {
        let bytes = hex::decode(text).unwrap();
        let WorkloadRecord { workload, end, lines, cause, .. } = record::decode(Table::Workloads, &bytes).unwrap();
        let deployed = workload::Workload::from(workload);
        let end = end.map(workload::Status::from);
        let lines: Vec<_> = lines.into_iter().map(LogLine::from).collect();
        assert_eq!((&deployed.name[..], &deployed.args[..]), ("job-1", &["--loud".to_owned()][..]));
        assert_eq!((&deployed.reach[..], lines.len()), (&["example.org:443".to_owned()][..], 2));
        ends.push((matches!(deployed.image, Image::Wasm { .. }), deployed.restart, end.clone()));
        let again = WorkloadRecord {
            workload: deployed.into(),
            end: end.map(Into::into),
            lines: lines.into_iter().map(Into::into).collect(),
            cause,
            data: None,
            is_stopped: false,
            is_paused: false,
            volumes: BTreeSet::new(),
            lifetimes: Lifetimes::Kubernetes,
            resumes: false,
            usage: BTreeMap::new(),
            stop_order: None,
            had_extra_time: false,
            application: None,
            since: None,
        };
        assert_eq!(record::encode(&again), bytes);
    }
    let failed = workload::Status::Failed { reason: "exit 1".into() };
    let expected = [
        (true, Restart::Never, None),
        (false, Restart::OnFailure, Some(failed)),
        (true, Restart::Always, Some(workload::Status::Succeeded)),
    ];
    assert_eq!(ends, expected);
}

#[test]
fn a_record_keeps_its_cause_and_data() {
    let bytes = hex::decode(ROWS.lines().nth(1).unwrap()).unwrap();
    let failed: WorkloadRecord = record::decode(Table::Workloads, &bytes).unwrap();
    // The last twelve fields begin with the cause, the size of the data, and whether the workload is stopped.
    let row = [&bytes[..bytes.len() - 12], &[1, 2, 2], &[1, 7, 1], &[0; 9]].concat();
    let stored: WorkloadRecord = record::decode(Table::Workloads, &row).unwrap();
    assert_eq!(stored, WorkloadRecord { cause: Some(Cause::Exited(1)), data: Some(7), is_stopped: true, ..failed });
    assert_eq!(stored.end_after_restart().cause(), Some(Cause::Exited(1)));
    assert_eq!(stored.keep(), Keep::Data);
    assert_eq!(record::encode(&stored), row);
}
