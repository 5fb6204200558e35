//! Prepares spare streams, so that a request needs one round trip instead of three.
//!
//! ```text
//!  initiator                               responder
//!     │  encrypted: opening, Standby  ────► │   keeps the stream, apart from its limit for requests
//!     │  ◄────  encrypted: Go               │   (an earlier version closes it)
//!     │            … later …                │
//!     │  encrypted: opening           ────► │   serves it like any other stream
//! ```
//! Each end of a contract that is in use has one if the other end is far away, and replaces it when it is taken. Only requests
//! that are repeated after a failure use them, since the path of an old stream may have broken. After a failure it waits
//! before the next try, since the remote end may have an earlier version.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::{
    sync::OwnedSemaphorePermit,
    time::{sleep, timeout},
};

use super::{
    TunnelState,
    connect::{self, read_verdict, write_purpose},
    failure::Failure,
    messages::Purpose,
    metered::MeteredStream,
    router::Router,
    secure::Secure,
};

/// How long a contract without requests keeps its spare stream.
pub(super) const SPARE_LIFETIME: Duration = Duration::from_secs(60);

/// Pause after the first failure.
const FIRST_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Opens a spare stream in the background, unless there is one or the remote end is near.
pub(super) fn prepare(state: &Arc<TunnelState>, router: &Arc<Router>) {
    let lifetime = state.timeouts.spare;
    if lifetime.is_zero() || !router.is_far.load(Ordering::Relaxed) {
        return;
    }
    let Ok(permit) = Arc::clone(&state.spares).try_acquire_owned() else { return };
    if !router.spare.start() {
        return;
    }
    let (state, router) = (Arc::clone(state), Arc::clone(router));
    state.tasks.clone().spawn(async move {
        tokio::select! {
            () = router.stop.cancelled() => router.spare.fail(),
            () = hold(&state, &router, permit, lifetime) => {}
        }
    });
}

/// Waits for a step of the first handshake with a remote end. If it takes long, the remote end is far away, and a spare stream is
/// opened meanwhile.
pub(super) async fn watch_first<T>(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    handshake: impl Future<Output = T>,
) -> T {
    let mut handshake = pin!(handshake);
    if !router.has_tried_spare.load(Ordering::Relaxed) {
        if let Ok(done) = timeout(state.timeouts.near, &mut handshake).await {
            return done;
        }
        router.is_far.store(true, Ordering::Relaxed);
        prepare(state, router);
    }
    handshake.await
}

/// Opens a spare stream, and keeps it until it is taken or its lifetime has ended.
async fn hold(state: &TunnelState, router: &Router, permit: OwnedSemaphorePermit, lifetime: Duration) {
    let opened = open(state, router).await;
    // The remote end of a new contract may learn of it a moment later.
    let is_first = !router.has_tried_spare.swap(true, Ordering::Relaxed);
    match opened {
        Ok(stream) => keep(router, permit, stream, lifetime).await,
        Err(failure) => {
            tracing::debug!(%failure, "cannot open a spare stream");
            drop(permit);
            router.spare.fail();
            sleep(if is_first { FIRST_RETRY_PAUSE.min(lifetime) } else { lifetime }).await;
            router.spare.recover();
        }
    }
}

/// Keeps an accepted stream until it is taken or its lifetime has ended.
async fn keep(router: &Router, permit: OwnedSemaphorePermit, mut stream: Secure<MeteredStream>, lifetime: Duration) {
    stream.get_mut().rest();
    if let Some(taken) = router.spare.keep(permit, Box::new(stream))
        && timeout(lifetime, taken).await.is_err()
    {
        router.spare.expire();
    }
}

/// Keeps the stream of a request that has its response as the spare one, if the remote end keeps it, too, and there is no other.
pub(super) fn adopt(state: &Arc<TunnelState>, router: &Arc<Router>, stream: Secure<MeteredStream>) {
    let Ok(permit) = Arc::clone(&state.spares).try_acquire_owned() else { return };
    if !router.spare.start() {
        return;
    }
    // The next request may come before the remote end has said so.
    router.spare.authenticated();
    let (state, router) = (Arc::clone(state), Arc::clone(router));
    state.tasks.clone().spawn(async move {
        let adopting = async {
            match read_verdict(&router, stream).await {
                Ok(stream) => keep(&router, permit, stream, state.timeouts.spare).await,
                Err(_) => router.spare.recover(),
            }
        };
        tokio::select! {
            () = router.stop.cancelled() => router.spare.fail(),
            () = adopting => {}
        }
    });
}

async fn open(state: &TunnelState, router: &Router) -> Result<Secure<MeteredStream>, Failure> {
    let stream = connect::open(state, router, None).await?;
    let mut stream = connect::prove(state, router, stream).await?;
    router.spare.authenticated();
    write_purpose(state, router, &mut stream, Purpose::Standby, false).await?;
    read_verdict(router, stream).await
}
