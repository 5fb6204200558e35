//! A provider's end of a stream, for all drivers. The driver admits each request, and a *helper* that has the volumes mounted carries out
//! those about files.

use std::time::Duration;

use tokio::{
    io::{AsyncRead, AsyncWrite, DuplexStream},
    time::timeout,
};

use crate::{
    Error, VolumeId,
    frames::Frame,
    protocol::{IDLE_TIMEOUT, Reply, Request, Response},
};

/// Room for one request with blocks, which arrives while the helper works on the last.
pub const BUFFER: usize = 1 << 20;

/// The stream to a helper.
pub struct Helper {
    stream: Box<dyn Stream>,
    /// The volumes that its next commit completes.
    prepared: Vec<VolumeId>,
    /// Whether those volumes keep their old files until then.
    is_staged: bool,
}

trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

/// What a driver has made of a request.
pub enum Handling {
    Reply(Reply),
    /// The running helper is to carry it out.
    PassOn,
}

/// What a driver does for one stream.
pub trait Session: Send {
    /// Keeps other streams and the workload's start from its volumes.
    type Lock: Send;

    /// Takes any request. For [`Request::Commit`], it calls [`commit`].
    fn handle(&mut self, request: &Request) -> impl Future<Output = Result<Handling, Error>> + Send;

    /// Returns the helper, if one has been started.
    fn running_helper(&mut self) -> Option<&mut Helper>;

    /// Has the helper check that its volumes are whole, and locks them. Fails if another stream has begun to write them.
    fn verify(&mut self) -> impl Future<Output = Result<Self::Lock, Error>> + Send;

    /// Stores whether volumes are incomplete, which keeps containers and copies from using them.
    fn mark(&mut self, volumes: &[VolumeId], is_incomplete: bool) -> impl Future<Output = Result<(), Error>> + Send;

    /// Removes the staged files of a volume, or its old files after a swap.
    fn discard(&mut self, volume: VolumeId) -> impl Future<Output = Result<(), Error>> + Send;
}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Stream for T {}

impl Helper {
    pub fn new(stream: impl AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static) -> Self {
        Self { stream: Box::new(stream), prepared: Vec::new(), is_staged: false }
    }

    pub async fn call(&mut self, request: &Request) -> Response {
        self.exchange(&Frame::of(request), request.timeout()).await?.decode()?
    }

    async fn exchange(&mut self, request: &Frame, limit: Duration) -> Result<Frame, Error> {
        let calling = async {
            request.send(&mut self.stream).await?;
            Frame::receive(&mut self.stream).await
        };
        timeout(limit, calling).await.unwrap_or(Err(Error::Disconnected))
    }

    /// Announces the volumes that its next commit completes.
    pub async fn begin(&mut self, volumes: &[(VolumeId, u64)], is_staged: bool) -> Result<(), Error> {
        self.check_room(volumes, is_staged).await?;
        self.prepared = volumes.iter().map(|(id, _)| *id).collect();
        self.is_staged = is_staged;
        Ok(())
    }

    /// Checks that volumes of these sizes fit. No commit completes them.
    pub async fn check_room(&mut self, volumes: &[(VolumeId, u64)], is_staged: bool) -> Result<(), Error> {
        self.prepared.clear();
        let announce = if is_staged { Request::Stage } else { Request::Prepare };
        self.call(&announce(volumes.to_vec())).await.map(drop)
    }
}

/// Responds to requests until the stream ends, is idle for too long, or has lost its helper.
pub async fn serve(session: &mut impl Session, mut stream: DuplexStream) {
    while let Ok(Ok(frame)) = timeout(IDLE_TIMEOUT, Frame::receive(&mut stream)).await {
        let Ok(request) = frame.decode() else { return };
        let response = match respond(session, &request, &frame).await {
            Ok(response) => response,
            Err(Error::Disconnected) => return,
            Err(error) => Frame::of(&Response::Err(error)),
        };
        let Ok(Ok(())) = timeout(IDLE_TIMEOUT, response.send(&mut stream)).await else { return };
    }
}

/// Frames go to the helper and back as they are: encoding their blocks again would copy them several times.
async fn respond(session: &mut impl Session, request: &Request, frame: &Frame) -> Result<Frame, Error> {
    match session.handle(request).await? {
        Handling::Reply(reply) => Ok(Frame::of(&Response::Ok(reply))),
        Handling::PassOn => session.running_helper().ok_or(Error::Protocol)?.exchange(frame, request.timeout()).await,
    }
}

/// Completes the volumes that the helper has written.
pub async fn commit(session: &mut impl Session) -> Result<(), Error> {
    let lock = session.verify().await?;
    let helper = session.running_helper().ok_or(Error::Protocol)?;
    let volumes = std::mem::take(&mut helper.prepared);
    let is_staged = helper.is_staged;
    if is_staged {
        // A crash during the swap would leave a mixture of old and new files.
        session.mark(&volumes, true).await?;
        session.running_helper().ok_or(Error::Protocol)?.call(&Request::Swap).await?;
    }
    session.mark(&volumes, false).await?;
    drop(lock);
    if is_staged {
        for volume in volumes {
            // The copy has succeeded in any case. If the old files stay, the next start removes them.
            let _ = session.discard(volume).await;
        }
    }
    Ok(())
}
