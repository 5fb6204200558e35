//! Dials TCP through an HTTP proxy, with `CONNECT`, if a direct dial fails or takes long. The proxy sees only Noise.

use std::{
    fmt, io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures::future::{BoxFuture, Either, Pending, select};
use hyper_util::client::{
    legacy::connect::{HttpConnector, proxy::Tunnel},
    proxy::matcher::Matcher,
};
use kernel::Reach;
use libp2p::{
    Multiaddr,
    core::{
        Transport,
        transport::{DialOpts, ListenerId, TransportError, TransportEvent},
    },
    multiaddr::Protocol,
};
use tokio::{net::TcpStream, time::timeout};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt as _};
use tower::ServiceExt as _;

use crate::{listen, network::Network};

/// The head start of a direct dial: a proxy is slower, and many allow only port 443.
const DIRECT_FIRST: Duration = Duration::from_millis(500);

/// An HTTP proxy for connections to the internet.
#[derive(Clone)]
pub struct Proxy(Arc<Matcher>);

/// The URL of a proxy can't be used. The text doesn't repeat it, since it may contain a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a proxy must have the form http://HOST:PORT or http://USER:PASSWORD@HOST:PORT")]
pub struct UnusableProxy;

impl Proxy {
    /// Parses the values of `HTTPS_PROXY` and `NO_PROXY`.
    ///
    /// # Errors
    /// If the URL is malformed, or has another scheme than `http`.
    pub fn new(url: &str, exceptions: &str) -> Result<Self, UnusableProxy> {
        let any = "https://host".parse().map_err(|_| UnusableProxy)?;
        let found = Matcher::builder().https(url.trim()).build_lossy().intercept(&any);
        if found.is_none_or(|found| found.uri().scheme_str() != Some("http")) {
            return Err(UnusableProxy);
        }
        Ok(Self(Arc::new(Matcher::builder().https(url.trim()).no(exceptions).build_lossy())))
    }

    /// Returns a connection to an address; `None` if the proxy is not for it.
    fn connect(&self, address: &Multiaddr) -> Option<BoxFuture<'static, io::Result<Compat<TcpStream>>>> {
        let target = format!("https://{}", authority(address)?).parse().ok()?;
        let found = self.0.intercept(&target)?;
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let mut tunnel = Tunnel::new(found.uri().clone(), connector);
        if let Some(credentials) = found.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        Some(Box::pin(async move { Ok(tunnel.oneshot(target).await.map_err(io::Error::other)?.into_inner().compat()) }))
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Proxy")
    }
}

/// Returns the host and port of a public TCP address. The proxy resolves names, which the machine itself often can't.
fn authority(address: &Multiaddr) -> Option<String> {
    let mut parts = address.iter();
    let host = match parts.next()? {
        Protocol::Ip4(ip) if Reach::of(ip.into()) == Reach::World => ip.to_string(),
        Protocol::Ip6(ip) if Reach::of(ip.into()) == Reach::World => format!("[{ip}]"),
        Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => name.into_owned(),
        _ => return None,
    };
    let Protocol::Tcp(port) = parts.next()? else { return None };
    Some(format!("{host}:{port}"))
}

impl Transport for Proxy {
    type Output = Compat<TcpStream>;
    type Error = io::Error;
    type ListenerUpgrade = Pending<io::Result<Self::Output>>;
    type Dial = BoxFuture<'static, io::Result<Self::Output>>;

    fn listen_on(&mut self, _: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        Err(TransportError::MultiaddrNotSupported(address))
    }

    fn remove_listener(&mut self, _: ListenerId) -> bool {
        false
    }

    fn dial(&mut self, address: Multiaddr, _: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        self.connect(&address).ok_or(TransportError::MultiaddrNotSupported(address))
    }

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Poll::Pending
    }
}

/// A network that also dials through a proxy.
pub(crate) struct WithProxy {
    pub(crate) direct: Network,
    pub(crate) proxied: Network,
}

impl Transport for WithProxy {
    type Output = <Network as Transport>::Output;
    type Error = io::Error;
    type ListenerUpgrade = <Network as Transport>::ListenerUpgrade;
    type Dial = <Network as Transport>::Dial;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        self.direct.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.direct.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        let Ok(proxied) = self.proxied.dial(address.clone(), options) else {
            return self.direct.dial(address, options);
        };
        let mut direct = self.direct.dial(address, options)?;
        Ok(Box::pin(async move {
            let result = match timeout(DIRECT_FIRST, &mut direct).await {
                Ok(Ok(connection)) => Ok(connection),
                Ok(Err(_)) => proxied.await,
                Err(_) => match select(direct, proxied).await {
                    Either::Left((Ok(connection), _)) | Either::Right((Ok(connection), _)) => Ok(connection),
                    Either::Left((Err(_), proxied)) => proxied.await,
                    Either::Right((Err(error), direct)) => direct.await.map_err(|_| error),
                },
            };
            result.map_err(|error| {
                io::Error::other(format!("cannot connect directly or through the proxy: {}", listen::root(&error)))
            })
        }))
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.direct).poll(cx)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn the_proxy_is_for_public_tcp_addresses_without_an_exception() {
        let proxy = Proxy::new(" proxy.example:3128\n", ".example.org, 203.0.113.0/24").unwrap();
        for (address, is_proxied) in [
            ("/ip4/198.51.100.1/tcp/443", true),
            ("/ip6/2001:db8::1/tcp/7401", true),
            ("/dns/node.example.net/tcp/443", true),
            ("/dns/node.example.org/tcp/443", false),
            ("/ip4/203.0.113.9/tcp/443", false),
            ("/ip4/192.168.1.12/tcp/443", false),
            ("/ip4/127.0.0.1/tcp/443", false),
            ("/ip4/198.51.100.1/udp/443/quic-v1", false),
        ] {
            assert_eq!(proxy.connect(&address.parse().unwrap()).is_some(), is_proxied, "{address}");
        }
    }

    #[test]
    fn only_proxies_of_plain_http_are_accepted() {
        assert!(Proxy::new("http://user:secret@proxy.example:3128/", "*").is_ok());
        for url in ["", "socks5://proxy.example:1080", "https://proxy.example", "http://a b"] {
            assert_eq!(Proxy::new(url, "").err(), Some(UnusableProxy), "{url}");
        }
    }
}
