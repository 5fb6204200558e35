//! Answers that combine several parts, for the API and the other managers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{ContractId, DomainKey, FederationId, NodeId, Resources, Time};
use manager_messages::Customer;
use rear_proto::{
    Code, Flavour, Refusal,
    extensions::{Extended as _, statement::NAMED},
    flavour::{Domain, Party},
    limits::MAX_ADDRESSES,
    membership::Role,
    operator::{Guarantees, Zone, ZoneId},
    partner::PartnerToken,
};

use super::Manager;
use crate::{
    governance::{GovernanceState, Membership},
    messages::MemberView,
    peers::{ClockProblem, Duplicate},
    view::view,
    warning::Warning,
    zones::loan_zone,
};

/// A domain that a partner has named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IntroducedDomain {
    pub domain: Domain,
    /// One of its supernodes.
    pub at: Party,
    /// Local name of the partner that named it.
    pub via: String,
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

/// This node's status in its domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub domain: Domain,
    /// This node.
    pub node: NodeId,
    pub role: Role,
    /// Whether it may issue certificates.
    pub issuer: bool,
    /// When its certificate or the issuer list expires, whichever is first.
    pub expires: Time,
    /// Number of the issuer list.
    pub list: u64,
    /// Sequence number of the newest domain description, if one is known.
    pub sequence: Option<u64>,
    /// Number of connected members.
    pub connected: usize,
    /// The problems that the operator should fix.
    pub warnings: Vec<Warning>,
}

impl Manager {
    /// Returns the pools that this domain belongs to or is joining.
    pub fn pools(&self) -> Vec<PoolView> {
        let own = self.federations.own_pools().map(|(id, _)| id);
        let ids: BTreeSet<FederationId> = own.chain(self.federations.undecided().joining.keys().copied()).collect();
        ids.into_iter().filter_map(|id| self.pool_view(id)).collect()
    }

    pub(super) fn pool_view(&self, id: FederationId) -> Option<PoolView> {
        let (me, undecided) = (self.own_domain.key()?, &self.federations.undecided());
        let (membership, joining) = (self.federations.pool(&id), undecided.joining.get(&id));
        let local_name = |key: &DomainKey| self.partners.get_live(key).map(|partner| partner.name.clone());
        let founder = membership.and_then(Membership::founder);
        let others = membership.iter().flat_map(|pool| &pool.members).filter(|(key, _)| **key != me);
        let named = |(key, member): (_, &crate::governance::Member)| {
            local_name(key).map_or_else(|| (member.domain.name.clone(), false), |name| (name, true))
        };
        let mut members: Vec<_> = others.map(named).collect();
        members.sort();
        let shares = self.zones.federation_shares().iter().filter(|((_, pool), _)| *pool == id);
        Some(PoolView {
            id,
            name: membership.map(|known| &known.name).or(joining.map(|known| &known.name))?.clone(),
            founder: match founder {
                Some(founder) => local_name(&founder.key).or_else(|| Some(founder.name.clone())),
                None => joining.and_then(|joining| local_name(&joining.founder)),
            },
            is_founder: founder.is_some_and(|founder| founder.key == me),
            is_member: self.federations.belongs_to(&id, &me),
            members,
            joining: undecided.newcomers(id).filter_map(local_name).collect(),
            invited: self.invitations.to_pool(id).map(|invitation| invitation.name.clone()).collect(),
            zones: shares.map(|((zone, _), limit)| (zone.clone(), *limit)).collect(),
        })
    }

    /// Returns the pool with this name, or whose id begins with it.
    ///
    /// # Errors
    /// If there is none, or several.
    pub fn find_pool(&self, name: &str) -> Result<PoolView, Refusal> {
        let all = self.pools();
        let is_meant = |pool: &&PoolView| pool.name == name || name.len() >= 8 && pool.id.to_string().starts_with(name);
        let names = || all.iter().map(|pool| pool.name.as_str()).collect::<Vec<_>>().join(", ");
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
        self.pools.pool_of_token(token)
    }

    /// Returns the domains that partners have named and that are not partners of this domain.
    pub fn introduced_domains(&self) -> Vec<IntroducedDomain> {
        let own = self.own_domain.key();
        let named = self.interconnect().links().flat_map(|(_, link)| {
            let named = link.partner_statement().and_then(|theirs| theirs.get(NAMED)).unwrap_or_default();
            named.into_iter().map(|(domain, at)| IntroducedDomain { domain, at, via: link.name().to_owned() })
        });
        let is_new = |named: &IntroducedDomain| {
            Some(named.domain.key) != own
                && self.partners.get_live(&named.domain.key).is_none()
                && named.at.addresses.len() <= MAX_ADDRESSES
        };
        named.filter(is_new).collect()
    }

    /// Returns the partner behind a sale of this node that was stored without it; `None` if the buyer is no partner's supernode.
    pub fn customer_behind(&self, buyer: &NodeId, contract: Option<ContractId>) -> Option<Customer> {
        let (partner, _) = self.partners.live().find(|(_, partner)| partner.lists(buyer))?;
        let is_meant = |zone: &&ZoneId| match contract {
            Some(contract) => self.zones.quota_uses().of(*partner, zone).any(|(id, _)| id == contract),
            None => zone.as_str() == loan_zone(&self.me),
        };
        let zone = self.interconnect().zones().map(|(id, _)| id).find(is_meant);
        Some(
            zone.and_then(|zone| self.zones.share_of(&self.federations, *partner, zone))
                .map_or(Customer::Foreign, Customer::Partner),
        )
    }

    /// Returns the known members by node id, without this node.
    pub fn members(&self) -> impl Iterator<Item = MemberView> {
        self.own_domain.members().iter().map(|(node, member)| MemberView {
            node: *node,
            name: self.own_domain.name(node).map(str::to_owned),
            role: member.role(),
            addresses: member.addresses.to_vec(),
            connected: self.peers.is_connected(node),
            last_heard: member.last_heard(),
            expires: member.expires,
            revoked: self.own_domain.is_revoked(node),
        })
    }

    /// Returns this node's status in its domain; `None` without a domain.
    pub fn status(&self, now: Time) -> Option<Status> {
        let trust = self.own_domain.trust()?;
        let own = &self.own_domain.own_certificate()?;
        let membership = self.own_domain.removal().or_else(|| self.peers.duplicate(now).map(Duplicate::advice));
        let membership = membership.or_else(|| self.own_domain.certificate_warning(now, trust, own));
        let clock = self.peers.clock_trouble().as_ref().map(ClockProblem::advice);
        let warnings = membership.into_iter().chain(clock).chain(self.zones.replication_warning(&self.own_domain, now));
        let warnings = warnings.chain(self.federations.proposal_warnings(now)).collect();
        Some(Status {
            domain: trust.domain().clone(),
            node: self.me,
            role: own.role,
            issuer: trust.is_issuer(&self.me),
            expires: own.expires.min(trust.issuers().expires),
            list: trust.issuers().number,
            sequence: trust.described().map(|descriptor| descriptor.sequence),
            connected: self.peers.announced().filter(|node| self.own_domain.members().contains(node)).count(),
            warnings,
        })
    }

    /// Returns the governance state; `None` at nodes that are not supernodes.
    pub const fn governance(&self) -> Option<&GovernanceState> {
        self.federations.governance()
    }

    /// Records the time of a message from a partner; the agent calls this for each of them.
    pub fn record_contact(&mut self, now: Time, node: &NodeId) {
        self.partners.record_contact(now, node);
    }

    /// Returns the guarantees in all zones of the domain, and the capacity that `offers` supply there. `but` names a
    /// partner and a zone whose guarantee is left out.
    pub fn guarantees<'a>(
        &self,
        offers: impl Iterator<Item = &'a Arc<Flavour>>,
        but: Option<(&DomainKey, &ZoneId)>,
    ) -> Guarantees {
        self.zones.guarantees(view!(self), offers, but)
    }

    /// Returns the zones whose nodes supply less than is guaranteed there, and the missing capacity.
    pub fn short_zones<'a>(&self, offers: impl Iterator<Item = &'a Arc<Flavour>>) -> BTreeMap<ZoneId, Resources> {
        self.zones.short_zones(view!(self), offers)
    }

    /// Returns the partners that allow this domain to name them, each with a supernode; `None` if it makes no introductions.
    pub fn introducible(&self) -> Option<impl Iterator<Item = (Domain, Party)>> {
        self.zones.introducible(view!(self))
    }

    /// Returns the supernodes of other domains that share a pool with this one; `None` if there have never been any.
    pub const fn pool_peers(&self) -> Option<&Arc<BTreeSet<NodeId>>> {
        self.pools.peers()
    }

    /// Returns the domain's zones that other supernodes manage, each with that supernode.
    pub fn kept_elsewhere(&self) -> impl Iterator<Item = (NodeId, &Zone)> {
        self.replicas.zones()
    }

    /// Returns the name of the borrower that had this key before it was replaced.
    pub fn replaced_borrower(&self, key: &DomainKey) -> Option<&str> {
        self.successions.replaced_borrower(key)
    }

    /// Returns the keys that a borrower's loans had before, even if no new key has joined yet.
    pub fn predecessors(&self, name: &str) -> BTreeSet<DomainKey> {
        self.successions.predecessors(self.zones.interconnect(), name)
    }
}
