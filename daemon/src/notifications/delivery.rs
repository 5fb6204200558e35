//! Passes the events of the outbox to the command, one at a time, and retries those for which it fails.
//!
//! Each event has a pause of its own, so one that always fails only holds up later events of the same subject. A restart
//! ends all pauses, since the operator may just have repaired the command.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use federation::{Warning, WarningKind};
use kernel::Span;
use system::clock::{self, Stopwatch};
use tokio::sync::watch;

use super::{
    command::Command,
    outbox::{Outbox, Queued},
};

/// The pause after an event's first failure, which may have been a passing one. It doubles with each further failure.
const FIRST_RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause: an acceptable delay once a mail server is back.
const LONGEST_RETRY_PAUSE: Duration = Duration::from_secs(600);
/// An event that fails at this age is dropped. Mail servers give up after about as long.
const MAX_AGE: Span = Span::secs(7 * 86_400);
/// The failures of all waiting events from which on there is a warning, so that a single one causes none.
const WARNING_FAILURES: u32 = 3;

/// The failed attempts to deliver one event.
struct Failures {
    count: u32,
    latest: Stopwatch,
}

impl Failures {
    fn pause_left(&self) -> Duration {
        let factor = 2_u32.saturating_pow(self.count.saturating_sub(1));
        let pause = FIRST_RETRY_PAUSE.saturating_mul(factor).min(LONGEST_RETRY_PAUSE);
        pause.saturating_sub(self.latest.elapsed())
    }
}

/// Runs until the node shuts down.
pub(super) async fn run(command: Command, outbox: Outbox, warning: watch::Sender<Option<Warning>>) {
    let mut failures = BTreeMap::<String, Failures>::new();
    let mut latest_error = String::new();
    loop {
        let events = outbox.events();
        warning.send_replace(warning_about(events.len(), &failures, &latest_error));
        let Some((pause, Queued { event, since, .. })) = next(&events, &failures) else {
            outbox.changed().await;
            continue;
        };
        if !pause.is_zero() {
            // Either way, choose again.
            let _ = tokio::time::timeout(pause, outbox.changed()).await;
            continue;
        }

        let result = command.run(&format!("{}\n", event.json)).await;
        let count = failures.remove(&event.id).map_or(1, |earlier| earlier.count.saturating_add(1));
        match result {
            Ok(()) => tracing::debug!(event = %event.id, "sent a notification"),
            Err(error) if clock::wall().since(*since) >= MAX_AGE => {
                tracing::error!(event = %event.id, "dropped a notification after {MAX_AGE}: `notify.command` {error}");
            }
            Err(error) => {
                // Fewer lines with each retry, so that an outage doesn't fill the log.
                if count.is_power_of_two() {
                    tracing::warn!(event = %event.id, "will retry a notification: `notify.command` {error}");
                }
                failures.insert(event.id.clone(), Failures { count, latest: Stopwatch::start() });
                latest_error = error;
                continue;
            }
        }
        let Ok(()) = outbox.remove(&event.id).await else { return };
    }
}

/// Returns the event whose turn is next, after the pause until then. Of those that are due, it has failed least often.
fn next<'a>(events: &'a [Queued], failures: &BTreeMap<String, Failures>) -> Option<(Duration, &'a Queued)> {
    let mut subjects = BTreeSet::new();
    let mut candidates = Vec::new();
    for queued in events {
        let is_first_of_subject = subjects.insert(&queued.event.subject);
        if is_first_of_subject {
            let failed = failures.get(&queued.event.id);
            let pause = failed.map_or(Duration::ZERO, Failures::pause_left);
            candidates.push((pause, failed.map_or(0, |failed| failed.count), queued));
        }
    }
    let (pause, _, queued) = candidates.into_iter().min_by_key(|(pause, count, _)| (*pause, *count))?;
    Some((pause, queued))
}

fn warning_about(waiting: usize, failures: &BTreeMap<String, Failures>, latest_error: &str) -> Option<Warning> {
    let total: u32 = failures.values().map(|failed| failed.count).sum();
    if total < WARNING_FAILURES {
        return None;
    }
    let unsent = if waiting == 1 { "1 notification is".to_owned() } else { format!("{waiting} notifications are") };
    let text = format!("{unsent} waiting, because `notify.command` {latest_error}");
    let remedy = "read the command's errors in the daemon's log, and repair it; the node keeps retrying";
    Some(Warning::new(WarningKind::Notifications, text, remedy))
}

#[cfg(test)]
mod tests {
    use kernel::Time;
    use serde_json::Value;

    use super::{super::event::Event, *};

    fn queued(id: &str, subject: &str) -> Queued {
        let event = Event { id: id.to_owned(), subject: subject.to_owned(), json: Value::Null };
        Queued { number: 0, since: Time(0), event }
    }

    #[test]
    fn failing_event_only_holds_up_its_own_subject() {
        let events = [queued("appeared", "disk"), queued("resolved", "disk"), queued("ended", "job")];
        let mut failures = BTreeMap::new();
        assert_eq!(next(&events, &failures), Some((Duration::ZERO, &events[0])));

        failures.insert("appeared".to_owned(), Failures { count: u32::MAX, latest: Stopwatch::start() });
        assert_eq!(next(&events, &failures), Some((Duration::ZERO, &events[2])));
        let (pause, retried) = next(&events[..2], &failures).unwrap();
        assert_eq!(retried, &events[0]);
        assert!(!pause.is_zero());
        assert!(pause <= LONGEST_RETRY_PAUSE);
    }
}
