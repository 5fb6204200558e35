//! Lower bounds for the prices of a group of offers.

use std::cmp::Ordering;

use kernel::{Quantity, Resource, Resources};
use serde::{Deserialize, Serialize};

use crate::{
    flavour::Flavour,
    partition,
    price::{Currency, Money, Period, Price, Rate},
    selector::Bounds,
};

/// A lower bound for the price of any part of some offers.
///
/// A part costs the offer's price × its largest share of a priced resource, rounded up. It therefore costs at least its
/// share of each single resource, and at least as much as the smallest part. The lowest of these values in a group are
/// lower bounds for all its offers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PriceFloor {
    /// The currency of all these offers.
    pub currency: Currency,
    /// The period of all these prices.
    pub period: Period,
    /// The price of the cheapest among their smallest parts.
    pub amount: Money,
    /// The lowest price of each resource. Resources that one of the offers doesn't charge for are missing.
    pub shares: Vec<ResourcePrice>,
}

/// The price of an amount of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourcePrice {
    /// The resource.
    pub resource: Resource,
    /// The price.
    pub amount: Money,
    /// The amount of the resource.
    pub of: Quantity,
}

impl PriceFloor {
    /// Returns the lower bound for one offer.
    pub(super) fn of(flavour: &Flavour) -> Self {
        let Price { currency, period, priced, .. } = &flavour.price;
        let smallest = partition::covering(flavour, &Resources::default()).ok();
        // If the price can't be computed, the offer can't be bought either.
        let least = smallest.and_then(|part| flavour.price_of(&part));
        let shares = Resource::ALL.into_iter().filter(|resource| priced.contains(resource)).filter_map(|resource| {
            let of = flavour.base.of(resource);
            let mut all = Resources::default();
            *all.of_mut(resource) = of;
            let amount = flavour.price_of(&all)?.amount;
            (!of.is_zero()).then_some(ResourcePrice { resource, amount, of })
        });
        Self {
            currency: *currency,
            period: *period,
            amount: least.map_or(Money(0), |rate| rate.amount),
            shares: shares.collect(),
        }
    }

    /// Returns the common lower bound of both groups, or `None` if their currencies or periods differ.
    pub(super) fn merged(&self, other: &Self) -> Option<Self> {
        let shares = self.shares.iter().filter_map(|mine| {
            let theirs = other.share(mine.resource)?;
            Some(if mine.compare(theirs) == Ordering::Greater { theirs.clone() } else { mine.clone() })
        });
        let shares = shares.collect();
        let is_alike = (self.currency, self.period) == (other.currency, other.period);
        is_alike.then(|| Self { amount: self.amount.min(other.amount), shares, ..self.clone() })
    }

    /// Returns whether these bounds also hold for the other group.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let is_cheaper = |mine: &ResourcePrice| {
            other.share(mine.resource).is_some_and(|theirs| mine.compare(theirs) != Ordering::Greater)
        };
        (self.currency, self.period) == (other.currency, other.period)
            && self.amount <= other.amount
            && self.shares.iter().all(is_cheaper)
    }

    /// Returns whether a part that covers `need` may have a price within `wanted`.
    pub(super) fn may_be_within(&self, wanted: &Bounds<Rate>, need: &Resources) -> bool {
        match wanted {
            // The offers have no known upper bound, so only the currency can be checked.
            Bounds::AtLeast(low) => low.currency == self.currency,
            Bounds::Match(most) | Bounds::AtMost(most) | Bounds::Between(_, most) => {
                self.rate(need).within(most) == Some(true)
            }
        }
    }

    /// Returns a lower bound for the price of a part that covers `need`.
    fn rate(&self, need: &Resources) -> Rate {
        let shares = self.shares.iter().filter_map(|share| self.cost(share, need));
        let amount = shares.fold(self.amount, Money::max);
        Rate { amount, currency: self.currency, period: self.period }
    }

    /// Returns the price of the needed amount, by the same rule as for offers.
    fn cost(&self, share: &ResourcePrice, need: &Resources) -> Option<Money> {
        let mut base = Resources::default();
        *base.of_mut(share.resource) = share.of;
        let price =
            Price { amount: share.amount, currency: self.currency, period: self.period, priced: vec![share.resource] };
        price.of(need, &base).map(|rate| rate.amount)
    }

    fn share(&self, resource: Resource) -> Option<&ResourcePrice> {
        self.shares.iter().find(|share| share.resource == resource)
    }
}

impl ResourcePrice {
    /// Compares the prices per amount exactly. If they are equal, the smaller amount comes first.
    fn compare(&self, other: &Self) -> Ordering {
        product(self.amount, other.of).cmp(&product(other.amount, self.of)).then(self.of.cmp(&other.of))
    }
}

/// Multiplies to 192 bits, and returns the high part first.
fn product(amount: Money, of: Quantity) -> (u128, u64) {
    let amount = u128::from(amount.0);
    let nanos = of.nanos();
    let low = (nanos & u128::from(u64::MAX)) * amount;
    ((nanos >> 64) * amount + (low >> 64), low as u64)
}
