//! A process that is killed while it copies a blob and pushes another.

use std::{
    env,
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Command, Stdio},
};

use kernel::Digest;

use super::{Folder, hours, read};
use crate::{Limits, Store};

/// Names the folder for the process that will be killed.
const FOLDER: &str = "TOMBOLO_TEST_BLOB_STORE";
const SIZE: usize = 1_000;

fn content() -> Vec<u8> {
    (0..SIZE).map(|byte| (byte % 251) as u8).collect()
}

/// Copies a blob and pushes another, in the process that will be killed.
fn transfer(folder: &Path) {
    let store = Store::open_with(folder, Limits { bytes: 20_000, floor: 0 }, 10).unwrap();
    let content = content();
    let id = store.begin_upload(hours(1)).unwrap();
    let copy = store.begin_copy(Digest::of(&content), SIZE as u64, hours(1)).unwrap();
    println!("\nupload {id}");
    let mut pieces = copy.missing(3);
    while !pieces.is_empty() {
        for piece in pieces.into_iter().rev() {
            let start = piece.offset as usize;
            copy.write(piece.offset, &content[start..start + 4]).unwrap();
            copy.write(piece.offset + 4, &content[start + 4..start + 10]).unwrap();
            store.append(id, None, &content[..7], hours(1)).unwrap();
            println!("piece");
        }
        pieces = copy.missing(3);
    }
}

#[test]
fn transfers_continue_after_a_kill_at_any_moment() {
    // The test starts itself as the process that it kills.
    if let Some(folder) = env::var_os(FOLDER) {
        return transfer(folder.as_ref());
    }
    let content = content();
    for pieces in [0, 5, 30] {
        let folder = Folder::new();
        let mut child = Command::new(env::current_exe().unwrap())
            .args(["--exact", "tests::kill::transfers_continue_after_a_kill_at_any_moment", "--nocapture"])
            .env(FOLDER, folder.0.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let id = lines.find_map(|line| line.strip_prefix("upload ").map(|id| id.parse().unwrap())).unwrap();
        assert_eq!(lines.take(pieces).count(), pieces);
        child.kill().unwrap();
        child.wait().unwrap();

        let store = folder.open(20_000);
        let copy = store.begin_copy(Digest::of(&content), SIZE as u64, hours(1)).unwrap();
        assert!(copy.received() >= pieces as u64 * 10, "{} bytes after {pieces} pieces", copy.received());
        for piece in copy.missing(u64::MAX) {
            let start = piece.offset as usize;
            copy.write(piece.offset, &content[start..start + piece.length as usize]).unwrap();
        }
        assert_eq!(read(&store, copy.finish().unwrap().digest), content);

        let length = store.length(id).unwrap() as usize;
        assert!(length >= pieces * 7);
        let sent: Vec<u8> = content[..7].iter().copied().cycle().take(length).collect();
        store.finish_upload(id, Digest::of(&sent), hours(1)).unwrap();
    }
}
