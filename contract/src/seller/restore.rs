//! Restores the sales from the contracts and holds that have outlived a restart.

use kernel::{AllocationId, Time};
use rear_proto::RecordError;

use super::{
    Seller,
    sales::{Phase, Sale},
};
use crate::{
    agenda::{Agenda, Task},
    allocation::forwarding,
    contracts::{ContractEntry, Contracts},
    messages::Context,
    record::{HoldRecord, KeyRecord, OrderName},
    relay::BackOrder,
    this_node::ThisNode,
    waiters::Waiters,
};

impl Seller {
    pub(crate) fn restore_key(&mut self, name: OrderName, record: KeyRecord) {
        self.keys.restore(name, record);
    }

    pub(crate) fn restore_label(&mut self, id: AllocationId, value: &[u8]) -> Result<(), RecordError> {
        self.labels.restore(id, value)
    }

    /// Restores the sale of a live contract that this node has sold.
    pub(crate) fn restore_contract(
        &mut self,
        cx: &mut Context<'_>,
        agenda: &mut Agenda,
        contracts: &Contracts,
        entry: &ContractEntry,
    ) {
        let Some(contract) = entry.record.contract.claimed() else { return };
        let relay = if let Some(pairing) = entry.record.pairing
            && let Some(back) = contracts.get(&pairing.other)
        {
            Some(BackOrder::restored(back.order.key, &pairing, true))
        } else {
            None
        };
        let allocation = entry.allocation(&self.data_names);
        let is_for_others = !entry.order.options.is_for_itself;
        let sale =
            Sale { order: contract.order.digest(), allocation, phase: Phase::Live(entry.id), relay, is_for_others };

        if entry.record.was_active {
            self.sales.add(entry.name(), sale);
            return;
        }
        self.sales.add_pending(entry.name(), sale);
        let firm_until = contract.firm_for.map(|firm| entry.record.since + firm);
        self.note_unused(cx, agenda, entry.name(), entry.order.flavour, firm_until);
    }

    /// Restores the sale of a hold that this node has given, and that can still be purchased.
    pub(crate) fn restore_hold(
        &mut self,
        cx: &mut Context<'_>,
        agenda: &mut Agenda,
        name: OrderName,
        hold: &HoldRecord,
    ) {
        let Some(reserved) = hold.reserved.claimed() else { return };
        let Some(order) = reserved.order.claimed() else { return };
        // While a relayed hold is open, REAR has an allocation for it (`at_rear`).
        let relay = hold.pairing.map(|pairing| BackOrder::restored(pairing.other.key, &pairing, true));
        let allocation =
            if relay.is_some() { forwarding(&name) } else { self.data_names.allocation(order, reserved.away()) };
        let is_for_others = !order.options.is_for_itself;
        let sale = Sale { order: reserved.order.digest(), allocation, phase: Phase::Held, relay, is_for_others };
        self.sales.add_pending(name, sale);

        // Count from `lapses` rather than from the signed timestamp, which isn't adjusted when the clock is set.
        let firm_until = reserved.firm_for.map(|firm| hold.lapses - reserved.purchase_within + firm);
        self.note_unused(cx, agenda, name, order.flavour, firm_until);
    }

    /// At a relay: restores a sale that is ending, because the next hop has yet to respond to the RELEASE of the back
    /// order. Until the next hop responds, a RELEASE of the front order gets no response either.
    pub(crate) fn restore_ending(
        &mut self,
        now: Time,
        me: &ThisNode,
        agenda: &mut Agenda,
        front: OrderName,
        relay: BackOrder,
    ) {
        let Some(order) = self.keys.order(&front) else { return };
        let allocation = forwarding(&front);
        let phase = Phase::Ending(Waiters::default());
        self.sales.add(front, Sale { order, allocation, phase, relay: Some(relay), is_for_others: true });
        agenda.tasks.set(Task::AnswerRelease(front), now + me.config.capacity_back_within);
    }
}
