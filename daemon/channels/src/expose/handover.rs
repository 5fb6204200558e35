//! Passes an open port to its next owner, so that no connection is refused in between: from a replica to the one that replaces
//! it, or between a workload and its single replica.
//!
//! The successor claims the port at once, before the old owner closes it. It decides later, since only the agent knows whether
//! it succeeds that owner.

use std::{collections::BTreeMap, io, net::IpAddr, sync::Arc};

use driver::Stream;
use kernel::{IntentId, RequestId};
use orchestrator::intent::Protocol;
use parking_lot::Mutex;
use places::ListenerPlaces;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;
use vfabric::messages::Target;

use super::{
    MAX_CONNECTIONS, PATIENCE, PortListener,
    lab_port::{Connector, ForwardedPort},
    public::PublicListener,
    spread::Spread,
};

/// Maximum number of undecided claims of one port. Further claimants open the port themselves.
const CLAIMS: usize = 4;

/// A port of this machine.
type Number = (Protocol, u16);

/// The owner of a local port, with the name of the workload's port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Owner {
    Replica {
        request: RequestId,
        port: String,
    },
    /// A workload with several replicas.
    Workload {
        intent: IntentId,
        workload: String,
        port: String,
    },
    /// A workload that another node looks after.
    Forwarded(ForwardedPort),
}

impl Owner {
    /// Returns whether its port is the address of a workload, rather than that of one of several replicas.
    pub(super) fn serves(&self, orchestrator: &orchestrator::Manager, id: &IntentId, of: &str, name: &str) -> bool {
        match self {
            Self::Replica { request, port } => port == name && orchestrator.replicas_with(id, of, *request) == Some(1),
            Self::Workload { intent, workload, port } => intent == id && workload == of && port == name,
            Self::Forwarded(_) => false,
        }
    }

    /// Returns whether it may take a port from its holder.
    pub(super) fn succeeds(&self, holder: &Self, orchestrator: &orchestrator::Manager) -> bool {
        match (self, holder) {
            _ if self == holder => true,
            (Self::Replica { request, .. }, Self::Replica { request: older, .. }) => {
                orchestrator.replaces(*request, *older)
            }
            (Self::Replica { request, .. }, Self::Workload { intent, workload, .. }) => {
                orchestrator.replicas_with(intent, workload, *request) == Some(1)
            }
            (Self::Workload { intent, workload, .. }, Self::Replica { request, .. }) => {
                orchestrator.replicas_with(intent, workload, *request) > Some(1)
            }
            (Self::Workload { .. }, Self::Workload { .. }) | (Self::Forwarded(_), _) | (_, Self::Forwarded(_)) => false,
        }
    }
}

/// The ports that this node serves.
#[derive(Clone, Default)]
pub(super) struct OpenPorts(Arc<Mutex<BTreeMap<Number, Holder>>>);

struct Holder {
    owner: Owner,
    claims: mpsc::Sender<oneshot::Receiver<Successor>>,
}

/// The receiver of a port.
type Successor = oneshot::Sender<OpenPort>;

/// An open port with its connections.
pub(super) struct OpenPort {
    pub(super) listener: Box<dyn PortListener>,
    /// Set while the user has opened it to other machines.
    pub(super) public: Option<PublicListener>,
    /// The replicas that get new connections.
    pub(super) destination: watch::Sender<Destination>,
    /// Limits the connections.
    pub(super) places: ListenerPlaces,
    /// A client that waits for a place.
    pub(super) waiting: Option<Accepted>,
    /// Cancelled when the port closes for good. Until then, connections to an old replica last as long as that.
    pub(super) cut: CancellationToken,
}

/// A client's connection, its address, and the token that ends the connection.
type Accepted = (Box<dyn Stream>, IpAddr, CancellationToken);

/// The replicas behind a local port.
#[derive(Debug, Clone)]
pub(super) enum Replicas {
    One(Arc<Target>),
    Several(Arc<Spread>),
    /// Another node knows the replicas, and passes connections on to them.
    Behind(Arc<dyn Connector>),
}

/// A port of a workload.
#[derive(Debug, Clone)]
pub(super) struct Destination {
    pub(super) replicas: Replicas,
    pub(super) protocol: Protocol,
    pub(super) port: u16,
}

impl OpenPort {
    pub(super) fn new(listener: Box<dyn PortListener>, destination: Destination) -> Self {
        let places = ListenerPlaces::new(MAX_CONNECTIONS, PATIENCE);
        Self {
            listener,
            public: None,
            destination: watch::Sender::new(destination),
            places,
            waiting: None,
            cut: CancellationToken::new(),
        }
    }

    /// Accepts a client at either listener. Cancel-safe.
    pub(super) async fn accept(&mut self) -> io::Result<Accepted> {
        let (accepted, cut) = match &mut self.public {
            Some(PublicListener { listener: Ok(public), cut, .. }) => tokio::select! {
                accepted = self.listener.accept_from() => (accepted, &self.cut),
                accepted = public.accept_from() => (accepted, &*cut),
            },
            Some(_) | None => (self.listener.accept_from().await, &self.cut),
        };
        accepted.map(|(stream, from)| (stream, from, cut.clone()))
    }
}

/// The right to take a port from its holder. Dropping it leaves the port there.
pub(super) struct Claim {
    pub(super) holder: Owner,
    decision: oneshot::Sender<Successor>,
}

/// A served port, which is registered until this is dropped.
pub(super) struct ServedPort {
    ports: OpenPorts,
    pub(super) number: Number,
    pub(super) owner: Owner,
    claims: mpsc::Receiver<oneshot::Receiver<Successor>>,
}

impl OpenPorts {
    /// Registers the owner of a port from now on.
    pub(super) fn serve(&self, number: Number, owner: Owner) -> ServedPort {
        let (sender, claims) = mpsc::channel(CLAIMS);
        self.0.lock().insert(number, Holder { owner: owner.clone(), claims: sender });
        ServedPort { ports: self.clone(), number, owner, claims }
    }

    /// Claims a port for another owner; `None` if this node doesn't serve it.
    pub(super) fn claim(&self, number: Number) -> Option<Claim> {
        let ports = self.0.lock();
        let holder = ports.get(&number)?;
        let (decision, decided) = oneshot::channel();
        holder.claims.try_send(decided).ok()?;
        Some(Claim { holder: holder.owner.clone(), decision })
    }

    /// Returns whether this node serves the port.
    pub(super) fn has(&self, number: Number) -> bool {
        self.0.lock().contains_key(&number)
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
    /// Waits until another owner claims the port, and returns its decision. Cancel-safe.
    pub(super) async fn claimed(&mut self) -> oneshot::Receiver<Successor> {
        match self.claims.recv().await {
            Some(decided) => decided,
            None => std::future::pending().await,
        }
    }
}

impl Drop for ServedPort {
    fn drop(&mut self) {
        let mut ports = self.ports.0.lock();
        if ports.get(&self.number).is_some_and(|holder| holder.owner == self.owner) {
            ports.remove(&self.number);
        }
    }
}
