//! Copies an archive from a worker to the disk, and verifies it.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::Path,
    sync::Arc,
    time::Duration,
};

use futures::StreamExt as _;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _, BufWriter},
    task::spawn_blocking,
    time::{sleep, timeout},
};
use worker::{
    archive::Hashing,
    messages::{Call, Overlap, Packed},
};

use crate::{
    calls::{PAUSE_TIMEOUT, PIECE, Worker},
    checkpoints::Version,
    download,
    live::Spool,
    streams::{self, BLOCK},
};

/// How long to wait before resuming an interrupted transfer.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The worker no longer has an archive when so many requests in a row bring no byte of it.
const EMPTY_RESPONSES: u32 = 3;
/// Enough bytes for the headers before a stream.
const HEADERS: u64 = 8 * BLOCK;
/// Less live output arrives sooner than the responses to two further requests.
const MIN_SPOOL: u64 = 64 << 10;

/// The parts of a result that have arrived with its checkpoint.
pub(crate) struct Known {
    pub(crate) checkpoint: Arc<Version>,
    pub(crate) overlaps: Vec<Overlap>,
}

/// A partly downloaded archive, with a running digest.
struct Part {
    file: BufWriter<tokio::fs::File>,
    hashing: Hashing<io::Sink>,
}

impl Worker {
    /// Copies an archive to `path`, resuming an earlier copy if there is one, and then moves it to `whole`. Returns `false` if the
    /// worker no longer has it, or has sent other bytes.
    ///
    /// # Errors
    /// If this node's disk fails.
    pub(crate) async fn fetch(
        &self,
        id: u64,
        archive: Packed,
        path: &Path,
        whole: &Path,
        mut known: Option<&Known>,
    ) -> io::Result<bool> {
        let mut spool = self.live.take(id).await.filter(|spool| spool.size() >= MIN_SPOOL);
        loop {
            let mut part = Part::open(path).await?;
            let has_earlier_bytes = part.size() > 0 || spool.is_some() || known.is_some();
            if let Some(spool) = spool.take() {
                self.receive_around(id, archive, spool, path, &mut part).await?;
            }
            if let Some(known) = known.take() {
                self.receive_between(id, archive, known, &mut part).await?;
            }
            self.receive(id, archive.size, &mut part).await?;
            let is_complete = part.size() >= archive.size;
            let is_kept = part.keep(path, whole, archive).await?;
            // Earlier bytes can be wrong without a fault of the worker: a task may overwrite its output.
            if is_kept || !is_complete || !has_earlier_bytes {
                return Ok(is_kept);
            }
        }
    }

    /// Continues an archive beyond the live output that is here, and takes those bytes from the spool.
    async fn receive_around(
        &self,
        id: u64,
        archive: Packed,
        spool: Spool,
        path: &Path,
        part: &mut Part,
    ) -> io::Result<()> {
        let mut next_member = 0_u64;
        for (stream, (file, length)) in spool.streams.into_iter().enumerate() {
            self.receive(id, next_member.saturating_add(HEADERS).min(archive.size), part).await?;
            part.file.flush().await?;
            let path = path.to_owned();
            let extents = spawn_blocking(move || streams::extents(File::open(path)?)).await?.unwrap_or_default();
            let extent = &extents[stream];
            let known_end = extent.start.saturating_add(length).min(extent.end).min(archive.size);
            if (extent.start..known_end).contains(&part.size()) {
                let mut file = tokio::fs::File::from_std(file);
                file.seek(io::SeekFrom::Start(part.size() - extent.start)).await?;
                part.append(file.take(known_end - part.size())).await?;
            }
            next_member = extent.end.min(archive.size).next_multiple_of(BLOCK);
        }
        Ok(())
    }

    /// Continues an archive up to the last of its files that the checkpoint has, and takes those from there.
    async fn receive_between(&self, id: u64, archive: Packed, known: &Known, part: &mut Part) -> io::Result<()> {
        for overlap in &known.overlaps {
            self.receive(id, overlap.result.min(archive.size), part).await?;
            let end = overlap.result.saturating_add(overlap.length).min(archive.size);
            if !(overlap.result..end).contains(&part.size()) {
                continue;
            }
            let start = overlap.checkpoint.saturating_add(part.size() - overlap.result);
            let range = start..start.saturating_add(end - part.size());
            let checkpoint = Arc::clone(&known.checkpoint);
            let mut pieces = download::stream(move |to| checkpoint.tree.copy(range, to));
            // The worker sends what can't be read here.
            while let Some(Ok(piece)) = pieces.next().await {
                part.write(&piece).await?;
            }
        }
        Ok(())
    }

    /// Continues an archive up to an offset, unless the worker no longer has it.
    async fn receive(&self, id: u64, until: u64, part: &mut Part) -> io::Result<()> {
        let mut empty_responses = 0;
        while part.size() < until && empty_responses < EMPTY_RESPONSES {
            let from = part.size();
            if let Ok(stream) = self.call(Call::Fetch { id, from, until: Some(until) }).await {
                let has_ended = part.append(stream.take(until - from)).await?;
                if has_ended {
                    empty_responses = if part.size() == from { empty_responses + 1 } else { 0 };
                }
            }
            if part.size() < until {
                sleep(RETRY_PAUSE).await;
            }
        }
        Ok(())
    }
}

impl Part {
    async fn open(path: &Path) -> io::Result<Self> {
        let path = path.to_owned();
        let opening = move || {
            // In append mode, the last write of a cancelled copy could land behind the bytes that are hashed here.
            let file = File::options().create(true).truncate(false).read(true).write(true).open(path)?;
            let mut hashing = Hashing::new(io::sink());
            io::copy(&mut io::BufReader::with_capacity(PIECE, &file), &mut hashing)?;
            Ok(Self { file: BufWriter::with_capacity(PIECE, file.into()), hashing })
        };
        spawn_blocking(opening).await?
    }

    const fn size(&self) -> u64 {
        self.hashing.size()
    }

    /// Appends bytes until they end, or else break off and it returns `false`.
    async fn append(&mut self, mut bytes: impl AsyncRead + Unpin) -> io::Result<bool> {
        let mut piece = vec![0; PIECE];
        while let Ok(Ok(count)) = timeout(PAUSE_TIMEOUT, bytes.read(&mut piece)).await {
            if count == 0 {
                return Ok(true);
            }
            self.write(&piece[..count]).await?;
        }
        Ok(false)
    }

    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes).await?;
        self.hashing.write_all(bytes)
    }

    /// Moves a complete copy to its place on the disk, or removes a damaged one.
    async fn keep(mut self, path: &Path, whole: &Path, archive: Packed) -> io::Result<bool> {
        self.file.flush().await?;
        let file = self.file.into_inner().into_std().await;
        let found = self.hashing.finish()?;
        let path = path.to_owned();
        let whole = whole.to_owned();
        let keeping = move || {
            if found != archive || fs::metadata(&path)?.len() != archive.size {
                return fs::remove_file(path).map(|()| false);
            }
            file.sync_all()?;
            fs::rename(path, &whole)?;
            whole.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all()).map(|()| true)
        };
        spawn_blocking(keeping).await?
    }
}

#[cfg(test)]
mod tests;
