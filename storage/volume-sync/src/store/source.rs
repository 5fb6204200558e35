//! Reads a snapshot.

use std::{
    collections::BTreeMap,
    ops::Range,
    path::{Path, PathBuf},
};

use super::{chunks::Chunks, snapshot::Snapshot};
use crate::{
    Error, VolumeId, VolumeInfo,
    blocks::{Blocks, Digest, Digests, Hash, Mask},
    piece::{Kind, RelativePath, Span},
    protocol::Scanned,
    server::Source,
};

pub(super) struct StoreSource {
    chunks: Chunks,
    path: PathBuf,
    scan: Option<(VolumeId, Snapshot)>,
    /// The ids under which a snapshot with SHA-256 has stored the scanned chunks.
    sha256_ids: BTreeMap<Digest, Digest>,
}

impl StoreSource {
    pub(super) const fn new(chunks: Chunks, path: PathBuf) -> Self {
        Self { chunks, path, scan: None, sha256_ids: BTreeMap::new() }
    }

    /// Returns the verified content of a scanned chunk, which is a range of a file.
    pub(super) fn load(&self, path: &Path, range: &Range<u64>, id: Digest) -> Result<Vec<u8>, Error> {
        let Chunks { archive, originals, .. } = &self.chunks;
        if let Some(loaded) = archive.as_ref().and_then(|archive| archive.load(id, range.end - range.start)) {
            return loaded;
        }
        let (stored, hash) = self.sha256_ids.get(&id).map_or((id, Hash::Blake3), |stored| (*stored, Hash::Sha256));
        match self.chunks.load(stored, hash) {
            Err(Error::Damaged) if originals.0.is_some() => originals.load(path, range, id).ok_or(Error::Changed),
            loaded => loaded,
        }
    }

    fn select(&self, path: &Path, span: &Span, mask: Mask) -> Result<Blocks, Error> {
        Blocks::select(span.digests.clone(), mask, &self.load(path, &(span.start..span.end), span.digests.id())?)
    }
}

impl Source for StoreSource {
    fn list(&mut self) -> Result<Vec<VolumeInfo>, Error> {
        let mut snapshot = Snapshot::open(&self.path)?;
        while !self.chunks.are_temporary
            && let Some(id) = snapshot.next_chunk()?
        {
            self.chunks.load(id, snapshot.hash)?;
        }
        Ok(snapshot.volumes)
    }

    fn start_scan(&mut self, volume: VolumeId, _below: RelativePath) -> Result<(), Error> {
        let snapshot = Snapshot::open(&self.path)?;
        snapshot.volumes.iter().find(|known| known.id == volume).ok_or(Error::NotFound)?;
        self.scan = Some((volume, snapshot));
        Ok(())
    }

    fn scan(&mut self, with_blocks: bool) -> Result<Option<Scanned>, Error> {
        let (wanted, snapshot) = self.scan.as_mut().ok_or(Error::Protocol)?;
        let mut piece = loop {
            match snapshot.next()? {
                Some((volume, piece)) if volume == *wanted => break piece,
                Some(_) => {}
                None => return Ok(None),
            }
        };
        let mut blocks = None;
        if let Kind::File(span) = &mut piece.kind
            && !span.is_zero()
        {
            if snapshot.hash == Hash::Sha256 {
                let stored = span.digests.id();
                span.digests = Digests::of(&self.chunks.load(stored, Hash::Sha256)?);
                self.sha256_ids.insert(span.digests.id(), stored);
            }
            if with_blocks {
                blocks = Some(self.select(&piece.path, span, span.digests.non_zero())?);
            }
        }
        Ok(Some((piece, blocks)))
    }

    fn read(&mut self, path: &RelativePath, span: &Span, mask: Mask) -> Result<Option<Blocks>, Error> {
        self.select(path, span, mask).map(Some)
    }
}
