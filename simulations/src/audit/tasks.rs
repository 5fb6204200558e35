//! Checks jobs with tasks: each end counts once and is stored before a worker may remove it, a job has no more slots than it
//! may, it only starts once its earlier jobs have succeeded, an interruption is no failure, and it comes to its end.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Command, Event, Managers, Output, Watch};
use kernel::{IntentId, RequestId, Span, Ticket};
use orchestrator::{
    Intent,
    messages::{Control, ExecutorReport, JobOrder, Order, SlotNews},
    view::TasksView,
};
use rear_proto::{
    Table,
    tasks::TaskEnd,
    workload::{Cause, Restart},
};

use super::{Checked, failed};
use crate::{
    plan::{NodeNo, TaskProgram},
    world::World,
};

/// The longest time, besides that of its tasks, in which a job that has places may end no task: that of a search for a provider.
const STALL: Span = Span::secs(180);
/// How often a task may be lost shortly before its end.
const LOSSES: u64 = 5;
/// How often a job that runs no task may write its row, in all and for each slot: enough to open each slot several times.
const IDLE_WRITES: (usize, usize) = (60, 10);

/// The jobs of the world.
#[derive(Debug, Default)]
pub(super) struct Tasks {
    jobs: BTreeMap<(NodeNo, IntentId), TrackedJob>,
    /// The reports without a response: the job, and the tasks that have succeeded.
    reports: BTreeMap<(NodeNo, Ticket), (IntentId, Vec<u32>)>,
    /// The job of each worker that an executor serves.
    served: BTreeMap<(NodeNo, RequestId), IntentId>,
}

#[derive(Debug, Default)]
struct TrackedJob {
    at_once: usize,
    has_workers: bool,
    may_repeat: bool,
    /// The jobs that it names as earlier ones, until it has started.
    after: Vec<IntentId>,
    /// The tasks with a reported success.
    reported: BTreeSet<u32>,
    /// Those that it has confirmed.
    confirmed: BTreeSet<u32>,
    /// The seconds in which it could have run and has ended no attempt, and their limit.
    stalled: u64,
    stall_limit: u64,
    interruptions: u32,
    /// How often it has written its row since it has run a task, or waited.
    idle_writes: usize,
}

impl TrackedJob {
    fn of(intent: &Intent) -> Option<Self> {
        let (component, tasks) = intent.job()?;
        let longest = TaskProgram::of(&component.workload.clone().into())?.duration.most;
        let stall_limit = STALL.plus(longest.times(LOSSES)).as_secs();
        Some(Self {
            at_once: component.replicas.into(),
            has_workers: tasks.worker.is_some(),
            may_repeat: component.workload.restart != Restart::Never,
            after: intent.earlier_jobs().to_vec(),
            stall_limit,
            ..Self::default()
        })
    }
}

fn success(end: &TaskEnd) -> Option<u32> {
    end.failure.is_none().then_some(end.attempt.task)
}

impl Tasks {
    /// Notes submissions, and the ends that an agent is about to get.
    pub(super) fn record_event(&mut self, node: NodeNo, event: &Event) {
        let Event::Command { ticket, command } = event else { return };
        match &**command {
            Command::Submit { id, intent, .. } if !self.jobs.contains_key(&(node, *id)) => {
                self.jobs.extend(TrackedJob::of(intent).map(|job| ((node, *id), job)));
            }
            // Its job may begin again.
            Command::Update { id, .. } | Command::Delete(id) | Command::DeleteWithData(id) => {
                self.jobs.remove(&(node, *id));
            }
            Command::Control(id, Control::Executor(ExecutorReport::Workers(news))) => {
                let Some(job) = self.jobs.get_mut(&(node, *id)) else { return };
                let ends =
                    news.iter().filter_map(|(_, news)| if let SlotNews::Ended(end) = news { Some(end) } else { None });
                let succeeded: Vec<_> =
                    ends.inspect(|_| (job.stalled, job.idle_writes) = (0, 0)).filter_map(success).collect();
                job.reported.extend(&succeeded);
                self.reports.insert((node, *ticket), (*id, succeeded));
            }
            _ => {}
        }
    }

    /// Checks the jobs that an event has changed.
    pub(super) fn check_batch(&mut self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        let Some(managers) = world.managers(node).filter(|_| !self.jobs.is_empty()) else { return Ok(()) };
        for row in batch.rows.iter().filter(|row| row.table == Table::Intents) {
            let job = row.key[..].try_into().ok().and_then(|id| self.jobs.get_mut(&(node, IntentId(id))));
            job.into_iter().for_each(|job| job.idle_writes += 1);
        }
        let mut changed = BTreeSet::new();
        for output in &batch.outputs {
            match output {
                Output::Job(order) if let Order::Job(order) = &**order => {
                    changed.extend(self.record_order(node, order))
                }
                Output::Changed(Watch::Intent(intent)) => changed.extend([*intent]),
                _ => {}
            }
        }
        for intent in changed {
            self.check_order(world, node, managers, intent)?;
            self.check_job(world, node, managers, intent)?;
        }
        Ok(())
    }

    /// Checks that a job only requests capacity once a success of each task of its earlier jobs is in their journals.
    fn check_order(&mut self, world: &World, node: NodeNo, managers: &Managers, id: IntentId) -> Checked {
        let Some(job) = self.jobs.get_mut(&(node, id)) else { return Ok(()) };
        if job.after.is_empty() || managers.orchestrator.requests_of(&id).next().is_none() {
            return Ok(());
        }
        for earlier in std::mem::take(&mut job.after) {
            let count = managers.orchestrator.tasks(&earlier).map(|tasks| tasks.count as usize);
            let stored: BTreeSet<_> = world.task_ends(node, earlier).iter().filter_map(success).collect();
            if count != Some(stored.len()) {
                return failed("tasks", node, format!("job {id} has started before job {earlier} has succeeded"));
            }
        }
        Ok(())
    }

    /// Returns the job that an order may have given a further slot.
    fn record_order(&mut self, node: NodeNo, order: &JobOrder) -> Option<IntentId> {
        match order {
            JobOrder::Serve { intent, request, .. } => {
                self.served.insert((node, *request), *intent);
                return Some(*intent);
            }
            JobOrder::Leave { request } => drop(self.served.remove(&(node, *request))),
            JobOrder::Record { intent, end, .. } => {
                let job = self.jobs.get_mut(&(node, *intent))?;
                job.reported.extend(success(end));
                (job.stalled, job.idle_writes) = (0, 0);
            }
            JobOrder::Give { .. } | JobOrder::Gather { .. } | JobOrder::Forget { .. } => {}
        }
        None
    }

    fn check_job(&self, world: &World, node: NodeNo, managers: &Managers, id: IntentId) -> Checked {
        let Some(job) = self.jobs.get(&(node, id)) else { return Ok(()) };
        let Some(TasksView { count, succeeded, failed: given_up, running, failures, .. }) =
            managers.orchestrator.tasks(&id)
        else {
            return Ok(());
        };
        let served = self.served.iter().filter(|((at, _), of)| *at == node && **of == id).count();
        if served.max(running.len()) > job.at_once {
            let detail = format!(
                "job {id} has {served} workers and runs {} tasks, but at most {} may run at once",
                running.len(),
                job.at_once
            );
            return failed("slots", node, detail);
        }
        let least = job.confirmed.len();
        let most = job.reported.len();
        if !(least..=most).contains(&(succeeded as usize)) || succeeded + given_up > count {
            let detail =
                format!("job {id} counts {succeeded} successes and {given_up} failures among its {count} tasks");
            let detail = format!(
                "{detail}, but the number of successes should be between {least} (confirmed) and {most} (reported by \
                 workers), and no task may count twice"
            );
            return failed("tasks", node, detail);
        }
        if let Some(lost) = failures.iter().find(|failure| failure.cause == Cause::Lost && job.may_repeat)
            && world.has_only_interruptions()
        {
            return failed(
                "tasks",
                node,
                format!("task {} of job {id} is counted as failed, but was only interrupted", lost.task),
            );
        }
        if job.has_workers && succeeded + given_up == count {
            let stored: BTreeSet<_> = world.task_ends(node, id).iter().filter_map(success).collect();
            if stored.len() < succeeded as usize {
                let detail =
                    format!("job {id} has stored {} results, but {succeeded} tasks have succeeded", stored.len());
                return failed("tasks", node, detail);
            }
        }
        Ok(())
    }

    /// Checks the confirmations that leave a node.
    pub(super) fn check_output(&mut self, world: &World, node: NodeNo, output: &Output) -> Checked {
        let (id, tasks, may_repeat) = match output {
            Output::Respond { ticket, result } => match self.reports.remove(&(node, *ticket)) {
                Some((id, tasks)) if result.is_ok() => (id, tasks, true),
                Some(_) | None => return Ok(()),
            },
            Output::Job(order) => match &**order {
                Order::Job(JobOrder::Record { intent, end, .. }) => {
                    (*intent, success(end).into_iter().collect(), false)
                }
                _ => return Ok(()),
            },
            _ => return Ok(()),
        };
        let Some(job) = self.jobs.get_mut(&(node, id)) else { return Ok(()) };
        let before = job.confirmed.len();
        for task in tasks {
            if !job.confirmed.insert(task) && !may_repeat {
                return failed("tasks", node, format!("job {id} has recorded task {task} as successful twice"));
            }
        }
        // Reading the disk takes long, so each doubling does it.
        let confirmed = job.confirmed.len();
        if confirmed.checked_ilog2() == before.checked_ilog2() {
            return Ok(());
        }
        let stored = world.reborn(node, false).ok().and_then(|agent| agent.managers().orchestrator.tasks(&id));
        let stored = stored.map_or(0, |tasks| tasks.succeeded as usize);
        if stored < confirmed {
            let detail = format!("job {id} has confirmed {confirmed} successful tasks, but has saved {stored} to disk");
            return failed("save, then speak", node, detail);
        }
        Ok(())
    }

    pub(super) fn record_stop(&mut self, node: NodeNo) {
        self.reports.retain(|(at, _), _| *at != node);
        self.served.retain(|(at, _), _| *at != node);
    }

    /// Checks that each job goes on, unless it waits for capacity, a provider or other jobs.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        for (&(node, id), job) in &mut self.jobs {
            let Some(managers) = world.managers(node).filter(|_| !world.is_asleep(node)) else { continue };
            let orchestrator = &managers.orchestrator;
            let Some(tasks) = orchestrator.tasks(&id).filter(|tasks| !tasks.has_ended) else { continue };
            let waits = orchestrator.positions().contains_key(&id)
                || orchestrator.awaits_data(&id)
                || orchestrator.definition(&id).is_some_and(Intent::awaits_jobs)
                || orchestrator.workloads(&id).iter().any(|workload| workload.silence.is_some());
            job.stalled += u64::from(!waits);
            // A task without checkpoints starts all over again.
            if std::mem::replace(&mut job.interruptions, tasks.interruptions) < tasks.interruptions {
                job.stalled = 0;
            }
            if waits || !tasks.running.is_empty() {
                job.idle_writes = 0;
            }
            if job.idle_writes > IDLE_WRITES.0 + IDLE_WRITES.1 * job.at_once {
                return failed("tasks", node, format!("job {id} keeps starting workers, but gives them no tasks"));
            }
            if job.stalled > job.stall_limit {
                let left = tasks.count - tasks.succeeded - tasks.failed;
                let limit = Span::secs(job.stall_limit);
                let detail = format!("job {id} has {left} tasks left, but none has finished for {limit}");
                return failed("tasks", node, detail);
            }
        }
        Ok(())
    }
}
