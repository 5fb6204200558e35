//! Rows written by earlier versions.

#![allow(clippy::unwrap_used)]

use rear_proto::{
    record,
    workload::{Image, LogLine, Restart},
};

use super::*;

/// Rows of version 1: a component that was started, a container that failed, and a component that succeeded.
const VERSION_1: &str = include_str!("workloads.v1.hex");

#[test]
fn version_1_records_round_trip() {
    let mut ends = Vec::new();
    for text in VERSION_1.split("\n\n") {
        let bytes = hex::decode(text.split_whitespace().collect::<String>()).unwrap();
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
        // Later versions have their fields at the end.
        assert_eq!(
            hex::encode(record::encode(&again)),
            format!("0700{}000000000000000000000000", hex::encode(&bytes[2..]))
        );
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
fn records_of_versions_2_to_6_keep_their_cause_and_data() {
    let text = VERSION_1.split("\n\n").nth(1).unwrap();
    let bytes = hex::decode(text.split_whitespace().collect::<String>()).unwrap();
    let failed: WorkloadRecord = record::decode(Table::Workloads, &bytes).unwrap();
    let failed = WorkloadRecord { cause: Some(Cause::Exited(1)), ..failed };
    // Its last bytes are the stored cause: some, the second one, and the code 1.
    let version_2 = [&[2, 0], &bytes[2..], &[1, 2, 2]].concat();
    let stored: WorkloadRecord = record::decode(Table::Workloads, &version_2).unwrap();
    assert_eq!(stored.end_after_restart().cause(), Some(Cause::Exited(1)));
    assert_eq!(stored, failed);
    let with_data = WorkloadRecord { data: Some(7), is_stopped: true, ..stored };
    assert_eq!(record::encode(&with_data)[version_2.len()..], [1, 7, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    let version_3 = [&[3, 0], &version_2[2..], &[1, 7, 1]].concat();
    assert_eq!(record::decode::<WorkloadRecord>(Table::Workloads, &version_3).unwrap(), with_data);
    let version_4 = [&[4, 0], &version_3[2..], &[0; 4]].concat();
    assert_eq!(record::decode::<WorkloadRecord>(Table::Workloads, &version_4).unwrap(), with_data);
    let version_5 = [&[5, 0], &version_4[2..], &[0]].concat();
    assert_eq!(record::decode::<WorkloadRecord>(Table::Workloads, &version_5).unwrap(), with_data);
    let version_6 = [&[6, 0], &version_5[2..], &[0; 2]].concat();
    assert_eq!(record::decode::<WorkloadRecord>(Table::Workloads, &version_6).unwrap(), with_data);
    assert_eq!(with_data.keep(), Keep::Data);
    assert_eq!(record::decode::<WorkloadRecord>(Table::Workloads, &record::encode(&with_data)).unwrap(), with_data);
}
