//! Admission to a pool: the founder proposes a domain that has used an invitation, and the members and the newcomer vote yes.
//!
//! Nodes vote yes by themselves on nothing else. The vote stays open for weeks, so the members needn't be online at the same time.

use std::collections::BTreeMap;

use kernel::{Digest, DomainKey, FederationId, Span, Time};
use rear_proto::{
    Record,
    flavour::Domain,
    governance::{Change, Outcome},
    limits::partner_name,
};
use serde::{Deserialize, Serialize};

use super::{Federations, pools::MAX_POOL_MEMBERS};
use crate::{
    commands::FederationAction,
    governance::{FederationStatus, GovernanceState, Membership},
    membership::OwnDomain,
    messages::{Context, Effect},
    partners::Partners,
    record,
};

/// The founder repeats a proposal that too few have voted on by then.
const VOTING_TIME: Span = Span::secs(30 * 86_400);

/// The admissions that aren't decided yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Undecided {
    /// At a founder: the domains that have used an invitation.
    admissions: BTreeMap<(FederationId, DomainKey), Admission>,
    /// The pools whose invitation this domain has used.
    pub(crate) joining: BTreeMap<FederationId, Joining>,
}

impl Record for Undecided {}

impl Undecided {
    /// Returns the admissions at a founder that haven't failed.
    pub(crate) fn open_admissions(&mut self) -> impl Iterator<Item = (&(FederationId, DomainKey), &mut Admission)> {
        self.admissions.iter_mut().filter(|(_, admission)| !admission.has_failed)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.admissions.is_empty() && self.joining.is_empty()
    }

    /// Returns each pool with the other party: a newcomer at the founder, and the founder at a newcomer.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (FederationId, DomainKey)> {
        let newcomers = self.admissions.iter().filter(|(_, admission)| !admission.has_failed).map(|(key, _)| *key);
        newcomers.chain(self.joining.iter().map(|(pool, joining)| (*pool, joining.founder)))
    }

    /// Returns the pools in which a partner is that other party.
    pub(crate) fn with(&self, partner: &DomainKey) -> impl Iterator<Item = FederationId> {
        self.pairs().filter(move |(_, other)| other == partner).map(|(pool, _)| pool)
    }

    pub(crate) fn newcomers(&self, pool: FederationId) -> impl Iterator<Item = &DomainKey> {
        self.admissions
            .iter()
            .filter(move |((id, _), admission)| *id == pool && !admission.has_failed)
            .map(|((_, key), _)| key)
    }

    pub(super) fn mentions(&self, domain: &DomainKey) -> bool {
        self.admissions.keys().any(|(_, key)| key == domain) || self.with(domain).next().is_some()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Admission {
    /// The name in the invitation, which the other members will use.
    name: String,
    proposal: Option<Digest>,
    /// Whether the operators have voted it down.
    has_failed: bool,
}

impl Admission {
    /// Returns the proposal to make, if none is open. Notes the failure if the admission can no longer succeed.
    pub(crate) fn advance(
        &mut self,
        governance: &GovernanceState,
        pool: &FederationId,
        key: &DomainKey,
        is_member: bool,
    ) -> Option<FederationAction> {
        let is_open =
            governance.open(pool).any(|(open, ..)| Some(open) == self.proposal && !governance.is_stalled(&open));
        let decision =
            self.proposal.and_then(|proposal| governance.chronicle(pool).ok()?.decision(&proposal)?.claimed());
        // After a decision that has passed, the domain must have been removed again.
        if !is_member || decision.is_some_and(|decision| decision.outcome != Outcome::Expired) {
            self.has_failed = true;
            return None;
        }
        if is_open {
            return None;
        }
        let purpose = Change::AddMember { member: Domain { key: *key, name: self.name.clone() } };
        Some(FederationAction::Propose { federation: Some(*pool), purpose, lasts: VOTING_TIME })
    }

    pub(crate) const fn proposed(&mut self, proposal: Option<Digest>) {
        self.proposal = proposal;
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Joining {
    pub(crate) name: String,
    pub(crate) founder: DomainKey,
    /// If this domain seemed to be a member already: the proposal that had admitted it, and the time of the new join. It may have
    /// missed its removal, or only have repeated the join.
    earlier: Option<(Digest, Time)>,
}

impl Joining {
    /// Returns whether the join has taken effect, or no longer can.
    fn is_over(&self, me: &DomainKey, pool: &Membership) -> bool {
        let is_settled = match (pool.members.get(me), pool.former_members.get(me), self.earlier) {
            (Some(member), _, earlier) => earlier.is_none_or(|(admitted_by, _)| admitted_by != member.joined_by),
            (None, Some(former), Some((_, joined))) => joined < former.at,
            (None, ..) => false,
        };
        let has_founder = pool.founder().is_some_and(|founder| founder.key == self.founder);
        is_settled || !has_founder || pool.standing == FederationStatus::Dissolved
    }
}

impl Federations {
    /// At the founder: returns the undecided admissions after a domain has used an invitation.
    pub(crate) fn with_newcomer(&self, pool: FederationId, domain: DomainKey, name: String) -> Undecided {
        let mut undecided = self.undecided.clone();
        if !self.is_in_pool(&pool, &domain) {
            undecided.admissions.insert((pool, domain), Admission { name, proposal: None, has_failed: false });
        }
        undecided
    }

    /// Returns the undecided admissions after this domain has used an invitation.
    pub(crate) fn with_joining(&self, now: Time, pool: FederationId, name: String, founder: DomainKey) -> Undecided {
        // The inviter must not gain the zones that are shared with a federation that is known to be somebody else's.
        let known =
            self.governance().and_then(|governance| governance.chronicle(&pool).ok()).map(|log| log.membership());
        let is_genuine =
            known.is_none_or(|known| known.is_pool && known.founder().is_some_and(|domain| domain.key == founder));
        let member = known.zip(self.domain).and_then(|(pool, me)| pool.members.get(&me));
        let earlier = member.map(|member| (member.joined_by, now));
        let mut undecided = self.undecided.clone();
        if is_genuine && partner_name(&name).is_ok() {
            undecided.joining.insert(pool, Joining { name, founder, earlier });
        }
        undecided
    }

    /// Replaces the undecided admissions. Returns whether they have changed.
    pub(crate) fn store_undecided(&mut self, cx: &mut Context<'_>, undecided: Undecided) -> bool {
        if undecided == self.undecided {
            return false;
        }
        let stored = Some(&undecided).filter(|undecided| !undecided.is_empty());
        cx.emit(Effect::Keep(record::interconnect(record::ADMISSIONS, b"", stored)));
        self.undecided = undecided;
        true
    }

    pub(crate) fn restore_undecided(&mut self, undecided: Undecided) {
        self.undecided = undecided;
    }

    /// Returns the undecided admissions without those that are over.
    pub(crate) fn still_undecided(&self, partners: &Partners, me: DomainKey) -> Undecided {
        let mut undecided = self.undecided.clone();
        let is_partner = |domain: &DomainKey| partners.get_live(domain).is_some();
        undecided.joining.retain(|pool, joining| {
            let known =
                self.governance().and_then(|governance| governance.chronicle(pool).ok()).map(|log| log.membership());
            is_partner(&joining.founder) && known.is_none_or(|known| known.is_pool && !joining.is_over(&me, known))
        });
        undecided.admissions.retain(|(pool, domain), _| !self.belongs_to(pool, domain) && is_partner(domain));
        undecided
    }

    /// Returns the proposals to vote for: the domains that a pool's founder proposes, and this domain's own admission if it
    /// has asked for that.
    pub(crate) fn welcome_admissions(&self, own_domain: &OwnDomain, now: Time) -> Vec<Digest> {
        let (Some(me), Some(governance)) = (self.domain.filter(|_| own_domain.is_issuer()), self.governance()) else {
            return Vec::new();
        };
        let mut due = Vec::new();
        for (pool, membership) in self.all_pools().filter(|(_, pool)| pool.members.len() < MAX_POOL_MEMBERS) {
            let founder = membership.founder().map(|founder| founder.key);
            for (digest, proposal, ballot, votes) in governance.open(&pool) {
                let Change::AddMember { member } = &proposal.purpose else { continue };
                let consents = match member.key == me {
                    true => self.undecided.joining.get(&pool).map(|joining| joining.founder) == founder,
                    false => self.belongs_to(&pool, &me),
                };
                let may_vote = ballot.electorate.contains(&me) && !votes.contains_key(&me) && now < proposal.ends;
                if Some(proposal.initiator) == founder && consents && may_vote {
                    due.push(digest);
                }
            }
        }
        due
    }
}
