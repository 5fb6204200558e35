//! Views of the services of intents: the names that a replica can open, and the replicas that serve them.

use std::collections::BTreeSet;

use kernel::IntentId;
use manager_messages::RemoteReplica;
use rear_proto::local::{LocalPort, Placement};

use crate::intent::{Port, Protocol};

/// A service as the replicas of its intent see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceView {
    pub name: String,
    /// The TCP ports that the service lists.
    pub ports: Vec<PortView>,
    pub udp_ports: Vec<PortView>,
    /// Set if the service can be reached on all TCP ports.
    pub all_ports: Option<AllPorts>,
}

/// All TCP ports of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllPorts {
    /// The IPv4 address of the name. It is the same in all pods of the intent, so that programs can announce it to each
    /// other.
    pub address: [u8; 4],
    /// The replicas that accept connections now, each with the port 0.
    pub backends: Vec<Backend>,
}

impl ServiceView {
    /// Creates a service with listed TCP ports only.
    pub const fn new(name: String, ports: Vec<PortView>) -> Self {
        Self { name, ports, udp_ports: Vec::new(), all_ports: None }
    }

    /// Returns the replicas behind a port; `None` if the service doesn't have that port.
    pub fn backends(&self, protocol: Protocol, port: u16) -> Option<Vec<Backend>> {
        let listed_ports = match (protocol, &self.all_ports) {
            (Protocol::Tcp, Some(all)) => {
                return Some(all.backends.iter().map(|backend| Backend { port, ..backend.clone() }).collect());
            }
            (Protocol::Tcp, None) => &self.ports,
            (Protocol::Udp, _) => &self.udp_ports,
        };
        let listed = listed_ports.iter().find(|listed| listed.port == port)?;
        Some(listed.backends.clone())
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
    /// Where the replica runs.
    pub on: Placement,
    /// The name under which the replica runs there.
    pub workload: String,
    /// The port on which the replica listens.
    pub port: u16,
}

/// A port of a workload whose address on this machine spreads connections over several replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpreadPort {
    pub workload: String,
    pub port: Port,
    pub local: LocalPort,
    /// The host name under which browsers open the workload's pages.
    pub host: String,
    /// The replicas that accept connections now.
    pub backends: Vec<Backend>,
}

/// The services of one intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Services {
    pub intent: IntentId,
    /// The namespace in the services' full names.
    pub namespace: String,
    pub services: Vec<ServiceView>,
    /// The replicas that run at providers, which can connect them without this node.
    pub replicas: Vec<RemoteReplica>,
    /// The networks that the replica uses.
    pub networks: Vec<String>,
    /// The names that members share in these networks.
    pub network_names: Vec<NetworkName>,
}

/// A name that a member shares in a network of a federation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkName {
    /// The name with its domain, such as `trainer.alpha`.
    pub name: String,
    /// The name's ports, each with whether a replica accepts connections there.
    pub ports: Vec<(u16, bool)>,
}

/// A name that workloads of this node's intents share in a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedName {
    pub network: String,
    /// The name of the workloads.
    pub name: String,
    pub ports: Vec<PortView>,
}

impl Services {
    /// Adds the names that the daemon has found in the replica's networks. A name that is already in use is left out,
    /// so that other domains can't take over a name of the intent.
    #[must_use]
    pub fn with_network_names(mut self, names: Vec<NetworkName>) -> Self {
        let mut taken = BTreeSet::new();
        for service in &self.services {
            taken.insert(service.name.clone());
            taken.insert(format!("{}.{}", service.name, self.namespace));
        }

        self.network_names.clear();
        for network_name in names {
            let is_new = taken.insert(network_name.name.clone());
            if is_new {
                self.network_names.push(network_name);
            }
        }

        // A provider stops following an empty list, so a network without names appears as a name without ports.
        if self.services.is_empty()
            && self.network_names.is_empty()
            && let Some(network) = self.networks.first()
        {
            self.network_names.push(NetworkName { name: network.clone(), ports: Vec::new() });
        }
        self
    }

    /// Returns whether the replica can't open any name, now or later.
    pub const fn is_empty(&self) -> bool {
        self.services.is_empty() && self.networks.is_empty()
    }
}
