//! Holds and contracts that nobody uses: the end of their firm time, and the lapses of their buyers.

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
    /// Notes that a sale has a new hold or contract, which is firm until the given time.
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

    /// Lets a relayed order displace the unused sales that its relay has bought for itself. REAR knows only the buyer of an order.
    pub(super) fn yield_to_members(&self, cx: &mut Context<'_>, me: &ThisNode, name: &OrderName) {
        let is_relayed = |name: &OrderName| self.sales.get(name).is_some_and(|sale| sale.is_for_others);
        if is_relayed(name) {
            let own = self.past_firm_time.range(OrderName::all_of(name.buyer)).filter(|(own, _)| !is_relayed(own));
            cx.emit_all(own.map(|(own, allocation)| {
                let sale = UnusedSale { allocation: *allocation, buyer: None, share: me.config.unused_share };
                Effect::Unused { order: node(own), sale }
            }));
        }
    }

    /// Handles the end of a sale's firm time.
    pub(crate) fn firm_time_ended(&mut self, cx: &mut Context<'_>, me: &ThisNode, name: OrderName) {
        let Some(sale) = self.sales.get(&name).filter(|sale| !sale.is_ending()) else { return };
        let buyer = (!sale.is_for_others).then_some(name.buyer);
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
        cx.emit_all(self.labels.used(allocation, data_name(&entry.order), cx.now).map(Effect::Keep));
    }

    pub(super) fn stop_yielding(&mut self, cx: &mut Context<'_>, agenda: &mut Agenda, name: &OrderName) {
        agenda.expiries.cancel(&Expiry::Firm(*name));
        if let Some(allocation) = self.past_firm_time.remove(name) {
            cx.emit(Effect::NotUnused { order: node(name), allocation });
        }
    }
}
