//! Checks the capacity that is guaranteed to partners against the offers of the zones' nodes.
//!
//! A *guarantee* is the part of a partner's quota that other partners can't take. Zones can have nodes in common, so
//! the checks cover all zones of the domain, including those that other supernodes manage.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{DomainKey, Resource, Resources};
use rear_proto::{
    Code, Flavour, Refusal,
    operator::{Guarantees, Nodes, Quota, ZoneId},
};

use super::Zones;
use crate::{replicas::Replicas, view::DomainView};

/// A guarantee to one partner in one zone.
struct Guarantee<'a> {
    partner: DomainKey,
    /// Local name of the partner.
    name: &'a str,
    zone: &'a ZoneId,
    quota: Quota,
}

impl Zones {
    /// Returns the guarantees in all zones of the domain, and the capacity that `offers` supply in those zones.
    ///
    /// `except` names a partner and a zone whose guarantee is left out.
    pub(crate) fn guarantees<'a>(
        &self,
        view: DomainView<'_>,
        offers: impl Iterator<Item = &'a Arc<Flavour>>,
        except: Option<(&DomainKey, &ZoneId)>,
    ) -> Guarantees {
        let mut guarantees = Guarantees::default();
        for Guarantee { partner, zone, quota, .. } in self.all_guarantees(view) {
            if except != Some((&partner, zone)) {
                guarantees.add_guarantee(zone, &quota.guaranteed);
            }
        }

        let zones = self.all_zones(view.replicas);
        for offer in offers {
            let containing = zones.iter().filter(|(_, nodes)| nodes.contain(offer)).map(|(zone, _)| (*zone).clone());
            guarantees.add_node(containing.collect(), &offer.base);
        }
        guarantees
    }

    /// Returns the zones whose nodes supply less than is guaranteed there, each with the missing capacity.
    ///
    /// This can happen although each guarantee was checked, because nodes can leave a zone or offer less than before.
    pub(crate) fn short_zones<'a>(
        &self,
        view: DomainView<'_>,
        offers: impl Iterator<Item = &'a Arc<Flavour>>,
    ) -> BTreeMap<ZoneId, Resources> {
        let guaranteed_zones: BTreeSet<&ZoneId> = self
            .all_guarantees(view)
            .filter(|guarantee| !guarantee.quota.guaranteed.is_zero())
            .map(|guarantee| guarantee.zone)
            .collect();
        if guaranteed_zones.is_empty() {
            return BTreeMap::new();
        }

        let guarantees = self.guarantees(view, offers, None);
        guaranteed_zones
            .into_iter()
            .map(|zone| (zone.clone(), guarantees.missing_in(zone)))
            .filter(|(_, missing)| !missing.is_zero())
            .collect()
    }

    /// Refuses a quota that guarantees more of a zone than its nodes supply in addition to the other guarantees.
    /// Lowering a guarantee is never refused.
    pub(super) fn check_guarantee(
        &self,
        view: DomainView<'_>,
        zone: &ZoneId,
        partner: &DomainKey,
        quota: &Quota,
        offers: &[Arc<Flavour>],
    ) -> Result<(), Refusal> {
        let Some(own_zone) = self.interconnect.zone(zone) else { return Ok(()) };

        // Describe the other guarantees that may compete for the zone's nodes.
        let overlapping = self.overlapping_zones(view.replicas, zone);
        let mut competing = Vec::new();
        for other in self.all_guarantees(view) {
            let is_being_replaced = other.partner == *partner && other.zone == zone;
            if !is_being_replaced && overlapping.contains(other.zone) && !other.quota.guaranteed.is_zero() {
                competing.push(format!("{} to {} in zone {}", other.quota.guaranteed, other.name, other.zone));
            }
        }
        // While the zone's nodes have reported no offers, a single partner can get any guarantee.
        if competing.is_empty() && !offers.iter().any(|offer| own_zone.nodes.contain(offer)) {
            return Ok(());
        }

        let old_guarantee = match self.interconnect.relationship(partner) {
            Some(relationship) if relationship.is_shared(zone) => relationship.quota(zone).guaranteed,
            Some(_) | None => Resources::default(),
        };
        let left = self.guarantees(view, offers.iter(), Some((partner, zone))).available_in(zone);
        let mut shortages = Vec::new();
        for resource in Resource::ALL {
            let wanted = quota.guaranteed.of(resource);
            if wanted > left.of(resource) && wanted > old_guarantee.of(resource) {
                shortages.push(format!("{resource} {} wanted, {} left", wanted, left.of(resource)));
            }
        }
        if shortages.is_empty() {
            return Ok(());
        }

        let already = if competing.is_empty() {
            String::new()
        } else {
            format!("; already guaranteed: {}", competing.join(", "))
        };
        let text = format!("zone {zone} cannot guarantee that much: {}{already}", shortages.join(", "));
        Err(Refusal::new(Code::Closed, text))
    }

    /// Returns the zones that may have nodes in common with a zone, including that zone itself.
    pub(super) fn overlapping_zones(&self, replicas: &Replicas, zone: &ZoneId) -> BTreeSet<ZoneId> {
        let zones = self.all_zones(replicas);
        let Some(own_nodes) = zones.get(zone) else { return BTreeSet::from([zone.clone()]) };
        zones
            .iter()
            .filter(|(id, nodes)| *id == &zone || may_share(own_nodes, nodes))
            .map(|(id, _)| (*id).clone())
            .collect()
    }

    /// Returns the domain's zones, including those that other supernodes manage.
    fn all_zones<'a>(&'a self, replicas: &'a Replicas) -> BTreeMap<&'a ZoneId, &'a Nodes> {
        let elsewhere = replicas.zones().map(|(_, zone)| (&zone.info.id, &zone.nodes));
        elsewhere.chain(self.interconnect.zones().map(|(id, zone)| (id, &zone.nodes))).collect()
    }

    /// Returns the quotas in all shared zones, at this supernode and at the others. A quota's guarantee may be zero.
    fn all_guarantees<'a>(&'a self, view: DomainView<'a>) -> impl Iterator<Item = Guarantee<'a>> {
        let mut guarantees = Vec::new();
        for (partner, relationship) in
            self.interconnect.relationships().filter(|(_, relationship)| !relationship.has_left())
        {
            for zone in relationship.shared() {
                guarantees.push(Guarantee {
                    partner: *partner,
                    name: relationship.name(),
                    zone,
                    quota: relationship.quota(zone),
                });
            }
        }
        for replica in view.replicas.relationships(view.own_domain) {
            // A relationship keeps the quota of a zone that is no longer shared.
            for (zone, quota) in replica.quotas.iter().filter(|(zone, _)| replica.ours.shares.contains_key(*zone)) {
                guarantees.push(Guarantee {
                    partner: replica.partner,
                    name: &replica.name,
                    zone,
                    quota: quota.clone(),
                });
            }
        }
        guarantees.into_iter()
    }
}

/// Returns whether two zones may have a node in common.
fn may_share(one: &Nodes, other: &Nodes) -> bool {
    match (one, other) {
        (Nodes::Listed(one), Nodes::Listed(other)) => !one.is_disjoint(other),
        (Nodes::Labelled { .. }, _) | (_, Nodes::Labelled { .. }) => true,
    }
}
