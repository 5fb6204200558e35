//! Local UDP ports. The stream of each sender counts as a connection.

use std::{io, net::SocketAddr, sync::Once};

use runtime::{Senders, Stream};
use tokio::{net::UdpSocket, sync::watch};

use super::{Opener, PortListener, connect, handover::Destination};

pub(super) async fn listen(address: SocketAddr) -> io::Result<Box<dyn PortListener>> {
    Ok(Box::new(Senders::new(UdpSocket::bind(address).await?)?))
}

#[async_trait::async_trait]
impl PortListener for Senders {
    fn address(&self) -> io::Result<SocketAddr> {
        Ok(Self::address(self))
    }

    async fn accept(&mut self) -> io::Result<Box<dyn Stream>> {
        Self::accept(self).await
    }
}

/// Copies datagrams between a sender and a port of a replica. A sender gets no error, so the log has the first one of each port.
pub(super) async fn carry(
    opener: &dyn Opener,
    destinations: watch::Receiver<Destination>,
    mut sender: Box<dyn Stream>,
    warning: &Once,
) -> io::Result<()> {
    let port = destinations.borrow().port;
    let mut remote = connect(opener, destinations).await.inspect_err(|error| {
        warning.call_once(|| {
            tracing::warn!(%error, port, "cannot pass datagrams to a workload: check that its provider has the runtime udp");
        });
    })?;
    tokio::io::copy_bidirectional(&mut sender, &mut remote).await.map(drop)
}
