//! The zones that partners may use: counts the partners' orders towards their quotas, and tells Discovery which zones
//! each partner may see.
//!
//! `quota_use.rs` does the counting, and explains how unused orders yield.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{AllocationId, ContractId, DomainKey, planted::Bug};
use manager_messages::{OpenZone, OrderRoute, QuotaOrder, ToContract, ToDiscovery, ZoneTerms};
use rear_proto::{
    Code, Refusal,
    operator::{Quota, Zone, ZoneId},
    unused::UnusedSale,
};

use super::Zones;
use crate::{
    env::Env,
    federations::Federations,
    interconnect::{Phase, Role},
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

    /// Returns the storage of a partner's orders that have returned to their data. This storage may exceed the quota.
    pub fn returned_storage(&self, partner: &DomainKey, zone: &ZoneId) -> kernel::Quantity {
        self.quota_uses.returned(*partner, zone)
    }

    /// Handles a partner's order in a zone: takes the order's part of the quota, and tells Contract the result.
    ///
    /// `route` is where Discovery has found that the order must go, or Discovery's refusal.
    pub(crate) fn take_quota(
        &mut self,
        cx: &mut Context<'_>,
        view: DomainView<'_>,
        order: AllocationId,
        quota_order: QuotaOrder,
        route: Result<OrderRoute, Refusal>,
    ) {
        let share = self.share_of(view.federations, quota_order.partner, &quota_order.zone);
        let route = match route {
            Ok(route) => route,
            Err(refusal) => {
                cx.emit(Effect::Contract(ToContract::Resolved { allocation: order, route: Err(refusal), share }));
                return;
            }
        };
        let Some(quota) = self.quota(&quota_order.partner, &quota_order.zone) else {
            let route = Err(Refusal::from(Code::NotShared));
            cx.emit(Effect::Contract(ToContract::Resolved { allocation: order, route, share }));
            return;
        };

        // If the provider runs jobs whose users take turns, the partner's other users may make room for an order that
        // exceeds the quota. Contract needs to know by how much.
        let excess = if quota_order.has_slots { self.quota_uses.excess(&quota_order, &quota) } else { None };

        let message = match (self.count_order(cx, view, order, quota_order, &quota), excess) {
            (Ok(()), _) => {
                self.update_visible_zones(cx, view);
                ToContract::Resolved { allocation: order, route: Ok(route), share }
            }
            (Err(refusal), Some(excess)) => {
                ToContract::OverQuota { allocation: order, route, share, excess: Box::new(excess), refusal }
            }
            (Err(refusal), None) => ToContract::Resolved { allocation: order, route: Err(refusal), share },
        };
        cx.emit(Effect::Contract(message));
    }

    /// Counts an order towards a quota, stores that use, and ends the unused orders that it displaces.
    fn count_order(
        &mut self,
        cx: &mut Context<'_>,
        view: DomainView<'_>,
        order: AllocationId,
        quota_order: QuotaOrder,
        quota: &Quota,
    ) -> Result<(), Refusal> {
        // The overlapping zones only matter if another partner has a guarantee at the order's destination.
        let overlapping = if quota_order.free.is_some() {
            self.overlapping_zones(view.replicas, &quota_order.zone)
        } else {
            BTreeSet::new()
        };
        let (quota_use, displaced) =
            self.quota_uses.take(cx.now, order, quota_order, quota, |zone| overlapping.contains(zone))?;

        for (unused_order, UnusedSale { allocation, .. }) in displaced {
            keep_quota_use(cx, unused_order, None);
            cx.emit(Effect::Contract(ToContract::Evict { allocation }));
        }
        keep_quota_use(cx, order, Some(&quota_use));
        Ok(())
    }

    /// Notes that an order is still unused after its firm time.
    ///
    /// If the order yields, the partner sees the order's part of the quota as free.
    pub(crate) fn mark_unused(
        &mut self,
        cx: &mut Context<'_>,
        view: DomainView<'_>,
        order: AllocationId,
        sale: UnusedSale,
    ) {
        let Some(quota_use) = self.quota_uses.get(&order) else { return };
        let Some(quota) = self.quota(&quota_use.partner, &quota_use.zone) else { return };
        let yields = self.quota_uses.mark_unused(order, sale, &quota);
        if yields {
            self.update_visible_zones(cx, view);
        }
    }

    /// Notes that an order is no longer unused.
    pub(crate) fn unmark_unused(&mut self, cx: &mut Context<'_>, view: DomainView<'_>, order: &AllocationId) {
        let had_yielded = self.quota_uses.unmark_unused(order);
        if had_yielded {
            self.update_visible_zones(cx, view);
        }
    }

    /// Returns a partner's quota in a zone, or `None` if the partner can't see the zone.
    fn quota(&self, partner: &DomainKey, zone: &ZoneId) -> Option<Quota> {
        let relationship = self.interconnect.relationship(partner)?;
        if relationship.is_visible(zone) { Some(relationship.quota(zone)) } else { None }
    }

    /// Records the contract that an order has led to.
    pub(crate) fn contract_made(
        &mut self,
        cx: &mut Context<'_>,
        federations: &Federations,
        order: AllocationId,
        contract: ContractId,
    ) {
        let Some(quota_use) = self.quota_uses.get(&order) else { return };
        let quota_use = QuotaUse { contract: Some(contract), ..quota_use.clone() };
        keep_quota_use(cx, order, Some(&quota_use));

        // A member of a pool may have lost the zone between its reservation and its purchase.
        let has_lost_zone = self
            .interconnect
            .relationship(&quota_use.partner)
            .is_some_and(|relationship| !relationship.is_shared(&quota_use.zone));
        if has_lost_zone && federations.is_of_pool(&quota_use.partner) {
            cx.emit(Effect::Rear(manager_messages::ToRear::EndSale { contract }));
        }
        self.quota_uses.put(order, quota_use);
    }

    /// Returns an order's part of the quota, once neither the order nor its contract is left.
    pub(crate) fn return_quota(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        order: AllocationId,
    ) {
        if Bug::KeepStake.is_active() {
            return;
        }
        let Some(quota_use) = self.quota_uses.remove(&order) else { return };
        keep_quota_use(cx, order, None);

        let relationship = self.interconnect.relationship(&quota_use.partner);
        // If the partner has deregistered the zone, its grant ends together with its last contract there.
        if relationship.is_some_and(|relationship| {
            relationship.registration(Role::Provider, &quota_use.zone) == Phase::Deregistering
        }) {
            self.relationship_changed(cx, env, view, quota_use.partner);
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

        let mut open = Vec::new();
        for (id, zone) in self.interconnect.zones() {
            // After a take-over, a zone stays closed while any of its nodes may have contracts with the previous
            // supernode.
            if !view.replicas.is_fenced(view.own_domain, &zone.nodes)
                && let Some(open_zone) = self.open_zone(id, zone)
            {
                open.push(open_zone);
            }
        }
        open.extend(view.replicas.open_zones(view.own_domain));

        let open: Arc<[OpenZone]> = open.into();
        if self.visible_zones.as_deref().unwrap_or_default() != &*open {
            self.visible_zones = Some(Arc::clone(&open));
            cx.emit(Effect::Discovery(ToDiscovery::Zones(open)));
        }
    }

    /// Returns one of this supernode's zones with the terms of each partner that sees it, or `None` if no partner does.
    fn open_zone(&self, id: &ZoneId, zone: &Zone) -> Option<OpenZone> {
        let mut viewers = BTreeMap::new();
        let mut is_guarded = false;
        for (partner, relationship) in self.interconnect.relationships() {
            let is_shown =
                relationship.is_visible(id) || (Bug::ShowUnregistered.is_active() && relationship.is_shared(id));
            if !is_shown {
                continue;
            }
            let quota = relationship.quota(id);
            let taken = self.quota_uses.kept(*partner, id);
            let terms = ZoneTerms {
                supernode: None,
                left: quota.limit.saturating_sub(&taken),
                guaranteed_left: quota.guaranteed.saturating_sub(&taken),
            };
            viewers.insert(*partner, terms);
            is_guarded |= !quota.guaranteed.is_zero();
        }

        if viewers.is_empty() {
            return None;
        }
        Some(OpenZone { id: id.clone(), nodes: zone.nodes.clone(), viewers, is_guarded })
    }
}

/// Stores an order's use of a quota, or deletes the row if `quota_use` is `None`.
fn keep_quota_use(cx: &mut Context<'_>, order: AllocationId, quota_use: Option<&QuotaUse>) {
    cx.emit(Effect::Keep(record::interconnect(record::QUOTA_USE, order.as_bytes(), quota_use)));
}
