//! Networks at a supernode: collects the names of its domain and of the other members, and routes connections.

use std::collections::BTreeMap;

use kernel::{NodeId, Ticket};
use rear_proto::{Code, Refusal, membership::Role};

use super::{
    Action, Hop, Members, Networks, Right, Tables, Task,
    wire::{Connection, Entry, HOP_TIMEOUT, MAX_NAMES, Request, Response, connect_timeout, not_shared},
};

/// A request for names that goes to all supernodes of the other members at once, so that a silent supernode doesn't
/// hide the names of the others.
pub(super) struct Survey {
    network: String,
    members: Members,
    responses: BTreeMap<NodeId, Result<Vec<Entry>, Refusal>>,
}

/// Where a supernode passes a connection on to.
pub(super) struct NextHop {
    /// The connection's name, without the suffix of the member that shares it.
    short_name: String,
    /// The supernodes of that member, in the order in which to try them; `None` if this domain shares the name.
    supernodes: Option<Vec<NodeId>>,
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
        let is_supernode = tables.role(&self.signer.id()) == Some(Role::Supernode);
        if !is_supernode || tables.role(&peer).is_none() {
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
            // The peer is a partner's supernode, which only gets the short names of this domain.
            let names = self.directory.names(tables.now(), &network);
            self.finish(ticket, Response::Names(names));
            return Ok(());
        };

        // A node of this domain gets the names of all members, which this supernode has to collect first.
        for &to in members.others.values().flatten() {
            let request = Request::List { network: network.clone() };
            self.actions.push(Action::Send(Hop { task: Task::Call(ticket), to, request, timeout: HOP_TIMEOUT }));
        }
        self.advance(tables, ticket, Survey { network, members, responses: BTreeMap::new() });
        Ok(())
    }

    /// Handles the response of another member's supernode to a survey.
    pub(super) fn surveyed(&mut self, tables: &dyn Tables, ticket: Ticket, from: NodeId, response: Response) {
        let Some(mut survey) = self.surveys.remove(&ticket) else { return };
        survey.responses.insert(from, response.into_names());
        self.advance(tables, ticket, survey);
    }

    /// Responds to the caller if all supernodes in a survey have responded, and keeps the survey otherwise.
    fn advance(&mut self, tables: &dyn Tables, ticket: Ticket, survey: Survey) {
        let is_complete = survey.members.others.values().flatten().all(|node| survey.responses.contains_key(node));
        if !is_complete {
            self.surveys.insert(ticket, survey);
            return;
        }

        let Survey { network, members, mut responses } = survey;
        let own_names = self.directory.names(tables.now(), &network);
        let mut all: Vec<_> = with_suffix(own_names, &members.own_suffix).collect();
        for (suffix, supernodes) in &members.others {
            let member_responses = supernodes.iter().filter_map(|node| responses.remove_entry(node)).collect();
            let names = self.members.record(tables.now(), &network, suffix, &member_responses);
            all.extend(with_suffix(names, suffix));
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
        let NextHop { short_name, supernodes } = self.route(tables, &peer, &connection)?;
        let onward = Connection { name: short_name, ..connection.clone() };
        // Admit the connection first: `attempt` only has the caller dial if the ticket belongs to a connection.
        self.admit(tables, ticket, Right::Forwards { peer, connection });

        if let Some(supernodes) = supernodes {
            self.attempt(tables, Task::Call(ticket), &supernodes, Request::Connect(onward), connect_timeout(2));
        } else {
            let Some(node) = self.directory.node_of(tables.now(), &onward.network, &onward.key) else {
                return Err(not_shared(&onward.name, onward.port));
            };
            self.attempt(tables, Task::Call(ticket), &[node], Request::Deliver(onward), connect_timeout(1));
        }
        Ok(())
    }

    /// Returns where a peer's connection has to go, or a refusal if the peer may not open it.
    pub(super) fn route(
        &self,
        tables: &dyn Tables,
        peer: &NodeId,
        connection: &Connection,
    ) -> Result<NextHop, Refusal> {
        let Connection { network, name, port, .. } = connection;
        let Some(Members { own_suffix, mut others }) = tables.access(peer, network)? else {
            // The peer is a partner's supernode. It can only reach this domain, and has already removed the suffix.
            return Ok(NextHop { short_name: name.clone(), supernodes: None });
        };

        let (short_name, suffix) = name.split_once('.').ok_or_else(|| not_shared(name, *port))?;
        if suffix == own_suffix {
            return Ok(NextHop { short_name: short_name.to_owned(), supernodes: None });
        }

        let mut supernodes = others.remove(suffix).ok_or_else(|| not_shared(name, *port))?;
        self.members.sort(network, suffix, &mut supernodes);
        Ok(NextHop { short_name: short_name.to_owned(), supernodes: Some(supernodes) })
    }
}

/// Turns a member's short names into full names. The asking supernode appends the suffix itself, so that no member can
/// claim the names of another.
fn with_suffix(names: Vec<Entry>, suffix: &str) -> impl Iterator<Item = Entry> {
    names.into_iter().map(move |entry| Entry { name: format!("{}.{suffix}", entry.name), ..entry })
}
