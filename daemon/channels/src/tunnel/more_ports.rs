//! The UDP ports of services, and those with all TCP ports, as an extension of their list. Earlier versions ignore it.

use std::collections::BTreeMap;

use orchestrator::intent::Protocol;
use rear_proto::{Extensions, wire::codec};
use serde::{Deserialize, Serialize};

use super::service_list::{ListedBackend, ListedPort};

/// The number of the extension.
const MORE_PORTS: u16 = 3;

/// The further ports of the services that have any, by name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct MoreList(pub(crate) BTreeMap<String, ListedMore>);

/// The ports of a service besides its listed TCP ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedMore {
    pub(crate) udp: Vec<ListedPort>,
    pub(crate) all: Option<ListedAll>,
}

/// All TCP ports of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ListedAll {
    /// Its IPv4 address in all pods of the intent.
    pub(crate) address: [u8; 4],
    /// The replicas that accept connections now, each with the port 0.
    pub(crate) backends: Vec<ListedBackend>,
}

impl MoreList {
    pub(crate) fn from_extensions(extensions: &Extensions) -> Self {
        extensions.get(&MORE_PORTS).and_then(|bytes| codec::decode(bytes).ok()).unwrap_or_default()
    }

    pub(crate) fn to_extensions(&self) -> Extensions {
        (!self.0.is_empty()).then(|| (MORE_PORTS, codec::encode(self))).into_iter().collect()
    }

    /// Returns the replicas behind a port of a service; `None` if it is none of the further ports.
    pub(crate) fn backends(&self, service: &str, protocol: Protocol, port: u16) -> Option<Vec<ListedBackend>> {
        let ListedMore { udp, all } = self.0.get(service)?;
        Some(match protocol {
            Protocol::Tcp => all.as_ref()?.backends.iter().map(|backend| ListedBackend { port, ..*backend }).collect(),
            Protocol::Udp => udp.iter().find(|listed| listed.port == port)?.backends.clone(),
        })
    }

    /// Returns the replicas behind all further ports.
    pub(crate) fn all_backends(&self) -> impl Iterator<Item = &ListedBackend> {
        self.0.values().flat_map(|ListedMore { udp, all }| {
            udp.iter().flat_map(|port| &port.backends).chain(all.iter().flat_map(|all| &all.backends))
        })
    }
}
