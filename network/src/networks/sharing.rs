//! Networks at the node of an intent that shares ports: announces their names, and connects others to its replicas.

use kernel::{NodeId, Span, Ticket, Time};
use rear_proto::{Code, Refusal, membership::Role};

use super::{
    Action, Hop, Networks, RIGHTS_INTERVAL, Replica, Reply, Right, SharedPorts, Tables, Task, Timer,
    directory::ANNOUNCE_INTERVAL,
    wire::{Connection, Entry, HOP_TIMEOUT, MAX_NAMES, Request, Response, not_shared},
};

/// Pause between a change of an intent and the next announcement. Changes come in bursts, and each look at the shared
/// names reads all intents.
const SETTLE: Span = Span::millis(100);
/// Pause after a supernode has missed an announcement.
const ANNOUNCE_RETRY_PAUSE: Span = Span::secs(1);

#[derive(Default)]
pub(super) struct Sharing {
    /// The number of this run of the node. The keys of the shared names are different in each run.
    run: u32,
    /// The names in the last announcement, each with its network.
    announced: Vec<(String, Entry)>,
    /// The supernodes whose responses to the last announcement are missing.
    awaited: Vec<NodeId>,
    /// The number of connections so far, which selects the next replica.
    delivered: usize,
}

impl Networks {
    /// Announces the names of the restored intents.
    pub fn start(&mut self, tables: &dyn Tables, run: u32) {
        self.sharing.run = run;
        self.announce(tables, Timer::Settle);
    }

    /// Notes a change of an intent, and whether it shares ports now.
    pub fn intent_changed(&mut self, now: Time, shares_ports: bool) {
        if shares_ports || !self.sharing.announced.is_empty() {
            self.announce_soon(now);
        }
    }

    pub(super) fn announce_soon(&mut self, now: Time) {
        self.timers.set_earlier(Timer::Settle, now + SETTLE);
    }

    /// Announces the shared names to the supernodes. `cause` is the timer that has expired.
    pub(super) fn announce(&mut self, tables: &dyn Tables, cause: Timer) {
        // An announcement must not overtake the one before it, so wait until all supernodes have responded.
        if !self.sharing.awaited.is_empty() {
            self.timers.set(cause, tables.now() + SETTLE);
            return;
        }

        // End the connections to ports that are no longer shared, but not at once: the last response of a workload that
        // has ended may still be on its way.
        let shared = tables.shared();
        for (ticket, right) in &self.connections {
            if let Right::Shares(connection) = right
                && replicas(&shared, connection).is_err()
            {
                self.timers.set_earlier(Timer::Check(*ticket), tables.now() + RIGHTS_INTERVAL);
            }
        }

        let mut names = Vec::new();
        for ((network, name), ports) in shared.into_iter().take(MAX_NAMES) {
            let ports = ports.iter().map(|(port, replicas)| (*port, !replicas.is_empty())).collect();
            let key = self.signer.public(&self.secret_of(&network, &name));
            names.push((network, Entry { name, ports, key }));
        }
        names.extend(self.guest_entries());
        names.truncate(MAX_NAMES);

        // Unchanged names are only repeated to keep them from expiring, which an empty list doesn't need.
        let have_changed = names != self.sharing.announced;
        let needs_refresh = cause != Timer::Settle && !names.is_empty();
        if !have_changed && !needs_refresh {
            return;
        }

        self.sharing.awaited = tables.supernodes();
        for &to in &self.sharing.awaited {
            let request = Request::Announce(names.clone());
            self.actions.push(Action::Send(Hop { task: Task::Announcement, to, request, timeout: HOP_TIMEOUT }));
        }
        let pause = if self.sharing.awaited.is_empty() { ANNOUNCE_RETRY_PAUSE } else { ANNOUNCE_INTERVAL };
        self.timers.set(Timer::Refresh, tables.now() + pause);
        self.sharing.announced = names;
    }

    /// Handles a supernode's response to an announcement.
    pub(super) fn announced(&mut self, tables: &dyn Tables, supernode: NodeId, response: &Response) {
        self.sharing.awaited.retain(|node| *node != supernode);
        if matches!(response, Response::Refused(_)) {
            self.timers.set_earlier(Timer::Refresh, tables.now() + ANNOUNCE_RETRY_PAUSE);
        }
    }

    /// Chooses the replica for a connection that a supernode brings.
    pub(super) fn deliver(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        peer: NodeId,
        connection: Connection,
    ) -> Result<(), Refusal> {
        if tables.role(&peer) != Some(Role::Supernode) {
            return Err(Code::NotAMember.into());
        }

        let shared = tables.shared();
        let ready = replicas(&shared, &connection)?;
        if ready.is_empty() {
            return Err(Code::Unavailable.into());
        }
        // The ready replicas get the connections in rotation.
        let (replica, port) = ready[self.sharing.delivered % ready.len()].clone();
        self.sharing.delivered = self.sharing.delivered.wrapping_add(1);

        let secret = self.secret_of(&connection.network, &connection.name);
        let client = connection.client;
        self.actions.push(Action::Reply(ticket, Reply::Deliver { replica, port, secret, client }));
        self.admit(tables, ticket, Right::Shares(connection));
        Ok(())
    }

    /// Returns the secret key of a shared name.
    fn secret_of(&self, network: &str, name: &str) -> [u8; 32] {
        let run = self.sharing.run.to_be_bytes();
        self.signer.derive("tombolo shared name 1", &[&run, network.as_bytes(), name.as_bytes()])
    }
}

/// Returns the replicas that can accept a connection, each with the port on which it listens. Refuses the connection if
/// its port is not shared.
pub(super) fn replicas<'a>(
    shared: &'a SharedPorts,
    connection: &Connection,
) -> Result<&'a Vec<(Replica, u16)>, Refusal> {
    let Connection { network, name, port, .. } = connection;
    let ports = shared.get(&(network.clone(), name.clone()));
    ports.and_then(|ports| ports.get(port)).ok_or_else(|| not_shared(name, *port))
}
