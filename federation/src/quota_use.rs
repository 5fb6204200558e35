//! Partners' use of this domain's zones. Each order takes its part of the partner's quota before it is forwarded, and
//! returns it when neither the order nor a contract is left.
//!
//! The rest of a quota is derived from its use, and never stored.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::planted::{self, Bug};
use kernel::{AllocationId, ContractId, DomainKey, Quantity, Resource, Resources, Shortage, Span, Time};
use manager_messages::QuotaOrder;
use rear_proto::{
    Code, Refusal,
    operator::{Quota, ZoneId},
    unused::{UnusedSale, UnusedSales},
};
use serde::{Deserialize, Serialize};

const MIB: u64 = 1 << 20;

/// The part of a quota that one order of a partner uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct QuotaUse {
    pub(crate) partner: DomainKey,
    pub(crate) zone: ZoneId,
    pub(crate) partition: Resources,
    /// The resulting contract, once it is signed.
    pub(crate) contract: Option<ContractId>,
}

/// The quota use of all orders, by the allocations that they asked for.
#[derive(Debug, Default)]
pub(crate) struct QuotaTable {
    by_order: BTreeMap<AllocationId, QuotaUse>,
    /// Recent orders, which the known free capacity may not reflect yet.
    recent: VecDeque<(Time, AllocationId)>,
    /// The orders that are unused after their firm time, by partner and zone.
    unused: UnusedSales<(DomainKey, ZoneId)>,
    /// The orders since the start whose storage their provider has checked instead, because they return to data.
    returning: BTreeSet<AllocationId>,
}

kernel::rebase!(QuotaTable: recent);

/// How long the known free capacity may lag behind an order: nodes report it at most once a second.
const REPORT_DELAY: Span = Span::secs(2);

impl QuotaTable {
    pub(crate) fn put(&mut self, order: AllocationId, quota_use: QuotaUse) {
        self.by_order.insert(order, quota_use);
    }

    pub(crate) fn get(&self, order: &AllocationId) -> Option<&QuotaUse> {
        self.by_order.get(order)
    }

    pub(crate) fn remove(&mut self, order: &AllocationId) -> Option<QuotaUse> {
        self.unused.remove(order);
        self.returning.remove(order);
        self.by_order.remove(order)
    }

    /// Notes that an order is unused; returns whether it yields its part of the quota.
    pub(crate) fn mark_unused(&mut self, order: AllocationId, sale: UnusedSale, quota: &Quota) -> bool {
        let Some(QuotaUse { partner, zone, partition, .. }) = self.by_order.get(&order) else { return false };
        self.unused.add(order, sale, (*partner, zone.clone()), *partition, &quota.limit)
    }

    /// Notes that an order is no longer unused; returns whether it yielded.
    pub(crate) fn unmark_unused(&mut self, order: &AllocationId) -> bool {
        self.unused.remove(order).is_some()
    }

    pub(crate) fn orders(&self) -> impl Iterator<Item = AllocationId> {
        self.by_order.keys().copied()
    }

    /// Returns a partner's quota use in a zone, each part with its contract, or with the order's id if there is no
    /// contract yet.
    pub(crate) fn of(&self, partner: DomainKey, zone: &ZoneId) -> impl Iterator<Item = (ContractId, &QuotaUse)> {
        let own =
            self.by_order.iter().filter(move |(_, quota_use)| quota_use.partner == partner && quota_use.zone == *zone);
        own.map(|(order, quota_use)| (quota_use.contract.unwrap_or(ContractId(order.0)), quota_use))
    }

    /// Returns the sum of a partner's quota use in a zone.
    pub(crate) fn taken(&self, partner: DomainKey, zone: &ZoneId) -> Resources {
        self.of(partner, zone)
            .fold(Resources::default(), |sum, (_, quota_use)| sum.saturating_add(&quota_use.partition))
    }

    /// Returns the same sum without the orders that yield.
    pub(crate) fn kept(&self, partner: DomainKey, zone: &ZoneId) -> Resources {
        self.taken(partner, zone).saturating_sub(&self.unused.yielding(&(partner, zone.clone())))
    }

    /// Returns the storage of a partner's orders in a zone that have returned to their data.
    pub(crate) fn returned(&self, partner: DomainKey, zone: &ZoneId) -> Quantity {
        let uses = self.returning.iter().filter_map(|order| self.by_order.get(order));
        let own = uses.filter(|it| it.partner == partner && it.zone == *zone);
        own.fold(Quantity::ZERO, |sum, it| sum.saturating_add(it.partition.storage))
    }

    /// Takes an order's part of a quota, and removes the unused orders that it displaces; returns both. Repeating it changes
    /// nothing. `overlaps` returns whether a zone shares nodes with the order's zone.
    ///
    /// # Errors
    /// `QuotaExceeded`, with the quota and its use; `Unavailable` if the free capacity is guaranteed to other partners.
    pub(crate) fn take(
        &mut self,
        now: Time,
        order: AllocationId,
        quota_order: QuotaOrder,
        quota: &Quota,
        overlaps: impl Fn(&ZoneId) -> bool,
    ) -> Result<(QuotaUse, Vec<(AllocationId, UnusedSale)>), Refusal> {
        let checked = checked_part(&quota_order);
        let QuotaOrder { partner, zone, partition, free, returns, .. } = quota_order;
        while self.recent.front().is_some_and(|(since, _)| *since + REPORT_DELAY <= now) {
            self.recent.pop_front();
        }
        let before = self.by_order.remove(&order);
        let taken = self.kept(partner, &zone);
        let left = quota.limit.saturating_sub(&taken);
        let refusal = if let Err(Shortage { resource, .. }) = left.holds(&checked)
            && !planted::is(Bug::ExceedQuota)
        {
            let used = match resource {
                Resource::Memory | Resource::Storage => {
                    Quantity::bytes(taken.of(resource).to_units().div_ceil(MIB).saturating_mul(MIB))
                }
                Resource::Cpu | Resource::Pods | Resource::Gpu => taken.of(resource),
            };
            let text =
                format!("quota exceeded: the limit is {resource} {}, and {used} is in use", quota.limit.of(resource));
            Some(Refusal::new(Code::QuotaExceeded, text))
        } else {
            let lately = self.recently_taken(overlaps);
            let guaranteed = quota.guaranteed.saturating_sub(&taken);
            free.filter(|free| !fits(&checked, &guaranteed, free, &lately)).map(|free| {
                let left = free.saturating_sub(&lately);
                let text = format!(
                    "not enough free capacity: {left} is left after setting aside the capacity guaranteed to other \
                     partners"
                );
                Refusal::new(Code::Unavailable, text)
            })
        };
        if let Some(refusal) = refusal {
            self.by_order.extend(before.map(|before| (order, before)));
            return Err(refusal);
        }
        let displaced = self.unused.displaced(&(partner, zone.clone()), &left, &checked, None).unwrap_or_default();
        for (order, _) in &displaced {
            self.remove(order);
        }
        let quota_use = QuotaUse { partner, zone, partition, contract: before.and_then(|before| before.contract) };
        self.by_order.insert(order, quota_use.clone());
        self.returning.extend(returns.then_some(order));
        self.recent.push_back((now, order));
        Ok((quota_use, displaced))
    }

    /// Returns the amounts by which an order exceeds the rest of a quota, unless it fits or could never fit.
    pub(crate) fn excess(&self, order: &QuotaOrder, quota: &Quota) -> Option<Resources> {
        let wanted = checked_part(order);
        let excess = self.kept(order.partner, &order.zone).saturating_add(&wanted).saturating_sub(&quota.limit);
        (!excess.min(&wanted).is_zero() && quota.limit.holds(&wanted).is_ok()).then_some(excess)
    }

    fn recently_taken(&self, overlaps: impl Fn(&ZoneId) -> bool) -> Resources {
        let recent = self
            .recent
            .iter()
            .filter_map(|(_, order)| self.by_order.get(order))
            .filter(|quota_use| overlaps(&quota_use.zone));
        recent.fold(Resources::default(), |sum, it| sum.saturating_add(&it.partition))
    }
}

/// Returns the part of an order that must fit the quota.
const fn checked_part(order: &QuotaOrder) -> Resources {
    if order.returns { Resources { storage: Quantity::ZERO, ..order.partition } } else { order.partition }
}

/// Returns whether a partition fits beside the recent orders. Guaranteed resources need not wait until nodes report the
/// capacity that is left. A guarantee may cover only some of the resources.
fn fits(partition: &Resources, guaranteed: &Resources, free: &Resources, lately: &Resources) -> bool {
    Resource::ALL.into_iter().all(|resource| {
        let wanted = partition.of(resource);
        let with_others = lately.of(resource).checked_add(wanted);
        let free = free.of(resource);
        wanted <= free && wanted <= guaranteed.of(resource) || with_others.is_some_and(|sum| sum <= free)
    })
}
