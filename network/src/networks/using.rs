//! Networks at the node of an intent that uses them: follows their names for its workloads, and opens connections.

use kernel::{Span, Ticket};
use rear_proto::{Code, Refusal};

use super::{
    Action, Networks, Replica, Reply, Right, Tables, Task, Timer,
    wire::{Connection, Entry, HOP_TIMEOUT, MAX_NAMES, Request, Response, connect_timeout, not_shared},
};

/// Time between two requests for the names of a network that is in use: workloads find a new name this soon.
const LIST_INTERVAL: Span = Span::secs(2);
/// The supernode asks those of the other members before it responds.
const LIST_TIMEOUT: Span = Span(2 * HOP_TIMEOUT.0);

/// A network that workloads of this node's intents use.
#[derive(Default)]
pub(super) struct Followed {
    /// `None` until the first response.
    names: Option<Vec<Entry>>,
    last_failure: Option<Code>,
    /// Whether a follower has come since the last poll. It may have left again, and be about to connect.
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
        self.actions.extend(self.listing(ticket, &networks));
        self.followers.insert(ticket, networks);
    }

    /// Returns the reply to a follower, once the names of all its networks are known.
    fn listing(&self, ticket: Ticket, networks: &[String]) -> Option<Action> {
        let lists: Option<Vec<_>> = networks.iter().map(|network| self.names_in(network)).collect();
        let names = lists?.into_iter().flatten().take(MAX_NAMES).cloned().collect();
        Some(Action::Reply(ticket, Reply::Response(Response::Names(names))))
    }

    fn names_in(&self, network: &str) -> Option<&[Entry]> {
        self.followed.get(network)?.names.as_deref()
    }

    /// Asks for the names of a network, or forgets it if nobody follows it.
    pub(super) fn poll(&mut self, tables: &dyn Tables, network: String) {
        let is_wanted = self.followed.get_mut(&network).is_some_and(|it| std::mem::take(&mut it.is_wanted));
        if is_wanted || self.followers.values().any(|networks| networks.contains(&network)) {
            self.fetch(tables, Task::Poll(network.clone()), network);
        } else {
            self.followed.remove(&network);
        }
    }

    pub(super) fn fetch(&mut self, tables: &dyn Tables, task: Task, network: String) {
        self.attempt(tables, task, &tables.supernodes(), Request::List { network }, LIST_TIMEOUT);
    }

    pub(super) fn polled(&mut self, tables: &dyn Tables, network: String, result: Result<Vec<Entry>, Refusal>) {
        let Some(followed) = self.followed.get_mut(&network) else { return };
        let last_failure = std::mem::replace(&mut followed.last_failure, result.as_ref().err().map(Refusal::code));
        let names = result.unwrap_or_else(|refusal| {
            let code = refusal.code();
            if last_failure != Some(code) {
                self.actions.push(Action::Warn { network: network.clone(), refusal });
            }
            // While a supernode restarts, programs should see a refused connection rather than an unknown host.
            followed.names.clone().filter(|_| code != Code::NotFound).unwrap_or_default()
        });
        if followed.names.replace(names) != followed.names {
            for (ticket, networks) in self.followers.iter().filter(|(_, networks)| networks.contains(&network)) {
                self.actions.extend(self.listing(*ticket, networks));
            }
        }
        self.timers.set(Timer::Poll(network), tables.now() + LIST_INTERVAL);
    }

    /// Opens a connection to a name in the first of a replica's networks that has it.
    pub(super) fn connect(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        replica: Replica,
        name: String,
        port: u16,
        client: [u8; 32],
    ) -> Result<(), Refusal> {
        let found = tables.networks_of(&replica).into_iter().find_map(|network| {
            let key = self.names_in(&network)?.iter().find(|entry| entry.name == name)?.key;
            Some((network, key))
        });
        let (network, key) = found.ok_or_else(|| not_shared(&name, port))?;
        self.admit(tables, ticket, Right::Uses { replica, network: network.clone() });
        let request = Request::Connect(Connection { network, name, port, key, client });
        self.attempt(tables, Task::Call(ticket), &tables.supernodes(), request, connect_timeout(3));
        Ok(())
    }
}
