//! `/v1/intents/{id}/services` and `/ports`: the services of an application, and their ports.

use std::net::IpAddr;

use kernel::IntentId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{PortProtocol, ServiceRoute};

/// The services of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct IntentServices {
    /// The intent's services. A workload that doesn't come from a compose file is listed as a single service.
    pub services: Vec<IntentService>,
    /// The ports that the services publish.
    pub ports: Vec<PublishedPort>,
    /// The paths between the workloads that run at providers.
    pub paths: Vec<ServicePath>,
}

/// The way that new connections take from one workload of an intent to another. Workloads with several replicas may have
/// several paths.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServicePath {
    /// The workload that connects.
    pub from: String,
    /// The workload that accepts the connections.
    pub to: String,
    /// `same-machine`; `direct`, from one provider to the other; `supernodes`, through the providers' supernodes; or
    /// `this-node`, in which case the connections break when this node goes offline.
    pub route: ServiceRoute,
}

/// One of an intent's services, such as a service in a compose file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IntentService {
    /// The service's name.
    pub name: String,
    /// The workload that runs the service. Services that share a volume or a network namespace run in the same
    /// workload.
    pub workload: String,
}

/// A service's port that can be reached through a port on this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PublishedPort {
    /// The service's name.
    pub service: String,
    /// The port's name.
    pub name: String,
    /// The port number in the container.
    pub port: u16,
    /// `tcp` or `udp`.
    pub protocol: PortProtocol,
    /// The port's address on this machine; `null` while the service isn't running.
    pub address: Option<String>,
    /// The port number on this machine; `null` if that isn't known yet.
    pub local_port: Option<u16>,
    /// The local IP address on which other machines can reach the port, or `0.0.0.0` for all addresses; `null` if the
    /// port isn't open to other machines.
    pub open_at: Option<IpAddr>,
    /// A warning if the port couldn't be opened, or if it is open to other machines even though the compose file
    /// restricts access to it.
    pub warning: Option<String>,
}

/// The body of the calls that open and close a port. Together, `service` and `port` must identify exactly one of the
/// intent's published ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PortBody {
    /// The service's name.
    pub service: Option<String>,
    /// The port's name, or its number in the container or on this machine, such as `80` or `53/udp`.
    pub port: Option<String>,
    /// The local IP address on which to open the port; by default all IPv4 addresses.
    pub address: Option<IpAddr>,
}

/// The response to a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Restarted {
    /// The intent's id.
    pub id: IntentId,
    /// A warning that other services in the same workload restart too, or that files are lost; left out if neither happens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}
