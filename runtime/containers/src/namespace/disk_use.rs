//! Measures the disk space that folders take.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

use walkdir::{WalkDir, os::unix::MetadataExt as _};

/// The most folders that a measurement keeps open, however deeply a workload nests them.
const OPEN_FOLDERS: usize = 16;
/// Most files and folders to measure; volumes with more count as full.
const MAX_MEASURED: usize = 1_000_000;
/// An empty file takes this much of the disk.
const LEAST_FILE: u64 = 512;
/// Size of a disk block in `st_blocks`.
const BLOCK: u64 = 512;
/// The type that `statfs` reports for XFS.
const XFS: i128 = 0x5846_5342;
/// The usual block size of XFS.
const XFS_BLOCK: u64 = 4096;

/// Returns the bytes on the disk below these folders, without following links. A folder that can't be read counts as full.
pub(crate) fn measure(folders: Vec<PathBuf>) -> u64 {
    let mut bytes = 0_u64;
    let mut seen = 0;
    let mut linked = BTreeSet::new();
    let is_xfs = folders
        .iter()
        .any(|folder| rustix::fs::statfs(folder).is_ok_and(|statistics| i128::from(statistics.f_type) == XFS));
    for entry in folders.iter().flat_map(|folder| WalkDir::new(folder).min_depth(1).max_open(OPEN_FOLDERS)) {
        let metadata = match entry.and_then(|entry| entry.metadata()).map_err(io::Error::from) {
            Ok(metadata) => metadata,
            // A container may change the volume meanwhile.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => continue,
            Err(_) => return u64::MAX,
        };
        let is_first = metadata.is_dir() || metadata.nlink() < 2 || linked.insert((metadata.dev(), metadata.ino()));
        let reported = if is_first { metadata.blocks().saturating_mul(BLOCK) } else { 0 };
        let used = if is_xfs && metadata.is_file() { without_reservations(reported, metadata.len()) } else { reported };
        bytes = bytes.saturating_add(used.max(LEAST_FILE));
        seen += 1;
        if seen > MAX_MEASURED {
            return u64::MAX;
        }
    }
    bytes
}

/// When a program edits a cloned file, XFS reserves new blocks, and for some minutes reports them along with those that they replace.
/// Returns the `reported` bytes without such a second copy.
fn without_reservations(reported: u64, length: u64) -> u64 {
    let one_copy = length.next_multiple_of(XFS_BLOCK);
    reported.min(one_copy).max(reported.saturating_sub(one_copy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edited_clone_counts_once() {
        for (file, reported, length, expected) in [
            ("unedited", 200, 200, 200),
            ("partly edited", 394, 200, 200),
            ("overwritten", 400, 200, 200),
            ("sparse", 3, 200, 3),
            ("allocated beyond its end", 500, 0, 500),
        ] {
            assert_eq!(without_reservations(reported << 20, length << 20), expected << 20, "{file}");
        }
        assert_eq!(without_reservations(4096, 1), 4096);
    }
}
