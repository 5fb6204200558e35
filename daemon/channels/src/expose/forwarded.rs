//! The ports of workloads that a lab's node looks after for a member.
//!
//! The lab's node doesn't listen on them, because every user of its machine could connect. It only reports their
//! wanted numbers. The member listens instead, and passes each connection on.

use std::{collections::BTreeMap, fmt::Debug, io, ops::Range, sync::Arc};

use driver::Stream;
use futures::future::BoxFuture;
use kernel::{Digest, IntentId};
use orchestrator::{intent::Protocol, services::Backend};
use rear_proto::local::LocalPort;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    Expose, OPEN_TIMEOUT,
    handover::{Destination, Owner, Replicas},
    max_wait, target_of,
};

/// The numbers for ports that the user hasn't chosen. They are below those that systems give to outgoing connections.
const FREE_PORTS: Range<u16> = 20_000..32_768;

/// A port of a workload at the lab's node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ForwardedPort {
    pub intent: IntentId,
    pub workload: String,
    pub name: String,
    protocol: Protocol,
    chosen: Option<u16>,
}

/// Opens connections to a port of a workload through the lab's node.
pub trait Connector: Debug + Send + Sync + 'static {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>>;
}

/// The forwarded ports of a member.
#[derive(Clone, Default)]
pub(super) struct ForwardedPorts(watch::Sender<BTreeMap<ForwardedPort, Listening>>);

/// Dropping it closes the port.
struct Listening {
    /// The port's URL, or the reason why it is closed; `None` until the first attempt is over.
    opened: Option<Result<String, String>>,
    _stop: DropGuard,
}

/// Returns the URL that the lab's node shows for a port that opens at the member.
pub(super) fn url_at_member(protocol: Protocol, chosen: Option<u16>) -> String {
    let scheme = if protocol.is_tcp() { "tcp" } else { "udp" };
    let port = chosen.map(|number| format!(":{number}")).unwrap_or_default();
    format!("{scheme}://member{port}")
}

impl ForwardedPort {
    /// Reads an address of the lab's node. Returns `None` if that node listens on it.
    pub fn parse(intent: IntentId, workload: &str, name: &str, url: &str) -> Option<Self> {
        let (scheme, port) = url.split_once("://member")?;
        let protocol = if scheme == "udp" { Protocol::Udp } else { Protocol::Tcp };
        let chosen = port.strip_prefix(':').and_then(|number| number.parse().ok());
        Some(Self { intent, workload: workload.to_owned(), name: name.to_owned(), protocol, chosen })
    }

    /// Unless the user has chosen a number, it is derived from the port, so that it stays the same after a restart.
    fn local(&self) -> LocalPort {
        if let Some(number) = self.chosen {
            return LocalPort::Chosen(number);
        }
        let Digest([high, low, ..]) = Digest::of(format!("{} {} {}", self.intent, self.workload, self.name).as_bytes());
        LocalPort::Last(FREE_PORTS.start + u16::from_be_bytes([high, low]) % (FREE_PORTS.end - FREE_PORTS.start))
    }
}

impl ForwardedPorts {
    pub(super) fn report(&self, port: &ForwardedPort, opened: Result<String, String>) {
        self.0.send_modify(|all| {
            if let Some(listening) = all.get_mut(port) {
                listening.opened = Some(opened);
            }
        });
    }
}

impl Expose {
    /// At the member: opens a port unless it is open, and serves it until it is closed or the node `stops`. Returns its
    /// URL, or the reason why it is closed. `host` is the host name of its pages.
    pub async fn forward(
        &self,
        port: ForwardedPort,
        host: String,
        connector: Arc<dyn Connector>,
        stops: &CancellationToken,
    ) -> Option<Result<String, String>> {
        self.forwarded.0.send_if_modified(|all| {
            if all.contains_key(&port) {
                return false;
            }
            let stop = stops.child_token();
            all.insert(port.clone(), Listening { opened: None, _stop: stop.clone().drop_guard() });
            // Only the lab's node needs the number of the workload's port.
            let destination = Destination { replicas: Replicas::Behind(connector), protocol: port.protocol, port: 0 };
            self.spawn_port(Owner::Forwarded(port.clone()), destination, port.local(), Some(host), stop);
            true
        });
        let mut changes = self.forwarded.0.subscribe();
        let tried = changes.wait_for(|all| all.get(&port).is_none_or(|listening| listening.opened.is_some()));
        let all = stops.run_until_cancelled(tried).await?.ok()?;
        all.get(&port)?.opened.clone()
    }

    /// At the member: closes the forwarded ports of an intent, with their connections.
    pub fn close_forwarded(&self, intent: IntentId) {
        self.forwarded.0.send_modify(|all| all.retain(|port, _| port.intent != intent));
    }

    /// At the lab's node: opens a stream to a replica, for a connection that a member has accepted.
    ///
    /// # Errors
    /// If the replica doesn't accept it in time.
    pub async fn connect(&self, protocol: Protocol, backend: &Backend) -> io::Result<Box<dyn Stream>> {
        self.opener.open_with(protocol, &target_of(backend), backend.port, max_wait(protocol, OPEN_TIMEOUT)).await
    }
}
