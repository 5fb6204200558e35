//! Collects what this node knows about its providers, for a [survey](orchestrator::survey).

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use federation::messages::PartnerView;
use kernel::{DomainKey, NodeId, Resources, Time};
use orchestrator::survey::{Access, Offer, Provider};
use rear_proto::{Flavour, flavour::Partitionable, local::Side, membership::Role, operator::Quota};

use crate::capacity::runs_workloads;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Seller {
    Domain(DomainKey),
    Member(NodeId),
}

/// Returns this node, unless it never offers anything, and all other providers.
pub fn providers(managers: &Managers, now: Time) -> Vec<Provider> {
    this_node(managers).into_iter().chain(others(managers, now)).collect()
}

/// Returns the partners, the other members, and any other domain with a known offer.
pub fn others(managers: &Managers, now: Time) -> Vec<Provider> {
    let Managers { federation, discovery, .. } = managers;
    let named = |name| Provider { name, ..Provider::default() };
    let partners = crate::providers::partner_names(managers, now).into_iter();
    let mut all: BTreeMap<_, _> = partners.map(|(key, name)| (Seller::Domain(key), named(name))).collect();
    all.extend(federation.partners(now).map(|view| (Seller::Domain(view.domain.key), partner(managers, view))));
    for member in federation.members().filter(|member| !member.revoked && member.role != Role::Catalogue) {
        let access = if member.connected { Access::Open } else { Access::Offline };
        let name = member.name.unwrap_or_else(|| member.node.short());
        all.insert(Seller::Member(member.node), Provider { access, ..named(name) });
    }
    let own = federation.status(now).map(|own| own.domain.key);
    let down: BTreeSet<_> =
        discovery.endpoints().filter(|endpoint| !endpoint.up).map(|endpoint| endpoint.node).collect();
    for view in discovery.candidates(now) {
        let Flavour { id, owner, provider, domain, .. } = view.flavour;
        if !runs_workloads(view.flavour) || down.contains(&provider.node) {
            continue;
        }
        let (limit, used) = match discovery.zone_of(&provider.node, *id) {
            Some(zone) => (limits(managers, domain.key).remove(zone), used_in_zone(managers, provider.node, zone)),
            None => (Some(Quota::whole().limit), Resources::default()),
        };
        let seller = if own == Some(domain.key) {
            all.entry(Seller::Member(*owner)).or_insert_with(|| named(owner.short()))
        } else {
            all.entry(Seller::Domain(domain.key)).or_insert_with(|| named(domain.name.clone()))
        };
        if seller.access != Access::Suspended {
            seller.offers.push(Offer { flavour: view.flavour.clone(), round_trip_ms: view.round_trip_ms, limit, used });
        }
    }
    all.into_iter()
        .map(|(seller, provider)| Provider { is_of_domain: matches!(seller, Seller::Member(_)), ..provider })
        .collect()
}

fn this_node(managers: &Managers) -> Option<Provider> {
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
        access,
        limits: Vec::new(),
        offers,
    })
}

fn partner(managers: &Managers, view: PartnerView) -> Provider {
    let limits: Vec<_> = limits(managers, view.domain.key).into_values().collect();
    let access = if managers.federation.own_domain().role() != Role::Supernode {
        // Only supernodes talk to partners.
        Access::Unknown
    } else if view.ban_reason.is_some() || view.grants_access == Some(false) {
        Access::Suspended
    } else if view.supernodes.iter().all(|(_, is_connected)| !is_connected) {
        Access::Offline
    } else if limits.is_empty() {
        Access::Unshared
    } else {
        Access::Open
    };
    Provider { name: view.name, access, limits, ..Provider::default() }
}

/// Returns this domain's limits at a partner, by zone.
fn limits(managers: &Managers, partner: DomainKey) -> BTreeMap<&str, Resources> {
    let Some(link) = managers.federation.interconnect().link(&partner) else { return BTreeMap::new() };
    link.offered().filter_map(|(zone, _)| Some((zone.as_str(), link.granted(zone)?.quota.limit))).collect()
}

/// Returns what this node has bought from a seller in one of the seller's zones. A supernode also buys for its members.
fn used_in_zone(managers: &Managers, seller: NodeId, zone: &str) -> Resources {
    let mut used = Resources::default();
    for contract in managers.contract.contracts() {
        let is_bought_there = contract.state.is_live() && contract.role == Side::Consumer && contract.seller == seller;
        if is_bought_there && managers.discovery.zone_of(&seller, contract.flavour) == Some(zone) {
            used = used.saturating_add(&contract.partition);
        }
    }
    used
}
