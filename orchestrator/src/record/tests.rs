//! Decodes records of every released version.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use kernel::{IntentId, Quantity, Span, Time};
use rear_proto::{Table, record, wire::codec, workload::Status};

use super::*;
use crate::{
    intent::{Component, Intent, Overlap, Protocol, Run, Schedule, Service, ServicePort, UsedService},
    intent_state::IntentState,
    replica::{
        exit::{ExitRecord, ReplicaExit},
        set::TargetState,
    },
};

/// An intent that runs on another node, written by version 1.
const VERSION_1: &str = include_str!("running.v1.hex");
/// An intent with a value in every field, written by version 2.
const VERSION_2: &str = include_str!("whole.v2.hex");
/// The same intent with services, written by version 3.
const VERSION_3: &str = include_str!("whole.v3.hex");
/// The same intent in the capacity of another, written by version 4.
const VERSION_4: &str = include_str!("whole.v4.hex");
/// The same intent as a run of a schedule, with a schedule of its own and a service for replicas that are not ready, written
/// by version 5.
const VERSION_5: &str = include_str!("whole.v5.hex");
/// The same intent with an offered service, written by version 6.
const VERSION_6: &str = include_str!("whole.v6.hex");
/// The same intent with a time without contact, written by version 7.
const VERSION_7: &str = include_str!("whole.v7.hex");
/// The same intent with limits for failures, written by version 8.
const VERSION_8: &str = include_str!("whole.v8.hex");
/// The same intent with a UDP port and with all ports, written by version 9.
const VERSION_9: &str = include_str!("whole.v9.hex");
/// The same intent with networks, written by version 10.
const VERSION_10: &str = include_str!("whole.v10.hex");
/// The same intent with a condition on GPUs, written by version 11.
const VERSION_11: &str = include_str!("whole.v11.hex");
/// The same intent with a priority and tasks, written by version 12.
const VERSION_12: &str = include_str!("whole.v12.hex");
/// The same intent with an order, an alias and a replica that waits, written by version 13.
const VERSION_13: &str = include_str!("whole.v13.hex");
/// The same intent with rules for data, and with idle data, written by version 14.
const VERSION_14: &str = include_str!("whole.v14.hex");
/// The same intent with an architecture and logins, written by version 15.
const VERSION_15: &str = include_str!("whole.v15.hex");
/// A replica that succeeded and one that failed, written by version 1.
const ENDED: &str = include_str!("ended.v1.hex");

fn bytes(text: &str) -> Vec<u8> {
    hex::decode(text.split_whitespace().collect::<String>()).unwrap()
}

#[test]
fn a_record_of_version_1_is_read_whole() {
    let IntentRow(IntentRecord { intent, progress }) = record::decode(Table::Intents, &bytes(VERSION_1)).unwrap();
    assert_eq!((progress.target, progress.has_run, progress.was_placed), (TargetState::Live, true, true));
    assert_eq!((progress.replicas.len(), progress.steps.len()), (1, 34));
    assert!(matches!(progress.replicas[0].on, Some(rear_proto::local::Placement::Remote(_))));
    assert_eq!((&intent.name[..], intent.term, intent.wait), ("hello", Span::secs(3600), None));
    let web = &intent.workloads[0];
    assert_eq!((&web.workload.name[..], web.replicas, web.workload.ports[0].port), ("web", 1, 80));
    assert_eq!((web.workload.resources.cpu, web.local.len()), (Quantity::millis(500), 0));
}

#[test]
fn a_record_of_version_1_that_is_cut_off_is_an_error() {
    let whole = bytes(VERSION_1);
    for cut in 0..whole.len() {
        assert!(record::decode::<IntentRow>(Table::Intents, &whole[..cut]).is_err(), "{cut} bytes");
    }
}

/// Returns the intent that the records of versions 2 and 3 hold, without services.
fn posted() -> Intent {
    serde_json::from_str(include_str!("../../../intent/src/forms/intent.json")).unwrap()
}

#[test]
fn a_record_of_version_2_is_read_whole() {
    let state = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_2)).unwrap();
    assert_eq!(state.intent(), &posted());
}

#[test]
fn a_record_of_version_3_is_read_whole() {
    let state = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_3)).unwrap();
    assert_eq!(state.intent(), &with_services());
}

#[test]
fn a_record_of_version_4_is_read_whole() {
    let state = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_4)).unwrap();
    assert_eq!(state.intent(), &in_a_room());
}

#[test]
fn a_record_of_version_5_is_read_whole() {
    let state = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_5)).unwrap();
    assert_eq!(state.intent(), &scheduled());
}

#[test]
fn a_record_of_version_6_is_read_whole() {
    let state = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_6)).unwrap();
    assert_eq!(state.intent(), &with_store());
}

#[test]
fn a_record_of_version_7_is_read_whole() {
    let state = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_7)).unwrap();
    assert_eq!(state.intent(), &with_time_away());
}

#[test]
fn a_record_of_version_8_is_read_whole() {
    let state = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_8)).unwrap();
    assert_eq!(state.intent(), &with_limits());
}

#[test]
fn a_record_of_version_9_is_read_whole() {
    let state = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_9)).unwrap();
    assert_eq!(state.intent(), &with_protocols());
}

#[test]
fn records_of_versions_10_to_15_are_read_whole() {
    let whole = bytes(VERSION_15);
    let state = IntentState::restore(IntentId([9; 16]), &whole).unwrap();
    let mut intent = with_protocols();
    intent.workloads[0].networks = vec!["lab".to_owned()];
    intent.workloads[0].shared = [("http".to_owned(), "ward".to_owned())].into();
    assert_eq!(IntentState::restore(IntentId([9; 16]), &bytes(VERSION_10)).unwrap().intent(), &intent);
    intent.place.gpu = "gpu-model=L4".parse().unwrap();
    assert_eq!(IntentState::restore(IntentId([9; 16]), &bytes(VERSION_11)).unwrap().intent(), &intent);
    let worker = crate::intent::Worker { out: vec!["a:b".parse().unwrap()], ..Default::default() };
    intent.workloads[0].tasks = Some(crate::intent::Tasks { count: 9, worker: Some(worker), ..Default::default() });
    intent.priority = crate::intent::Priority::High;
    assert_eq!(IntentState::restore(IntentId([9; 16]), &bytes(VERSION_12)).unwrap().intent(), &intent);
    intent.workloads[0].after = [("db".to_owned(), crate::intent::Condition::Succeeded)].into();
    intent.workloads[0].aliases = vec!["my_db".to_owned()];
    assert_eq!(IntentState::restore(IntentId([9; 16]), &bytes(VERSION_13)).unwrap().intent(), &intent);
    intent.workloads[1].workload.data = crate::intent::DataRules::COMPOSE;
    assert_eq!(IntentState::restore(IntentId([9; 16]), &bytes(VERSION_14)).unwrap().intent(), &intent);
    let architectures = vec!["arm64".to_owned()];
    let logins = Some(kernel::Digest([5; 32]));
    intent.workloads[1].workload.image_needs =
        crate::intent::ImageNeeds { architectures, logins, shares_logins: true, ..Default::default() };
    assert_eq!(state.set.custody.kept_data()[0].workload, "old-2");
    assert_eq!(state.intent(), &intent);
}

/// Returns the intent that the record of version 9 holds.
fn with_protocols() -> Intent {
    let mut intent = with_limits();
    intent.workloads[0].workload.all_ports = true;
    let port = &mut intent.workloads[0].workload.ports[1];
    (port.protocol, port.optional) = (Protocol::Udp, true);
    intent.services[0].ports[0].protocol = Protocol::Udp;
    intent
}

/// Returns the intent that the record of version 8 holds.
fn with_limits() -> Intent {
    let mut intent = with_time_away();
    intent.workloads[0].workload.retries = Some(6);
    intent.workloads[1].workload.images = Some(kernel::Digest([1; 32]));
    intent.schedules[0].workloads[0].workload.retries = Some(2);
    intent
}

/// Returns the intent that the record of version 7 holds.
fn with_time_away() -> Intent {
    Intent { away: Some(Span::secs(43_200)), ..with_store() }
}

/// Returns the intent that the record of version 6 holds.
fn with_store() -> Intent {
    let store = UsedService { name: "store".to_owned(), service: "postgres".to_owned(), ceiling: posted().ceiling };
    Intent { uses: vec![store], ..scheduled() }
}

/// Returns the intent that the record of version 5 holds.
fn scheduled() -> Intent {
    let mut intent = in_a_room();
    intent.services[0].unready = true;
    intent.schedules = vec![Schedule {
        name: "backup".to_owned(),
        times: "30 2 * * *".to_owned(),
        time_zone: Some("Europe/Rome".to_owned()),
        workloads: vec![Component { local: BTreeMap::new(), ..posted().workloads.remove(0) }],
        overlap: Overlap::Replace,
        start_within: Some(Span::secs(60)),
        keep_succeeded: 3,
        keep_failed: 1,
        suspended: true,
    }];
    intent.run = Some(Run { of: IntentId([8; 16]), schedule: "night".to_owned(), at: Time(1000) });
    intent
}

/// Returns the intent that the record of version 4 holds.
fn in_a_room() -> Intent {
    Intent { within: Some(IntentId([7; 16])), ..with_services() }
}

/// Returns the intent that the record of version 3 holds.
fn with_services() -> Intent {
    let ports = vec![ServicePort::tcp(8000, 80)];
    let services =
        vec![Service { name: "shop.front".to_owned(), ports, workloads: vec!["web".to_owned()], unready: false }];
    Intent { services, namespace: Some("market".to_owned()), ..posted() }
}

#[test]
fn exit_record_encoding_is_stable() {
    let exits = ENDED.split("\n\n").map(|text| {
        let record: ExitRecord = record::decode(Table::Ended, &bytes(text)).unwrap();
        let exit = ReplicaExit::from(record);
        // Version 2 has the cause at the end.
        let again = hex::encode(record::encode(&ExitRecord::from(exit.clone())));
        assert_eq!(again, format!("0200{}00", hex::encode(&bytes(text)[2..])));
        exit.status
    });
    assert_eq!(exits.collect::<Vec<_>>(), [Status::Succeeded, Status::Failed { reason: "exit 1".into() }]);
}

#[test]
fn a_record_of_version_16_is_read_whole() {
    let mut expected = IntentState::restore(IntentId([9; 16]), &bytes(VERSION_15)).unwrap().record();
    expected.0.progress.steps.clear();
    let row = [vec![16, 0], codec::encode(&(include_str!("whole.v16.json"), Vec::<()>::new()))].concat();
    assert_eq!(IntentState::restore(IntentId([9; 16]), &row).unwrap().record(), expected);
}

#[test]
fn old_records_lose_nothing_when_they_are_written_again() {
    for old in [VERSION_1, VERSION_7, VERSION_13, VERSION_15] {
        let row = IntentState::restore(IntentId([9; 16]), &bytes(old)).unwrap().record();
        assert_eq!(IntentState::restore(IntentId([9; 16]), &record::encode(&row)).unwrap().record(), row);
    }
}

proptest::proptest! {
    /// JSON has these as text, and some of them come from other nodes.
    #[test]
    fn any_span_and_quantity_can_be_read_back(number: u64, shift in 0..64) {
        for number in [number >> shift, u64::MAX] {
            let values = (Span(number), Time(number), Quantity::millis(number));
            let text = serde_json::to_string(&values).unwrap();
            assert_eq!(serde_json::from_str::<(Span, Time, Quantity)>(&text).unwrap(), values);
        }
    }
}
