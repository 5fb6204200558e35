//! The standby orders that providers have accepted or declined for this node's replicas. Unlike a search, these records
//! last from one attempt to place a replica to the next.

use std::collections::BTreeMap;

use kernel::{FlavourId, Key, NodeId, Resources, Span, Time};
use manager_messages::ToContract;
use rear_proto::{Code, Refusal, Selector};

use super::{request::Search, standby_round::Target};
use crate::{
    capacity::Capacity,
    messages::{Context, Effect},
};

/// How often a replica queries other nodes while one of its standby orders is accepted. In between, it only repeats its
/// orders.
const SEARCH_INTERVAL: Span = Span::secs(30);
/// How long a borrower doesn't ask an offer again that has declined its order. The pause is multiplied by the number of
/// full offers that the borrower knows, so that a large pool gets no more orders than a single provider.
const DECLINED_RETRY_PAUSE: Span = Span::secs(10);
/// The longest such pause, which is half of the time after which a slot changes hands.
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
        let Some(accepted) = self.accepted.get(&origin) else { return };
        let has_same_needs = accepted.selector == search.selector && accepted.has_data == search.data.is_some();
        if !has_same_needs || !search.options.stands_by {
            self.end(cx, capacity, origin);
            return;
        }

        let targets = accepted.targets.iter().filter(|target| !search.options.avoids(target.site()));
        search.standby.queue.extend(targets.cloned());
        search.standby.is_recent = accepted.searched.is_some_and(|at| cx.now.since(at) < SEARCH_INTERVAL);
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
        if targets.is_empty() {
            return false;
        }
        let Some(accepted) = self.accepted.get_mut(origin) else { return false };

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
        if refusal.code() == Code::Evicted {
            // The user should learn that the workload is evicted, so this counts like the refusal of an ordinary order.
            search.record_failure(me, refusal.clone());
            return;
        }

        let Some(attempt) = search.current.take() else { return };
        let is_accepted = refusal.is_standby();
        if !is_accepted {
            self.declined.retain(|_, declined| now.since(declined.at) < LONGEST_DECLINED_PAUSE);
            self.declined.insert(attempt.origin(), Declined { at: now, need: search.selector.need() });
        }
    }

    /// Removes the providers that have recently declined an order that was no larger than `need`.
    pub(super) fn skip_declined(&self, now: Time, need: &Resources, providers: &mut Vec<Target>) {
        let pause = DECLINED_RETRY_PAUSE.times(providers.len() as u64).min(LONGEST_DECLINED_PAUSE);
        providers.retain(|provider| match self.declined.get(&provider.origin) {
            Some(declined) => now.since(declined.at) >= pause || need.holds(&declined.need).is_err(),
            None => true,
        });
    }
}

/// Returns the id of a replica's standby orders. The id is the same after a restart, so the replica keeps its place in
/// line.
pub(super) fn standby_id(me: NodeId, origin: Key) -> Key {
    Key::derive("standby", &[me.as_bytes(), origin.as_bytes()])
}
