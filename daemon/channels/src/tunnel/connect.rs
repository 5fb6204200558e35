//! Opens an encrypted stream to the remote end of a contract, and states its purpose.

use std::sync::Arc;

use tokio::{io::AsyncWriteExt as _, sync::OwnedSemaphorePermit, time::timeout};

use super::{
    TunnelState, direct,
    failure::Failure,
    limits::TRANSFER_TIMEOUT,
    messages::{self, MAX_MESSAGE, Opening, Purpose, Verdict},
    metered::MeteredStream,
    router::Router,
    secure::{self, Secure},
};

/// Opens a stream towards the remote end.
pub(super) async fn open(
    state: &TunnelState,
    router: &Router,
    permit: Option<Arc<OwnedSemaphorePermit>>,
) -> Result<MeteredStream, Failure> {
    Ok(router.metered(state.environment.dial_for(&router.peer, router.contract).await?, permit))
}

/// Proves the keys of both ends.
pub(super) async fn prove(
    state: &TunnelState,
    router: &Router,
    stream: MeteredStream,
) -> Result<Secure<MeteredStream>, Failure> {
    timeout(state.timeouts.proof, secure::initiate(stream, &router.keys, &router.contract)).await?
}

/// Writes the purpose of a stream, without flushing.
pub(super) async fn write_purpose(
    state: &TunnelState,
    router: &Router,
    stream: &mut Secure<MeteredStream>,
    purpose: Purpose,
) -> Result<(), Failure> {
    let opening = Opening { hop: direct::hop(state, router), ..Opening::new(purpose, state.environment.run_number()) };
    messages::write(stream, &opening, MAX_MESSAGE).await
}

/// Waits until the remote end has accepted a stream, which is cut from now on when that end restarts.
pub(super) async fn read_verdict(
    router: &Router,
    mut stream: Secure<MeteredStream>,
) -> Result<Secure<MeteredStream>, Failure> {
    stream.flush().await?;
    let answer = timeout(TRANSFER_TIMEOUT, messages::read_answer(&mut stream)).await??;
    stream.get_mut().cut_at(router.remote.record_run(answer.run_number));
    if answer.is_direct {
        stream.accept_plain();
        stream.send_plain();
    }
    match answer.verdict {
        Verdict::Go => Ok(stream),
        Verdict::Done | Verdict::Refused(_) => Err(Failure::Unexpected),
    }
}
