//! Networks at a supernode: collects the names of its domain and of the other members, and routes connections.

use std::collections::BTreeMap;

use kernel::{NodeId, Ticket};
use rear_proto::{Code, Refusal, membership::Role};

use super::{
    Action, Hop, Members, Networks, Right, Tables, Task,
    wire::{Connection, Entry, HOP_TIMEOUT, MAX_NAMES, Request, Response, connect_timeout, not_shared},
};

/// A request for names to all supernodes of the other members at once, so that a silent one hides no other.
pub(super) struct Survey {
    network: String,
    members: Members,
    responses: BTreeMap<NodeId, Result<Vec<Entry>, Refusal>>,
}

impl Networks {
    /// Records the names that a node of this domain shares.
    pub(super) fn record(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        peer: NodeId,
        names: Vec<(String, Entry)>,
    ) -> Result<(), Refusal> {
        if tables.role(&self.signer.id()) != Some(Role::Supernode) || tables.role(&peer).is_none() {
            return Err(Code::NotAMember.into());
        }
        self.directory.record(tables.now(), peer, names);
        self.finish(ticket, Response::Done);
        Ok(())
    }

    /// Responds with the names of a network that a peer may find.
    pub(super) fn list(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        peer: NodeId,
        network: String,
    ) -> Result<(), Refusal> {
        let Some(members) = tables.access(&peer, &network)? else {
            self.finish(ticket, Response::Names(self.directory.names(tables.now(), &network)));
            return Ok(());
        };
        for &to in members.others.values().flatten() {
            let request = Request::List { network: network.clone() };
            self.actions.push(Action::Send(Hop { task: Task::Call(ticket), to, request, timeout: HOP_TIMEOUT }));
        }
        self.advance(tables, ticket, Survey { network, members, responses: BTreeMap::new() });
        Ok(())
    }

    pub(super) fn surveyed(&mut self, tables: &dyn Tables, ticket: Ticket, from: NodeId, response: Response) {
        let Some(mut survey) = self.surveys.remove(&ticket) else { return };
        survey.responses.insert(from, response.into_names());
        self.advance(tables, ticket, survey);
    }

    /// Responds if a survey is complete, and keeps it otherwise.
    fn advance(&mut self, tables: &dyn Tables, ticket: Ticket, survey: Survey) {
        if !survey.members.others.values().flatten().all(|node| survey.responses.contains_key(node)) {
            self.surveys.insert(ticket, survey);
            return;
        }
        let Survey { network, members, mut responses } = survey;
        let own = (&members.own_suffix, self.directory.names(tables.now(), &network));
        let others = members.others.iter().map(|(suffix, supernodes)| {
            let responses = supernodes.iter().filter_map(|node| responses.remove_entry(node)).collect();
            (suffix, self.members.record(tables.now(), &network, suffix, &responses))
        });
        let mut all = Vec::new();
        for (suffix, names) in std::iter::once(own).chain(others) {
            // This node appends the domain, so no member can claim the names of another.
            all.extend(names.into_iter().map(|entry| Entry { name: format!("{}.{suffix}", entry.name), ..entry }));
        }
        all.truncate(MAX_NAMES);
        self.finish(ticket, Response::Names(all));
    }

    /// Passes a connection on: to another member, or to the node of this domain that shares its name.
    pub(super) fn forward(
        &mut self,
        tables: &dyn Tables,
        ticket: Ticket,
        peer: NodeId,
        connection: Connection,
    ) -> Result<(), Refusal> {
        let (name, supernodes) = self.route(tables, &peer, &connection)?;
        let onward = Connection { name, ..connection.clone() };
        self.admit(tables, ticket, Right::Forwards { peer, connection });
        if let Some(supernodes) = supernodes {
            self.attempt(tables, Task::Call(ticket), &supernodes, Request::Connect(onward), connect_timeout(2));
        } else {
            let node = self.directory.node_of(tables.now(), &onward.network, &onward.key);
            let node = node.ok_or_else(|| not_shared(&onward.name, onward.port))?;
            self.attempt(tables, Task::Call(ticket), &[node], Request::Deliver(onward), connect_timeout(1));
        }
        Ok(())
    }

    /// Returns the short name of a connection, and the supernodes of the member that shares it; `None` for this domain.
    pub(super) fn route(
        &self,
        tables: &dyn Tables,
        peer: &NodeId,
        connection: &Connection,
    ) -> Result<(String, Option<Vec<NodeId>>), Refusal> {
        let Connection { network, name, port, .. } = connection;
        let Some(Members { own_suffix, mut others }) = tables.access(peer, network)? else {
            return Ok((name.clone(), None));
        };
        let (short, suffix) = name.split_once('.').ok_or_else(|| not_shared(name, *port))?;
        if suffix == own_suffix {
            return Ok((short.to_owned(), None));
        }
        let mut supernodes = others.remove(suffix).ok_or_else(|| not_shared(name, *port))?;
        self.members.sort(network, suffix, &mut supernodes);
        Ok((short.to_owned(), Some(supernodes)))
    }
}
