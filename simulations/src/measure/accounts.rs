//! The capacity that each node offers, sells and buys, read from the managers' accounts after each change.

use agent::Managers;
use kernel::{NodeId, Quantity};
use rear::{Allocation, Role, Status};

/// A node's capacity, in thousandths of a core, and its number of contracts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct NodeAccount {
    /// Offered capacity, allocated or not.
    pub(super) base: i64,
    /// The allocated part of it: by other nodes, by the node itself, and by workloads that are still stopping.
    pub(super) taken: i64,
    /// Capacity that other domains use here, or at other nodes of the domain through this one.
    pub(super) sold: i64,
    /// Capacity that this node uses in other domains, for itself or for other nodes of its domain.
    pub(super) bought: i64,
    /// The number of contracts as a borrower.
    pub(super) contracts: i64,
}

impl NodeAccount {
    /// Reads a node's accounts; `is_abroad` returns whether a node belongs to another domain.
    pub(super) fn of(managers: &Managers, is_foreign: impl Fn(&NodeId) -> bool) -> Self {
        let mut account = Self::default();
        for book in managers.rear.books() {
            account.base += millis(book.base.cpu);
            account.taken += millis(book.taken.cpu);
        }
        for allocation in managers.rear.living() {
            account.add(allocation, &is_foreign);
        }
        account
    }

    fn add(&mut self, allocation: &Allocation, is_foreign: impl Fn(&NodeId) -> bool) {
        // Holds are not sold yet, and released allocations no longer are.
        if allocation.contract.is_none() || allocation.status == Status::Released {
            return;
        }
        let cpu = millis(allocation.resources.cpu);
        match &allocation.role {
            Role::Node { buyer, .. } if is_foreign(buyer) => self.sold += cpu,
            Role::Node { .. } | Role::Local { .. } | Role::Found { .. } => {}
            Role::VirtualNode { seller, .. } => {
                self.contracts += 1;
                if is_foreign(seller) {
                    self.bought += cpu;
                }
            }
            Role::Forwarding { buyer, seller } => match (is_foreign(buyer), is_foreign(seller)) {
                (true, false) => self.sold += cpu,
                (false, true) => self.bought += cpu,
                // Capacity that only passes through is neither sold nor bought.
                (true, true) | (false, false) => {}
            },
        }
    }
}

/// Returns the price of a virtual node, in millionths of a euro per core and hour; `None` for other allocations.
pub(super) fn price(allocation: &Allocation) -> Option<u32> {
    let Role::VirtualNode { price, .. } = &allocation.role else { return None };
    let cores = u128::from(allocation.resources.cpu.to_millis());
    let hourly = u128::from(price.amount.0) * 3600 * 1000;
    let price = hourly.checked_div(u128::from(price.period.seconds()) * cores)?;
    Some(u32::try_from(price).unwrap_or(u32::MAX))
}

fn millis(quantity: Quantity) -> i64 {
    i64::try_from(quantity.to_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use kernel::{AllocationId, ContractId, Key, Resources};

    use super::*;

    const HOME: NodeId = NodeId([1; 32]);
    const ABROAD: NodeId = NodeId([2; 32]);

    fn bought(seller: NodeId, cpu: &str, price: &str) -> Allocation {
        Allocation {
            guest: None,
            is_slot: false,
            tenure: None,
            provider: None,
            awaits_upgrade: false,
            is_stateless: false,
            workload: None,
            devices: Vec::new(),
            id: AllocationId([0; 16]),
            role: Role::VirtualNode { key: Key([0; 16]), seller, price: price.parse().unwrap(), origin: None },
            status: Status::Active,
            contract: Some(ContractId([0; 16])),
            resources: Resources { cpu: cpu.parse().unwrap(), ..Resources::default() },
            kept: None,
            custody: Default::default(),
        }
    }

    #[test]
    fn prices_are_per_core_and_hour() {
        assert_eq!(price(&bought(HOME, "500m", "0.05EUR/h")), Some(100_000));
        assert_eq!(price(&bought(HOME, "2", "0.01EUR/min")), Some(300_000));
        assert_eq!(price(&bought(HOME, "0", "0.01EUR/min")), None);
    }

    #[test]
    fn trade_between_domains_counts_on_both_sides() {
        let is_foreign = |node: &NodeId| *node == ABROAD;
        let of = |role: Role| {
            let mut account = NodeAccount::default();
            account.add(&Allocation { role, ..bought(HOME, "2", "1EUR/h") }, is_foreign);
            (account.sold, account.bought, account.contracts)
        };
        let forwarding = |buyer, seller| Role::Forwarding { buyer, seller };
        assert_eq!(of(forwarding(ABROAD, HOME)), (2000, 0, 0));
        assert_eq!(of(forwarding(HOME, ABROAD)), (0, 2000, 0));
        assert_eq!(of(forwarding(ABROAD, ABROAD)), (0, 0, 0));
        assert_eq!(of(bought(HOME, "2", "1EUR/h").role), (0, 0, 1));
        assert_eq!(of(bought(ABROAD, "2", "1EUR/h").role), (0, 2000, 1));
    }
}
