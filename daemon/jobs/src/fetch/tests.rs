//! Tests of copying an archive from a worker.

#![allow(clippy::unwrap_used)]

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use driver::Stream;
use kernel::{Digest, Key};
use worker::{archive::of_output, messages::Opening};

use super::*;
use crate::{LiveOutput, calls::read};

const RUN: u64 = 7;
const LENGTH: usize = 100_000;

fn text(first: u8) -> Vec<u8> {
    (first..=250).cycle().take(LENGTH).collect()
}

/// Returns a worker with an archive, and counts the bytes that it sends.
fn worker(archive: Vec<u8>, sent: Arc<AtomicUsize>) -> Worker {
    let archive = Arc::new(archive);
    Worker::new(Key([1; 16]), move || {
        let (near, mut far) = tokio::io::duplex(PIECE);
        let archive = Arc::clone(&archive);
        let sent = Arc::clone(&sent);
        tokio::spawn(async move {
            let Opening { call, .. } = read(&mut far).await.unwrap();
            let Call::Fetch { from, until: Some(until), .. } = call else { unreachable!() };
            let bytes = &archive[usize::try_from(from).unwrap()..usize::try_from(until).unwrap()];
            sent.fetch_add(bytes.len(), Ordering::Relaxed);
            far.write_all(bytes).await.unwrap();
        });
        Box::pin(async move { Ok(Box::new(near) as Box<dyn Stream>) })
    })
}

/// Fetches a result after this live output, and with the start of an earlier copy. Returns the number of bytes transferred.
async fn fetch(streams: [&[u8]; 2], live: [&[u8]; 2], earlier: &[u8]) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let [part, whole] = ["part", "whole"].map(|name| folder.path().join(name));
    fs::write(&part, earlier).unwrap();
    let bytes = of_output(streams).unwrap();
    let sent = Arc::default();
    let worker = worker(bytes.clone(), Arc::clone(&sent));
    // A second reader starts from the beginning, and a third one after a gap.
    for (from, streams) in [(0, live.map(|all| &all[..all.len() / 2])), (0, live), (1 << 20, live)] {
        let output = LiveOutput { run: RUN, streams: streams.map(<[u8]>::to_vec) };
        worker.live.keep(folder.path().to_owned(), [from; 2], output).await.unwrap();
    }
    let archive = Packed { size: bytes.len() as u64, digest: Digest::of(&bytes) };
    assert!(worker.fetch(RUN, archive, &part, &whole, None).await.unwrap());
    assert!(fs::read(whole).unwrap() == bytes);
    sent.load(Ordering::Relaxed)
}

#[tokio::test]
async fn live_output_is_not_downloaded_again() {
    let [output, errors] = [text(0), text(1)];
    let lengths = [(0, 0), (LENGTH, 0), (LENGTH, 10), (LENGTH, 70_001), (LENGTH, LENGTH)];
    for (output_size, output_live) in lengths {
        for (errors_size, errors_live) in lengths {
            let streams = [&output[..output_size], &errors[..errors_size]];
            let sent = fetch(streams, [&output[..output_live], &errors[..errors_live]], b"").await;
            let rest = output_size - output_live + errors_size - errors_live;
            assert!(sent <= rest + 10_000, "{sent} bytes for a rest of {rest}");
        }
    }
}

#[tokio::test]
async fn a_result_is_whole_although_its_live_output_or_an_earlier_copy_differs() {
    let output = text(0);
    fetch([&output, b""], [&text(1), b""], b"").await;
    fetch([&output[..50_000], b"error"], [&output, &output], b"").await;
    fetch([&output, b""], [b"", b""], &[1; 700]).await;
    fetch([&output, b""], [b"", b""], &vec![1; 2 * LENGTH]).await;
    let start = &of_output([&output, b""]).unwrap()[..60_000];
    assert!(fetch([&output, b""], [b"", b""], start).await < 50_000);
}

#[tokio::test]
async fn a_result_with_other_bytes_is_not_kept() {
    let folder = tempfile::tempdir().unwrap();
    let [part, whole] = ["part", "whole"].map(|name| folder.path().join(name));
    fs::write(&part, b"start").unwrap();
    let archive = Packed { size: LENGTH as u64, digest: Digest::of(&text(0)) };
    assert!(!worker(text(1), Arc::default()).fetch(RUN, archive, &part, &whole, None).await.unwrap());
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}
