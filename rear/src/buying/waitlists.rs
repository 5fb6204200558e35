//! The standby orders that providers have accepted or declined for this node's replicas.

use std::collections::BTreeMap;

use kernel::{FlavourId, Key, NodeId, Resources, Span, Time};
use manager_messages::ToContract;
use rear_proto::{Refusal, Selector};

use super::{request::Search, standby_round::Target};
use crate::{
    capacity::Capacity,
    messages::{Context, Effect},
};

/// While a standby order is accepted, only this often does a repeat also query other nodes.
const SEARCH_INTERVAL: Span = Span::secs(30);
/// How long a borrower leaves an offer alone that has declined, for each full offer that it knows. A large pool then gets no
/// more orders than a single lender.
const DECLINED_RETRY_PAUSE: Span = Span::secs(10);
/// Limits that pause to half of the time after which a slot changes hands.
const LONGEST_DECLINED_PAUSE: Span = Span::secs(300);

#[derive(Debug, Default)]
pub(crate) struct Waitlists {
    /// By the origins of the replicas.
    accepted: BTreeMap<Key, Accepted>,
    /// By the origins of the offers.
    declined: BTreeMap<FlavourId, Declined>,
}

/// The standby orders that providers have accepted for a replica.
#[derive(Debug)]
struct Accepted {
    selector: Selector,
    has_data: bool,
    targets: Vec<Target>,
    /// When the replica last queried other nodes; `None` if their responses are out of date.
    searched: Option<Time>,
}

/// The latest standby order that an offer has declined.
#[derive(Debug)]
struct Declined {
    at: Time,
    need: Resources,
}

kernel::rebase!(Waitlists: accepted, declined);
kernel::rebase!(Accepted: searched);
kernel::rebase!(Declined: at);

impl Waitlists {
    /// Returns the need of each replica that stands by.
    pub(super) fn needs(&self) -> impl Iterator<Item = Resources> {
        self.accepted.values().map(|accepted| accepted.selector.need())
    }

    pub(super) fn contains(&self, origin: &Key) -> bool {
        self.accepted.contains_key(origin)
    }

    /// Notes that a replica has begun to stand by, so that there may be something to withdraw.
    pub(super) fn begin(&mut self, now: Time, origin: Key, selector: &Selector, has_data: bool) {
        let accepted = Accepted { selector: selector.clone(), has_data, targets: Vec::new(), searched: Some(now) };
        self.accepted.insert(origin, accepted);
    }

    /// Makes a new search repeat the accepted orders of its replica, unless the replica's needs have changed.
    pub(super) fn resume(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, origin: Key, search: &mut Search) {
        let is_same = |it: &&Accepted| it.selector == search.selector && it.has_data == search.data.is_some();
        match self.accepted.get(&origin).filter(is_same).filter(|_| search.options.stands_by) {
            Some(accepted) => {
                search
                    .standby
                    .queue
                    .extend(accepted.targets.iter().filter(|it| !search.options.avoids(it.site())).cloned());
                search.standby.is_recent = accepted.searched.is_some_and(|at| cx.now.since(at) < SEARCH_INTERVAL);
            }
            None => self.end(cx, capacity, origin),
        }
    }

    /// Withdraws all standby orders of a replica.
    pub(crate) fn end(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, origin: Key) {
        if self.accepted.remove(&origin).is_some() {
            capacity.withdraw_standby(cx, origin);
            cx.emit(Effect::Contract(ToContract::WithdrawStandby {
                standby: standby_id(capacity.offers().me(), origin),
            }));
        }
    }

    /// Remembers the orders that were accepted during a search; returns whether there are any.
    pub(super) fn keep(&mut self, now: Time, origin: &Key, search: &mut Search) -> bool {
        let targets = std::mem::take(&mut search.standby.accepted);
        let Some(accepted) = self.accepted.get_mut(origin).filter(|_| !targets.is_empty()) else { return false };
        accepted.targets = targets;
        if search.rounds > 0 {
            accepted.searched = Some(now);
        }
        true
    }

    /// Makes the next repeats query other nodes again.
    pub(super) fn search_again(&mut self) {
        for accepted in self.accepted.values_mut() {
            accepted.searched = None;
        }
    }

    /// Handles the refusal of a standby order. The offer was known to be full, so this is no fault of the seller.
    pub(super) fn refused(&mut self, now: Time, me: NodeId, search: &mut Search, refusal: &Refusal) {
        search.standby.note_refusal(refusal);
        if refusal.is_eviction() {
            search.record_failure(me, refusal.clone());
        } else if let Some(attempt) = search.current.take().filter(|_| !refusal.is_standby()) {
            self.declined.retain(|_, it| now.since(it.at) < LONGEST_DECLINED_PAUSE);
            self.declined.insert(attempt.capacity.1, Declined { at: now, need: search.selector.need() });
        }
    }

    /// Leaves out the lenders that have recently declined an order that was no larger.
    pub(super) fn skip_declined(&self, now: Time, need: &Resources, lenders: &mut Vec<Target>) {
        let pause = DECLINED_RETRY_PAUSE.times(lenders.len() as u64).min(LONGEST_DECLINED_PAUSE);
        lenders.retain(|lender| match self.declined.get(&lender.origin) {
            Some(declined) => now.since(declined.at) >= pause || need.holds(&declined.need).is_err(),
            None => true,
        });
    }
}

/// Returns the id of a replica's standby orders. It survives a restart, and so does the replica's turn.
pub(super) fn standby_id(me: NodeId, origin: Key) -> Key {
    Key::derive("standby", &[me.as_bytes(), origin.as_bytes()])
}
