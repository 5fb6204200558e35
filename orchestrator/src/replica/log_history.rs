//! The log lines of replicas' earlier runs.
//!
//! A provider has the log of one *run* of a replica, numbered from 0, and hands over its end when it confirms the stop
//! of that run. This node keeps these lines, so that a replica has one log across stops and restarts, wherever it
//! starts again. Each replica's lines have a row beside those of the exits.

mod runs;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, RequestId};
use rear_proto::{Record, RecordError, Row, Table, limits::MAX_LINES, record, workload::LogLine};
use serde::{Deserialize, Serialize};

use super::{
    list::{SHORT_LOG_BYTES, log_size, memory_of},
    state::Replica,
};
use crate::{context::Context, intent::Intent, messages::Effect, view::Continuation};

/// The most bytes of text that are kept of a replica's earlier runs: as much as a provider hands over.
const HISTORY_BYTES: usize = 256 << 10;
/// What stands between the intent's id and the replica's name in the key of a row.
const KEY_INFIX: &[u8] = b"log/";

/// The earlier runs of an intent's replicas, by the replicas' names.
#[derive(Debug, Default)]
pub(crate) struct LogHistories {
    by_name: BTreeMap<String, LogHistory>,
    /// The replicas whose rows are outdated.
    unsaved: BTreeSet<String>,
}

/// The row of a replica's earlier runs.
#[derive(Debug, Serialize, Deserialize)]
struct LogRecord {
    component: String,
    number: u16,
    lines: Vec<LogLine>,
    next: u64,
    has_last_run: bool,
}

impl Record for LogRecord {}

#[derive(Debug, Default)]
struct LogHistory {
    component: String,
    /// The replica's number among the replicas of its component.
    number: u16,
    lines: Vec<LogLine>,
    /// The number after the last line, even if the lines have been dropped.
    next: u64,
    /// Whether the provider has handed over the lines of the run that was stopped last.
    has_last_run: bool,
    latest_run: LatestRun,
}

#[derive(Debug, Default)]
enum LatestRun {
    /// The run under this request is shutting down, and its lines have yet to arrive.
    Stopping(RequestId, Continuation),
    #[default]
    Stopped,
    /// The run under this request continues the log.
    Started(RequestId),
}

impl LogHistory {
    fn append(&mut self, run: &Continuation, lines: &[LogLine]) {
        // The beginning of the run's log is gone, so the lines before it would leave a gap.
        if lines.first().is_some_and(|line| line.seq > 0) {
            self.lines.clear();
        }
        self.lines.extend(lines.iter().map(|line| run.place(line)));
        if let Some(last) = self.lines.last() {
            self.next = last.seq.saturating_add(1);
        }
        LogLine::keep_last(&mut self.lines, MAX_LINES, HISTORY_BYTES);
    }

    fn is_stopping(&self, request: RequestId) -> bool {
        matches!(self.latest_run, LatestRun::Stopping(stopping, _) if stopping == request)
    }
}

impl LogHistories {
    /// Adds the lines of the run under a request, if that run is being stopped.
    pub(crate) fn add_last_lines(&mut self, request: RequestId, lines: &[LogLine]) {
        let stopping = self.by_name.iter_mut().find(|(_, history)| history.is_stopping(request));
        let Some((name, history)) = stopping else { return };
        if let LatestRun::Stopping(_, run) = std::mem::take(&mut history.latest_run) {
            history.append(&run, lines);
            history.has_last_run = !lines.is_empty();
            self.unsaved.insert(name.clone());
        }
    }

    /// Returns whether a replica's provider needn't repeat the end of the run that was stopped last.
    pub(super) fn has_last_run(&self, replica: &Replica) -> bool {
        self.by_name.get(&replica.workload.name).is_some_and(|history| history.has_last_run)
    }

    /// Forgets the logs of the replicas that an update changes or removes, as Docker does when it replaces a container.
    pub(crate) fn follow_update(&mut self, old: &Intent, new: &Intent) {
        let changed = self.by_name.extract_if(.., |_, history| {
            match (old.component(&history.component), new.component(&history.component)) {
                (Some(old), Some(new)) => old.workload != new.workload || history.number > new.replicas,
                _ => true,
            }
        });
        self.unsaved.extend(changed.map(|(name, _)| name));
    }

    pub(crate) fn clear(&mut self) {
        self.unsaved.extend(std::mem::take(&mut self.by_name).into_keys());
    }

    /// Writes the rows of the logs that have changed, and deletes those of forgotten ones.
    pub(crate) fn save(&mut self, cx: &mut Context<'_>) {
        for name in std::mem::take(&mut self.unsaved) {
            let key = [cx.intent.as_bytes(), KEY_INFIX, name.as_bytes()].concat();
            cx.emit(Effect::Keep(match self.by_name.get(&name) {
                Some(LogHistory { component, number, lines, next, has_last_run, .. }) => {
                    let record = LogRecord {
                        component: component.clone(),
                        number: *number,
                        lines: lines.clone(),
                        next: *next,
                        has_last_run: *has_last_run,
                    };
                    Row::put(Table::Ended, key, &record)
                }
                None => Row::drop(Table::Ended, key),
            }));
        }
    }

    /// Restores a replica's earlier runs from their row. A run that is still going on continues them.
    ///
    /// # Errors
    /// If the record can't be read.
    pub(crate) fn restore(&mut self, name: &str, bytes: &[u8]) -> Result<(), RecordError> {
        let LogRecord { component, number, lines, next, has_last_run } = record::decode(Table::Ended, bytes)?;
        let history = LogHistory { component, number, lines, next, has_last_run, latest_run: LatestRun::Stopped };
        self.by_name.insert(name.to_owned(), history);
        Ok(())
    }

    pub(crate) fn bytes(&self) -> usize {
        self.by_name.values().map(|history| memory_of(&history.lines)).sum()
    }

    /// Keeps only the last `lines` of each log, to make space for other intents.
    pub(crate) fn shorten(&mut self, lines: usize) {
        for (name, history) in &mut self.by_name {
            let size_before = log_size(&history.lines);
            LogLine::keep_last(&mut history.lines, lines, SHORT_LOG_BYTES);
            if log_size(&history.lines) != size_before {
                self.unsaved.insert(name.clone());
            }
        }
    }

    fn of(&mut self, replica: &Replica) -> &mut LogHistory {
        self.by_name.entry(replica.workload.name.clone()).or_insert_with(|| LogHistory {
            component: replica.component.clone(),
            number: replica.number,
            ..LogHistory::default()
        })
    }
}

/// Returns the intent and the replica's name in the key of a log's row; `None` for any other key.
pub(crate) fn log_of(key: &[u8]) -> Option<(IntentId, &str)> {
    let (id, rest) = key.split_first_chunk()?;
    Some((IntentId(*id), str::from_utf8(rest.strip_prefix(KEY_INFIX)?).ok()?))
}
