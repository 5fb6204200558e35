//! Limits how often each buyer may order or renew, so that no buyer can fill the ledger with records.

use kernel::{NodeId, RateLimit, Time, rebase};
use rear_proto::{Code, Order, Refusal, local::Caller};

use super::sales::orders_for_others;
use crate::{
    config::{Config, HOUR},
    this_node::ThisNode,
};

#[derive(Debug)]
pub(super) struct Rates {
    /// Counts each buyer's recent orders and renewals. They are limited because each adds a record to the ledger.
    promises: RateLimit<NodeId>,
    /// Counts recent standby orders per buyer.
    standby_orders: RateLimit<NodeId>,
}

rebase!(Rates: promises, standby_orders);

impl Default for Rates {
    fn default() -> Self {
        Self { promises: RateLimit::new(HOUR), standby_orders: RateLimit::new(HOUR.divided(60)) }
    }
}

impl Rates {
    /// Counts another promise to a buyer, unless the buyer has used up its hourly limit.
    pub(super) fn count_promise(
        &mut self,
        now: Time,
        me: &ThisNode,
        buyer: &NodeId,
        caller: &Caller,
    ) -> Result<(), Refusal> {
        let most = hourly_limit(&me.config, caller);
        self.promises.check(now, buyer, 1, most).map_err(|after| Config::too_many_orders(most, after))
    }

    /// Counts a new order, unless the buyer has used up its limit.
    ///
    /// A standby order is repeated every few seconds and stores nothing, so standby orders have a separate count: a
    /// buyer may send as many of them each minute as it may send other orders each hour.
    pub(super) fn count_order(
        &mut self,
        now: Time,
        me: &ThisNode,
        order: &Order,
        caller: &Caller,
    ) -> Result<(), Refusal> {
        if order.options.standby.is_none() {
            return self.count_promise(now, me, &order.buyer, caller);
        }

        // Check the hourly limit without using any of it. `count_served` counts the order if it is granted.
        let most = hourly_limit(&me.config, caller);
        self.promises.check(now, &order.buyer, 0, most).map_err(|after| Config::too_many_orders(most, after))?;
        self.standby_orders.check(now, &order.buyer, 1, most).map_err(|after| {
            let text =
                format!("too many standby orders (requests to wait for capacity): the limit is {most} per minute");
            Refusal::new(Code::Overloaded, text).retry_after(after)
        })
    }

    /// Counts a standby order towards the hourly limit once it is granted. Other orders were counted when they arrived.
    pub(super) fn count_served(&mut self, now: Time, order: &Order) {
        if order.options.standby.is_some() {
            let _ = self.promises.check(now, &order.buyer, 1, u32::MAX);
        }
    }
}

const fn hourly_limit(config: &Config, caller: &Caller) -> u32 {
    if orders_for_others(caller) { config.orders_per_hour_per_partner } else { config.orders_per_hour }
}
