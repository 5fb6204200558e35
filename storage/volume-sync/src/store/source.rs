//! Reads a snapshot.

use std::path::PathBuf;

use super::{chunks::Chunks, snapshot::Snapshot};
use crate::{
    Error, VolumeId, VolumeInfo,
    blocks::{Blocks, Mask},
    piece::{Piece, RelativePath, Span},
    server::Source,
};

pub(super) struct StoreSource {
    pub(super) chunks: Chunks,
    path: PathBuf,
    scan: Option<(VolumeId, Snapshot)>,
}

impl StoreSource {
    pub(super) const fn new(chunks: Chunks, path: PathBuf) -> Self {
        Self { chunks, path, scan: None }
    }
}

impl Source for StoreSource {
    fn list(&mut self) -> Result<Vec<VolumeInfo>, Error> {
        let mut snapshot = Snapshot::open(&self.path)?;
        while !self.chunks.are_temporary
            && let Some(id) = snapshot.next_chunk()?
        {
            self.chunks.load(id)?;
        }
        Ok(snapshot.volumes)
    }

    fn start_scan(&mut self, volume: VolumeId, _below: RelativePath) -> Result<(), Error> {
        let snapshot = Snapshot::open(&self.path)?;
        snapshot.volumes.iter().find(|known| known.id == volume).ok_or(Error::NotFound)?;
        self.scan = Some((volume, snapshot));
        Ok(())
    }

    fn scan(&mut self) -> Result<Option<Piece>, Error> {
        let (wanted, snapshot) = self.scan.as_mut().ok_or(Error::Protocol)?;
        while let Some((volume, piece)) = snapshot.next()? {
            if volume == *wanted {
                return Ok(Some(piece));
            }
        }
        Ok(None)
    }

    fn read(&mut self, _path: &RelativePath, span: &Span, mask: Mask) -> Result<Option<Blocks>, Error> {
        Blocks::select(span.digests.clone(), mask, &self.chunks.load(span.digests.id())?).map(Some)
    }
}
