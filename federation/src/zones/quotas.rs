//! Zones that partners may use: counts the partners' orders towards their quotas, and tells Discovery which zones each
//! partner may see.

use std::{collections::BTreeMap, sync::Arc};

use kernel::{
    AllocationId, ContractId, DomainKey,
    planted::{self, Bug},
};
use manager_messages::{OpenZone, OrderRoute, QuotaOrder, ToContract, ToDiscovery, ZoneTerms};
use rear_proto::{
    Code, Refusal,
    operator::{Quota, ZoneId},
    unused::UnusedSale,
};

use super::Zones;
use crate::{
    env::Env,
    federations::Federations,
    interconnect::{PartnerLink, Phase, Role},
    messages::{Context, Effect},
    quota_use::QuotaUse,
    record,
    view::DomainView,
};

impl Zones {
    /// Returns how much a partner uses of one of this domain's zones.
    pub fn taken(&self, partner: &DomainKey, zone: &ZoneId) -> kernel::Resources {
        self.quota_uses.taken(*partner, zone)
    }

    /// Returns the storage in that use which may exceed the quota, because its orders have returned to their data.
    pub fn returned_storage(&self, partner: &DomainKey, zone: &ZoneId) -> kernel::Quantity {
        self.quota_uses.returned(*partner, zone)
    }

    /// Handles a partner's order for a zone: takes its part of the quota, or refuses the order.
    pub(crate) fn take_quota(
        &mut self,
        cx: &mut Context<'_>,
        view: DomainView<'_>,
        order: AllocationId,
        quota_order: QuotaOrder,
        route: Result<OrderRoute, Refusal>,
    ) {
        let now = cx.now;
        let share = self.share_of(view.federations, quota_order.partner, &quota_order.zone);
        let quota = self.quota(&quota_order.partner, &quota_order.zone);
        let excess = quota
            .as_ref()
            .filter(|_| quota_order.has_slots)
            .and_then(|quota| self.quota_uses.excess(&quota_order, quota));
        let turn = excess.map(Box::new).zip(route.clone().ok());
        let route = route.and_then(|route| {
            let quota = quota.ok_or_else(|| Refusal::from(Code::NotShared))?;
            let overlapping =
                quota_order.free.map(|_| self.overlapping_zones(view.replicas, &quota_order.zone)).unwrap_or_default();
            let (quota_use, displaced) =
                self.quota_uses.take(now, order, quota_order, &quota, |zone| overlapping.contains(zone))?;
            for (order, UnusedSale { allocation, .. }) in displaced {
                cx.emit(Effect::Keep(record::interconnect::<QuotaUse>(record::QUOTA_USE, order.as_bytes(), None)));
                cx.emit(Effect::Contract(ToContract::Evict { allocation }));
            }
            cx.emit(Effect::Keep(record::interconnect(record::QUOTA_USE, order.as_bytes(), Some(&quota_use))));
            Ok(route)
        });
        if route.is_ok() {
            self.update_visible_zones(cx, view);
        }
        cx.emit(Effect::Contract(match (route, turn) {
            (Err(refusal), Some((excess, route))) => {
                ToContract::OverQuota { allocation: order, route, share, excess, refusal }
            }
            (route, _) => ToContract::Resolved { allocation: order, route, share },
        }));
    }

    /// Notes that an order is still unused after its firm time. If it yields, the partner sees its part of the quota as free.
    pub(crate) fn mark_unused(
        &mut self,
        cx: &mut Context<'_>,
        view: DomainView<'_>,
        order: AllocationId,
        sale: UnusedSale,
    ) {
        let quota = self.quota_uses.get(&order).and_then(|used| self.quota(&used.partner, &used.zone));
        if quota.is_some_and(|quota| self.quota_uses.mark_unused(order, sale, &quota)) {
            self.update_visible_zones(cx, view);
        }
    }

    pub(crate) fn unmark_unused(&mut self, cx: &mut Context<'_>, view: DomainView<'_>, order: &AllocationId) {
        if self.quota_uses.unmark_unused(order) {
            self.update_visible_zones(cx, view);
        }
    }

    /// Returns a partner's quota in a zone that it can see.
    fn quota(&self, partner: &DomainKey, zone: &ZoneId) -> Option<Quota> {
        let link = self.interconnect.link(partner)?;
        link.is_visible(zone).then(|| link.quota(zone))
    }

    pub(crate) fn contract_made(
        &mut self,
        cx: &mut Context<'_>,
        federations: &Federations,
        order: AllocationId,
        contract: ContractId,
    ) {
        let Some(quota_use) = self.quota_uses.get(&order) else { return };
        let quota_use = QuotaUse { contract: Some(contract), ..quota_use.clone() };
        cx.emit(Effect::Keep(record::interconnect(record::QUOTA_USE, order.as_bytes(), Some(&quota_use))));
        // A member may have lost the zone between its reservation and its purchase.
        let link = self.interconnect.link(&quota_use.partner);
        if federations.is_of_pool(&quota_use.partner)
            && link.is_some_and(|link| link.shared().all(|zone| *zone != quota_use.zone))
        {
            cx.emit(Effect::Rear(manager_messages::ToRear::EndSale { contract }));
        }
        self.quota_uses.put(order, quota_use);
    }

    pub(crate) fn return_quota(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        order: AllocationId,
    ) {
        if planted::is(Bug::KeepStake) {
            return;
        }
        let Some(quota_use) = self.quota_uses.remove(&order) else { return };
        cx.emit(Effect::Keep(record::interconnect::<QuotaUse>(record::QUOTA_USE, order.as_bytes(), None)));
        let link = self.interconnect.link(&quota_use.partner);
        // With its last contract there, the partner also loses its grant for a zone that it has deregistered.
        if link.is_some_and(|link| link.registration(Role::Provider, &quota_use.zone) == Phase::Deregistering) {
            self.link_changed(cx, env, view, quota_use.partner);
        } else {
            self.update_visible_zones(cx, view);
        }
    }

    /// Sends Discovery the zones that partners may see, if anything has changed.
    pub(crate) fn update_visible_zones(&mut self, cx: &mut Context<'_>, view: DomainView<'_>) {
        if view.own_domain.role() != rear_proto::membership::Role::Supernode {
            return;
        }
        self.update_shares(cx, view.federations);
        let (interconnect, quota_uses) = (&self.interconnect, &self.quota_uses);
        let own = interconnect.zones().filter(|(_, zone)| !view.replicas.is_fenced(view.own_domain, &zone.nodes));
        let zones = own.filter_map(|(id, zone)| {
            let is_shown = |link: &PartnerLink| {
                link.is_visible(id) || planted::is(Bug::ShowUnregistered) && link.shared().any(|zone| zone == id)
            };
            let links = interconnect.links().filter(|(_, link)| is_shown(link));
            let viewers: BTreeMap<DomainKey, ZoneTerms> = links
                .map(|(partner, link)| {
                    let (quota, taken) = (link.quota(id), quota_uses.kept(*partner, id));
                    (
                        *partner,
                        ZoneTerms {
                            supernode: None,
                            left: quota.limit.saturating_sub(&taken),
                            guaranteed_left: quota.guaranteed.saturating_sub(&taken),
                        },
                    )
                })
                .collect();
            let is_guarded = viewers
                .keys()
                .any(|partner| interconnect.link(partner).is_some_and(|link| !link.quota(id).guaranteed.is_zero()));
            let open = OpenZone { id: id.clone(), nodes: zone.nodes.clone(), viewers, is_guarded };
            (!open.viewers.is_empty()).then_some(open)
        });
        let open: Arc<[OpenZone]> = zones.chain(view.replicas.open_zones(view.own_domain)).collect();
        if self.visible_zones.as_deref().unwrap_or_default() != &*open {
            self.visible_zones = Some(Arc::clone(&open));
            cx.emit(Effect::Discovery(ToDiscovery::Zones(open)));
        }
    }
}
