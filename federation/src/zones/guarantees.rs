//! Checks the capacity that is guaranteed to partners against the offers of the zones' nodes.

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
    /// Returns the guarantees in all zones of the domain, and the capacity that `offers` supply there. `but` names a
    /// partner and a zone whose guarantee is left out.
    pub(crate) fn guarantees<'a>(
        &self,
        view: DomainView<'_>,
        offers: impl Iterator<Item = &'a Arc<Flavour>>,
        but: Option<(&DomainKey, &ZoneId)>,
    ) -> Guarantees {
        let (zones, mut all) = (self.all_zones(view.replicas), Guarantees::default());
        for Guarantee { partner, zone, quota, .. } in self.all_guarantees(view) {
            if but != Some((&partner, zone)) {
                all.add_guarantee(zone, &quota.guaranteed);
            }
        }
        for offer in offers {
            let inside = zones.iter().filter(|(_, nodes)| nodes.contain(offer));
            all.add_node(inside.map(|(zone, _)| (*zone).clone()).collect(), &offer.base);
        }
        all
    }

    /// Returns the zones whose nodes supply less than is guaranteed there, and the missing capacity. Nodes can leave a
    /// zone, or offer less than before.
    pub(crate) fn short_zones<'a>(
        &self,
        view: DomainView<'_>,
        offers: impl Iterator<Item = &'a Arc<Flavour>>,
    ) -> BTreeMap<ZoneId, Resources> {
        let promised = self.all_guarantees(view).filter(|promise| !promise.quota.guaranteed.is_zero());
        let promised: BTreeSet<&ZoneId> = promised.map(|promise| promise.zone).collect();
        if promised.is_empty() {
            return BTreeMap::new();
        }
        let all = self.guarantees(view, offers, None);
        let missing = promised.into_iter().map(|zone| (zone.clone(), all.missing_in(zone)));
        missing.filter(|(_, missing)| !missing.is_zero()).collect()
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
        let Some((_, own)) = self.interconnect.zones().find(|(id, _)| *id == zone) else { return Ok(()) };
        let overlapping = self.overlapping_zones(view.replicas, zone);
        let others: Vec<Guarantee<'_>> =
            self.all_guarantees(view).filter(|promise| promise.partner != *partner || promise.zone != zone).collect();
        let others =
            others.iter().filter(|promise| overlapping.contains(promise.zone) && !promise.quota.guaranteed.is_zero());
        let others: Vec<String> = others
            .map(|promise| format!("{} to {} in zone {}", promise.quota.guaranteed, promise.name, promise.zone))
            .collect();
        // While the zone's nodes have reported no offers, a single partner can get any guarantee.
        if others.is_empty() && !offers.iter().any(|offer| own.nodes.contain(offer)) {
            return Ok(());
        }
        let link = self.interconnect.link(partner).filter(|link| link.shared().any(|shared| shared == zone));
        let before = link.map(|link| link.quota(zone).guaranteed).unwrap_or_default();
        let left = self.guarantees(view, offers.iter(), Some((partner, zone))).available_in(zone);
        let is_too_much = |resource: &Resource| {
            let wanted = quota.guaranteed.of(*resource);
            wanted > left.of(*resource) && wanted > before.of(*resource)
        };
        let short: Vec<String> = Resource::ALL
            .into_iter()
            .filter(is_too_much)
            .map(|resource| format!("{resource} {} wanted, {} left", quota.guaranteed.of(resource), left.of(resource)))
            .collect();
        if short.is_empty() {
            return Ok(());
        }
        let already =
            if others.is_empty() { String::new() } else { format!("; already guaranteed: {}", others.join(", ")) };
        let text = format!("zone {zone} cannot guarantee that much: {}{already}", short.join(", "));
        Err(Refusal::new(Code::Closed, text))
    }

    /// Returns the zones that may share nodes with a zone, including itself.
    pub(super) fn overlapping_zones(&self, replicas: &Replicas, zone: &ZoneId) -> BTreeSet<ZoneId> {
        let all = self.all_zones(replicas);
        let Some(own) = all.get(zone) else { return BTreeSet::from([zone.clone()]) };
        let overlapping = all.iter().filter(|(id, nodes)| *id == &zone || may_share(own, nodes));
        overlapping.map(|(id, _)| (*id).clone()).collect()
    }

    /// Returns the domain's zones, including those that other supernodes manage.
    fn all_zones<'a>(&'a self, replicas: &'a Replicas) -> BTreeMap<&'a ZoneId, &'a Nodes> {
        let elsewhere = replicas.zones().map(|(_, zone)| (&zone.info.id, &zone.nodes));
        elsewhere.chain(self.interconnect.zones().map(|(id, zone)| (id, &zone.nodes))).collect()
    }

    fn all_guarantees<'a>(&'a self, view: DomainView<'a>) -> impl Iterator<Item = Guarantee<'a>> {
        let live = self.interconnect.links().filter(|(_, link)| !link.has_left());
        let own = live.flat_map(|(partner, link)| {
            let name = link.name();
            link.shared().map(move |zone| Guarantee { partner: *partner, name, zone, quota: link.quota(zone) })
        });
        own.chain(view.replicas.links(view.own_domain).flat_map(|replica| {
            let shared = replica.quotas.iter().filter(move |(zone, _)| replica.ours.shares.contains_key(*zone));
            let (partner, name) = (replica.partner, replica.name.as_str());
            shared.map(move |(zone, quota)| Guarantee { partner, name, zone, quota: quota.clone() })
        }))
    }
}

/// Returns whether two zones may have a node in common.
fn may_share(one: &Nodes, other: &Nodes) -> bool {
    match (one, other) {
        (Nodes::Listed(one), Nodes::Listed(other)) => !one.is_disjoint(other),
        (Nodes::Labelled { .. }, _) | (_, Nodes::Labelled { .. }) => true,
    }
}
