//! Changes to federations: the operator's actions, messages from peers, and the counting of votes.
//!
//! Each of these operations returns its changes for the manager to apply, since a decision also affects partners and
//! zones.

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
    /// The digest of the proposal that the action made or voted on, or the id of the federation that it deleted.
    pub(crate) result: Result<Digest, Refusal>,
    pub(crate) changed: GovernanceChanges,
    /// Set if the action has deleted a federation, whose parties must be told.
    pub(crate) deleted: Option<Deletion>,
}

impl Federations {
    /// Signs and carries out an operator's action. Even an action that fails may have made changes, which the caller
    /// must apply.
    pub(crate) fn act(
        &mut self,
        env: &mut Env,
        own_domain: &OwnDomain,
        now: Time,
        action: FederationAction,
    ) -> Result<ActionOutcome, Refusal> {
        let domain = own_domain.acting_domain()?.key;
        let nonce = env.rng.bytes();
        let trust = own_domain.trust().ok_or_else(not_a_member)?;
        let governance = self.governance.as_mut().ok_or_else(not_a_member)?;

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
                // The parties are unknown once the federation is deleted.
                let parties = governance.parties(&federation);
                let result = governance.delete(now, &federation, &mut changed);
                if result.is_ok() {
                    deleted = Some((federation, parties));
                }
                result.map(|()| Digest(federation.0))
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

    /// Stores the changes to the governance state, and notes the new messages for the next round of syncing.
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
            // A message can be obsolete as soon as it arrives, such as the vote that decides its proposal.
            if !obsolete.contains(&(*federation, id)) {
                cx.emit(Effect::Keep(record::governance_message(federation, &id, Some(message))));
            }
            self.unsent.entry(*federation).or_default().insert(id);
        }
    }

    /// Ends contracts if one of the new `messages` removes a domain from a federation with immediate effect.
    ///
    /// If another domain was removed, this affects the contracts with that domain. If this domain was removed, it
    /// affects the contracts with all partners. In both cases, contracts only end if new ones are forbidden too.
    pub(crate) fn end_contracts(
        &self,
        cx: &mut Context<'_>,
        partners: &Partners,
        messages: &[(FederationId, GovernanceMessage)],
    ) {
        for (_, message) in messages {
            let Some(removed) = removed_at_once(message) else { continue };
            for (node, foreign) in partners.foreign().iter() {
                let is_affected = foreign.domain == removed || self.domain == Some(removed);
                if is_affected && self.business_ban(partners, &foreign.domain).is_some() {
                    cx.emit(Effect::Contract(ToContract::MemberGone { node: *node }));
                }
            }
        }
    }

    /// Sets the timer for the next time that an open proposal needs attention, or cancels it if there is none.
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
        if let Some(trust) = own_domain.trust()
            && let Some(governance) = &mut self.governance
        {
            let by = ActingIssuer { domain: trust.domain().key, signer: own_domain.signer(), list: trust.list() };
            governance.cast_silent_votes(cx.now, &by, &mut changed);
            governance.watch_absent_members(cx.now, &own_domain.me(), &connected);
            governance.count(cx.now, own_domain.signer(), &mut changed);
        }
        changed
    }

    /// Adds messages from a peer and counts the votes. Returns the changes, and whether any of the peer's messages was
    /// new. Returns `None` if there are no messages, or if this node is not a supernode.
    pub(crate) fn receive(
        &mut self,
        own_domain: &OwnDomain,
        partners: &Partners,
        now: Time,
        messages: Vec<GovernanceMessage>,
    ) -> Option<(GovernanceChanges, bool)> {
        if messages.is_empty() {
            return None;
        }
        let governance = self.governance.as_mut()?;

        // Proposals and votes that were signed under a partner's outdated issuer list must be refused.
        for (domain, partner) in partners.live() {
            governance.update_issuer_list(*domain, partner.trust.list().claimed().map_or(0, |list| list.number));
        }

        let mut changed = GovernanceChanges::default();
        governance.add_messages(now, messages, &mut changed);
        let any_is_new = !changed.messages.is_empty();
        governance.count(now, own_domain.signer(), &mut changed);
        Some((changed, any_is_new))
    }
}

/// Returns the domain that a message removes with immediate effect, if the message is such a decision and has passed.
fn removed_at_once(message: &GovernanceMessage) -> Option<DomainKey> {
    let GovernanceMessage::Decided(decision) = message else { return None };
    let decision = decision.claimed()?;
    if decision.outcome != Outcome::Passed {
        return None;
    }
    let Change::RemoveMember { member, at_once: true } = decision.proposal.claimed()?.purpose else { return None };
    Some(member)
}
