//! Restart of a relay: joins front and back contracts and holds again, and ends those whose counterpart is gone.

use kernel::{ContractId, Time};
use manager_messages::ToRear;
use rear_proto::{Trace, local::Side, message::EndReason};

use crate::{
    allocation::forwarding,
    contract_entry::ContractEntry,
    manager::Manager,
    messages::{Context, Effect},
    pending_releases::Notify,
    record::OrderName,
    relay::{BackOrder, join_message},
    sales::{Phase, Sale},
    timers::Task,
    waiters::Waiters,
};

impl Manager {
    /// Returns the own order that backs a sold contract.
    pub(crate) fn restored_relay(&self, entry: &ContractEntry) -> Option<BackOrder> {
        let link = entry.record.link?;
        let back = self.contracts.get(&link.other)?.order.key;
        Some(BackOrder::restored(back, &link, true))
    }

    /// Restores a sale that is ending, because the next hop has yet to respond to a RELEASE. Until it does, a RELEASE
    /// of the front order gets no response either.
    pub(crate) fn restore_ending(&mut self, now: Time, front: OrderName, relay: BackOrder) {
        let Some(order) = self.keys.order(&front) else { return };
        let (allocation, phase) = (forwarding(&front), Phase::Ending(Waiters::default()));
        self.sales.add(front, Sale { order, allocation, phase, relay: Some(relay), is_for_others: true });
        self.tasks.set(Task::AnswerRelease(front), now + self.config.capacity_back_within);
    }

    /// Joins all linked contracts and holds again, once all of them are restored.
    pub(crate) fn restore_links(&mut self, cx: &mut Context<'_>) {
        let linked = |entry: &&ContractEntry| entry.is_live() && entry.record.link.is_some();
        let ids: Vec<ContractId> = self.contracts.iter().filter(linked).map(|entry| entry.id).collect();
        for id in ids {
            self.rejoin_contract(cx, id);
        }
        for name in self.holds.orphans() {
            if name.buyer == self.me {
                self.end_order(cx, name.key, EndReason::Released, Notify::Yes);
            } else {
                self.end_sale(cx, name, EndReason::Released, Notify::Yes, None);
            }
        }
    }

    fn rejoin_contract(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let Some(front) = self.contracts.live(&id) else { return };
        let Some(link) = front.record.link else { return };
        let Some(back) = self.contracts.live(&link.other) else {
            return self.close_contract(cx, id, EndReason::Lost, Notify::Yes);
        };
        if front.record.side != Side::Provider {
            return;
        }
        if front.ends() <= cx.now || back.ends() <= cx.now {
            return self.close_contract(cx, id, EndReason::Expired, Notify::Yes);
        }
        let join = join_message(front, back, Trace::None);
        cx.emit(Effect::Rear(ToRear::Bind { allocation: forwarding(&front.name()), contract: id }));
        cx.emit(Effect::Network(join));
    }
}
