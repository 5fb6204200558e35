//! Handles peers with several connections. They may lead to one instance of the peer, to a dead instance and its
//! successor, or to two running instances with the same key.
//!
//! The streams of a further connection wait briefly for the answer. An instance that doesn't respond is dead or slow,
//! and doesn't lock out others; if it responds late, it is compared then.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use kernel::NodeId;
use libp2p::swarm::ConnectionId;
use tokio::{sync::oneshot, time::timeout};

use super::{Driver, check::Check};
use crate::{
    event::Event,
    node_instance::{self, Answer, InstanceStatus, Message},
    redial::Target,
    streams::{Incoming, OpenRequest, StreamKind},
};

/// How long the streams of a further connection wait for the older connections to respond. A response takes one or two
/// round trips. A restarted peer always waits for this time if its old connection is still open.
const SETTLED_WITHIN: Duration = Duration::from_millis(300);

/// Time after which an older connection that doesn't respond is ignored.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of streams of one peer that may wait; further ones are reset.
const MAX_HELD: usize = 64;

/// Maximum number of concurrent messages of one peer about instances; further streams for them are reset. A peer has a
/// few connections, and sends one query over each.
pub(super) const MAX_MESSAGES_PER_PEER: usize = 16;

/// Maximum number of peers with duplicate instances to remember, so that each is reported once.
const MAX_DUPLICATES: usize = 1024;

/// Results from the tasks that query instances.
#[derive(Debug)]
pub(crate) enum QueryResult {
    /// These connections of a peer responded to one query over all of them.
    Answered { peer: NodeId, query: u64, answers: Vec<(ConnectionId, Answer)> },
    /// A check of one connection is late, or has ended.
    Checked { connection: ConnectionId, check: Check },
    /// A refused instance has been told, or doesn't respond.
    Dismissed { connection: ConnectionId },
    /// A peer reports another instance with this node's key.
    DuplicateReported { by: NodeId, refused: bool, address: String },
}

impl Driver {
    /// Queries over all connections of a peer which instance is there.
    pub(super) fn query_instances(&mut self, peer: NodeId) {
        let of_peer = self.connections.iter().filter(|(_, entry)| entry.peer == peer && !entry.is_refused);
        let connections: Vec<ConnectionId> = of_peer.map(|(connection, _)| *connection).collect();
        if connections.len() < 2 {
            return self.release_streams(peer);
        }
        let mut pending: FuturesUnordered<_> = connections
            .into_iter()
            .filter_map(|connection| {
                let answer = self.send_instance_message(peer, connection, Message::Query)?;
                Some(async move { (connection, answer.await) })
            })
            .collect();
        self.last_query += 1;
        let query = self.last_query;
        let query_results = self.query_results.0.clone();
        if let Some(state) = self.peers.get_mut(&peer) {
            state.query = Some(query);
        }
        self.serving.spawn(async move {
            let mut answers = Vec::new();
            for limit in [SETTLED_WITHIN, RESPONSE_TIMEOUT] {
                let so_far = answers.len();
                let gathering = async {
                    while let Some(answer) = pending.next().await {
                        answers.push(answer);
                    }
                };
                let is_all = timeout(limit, gathering).await.is_ok();
                if so_far == 0 || answers.len() > so_far {
                    let _ = query_results.send(QueryResult::Answered { peer, query, answers: answers.clone() }).await;
                }
                if is_all {
                    break;
                }
            }
        });
    }

    /// Compares a connection that has not identified its instance with the others, now that it responds to pings.
    pub(super) fn requery(&mut self, peer: NodeId, connection: ConnectionId) {
        let is_open = self.connections.get(&connection).is_some_and(|entry| !entry.has_answered && !entry.is_refused);
        let is_one_of_many = self.peers.get(&peer).is_some_and(|state| state.connections > 1 && state.query.is_none());
        if is_open && is_one_of_many {
            self.query_instances(peer);
        }
    }

    /// Sends a message about instances over one connection; returns `None` if too many are open.
    pub(super) fn send_instance_message(
        &mut self,
        peer: NodeId,
        connection: ConnectionId,
        message: Message,
    ) -> Option<impl Future<Output = Answer> + use<>> {
        let permit = Arc::clone(&self.open_queries).try_acquire_owned().ok()?;
        let (response, opened) = oneshot::channel();
        self.swarm
            .behaviour_mut()
            .streams
            .open_over(connection, OpenRequest { peer, kind: StreamKind::Instance, permit, response });
        Some(node_instance::query(opened, message))
    }

    pub(super) fn handle_query_result(&mut self, result: QueryResult) {
        match result {
            QueryResult::Answered { peer, query, answers } => {
                for (connection, answer) in &answers {
                    if let Some(entry) = self.connections.get_mut(connection).filter(|_| *answer != Answer::Silence) {
                        entry.has_answered = true;
                        entry.check.responded(Duration::ZERO);
                    }
                }
                self.compare(peer, &answers);
                let responded = answers.iter().filter(|(_, answer)| *answer != Answer::Silence);
                self.choose_path(peer, responded.map(|(connection, _)| *connection));
                if self.peers.get(&peer).is_some_and(|state| state.query == Some(query)) {
                    self.release_streams(peer);
                }
            }
            QueryResult::Checked { connection, check } => self.handle_checked(connection, check),
            QueryResult::Dismissed { connection } => {
                self.swarm.close_connection(connection);
            }
            QueryResult::DuplicateReported { by, refused, address } => {
                // Any peer can claim this, and a refused node gives way, so only believe trusted ones.
                if self.trusted.contains(&by) {
                    if refused {
                        self.was_refused = true;
                        self.redials.lengthen_pause(&Target::Peer(by));
                    }
                    self.outbox.try_send_event(Event::DuplicateSelf { by, refused, address });
                }
            }
        }
    }

    /// Refuses all instances of a peer except the oldest of those that have just responded.
    fn compare(&mut self, peer: NodeId, answers: &[(ConnectionId, Answer)]) {
        let mut instances: Vec<(InstanceStatus, ConnectionId)> = answers
            .iter()
            .filter_map(|(connection, answer)| match answer {
                Answer::Instance(status) => Some((*status, *connection)),
                Answer::Unknown | Answer::Silence => None,
            })
            .filter(|(_, connection)| self.connections.get(connection).is_some_and(|entry| !entry.is_refused))
            .collect();
        instances.sort_unstable();
        self.close_probes(answers);
        let Some((oldest, over)) = instances.first().copied() else { return };
        let address = |driver: &Self, connection| {
            driver.connections.get(&connection).map(|entry| entry.address.to_string()).unwrap_or_default()
        };
        let kept = address(self, over);
        for (status, connection) in instances {
            if status.instance == oldest.instance {
                continue;
            }
            let refused = address(self, connection);
            if let Some(entry) = self.connections.get_mut(&connection) {
                entry.is_refused = true;
                entry.refusal.cancel();
                self.book.forget(&peer, &entry.address);
            }
            self.swarm.behaviour_mut().streams.exclude(&peer, connection);
            self.shared.sessions.forget(&peer);
            self.dismiss(peer, connection, kept.clone());
            if let Some(response) =
                self.send_instance_message(peer, over, Message::Duplicate { refused: false, address: refused.clone() })
            {
                self.serving.spawn(async move {
                    let _ = timeout(RESPONSE_TIMEOUT, response).await;
                });
            }
            if self.duplicates.len() >= MAX_DUPLICATES {
                self.duplicates.clear();
            }
            if self.duplicates.insert(peer, status.instance) != Some(status.instance) {
                self.outbox.try_send_event(Event::DuplicatePeer { peer, kept: kept.clone(), refused });
            }
        }
    }

    /// Closes probe connections that aren't needed, because another connection leads to the same instance, or because
    /// the peer speaks another protocol. Keeps one if no other connection responds, since the older ones may be
    /// dead.
    fn close_probes(&mut self, answers: &[(ConnectionId, Answer)]) {
        let answer = |(_, answer): &(ConnectionId, Answer)| *answer != Answer::Silence;
        let mut left: Vec<_> = answers.iter().copied().filter(answer).collect();
        left.retain(|(connection, _)| self.connections.contains_key(connection));
        left.sort_unstable_by_key(|(connection, _)| Reverse(*connection));
        for (connection, answer) in left.clone() {
            let is_probe = self.connections.get(&connection).is_some_and(|entry| entry.is_probe);
            let is_needless = |(other, response): &(ConnectionId, Answer)| {
                *other != connection && (answer == Answer::Unknown || *response == answer)
            };
            if is_probe && left.iter().any(is_needless) {
                left.retain(|(other, _)| *other != connection);
                self.swarm.close_connection(connection);
            }
        }
    }

    /// Tells a refused instance the reason, and then closes its connection.
    fn dismiss(&mut self, peer: NodeId, connection: ConnectionId, older: String) {
        match self.send_instance_message(peer, connection, Message::Duplicate { refused: true, address: older }) {
            Some(response) => {
                let query_results = self.query_results.0.clone();
                self.serving.spawn(async move {
                    let _ = timeout(RESPONSE_TIMEOUT, response).await;
                    let _ = query_results.send(QueryResult::Dismissed { connection }).await;
                });
            }
            None => {
                self.swarm.close_connection(connection);
            }
        }
    }

    /// Releases the streams that waited for the result of a query.
    pub(super) fn release_streams(&mut self, peer: NodeId) {
        let Some(state) = self.peers.get_mut(&peer) else { return };
        state.query = None;
        let held = std::mem::take(&mut state.held);
        let waiting = if state.is_hidden { Vec::new() } else { std::mem::take(&mut state.waiting) };
        for entry in self.connections.values_mut().filter(|entry| entry.peer == peer) {
            entry.is_settled = true;
            // A probe beside a late connection (`moves.rs`) carries the new streams from now on, so it must stay.
            entry.is_probe &= !self.introductions.is_supernode(&peer);
        }
        for (connection, incoming) in held {
            self.handle_stream(connection, incoming);
        }
        for opening in waiting {
            self.swarm.behaviour_mut().streams.open(opening);
        }
    }

    /// Returns a stream if it may be handled now. Holds it back if its connection is not settled yet, and drops it if
    /// the instance is refused.
    pub(super) fn admit(&mut self, connection: ConnectionId, incoming: Incoming) -> Option<Incoming> {
        let entry = self.connections.get(&connection)?;
        if entry.is_refused {
            return None;
        }
        if entry.is_settled {
            return Some(incoming);
        }
        let state = self.peers.get_mut(&incoming.peer)?;
        if state.held.len() < MAX_HELD {
            state.held.push((connection, incoming));
        }
        None
    }

    /// Answers a query for this node's instance, or handles a report about a duplicate.
    pub(super) fn answer_instance_message(&mut self, incoming: Incoming) {
        let Incoming { peer, stream, .. } = incoming;
        let Some(Ok(permit)) = self.peers.get(&peer).map(|state| state.instance_messages.clone().try_acquire_owned())
        else {
            return tracing::debug!(%peer, "refused a message about which instance of a node is running: too many \
                such messages are already being handled");
        };
        let own = InstanceStatus { was_refused: self.was_refused, instance: self.shared.config.instance };
        let shared = self.shared.clone();
        let query_results = self.query_results.0.clone();
        self.serving.spawn(async move {
            let _permit = permit;
            if let Some(Message::Duplicate { refused, address }) =
                node_instance::answer(stream, own, shared.config.transfer_within).await
            {
                let _ = query_results.send(QueryResult::DuplicateReported { by: peer, refused, address }).await;
            }
        });
    }
}
