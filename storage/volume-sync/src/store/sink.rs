//! Writes a snapshot. Unless the store is temporary, it gets its name only when all of its data has been read back and is on the disk.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use tempfile::NamedTempFile;

use super::{
    chunks::{Chunks, Header},
    snapshot::{Draft, Snapshot},
};
use crate::{
    Error, VolumeId,
    blocks::{Blocks, Hash, Mask},
    outline::space_of,
    piece::{KnownChunks, Piece, Span},
    server::Sink,
};

/// Its caller checks that the pieces form a tree.
pub(super) struct StoreSink {
    chunks: Chunks,
    path: PathBuf,
    /// The latest chunk at each place, from an earlier pass or the newest snapshot.
    bases: BTreeMap<VolumeId, KnownChunks>,
    /// The volumes to write, each with its latest finished pass.
    prepared: BTreeMap<VolumeId, Option<Draft>>,
    pass: Option<Draft>,
}

impl StoreSink {
    pub(super) const fn new(chunks: Chunks, path: PathBuf) -> Self {
        Self { chunks, path, bases: BTreeMap::new(), prepared: BTreeMap::new(), pass: None }
    }

    fn load_bases(&mut self) -> Option<()> {
        let snapshots = fs::read_dir(self.path.parent()?).ok()?.flatten();
        let newest = snapshots.max_by_key(|entry| entry.metadata().and_then(|metadata| metadata.modified()).ok())?;
        let mut snapshot = Snapshot::open(&newest.path()).ok().filter(|snapshot| snapshot.hash == Hash::Blake3)?;
        while let Some((volume, piece)) = snapshot.next().ok()? {
            // A base must not appear between the offer of a chunk and its blocks.
            if let Some(span) = piece.span().filter(|span| self.chunks.has(span.digests.id())) {
                self.bases.entry(volume).or_default().insert(&piece.path, span, span.digests.id());
            }
        }
        Some(())
    }

    /// Checks every chunk, even after a damaged one, so that the next copy can repair them all.
    fn verify(&self, snapshot: &Path) -> Result<(), Error> {
        let mut snapshot = Snapshot::open(snapshot)?;
        let mut verified = Ok(());
        while let Some(id) = snapshot.next_chunk()? {
            verified = verified.and(self.chunks.load_or_discard(id).map(drop));
        }
        verified
    }

    fn bases(&mut self) -> Result<&mut KnownChunks, Error> {
        Ok(self.bases.entry(self.pass.as_ref().ok_or(Error::Protocol)?.volume.id).or_default())
    }

    fn base(&mut self, piece: &Piece, span: &Span) -> Result<Option<Header>, Error> {
        Ok(self.bases()?.get(&piece.path, span).and_then(|id| self.chunks.header(id)))
    }
}

impl Sink for StoreSink {
    fn prepare(&mut self, volumes: Vec<(VolumeId, u64)>) -> Result<(), Error> {
        if self.bases.is_empty() {
            // Without them, the copy only takes longer.
            self.load_bases();
        }
        self.prepared = volumes.into_iter().map(|(id, _)| (id, None)).collect();
        Ok(())
    }

    fn start_pass(&mut self, volume: VolumeId) -> Result<bool, Error> {
        let is_empty = self.chunks.is_empty()?;
        self.pass = Some(Draft::new(volume, &self.chunks.folder)?);
        Ok(is_empty)
    }

    fn offer(&mut self, piece: &Piece) -> Result<Mask, Error> {
        self.chunks.check_space()?;
        let draft = self.pass.as_mut().ok_or(Error::Protocol)?;
        draft.push(piece)?;
        draft.volume.bytes += space_of(piece);
        let Some(span) = piece.span().filter(|span| !span.is_zero()) else { return Ok(Mask::default()) };
        let id = span.digests.id();
        if self.chunks.has(id) {
            self.bases()?.insert(&piece.path, span, id);
            return Ok(Mask::default());
        }
        if self.chunks.originals.load(&piece.path, &(span.start..span.end), id).is_some() {
            return Ok(Mask::default());
        }
        Ok(span.digests.missing_in(&self.base(piece, span)?.map(|base| base.digests).unwrap_or_default()))
    }

    fn write(&mut self, piece: &Piece, span: &Span, blocks: Blocks) -> Result<(), Error> {
        let id = blocks.digests.id();
        let base = self.base(piece, span)?;
        self.chunks.add(blocks, base)?;
        self.bases()?.insert(&piece.path, span, id);
        Ok(())
    }

    fn end_pass(&mut self) -> Result<(), Error> {
        let draft = self.pass.take().ok_or(Error::Protocol)?;
        self.prepared.insert(draft.volume.id, Some(draft));
        Ok(())
    }

    fn commit(&mut self) -> Result<(), Error> {
        let drafts = std::mem::take(&mut self.prepared).into_values().collect::<Option<_>>().ok_or(Error::Protocol)?;
        let file = NamedTempFile::new_in(&self.chunks.folder)?;
        Snapshot::write(file.as_file(), drafts)?;
        if !self.chunks.are_temporary {
            self.verify(file.path())?;
            system::files::sync_file_system(file.as_file())?;
        }
        file.persist(&self.path).map_err(io::Error::from)?;
        Ok(durable::atomic::sync_parent(&self.path)?)
    }
}
