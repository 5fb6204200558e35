//! Opens and holds the spare stream, so that a request needs one round trip instead of two.
//!
//! ```text
//!  initiator                               responder
//!     │  ◄────  handshake  ────►            │   waits a few seconds for an opening
//!     │     … if no request has come …      │
//!     │  encrypted: opening, Standby  ────► │   keeps the stream, apart from its limit for requests
//!     │  ◄────  encrypted: Go               │
//!     │            … later …                │
//!     │  encrypted: opening           ────► │   serves it like any other stream
//! ```
//! Each end opens one for its first request, and replaces it when it is taken if the other end is far away. Only requests that
//! are repeated after a failure use it, since the path of an old stream may have broken.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::{
    io::AsyncReadExt as _,
    time::{Sleep, sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{
    TunnelState,
    connect::{self, read_verdict, write_purpose},
    failure::Failure,
    messages::Purpose,
    metered::MeteredStream,
    router::Router,
    secure::Secure,
    spare::{Outcome, Signals},
};

/// How long a contract without requests keeps its spare stream.
pub(super) const SPARE_LIFETIME: Duration = Duration::from_secs(60);

/// Opens a spare stream in the background, unless there is one.
pub(super) fn open(state: &Arc<TunnelState>, router: &Arc<Router>) {
    router.spare.fill(|signals| {
        let permit = Arc::clone(&state.spares).try_acquire_owned().ok();
        let shared = Arc::clone(state);
        let router = Arc::clone(router);
        AbortOnDropHandle::new(state.tasks.spawn(async move {
            let lifetime = if permit.is_some() { shared.timeouts.spare } else { Duration::ZERO };
            let holding = Box::pin(hold(&shared, &router, signals, lifetime));
            router.stop.run_until_cancelled(holding).await.unwrap_or(Ok(None))
        }))
    });
}

/// Opens a spare stream for a request that may never come: only to a distant end, and within the node's limit.
pub(super) fn prepare(state: &Arc<TunnelState>, router: &Arc<Router>) {
    let is_allowed = !state.timeouts.spare.is_zero() && state.spares.available_permits() > 0;
    if is_allowed && router.is_far.load(Ordering::Relaxed) {
        open(state, router);
    }
}

/// Waits for a step of the first handshake with a remote end. If it takes long, the remote end is far away, and a spare stream is
/// opened meanwhile.
pub(super) async fn watch_first<T>(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    handshake: impl Future<Output = T>,
) -> T {
    let mut handshake = pin!(handshake);
    if !router.is_far.load(Ordering::Relaxed) {
        if let Ok(done) = timeout(state.timeouts.near, &mut handshake).await {
            return done;
        }
        router.is_far.store(true, Ordering::Relaxed);
        prepare(state, router);
    }
    handshake.await
}

/// Opens a stream, and holds it until it is wanted or has expired.
async fn hold(state: &Arc<TunnelState>, router: &Arc<Router>, signals: Signals, lifetime: Duration) -> Outcome {
    let opening = signals.opened.drop_guard();
    // Standing by takes a round trip, for which a request would have to wait. So it begins as late as the responder allows.
    let patience = sleep(state.timeouts.opening / 2);
    let stream = connect::open(state, router, None).await?;
    let mut stream = watch_first(state, router, connect::prove(state, router, stream)).await?;
    drop(opening);
    stream.get_mut().rest();
    if is_wanted(&mut stream, &signals.wanted, patience).await? {
        return Ok(Some(Box::new(stream)));
    }
    if lifetime.is_zero() {
        return Ok(None);
    }
    write_purpose(state, router, &mut stream, Purpose::Standby).await?;
    let mut stream = read_verdict(router, stream).await?;
    Ok(is_wanted(&mut stream, &signals.wanted, sleep(lifetime)).await?.then(|| Box::new(stream)))
}

/// Returns whether a request comes for the stream before it expires.
async fn is_wanted(
    stream: &mut Secure<MeteredStream>,
    wanted: &CancellationToken,
    expiry: Sleep,
) -> Result<bool, Failure> {
    tokio::select! {
        biased;
        // Nothing arrives before the purpose is stated, so this means that the stream has ended.
        _ = stream.read_u8() => Err(Failure::Unexpected),
        () = expiry, if !wanted.is_cancelled() => Ok(false),
        () = wanted.cancelled() => Ok(true),
    }
}
