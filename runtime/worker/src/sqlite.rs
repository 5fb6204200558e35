//! Recognises SQLite databases. Programs keep them open and change them all the time, but SQLite recovers from any copy that
//! shows a database and its journals at the same moment.

use std::{ffi::OsStr, fs::File, io::Read as _, os::unix::ffi::OsStrExt as _, path::Path};

const HEADER: &[u8; 16] = b"SQLite format 3\0";
/// What SQLite appends to the name of a database for its other files.
const SUFFIXES: [&str; 3] = ["-journal", "-wal", "-shm"];

/// Returns whether a file is a database, or belongs to one.
pub(crate) fn owns(file: &Path) -> bool {
    let name = file.as_os_str().as_bytes();
    let name = SUFFIXES.iter().find_map(|suffix| name.strip_suffix(suffix.as_bytes())).unwrap_or(name);
    let database = Path::new(OsStr::from_bytes(name));
    let mut header = [0; HEADER.len()];
    database.is_file()
        && File::open(database).and_then(|mut file| file.read_exact(&mut header)).is_ok()
        && header == *HEADER
}
