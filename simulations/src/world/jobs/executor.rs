//! The executor of jobs, as in `daemon/jobs`: stays connected to workers, stores their results, and reports them to the agent.
//!
//! All news of a job that has arrived meanwhile forms one batch. A worker may remove a result once the agent has responded.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Command, CommandResponse};
use kernel::{IntentId, RequestId, Span};
use orchestrator::messages::{ExecutorReport, Gathered, JobOrder, SlotNews, WorkerPlace};
use rear_proto::{
    Code, Refusal,
    tasks::{Brief, TaskEnd},
    workload::Cause,
};

use super::{Step, connections::Payload};
use crate::{
    plan::NodeNo,
    world::{World, retries::PendingStep},
};

/// The pause before another connection.
const RETRY_PAUSE: Span = Span::millis(500);
/// The pause after the agent could not take a batch.
const REPORT_RETRY_PAUSE: Span = Span::secs(1);

/// The time that it takes to add the results of earlier jobs to an input.
const GATHERING_TIME: Span = Span::secs(1);

/// A slot whose worker an executor follows.
#[derive(Debug)]
pub(super) struct Served {
    /// Tells it from an earlier one with the same request.
    number: u64,
    pub(super) intent: IntentId,
    pub(super) place: WorkerPlace,
    brief: Brief,
    pub(super) connection: Option<u64>,
}

/// The news of a job on its way to the agent.
#[derive(Debug, Default)]
pub(super) struct Reports {
    /// The number of the batch that is being stored or reported.
    number: u64,
    batch: Vec<News>,
    is_stored: bool,
    waiting: Vec<News>,
}

#[derive(Debug)]
struct News {
    request: RequestId,
    connection: u64,
    news: SlotNews,
    /// The run of a result.
    run: Option<u64>,
}

impl World {
    /// Carries out an order of an agent.
    pub(in crate::world) fn perform_job_order(&mut self, node: NodeNo, order: JobOrder) {
        match order {
            JobOrder::Serve { intent, request, worker, brief } => {
                let slot = (node, request);
                let number = self.jobs.number();
                self.jobs.slots.insert(slot, Served { number, intent, place: worker, brief: *brief, connection: None });
                self.schedule_step(Span::millis(1), Step::Connect { slot, number });
            }
            JobOrder::Give { request, connection, plan, interrupts } => {
                if self.jobs.slots.get(&(node, request)).is_some_and(|served| served.connection == Some(connection)) {
                    self.send_payload(connection, Payload::Plan { plan, interrupts });
                }
            }
            JobOrder::Leave { request } => drop(self.jobs.slots.remove(&(node, request))),
            JobOrder::Record { intent, end, .. } => self.jobs.journals.entry((node, intent)).or_default().push(end),
            JobOrder::Gather { intent, input, .. } => {
                self.schedule_step(GATHERING_TIME, Step::Gathered { job: (node, intent), input });
            }
            JobOrder::Forget { intent } => {
                self.jobs.journals.remove(&(node, intent));
                self.jobs.reports.remove(&(node, intent));
            }
        }
    }

    /// Reports that the input of a job has the results of its earlier jobs.
    pub(super) fn report_gathered(&mut self, (node, intent): (NodeNo, IntentId), input: Option<String>) {
        let report = ExecutorReport::Gathered { original: input.clone(), result: Ok(Gathered { input, size: 0 }) };
        self.command(node, Command::Control(intent, report.into()), None);
    }

    pub(super) fn connect_slot(&mut self, slot: (NodeNo, RequestId), number: u64) {
        let Some(served) = self.jobs.slots.get(&slot).filter(|served| served.number == number) else { return };
        let place = served.place.clone();
        let brief = served.brief.clone();
        match self.open_connection(slot, &place, &brief) {
            None => self.schedule_step(RETRY_PAUSE, Step::Connect { slot, number }),
            connection => self.jobs.slots.get_mut(&slot).into_iter().for_each(|served| served.connection = connection),
        }
    }

    pub(super) fn slot_disconnected(&mut self, slot: (NodeNo, RequestId), connection: u64) {
        let Some(served) = self.jobs.slots.get_mut(&slot).filter(|slot| slot.connection == Some(connection)) else {
            return;
        };
        served.connection = None;
        let number = served.number;
        self.take_news(slot, connection, vec![(SlotNews::Disconnected, None)]);
        self.schedule_step(RETRY_PAUSE, Step::Connect { slot, number });
    }

    /// Queues the news of a slot for the agent.
    pub(super) fn take_news(&mut self, slot: (NodeNo, RequestId), connection: u64, news: Vec<(SlotNews, Option<u64>)>) {
        let Some(served) = self.jobs.slots.get(&slot) else { return };
        let job = (slot.0, served.intent);
        let request = slot.1;
        let news = news.into_iter().map(|(news, run)| News { request, connection, news, run });
        self.jobs.reports.entry(job).or_default().waiting.extend(news);
        self.begin_batch(job);
    }

    /// Begins to store the news that waits, unless a batch is under way.
    fn begin_batch(&mut self, job: (NodeNo, IntentId)) {
        let batch = self.jobs.number();
        let Some(reports) = self.jobs.reports.get_mut(&job).filter(|reports| reports.batch.is_empty()) else { return };
        if reports.waiting.is_empty() {
            return drop(self.jobs.reports.remove(&job));
        }
        (reports.number, reports.batch, reports.is_stored) = (batch, std::mem::take(&mut reports.waiting), false);
        let has_results = reports.batch.iter().any(|news| news.run.is_some());
        let sync = self.node(job.0).disk.sync.map_or(self.disks.sync, |(_, sync)| sync);
        let duration = if has_results { sync.draw(&mut self.rng) } else { Span::ZERO };
        self.schedule_step(duration, Step::Stored { job, batch });
    }

    /// Adds the results of a batch to the journal, and passes all of it to the agent.
    pub(super) fn report_batch(&mut self, job: (NodeNo, IntentId), batch: u64) {
        let Some(reports) = self.jobs.reports.get_mut(&job).filter(|reports| reports.number == batch) else { return };
        if !std::mem::replace(&mut reports.is_stored, true) {
            let ends = reports.batch.iter().filter_map(|report| match report.news {
                SlotNews::Ended(end) => Some(end),
                SlotNews::Interrupted(attempt) => {
                    Some(TaskEnd { attempt, failure: Some(Cause::Lost), duration: Span::ZERO })
                }
                _ => None,
            });
            self.jobs.journals.entry(job).or_default().extend(ends);
            if let Some(work) = self.jobs.work.get_mut(&job.1) {
                for (run, news) in reports.batch.iter().filter_map(|report| Some((report.run?, &report.news))) {
                    work.store(run, news, self.now);
                }
            }
        }
        let news = reports.batch.iter().map(|report| (report.request, report.news.clone())).collect();
        let step = PendingStep::Reported { node: job.0, intent: job.1, batch };
        self.command(job.0, Command::Control(job.1, ExecutorReport::Workers(news).into()), Some(step));
    }

    /// Handles the agent's response to a batch.
    pub(in crate::world) fn batch_reported(
        &mut self,
        job: (NodeNo, IntentId),
        batch: u64,
        response: &Result<CommandResponse, Refusal>,
    ) {
        let Some(reports) = self.jobs.reports.get_mut(&job).filter(|reports| reports.number == batch) else { return };
        if response.as_ref().is_err_and(|refusal| matches!(refusal.code(), Code::Overloaded | Code::Storage)) {
            return self.schedule_step(REPORT_RETRY_PAUSE, Step::Stored { job, batch });
        }
        let mut confirmed = BTreeMap::<u64, BTreeSet<u64>>::new();
        for News { connection, run, .. } in std::mem::take(&mut reports.batch) {
            run.filter(|_| response.is_ok()).map(|run| confirmed.entry(connection).or_default().insert(run));
        }
        confirmed.into_iter().for_each(|(connection, runs)| self.send_payload(connection, Payload::Confirm(runs)));
        self.begin_batch(job);
    }
}
