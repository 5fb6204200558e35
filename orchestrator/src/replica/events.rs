//! The latest events of an intent. They are in memory only.

use std::collections::VecDeque;

use kernel::Time;

use crate::view::{Change, Event};

/// The most events of an intent: about a screen.
const MAX_EVENTS: usize = 32;

/// The events of an intent, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Events {
    pub(super) latest: VecDeque<Event>,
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
}
