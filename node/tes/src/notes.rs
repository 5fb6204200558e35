//! Passes on what the client says while it submits a task.

use std::{collections::BTreeSet, sync::Arc};

use client::{Reporter, events::Event};
use kernel::Digest;
use parking_lot::Mutex;

/// Enough for a line on each mount. Further ones are dropped.
const MAX_LINES: usize = 200;
/// The most notes that count as told. Then all may be repeated.
const MAX_TOLD: usize = 1000;

/// The user of the server.
pub(crate) struct User {
    pub(crate) reporter: Arc<dyn Reporter>,
    /// Most notes are the same for all tasks of a workflow.
    told: Mutex<BTreeSet<Digest>>,
}

/// Collects the lines for one task's system log. Engines only show that for a failed task, so the user also gets notes and warnings.
pub(crate) struct Notes {
    lines: Mutex<Vec<String>>,
    user: Arc<User>,
}

impl User {
    pub(crate) fn new(reporter: Arc<dyn Reporter>) -> Self {
        Self { reporter, told: Mutex::default() }
    }

    fn is_news(&self, text: &str) -> bool {
        let mut told = self.told.lock();
        if told.len() >= MAX_TOLD {
            told.clear();
        }
        told.insert(Digest::of(text.as_bytes()))
    }
}

impl Notes {
    pub(crate) fn new(user: Arc<User>) -> Self {
        Self { lines: Mutex::default(), user }
    }

    pub(crate) fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.lines.lock())
    }
}

impl Reporter for Notes {
    fn report(&self, event: Event<'_>) {
        let (Event::Step(text) | Event::Note(text) | Event::Warning(text) | Event::Job { text, .. }) = event else {
            return;
        };
        if matches!(event, Event::Note(_) | Event::Warning(_)) && self.user.is_news(text) {
            self.user.reporter.report(event);
        }
        let mut lines = self.lines.lock();
        if lines.len() < MAX_LINES {
            lines.push(text.to_owned());
        }
    }
}
