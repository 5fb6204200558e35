//! Applications that start from a backup.

use super::{data::*, volume_changes::*, *};
use crate::volumes::BackupContents;

/// Submits an application with a backup of `shop`, whose volume had been enlarged.
fn restoring(intent: Intent) -> (Harness, Vec<String>) {
    let mut lost = shop();
    lost.workloads[0].resize_volume("data", 200);
    let backup = BackupContents { number: 1, volumes: [("data".into(), volume(&at_engine(lost)).origin)].into() };
    let mut harness = Harness::new();
    let out = control(&mut harness, UserCommand::SubmitFromBackup(Box::new(intent), backup));
    (harness, requests_in(&out))
}

fn finish_copy(harness: &mut Harness, result: Result<(), CopyFailure>) -> Vec<Effect> {
    let attempt = harness.copies[0].number;
    control(harness, ExecutorReport::Copying { attempt, bytes: (1 << 20, 3 << 20) });
    assert_eq!(harness.view().standing.problem.unwrap(), "copying the volumes (1 of 3 MiB)");
    harness.end_copy(result)
}

#[test]
fn nothing_starts_before_the_volumes_are_restored() {
    let (mut harness, out) = restoring(application(&[(&["postgres"], &["moved=data"]), (&["web"], &[])]));
    assert_eq!(out, ["look up 1", "respond 2"]);
    assert_eq!(requests_in(&place(&mut harness, 1, 6)), [""; 0]);
    assert!(requests_in(&update(&mut harness, shop()))[0].contains("being restored"));
    assert_eq!(requests_in(&harness.restart()), ["acquire 1 Direct"]);
    sell(&mut harness, 1, 6);
    assert_eq!(harness.copies[0].copy.keys, Some([("data".into(), "moved".into())].into()));
    finish_copy(&mut harness, Ok(()));
    let restored = volume(&harness);
    assert_eq!((restored.node.0[0], restored.size), (6, Some(200)));
    assert!(harness.view().stopped.is_empty());
}

#[test]
fn a_failed_restore_ends_the_application() {
    let (mut harness, _) = restoring(shop());
    place(&mut harness, 1, 6);
    assert_eq!(keeps(&finish_copy(&mut harness, Err(CopyFailure::Permanent("full".into())))), [DELETED]);
    assert_eq!(harness.view().phase, Phase::Failed);
}

#[test]
fn a_renamed_volume_is_refused() {
    let (_, out) = restoring(application(&[(&["db"], &["data=other"])]));
    assert!(out[0].contains("no service mounts the backup's volume 'data'"), "{out:?}");
}
