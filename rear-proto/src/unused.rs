//! Unused sales: holds, and contracts that were never active. Nobody pays for them, so they can't keep all capacity from others.
//!
//! A seller signs how long such a sale is *firm*. After that time, the unused sales of an offer or a quota keep a share of it. The
//! others *yield*: their capacity counts as available, and they end when an order needs it.

use std::collections::BTreeMap;

use kernel::{AllocationId, NodeId, Quantity, Resource, Resources};

/// A sale that is still unused after its firm time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnusedSale {
    /// Its allocation.
    pub allocation: AllocationId,
    /// Its buyer, whose later orders don't displace it; `None` for a relay, which orders for many nodes.
    pub buyer: Option<NodeId>,
    /// The part of the offer or quota that unused sales keep, in per cent.
    pub share: u8,
}

/// The unused sales of some pools, such as offers or quotas, by the ids that the pools know them by.
#[derive(Debug)]
pub struct UnusedSales<Pool>(BTreeMap<AllocationId, Entry<Pool>>);

#[derive(Debug)]
struct Entry<Pool> {
    sale: UnusedSale,
    pool: Pool,
    part: Resources,
    yields: bool,
}

impl<Pool> Default for UnusedSales<Pool> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<Pool: PartialEq> UnusedSales<Pool> {
    /// Adds a sale of `part` of a pool that has `whole`. Returns whether it yields: it does unless it fits into the share beside
    /// the earlier ones. For a known sale, that decision stays.
    pub fn add(&mut self, id: AllocationId, sale: UnusedSale, pool: Pool, part: Resources, whole: &Resources) -> bool {
        if let Some(known) = self.0.get_mut(&id) {
            known.sale = sale;
            return known.yields;
        }
        let kept = self.sum(&pool, false).saturating_add(&part);
        let exceeds = |resource| percent(kept.of(resource), 100) > percent(whole.of(resource), sale.share);
        let yields = Resource::ALL.into_iter().any(exceeds);
        self.0.insert(id, Entry { sale, pool, part, yields });
        yields
    }

    /// Removes a sale that is in use or has ended; returns its pool if it yielded.
    pub fn remove(&mut self, id: &AllocationId) -> Option<Pool> {
        self.0.remove(id).filter(|entry| entry.yields).map(|entry| entry.pool)
    }

    /// Returns whether a sale yields its part of this pool.
    pub fn yields(&self, id: &AllocationId, pool: &Pool) -> bool {
        self.0.get(id).is_some_and(|entry| entry.yields && entry.pool == *pool)
    }

    /// Returns the sum of the sales of a pool that yield.
    pub fn yielding(&self, pool: &Pool) -> Resources {
        self.sum(pool, true)
    }

    /// Returns the sales that must end so that `wanted` fits; `available` includes all that yield. Returns `None` if it fits only
    /// in place of the buyer's own sales.
    pub fn displaced(
        &self,
        pool: &Pool,
        available: &Resources,
        wanted: &Resources,
        buyer: Option<NodeId>,
    ) -> Option<Vec<(AllocationId, UnusedSale)>> {
        let lacks = |staying: &Resources, resource: Resource| {
            let wanted = wanted.of(resource);
            let staying = staying.of(resource);
            !wanted.is_zero() && !staying.is_zero() && wanted.saturating_add(staying) > available.of(resource)
        };
        let mut staying = self.yielding(pool);
        let mut displaced = Vec::new();
        for (id, entry) in self.0.iter().filter(|(_, entry)| entry.yields && entry.pool == *pool) {
            let helps = Resource::ALL
                .into_iter()
                .any(|resource| lacks(&staying, resource) && !entry.part.of(resource).is_zero());
            if helps && (buyer.is_none() || entry.sale.buyer != buyer) {
                staying = staying.saturating_sub(&entry.part);
                displaced.push((*id, entry.sale));
            }
        }
        (!Resource::ALL.into_iter().any(|resource| lacks(&staying, resource))).then_some(displaced)
    }

    fn sum(&self, pool: &Pool, yields: bool) -> Resources {
        let entries = self.0.values().filter(|entry| entry.yields == yields && entry.pool == *pool);
        entries.fold(Resources::default(), |sum, entry| sum.saturating_add(&entry.part))
    }
}

/// Returns the share of an amount, in hundredths of its smallest unit.
fn percent(amount: Quantity, share: u8) -> u128 {
    amount.nanos().saturating_mul(share.into())
}
