//! Tracks the holds and contracts that their buyers haven't begun to use.
//!
//! Nobody pays for such a sale, so it is only guaranteed for a short *firm time*. After that it *yields*: REAR may
//! cancel it to make room for another order. Leaving a sale unused also counts against the buyer; see `lapses.rs`.

use kernel::{FlavourId, Time};
use rear_proto::unused::UnusedSale;

use super::Seller;
use crate::{
    agenda::{Agenda, Expiry},
    allocation::{data_name, node},
    contracts::ContractEntry,
    messages::{Context, Effect},
    record::OrderName,
    this_node::ThisNode,
};

impl Seller {
    /// Notes that a sale has a new hold or contract, which is guaranteed until `firm_until`. With `None`, it is
    /// guaranteed until it expires.
    pub(super) fn note_unused(
        &mut self,
        cx: &mut Context<'_>,
        agenda: &mut Agenda,
        name: OrderName,
        flavour: FlavourId,
        firm_until: Option<Time>,
    ) {
        self.stop_yielding(cx, agenda, &name);
        if let Some(until) = firm_until {
            agenda.expiries.set(Expiry::Firm(name), until);
        }
        if self.sales.get(&name).is_some_and(|sale| !sale.is_for_others) {
            self.lapses.begin(cx.now, name, flavour);
        }
    }

    /// Lets the relayed order `name` displace the unused sales that the same relay has bought for itself.
    ///
    /// REAR only knows the buyer of an order, and never cancels a buyer's sale for another order of that buyer. This
    /// therefore reports the relay's own sales again, without their buyer.
    pub(super) fn yield_to_members(&self, cx: &mut Context<'_>, me: &ThisNode, name: &OrderName) {
        if !self.is_relayed(name) {
            return;
        }
        for (unused, allocation) in self.past_firm_time.range(OrderName::all_of(name.buyer)) {
            if !self.is_relayed(unused) {
                let sale = UnusedSale { allocation: *allocation, buyer: None, share: me.config.unused_share };
                cx.emit(Effect::Unused { order: node(unused), sale });
            }
        }
    }

    /// Returns whether a sale's buyer may have placed the order for another node.
    fn is_relayed(&self, name: &OrderName) -> bool {
        self.sales.get(name).is_some_and(|sale| sale.is_for_others)
    }

    /// Handles the end of a sale's firm time, by reporting that other orders may displace the sale.
    pub(crate) fn firm_time_ended(&mut self, cx: &mut Context<'_>, me: &ThisNode, name: OrderName) {
        let Some(sale) = self.sales.get(&name).filter(|sale| !sale.is_ending()) else { return };

        // Naming the buyer protects the sale from that buyer's own orders. A relayed sale gets no such protection,
        // because the relay's next order may be for a different node.
        let buyer = if sale.is_for_others { None } else { Some(name.buyer) };
        let sale = UnusedSale { allocation: sale.allocation, buyer, share: me.config.unused_share };
        self.past_firm_time.insert(name, sale.allocation);
        cx.emit(Effect::Unused { order: node(&name), sale });
    }

    /// Notes that the contract of an order is active.
    pub(crate) fn note_use(&mut self, cx: &mut Context<'_>, agenda: &mut Agenda, name: &OrderName) {
        self.sales.activate(name);
        self.stop_yielding(cx, agenda, name);
        self.lapses.activate(name);
    }

    /// Notes that a contract is active for the first time, which makes its buyer the holder of the data.
    pub(crate) fn note_first_use(&mut self, cx: &mut Context<'_>, entry: &ContractEntry) {
        let allocation = entry.allocation(&self.data_names);
        if let Some(row) = self.labels.used(allocation, data_name(&entry.order), cx.now) {
            cx.emit(Effect::Keep(row));
        }
    }

    /// Cancels the timer for a sale's firm time. If the sale was already reported as unused, this withdraws the report.
    pub(super) fn stop_yielding(&mut self, cx: &mut Context<'_>, agenda: &mut Agenda, name: &OrderName) {
        agenda.expiries.cancel(&Expiry::Firm(*name));
        if let Some(allocation) = self.past_firm_time.remove(name) {
            cx.emit(Effect::NotUnused { order: node(name), allocation });
        }
    }
}
