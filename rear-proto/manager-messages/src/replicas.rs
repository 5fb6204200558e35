//! What the Network Manager needs to know about an intent's replicas to let their providers connect them.

use std::collections::BTreeSet;

use kernel::{ContractId, NodeId};
use serde::{Deserialize, Serialize};

/// A replica of one of this node's intents that runs at a provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteReplica {
    pub contract: ContractId,
    pub provider: NodeId,
    /// The name under which the replica runs there.
    pub workload: String,
    /// The name of its workload in the intent.
    pub component: String,
    /// The names of the workloads that it must not reach, and that must not reach it.
    pub strangers: BTreeSet<String>,
    pub ports: ServedPorts,
    pub is_running: bool,
}

/// The ports on which a replica serves the other replicas of its intent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedPorts {
    pub has_all_tcp_ports: bool,
    pub listed: BTreeSet<ServedPort>,
}

/// A port on which a replica listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ServedPort {
    Tcp(u16),
    Udp(u16),
}

impl RemoteReplica {
    /// Returns whether other replicas can connect to it now.
    pub fn is_serving(&self) -> bool {
        self.is_running && !self.ports.is_empty()
    }
}

impl ServedPorts {
    pub fn is_empty(&self) -> bool {
        !self.has_all_tcp_ports && self.listed.is_empty()
    }

    pub fn contains(&self, port: ServedPort) -> bool {
        let is_tcp = matches!(port, ServedPort::Tcp(_));
        (is_tcp && self.has_all_tcp_ports) || self.listed.contains(&port)
    }
}
