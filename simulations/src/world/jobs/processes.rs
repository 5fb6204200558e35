//! The processes of tasks at their providers: workers, and tasks that are components or pods of their own.

use agent::Event;
use kernel::{AllocationId, Span};
use rear_proto::{
    tasks::{TaskEnd, describe},
    workload::{Cause, Reason, Restart, Status},
};
use vfabric::{
    Deployment,
    messages::{Instance, Keep, RuntimeEvent},
};

use super::{Jobs, Step, checkpoints::Work, connections::Payload, worker::Worker};
use crate::{
    plan::{NodeNo, TaskProgram},
    world::World,
};

/// The pause after which the process of a suspended node looks whether it may go on.
const SLEEP_PAUSE: Span = Span::secs(1);
/// The longest time that an interrupted task takes to save its work.
const SAVE_TIME: Span = Span::millis(500);
/// The longest time until an agent learns that a held worker is idle.
const HOLD_INTERVAL: Span = Span::millis(5);

/// An instance that runs tasks.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) node: NodeNo,
    pub(super) instance: Instance,
    program: TaskProgram,
    /// The name of its job, if no task of that may run twice.
    once: Option<String>,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    /// A worker, with the number of its volume.
    Worker(Box<Worker>, u64),
    /// A single task, with its coming failure.
    Task(Option<Cause>),
}

impl Jobs {
    /// Ends some processes of a node. The results of workers stay in their volumes.
    pub(in crate::world) fn end_processes(&mut self, node: NodeNo, is_meant: impl Fn(&Instance) -> bool) {
        for (_, process) in
            self.processes.extract_if(.., |_, process| process.node == node && is_meant(&process.instance))
        {
            if let Kind::Worker(worker, volume) = process.kind
                && !worker.results.is_empty()
            {
                self.kept.insert(volume, worker.results);
            }
        }
    }

    /// Forgets the results in a volume that is removed.
    pub(in crate::world) fn remove_volume(&mut self, volume: u64) {
        self.kept.remove(&volume);
    }

    /// Returns the runs of all tasks that workers are running.
    pub(super) fn current_runs(&self) -> impl Iterator<Item = u64> {
        self.processes.values().filter_map(|process| match &process.kind {
            Kind::Worker(worker, _) => worker.running.map(|(run, _)| run),
            Kind::Task(_) => None,
        })
    }

    pub(super) fn process_of(&self, node: NodeNo, instance: &Instance) -> Option<u64> {
        self.processes
            .iter()
            .find(|(_, process)| process.node == node && process.instance == *instance)
            .map(|(process, _)| *process)
    }

    fn work_of(&mut self, process: u64) -> Option<&mut Work> {
        let job = self.worker(process)?.job?;
        self.work.get_mut(&job)
    }

    pub(super) fn worker(&mut self, process: u64) -> Option<&mut Worker> {
        match &mut self.processes.get_mut(&process)?.kind {
            Kind::Worker(worker, _) => Some(worker),
            Kind::Task(_) => None,
        }
    }
}

impl World {
    /// Returns the results in a volume that their borrower has not confirmed.
    pub(crate) fn results_in(&self, volume: u64) -> impl Iterator<Item = &TaskEnd> {
        let in_use = self.jobs.processes.values().find_map(|process| match &process.kind {
            Kind::Worker(worker, its) if *its == volume => Some(&worker.results),
            Kind::Worker(..) | Kind::Task(_) => None,
        });
        in_use.or(self.jobs.kept.get(&volume)).into_iter().flatten().map(|(_, end)| end)
    }

    /// Returns whether a task is running on an allocation.
    pub(crate) fn runs_task(&self, node: NodeNo, allocation: AllocationId) -> bool {
        let mut there = self
            .jobs
            .processes
            .values()
            .filter(|process| process.node == node && process.instance.allocation == allocation);
        there.any(|process| !matches!(&process.kind, Kind::Worker(worker, _) if worker.running.is_none()))
    }

    /// Starts the process of an instance, if it runs tasks. The runtime reports it as running within `start`.
    pub(in crate::world) fn start_process(
        &mut self,
        node: NodeNo,
        instance: &Instance,
        workload: &Deployment,
        start: Span,
    ) {
        let Some(program) = TaskProgram::of(workload) else { return };
        let process = self.jobs.number();
        // The name ends with the number of its slot or task, unless a job has a single slot.
        let (job, number) = workload.name.rsplit_once('-').unwrap_or((&workload.name, ""));
        let once = (workload.restart == Restart::Never).then(|| job.to_owned());
        let kind = match self.volume(node, instance).filter(|_| workload.has_worker()) {
            Some(volume) => {
                let results = self.jobs.kept.remove(&volume).unwrap_or_default();
                Kind::Worker(Box::new(Worker::new(results, self.now)), volume)
            }
            None => {
                let (duration, failure) = program.draw(&mut self.rng);
                self.schedule_step(start.plus(duration), Step::Exit { process, run: process });
                self.count_run(node, once.clone(), number.parse().unwrap_or(0));
                Kind::Task(failure)
            }
        };
        self.jobs.processes.insert(process, Process { node, instance: instance.clone(), program, once, kind });
        self.move_worker(process);
    }

    /// Counts the start of a task, and reports a second one that its job forbids.
    fn count_run(&mut self, node: NodeNo, once: Option<String>, task: u32) {
        self.jobs.runs += 1;
        if let Some(job) = once
            && !self.jobs.begun.insert((job.clone(), task))
        {
            let detail = format!("task {task} of {job} was started again, although it must run at most once");
            self.record_violation("twice", node, detail);
        }
    }

    /// Names the job of a worker by its key, which all its slots share.
    pub(super) fn name_job(&mut self, process: u64, key: kernel::Key) {
        let once = self.jobs.processes.get_mut(&process).and_then(|process| process.once.as_mut());
        once.into_iter().for_each(|job| *job = format!("the job with the key {key}"));
    }

    /// Lets a worker go on after any change: it begins its next task, reports its news, or ends.
    pub(super) fn move_worker(&mut self, process: u64) {
        let Some(&Process { node, program, .. }) = self.jobs.processes.get(&process) else { return };
        let now = self.now;
        let is_awake = !self.is_asleep(node);
        let idle = self.jobs.worker(process).filter(|worker| is_awake && worker.takes_task());
        if let Some(attempt) = idle.and_then(|worker| worker.next(now)) {
            let run = self.jobs.number();
            let (duration, failure) = program.draw(&mut self.rng);
            let duration = self.jobs.work_of(process).map_or(duration, |work| work.begin(run, now, duration));
            let end = TaskEnd { attempt, failure, duration };
            self.jobs.worker(process).into_iter().for_each(|worker| worker.running = Some((run, end)));
            self.schedule_step(duration, Step::Exit { process, run });
            self.count_run(
                node,
                self.jobs.processes.get(&process).and_then(|process| process.once.clone()),
                attempt.task,
            );
        }
        if self.jobs.worker(process).is_some_and(|worker| worker.becomes_idle(now)) {
            let instance = self.jobs.processes[&process].instance.clone();
            self.send_local(node, 1, HOLD_INTERVAL.0, Event::Runtime(RuntimeEvent::Held { instance }));
        }
        let Some(worker) = self.jobs.worker(process) else { return };
        if worker.has_left() {
            self.end_leaving(process);
        } else if let Some(connection) = worker.connection {
            let (results, progress) = worker.take_news();
            self.send_news(connection, results, progress);
        } else if worker.running.is_none() && worker.is_abandoned(now) && is_awake {
            self.exit(process, Status::Succeeded);
        } else if worker.running.is_none() && !std::mem::replace(&mut worker.has_timer, true) {
            let pause = worker.heartbeat().divided(2);
            self.schedule_step(pause, Step::Idle { process });
        }
    }

    /// Lets an interrupted task end soon.
    pub(super) fn end_interrupted(&mut self, process: u64, run: u64) {
        let delay = Span(self.rng.below(SAVE_TIME.0));
        self.schedule_step(delay, Step::Exit { process, run });
    }

    /// Keeps the worker of an instance from starting tasks, or lets it go on.
    pub(in crate::world) fn hold_worker(&mut self, node: NodeNo, instance: &Instance, is_held: bool) {
        let Some(process) = self.jobs.process_of(node, instance) else { return };
        self.jobs.worker(process).into_iter().for_each(|worker| worker.hold = is_held.then_some(false));
        self.move_worker(process);
    }

    /// Tells the worker of an instance to stop within `grace`; returns whether there is one.
    pub(in crate::world) fn terminate_worker(&mut self, node: NodeNo, instance: &Instance, grace: Span) -> bool {
        let Some(process) = self.jobs.process_of(node, instance) else { return false };
        let connection = self
            .jobs
            .worker(process)
            .and_then(|worker| worker.connection)
            .filter(|connection| self.is_reached(*connection));
        let Some(worker) = self.jobs.worker(process) else { return false };
        worker.is_reporting_leave = connection.is_some();
        worker.is_leaving = true;
        worker.interrupt(&[]).into_iter().for_each(|run| self.end_interrupted(process, run));
        connection.into_iter().for_each(|connection| self.send_payload(connection, Payload::Leaving));
        self.schedule_step(grace, Step::Kill { process });
        self.move_worker(process);
        true
    }

    pub(super) fn end_leaving(&mut self, process: u64) {
        if let Some(Process { node, instance, .. }) = self.jobs.processes.get(&process) {
            self.stop_instance(*node, instance.clone(), Keep::All);
        }
    }

    pub(super) fn worker_alone(&mut self, process: u64, connection: u64) {
        let now = self.now;
        self.jobs.worker(process).into_iter().for_each(|worker| worker.disconnect(connection, now));
        self.move_worker(process);
    }

    pub(super) fn worker_idle(&mut self, process: u64) {
        self.jobs.worker(process).into_iter().for_each(|worker| worker.has_timer = false);
        self.move_worker(process);
    }

    pub(super) fn task_exits(&mut self, process: u64, run: u64) {
        let Some(Process { node, kind, .. }) = self.jobs.processes.get_mut(&process) else { return };
        if self.nodes[*node as usize].sleep.is_some() {
            return self.schedule_step(SLEEP_PAUSE, Step::Exit { process, run });
        }
        match kind {
            Kind::Worker(worker, _) => {
                worker.finish(run);
                self.jobs.work_of(process).into_iter().for_each(|work| work.exit(run, self.now));
                self.move_worker(process);
            }
            Kind::Task(None) => self.exit(process, Status::Succeeded),
            &mut Kind::Task(Some(cause)) => {
                self.exit(process, Status::Failed { reason: Reason::new(cause, describe(cause)) });
            }
        }
    }

    /// Ends a process, and tells its agent.
    fn exit(&mut self, process: u64, status: Status) {
        let Some(Process { node, instance, .. }) = self.jobs.processes.get(&process) else { return };
        let node = *node;
        let instance = instance.clone();
        self.jobs.end_processes(node, |running| *running == instance);
        self.handle_event(node, Event::Runtime(RuntimeEvent::Status { instance, status }));
    }
}
