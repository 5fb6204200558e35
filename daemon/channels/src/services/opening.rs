//! A workload's new connection to a name: which replica gets it, and the stream to that replica.

use std::io::{
    self,
    ErrorKind::{ConnectionRefused, NotConnected},
};

use driver::Stream;
use network::networks::{Guest, Replica};
use orchestrator::{intent::Protocol, services::Backend};
use rear_proto::{Refusal, local::Placement};
use vfabric::messages::Instance;

use super::{User, WorkloadNetwork, guest};
use crate::tunnel::{LinkError, messages::ServicePort, service_list::ListedBackend};

/// The driver's id of a replica on this node, and the port on which it listens.
type LocalPort = (String, u16);

pub(super) enum Destination {
    /// A replica of one of this node's own intents.
    Own(Backend),
    /// A name in a federation's network, for such a replica.
    Network(Replica, ServicePort),
    /// A borrower's replica. Unless it responds `here`, or through a `link` to its provider, the borrower forwards the connection.
    Borrower { here: Option<LocalPort>, link: Option<ListedBackend>, from: Guest, to: ServicePort },
    /// The sibling of a guest from before a restart, which has no contract here.
    Saved(LocalPort),
}

impl Destination {
    /// Returns the replica if it belongs to the same intent, and runs on this node.
    pub(super) fn here(&self) -> Option<LocalPort> {
        match self {
            Self::Own(Backend { on: Placement::Local(allocation), workload, port }) => {
                Some((Instance { allocation: *allocation, workload: workload.clone() }.to_string(), *port))
            }
            Self::Own(Backend { on: Placement::Remote(_), .. }) | Self::Network(..) => None,
            Self::Borrower { here, .. } => here.clone(),
            Self::Saved(here) => Some(here.clone()),
        }
    }
}

impl WorkloadNetwork {
    pub(super) async fn open_with(
        &self,
        protocol: Protocol,
        id: &str,
        name: &str,
        port: u16,
    ) -> io::Result<Box<dyn Stream>> {
        self.open_to(protocol, self.choose(protocol, id, name, port).await?).await
    }

    pub(super) async fn choose(&self, protocol: Protocol, id: &str, name: &str, port: u16) -> io::Result<Destination> {
        let parts = self.0.parts.get().ok_or(NotConnected)?;
        let mut to = ServicePort { service: name.to_owned(), port, backend: None };
        match self.0.user_of(parts, id).await.ok_or(NotConnected)? {
            User::Own(Instance { allocation, workload }) => {
                if let Some(known) = self.0.known(id)
                    && let Some(backends) = known.backends(name, protocol, port)
                    && let Some(here) = backends
                        .iter()
                        .find_map(|backend| Some((known.here.get(&backend.token)?.clone(), backend.port)))
                {
                    return Ok(Destination::Saved(here));
                }
                let from = Replica { on: Placement::Local(allocation), workload };
                let backend = parts.tunnels.choose_backend(&from, protocol, &to).await.map_err(refused)?;
                Ok(backend.map_or(Destination::Network(from, to), Destination::Own))
            }
            User::Borrower(contract, from) => {
                let known = self.0.known(id).ok_or(NotConnected)?;
                let backends = known.backends(name, protocol, port).unwrap_or_default();
                let backend = *self.0.rotation.next(&backends).ok_or(ConnectionRefused)?;
                let ListedBackend { token, port } = backend;
                let saved = || parts.saved.get(&id.to_owned())?.instance_of(token);
                let instance = match known.here.get(&token).cloned().or_else(saved) {
                    Some(instance) => Some(instance),
                    // The list may have arrived before the replica itself.
                    None => parts.find_here(contract, &known.list).await.remove(&token),
                };
                to.backend = Some(token);
                let here = instance.map(|instance| (instance, port));
                let link = if here.is_none() && known.list.permit.is_some() { Some(backend) } else { None };
                Ok(Destination::Borrower { here, link, from: guest(contract, from), to })
            }
        }
    }

    pub(super) async fn open_to(&self, protocol: Protocol, destination: Destination) -> io::Result<Box<dyn Stream>> {
        let parts = self.0.parts.get().ok_or(NotConnected)?;
        match destination {
            Destination::Own(backend) => parts.tunnels.open_backend(protocol, &backend).await.map_err(refused),
            Destination::Network(from, to) => {
                parts.tunnels.open_own_service(from, protocol, &to).await.map_err(refused)
            }
            Destination::Saved((instance, port)) => {
                Ok(parts.connect(protocol, &instance, port).await.ok_or(ConnectionRefused)?)
            }
            Destination::Borrower { here, link, from, to } => {
                if let Some((instance, port)) = here
                    && let Some(stream) = parts.connect(protocol, &instance, port).await
                {
                    return Ok(stream);
                }
                if let Some(ListedBackend { token, port }) = link {
                    match parts.tunnels.open_link(from.clone(), token, protocol, port).await {
                        Ok(stream) => return Ok(stream),
                        Err(LinkError::Refused(refusal)) => return Err(refused(refusal)),
                        Err(LinkError::NoPath(refusal)) => {
                            tracing::debug!(id = from.instance, %refusal, "a connection to a service goes through the customer");
                        }
                    }
                }
                parts.tunnels.open_service(from.contract, &from.workload, protocol, to).await.map_err(refused)
            }
        }
    }
}

fn refused(refusal: Refusal) -> io::Error {
    io::Error::new(ConnectionRefused, refusal.to_string())
}
