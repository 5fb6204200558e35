//! Copies blobs from other nodes: several pieces at once, each on a stream of its own, since a stream has a limited window.

use std::{io, ops::Range, sync::Arc, time::Duration};

use blob_store::{
    Copy, Piece, StoreError,
    manifest::{MAX_BYTES, Manifest},
};
use driver::Stream;
use futures::stream::{FuturesUnordered, StreamExt as _};
use kernel::{Digest, Key, NodeId, Span};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, LibraryAnswer, LibraryRequest, MAX_PIECE},
};
use tokio::{io::AsyncReadExt as _, sync::SemaphorePermit, time::timeout};

use super::{
    Library,
    client::{ask, broken},
    on_disk, refusal_of,
};

/// The most pieces under way at once.
pub(super) const STREAMS: usize = 8;
/// More pieces are under way if each arrives within this time, and fewer if it takes longer than `SLOW_PIECE`. After a crash,
/// unfinished pieces arrive again, which then takes seconds on any line.
const QUICK_PIECE: Span = Span::secs(2);
const SLOW_PIECE: Span = Span::secs(8);
/// Bytes that are written at once.
const BLOCK: usize = 1 << 20;
/// How long a partner may send nothing.
pub(super) const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// After this silence, another stream asks for the rest of a piece: the partner may have restarted, which the old connection
/// notices late.
const STALL: Duration = Duration::from_secs(2);
/// Pause between two looks for the end of a write.
const WRITE_PAUSE: Duration = Duration::from_millis(100);

/// The library of another node.
#[async_trait::async_trait]
pub(super) trait Source: Send + Sync {
    /// Opens a stream for requests.
    ///
    /// # Errors
    /// If the node can't be reached, or has no library.
    async fn open(&self) -> Result<Box<dyn Stream>, Refusal>;

    /// Waits until another piece may be requested, if the copies of several blobs share a limit.
    async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        None
    }
}

/// A supernode of a partner, or of this domain.
pub(super) struct Node<'a>(pub(super) &'a Library, pub(super) NodeId);

#[async_trait::async_trait]
impl Source for Node<'_> {
    async fn open(&self) -> Result<Box<dyn Stream>, Refusal> {
        Ok(Box::new(self.0.open(self.1).await?))
    }
}

impl Library {
    /// Copies a blob from the first node that has it.
    ///
    /// # Errors
    /// The last failure.
    pub(super) async fn copy_from(&self, nodes: &[NodeId], item: &ItemName, blob: Blob) -> Result<(), Refusal> {
        let mut result = Err(Refusal::new(Code::Unavailable, "no supernode that might have the file is connected"));
        for node in nodes {
            result = self.copy_blob(&Node(self, *node), None, item, blob).await.map(drop);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Copies a blob. After a failure, the next call continues. Returns whether a part of it was here before. With a
    /// `sender`, only the bytes that it has sent count.
    ///
    /// # Errors
    /// The first failure.
    pub(super) async fn copy_blob(
        &self,
        source: &dyn Source,
        sender: Option<Key>,
        item: &ItemName,
        blob: Blob,
    ) -> Result<bool, Refusal> {
        let store = self.0.store.for_sender(sender);
        let _lock = self.0.blob_locks.wait(store.copy_name(blob.digest)).await;
        let was_known = store.received(blob.digest) > 0;
        let mut finished = self.copy_rest(source, sender, item, blob).await?;
        // The earlier bytes may be the wrong ones, from another source.
        if was_known && matches!(finished, Err(StoreError::OtherContent { .. })) {
            finished = self.copy_rest(source, sender, item, blob).await?;
        }
        finished.map(|_| was_known).map_err(|error| refusal_of(&error))
    }

    /// Copies the missing pieces of a blob; returns the result of the store's check.
    async fn copy_rest(
        &self,
        source: &dyn Source,
        sender: Option<Key>,
        item: &ItemName,
        blob: Blob,
    ) -> Result<Result<blob_store::Blob, StoreError>, Refusal> {
        let copy = self.begin_copy(sender, blob).await?;
        let mut running = FuturesUnordered::new();
        let mut streams = 1_usize;
        loop {
            let free = streams.saturating_sub(running.len()) as u64;
            running.extend(copy.missing(free).into_iter().map(|piece| self.copy_piece(source, item, &copy, piece)));
            match running.next().await {
                Some(duration) => streams = next_streams(streams, duration?),
                // The last write of an interrupted copy keeps its pieces until it ends.
                None if copy.received() < blob.size => tokio::time::sleep(WRITE_PAUSE).await,
                None => break,
            }
        }
        let finished = Arc::clone(&copy);
        on_disk(move || Ok(finished.finish())).await
    }

    async fn copy_piece(
        &self,
        source: &dyn Source,
        item: &ItemName,
        copy: &Arc<Copy>,
        piece: Piece,
    ) -> Result<Span, Refusal> {
        let _turn = source.turn().await;
        let began = self.0.clock.read();
        let result = self.receive_piece(source, item, copy, piece).await;
        if result.is_err() {
            copy.release(piece);
        }
        result.map(|()| self.0.clock.read().since(began))
    }

    async fn receive_piece(
        &self,
        source: &dyn Source,
        item: &ItemName,
        copy: &Arc<Copy>,
        Piece { offset, length }: Piece,
    ) -> Result<(), Refusal> {
        let digest = copy.blob().digest;
        let end = offset + length;
        let mut stream = open_blob(source, item, digest, offset..end).await?;
        let mut at = offset;
        while at < end {
            let size = usize::try_from(end - at).unwrap_or(BLOCK).min(BLOCK);
            let mut block = vec![0; size];
            let mut filled = 0;
            let mut silence = Duration::ZERO;
            let mut is_new = false;
            while filled < size {
                match timeout(STALL, stream.read(&mut block[filled..])).await {
                    Ok(Ok(0)) => return Err(broken(&io::ErrorKind::UnexpectedEof.into())),
                    Ok(read) => {
                        filled += read.map_err(|error| broken(&error))?;
                        (silence, is_new) = (Duration::ZERO, false);
                    }
                    Err(_) => {
                        silence += STALL;
                        if silence >= SILENCE_TIMEOUT {
                            return Err(Code::Timeout.into());
                        }
                        if is_new {
                            continue;
                        }
                        let rest = open_blob(source, item, digest, at + filled as u64..end);
                        if let Ok(Ok(other)) = timeout(STALL, rest).await {
                            (stream, is_new) = (other, true);
                        }
                    }
                }
            }
            let target = Arc::clone(copy);
            on_disk(move || target.write(at, &block)).await?;
            at += size as u64;
        }
        Ok(())
    }

    /// Returns how many bytes of some blobs are here.
    pub fn stored_bytes(&self, blobs: &[Blob]) -> u64 {
        blobs.iter().map(|blob| self.0.store.received(blob.digest)).sum()
    }
}

/// Returns how many pieces may be under way after one has taken this long.
fn next_streams(streams: usize, duration: Span) -> usize {
    if duration <= QUICK_PIECE {
        (streams * 2).min(STREAMS)
    } else if duration > SLOW_PIECE {
        (streams / 2).max(1)
    } else {
        streams
    }
}

/// Opens a stream that delivers these bytes of a blob.
async fn open_blob(
    source: &dyn Source,
    item: &ItemName,
    digest: Digest,
    range: Range<u64>,
) -> Result<Box<dyn Stream>, Refusal> {
    let mut stream = source.open().await?;
    let from = range.start;
    let length = range.end - range.start;
    if ask(&mut stream, &LibraryRequest::Blob { item: item.clone(), digest, from, length }).await?
        != LibraryAnswer::Blob(length)
    {
        return Err(Refusal::new(Code::Malformed, "the partner's library sent an unexpected number of bytes"));
    }
    Ok(stream)
}

/// Receives a manifest, whose size may be unknown, and stores it.
///
/// # Errors
/// If the source doesn't have it, or sends another one.
pub(super) async fn receive_manifest(
    library: &Library,
    source: &dyn Source,
    item: &ItemName,
    digest: Digest,
) -> Result<Manifest, Refusal> {
    let bytes = fetch_manifest(source, item, digest).await?;
    let manifest = parse(&bytes)?;
    let store = library.0.store.clone();
    let now = library.0.clock.read();
    on_disk(move || store.add(bytes.as_slice(), now)).await?;
    Ok(manifest)
}

/// Returns the bytes of a manifest.
///
/// # Errors
/// If the source doesn't have it, or sends another one.
pub(super) async fn fetch_manifest(source: &dyn Source, item: &ItemName, digest: Digest) -> Result<Vec<u8>, Refusal> {
    let mut stream = source.open().await?;
    let request = LibraryRequest::Blob { item: item.clone(), digest, from: 0, length: MAX_PIECE };
    let LibraryAnswer::Blob(length) = ask(&mut stream, &request).await? else { return Err(Code::Malformed.into()) };
    let mut bytes = Vec::new();
    let mut received = stream.take(length.min(MAX_BYTES as u64));
    let receiving = timeout(SILENCE_TIMEOUT, received.read_to_end(&mut bytes)).await;
    receiving.map_err(|_| Refusal::from(Code::Timeout))?.map_err(|error| broken(&error))?;
    if Digest::of(&bytes) != digest {
        return Err(Refusal::new(Code::Malformed, "the manifest doesn't match its digest"));
    }
    Ok(bytes)
}

pub(super) fn parse(bytes: &[u8]) -> Result<Manifest, Refusal> {
    Manifest::parse(bytes).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_pieces_are_under_way_on_slow_lines() {
        let after = |durations: [u64; 5]| {
            durations.into_iter().fold(1, |streams, seconds| next_streams(streams, Span::secs(seconds)))
        };
        assert_eq!(after([1; 5]), STREAMS);
        assert_eq!(after([5; 5]), 1);
        assert_eq!(after([1, 1, 1, 5, 9]), 4);
        assert_eq!(after([1, 1, 16, 16, 16]), 1);
    }
}
