//! The types through which networks meet the host and the other managers.

use std::collections::BTreeMap;

use kernel::{NodeId, Span, Ticket, Time};
use rear_proto::{Refusal, local::Placement, membership::Role};

use super::wire::{Request, Response};

/// The tables of the other managers, at one moment.
pub trait Tables {
    fn now(&self) -> Time;
    /// Returns the role of a valid node of this domain, which may be this one.
    fn role(&self, node: &NodeId) -> Option<Role>;
    /// Returns the domain's supernodes that this node can use, the preferred one first.
    fn supernodes(&self) -> Vec<NodeId>;
    /// Returns the members that a peer may reach through this supernode; `None` for a partner, which only reaches this domain.
    ///
    /// # Errors
    /// If the peer may not use the network.
    fn access(&self, peer: &NodeId, network: &str) -> Result<Option<Members>, Refusal>;
    /// Returns the ports that this node's intents share. It reads all intents.
    fn shared(&self) -> SharedPorts;
    /// Returns the networks that a replica uses.
    fn networks_of(&self, replica: &Replica) -> Vec<String>;
}

/// The replicas that accept connections, by network and name, and by port. Each comes with the port on which it listens.
pub type SharedPorts = BTreeMap<(String, String), BTreeMap<u16, Vec<(Replica, u16)>>>;

/// The members of a network, by the last part of their names.
pub struct Members {
    pub own_suffix: String,
    /// Each with its connected supernodes.
    pub others: BTreeMap<String, Vec<NodeId>>,
}

/// A replica of one of this node's intents.
#[derive(Clone)]
pub struct Replica {
    pub on: Placement,
    pub workload: String,
}

/// A message from the host.
pub enum Input {
    /// Starts a call, under a ticket that no other call of this run has.
    Call(Ticket, Call),
    /// The caller has gone, or its connection has ended.
    Closed(Ticket),
    /// The response to a [`Hop`]. The host reports a failure or a timeout as a refusal.
    Response { task: Task, from: NodeId, response: Response },
}

/// A question that gets one [`Reply`] or several.
pub enum Call {
    /// The request of an authenticated node, which may be this one.
    Peer(NodeId, Request),
    /// Asks once for the names of a network.
    List(String),
    /// Asks for the names of these networks, and for each change.
    Follow(Vec<String>),
    /// Connects a replica to a name that it has found by following. `client` is the public key of this end.
    Connect { replica: Replica, name: String, port: u16, client: [u8; 32] },
}

/// Work for the host. None of it waits for stored rows.
pub enum Action {
    /// Send a request, and report the response.
    Send(Hop),
    /// Pass a reply to a caller. It replaces the earlier ones.
    Reply(Ticket, Reply),
    /// Log that workloads can't get the names of a network.
    Warn { network: String, refusal: Refusal },
}

#[derive(Clone)]
pub enum Reply {
    /// A refusal also ends the caller's open connection.
    Response(Response),
    /// Send a request, and carry the connection on its stream. Only a refusal must be reported.
    Dial(Hop),
    /// Decrypt the connection with the name's secret key and the client's public one, and carry it to a replica.
    Deliver { replica: Replica, port: u16, secret: [u8; 32], client: [u8; 32] },
}

/// A request on a new stream to a node, which may be this one.
#[derive(Clone)]
pub struct Hop {
    pub task: Task,
    pub to: NodeId,
    pub request: Request,
    pub timeout: Span,
}

/// The work that waits for a response.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Task {
    Call(Ticket),
    Poll(String),
    Announcement,
}
