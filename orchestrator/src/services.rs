//! Views of the services of intents: the names that a replica can open, and the replicas that serve them.

use kernel::IntentId;
use rear_proto::local::Placement;

use crate::intent::Protocol;

/// A service as the replicas of its intent see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceView {
    pub name: String,
    /// Its listed TCP ports.
    pub ports: Vec<PortView>,
    pub udp_ports: Vec<PortView>,
    /// Set if it has all TCP ports.
    pub all_ports: Option<AllPorts>,
}

/// All TCP ports of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllPorts {
    /// The IPv4 address of the name. It is the same in all pods of the intent, so that programs can announce it to each other.
    pub address: [u8; 4],
    /// The replicas that accept connections now, each with the port 0.
    pub backends: Vec<Backend>,
}

impl ServiceView {
    /// Creates a service with listed TCP ports only.
    pub const fn new(name: String, ports: Vec<PortView>) -> Self {
        Self { name, ports, udp_ports: Vec::new(), all_ports: None }
    }

    /// Returns the replicas behind a port; `None` if the service lacks it.
    pub fn backends(&self, protocol: Protocol, port: u16) -> Option<Vec<Backend>> {
        let listed = |ports: &[PortView]| Some(ports.iter().find(|listed| listed.port == port)?.backends.clone());
        match (protocol, &self.all_ports) {
            (Protocol::Tcp, Some(all)) => {
                Some(all.backends.iter().map(|backend| Backend { port, ..backend.clone() }).collect())
            }
            (Protocol::Tcp, None) => listed(&self.ports),
            (Protocol::Udp, _) => listed(&self.udp_ports),
        }
    }
}

/// A port of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortView {
    /// The port that clients open.
    pub port: u16,
    /// The replicas that accept connections now.
    pub backends: Vec<Backend>,
}

/// A replica that serves a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backend {
    /// Where it runs.
    pub on: Placement,
    /// Its name there.
    pub workload: String,
    /// The port on which it listens.
    pub port: u16,
}

/// The services of one intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Services {
    pub intent: IntentId,
    /// The namespace in their full names.
    pub namespace: String,
    pub services: Vec<ServiceView>,
}
