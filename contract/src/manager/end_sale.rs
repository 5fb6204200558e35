//! Ends sales and holds, and responds to a RELEASE when the capacity is free again.

use kernel::{
    AllocationId, Ticket,
    planted::{self, Bug},
};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{Code, Party, Refusal, Response, message::EndReason};

use super::Manager;
use crate::{
    messages::{Context, Effect},
    pending_releases::{Notify, ReleaseSubject},
    record::{End, OrderName},
    refusals::lapsed,
    sales::{Phase, Sale},
    timers::{Expiry, Task},
    waiters::Waiters,
};

impl Manager {
    /// Ends a sale in any phase; responds to `waiter` when its capacity is free.
    pub(crate) fn end_sale(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        reason: EndReason,
        notify: Notify,
        waiter: Option<Ticket>,
    ) {
        let Some(sale) = self.sales.get_mut(&name) else { return };
        match &mut sale.phase {
            Phase::Requested(_) if sale.relay.is_some() => self.end_forwarded(cx, name, reason),
            // It ends when REAR or Discovery responds.
            Phase::Requested(pending) => {
                let (_, waiters) = pending.early_release.get_or_insert_with(|| (reason, Waiters::default()));
                return waiters.extend(waiter);
            }
            Phase::Purchasing(purchasing) => {
                std::mem::take(&mut purchasing.waiters).refuse(cx, lapsed(&name, reason));
                self.end_held(cx, name, reason, notify);
            }
            Phase::Held => self.end_held(cx, name, reason, notify),
            &mut Phase::Live(contract) => self.close_contract(cx, contract, reason, notify),
            Phase::Ending(_) => {}
        }
        if let Some(ticket) = waiter {
            self.wait_for_end(cx, ticket, &name);
        }
    }

    /// Lets a RELEASE wait for the end of a sale.
    fn wait_for_end(&mut self, cx: &mut Context<'_>, ticket: Ticket, name: &OrderName) {
        match self.sales.get_mut(name).map(|sale| &mut sale.phase) {
            Some(Phase::Ending(waiters)) => {
                if let Some(oldest) = waiters.add_release(ticket) {
                    let text = "this RELEASE request was replaced by a later one for the same reservation";
                    cx.emit(Effect::Reply { ticket: oldest, answer: Refusal::new(Code::Timeout, text).into() });
                }
            }
            Some(Phase::Requested(_) | Phase::Held | Phase::Purchasing(_) | Phase::Live(_)) => {}
            None => cx.emit(Effect::Reply { ticket, answer: Response::Released }),
        }
    }

    fn end_held(&mut self, cx: &mut Context<'_>, name: OrderName, reason: EndReason, notify: Notify) {
        self.end_back_order(cx, &name, reason);
        self.end_hold(cx, name, notify.end(reason, cx.now));
        self.return_capacity(cx, name, reason);
        if notify != Notify::No {
            let peer = Party { node: name.buyer, addresses: Vec::new() };
            self.start_release(cx, name, peer, reason, false, ReleaseSubject::Hold);
        }
    }

    /// Returns a sale's capacity to REAR, and closes its key.
    pub(crate) fn return_capacity(&mut self, cx: &mut Context<'_>, name: OrderName, reason: EndReason) {
        self.sales.end(&name);
        self.tasks.cancel(&Task::Evict(name));
        self.note_unused_end(cx, &name);
        let Some(&Sale { order, allocation, relay, .. }) = self.sales.get(&name) else { return };
        let until = cx.now + self.config.keys_kept;
        let rows = self.keys.close(name, order, reason, until, self.config.max_keys);
        cx.emit_all(rows.into_iter().map(Effect::Keep));
        if relay.is_none_or(|relay| relay.at_rear) {
            cx.emit(Effect::Rear(ToRear::Close { allocation, reason }));
        }
        self.tasks.set(Task::AnswerRelease(name), cx.now + self.config.capacity_back_within);
    }

    /// Ends the hold or contract of an allocation at the operator's request, or for an order that displaces it, and tells its buyer.
    pub(crate) fn evict(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        match self.sales.of_allocation(&allocation) {
            Some(name) => self.end_sale(cx, name, EndReason::Released, Notify::Yes, None),
            // This manager has nothing left of the allocation, so REAR must free it too.
            None => cx.emit(Effect::Rear(ToRear::Close { allocation, reason: EndReason::Released })),
        }
    }

    /// Notes that REAR has an allocation's capacity back.
    pub(crate) fn freed(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let Some(name) = self.sales.of_allocation(&allocation) else { return };
        let Some(sale) = self.sales.get_mut(&name).filter(|sale| sale.is_ending()) else { return };
        if let Some(relay) = &mut sale.relay {
            relay.at_rear = false;
        }
        self.try_finish_sale(cx, name);
    }

    /// Removes a sale, and responds to its RELEASEs: its capacity is free, or they have waited long enough.
    pub(crate) fn finish_sale(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let Some(released) = self.sales.remove_ending(&name) else { return };
        self.report_vacated(cx, &name);
        self.tasks.cancel(&Task::AnswerRelease(name));
        released.respond_all(cx, &Response::Released);
    }

    /// Stores that a hold has ended without a purchase.
    pub(crate) fn end_hold(&mut self, cx: &mut Context<'_>, name: OrderName, end: End) {
        self.expiries.cancel(&Expiry::Hold(name));
        cx.emit_all(self.holds.end(cx.now, name, end, self.config.ended_shown).into_iter().map(Effect::Keep));
    }

    /// Stores that a hold has become a contract.
    pub(crate) fn hold_purchased(&mut self, cx: &mut Context<'_>, name: OrderName) {
        self.expiries.cancel(&Expiry::Hold(name));
        cx.emit_all(self.holds.purchase(cx.now, name, self.config.ended_shown).into_iter().map(Effect::Keep));
    }

    /// Ends a hold that was not purchased in time.
    pub(crate) fn hold_lapsed(&mut self, cx: &mut Context<'_>, name: OrderName) {
        if name.buyer == self.me {
            self.bought_hold_lapsed(cx, name);
        } else if !planted::is(Bug::KeepLapsedHold) {
            // The buyer's own timer started earlier, so the buyer knows, and should have released the hold.
            cx.emit(Effect::Rear(ToRear::PeerObserved { peer: name.buyer, outcome: PeerOutcome::Silent }));
            self.end_sale(cx, name, EndReason::Expired, Notify::No, None);
        }
    }
}
