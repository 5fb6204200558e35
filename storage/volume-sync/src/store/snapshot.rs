//! The file of a snapshot: the format's version, the list of volumes, their pieces and an end marker, compressed with a checksum.

use std::{
    fs::File,
    io::{self, BufReader, BufWriter, Read as _, Seek as _},
    path::Path,
};

use crate::{
    Error, VolumeId, VolumeInfo,
    blocks::{COMPRESSION, Digest, Hash},
    frames,
    piece::Piece,
};

/// Version 1 only differs in the function of its digests.
const VERSION: u32 = 2;

pub(super) struct Snapshot {
    pub(super) volumes: Vec<VolumeInfo>,
    pub(super) hash: Hash,
    /// `None` at the end.
    input: Option<zstd::Decoder<'static, BufReader<File>>>,
}

/// The pieces of one volume, in a temporary file.
pub(super) struct Draft {
    pub(super) volume: VolumeInfo,
    pieces: BufWriter<File>,
}

impl Snapshot {
    pub(super) fn open(path: &Path) -> Result<Self, Error> {
        let mut input = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(Error::NotFound),
            opened => zstd::Decoder::new(opened?)?,
        };
        let hash = match frames::read(&mut input).or(Err(Error::Damaged))? {
            1 => Hash::Sha256,
            VERSION => Hash::Blake3,
            _ => return Err(Error::Failed("the snapshot was made by a later version: upgrade Tombolo".to_owned())),
        };
        Ok(Self { volumes: frames::read(&mut input).or(Err(Error::Damaged))?, hash, input: Some(input) })
    }

    pub(super) fn next(&mut self) -> Result<Option<(VolumeId, Piece)>, Error> {
        let Some(input) = &mut self.input else { return Ok(None) };
        let next: Option<(VolumeId, Piece)> = frames::read(input).or(Err(Error::Damaged))?;
        match &next {
            Some((_, piece)) => piece.check().or(Err(Error::Damaged))?,
            // The decoder compares the checksum at the end of its input.
            None if matches!(input.read(&mut [0]), Ok(0)) => self.input = None,
            None => return Err(Error::Damaged),
        }
        Ok(next)
    }

    /// Returns the next chunk that the store must have.
    pub(super) fn next_chunk(&mut self) -> Result<Option<Digest>, Error> {
        while let Some((_, piece)) = self.next()? {
            if let Some(span) = piece.span().filter(|span| !span.is_zero()) {
                return Ok(Some(span.digests.id()));
            }
        }
        Ok(None)
    }

    pub(super) fn write(file: &File, drafts: Vec<Draft>) -> io::Result<()> {
        let mut output = zstd::Encoder::new(file, COMPRESSION)?;
        output.include_checksum(true)?;
        frames::write(&mut output, &VERSION)?;
        frames::write(&mut output, &drafts.iter().map(|draft| draft.volume).collect::<Vec<_>>())?;
        for mut draft in drafts {
            draft.pieces.rewind()?;
            io::copy(draft.pieces.get_mut(), &mut output)?;
        }
        frames::write(&mut output, &None::<(VolumeId, Piece)>)?;
        output.finish().map(drop)
    }
}

impl Draft {
    pub(super) fn new(id: VolumeId, folder: &Path) -> io::Result<Self> {
        let pieces = BufWriter::new(tempfile::tempfile_in(folder)?);
        Ok(Self { volume: VolumeInfo { id, bytes: 0, is_incomplete: false }, pieces })
    }

    pub(super) fn push(&mut self, piece: &Piece) -> io::Result<()> {
        frames::write(&mut self.pieces, &Some((self.volume.id, piece)))
    }
}
