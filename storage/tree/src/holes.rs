//! The parts of a file without data, which read as zeros and take no space.

use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::FileExt as _,
};

use rustix::{
    fs::{SeekFrom, seek},
    io::Errno,
};

/// The shortest run of zeros that becomes a hole. Shorter ones would only fragment a file.
const LEAST_HOLE: usize = 64 << 10;
/// The most bytes that are copied at once.
const BUFFER: usize = 4 * LEAST_HOLE;
static ZEROS: [u8; LEAST_HOLE] = [0; LEAST_HOLE];

/// Returns the first offset from `start` on that may have data, or else `end`. This moves the file's position.
pub fn next_data(file: &File, start: u64, end: u64) -> u64 {
    match seek(file, SeekFrom::Data(start)) {
        Ok(data) => data.clamp(start, end),
        Err(Errno::NXIO) => end,
        Err(_) => start,
    }
}

/// Fills an empty file, with holes for long runs of zeros. Returns its length.
pub(crate) fn fill(file: &File, content: &mut dyn Read, buffer: &mut Vec<u8>) -> io::Result<u64> {
    buffer.resize(BUFFER, 0);
    let mut length = 0;
    let mut written = 0;
    loop {
        let count = read_full(content, buffer)?;
        let mut start = 0;
        for block in buffer[..count].chunks(LEAST_HOLE).enumerate().filter(|(_, block)| *block == ZEROS) {
            let hole = block.0 * LEAST_HOLE;
            file.write_all_at(&buffer[start..hole], length + start as u64)?;
            start = hole + LEAST_HOLE;
        }
        file.write_all_at(&buffer[start..count], length + start as u64)?;
        length += count as u64;
        if start < count {
            written = length;
        }
        if count < BUFFER {
            break;
        }
    }
    if written < length {
        file.set_len(length)?;
    }
    Ok(length)
}

/// Reads until the buffer is full or the input ends.
fn read_full(input: &mut dyn Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match input.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}
