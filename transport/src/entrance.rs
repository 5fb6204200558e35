//! Shares the places for inbound handshakes among addresses.

use std::{
    io,
    net::Ipv4Addr,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use libp2p::{
    Multiaddr,
    core::{
        Transport,
        transport::{DialOpts, ListenerId, TransportError, TransportEvent},
    },
};
use places::{ListenerPlaces, Patience};

use crate::{listen, network::Network};

/// A handshake takes three round trips. One that takes longer than this gives way to a newcomer, if all places are taken.
const SLOW_HANDSHAKE: Duration = Duration::from_secs(2);

/// A network with a limited number of inbound handshakes.
pub(crate) struct Entrance {
    network: Network,
    places: ListenerPlaces,
}

impl Entrance {
    pub(crate) fn new(network: Network, handshakes: usize) -> Self {
        Self {
            network,
            places: ListenerPlaces::new(handshakes, Patience { first: SLOW_HANDSHAKE, later: SLOW_HANDSHAKE }),
        }
    }
}

impl Transport for Entrance {
    type Output = <Network as Transport>::Output;
    type Error = io::Error;
    type ListenerUpgrade = <Network as Transport>::ListenerUpgrade;
    type Dial = <Network as Transport>::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<Self::Error>> {
        self.network.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.network.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<Self::Error>> {
        self.network.dial(address, options)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        let event = ready!(Pin::new(&mut self.network).poll(cx));
        let TransportEvent::Incoming { send_back_addr, .. } = &event else { return Poll::Ready(event) };
        // Circuits and relayed connections have no address, and count as one.
        let from = listen::ip(send_back_addr).unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let Some(place) = self.places.try_enter(from) else {
            tracing::debug!(%from, "refused a connection: too many handshakes are in progress");
            cx.waker().wake_by_ref();
            return Poll::Pending;
        };
        Poll::Ready(event.map_upgrade(|handshake| -> Self::ListenerUpgrade {
            Box::pin(async move {
                tokio::select! {
                    biased;
                    () = place.displaced() => Err(io::Error::other("the connection was dropped during its \
                        handshake to make room for another one")),
                    connection = handshake => connection,
                }
            })
        }))
    }
}
