//! Links at the provider of a workload that connects: finds the paths to its peers, and opens the links.
//!
//! A connection that gets no link goes through the borrower, and breaks when the borrower goes offline. So while a path is
//! being searched, new connections wait for a moment.

use std::collections::BTreeMap;

use kernel::{Key, NodeId, Span, Ticket};
use manager_messages::ServedPort;
use rear_proto::{Code, Refusal, membership::Role};

use super::Part;
use crate::networks::{
    Action, Guest, Networks, Reply, Right, Tables, Task, Timer,
    wire::{Link, Path, Request, Response, link_timeout},
};

/// How long connections wait for a path. A peer's provider needs a fraction of this to announce a new guest.
const PATIENCE: Span = Span::secs(3);
/// Pause between two probes while connections may be waiting.
const SEARCH_RETRY_PAUSE: Span = Span::millis(500);
/// Pause before the next probe for a missing path once a connection has asked for it. Without connections, it doubles.
const MISSING_RETRY_PAUSE: Span = Span::secs(5);
/// The longest such pause. Each probe makes a supernode ask all its partners, and unrelated domains stay unrelated.
const LONGEST_RETRY_PAUSE: Span = Span::secs(300);
/// Probes to a node of this domain before its supernode remains the path. The first may overtake the nodes' introduction.
const NEIGHBOUR_PROBES: u8 = 3;

/// The provider of a peer.
pub(super) struct Target {
    /// The probe that tests the path.
    probe: Link,
    state: State,
    /// Whether a permit says that the peer accepts connections. Until then, its provider may not have a permit yet.
    is_serving: bool,
    is_probing: bool,
    /// The provider, if it is a node of this domain that a supernode has introduced.
    neighbour: Option<NodeId>,
    neighbour_probes: u8,
}

enum State {
    /// These connections wait for a path.
    Searching(Vec<(Ticket, Link)>),
    Found(Path),
    Missing {
        pause: Span,
    },
}

impl Networks {
    /// Opens a link from a guest to the peer with this token.
    pub(in crate::networks) fn open_link(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        guest: &Guest,
        token: Key,
        port: ServedPort,
    ) -> Result<(), Refusal> {
        let (from, holder) = self.links.guests.iter().find(|(_, holder)| holder.guest == *guest).ok_or_else(no_path)?;
        let peer = holder.permit.peers.iter().find(|peer| peer.token == token).ok_or_else(no_path)?;
        let link = Link { from: *from, to: peer.end, port: Some(port) };
        self.check_caller(tables, &link)?;
        if self.has_guest_with(&link.to.key) {
            return Err(no_path());
        }

        self.admit(tables, ticket, Right::Link(Part::Calls { link, was_refused: false }));
        match self.links.targets.get(&link.to.key).map(|target| &target.state) {
            Some(State::Found(_)) => self.dial(tables, Task::Call(ticket), link),
            Some(State::Missing { .. }) => {
                self.timers.set_earlier(Timer::Probe(link.to.key), tables.now() + MISSING_RETRY_PAUSE);
                return Err(no_path());
            }
            Some(State::Searching(_)) | None => self.wait_for_path(tables, ticket, link),
        }
        Ok(())
    }

    /// Gives a refused link a second attempt, because a node on its path may have restarted or not have its new permit yet.
    pub(super) fn call_again(&mut self, tables: &dyn Tables, ticket: Ticket, link: Link) {
        self.connections.insert(ticket, Right::Link(Part::Calls { link, was_refused: true }));
        self.wait_for_path(tables, ticket, link);
    }

    fn wait_for_path(&mut self, tables: &dyn Tables, ticket: Ticket, link: Link) {
        self.search_path(tables, link);
        if let Some(Target { state: State::Searching(waiting), .. }) = self.links.targets.get_mut(&link.to.key) {
            waiting.push((ticket, link));
        }
    }

    /// Starts to search the path of a link, unless a search is under way.
    fn search_path(&mut self, tables: &dyn Tables, link: Link) {
        let key = link.to.key;
        let probe = Link { port: None, ..link };
        let target = self.links.targets.entry(key).or_insert(Target {
            probe,
            state: State::Missing { pause: MISSING_RETRY_PAUSE },
            is_serving: false,
            is_probing: false,
            neighbour: None,
            neighbour_probes: 0,
        });
        target.probe = probe;
        if matches!(target.state, State::Searching(_)) {
            return;
        }

        target.state = State::Searching(Vec::new());
        target.neighbour = None;
        target.neighbour_probes = 0;
        self.timers.set(Timer::Probe(key), tables.now());
        self.timers.set(Timer::Patience(key), tables.now() + PATIENCE);
    }

    /// Brings the targets in line with the permits: forgets former peers, and searches the paths to those that start to serve.
    pub(super) fn update_targets(&mut self, tables: &dyn Tables) {
        let mut wanted = BTreeMap::new();
        for (from, holder) in &self.links.guests {
            for peer in &holder.permit.peers {
                let probe = Link { from: *from, to: peer.end, port: None };
                let (_, is_serving) = wanted.entry(peer.end.key).or_insert((probe, false));
                *is_serving |= peer.is_serving;
            }
        }
        for end in self.links.guests.keys() {
            wanted.remove(&end.key);
        }

        let former: Vec<_> = self.links.targets.keys().filter(|key| !wanted.contains_key(*key)).copied().collect();
        for key in former {
            self.forget_target(key);
        }

        for (key, (probe, is_serving)) in wanted {
            let known = self.links.targets.get(&key);
            let was_serving = known.is_some_and(|target| target.is_serving);
            let is_found = known.is_some_and(|target| matches!(target.state, State::Found(_)));
            if is_serving && !was_serving && !is_found {
                self.search_path(tables, probe);
            }
            if let Some(target) = self.links.targets.get_mut(&key) {
                target.probe = probe;
                target.is_serving = is_serving;
            }
        }
        self.report_paths();
    }

    fn forget_target(&mut self, key: [u8; 32]) {
        self.timers.cancel(&Timer::Probe(key));
        self.timers.cancel(&Timer::Patience(key));
        if let Some(target) = self.links.targets.remove(&key) {
            self.refuse_waiting(target.state);
        }
    }

    fn refuse_waiting(&mut self, state: State) {
        let State::Searching(waiting) = state else { return };
        for (ticket, _) in waiting {
            self.finish(ticket, Response::Refused(no_path()));
        }
    }

    /// Ends a search that has found no path in time. The probes go on if the peer is serving.
    pub(in crate::networks) fn lose_patience(&mut self, key: [u8; 32]) {
        let Some(target) = self.links.targets.get_mut(&key) else { return };
        if target.is_serving {
            let searching = std::mem::replace(&mut target.state, State::Missing { pause: MISSING_RETRY_PAUSE });
            self.refuse_waiting(searching);
        } else {
            self.forget_target(key);
        }
        self.report_paths();
    }

    pub(in crate::networks) fn probe(&mut self, tables: &dyn Tables, key: [u8; 32]) {
        let Some(target) = self.links.targets.get_mut(&key) else { return };
        if !target.is_probing {
            target.is_probing = true;
            let probe = target.probe;
            self.dial(tables, Task::Probe(key), probe);
        }
    }

    /// Handles the result of a probe, which `from` has sent.
    pub(super) fn probed(&mut self, tables: &dyn Tables, key: [u8; 32], from: Option<NodeId>, response: &Response) {
        let Some(target) = self.links.targets.get_mut(&key) else { return };
        target.is_probing = false;

        let Response::Linked { is_forwarded, neighbour } = *response else {
            let pause = match &mut target.state {
                State::Searching(_) => SEARCH_RETRY_PAUSE,
                State::Missing { pause } => std::mem::replace(pause, pause.plus(*pause).min(LONGEST_RETRY_PAUSE)),
                // The next link will tell whether the path still works.
                State::Found(_) => return,
            };
            self.timers.set(Timer::Probe(key), tables.now() + pause);
            return;
        };

        self.timers.cancel(&Timer::Patience(key));
        self.timers.cancel(&Timer::Probe(key));
        let is_introduction = neighbour.is_some() && from.and_then(|node| tables.role(&node)) == Some(Role::Supernode);
        if is_introduction && target.neighbour_probes < NEIGHBOUR_PROBES {
            let pause = Span(SEARCH_RETRY_PAUSE.0 * u64::from(target.neighbour_probes));
            self.timers.set(Timer::Probe(key), tables.now() + pause);
            target.neighbour = neighbour;
            target.neighbour_probes += 1;
        }

        let path = if is_forwarded { Path::Supernodes } else { Path::Direct };
        if let State::Searching(waiting) = std::mem::replace(&mut target.state, State::Found(path)) {
            for (ticket, link) in waiting {
                self.dial(tables, Task::Call(ticket), link);
            }
        }
        self.report_paths();
    }

    /// Sends a link or a probe of a guest to its first hop.
    fn dial(&mut self, tables: &dyn Tables, task: Task, link: Link) {
        if self.is_supernode(tables) {
            return self.send_onward(tables, task, link, true);
        }

        let mut nodes = tables.supernodes();
        if let Some(Target { neighbour: Some(neighbour), state, .. }) = self.links.targets.get(&link.to.key) {
            // Only a probe risks waiting for a neighbour that may be out of reach.
            if link.port.is_none() || matches!(state, State::Found(Path::Direct)) {
                nodes.insert(0, *neighbour);
            }
        }
        if self.is_wanted(&task, &link) {
            self.attempt(tables, task, &nodes, Request::Link(link), link_timeout(4));
        }
    }

    /// Reports the paths of a guest now, and after every change.
    pub(in crate::networks) fn follow_paths(&mut self, ticket: Ticket, guest: Guest) {
        self.actions.push(Action::Reply(ticket, Reply::Paths(self.paths_of(&guest))));
        self.links.followers.insert(ticket, guest);
    }

    fn report_paths(&mut self) {
        for (ticket, guest) in &self.links.followers {
            self.actions.push(Action::Reply(*ticket, Reply::Paths(self.paths_of(guest))));
        }
    }

    /// Returns the tokens of the peers that a guest reaches without its borrower, each with its path.
    fn paths_of(&self, guest: &Guest) -> Vec<(Key, Path)> {
        let mut paths = Vec::new();
        let Some(holder) = self.links.guests.values().find(|holder| holder.guest == *guest) else { return paths };
        for peer in &holder.permit.peers {
            if self.links.guests.contains_key(&peer.end) {
                paths.push((peer.token, Path::SameMachine));
            } else if let Some(Target { state: State::Found(path), .. }) = self.links.targets.get(&peer.end.key) {
                paths.push((peer.token, *path));
            }
        }
        paths
    }
}

fn no_path() -> Refusal {
    Refusal::new(Code::Unavailable, "this provider has no path to the provider of the service")
}
