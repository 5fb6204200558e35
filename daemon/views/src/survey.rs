//! Collects what this node knows about its providers, for a [survey](orchestrator::survey).

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use federation::messages::PartnerView;
use kernel::{DomainKey, NodeId, Resources, Time};
use orchestrator::survey::{Access, Offer, Provider};
use rear_proto::{Flavour, flavour::Partitionable, local::Side, membership::Role, operator::Quota};
use serde::{Deserialize, Serialize};

use crate::capacity::runs_workloads;

/// A provider other than this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum ProviderId {
    Domain(DomainKey),
    Member(NodeId),
}

/// What is known about a provider, apart from its offers. A supernode knows more than the other nodes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Terms {
    #[serde(rename = "seller")]
    provider_id: ProviderId,
    name: String,
    access: Access,
    /// The zones that a partner lends to this domain, by name.
    zones: BTreeMap<String, ZoneUse>,
    /// Whether the partner lends nothing any more, because it has ended the partnership, or it or this domain has left their pool.
    #[serde(default)]
    has_left: bool,
    /// Whether the member offers nothing even while it is connected.
    #[serde(default)]
    is_laptop: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct ZoneUse {
    limit: Resources,
    /// What this node has bought there. A supernode also buys for its members.
    used: Resources,
}

/// Returns this node, unless it never offers anything, and all other providers. `reported` are the terms from this
/// node's supernode, if it has asked one.
pub fn providers(managers: &Managers, now: Time, reported: &[Terms]) -> Vec<Provider> {
    this_node(managers).into_iter().chain(others(managers, now, reported).into_values()).collect()
}

/// Returns the supernodes of this domain that aren't connected. Nothing can be bought through them.
fn lost_supernodes(managers: &Managers) -> BTreeSet<NodeId> {
    let lost = managers.federation.members().filter(|member| member.role == Role::Supernode && !member.connected);
    lost.map(|member| member.node).collect()
}

/// Returns the terms of the partners and of the other members.
pub fn terms(managers: &Managers, now: Time) -> Vec<Terms> {
    let federation = &managers.federation;
    let plain = |provider_id, name, access| Terms {
        provider_id,
        name,
        access,
        zones: BTreeMap::new(),
        has_left: false,
        is_laptop: false,
    };
    let mut partners = BTreeMap::new();
    for (key, name) in crate::providers::partner_names(managers, now) {
        partners.insert(key, plain(ProviderId::Domain(key), name, Access::Open));
    }
    let former = federation.domain_names(now).former;
    for view in federation.partners(now) {
        let has_left_pool = former.contains(&view.name);
        partners.insert(view.domain.key, partner(managers, view, has_left_pool));
    }

    let mut all: Vec<_> = partners.into_values().collect();
    let laptops = crate::servers::laptops(managers);
    for member in federation.members().filter(|member| !member.revoked && member.role != Role::Catalogue) {
        let access = if member.connected { Access::Open } else { Access::Offline };
        let name = member.name.unwrap_or_else(|| member.node.short());
        let is_laptop = laptops.contains(&member.node);
        all.push(Terms { is_laptop, ..plain(ProviderId::Member(member.node), name, access) });
    }
    all
}

/// Returns the partners, the other members, and any other domain with a known offer.
pub(crate) fn others(managers: &Managers, now: Time, reported: &[Terms]) -> BTreeMap<ProviderId, Provider> {
    let Managers { federation, discovery, .. } = managers;
    let own = federation.status(now);
    let mut known: BTreeMap<_, _> = terms(managers, now).into_iter().map(|terms| (terms.provider_id, terms)).collect();
    for terms in reported {
        let is_this_node = own.as_ref().is_some_and(|own| terms.provider_id == ProviderId::Member(own.node));
        let is_connected = known.get(&terms.provider_id).is_some_and(|own_terms| own_terms.access == Access::Open);
        if !is_this_node && !is_connected {
            known.insert(terms.provider_id, terms.clone());
        } else if let Some(own_terms) = known.get_mut(&terms.provider_id) {
            own_terms.is_laptop = terms.is_laptop;
        }
    }

    let mut all = BTreeMap::new();
    for Terms { provider_id, name, access, zones, is_laptop, .. } in known.values() {
        let limits = zones.values().map(|zone| zone.limit).collect();
        let provider =
            Provider { name: name.clone(), access: *access, is_laptop: *is_laptop, limits, ..Provider::default() };
        all.insert(*provider_id, provider);
    }
    let mut down = lost_supernodes(managers);
    down.extend(discovery.endpoints().filter(|endpoint| !endpoint.up).map(|endpoint| endpoint.node));
    for view in discovery.candidates(now) {
        let Flavour { id, owner, provider, domain, .. } = view.flavour;
        if !runs_workloads(view.flavour) || down.contains(&provider.node) {
            continue;
        }
        let is_own = own.as_ref().is_some_and(|own| own.domain.key == domain.key);
        let provider_id = if is_own { ProviderId::Member(*owner) } else { ProviderId::Domain(domain.key) };
        let zone = match discovery.zone_of(&provider.node, *id) {
            Some(zone) => known.get(&provider_id).and_then(|terms| terms.zones.get(zone)).copied(),
            None => Some(ZoneUse { limit: Quota::whole().limit, used: Resources::default() }),
        };
        let entry = all.entry(provider_id).or_insert_with(|| Provider {
            name: if is_own { owner.short() } else { domain.name.clone() },
            ..Provider::default()
        });
        // A member keeps the offers of a partner for a while after its supernode has lost that partner or its loan.
        let has_left = known.get(&provider_id).is_some_and(|terms| terms.has_left);
        let is_of_ended_loan = entry.access == Access::Ended && zone.is_none();
        let is_gone = !is_own && (entry.access == Access::Offline || has_left || is_of_ended_loan);
        if entry.access != Access::Suspended && !is_gone {
            entry.offers.push(Offer {
                flavour: view.flavour.clone(),
                round_trip_ms: view.round_trip_ms,
                limit: zone.map(|zone| zone.limit),
                used: zone.map(|zone| zone.used).unwrap_or_default(),
            });
        }
    }
    for (provider_id, provider) in &mut all {
        provider.is_of_domain = matches!(provider_id, ProviderId::Member(_));
        provider.is_laptop &= provider.offers.is_empty();
    }
    all
}

pub(crate) fn this_node(managers: &Managers) -> Option<Provider> {
    let offer = |mut flavour: Flavour| {
        // A node can take any amount of its own capacity.
        flavour.policies.partitionable = Some(Partitionable::default());
        Offer { flavour, round_trip_ms: Some(0), limit: Some(Quota::whole().limit), used: Resources::default() }
    };
    let offers: Vec<_> = managers.rear.flavours().filter(runs_workloads).map(offer).collect();
    let access = if managers.rear.is_draining() { Access::Draining } else { Access::Open };
    let is_provider = !offers.is_empty() || access == Access::Draining;
    is_provider.then(|| Provider {
        name: "this node".to_owned(),
        is_this_node: true,
        is_of_domain: true,
        is_laptop: false,
        access,
        limits: Vec::new(),
        offers,
    })
}

fn partner(managers: &Managers, view: PartnerView, has_left_pool: bool) -> Terms {
    let zones = zones(managers, &view);
    let relationship = managers.federation.interconnect().relationship(&view.domain.key);
    let has_left = has_left_pool || relationship.is_some_and(|relationship| relationship.has_left());
    let has_ended_loan = zones.is_empty() && relationship.is_some_and(|relationship| relationship.has_ended_loan());
    let access = if has_left {
        Access::Ended
    } else if managers.federation.own_domain().role() != Role::Supernode {
        // Only supernodes talk to partners.
        Access::Unknown
    } else if view.ban_reason.is_some() || view.grants_access == Some(false) {
        Access::Suspended
    } else if view.supernodes.iter().all(|(_, is_connected)| !is_connected) {
        Access::Offline
    } else if has_ended_loan {
        Access::Ended
    } else if zones.is_empty() {
        Access::Unshared
    } else {
        Access::Open
    };
    let provider_id = ProviderId::Domain(view.domain.key);
    Terms { provider_id, name: view.name, access, zones, has_left, is_laptop: false }
}

/// Returns the zones that a partner has granted to this domain.
fn zones(managers: &Managers, partner: &PartnerView) -> BTreeMap<String, ZoneUse> {
    let mut zones = BTreeMap::new();
    let Some(relationship) = managers.federation.interconnect().relationship(&partner.domain.key) else { return zones };
    for (zone, _) in relationship.offered() {
        if let Some(grant) = relationship.granted(zone) {
            zones.insert(zone.to_string(), ZoneUse { limit: grant.quota.limit, used: Resources::default() });
        }
    }
    for contract in managers.contract.contracts() {
        if contract.state.is_live()
            && contract.role == Side::Consumer
            && partner.supernodes.iter().any(|(party, _)| party.node == contract.seller)
            && let Some(name) = managers.discovery.zone_of(&contract.seller, contract.flavour)
            && let Some(zone) = zones.get_mut(name)
        {
            zone.used = zone.used.saturating_add(&contract.partition);
        }
    }
    zones
}
