//! Recognises SQLite databases. Programs keep them open and change them all the time, but SQLite recovers from any copy that
//! shows a database and its journals at the same moment.

use std::{
    ffi::OsStr,
    fs::File,
    io::Read as _,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

const HEADER: &[u8; 16] = b"SQLite format 3\0";
const MIN_PAGE: u64 = 512;
/// What SQLite appends to the name of a database for its other files.
const SUFFIXES: [&str; 3] = ["-journal", "-wal", "-shm"];

/// Returns whether a file is a database, or belongs to one.
pub(crate) fn owns(file: &Path) -> bool {
    let database = split(file).map_or(file, |(database, _)| database);
    database.is_file() && has_header(database)
}

/// Returns whether a file is a database itself, rather than a link to one.
pub fn is_database(file: &Path) -> bool {
    let has_pages = |size: u64| size > 0 && size.is_multiple_of(MIN_PAGE);
    file.symlink_metadata().is_ok_and(|found| found.is_file() && has_pages(found.len())) && has_header(file)
}

fn has_header(file: &Path) -> bool {
    let mut header = [0; HEADER.len()];
    File::open(file).and_then(|mut file| file.read_exact(&mut header)).is_ok() && header == *HEADER
}

/// Splits the name of a journal into that of its database and a suffix.
pub fn split(journal: &Path) -> Option<(&Path, &'static str)> {
    let name = journal.as_os_str().as_bytes();
    let (database, suffix) =
        SUFFIXES.into_iter().find_map(|suffix| Some((name.strip_suffix(suffix.as_bytes())?, suffix)))?;
    (!database.is_empty() && !database.ends_with(b"/")).then(|| (Path::new(OsStr::from_bytes(database)), suffix))
}

/// Returns the names that the journals of a database would have.
pub fn journals(database: &Path) -> [PathBuf; 3] {
    SUFFIXES.map(|suffix| [database.as_os_str(), suffix.as_ref()].join(OsStr::new("")).into())
}
