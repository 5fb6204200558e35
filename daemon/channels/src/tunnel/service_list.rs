//! The list of services that the node of an intent sends to providers.

use kernel::Key;
use network::networks::Permit;
use orchestrator::services::NetworkName;
use rear_proto::{
    Extensions,
    extensions::{Extended, Extension, TunnelServices, services},
};
use serde::{Deserialize, Serialize};

pub(crate) const PERMIT: Extension<TunnelServices, Permit> = services::PERMIT.typed();

/// The services that a workload can open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServiceList {
    /// The namespace in their full names.
    pub(crate) namespace: String,
    pub(crate) services: Vec<ListedService>,
    /// Has the [`MoreList`](super::more_ports::MoreList), and the [`PERMIT`].
    pub(crate) extensions: Extensions,
}

impl Extended<TunnelServices> for ServiceList {
    fn extensions(&self) -> &Extensions {
        &self.extensions
    }

    fn extensions_mut(&mut self) -> &mut Extensions {
        &mut self.extensions
    }
}

/// A service in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedService {
    pub(crate) name: String,
    pub(crate) ports: Vec<ListedPort>,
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
    ListedService { name: name.clone(), ports: ports.iter().map(port).collect() }
}
