//! The initiator: sends requests and components, and opens connections.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use kernel::Digest;
use orchestrator::intent::Protocol;
use rear_proto::{
    fabric::{FabricRequest, FabricRequestMessage, FabricResponseMessage},
    wire::frame::{MAX_ANSWER, MAX_REQUEST},
};
use tokio::{io::AsyncWriteExt as _, sync::OwnedSemaphorePermit, time::timeout};

use super::{
    TunnelState,
    connect::{self, read_verdict, write_purpose},
    failure::Failure,
    messages::{self, Purpose, Verdict},
    metered::MeteredStream,
    router::Router,
    secure::{Kind, Secure},
    standby, zero_rtt,
};

/// How long the remote end may take to accept or refuse a component: it may be waiting for a free slot.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the time limit for transferring a component: 30 s, plus its duration at 1 Mbit/s.
pub(super) fn module_time(size: u64) -> Duration {
    Duration::from_secs(30 + size / (128 << 10))
}

/// Sends one request and returns its response, both within their size limits.
pub(super) async fn request(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    message: &FabricRequestMessage,
) -> Result<FabricResponseMessage, Failure> {
    let is_first = !router.has_requested.swap(true, Ordering::Relaxed);
    // Rather than wait for a distant end's handshake, it leaves the spare stream to the next request.
    if router.zero_rtt.may_carry(message)
        && (router.zero_rtt.has_served() || (is_first && router.spare.takes_longer_than(state.timeouts.near).await))
        && let Some(response) = request_in_handshake(state, router, message).await?
    {
        response.validate().map_err(Failure::Refused)?;
        return Ok(response);
    }
    let mut stream = if is_first || !is_regular(message) {
        take_or_connect(state, router, None).await?
    } else {
        connect(state, router, None).await?
    };
    write_purpose(state, router, &mut stream, Purpose::Fabric).await?;
    messages::write(&mut stream, message, MAX_REQUEST).await?;
    stream.flush().await?;
    let response: FabricResponseMessage = messages::read(&mut stream, MAX_ANSWER).await?;
    response.validate().map_err(Failure::Refused)?;
    Ok(response)
}

/// Sends a request inside a handshake, and returns its response; `None` if it must take an ordinary stream.
async fn request_in_handshake(
    state: &TunnelState,
    router: &Router,
    message: &FabricRequestMessage,
) -> Result<Option<FabricResponseMessage>, Failure> {
    if !router.zero_rtt.claim_sending() {
        return Ok(None);
    }
    let mut handshake = router.zero_rtt.handshake(&router.keys, true)?;
    let hello = [&Kind::ZeroRtt.header(&router.contract)[..], &zero_rtt::seal(&mut handshake, message)?].concat();
    let mut stream = connect::open(state, router, None).await?;
    let exchange = async {
        stream.write_all(&hello).await?;
        stream.flush().await?;
        zero_rtt::read(&mut handshake, &mut stream).await.inspect(|_| router.zero_rtt.complete(&handshake))
    };
    let response = timeout(state.timeouts.proof, exchange).await?;
    Ok(response
        .inspect_err(
            |failure| tracing::debug!(%failure, "cannot send a request as part of the tunnel's handshake (0-RTT)"),
        )
        .ok())
}

/// Returns whether a message belongs to the regular check of a contract. Only the first check takes or causes a spare
/// stream: there may be thousands of idle contracts.
pub(super) const fn is_regular(message: &FabricRequestMessage) -> bool {
    matches!(message.request, FabricRequest::ResourceRequest(_))
}

/// Sends a component; returns when the remote end has stored it, or had it already.
pub(super) async fn send_module(state: &Arc<TunnelState>, router: &Arc<Router>, digest: Digest) -> Result<(), Failure> {
    let bytes = state.environment.load(digest).await.map_err(Failure::Refused)?;
    let size = bytes.len() as u64;
    let mut stream = open(state, router, Purpose::Module { digest, size }, None).await?;
    stream.flush().await?;
    match timeout(VERDICT_TIMEOUT, messages::verdict(&mut stream)).await?? {
        Verdict::Done => return Ok(()),
        Verdict::Go | Verdict::Refused(_) => {}
    }
    let sending = async {
        stream.write_all(&bytes).await?;
        stream.flush().await
    };
    timeout(module_time(size), sending).await??;
    drop(bytes);
    match timeout(VERDICT_TIMEOUT, messages::verdict(&mut stream)).await?? {
        Verdict::Done => Ok(()),
        Verdict::Go | Verdict::Refused(_) => Err(Failure::Unexpected),
    }
}

/// Opens a connection to a port of a replica at the remote end.
pub(super) async fn port(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    protocol: Protocol,
    workload: &str,
    port: u16,
    slot: Arc<OwnedSemaphorePermit>,
) -> Result<Secure<MeteredStream>, Failure> {
    let _turn = router.openings.turn(workload).await;
    let workload = workload.to_owned();
    let purpose = match protocol {
        Protocol::Tcp => Purpose::Port { workload, port },
        Protocol::Udp => Purpose::UdpPort { workload, port },
    };
    accepted(state, router, purpose, Some(slot)).await
}

/// Opens a stream, and waits until the remote end has accepted it. The stream is cut when the remote end restarts.
pub(super) async fn accepted(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    purpose: Purpose,
    slot: Option<Arc<OwnedSemaphorePermit>>,
) -> Result<Secure<MeteredStream>, Failure> {
    let stream = open(state, router, purpose, slot).await?;
    Ok(read_verdict(router, stream).await?.into_connection())
}

/// Opens a stream, and proves the keys of both ends.
async fn connect(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    permit: Option<Arc<OwnedSemaphorePermit>>,
) -> Result<Secure<MeteredStream>, Failure> {
    let stream = connect::open(state, router, permit).await?;
    standby::watch_first(state, router, connect::prove(state, router, stream)).await
}

/// Takes the spare stream or opens one, and prepares the next.
async fn take_or_connect(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    permit: Option<Arc<OwnedSemaphorePermit>>,
) -> Result<Secure<MeteredStream>, Failure> {
    let spare = router.spare.take().await?;
    standby::prepare(state, router);
    let Some(mut stream) = spare else { return connect(state, router, permit).await };
    stream.get_mut().resume(permit);
    Ok(*stream)
}

/// Takes the spare stream or opens one, and writes its purpose, without flushing.
async fn open(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    purpose: Purpose,
    permit: Option<Arc<OwnedSemaphorePermit>>,
) -> Result<Secure<MeteredStream>, Failure> {
    let mut stream = match purpose {
        Purpose::Call { .. }
        | Purpose::Refresh { .. }
        | Purpose::Service { .. }
        | Purpose::UdpService { .. }
        | Purpose::Library { .. } => connect(state, router, permit).await?,
        _ => take_or_connect(state, router, permit).await?,
    };
    write_purpose(state, router, &mut stream, purpose).await?;
    Ok(stream)
}
