//! Which versions stay, and those of earlier releases.
#![allow(clippy::unwrap_used)]

use kernel::Span;

use super::*;

fn summary(stage: Stage, resumes: bool, seconds: u64) -> Summary {
    Summary { stage, resumes, duration: Span::secs(seconds), unique: Tally::default() }
}

#[test]
fn run_that_has_started_over_replaces_an_interrupted_one_once_it_has_come_as_far() {
    let kept = summary(Stage::Interrupted, false, 600);
    assert!(!replaces(&summary(Stage::Interrupted, false, 5), &kept));
    assert!(replaces(&summary(Stage::Interrupted, false, 700), &kept));
    assert!(replaces(&summary(Stage::Interrupted, true, 5), &kept));
    assert!(replaces(&summary(Stage::Failed, false, 5), &kept));
    assert!(!replaces(&summary(Stage::Interrupted, true, 700), &summary(Stage::Succeeded, true, 1)));
}

#[test]
fn archive_of_an_earlier_version_opens_unless_it_is_damaged() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("1");
    let checkpoints = Checkpoints(directory.path().join("saved"));
    let archive = worker::archive::of_output([b"one", b"two"]).unwrap();
    let whole = [&archive[..], &Digest::of(&archive).0].concat();

    let mut damaged = whole.clone();
    damaged[513] ^= 1;
    fs::write(&path, damaged).unwrap();
    checkpoints.migrate(&path).unwrap_err();
    assert!(path.exists());

    for bytes in [&whole, &archive] {
        checkpoints.remove().unwrap();
        fs::write(&path, bytes).unwrap();
        checkpoints.migrate(&path).unwrap();
        assert!(!path.exists());
        let version = checkpoints.kept().unwrap();
        let mut content = Vec::new();
        version.tree.copy(0..6, &mut content).unwrap();
        assert_eq!(content, b"twoone");
        let mut tar = Vec::new();
        version.write_archive(&mut tar).unwrap();
        assert_eq!(tar.len() as u64, version.description.size);
    }
}

#[test]
fn checkpoint_that_arrives_after_a_success_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("delta");
    let checkpoints = Checkpoints(directory.path().join("saved"));
    fs::write(&path, worker::archive::of_output([b"one", b"two"]).unwrap()).unwrap();
    checkpoints.accept(&path, 100).unwrap();
    checkpoints.end_run(false);
    assert!(checkpoints.describe().is_some());
    checkpoints.end_run(true);
    assert!(!checkpoints.0.exists());
}
