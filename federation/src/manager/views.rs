//! Queries that combine several parts, for the API and the other managers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{ContractId, DomainKey, FederationId, NodeId, Resources, Time};
use manager_messages::Borrower;
use rear_proto::{
    Code, Flavour, Refusal,
    flavour::{Domain, Party},
    membership::Role,
    operator::{Guarantees, Zone, ZoneId},
    partner::PartnerToken,
    user::UserName,
};

use super::Manager;
use crate::{
    governance::{GovernanceState, Membership},
    messages::MemberView,
    view::view,
    warning::Warning,
    zones::loan_zone,
};

/// A domain that a partner has introduced to this domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IntroducedDomain {
    pub domain: Domain,
    /// One of the domain's supernodes.
    pub at: Party,
    /// The local name of the partner that made the introduction.
    pub via: String,
}

/// A pool that this domain belongs to or is joining. Other domains have their local names, if they are partners.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolView {
    pub id: FederationId,
    pub name: String,
    /// The name under which the members know this domain; `None` until it has been admitted.
    pub own_name: Option<String>,
    /// `None` if the founder has left.
    pub founder: Option<String>,
    pub is_founder: bool,
    /// Whether this domain has been admitted.
    pub is_member: bool,
    /// The other members, each with whether it is a partner yet.
    pub members: Vec<(String, bool)>,
    /// At the founder: the domains that have used an invitation, and wait for the members' votes.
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
    /// Whether this node may issue certificates.
    pub issuer: bool,
    /// When this node's certificate or the issuer list expires, whichever is first.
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

    /// Returns the view of a pool, or `None` if this domain neither knows the pool as active nor is joining it.
    pub(super) fn pool_view(&self, id: FederationId) -> Option<PoolView> {
        let own_key = self.own_domain.key()?;
        let undecided = self.federations.undecided();
        let membership = self.federations.pool(&id);
        let joining = undecided.joining.get(&id);
        let name = match (membership, joining) {
            (Some(membership), _) => membership.name.clone(),
            (None, Some(joining)) => joining.name.clone(),
            (None, None) => return None,
        };

        let founder = membership.and_then(Membership::founder);
        let founder_name = match founder {
            Some(founder) => Some(self.partner_name(&founder.key).unwrap_or_else(|| founder.name.clone())),
            None => joining.and_then(|joining| self.partner_name(&joining.founder)),
        };

        let mut members = Vec::new();
        if let Some(membership) = membership {
            for (key, member) in membership.members.iter().filter(|(key, _)| **key != own_key) {
                match self.partner_name(key) {
                    Some(name) => members.push((name, true)),
                    None => members.push((member.domain.name.clone(), false)),
                }
            }
        }
        members.sort();

        let shares = self.zones.federation_shares().iter().filter(|((_, pool), _)| *pool == id);
        Some(PoolView {
            id,
            name,
            own_name: membership.and_then(|pool| pool.members.get(&own_key)).map(|own| own.domain.name.clone()),
            founder: founder_name,
            is_founder: founder.is_some_and(|founder| founder.key == own_key),
            is_member: self.federations.belongs_to(&id, &own_key),
            members,
            joining: undecided.newcomers(id).filter_map(|key| self.partner_name(key)).collect(),
            invited: self.invitations.to_pool(id).map(|invitation| invitation.name.clone()).collect(),
            zones: shares.map(|((zone, _), limit)| (zone.clone(), *limit)).collect(),
        })
    }

    /// Returns the local name of a domain, or `None` if the domain is not a partner.
    fn partner_name(&self, domain: &DomainKey) -> Option<String> {
        self.partners.get_live(domain).map(|partner| partner.name.clone())
    }

    /// Returns the pool with this name, or the pool whose id begins with `name` if that has at least eight characters.
    ///
    /// # Errors
    /// If there is no such pool, or there are several.
    pub fn find_pool(&self, name: &str) -> Result<PoolView, Refusal> {
        let pools = self.pools();
        let may_be_id = name.len() >= 8;
        let matching: Vec<&PoolView> = pools
            .iter()
            .filter(|pool| pool.name == name || (may_be_id && pool.id.to_string().starts_with(name)))
            .collect();

        match matching[..] {
            [pool] => Ok(pool.clone()),
            [] if pools.is_empty() => Err(Refusal::new(Code::NotFound, "this domain is not in any pool")),
            [] => {
                let names: Vec<&str> = pools.iter().map(|pool| pool.name.as_str()).collect();
                let text = format!("this domain is not in a pool named '{name}'; it belongs to {}", names.join(", "));
                Err(Refusal::new(Code::NotFound, text))
            }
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

    /// Returns the domains that partners have introduced, and that are not partners of this domain.
    pub fn introduced_domains(&self) -> Vec<IntroducedDomain> {
        let own_key = self.own_domain.key();
        let mut introduced = Vec::new();
        for (_, relationship) in self.interconnect().relationships() {
            let Some(statement) = relationship.partner_statement() else { continue };
            for (domain, at) in statement.introductions.named.iter().cloned() {
                let is_new = Some(domain.key) != own_key && self.partners.get_live(&domain.key).is_none();
                if is_new {
                    introduced.push(IntroducedDomain { domain, at, via: relationship.name().to_owned() });
                }
            }
        }
        introduced
    }

    /// Works out the borrower of a sale that this node has stored without one.
    ///
    /// Returns `None` if the buyer is not a partner's supernode.
    pub fn borrower_behind(&self, buyer: &NodeId, contract: Option<ContractId>) -> Option<Borrower> {
        let (partner, _) = self.partners.live().find(|(_, partner)| partner.lists(buyer))?;

        // A contract belongs to the zone whose quota it uses. Without a contract, assume the zone that lends this
        // machine.
        let mut zones = self.interconnect().zones().map(|(id, _)| id);
        let zone = match contract {
            Some(contract) => {
                zones.find(|zone| self.zones.quota_uses().of(*partner, zone).any(|(id, _)| id == contract))
            }
            None => zones.find(|zone| zone.as_str() == loan_zone(&self.me)),
        };

        let share = zone.and_then(|zone| self.zones.share_of(&self.federations, *partner, zone));
        Some(share.map_or(Borrower::Foreign, Borrower::Partner))
    }

    /// Returns the known members by node id, without this node.
    pub fn members(&self) -> impl Iterator<Item = MemberView> {
        // A temporary member that has left isn't missing.
        let is_listed = |node: &NodeId| self.peers.is_connected(node) || !self.own_domain.is_temporary(node);
        self.own_domain.members().iter().filter(move |(node, _)| is_listed(node)).map(|(node, member)| MemberView {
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

    /// Returns whether this node has partners, but no members, unused invitations for members, or pool of its own.
    pub fn has_only_partners(&self, now: Time) -> bool {
        let has_partners = self.partners(now).next().is_some();
        let has_members = self.members().any(|member| !member.revoked);
        let expects_members = self.issuer.tokens().iter().any(|(_, token)| token.used.is_none() && token.expires > now);
        let has_founded_pool = self.pools().iter().any(|pool| pool.is_founder);
        has_partners && !has_members && !expects_members && !has_founded_pool
    }

    /// Returns the user in whose name a node may call this node's API.
    ///
    /// Only current members that this node has invited for a user have one. A temporary member has none, because its
    /// invitation lies on a machine that others share.
    pub fn invited_user(&self, node: &NodeId, now: Time) -> Option<UserName> {
        let is_current = self.own_domain.members().get(node)?.expires > now && !self.own_domain.is_revoked(node);
        if !is_current || self.own_domain.is_temporary(node) {
            return None;
        }
        self.rosters().user_of_invited(node)
    }

    /// Returns this node's status in its domain; `None` without a domain.
    pub fn status(&self, now: Time) -> Option<Status> {
        let trust = self.own_domain.trust()?;
        let own = &self.own_domain.own_certificate()?;

        // Of the problems with this node's membership, only the most serious is shown.
        let mut warnings = Vec::new();
        if let Some(removal) = self.own_domain.removal() {
            warnings.push(removal);
        } else if let Some(duplicate) = self.peers.duplicate(now) {
            warnings.push(duplicate.advice());
        } else if let Some(expiry) = self.own_domain.certificate_warning(now, trust, own) {
            warnings.push(expiry);
        }
        if let Some(problem) = self.peers.clock_trouble() {
            warnings.push(problem.advice());
        }
        if let Some(warning) = self.zones.replication_warning(&self.own_domain, now) {
            warnings.push(warning);
        }
        warnings.extend(self.federations.proposal_warnings(now));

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

    /// Records when a partner was last heard from. The agent calls this for each message from a partner.
    pub fn record_contact(&mut self, now: Time, node: &NodeId) {
        self.partners.record_contact(now, node);
    }

    /// Returns the guarantees in all zones of the domain, and the capacity that `offers` supply in those zones.
    ///
    /// `but` names a partner and a zone whose guarantee is left out.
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

    /// Returns the partners that allow this domain to introduce them to others, each with one of its supernodes.
    ///
    /// Returns `None` if this domain makes no introductions.
    pub fn introducible(&self) -> Option<impl Iterator<Item = (Domain, Party)>> {
        self.zones.introducible(view!(self))
    }

    /// Returns the supernodes of other domains that share a pool with this domain; `None` if there have never been any.
    pub const fn pool_peers(&self) -> Option<&Arc<BTreeSet<NodeId>>> {
        self.pools.peers()
    }

    /// Returns the domain's zones that other supernodes manage, each with that supernode.
    pub fn kept_elsewhere(&self) -> impl Iterator<Item = (NodeId, &Zone)> {
        self.replicas.zones()
    }

    /// Returns the name of the borrower that had this key, if the operator has replaced the key.
    pub fn replaced_borrower(&self, key: &DomainKey) -> Option<&str> {
        self.successions.replaced_borrower(key)
    }

    /// Returns the earlier keys of the borrower with this name, even if no new key has joined yet.
    pub fn predecessors(&self, name: &str) -> BTreeSet<DomainKey> {
        self.successions.predecessors(self.zones.interconnect(), name)
    }
}
