//! Old rows whose images today's checks would refuse.

#![allow(clippy::unwrap_used)]

use rear_proto::pod::Pod;

use super::*;

/// Reads the record of version 15 with another image in the workload that `choose` returns.
fn restore_with(
    choose: fn(&mut LegacyRecord) -> &mut StoredComponent,
    image: stored::Image,
) -> Result<IntentRecord, String> {
    let bytes = hex::decode(include_str!("../whole.v15.hex").split_whitespace().collect::<String>()).unwrap();
    let mut record: LegacyRecord = codec::decode(&bytes[2..]).unwrap();
    choose(&mut record).workload.image = image;
    read(15, &codec::encode(&record))
}

#[test]
fn a_record_with_an_unreadable_image_is_an_error() {
    let pod = || stored::Image::Pod(r#"{"containers": ["#.to_owned());
    for (restored, why) in [
        (restore_with(|record| &mut record.intent.workloads[0], pod()), "the pod 'web' is unreadable"),
        (restore_with(|record| &mut record.scheduled.schedules[0].workloads[0], pod()), "the pod 'web' is unreadable"),
        (
            restore_with(|record| &mut record.intent.workloads[0], stored::Image::Capacity),
            "the workload 'web' has no image",
        ),
    ] {
        let error = restored.unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn a_stored_pod_that_fails_the_present_checks_is_read_whole() {
    let text = r#"{"containers": [{"name": "twin", "image": "nginx"}, {"name": "twin", "image": "nginx"}]}"#;
    assert!(Pod::from_json(text).is_err());
    let record = restore_with(|record| &mut record.intent.workloads[0], stored::Image::Pod(text.to_owned())).unwrap();
    assert!(matches!(&record.intent.workloads[0].workload.image, Image::Pod(pod) if pod.containers.len() == 2));
}

#[test]
fn stored_phase_numbers_are_stable() {
    use Phase::{Deleted, Deploying, Discovering, Failed, Peering, Pending, Reserving, Running, Succeeded};
    let phases = [Pending, Discovering, Reserving, Peering, Deploying, Running, Failed, Deleted, Succeeded];
    for (number, was) in (0..).zip(phases) {
        assert_eq!(
            TargetState::from(codec::decode::<StoredTargetState>(&[2, number]).unwrap()),
            TargetState::Deleting { was }
        );
    }
}
