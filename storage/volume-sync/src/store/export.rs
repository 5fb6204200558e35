//! Writes a volume of a snapshot as a tar archive.

use std::{
    io::{self, BufWriter, Read as _, Write},
    ops::Range,
    path::Path,
};

use super::source::StoreSource;
use crate::{
    Error, VolumeId,
    blocks::Digest,
    piece::{Piece, RelativePath},
    server::Source as _,
    tar_headers::{RECORD, headers},
};

/// As much as a pipe holds.
const BUFFER: usize = 64 << 10;

/// What an archive has in place of the holes of sparse files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holes {
    /// Every reader understands this.
    Zeros,
    /// A map of the file, in GNU's format 1.0.
    LeftOut,
}

/// A range of a file with its chunk, or with `None` if it is a hole.
type Part = (Range<u64>, Option<Digest>);

pub(super) fn write(
    mut source: StoreSource,
    volume: VolumeId,
    holes: Holes,
    is_wanted: &dyn Fn(&Path) -> bool,
    output: &mut dyn Write,
) -> Result<(), Error> {
    let mut output = BufWriter::with_capacity(BUFFER, output);
    source.start_scan(volume, RelativePath::default())?;
    let mut parts = Vec::new();
    while let Some((piece, _)) = source.scan(false)? {
        let Some(span) = piece.span() else {
            output.write_all(&headers(&piece, 0, &[])?)?;
            continue;
        };
        if !is_wanted(&piece.path) {
            continue;
        }
        parts.push((span.start..span.end, (!span.is_zero()).then(|| span.digests.id())));
        if span.end < span.file_size {
            continue;
        }
        let has_holes = parts.iter().any(|(range, chunk)| chunk.is_none() && !range.is_empty());
        if has_holes && holes == Holes::LeftOut {
            parts.retain(|(_, chunk)| chunk.is_some());
            output.write_all(&sparse_headers(&piece, span.file_size, &parts)?)?;
        } else {
            output.write_all(&headers(&piece, span.file_size, &[])?)?;
        }
        for (range, chunk) in parts.drain(..) {
            let bytes = chunk.map(|id| source.load(&piece.path, &range, id)).transpose()?.unwrap_or_default();
            let length = (range.end - range.start).next_multiple_of(RECORD);
            // A chunk is padded to whole blocks, so only a hole lacks bytes.
            let data = bytes.get(..length as usize).unwrap_or(&bytes);
            output.write_all(data)?;
            io::copy(&mut io::repeat(0).take(length - data.len() as u64), &mut output)?;
        }
    }
    Ok(archive::write_end(&mut output)?)
}

/// Returns the headers and the map of a file that only has data in these parts.
fn sparse_headers(piece: &Piece, file_size: u64, parts: &[Part]) -> io::Result<Vec<u8>> {
    let mut extents: Vec<Range<u64>> = Vec::new();
    for (range, _) in parts {
        match extents.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            _ => extents.push(range.clone()),
        }
    }
    // GNU tar takes the size of the file from the last extent.
    extents.push(file_size..file_size);
    let mut map = Vec::new();
    writeln!(map, "{}", extents.len())?;
    let mut data_bytes = 0;
    for extent in extents {
        writeln!(map, "{}\n{}", extent.start, extent.end - extent.start)?;
        data_bytes += extent.end - extent.start;
    }
    map.resize(map.len().next_multiple_of(RECORD as usize), 0);
    let size = file_size.to_string();
    let records = [("GNU.sparse.major", "1"), ("GNU.sparse.minor", "0"), ("GNU.sparse.realsize", &size)];
    Ok([headers(piece, map.len() as u64 + data_bytes, &records)?, map].concat())
}
