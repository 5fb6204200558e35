//! Copies that keep the old files until they are complete.

use super::*;
use crate::{blocks::BLOCK, protocol::Request};

fn staged(folder: &TempDir) -> Volumes {
    let mut sink = local(folder);
    sink.is_staged = true;
    sink
}

/// Describes the files that other copies see.
async fn visible(folder: &TempDir) -> Vec<String> {
    let [copied] = folders();
    copy(&local(folder), &local(&copied)).await.unwrap();
    describe(&copied)
}

#[tokio::test]
async fn old_files_stay_until_the_swap_and_only_changes_are_sent() {
    let [source, target] = folders();
    fs::write(source.path().join("table"), noise(0, 1 << 20)).unwrap();
    copy(&local(&source), &local(&target)).await.unwrap();
    fs::write(target.path().join("old"), "precious").unwrap();
    write_at(&source.path().join("table"), 0, b"changed").unwrap();
    let before = describe(&target);

    assert_eq!(copy(&local(&source), &staged(&target)).await, Ok(BLOCK as u64));
    assert_eq!(visible(&target).await, before);
    // As after a broken connection.
    let sink = staged(&target);
    assert_eq!(copy(&local(&source), &sink).await, Ok(0));
    sink.call(Request::Swap).await.unwrap();
    sink.discard_new_files(ONLY).await.unwrap();
    assert_eq!(describe(&target), describe(&source));
}

#[tokio::test]
async fn unfinished_copy_cannot_be_swapped_and_leaves_no_trace() {
    let [source, target] = folders();
    fs::write(source.path().join("new"), "new").unwrap();
    fs::write(target.path().join("old"), "precious").unwrap();
    let before = describe(&target);
    let sink = staged(&target);
    let progress = Progress::default();
    Transfer { source: &local(&source), sink: &sink, volumes: &[(ONLY, ONLY)], progress: &progress }
        .precopy()
        .await
        .unwrap();

    assert_eq!(sink.call(Request::Swap).await.err(), Some(Error::Protocol));
    sink.discard_new_files(ONLY).await.unwrap();
    assert_eq!(describe(&target), before);
}
