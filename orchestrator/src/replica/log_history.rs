//! The log lines of replicas' earlier runs.
//!
//! A provider has the log of one *run* of a replica, numbered from 0, and hands over its end when it confirms the stop
//! of that run. This node keeps these lines, so that a replica has one log across stops and restarts, wherever it
//! starts again. They are only in memory.

use std::collections::BTreeMap;

use kernel::RequestId;
use rear_proto::{limits::MAX_LINES, workload::LogLine};

use super::{
    list::{SHORT_LOG_BYTES, memory_of},
    set::ReplicaSet,
    state::{Replica, State},
};
use crate::{
    intent::Intent,
    view::{Continuation, LaterLines, Log, LogPlace, WholeLog},
};

/// The most bytes of text that are kept of a replica's earlier runs: as much as a provider hands over.
const HISTORY_BYTES: usize = 256 << 10;

/// The earlier runs of an intent's replicas, by the replicas' names.
#[derive(Debug, Default)]
pub(crate) struct LogHistories(BTreeMap<String, LogHistory>);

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
        let Some(history) = self.0.values_mut().find(|history| history.is_stopping(request)) else { return };
        if let LatestRun::Stopping(_, run) = std::mem::take(&mut history.latest_run) {
            history.append(&run, lines);
        }
    }

    /// Forgets the logs of the replicas that an update changes or removes, as Docker does when it replaces a container.
    pub(crate) fn follow_update(&mut self, old: &Intent, new: &Intent) {
        self.0.retain(|_, history| match (old.component(&history.component), new.component(&history.component)) {
            (Some(old), Some(new)) => old.workload == new.workload && history.number <= new.replicas,
            _ => false,
        });
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.values().map(|history| memory_of(&history.lines)).sum()
    }

    /// Keeps only the last `lines` of each log, to make space for other intents.
    pub(crate) fn shorten(&mut self, lines: usize) {
        for history in self.0.values_mut() {
            LogLine::keep_last(&mut history.lines, lines, SHORT_LOG_BYTES);
        }
    }

    fn of(&mut self, replica: &Replica) -> &mut LogHistory {
        self.0.entry(replica.workload.name.clone()).or_insert_with(|| LogHistory {
            component: replica.component.clone(),
            number: replica.number,
            ..LogHistory::default()
        })
    }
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
    }

    /// Notes which runs continue the kept logs. Forgets a log if such a run has left its place without handing over
    /// its lines, because nothing would show that they are missing.
    pub(crate) fn follow_runs(&mut self) {
        for replica in self.replicas.iter() {
            let Some(history) = self.log_histories.0.get_mut(&replica.workload.name) else { continue };
            match (&history.latest_run, &replica.state) {
                (LatestRun::Stopped, State::Deployed { request, .. }) => {
                    history.latest_run = LatestRun::Started(*request);
                }
                (LatestRun::Started(request), _) if replica.request() != Some(*request) && replica.exit.is_none() => {
                    self.log_histories.0.remove(&replica.workload.name);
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
        let history = self.log_histories.0.get(name);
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
        let matching = self.log_histories.0.iter().filter(|(name, history)| {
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
        let first = self.log_histories.0.get(&replica.workload.name).map_or(0, |history| history.next);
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
