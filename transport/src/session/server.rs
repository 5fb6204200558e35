//! The sessions that peers have opened: passes their requests on as events, and sends the responses.

use std::{
    collections::{BTreeSet, VecDeque},
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{
    AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, FutureExt as _, StreamExt as _, future::BoxFuture,
    io::BufReader, stream::FuturesUnordered,
};
use kernel::NodeId;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    time::{Sleep, sleep, timeout},
};

use super::{CANCEL, Header, MAX_PART, PROBE, kind, protocol_of, read_body};
use crate::{
    config::Config,
    event::{Event, Responder},
    peer_stream::PeerStream,
    serve::RETRY_AFTER,
};

/// The limits for the requests of a peer.
pub(crate) struct Admission {
    /// Limits the peer's own requests.
    pub(crate) of_peer: Arc<Semaphore>,
    /// Limits those of all trusted peers, and of all others.
    pub(crate) of_trusted: Arc<Semaphore>,
    pub(crate) of_others: Arc<Semaphore>,
    pub(crate) is_trusted: Arc<AtomicBool>,
}

impl Admission {
    /// Returns the permits for one request, if there are any.
    fn admit(&self) -> Option<[OwnedSemaphorePermit; 2]> {
        let all = if self.is_trusted.load(Ordering::Relaxed) { &self.of_trusted } else { &self.of_others };
        let permit = |permits: &Arc<Semaphore>| Arc::clone(permits).try_acquire_owned().ok();
        Some([permit(&self.of_peer)?, permit(all)?])
    }
}

/// A response to send.
enum Answer {
    /// The response, with the permits of its request, which limit the memory of all responses.
    Body(Vec<u8>, [OwnedSemaphorePermit; 2]),
    /// Another kind, with its number.
    Marker(u8, u32),
}

const NONE: Answer = Answer::Marker(kind::NONE, 0);

type Served = BoxFuture<'static, (u32, Answer)>;

/// A message of the peer, for the task that sends responses.
enum Arrived {
    Request(u32, Served),
    Cancel(u32),
}

/// A response that is being sent.
struct Sending {
    id: u32,
    body: Vec<u8>,
    start: usize,
    /// Completes when the response has taken too long.
    expiry: Pin<Box<Sleep>>,
    _permits: [OwnedSemaphorePermit; 2],
}

/// Serves a session until the peer ends it.
pub(crate) async fn serve(
    stream: PeerStream,
    peer: NodeId,
    admission: &Admission,
    events: mpsc::Sender<Event>,
    config: &Config,
) {
    let (reader, mut writer) = stream.split();
    let mut reader = BufReader::new(reader);
    let within = config.transfer_within.to_std();
    let (arrived, mut arriving) = mpsc::channel(1);
    let reading = async {
        // The next request may take any time, but not the rest of it.
        while let Ok(header) = Header::read(&mut reader).await {
            let permits = if matches!(header.kind, PROBE | CANCEL) { None } else { admission.admit() };
            let body = timeout(within, read_body(&mut reader, header.number)).await??;
            let message = match header.kind {
                CANCEL => Arrived::Cancel(header.id),
                _ => Arrived::Request(header.id, serve_one(peer, header, body, permits, &events, config)),
            };
            if arrived.send(message).await.is_err() {
                break;
            }
        }
        drop(arrived);
        Ok::<_, io::Error>(())
    };
    let writing = async {
        let mut served = FuturesUnordered::new();
        let mut sending = VecDeque::<Sending>::new();
        // The requests whose response the peer still wants.
        let mut wanted = BTreeSet::new();
        loop {
            tokio::select! {
                biased;
                Some(message) = arriving.recv() => match message {
                    Arrived::Request(id, next) => {
                        wanted.insert(id);
                        served.push(next);
                    }
                    Arrived::Cancel(id) => {
                        wanted.remove(&id);
                        sending.retain(|response| response.id != id);
                    }
                },
                Some((id, answer)) = served.next() => match answer {
                    _ if !wanted.remove(&id) => {}
                    Answer::Body(body, permits) => {
                        let expiry = Box::pin(sleep(within));
                        sending.push_back(Sending { id, body, start: 0, expiry, _permits: permits });
                    }
                    Answer::Marker(kind, number) => {
                        write(&mut writer, Header { id, kind, number }, &[], within).await?;
                    }
                },
                () = std::future::ready(()), if !sending.is_empty() => {
                    write_part(&mut writer, &mut sending, within).await?;
                }
                else => return writer.close().await,
            }
        }
    };
    if let Err(error) = tokio::try_join!(reading, writing) {
        tracing::debug!(%peer, %error, "the session of a peer has ended");
    }
}

/// Passes one request on, and returns the future that waits for its response.
fn serve_one(
    peer: NodeId,
    Header { id, kind, .. }: Header,
    body: Vec<u8>,
    permits: Option<[OwnedSemaphorePermit; 2]>,
    events: &mpsc::Sender<Event>,
    config: &Config,
) -> Served {
    let at_once = |answer| -> Served { Box::pin(std::future::ready((id, answer))) };
    let busy = Answer::Marker(kind::BUSY, u32::try_from(RETRY_AFTER.0).unwrap_or(u32::MAX));
    let Some(protocol) = protocol_of(kind) else { return at_once(NONE) };
    let Some(permits) = permits else { return at_once(busy) };
    if body.len() > config.limits.request_bytes {
        let limit = u32::try_from(config.limits.request_bytes).unwrap_or(u32::MAX);
        return at_once(Answer::Marker(kind::TOO_LARGE, limit));
    }
    let (answer, response) = Responder::new(config.limits.answer_bytes);
    match events.try_send(Event::Request { peer, protocol, body, answer }) {
        Ok(()) => {}
        Err(mpsc::error::TrySendError::Full(_)) => return at_once(busy),
        Err(mpsc::error::TrySendError::Closed(_)) => return at_once(NONE),
    }
    let within = config.answer_within.to_std();
    Box::pin(async move {
        let response = timeout(within, response).await;
        (id, response.ok().and_then(Result::ok).map_or(NONE, |body| Answer::Body(body, permits)))
    })
}

/// Sends the next part of the first response, and puts the rest behind the others.
async fn write_part(
    writer: &mut (impl AsyncWrite + Unpin),
    sending: &mut VecDeque<Sending>,
    within: Duration,
) -> io::Result<()> {
    let Some(mut response) = sending.pop_front() else { return Ok(()) };
    let Sending { id, body, start, expiry, .. } = &mut response;
    if expiry.as_mut().now_or_never().is_some() {
        return write(writer, Header { id: *id, kind: kind::NONE, number: 0 }, &[], within).await;
    }
    let end = body.len().min(*start + MAX_PART);
    let kind = if end == body.len() { kind::LAST } else { kind::PART };
    // A part has at most 16 KiB.
    write(writer, Header { id: *id, kind, number: (end - *start) as u32 }, &body[*start..end], within).await?;
    if end < body.len() {
        *start = end;
        sending.push_back(response);
    }
    Ok(())
}

async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    header: Header,
    body: &[u8],
    within: Duration,
) -> io::Result<()> {
    let writing = async {
        writer.write_all(&[&header.encode(), body].concat()).await?;
        writer.flush().await
    };
    timeout(within, writing).await?
}
