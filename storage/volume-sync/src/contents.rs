//! The data and the holes of a file.

use std::{fs::File, io, os::unix::fs::FileExt as _};

use crate::{
    Error,
    blocks::{Blocks, CHUNK, Digests, Hash, padded},
};

/// Reads as much as the file has, and leaves the rest of the buffer as it is.
pub(crate) fn read(file: &File, mut offset: u64, mut buffer: &mut [u8]) -> io::Result<()> {
    while !buffer.is_empty()
        && let count @ 1.. = file.read_at(buffer, offset)?
    {
        offset += count as u64;
        buffer = &mut buffer[count..];
    }
    Ok(())
}

pub(crate) fn chunk(file: &File, start: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut chunk = padded(length);
    read(file, start, &mut chunk[..length as usize])?;
    Ok(chunk)
}

pub(crate) fn digests(file: &File, start: u64, length: u64) -> io::Result<Digests> {
    Ok(Digests::of(&chunk(file, start, length)?))
}

/// Verifies some blocks of the chunk at `start`, and writes them without their padding.
pub(crate) fn write(file: &File, start: u64, length: u64, blocks: &Blocks) -> Result<(), Error> {
    blocks.unpack(Hash::Blake3, |offset, run| {
        let end = run.len().min(length as usize - offset);
        Ok(file.write_all_at(&run[..end], start + offset as u64)?)
    })
}

/// Returns the start of the first chunk from `start` on that may have data, or else `end`.
pub(crate) fn skip_hole(file: &File, start: u64, end: u64) -> u64 {
    match tree::holes::next_data(file, start, end) {
        data if data == end => end,
        data => (data / CHUNK * CHUNK).max(start),
    }
}

/// Fills a range with zeros, as a hole if the file system can.
pub(crate) fn clear(file: &File, mut start: u64, end: u64) -> io::Result<()> {
    loop {
        start = skip_hole(file, start, end);
        if start == end || system::files::punch_hole(file, start, end - start) {
            return Ok(());
        }
        let length = CHUNK.min(end - start);
        if digests(file, start, length)?.non_zero().count() > 0 {
            file.write_all_at(&vec![0; length as usize], start)?;
        }
        start += length;
    }
}
