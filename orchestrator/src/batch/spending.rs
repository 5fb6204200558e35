//! What a job pays: the prices of its contracts, and their sum over time.
//!
//! The sum is an estimate for the job's user. A contract that ends while this node is off counts until the node starts
//! again. Exact amounts are in the usage sums, which don't tell jobs apart.

use kernel::{NodeId, Span, Time};
use rear_proto::price::{Currency, Money, Rate};
use serde::{Deserialize, Serialize};

/// The most prices to remember, which bounds the size of the row. A job gets a price from each provider and for each
/// size of slot.
const MAX_PRICES: usize = 256;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Spending {
    /// Each price other than zero that a provider has charged, in the order of the purchases.
    prices: Vec<(NodeId, Rate)>,
    /// The price of each current contract.
    running: Vec<Rate>,
    /// When `running` last changed.
    since: Time,
    /// The cost of the time before `since`.
    paid: Vec<(Currency, Money)>,
}

kernel::rebase!(Spending: since);

impl Spending {
    pub(crate) fn is_empty(&self) -> bool {
        self.prices.is_empty()
    }

    pub(crate) fn prices(&self) -> &[(NodeId, Rate)] {
        &self.prices
    }

    /// Returns the cost of all contracts up to the last time that a contract began or ended.
    pub(crate) fn paid(&self) -> &[(Currency, Money)] {
        &self.paid
    }

    /// Records the job's current contracts, and returns whether their prices have changed.
    pub(crate) fn update(&mut self, now: Time, contracts: impl Iterator<Item = (NodeId, Rate)>) -> bool {
        let mut running = Vec::new();
        let known_prices = self.prices.len();
        for (node, price) in contracts.filter(|(_, price)| price.amount.0 > 0) {
            running.push(price);
            if !self.prices.contains(&(node, price)) && self.prices.len() < MAX_PRICES {
                self.prices.push((node, price));
            }
        }
        if running == self.running {
            return self.prices.len() > known_prices;
        }

        // The contracts have changed, so add what the previous contracts have cost until now.
        for price in std::mem::replace(&mut self.running, running) {
            let Money(cost) = cost(price, now.since(self.since));
            match self.paid.iter_mut().find(|(currency, _)| *currency == price.currency) {
                Some((_, Money(sum))) => *sum = sum.saturating_add(cost),
                None => self.paid.push((price.currency, Money(cost))),
            }
        }
        self.since = now;
        true
    }
}

fn cost(Rate { amount, period, .. }: Rate, Span(milliseconds): Span) -> Money {
    let period_milliseconds = u128::from(period.seconds()) * 1000;
    let cost = u128::from(amount.0) * u128::from(milliseconds) / period_milliseconds;
    Money(cost.try_into().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn each_contract_counts_for_as_long_as_it_runs() {
        let contract = |node, price: &str| (NodeId([node; 32]), price.parse::<Rate>().unwrap());
        let hours = |count: u64| Time(count * 3_600_000);
        let mut spending = Spending::default();
        assert!(!spending.update(hours(0), [contract(1, "0EUR/h")].into_iter()));
        spending.update(hours(1), [contract(2, "2EUR/h")].into_iter());
        spending.update(hours(2), [contract(2, "2EUR/h"), contract(2, "2EUR/h"), contract(3, "24USD/d")].into_iter());
        spending.update(hours(5), [].into_iter());
        assert_eq!(spending.prices(), [contract(2, "2EUR/h"), contract(3, "24USD/d")]);
        let paid: Vec<_> = spending.paid().iter().map(|(currency, amount)| format!("{amount} {currency}")).collect();
        assert_eq!(paid, ["14 EUR", "3 USD"]);
    }
}
