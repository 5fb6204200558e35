//! Reads the small files of `/proc` and `/sys`, which the worker needs for every task.

use std::{fs::File, io::Read as _, path::Path};

/// Enough for any of them, unless a table has many rows.
const USUAL_SIZE: usize = 4 << 10;

/// Returns the text of a file. These files report no size, so `fs::read_to_string` would need up to ten reads.
pub(crate) fn read(path: impl AsRef<Path>) -> Option<String> {
    let mut text = String::with_capacity(USUAL_SIZE);
    // Reading through `take` avoids a system call for the file size.
    File::open(path).ok()?.take(u64::MAX).read_to_string(&mut text).ok().map(|_| text)
}
