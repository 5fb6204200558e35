//! Sends requests to one end of a copy, without waiting for earlier responses.

use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{mpsc, oneshot},
    time::timeout,
};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    Error, Folders, Listing, VolumeId, frames,
    piece::{Kind, Piece, RelativePath},
    protocol::{Reply, Request, Response},
    server::Server,
    tar_sink::TarSink,
};

/// Well within the idle timeout of providers.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// More than one copy ever has in flight. Further requests fail.
const MAX_QUEUED: usize = 64;

type Call = (Request, oneshot::Sender<Response>);

/// The source or the sink of one copy at a time. Dropping it closes its stream.
pub struct Volumes {
    calls: mpsc::Sender<Call>,
    /// The task with the stream, or the local server.
    _backend: Box<dyn Send + Sync>,
    pub(crate) below: PathBuf,
    pub(crate) owner: Option<(u32, u32)>,
    pub(crate) sizes: Vec<(String, u64)>,
    /// Whether programs that nobody can pause may be writing here.
    is_live: bool,
    /// Whether a copy to here keeps the old files until it is complete.
    pub(crate) is_staged: bool,
}

impl Volumes {
    /// Uses the volumes that a provider serves on this stream.
    pub fn connect(stream: impl AsyncRead + AsyncWrite + Send + 'static) -> Self {
        let (calls, queue) = mpsc::channel(MAX_QUEUED);
        let task = AbortOnDropHandle::new(tokio::spawn(exchange(stream, queue)));
        Self::new(calls, task)
    }

    /// Reads a folder of this machine that nothing else writes to, as [`VolumeId::ONLY`].
    pub fn folder(path: &Path) -> Self {
        let roots = [(VolumeId::ONLY, path.to_owned())].into();
        Self::local(Folders { roots, records: [].into(), write_limit: None, settled_before: None }.server())
    }

    /// Reads a folder that other programs may be changing. A copy fails with [`Error::CannotPause`] unless they rest for long enough.
    pub fn live_folder(path: &Path) -> Self {
        Self { is_live: true, ..Self::folder(path) }
    }

    /// Writes a folder of this machine, as [`VolumeId::ONLY`].
    pub fn writable_folder(path: &Path) -> Self {
        let roots = [(VolumeId::ONLY, path.to_owned())].into();
        Self::local(Folders { roots, records: [].into(), write_limit: Some(u64::MAX), settled_before: None }.server())
    }

    /// Writes one volume into a tar file, which must be open for reading too. It may have the rest of an earlier attempt.
    pub fn tar_file(file: File) -> Self {
        Self::local(Server { source: None, sink: Some(Box::new(TarSink::new(file))) })
    }

    pub(crate) fn local(server: Server) -> Self {
        let (calls, mut queue) = mpsc::channel::<Call>(MAX_QUEUED);
        let server = Arc::new(Mutex::new(server));
        // An idle thread must not keep a store locked.
        let weak = Arc::downgrade(&server);
        // Without the thread, the queue is closed and all requests fail.
        let _ = std::thread::Builder::new().spawn(move || {
            while let Some((request, caller)) = queue.blocking_recv() {
                let response = weak.upgrade().map_or(Err(Error::Disconnected), |server| server.lock().respond(request));
                let _ = caller.send(response);
            }
        });
        Self::new(calls, server)
    }

    fn new(calls: mpsc::Sender<Call>, backend: impl Send + Sync + 'static) -> Self {
        Self {
            calls,
            _backend: Box::new(backend),
            below: PathBuf::new(),
            owner: None,
            sizes: Vec::new(),
            is_live: false,
            is_staged: false,
        }
    }

    /// Limits a provider or a folder to one relative path, with its contents and the folders above it.
    #[must_use]
    pub fn below(self, path: &Path) -> Self {
        Self { below: archive::inside(path).unwrap_or_else(|| path.to_owned()), ..self }
    }

    /// Gives all files that are copied from here this owner.
    #[must_use]
    pub fn with_owner(self, user: u32, group: u32) -> Self {
        Self { owner: Some((user, group)), ..self }
    }

    /// Names the keys and sizes of the volumes that are copied here, for a provider that creates volumes with a fixed size.
    #[must_use]
    pub fn with_sizes(self, sizes: impl IntoIterator<Item = (String, u64)>) -> Self {
        Self { sizes: sizes.into_iter().take(frames::MAX_ITEMS).collect(), ..self }
    }

    /// Makes copies to a provider keep the old files until they are complete.
    pub const fn keep_old_files(&mut self) {
        self.is_staged = true;
    }

    /// Frees the space that an unfinished copy takes beside the old files of a volume.
    pub async fn discard_new_files(&self, volume: VolumeId) -> Result<(), Error> {
        self.call(Request::Discard(volume)).await.map(drop)
    }

    /// Returns the user and the group that a volume belongs to: the first in it that isn't root, judging by its first few files.
    pub async fn owner_of(&self, volume: VolumeId) -> Result<(u32, u32), Error> {
        self.call(Request::StartScan(volume, RelativePath::default())).await?;
        let pieces = self.scan().await?;
        let typical = pieces.iter().find(|piece| piece.attributes.user != 0).or(pieces.first());
        Ok(typical.map_or((0, 0), |piece| (piece.attributes.user, piece.attributes.group)))
    }

    /// Returns whether a volume has nothing but folders, as a freshly formatted disk does.
    pub async fn has_only_folders(&self, volume: VolumeId) -> Result<bool, Error> {
        self.call(Request::StartScan(volume, RelativePath::default())).await?;
        loop {
            let pieces = self.scan().await?;
            if pieces.is_empty() {
                return Ok(true);
            }
            if pieces.iter().any(|piece| !matches!(piece.kind, Kind::Folder)) {
                return Ok(false);
            }
        }
    }

    async fn scan(&self) -> Result<Vec<Piece>, Error> {
        let reply = self.call(Request::Scan { with_blocks: false }).await?;
        let Reply::Pieces(pieces) = reply else { return Err(Error::Protocol) };
        Ok(pieces.into_iter().map(|(piece, _)| piece).collect())
    }

    pub async fn list(&self) -> Result<Listing, Error> {
        self.survey().await.map(|(listing, _)| listing)
    }

    /// Returns the listing, and whether the volumes can be held still for a copy.
    pub(crate) async fn survey(&self) -> Result<(Listing, bool), Error> {
        match self.call(Request::List).await? {
            Reply::Listing(listing) => Ok((listing, !self.is_live)),
            Reply::Unpausable(listing) => Ok((listing, false)),
            Reply::Done | Reply::Empty | Reply::Pieces(_) | Reply::Missing(_) | Reply::Blocks(_) => {
                Err(Error::Protocol)
            }
        }
    }

    /// Deletes a provider's volume. A missing one is no error.
    pub async fn delete(&self, volume: VolumeId) -> Result<(), Error> {
        self.call(Request::Delete(volume)).await.map(drop)
    }

    /// Queues the request at once, so requests keep their order however their futures are polled.
    pub(crate) fn call(&self, request: Request) -> impl Future<Output = Response> + use<> {
        let (caller, response) = oneshot::channel();
        let _ = self.calls.try_send((request, caller));
        async { response.await.unwrap_or(Err(Error::Disconnected)) }
    }
}

/// Runs until the stream fails.
async fn exchange(stream: impl AsyncRead + AsyncWrite, mut queue: mpsc::Receiver<Call>) {
    let (mut input, mut output) = tokio::io::split(stream);
    let (sent, mut pending) = mpsc::channel(MAX_QUEUED);
    let sending = async {
        let keep_alive = |_| Some((Request::KeepAlive, oneshot::channel().0));
        while let Some((request, caller)) = timeout(KEEP_ALIVE_INTERVAL, queue.recv()).await.unwrap_or_else(keep_alive)
        {
            if sent.send((request.timeout(), caller)).await.is_err()
                || frames::send(&mut output, &request).await.is_err()
            {
                return;
            }
        }
    };
    let receiving = async {
        while let Some((limit, caller)) = pending.recv().await {
            let received = timeout(limit, frames::receive::<Response>(&mut input)).await;
            match received.unwrap_or(Err(Error::Disconnected)) {
                Ok(response) => drop(caller.send(response)),
                Err(error) => return drop(caller.send(Err(error))),
            }
        }
    };
    tokio::select! {
        () = sending => {}
        () = receiving => {}
    }
}
