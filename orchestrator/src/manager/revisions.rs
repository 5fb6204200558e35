//! Tracks which intents have changed since a given revision, so that callers that poll only read the changed intents.

use std::collections::BTreeMap;

use kernel::IntentId;

use super::Manager;
use crate::view::{IntentView, Position};

/// Number of each intent's latest change.
#[derive(Debug)]
pub(super) struct Revisions {
    latest: u64,
    of: BTreeMap<IntentId, u64>,
}

impl Revisions {
    pub(super) const fn new() -> Self {
        Self { latest: 0, of: BTreeMap::new() }
    }

    /// Records that an event has reached an intent.
    pub(super) fn note(&mut self, intent: IntentId) {
        self.latest += 1;
        self.of.insert(intent, self.latest);
    }

    /// Forgets an intent that is no longer shown.
    pub(super) fn forget(&mut self, intent: &IntentId) {
        self.of.remove(intent);
    }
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
