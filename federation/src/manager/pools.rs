//! Pools: federations whose founder admits members by invitation, and whose members become partners by themselves.
//!
//! ```text
//!  invitation ──► ACCEPT ──► the founder proposes AddMember ──► all vote yes by themselves ──► decision    pools/admission.rs
//!  decision ──► the founder's STATEMENT introduces the members ──► ACCEPT without a secret ──► partners    pools/meeting.rs
//!  members ──► the nodes for which the transport relays                                                    pools/peers.rs
//!  a member vanishes ──► a removal that passes unless its node objects; a new key may get its name          pools/vanished.rs
//! ```
//! Lending to a pool is sharing a zone with its federation. The votes and the log are those of any federation, so a member with an
//! earlier version can take part by hand.

mod admission;
mod commands;
mod meeting;
mod peers;
mod vanished;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{Digest, DomainKey, FederationId, NodeId, Resources, Time};
use rear_proto::{Code, Refusal, operator::ZoneId, partner::PartnerToken};

use super::Manager;
use crate::{
    governance::{FederationStatus, Membership},
    messages::Context,
    record::{Grant, InvitationRecord},
    timers::Timer,
};
use admission::Undecided;

/// The most members of a pool. Each has a connection and a partner link to every other one.
pub const MAX_POOL_MEMBERS: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Pools {
    pub(super) undecided: Undecided,
    /// The members that this supernode is asking to become partners, with the number of failed attempts.
    meetings: BTreeMap<DomainKey, u32>,
    peers: Option<Arc<BTreeSet<NodeId>>>,
    /// The pools of the invitations that this node has used since it started, by the digest of each secret.
    pub(super) invitations: BTreeMap<Digest, FederationId>,
}

/// A pool that this domain belongs to or is joining. Other domains have their local names, if they are partners.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolView {
    pub id: FederationId,
    pub name: String,
    /// `None` if the founder has left.
    pub founder: Option<String>,
    pub is_founder: bool,
    /// Whether this domain has been admitted.
    pub is_member: bool,
    /// The other members, each with whether it is a partner yet.
    pub members: Vec<(String, bool)>,
    /// At the founder: the domains that have joined, and wait for the votes.
    pub joining: Vec<String>,
    /// At the founder: the names of the unused invitations.
    pub invited: Vec<String>,
    /// The zones that this supernode shares with the pool, each with the limit of a member.
    pub zones: BTreeMap<ZoneId, Resources>,
}

impl Manager {
    /// Returns the pools that this domain belongs to or is joining.
    pub fn pools(&self) -> Vec<PoolView> {
        let own = self.own_pools().map(|(id, _)| id);
        let ids: BTreeSet<FederationId> = own.chain(self.pools.undecided.joining.keys().copied()).collect();
        ids.into_iter().filter_map(|id| self.pool_view(id)).collect()
    }

    fn pool_view(&self, id: FederationId) -> Option<PoolView> {
        let (me, undecided) = (self.own_domain()?, &self.pools.undecided);
        let (membership, joining) = (self.pool(&id), undecided.joining.get(&id));
        let local_name = |key: &DomainKey| self.partners.get_live(key).map(|partner| partner.name.clone());
        let founder = membership.and_then(Membership::founder);
        let others = membership.iter().flat_map(|it| &it.members).filter(|(key, _)| **key != me);
        let named = |(key, it): (_, &crate::governance::Member)| {
            local_name(key).map_or_else(|| (it.domain.name.clone(), false), |name| (name, true))
        };
        let mut members: Vec<_> = others.map(named).collect();
        members.sort();
        let shares = self.links.federation_shares.iter().filter(|((_, pool), _)| *pool == id);
        Some(PoolView {
            id,
            name: membership.map(|it| &it.name).or(joining.map(|it| &it.name))?.clone(),
            founder: match founder {
                Some(founder) => local_name(&founder.key).or_else(|| Some(founder.name.clone())),
                None => joining.and_then(|it| local_name(&it.founder)),
            },
            is_founder: founder.is_some_and(|founder| founder.key == me),
            is_member: self.belongs_to(&id, &me),
            members,
            joining: undecided.newcomers(id).filter_map(local_name).collect(),
            invited: self.invitations.to_pool(id).map(|it| it.name.clone()).collect(),
            zones: shares.map(|((zone, _), limit)| (zone.clone(), *limit)).collect(),
        })
    }

    /// Returns the pool with this name, or whose id begins with it.
    ///
    /// # Errors
    /// If there is none, or several.
    pub fn find_pool(&self, name: &str) -> Result<PoolView, Refusal> {
        let all = self.pools();
        let is_meant = |it: &&PoolView| it.name == name || name.len() >= 8 && it.id.to_string().starts_with(name);
        let names = || all.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(", ");
        match all.iter().filter(is_meant).collect::<Vec<_>>()[..] {
            [pool] => Ok(pool.clone()),
            [] if all.is_empty() => Err(Refusal::new(Code::NotFound, "this domain is not in any pool")),
            [] => Err(Refusal::new(
                Code::NotFound,
                format!("this domain is not in a pool named '{name}'; it belongs to {}", names()),
            )),
            _ => {
                let text =
                    format!("this domain is in several pools named '{name}': use an id from `tombolo federation show`");
                Err(Refusal::new(Code::Malformed, text))
            }
        }
    }

    /// Returns the pool that an invitation was for, once this node has used it. The token itself doesn't say.
    pub fn pool_of_token(&self, token: &PartnerToken) -> Option<FederationId> {
        self.pools.invitations.get(&Digest::of(&token.secret)).copied()
    }

    /// Returns the pools that this node knows, including dissolved ones.
    fn all_pools(&self) -> impl Iterator<Item = (FederationId, &Membership)> {
        let logs =
            self.governance().into_iter().flat_map(|it| it.federations().filter_map(|(id, _)| it.chronicle(&id).ok()));
        logs.map(|log| (log.id(), log.membership())).filter(|(_, it)| it.is_pool)
    }

    /// Returns the active pools of which this domain is a member.
    fn own_pools(&self) -> impl Iterator<Item = (FederationId, &Membership)> {
        self.all_pools().filter(|(id, _)| self.own_domain().is_some_and(|me| self.belongs_to(id, &me)))
    }

    /// Returns the members and rules of an active pool.
    fn pool(&self, id: &FederationId) -> Option<&Membership> {
        let membership = self.governance()?.chronicle(id).ok()?.membership();
        (membership.is_pool && membership.standing == FederationStatus::Activated).then_some(membership)
    }

    /// Returns whether a domain is a member of a pool, or this founder is admitting it.
    pub(super) fn is_in_pool(&self, pool: &FederationId, domain: &DomainKey) -> bool {
        self.belongs_to(pool, domain) || self.pools.undecided.newcomers(*pool).any(|newcomer| newcomer == domain)
    }

    /// Returns whether a domain is or was in a pool with this one, or has tried to join it.
    pub(super) fn is_of_pool(&self, domain: &DomainKey) -> bool {
        let knows =
            |it: &Membership, key: &DomainKey| it.members.contains_key(key) || it.former_members.contains_key(key);
        self.pools.undecided.mentions(domain)
            || self.all_pools().any(|(_, it)| knows(it, domain) && self.own_domain().is_some_and(|me| knows(it, &me)))
    }

    /// Returns the pool that an invitation admits to, with its name.
    pub(super) fn pool_of(&self, invitation: &InvitationRecord) -> Option<(FederationId, String)> {
        let Grant::Pool(id) = invitation.grant else { return None };
        Some((id, self.pool(&id)?.name.clone()))
    }

    /// Returns the name of the pool through which a partner has a zone, unless the zone is also shared with it by name.
    pub(super) fn pool_behind(&self, partner: &DomainKey, zone: &ZoneId) -> Option<String> {
        self.interconnect().link(partner).filter(|link| link.has_only_as_member(zone))?;
        let mut federations = self.federations_with(zone).map(|(id, _)| id).filter(|id| self.shares_with(id, partner));
        federations.find_map(|id| {
            let joining = || self.pools.undecided.joining.get(&id).map(|it| it.name.clone());
            self.pool(&id).map(|it| it.name.clone()).or_else(joining)
        })
    }

    /// Notes that something has changed on which pools depend. They follow when the present input has been handled.
    pub(super) fn pools_changed(&mut self, now: Time) {
        if !self.pools.undecided.is_empty() || self.pools.peers.is_some() || self.all_pools().next().is_some() {
            self.timers.set_earlier(Timer::Pools, now);
        }
    }

    /// Takes every step that is due in any pool.
    pub(super) fn tend_pools(&mut self, cx: &mut Context<'_>) {
        self.advance_admissions(cx);
        self.vote_for_newcomers(cx);
        self.deny_absence(cx);
        self.introduce_anew(cx, Self::is_of_pool);
        self.plan_meetings(cx.now);
        self.update_pool_peers(cx.now);
    }
}
