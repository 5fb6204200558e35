//! Reads an archive on disk, and passes over the contents that nobody asks for.

use std::{
    fs::File,
    io::{self, BufReader, Read, Seek, SeekFrom},
    ops::Range,
    path::Path,
};

use crate::{BLOCK, Details, Entry, Kind, reader::classify};

/// Holds many small files, without reading much of a large one.
const BUFFER: usize = 64 << 10;

/// Where an archive has an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// Its headers and contents.
    pub whole: Range<u64>,
    /// The start of its contents.
    pub offset: u64,
}

/// Keeps its buffer when it skips ahead.
struct Skipping {
    file: BufReader<File>,
    position: u64,
}

/// Passes each entry to `take`. It trusts the headers to fit into memory, and needs no end marker.
pub fn read_file(archive: &Path, take: &mut dyn FnMut(Entry<'_>, Location) -> io::Result<()>) -> io::Result<()> {
    let file = File::open(archive)?;
    let length = file.metadata()?.len();
    let mut archive = tar::Archive::new(Skipping { file: BufReader::with_capacity(BUFFER, file), position: 0 });
    let mut start = 0;
    for entry in archive.entries_with_seek()? {
        let mut entry = entry?;
        let offset = entry.raw_file_position();
        let stored = if entry.header().entry_type().is_file() { entry.size() } else { entry.header().entry_size()? };
        let end = offset.checked_add(stored).filter(|end| *end <= length).ok_or(io::ErrorKind::UnexpectedEof)?;
        let whole = start..end.next_multiple_of(BLOCK);
        start = whole.end;

        let details = Details::read(&mut entry)?;
        let (path, kind) = classify(&entry)?;
        let mode = entry.header().mode().ok().map(|mode| mode & 0o777);
        let modified = entry.header().mtime().ok().map(u64::cast_signed);
        let size = if kind == Kind::File { stored } else { 0 };
        let extents = Vec::from_iter((size > 0).then_some(0..size));
        let content = &mut entry.take(size);
        take(Entry { path, kind, mode, modified, details, size, extents, content }, Location { whole, offset })?;
    }
    Ok(())
}

impl Read for Skipping {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer).inspect(|count| self.position += *count as u64)
    }
}

impl Seek for Skipping {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let SeekFrom::Current(distance) = to else { return Err(io::ErrorKind::Unsupported.into()) };
        self.file.seek_relative(distance)?;
        self.position = self.position.saturating_add_signed(distance);
        Ok(self.position)
    }
}
