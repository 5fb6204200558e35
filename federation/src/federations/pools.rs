//! Who belongs to which pool, counting the admissions that are still undecided.

use kernel::{Digest, DomainKey, FederationId};

use super::Federations;
use crate::{
    governance::{FederationStatus, Membership, absent_member},
    record::{Grant, InvitationRecord},
};

/// Maximum number of members of a pool. Each member has a connection and a relationship with every other one, so their
/// number grows with the square of the pool's size.
pub const MAX_POOL_MEMBERS: usize = 32;

impl Federations {
    /// Returns the pools that this node knows, including dissolved ones.
    pub(crate) fn all_pools(&self) -> impl Iterator<Item = (FederationId, &Membership)> {
        let logs = self
            .governance()
            .into_iter()
            .flat_map(|governance| governance.federations().filter_map(|(id, _)| governance.chronicle(&id).ok()));
        logs.map(|log| (log.id(), log.membership())).filter(|(_, pool)| pool.is_pool)
    }

    /// Returns the active pools of which this domain is a member.
    pub(crate) fn own_pools(&self) -> impl Iterator<Item = (FederationId, &Membership)> {
        self.all_pools().filter(|(id, _)| self.domain.is_some_and(|me| self.belongs_to(id, &me)))
    }

    /// Returns the members and rules of an active pool.
    pub(crate) fn pool(&self, id: &FederationId) -> Option<&Membership> {
        self.known_membership(id)
            .filter(|membership| membership.is_pool && membership.standing == FederationStatus::Activated)
    }

    /// Returns whether a domain is a member of a pool, or is being admitted to it by this domain as the founder.
    pub(crate) fn is_in_pool(&self, pool: &FederationId, domain: &DomainKey) -> bool {
        self.belongs_to(pool, domain) || self.undecided.newcomers(*pool).any(|newcomer| newcomer == domain)
    }

    /// Returns whether a domain is or was in a pool with this domain, or whether one of the two has tried to join the
    /// other's pool.
    pub(crate) fn is_of_pool(&self, domain: &DomainKey) -> bool {
        if self.undecided.mentions(domain) {
            return true;
        }
        let Some(me) = self.domain else { return false };
        self.all_pools().any(|(_, pool)| is_or_was_member(pool, domain) && is_or_was_member(pool, &me))
    }

    /// Returns the pool that an invitation admits to, with its name.
    pub(crate) fn pool_of(&self, invitation: &InvitationRecord) -> Option<(FederationId, String)> {
        let Grant::Pool(id) = invitation.grant else { return None };
        Some((id, self.pool(&id)?.name.clone()))
    }

    /// Returns whether this domain is a member of a federation, or is joining it as a pool.
    pub(crate) fn takes_part(&self, federation: &FederationId) -> bool {
        self.domain.is_some_and(|me| self.belongs_to(federation, &me))
            || self.undecided.joining.contains_key(federation)
    }

    /// Returns whether a partner gets the zones that are shared with a federation.
    ///
    /// Until a newcomer is admitted to a pool, it trades with the founder, so these two get each other's zones as well.
    pub(crate) fn shares_with(&self, federation: &FederationId, partner: &DomainKey) -> bool {
        let both_are_members =
            self.domain.is_none_or(|me| self.belongs_to(federation, &me)) && self.belongs_to(federation, partner);
        both_are_members || self.undecided.with(partner).any(|pool| pool == *federation)
    }

    /// Returns whether a domain is a member of one of this domain's pools.
    pub(crate) fn is_pool_member(&self, key: &DomainKey) -> bool {
        self.own_pools().any(|(_, pool)| pool.members.contains_key(key))
    }

    /// Returns the open proposals to remove this domain for being absent on which it hasn't voted yet.
    pub(crate) fn absence_proposals(&self) -> Vec<Digest> {
        let Some(me) = self.domain else { return Vec::new() };
        let Some(governance) = self.governance() else { return Vec::new() };

        let mut proposals = Vec::new();
        for (pool, _) in self.own_pools() {
            for (digest, proposal, _, votes) in governance.open(&pool) {
                if absent_member(proposal) == Some(me) && !votes.contains_key(&me) {
                    proposals.push(digest);
                }
            }
        }
        proposals
    }

    /// Returns whether there is an open proposal to remove a member of a pool for being absent.
    pub(crate) fn is_said_to_be_absent(&self, pool: &FederationId, member: DomainKey) -> bool {
        let Some(governance) = self.governance() else { return false };
        governance.open(pool).any(|(_, proposal, ..)| absent_member(proposal) == Some(member))
    }
}

fn is_or_was_member(pool: &Membership, domain: &DomainKey) -> bool {
    pool.members.contains_key(domain) || pool.former_members.contains_key(domain)
}
