//! The latest events of an intent. They are in memory only.

use std::collections::VecDeque;

use kernel::{NodeId, Time};
use rear_proto::{
    Refusal,
    workload::{Cause, Reason, Status},
};

use super::state::{Replica, Trouble};
use crate::{
    context::Context,
    view::{Change, Event},
};

/// Maximum number of events of an intent: about a screenful.
const MAX_EVENTS: usize = 32;

/// The events of an intent, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Events {
    latest: VecDeque<Event>,
}

kernel::rebase!(Events: latest);

impl Events {
    /// Removes the last event of a replica, if that is a wait.
    pub(super) fn drop_wait(&mut self, replica: &str) {
        if let Some(last) = self.latest.iter().rposition(|event| event.replica.as_deref() == Some(replica))
            && matches!(self.latest[last].change, Change::Waiting(_))
        {
            self.latest.remove(last);
        }
    }

    /// Adds an event of a replica or, if `replica` is `None`, of the whole intent.
    ///
    /// If the event repeats the last event that concerned the replica, it replaces that event and continues its count.
    pub(super) fn add(&mut self, at: Time, replica: Option<&str>, change: Change) {
        let last = self.latest.iter().rposition(|event| event.replica.is_none() || event.replica.as_deref() == replica);
        let mut count = 1;
        if let Some(last) = last
            && self.latest[last].change == change
        {
            count = self.latest[last].count.saturating_add(1);
            self.latest.remove(last);
        }

        if self.latest.len() >= MAX_EVENTS {
            self.latest.pop_front();
        }
        let replica = replica.map(str::to_owned);
        self.latest.push_back(Event { at, replica, change, count });
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Event> {
        self.latest.iter()
    }

    pub(super) fn note(&mut self, now: Time, replica: &Replica, change: Change) {
        self.add(now, Some(&replica.workload.name), change);
    }

    /// Notes that a replica has got a new place.
    pub(super) fn note_placement(&mut self, now: Time, replica: &mut Replica, node: NodeId) {
        let has_moved = replica.course.node.replace(node).is_some_and(|before| before != node);
        self.note(now, replica, if has_moved { Change::Moved(node) } else { Change::Placed(node) });
    }

    /// Notes a new status from the provider of a replica.
    pub(crate) fn note_status(&mut self, now: Time, replica: &mut Replica, status: &Status) {
        let change = match status {
            Status::Starting | Status::Stopped => return,
            Status::Running => {
                replica.course.trouble.take_if(|trouble| !matches!(trouble, Trouble::Port(..)));
                Change::Started
            }
            Status::Succeeded => Change::Done,
            Status::Failed { reason } => {
                replica.course.trouble = Some(Trouble::Ended(reason.clone()));
                Change::Ended(replica.ending(reason, None))
            }
            Status::BackingOff { reason, delay } => {
                if !replica.is_slot() && !never_started(reason) {
                    replica.course.restarts = replica.course.restarts.saturating_add(1);
                }
                replica.course.trouble = Some(Trouble::Ended(reason.clone()));
                Change::Ended(replica.ending(reason, Some(*delay)))
            }
        };

        // Slots get no such events, because the tasks of a job would displace all other events.
        if !replica.is_slot() {
            self.note(now, replica, change);
        }
    }

    /// Notes that a replica starts without its earlier files. `which` completes the phrase "the files that".
    pub(crate) fn note_fresh_start(&mut self, cx: &mut Context<'_>, replica: &Replica, which: &str) {
        let text = format!("{} restarts in a new container, without the files that {which}", replica.workload.name);
        self.note(cx.now, replica, Change::Lost(text));
        cx.mark_changed();
    }

    /// Notes that a replica is being evicted from its present place, unless that is already known.
    pub(crate) fn note_eviction(&mut self, cx: &mut Context<'_>, replica: &mut Replica, refusal: &Refusal) {
        if replica.eviction().is_none() {
            replica.course.eviction = replica.request().map(|request| (request, refusal.text()));
            let text = format!("{} is being {}", replica.workload.name, refusal.text());
            self.note(cx.now, replica, Change::Lost(text));
            cx.changed = true;
        }
    }

    /// Notes whether the provider of a replica responds. This is only shown to users: unlike the replica's `silence`,
    /// it affects no decision.
    pub(super) fn note_reachable(&mut self, cx: &mut Context<'_>, replica: &mut Replica, is_reachable: bool) {
        let Some(node) = replica.place().map(|place| place.node) else { return };
        let was_reachable = !replica.is_unreachable();
        if was_reachable == is_reachable {
            return;
        }

        if is_reachable {
            replica.course.unreachable = None;
            self.note(cx.now, replica, Change::Heard);
        } else {
            replica.course.unreachable = replica.request();
            self.note(cx.now, replica, Change::Silent(node));
        }
        cx.changed = true;
    }
}

/// Returns whether a replica that has ended for this reason never ran.
const fn never_started(reason: &Reason) -> bool {
    matches!(reason.cause, Some(Cause::NotStarted | Cause::TooLarge | Cause::NoRoom))
}
