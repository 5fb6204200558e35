//! Federations at this supernode: the operator's proposals and votes, governance sync with partners and with the
//! domain's other supernodes, and the effects on business with partners.
//!
//! ```text
//!  new messages ──► MINUTES{summary, new messages} ──► peer ──► same summary: done
//!                                                       └── other summary ──► its ids ──► the messages that it lacks
//! ```
//! An exchange ends when both sides have the same messages, or neither has any for the other: one side may be allowed
//! to see fewer messages than the other.

use std::collections::{BTreeMap, BTreeSet};

use kernel::planted::{self, Bug};
use kernel::{Digest, DomainKey, FederationId, NodeId, Span, Ticket, Time};
use manager_messages::ToContract;
use rear_proto::{
    Extensions, Refusal, Request, Response, Table,
    extensions::{
        Extended as _,
        minutes::{DELETED, KNOWS_NETWORKS},
    },
    governance::{Change, GovernanceMessage, Outcome},
    limits::MAX_GOVERNANCE_IDS,
    membership::Role,
    message::GovernanceSync,
    record::decode,
};

use super::{Manager, requests::PendingRequest};
use crate::{
    authorise::not_a_member,
    commands::FederationAction,
    governance::{
        ActingIssuer, EndedFederation, FederationStatus, FormerMember, GovernanceChanges, GovernanceState, Membership,
    },
    messages::{CommandResponse, Context, Effect},
    record::{self, GovernanceRecord},
    timers::{RoundLimit, Timer},
    warning::{Warning, WarningKind},
};

/// Maximum size of the governance messages in one request, in bytes: a quarter of the limit for requests. Their ids may
/// take up as much.
const MAX_BYTES: usize = rear_proto::wire::frame::MAX_REQUEST as usize / 4;

/// The governance of federations, at this node.
#[derive(Debug, Default)]
pub(super) struct FederationSync {
    /// `None` at nodes that are not supernodes.
    governance: Option<GovernanceState>,
    /// Records from disk, until they can be checked at the start.
    restored: Vec<(FederationId, Digest, GovernanceMessage)>,
    restored_forgotten: Vec<(FederationId, EndedFederation)>,
    /// Running exchanges.
    exchanges: BTreeMap<(NodeId, FederationId), SyncExchange>,
    /// New messages that have not been sent yet.
    unsent: BTreeMap<FederationId, BTreeSet<Digest>>,
    sync_rounds: RoundLimit,
    /// Peers to sync with again after a failure.
    retry: BTreeSet<NodeId>,
}

kernel::rebase!(FederationSync: sync_rounds);

/// An exchange of governance messages with a peer.
#[derive(Debug, Default)]
struct SyncExchange {
    /// The peer's summary in its previous response.
    theirs: Option<Digest>,
    /// Whether there are new messages to send after this exchange.
    is_outdated: bool,
}

impl Manager {
    /// Returns the governance state; `None` at nodes that are not supernodes.
    pub const fn governance(&self) -> Option<&GovernanceState> {
        self.federations.governance.as_ref()
    }

    /// Returns the active federations that this domain belongs to or has left, each with whether it is still a member.
    fn memberships(&self) -> impl Iterator<Item = (&Membership, bool)> {
        let me = self.own_domain();
        let all = self.federations.governance.iter().flat_map(GovernanceState::memberships);
        all.filter(|membership| membership.standing == FederationStatus::Activated).filter_map(move |membership| {
            let me = me?;
            let is_member = membership.members.contains_key(&me);
            (is_member || membership.former_members.contains_key(&me)).then_some((membership, is_member))
        })
    }

    /// Returns why a federation forbids new business between this domain and a partner, if one does.
    pub(crate) fn business_ban(&self, partner: &DomainKey) -> Option<&'static str> {
        let is_fellow_member =
            |(membership, is_member): (&Membership, bool)| is_member && membership.members.contains_key(partner);
        if self.memberships().next().is_none() || self.memberships().any(is_fellow_member) {
            return None;
        }
        // If the operator has decided about the partner after one of the two left, that decision takes precedence.
        let since = self.partners.get_live(partner).filter(|partner| partner.is_on()).map(|partner| partner.decided.0);
        let is_valid =
            |former: Option<&FormerMember>| former.is_some_and(|it| since.is_none_or(|since| since <= it.at));
        let me = self.own_domain()?;
        self.memberships().find_map(|(membership, is_member)| {
            // A former member of a pool only loses the shared zones and can still fetch its data, unless it was removed at once.
            let is_valid =
                |former: Option<&FormerMember>| is_valid(former.filter(|it| it.at_once || !membership.is_pool));
            if is_member && is_valid(membership.former_members.get(partner)) {
                Some("the partner is no longer a member of this domain's federation")
            } else if !is_member
                && membership.members.contains_key(partner)
                && is_valid(membership.former_members.get(&me))
            {
                Some("this domain is no longer a member of the partner's federation")
            } else if is_member && membership.statute.closed {
                Some("this domain's federation allows new contracts only between its members")
            } else {
                None
            }
        })
    }

    /// Returns the minimum term of contracts with a partner, by the federations that both domains belong to.
    pub(crate) fn least_term(&self, partner: &DomainKey) -> Span {
        let common = self.memberships().filter(|(it, is_member)| *is_member && it.members.contains_key(partner));
        common.map(|(membership, _)| membership.statute.least_term).max().unwrap_or_default()
    }

    /// Returns a warning for each proposal of this domain that waits for the votes of former members.
    pub(super) fn proposal_warnings(&self, now: Time) -> impl Iterator<Item = Warning> {
        let stalled = self.governance().into_iter().flat_map(move |it| it.proposals_to_repeat(now));
        stalled.map(|(proposal, Membership { name, .. })| {
            let id = proposal.to_string();
            let text = format!("proposal {id:.12} can no longer pass, because too many of its voters have left {name}");
            let remedy = format!(
                "look up the proposal with `tombolo federation show {name}`, and propose the same change again"
            );
            Warning::new(WarningKind::Proposals, text, remedy)
        })
    }

    // -- operator commands ------------------------------------------------------------------------------

    pub(super) fn govern(&mut self, cx: &mut Context<'_>, ticket: Ticket, action: FederationAction) {
        let result = self.execute_action(cx, action).map(CommandResponse::Governed);
        cx.emit(Effect::Respond { ticket, result });
    }

    pub(super) fn execute_action(&mut self, cx: &mut Context<'_>, action: FederationAction) -> Result<Digest, Refusal> {
        let now = cx.now;
        let domain = self.acting_domain()?.key;
        if let FederationAction::Propose { purpose: Change::CreateNetwork { members, .. }, .. } = &action {
            self.check_versions(members)?;
        }
        let nonce = self.rng.bytes();
        let (Some(trust), Some(governance)) = (&self.trust, &mut self.federations.governance) else {
            return Err(not_a_member());
        };
        let by = ActingIssuer { domain, signer: &self.signer, list: trust.list() };
        let (mut changed, mut deleted) = (GovernanceChanges::default(), None);
        let done = match action {
            FederationAction::Propose { federation, purpose, lasts } => {
                governance.propose(now, &by, federation, purpose, lasts, nonce, &mut changed)
            }
            FederationAction::RemoveAbsent { pool, member, lasts } => {
                governance.propose_absence(now, &by, pool, member, lasts, nonce, &mut changed)
            }
            FederationAction::Vote { proposal, decision, remark } => {
                governance.vote(now, &by, &proposal, decision, remark, &mut changed).map(|()| proposal)
            }
            FederationAction::Delete(federation) => {
                let parties = governance.parties(&federation);
                let done = governance.delete(now, &federation, &mut changed);
                deleted = done.is_ok().then_some((federation, parties));
                done.map(|()| Digest(federation.0))
            }
        };
        self.apply_changes(cx, changed);
        if let Some((federation, parties)) = deleted {
            // Disconnected members learn of it when they sync the federation again.
            for (node, domain) in self.sync_peers(now).into_iter().filter(|(_, domain)| parties.contains(domain)) {
                self.send_sync(cx, node, &domain, federation, false, Vec::new());
            }
        }
        done
    }

    /// Handles another domain's report that it has deleted a federation.
    fn handle_deletion(&mut self, cx: &mut Context<'_>, domain: &DomainKey, id: &FederationId) {
        let mut changed = GovernanceChanges::default();
        if let Some(governance) = &mut self.federations.governance {
            governance.handle_deletion(cx.now, domain, id, &mut changed);
        }
        self.apply_changes(cx, changed);
    }

    // -- changes ----------------------------------------------------------------------------------------

    /// Stores changed messages, applies their effects on business with partners, and passes them on.
    fn apply_changes(&mut self, cx: &mut Context<'_>, changed: GovernanceChanges) {
        let GovernanceChanges { messages: new_messages, obsolete, forgotten } = changed;
        for (federation, forgotten) in &forgotten {
            cx.emit(Effect::Keep(record::interconnect(record::FORGOTTEN, federation.as_bytes(), forgotten.as_ref())));
        }
        for (federation, id) in &obsolete {
            cx.emit(Effect::Keep(record::governance_message(federation, id, None)));
        }
        for (federation, message) in &new_messages {
            let id = message.id();
            // Some messages are obsolete as soon as they arrive.
            if !obsolete.contains(&(*federation, id)) {
                cx.emit(Effect::Keep(record::governance_message(federation, &id, Some(message))));
            }
            self.federations.unsent.entry(*federation).or_default().insert(id);
        }
        if new_messages.iter().any(|(_, message)| matches!(message, GovernanceMessage::Decided(_))) {
            self.end_contracts(cx, &new_messages);
            self.announce(cx);
            self.follow_memberships(cx);
            // Partners must learn whether they may use this domain's offers.
            self.send_news(cx);
        }
        if !new_messages.is_empty() {
            self.send_new_messages(cx);
            self.pools_changed(cx.now);
        }
        self.next_count(cx.now);
    }

    /// Ends all contracts between this domain and others, if one was removed from a federation with immediate effect.
    fn end_contracts(&self, cx: &mut Context<'_>, messages: &[(FederationId, GovernanceMessage)]) {
        let me = self.own_domain();
        for (_, message) in messages {
            let GovernanceMessage::Decided(decision) = message else { continue };
            let Some(decision) = decision.claimed().filter(|decision| decision.outcome == Outcome::Passed) else {
                continue;
            };
            let Some(Change::RemoveMember { member, at_once: true }) =
                decision.proposal.claimed().map(|proposal| &proposal.purpose)
            else {
                continue;
            };
            let is_over =
                |domain: &DomainKey| (domain == member || Some(*member) == me) && self.business_ban(domain).is_some();
            let nodes = self.foreign.iter().filter(|(_, foreign)| is_over(&foreign.domain));
            cx.emit_all(nodes.map(|(node, _)| Effect::Contract(ToContract::MemberGone { node: *node })));
        }
    }

    fn next_count(&mut self, now: Time) {
        match self.federations.governance.as_ref().and_then(|governance| governance.due(now, &self.me)) {
            Some(due) => self.timers.set_later(Timer::Count, now, due),
            None => self.timers.cancel(&Timer::Count),
        }
    }

    /// Counts the votes on proposals whose time is over, after consenting to those where silence is consent.
    pub(super) fn count_votes(&mut self, cx: &mut Context<'_>) {
        let mut changed = GovernanceChanges::default();
        let connected = self.sync_peers(cx.now).into_iter().map(|(_, domain)| domain).collect();
        if let (Some(trust), Some(governance)) = (&self.trust, &mut self.federations.governance) {
            let by = ActingIssuer { domain: trust.domain().key, signer: &self.signer, list: trust.list() };
            governance.cast_silent_votes(cx.now, &by, &mut changed);
            governance.watch_absent_members(cx.now, &self.me, &connected);
            governance.count(cx.now, &self.signer, &mut changed);
        }
        self.apply_changes(cx, changed);
    }

    // -- sync -------------------------------------------------------------------------------------------

    /// Returns the connected nodes to sync with, each with its domain: partners' supernodes, and this domain's own.
    fn sync_peers(&self, now: Time) -> Vec<(NodeId, DomainKey)> {
        self.announced_peers().filter_map(|node| Some((node, self.sync_domain(now, &node)?))).collect()
    }

    fn sync_domain(&self, now: Time, node: &NodeId) -> Option<DomainKey> {
        if self.is_live(now, node) {
            return self.own_domain().filter(|_| self.is_own_supernode(now, node));
        }
        let domain = self.foreign.get(node).filter(|it| it.role == Role::Supernode)?.domain;
        self.partners.get_live(&domain).map(|_| domain)
    }

    /// Returns the ids of a federation's messages that a peer gets, and of those that it may be unable to read.
    fn ids_for(
        &self,
        governance: &GovernanceState,
        node: &NodeId,
        domain: &DomainKey,
        federation: &FederationId,
    ) -> (BTreeSet<Digest>, BTreeSet<Digest>) {
        let knows_networks = self.peers.get(node).is_some_and(|peer| peer.knows_networks == Some(true));
        let withheld = if knows_networks { BTreeSet::new() } else { governance.network_message_ids(federation) };
        (&governance.message_ids(federation, domain) - &withheld, withheld)
    }

    fn record_version(&mut self, node: &NodeId, sync: &GovernanceSync) {
        if let Some(peer) = self.peers.get_mut(node) {
            peer.knows_networks = Some(sync.has(KNOWS_NETWORKS));
        }
    }

    /// Sends new messages to all peers that may see them; at most one round per `spread_every`.
    pub(super) fn send_new_messages(&mut self, cx: &mut Context<'_>) {
        let rounds = &mut self.federations.sync_rounds;
        if !rounds.begin(cx.now, self.config.spread_every, Timer::GovernanceSync, &mut self.timers) {
            return;
        }
        let unsent = std::mem::take(&mut self.federations.unsent);
        for (node, domain) in self.sync_peers(cx.now) {
            for (federation, ids) in &unsent {
                let Some(governance) = &self.federations.governance else { return };
                let (known, mut old) = self.ids_for(governance, &node, &domain, federation);
                if ids.is_disjoint(&known) {
                    continue;
                }
                old.extend(known.difference(ids));
                let messages = governance.missing_messages(federation, &domain, &old, MAX_BYTES);
                self.send_sync(cx, node, &domain, *federation, false, messages);
            }
        }
        for node in std::mem::take(&mut self.federations.retry) {
            self.sync_with(cx, node);
        }
    }

    /// Syncs all federations that concern a peer's domain.
    pub(super) fn sync_with(&mut self, cx: &mut Context<'_>, node: NodeId) {
        let Some(domain) = self.sync_domain(cx.now, &node).filter(|_| !planted::is(Bug::MissMinutes)) else { return };
        let Some(governance) = &self.federations.governance else { return };
        let federations: Vec<FederationId> = governance.visible_federations(&domain).collect();
        for federation in federations {
            self.send_sync(cx, node, &domain, federation, false, Vec::new());
        }
    }

    fn send_sync(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeId,
        domain: &DomainKey,
        federation: FederationId,
        names_all: bool,
        messages: Vec<GovernanceMessage>,
    ) {
        let Some(governance) = &self.federations.governance else { return };
        if let Some(exchange) = self.federations.exchanges.get_mut(&(node, federation)) {
            exchange.is_outdated = true;
            return;
        }
        let (known, _) = self.ids_for(governance, &node, domain, &federation);
        let sync = sync_message(governance, federation, &known, names_all, messages);
        let to = self.peer_party(node);
        self.federations.exchanges.insert((node, federation), SyncExchange::default());
        self.send_request(cx, PendingRequest::Minutes(federation), to, Request::Minutes(sync));
    }

    /// Handles a peer's response about a federation, or the failure to get one.
    pub(super) fn handle_sync_response(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeId,
        federation: FederationId,
        answer: Result<Response, Refusal>,
    ) {
        let Some(SyncExchange { theirs, is_outdated }) = self.federations.exchanges.remove(&(node, federation)) else {
            return;
        };
        let Some(domain) = self.sync_domain(cx.now, &node) else { return };
        let answer = match answer {
            Ok(Response::Minutes(answer)) if answer.federation == federation => answer,
            // It would refuse for ever. If it becomes a partner again, its HELLO starts the next exchange.
            Ok(_) | Err(_) if self.interconnect().link(&domain).is_some_and(|link| link.has_left()) && !is_outdated => {
                return;
            }
            Ok(_) | Err(_) => {
                self.federations.retry.insert(node);
                self.timers.set_later(Timer::GovernanceSync, cx.now, cx.now + self.config.hello_retry.times(8));
                return;
            }
        };
        self.record_version(&node, &answer);
        if answer.has(DELETED) {
            return self.handle_deletion(cx, &domain, &federation);
        }
        let is_news = self.apply_messages(cx, answer.minutes);
        if planted::is(Bug::MissMinutes) {
            return;
        }
        let Some(governance) = &self.federations.governance else { return };
        let (known, withheld) = self.ids_for(governance, &node, &domain, &federation);
        if summary(&known) == answer.summary && !is_outdated {
            return;
        }
        let names = answer.have.into_iter().chain(withheld).collect();
        let missing = governance.missing_messages(&federation, &domain, &names, MAX_BYTES);
        // Stops if the peer has accepted nothing and sent nothing new: one side may be allowed to see fewer messages
        // than the other, and some messages may be invalid here.
        let is_stuck = theirs == Some(answer.summary) && !is_news;
        if is_stuck && !is_outdated {
            return;
        }
        self.send_sync(cx, node, &domain, federation, true, missing);
        if let Some(exchange) = self.federations.exchanges.get_mut(&(node, federation)) {
            exchange.theirs = Some(answer.summary);
        }
    }

    /// Applies messages from a peer. Returns whether any of them was new.
    fn apply_messages(&mut self, cx: &mut Context<'_>, messages: Vec<GovernanceMessage>) -> bool {
        let mut changed = GovernanceChanges::default();
        if let Some(governance) = self.federations.governance.as_mut().filter(|_| !messages.is_empty()) {
            for (domain, partner) in self.partners.live() {
                governance.update_issuer_list(*domain, partner.trust.list().claimed().map_or(0, |list| list.number));
            }
            governance.add_messages(cx.now, messages, &mut changed);
            let is_news = !changed.messages.is_empty();
            governance.count(cx.now, &self.signer, &mut changed);
            self.apply_changes(cx, changed);
            return is_news;
        }
        false
    }

    /// Handles MINUTES: applies a peer's messages of a federation, and responds with those that it lacks.
    pub(super) fn handle_sync(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        sync: GovernanceSync,
    ) -> Result<Response, Refusal> {
        let Some(domain) = self.sync_domain(cx.now, &from).filter(|_| self.federations.governance.is_some()) else {
            return Err(not_a_member());
        };
        if self.foreign.contains_key(&from) {
            self.check_message_rate(cx.now, &domain)?;
        }
        self.record_version(&from, &sync);
        if sync.has(DELETED) {
            self.handle_deletion(cx, &domain, &sync.federation);
        }
        let GovernanceSync { federation, summary: theirs, have, minutes: messages, extensions: _ } = sync;
        self.apply_messages(cx, messages);
        let governance = self.governance().ok_or_else(not_a_member)?;
        let (known, withheld) = self.ids_for(governance, &from, &domain, &federation);
        let is_alike = summary(&known) == theirs;
        let names: BTreeSet<Digest> = have.into_iter().collect();
        let missing = match is_alike || names.is_empty() || planted::is(Bug::MissMinutes) {
            true => Vec::new(),
            false => governance.missing_messages(&federation, &domain, &(&names | &withheld), MAX_BYTES),
        };
        Ok(Response::Minutes(sync_message(governance, federation, &known, !is_alike, missing)))
    }

    // -- restart ----------------------------------------------------------------------------------------

    pub(super) fn restore_governance_message(
        &mut self,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), rear_proto::RecordError> {
        let table = Table::Governance;
        let GovernanceRecord { minute: message } = decode(table, value)?;
        let damaged = || record::damaged(table, "the record's key contains no federation id");
        let (federation, id) = key.split_at_checked(32).ok_or_else(damaged)?;
        let federation = FederationId(record::key32(table, federation)?);
        self.federations.restored.push((federation, Digest(record::key32(table, id)?), message));
        Ok(())
    }

    pub(super) fn restore_forgotten(&mut self, federation: FederationId, forgotten: EndedFederation) {
        self.federations.restored_forgotten.push((federation, forgotten));
    }

    /// Restores the federations at the start.
    pub(super) fn restore_federations(&mut self, cx: &mut Context<'_>) {
        let restored = std::mem::take(&mut self.federations.restored);
        let forgotten = std::mem::take(&mut self.federations.restored_forgotten);
        let Some(domain) = self.own_domain() else { return };
        if self.role != Role::Supernode {
            return;
        }
        let mut governance = GovernanceState::new(domain);
        forgotten.into_iter().for_each(|(federation, it)| governance.restore_ended(federation, it));
        let ids: Vec<(FederationId, Digest)> = restored.iter().map(|(federation, id, _)| (*federation, *id)).collect();
        let messages = restored.into_iter().map(|(.., message)| message).collect();
        governance.add_messages(cx.now, messages, &mut GovernanceChanges::default());
        governance.mark_timely();
        let known = governance.all_message_ids();
        let obsolete = ids.into_iter().filter(|id| !known.contains(id));
        cx.emit_all(obsolete.map(|(federation, id)| Effect::Keep(record::governance_message(&federation, &id, None))));
        self.federations.governance = Some(governance);
        self.count_votes(cx);
    }
}

fn summary(known: &BTreeSet<Digest>) -> Digest {
    let parts: Vec<&[u8]> = known.iter().map(Digest::as_bytes).collect();
    Digest::derive("tombolo minutes 1", &parts)
}

fn sync_message(
    governance: &GovernanceState,
    federation: FederationId,
    known: &BTreeSet<Digest>,
    names_all: bool,
    messages: Vec<GovernanceMessage>,
) -> GovernanceSync {
    let have = known.iter().take(if names_all { MAX_GOVERNANCE_IDS } else { 0 }).copied().collect();
    let extensions = Extensions::new();
    let mut sync = GovernanceSync { federation, summary: summary(known), have, minutes: messages, extensions };
    sync.mark(KNOWS_NETWORKS);
    if governance.is_deleted(&federation) {
        sync.mark(DELETED);
    }
    sync
}
