//! Carries out requests with a source or a sink. All of this blocks.

use crate::{
    Error, Listing, VolumeId, VolumeInfo,
    blocks::{BLOCK, Blocks, CHUNK, Mask},
    frames::MAX_ITEMS,
    piece::{Piece, RelativePath, Span},
    protocol::{MAX_BLOCKS, Reply, Request, Response, Scanned},
};

/// See [`Request`] for the methods of both traits.
pub(crate) trait Source: Send {
    fn list(&mut self) -> Result<Vec<VolumeInfo>, Error>;
    fn start_scan(&mut self, volume: VolumeId, below: RelativePath) -> Result<(), Error>;
    fn scan(&mut self, with_blocks: bool) -> Result<Option<Scanned>, Error>;
    fn read(&mut self, path: &RelativePath, span: &Span, mask: Mask) -> Result<Option<Blocks>, Error>;
}

pub(crate) trait Sink: Send {
    fn prepare(&mut self, volumes: Vec<(VolumeId, u64)>) -> Result<(), Error>;
    /// Returns whether it lacks all blocks.
    fn start_pass(&mut self, volume: VolumeId) -> Result<bool, Error>;
    fn offer(&mut self, piece: &Piece) -> Result<Mask, Error>;
    fn write(&mut self, piece: &Piece, span: &Span, blocks: Blocks) -> Result<(), Error>;
    fn end_pass(&mut self) -> Result<(), Error>;
    fn commit(&mut self) -> Result<(), Error>;

    // Only a folder needs the remaining methods, because a store never overwrites a snapshot before the commit.

    fn stage(&mut self, _volumes: Vec<(VolumeId, u64)>) -> Result<(), Error> {
        Err(Error::Protocol)
    }

    fn swap(&mut self) -> Result<(), Error> {
        Err(Error::Protocol)
    }

    fn discard(&mut self, _volume: VolumeId) -> Result<(), Error> {
        Err(Error::Protocol)
    }
}

pub(crate) struct Server {
    pub(crate) source: Option<Box<dyn Source>>,
    pub(crate) sink: Option<Box<dyn Sink>>,
}

impl Server {
    pub(crate) fn respond(&mut self, request: Request) -> Response {
        let source = self.source.as_mut().ok_or(Error::Protocol);
        let sink = self.sink.as_mut().ok_or(Error::ReadOnly);
        match request {
            // Only a provider's driver can pause, create or delete anything.
            Request::KeepAlive | Request::Pause | Request::Resume | Request::Declare(_) => {}
            Request::Delete(_) => return Err(Error::ReadOnly),
            Request::List => return Ok(Reply::Listing(Listing { volumes: source?.list()?, is_running: false })),
            Request::StartScan(volume, below) => source?.start_scan(volume, below)?,
            Request::Scan { with_blocks } => return scan(&mut **source?, with_blocks).map(Reply::Pieces),
            Request::Read(wanted) => {
                let source = source?;
                check_size(wanted.iter().map(|(_, mask)| *mask))?;
                let blocks = wanted.iter().map(|(piece, mask)| {
                    source.read(&piece.path, piece.checked_span()?, *mask).map_err(|error| error.at(&piece.path))
                });
                return blocks.collect::<Result<_, _>>().map(Reply::Blocks);
            }
            Request::Prepare(volumes) => sink?.prepare(volumes)?,
            Request::StartPass(volume) => {
                let is_empty = sink?.start_pass(volume)?;
                return Ok(if is_empty { Reply::Empty } else { Reply::Done });
            }
            Request::Offer(pieces) => {
                let sink = sink?;
                check_size(pieces.iter().filter_map(|(_, blocks)| Some(blocks.as_ref()?.mask)))?;
                let masks = pieces
                    .into_iter()
                    .map(|(piece, blocks)| offer(&mut **sink, &piece, blocks).map_err(|error| error.at(&piece.path)));
                return masks.collect::<Result<_, _>>().map(Reply::Missing);
            }
            Request::Write(changes) => {
                let sink = sink?;
                check_size(changes.iter().map(|(_, blocks)| blocks.mask))?;
                for (piece, blocks) in changes {
                    let span = piece.checked_span()?;
                    if blocks.digests.count() != span.digests.count() {
                        return Err(Error::Protocol);
                    }
                    sink.write(&piece, span, blocks).map_err(|error| error.at(&piece.path))?;
                }
            }
            Request::EndPass => sink?.end_pass()?,
            Request::Commit => sink?.commit()?,
            Request::Stage(volumes) => sink?.stage(volumes)?,
            Request::Swap => sink?.swap()?,
            Request::Discard(volume) => sink?.discard(volume)?,
        }
        Ok(Reply::Done)
    }
}

/// Returns as many pieces as fit into one message.
fn scan(source: &mut dyn Source, with_blocks: bool) -> Result<Vec<Scanned>, Error> {
    const BLOCKS_OF_CHUNK: u32 = CHUNK as u32 / BLOCK as u32;
    let mut pieces = Vec::new();
    let mut count = 0;
    while pieces.len() < MAX_ITEMS && count + BLOCKS_OF_CHUNK <= MAX_BLOCKS {
        let Some((piece, blocks)) = source.scan(with_blocks)? else { break };
        count += blocks.as_ref().map_or(0, |blocks| blocks.mask.count());
        pieces.push((piece, blocks));
    }
    Ok(pieces)
}

/// Offers a piece, and writes its blocks if they are exactly what the sink lacks.
fn offer(sink: &mut dyn Sink, piece: &Piece, blocks: Option<Blocks>) -> Result<Mask, Error> {
    let missing = sink.offer(piece)?;
    let Some(blocks) = blocks.filter(|blocks| blocks.mask == missing && missing.count() > 0) else {
        return Ok(missing);
    };
    let span = piece.checked_span()?;
    if blocks.digests != span.digests {
        return Err(Error::Protocol);
    }
    sink.write(piece, span, blocks)?;
    Ok(Mask::default())
}

fn check_size(masks: impl Iterator<Item = Mask>) -> Result<(), Error> {
    if masks.map(Mask::count).sum::<u32>() > MAX_BLOCKS { Err(Error::Protocol) } else { Ok(()) }
}
