//! The list of services that the node of an intent sends to providers.

use kernel::Key;
use network::networks::Permit;
use orchestrator::{intent::Protocol, services::NetworkName};
use serde::{Deserialize, Serialize};

rear_proto::growing!(ServiceList, ListedService);

/// The services that a workload can open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(crate) struct ServiceList {
    /// The namespace in their full names.
    pub(crate) namespace: String,
    pub(crate) services: Vec<ListedService>,
    /// The replicas at other providers that the workload may connect to. A provider that gets a permit reports the paths
    /// of its links on the same stream.
    pub(crate) permit: Option<Permit>,
}

impl ServiceList {
    pub(crate) fn service(&self, name: &str) -> Option<&ListedService> {
        self.services.iter().find(|service| service.name == name)
    }
}

/// A service in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub(crate) struct ListedService {
    pub(crate) name: String,
    /// Its TCP ports.
    pub(crate) ports: Vec<ListedPort>,
    #[serde(default)]
    pub(crate) udp: Vec<ListedPort>,
    #[serde(default)]
    pub(crate) all: Option<ListedAll>,
}

impl ListedService {
    /// Returns a service that has only these TCP ports.
    pub(crate) const fn tcp(name: String, ports: Vec<ListedPort>) -> Self {
        Self { name, ports, udp: Vec::new(), all: None }
    }

    /// Returns the replicas behind a port.
    pub(crate) fn backends(&self, protocol: Protocol, port: u16) -> Option<Vec<ListedBackend>> {
        let ports = match (protocol, &self.all) {
            (Protocol::Tcp, Some(all)) => {
                return Some(all.backends.iter().map(|backend| ListedBackend { port, ..*backend }).collect());
            }
            (Protocol::Tcp, None) => &self.ports,
            (Protocol::Udp, _) => &self.udp,
        };
        Some(ports.iter().find(|listed| listed.port == port)?.backends.clone())
    }

    /// Returns the replicas behind all its ports.
    pub(crate) fn all_backends(&self) -> impl Iterator<Item = &ListedBackend> {
        let listed = self.ports.iter().chain(&self.udp).flat_map(|port| &port.backends);
        listed.chain(self.all.iter().flat_map(|all| &all.backends))
    }
}

/// All TCP ports of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedAll {
    /// Its IPv4 address in all pods of the intent.
    pub(crate) address: [u8; 4],
    /// The replicas that accept connections now, each with the port 0.
    pub(crate) backends: Vec<ListedBackend>,
}

/// A port of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedPort {
    pub(crate) port: u16,
    /// The replicas that accept connections now.
    pub(crate) backends: Vec<ListedBackend>,
}

/// A replica behind a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedBackend {
    /// Identifies it at its own provider.
    pub(crate) token: Key,
    /// The port on which it listens.
    pub(crate) port: u16,
}

/// Returns a name as the lists of services have it. No provider knows its replicas, so each asks this node.
pub(super) fn listed_name(NetworkName { name, ports }: &NetworkName) -> ListedService {
    let token = Key::derive("name in a network", &[name.as_bytes()]);
    let port = |&(port, is_ready): &(u16, bool)| ListedPort {
        port,
        backends: is_ready.then_some(ListedBackend { token, port }).into_iter().collect(),
    };
    ListedService::tcp(name.clone(), ports.iter().map(port).collect())
}
