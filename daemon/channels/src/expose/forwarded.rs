//! The ports of workloads that a lab's node looks after for a member.
//!
//! The lab's node doesn't listen on them, because every user of its machine could connect. It only reports their
//! wanted numbers. The member listens instead, and passes each connection on.

use std::{collections::BTreeMap, io, sync::Arc};

use driver::Stream;
use kernel::IntentId;
use orchestrator::{intent::Protocol, services::Backend};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    Expose, OPEN_TIMEOUT,
    handover::{Destination, Owner, Replicas},
    lab_port::{Connector, ForwardedPort},
    max_wait, target_of,
};

/// The forwarded ports of a member.
#[derive(Clone, Default)]
pub(super) struct ForwardedPorts(watch::Sender<BTreeMap<ForwardedPort, Listening>>);

/// Dropping it closes the port.
struct Listening {
    /// The port's URL, or the reason why it is closed; `None` until the first attempt is over.
    opened: Option<Result<String, String>>,
    _stop: DropGuard,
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
