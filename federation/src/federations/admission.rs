//! Admission to a pool: the founder proposes a domain that has used an invitation, and the members and that newcomer
//! vote yes.
//!
//! This is the only kind of proposal on which nodes vote yes automatically. The vote stays open for weeks, so the
//! members needn't be online at the same time. Until it is decided, the founder keeps an [`Admission`] for the
//! newcomer, and the newcomer a [`Joining`] for the pool.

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

/// How long the vote on an admission stays open. If too few members have voted by then, the founder proposes it again.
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

    /// Returns the pool of each undecided admission, with the other party to it: the newcomer if this domain is the
    /// founder, and the founder if this domain is the newcomer.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (FederationId, DomainKey)> {
        let newcomers = self.admissions.iter().filter(|(_, admission)| !admission.has_failed).map(|(key, _)| *key);
        let founders = self.joining.iter().map(|(pool, joining)| (*pool, joining.founder));
        newcomers.chain(founders)
    }

    /// Returns the pools to which this domain is admitting a partner, or that partner is admitting this domain.
    pub(crate) fn with(&self, partner: &DomainKey) -> impl Iterator<Item = FederationId> {
        self.pairs().filter(move |(_, other)| other == partner).map(|(pool, _)| pool)
    }

    /// At the founder: returns the domains that it is admitting to a pool.
    pub(crate) fn newcomers(&self, pool: FederationId) -> impl Iterator<Item = &DomainKey> {
        self.admissions
            .iter()
            .filter(move |((id, _), admission)| *id == pool && !admission.has_failed)
            .map(|((_, key), _)| key)
    }

    /// Returns whether a domain is the other party to any admission, even a failed one.
    pub(super) fn mentions(&self, domain: &DomainKey) -> bool {
        self.admissions.keys().any(|(_, key)| key == domain) || self.with(domain).next().is_some()
    }
}

/// The founder's record of a newcomer's admission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Admission {
    /// The name in the invitation, which the other members will use.
    name: String,
    /// The latest proposal to admit the newcomer.
    proposal: Option<Digest>,
    /// Whether the admission can no longer succeed, for example because the operators have voted it down.
    has_failed: bool,
}

impl Admission {
    /// Returns the proposal to admit `newcomer`, unless one is open already. Notes the failure if the admission can no
    /// longer succeed.
    ///
    /// `founder_is_member` says whether this domain itself still belongs to the pool.
    pub(crate) fn advance(
        &mut self,
        governance: &GovernanceState,
        pool: &FederationId,
        newcomer: &DomainKey,
        founder_is_member: bool,
    ) -> Option<FederationAction> {
        let is_open =
            governance.open(pool).any(|(open, ..)| Some(open) == self.proposal && !governance.is_stalled(&open));
        let decision =
            self.proposal.and_then(|proposal| governance.chronicle(pool).ok()?.decision(&proposal)?.claimed());

        // Any outcome but `Expired` is final. Admissions of members are forgotten, so if this one has passed and is
        // still here, the newcomer must have been removed again.
        let is_final = decision.is_some_and(|decision| decision.outcome != Outcome::Expired);
        if !founder_is_member || is_final {
            self.has_failed = true;
            return None;
        }
        if is_open {
            return None;
        }

        let purpose = Change::AddMember { member: Domain { key: *newcomer, name: self.name.clone() } };
        Some(FederationAction::Propose { federation: Some(*pool), purpose, lasts: VOTING_TIME })
    }

    /// Records the proposal that was made for this admission, or `None` if making it failed.
    pub(crate) const fn proposed(&mut self, proposal: Option<Digest>) {
        self.proposal = proposal;
    }
}

/// A newcomer's record of the pool that it is joining.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Joining {
    /// The name of the pool.
    pub(crate) name: String,
    pub(crate) founder: DomainKey,
    /// If this domain seemed to be a member already: the proposal that had admitted it, and the time of the new join.
    /// The domain may have missed its own removal, or may only have repeated the join.
    earlier: Option<(Digest, Time)>,
}

impl Joining {
    /// Returns whether the join has taken effect, or no longer can.
    fn is_over(&self, me: &DomainKey, pool: &Membership) -> bool {
        let is_settled = if let Some(member) = pool.members.get(me) {
            // A membership from before the join proves nothing, since this domain may have missed its removal.
            self.earlier.is_none_or(|(admitted_by, _)| admitted_by != member.joined_by)
        } else if let Some(former) = pool.former_members.get(me)
            && let Some((_, joined_at)) = self.earlier
        {
            // A removal after the join ends it. A removal before the join is the one that this domain had missed.
            joined_at < former.at
        } else {
            false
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

    /// At a newcomer: returns the undecided admissions after this domain has used an invitation to a pool.
    pub(crate) fn with_joining(&self, now: Time, pool: FederationId, name: String, founder: DomainKey) -> Undecided {
        let mut undecided = self.undecided.clone();

        // If the federation is known, it must be a pool that the inviter has founded. Otherwise the inviter would gain
        // the zones that are shared with somebody else's federation.
        let known = self.known_membership(&pool);
        let is_genuine =
            known.is_none_or(|known| known.is_pool && known.founder().is_some_and(|domain| domain.key == founder));
        if !is_genuine || partner_name(&name).is_err() {
            return undecided;
        }

        let mut earlier = None;
        if let Some(known) = known
            && let Some(me) = self.domain
            && let Some(member) = known.members.get(&me)
        {
            earlier = Some((member.joined_by, now));
        }
        undecided.joining.insert(pool, Joining { name, founder, earlier });
        undecided
    }

    /// Replaces the undecided admissions. Returns whether they have changed.
    pub(crate) fn store_undecided(&mut self, cx: &mut Context<'_>, undecided: Undecided) -> bool {
        if undecided == self.undecided {
            return false;
        }
        let stored = if undecided.is_empty() { None } else { Some(&undecided) };
        cx.emit(Effect::Keep(record::interconnect(record::ADMISSIONS, b"", stored)));
        self.undecided = undecided;
        true
    }

    pub(crate) fn restore_undecided(&mut self, undecided: Undecided) {
        self.undecided = undecided;
    }

    /// Returns the undecided admissions, without those that are over or whose other party is no longer a partner.
    pub(crate) fn still_undecided(&self, partners: &Partners, me: DomainKey) -> Undecided {
        let mut undecided = self.undecided.clone();
        undecided.joining.retain(|pool, joining| {
            let is_pending =
                self.known_membership(pool).is_none_or(|known| known.is_pool && !joining.is_over(&me, known));
            is_pending && partners.get_live(&joining.founder).is_some()
        });
        undecided
            .admissions
            .retain(|(pool, newcomer), _| !self.belongs_to(pool, newcomer) && partners.get_live(newcomer).is_some());
        undecided
    }

    /// Returns the proposals on which this node should vote yes automatically: the admissions that a pool's founder
    /// proposes. This domain's own admission is only among them if it has asked to join.
    pub(crate) fn welcome_admissions(&self, own_domain: &OwnDomain, now: Time) -> Vec<Digest> {
        let Some(me) = self.domain else { return Vec::new() };
        let Some(governance) = self.governance() else { return Vec::new() };
        if !own_domain.is_issuer() {
            return Vec::new();
        }

        let mut due = Vec::new();
        for (pool, membership) in self.all_pools().filter(|(_, pool)| pool.members.len() < MAX_POOL_MEMBERS) {
            let founder = membership.founder().map(|founder| founder.key);
            for (digest, proposal, ballot, votes) in governance.open(&pool) {
                let Change::AddMember { member } = &proposal.purpose else { continue };
                let consents = if member.key == me {
                    self.undecided.joining.get(&pool).map(|joining| joining.founder) == founder
                } else {
                    self.belongs_to(&pool, &me)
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
