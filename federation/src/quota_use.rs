//! Partners' use of this domain's zones.
//!
//! Each order takes its part of the partner's quota before it is forwarded, and returns that part when neither the
//! order nor its contract is left. What remains of a quota is calculated from the use, and never stored.
//!
//! An order is only *firm* for a short time. If it is still unused after that, it may *yield*: its part of the quota
//! counts as free, and a new order that needs the room displaces it (see `rear_proto::unused`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::planted::Bug;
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
    /// The orders that return to data which the partner has left at a provider. The provider checks their storage
    /// instead of this table. Only the orders since this node started are known.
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

    /// Notes that an order is unused. Returns whether the order yields its part of the quota.
    pub(crate) fn mark_unused(&mut self, order: AllocationId, sale: UnusedSale, quota: &Quota) -> bool {
        let Some(QuotaUse { partner, zone, partition, .. }) = self.by_order.get(&order) else { return false };
        self.unused.add(order, sale, (*partner, zone.clone()), *partition, &quota.limit)
    }

    /// Notes that an order is no longer unused. Returns whether the order had yielded.
    pub(crate) fn unmark_unused(&mut self, order: &AllocationId) -> bool {
        self.unused.remove(order).is_some()
    }

    pub(crate) fn orders(&self) -> impl Iterator<Item = AllocationId> {
        self.by_order.keys().copied()
    }

    /// Returns the quota use of each of a partner's orders in a zone, together with the id of the order's contract.
    ///
    /// If an order has no contract yet, the order's own id stands in for the contract's.
    pub(crate) fn of(&self, partner: DomainKey, zone: &ZoneId) -> impl Iterator<Item = (ContractId, &QuotaUse)> {
        self.by_order
            .iter()
            .filter(move |(_, quota_use)| quota_use.partner == partner && quota_use.zone == *zone)
            .map(|(AllocationId(order), quota_use)| (quota_use.contract.unwrap_or(ContractId(*order)), quota_use))
    }

    /// Returns the sum of a partner's quota use in a zone.
    pub(crate) fn taken(&self, partner: DomainKey, zone: &ZoneId) -> Resources {
        self.of(partner, zone)
            .fold(Resources::default(), |sum, (_, quota_use)| sum.saturating_add(&quota_use.partition))
    }

    /// Returns the sum of a partner's quota use in a zone, without the orders that yield.
    pub(crate) fn kept(&self, partner: DomainKey, zone: &ZoneId) -> Resources {
        self.taken(partner, zone).saturating_sub(&self.unused.yielding(&(partner, zone.clone())))
    }

    /// Returns the storage of a partner's orders in a zone that have returned to their data.
    pub(crate) fn returned(&self, partner: DomainKey, zone: &ZoneId) -> Quantity {
        self.returning
            .iter()
            .filter_map(|order| self.by_order.get(order))
            .filter(|quota_use| quota_use.partner == partner && quota_use.zone == *zone)
            .fold(Quantity::ZERO, |sum, quota_use| sum.saturating_add(quota_use.partition.storage))
    }

    /// Takes an order's part of a quota, and removes the unused orders that the order displaces.
    ///
    /// Returns the new quota use and the displaced orders. Repeating an order changes nothing. `overlaps` returns
    /// whether a zone has nodes in common with the order's zone.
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

        // A repeated order must not count twice, so set its earlier use aside during the checks.
        let earlier_use = self.by_order.remove(&order);
        let taken = self.kept(partner, &zone);
        let left = quota.limit.saturating_sub(&taken);
        let verdict = match left.holds(&checked) {
            Err(Shortage { resource, .. }) if !Bug::ExceedQuota.is_active() => {
                Err(quota_exceeded(resource, quota, &taken))
            }
            Ok(_) | Err(_) => {
                let guaranteed = quota.guaranteed.saturating_sub(&taken);
                self.check_free_capacity(&checked, &guaranteed, free, overlaps)
            }
        };
        if let Err(refusal) = verdict {
            if let Some(earlier_use) = earlier_use {
                self.by_order.insert(order, earlier_use);
            }
            return Err(refusal);
        }

        let displaced = self.unused.displaced(&(partner, zone.clone()), &left, &checked, None).unwrap_or_default();
        for (unused_order, _) in &displaced {
            self.remove(unused_order);
        }

        let contract = earlier_use.and_then(|earlier_use| earlier_use.contract);
        let quota_use = QuotaUse { partner, zone, partition, contract };
        self.by_order.insert(order, quota_use.clone());
        if returns {
            self.returning.insert(order);
        }
        self.recent.push_back((now, order));
        Ok((quota_use, displaced))
    }

    /// Refuses an order that would take capacity which is guaranteed to other partners.
    ///
    /// `guaranteed` is what is left of the ordering partner's own guarantee. `free` is the most that the partner can
    /// have at the order's destination, or `None` if no other partner has a guarantee there.
    fn check_free_capacity(
        &self,
        wanted: &Resources,
        guaranteed: &Resources,
        free: Option<Resources>,
        overlaps: impl Fn(&ZoneId) -> bool,
    ) -> Result<(), Refusal> {
        let Some(free) = free else { return Ok(()) };
        let recently_taken = self.recently_taken(overlaps);
        if fits(wanted, guaranteed, &free, &recently_taken) {
            return Ok(());
        }

        let left = free.saturating_sub(&recently_taken);
        let text = format!(
            "not enough free capacity: {left} is left after setting aside the capacity guaranteed to other \
         partners"
        );
        Err(Refusal::new(Code::Unavailable, text))
    }

    /// Returns the amounts by which an order exceeds what is left of a quota.
    ///
    /// Returns `None` if the order fits, or if it is larger than the whole quota and so could never fit.
    pub(crate) fn excess(&self, order: &QuotaOrder, quota: &Quota) -> Option<Resources> {
        let wanted = checked_part(order);
        let excess = self.kept(order.partner, &order.zone).saturating_add(&wanted).saturating_sub(&quota.limit);
        // An excess only matters in a resource that the order asks for.
        let fits_now = excess.min(&wanted).is_zero();
        let could_ever_fit = quota.limit.holds(&wanted).is_ok();
        if !fits_now && could_ever_fit { Some(excess) } else { None }
    }

    /// Returns the sum of the recent orders in the zones that `overlaps` accepts.
    fn recently_taken(&self, overlaps: impl Fn(&ZoneId) -> bool) -> Resources {
        self.recent
            .iter()
            .filter_map(|(_, order)| self.by_order.get(order))
            .filter(|quota_use| overlaps(&quota_use.zone))
            .fold(Resources::default(), |sum, quota_use| sum.saturating_add(&quota_use.partition))
    }
}

/// Returns the part of an order that must fit the quota. If the order returns to data, the provider checks its storage.
const fn checked_part(order: &QuotaOrder) -> Resources {
    if order.returns { Resources { storage: Quantity::ZERO, ..order.partition } } else { order.partition }
}

/// Returns whether a partition fits into the free capacity beside the recent orders.
///
/// Each resource is checked separately, because a guarantee may cover only some of them.
fn fits(partition: &Resources, guaranteed: &Resources, free: &Resources, recently_taken: &Resources) -> bool {
    Resource::ALL.into_iter().all(|resource| {
        let wanted = partition.of(resource);
        let free = free.of(resource);
        // An order within the guarantee needn't wait until the nodes report what the recent orders have left.
        let is_guaranteed = wanted <= free && wanted <= guaranteed.of(resource);
        let fits_beside_recent = recently_taken.of(resource).checked_add(wanted).is_some_and(|sum| sum <= free);
        is_guaranteed || fits_beside_recent
    })
}

/// Returns the refusal for an order that exceeds the quota of one resource. Bytes in use are rounded up to whole MiB.
fn quota_exceeded(resource: Resource, quota: &Quota, taken: &Resources) -> Refusal {
    let used = match resource {
        Resource::Memory | Resource::Storage => {
            Quantity::bytes(taken.of(resource).to_units().div_ceil(MIB).saturating_mul(MIB))
        }
        Resource::Cpu | Resource::Pods | Resource::Gpu => taken.of(resource),
    };
    let text = format!("quota exceeded: the limit is {resource} {}, and {used} is in use", quota.limit.of(resource));
    Refusal::new(Code::QuotaExceeded, text)
}
