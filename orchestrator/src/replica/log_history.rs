//! The log lines of replicas' earlier runs.
//!
//! A provider has the log of one *run* of a replica, numbered from 0, and hands over its end when it confirms the stop
//! of that run. This node keeps these lines, so that a replica has one log across stops and restarts, wherever it
//! starts again. Each replica's lines have a row beside those of the exits.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, RequestId};
use rear_proto::{Record, RecordError, Row, Table, limits::MAX_LINES, record, workload::LogLine};
use serde::{Deserialize, Serialize};

use super::{
    list::{SHORT_LOG_BYTES, log_size, memory_of},
    set::ReplicaSet,
    state::{Replica, State},
};
use crate::{
    context::Context,
    intent::Intent,
    messages::Effect,
    view::{Continuation, LaterLines, Log, LogPlace, WholeLog},
};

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
            self.unsaved.insert(name.clone());
        }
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
                Some(LogHistory { component, number, lines, next, .. }) => {
                    let record =
                        LogRecord { component: component.clone(), number: *number, lines: lines.clone(), next: *next };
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
        let LogRecord { component, number, lines, next } = record::decode(Table::Ended, bytes)?;
        let history = LogHistory { component, number, lines, next, latest_run: LatestRun::Stopped };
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

impl ReplicaSet {
    /// Prepares to keep the log of a running replica that is about to be stopped.
    pub(crate) fn await_last_lines(&mut self, index: usize) {
        let replica = &self.replicas[index];
        let State::Deployed { request, .. } = replica.state else { return };
        // The output of a task is part of its result, and the other kinds run no program.
        if replica.is_slot() || replica.is_service() || self.buys_capacity() {
            return;
        }
        let run = self.continuation(replica);
        let history = self.log_histories.of(replica);
        if !history.is_stopping(request) {
            history.latest_run = LatestRun::Stopping(request, run);
        }
    }

    /// Keeps the log of an ended replica whose exit is about to be forgotten.
    pub(crate) fn keep_ended_log(&mut self, index: usize) {
        let replica = &self.replicas[index];
        let Some(exit) = &replica.exit else { return };
        if replica.is_slot() || replica.is_service() {
            return;
        }
        let run = self.continuation(replica);
        let history = self.log_histories.of(replica);
        history.append(&run, &exit.lines);
        history.latest_run = LatestRun::Stopped;
        self.log_histories.unsaved.insert(replica.workload.name.clone());
    }

    /// Notes which runs continue the kept logs. Forgets a log if such a run has left its place without handing over
    /// its lines, because nothing would show that they are missing.
    pub(crate) fn follow_runs(&mut self) {
        for replica in self.replicas.iter() {
            let Some(history) = self.log_histories.by_name.get_mut(&replica.workload.name) else { continue };
            match (&history.latest_run, &replica.state) {
                (LatestRun::Stopped, State::Deployed { request, .. }) => {
                    history.latest_run = LatestRun::Started(*request);
                }
                (LatestRun::Started(request), _) if replica.request() != Some(*request) && replica.exit.is_none() => {
                    self.log_histories.by_name.remove(&replica.workload.name);
                    self.log_histories.unsaved.insert(replica.workload.name.clone());
                }
                _ => {}
            }
        }
    }

    /// Returns the log of the first replica that has one, among all replicas or those that match the name `workload`.
    /// `present` is the log of that replica's present run; a stopped replica is only chosen if there is none.
    pub(crate) fn whole_log(&self, present: Option<Log<'_>>, workload: Option<&str>, from: u64) -> Option<WholeLog> {
        let name = match &present {
            Some(log) => log.replica,
            None => self.first_with_history(workload)?,
        };
        let replica = self.replicas.iter().find(|replica| replica.workload.name == name);
        let history = self.log_histories.by_name.get(name);
        let mut log = WholeLog { replica: name.to_owned(), has_earlier_run: history.is_some(), ..WholeLog::default() };
        if let Some(history) = history {
            log.component.clone_from(&history.component);
            log.kept.extend(history.lines.iter().filter(|line| line.seq >= from).cloned());
            log.kept_until = history.next;
        }
        if let Some(replica) = replica {
            log.component.clone_from(&replica.component);
        }

        let latest_run = history.map(|history| &history.latest_run);
        match (present.map(|log| log.place), latest_run) {
            (Some(LogPlace::Kept(lines)), _) => {
                let run = self.continuation(replica?);
                log.kept.extend(lines.iter().map(|line| run.place(line)).filter(|line| line.seq >= from));
                if let Some(last) = lines.last() {
                    log.kept_until = run.number(last.seq).saturating_add(1);
                }
            }
            (_, Some(LatestRun::Stopping(request, run))) => log.later = LaterLines::Live(*request, run.clone()),
            (Some(LogPlace::Live(request)), _) => log.later = LaterLines::Live(request, self.continuation(replica?)),
            (None, _) if replica.is_some() && self.is_live() => log.later = LaterLines::AfterStart,
            (None, _) => {}
        }
        Some(log)
    }

    /// Returns the name of the first replica with an earlier run, among all or those that match the name `workload`.
    fn first_with_history(&self, workload: Option<&str>) -> Option<&str> {
        let matching = self.log_histories.by_name.iter().filter(|(name, history)| {
            let numbered = format!("{}-{}", history.component, history.number);
            workload.is_none_or(|wanted| wanted == *name || wanted == history.component || wanted == numbered)
        });
        let components = &self.full_intent().workloads;
        let (name, _) = matching.min_by_key(|(_, history)| {
            let position = components.iter().position(|component| component.workload.name == history.component);
            (position, history.number)
        })?;
        Some(name)
    }

    /// Returns how the lines of a replica's present run continue its log.
    fn continuation(&self, replica: &Replica) -> Continuation {
        let first = self.log_histories.by_name.get(&replica.workload.name).map_or(0, |history| history.next);
        let component = self.full_intent().component(&replica.component);
        let mut service = None;
        if component.is_some_and(|component| component.service_names().len() > 1)
            && let Some(pod) = replica.workload.pod()
            && pod.all_containers().count() == 1
        {
            service = pod.all_containers().next().map(|container| container.name.clone());
        }
        Continuation { first, service }
    }
}
