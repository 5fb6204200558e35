//! Changes to federations: the operator's actions, messages from peers, and the counting of votes.
//!
//! Each returns its changes, since a decision also affects partners and zones. The manager applies them.

use kernel::{Digest, DomainKey, FederationId, Time};
use manager_messages::ToContract;
use rear_proto::{
    Refusal,
    governance::{Change, GovernanceMessage, Outcome},
};

use super::{Deletion, Federations};
use crate::{
    commands::FederationAction,
    env::Env,
    governance::{ActingIssuer, GovernanceChanges},
    membership::OwnDomain,
    messages::{Context, Effect, not_a_member},
    partners::Partners,
    peers::Peers,
    record,
    timers::Timer,
};

/// The result of an operator's action, with its consequences.
pub(crate) struct ActionOutcome {
    pub(crate) result: Result<Digest, Refusal>,
    pub(crate) changed: GovernanceChanges,
    pub(crate) deleted: Option<Deletion>,
}

impl Federations {
    /// Signs an operator's action. Even one that fails may have changes, which the caller must apply.
    pub(crate) fn act(
        &mut self,
        env: &mut Env,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
        now: Time,
        action: FederationAction,
    ) -> Result<ActionOutcome, Refusal> {
        let domain = own_domain.acting_domain()?.key;
        if let FederationAction::Propose { purpose: Change::CreateNetwork { members, .. }, .. } = &action {
            partners.check_versions(peers, members)?;
        }
        let nonce = env.rng.bytes();
        let (Some(trust), Some(governance)) = (own_domain.trust(), &mut self.governance) else {
            return Err(not_a_member());
        };
        let by = ActingIssuer { domain, signer: own_domain.signer(), list: trust.list() };
        let mut changed = GovernanceChanges::default();
        let mut deleted = None;
        let result = match action {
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
        Ok(ActionOutcome { result, changed, deleted })
    }

    /// Handles another domain's report that it has deleted a federation.
    pub(crate) fn handle_deletion(&mut self, now: Time, domain: &DomainKey, id: &FederationId) -> GovernanceChanges {
        let mut changed = GovernanceChanges::default();
        if let Some(governance) = &mut self.governance {
            governance.handle_deletion(now, domain, id, &mut changed);
        }
        changed
    }

    /// Stores changed messages, and notes the new ones for the next round.
    pub(crate) fn store_changes(&mut self, cx: &mut Context<'_>, changed: &GovernanceChanges) {
        let GovernanceChanges { messages, obsolete, forgotten } = changed;
        for (federation, forgotten) in forgotten {
            cx.emit(Effect::Keep(record::interconnect(record::FORGOTTEN, federation.as_bytes(), forgotten.as_ref())));
        }
        for (federation, id) in obsolete {
            cx.emit(Effect::Keep(record::governance_message(federation, id, None)));
        }
        for (federation, message) in messages {
            let id = message.id();
            // Some messages are obsolete as soon as they arrive.
            if !obsolete.contains(&(*federation, id)) {
                cx.emit(Effect::Keep(record::governance_message(federation, &id, Some(message))));
            }
            self.unsent.entry(*federation).or_default().insert(id);
        }
    }

    /// Ends all contracts between this domain and others, if one was removed from a federation with immediate effect.
    pub(crate) fn end_contracts(
        &self,
        cx: &mut Context<'_>,
        partners: &Partners,
        messages: &[(FederationId, GovernanceMessage)],
    ) {
        let me = self.domain;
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
            let is_over = |domain: &DomainKey| {
                (domain == member || Some(*member) == me) && self.business_ban(partners, domain).is_some()
            };
            let nodes = partners.foreign().iter().filter(|(_, foreign)| is_over(&foreign.domain));
            cx.emit_all(nodes.map(|(node, _)| Effect::Contract(ToContract::MemberGone { node: *node })));
        }
    }

    pub(crate) fn next_count(&self, env: &mut Env, own_domain: &OwnDomain, now: Time) {
        match self.governance.as_ref().and_then(|governance| governance.due(now, &own_domain.me())) {
            Some(due) => env.timers.set_later(Timer::Count, now, due),
            None => env.timers.cancel(&Timer::Count),
        }
    }

    /// Counts the votes on proposals whose time is over, after consenting to those where silence is consent.
    pub(crate) fn count_votes(
        &mut self,
        cx: &Context<'_>,
        peers: &Peers,
        own_domain: &OwnDomain,
        partners: &Partners,
    ) -> GovernanceChanges {
        let mut changed = GovernanceChanges::default();
        let connected =
            self.sync_peers(peers, own_domain, partners, cx.now).into_iter().map(|(_, domain)| domain).collect();
        if let (Some(trust), Some(governance)) = (own_domain.trust(), &mut self.governance) {
            let by = ActingIssuer { domain: trust.domain().key, signer: own_domain.signer(), list: trust.list() };
            governance.cast_silent_votes(cx.now, &by, &mut changed);
            governance.watch_absent_members(cx.now, &own_domain.me(), &connected);
            governance.count(cx.now, own_domain.signer(), &mut changed);
        }
        changed
    }

    /// Adds messages from a peer and counts the votes. Returns the changes, and whether any message was new.
    pub(crate) fn receive(
        &mut self,
        own_domain: &OwnDomain,
        partners: &Partners,
        now: Time,
        messages: Vec<GovernanceMessage>,
    ) -> Option<(GovernanceChanges, bool)> {
        let governance = self.governance.as_mut().filter(|_| !messages.is_empty())?;
        for (domain, partner) in partners.live() {
            governance.update_issuer_list(*domain, partner.trust.list().claimed().map_or(0, |list| list.number));
        }
        let mut changed = GovernanceChanges::default();
        governance.add_messages(now, messages, &mut changed);
        let is_news = !changed.messages.is_empty();
        governance.count(now, own_domain.signer(), &mut changed);
        Some((changed, is_news))
    }
}
