//! Local UDP ports. The stream of each sender counts as a connection.

use std::{
    io,
    net::SocketAddr,
    os::fd::{AsFd as _, OwnedFd},
    sync::Once,
};

use driver::{Stream, datagrams::Senders};
use tokio::{net::UdpSocket, sync::watch};

use super::{Opener, PortListener, connect, handover::Destination, public::bind_beside};

struct UdpPort {
    senders: Senders,
    socket: OwnedFd,
}

pub(super) async fn listen(address: SocketAddr) -> io::Result<Box<dyn PortListener>> {
    receive_on(UdpSocket::bind(address).await?)
}

fn receive_on(socket: UdpSocket) -> io::Result<Box<dyn PortListener>> {
    Ok(Box::new(UdpPort { socket: socket.as_fd().try_clone_to_owned()?, senders: Senders::new(socket)? }))
}

#[async_trait::async_trait]
impl PortListener for UdpPort {
    fn address(&self) -> io::Result<SocketAddr> {
        Ok(self.senders.address())
    }

    async fn accept(&mut self) -> io::Result<Box<dyn Stream>> {
        self.senders.accept().await
    }

    fn listen_beside(&self, address: SocketAddr) -> io::Result<Box<dyn PortListener>> {
        receive_on(UdpSocket::from_std(bind_beside(&self.socket, address)?)?)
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
            tracing::warn!(
                %error,
                port,
                "cannot forward UDP traffic to a workload: check that its provider supports the 'udp' runtime"
            );
        });
    })?;
    proxying::forward(&mut sender, &mut remote).await
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use kernel::ContractId;
    use orchestrator::intent::Protocol;
    use vfabric::messages::Target;

    use super::*;
    use crate::expose::handover::Replicas;

    /// Fails at once, with the time that it was allowed to wait.
    struct WithoutUdp;

    #[async_trait::async_trait]
    impl Opener for WithoutUdp {
        async fn open_with(&self, _: Protocol, _: &Target, _: u16, max_wait: Duration) -> io::Result<Box<dyn Stream>> {
            Err(io::Error::other(format!("{max_wait:?}")))
        }
    }

    #[tokio::test]
    async fn sender_waits_only_a_second_for_its_workload() {
        let target = Arc::new(Target::There { contract: ContractId([7; 16]), workload: "dns".to_owned() });
        let replicas = Replicas::One(target);
        let (_port, destinations) = watch::channel(Destination { replicas, protocol: Protocol::Udp, port: 53 });
        let carried = carry(&WithoutUdp, destinations, Box::new(tokio::io::duplex(1).0), &Once::new()).await;
        assert_eq!(carried.unwrap_err().to_string(), "1s");
    }
}
