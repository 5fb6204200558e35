//! Governance sync with partners and with the domain's other supernodes.
//!
//! ```text
//!  new messages ──► MINUTES{summary, new messages} ──► peer ──► same summary: done
//!                                                       └── other summary ──► its ids ──► the messages that it lacks
//! ```
//!
//! A *summary* is a digest of the ids of all messages of one federation that the sender has and the receiver may see.
//! An *exchange* is a series of MINUTES requests to one peer about one federation. It ends when both sides have the
//! same messages, or when neither has any for the other: one side may be allowed to see fewer messages than the other.

use std::collections::BTreeSet;

use kernel::{Digest, DomainKey, FederationId, NodeId, Time, planted::Bug};
use rear_proto::{
    Refusal, Request, Response, governance::GovernanceMessage, limits::MAX_GOVERNANCE_IDS, membership::Role,
    message::GovernanceSync,
};

use super::{Deletion, Federations};
use crate::{
    env::{Env, PendingRequest},
    governance::GovernanceState,
    membership::OwnDomain,
    messages::{Context, not_a_member},
    partners::Partners,
    peers::Peers,
    timers::Timer,
};

/// Maximum size of the governance messages in one request, in bytes: a quarter of the limit for requests. Their ids may
/// take up as much.
const MAX_BYTES: usize = rear_proto::wire::frame::MAX_REQUEST as usize / 4;

/// An exchange of governance messages with a peer.
#[derive(Debug, Default)]
pub(crate) struct SyncExchange {
    /// The peer's summary in its previous response.
    pub(crate) theirs: Option<Digest>,
    /// Whether there are new messages to send after this exchange.
    pub(crate) is_outdated: bool,
}

/// What a request carries besides the summary.
enum SyncContent {
    /// Nothing: the request only finds out whether the two sides differ.
    Summary,
    /// Messages that are new at this node, so that the peer probably lacks them.
    New(Vec<GovernanceMessage>),
    /// The messages that the peer lacks, with the ids of all known ones.
    Missing(Vec<GovernanceMessage>),
}

impl Federations {
    /// Tells the connected parties of a federation that this domain has deleted it.
    pub(crate) fn report_deletion(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
        (federation, parties): Deletion,
    ) {
        // Disconnected members learn of it when they sync the federation again.
        for (node, domain) in self.sync_peers(peers, own_domain, partners, cx.now) {
            if parties.contains(&domain) {
                self.send_sync(cx, env, peers, (node, domain), federation, SyncContent::Summary);
            }
        }
    }

    /// Returns the connected nodes to sync with, each with its domain: partners' supernodes, and this domain's own.
    pub(super) fn sync_peers(
        &self,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
        now: Time,
    ) -> Vec<(NodeId, DomainKey)> {
        let mut sync_peers = Vec::new();
        for node in peers.announced() {
            if let Some(domain) = self.sync_domain(own_domain, partners, now, &node) {
                sync_peers.push((node, domain));
            }
        }
        sync_peers
    }

    /// Returns the domain of a node that takes part in the sync: a supernode of this domain or of a partner. Returns
    /// `None` for any other node.
    pub(crate) fn sync_domain(
        &self,
        own_domain: &OwnDomain,
        partners: &Partners,
        now: Time,
        node: &NodeId,
    ) -> Option<DomainKey> {
        if own_domain.is_live(now, node) {
            return if own_domain.is_own_supernode(now, node) { self.domain } else { None };
        }

        let foreign = partners.foreign().get(node)?;
        if foreign.role != Role::Supernode || partners.get_live(&foreign.domain).is_none() {
            return None;
        }
        Some(foreign.domain)
    }

    /// Sends the new messages to all peers that may see them, and syncs again with the peers whose last exchange
    /// failed. This happens at most once per `spread_every`.
    pub(crate) fn send_new_messages(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
    ) {
        let rounds = &mut self.sync_rounds;
        if !rounds.begin(cx.now, self.config.spread_every, Timer::GovernanceSync, &mut env.timers) {
            return;
        }

        let unsent = std::mem::take(&mut self.unsent);
        for (node, domain) in self.sync_peers(peers, own_domain, partners, cx.now) {
            for (federation, ids) in &unsent {
                let Some(governance) = &self.governance else { return };
                let shared = governance.message_ids(federation, &domain);
                if ids.is_disjoint(&shared) {
                    continue;
                }

                // Assume that the peer has the older messages. If it doesn't, its summary will differ.
                let skipped = shared.difference(ids).copied().collect();
                let messages = governance.missing_messages(federation, &domain, &skipped, MAX_BYTES);
                self.send_sync(cx, env, peers, (node, domain), *federation, SyncContent::New(messages));
            }
        }

        for node in std::mem::take(&mut self.retry) {
            self.sync_with(cx, env, peers, own_domain, partners, node);
        }
    }

    /// Syncs all federations that concern a peer's domain.
    pub(crate) fn sync_with(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
        node: NodeId,
    ) {
        let Some(domain) = self.sync_domain(own_domain, partners, cx.now, &node) else { return };
        if Bug::MissMinutes.is_active() {
            return;
        }
        let Some(governance) = &self.governance else { return };

        let federations: Vec<FederationId> = governance.visible_federations(&domain).collect();
        for federation in federations {
            self.send_sync(cx, env, peers, (node, domain), federation, SyncContent::Summary);
        }
    }

    /// Sends MINUTES to a peer. If a request about this federation is already pending there, this only notes that
    /// another one must follow.
    fn send_sync(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &Peers,
        (node, domain): (NodeId, DomainKey),
        federation: FederationId,
        content: SyncContent,
    ) {
        let Some(governance) = &self.governance else { return };
        if let Some(exchange) = self.exchanges.get_mut(&(node, federation)) {
            exchange.is_outdated = true;
            return;
        }

        let shared = governance.message_ids(&federation, &domain);
        let sync = match content {
            SyncContent::Summary => sync_message(governance, federation, &shared, false, Vec::new()),
            SyncContent::New(messages) => sync_message(governance, federation, &shared, false, messages),
            SyncContent::Missing(messages) => sync_message(governance, federation, &shared, true, messages),
        };
        let to = peers.party(node);
        self.exchanges.insert((node, federation), SyncExchange::default());
        env.send_request(cx, PendingRequest::Minutes(federation), to, Request::Minutes(sync));
    }

    pub(crate) fn take_exchange(&mut self, node: NodeId, federation: FederationId) -> Option<SyncExchange> {
        self.exchanges.remove(&(node, federation))
    }

    pub(crate) fn retry_sync(&mut self, cx: &Context<'_>, env: &mut Env, node: NodeId) {
        self.retry.insert(node);
        env.timers.set_later(Timer::GovernanceSync, cx.now, cx.now + self.config.hello_retry.times(8));
    }

    /// Sends a peer the messages that its response shows it to lack, unless the exchange is over.
    pub(crate) fn continue_exchange(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &Peers,
        (node, domain): (NodeId, DomainKey),
        exchange: SyncExchange,
        answer: GovernanceSync,
    ) {
        let SyncExchange { theirs, is_outdated } = exchange;
        let federation = answer.federation;
        if Bug::MissMinutes.is_active() {
            return;
        }
        let Some(governance) = &self.governance else { return };
        let shared = governance.message_ids(&federation, &domain);
        if summary(&shared) == answer.summary && !is_outdated {
            return;
        }

        // Stop if the peer has accepted nothing and sent nothing new. The summaries may never match, because one side
        // may be allowed to see fewer messages than the other, and some messages may be invalid here.
        let is_stuck = theirs == Some(answer.summary);
        if is_stuck && !is_outdated {
            return;
        }

        let skipped = answer.have.into_iter().collect();
        let missing = governance.missing_messages(&federation, &domain, &skipped, MAX_BYTES);
        self.send_sync(cx, env, peers, (node, domain), federation, SyncContent::Missing(missing));
        if let Some(exchange) = self.exchanges.get_mut(&(node, federation)) {
            exchange.theirs = Some(answer.summary);
        }
    }

    /// Returns the response to MINUTES, with the messages that the peer lacks.
    pub(crate) fn sync_response(&self, domain: DomainKey, sync: GovernanceSync) -> Result<Response, Refusal> {
        let GovernanceSync { federation, summary: theirs, have, .. } = sync;
        let governance = self.governance().ok_or_else(not_a_member)?;
        let shared = governance.message_ids(&federation, &domain);
        let is_in_sync = summary(&shared) == theirs;

        // If the request lists no ids, it isn't known yet what the peer lacks.
        let missing = if is_in_sync || have.is_empty() || Bug::MissMinutes.is_active() {
            Vec::new()
        } else {
            let skipped = have.into_iter().collect();
            governance.missing_messages(&federation, &domain, &skipped, MAX_BYTES)
        };
        Ok(Response::Minutes(sync_message(governance, federation, &shared, !is_in_sync, missing)))
    }
}

/// Returns a digest of a set of message ids, by which two nodes can tell whether they have the same messages.
fn summary(ids: &BTreeSet<Digest>) -> Digest {
    let parts: Vec<&[u8]> = ids.iter().map(Digest::as_bytes).collect();
    Digest::derive("tombolo minutes 1", &parts)
}

/// Builds the content of a MINUTES request or response. It has the summary of `ids`, and if `lists_ids` is set, also as
/// many of the ids themselves as fit.
fn sync_message(
    governance: &GovernanceState,
    federation: FederationId,
    ids: &BTreeSet<Digest>,
    lists_ids: bool,
    messages: Vec<GovernanceMessage>,
) -> GovernanceSync {
    let have = if lists_ids { ids.iter().take(MAX_GOVERNANCE_IDS).copied().collect() } else { Vec::new() };
    let is_deleted = governance.is_deleted(&federation);
    GovernanceSync { federation, summary: summary(ids), have, minutes: messages, is_deleted }
}
