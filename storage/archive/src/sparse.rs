//! Reads the map of a sparse file in GNU's format 1.0, which bsdtar writes by default.
//!
//! The entry's content starts with lines of decimal numbers: how many extents there are, and then the offset and the length of each.
//! Their data follows at the next block.

use std::{
    ffi::OsStr,
    io::{self, Read},
    ops::Range,
    os::unix::ffi::OsStrExt as _,
    path::PathBuf,
};

use crate::writer::BLOCK;

/// They take 64 MiB of memory.
const MAX_EXTENTS: u64 = 1 << 22;

pub(crate) struct SparseFile {
    /// The real name. The entry's own is made up, so that a reader that doesn't know the format overwrites nothing.
    pub(crate) name: Option<PathBuf>,
    pub(crate) size: u64,
    /// The parts with data, in order. None is empty.
    pub(crate) extents: Vec<Range<u64>>,
}

/// Reads lines of digits.
struct Numbers<R> {
    input: R,
    bytes_read: u64,
}

impl SparseFile {
    /// Reads up to the start of the data. Returns `None` without reading if the entry has another format.
    pub(crate) fn read(entry: &mut tar::Entry<'_, impl Read>) -> io::Result<Option<Self>> {
        let mut has_map = false;
        let mut name = None;
        let mut size = None;
        for record in entry.pax_extensions()?.into_iter().flatten().flatten() {
            match record.key_bytes() {
                b"GNU.sparse.major" => has_map = record.value_bytes() == b"1",
                b"GNU.sparse.name" => name = Some(PathBuf::from(OsStr::from_bytes(record.value_bytes()))),
                b"GNU.sparse.realsize" => size = record.value().ok().and_then(|text| text.parse().ok()),
                _ => {}
            }
        }
        if !has_map {
            return Ok(None);
        }
        let size = size.ok_or(io::ErrorKind::InvalidData)?;
        let stored = entry.size();
        let extents = read_map(entry, size, stored)?;
        Ok(Some(Self { name, size, extents }))
    }
}

/// Reads the map of a file of `size` bytes, whose entry has `stored` bytes.
fn read_map(input: impl Read, size: u64, stored: u64) -> io::Result<Vec<Range<u64>>> {
    let mut numbers = Numbers { input, bytes_read: 0 };
    let count = numbers.next()?;
    if count > MAX_EXTENTS {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut extents = Vec::new();
    let mut previous_end = 0;
    let mut data_bytes = 0;
    for _ in 0..count {
        let start = numbers.next()?;
        let length = numbers.next()?;
        if start < previous_end || start > size || length > size - start {
            return Err(io::ErrorKind::InvalidData.into());
        }
        previous_end = start + length;
        data_bytes += length;
        if length > 0 {
            extents.push(start..previous_end);
        }
    }
    let map_bytes = numbers.bytes_read.next_multiple_of(BLOCK);
    if stored.checked_sub(map_bytes) != Some(data_bytes) {
        return Err(io::ErrorKind::InvalidData.into());
    }
    io::copy(&mut numbers.input.take(map_bytes - numbers.bytes_read), &mut io::sink())?;
    Ok(extents)
}

impl<R: Read> Numbers<R> {
    fn next(&mut self) -> io::Result<u64> {
        let mut number: u64 = 0;
        loop {
            let mut byte = [0];
            self.input.read_exact(&mut byte)?;
            self.bytes_read += 1;
            if byte == *b"\n" {
                return Ok(number);
            }
            let digit = char::from(byte[0]).to_digit(10).ok_or(io::ErrorKind::InvalidData)?;
            let longer = number.checked_mul(10).and_then(|tens| tens.checked_add(digit.into()));
            number = longer.ok_or(io::ErrorKind::InvalidData)?;
        }
    }
}
