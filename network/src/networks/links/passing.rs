//! Links at a supernode: finds the node or the partner that has a key, and passes links on to it.

use kernel::{NodeId, Ticket};
use rear_proto::{Code, Refusal, membership::Role};

use super::Part;
use crate::networks::{
    Action, Hop, Networks, Right, Tables, Task,
    wire::{GUESTS_NETWORK, HOP_TIMEOUT, Link, Request, Response, link_timeout, name_of_key},
};

/// Maximum number of keys whose partner is remembered. When it is reached, all are forgotten and searched again on demand.
const MAX_LOCATED: usize = 16 << 10;

/// A question to all partners: which of them has a key?
pub(super) struct Search {
    /// The supernodes that have yet to respond.
    awaited: Vec<NodeId>,
    waiting: Vec<(Task, Link)>,
}

impl Networks {
    pub(super) fn is_supernode(&self, tables: &dyn Tables) -> bool {
        tables.role(&self.signer.id()) == Some(Role::Supernode)
    }

    /// Passes on the link or the probe of another node.
    pub(super) fn pass_link(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        peer: NodeId,
        link: Link,
    ) -> Result<(), Refusal> {
        if !self.is_supernode(tables) {
            return Err(Code::NotFound.into());
        }

        let is_from_own_node = tables.role(&peer).is_some();
        if link.port.is_some() {
            self.admit(tables, ticket, Right::Link(Part::Passes { peer, key: link.to.key }));
        } else if is_from_own_node {
            self.links.own_probes.insert(ticket);
        }
        // A supernode never forwards from one partner to another.
        self.send_onward(tables, Task::Call(ticket), link, is_from_own_node);
        Ok(())
    }

    /// Sends a link to the node of this domain that has its key, or else, if it `may_leave` the domain, to the partner that has.
    pub(super) fn send_onward(&mut self, tables: &dyn Tables, task: Task, link: Link, may_leave: bool) {
        if !self.is_wanted(&task, &link) {
            return;
        }

        let key = link.to.key;
        // This node's own announcement may still name a guest that has left.
        let own_node =
            self.directory.node_of(tables.now(), GUESTS_NETWORK, &key).filter(|node| *node != self.signer.id());
        if let Some(node) = own_node {
            return self.attempt(tables, task, &[node], Request::Link(link), link_timeout(1));
        }

        let partners = if may_leave { tables.partners() } else { Vec::new() };
        if partners.is_empty() {
            return self.link_concluded(tables, task, link, None, Response::Refused(Code::NotFound.into()));
        }
        if let Some(&partner) = self.links.located.get(&key)
            && partners.contains(&partner)
        {
            return self.attempt(tables, task, &[partner], Request::Link(link), link_timeout(2));
        }

        if let Some(search) = self.links.searches.get_mut(&key) {
            return search.waiting.push((task, link));
        }
        for &to in &partners {
            let request = Request::Locate { name: name_of_key(&key) };
            self.actions.push(Action::Send(Hop { task: Task::Search(key), to, request, timeout: HOP_TIMEOUT }));
        }
        self.links.searches.insert(key, Search { awaited: partners, waiting: vec![(task, link)] });
    }

    /// Returns whether anybody still waits for a link, whose caller may have left during a search.
    pub(super) fn is_wanted(&self, task: &Task, link: &Link) -> bool {
        match task {
            Task::Call(ticket) if link.port.is_some() => self.connections.contains_key(ticket),
            Task::Call(_) | Task::Probe(_) | Task::Poll(_) | Task::Announcement | Task::Search(_) => true,
        }
    }

    /// Tells a partner the key behind a name if a guest of this domain has it.
    pub(in crate::networks) fn locate(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        peer: NodeId,
        name: &str,
    ) -> Result<(), Refusal> {
        super::check_neighbour(tables, &peer)?;
        let entry = self.directory.entry(tables.now(), GUESTS_NETWORK, name).ok_or(Code::NotFound)?;
        self.finish(ticket, Response::Names(vec![entry]));
        Ok(())
    }

    /// Handles a partner's response in the search for a key.
    pub(in crate::networks) fn searched(
        &mut self,
        tables: &dyn Tables,
        key: [u8; 32],
        from: NodeId,
        response: Response,
    ) {
        let Some(search) = self.links.searches.get_mut(&key) else { return };
        search.awaited.retain(|node| *node != from);
        // The partners were only told the key's digest, so none can pretend to have the key.
        let has_key = response.into_names().is_ok_and(|entries| entries.iter().any(|entry| entry.key == key));
        if !has_key && !search.awaited.is_empty() {
            return;
        }

        let waiting = std::mem::take(&mut search.waiting);
        self.links.searches.remove(&key);
        if has_key {
            if self.links.located.len() >= MAX_LOCATED {
                self.links.located.clear();
            }
            self.links.located.insert(key, from);
        }
        for (task, link) in waiting {
            if has_key {
                self.send_onward(tables, task, link, true);
            } else {
                self.link_concluded(tables, task, link, None, Response::Refused(Code::NotFound.into()));
            }
        }
    }

    /// Responds to the probe of another node with the response of its next hop, `from`.
    pub(super) fn return_probe(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        from: Option<NodeId>,
        response: Response,
    ) {
        let response = match response {
            Response::Linked { .. } => {
                // Only the nodes of this domain may learn of each other.
                let is_for_own_node = self.links.own_probes.contains(&ticket);
                let neighbour = from.filter(|node| is_for_own_node && tables.role(node).is_some());
                Response::Linked { is_forwarded: true, neighbour }
            }
            Response::Refused(refusal) => Response::Refused(refusal.code().into()),
            Response::Done | Response::Names(_) => Response::Refused(Code::Malformed.into()),
        };
        self.finish(ticket, response);
    }

    /// Refuses an open link to a domain that is no longer an active partner.
    pub(super) fn check_next_hop(&self, tables: &dyn Tables, key: &[u8; 32]) -> Result<(), Refusal> {
        match self.links.located.get(key) {
            Some(partner) => super::check_neighbour(tables, partner),
            None => Ok(()),
        }
    }
}
