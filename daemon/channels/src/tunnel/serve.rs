//! The responder: serves streams that peers have opened.

use std::{sync::Arc, time::Duration};

use driver::Stream;
use kernel::{Digest, NodeId, Span};
use orchestrator::intent::Protocol;
use rear_proto::{
    Code, Refusal,
    fabric::{FabricRequestMessage, FabricResponse, FabricResponseMessage},
    limits::{MAX_DEADLINE, MAX_LABEL},
    wire::frame::{MAX_ANSWER, MAX_REQUEST},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    sync::{AcquireError, OwnedSemaphorePermit},
    time::timeout,
};
use transport::Grouping;

use super::{
    TunnelState, Tunnels,
    carry::{carry, carry_compressed, is_compressed},
    dial::{self, module_time},
    direct,
    failure::Failure,
    library,
    limits::TRANSFER_TIMEOUT,
    liqo,
    messages::{self, MAX_MESSAGE, Opening, Purpose, Verdict},
    metered::MeteredStream,
    networks::NO_CONTRACT,
    pods,
    relay::RelayedStream,
    router::{Destination, Router},
    secure::{self, Kind, Secure},
    services, standby, volumes, zero_rtt,
};

/// How long a component may wait for a free slot.
const MODULE_SLOT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a new connection may wait for another one to end.
const CONNECTION_SLOT_TIMEOUT: Duration = Duration::from_secs(1);
/// The retry delay sent with an overload refusal.
const RETRY_AFTER: Span = Span::secs(1);

/// Serves one stream until it ends; the transport has authenticated `peer`. Closes the stream without an answer unless
/// the peer is the other party of the contract in the header, and the initiator has the contract's key.
pub(super) async fn serve(
    state: &Arc<TunnelState>,
    peer: NodeId,
    grouping: Grouping,
    mut stream: Box<dyn Stream>,
) -> Result<(), Failure> {
    let opening = async {
        let (kind, contract) = secure::read_header(&mut stream).await?;
        grouping.join(contract.0);
        if (kind, contract) == (Kind::Records, NO_CONTRACT) {
            return Ok(Open::Network(stream));
        }
        match state.routers.destination(contract, peer).ok_or(Failure::NoRouter)? {
            Destination::Local(router) if kind == Kind::ZeroRtt => Ok(Open::ZeroRtt(router, stream)),
            Destination::Local(router) => Ok::<_, Failure>(Open::Local(Box::new(admit(state, router, stream).await?))),
            Destination::NextHop(hop) => Ok(Open::Relayed(Box::new(hop.open(state, kind, stream).await?))),
        }
    };
    let mut admitted = match timeout(state.timeouts.opening, opening).await?? {
        Open::Local(admitted) => *admitted,
        Open::ZeroRtt(router, stream) => return request_in_handshake(state, &router, stream).await,
        Open::Relayed(joined) => return joined.copy().await,
        Open::Network(stream) => {
            return Tunnels(Arc::clone(state)).networks().map_err(Failure::Refused)?.serve(peer, stream).await;
        }
    };
    if admitted.purpose == Purpose::Standby {
        let standby = Arc::clone(&admitted.router.standby).try_acquire_owned().map_err(|_| Failure::Busy)?;
        admitted = admitted.stand_by(state, standby).await?;
    }
    admitted.serve(state).await
}

/// A stream after its opening.
enum Open {
    Local(Box<Admitted>),
    /// It ends here, and its handshake contains a request.
    ZeroRtt(Arc<Router>, Box<dyn Stream>),
    Relayed(Box<RelayedStream>),
    /// It belongs to a network of a federation.
    Network(Box<dyn Stream>),
}

/// An authenticated stream that ends at this node.
struct Admitted {
    router: Arc<Router>,
    permit: OwnedSemaphorePermit,
    stream: Secure<MeteredStream>,
    purpose: Purpose,
}

/// Performs the handshake with a stream's initiator, and reads the purpose.
async fn admit(state: &Arc<TunnelState>, router: Arc<Router>, stream: Box<dyn Stream>) -> Result<Admitted, Failure> {
    let permit = Arc::clone(&router.inbound).try_acquire_owned().map_err(|_| Failure::Busy)?;
    let metered = router.metered(stream, None);
    metered.has_read(secure::HEADER);
    let mut stream = secure::respond(metered, &router.keys).await?;
    let opening = messages::read(&mut stream, MAX_MESSAGE);
    let opening: Opening = standby::watch_first(state, &router, opening).await?;
    direct::compare(state, &router, &opening, &mut stream);
    stream.get_mut().cut_at(router.remote.record_run(opening.run_number));
    Ok(Admitted { router, permit, stream, purpose: opening.purpose })
}

impl Admitted {
    /// Keeps a spare stream until its initiator needs it.
    async fn stand_by(self, state: &TunnelState, standby: OwnedSemaphorePermit) -> Result<Self, Failure> {
        let Self { router, permit, mut stream, .. } = self;
        drop(permit);
        stream.get_mut().rest();
        timeout(TRANSFER_TIMEOUT, messages::answer(&mut stream, Verdict::Go, state.environment.run_number())).await??;
        let opening = tokio::select! {
            biased;
            () = router.stop.cancelled() => return Err(Failure::NoRouter),
            opening = messages::read(&mut stream, MAX_MESSAGE) => opening,
        };
        let opening: Opening = opening?;
        drop(standby);
        let permit = Arc::clone(&router.inbound).try_acquire_owned().map_err(|_| Failure::Busy)?;
        stream.get_mut().resume(None);
        Ok(Self { router, permit, stream, purpose: opening.purpose })
    }

    async fn serve(self, state: &Arc<TunnelState>) -> Result<(), Failure> {
        let Self { router, permit, stream, purpose } = self;
        let serving = async {
            match purpose {
                Purpose::Fabric => fabric(state, &router, stream).await,
                Purpose::Module { digest, size } => module(state, &router, stream, digest, size).await,
                Purpose::Port { workload, port } => {
                    connection(state, &router, permit, stream, Protocol::Tcp, workload, port).await
                }
                Purpose::UdpPort { workload, port } => {
                    connection(state, &router, permit, stream, Protocol::Udp, workload, port).await
                }
                Purpose::Services { workload } => services::follow(state, &router, stream, workload).await,
                Purpose::Service { workload, to } => {
                    services::connect(state, &router, permit, stream, Protocol::Tcp, workload, to).await
                }
                Purpose::UdpService { workload, to } => {
                    services::connect(state, &router, permit, stream, Protocol::Udp, workload, to).await
                }
                Purpose::Pods => {
                    // There is one for each contract, which must not take the place of a request.
                    drop(permit);
                    pods::report(state, &router, stream).await
                }
                Purpose::Refresh { workload } => pods::refresh(state, &router, stream, workload).await,
                // It has stood by already.
                Purpose::Standby => Err(Failure::Unexpected),
                Purpose::Call { workload, call } => pods::call(state, &router, permit, stream, workload, call).await,
                Purpose::Volumes { workload, write } => volumes::serve(state, &router, stream, workload, write).await,
                Purpose::Library { workload } => library::serve(state, &router, stream, workload).await,
            }
        };
        tokio::select! {
            biased;
            // `MeteredStream` checks this only during I/O, and a stalled stream has none.
            () = router.stop.cancelled() => Err(Failure::NoRouter),
            served = serving => served,
        }
    }
}

/// Serves a stream whose handshake contains a request.
async fn request_in_handshake(state: &TunnelState, router: &Router, stream: Box<dyn Stream>) -> Result<(), Failure> {
    let _permit = router.inbound.try_acquire().map_err(|_| Failure::Busy)?;
    let mut stream = router.metered(stream, None);
    stream.has_read(secure::HEADER);
    let mut handshake = router.zero_rtt.handshake(&router.keys, false)?;
    let message = timeout(state.timeouts.opening, zero_rtt::read(&mut handshake, &mut stream)).await??;
    if !router.zero_rtt.may_carry(&message) || !router.zero_rtt.claim_serving() {
        return Err(Failure::Unexpected);
    }
    let response = zero_rtt::seal(&mut handshake, &respond(state, router, message, &mut stream).await?)?;
    router.zero_rtt.complete(&handshake);
    let sending = async {
        stream.write_all(&response).await?;
        stream.shutdown().await
    };
    Ok(timeout(TRANSFER_TIMEOUT, sending).await??)
}

/// Returns the agent's response to a request, unless the initiator closes the stream before.
async fn respond(
    state: &TunnelState,
    router: &Router,
    message: FabricRequestMessage,
    stream: &mut (impl AsyncRead + Unpin),
) -> Result<FabricResponseMessage, Failure> {
    let response = match message.validate() {
        Err(refusal) => Err(refusal),
        Ok(()) => tokio::select! {
            biased;
            response = timeout(MAX_DEADLINE.to_std(), liqo::handle_request(state, router, message)) => {
                response.unwrap_or_else(|_| Err(Code::Timeout.into()))
            }
            // The initiator sends nothing after its request, so this means that it has closed the stream.
            _ = stream.read_u8() => return Err(Failure::Unexpected),
        },
    };
    Ok(response.unwrap_or_else(refused))
}

/// Serves one request.
async fn fabric(
    state: &Arc<TunnelState>,
    router: &Arc<Router>,
    mut stream: Secure<MeteredStream>,
) -> Result<(), Failure> {
    let (is_regular, response) = match timeout(TRANSFER_TIMEOUT, messages::read(&mut stream, MAX_REQUEST)).await? {
        Ok(message) => (dial::is_regular(&message), respond(state, router, message, &mut stream).await?),
        // Without a response, the sender would repeat the request forever.
        Err(Failure::Malformed(_)) => {
            let text = "the remote node cannot read the request, which may use a feature of a later Tombolo version: \
                        run the same version on both nodes";
            (false, refused(Refusal::new(Code::UnsupportedVersion, text)))
        }
        Err(failure) => return Err(failure),
    };
    let sending = async {
        match messages::write(&mut stream, &response, MAX_ANSWER).await {
            Err(failure @ Failure::TooLarge { .. }) => {
                messages::write(&mut stream, &refused(failure.into()), MAX_ANSWER).await?;
            }
            written => written?,
        }
        Ok::<_, Failure>(stream.shutdown().await?)
    };
    timeout(TRANSFER_TIMEOUT, sending).await??;
    if !is_regular {
        standby::prepare(state, router);
    }
    Ok(())
}

fn refused(refusal: Refusal) -> FabricResponseMessage {
    FabricResponse::Refused(refusal).into()
}

/// Receives a component when a slot is free, unless it is stored already.
async fn module(
    state: &TunnelState,
    router: &Router,
    mut stream: Secure<MeteredStream>,
    digest: Digest,
    size: u64,
) -> Result<(), Failure> {
    let verdict = match receive(state, router, &mut stream, digest, size).await {
        Ok(()) => Verdict::Done,
        Err(Failure::Refused(refusal)) => Verdict::Refused(refusal),
        Err(failure) => return Err(failure),
    };
    messages::close(&mut stream, verdict, state.environment.run_number()).await
}

async fn receive(
    state: &TunnelState,
    router: &Router,
    stream: &mut Secure<MeteredStream>,
    digest: Digest,
    size: u64,
) -> Result<(), Failure> {
    router.check_is_provider()?;
    state.environment.check_capacity(router.contract).await.map_err(Failure::Refused)?;
    let limit = state.environment.largest_module();
    if size > limit {
        let text = format!("the component is {size} bytes, which exceeds this node's limit of {limit}");
        return Err(Failure::Refused(Refusal::new(Code::TooLarge, text)));
    }
    // Take the peer's slot first: a component that waits for it must not occupy one of the node's slots.
    let of_peer = router.module.for_size(size);
    let of_node = state.modules.for_size(size);
    let slots = async { Ok::<_, AcquireError>((of_peer.acquire().await?, of_node.acquire().await?)) };
    let Ok(Ok(_slots)) = timeout(MODULE_SLOT_TIMEOUT, slots).await else {
        return Err(Failure::Refused(Refusal::from(Code::Overloaded).retry_after(RETRY_AFTER)));
    };
    // Checked only now: the component may have arrived during the wait.
    if state.environment.has(&digest) {
        return Ok(());
    }
    timeout(TRANSFER_TIMEOUT, messages::answer(stream, Verdict::Go, state.environment.run_number())).await??;
    let mut bytes = Vec::new();
    timeout(module_time(size), stream.take(size).read_to_end(&mut bytes)).await??;
    if (bytes.len() as u64) < size {
        return Err(Failure::Refused(Refusal::new(
            Code::Malformed,
            "the upload of the WebAssembly component ended before the provider had received the whole file",
        )));
    }
    state.environment.keep(digest, bytes).await.map_err(Failure::Refused)
}

/// Connects a stream to a port of a replica, until both directions have ended.
async fn connection(
    state: &TunnelState,
    router: &Router,
    permit: OwnedSemaphorePermit,
    mut stream: Secure<MeteredStream>,
    protocol: Protocol,
    workload: String,
    port: u16,
) -> Result<(), Failure> {
    let joined = async {
        router.check_is_provider()?;
        // The borrower sees its last connection end a moment before this node does.
        let Ok(Ok(connection)) = timeout(CONNECTION_SLOT_TIMEOUT, router.connections.acquire()).await else {
            let text = router.full().to_string();
            return Err(Failure::Refused(Refusal::new(Code::Overloaded, text).retry_after(RETRY_AFTER)));
        };
        if workload.len() > MAX_LABEL {
            return Err(Failure::Refused(Refusal::new(Code::NotFound, "the workload's name is too long")));
        }
        let connecting = async {
            let instance = state.environment.instance(router.contract, workload).await?;
            state.connect(protocol, &instance, port).await
        };
        let local = timeout(state.timeouts.opening, connecting).await.unwrap_or_else(|_| Err(Code::Timeout.into()));
        Ok((connection, local.map_err(Failure::Refused)?))
    };
    let (_connection, mut local) = match joined.await {
        Ok(joined) => joined,
        Err(Failure::Refused(refusal)) => {
            return messages::close(&mut stream, Verdict::Refused(refusal), state.environment.run_number()).await;
        }
        Err(failure) => return Err(failure),
    };
    drop(permit);
    direct::accept(state, &mut stream).await?;
    if is_compressed(protocol, port) {
        carry_compressed(stream, &mut local).await?;
    } else {
        carry(stream, &mut local).await?;
    }
    Ok(())
}
