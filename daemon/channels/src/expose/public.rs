//! The single ports that the user has opened to other machines.
//!
//! Such a port gets a second listener with the same number, so opening and closing it never interrupts local clients.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    os::fd::{AsFd, OwnedFd},
    time::Duration,
};

use agent::Managers;
use daemon_host::{host::AgentHandle, stored::StoredMap};
use kernel::IntentId;
use orchestrator::intent::{Component, Protocol};
use rustix::net::{AddressFamily, SocketType, sockopt};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::PortListener;

/// Pause before the next attempt to listen: a VPN may get its address long after the node's start.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// How long a command waits for a port to follow a change, which normally takes milliseconds.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The port of a service that other machines may reach.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicPort {
    service: String,
    port: String,
    address: IpAddr,
}

/// The address of each second listener, with the reason if it has failed, by the local port.
type Outcomes = watch::Sender<BTreeMap<(Protocol, u16), (IpAddr, Option<String>)>>;

/// The opened ports of all intents.
#[derive(Clone)]
pub struct PublicPorts {
    /// The address at which all ports listen anyway: the setting `expose`.
    pub default_address: IpAddr,
    stored: StoredMap<IntentId, Vec<PublicPort>>,
    agent: AgentHandle,
    changes: watch::Sender<()>,
    outcomes: Outcomes,
}

/// The second listener of a port. Dropping it ends its connections.
pub(super) struct PublicListener {
    pub(super) listener: io::Result<Box<dyn PortListener>>,
    pub(super) cut: CancellationToken,
    address: IpAddr,
    number: (Protocol, u16),
    outcomes: Outcomes,
}

impl PublicPort {
    fn component<'a>(&self, managers: &'a Managers, intent: &IntentId) -> Option<&'a Component> {
        let mut ports = managers.orchestrator.definition(intent)?.service_ports();
        Some(ports.find(|(service, _, port)| self.is(service, &port.name))?.1)
    }

    fn is(&self, service: &str, port: &str) -> bool {
        self.service == service && self.port == port
    }
}

impl PublicPorts {
    pub fn new(default_address: IpAddr, stored: StoredMap<IntentId, Vec<PublicPort>>, agent: AgentHandle) -> Self {
        Self { default_address, stored, agent, changes: watch::Sender::default(), outcomes: Outcomes::default() }
    }

    /// Returns the address at which the user has opened a port.
    pub fn address(&self, intent: &IntentId, service: &str, port: &str) -> Option<IpAddr> {
        self.stored.get(intent)?.iter().find(|entry| entry.is(service, port)).map(|entry| entry.address)
    }

    /// Returns why a local port isn't open to other machines, although it should be.
    pub fn problem(&self, number: (Protocol, u16)) -> Option<String> {
        self.outcomes.borrow().get(&number)?.1.clone()
    }

    /// Opens a port at an address, or closes it.
    ///
    /// # Errors
    /// When the node is shutting down.
    pub async fn change(&self, intent: IntentId, service: &str, port: &str, address: Option<IpAddr>) -> io::Result<()> {
        let change = |all: &mut BTreeMap<_, Vec<PublicPort>>| {
            let ports = all.entry(intent).or_default();
            ports.retain(|entry| !entry.is(service, port));
            ports.extend(address.map(|address| PublicPort {
                service: service.to_owned(),
                port: port.to_owned(),
                address,
            }));
            all.retain(|_, ports| !ports.is_empty());
            // Here, so that a port also closes while the disk is full.
            self.changes.send_replace(());
        };
        self.stored.update(change).await
    }

    /// Waits a while until a local port has tried to open at this address, or has closed.
    pub async fn until_changed(&self, number: (Protocol, u16), address: Option<IpAddr>) {
        let mut outcomes = self.outcomes.subscribe();
        let wanted = address.filter(|address| self.needs_listener(*address));
        let changed = outcomes.wait_for(|all| all.get(&number).map(|(address, _)| *address) == wanted);
        drop(tokio::time::timeout(CHANGE_TIMEOUT, changed).await);
    }

    fn needs_listener(&self, address: IpAddr) -> bool {
        let covers = self.default_address.is_unspecified() && (self.default_address.is_ipv6() || address.is_ipv4());
        address != self.default_address && !covers
    }

    /// Forgets the ports that no longer exist, so that they come back closed.
    pub(super) async fn forget_removed(&self) {
        for (intent, mut ports) in self.stored.all() {
            let removed = self.agent.read(move |managers, _| {
                ports.retain(|port| port.component(managers, &intent).is_none());
                ports
            });
            for PublicPort { service, port, .. } in removed.await.unwrap_or_default() {
                let _ = self.change(intent, &service, &port, None).await;
            }
        }
    }

    /// Returns a channel that has a change now, and after each command.
    pub(super) fn changes(&self) -> watch::Receiver<()> {
        let mut changes = self.changes.subscribe();
        changes.mark_changed();
        changes
    }

    /// Returns the address for a second listener. `serves` recognises the port by its intent, workload and name.
    pub(super) async fn wanted(
        &self,
        serves: impl Fn(&Managers, &IntentId, &str, &str) -> bool + Send + 'static,
    ) -> Option<IpAddr> {
        let all = Some(self.stored.all()).filter(|all| !all.is_empty())?;
        let find = move |managers: &Managers, _| {
            let mut ports = all.iter().flat_map(|(intent, ports)| ports.iter().map(move |entry| (intent, entry)));
            ports.find_map(|(intent, entry)| {
                serves(managers, intent, &entry.component(managers, intent)?.workload.name, &entry.port)
                    .then_some(entry.address)
            })
        };
        self.agent.read(find).await.ok()?.filter(|address| self.needs_listener(*address))
    }

    /// Opens a second listener beside a `local` one.
    pub(super) fn listen(
        &self,
        local: &dyn PortListener,
        number: (Protocol, u16),
        address: IpAddr,
        cut: CancellationToken,
    ) -> PublicListener {
        let at = SocketAddr::new(address, number.1);
        let listener = local.listen_beside(at);
        let problem = listener.as_ref().err().map(|error| match error.kind() {
            io::ErrorKind::AddrNotAvailable => {
                format!("this machine doesn't have the address {address}: choose one of this machine's addresses")
            }
            io::ErrorKind::AddrInUse => format!("another program is using {at}: stop it, or choose another port"),
            _ => format!("cannot listen on {at}: {error}"),
        });
        self.outcomes.send_modify(|all| drop(all.insert(number, (address, problem))));
        PublicListener { listener, cut, address, number, outcomes: self.outcomes.clone() }
    }
}

impl PublicListener {
    pub(super) fn listens_at(&self, address: Option<IpAddr>) -> bool {
        self.listener.is_ok() && address == Some(self.address)
    }
}

impl Drop for PublicListener {
    fn drop(&mut self) {
        self.cut.cancel();
        self.outcomes.send_modify(|all| drop(all.remove(&self.number)));
    }
}

/// Binds a socket to the port of a `local` one. Linux allows that for a wildcard address only while both have `SO_REUSEPORT`.
pub(super) fn bind_beside<S: From<OwnedFd>>(local: impl AsFd, address: SocketAddr) -> io::Result<S> {
    let kind = sockopt::socket_type(&local)?;
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = system::sockets::non_blocking(family, kind)?;
    let is_tcp = kind == SocketType::STREAM;
    sockopt::set_socket_reuseaddr(&socket, is_tcp)?;
    let share =
        |is_on| [local.as_fd(), socket.as_fd()].into_iter().try_for_each(|fd| sockopt::set_socket_reuseport(fd, is_on));
    share(true)?;
    // The system lowers the backlog to its own limit.
    let bound = rustix::net::bind(&socket, &address)
        .and_then(|()| if is_tcp { rustix::net::listen(&socket, i32::MAX) } else { Ok(()) });
    share(false)?;
    bound?;
    Ok(socket.into())
}
