//! The names of federations' networks, and the connections to them.
//!
//! ```text
//!  node of a worker          its supernode          supernode of alpha          node of the trainer
//!                                                           │ ◄──── Announce ──────── │
//!        │ ─────── List ───────► │ ─────── List ──────────► │                         │
//!        │ ────── Connect ─────► │ ────── Connect ────────► │ ────── Deliver ───────► │ ──► a replica
//!        │ ◄═════════════════════════ Noise, between the two ends ══════════════════► │
//! ```
//! The ends are the nodes of the two intents; their workloads run anywhere, under contracts. The streams between the ends have no
//! contract. The Federation Manager knows who may open them, and nothing here is stored.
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
mod members;
mod sharing;
mod supernode;
mod using;
pub mod wire;

use std::{collections::BTreeMap, fmt};

use kernel::{ClockCorrection, NodeId, Rebase as _, Span, Ticket, Timers, Wake};
use rear_proto::{Code, Refusal, Signer};

pub use self::interface::{Action, Call, Hop, Input, Members, Replica, Reply, SharedPorts, Tables, Task};
use self::wire::{Connection, Request, Response};

/// Time between two checks of an open connection: it ends this soon after a domain or a workload has left the network.
const RIGHTS_INTERVAL: Span = Span::secs(5);

/// This node's part in networks. It has no timer while it uses none.
pub struct Networks {
    signer: Signer,
    sharing: sharing::Sharing,
    followed: BTreeMap<String, using::Followed>,
    directory: directory::Directory,
    members: members::MemberNames,
    /// The calls that follow names, each with its networks.
    followers: BTreeMap<Ticket, Vec<String>>,
    /// The calls that wait for the names of other members.
    surveys: BTreeMap<Ticket, supernode::Survey>,
    connections: BTreeMap<Ticket, Right>,
    /// The requests that are under way, each with the nodes to try after a refusal.
    attempts: BTreeMap<Task, (Hop, Vec<NodeId>)>,
    timers: Timers<Timer>,
    actions: Vec<Action>,
}

/// The reason why this node carries a connection.
enum Right {
    Uses { replica: Replica, network: String },
    Forwards { peer: NodeId, connection: Connection },
    Shares(Connection),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Announces the shared names if they have changed.
    Settle,
    /// Announces them again.
    Refresh,
    Poll(String),
    Check(Ticket),
}

impl Networks {
    pub(crate) fn new(signer: Signer) -> Self {
        Self {
            signer,
            sharing: sharing::Sharing::default(),
            followed: BTreeMap::new(),
            directory: directory::Directory::default(),
            members: members::MemberNames::default(),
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
            Call::List(network) => self.fetch(tables, Task::Call(ticket), network),
            Call::Follow(networks) => self.follow(tables, ticket, networks),
            Call::Connect { replica, name, port, client } => {
                self.connect(tables, ticket, replica, name, port, client)?
            }
        }
        Ok(())
    }

    /// Sends a request to one node after the other, until one accepts it.
    fn attempt(&mut self, tables: &dyn Tables, task: Task, nodes: &[NodeId], request: Request, timeout: Span) {
        let Some((&to, others)) = nodes.split_first() else {
            let refusal = Refusal::new(Code::Unavailable, "no supernode of the domain is connected");
            return self.conclude(tables, task, Response::Refused(refusal));
        };
        let hop = Hop { task: task.clone(), to, request, timeout };
        self.actions.push(match task {
            Task::Call(ticket) if self.connections.contains_key(&ticket) => {
                Action::Reply(ticket, Reply::Dial(hop.clone()))
            }
            Task::Call(_) | Task::Poll(_) | Task::Announcement => Action::Send(hop.clone()),
        });
        self.attempts.insert(task, (hop, others.to_vec()));
    }

    fn attempted(&mut self, tables: &dyn Tables, task: Task, from: NodeId, response: Response) {
        let Some((hop, others)) = self.attempts.get(&task).filter(|(hop, _)| hop.to == from).cloned() else { return };
        self.attempts.remove(&task);
        if matches!(response, Response::Refused(_)) && !others.is_empty() {
            self.attempt(tables, task, &others, hop.request, hop.timeout);
        } else {
            self.conclude(tables, task, response);
        }
    }

    /// Passes the response of the last attempt to its task.
    fn conclude(&mut self, tables: &dyn Tables, task: Task, mut response: Response) {
        if let Response::Names(names) = &mut response {
            names.retain(|entry| entry.is_valid(2));
        }
        match (task, response) {
            (Task::Poll(network), response) => self.polled(tables, network, response.into_names()),
            (Task::Call(ticket), Response::Refused(refusal)) => {
                // The sentence of a failure may name a node of this domain.
                let is_for_peer = matches!(self.connections.get(&ticket), Some(Right::Forwards { .. }));
                self.finish(ticket, Response::Refused(if is_for_peer { refusal.code().into() } else { refusal }));
            }
            (Task::Call(ticket), response) if !self.connections.contains_key(&ticket) => self.finish(ticket, response),
            (Task::Call(_) | Task::Announcement, _) => {}
        }
    }

    /// Carries a connection for as long as its right lasts.
    fn admit(&mut self, tables: &dyn Tables, ticket: Ticket, right: Right) {
        // Shared ports are too costly to poll, so their withdrawal sets the timer.
        if !matches!(right, Right::Shares(_)) {
            self.timers.set(Timer::Check(ticket), tables.now() + RIGHTS_INTERVAL);
        }
        self.connections.insert(ticket, right);
    }

    fn check(&mut self, tables: &dyn Tables, ticket: Ticket) {
        let Some(right) = self.connections.remove(&ticket) else { return };
        let refusal = match &right {
            Right::Uses { replica, network } => {
                (!tables.networks_of(replica).contains(network)).then(|| Code::NotAMember.into())
            }
            Right::Forwards { peer, connection } => self.route(tables, peer, connection).err(),
            Right::Shares(connection) => sharing::replicas(&tables.shared(), connection).err(),
        };
        match refusal {
            Some(refusal) => self.finish(ticket, Response::Refused(refusal)),
            None => self.admit(tables, ticket, right),
        }
    }

    /// Sends the last reply to a call.
    fn finish(&mut self, ticket: Ticket, response: Response) {
        self.forget(ticket);
        self.actions.push(Action::Reply(ticket, Reply::Response(response)));
    }

    fn forget(&mut self, ticket: Ticket) {
        self.followers.remove(&ticket);
        self.surveys.remove(&ticket);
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
