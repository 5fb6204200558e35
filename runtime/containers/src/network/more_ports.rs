//! Carries a pod's traffic to the further ports of names: UDP ports, and any TCP port.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use driver::connections::{Target, carry, serve};
use driver::datagrams::Senders;
use driver::network::Network;
use driver::outgoing::Outgoing;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::namespace::sockets::{self, ALL_PORTS};

/// Senders of datagrams in one pod; the datagrams of further ones are lost. It is more than one port admits, so that a new sender
/// can take the place of a silent one there.
const MAX_SENDERS: usize = 256;

/// The tasks of one pod, which end when this is dropped.
pub(crate) struct Carriers {
    /// The id of the pod.
    id: String,
    network: Arc<dyn Network>,
    /// The TCP connections of the pod.
    outgoing: Outgoing,
    /// Limits the senders of datagrams apart from them, since a sender holds its slot long after its last datagram.
    senders: Arc<Semaphore>,
    /// The names that have all TCP ports, by address.
    names: Arc<Mutex<BTreeMap<Ipv4Addr, String>>>,
    all_ports: Option<AbortOnDropHandle<()>>,
    udp: BTreeMap<(Ipv4Addr, u16), AbortOnDropHandle<()>>,
}

impl Carriers {
    pub(crate) fn new(id: String, network: Arc<dyn Network>, outgoing: Outgoing) -> Self {
        let senders = Arc::new(Semaphore::new(MAX_SENDERS));
        Self { id, network, outgoing, senders, names: Arc::default(), all_ports: None, udp: BTreeMap::new() }
    }

    /// Carries only the traffic to these UDP ports, and to these addresses with all ports.
    pub(crate) fn retain(&mut self, udp: &BTreeSet<(Ipv4Addr, u16)>, all_ports: &BTreeSet<Ipv4Addr>) {
        self.udp.retain(|to, _| udp.contains(to));
        self.names.lock().retain(|address, _| all_ports.contains(address));
    }

    /// Carries the connections to any port of a name's address. One socket gets those of all names, and the kernel knows the
    /// destination of each.
    pub(super) async fn accept_all(&mut self, folder: &Path, address: Ipv4Addr, name: &str) -> io::Result<()> {
        self.names.lock().insert(address, name.to_owned());
        if self.all_ports.is_some() {
            return Ok(());
        }
        let listener = sockets::listen(folder, ALL_PORTS.0, ALL_PORTS.1).await?;
        let id = self.id.clone();
        let network = Arc::clone(&self.network);
        let names = Arc::clone(&self.names);
        let outgoing = self.outgoing.clone();
        let accepting = serve(listener, Arc::clone(&outgoing.slots), move |stream: TcpStream| {
            let outgoing = outgoing.clone();
            let id = id.clone();
            let network = Arc::clone(&network);
            let names = Arc::clone(&names);
            async move {
                let to = system::sockets::original_destination(&stream)?;
                let Some(name) = names.lock().get(to.ip()).cloned() else { return stream.set_zero_linger() };
                carry(stream, &id, &*network, &Target::Workload(name), to.port(), &outgoing).await
            }
        });
        self.all_ports = Some(AbortOnDropHandle::new(driver::tasks::spawn(accepting)));
        Ok(())
    }

    /// Carries the datagrams to a port of a name's address.
    pub(super) async fn accept_udp(&mut self, folder: &Path, to: (Ipv4Addr, u16), name: &str) -> io::Result<()> {
        if self.udp.contains_key(&to) {
            return Ok(());
        }
        let mut senders = Senders::new(sockets::listen_udp(folder, to.0, to.1).await?)?;
        let id = self.id.clone();
        let name = name.to_owned();
        let network = Arc::clone(&self.network);
        let slots = Arc::clone(&self.senders);
        let accepting = async move {
            let mut open = JoinSet::new();
            while let Ok(mut near) = senders.accept().await {
                while open.try_join_next().is_some() {}
                let Ok(permit) = Arc::clone(&slots).try_acquire_owned() else { continue };
                let id = id.clone();
                let name = name.clone();
                let network = Arc::clone(&network);
                open.spawn(async move {
                    let _permit = permit;
                    let carrying = async {
                        let mut far = network.open_udp(&id, &name, to.1).await?;
                        proxying::forward(&mut near, &mut far).await
                    };
                    if let Err(error) = carrying.await {
                        tracing::debug!(%error, "datagrams between workloads are lost");
                    }
                });
            }
        };
        self.udp.insert(to, AbortOnDropHandle::new(driver::tasks::spawn(accepting)));
        Ok(())
    }
}
