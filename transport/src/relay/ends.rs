//! libp2p's transport for connections through a member of a pool. It needs no listener, since they arrive over other connections.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use futures::future::{BoxFuture, Ready, ready};
use kernel::NodeId;
use libp2p::{
    Multiaddr, Transport, TransportError,
    core::transport::{DialOpts, ListenerId, TransportEvent},
    multiaddr::Protocol,
};
use tokio::sync::mpsc;
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt as _};

use super::{pacing::Paced, route::Route};
use crate::{id, tunnel::Tunnel};

/// Inbound connections that wait for the swarm, which takes them at once; further ones are reset.
const WAITING: usize = 256;

type Bytes = Compat<Paced<Tunnel>>;
/// Opens a tunnel to a peer through a relay.
type Open = Box<dyn Fn(Route, NodeId) -> BoxFuture<'static, io::Result<Tunnel>> + Send>;

/// The transport.
pub(crate) struct Ends {
    open: Open,
    arrivals: mpsc::Receiver<(Route, Tunnel)>,
    listener_id: ListenerId,
}

/// Passes inbound connections to the transport.
#[derive(Clone)]
pub(crate) struct Arrivals(mpsc::Sender<(Route, Tunnel)>);

impl Arrivals {
    pub(crate) fn add(&self, route: Route, tunnel: Tunnel) {
        let _ = self.0.try_send((route, tunnel));
    }
}

impl Ends {
    pub(crate) fn new(open: Open) -> (Self, Arrivals) {
        let (sender, arrivals) = mpsc::channel(WAITING);
        (Self { open, arrivals, listener_id: ListenerId::next() }, Arrivals(sender))
    }
}

impl Transport for Ends {
    type Output = Bytes;
    type Error = io::Error;
    type ListenerUpgrade = Ready<io::Result<Bytes>>;
    type Dial = BoxFuture<'static, io::Result<Bytes>>;

    fn listen_on(&mut self, _: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        Err(TransportError::MultiaddrNotSupported(address))
    }

    fn remove_listener(&mut self, _: ListenerId) -> bool {
        false
    }

    fn dial(&mut self, address: Multiaddr, _: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        let peer = if let Some(Protocol::P2p(peer)) = address.iter().last() { id::node(&peer) } else { None };
        let Some((route, peer)) = Route::of(&address).zip(peer) else {
            return Err(TransportError::MultiaddrNotSupported(address));
        };
        let opening = (self.open)(route, peer);
        Ok(Box::pin(async move { Ok(Paced::new(opening.await?).compat()) }))
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        let Poll::Ready(Some((route, tunnel))) = self.arrivals.poll_recv(cx) else { return Poll::Pending };
        Poll::Ready(TransportEvent::Incoming {
            listener_id: self.listener_id,
            upgrade: ready(Ok(Paced::new(tunnel).compat())),
            local_addr: route.address(),
            send_back_addr: route.address(),
        })
    }
}
