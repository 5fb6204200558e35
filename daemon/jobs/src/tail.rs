//! Reads the end of a finished task's output from its archive. Blocks while the disk works.

use std::{
    fs::File,
    io::{self, Cursor, Read, Seek, SeekFrom},
    ops::Range,
};

use crate::{
    store::{Entry, Folder},
    streams,
};

/// The bytes that are read of each stream: about a thousand lines.
const LIMIT: u64 = 64 << 10;

/// The end of a task's standard output or standard error.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Tail {
    pub bytes: Vec<u8>,
    /// The number of earlier bytes.
    pub skipped: u64,
}

pub(crate) fn read(folder: &Folder, entry: &Entry) -> io::Result<[Tail; 2]> {
    match entry.archive_file() {
        Some(digest) => of_archive(File::open(folder.archive(digest))?),
        None => of_archive(Cursor::new(&entry.inline)),
    }
}

fn of_archive(mut file: impl Read + Seek) -> io::Result<[Tail; 2]> {
    let extents = streams::extents(&mut file)?;
    let mut tails = <[Tail; 2]>::default();
    for (tail, Range { start, end }) in tails.iter_mut().zip(extents) {
        let size = end - start;
        tail.skipped = size.saturating_sub(LIMIT);
        file.seek(SeekFrom::Start(start.saturating_add(tail.skipped)))?;
        (&mut file).take(size - tail.skipped).read_to_end(&mut tail.bytes)?;
    }
    Ok(tails)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_the_end_of_a_long_stream_is_read() {
        let end = vec![b'x'; LIMIT as usize];
        let long = [b"start".as_slice(), &end].concat();
        let archive = worker::archive::of_output([&long, b"error"]).unwrap();
        let expected = [Tail { bytes: end, skipped: 5 }, Tail { bytes: b"error".to_vec(), skipped: 0 }];
        assert_eq!(of_archive(Cursor::new(archive)).unwrap(), expected);
        assert_eq!(of_archive(Cursor::new(b"")).unwrap(), <[Tail; 2]>::default());
    }
}
