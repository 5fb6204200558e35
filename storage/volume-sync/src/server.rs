//! Carries out requests with a source or a sink. All of this blocks.

use crate::{
    Error, Listing, VolumeId, VolumeInfo,
    blocks::{Blocks, Mask},
    frames::MAX_ITEMS,
    piece::{Piece, RelativePath, Span},
    protocol::{MAX_BLOCKS, Reply, Request, Response},
};

/// See [`Request`] for the methods of both traits.
pub(crate) trait Source: Send {
    fn list(&mut self) -> Result<Vec<VolumeInfo>, Error>;
    fn start_scan(&mut self, volume: VolumeId, below: RelativePath) -> Result<(), Error>;
    fn scan(&mut self) -> Result<Option<Piece>, Error>;
    fn read(&mut self, path: &RelativePath, span: &Span, mask: Mask) -> Result<Option<Blocks>, Error>;
}

pub(crate) trait Sink: Send {
    fn prepare(&mut self, volumes: Vec<(VolumeId, u64)>) -> Result<(), Error>;
    fn start_pass(&mut self, volume: VolumeId) -> Result<(), Error>;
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
    pub(crate) source: Box<dyn Source>,
    pub(crate) sink: Option<Box<dyn Sink>>,
}

impl Server {
    pub(crate) fn respond(&mut self, request: Request) -> Response {
        let source = &mut self.source;
        let sink = self.sink.as_mut().ok_or(Error::ReadOnly);
        match request {
            // Only a provider's driver can pause, create or delete anything.
            Request::KeepAlive | Request::Pause | Request::Resume | Request::Declare(_) => {}
            Request::Delete(_) => return Err(Error::ReadOnly),
            Request::List => return Ok(Reply::Listing(Listing { volumes: source.list()?, is_running: false })),
            Request::StartScan(volume, below) => source.start_scan(volume, below)?,
            Request::Scan => {
                let pieces = std::iter::from_fn(|| source.scan().transpose()).take(MAX_ITEMS);
                return pieces.collect::<Result<_, _>>().map(Reply::Pieces);
            }
            Request::Read(wanted) => {
                check_size(wanted.iter().map(|(_, mask)| *mask))?;
                let blocks = wanted.iter().map(|(piece, mask)| {
                    source.read(&piece.path, piece.checked_span()?, *mask).map_err(|error| error.at(&piece.path))
                });
                return blocks.collect::<Result<_, _>>().map(Reply::Blocks);
            }
            Request::Prepare(volumes) => sink?.prepare(volumes)?,
            Request::StartPass(volume) => sink?.start_pass(volume)?,
            Request::Offer(pieces) => {
                let sink = sink?;
                let masks = pieces.iter().map(|piece| sink.offer(piece).map_err(|error| error.at(&piece.path)));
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

fn check_size(masks: impl Iterator<Item = Mask>) -> Result<(), Error> {
    if masks.map(Mask::count).sum::<u32>() > MAX_BLOCKS { Err(Error::Protocol) } else { Ok(()) }
}
