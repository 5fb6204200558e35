//! The two ends of a link between providers, once the Network Manager has allowed it.
//!
//! ```text
//!  caller ── Link ──► … ──► server      in clear, hop by hop; `Done` comes back
//!  caller ◄── Noise ──────► server      with the providers' keys of the two contracts
//!  caller ── `Hello` ─────► server      the server then opens the port
//!  caller ◄── `Welcome` ─── server
//! ```
//! At each end, the link counts as a connection of the workload's contract, and is cut when that contract ends.

use std::sync::Arc;

use driver::Stream;
use futures::FutureExt as _;
use kernel::{Key, NodeId};
use manager_messages::ServedPort;
use network::networks::{
    Call, Guest, Hop, Input, Permit, Reply,
    wire::{Link, Request, Response},
};
use orchestrator::intent::Protocol;
use rear_proto::Refusal;
use serde::{Deserialize, Serialize};
use tokio::{
    io::{AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

use super::{NO_CONTRACT, Networks, failure_of, revocable::Revocable, serving::respond};
use crate::tunnel::{
    Tunnels,
    carry::carry,
    failure::Failure,
    limits::TRANSFER_TIMEOUT,
    messages::{MAX_MESSAGE, read, write},
    secure::{self, Keys},
};

rear_proto::growing!(Hello);

/// The caller's first encrypted message.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Self")]
struct Hello {
    /// The link again, which the supernodes could have changed while it was in clear.
    link: Link,
    /// The name of the caller's hop. If the server has the same one, nobody is between them.
    hop: Option<Key>,
}

/// The server's response to [`Hello`].
#[derive(Serialize, Deserialize)]
enum Welcome {
    /// The port is open. If the link `is_direct`, the transport's encryption is enough from here on.
    Open {
        is_direct: bool,
    },
    Refused(Refusal),
}

/// Why a workload got no link.
pub(crate) enum LinkError {
    /// The other provider is out of reach, but the borrower may still forward the connection.
    NoPath(Refusal),
    /// The other provider was reached, and the workload there doesn't accept the connection.
    Refused(Refusal),
}

impl From<Failure> for LinkError {
    fn from(failure: Failure) -> Self {
        Self::NoPath(failure.into())
    }
}

impl Tunnels {
    /// Passes the latest permit of a borrower's workload to the Network Manager.
    pub(crate) async fn hold_permit(&self, guest: Guest, permit: Option<Permit>) {
        if let Ok(networks) = self.networks() {
            networks.state.agent.send_network_input(Input::Permit(guest, permit)).await;
        }
    }

    /// Connects a borrower's workload to a port of the replica that has this token, without the borrower.
    pub(crate) async fn open_link(
        &self,
        guest: Guest,
        token: Key,
        protocol: Protocol,
        port: u16,
    ) -> Result<Box<dyn Stream>, LinkError> {
        let networks = self.networks().map_err(LinkError::NoPath)?;
        let router = self.0.routers.of(&guest.contract).ok_or(Failure::NoRouter)?;
        let admission = router.admit(protocol)?;
        let slot = Arc::clone(&router.connections).try_acquire_owned().map_err(|_| router.full())?;

        let port = match protocol {
            Protocol::Tcp => ServedPort::Tcp(port),
            Protocol::Udp => ServedPort::Udp(port),
        };
        let mut replies = networks.call(Call::Link { guest, token, port });
        let (stream, link, first_hop) = loop {
            let reply = replies.next().await;
            let Reply::Dial(hop @ Hop { request: Request::Link(link), .. }) = &reply else {
                return Err(failure_of(reply).into());
            };
            match networks.send(hop).await {
                Ok((_, stream)) => break (stream, *link, hop.to),
                Err(refusal) => networks.report(hop.clone(), Response::Refused(refusal)).await,
            }
        };

        let stream = router.metered(stream, Some(Arc::new(slot)));
        let keys = Keys { secret: router.keys.secret.clone(), remote: link.to.key };
        let opening = async {
            let mut stream = secure::initiate(stream, &keys, &NO_CONTRACT).await?;
            send(&mut stream, Hello { link, hop: networks.hop(&link, first_hop) }).await?;
            let welcome: Welcome = read(&mut stream, MAX_MESSAGE).await?;
            Ok::<_, Failure>((stream, welcome))
        };
        let (mut stream, welcome) = timeout(TRANSFER_TIMEOUT, opening).await.map_err(Failure::from)??;
        match welcome {
            Welcome::Refused(refusal) => return Err(LinkError::Refused(refusal)),
            Welcome::Open { is_direct: false } => {}
            Welcome::Open { is_direct: true } => {
                stream.accept_plain();
                stream.send_plain();
            }
        }
        let revoked = async move { drop(replies.next().await) };
        Ok(admission.attach(Revocable::new(stream.into_connection().lingering(), revoked.boxed())))
    }
}

impl Networks {
    /// Connects a link that `peer` has brought to a borrower's workload, until both directions have ended.
    pub(super) async fn accept_link(
        &self,
        peer: NodeId,
        mut stream: Box<dyn Stream>,
        guest: Guest,
        link: Link,
    ) -> Result<(), Failure> {
        let state = &self.tunnels.0;
        let router = state.routers.of(&guest.contract).ok_or(Failure::NoRouter)?;
        respond(&mut stream, Response::Done).await?;

        let keys = Keys { secret: router.keys.secret.clone(), remote: link.from.key };
        let proving = async {
            secure::read_header(&mut stream).await?;
            let mut stream = secure::respond(router.metered(stream, None), &keys).await?;
            let hello: Hello = read(&mut stream, MAX_MESSAGE).await?;
            Ok::<_, Failure>((stream, hello))
        };
        let (mut stream, hello) = timeout(state.timeouts.proof, proving).await??;
        let (protocol, port) = match link.port {
            _ if hello.link != link => return Err(Failure::Unauthenticated),
            Some(ServedPort::Tcp(port)) => (Protocol::Tcp, port),
            Some(ServedPort::Udp(port)) => (Protocol::Udp, port),
            None => return Err(Failure::Unexpected),
        };

        let opening = async {
            let admission = router.admit(protocol)?;
            let slot = router.connections.try_acquire().map_err(|_| router.full())?;
            let workload = self.tunnels.open_instance(protocol, &guest.instance, port).await?;
            Ok::<_, Failure>((admission, slot, workload))
        };
        let (_admission, _slot, mut workload) = match opening.await {
            Ok(opened) => opened,
            Err(failure) => {
                // The text may name this node's instance, which the other provider must not learn.
                send(&mut stream, Welcome::Refused(Refusal::from(failure).code().into())).await?;
                return Ok(timeout(TRANSFER_TIMEOUT, stream.shutdown()).await??);
            }
        };

        let is_direct = hello.hop.is_some() && hello.hop == self.hop(&link, peer);
        send(&mut stream, Welcome::Open { is_direct }).await?;
        if is_direct {
            stream.accept_plain();
            stream.send_plain();
        }
        Ok(carry(stream, &mut workload).await?)
    }

    /// Returns the name of a link's hop between this node and `peer`; `None` if the transport doesn't encrypt that hop.
    fn hop(&self, link: &Link, peer: NodeId) -> Option<Key> {
        let mut nodes = [self.tunnels.0.environment.authenticated_as()?, peer];
        nodes.sort_unstable();
        Some(Key::derive("hop of a link 1", &[&link.from.key, nodes[0].as_bytes(), nodes[1].as_bytes()]))
    }
}

/// Sends a message at once.
async fn send(stream: &mut (impl AsyncWrite + Unpin), body: impl Serialize) -> Result<(), Failure> {
    let sending = async {
        write(stream, &body, MAX_MESSAGE).await?;
        Ok::<_, Failure>(stream.flush().await?)
    };
    timeout(TRANSFER_TIMEOUT, sending).await?
}
