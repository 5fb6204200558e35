//! Starts and ends contracts: sets their timers, stores their rows, and rates the other party.

use kernel::{ContractId, Span, Time};
use manager_messages::PeerOutcome;
use rear_proto::{local::Side, message::EndReason};

use super::{Contracts, entry::ContractEntry};
use crate::{
    agenda::{Agenda, Expiry, Task},
    messages::{Context, Effect, rate},
    record::End,
    refusals::order_closed,
    this_node::ThisNode,
};

impl Contracts {
    /// Starts a contract's timers, and adds it to the live contracts.
    pub(crate) fn start(&mut self, now: Time, me: &ThisNode, agenda: &mut Agenda, entry: ContractEntry) {
        let id = entry.id;
        let peer = entry.record.peer.node;
        agenda.expiries.set(Expiry::Term(id), entry.ends());
        agenda.expiries.set(Expiry::Lease(id), entry.record.since + entry.lease(me.config.lease));
        agenda.expiries.set(Expiry::Activation(id), entry.record.since + entry.activate_within);

        if !agenda.tasks.has(&Task::Keepalive(peer)) {
            // The first keepalive is early by a random time, so that a node's peers do not all send at once.
            let every = me.config.keepalive_every();
            let first = Span::millis(every.0 - self.rng.below(every.0 / 3));
            agenda.tasks.set(Task::Keepalive(peer), now + first);
        }

        self.shared.entry(peer).or_default().insert(id);
        self.by_id.insert(id, entry);
    }

    /// Ends a live contract.
    ///
    /// `by_itself` is `false` if the end of the joined contract caused this end. The other party is then not rated as
    /// failed.
    pub(crate) fn end(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        id: ContractId,
        end: End,
        by_itself: bool,
    ) {
        let was_silent = !end.awaited && self.last_seen(me, agenda, &id) + me.config.lease <= cx.now;
        let Some(entry) = self.live_mut(&id) else { return };
        entry.record.end = Some(end);
        entry.active = false;
        cx.emit(Effect::Keep(entry.row()));
        for ticket in entry.end_renewing() {
            cx.emit(Effect::Respond { ticket, result: Err(order_closed(&entry.name(), end.reason)) });
        }

        // A contract with an away time allows silence, so losing contact doesn't count against the other party. The
        // exception is a seller that this node, as the buyer, gives up on.
        let lost_contact = matches!(end.reason, EndReason::Lost | EndReason::Forgotten);
        let gives_up_seller = entry.record.side == Side::Consumer && !was_silent;
        let is_excused = entry.away.is_some() && lost_contact && !gives_up_seller;
        let peer = entry.record.peer.node;
        if let Some(outcome) = entry.counterparty_rating(end.reason)
            && !is_excused
            && (by_itself || outcome == PeerOutcome::Kept)
        {
            rate(cx, peer, outcome);
        }
        cx.emit(Effect::Closed { contract: id });

        if let Some(shared) = self.shared.get_mut(&peer) {
            shared.remove(&id);
            if shared.is_empty() {
                self.shared.remove(&peer);
            }
        }
        self.add_ended(cx.now, id, me.config.ended_shown);
        for expiry in [Expiry::Term(id), Expiry::Lease(id), Expiry::Activation(id)] {
            agenda.expiries.cancel(&expiry);
        }
        agenda.tasks.cancel(&Task::Renew(id));
    }

    /// Recomputes the timers for terms and renewals from the contracts' starts, after the clock was set. Those timers
    /// may lie too far ahead for the clock correction to adjust them correctly.
    pub(crate) fn recompute_terms(&self, now: Time, me: &ThisNode, agenda: &mut Agenda) {
        for entry in self.iter().filter(|entry| entry.is_live()) {
            if agenda.expiries.has(&Expiry::Term(entry.id)) {
                agenda.expiries.set(Expiry::Term(entry.id), entry.ends());
            }
            if agenda.tasks.has(&Task::Renew(entry.id)) {
                self.plan_renewal(now, me, agenda, entry.id);
            }
        }
    }
}
