//! Links at a provider: holds the permits of borrowers' workloads, and accepts the links that they allow.

use kernel::{NodeId, Ticket, planted::Bug};
use rear_proto::{Code, Refusal};

use super::{MAX_PEERS, Part, Permit};
use crate::networks::{
    Action, Guest, Networks, Reply, Right, Tables, Timer,
    wire::{End, Entry, GUESTS_NETWORK, Link, Response, name_of_key},
};

/// A guest with its permit.
pub(super) struct Holder {
    pub(super) guest: Guest,
    pub(super) permit: Permit,
}

impl Holder {
    fn has_peer(&self, end: &End) -> bool {
        self.permit.peers.iter().any(|peer| peer.end == *end)
    }
}

impl Networks {
    /// Replaces the permit of a guest.
    pub(in crate::networks) fn hold_permit(&mut self, tables: &dyn Tables, guest: Guest, permit: Option<Permit>) {
        self.links.guests.retain(|_, holder| holder.guest != guest);
        // This node works out the guest's end itself, so that no borrower can claim the end of another one.
        if let Some(permit) = permit
            && permit.peers.len() <= MAX_PEERS
            && let Some(secret) = tables.secret_of_sale(&guest.contract)
        {
            let end = End::new(self.signer.public(&secret), &guest.workload);
            self.links.guests.insert(end, Holder { guest, permit });
        }

        for (ticket, right) in &self.connections {
            if matches!(right, Right::Link(_)) {
                self.timers.set(Timer::Check(*ticket), tables.now());
            }
        }
        self.announce_soon(tables.now());
        self.update_targets(tables);
    }

    /// Returns the entries with which the domain's supernodes find the guests that serve links.
    pub(in crate::networks) fn guest_entries(&self) -> Vec<(String, Entry)> {
        let mut entries = Vec::new();
        for (End { key, .. }, holder) in &self.links.guests {
            if !holder.permit.ports.is_empty() {
                let entry = Entry { name: name_of_key(key), ports: Vec::new(), key: *key };
                entries.push((GUESTS_NETWORK.to_owned(), entry));
            }
        }
        entries
    }

    pub(super) fn has_guest_with(&self, key: &[u8; 32]) -> bool {
        self.links.guests.keys().any(|end| end.key == *key)
    }

    /// Accepts a link or a probe to one of this node's guests.
    pub(super) fn accept_link(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        peer: NodeId,
        link: Link,
    ) -> Result<(), Refusal> {
        let guest = self.server_of(tables, &link)?.clone();
        if link.port.is_none() {
            self.finish(ticket, Response::Linked { is_forwarded: false, neighbour: None });
            return Ok(());
        }
        self.actions.push(Action::Reply(ticket, Reply::Accept { guest, link }));
        self.admit(tables, ticket, Right::Link(Part::Serves { peer, link }));
        Ok(())
    }

    /// Returns the guest that a link leads to, if its permit allows the caller and the port.
    pub(super) fn server_of(&self, tables: &dyn Tables, link: &Link) -> Result<&Guest, Refusal> {
        let holder = self.holder_of(tables, &link.to)?;
        let allows_caller = holder.has_peer(&link.from) || Bug::LinkAnyPeer.is_active();
        let allows_port = link.port.is_none_or(|port| holder.permit.ports.contains(port));
        if allows_caller && allows_port { Ok(&holder.guest) } else { Err(Code::NotFound.into()) }
    }

    /// Refuses a link of one of this node's guests unless its permit names the other end.
    pub(super) fn check_caller(&self, tables: &dyn Tables, link: &Link) -> Result<(), Refusal> {
        if self.holder_of(tables, &link.from)?.has_peer(&link.to) { Ok(()) } else { Err(Code::NotFound.into()) }
    }

    /// Returns the guest at an end, for as long as its contract is in force.
    fn holder_of(&self, tables: &dyn Tables, end: &End) -> Result<&Holder, Refusal> {
        match self.links.guests.get(end) {
            Some(holder) if tables.secret_of_sale(&holder.guest.contract).is_some() => Ok(holder),
            Some(_) | None => Err(Code::NotFound.into()),
        }
    }
}
