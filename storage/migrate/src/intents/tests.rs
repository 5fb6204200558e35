//! Decodes records of every released version.

#![allow(clippy::unwrap_used)]

use intent::{Tasks, Worker};
use rear_proto::Table;

use super::*;

/// An intent that runs on another node, written by version 1.
const VERSION_1: &str = include_str!("../samples/intent.v1.hex");
/// An intent with a value in every field, written by version 2.
const VERSION_2: &str = include_str!("../samples/intent.v2.hex");
/// The same intent with services, written by version 3.
const VERSION_3: &str = include_str!("../samples/intent.v3.hex");
/// The same intent in the capacity of another, written by version 4.
const VERSION_4: &str = include_str!("../samples/intent.v4.hex");
/// The same intent as a run of a schedule, with a schedule of its own and a service for replicas that are not ready, written
/// by version 5.
const VERSION_5: &str = include_str!("../samples/intent.v5.hex");
/// The same intent with an offered service, written by version 6.
const VERSION_6: &str = include_str!("../samples/intent.v6.hex");
/// The same intent with a time without contact, written by version 7.
const VERSION_7: &str = include_str!("../samples/intent.v7.hex");
/// The same intent with limits for failures, written by version 8.
const VERSION_8: &str = include_str!("../samples/intent.v8.hex");
/// The same intent with a UDP port and with all ports, written by version 9.
const VERSION_9: &str = include_str!("../samples/intent.v9.hex");
/// The same intent with networks, written by version 10.
const VERSION_10: &str = include_str!("../samples/intent.v10.hex");
/// The same intent with a condition on GPUs, written by version 11.
const VERSION_11: &str = include_str!("../samples/intent.v11.hex");
/// The same intent with a priority and tasks, written by version 12.
const VERSION_12: &str = include_str!("../samples/intent.v12.hex");
/// The same intent with an order, an alias and a replica that waits, written by version 13.
const VERSION_13: &str = include_str!("../samples/intent.v13.hex");
/// The same intent with rules for data, and with idle data, written by version 14.
const VERSION_14: &str = include_str!("../samples/intent.v14.hex");
/// The same intent with an architecture and logins, written by version 15.
const VERSION_15: &str = include_str!("../samples/intent.v15.hex");
/// The same intent, as the orchestrator writes it.
const VERSION_16: &str = include_str!("../../../../orchestrator/src/record/whole.v16.json");

const KEY: &[u8] = &[9; 16];

fn bytes(text: &str) -> Vec<u8> {
    hex::decode(text.split_whitespace().collect::<String>()).unwrap()
}

/// Rewrites a row, and checks that the orchestrator accepts it. Returns the intent, its progress and its steps.
pub(super) fn read(old: &[u8]) -> (Intent, Value, Vec<StoredStep>) {
    let row = crate::current(Table::Intents, KEY, old).unwrap().unwrap();
    let mut manager = orchestrator::Manager::new(orchestrator::Config::default(), NodeId([1; 32]));
    manager.restore(Table::Intents, KEY, &row).unwrap();

    let (json, steps): (String, _) = codec::decode(&row[2..]).unwrap();
    let Record { intent, progress } = serde_json::from_str(&json).unwrap();
    (intent, progress, steps)
}

fn intent_of(text: &str) -> Intent {
    read(&bytes(text)).0
}

#[test]
fn a_record_of_version_1_is_read_whole() {
    let (intent, progress, steps) = read(&bytes(VERSION_1));
    assert_eq!(progress["target"], "Live");
    assert_eq!([&progress["has_run"], &progress["was_placed"], &progress["lacks_data_details"]], [true; 3]);
    assert_eq!((progress["replicas"].as_array().unwrap().len(), steps.len()), (1, 34));
    assert!(progress["replicas"][0]["on"]["Remote"].is_string());
    assert_eq!((&intent.name[..], intent.term, intent.wait), ("hello", Span::secs(3600), None));
    let web = &intent.workloads[0];
    assert_eq!((&web.workload.name[..], web.replicas, web.workload.ports[0].port), ("web", 1, 80));
    assert_eq!((web.workload.resources.cpu, web.local.len()), (Quantity::millis(500), 0));
}

#[test]
fn a_record_of_version_1_that_is_cut_off_is_an_error() {
    let whole = bytes(VERSION_1);
    for cut in 2..whole.len() {
        assert!(crate::current(Table::Intents, KEY, &whole[..cut]).is_err(), "{cut} bytes");
    }
}

/// Returns the intent that the records of versions 2 and 3 hold, without services.
fn posted() -> Intent {
    serde_json::from_str(include_str!("../../../../intent/src/forms/intent.json")).unwrap()
}

#[test]
fn a_record_of_version_2_is_read_whole() {
    assert_eq!(intent_of(VERSION_2), posted());
}

#[test]
fn a_record_of_version_3_is_read_whole() {
    assert_eq!(intent_of(VERSION_3), with_services());
}

#[test]
fn a_record_of_version_4_is_read_whole() {
    assert_eq!(intent_of(VERSION_4), in_a_room());
}

#[test]
fn a_record_of_version_5_is_read_whole() {
    assert_eq!(intent_of(VERSION_5), scheduled());
}

#[test]
fn a_record_of_version_6_is_read_whole() {
    assert_eq!(intent_of(VERSION_6), with_store());
}

#[test]
fn a_record_of_version_7_is_read_whole() {
    assert_eq!(intent_of(VERSION_7), with_time_away());
}

#[test]
fn a_record_of_version_8_is_read_whole() {
    assert_eq!(intent_of(VERSION_8), with_limits());
}

#[test]
fn a_record_of_version_9_is_read_whole() {
    assert_eq!(intent_of(VERSION_9), with_protocols());
}

#[test]
fn records_of_versions_10_to_15_are_read_whole() {
    let mut intent = with_protocols();
    intent.workloads[0].networks = vec!["lab".to_owned()];
    intent.workloads[0].shared = [("http".to_owned(), "ward".to_owned())].into();
    assert_eq!(intent_of(VERSION_10), intent);
    intent.place.gpu = "gpu-model=L4".parse().unwrap();
    assert_eq!(intent_of(VERSION_11), intent);
    let worker = Worker { out: vec!["a:b".parse().unwrap()], ..Default::default() };
    intent.workloads[0].tasks = Some(Tasks { count: 9, worker: Some(worker), ..Default::default() });
    intent.priority = Priority::High;
    assert_eq!(intent_of(VERSION_12), intent);
    intent.workloads[0].after = [("db".to_owned(), Condition::Succeeded)].into();
    intent.workloads[0].aliases = vec!["my_db".to_owned()];
    assert_eq!(intent_of(VERSION_13), intent);
    intent.workloads[1].workload.data = DataRules::COMPOSE;
    assert_eq!(intent_of(VERSION_14), intent);
    let architectures = vec!["arm64".to_owned()];
    let logins = Some(Digest([5; 32]));
    intent.workloads[1].workload.image_needs =
        ImageNeeds { architectures, logins, shares_logins: true, ..Default::default() };
    assert_eq!(intent_of(VERSION_15), intent);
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
    intent.workloads[1].workload.images = Some(Digest([1; 32]));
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

/// The orchestrator would take a field with a wrong name for a missing one.
#[test]
fn the_progress_is_what_the_orchestrator_writes() {
    let expected: Value = serde_json::from_str(VERSION_16).unwrap();
    let (_, progress, _) = read(&bytes(VERSION_15));
    assert_part(&progress, &expected["progress"]);
}

/// Checks that `whole` has every field of `part`, except for flags that aren't set.
fn assert_part(part: &Value, whole: &Value) {
    match (part, whole) {
        (Value::Object(fields), _) => fields.iter().for_each(|(name, field)| assert_part(field, &whole[name])),
        (Value::Array(items), Value::Array(all)) if items.len() == all.len() => {
            items.iter().zip(all).for_each(|(item, expected)| assert_part(item, expected));
        }
        (Value::Bool(false), Value::Null) => {}
        _ => assert_eq!(part, whole),
    }
}
