//! Follows the runs of replicas in their logs, and joins the kept lines with those of the present run.

use super::LatestRun;
use crate::{
    replica::{
        set::ReplicaSet,
        state::{Replica, State},
    },
    view::{Continuation, LaterLines, Log, LogPlace, WholeLog},
};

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
            // This node may restart before the lines arrive.
            if std::mem::take(&mut history.has_last_run) {
                self.log_histories.unsaved.insert(replica.workload.name.clone());
            }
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
