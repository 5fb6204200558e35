//! Decompresses the start of a tar file.

use std::{
    io::{self, Read},
    path::Path,
};

pub(super) enum Compression {
    Gzip,
    Zstd,
    Xz,
    Bzip2,
}

impl Compression {
    /// The slower formats only count in a file that is named like a tar file, since a data set may have thousands of others.
    pub(super) fn of(path: &Path, start: &[u8]) -> Option<Self> {
        let name = path.file_name()?.to_string_lossy().to_ascii_lowercase();
        let is_tar = [".tar", ".txz", ".tbz", ".tzst"].iter().any(|ending| name.contains(ending));
        match start {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [0x28, 0xb5, 0x2f, 0xfd, ..] if is_tar => Some(Self::Zstd),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] if is_tar => Some(Self::Xz),
            [b'B', b'Z', b'h', ..] if is_tar => Some(Self::Bzip2),
            _ => None,
        }
    }

    pub(super) fn open<'a>(self, input: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
        Ok(match self {
            Self::Gzip => Box::new(flate2::read::GzDecoder::new(input)),
            Self::Zstd => Box::new(zstd::Decoder::new(input)?),
            Self::Xz => Box::new(lzma_rust2::XzReader::new(io::BufReader::new(input), false)),
            Self::Bzip2 => Box::new(bzip2::read::BzDecoder::new(input)),
        })
    }
}
