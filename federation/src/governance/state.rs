//! Governance state: the proposals, votes and decisions of a domain's federations, and which domain may see them.
//!
//! ```text
//!  propose ──► Proposed ─┐                                     ┌──► counted by its teller ──► Decided ──► membership
//!  vote ─────► Voted ────┼──► messages, the same everywhere ───┤
//!  hear ◄──── others' ───┘      once all domains have synced   └──► two votes of one domain ──► Contradicted
//! ```
//!
//! The messages of a federation only accumulate, and each is verified on its own. They may therefore arrive in any
//! order, repeatedly, and from anybody. Lost messages are replaced at the next sync, since each side sends the messages
//! that the other lacks.
//!
//! A proposal is *open* until its *teller*, the node that signed it and counts its votes, has signed a decision. An
//! *issuer* is a node that may sign for its domain.

mod ended;
mod entry;
mod messages;
mod networks;
mod open_proposal;
mod stalled;
mod visibility;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, DomainKey, FederationId, NodeId, Span, Time};
use rear_proto::{
    Code, Refusal, Signed, Signer,
    governance::{Change, Decision, GovernanceMessage, Proposal, Vote},
    membership::IssuerList,
};

use super::absent_member;
pub use ended::EndedFederation;
use entry::FederationEntry;
pub use entry::State;
pub use open_proposal::GRACE;
use open_proposal::{OpenProposal, check_issuer};

/// How long an undecided proposal is kept after its voting period has ended.
///
/// The proposal takes up space, and its teller may never return. Dropping it loses nothing, because a decision that
/// arrives later contains the whole proposal.
const DECISION_TIMEOUT: Span = Span::secs(7 * 86_400);

/// The governance state of one domain.
#[derive(Debug, Clone)]
pub struct GovernanceState {
    me: DomainKey,
    federations: BTreeMap<FederationId, FederationEntry>,
    /// For each partner domain, the number of the newest issuer list that it has presented.
    lists: BTreeMap<DomainKey, u64>,
    /// Federations that have ended and whose messages were dropped. Only this entry is kept of them.
    forgotten: BTreeMap<FederationId, EndedFederation>,
}

/// An issuer that acts for its domain.
#[derive(Debug, Clone, Copy)]
pub struct ActingIssuer<'a> {
    pub domain: DomainKey,
    /// The issuer's key.
    pub signer: &'a Signer,
    /// The domain's issuer list, which names the issuer.
    pub list: &'a Signed<IssuerList>,
}

impl ActingIssuer<'_> {
    /// Checks that the node is an issuer of its domain at this time.
    fn check(&self, now: Time) -> Result<(), Refusal> {
        check_issuer(self.list, self.domain, self.signer.id(), now).map_err(|_| {
            Refusal::new(
                Code::NotAMember,
                "this node is not an issuer (a node that may sign for its domain): run the command on an issuer",
            )
        })
    }
}

/// Changes that the caller must store and pass on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GovernanceChanges {
    /// New messages.
    pub messages: Vec<(FederationId, GovernanceMessage)>,
    /// Obsolete messages: their proposal is decided, or another message replaces them.
    pub obsolete: Vec<(FederationId, Digest)>,
    /// Changes to the entries of dropped federations: `Some` is an entry to store, and `None` deletes the entry.
    pub forgotten: Vec<(FederationId, Option<EndedFederation>)>,
}

impl GovernanceState {
    /// Creates an empty governance state for a domain.
    pub const fn new(me: DomainKey) -> Self {
        Self { me, federations: BTreeMap::new(), lists: BTreeMap::new(), forgotten: BTreeMap::new() }
    }

    // -- actions of the operator ------------------------------------------------------------------------

    /// Makes a proposal, and votes yes for its initiator. Returns the proposal's digest.
    ///
    /// # Errors
    /// When it can't be proposed.
    #[allow(clippy::too_many_arguments, reason = "each argument is a part of the proposal")]
    pub fn propose(
        &mut self,
        now: Time,
        by: &ActingIssuer<'_>,
        federation: Option<FederationId>,
        purpose: Change,
        lasts: Span,
        nonce: [u8; 16],
        changed: &mut GovernanceChanges,
    ) -> Result<Digest, Refusal> {
        let proposal = self.draft(now, by, federation, purpose, lasts, nonce)?;
        self.submit(by, proposal, changed)
    }

    /// Proposes to remove a member of a pool for being absent. Returns the proposal's digest.
    ///
    /// # Errors
    /// When it can't be proposed.
    #[allow(clippy::too_many_arguments, reason = "each argument is a part of the proposal")]
    pub fn propose_absence(
        &mut self,
        now: Time,
        by: &ActingIssuer<'_>,
        pool: FederationId,
        member: DomainKey,
        lasts: Span,
        nonce: [u8; 16],
        changed: &mut GovernanceChanges,
    ) -> Result<Digest, Refusal> {
        let purpose = Change::RemoveMember { member, at_once: false };
        let mut proposal = self.draft(now, by, Some(pool), purpose, lasts, nonce)?;
        proposal.absent = true;
        self.submit(by, proposal, changed)
    }

    /// Builds an unsigned proposal on top of the federation's latest decisions. `federation` is `None` for a proposal
    /// to create a federation.
    fn draft(
        &self,
        now: Time,
        by: &ActingIssuer<'_>,
        federation: Option<FederationId>,
        purpose: Change,
        lasts: Span,
        nonce: [u8; 16],
    ) -> Result<Proposal, Refusal> {
        by.check(now)?;
        let parents = match federation {
            Some(id) => self.chronicle(&id)?.parents_for(&purpose),
            None => Vec::new(),
        };
        Ok(Proposal {
            federation,
            parents,
            purpose,
            initiator: by.domain,
            teller: by.signer.id(),
            opened: now,
            ends: now + lasts,
            nonce,
            absent: false,
        })
    }

    /// Signs and adds a proposal, and votes yes if this domain has a vote on it. Returns the proposal's digest.
    fn submit(
        &mut self,
        by: &ActingIssuer<'_>,
        proposal: Proposal,
        changed: &mut GovernanceChanges,
    ) -> Result<Digest, Refusal> {
        let now = proposal.opened;
        rear_proto::Signable::validate(&proposal)?;
        self.check_consent(now, &proposal)?;

        let signed = Signed::new(proposal, by.signer);
        let digest = signed.digest();
        self.add_message(now, GovernanceMessage::Proposed { proposal: signed, list: by.list.clone() }, changed)?;

        let has_vote = self.open_proposal(&digest).is_some_and(|(_, open)| open.ballot.electorate.contains(&by.domain));
        if has_vote {
            // The proposer votes in favour, without a remark.
            self.vote(now, by, &digest, true, String::new(), changed)?;
        }
        Ok(digest)
    }

    /// Votes on a proposal. Repeating the same vote changes nothing.
    ///
    /// # Errors
    /// When there is no such open proposal, its time is over, the domain has no vote on it, or has voted otherwise.
    pub fn vote(
        &mut self,
        now: Time,
        by: &ActingIssuer<'_>,
        proposal: &Digest,
        decision: bool,
        remark: String,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        by.check(now)?;
        let Some((_, open_proposal)) = self.open_proposal(proposal) else {
            let decided = self.federations.values().find_map(|entry| entry.decision(proposal)?.claimed());
            return Err(match decided {
                Some(decided) => Refusal::new(Code::Closed, format!("already decided: {}", decided.outcome.name())),
                None => Refusal::new(Code::NotFound, "there is no such proposal"),
            });
        };

        match open_proposal.votes.get(&by.domain) {
            Some(cast) if cast.decision == decision => return Ok(()),
            Some(_) => return Err(Refusal::new(Code::Closed, "this domain has already voted, and votes are final")),
            None => {}
        }
        if open_proposal.proposal.ends <= now {
            return Err(Refusal::new(Code::Expired, "the voting period is over"));
        }
        if decision {
            self.check_consent(now, &open_proposal.proposal)?;
        }

        let vote = Vote {
            proposal: *proposal,
            elector: by.domain,
            by: by.signer.id(),
            decision,
            // The teller's clock may be ahead, and a vote that is dated before its proposal is invalid.
            at: now.max(open_proposal.proposal.opened),
            remark,
        };
        rear_proto::Signable::validate(&vote)?;
        let message = GovernanceMessage::Voted { vote: Signed::new(vote, by.signer), list: by.list.clone() };
        self.add_message(now, message, changed)?;

        // If this node is the teller, its own vote may have decided the proposal.
        self.count(now, by.signer, changed);
        Ok(())
    }

    // -- messages from other domains ---------------------------------------------------------------------

    /// Adds messages from other nodes, if they are valid and everything that they build on is known.
    pub fn add_messages(&mut self, now: Time, messages: Vec<GovernanceMessage>, changed: &mut GovernanceChanges) {
        // A message may precede the messages that it builds on, and is then refused with `NotFound`. Such messages are
        // tried again until a round makes no progress.
        let mut pending = messages;
        loop {
            let count_before = pending.len();
            for message in std::mem::take(&mut pending) {
                let result = self.add_message(now, message.clone(), changed);
                if result.is_err_and(|refusal| refusal.code() == Code::NotFound) {
                    pending.push(message);
                }
            }
            if pending.len() == count_before || pending.is_empty() {
                return;
            }
        }
    }

    /// Counts the votes on the proposals of which this node is the teller, and adds the decisions. Also forgets the
    /// proposals that their tellers haven't decided in time.
    pub fn count(&mut self, now: Time, teller: &Signer, changed: &mut GovernanceChanges) {
        let mut decisions: Vec<(FederationId, Signed<Decision>)> = Vec::new();
        for (id, entry) in &self.federations {
            for open_proposal in entry.open_proposals.values() {
                if open_proposal.proposal.teller == teller.id()
                    && let Some(decision) = open_proposal.try_decide(now)
                {
                    decisions.push((*id, Signed::new(decision, teller)));
                }
            }
        }

        for (id, decision) in decisions {
            let digest = decision.claimed().map(|decision| decision.proposal.digest());
            if self.add_message(now, GovernanceMessage::Decided(decision), changed).is_ok() {
                continue;
            }
            // All parts of the decision were verified before, so it was refused for lack of space, here or elsewhere.
            // Give up the proposal.
            if let Some(entry) = self.federations.get_mut(&id)
                && let Some(digest) = digest
                && let Some(open_proposal) = entry.open_proposals.remove(&digest)
            {
                changed.obsolete.extend(open_proposal.messages().map(|message| (id, message.id())));
            }
        }

        self.forget_undecided(now, changed);
    }

    /// Forgets the proposals that are still open after [`DECISION_TIMEOUT`], and the federations of which nothing is
    /// left.
    fn forget_undecided(&mut self, now: Time, changed: &mut GovernanceChanges) {
        for (id, entry) in &mut self.federations {
            entry.open_proposals.retain(|_, open_proposal| {
                let stays = now < open_proposal.proposal.ends + DECISION_TIMEOUT;
                if !stays {
                    changed.obsolete.extend(open_proposal.messages().map(|message| (*id, message.id())));
                }
                stays
            });
        }
        self.federations
            .retain(|_, entry| entry.log.is_some() || entry.failed.is_some() || !entry.open_proposals.is_empty());
    }

    /// Checks whether the members that this node has proposed to remove for being absent are connected after all.
    pub fn watch_absent_members(&mut self, now: Time, teller: &NodeId, connected: &BTreeSet<DomainKey>) {
        for open in self.federations.values_mut().flat_map(|entry| entry.open_proposals.values_mut()) {
            if let Some(member) = absent_member(&open.proposal)
                && open.proposal.teller == *teller
                && open.proposal.ends <= now
            {
                open.watch.check(now, connected.contains(&member));
            }
        }
    }

    /// Votes yes for this domain on the proposals where silence is consent, if the voting period is over and the
    /// operator hasn't voted.
    ///
    /// This does not apply if the initiator is no longer a member, or if the proposal arrived too late for the operator
    /// to object.
    pub fn cast_silent_votes(&mut self, now: Time, by: &ActingIssuer<'_>, changed: &mut GovernanceChanges) {
        if by.check(now).is_err() {
            return;
        }

        let mut votes = Vec::new();
        for entry in self.federations.values() {
            for (digest, open_proposal) in &entry.open_proposals {
                if !open_proposal.consents_silently(now, &by.domain) {
                    continue;
                }
                let proposal = &open_proposal.proposal;
                let initiator_is_member = entry.log.as_ref().is_some_and(|log| log.is_member(&proposal.initiator));
                if !initiator_is_member || self.check_consent(now, proposal).is_err() {
                    continue;
                }
                votes.push(Vote {
                    proposal: *digest,
                    elector: by.domain,
                    by: by.signer.id(),
                    decision: true,
                    // A vote is only valid within the voting period, so date it at the last moment for an objection.
                    at: Time(proposal.ends.0 - 1),
                    remark: "nobody has objected".to_owned(),
                });
            }
        }

        for vote in votes {
            let message = GovernanceMessage::Voted { vote: Signed::new(vote, by.signer), list: by.list.clone() };
            // The result is ignored, because all parts of the vote have been verified already.
            let _ = self.add_message(now, message, changed);
        }
    }

    /// Marks all open proposals as received in time for the operator to object.
    ///
    /// This is for proposals that come from this node's disk, which would otherwise count as received at the restart.
    pub fn mark_timely(&mut self) {
        for open_proposal in self.federations.values_mut().flat_map(|entry| entry.open_proposals.values_mut()) {
            open_proposal.received = open_proposal.proposal.opened;
        }
    }

    /// Returns when this node must next count or cast votes, or forget a proposal.
    pub fn due(&self, now: Time, teller: &NodeId) -> Option<Time> {
        let open_proposals = self.federations.values().flat_map(|entry| entry.open_proposals.values());
        open_proposals.filter_map(|open_proposal| open_proposal.next_due(now, teller, &self.me, DECISION_TIMEOUT)).min()
    }

    /// Updates the number of a domain's newest issuer list: signatures under older lists are refused.
    pub fn update_issuer_list(&mut self, domain: DomainKey, number: u64) {
        let known = self.lists.entry(domain).or_default();
        *known = number.max(*known);
    }

    /// Finds an open proposal by its digest, and returns it with its federation.
    fn open_proposal(&self, proposal: &Digest) -> Option<(FederationId, &OpenProposal)> {
        for (id, entry) in &self.federations {
            if let Some(open_proposal) = entry.open_proposals.get(proposal) {
                return Some((*id, open_proposal));
            }
        }
        None
    }
}
