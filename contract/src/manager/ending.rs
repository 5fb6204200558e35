//! Ends contracts and sales in all the parts that know them, and exchanges RELEASEs with the other party.

use kernel::{
    AllocationId, ContractId, Ticket,
    planted::{self, Bug},
};
use manager_messages::ToRear;
use rear_proto::{
    Code, Refusal, Response,
    extensions::{
        Extended as _,
        release::{VACATE, WITHDRAW_STANDBY},
    },
    flavour::Party,
    local::Side,
    message::{EndReason, Release},
};

use super::Manager;
use crate::{
    allocation::standby_id,
    messages::{Context, Effect, Incoming},
    record::{ContractRecord, End, OrderName},
    refusals::order_closed,
    releases::{Notify, PendingRelease, ReleaseSubject, report_end},
    seller::Phase,
    usage::Subject,
};

impl Manager {
    /// Ends a contract on this node, and at a relay also the contract joined with it. Does nothing if it has already
    /// ended.
    pub(super) fn close_contract(&mut self, cx: &mut Context<'_>, id: ContractId, reason: EndReason, notify: Notify) {
        let Some(entry) = self.contracts.live(&id) else { return };
        if entry.renewing.is_some() && planted::is(Bug::RenewBeatsRelease) {
            return;
        }
        self.close_one(cx, id, notify.end(reason, cx.now), true);
        self.close_joined(cx, id, reason);
    }

    /// Ends the contract that is joined with one that has ended for this reason.
    fn close_joined(&mut self, cx: &mut Context<'_>, id: ContractId, reason: EndReason) {
        let Some(entry) = self.contracts.get(&id) else { return };
        let (other, side) = (entry.record.link.map(|link| link.other), entry.record.side);
        let Some(other) = other.filter(|_| side == Side::Consumer || !planted::is(Bug::KeepBack)) else { return };
        self.close_one(cx, other, Notify::Yes.end(forwarded_reason(reason, side), cx.now), false);
    }

    /// Ends one contract. `by_itself` is `false` if the end of the joined contract caused this end; the other party
    /// is then not rated as failed.
    fn close_one(&mut self, cx: &mut Context<'_>, id: ContractId, end: End, by_itself: bool) {
        let Some(entry) = self.contracts.live(&id) else { return };
        let name = entry.name();
        let peer = entry.record.peer.clone();
        let ContractRecord { side, link, .. } = entry.record;
        let term = entry.away.map(|_| entry.ends());
        let lease_end = self.contracts.last_seen(&self.me, &self.agenda, &id) + self.me.config.lease;
        cx.emit_all(self.retention.note_end(cx.now, entry, &self.me.config).map(Effect::Keep));
        self.contracts.end(cx, &self.me, &mut self.agenda, id, end, by_itself);
        self.usage.stop(cx.now, Subject::Contract(id));
        match side {
            Side::Provider => self.seller.return_capacity(cx, &self.me, &mut self.agenda, name, end.reason),
            Side::Consumer => {
                self.buyer.forget(cx.now, &self.me, &mut self.agenda, name.key, end.reason);
                if link.is_some() {
                    self.renewals.fail(cx, &id, order_closed(&name, end.reason));
                } else if !end.awaited {
                    report_end(cx, &name, end.reason);
                }
            }
        }
        if end.untold {
            self.start_release(cx, name, peer, end, ReleaseSubject::Contract(id));
            self.releases.prolong(&mut self.agenda, name, cx.now.max(lease_end), term);
        }
        cx.emit(Effect::Changed { contract: id });
    }

    /// Ends a sale in any phase; responds to `waiter` when its capacity is free.
    pub(super) fn end_sale(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        reason: EndReason,
        notify: Notify,
        waiter: Option<Ticket>,
    ) {
        let Some(sale) = self.seller.sales().get(&name) else { return };
        match (&sale.phase, sale.relay) {
            (Phase::Requested(_), Some(relay)) => {
                self.seller.abandon(cx, &self.me, name, reason);
                self.end_order(cx, relay.back, reason, Notify::Yes);
                self.seller.finish_unstarted(cx, &self.me, &mut self.agenda, &self.releases, name);
            }
            (Phase::Held | Phase::Purchasing(_), relay) => {
                if let Some(relay) = relay {
                    self.seller.abandon(cx, &self.me, name, reason);
                    self.end_order(cx, relay.back, reason, Notify::Yes);
                }
                self.end_given_hold(cx, name, notify.end(reason, cx.now));
            }
            (&Phase::Live(contract), _) => self.close_contract(cx, contract, reason, notify),
            (Phase::Requested(_), None) | (Phase::Ending(_), _) => {}
        }
        self.seller.wait_for_end(cx, &name, reason, waiter);
    }

    /// Ends a hold that this node has given, and returns its capacity.
    pub(super) fn end_given_hold(&mut self, cx: &mut Context<'_>, name: OrderName, end: End) {
        self.holds.finish(cx, &self.me, &mut self.agenda, name, Some(end));
        self.seller.return_capacity(cx, &self.me, &mut self.agenda, name, end.reason);
        self.start_release(cx, name, Party { node: name.buyer, addresses: Vec::new() }, end, ReleaseSubject::Hold);
    }

    /// Ends the hold or contract of an allocation at the operator's request, or for an order that displaces it, and tells its buyer.
    pub(super) fn evict(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        match self.seller.sales().of_allocation(&allocation) {
            Some(name) => self.end_sale(cx, name, EndReason::Released, Notify::Yes, None),
            // This manager has nothing left of the allocation, so REAR must free it too.
            None => cx.emit(Effect::Rear(ToRear::Close { allocation, reason: EndReason::Released })),
        }
    }

    /// Sends RELEASE for an end, if the other party has yet to learn of it.
    pub(super) fn start_release(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        peer: Party,
        end: End,
        about: ReleaseSubject,
    ) {
        if end.untold {
            self.releases.start(cx, &self.me, &mut self.agenda, name, PendingRelease::new(peer, end, about));
        }
    }

    pub(super) fn repeat_release(&mut self, cx: &mut Context<'_>, name: OrderName) {
        if !self.releases.send(cx, &self.me, &mut self.agenda, name) {
            self.finish_release(cx, &name);
        }
    }

    /// Notes that the other party knows of an end, or that this node stops sending RELEASE.
    pub(super) fn finish_release(&mut self, cx: &mut Context<'_>, name: &OrderName) {
        let Some((about, awaited)) = self.releases.remove(&mut self.agenda, name) else { return };
        let row = match about {
            ReleaseSubject::Request => None,
            ReleaseSubject::Hold => self.holds.end_confirmed(name),
            ReleaseSubject::Contract(id) => self.contracts.end_confirmed(&id),
        };
        cx.emit_all(row.map(Effect::Keep));
        if name.buyer != self.me.id {
            return;
        }
        if let Some(reason) = awaited {
            report_end(cx, name, reason);
        }
        if let Some(front) = self.seller.sales().by_back_order(&name.key) {
            self.seller.try_finish(cx, &self.me, &mut self.agenda, &self.releases, front);
        }
    }

    /// Handles a RELEASE from the other party; responds when nothing of the order is left here.
    pub(super) fn handle_release(
        &mut self,
        cx: &mut Context<'_>,
        Incoming { ticket, from, .. }: Incoming,
        release: &Release,
    ) -> Result<Option<Response>, Refusal> {
        let Release { key, buyer, reason, .. } = *release;
        if release.has(WITHDRAW_STANDBY) {
            let name = OrderName { buyer: from, key };
            cx.emit(Effect::Rear(ToRear::Withdrawn { standby: standby_id(&name, &self.me.id) }));
            self.buyer.withdraw_standby(cx, &self.me, &mut self.agenda, name);
            return Ok(Some(Response::Released));
        }
        let name = OrderName { buyer, key };
        // The sender knows of the end, so this node's own RELEASE to it is settled. The exception is one whose
        // response is awaited, because that response says that the capacity is free.
        let awaited = self.seller.sales().by_back_order(&key).is_some() && buyer == self.me.id;
        if !awaited && self.releases.is_settled_by(&name, from) {
            self.finish_release(cx, &name);
        }
        if buyer == from && buyer != self.me.id {
            let Some(sale) = self.seller.sales().get(&name) else {
                self.seller.release_unknown(cx.now, &self.me, name, reason);
                return Ok(Some(Response::Released));
            };
            if release.get(VACATE).is_some() && matches!(sale.phase, Phase::Live(_)) {
                cx.emit(Effect::Rear(ToRear::Vacate { allocation: sale.allocation }));
                let text = "the contract cannot end until the job's workers have saved their tasks";
                return Err(Refusal::new(Code::Unavailable, text));
            }
            self.end_sale(cx, name, reason, Notify::No, Some(ticket));
            Ok(None)
        } else if buyer == self.me.id && buyer != from {
            self.released_by_seller(cx, from, key, reason);
            Ok(Some(Response::Released))
        } else {
            let text = format!("reservation {key} of {buyer} belongs neither to the sender nor to this node");
            Err(Refusal::new(Code::Malformed, text))
        }
    }
}

/// Returns the reason that a relay sends to the party on its other side. If the next hop forgot a contract, the buyer
/// gets `Lost`, because this relay itself did not forget it.
const fn forwarded_reason(reason: EndReason, ended: Side) -> EndReason {
    match (reason, ended) {
        (EndReason::Forgotten, Side::Consumer) => EndReason::Lost,
        _ => reason,
    }
}
