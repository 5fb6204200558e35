//! Networks at the node of an intent that uses them: follows their names for its workloads, and opens connections.
//!
//! A *follower* is a call that wants the names of some networks, and every change to them. This node polls its
//! supernode for the names of a network for as long as the network has followers.

use kernel::{Span, Ticket};
use rear_proto::{Code, Refusal};

use super::{
    Action, Networks, Replica, Reply, Right, Tables, Task, Timer,
    wire::{Connection, Entry, HOP_TIMEOUT, MAX_NAMES, Request, Response, connect_timeout, not_shared},
};

/// Time between two requests for the names of a network that is in use. Workloads find a new name within this time.
const LIST_INTERVAL: Span = Span::secs(2);
/// Timeout for a request for names. It covers two hops, because the supernode asks the supernodes of the other members
/// before it responds.
const LIST_TIMEOUT: Span = Span(2 * HOP_TIMEOUT.0);

/// A network that workloads of this node's intents use.
#[derive(Default)]
pub(super) struct Followed {
    /// `None` until the first response.
    names: Option<Vec<Entry>>,
    /// Why the last poll failed, if it did. A failure is only logged if it differs from this.
    last_failure: Option<Code>,
    /// Whether a follower has come since the last poll. The names are then kept even if the follower has left again,
    /// because its workload may be about to connect.
    is_wanted: bool,
}

impl Networks {
    pub(super) fn follow(&mut self, tables: &dyn Tables, ticket: Ticket, networks: Vec<String>) {
        for network in &networks {
            if !self.followed.contains_key(network) {
                self.timers.set(Timer::Poll(network.clone()), tables.now());
            }
            self.followed.entry(network.clone()).or_default().is_wanted = true;
        }

        if let Some(reply) = self.listing(ticket, &networks) {
            self.actions.push(reply);
        }
        self.followers.insert(ticket, networks);
    }

    /// Returns the reply to a follower; `None` until the names of all its networks are known.
    fn listing(&self, ticket: Ticket, networks: &[String]) -> Option<Action> {
        let mut lists = Vec::new();
        for network in networks {
            lists.push(self.names_in(network)?);
        }
        let names = lists.into_iter().flatten().take(MAX_NAMES).cloned().collect();
        Some(Action::Reply(ticket, Reply::Response(Response::Names(names))))
    }

    fn names_in(&self, network: &str) -> Option<&[Entry]> {
        self.followed.get(network)?.names.as_deref()
    }

    /// Asks for the names of a network, or forgets it if nobody follows it.
    pub(super) fn poll(&mut self, tables: &dyn Tables, network: String) {
        let is_wanted = match self.followed.get_mut(&network) {
            Some(followed) => std::mem::take(&mut followed.is_wanted),
            None => false,
        };
        if is_wanted || self.followers.values().any(|networks| networks.contains(&network)) {
            self.fetch(tables, Task::Poll(network.clone()), network);
        } else {
            self.followed.remove(&network);
        }
    }

    /// Asks the domain's supernodes for the names of a network, one after the other until one of them responds.
    pub(super) fn fetch(&mut self, tables: &dyn Tables, task: Task, network: String) {
        self.attempt(tables, task, &tables.supernodes(), Request::List { network }, LIST_TIMEOUT);
    }

    /// Handles the result of a poll: tells the network's followers about any change, and schedules the next poll.
    pub(super) fn polled(&mut self, tables: &dyn Tables, network: String, result: Result<Vec<Entry>, Refusal>) {
        let Some(followed) = self.followed.get_mut(&network) else { return };
        let names = match result {
            Ok(names) => {
                followed.last_failure = None;
                names
            }
            Err(refusal) => {
                let code = refusal.code();
                if followed.last_failure != Some(code) {
                    followed.last_failure = Some(code);
                    self.actions.push(Action::Warn { network: network.clone(), refusal });
                }

                if code == Code::NotFound {
                    Vec::new()
                } else {
                    // Keep the last names. While a supernode restarts, programs should see a refused connection rather
                    // than an unknown host.
                    followed.names.clone().unwrap_or_default()
                }
            }
        };

        let have_changed = followed.names.as_ref() != Some(&names);
        followed.names = Some(names);
        if have_changed {
            for (ticket, networks) in &self.followers {
                if networks.contains(&network)
                    && let Some(reply) = self.listing(*ticket, networks)
                {
                    self.actions.push(reply);
                }
            }
        }

        self.timers.set(Timer::Poll(network), tables.now() + LIST_INTERVAL);
    }

    /// Opens a connection from a replica to a shared name.
    pub(super) fn connect(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        replica: Replica,
        name: String,
        port: u16,
        client: [u8; 32],
    ) -> Result<(), Refusal> {
        let Some((network, key)) = self.resolve(tables, &replica, &name) else {
            return Err(not_shared(&name, port));
        };

        self.admit(tables, ticket, Right::Uses { replica, network: network.clone() });
        let request = Request::Connect(Connection { network, name, port, key, client });
        self.attempt(tables, Task::Call(ticket), &tables.supernodes(), request, connect_timeout(3));
        Ok(())
    }

    /// Returns the first of a replica's networks that has a name, and the name's public key in that network.
    fn resolve(&self, tables: &dyn Tables, replica: &Replica, name: &str) -> Option<(String, [u8; 32])> {
        for network in tables.networks_of(replica) {
            if let Some(names) = self.names_in(&network)
                && let Some(entry) = names.iter().find(|entry| entry.name == name)
            {
                return Some((network, entry.key));
            }
        }
        None
    }
}
