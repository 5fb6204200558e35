//! Old rows whose images today's checks would refuse.

#![allow(clippy::unwrap_used)]

use rear_proto::pod::Pod;

use super::*;

/// Returns the row of version 15 with another image in the workload that `choose` returns.
fn row_with(choose: fn(&mut LegacyRecord) -> &mut StoredComponent, image: OldImage) -> Vec<u8> {
    let bytes = hex::decode(include_str!("../samples/intent.v15.hex").split_whitespace().collect::<String>()).unwrap();
    let mut record: LegacyRecord = codec::decode(&bytes[2..]).unwrap();
    choose(&mut record).workload.image = image;
    [vec![15, 0], codec::encode(&record)].concat()
}

#[test]
fn a_record_with_an_unreadable_image_is_an_error() {
    let pod = || OldImage::Pod(r#"{"containers": ["#.to_owned());
    for (row, why) in [
        (row_with(|record| &mut record.intent.workloads[0], pod()), "the pod 'web' is unreadable"),
        (row_with(|record| &mut record.scheduled.schedules[0].workloads[0], pod()), "the pod 'web' is unreadable"),
        (row_with(|record| &mut record.intent.workloads[0], OldImage::Capacity), "the workload 'web' has no image"),
    ] {
        let error = to_json(&row[2..]).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn a_stored_pod_that_fails_the_present_checks_is_read_whole() {
    let text = r#"{"containers": [{"name": "twin", "image": "nginx"}, {"name": "twin", "image": "nginx"}]}"#;
    assert!(Pod::from_json(text).is_err());
    let row = row_with(|record| &mut record.intent.workloads[0], OldImage::Pod(text.to_owned()));
    let (intent, ..) = super::tests::read(&row);
    assert!(matches!(&intent.workloads[0].workload.image, Image::Pod(pod) if pod.containers.len() == 2));
}

#[test]
fn stored_phase_numbers_are_stable() {
    use orchestrator::Phase::{
        Deleted, Deploying, Discovering, Failed, Peering, Pending, Reserving, Running, Succeeded,
    };
    let phases = [Pending, Discovering, Reserving, Peering, Deploying, Running, Failed, Deleted, Succeeded];
    for (number, was) in (0..).zip(phases) {
        let target: StoredTargetState = codec::decode(&[2, number]).unwrap();
        assert_eq!(json!(target), json!({ "Deleting": { "was": was } }));
    }
}
