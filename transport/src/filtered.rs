//! Restricts a behaviour of libp2p that believes too much: the events that it sees, and the addresses that it dials.

use std::{
    collections::BTreeSet,
    task::{Context, Poll, ready},
};

use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent,
        ToSwarm,
    },
};

/// A behaviour behind filters.
pub(crate) struct Filtered<B> {
    pub(crate) inner: B,
    sees: fn(&FromSwarm<'_>) -> bool,
    may_dial: Box<dyn Fn(&Multiaddr) -> bool + Send>,
    /// Its dials that the swarm has not begun yet.
    dials: BTreeSet<ConnectionId>,
}

impl<B> Filtered<B> {
    /// Passes on only the events that `sees` accepts, and allows no dials.
    pub(crate) fn new(inner: B, sees: fn(&FromSwarm<'_>) -> bool) -> Self {
        Self { inner, sees, may_dial: Box::new(|_| false), dials: BTreeSet::new() }
    }

    /// Allows the dials of which `may_dial` accepts all addresses.
    pub(crate) fn dialling(self, may_dial: impl Fn(&Multiaddr) -> bool + Send + 'static) -> Self {
        Self { may_dial: Box::new(may_dial), ..self }
    }
}

impl<B: NetworkBehaviour> NetworkBehaviour for Filtered<B> {
    type ConnectionHandler = B::ConnectionHandler;
    type ToSwarm = B::ToSwarm;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner.handle_established_inbound_connection(connection, peer, local, remote)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        if self.dials.remove(&connection) && !addresses.iter().all(&self.may_dial) {
            return Err(ConnectionDenied::new("the peer gave an address that this node is not allowed to connect to"));
        }
        self.inner.handle_pending_outbound_connection(connection, peer, addresses, role)
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner.handle_established_outbound_connection(connection, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        // Another behaviour may have refused it before.
        if let FromSwarm::DialFailure(failure) = &event {
            self.dials.remove(&failure.connection_id);
        }
        if (self.sees)(&event) {
            self.inner.on_swarm_event(event);
        }
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, connection: ConnectionId, event: THandlerOutEvent<Self>) {
        self.inner.on_connection_handler_event(peer, connection, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        let action = ready!(self.inner.poll(cx));
        if let ToSwarm::Dial { opts } = &action {
            self.dials.insert(opts.connection_id());
        }
        Poll::Ready(action)
    }
}
