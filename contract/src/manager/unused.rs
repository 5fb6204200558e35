//! Holds and contracts that nobody uses: the end of their firm time, and the lapses of their buyers.

use kernel::{FlavourId, Span, Time};
use rear_proto::unused::UnusedSale;

use super::Manager;
use crate::{
    allocation::node,
    messages::{Context, Effect},
    record::OrderName,
    timers::Expiry,
};

impl Manager {
    /// Returns the firm time for a promise that lapses after `lasts`; `None` if it is firm until then. At a relay, `backing` is the
    /// rest of the next hop's firm time.
    pub(crate) fn firm_time(&self, lasts: Span, backing: Option<Span>) -> Option<Span> {
        let own = (self.config.unused_share < 100).then_some(self.config.unused_grace);
        own.into_iter().chain(backing).min().filter(|firm| *firm < lasts)
    }

    /// Notes that a sale has a new hold or contract, which is firm until the given time.
    pub(crate) fn note_unused(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        flavour: FlavourId,
        firm_until: Option<Time>,
    ) {
        self.stop_yielding(cx, &name);
        if let Some(until) = firm_until {
            self.expiries.set(Expiry::Firm(name), until);
        }
        if self.sales.get(&name).is_some_and(|sale| !sale.is_for_others) {
            self.lapses.begin(cx.now, name, flavour);
        }
    }

    /// Lets a relayed order displace the unused sales that its relay has bought for itself. REAR knows only the buyer of an order.
    pub(crate) fn yield_to_members(&self, cx: &mut Context<'_>, name: &OrderName) {
        let is_relayed = |name: &OrderName| self.sales.get(name).is_some_and(|sale| sale.is_for_others);
        if is_relayed(name) {
            let own = self.past_firm_time.range(OrderName::all_of(name.buyer)).filter(|(own, _)| !is_relayed(own));
            cx.emit_all(own.map(|(own, allocation)| {
                let sale = UnusedSale { allocation: *allocation, buyer: None, share: self.config.unused_share };
                Effect::Unused { order: node(own), sale }
            }));
        }
    }

    /// Handles the end of a sale's firm time.
    pub(crate) fn firm_time_ended(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let Some(sale) = self.sales.get(&name).filter(|sale| !sale.is_ending()) else { return };
        let buyer = (!sale.is_for_others).then_some(name.buyer);
        let sale = UnusedSale { allocation: sale.allocation, buyer, share: self.config.unused_share };
        self.past_firm_time.insert(name, sale.allocation);
        cx.emit(Effect::Unused { order: node(&name), sale });
    }

    /// Notes that the contract of an order is active.
    pub(crate) fn note_use(&mut self, cx: &mut Context<'_>, name: &OrderName) {
        self.stop_yielding(cx, name);
        self.lapses.activate(name);
    }

    /// Notes the end of a sale, which may never have been active.
    pub(crate) fn note_unused_end(&mut self, cx: &mut Context<'_>, name: &OrderName) {
        self.stop_yielding(cx, name);
        self.lapses.end(cx.now, name, &self.config);
    }

    fn stop_yielding(&mut self, cx: &mut Context<'_>, name: &OrderName) {
        self.expiries.cancel(&Expiry::Firm(*name));
        if let Some(allocation) = self.past_firm_time.remove(name) {
            cx.emit(Effect::NotUnused { order: node(name), allocation });
        }
    }
}
