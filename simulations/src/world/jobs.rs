//! Jobs with tasks: the parts of the daemon and of the runtime that move tasks and results. They only count time.
//!
//! ```text
//!  agent ── JobOrder ──► executor ── plans, confirmations ──► worker
//!    ▲                    │   ▲                                 │
//!    └── report ◄─ journal ◄┘ └────── progress, results ────────┘
//! ```
//! `jobs/executor.rs` is the borrower's part, `jobs/processes.rs` the provider's, and `jobs/connections.rs` the way between them.
//! `jobs/worker.rs` has the rules of a worker, and `jobs/checkpoints.rs` the progress of replayed jobs.

mod checkpoints;
mod connections;
mod executor;
mod processes;
mod worker;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{IntentId, RequestId, Span};
use rear_proto::tasks::TaskEnd;

use self::{
    connections::{Connection, Payload},
    executor::{Reports, Served},
    processes::Process,
    worker::TaskResult,
};
use super::{ScheduledEvent, World};
use crate::plan::NodeNo;

/// The executors and workers of all nodes.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// The latest number of a slot, connection, process, run or batch.
    last_number: u64,
    slots: BTreeMap<(NodeNo, RequestId), Served>,
    reports: BTreeMap<(NodeNo, IntentId), Reports>,
    /// The ends that borrowers have stored. They survive crashes.
    journals: BTreeMap<(NodeNo, IntentId), Vec<TaskEnd>>,
    connections: BTreeMap<u64, Connection>,
    processes: BTreeMap<u64, Process>,
    /// The results in volumes without a worker, by the volume's number.
    kept: BTreeMap<u64, VecDeque<TaskResult>>,
    /// The tasks that have begun and must not run twice, by the name of their job.
    begun: BTreeSet<(String, u32)>,
    /// The number of attempts that have begun.
    runs: u64,
    /// The progress of replayed jobs.
    work: BTreeMap<IntentId, checkpoints::Work>,
}

impl Jobs {
    const fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Ends the processes of a node that has stopped, and its executor.
    pub(super) fn shut_down(&mut self, node: NodeNo) {
        self.end_processes(node, |_| true);
        self.slots.retain(|(at, _), _| *at != node);
        self.reports.retain(|(at, _), _| *at != node);
    }
}

/// A scheduled event of a job.
#[derive(Debug)]
pub(super) struct JobEvent(Step);

#[derive(Debug)]
enum Step {
    /// An executor tries to connect to a worker.
    Connect { slot: (NodeNo, RequestId), number: u64 },
    /// Data arrives at one end of a connection.
    Arrive { connection: u64, payload: Payload },
    /// The ends of a connection exchange a heartbeat.
    Beat { connection: u64 },
    /// An executor notices the end of a connection.
    Disconnected { slot: (NodeNo, RequestId), connection: u64 },
    /// A worker notices it.
    Alone { process: u64, connection: u64 },
    /// A worker without a task and without its borrower looks at the time.
    Idle { process: u64 },
    /// The time of a task is over.
    Exit { process: u64, run: u64 },
    /// The grace period of a worker is over.
    Kill { process: u64 },
    /// An executor has stored the results of a batch.
    Stored { job: (NodeNo, IntentId), batch: u64 },
    /// An executor has added the results of earlier jobs to an input.
    Gathered { job: (NodeNo, IntentId), input: Option<String> },
}

impl World {
    pub(super) fn run_job_event(&mut self, JobEvent(step): JobEvent) {
        match step {
            Step::Connect { slot, number } => self.connect_slot(slot, number),
            Step::Arrive { connection, payload } => self.arrive(connection, payload),
            Step::Beat { connection } => self.beat(connection),
            Step::Disconnected { slot, connection } => self.slot_disconnected(slot, connection),
            Step::Alone { process, connection } => self.worker_alone(process, connection),
            Step::Idle { process } => self.worker_idle(process),
            Step::Exit { process, run } => self.task_exits(process, run),
            Step::Kill { process } => self.end_leaving(process),
            Step::Stored { job, batch } => self.report_batch(job, batch),
            Step::Gathered { job, input } => self.report_gathered(job, input),
        }
    }

    fn schedule_step(&mut self, after: Span, step: Step) {
        self.schedule_after(after, ScheduledEvent::Job(Box::new(JobEvent(step))));
    }

    /// Returns the ends of a job's attempts that its node has stored, in their order.
    pub fn task_ends(&self, node: NodeNo, job: IntentId) -> &[TaskEnd] {
        self.jobs.journals.get(&(node, job)).map_or(&[], Vec::as_slice)
    }

    /// Returns the number of attempts of tasks that have begun on all nodes.
    pub const fn task_runs(&self) -> u64 {
        self.jobs.runs
    }
}
