//! The sessions that this node has opened, one for each peer.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, io::BufReader};
use kernel::{NodeId, Span};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use super::{CANCEL, HEADER, Header, MAX_PART, PROBE, kind, number_of, read_body};
use crate::{
    config::Config,
    frame::{FrameError, Marker, Reply},
    request::{RequestError, result_of},
    streams::{OpenError, Outgoing, Protocol},
};

/// How long a session without requests stays open.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// All sessions of this node.
#[derive(Default)]
pub(crate) struct Sessions {
    peers: Mutex<BTreeMap<NodeId, State>>,
    last_number: AtomicU64,
}

enum State {
    /// The peer has got one request.
    Used,
    /// A session is being opened. Its number.
    Opening(u64),
    Open(Session),
}

#[derive(Clone)]
struct Session {
    number: u64,
    requests: mpsc::Sender<Vec<u8>>,
    pending: Arc<Pending>,
}

/// The requests of a session that wait for a response.
#[derive(Default)]
struct Pending {
    waiters: Mutex<BTreeMap<u32, Waiter>>,
    last_id: AtomicU32,
}

struct Waiter {
    response: oneshot::Sender<Result<Reply, FrameError>>,
    /// The parts that have arrived.
    body: Vec<u8>,
}

/// Cancels a request that nobody waits for any more.
struct Waiting<'a>(&'a Session, u32);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let Self(session, id) = self;
        if session.pending.waiters.lock().remove(id).is_some() {
            // If the queue is full, the peer sends a response that is ignored.
            let _ = session.requests.try_send(encode(*id, CANCEL, &[]));
        }
    }
}

impl Pending {
    /// Passes a response to its request.
    fn respond(&self, id: u32, reply: Reply) {
        if let Some(waiter) = self.waiters.lock().remove(&id) {
            let _ = waiter.response.send(Ok(reply));
        }
    }
}

impl Sessions {
    /// Sends a request over the session with a peer; `None` if there is none, or the request is too long for it.
    pub(crate) async fn request(
        &self,
        peer: NodeId,
        protocol: Protocol,
        body: &[u8],
        most: usize,
    ) -> Option<Result<Vec<u8>, RequestError>> {
        let session = match self.peers.lock().get(&peer) {
            Some(State::Open(session)) if body.len() <= MAX_PART => session.clone(),
            _ => return None,
        };
        let (response, received) = oneshot::channel();
        let id = session.pending.last_id.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        {
            let mut waiters = session.pending.waiters.lock();
            if waiters.len() >= most {
                return Some(Err(OpenError::Busy(peer).into()));
            }
            waiters.insert(id, Waiter { response, body: Vec::new() });
        }
        let _waiting = Waiting(&session, id);
        session.requests.send(encode(id, number_of(protocol), body)).await.ok()?;
        let reply = tokio::select! {
            biased;
            reply = received => reply.ok(),
            // The session has ended.
            () = session.requests.closed() => None,
        };
        Some(match reply {
            Some(Ok(reply)) => result_of(peer, body.len(), reply),
            Some(Err(source)) => Err(RequestError::Unreadable { peer, source }),
            None => Err(RequestError::Closed(peer)),
        })
    }

    /// Notes that a peer has responded to a request. Returns the number of a new session, if the caller should open one.
    pub(crate) fn responded(&self, peer: NodeId) -> Option<u64> {
        let mut peers = self.peers.lock();
        match peers.get(&peer) {
            None => drop(peers.insert(peer, State::Used)),
            Some(State::Used) => {
                let number = self.last_number.fetch_add(1, Ordering::Relaxed);
                peers.insert(peer, State::Opening(number));
                return Some(number);
            }
            Some(State::Opening(_) | State::Open(_)) => {}
        }
        None
    }

    /// Uses no session with a peer until the next requests: its connection has changed.
    pub(crate) fn forget(&self, peer: &NodeId) {
        self.peers.lock().remove(peer);
    }

    /// Changes the state of a session, unless the peer has another one by now.
    fn replace(&self, peer: NodeId, number: u64, state: Option<State>) {
        let mut peers = self.peers.lock();
        let is_current = match peers.get(&peer) {
            Some(State::Opening(current)) => *current == number,
            Some(State::Open(session)) => session.number == number,
            Some(State::Used) | None => false,
        };
        match state {
            Some(state) if is_current => drop(peers.insert(peer, state)),
            None if is_current => drop(peers.remove(&peer)),
            Some(_) | None => {}
        }
    }

    /// Runs a session on a new stream until it is idle or breaks.
    pub(crate) async fn run(&self, peer: NodeId, number: u64, opened: Result<Outgoing, OpenError>, config: &Config) {
        let Ok(Outgoing { stream, permit: _permit, .. }) = opened else { return self.replace(peer, number, None) };
        let within = config.transfer_within.to_std();
        let (reader, mut writer) = stream.split();
        let mut reader = BufReader::new(reader);
        let probing = async {
            write(&mut writer, &encode(0, PROBE, &[]), within).await?;
            Header::read(&mut reader).await
        };
        if !matches!(timeout(within, probing).await, Ok(Ok(_))) {
            return self.replace(peer, number, None);
        }
        let pending = Arc::<Pending>::default();
        let (requests, mut queue) = mpsc::channel(config.limits.outgoing_per_peer);
        let session = Session { number, requests, pending: Arc::clone(&pending) };
        self.replace(peer, number, Some(State::Open(session)));
        let writing = async {
            loop {
                match timeout(IDLE_TIMEOUT, queue.recv()).await {
                    Ok(Some(request)) => write(&mut writer, &request, within).await?,
                    Ok(None) => break writer.close().await,
                    // Then the queue ends with the last request that is using it.
                    Err(_) => self.replace(peer, number, None),
                }
            }
        };
        let reading = async {
            loop {
                let header = Header::read(&mut reader).await?;
                receive(&pending, header, &mut reader, config.limits.answer_bytes).await?;
            }
        };
        let result: io::Result<()> = tokio::select! {
            biased;
            broken = reading => broken,
            // Each request keeps the queue open until it has its response.
            written = writing => written,
        };
        if let Err(error) = result {
            tracing::debug!(%peer, %error, "a session has ended");
        }
        self.replace(peer, number, None);
        pending.waiters.lock().clear();
    }
}

fn encode(id: u32, protocol: u8, body: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(HEADER + body.len());
    // The caller has checked the length.
    frame.extend_from_slice(&Header { id, kind: protocol, number: body.len() as u32 }.encode());
    frame.extend_from_slice(body);
    frame
}

async fn write(writer: &mut (impl AsyncWrite + Unpin), bytes: &[u8], within: Duration) -> io::Result<()> {
    let writing = async {
        writer.write_all(bytes).await?;
        writer.flush().await
    };
    timeout(within, writing).await?
}

/// Receives one part of a response, or a marker in its place.
async fn receive(
    pending: &Pending,
    header: Header,
    reader: &mut (impl futures::AsyncRead + Unpin),
    most: usize,
) -> io::Result<()> {
    let Header { id, kind, number } = header;
    match kind {
        kind::PART | kind::LAST => {
            let part = read_body(reader, number).await?;
            let mut waiters = pending.waiters.lock();
            let Some(waiter) = waiters.get_mut(&id) else { return Ok(()) };
            let size = waiter.body.len() + part.len();
            if size > most {
                // Later parts are ignored.
                if let Some(Waiter { response, .. }) = waiters.remove(&id) {
                    let _ = response.send(Err(FrameError::TooLarge { size, limit: most }));
                }
                return Ok(());
            }
            if waiter.body.is_empty() {
                waiter.body = part;
            } else {
                waiter.body.extend_from_slice(&part);
            }
            if kind == kind::LAST
                && let Some(Waiter { response, body }) = waiters.remove(&id)
            {
                let _ = response.send(Ok(Reply::Frame(body)));
            }
        }
        kind::BUSY => pending.respond(id, Reply::Marker(Marker::Busy(Span::millis(number.into())))),
        kind::TOO_LARGE => pending.respond(id, Reply::Marker(Marker::TooLarge { limit: number as usize })),
        // Also for unknown kinds.
        _ => pending.respond(id, Reply::Marker(Marker::NoAnswer)),
    }
    Ok(())
}

/// Reads bytes as the responses to the first requests of a session, and returns those that are complete.
#[cfg(feature = "fuzz")]
pub(crate) fn read_responses(bytes: &[u8], limit: usize) -> Vec<Vec<u8>> {
    let pending = Pending::default();
    let waiting = (0..4).map(|id| {
        let (response, received) = oneshot::channel();
        pending.waiters.lock().insert(id, Waiter { response, body: Vec::new() });
        received
    });
    let mut waiting: Vec<_> = waiting.collect();
    let mut reader = futures::io::Cursor::new(bytes);
    futures::executor::block_on(async {
        while let Ok(header) = Header::read(&mut reader).await
            && receive(&pending, header, &mut reader, limit).await.is_ok()
        {}
    });
    let body = |reply| if let Ok(Ok(Reply::Frame(body))) = reply { Some(body) } else { None };
    waiting.iter_mut().filter_map(|received| body(received.try_recv())).collect()
}
