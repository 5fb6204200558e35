//! Finds a task's standard output and error in its archive, and leaves out what a reader has already. Blocks while the disk works.

use std::{
    io::{self, BufReader, Read, Seek, Write},
    ops::Range,
};

use kernel::Digest;
use tar::Header;
use worker::archive::{Hashing, STREAMS};

use crate::calls::PIECE;

/// The size of a header, and the unit to which contents are padded.
pub(crate) const BLOCK: u64 = 512;

/// Returns where the bytes of both streams are, even if the archive is cut off before their end. The range of a missing one is empty.
pub(crate) fn extents(archive: impl Read + Seek) -> io::Result<[Range<u64>; 2]> {
    let mut extents = [0..0, 0..0];
    // In raw mode, a provider's long file names aren't read into memory.
    for member in tar::Archive::new(archive).entries_with_seek()?.raw(true) {
        let member = member?;
        let stream = STREAMS.iter().position(|name| name.as_bytes() == &*member.path_bytes());
        if let Some(stream) = stream.filter(|_| member.header().entry_type().is_file()) {
            let start = member.raw_file_position();
            extents[stream] = start..start.saturating_add(member.size());
        }
    }
    Ok(extents)
}

/// Writes an archive, omitting the bytes of each stream that the recipient already has. A shortened stream is named `NAME+OFFSET`.
///
/// # Errors
/// If reading or writing fails, or the archive doesn't match `digest`. The recipient only gets part of it, and can't verify that.
pub(crate) fn write_rest(
    mut archive: impl Read + Seek,
    digest: Digest,
    known: [u64; 2],
    to: &mut dyn Write,
) -> io::Result<()> {
    let mut streams = Vec::from_iter(extents(&mut archive)?.into_iter().zip(STREAMS).zip(known));
    streams.sort_by_key(|((extent, _), _)| extent.start);
    archive.rewind()?;
    let mut archive = BufReader::with_capacity(PIECE, Hashed { bytes: archive, hashing: Hashing::new(io::sink()) });
    let mut position = 0;
    for ((extent, name), known) in streams {
        let size = extent.end - extent.start;
        // With whole blocks, the padding stays right.
        let skipped = known.min(size) / BLOCK * BLOCK;
        if skipped == 0 {
            continue;
        }
        io::copy(&mut archive.by_ref().take(extent.start - BLOCK - position), to)?;
        let mut header = Header::new_old();
        archive.read_exact(header.as_mut_bytes())?;
        header.set_path(format!("{name}+{skipped}"))?;
        header.set_size(size - skipped);
        header.set_cksum();
        to.write_all(header.as_bytes())?;
        io::copy(&mut archive.by_ref().take(skipped), &mut io::sink())?;
        position = extent.start + skipped;
    }
    io::copy(&mut archive, to)?;
    if archive.into_inner().hashing.finish()?.digest != digest {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the stored result is damaged"));
    }
    Ok(())
}

/// Computes the digest of what is read.
struct Hashed<R> {
    bytes: R,
    hashing: Hashing<io::Sink>,
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.bytes.read(buffer)?;
        self.hashing.write_all(&buffer[..count]).map(|()| count)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::io::Cursor;

    use super::*;

    #[test]
    fn the_rest_is_an_archive_without_the_known_blocks_unless_those_are_damaged() {
        let text = "0123456789".repeat(200);
        let mut whole = worker::archive::of_output([text.as_bytes(); 2]).unwrap();
        let digest = Digest::of(&whole);
        for (known, expected) in [
            ([511, 1024], [("stdout", 0), ("stderr+1024", 1024)]),
            ([u64::MAX, 513], [("stdout+1536", 1536), ("stderr+512", 512)]),
        ] {
            let mut rest = Vec::new();
            write_rest(Cursor::new(&whole), digest, known, &mut rest).unwrap();
            let mut found = Vec::new();
            for member in tar::Archive::new(rest.as_slice()).entries().unwrap() {
                let member = member.unwrap();
                found.push((member.path().unwrap().display().to_string(), io::read_to_string(member).unwrap()));
            }
            assert_eq!(found, expected.map(|(name, offset)| (name.to_owned(), text[offset..].to_owned())));
        }
        whole[600] ^= 1;
        assert!(write_rest(Cursor::new(&whole), digest, [1024, 0], &mut io::sink()).is_err());
    }
}
