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

use super::{MAX_POOL_MEMBERS, Manager};
use crate::{
    commands::FederationAction,
    governance::{FederationStatus, Membership},
    messages::{Context, Effect},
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

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Admission {
    /// The name in the invitation, which the other members will use.
    name: String,
    proposal: Option<Digest>,
    /// Whether the operators have voted it down.
    has_failed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Joining {
    pub(super) name: String,
    pub(super) founder: DomainKey,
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
        let has_founder = pool.founder().is_some_and(|it| it.key == self.founder);
        is_settled || !has_founder || pool.standing == FederationStatus::Dissolved
    }
}

impl Undecided {
    pub(super) fn is_empty(&self) -> bool {
        self.admissions.is_empty() && self.joining.is_empty()
    }

    /// Returns each pool with the other party: a newcomer at the founder, and the founder at a newcomer.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (FederationId, DomainKey)> {
        let newcomers = self.admissions.iter().filter(|(_, it)| !it.has_failed).map(|(key, _)| *key);
        newcomers.chain(self.joining.iter().map(|(pool, it)| (*pool, it.founder)))
    }

    /// Returns the pools in which a partner is that other party.
    pub(crate) fn with(&self, partner: &DomainKey) -> impl Iterator<Item = FederationId> {
        self.pairs().filter(move |(_, other)| other == partner).map(|(pool, _)| pool)
    }

    pub(super) fn newcomers(&self, pool: FederationId) -> impl Iterator<Item = &DomainKey> {
        self.admissions.iter().filter(move |((id, _), it)| *id == pool && !it.has_failed).map(|((_, key), _)| key)
    }

    pub(super) fn mentions(&self, domain: &DomainKey) -> bool {
        self.admissions.keys().any(|(_, key)| key == domain) || self.with(domain).next().is_some()
    }
}

impl Manager {
    /// At the founder: notes that a domain has used an invitation.
    pub(crate) fn begin_admission(
        &mut self,
        cx: &mut Context<'_>,
        pool: FederationId,
        domain: DomainKey,
        name: String,
    ) {
        if !self.is_in_pool(&pool, &domain) {
            let mut undecided = self.pools.undecided.clone();
            undecided.admissions.insert((pool, domain), Admission { name, proposal: None, has_failed: false });
            self.set_undecided(cx, undecided);
        }
    }

    /// Notes that this domain has used an invitation to a pool, and so consents to its admission.
    pub(crate) fn join_pool(&mut self, cx: &mut Context<'_>, (pool, name): (FederationId, String), founder: DomainKey) {
        // The inviter must not gain the zones that are shared with a federation that is known to be somebody else's.
        let known = self.governance().and_then(|it| it.chronicle(&pool).ok()).map(|log| log.membership());
        let is_genuine = known.is_none_or(|it| it.is_pool && it.founder().is_some_and(|it| it.key == founder));
        let member = known.zip(self.own_domain()).and_then(|(it, me)| it.members.get(&me));
        let earlier = member.map(|it| (it.joined_by, cx.now));
        if is_genuine && partner_name(&name).is_ok() {
            let mut undecided = self.pools.undecided.clone();
            undecided.joining.insert(pool, Joining { name, founder, earlier });
            self.set_undecided(cx, undecided);
        }
    }

    fn set_undecided(&mut self, cx: &mut Context<'_>, undecided: Undecided) {
        if undecided == self.pools.undecided {
            return;
        }
        let stored = Some(&undecided).filter(|it| !it.is_empty());
        cx.emit(Effect::Keep(record::interconnect(record::ADMISSIONS, b"", stored)));
        self.pools.undecided = undecided;
        self.follow_memberships(cx);
        self.announce(cx);
        self.pools_changed(cx.now);
    }

    /// Forgets the admissions that are over, and makes the proposals that are missing.
    pub(super) fn advance_admissions(&mut self, cx: &mut Context<'_>) {
        let Some(me) = self.own_domain() else { return };
        let mut undecided = self.pools.undecided.clone();
        let is_partner = |domain: &DomainKey| self.partners.get_live(domain).is_some();
        undecided.joining.retain(|pool, it| {
            let known = self.governance().and_then(|it| it.chronicle(pool).ok()).map(|log| log.membership());
            is_partner(&it.founder) && known.is_none_or(|known| known.is_pool && !it.is_over(&me, known))
        });
        undecided.admissions.retain(|(pool, domain), _| !self.belongs_to(pool, domain) && is_partner(domain));
        for ((pool, key), admission) in undecided.admissions.iter_mut().filter(|(_, it)| !it.has_failed) {
            let Some(governance) = self.governance() else { return };
            let is_open =
                governance.open(pool).any(|(it, ..)| Some(it) == admission.proposal && !governance.is_stalled(&it));
            let decision = admission.proposal.and_then(|it| governance.chronicle(pool).ok()?.decision(&it)?.claimed());
            // After a decision that has passed, the domain must have been removed again.
            if !self.belongs_to(pool, &me) || decision.is_some_and(|it| it.outcome != Outcome::Expired) {
                admission.has_failed = true;
            } else if !is_open {
                let purpose = Change::AddMember { member: Domain { key: *key, name: admission.name.clone() } };
                let action = FederationAction::Propose { federation: Some(*pool), purpose, lasts: VOTING_TIME };
                admission.proposal = self.execute_action(cx, action).ok();
            }
        }
        self.set_undecided(cx, undecided);
    }

    /// Votes for the domains that the founder of a pool proposes, and for this domain's own admission if it has asked for that.
    pub(super) fn vote_for_newcomers(&mut self, cx: &mut Context<'_>) {
        let (Some(me), Some(governance)) = (self.own_domain().filter(|_| self.is_issuer()), self.governance()) else {
            return;
        };
        let mut due = Vec::new();
        for (pool, membership) in self.all_pools().filter(|(_, it)| it.members.len() < MAX_POOL_MEMBERS) {
            let founder = membership.founder().map(|it| it.key);
            for (digest, proposal, ballot, votes) in governance.open(&pool) {
                let Change::AddMember { member } = &proposal.purpose else { continue };
                let consents = match member.key == me {
                    true => self.pools.undecided.joining.get(&pool).map(|it| it.founder) == founder,
                    false => self.belongs_to(&pool, &me),
                };
                let may_vote = ballot.electorate.contains(&me) && !votes.contains_key(&me) && cx.now < proposal.ends;
                if Some(proposal.initiator) == founder && consents && may_vote {
                    due.push(digest);
                }
            }
        }
        for proposal in due {
            // An earlier vote of these may have decided it.
            let _ = self.execute_action(cx, FederationAction::Vote { proposal, decision: true, remark: String::new() });
        }
    }
}
