//! Recognises an archive by its first bytes, and decompresses it.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use archive::Unreadable;
use flate2::bufread::GzDecoder;

use crate::Error;

/// The length of a tar header.
const HEADER: usize = 512;
/// The type of the header that `tar --label` puts first. It has no content.
const LABEL: u8 = b'V';
/// Enough for several small files with each read.
const BUFFER: usize = 64 << 10;

type Input<'a> = Box<dyn BufRead + 'a>;

#[derive(Clone, Copy)]
enum Compression {
    Gzip,
    Zstd,
}

/// Reads a series of compressed streams. Unlike the decoders' own loops, it skips the zeros with which bsdtar pads its output.
struct Streams<'a> {
    /// `None` at the end of the input.
    decoder: Option<Decoder<'a>>,
    compression: Compression,
}

enum Decoder<'a> {
    Gzip(Box<GzDecoder<Input<'a>>>),
    Zstd(zstd::Decoder<'static, Input<'a>>),
}

/// Returns the plain tar archive from its first entry on, and that entry's offset in the input unless this is compressed.
pub(super) fn open<'a>(input: impl Read + 'a) -> Result<(Input<'a>, Option<u64>), Error> {
    let (mut start, mut input) = peek(input)?;
    let mut offset = Some(0);
    if !is_header(&start)
        && let Some(compression) = recognise(&start)?
    {
        let decoder = Some(Decoder::new(compression, input).map_err(Unreadable::Input)?);
        (start, input) = peek(Streams { decoder, compression })?;
        offset = None;
    }
    if is_header(&start) {
        if tar::Header::from_byte_slice(&start).entry_type().as_byte() == LABEL {
            input.read_exact(&mut start).map_err(Unreadable::Input)?;
            offset = offset.and(Some(HEADER as u64));
        }
    } else if start.iter().any(|byte| *byte != 0) {
        return Err(Error::Archive(
            "the file is not a tar archive, or its start is damaged. To import a single file, put it into a folder and \
             import that"
                .to_owned(),
        ));
    }
    Ok((input, offset))
}

/// Returns the first bytes, and an input that still has them.
fn peek<'a>(mut input: impl Read + 'a) -> Result<(Vec<u8>, Input<'a>), Unreadable> {
    let mut start = Vec::new();
    input.by_ref().take(HEADER as u64).read_to_end(&mut start).map_err(Unreadable::Input)?;
    Ok((start.clone(), Box::new(BufReader::with_capacity(BUFFER, Cursor::new(start).chain(input)))))
}

fn is_header(bytes: &[u8]) -> bool {
    if bytes.len() != HEADER {
        return false;
    }
    let found = tar::Header::from_byte_slice(bytes);
    let mut expected = found.clone();
    expected.set_cksum();
    found.cksum().ok() == expected.cksum().ok()
}

/// Fails for a format that another program must convert first.
fn recognise(start: &[u8]) -> Result<Option<Compression>, Error> {
    let advice = match start {
        [0x1f, 0x8b, ..] => return Ok(Some(Compression::Gzip)),
        // The second is a frame that decoders skip, with which `pzstd` starts.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => return Ok(Some(Compression::Zstd)),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => decompress_with("xz"),
        [b'B', b'Z', b'h', ..] => decompress_with("bzip2"),
        [0x04, 0x22, 0x4d, 0x18, ..] => decompress_with("lz4"),
        [b'P', b'K', 3, 4, ..] => "it is a zip archive: run `unzip FILE -d FOLDER`, and import that folder".to_owned(),
        [b'7', b'z', 0xbc, 0xaf, ..] => {
            "it is a 7z archive: run `7z x FILE -oFOLDER`, and import that folder".to_owned()
        }
        _ => return Ok(None),
    };
    Err(Error::Archive(advice))
}

fn decompress_with(program: &str) -> String {
    format!(
        "it is compressed with {program}: run `{program} -dc FILE | tombolo volume import VOLUME -`, with the same options"
    )
}

impl<'a> Decoder<'a> {
    fn new(compression: Compression, input: Input<'a>) -> io::Result<Self> {
        match compression {
            Compression::Gzip => Ok(Self::Gzip(Box::new(GzDecoder::new(input)))),
            Compression::Zstd => {
                let mut decoder = zstd::Decoder::with_buffer(input)?.single_frame();
                // The window of `zstd --long=31`. It only takes memory if the archive asks for it.
                decoder.window_log_max(31)?;
                Ok(Self::Zstd(decoder))
            }
        }
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Gzip(decoder) => decoder.read(buffer),
            Self::Zstd(decoder) => decoder.read(buffer),
        }
    }

    fn into_input(self) -> Input<'a> {
        match self {
            Self::Gzip(decoder) => decoder.into_inner(),
            Self::Zstd(decoder) => decoder.finish(),
        }
    }
}

impl Read for Streams<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(mut decoder) = self.decoder.take() {
            let result = decoder.read(buffer);
            if buffer.is_empty() || !matches!(result, Ok(0)) {
                self.decoder = Some(decoder);
                return result;
            }
            let mut input = decoder.into_input();
            if skip_zeros(&mut input)? {
                self.decoder = Some(Decoder::new(self.compression, input)?);
            }
        }
        Ok(0)
    }
}

/// Skips zeros, and returns whether anything follows them.
pub(super) fn skip_zeros(input: &mut dyn BufRead) -> io::Result<bool> {
    loop {
        let bytes = input.fill_buf()?;
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        if zeros == 0 {
            return Ok(!bytes.is_empty());
        }
        input.consume(zeros);
    }
}
