//! Dials addresses with names, such as `/dns/example.org/tcp/7401`.
//!
//! The system resolves each name anew, as for any other program: laptops change their networks, and names such as
//! `nas.local` have resolvers of their own.

use std::{
    io,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use libp2p::{
    Multiaddr,
    core::{
        Transport,
        transport::{DialOpts, ListenerId, TransportError, TransportEvent},
    },
    multiaddr::Protocol,
};
use parking_lot::Mutex;
use tokio::net::lookup_host;

use crate::network::Network;

/// The most numbers of one name to dial.
const MOST_NUMBERS: usize = 16;

/// Returns whether a name may stand for a number.
type Fits = fn(&IpAddr) -> bool;

/// A network that also dials names.
pub(crate) struct Named(Arc<Mutex<Network>>);

impl Named {
    pub(crate) fn new(network: Network) -> Self {
        Self(Arc::new(Mutex::new(network)))
    }
}

impl Transport for Named {
    type Output = <Network as Transport>::Output;
    type Error = io::Error;
    type ListenerUpgrade = <Network as Transport>::ListenerUpgrade;
    type Dial = <Network as Transport>::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<Self::Error>> {
        self.0.lock().listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.0.lock().remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<Self::Error>> {
        if first_name(&address).is_none() {
            return self.0.lock().dial(address, options);
        }
        let network = Arc::clone(&self.0);
        Ok(Box::pin(async move {
            let mut failure =
                io::Error::other("the host name does not resolve to an address of the required IP version");
            for numbered in resolve(address).await? {
                let dialling = network.lock().dial(numbered, options);
                failure = match dialling {
                    Ok(dialling) => match dialling.await {
                        Ok(connection) => return Ok(connection),
                        Err(error) => error,
                    },
                    Err(TransportError::Other(error)) => error,
                    Err(error @ TransportError::MultiaddrNotSupported(_)) => io::Error::other(error.to_string()),
                };
            }
            Err(failure)
        }))
    }

    fn poll(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        Pin::new(&mut *self.0.lock()).poll(context)
    }
}

/// Returns the addresses with numbers for which an address stands.
pub(crate) async fn resolve(address: Multiaddr) -> io::Result<Vec<Multiaddr>> {
    let Some((name, fits)) = first_name(&address) else { return Ok(vec![address]) };
    let found = lookup_host((name.as_str(), 0)).await;
    let found = found.map_err(|error| io::Error::other(format!("cannot resolve {name}: {error}")))?;
    let numbers = found.map(|found| found.ip()).filter(fits).take(MOST_NUMBERS);
    Ok(numbers.map(|number| with_number(&address, number)).collect())
}

/// Returns the name at the beginning of an address, and which numbers it may stand for.
fn first_name(address: &Multiaddr) -> Option<(String, Fits)> {
    match address.iter().next()? {
        Protocol::Dns(name) => Some((name.into_owned(), |_| true)),
        Protocol::Dns4(name) => Some((name.into_owned(), IpAddr::is_ipv4)),
        Protocol::Dns6(name) => Some((name.into_owned(), IpAddr::is_ipv6)),
        _ => None,
    }
}

/// Replaces the name at the beginning of an address.
fn with_number(address: &Multiaddr, number: IpAddr) -> Multiaddr {
    std::iter::once(Protocol::from(number)).chain(address.iter().skip(1)).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn numbers_replace_names() {
        let address: Multiaddr = "/dns6/example.org/udp/7401/quic-v1".parse().unwrap();
        let (name, fits) = first_name(&address).unwrap();
        let numbers: Vec<IpAddr> = ["192.0.2.1", "2001:db8::1"].map(|number| number.parse().unwrap()).into();
        assert_eq!((name.as_str(), numbers.iter().filter(|number| fits(number)).count()), ("example.org", 1));
        assert_eq!(with_number(&address, numbers[1]).to_string(), "/ip6/2001:db8::1/udp/7401/quic-v1");
        assert!(first_name(&with_number(&address, numbers[0])).is_none());
    }
}
