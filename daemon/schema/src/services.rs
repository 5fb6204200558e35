//! `/v1/intents/{id}/services` and `/ports`: the services of an application, and their ports.

use std::net::IpAddr;

use kernel::IntentId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// The services of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct IntentServices {
    /// The services. A workload that doesn't come from a compose file counts as one.
    pub services: Vec<IntentService>,
    /// Their published ports.
    pub ports: Vec<PublishedPort>,
}

/// A service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IntentService {
    /// The service's name.
    pub name: String,
    /// The workload that runs it. Services that share a volume or a network have the same one.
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
    /// Its number in the container.
    pub port: u16,
    /// `tcp` or `udp`.
    pub protocol: EnumValue,
    /// Its address on this machine; `null` while the service isn't running.
    pub address: Option<String>,
    /// Its number on this machine; `null` if that isn't known yet.
    pub local_port: Option<u16>,
    /// The IP address at which it is open to other machines, or `0.0.0.0` for all; `null` if it isn't.
    pub open_at: Option<IpAddr>,
    /// A warning if the port couldn't be opened, or if it is open although its compose file restricts it.
    pub warning: Option<String>,
}

/// The body of the calls that open and close a port. Its fields must match exactly one port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PortBody {
    /// The service's name.
    pub service: Option<String>,
    /// The port's name, or its number in the container or on this machine, such as `80` or `53/udp`.
    pub port: Option<String>,
    /// The IP address of this machine at which to open it; by default all IPv4 addresses.
    pub address: Option<IpAddr>,
}

/// The response to a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Restarted {
    /// The intent's id.
    pub id: IntentId,
    /// Says that other services restart too; left out otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}
