//! *Links*: connections between two workloads of one intent that their providers carry without the borrower.
//!
//! The borrower gives each workload's provider a [`Permit`] that names the other workloads by the keys of their contracts'
//! channels. The two providers encrypt the link with these keys, so it ends with either contract. A permit names no node and
//! no domain. The supernode of the caller asks its partners for a key's digest, so only the domain that has the key learns
//! anything, and only if it is a partner.
//!
//! ```text
//!  provider of the caller      its supernode       supernode of a partner      provider of the server
//!                                                           │ ◄──── Announce ──────── │
//!        │ ─────── Link ───────► │ ────── Locate ─────────► │                         │
//!                                │ ─────── Link ──────────► │ ─────── Link ─────────► │ ──► the replica
//! ```
//! A provider that is a supernode skips its own hop, and two nodes of one domain skip the supernode once it has introduced
//! them. A link without a port is a *probe*, which only tests the path.
//!
//! | file | purpose |
//! |---|---|
//! | `permit.rs` | at the borrower: decides what a permit contains |
//! | `guests.rs` | at a provider: holds the permits, and accepts links |
//! | `calling.rs` | at a provider: finds the paths to other workloads, and opens links |
//! | `passing.rs` | at a supernode: finds the next hop, and passes links on |

mod calling;
mod guests;
mod passing;
mod permit;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{NodeId, Ticket};
use rear_proto::{Code, Refusal};

pub use self::permit::{Grant, MAX_PEERS, Peer, Permit};
use super::{
    Guest, Networks, Right, Tables, Task,
    wire::{End, Link, Response},
};

/// The state of this node's links.
#[derive(Default)]
pub(super) struct Links {
    /// The borrowers' workloads on this node that have permits.
    guests: BTreeMap<End, guests::Holder>,
    /// What is known about the paths to other providers, by the keys of their contracts.
    targets: BTreeMap<[u8; 32], calling::Target>,
    /// The calls that follow the paths of a guest.
    followers: BTreeMap<Ticket, Guest>,
    /// At a supernode: the partners' supernodes that have confirmed a key.
    located: BTreeMap<[u8; 32], NodeId>,
    /// At a supernode: the keys that it is asking its partners for.
    searches: BTreeMap<[u8; 32], passing::Search>,
    /// At a supernode: the probes that it passes on for nodes of its own domain.
    own_probes: BTreeSet<Ticket>,
}

/// This node's part in an open link.
pub(super) enum Part {
    /// A guest has opened the link. If it `was_refused`, this is its second and last attempt.
    Calls { link: Link, was_refused: bool },
    /// This node is a supernode, and passes the link on for `peer`.
    Passes { peer: NodeId, key: [u8; 32] },
    /// A guest serves the link, which `peer` has brought.
    Serves { peer: NodeId, link: Link },
}

impl Links {
    pub(super) fn forget(&mut self, ticket: Ticket) {
        self.followers.remove(&ticket);
        self.own_probes.remove(&ticket);
    }
}

impl Networks {
    /// Handles a link that another node has opened.
    pub(super) fn serve_link(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        peer: NodeId,
        link: Link,
    ) -> Result<(), Refusal> {
        check_neighbour(tables, &peer)?;
        if self.has_guest_with(&link.to.key) {
            self.accept_link(tables, ticket, peer, link)
        } else {
            self.pass_link(tables, ticket, peer, link)
        }
    }

    /// Refuses an open link that is no longer allowed.
    pub(super) fn verify_link(&self, tables: &dyn Tables, part: &Part) -> Result<(), Refusal> {
        match part {
            Part::Calls { link, .. } => {
                self.check_caller(tables, link)?;
                self.check_next_hop(tables, &link.to.key)
            }
            Part::Passes { peer, key } => {
                check_neighbour(tables, peer)?;
                self.check_next_hop(tables, key)
            }
            Part::Serves { peer, link } => {
                check_neighbour(tables, peer)?;
                self.server_of(tables, link)?;
                Ok(())
            }
        }
    }

    /// Handles the last response to a link or a probe that this node has sent. `from` is the node that has responded.
    pub(super) fn link_concluded(
        &mut self,
        tables: &dyn Tables,
        task: Task,
        link: Link,
        from: Option<NodeId>,
        response: Response,
    ) {
        if matches!(response, Response::Refused(_)) {
            self.links.located.remove(&link.to.key);
        }

        match task {
            Task::Probe(key) => self.probed(tables, key, from, &response),
            Task::Call(ticket) if link.port.is_none() => self.return_probe(tables, ticket, from, response),
            Task::Call(ticket) => {
                // The call of an accepted link stays open, so that a refusal can end the link later.
                let Response::Refused(refusal) = response else { return };
                if let Some(Right::Link(Part::Calls { was_refused: false, .. })) = self.connections.get(&ticket) {
                    self.call_again(tables, ticket, link);
                } else {
                    // The text may name a node of this domain, which other domains must not learn.
                    self.finish(ticket, Response::Refused(refusal.code().into()));
                }
            }
            Task::Poll(_) | Task::Announcement | Task::Search(_) => {}
        }
    }
}

/// Refuses a node that is neither of this domain nor the supernode of an active partner.
fn check_neighbour(tables: &dyn Tables, node: &NodeId) -> Result<(), Refusal> {
    if tables.role(node).is_some() || tables.partners().contains(node) { Ok(()) } else { Err(Code::NotAMember.into()) }
}
