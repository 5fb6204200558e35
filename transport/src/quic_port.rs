//! Dials QUIC from the port on which the node listens. A router then shows a supernode the same port that other members must dial.

use std::{
    net::IpAddr,
    pin::Pin,
    task::{Context, Poll},
};

use libp2p::{
    Multiaddr,
    core::{
        Endpoint, Transport,
        transport::{DialOpts, ListenerId, PortUse, TransportError, TransportEvent},
    },
    quic::{Config, tokio::Transport as Quic},
};

use crate::listen;

/// QUIC that chooses the local port of each dial.
pub(crate) struct FromListeningPort {
    quic: Quic,
    /// Has no listeners, and makes the dials that none of them can send, all from one port. A port for each would take 3 MB of buffers.
    dialler: Quic,
    /// The addresses to which its listeners are bound.
    bound: Vec<IpAddr>,
}

impl FromListeningPort {
    pub(crate) fn new(config: Config) -> Self {
        Self { quic: Quic::new(config.clone()), dialler: Quic::new(config), bound: Vec::new() }
    }
}

/// Returns whether each listener that libp2p may choose can send to an address. One that is bound to a single address may have no
/// route there.
fn can_send(bound: &[IpAddr], to: IpAddr) -> bool {
    let mut fitting = bound.iter().filter(|ip| ip.is_ipv4() == to.is_ipv4()).peekable();
    fitting.peek().is_some() && fitting.all(IpAddr::is_unspecified)
}

impl Transport for FromListeningPort {
    type Output = <Quic as Transport>::Output;
    type Error = <Quic as Transport>::Error;
    type ListenerUpgrade = <Quic as Transport>::ListenerUpgrade;
    type Dial = <Quic as Transport>::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<Self::Error>> {
        let ip = listen::ip(&address);
        self.quic.listen_on(id, address)?;
        self.bound.extend(ip);
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.quic.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, mut options: DialOpts) -> Result<Self::Dial, TransportError<Self::Error>> {
        if listen::ip(&address).is_some_and(|to| can_send(&self.bound, to)) {
            options.port_use = PortUse::Reuse;
        } else if options.role == Endpoint::Dialer && options.port_use == PortUse::New {
            return self.dialler.dial(address, DialOpts { port_use: PortUse::Reuse, ..options });
        }
        self.quic.dial(address, options)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        Pin::new(&mut self.quic).poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use libp2p::identity::Keypair;

    use super::*;

    fn transport() -> FromListeningPort {
        FromListeningPort::new(Config::new(&Keypair::generate_ed25519()))
    }

    async fn next_event(
        transport: &mut FromListeningPort,
    ) -> TransportEvent<<Quic as Transport>::ListenerUpgrade, <Quic as Transport>::Error> {
        std::future::poll_fn(|cx| Pin::new(&mut *transport).poll(cx)).await
    }

    #[tokio::test]
    async fn dials_that_no_listener_can_send_share_one_port() {
        let (mut server, mut client) = (transport(), transport());
        server.listen_on(ListenerId::next(), "/ip4/127.0.0.1/udp/0/quic-v1".parse().unwrap()).unwrap();
        let address = next_event(&mut server).await.into_new_address().unwrap();
        let mut sources = Vec::new();
        for _ in 0..2 {
            let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
            let dial = tokio::spawn(client.dial(address.clone(), options).unwrap());
            let (upgrade, source) = next_event(&mut server).await.into_incoming().unwrap();
            sources.push((source, upgrade.await.unwrap(), dial.await.unwrap().unwrap()));
        }
        assert_eq!(sources[0].0, sources[1].0);
    }

    #[test]
    fn only_listeners_on_all_addresses_send_dials() {
        let (all, all_of_ip6) = (IpAddr::from(Ipv4Addr::UNSPECIFIED), IpAddr::from(Ipv6Addr::UNSPECIFIED));
        let (loopback, to) = (IpAddr::from(Ipv4Addr::LOCALHOST), IpAddr::from([198, 51, 100, 1]));
        assert!(can_send(&[all, all_of_ip6], to));
        assert!(!can_send(&[all, loopback], to));
        assert!(!can_send(&[all_of_ip6], to));
    }
}
