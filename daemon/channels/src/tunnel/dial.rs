//! The initiator: sends requests and components, and opens connections.

use std::{
    sync::{Arc, PoisonError, atomic::Ordering},
    time::Duration,
};

use kernel::Digest;
use orchestrator::intent::Protocol;
use rear_proto::{
    fabric::{FabricRequest, FabricRequestMessage, FabricResponseMessage},
    wire::frame::{MAX_ANSWER, MAX_REQUEST},
};
use tokio::{
    io::AsyncWriteExt as _,
    sync::OwnedSemaphorePermit,
    time::{sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{
    TunnelState,
    connect::{self, read_verdict, write_purpose},
    failure::Failure,
    messages::{self, Purpose, Verdict},
    metered::MeteredStream,
    router::Router,
    secure::Secure,
    spare, standby, zero_rtt,
};

/// How long the remote end may take to accept or refuse a component: it may be waiting for a free slot.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the time limit for transferring a component: 30 s, plus its duration at 1 Mbit/s.
pub(super) fn module_time(size: u64) -> Duration {
    Duration::from_secs(30 + size / (128 << 10))
}

/// The task that opens a stream before its request. It closes a stream that waits too long: the remote end waits only seconds for its
/// purpose.
pub(super) struct EarlyStream {
    task: AbortOnDropHandle<Result<Option<Secure<MeteredStream>>, Failure>>,
    /// Cancelled when the stream is open, or has failed.
    done: CancellationToken,
    /// Cancelled when a request wants the stream.
    wanted: CancellationToken,
}

/// Starts to open the stream for a contract's first request, unless that was sent.
pub(super) fn connect_early(state: &Arc<TunnelState>, router: &Arc<Router>) {
    let mut early = router.early.lock().unwrap_or_else(PoisonError::into_inner);
    if early.is_none() && !router.has_requested.load(Ordering::Relaxed) {
        let (shared, router) = (Arc::clone(state), Arc::clone(router));
        let (done, wanted) = (CancellationToken::new(), CancellationToken::new());
        let (connecting, request) = (done.clone().drop_guard(), wanted.clone());
        let task = AbortOnDropHandle::new(state.tasks.spawn(async move {
            let opening = async {
                let expiry = sleep(shared.timeouts.opening / 2);
                let stream = connect(&shared, &router, None).await?;
                drop(connecting);
                tokio::select! {
                    biased;
                    () = expiry, if !request.is_cancelled() => Ok(None),
                    () = request.cancelled() => Ok(Some(stream)),
                }
            };
            router.stop.run_until_cancelled(opening).await.unwrap_or(Err(Failure::NoRouter))
        }));
        *early = Some(EarlyStream { task, done, wanted });
    }
}

/// Returns whether a request should travel inside a handshake of its own. The early stream then serves the next one.
async fn is_worth_zero_rtt(state: &TunnelState, router: &Router, message: &FabricRequestMessage) -> bool {
    if !router.zero_rtt.may_carry(message) {
        return false;
    }
    let early = router.early.lock().unwrap_or_else(PoisonError::into_inner).as_ref().map(|early| early.done.clone());
    match early {
        Some(done) => timeout(state.timeouts.near, done.cancelled()).await.is_err(),
        None => router.zero_rtt.has_served(),
    }
}

/// Takes the stream that was opened in advance, unless it has failed or expired before this call.
async fn take_early(router: &Router) -> Result<Option<Secure<MeteredStream>>, Failure> {
    let Some(early) = router.early.lock().unwrap_or_else(PoisonError::into_inner).take() else { return Ok(None) };
    let is_old = early.done.is_cancelled();
    early.wanted.cancel();
    match early.task.await.unwrap_or(Err(Failure::NoRouter)) {
        Ok(stream) => Ok(stream.and_then(|mut stream| (!spare::has_failed(&mut stream)).then_some(stream))),
        Err(_) if is_old => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// Sends one request and returns its response, both within their size limits.
pub(super) async fn request(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    message: &FabricRequestMessage,
) -> Result<FabricResponseMessage, Failure> {
    let is_first = !router.has_requested.swap(true, Ordering::Relaxed);
    if is_worth_zero_rtt(state, router, message).await
        && let Some(response) = zero_rtt::request(state, router, message).await?
    {
        response.validate().map_err(Failure::Refused)?;
        return Ok(response);
    }
    let keeps = !state.timeouts.spare.is_zero() && (is_first || !is_regular(message));
    let mut stream = match take_early(router).await? {
        Some(early) => early,
        None if is_regular(message) => connect(state, router, None).await?,
        None => take_or_connect(state, router, None).await?,
    };
    write_purpose(state, router, &mut stream, Purpose::Fabric, keeps).await?;
    messages::write(&mut stream, message, MAX_REQUEST).await?;
    stream.flush().await?;
    let response: FabricResponseMessage = messages::read(&mut stream, MAX_ANSWER).await?;
    response.validate().map_err(Failure::Refused)?;
    if keeps {
        standby::adopt(state, router, stream);
    }
    Ok(response)
}

/// Returns whether a message belongs to the regular check of a contract. It takes no spare stream, and causes none after the first
/// check: there may be thousands of idle contracts.
pub(super) const fn is_regular(message: &FabricRequestMessage) -> bool {
    matches!(message.request, FabricRequest::ResourceRequest { .. })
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

/// Takes the spare stream or opens one.
async fn take_or_connect(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    permit: Option<Arc<OwnedSemaphorePermit>>,
) -> Result<Secure<MeteredStream>, Failure> {
    match router.spare.take().await {
        Some(mut stream) => {
            stream.get_mut().resume(permit);
            Ok(*stream)
        }
        None => connect(state, router, permit).await,
    }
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
    write_purpose(state, router, &mut stream, purpose, false).await?;
    standby::prepare(state, router);
    Ok(stream)
}
