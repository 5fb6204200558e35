//! Governance state: the proposals, votes and decisions of a domain's federations, and which domain may see them.
//!
//! ```text
//!  propose ──► Proposed ─┐                                     ┌──► counted by its teller ──► Decided ──► membership
//!  vote ─────► Voted ────┼──► messages, the same everywhere ───┤
//!  hear ◄──── others' ───┘      once all domains have synced   └──► two votes of one domain ──► Contradicted
//! ```
//! The messages of a federation only accumulate, and each is verified on its own. So they may arrive in any order,
//! repeatedly, and from anybody. Lost messages are replaced at the next sync, since each side sends the messages that
//! the other lacks.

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
    Code, Extensions, Refusal, Signed, Signer,
    extensions::{Extended as _, proposal::ABSENT},
    governance::{Change, Decision, GovernanceMessage, Proposal, Vote},
    membership::IssuerList,
};

use super::absent_member;
pub use ended::EndedFederation;
use entry::FederationEntry;
pub use entry::State;
pub use open_proposal::GRACE;
use open_proposal::{OpenProposal, is_issuer};

/// How long an undecided proposal is kept after its end. Its teller, the node that counts the votes, may be gone, and
/// the proposal takes space. A decision that arrives later contains the whole proposal.
const DECISION_TIMEOUT: Span = Span::secs(7 * 86_400);
/// The governance state of one domain.
#[derive(Debug, Clone)]
pub struct GovernanceState {
    me: DomainKey,
    federations: BTreeMap<FederationId, FederationEntry>,
    /// Number of the newest issuer list that partners have presented, by domain.
    lists: BTreeMap<DomainKey, u64>,
    /// Federations that have ended, and of which only this entry is kept.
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
    fn check(&self, now: Time) -> Result<(), Refusal> {
        let by = self.signer.id();
        is_issuer(self.list, self.domain, by, now).map_err(|_| {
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
    /// Federations of which only this entry remains; with `None`, nothing remains.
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
        proposal.mark(ABSENT);
        self.submit(by, proposal, changed)
    }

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
            extensions: Extensions::new(),
        })
    }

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
        if self.open_proposal(&digest).is_some_and(|(_, open)| open.ballot.electorate.contains(&by.domain)) {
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
            at: now.max(open_proposal.proposal.opened),
            remark,
            extensions: Extensions::new(),
        };
        rear_proto::Signable::validate(&vote)?;
        let message = GovernanceMessage::Voted { vote: Signed::new(vote, by.signer), list: by.list.clone() };
        self.add_message(now, message, changed)?;
        self.count(now, by.signer, changed);
        Ok(())
    }

    // -- messages from other domains ---------------------------------------------------------------------

    /// Adds messages from other nodes, if they are valid and everything that they build on is known.
    pub fn add_messages(&mut self, now: Time, messages: Vec<GovernanceMessage>, changed: &mut GovernanceChanges) {
        let mut left = messages;
        loop {
            let before = left.len();
            // Messages may precede those that they build on, so the rest is tried again.
            left.retain(|message| {
                let taken = self.add_message(now, message.clone(), changed);
                taken.is_err_and(|refusal| refusal.code() == Code::NotFound)
            });
            if left.len() == before || left.is_empty() {
                return;
            }
        }
    }

    /// Counts the votes on proposals of this node, and adds the decisions. Forgets others' proposals that nobody has
    /// decided in time.
    pub fn count(&mut self, now: Time, teller: &Signer, changed: &mut GovernanceChanges) {
        let mine = |open_proposal: &&OpenProposal| open_proposal.proposal.teller == teller.id();
        let due: Vec<(FederationId, Signed<Decision>)> = self
            .federations
            .iter()
            .flat_map(|(id, entry)| {
                entry.open_proposals.values().filter(mine).map(move |open_proposal| (*id, open_proposal))
            })
            .filter_map(|(id, open_proposal)| Some((id, Signed::new(open_proposal.try_decide(now)?, teller))))
            .collect();
        for (id, decision) in due {
            let digest = decision.claimed().map(|decision| decision.proposal.digest());
            if self.add_message(now, GovernanceMessage::Decided(decision), changed).is_ok() {
                continue;
            }
            // All parts are verified already, so the decision was refused for lack of space, here or elsewhere.
            let open_proposals = self.federations.get_mut(&id).map(|entry| &mut entry.open_proposals);
            if let Some(open_proposal) =
                open_proposals.zip(digest).and_then(|(open_proposals, digest)| open_proposals.remove(&digest))
            {
                changed.obsolete.extend(open_proposal.messages().map(|message| (id, message.id())));
            }
        }
        self.federations.retain(|id, entry| {
            entry.open_proposals.retain(|_, open_proposal| {
                let stays = now < open_proposal.proposal.ends + DECISION_TIMEOUT;
                if !stays {
                    changed.obsolete.extend(open_proposal.messages().map(|message| (*id, message.id())));
                }
                stays
            });
            entry.log.is_some() || entry.failed.is_some() || !entry.open_proposals.is_empty()
        });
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

    /// Votes yes for a domain whose operator has not voted, if silence is consent and the time is over. This does not
    /// apply if the initiator is no longer a member, or if the proposal arrived too late for the operator to object.
    pub fn cast_silent_votes(&mut self, now: Time, by: &ActingIssuer<'_>, changed: &mut GovernanceChanges) {
        if by.check(now).is_err() {
            return;
        }
        let silent = self.federations.values().flat_map(|entry| {
            let is_member = |domain: &DomainKey| entry.log.as_ref().is_some_and(|it| it.is_member(domain));
            let open_proposals = entry
                .open_proposals
                .iter()
                .filter(|(_, open_proposal)| open_proposal.consents_silently(now, &by.domain));
            open_proposals
                .filter(move |(_, open_proposal)| is_member(&open_proposal.proposal.initiator))
                .map(|(id, open_proposal)| (*id, open_proposal))
        });
        let votes: Vec<Vote> = silent
            .filter(|(_, open_proposal)| self.check_consent(now, &open_proposal.proposal).is_ok())
            .map(|(proposal, open_proposal)| Vote {
                proposal,
                elector: by.domain,
                by: by.signer.id(),
                decision: true,
                // The last moment for an objection.
                at: Time(open_proposal.proposal.ends.0 - 1),
                remark: "nobody has objected".to_owned(),
                extensions: Extensions::new(),
            })
            .collect();
        for vote in votes {
            let message = GovernanceMessage::Voted { vote: Signed::new(vote, by.signer), list: by.list.clone() };
            // All parts are verified already.
            let _ = self.add_message(now, message, changed);
        }
    }

    /// Marks all open proposals as received in time: they come from this node's disk.
    pub fn mark_timely(&mut self) {
        for open_proposal in self.federations.values_mut().flat_map(|entry| entry.open_proposals.values_mut()) {
            open_proposal.received = open_proposal.proposal.opened;
        }
    }

    /// Returns when this node must next count or cast votes, or forget a proposal.
    pub fn due(&self, now: Time, teller: &NodeId) -> Option<Time> {
        let open_proposals = self.federations.values().flat_map(|entry| entry.open_proposals.values());
        open_proposals.filter_map(|open_proposal| open_proposal.next(now, teller, &self.me, DECISION_TIMEOUT)).min()
    }

    /// Updates the number of a domain's newest issuer list: signatures under older lists are refused.
    pub fn update_issuer_list(&mut self, domain: DomainKey, number: u64) {
        let known = self.lists.entry(domain).or_default();
        *known = number.max(*known);
    }

    fn open_proposal(&self, proposal: &Digest) -> Option<(FederationId, &OpenProposal)> {
        self.federations.iter().find_map(|(id, entry)| Some((*id, entry.open_proposals.get(proposal)?)))
    }
}
