//! Opens a local port for a workload, or takes it over, and retries until that succeeds.

use std::{io, net::SocketAddr, time::Duration};

use agent::{Command, Event};
use orchestrator::{intent::Protocol, messages::ExecutorReport};
use rear_proto::local::LocalPort;

use super::{
    Expose,
    handover::{Claim, Destination, OpenPort, Owner},
    lab_port,
};

/// The pause after the first failed try; it grows with each one. When a workload moves to another provider, its port is
/// free again within this time.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The longest pause between two tries.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Attempts to reopen a workload's port after a restart of the node. Then the workload gets any free port, since
/// another program may have taken its own.
const TRIES_OF_LAST: u32 = 4;

impl Expose {
    /// Claims the wanted port, if this node serves it.
    pub(super) fn claim(&self, protocol: Protocol, wanted: LocalPort) -> Option<Claim> {
        match wanted {
            LocalPort::Chosen(port) | LocalPort::Last(port) => self.ports.claim((protocol, port)),
            LocalPort::Free | LocalPort::Forwarded(_) => None,
        }
    }

    /// Takes the port over, if the owner succeeds its holder. New connections lead to `destination` from then on.
    async fn take_over(
        &self,
        owner: &Owner,
        claim: Option<Claim>,
        destination: &Destination,
    ) -> Option<(OpenPort, SocketAddr)> {
        let claim = claim?;
        let owner = owner.clone();
        let holder = claim.holder.clone();
        if !self.agent.read(move |managers, _| owner.succeeds(&holder, &managers.orchestrator)).await.ok()? {
            return None;
        }
        let port = claim.take().await?;
        let address = port.listener.address().ok()?;
        port.destination.send_replace(destination.clone());
        Some((port, address))
    }

    /// Takes over or opens a local port. Reports failures to the agent, and retries.
    ///
    /// Returns `None` if the agent has ended, or if the port opens on another machine.
    pub(super) async fn open(
        &self,
        owner: &Owner,
        mut claim: Option<Claim>,
        destination: Destination,
        wanted: LocalPort,
    ) -> Option<(OpenPort, SocketAddr)> {
        let protocol = destination.protocol;
        let mut reported = String::new();
        let mut tries = 0;
        loop {
            if let Some(taken) = self.take_over(owner, claim, &destination).await {
                return Some(taken);
            }
            let port = match wanted {
                LocalPort::Chosen(port) => port,
                LocalPort::Last(port) if tries < TRIES_OF_LAST => port,
                LocalPort::Last(_) | LocalPort::Free => 0,
                LocalPort::Forwarded(chosen) => {
                    self.report(owner.clone(), Ok(lab_port::url_at_member(protocol, chosen))).await;
                    return None;
                }
            };
            let listening = match protocol {
                Protocol::Tcp => self.binder.listen(port).await,
                Protocol::Udp => self.binder.listen_udp(port).await,
            };
            let error = match listening.and_then(|listener| Ok((listener.address()?, listener))) {
                Ok((address, listener)) => return Some((OpenPort::new(listener, destination), address)),
                Err(error) => error,
            };
            let why = explain(port, &error, self.ports.has((protocol, port)));
            // Falling back from the previous port to a free one is not worth a report.
            let gives_way = matches!(wanted, LocalPort::Last(_)) && port != 0;
            if !gives_way && why != reported {
                tracing::warn!(%error, port, "cannot open a local port for a workload");
                self.report(owner.clone(), Err(why.clone())).await?;
                reported = why;
            }
            tries += 1;
            tokio::time::sleep((RETRY_PAUSE * tries).min(MAX_RETRY_PAUSE)).await;
            // The previous owner may have opened the port only after the first claim.
            claim = self.claim(protocol, wanted);
        }
    }

    /// Tells the agent the URL of a port, or the reason why it is closed. Returns `None` if the agent has ended.
    pub(super) async fn report(&self, owner: Owner, opened: Result<String, String>) -> Option<()> {
        let event = match (owner, opened) {
            (Owner::Replica { request, port }, Ok(url)) => Event::Exposed { request, port, url },
            (Owner::Replica { request, port }, Err(why)) => Event::NotExposed { request, port, why },
            (Owner::Workload { intent, workload, port }, opened) => {
                self.agent
                    .report(Command::Control(intent, ExecutorReport::Address { workload, port, opened }.into()))
                    .await;
                return Some(());
            }
            (Owner::Forwarded(port), opened) => {
                self.forwarded.report(&port, opened);
                return Some(());
            }
        };
        self.agent.send_event(event).await.ok()
    }
}

/// Explains why a port can't be opened, and suggests a remedy. `is_own`: this node serves another workload there.
fn explain(port: u16, error: &io::Error, is_own: bool) -> String {
    match error.kind() {
        io::ErrorKind::AddrInUse if is_own => {
            format!("another workload on this node is using port {port} on this machine: choose another port")
        }
        io::ErrorKind::AddrInUse => {
            format!("another program is using port {port} on this machine: stop it, or choose another port")
        }
        io::ErrorKind::PermissionDenied => {
            format!("this node isn't allowed to listen on port {port}: choose port 1024 or higher")
        }
        _ => error.to_string(),
    }
}
