//! Writes a volume straight into a tar file, without a temporary copy.
//!
//! The order and the sizes of the entries decide where each block goes. A repeated copy keeps the blocks that are already in their
//! places, so it resumes. One entry that has grown moves all later ones, so a volume that is changing should go through a store.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{Seek as _, SeekFrom},
    os::unix::fs::FileExt as _,
    path::PathBuf,
};

use crate::{
    Error, VolumeId,
    blocks::{Blocks, Mask},
    contents,
    piece::{Piece, Span},
    server::Sink,
    tar_headers::{RECORD, headers},
};

/// Its caller checks that the pieces form a tree.
pub(crate) struct TarSink {
    file: File,
    pass: Pass,
}

#[derive(Default)]
struct Pass {
    /// The length of what an earlier pass or attempt has left in the file.
    old_length: u64,
    /// Where the content of the current entry begins, and where the next entry does.
    content: u64,
    end: u64,
    /// Where each chunk goes whose blocks have been asked for, by its path and its offset there.
    awaited: BTreeMap<(PathBuf, u64), u64>,
}

impl TarSink {
    pub(crate) fn new(file: File) -> Self {
        Self { file, pass: Pass::default() }
    }

    fn begin_entry(&mut self, piece: &Piece) -> Result<(), Error> {
        let size = piece.span().map_or(0, |span| span.file_size);
        let headers = headers(piece, size, &[])?;
        self.file.write_all_at(&headers, self.pass.end)?;
        self.pass.content = self.pass.end + headers.len() as u64;
        self.pass.end = self.pass.content + size.next_multiple_of(RECORD);
        self.clear(self.pass.content + size, self.pass.end)
    }

    /// Fills a range with zeros, unless it has never been written.
    fn clear(&self, start: u64, end: u64) -> Result<(), Error> {
        let end = end.min(self.pass.old_length);
        if start < end {
            contents::clear(&self.file, start, end)?;
        }
        Ok(())
    }
}

impl Sink for TarSink {
    fn prepare(&mut self, _volumes: Vec<(VolumeId, u64)>) -> Result<(), Error> {
        Ok(())
    }

    fn start_pass(&mut self, _volume: VolumeId) -> Result<bool, Error> {
        self.pass = Pass { old_length: self.file.metadata()?.len(), ..Pass::default() };
        Ok(self.pass.old_length == 0)
    }

    fn offer(&mut self, piece: &Piece) -> Result<Mask, Error> {
        if piece.span().is_none_or(|span| span.start == 0) {
            self.begin_entry(piece)?;
        }
        let Some(span) = piece.span() else { return Ok(Mask::default()) };
        let start = self.pass.content + span.start;
        let missing = if span.is_zero() {
            self.clear(start, start + span.length())?;
            Mask::default()
        } else if start < self.pass.old_length {
            span.digests.missing_in(&contents::digests(&self.file, start, span.length())?)
        } else {
            span.digests.non_zero()
        };
        if missing.count() > 0 {
            self.pass.awaited.insert((piece.path.to_path_buf(), span.start), start);
        }
        Ok(missing)
    }

    fn write(&mut self, piece: &Piece, span: &Span, blocks: Blocks) -> Result<(), Error> {
        let start = self.pass.awaited.remove(&(piece.path.to_path_buf(), span.start)).ok_or(Error::Protocol)?;
        contents::write(&self.file, start, span.length(), &blocks)
    }

    fn end_pass(&mut self) -> Result<(), Error> {
        Ok(())
    }

    fn commit(&mut self) -> Result<(), Error> {
        if !self.pass.awaited.is_empty() {
            return Err(Error::Protocol);
        }
        self.file.set_len(self.pass.end)?;
        self.file.seek(SeekFrom::End(0))?;
        Ok(archive::write_end(&mut self.file)?)
    }
}
