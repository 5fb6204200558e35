//! The types through which networks meet the host and the other managers.

use std::{collections::BTreeMap, fmt};

use kernel::{ContractId, Key, NodeId, Span, Ticket, Time};
use manager_messages::ServedPort;
use rear_proto::{Refusal, local::Placement, membership::Role};

use super::{
    links::Permit,
    wire::{Link, Path, Request, Response},
};

/// The tables of the other managers, at one moment.
pub trait Tables {
    fn now(&self) -> Time;
    /// Returns the role of a valid node of this domain, which may be this one.
    fn role(&self, node: &NodeId) -> Option<Role>;
    /// Returns the domain's supernodes that this node can use, the preferred one first.
    fn supernodes(&self) -> Vec<NodeId>;
    /// Returns the connected supernodes of the domain's active partners.
    fn partners(&self) -> Vec<NodeId>;
    /// Returns this node's secret key for the channel of a contract that it has sold, while that channel is open.
    fn secret_of_sale(&self, contract: &ContractId) -> Option<[u8; 32]>;
    /// Returns the members that a peer may reach through this supernode; `None` if the peer belongs to a partner, and
    /// so may only reach this domain.
    ///
    /// # Errors
    /// If the peer may not use the network.
    fn access(&self, peer: &NodeId, network: &str) -> Result<Option<Members>, Refusal>;
    /// Returns the ports that this node's intents share. This is expensive, because it reads all intents.
    fn shared(&self) -> SharedPorts;
    /// Returns the networks that a replica uses.
    fn networks_of(&self, replica: &Replica) -> Vec<String>;
}

/// The replicas that accept connections, first by network and name, and then by shared port. Each replica comes with
/// the port on which it listens.
pub type SharedPorts = BTreeMap<(String, String), BTreeMap<u16, Vec<(Replica, u16)>>>;

/// The members of a network, by their *suffixes*: the last label of the full names that each member shares.
pub struct Members {
    pub own_suffix: String,
    /// The connected supernodes of each other member.
    pub others: BTreeMap<String, Vec<NodeId>>,
}

/// A replica of one of this node's intents.
#[derive(Clone)]
pub struct Replica {
    pub on: Placement,
    pub workload: String,
}

/// A borrower's workload on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Guest {
    pub contract: ContractId,
    pub workload: String,
    /// The driver's id of the workload.
    pub instance: String,
}

/// A message from the host.
#[derive(Clone)]
pub enum Input {
    /// Starts a call, under a ticket that no other call of this run has.
    Call(Ticket, Call),
    /// The caller has gone, or its connection has ended.
    Closed(Ticket),
    /// The response to a [`Hop`]. The host reports a failure or a timeout as a refusal.
    Response { task: Task, from: NodeId, response: Response },
    /// The latest permit that a guest's borrower has sent; `None` if there is none any more, or the guest has ended.
    Permit(Guest, Option<Permit>),
}

/// A question that gets one [`Reply`] or several.
#[derive(Clone)]
pub enum Call {
    /// The request of an authenticated node, which may be this one.
    Peer(NodeId, Request),
    /// Asks once for the names of a network.
    List(String),
    /// Asks for the names of these networks, and for each change.
    Follow(Vec<String>),
    /// Connects a replica to a name from the replies to [`Call::Follow`]. `client` is the public key of this end.
    Connect { replica: Replica, name: String, port: u16, client: [u8; 32] },
    /// Connects a guest to the peer that has this token in its permit.
    Link { guest: Guest, token: Key, port: ServedPort },
    /// Asks for the paths from a guest to its peers, and for each change.
    Paths(Guest),
}

/// Work for the host. No action has to wait for rows to be stored.
#[derive(Clone)]
pub enum Action {
    /// Send a request, and report the response.
    Send(Hop),
    /// Pass a reply to a caller. The reply replaces any earlier replies to the same call.
    Reply(Ticket, Reply),
    /// Log that workloads can't get the names of a network.
    Warn { network: String, refusal: Refusal },
}

// Inputs and actions may hold secret keys, which must stay out of logs.
impl fmt::Debug for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Input").finish_non_exhaustive()
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Action").finish_non_exhaustive()
    }
}

/// A reply to a [`Call`].
#[derive(Clone)]
pub enum Reply {
    /// The response to the call. A refusal also ends the caller's open connection.
    Response(Response),
    /// Send a request, and carry the connection on its stream. Only a refusal must be reported.
    Dial(Hop),
    /// Decrypt the connection with the name's secret key and the client's public key, and carry it to a replica.
    Deliver { replica: Replica, port: u16, secret: [u8; 32], client: [u8; 32] },
    /// Decrypt the link with the keys of its two ends, and carry it to a guest.
    Accept { guest: Guest, link: Link },
    /// The tokens of the peers that a guest reaches without its borrower, each with its path.
    Paths(Vec<(Key, Path)>),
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
    /// The test of the path to the provider with this key.
    Probe([u8; 32]),
    /// The search for the partner that has this key.
    Search([u8; 32]),
}
