//! Ends contracts and sales in all the parts that know them, and exchanges RELEASEs with the other party.
//!
//! A relay's two contracts, the one that it sold and the one that it bought as backing, are *joined*: when either ends,
//! so does the other.

use kernel::{AllocationId, ContractId, Ticket, planted::Bug};
use manager_messages::ToRear;
use rear_proto::{
    Code, Refusal, Response,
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
    /// Ends a contract on this node, and at a relay also the contract that is joined with it. Does nothing if the
    /// contract has already ended.
    pub(super) fn close_contract(&mut self, cx: &mut Context<'_>, id: ContractId, reason: EndReason, notify: Notify) {
        let Some(entry) = self.contracts.live(&id) else { return };
        if entry.renewing.is_some() && Bug::RenewBeatsRelease.is_active() {
            return;
        }
        self.close_one(cx, id, notify.end(reason, cx.now), true);
        self.close_joined(cx, id, reason);
    }

    /// At a relay: ends the contract that is joined with `id`, which has just ended for `reason`.
    fn close_joined(&mut self, cx: &mut Context<'_>, id: ContractId, reason: EndReason) {
        let Some(entry) = self.contracts.get(&id) else { return };
        let Some(pairing) = entry.record.pairing else { return };
        let side = entry.record.side;
        if side != Side::Consumer && Bug::KeepBack.is_active() {
            return;
        }

        let end = Notify::Yes.end(forwarded_reason(reason, side), cx.now);
        // This contract doesn't end `by_itself`, so its other party isn't rated as failed.
        self.close_one(cx, pairing.other, end, false);
    }

    /// Ends one contract, but not the contract that is joined with it.
    ///
    /// `by_itself` is `false` if the end of the joined contract caused this end. The other party is then not rated as
    /// failed.
    fn close_one(&mut self, cx: &mut Context<'_>, id: ContractId, end: End, by_itself: bool) {
        let Some(entry) = self.contracts.live(&id) else { return };
        let name = entry.name();
        let peer = entry.record.peer.clone();
        let ContractRecord { side, pairing, .. } = entry.record;
        let release_until = entry.release_until();
        // Read this before the contract ends: `last_seen` is computed from the lease's timer, which is then cancelled.
        let lease_end = self.contracts.last_seen(&self.me, &self.agenda, &id) + self.me.config.lease;

        if let Some(row) = self.retention.note_end(cx.now, entry, &self.me.config) {
            cx.emit(Effect::Keep(row));
        }
        self.contracts.end(cx, &self.me, &mut self.agenda, id, end, by_itself);
        self.usage.stop(cx.now, Subject::Contract(id));

        match side {
            Side::Provider => self.seller.return_capacity(cx, &self.me, &mut self.agenda, name, end.reason),
            Side::Consumer => {
                self.buyer.forget(cx.now, &self.me, &mut self.agenda, name.key, end.reason);
                if pairing.is_some() {
                    self.renewals.fail(cx, &id, order_closed(&name, end.reason));
                } else if !end.awaited {
                    // If REAR awaits the seller's response, `finish_release` reports the end instead.
                    report_end(cx, &name, end.reason);
                }
            }
        }

        if end.untold {
            self.start_release(cx, name, peer, end, ReleaseSubject::Contract(id));
            self.releases.prolong(&mut self.agenda, name, cx.now.max(lease_end), release_until);
        }
        cx.emit(Effect::Changed { contract: id });
    }

    /// Ends a sale in any phase. `waiter` is the ticket of the buyer's RELEASE, if there is one. It gets its response
    /// when the sale's capacity is free.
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
            // A sale that waits for REAR or Discovery ends when they respond: `wait_for_end` marks it as released.
            (Phase::Requested(_), None) | (Phase::Ending(_), _) => {}
        }

        self.seller.wait_for_end(cx, &name, reason, waiter);
    }

    /// Ends a hold that this node has given, and returns its capacity.
    pub(super) fn end_given_hold(&mut self, cx: &mut Context<'_>, name: OrderName, end: End) {
        self.holds.finish(cx, &self.me, &mut self.agenda, name, Some(end));
        self.seller.return_capacity(cx, &self.me, &mut self.agenda, name, end.reason);

        let buyer = Party { node: name.buyer, addresses: Vec::new() };
        self.start_release(cx, name, buyer, end, ReleaseSubject::Hold);
    }

    /// Ends the hold or contract of an allocation, and tells the buyer. This happens at the operator's request, or to
    /// make room for another order.
    pub(super) fn evict(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        match self.seller.sales().of_allocation(&allocation) {
            Some(name) => self.end_sale(cx, name, EndReason::Released, Notify::Yes, None),
            // This manager has nothing left of the allocation, so REAR must free it too.
            None => cx.emit(Effect::Rear(ToRear::Close { allocation, reason: EndReason::Released })),
        }
    }

    /// Starts to send RELEASE for an order that has ended, unless `end` says that the other party needn't be told.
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

    /// Sends a pending RELEASE again, or gives it up if the time for retries has passed.
    pub(super) fn repeat_release(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let was_sent = self.releases.send(cx, &self.me, &mut self.agenda, name);
        if !was_sent {
            self.finish_release(cx, &name);
        }
    }

    /// Finishes a pending RELEASE, because the other party knows of the end or because this node stops trying.
    pub(super) fn finish_release(&mut self, cx: &mut Context<'_>, name: &OrderName) {
        let Some((about, awaited_reason)) = self.releases.remove(&mut self.agenda, name) else { return };

        // Store that the RELEASE is over, so that a restart doesn't resume it.
        let row = match about {
            ReleaseSubject::Request => None,
            ReleaseSubject::Hold => self.holds.end_confirmed(name),
            ReleaseSubject::Contract(id) => self.contracts.end_confirmed(&id),
        };
        if let Some(row) = row {
            cx.emit(Effect::Keep(row));
        }

        // REAR, or a relay's front sale, can only be waiting for the RELEASE of this node's own order.
        if name.buyer != self.me.id {
            return;
        }
        if let Some(reason) = awaited_reason {
            report_end(cx, name, reason);
        }
        if let Some(front) = self.seller.sales().by_back_order(&name.key) {
            self.seller.try_finish(cx, &self.me, &mut self.agenda, &self.releases, front);
        }
    }

    /// Handles a RELEASE from the other party of an order, which may be its buyer or its seller.
    ///
    /// Returns `None` if the response is sent later, when nothing of the order is left on this node.
    pub(super) fn handle_release(
        &mut self,
        cx: &mut Context<'_>,
        Incoming { ticket, from, .. }: Incoming,
        release: &Release,
    ) -> Result<Option<Response>, Refusal> {
        let Release { key, buyer, reason, .. } = *release;
        if release.withdraw_standby {
            // The standby order may wait for this node's own capacity, or may have been relayed to other sellers.
            let name = OrderName { buyer: from, key };
            cx.emit(Effect::Rear(ToRear::Withdrawn { standby: standby_id(&name, &self.me.id) }));
            self.buyer.withdraw_standby(cx, &self.me, &mut self.agenda, name);
            return Ok(Some(Response::Released));
        }

        let name = OrderName { buyer, key };
        let is_own_order = buyer == self.me.id;
        let is_from_buyer = buyer == from;

        // The sender knows of the end, so this node can stop sending its own RELEASE. The exception is a RELEASE whose
        // response a front sale awaits, because only that response says that the capacity is free.
        let is_awaited = is_own_order && self.seller.sales().by_back_order(&key).is_some();
        if !is_awaited && self.releases.is_settled_by(&name, from) {
            self.finish_release(cx, &name);
        }

        if is_from_buyer && !is_own_order {
            let Some(sale) = self.seller.sales().get(&name) else {
                self.seller.release_unknown(cx.now, &self.me, name, reason);
                return Ok(Some(Response::Released));
            };
            if release.vacate && matches!(sale.phase, Phase::Live(_)) {
                // The sender takes `Unavailable` as agreement to vacate; see `handle_vacate_response`.
                cx.emit(Effect::Rear(ToRear::Vacate { allocation: sale.allocation }));
                let text = "the contract cannot end until the job's workers have saved their tasks";
                return Err(Refusal::new(Code::Unavailable, text));
            }
            self.end_sale(cx, name, reason, Notify::No, Some(ticket));
            Ok(None)
        } else if is_own_order && !is_from_buyer {
            self.released_by_seller(cx, from, key, reason);
            Ok(Some(Response::Released))
        } else {
            let text = format!("reservation {key} of {buyer} belongs neither to the sender nor to this node");
            Err(Refusal::new(Code::Malformed, text))
        }
    }
}

/// Returns the reason that a relay gives the party on its other side, after its contract on the side `ended` has ended.
///
/// If the next hop forgot a contract, the buyer gets `Lost`, because the relay itself did not forget anything.
const fn forwarded_reason(reason: EndReason, ended: Side) -> EndReason {
    match (reason, ended) {
        (EndReason::Forgotten, Side::Consumer) => EndReason::Lost,
        _ => reason,
    }
}
