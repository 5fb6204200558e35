//! Views of the services of intents: the names that a replica can open, and the replicas that serve them.

use kernel::IntentId;
use rear_proto::local::Placement;

/// A service as the replicas of its intent see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceView {
    pub name: String,
    pub ports: Vec<PortView>,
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
