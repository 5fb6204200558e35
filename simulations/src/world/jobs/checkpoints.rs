//! The progress of replayed jobs, each of which has one task. A checkpoint counts once the job's own node has stored it.

use std::collections::BTreeMap;

use kernel::{IntentId, Span, Time};
use orchestrator::messages::SlotNews;

use crate::world::World;

/// The progress of one job.
#[derive(Debug, Default)]
pub(crate) struct Work {
    /// The time to load a checkpoint; `None` if the job writes none.
    resume: Option<Span>,
    /// The work in its latest checkpoint.
    saved: Span,
    runs: BTreeMap<u64, Run>,
    pub(crate) started: Option<Time>,
    pub(crate) succeeded: Option<Time>,
}

#[derive(Debug)]
struct Run {
    /// The work in the checkpoint from which it continues, and the time at which it has loaded that.
    from: (Span, Time),
    exited: Option<Time>,
    /// Whether its result or its checkpoint has been stored.
    is_kept: bool,
}

impl Work {
    /// Returns how often the job had to start again.
    pub(crate) fn restarts(&self) -> usize {
        self.runs.len().saturating_sub(1)
    }

    /// Begins a run of a task that takes `duration` in all, and returns the time that this run needs.
    pub(super) fn begin(&mut self, run: u64, now: Time, duration: Span) -> Span {
        let loading = self.resume.filter(|_| self.saved > Span::ZERO).unwrap_or_default();
        self.started.get_or_insert(now);
        self.runs.insert(run, Run { from: (self.saved, now + loading), exited: None, is_kept: false });
        duration.minus(self.saved).plus(loading)
    }

    pub(super) fn exit(&mut self, run: u64, now: Time) {
        self.runs.get_mut(&run).into_iter().for_each(|run| run.exited = run.exited.or(Some(now)));
    }

    /// Notes that the job's node has stored the end of a run.
    pub(super) fn store(&mut self, run: u64, news: &SlotNews, now: Time) {
        let has_ended = matches!(news, SlotNews::Ended(_));
        self.runs.entry(run).and_modify(|run| run.is_kept = has_ended || self.resume.is_some());
        if has_ended {
            self.succeeded.get_or_insert(now);
        } else if self.resume.is_some() {
            self.saved = self.saved.max(self.done_by(run, now));
        }
    }

    fn done_by(&self, run: u64, now: Time) -> Span {
        let Some(&Run { from: (saved, loaded), exited, .. }) = self.runs.get(&run) else { return Span::ZERO };
        saved.plus(exited.unwrap_or(now).since(loaded))
    }
}

impl World {
    /// Follows the progress of a job. With `resume`, the time to load a checkpoint, it saves one when it is interrupted.
    pub(crate) fn track_work(&mut self, job: IntentId, resume: Option<Span>) {
        self.jobs.work.insert(job, Work { resume, ..Work::default() });
    }

    pub(crate) fn work(&self, job: &IntentId) -> Option<&Work> {
        self.jobs.work.get(job)
    }

    /// Returns the time after `start` in which a job has done work that it has not lost.
    pub(crate) fn useful_time(&self, job: &IntentId, start: Time) -> Span {
        let runs = self.work(job).into_iter().flat_map(|work| &work.runs);
        let useful = runs.filter(|(number, run)| run.is_kept || self.jobs.current_runs().any(|run| run == **number));
        useful.map(|(_, run)| run.exited.unwrap_or(self.now).since(run.from.1.max(start))).fold(Span::ZERO, Span::plus)
    }

    /// Returns the work that an unfinished job has done and not lost.
    pub(crate) fn work_done(&self, job: &IntentId) -> Span {
        let Some(work) = self.work(job) else { return Span::ZERO };
        self.jobs.current_runs().map(|run| work.done_by(run, self.now)).fold(work.saved, Span::max)
    }
}
