//! Starts and ends contracts: sets their timers, stores their rows, and tells REAR and the other managers.

use kernel::{
    ContractId, Key, NodeId, Span, Time,
    planted::{self, Bug},
};
use manager_messages::{PeerOutcome, ToRear, ToVfabric};
use rear_proto::{Trace, local::Side, message::EndReason, story::Action};

use super::Manager;
use crate::{
    allocation::{forwarding, virtual_node},
    contract_entry::ContractEntry,
    messages::{Context, Effect},
    pending_releases::{Notify, ReleaseSubject},
    record::OrderName,
    refusals::order_closed,
    timers::{Expiry, Task},
    usage::Subject,
};

impl Manager {
    /// Starts a contract's timers, and adds it to the live contracts.
    ///
    /// `last_seen` is the last time when the other party was certainly alive; a peering must be open by `activate_by`.
    pub(crate) fn start_contract(&mut self, entry: ContractEntry, last_seen: Time, activate_by: Time, now: Time) {
        let (id, peer) = (entry.id, entry.record.peer.node);
        self.expiries.set(Expiry::Term(id), entry.ends());
        self.expiries.set(Expiry::Lease(id), last_seen + entry.lease(self.config.lease));
        self.expiries.set(Expiry::Activation(id), activate_by);
        if !self.tasks.has(&Task::Keepalive(peer)) {
            // The first keepalive is early by a random time, so that a node's peers do not all send at once.
            let every = self.config.keepalive_every();
            let first = Span::millis(every.0 - self.rng.below(every.0 / 3));
            self.tasks.set(Task::Keepalive(peer), now + first);
        }
        self.contracts.add(entry);
    }

    /// Marks a contract as active when its peering opens.
    pub(crate) fn activated(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let Some(entry) = self.contracts.live_mut(&id) else { return };
        self.expiries.cancel(&Expiry::Activation(id));
        if entry.active {
            return;
        }
        let first_activation = entry.activate();
        let (name, link, side) = (entry.name(), entry.record.link, entry.record.side);
        if let Some(row) = first_activation {
            cx.emit(Effect::Keep(row));
            let (allocation, data) = (entry.allocation(&self.data_names), crate::allocation::data_name(&entry.order));
            cx.emit_all(self.labels.used(allocation, data, cx.now).map(Effect::Keep));
            self.meter_contract(cx, id);
        }
        self.sales.activate(&name);
        self.note_use(cx, &name);
        self.plan_renewal(cx.now, id);
        cx.emit(Effect::Changed { contract: id });
        if let Some(link) = link {
            if side == Side::Provider {
                cx.emit(Effect::Rear(ToRear::Forwarding { allocation: forwarding(&name) }));
            }
            self.activated(cx, link.other);
        }
    }

    /// Looks up a contract that this node sold to a customer, for Virtual Fabric.
    pub(crate) fn look_up(&self, cx: &mut Context<'_>, inquiry: u64, id: ContractId, customer: &NodeId, trace: Trace) {
        let found = self.contracts.sold_to(customer, &id).map(|entry| entry.sold(&self.data_names));
        if found.is_some() {
            cx.emit(Effect::StepDone(trace, Action::ContractFound));
        }
        cx.emit(Effect::Vfabric(ToVfabric::LookedUp { inquiry, found, trace }));
    }

    /// Closes a contract whose peering did not open in time: never, or not again since this node started.
    pub(crate) fn activation_expired(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let was_active = self.contracts.get(&id).is_some_and(|entry| entry.record.was_active);
        let reason = if was_active { EndReason::Lost } else { EndReason::NotActivated };
        self.close_contract(cx, id, reason, Notify::Yes);
    }

    /// Ends a contract on this node, and at a relay also the contract joined with it. Does nothing if it has already
    /// ended.
    pub(crate) fn close_contract(&mut self, cx: &mut Context<'_>, id: ContractId, reason: EndReason, notify: Notify) {
        let is_kept = |it: &ContractEntry| it.renewing.is_some() && planted::is(Bug::RenewBeatsRelease);
        if self.contracts.live(&id).is_some_and(|it| !is_kept(it)) {
            self.close_one(cx, id, reason, notify, true);
            self.close_joined(cx, id, reason);
        }
    }

    /// Ends one contract. `by_itself` is `false` if the end of the joined contract caused this end; the other party
    /// is then not rated as failed.
    pub(crate) fn close_one(
        &mut self,
        cx: &mut Context<'_>,
        id: ContractId,
        reason: EndReason,
        notify: Notify,
        by_itself: bool,
    ) {
        let now = cx.now;
        let Some(entry) = self.contracts.live(&id) else { return };
        let (name, peer, outcome) = (entry.name(), entry.record.peer.clone(), entry.counterparty_rating(reason));
        let (side, relayed) = (entry.record.side, entry.record.link.is_some());
        let (last_seen, term) = (self.last_seen(&id), entry.away.map(|_| entry.ends()));
        // Silence is no failure if the contract allows it, unless this node as the buyer gives the seller up.
        let was_silent = notify != Notify::Awaited && last_seen + self.config.lease <= now;
        let is_excused = entry.away.is_some()
            && matches!(reason, EndReason::Lost | EndReason::Forgotten)
            && (side == Side::Provider || was_silent);
        cx.emit_all(self.retention.note_end(now, entry, &self.config).map(Effect::Keep));
        let ended = self.contracts.end(now, &id, notify.end(reason, now), self.config.ended_shown);
        let Some((row, waiters)) = ended else { return };
        cx.emit(Effect::Keep(row));
        self.meters.stop(now, Subject::Contract(id));
        for expiry in [Expiry::Term(id), Expiry::Lease(id), Expiry::Activation(id)] {
            self.expiries.cancel(&expiry);
        }
        self.tasks.cancel(&Task::Renew(id));

        for ticket in waiters {
            cx.emit(Effect::Respond { ticket, result: Err(order_closed(&name, reason)) });
        }
        if let Some(outcome) = outcome.filter(|outcome| !is_excused && (by_itself || *outcome == PeerOutcome::Kept)) {
            cx.emit(Effect::Rear(ToRear::PeerObserved { peer: peer.node, outcome }));
        }
        cx.emit(Effect::Closed { contract: id });
        match side {
            Side::Provider => self.return_capacity(cx, name, reason),
            Side::Consumer => {
                self.forget_order(now, &name.key, reason);
                if relayed {
                    self.fail_forwarded_renewal(cx, &id, order_closed(&name, reason));
                } else if notify != Notify::Awaited {
                    self.report_end(cx, &name.key, reason);
                }
            }
        }
        if notify != Notify::No {
            self.start_release(cx, name, peer, reason, notify == Notify::Awaited, ReleaseSubject::Contract(id));
            self.prolong_release(name, now.max(last_seen + self.config.lease), term);
        }
        cx.emit(Effect::Changed { contract: id });
    }

    /// Tells REAR that this node's order with this key has ended.
    pub(crate) fn report_end(&self, cx: &mut Context<'_>, key: &Key, reason: EndReason) {
        let allocation = virtual_node(&OrderName { buyer: self.me, key: *key });
        cx.emit(Effect::Rear(ToRear::Ended { key: *key, allocation, reason }));
    }
}
