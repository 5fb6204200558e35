//! Lets a pod's connection to another workload succeed only if that workload accepts it.
//!
//! The kernel would complete every handshake for the daemon's listeners, and `nc -z` would take that for a server. So the first packet
//! [waits](crate::namespace::packet_queue) while the daemon connects to the workload. The accepted connection then uses that stream.
//! A connection to a [neighbour](super::neighbours) skips this step and goes straight to the other pod, which accepts or refuses it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use driver::Stream;
use driver::network::{MorePorts, Names, Neighbours, Network, Route};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::net::unix::OwnedWriteHalf;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::task::JoinSet;

use crate::namespace::packet_queue::{Packet, Verdict};

/// How long a stream waits for its connection, which arrives at once unless the client has given up.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(1);

/// The network of one pod, which opens streams before their connections are accepted.
pub(crate) struct Handshakes {
    /// The id of the pod.
    id: String,
    network: Arc<dyn Network>,
    neighbours: Box<dyn Neighbours>,
    /// The names of workloads, by address.
    pub(crate) workloads: Mutex<BTreeMap<Ipv4Addr, String>>,
    /// The source ports and destinations of the connections that await their verdict.
    pending: Mutex<BTreeSet<(u16, SocketAddrV4)>>,
    opened: Mutex<Vec<Opened>>,
}

/// A stream that waits for its connection.
struct Opened {
    name: String,
    port: u16,
    stream: Box<dyn Stream>,
    /// Closed once it has waited too long.
    claim: oneshot::Sender<()>,
}

impl Handshakes {
    pub(crate) fn new(id: String, network: Arc<dyn Network>, neighbours: Box<dyn Neighbours>) -> Self {
        Self {
            id,
            network,
            neighbours,
            workloads: Mutex::default(),
            pending: Mutex::default(),
            opened: Mutex::default(),
        }
    }

    /// Decides on the packets of a queue until it closes. `connections` has the pod's free slots.
    pub(crate) async fn serve(self: Arc<Self>, queue: UnixStream, connections: Arc<Semaphore>) {
        let (mut packets, verdicts) = queue.into_split();
        let verdicts = Arc::new(tokio::sync::Mutex::new(verdicts));
        let mut tasks = JoinSet::new();
        let mut packet = Packet::default();
        self.pending.lock().clear();
        while packets.read_exact(&mut packet.0).await.is_ok() {
            while tasks.try_join_next().is_some() {}
            let has_slot = tasks.len() < connections.available_permits();
            tasks.spawn(Arc::clone(&self).decide(packet, has_slot, Arc::clone(&verdicts)));
        }
    }

    async fn decide(
        self: Arc<Self>,
        packet: Packet,
        has_slot: bool,
        verdicts: Arc<tokio::sync::Mutex<OwnedWriteHalf>>,
    ) {
        let connection @ (_, to) = packet.connection();
        let (claim, claimed) = oneshot::channel();
        let is_first = self.pending.lock().insert(connection);
        let verdict = if is_first {
            let verdict = self.connect(to, has_slot, claim).await;
            self.pending.lock().remove(&connection);
            verdict
        } else {
            drop(claim);
            Verdict::Drop
        };
        let _ = verdicts.lock().await.write_all(&packet.response(verdict)).await;
        let _ = tokio::time::timeout(CLAIM_TIMEOUT, claimed).await;
        self.opened.lock().retain(|opened| !opened.claim.is_closed());
    }

    async fn connect(&self, to: SocketAddrV4, has_slot: bool, claim: oneshot::Sender<()>) -> Verdict {
        // The packet rules deal with other addresses, and a connection beyond the pod's limit waits at its listener.
        let Some(name) = self.workloads.lock().get(to.ip()).filter(|_| has_slot).cloned() else {
            return Verdict::Accept;
        };
        match self.network.route(&self.id, &name, to.port(), &*self.neighbours).await {
            Ok(Route::Direct(address)) => Verdict::Route(address),
            Ok(Route::Stream(stream)) => {
                self.opened.lock().push(Opened { name, port: to.port(), stream, claim });
                Verdict::Accept
            }
            Err(error) => {
                tracing::debug!(%error, "a connection between workloads was refused");
                Verdict::Refuse
            }
        }
    }

    /// Takes the newest stream to a port, so that those of clients which have given up expire.
    fn claim(&self, name: &str, port: u16) -> Option<Box<dyn Stream>> {
        let mut opened = self.opened.lock();
        let newest = opened.iter().rposition(|handshake| handshake.name == name && handshake.port == port)?;
        Some(opened.remove(newest).stream)
    }
}

#[async_trait::async_trait]
impl Network for Handshakes {
    async fn names(&self, id: &str) -> watch::Receiver<Arc<Names>> {
        self.network.names(id).await
    }

    async fn open(&self, id: &str, name: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        match self.claim(name, port) {
            Some(stream) => Ok(stream),
            None => self.network.open(id, name, port).await,
        }
    }

    fn more_ports(&self, id: &str, name: &str) -> MorePorts {
        self.network.more_ports(id, name)
    }

    async fn open_udp(&self, id: &str, name: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        self.network.open_udp(id, name, port).await
    }
}
