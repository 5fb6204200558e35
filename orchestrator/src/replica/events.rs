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

/// The most events of an intent: about a screen.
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
        let last = self.latest.iter().rposition(|it| it.replica.as_deref() == Some(replica));
        if let Some(last) = last.filter(|last| matches!(self.latest[*last].change, Change::Waiting(_))) {
            self.latest.remove(last);
        }
    }

    /// Adds an event. One that repeats the last one of its replica takes the place of that.
    pub(super) fn add(&mut self, at: Time, replica: Option<&str>, change: Change) {
        let last = self.latest.iter().rposition(|it| it.replica.is_none() || it.replica.as_deref() == replica);
        let is_same = |last: &usize| self.latest[*last].change == change;
        let before = last.filter(is_same).and_then(|last| self.latest.remove(last)).map_or(0, |it| it.count);
        if self.latest.len() >= MAX_EVENTS {
            self.latest.pop_front();
        }
        let replica = replica.map(str::to_owned);
        self.latest.push_back(Event { at, replica, change, count: before.saturating_add(1) });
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
                let has_run = !replica.is_slot() && !never_started(reason);
                replica.course.restarts = replica.course.restarts.saturating_add(has_run.into());
                replica.course.trouble = Some(Trouble::Ended(reason.clone()));
                Change::Ended(replica.ending(reason, Some(*delay)))
            }
        };
        // The tasks of a job would displace all other events.
        if !replica.is_slot() {
            self.note(now, replica, change);
        }
    }

    pub(crate) fn note_fresh_start(&mut self, cx: &mut Context<'_>, replica: &Replica, which: &str) {
        let text = format!("{} restarts in a new container, without the files that {which}", replica.workload.name);
        self.note(cx.now, replica, Change::Lost(text));
        cx.mark_changed();
    }

    pub(crate) fn note_eviction(&mut self, cx: &mut Context<'_>, replica: &mut Replica, refusal: &Refusal) {
        if replica.eviction().is_none() {
            replica.course.eviction = replica.request().map(|request| (request, refusal.text()));
            let text = format!("{} is being {}", replica.workload.name, refusal.text());
            self.note(cx.now, replica, Change::Lost(text));
            cx.changed = true;
        }
    }

    /// Shows whether the provider of a replica responds. Unlike its `silence`, this affects no decision.
    pub(super) fn note_reachable(&mut self, cx: &mut Context<'_>, replica: &mut Replica, is_reachable: bool) {
        let Some(node) = replica.place().map(|place| place.node).filter(|_| replica.is_unreachable() == is_reachable)
        else {
            return;
        };
        replica.course.unreachable = replica.request().filter(|_| !is_reachable);
        self.note(cx.now, replica, if is_reachable { Change::Heard } else { Change::Silent(node) });
        cx.changed = true;
    }
}

/// Returns whether nothing of a replica has run.
const fn never_started(reason: &Reason) -> bool {
    matches!(reason.cause, Some(Cause::NotStarted | Cause::TooLarge))
}
