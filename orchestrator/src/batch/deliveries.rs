//! Waits for the results that an allocation has left on its cluster's disk, so that finished tasks don't run again.
//!
//! Any node of the cluster's account may deliver them, without a slot. This node can't know whether there are any. So
//! when it regains contact after losing a worker, the job gives out no tasks and doesn't fail for a while.

use std::collections::BTreeSet;

use kernel::{Span, Time};

use crate::{
    context::{Context, TimerKind},
    messages::{SlotNews, Transfer},
    replica::set::ReplicaSet,
};

/// How long a delivery may take to begin: twice the longest pause after which a node dials this one again.
const FIRST_TIMEOUT: Span = Span::secs(60);
/// How long the next result may take: twice the time between two reports on a transfer.
const NEXT_TIMEOUT: Span = Span::secs(10);

/// The deliveries that a job waits for.
#[derive(Debug, Default)]
pub(super) struct Deliveries {
    /// The numbers of the slots whose workers were cut off, and may have left results.
    expected: BTreeSet<u16>,
    /// The end of the current wait.
    until: Option<Time>,
}

kernel::rebase!(Deliveries: until);

impl Deliveries {
    pub(super) const fn are_awaited(&self) -> bool {
        self.until.is_some()
    }

    /// Notes that the worker of a slot was cut off.
    pub(super) fn expect(&mut self, slot: u16) {
        self.expected.insert(slot);
    }

    /// Begins the wait, now that other nodes may be within reach again.
    pub(super) fn begin_wait(&mut self, now: Time) {
        if !self.expected.is_empty() {
            self.until.get_or_insert(now + FIRST_TIMEOUT);
        }
    }

    /// Notes that the worker of a slot is back, and so hands over its results itself.
    pub(super) fn note_return(&mut self, slot: u16) {
        if self.expected.remove(&slot) && self.expected.is_empty() {
            self.until = None;
        }
    }

    /// Lets the wait last for as long as a delivery advances.
    pub(super) fn follow(&mut self, now: Time, news: &SlotNews) {
        if matches!(news, SlotNews::Ended(_) | SlotNews::Interrupted(_) | SlotNews::Transfer(Transfer::Advances)) {
            self.expected.clear();
            self.until = Some(now + NEXT_TIMEOUT);
        }
    }

    /// Ends a wait whose time is over, or sets the timer for that.
    pub(super) fn watch(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let Some(until) = self.until else { return };
        if cx.now < until {
            cx.timers.set_earlier(cx.timer(TimerKind::Job), until);
            return;
        }
        self.until = None;
        // Without any contact, this node may still be offline, and waits once more when it isn't.
        if has_contact(set) {
            self.expected.clear();
        }
    }
}

/// Returns whether any worker of a job is connected.
pub(super) fn has_contact(set: &ReplicaSet) -> bool {
    !set.replicas.slots_with(|slot| slot.connection.is_some()).is_empty()
}
