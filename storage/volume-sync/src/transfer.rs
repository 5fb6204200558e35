//! The copy: makes the volumes of a sink equal to those of a source.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures::{
    StreamExt as _, TryStreamExt as _,
    future::{BoxFuture, ready},
    stream,
};
use rear_proto::wire::codec;
use sha2::{Digest as _, Sha256};

use crate::{
    Error, Listing, Summary, VolumeId, Volumes,
    blocks::{BLOCK, Blocks, Mask},
    outline::Outline,
    piece::{Piece, RelativePath, Span},
    protocol::{MAX_BLOCKS, Reply, Request, Scanned},
};

/// The requests in flight at each of a pass's four stages: up to 80 MiB/s with a round trip of 100 ms.
const WINDOW: usize = 8;
/// The most passes while the source runs. Later ones gain little.
const MAX_LIVE_PASSES: usize = 5;
/// The most passes if the source runs and can't be paused. A workload that writes during all of them probably never rests.
const MAX_UNPAUSED_PASSES: usize = 8;
/// Sending this many bytes takes too little time for another pass to be worthwhile.
const FEW_BYTES: u64 = 8 << 20;

/// After a failure, connect again before the next attempt.
pub struct Transfer<'a> {
    pub source: &'a Volumes,
    pub sink: &'a Volumes,
    /// The id of each volume in the source, and in the sink.
    pub volumes: &'a [(VolumeId, VolumeId)],
    pub progress: &'a Progress,
}

/// All numbers are bytes before compression.
#[derive(Debug, Default)]
pub struct Progress {
    /// An estimate of the size of all volumes.
    pub total: AtomicU64,
    /// Starts from zero in each pass.
    pub compared: AtomicU64,
    pub sent: AtomicU64,
}

#[derive(Default)]
struct Pass {
    summary: Summary,
    /// Whether a file has changed between its scan and the reading of its blocks.
    is_torn: bool,
    /// The digest of all pieces.
    scanned: Sha256,
}

type Wanted = Vec<(Piece, Mask)>;

impl Transfer<'_> {
    /// Copies while the source runs, so that [`run`](Self::run) has little left to send. The sink stays incomplete.
    pub fn precopy(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.prepare(&self.source.list().await?).await?;
            self.converge().await
        })
    }

    /// Copies all volumes as they are at one moment, and commits them. A running source is paused for the last pass, or must rest by itself.
    pub fn run(&self) -> BoxFuture<'_, Result<Summary, Error>> {
        Box::pin(async move {
            let (listing, can_pause) = self.source.survey().await?;
            self.prepare(&listing).await?;
            let pass = if can_pause { self.pass_in_pause(&listing).await? } else { self.quiet_pass().await? };
            self.sink.call(Request::Commit).await?;
            Ok(pass.summary)
        })
    }

    async fn pass_in_pause(&self, listing: &Listing) -> Result<Pass, Error> {
        if listing.is_running {
            self.converge().await?;
        }
        self.source.call(Request::Pause).await?;
        let pass = self.pass().await;
        let resumed = self.source.call(Request::Resume).await;
        let pass = pass?;
        resumed?;
        if pass.is_torn { Err(Error::Changed) } else { Ok(pass) }
    }

    /// Repeats passes until two in a row find the same contents and times. All files were like that at the moment between them.
    async fn quiet_pass(&self) -> Result<Pass, Error> {
        let mut previous = None;
        for _ in 0..MAX_UNPAUSED_PASSES {
            let pass = self.pass().await?;
            let found = pass.scanned.clone().finalize();
            if previous.replace(found) == Some(found) && !pass.is_torn {
                return Ok(pass);
            }
        }
        Err(Error::CannotPause)
    }

    /// Checks the source before the sink is touched.
    async fn prepare(&self, listing: &Listing) -> Result<(), Error> {
        let mut sizes = Vec::new();
        for (from, to) in self.volumes {
            sizes.push((*to, listing.readable(*from)?.bytes));
        }
        self.progress.total.store(sizes.iter().map(|(_, bytes)| *bytes).fold(0, u64::saturating_add), Relaxed);
        let announce = if self.sink.is_staged { Request::Stage } else { Request::Prepare };
        match self.sink.call(announce(sizes.clone())).await {
            Err(Error::Undeclared) => {
                self.sink.call(Request::Declare(self.sink.sizes.clone())).await?;
                self.sink.call(announce(sizes)).await.map(drop)
            }
            response => response.map(drop),
        }
    }

    /// Repeats passes for as long as they get clearly shorter.
    async fn converge(&self) -> Result<(), Error> {
        let mut previous = u64::MAX;
        for _ in 0..MAX_LIVE_PASSES {
            let before = self.progress.sent.load(Relaxed);
            self.pass().await?;
            let sent = self.progress.sent.load(Relaxed).saturating_sub(before);
            if sent < FEW_BYTES || sent > previous / 4 * 3 {
                break;
            }
            previous = sent;
        }
        Ok(())
    }

    async fn pass(&self) -> Result<Pass, Error> {
        let mut pass = Pass::default();
        for (from, to) in self.volumes {
            let scan = self.source.call(Request::StartScan(*from, RelativePath::new(&self.source.below)?));
            let (_, started) = tokio::try_join!(scan, self.sink.call(Request::StartPass(*to)))?;
            self.send_differences(&mut pass, matches!(started, Reply::Empty)).await?;
            self.sink.call(Request::EndPass).await?;
        }
        Ok(pass)
    }

    /// A sink that `is_empty` gets the blocks along with their pieces, so it has nothing to ask for.
    async fn send_differences(&self, pass: &mut Pass, is_empty: bool) -> Result<(), Error> {
        let mut outline = Outline::default();
        outline.summary = pass.summary.clone();
        stream::repeat_with(|| self.source.call(Request::Scan { with_blocks: is_empty }))
            .buffered(WINDOW)
            .map(|response| self.check(response?, &mut outline))
            .inspect_ok(|pieces| pieces.iter().for_each(|(piece, _)| pass.scanned.update(codec::encode(piece))))
            .try_take_while(|pieces| ready(Ok(!pieces.is_empty())))
            .boxed()
            .map_ok(|pieces| self.offer(pieces))
            .try_buffered(WINDOW)
            .map_ok(|wanted| stream::iter(batches(wanted)).map(Ok))
            .try_flatten()
            .map_ok(|wanted| self.read(wanted))
            .try_buffered(WINDOW)
            .map_ok(|(changes, is_torn)| {
                pass.is_torn |= is_torn;
                self.sink.call(Request::Write(changes))
            })
            .try_buffered(WINDOW)
            .boxed()
            .try_for_each(|_| ready(Ok(())))
            .await?;
        pass.summary = outline.finish()?;
        Ok(())
    }

    fn check(&self, reply: Reply, outline: &mut Outline) -> Result<Vec<Scanned>, Error> {
        let Reply::Pieces(mut pieces) = reply else { return Err(Error::Protocol) };
        for (piece, _) in &mut pieces {
            if let Some((user, group)) = self.source.owner {
                piece.attributes.user = user;
                piece.attributes.group = group;
            }
            outline.add(piece)?;
        }
        self.progress.compared.store(outline.summary.bytes, Relaxed);
        Ok(pieces)
    }

    fn offer(&self, scanned: Vec<Scanned>) -> impl Future<Output = Result<Wanted, Error>> {
        let pieces: Vec<_> = scanned.iter().map(|(piece, _)| piece.clone()).collect();
        let sizes = scanned.iter().filter_map(|(piece, blocks)| Some(bytes_of(piece.span()?, blocks.as_ref()?.mask)));
        let pushed = sizes.sum();
        let response = self.sink.call(Request::Offer(scanned));
        async move {
            let Reply::Missing(masks) = response.await? else { return Err(Error::Protocol) };
            self.progress.sent.fetch_add(pushed, Relaxed);
            Ok(paired(pieces, masks)?.filter(|(_, mask)| mask.count() > 0).collect())
        }
    }

    /// Returns the blocks, and whether any differ from their scan.
    async fn read(&self, wanted: Wanted) -> Result<(Vec<(Piece, Blocks)>, bool), Error> {
        let reply = self.source.call(Request::Read(wanted.clone())).await?;
        let Reply::Blocks(found) = reply else { return Err(Error::Protocol) };
        let mut changes = Vec::new();
        let mut is_torn = false;
        for ((piece, mask), blocks) in paired(wanted, found)? {
            let span = piece.checked_span()?;
            let blocks = blocks.filter(|blocks| blocks.mask == mask);
            is_torn |= blocks.as_ref().is_none_or(|blocks| blocks.digests != span.digests);
            self.progress.sent.fetch_add(bytes_of(span, mask), Relaxed);
            changes.extend(blocks.map(|blocks| (piece, blocks)));
        }
        Ok((changes, is_torn))
    }
}

fn bytes_of(span: &Span, mask: Mask) -> u64 {
    span.length().min(u64::from(mask.count()) * BLOCK as u64)
}

fn paired<A, B>(asked: Vec<A>, answers: Vec<B>) -> Result<impl Iterator<Item = (A, B)>, Error> {
    if asked.len() == answers.len() { Ok(asked.into_iter().zip(answers)) } else { Err(Error::Protocol) }
}

/// Splits a list into requests of at most [`MAX_BLOCKS`].
fn batches(wanted: Wanted) -> Vec<Wanted> {
    let mut batches: Vec<Wanted> = Vec::new();
    let mut blocks = 0;
    for (piece, mask) in wanted {
        blocks += mask.count();
        if let Some(batch) = batches.last_mut().filter(|_| blocks <= MAX_BLOCKS) {
            batch.push((piece, mask));
        } else {
            blocks = mask.count();
            batches.push(vec![(piece, mask)]);
        }
    }
    batches
}
