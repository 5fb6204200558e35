//! Passes an open port from a replica to the one that replaces it, so that no connection is refused in between.
//!
//! The successor claims the port at once, before the old replica's ports close. It decides later, since only the agent knows
//! whether it replaces that replica.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use kernel::RequestId;
use orchestrator::intent::Protocol;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use vfabric::messages::Target;

use super::{MAX_CONNECTIONS, PortListener};

/// Maximum number of undecided claims of one port. Further claimants open the port themselves.
const CLAIMS: usize = 4;

/// A port of this machine.
type Number = (Protocol, u16);

/// The ports that replicas serve.
#[derive(Clone, Default)]
pub(super) struct OpenPorts(Arc<Mutex<BTreeMap<Number, Holder>>>);

struct Holder {
    request: RequestId,
    claims: mpsc::Sender<oneshot::Receiver<Successor>>,
}

/// The receiver of a port.
type Successor = oneshot::Sender<OpenPort>;

/// An open port with its connections.
pub(super) struct OpenPort {
    pub(super) listener: Box<dyn PortListener>,
    /// The replica that gets new connections.
    pub(super) destination: watch::Sender<Destination>,
    /// Limits the connections.
    pub(super) connections: Arc<Semaphore>,
    /// Cancelled when the port closes for good. Until then, connections to an old replica last as long as that.
    pub(super) cut: CancellationToken,
}

/// A port of a replica.
#[derive(Debug, Clone)]
pub(super) struct Destination {
    pub(super) target: Arc<Target>,
    pub(super) protocol: Protocol,
    pub(super) port: u16,
}

impl OpenPort {
    pub(super) fn new(listener: Box<dyn PortListener>, destination: Destination) -> Self {
        let connections = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        Self { listener, destination: watch::Sender::new(destination), connections, cut: CancellationToken::new() }
    }
}

/// The right to take a port from its holder. Dropping it leaves the port there.
pub(super) struct Claim {
    /// The replica that serves the port.
    pub(super) holder: RequestId,
    decision: oneshot::Sender<Successor>,
}

/// A served port, which is registered until this is dropped.
pub(super) struct ServedPort {
    ports: OpenPorts,
    number: Number,
    request: RequestId,
    claims: mpsc::Receiver<oneshot::Receiver<Successor>>,
}

impl OpenPorts {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Number, Holder>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers the replica that serves a port from now on.
    pub(super) fn serve(&self, number: Number, request: RequestId) -> ServedPort {
        let (sender, claims) = mpsc::channel(CLAIMS);
        self.lock().insert(number, Holder { request, claims: sender });
        ServedPort { ports: self.clone(), number, request, claims }
    }

    /// Claims a port for another replica; `None` if this node doesn't serve it.
    pub(super) fn claim(&self, number: Number) -> Option<Claim> {
        let ports = self.lock();
        let holder = ports.get(&number)?;
        let (decision, decided) = oneshot::channel();
        holder.claims.try_send(decided).ok()?;
        Some(Claim { holder: holder.request, decision })
    }

    /// Returns whether a replica on this node serves the port.
    pub(super) fn has(&self, number: Number) -> bool {
        self.lock().contains_key(&number)
    }
}

impl Claim {
    /// Takes the port; `None` if its holder has ended.
    pub(super) async fn take(self) -> Option<OpenPort> {
        let (successor, port) = oneshot::channel();
        self.decision.send(successor).ok()?;
        port.await.ok()
    }
}

impl ServedPort {
    /// Waits until another replica claims the port, and returns its decision. Cancel-safe.
    pub(super) async fn claimed(&mut self) -> oneshot::Receiver<Successor> {
        match self.claims.recv().await {
            Some(decided) => decided,
            None => std::future::pending().await,
        }
    }
}

impl Drop for ServedPort {
    fn drop(&mut self) {
        let mut ports = self.ports.lock();
        if ports.get(&self.number).is_some_and(|holder| holder.request == self.request) {
            ports.remove(&self.number);
        }
    }
}
