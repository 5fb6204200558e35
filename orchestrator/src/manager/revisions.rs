//! Tracks which intents have changed since a given revision, so that callers that poll only read the changed intents.

use std::collections::{BTreeMap, VecDeque};

use kernel::IntentId;
use rear_proto::user::UserName;

use super::Manager;
use crate::view::{IntentView, Position};

/// The forgotten intents to remember. A reader that has missed more gets the whole list, which is no longer by default.
const MAX_FORGOTTEN: usize = 4096;

/// Number of each intent's latest change.
#[derive(Debug)]
pub(super) struct Revisions {
    latest: u64,
    of: BTreeMap<IntentId, u64>,
    /// The intents that are no longer shown, each with the number of that change and its user.
    forgotten: VecDeque<(u64, IntentId, Option<UserName>)>,
    /// `forgotten` has all such changes after this one.
    complete_after: u64,
}

impl Revisions {
    pub(super) const fn new() -> Self {
        Self { latest: 0, of: BTreeMap::new(), forgotten: VecDeque::new(), complete_after: 0 }
    }

    /// Records that an event has reached an intent.
    pub(super) fn note(&mut self, intent: IntentId) {
        self.latest += 1;
        self.of.insert(intent, self.latest);
    }

    /// Forgets an intent that is no longer shown.
    pub(super) fn forget(&mut self, intent: IntentId, user: Option<UserName>) {
        self.of.remove(&intent);
        // Only the members of a lab ask for these changes, and each has a user.
        if user.is_none() {
            return;
        }
        self.latest += 1;
        self.forgotten.push_back((self.latest, intent, user));
        if self.forgotten.len() > MAX_FORGOTTEN {
            self.complete_after = self.forgotten.pop_front().map_or(0, |(number, ..)| number);
        }
    }
}

/// Changes to the intents of one user since a given revision.
#[derive(Debug, Clone, Default)]
pub struct UserChanges {
    /// Whether `changed` has all intents of the user.
    pub is_whole: bool,
    /// The intents that an event has reached.
    pub changed: Vec<IntentId>,
    /// The other intents that wait in the queue, whose positions change without an event.
    pub waiting: Vec<IntentId>,
    /// The intents that are no longer shown.
    pub gone: Vec<IntentId>,
    /// Number of the latest change; pass it to the next call.
    pub latest: u64,
}

/// Changes to the intents since a given revision.
#[derive(Debug, Clone, Default)]
pub struct Changes {
    /// All intents, in the order of [`Manager::intents`].
    pub all: Vec<IntentId>,
    /// The intents that an event has reached since that revision.
    pub changed: Vec<IntentView>,
    /// The positions of all waiting intents.
    pub positions: BTreeMap<IntentId, Position>,
    /// Number of the latest change; pass it to the next call.
    pub latest: u64,
}

impl Manager {
    /// Returns the number of intents, including recently deleted ones.
    pub fn count(&self) -> usize {
        self.intents.len() + self.deleted.len()
    }

    /// Returns the changes to a user's intents after change number `since`, or all of those intents.
    pub fn changes_of(&self, user: Option<UserName>, since: Option<u64>) -> UserChanges {
        let Revisions { latest, of, forgotten, complete_after } = &self.revisions;
        let since = since.filter(|since| user.is_some() && (complete_after..=latest).contains(&since));
        let known = self.intents.iter().map(|(id, state)| (*id, state.intent().user));
        let all = known.chain(self.deleted.iter().map(|view| (view.id, view.user)));
        let own = all.filter(|(_, owner)| *owner == user).map(|(id, _)| id);
        let Some(since) = since else {
            return UserChanges { is_whole: true, changed: own.collect(), latest: *latest, ..UserChanges::default() };
        };

        let (changed, mut waiting): (Vec<_>, Vec<_>) = own.partition(|id| of.get(id).is_some_and(|at| *at > since));
        let positions = self.positions();
        waiting.retain(|id| positions.contains_key(id));
        let recent = forgotten.iter().rev().take_while(|(number, ..)| *number > since);
        let gone = recent.filter(|(.., owner)| *owner == user).map(|(_, id, _)| *id).collect();
        UserChanges { is_whole: false, changed, waiting, gone, latest: *latest }
    }

    /// Returns the changes after change number `since`, or everything if it is 0.
    pub fn changes(&self, since: u64) -> Changes {
        let all: Vec<_> = self.intents.keys().copied().chain(self.deleted.iter().map(|view| view.id)).collect();
        let changed = all
            .iter()
            .filter(|id| since == 0 || self.revisions.of.get(id).is_some_and(|number| *number > since))
            .filter_map(|id| self.intent(id))
            .collect();
        Changes { all, changed, positions: self.positions(), latest: self.revisions.latest }
    }
}
