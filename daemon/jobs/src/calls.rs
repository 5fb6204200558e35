//! Single requests to a worker: the archives that it needs, and the output of a running task.

use std::{io, sync::Arc, time::Duration};

use daemon_channels::expose::Opener;
use driver::Stream;
use futures::{TryStreamExt as _, future::BoxFuture};
use kernel::Key;
use rear_proto::tasks::WORKER_PORT;
use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncSeekExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};
use vfabric::messages::Target;
use worker::messages::{Call, MAX_MESSAGE, MAX_OUTPUT, Opening, OutputPart, SUPPLY_BYTES, Supply, WINDOW, encode};

use crate::{
    checkpoints::Version,
    download,
    live::Live,
    scattered::{self, Scattered},
};

/// How long a connection may take, such as to a worker that is starting.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest pause within a response.
pub(crate) const PAUSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for a part of a task's live output: enough for the largest at 300 kbit/s.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait for a worker's next request for files. On a slow line, the last ones may still be in buffers for minutes.
const SUPPLY_TIMEOUT: Duration = Duration::from_secs(900);
/// The bytes that are copied at once.
pub(crate) const PIECE: usize = 1 << 20;

type Connecting = BoxFuture<'static, io::Result<Box<dyn Stream>>>;

/// A worker.
#[derive(Clone)]
pub(crate) struct Worker {
    key: Key,
    open: Arc<dyn Fn() -> Connecting + Send + Sync>,
    pub(crate) live: Live,
}

/// New output of a running task.
#[derive(Debug)]
pub struct LiveOutput {
    /// The id of the run.
    pub run: u64,
    /// Bytes of its standard output, and of its standard error.
    pub streams: [Vec<u8>; 2],
}

/// Reads a message.
pub(crate) async fn read<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> io::Result<T> {
    let body = daemon_host::frame::read(from, MAX_MESSAGE).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(serde_json::from_slice(&body)?)
}

pub(crate) async fn write(to: &mut (impl AsyncWrite + Unpin), message: &(impl Serialize + Sync)) -> io::Result<()> {
    to.write_all(&encode(message)).await?;
    to.flush().await
}

/// Reads the bytes that a worker has announced, if they are within a limit.
pub(crate) async fn read_bytes(from: &mut (impl AsyncRead + Unpin), count: u64, limit: u64) -> io::Result<Vec<u8>> {
    let count = usize::try_from(count).ok().filter(|_| count <= limit).ok_or(io::ErrorKind::InvalidData)?;
    let mut bytes = vec![0; count];
    from.read_exact(&mut bytes).await.map(|_| bytes)
}

impl Worker {
    pub(crate) fn new(key: Key, open: impl Fn() -> Connecting + Send + Sync + 'static) -> Self {
        Self { key, open: Arc::new(open), live: Live::default() }
    }

    pub(crate) fn in_slot(key: Key, opener: Arc<dyn Opener>, target: Target) -> Self {
        Self::new(key, move || {
            let opener = Arc::clone(&opener);
            let target = target.clone();
            Box::pin(async move { opener.open(&target, WORKER_PORT, OPEN_TIMEOUT).await })
        })
    }

    pub(crate) async fn call(&self, call: Call) -> io::Result<Box<dyn Stream>> {
        let mut stream = (self.open)().await?;
        write(&mut stream, &Opening { key: self.key, call }).await.map(|()| stream)
    }

    pub(crate) async fn output(&self, task: u32, run: Option<u64>, from: [u64; 2]) -> io::Result<Option<LiveOutput>> {
        let reading = async {
            let mut stream = self.call(Call::Output { task, run, from }).await?;
            let Some(OutputPart { run, sizes }) = read(&mut stream).await? else { return Ok(None) };
            let stdout = read_bytes(&mut stream, sizes[0], MAX_OUTPUT).await?;
            Ok(Some(LiveOutput { run, streams: [stdout, read_bytes(&mut stream, sizes[1], MAX_OUTPUT).await?] }))
        };
        timeout(OUTPUT_TIMEOUT, reading).await?
    }

    /// Sends the checkpoint of a task. Fails with `InvalidData` if that is damaged.
    pub(crate) async fn restore(&self, task: u32, checkpoint: Version) -> io::Result<()> {
        let index = checkpoint.index_entry()?;
        let size = index.len() as u64 + checkpoint.description.size;
        let mut stream = self.call(Call::Restore { task, size }).await.map_err(io::Error::other)?;
        let mut pieces = download::stream(move |to| to.write_all(&index).and_then(|()| checkpoint.write_archive(to)));
        while let Some(piece) = pieces.try_next().await? {
            send(&piece[..], piece.len() as u64, &mut stream).await.map_err(io::Error::other)?;
        }
        let is_whole: bool = timeout(PAUSE_TIMEOUT, read(&mut stream)).await?.map_err(io::Error::other)?;
        if is_whole { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}

/// Sends the next `size` bytes of a file.
async fn send(file: impl AsyncRead + Unpin, size: u64, stream: &mut Box<dyn Stream>) -> io::Result<()> {
    let mut file = file.take(size);
    let mut piece = vec![0; usize::try_from(size).unwrap_or(PIECE).min(PIECE)];
    while let count @ 1.. = file.read(&mut piece).await? {
        // Many slots may share a slow line, so any progress counts.
        let mut rest = &piece[..count];
        while !rest.is_empty() {
            if timeout(PAUSE_TIMEOUT, stream.write_buf(&mut rest)).await?? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
    }
    timeout(PAUSE_TIMEOUT, stream.flush()).await??;
    if file.limit() == 0 { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Responds to one request on a connection for [`Call::Supply`].
pub(crate) async fn supply(
    stream: &mut Box<dyn Stream>,
    input: &io::Result<Arc<Scattered>>,
    storage: u64,
) -> io::Result<()> {
    let mut supplies = Vec::new();
    let mut parts = Vec::new();
    let mut bytes = 0;
    for task in timeout(SUPPLY_TIMEOUT, read::<Vec<u32>>(stream)).await??.into_iter().take(WINDOW) {
        let own = match input {
            Ok(input) => input.of(task, storage).await,
            Err(error) => Err(scattered::unreadable(error)),
        };
        bytes += own.as_ref().map_or(0, scattered::size);
        if bytes > SUPPLY_BYTES && !supplies.is_empty() {
            break;
        }
        supplies.push(Supply { task, size: own.as_ref().map(scattered::size).map_err(String::clone) });
        parts.extend(own.into_iter().flatten());
    }
    let list = encode(&supplies);
    send(&list[..], list.len() as u64, stream).await?;
    for (path, range) in parts {
        let mut file = tokio::fs::File::open(path).await?;
        file.seek(io::SeekFrom::Start(range.start)).await?;
        send(file, range.end - range.start, stream).await?;
    }
    Ok(())
}
