//! Forwards TCP connections from compute nodes to the node that has issued the invitation, and to nothing else.
//!
//! The two ends authenticate each other and encrypt everything, so the relay needs no password and sees nothing.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, ensure};
use futures::{FutureExt as _, future::select_ok};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::{sleep, timeout},
};

/// Each allocation needs one or two connections.
const MAX_CONNECTIONS: usize = 1024;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a failed `accept`, which usually means that the process has run out of files.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Relay {
    listener: TcpListener,
    /// The issuer's TCP addresses, as host and port.
    targets: Vec<(String, u16)>,
}

impl Relay {
    /// Listens for an issuer with these addresses, on the preferred port if that is free.
    pub(crate) async fn bind(addresses: &[String], preferred_port: Option<u16>) -> anyhow::Result<Self> {
        let targets: Vec<_> = addresses.iter().filter_map(|address| tcp_target(address)).collect();
        ensure!(
            !targets.is_empty(),
            "--relay: the inviting node doesn't listen on TCP: add such an address to its `listen`"
        );
        let choices = [preferred_port.unwrap_or(0), 0].map(|port| SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
        Ok(Self { listener: TcpListener::bind(choices.as_slice()).await?, targets })
    }

    pub(crate) fn port(&self) -> std::io::Result<u16> {
        Ok(self.listener.local_addr()?.port())
    }

    /// Forwards connections for ever.
    pub(crate) async fn serve(self) {
        let targets = Arc::new(self.targets);
        let places = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        while let Ok(place) = Arc::clone(&places).acquire_owned().await {
            let Ok((client, _)) = self.listener.accept().await else {
                sleep(ACCEPT_RETRY_PAUSE).await;
                continue;
            };
            let targets = Arc::clone(&targets);
            tokio::spawn(async move {
                if let Err(error) = forward(client, &targets).await {
                    tracing::debug!(%error, "a relayed connection has failed");
                }
                drop(place);
            });
        }
    }
}

async fn forward(mut client: TcpStream, targets: &[(String, u16)]) -> std::io::Result<()> {
    let attempts = targets.iter().map(|(host, port)| TcpStream::connect((host.as_str(), *port)).boxed());
    let (mut issuer, _) = timeout(CONNECT_TIMEOUT, select_ok(attempts)).await??;
    client.set_nodelay(true)?;
    issuer.set_nodelay(true)?;
    proxying::forward(&mut client, &mut issuer).await
}

/// Returns the host and the port of an address such as `/ip4/192.0.2.1/tcp/7401`.
fn tcp_target(address: &str) -> Option<(String, u16)> {
    match address.split('/').collect::<Vec<_>>()[..] {
        ["", _, host, "tcp", port] | ["", _, host, "tcp", port, "p2p", _] => {
            Some((host.to_owned(), port.parse().ok()?))
        }
        _ => None,
    }
}

/// Returns the addresses under which a compute node reaches the relay at `HOST:PORT`.
pub fn addresses_of(relay: &str) -> anyhow::Result<Vec<String>> {
    let mut addresses = Vec::new();
    for found in relay.to_socket_addrs().with_context(|| format!("cannot find the login machine, {relay}"))? {
        if let IpAddr::V4(ip) = found.ip() {
            addresses.push(format!("/ip4/{ip}/tcp/{}", found.port()));
        }
    }
    Ok(addresses)
}
