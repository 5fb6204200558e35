//! The latest events of an intent. They are in memory only.

use std::collections::VecDeque;

use kernel::{NodeId, Time};
use rear_proto::workload::Status;

use super::{IntentState, standing::Trouble};
use crate::view::{Change, Event};

/// The most events of an intent: about a screen.
pub(crate) const MAX_EVENTS: usize = 32;

/// The events of an intent, oldest first.
#[derive(Debug, Default)]
pub(super) struct Events {
    latest: VecDeque<Event>,
}

kernel::rebase!(Events: latest);

impl Events {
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
}

impl IntentState {
    pub(crate) fn events(&self) -> impl Iterator<Item = &Event> {
        self.events.latest.iter()
    }

    pub(super) fn note_event(&mut self, now: Time, index: usize, change: Change) {
        self.events.add(now, Some(&self.replicas[index].workload.name), change);
    }

    /// Notes that a replica has got a new place.
    pub(super) fn note_placement(&mut self, now: Time, index: usize, node: NodeId) {
        let has_moved = self.replicas[index].course.node.replace(node).is_some_and(|before| before != node);
        self.note_event(now, index, if has_moved { Change::Moved(node) } else { Change::Placed(node) });
    }

    /// Notes the cause for which a replica has no place.
    pub(super) fn note_trouble(&mut self, now: Time, index: usize, trouble: Trouble) {
        let replica = &self.replicas[index];
        // It has left a provider that could not start it, which explains more than the search for another one.
        if replica.unprepared > 0 && matches!(replica.course.trouble, Some(Trouble::Ended(_))) {
            return;
        }
        let text = self.sentence(replica, &trouble);
        let change = if matches!(trouble, Trouble::Lost(_)) { Change::Lost(text) } else { Change::Waiting(text) };
        self.replicas[index].course.trouble = Some(trouble);
        self.note_event(now, index, change);
    }

    /// Notes a new status from the provider of a replica.
    pub(super) fn note_status(&mut self, now: Time, index: usize, status: &Status) {
        let replica = &mut self.replicas[index];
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
                let has_run = replica.slot.is_none() && !super::standing::never_started(reason);
                replica.course.restarts = replica.course.restarts.saturating_add(has_run.into());
                replica.course.trouble = Some(Trouble::Ended(reason.clone()));
                Change::Ended(replica.ending(reason, Some(*delay)))
            }
        };
        // The tasks of a job would displace all other events.
        if replica.slot.is_none() {
            self.note_event(now, index, change);
        }
    }
}
