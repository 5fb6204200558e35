//! The events that wait for the command, in the ledger.
//!
//! The problems that have been announced are in the same map, so that each changes atomically with its event.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use daemon_host::stored::StoredMap;
use daemon_schema::Check;
use kernel::Time;
use serde::{Deserialize, Serialize};
use system::clock;
use tokio::sync::Notify;

use super::event::Event;

/// The most events that wait, since each change copies all of them. While the outbox is full, the orchestrator keeps
/// further ends of jobs, and changed problems stay unannounced.
const MAX_EVENTS: usize = 1000;
/// How long to wait for the disk where a crash would at worst repeat an event. A full disk must be announced too.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(crate) struct Outbox {
    entries: StoredMap<String, Entry>,
    changed: Arc<Notify>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// Under the id of its event.
    Queued(Queued),
    /// Under the name of its check.
    Problem(Check),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Queued {
    /// Higher than those of the events that were waiting already.
    pub(super) number: u64,
    pub(super) since: Time,
    pub(super) event: Event,
}

type Entries = BTreeMap<String, Entry>;

/// Every method that changes it fails when the node is shutting down.
impl Outbox {
    pub(crate) fn new(entries: StoredMap<String, Entry>) -> Self {
        Self { entries, changed: Arc::default() }
    }

    /// Returns the waiting events, oldest first.
    pub(super) fn events(&self) -> Vec<Queued> {
        let mut events: Vec<_> = queued(&self.entries.all()).cloned().collect();
        events.sort_by_key(|waiting| waiting.number);
        events
    }

    /// Returns the problems whose appearance has been queued, by check.
    pub(super) fn problems(&self) -> BTreeMap<String, Check> {
        let problems = self.entries.all().into_iter().filter_map(|(name, entry)| match entry {
            Entry::Problem(check) => Some((name, check)),
            Entry::Queued(_) => None,
        });
        problems.collect()
    }

    /// Waits until there may be a new event.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Queues as many of the first events as there is room for, and returns their number once they are on the disk.
    pub(super) async fn add(&self, events: Vec<Event>) -> io::Result<usize> {
        let added = self.entries.update(move |entries| enqueue(entries, events)).await?;
        self.changed.notify_one();
        Ok(added)
    }

    /// Queues an event about a check, and notes the problem that the check has from now on. Does neither without room.
    pub(super) async fn note_problem(&self, name: String, problem: Option<Check>, event: Event) -> io::Result<()> {
        self.update_without_guarantee(move |entries| {
            let added = enqueue(entries, vec![event]);
            if added == 0 {
                return;
            }
            match problem {
                Some(check) => entries.insert(name, Entry::Problem(check)),
                None => entries.remove(&name),
            };
        })
        .await
    }

    pub(super) async fn remove(&self, id: &str) -> io::Result<()> {
        self.update_without_guarantee(|entries| {
            entries.remove(id);
        })
        .await
    }

    /// Forgets everything, so that a command that is configured later gets no stale events.
    pub(super) async fn clear(self) {
        if !self.entries.all().is_empty() {
            // The next start tries again.
            let _ = self.entries.update(Entries::clear).await;
        }
    }

    /// Changes the entries, and waits at most [`STORE_TIMEOUT`] for the disk.
    async fn update_without_guarantee(&self, change: impl FnOnce(&mut Entries) + Send) -> io::Result<()> {
        let stored = tokio::time::timeout(STORE_TIMEOUT, self.entries.update(change)).await;
        self.changed.notify_one();
        stored.unwrap_or(Ok(()))
    }
}

fn queued(entries: &Entries) -> impl Iterator<Item = &Queued> {
    entries.values().filter_map(|entry| match entry {
        Entry::Queued(waiting) => Some(waiting),
        Entry::Problem(_) => None,
    })
}

/// Adds as many of the first events as there is room for, and returns their number. One that waits already keeps its place.
fn enqueue(entries: &mut Entries, mut events: Vec<Event>) -> usize {
    events.truncate(MAX_EVENTS.saturating_sub(queued(entries).count()));
    let added = events.len();
    let first = queued(entries).map(|waiting| waiting.number + 1).max().unwrap_or(0);
    let since = clock::wall();
    for (number, event) in (first..).zip(events) {
        let id = event.id.clone();
        entries.entry(id).or_insert(Entry::Queued(Queued { number, since, event }));
    }
    added
}

#[cfg(test)]
mod tests {
    use super::*;

    fn events(numbers: std::ops::Range<usize>) -> Vec<Event> {
        numbers.map(|number| Event { id: number.to_string(), subject: String::new(), json: number.into() }).collect()
    }

    #[test]
    fn repeated_event_waits_only_once() {
        let mut entries = Entries::new();
        enqueue(&mut entries, events(0..2));
        let before = entries.clone();
        assert_eq!(enqueue(&mut entries, events(0..1)), 1);
        assert_eq!(entries, before);
    }

    #[test]
    fn full_outbox_keeps_its_events_and_refuses_new_ones() {
        let mut entries = Entries::new();
        assert_eq!(enqueue(&mut entries, events(0..MAX_EVENTS + 5)), MAX_EVENTS);
        assert_eq!(enqueue(&mut entries, events(MAX_EVENTS..MAX_EVENTS + 5)), 0);
        assert!(entries.contains_key("0"));
    }
}
