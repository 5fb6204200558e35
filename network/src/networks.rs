//! The host names in federations' networks, and the connections to them.
//!
//! A workload *shares* ports under a name in a network, and the workloads of the network's *members*, which are
//! domains, can connect to them. In this example, a worker connects to `trainer.alpha`. That *full* name consists of
//! the *short* name `trainer` and the *suffix* `alpha`, which stands for the member that shares it.
//!
//! ```text
//!  node of a worker          its supernode          supernode of alpha          node of the trainer
//!                                                           │ ◄──── Announce ──────── │
//!        │ ─────── List ───────► │ ─────── List ──────────► │                         │
//!        │ ────── Connect ─────► │ ────── Connect ────────► │ ────── Deliver ───────► │ ──► a replica
//!        │ ◄═════════════════════════ Noise, between the two ends ══════════════════► │
//! ```
//! The two *ends* of a connection are the nodes that own the two intents. The workloads themselves may run anywhere,
//! under contracts, but the streams between the ends have no contract. The Federation Manager knows who may open such
//! streams. Nothing here is stored.
//!
//! The same streams and announcements also connect the providers of one intent's workloads: see `links.rs`.
//!
//! | file | purpose |
//! |---|---|
//! | `interface.rs` | inputs, actions, and the tables of other managers |
//! | `wire.rs` | requests and responses between nodes, and their limits |
//! | `using.rs` | at the node of a workload with `networks`: follows the names, and opens connections |
//! | `sharing.rs` | at the node of a workload with `share`: announces its names, and accepts connections |
//! | `supernode.rs` | at a supernode: lists names, and routes connections |
//! | `directory.rs`, `members.rs` | at a supernode: the names of its domain; the last names of other members |

mod directory;
mod interface;
mod links;
mod members;
mod sharing;
mod supernode;
mod using;
pub mod wire;

use std::{collections::BTreeMap, fmt};

use kernel::{ClockCorrection, NodeId, Rebase as _, Span, Ticket, Timers, Wake};
pub use manager_messages::ServedPort;
use rear_proto::{Code, Refusal, Signer};

use self::wire::{Connection, Request, Response};
pub use self::{
    interface::{Action, Call, Guest, Hop, Input, Members, Replica, Reply, SharedPorts, Tables, Task},
    links::{Grant, MAX_PEERS, Peer, Permit},
};

/// Time between two checks of an open connection. A connection ends at most this long after its domain or its workload
/// has left the network.
const RIGHTS_INTERVAL: Span = Span::secs(5);

/// This node's part in networks. A node that uses no network has no timers for them.
pub struct Networks {
    signer: Signer,
    sharing: sharing::Sharing,
    /// The networks whose names this node polls for its workloads.
    followed: BTreeMap<String, using::Followed>,
    directory: directory::Directory,
    members: members::MemberNames,
    links: links::Links,
    /// The calls that follow names, each with its networks.
    followers: BTreeMap<Ticket, Vec<String>>,
    /// The calls that wait for the names of other members.
    surveys: BTreeMap<Ticket, supernode::Survey>,
    /// The open connections, by the tickets of the calls that opened them.
    connections: BTreeMap<Ticket, Right>,
    /// The requests that are under way, each with the nodes to try after a refusal.
    attempts: BTreeMap<Task, (Hop, Vec<NodeId>)>,
    timers: Timers<Timer>,
    actions: Vec<Action>,
}

/// The reason why this node carries a connection. The connection ends when the reason no longer holds.
enum Right {
    /// A replica of this node uses the network.
    Uses { replica: Replica, network: String },
    /// This node is a supernode, and forwards the connection for a peer that may use the network.
    Forwards { peer: NodeId, connection: Connection },
    /// An intent of this node shares the port.
    Shares(Connection),
    /// The connection is a link between two workloads of a borrower.
    Link(links::Part),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Announces the shared names if they have changed.
    Settle,
    /// Announces the shared names again, before the supernodes forget them.
    Refresh,
    /// Asks for the names of this network.
    Poll(String),
    /// Checks whether this connection is still allowed.
    Check(Ticket),
    /// Tests the path to the provider with this key.
    Probe([u8; 32]),
    /// Stops the wait for that path.
    Patience([u8; 32]),
}

impl Networks {
    pub(crate) fn new(signer: Signer) -> Self {
        Self {
            signer,
            sharing: sharing::Sharing::default(),
            followed: BTreeMap::new(),
            directory: directory::Directory::default(),
            members: members::MemberNames::default(),
            links: links::Links::default(),
            followers: BTreeMap::new(),
            surveys: BTreeMap::new(),
            connections: BTreeMap::new(),
            attempts: BTreeMap::new(),
            timers: Timers::default(),
            actions: Vec::new(),
        }
    }

    pub fn handle(&mut self, tables: &dyn Tables, input: Input) {
        match input {
            Input::Call(ticket, call) => {
                if let Err(refusal) = self.call(tables, ticket, call) {
                    self.finish(ticket, Response::Refused(refusal));
                }
            }
            Input::Closed(ticket) => self.forget(ticket),
            Input::Permit(guest, permit) => self.hold_permit(tables, guest, permit),
            Input::Response { task: Task::Search(key), from, response } => self.searched(tables, key, from, response),
            Input::Response { task: Task::Announcement, from, response } => self.announced(tables, from, &response),
            Input::Response { task: Task::Call(ticket), from, response } if self.surveys.contains_key(&ticket) => {
                self.surveyed(tables, ticket, from, response);
            }
            Input::Response { task, from, response } => self.attempted(tables, task, from, response),
        }
    }

    /// Runs the timers that are due.
    pub fn wake(&mut self, tables: &dyn Tables) {
        while let Some(timer) = self.timers.due(tables.now()) {
            match timer {
                Timer::Settle | Timer::Refresh => self.announce(tables, timer),
                Timer::Poll(network) => self.poll(tables, network),
                Timer::Check(ticket) => self.check(tables, ticket),
                Timer::Probe(key) => self.probe(tables, key),
                Timer::Patience(key) => self.lose_patience(key),
            }
        }
    }

    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    pub(crate) fn next_wake(&self) -> Option<Wake> {
        self.timers.first().map(|(at, _)| (at, "networks"))
    }

    pub(crate) fn clock_set(&mut self, set: &ClockCorrection) {
        self.timers.rebase(set);
    }

    fn call(&mut self, tables: &dyn Tables, ticket: Ticket, call: Call) -> Result<(), Refusal> {
        match call {
            Call::Peer(peer, Request::Announce(names)) => self.record(tables, ticket, peer, names)?,
            Call::Peer(peer, Request::List { network }) => self.list(tables, ticket, peer, network)?,
            Call::Peer(peer, Request::Connect(connection)) => self.forward(tables, ticket, peer, connection)?,
            Call::Peer(peer, Request::Deliver(connection)) => self.deliver(tables, ticket, peer, connection)?,
            Call::Peer(peer, Request::Locate { name }) => self.locate(tables, ticket, peer, &name)?,
            Call::Peer(peer, Request::Link(link)) => self.serve_link(tables, ticket, peer, link)?,
            Call::Link { guest, token, port } => self.open_link(tables, ticket, &guest, token, port)?,
            Call::Paths(guest) => self.follow_paths(ticket, guest),
            Call::List(network) => self.fetch(tables, Task::Call(ticket), network),
            Call::Follow(networks) => self.follow(tables, ticket, networks),
            Call::Connect { replica, name, port, client } => {
                self.connect(tables, ticket, replica, name, port, client)?
            }
        }
        Ok(())
    }

    /// Sends a request to the first of `nodes`. If that node refuses, `attempted` tries the others in turn.
    fn attempt(&mut self, tables: &dyn Tables, task: Task, nodes: &[NodeId], request: Request, timeout: Span) {
        let Some((&to, others)) = nodes.split_first() else {
            let refusal = Refusal::new(Code::Unavailable, "no supernode of the domain is connected");
            return self.conclude(tables, task, &request, None, Response::Refused(refusal));
        };

        let hop = Hop { task: task.clone(), to, request, timeout };
        let action = match task {
            // The caller sends the request for a connection itself, because the same stream then carries the data.
            Task::Call(ticket) if self.connections.contains_key(&ticket) => {
                Action::Reply(ticket, Reply::Dial(hop.clone()))
            }
            Task::Call(_) | Task::Poll(_) | Task::Announcement | Task::Probe(_) | Task::Search(_) => {
                Action::Send(hop.clone())
            }
        };
        self.actions.push(action);
        self.attempts.insert(task, (hop, others.to_vec()));
    }

    /// Handles the response to an attempt: tries the next node after a refusal, and concludes the task otherwise.
    fn attempted(&mut self, tables: &dyn Tables, task: Task, from: NodeId, response: Response) {
        let is_awaited = self.attempts.get(&task).is_some_and(|(hop, _)| hop.to == from);
        if !is_awaited {
            return;
        }
        let Some((hop, others)) = self.attempts.remove(&task) else { return };

        if matches!(response, Response::Refused(_)) && !others.is_empty() {
            self.attempt(tables, task, &others, hop.request, hop.timeout);
        } else {
            self.conclude(tables, task, &hop.request, Some(from), response);
        }
    }

    /// Passes the response of the last attempt to its task.
    fn conclude(
        &mut self,
        tables: &dyn Tables,
        task: Task,
        request: &Request,
        from: Option<NodeId>,
        mut response: Response,
    ) {
        if let Request::Link(link) = request {
            return self.link_concluded(tables, task, *link, from, response);
        }
        if let Response::Names(names) = &mut response {
            // This node's own supernode sends full names, which have two labels.
            names.retain(|entry| entry.is_valid(2));
        }

        match (task, response) {
            (Task::Poll(network), response) => self.polled(tables, network, response.into_names()),
            (Task::Call(ticket), Response::Refused(refusal)) => {
                // Tell a peer only the code of a refusal. The text may name a node of this domain, which other domains
                // must not learn.
                let is_for_peer = matches!(self.connections.get(&ticket), Some(Right::Forwards { .. }));
                let refusal = if is_for_peer { refusal.code().into() } else { refusal };
                self.finish(ticket, Response::Refused(refusal));
            }
            (Task::Call(ticket), response) if !self.connections.contains_key(&ticket) => self.finish(ticket, response),
            // The call of an accepted connection stays open, so that a refusal can end the connection later.
            (Task::Call(_) | Task::Announcement | Task::Probe(_) | Task::Search(_), _) => {}
        }
    }

    /// Carries a connection for as long as its right lasts.
    fn admit(&mut self, tables: &dyn Tables, ticket: Ticket, right: Right) {
        // Connections to this node's shared ports aren't checked at intervals, because listing those ports reads all
        // intents. Instead, `announce` sets the timer when a port is no longer shared.
        if !matches!(right, Right::Shares(_)) {
            self.timers.set(Timer::Check(ticket), tables.now() + RIGHTS_INTERVAL);
        }
        self.connections.insert(ticket, right);
    }

    /// Ends a connection if its right no longer holds.
    fn check(&mut self, tables: &dyn Tables, ticket: Ticket) {
        let Some(right) = self.connections.remove(&ticket) else { return };
        match self.verify(tables, &right) {
            Ok(()) => self.admit(tables, ticket, right),
            Err(refusal) => self.finish(ticket, Response::Refused(refusal)),
        }
    }

    fn verify(&self, tables: &dyn Tables, right: &Right) -> Result<(), Refusal> {
        match right {
            Right::Uses { replica, network } => {
                if !tables.networks_of(replica).contains(network) {
                    return Err(Code::NotAMember.into());
                }
            }
            Right::Forwards { peer, connection } => {
                self.route(tables, peer, connection)?;
            }
            Right::Shares(connection) => {
                sharing::replicas(&tables.shared(), connection)?;
            }
            Right::Link(part) => self.verify_link(tables, part)?,
        }
        Ok(())
    }

    /// Sends the last reply to a call.
    fn finish(&mut self, ticket: Ticket, response: Response) {
        self.forget(ticket);
        self.actions.push(Action::Reply(ticket, Reply::Response(response)));
    }

    fn forget(&mut self, ticket: Ticket) {
        self.followers.remove(&ticket);
        self.surveys.remove(&ticket);
        self.links.forget(ticket);
        self.connections.remove(&ticket);
        self.attempts.remove(&Task::Call(ticket));
        self.timers.cancel(&Timer::Check(ticket));
    }
}

/// Leaves out the actions, which may contain secret keys.
impl fmt::Debug for Networks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Networks").field("directory", &self.directory).finish_non_exhaustive()
    }
}
