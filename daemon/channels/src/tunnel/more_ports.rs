//! The UDP ports of services, and those with all TCP ports, as an extension of their list. Earlier versions ignore it.

use std::collections::BTreeMap;

use orchestrator::intent::Protocol;
use rear_proto::extensions::{Extended as _, Extension, TunnelServices, services};
use serde::{Deserialize, Serialize};

use super::service_list::{ListedBackend, ListedPort, ServiceList};

const MORE_PORTS: Extension<TunnelServices, MoreList> = services::MORE_PORTS.typed();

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
    pub(crate) fn of(list: &ServiceList) -> Self {
        list.get(MORE_PORTS).unwrap_or_default()
    }

    pub(crate) fn add_to(&self, list: &mut ServiceList) {
        if !self.0.is_empty() {
            list.set(MORE_PORTS, self);
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_ports_keep_their_bytes() {
        let udp = vec![ListedPort { port: 53, backends: Vec::new() }];
        let all = Some(ListedAll { address: [10, 0, 0, 9], backends: Vec::new() });
        let mut extensions = BTreeMap::new();
        MORE_PORTS.write(&mut extensions, &MoreList([("a".to_owned(), ListedMore { udp, all })].into()));
        assert_eq!(extensions, [(3, vec![1, 1, b'a', 1, 53, 0, 1, 10, 0, 0, 9, 0])].into());
    }
}
