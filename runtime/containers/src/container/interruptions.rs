//! Tells a container that somebody has stopped from one that has ended by itself: servers exit with 0 in both cases.
#![allow(clippy::disallowed_types, reason = "the engine's client takes hash maps, and their order doesn't matter")]

use std::collections::HashMap;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::EventMessage;
use bollard::query_parameters::EventsOptionsBuilder;
use driver::{Cause, Reason};
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;

use crate::engine::Exit;
use crate::engine::errors::is_missing;
use crate::namespace::sockets::{self, Command};
use crate::pod::Workload;

/// Least and most milliseconds after the end of a container whose events count. The engine responds only when they have passed.
const EVENTS_AFTER: (i64, i64) = (50, 2000);
/// Milliseconds to wait for Podman 4 to clean up. It also returns no events at all for a period that has already ended.
const CLEANUP_TIME: i64 = 1500;
const EVENTS_TIMEOUT: Duration = Duration::from_secs(5);
/// SIGHUP makes servers read their settings again, and SIGXFSZ tells a worker about its disk limit.
const NO_STOPS: [&str; 2] = ["1", "25"];

/// Returns the reason for a workload that somebody else has stopped.
pub(crate) fn stopped() -> Reason {
    Reason::new(Cause::Lost, "it was stopped on the provider's machine")
}

impl Workload {
    /// Waits until one of its containers ends. Pods can outlive their engine, so a silent engine only counts as a loss once
    /// the namespace is silent too.
    pub(crate) async fn wait(&self, name: &str, started_at: Option<&str>) -> Result<Exit, Error> {
        loop {
            let exit = self.engine.wait(name, started_at).await;
            let is_silent = exit.as_ref().is_err_and(|error| !is_missing(error));
            if !is_silent || sockets::send(&self.folder, Command::Measure(Vec::new())).await.is_err() {
                return exit;
            }
        }
    }

    /// Returns whether somebody has stopped a container during a run. `is_unseen` if that has ended while the node was down.
    pub(crate) async fn was_stopped(&self, name: &str, run: Option<(Timestamp, Timestamp)>, is_unseen: bool) -> bool {
        let events = self.events(name, run).await.unwrap_or_default();
        // An engine remembers only its latest events. Without them, a server is unlikely to have ended by itself.
        let is_likely = is_unseen && events.is_empty() && !self.spec.ports.is_empty();
        // Podman cleans up after every exit, and a second time as part of a stop.
        let cleanups = events.iter().filter(|event| event.action.as_deref() == Some("cleanup")).count();
        let has_stop = events.iter().any(is_stop) || !self.engine.profile().reports_stops && cleanups > 1;
        // A restart of the engine leaves no events, but ends the namespace too.
        has_stop || is_likely || !self.engine.runs(&self.namespace()).await
    }

    async fn events(&self, name: &str, run: Option<(Timestamp, Timestamp)>) -> Option<Vec<EventMessage>> {
        let (start, end) = run?;
        let now = self.clock.as_ref().and_then(|clock| i64::try_from(clock()).ok()).unwrap_or_default();
        let until = if self.engine.profile().reports_stops {
            now.clamp(end.as_millisecond() + EVENTS_AFTER.0, end.as_millisecond() + EVENTS_AFTER.1)
        } else {
            now.max(end.as_millisecond()) + CLEANUP_TIME
        };
        let text = |time: Timestamp| format!("{}.{:09}", time.as_second(), time.subsec_nanosecond());
        let options =
            EventsOptionsBuilder::default().since(&text(start)).until(&text(Timestamp::from_millisecond(until).ok()?));
        let filters = HashMap::from([("container", vec![name]), ("event", vec!["kill", "stop", "die", "cleanup"])]);
        let events = self.engine.docker.events(Some(options.filters(&filters).build()));
        events.take_until(tokio::time::sleep(EVENTS_TIMEOUT)).try_collect().await.ok()
    }
}

fn is_stop(event: &EventMessage) -> bool {
    let signal = event.actor.as_ref().and_then(|actor| actor.attributes.as_ref()?.get("signal"));
    matches!(event.action.as_deref(), Some("kill" | "stop"))
        && signal.is_none_or(|signal| !NO_STOPS.contains(&&**signal))
}
