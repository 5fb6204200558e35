//! Notifies clients of changes: by a long poll on one intent, and by a stream of all events.
//!
//! Changes are numbered, starting from a random number for each run of the process. So the daemon recognises numbers
//! from an earlier run, if it has restarted between two requests of a client.

pub(super) mod watched;

use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    time::Duration,
};

use agent::Watch;
use axum::{
    Extension,
    http::HeaderMap,
    response::{
        IntoResponse, Response, Sse,
        sse::{self, KeepAlive},
    },
};
use daemon_http::{body::UrlQuery, problem::Problem};
use futures::stream;
use kernel::IntentId;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{broadcast::error::RecvError, mpsc, watch};

use super::{
    State,
    callers::caller::Caller,
    operation::{Operation, Output},
    schema::routes,
};
use watched::Watched;

/// Events to remember for clients that reconnect.
const REMEMBERED: usize = 1024;
/// Intents whose version is remembered; a forgotten one counts as changed.
const MAX_INTENTS: usize = 8192;

/// Low bits of a number that count the changes of a run. All numbers stay below 2^53, which JavaScript represents
/// exactly.
const COUNTED: u32 = 20;

/// The numbered changes.
pub(crate) struct ChangeLog {
    /// The number before the first change of this run.
    first: u64,
    inner: Mutex<Changes>,
    latest: watch::Sender<u64>,
}

#[derive(Default)]
struct Changes {
    intents: BTreeMap<IntentId, u64>,
    /// The number of the latest change among the forgotten intents.
    forgotten: u64,
    events: VecDeque<(u64, Watch)>,
}

/// Changes that a client has not seen yet.
#[derive(Debug, PartialEq, Eq)]
struct Unseen {
    /// Whether there were more changes, which are no longer remembered.
    missed: bool,
    events: Vec<(u64, Watch)>,
}

impl ChangeLog {
    /// Starts numbering for a run, given a random number.
    pub(crate) fn new(run: u32) -> Self {
        // Never 0, which new clients send.
        let first = (u64::from(run) + 1) << COUNTED;
        Self { first, inner: Mutex::default(), latest: watch::Sender::new(first) }
    }

    /// Returns the number of an intent's latest change.
    pub(crate) fn of(&self, intent: &IntentId) -> u64 {
        let changes = self.inner.lock();
        changes.intents.get(intent).copied().unwrap_or_else(|| self.first.max(changes.forgotten))
    }

    /// Returns a receiver that learns of every change.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.latest.subscribe()
    }

    /// Returns whether a number belongs to this run.
    fn knows(&self, number: u64) -> bool {
        (self.first..=*self.latest.borrow()).contains(&number)
    }

    /// Waits until an intent has changed since `after`, for `time` at most. Returns at once if `after` is from another
    /// run.
    pub(crate) async fn wait(&self, intent: &IntentId, after: u64, time: Duration) {
        if !self.knows(after) {
            return;
        }
        let mut latest = self.latest.subscribe();
        let changed = async {
            while self.of(intent) <= after {
                if latest.changed().await.is_err() {
                    return;
                }
            }
        };
        // The caller reads the intent either way.
        let _ = tokio::time::timeout(time, changed).await;
    }

    pub(crate) fn record(&self, watch: Watch) {
        let number = *self.latest.borrow() + 1;
        let mut changes = self.inner.lock();
        if let Watch::Intent(intent) = watch {
            if changes.intents.len() >= MAX_INTENTS {
                let forgotten = changes.intents.pop_first().map_or(0, |(_, number)| number);
                changes.forgotten = changes.forgotten.max(forgotten);
            }
            changes.intents.insert(intent, number);
        }
        if changes.events.len() >= REMEMBERED {
            changes.events.pop_front();
        }
        changes.events.push_back((number, watch));
        // Update this before releasing the lock: readers take a number above `latest` for one of another run.
        self.latest.send_replace(number);
    }

    /// Records that `missed` changes were lost: every intent counts as changed.
    fn skip(&self, missed: u64) {
        let number = *self.latest.borrow() + missed;
        let mut changes = self.inner.lock();
        changes.intents.clear();
        changes.forgotten = number;
        self.latest.send_replace(number);
    }

    /// Returns the changes since `after`; if that number is from another run, all changes of this one.
    fn since(&self, after: u64) -> Unseen {
        let is_known = self.knows(after);
        let after = if is_known { after } else { self.first };
        let changes = self.inner.lock();
        let events: Vec<_> = changes.events.iter().filter(|(number, _)| *number > after).copied().collect();
        let is_whole = events.last().is_none_or(|(number, _)| number - after == events.len() as u64);
        Unseen { missed: !(is_known && is_whole), events }
    }
}

/// Numbers the agent's changes until it ends.
pub(crate) async fn follow(state: State) {
    let mut changes = state.0.agent.watch();
    loop {
        match changes.recv().await {
            Ok(watch) => state.0.seen.record(watch),
            Err(RecvError::Lagged(missed)) => {
                tracing::debug!(missed, "too many state changes at once: the event stream has skipped some of them");
                state.0.seen.skip(missed);
            }
            Err(RecvError::Closed) => return,
        }
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EventsQuery {
    /// Tables to watch, by the names of their paths, such as `members,partners`.
    #[serde(default)]
    tables: String,
}

/// `GET /v1/events`: server-sent events. `Last-Event-ID` continues an earlier stream.
///
/// If the client may have missed events, it first receives an event `missed`, and should then read the tables again.
pub(crate) async fn stream(
    state: State,
    headers: HeaderMap,
    Extension(caller): Extension<Caller>,
    UrlQuery(query): UrlQuery<EventsQuery>,
) -> Result<Events, Problem> {
    let mut watched = Watched::parse(&state, &query.tables, &caller)?;
    // From here on, no change is missed.
    watched.begin(&state).await;
    let (sender, tables) = mpsc::channel(1);
    if !watched.is_empty() {
        tokio::spawn(watched.follow(state.clone(), sender));
    }
    let mut checks = tokio::time::interval(super::callers::tokens::CHECK_INTERVAL);
    checks.reset();
    // An id that is not a number is treated like one of another run. An empty id counts as none, as in browsers.
    let last = headers.get("last-event-id").filter(|id| !id.is_empty());
    let last = last.map(|id| id.to_str().ok().and_then(|id| id.trim().parse().ok()).unwrap_or(0));
    let latest = state.0.seen.latest.subscribe();
    let after = last.unwrap_or(*latest.borrow());
    let stop = state.0.stop.clone();
    let events = stream::unfold((state, latest, after, VecDeque::new(), tables, checks), move |mut at| {
        let stop = stop.clone();
        let caller = caller.clone();
        async move {
            loop {
                let (state, latest, after, waiting, tables, checks) = &mut at;
                if let Some(event) = waiting.pop_front() {
                    return Some((Ok::<_, Infallible>(event), at));
                }
                let Unseen { missed, events } = state.0.seen.since(*after);
                if missed {
                    // With an id, so that a client that reconnects doesn't receive it again.
                    *after = events.first().map_or(state.0.seen.first, |(number, _)| number - 1);
                    waiting.push_back(sse::Event::default().id(after.to_string()).event("missed").data("{}"));
                }
                for (number, watch) in events {
                    *after = number;
                    if caller.member.is_none() || is_own_intent(state, watch).await {
                        waiting.push_back(event(number, watch));
                    }
                }
                if waiting.is_empty() {
                    tokio::select! {
                        () = stop.cancelled() => return None,
                        changed = latest.changed() => if changed.is_err() { return None },
                        Some(name) = tables.recv() => waiting.push_back(table_event(&name)),
                        // The token may have ended.
                        _ = checks.tick() => if !state.is_valid(&caller).await { return None },
                    }
                }
            }
        }
    });
    Ok(Events(Sse::new(events).keep_alive(KeepAlive::default()).into_response()))
}

/// A member's daemon only follows its user's intents, so that a busy lab doesn't keep a laptop's link busy.
async fn is_own_intent(state: &State, watch: Watch) -> bool {
    let Watch::Intent(id) = watch else { return false };
    let Ok(intents) = state.0.reader.intents().await else { return false };
    // An intent that is gone may have been hers.
    intents.get(&id).is_none_or(|view| state.has_access(view.user))
}

/// A stream of events.
pub(crate) struct Events(Response);

impl IntoResponse for Events {
    fn into_response(self) -> Response {
        self.0
    }
}

impl Output<routes::Text> for Events {
    fn describe(operation: &mut Operation<'_>) {
        operation.returns_text("text/event-stream");
    }
}

/// Returns the event for a changed table. It has no id, so a client that reconnects continues after the last change of an object.
fn table_event(name: &str) -> sse::Event {
    sse::Event::default().event("table").data(json!({ "name": name }).to_string())
}

fn event(number: u64, watch: Watch) -> sse::Event {
    let (kind, id) = match watch {
        Watch::Intent(intent) => ("intent", intent.to_string()),
        Watch::Contract(contract) => ("contract", contract.to_string()),
        Watch::Revision(manifest) => ("library", manifest.to_string()),
    };
    sse::Event::default().id(number.to_string()).event(kind).data(json!({ "id": id }).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(versions: &ChangeLog, intents: impl IntoIterator<Item = u8>) {
        intents.into_iter().for_each(|number| versions.record(Watch::Intent(IntentId([number; 16]))));
    }

    fn events(unseen: &Unseen) -> Vec<u8> {
        let intent = |watch: &Watch| match watch {
            Watch::Intent(intent) => intent.0[0],
            Watch::Contract(contract) => contract.0[0],
            Watch::Revision(manifest) => manifest.0[0],
        };
        unseen.events.iter().map(|(_, watch)| intent(watch)).collect()
    }

    #[test]
    fn a_client_of_this_run_gets_only_later_events() {
        let versions = ChangeLog::new(7);
        changed(&versions, 1..=3);
        let all = versions.since(versions.first);
        assert_eq!((all.missed, events(&all)), (false, vec![1, 2, 3]));
        let rest = versions.since(all.events[1].0);
        assert_eq!((rest.missed, events(&rest)), (false, vec![3]));
        assert_eq!(versions.since(all.events[2].0), Unseen { missed: false, events: vec![] });
    }

    #[test]
    fn an_event_id_of_another_run_returns_all_events_and_a_missed_event() {
        let before = ChangeLog::new(9);
        let versions = ChangeLog::new(7);
        changed(&before, 1..=12);
        changed(&versions, 1..=3);
        for foreign in [0, 2, 12, before.first, *before.latest.borrow(), u64::MAX] {
            let all = versions.since(foreign);
            assert_eq!((all.missed, events(&all)), (true, vec![1, 2, 3]), "{foreign}");
        }
    }

    #[test]
    fn forgotten_events_are_reported_as_missed() {
        let versions = ChangeLog::new(7);
        changed(&versions, std::iter::repeat_n(1, REMEMBERED + 1));
        let rest = versions.since(versions.first);
        assert_eq!((rest.missed, rest.events.len()), (true, REMEMBERED));
    }

    #[test]
    fn skipped_changes_are_reported_as_missed() {
        let intent = IntentId([1; 16]);
        let versions = ChangeLog::new(7);
        changed(&versions, [1]);
        let before = versions.of(&intent);
        versions.skip(5);
        assert!(versions.of(&intent) > before, "an intent must count as changed after skipped changes");
        changed(&versions, [2]);
        let all = versions.since(versions.first);
        assert_eq!((all.missed, events(&all)), (true, vec![1, 2]));
    }

    #[tokio::test]
    async fn a_version_of_another_run_returns_at_once() {
        let intent = IntentId([1; 16]);
        let versions = ChangeLog::new(7);
        changed(&versions, [1]);
        let waiting = versions.wait(&intent, ChangeLog::new(9).first + 50, Duration::from_secs(3600));
        assert_eq!(futures::FutureExt::now_or_never(waiting), Some(()));
        let waiting = versions.wait(&intent, versions.of(&intent), Duration::from_secs(3600));
        assert_eq!(futures::FutureExt::now_or_never(waiting), None);
    }
}
