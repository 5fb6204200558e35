//! The users of a replay. Each group submits its jobs to its first ordinary node, and deletes them when they have ended.

use agent::Command;
use kernel::{IntentId, Quantity, Resources, Rng, Span, Time};
use orchestrator::{
    Phase,
    intent::{Intent, MAX_WAIT},
};
use rear_proto::membership::Role;

use super::{JobFigures, JobTrace, figures::core_seconds};
use crate::{
    plan::{Arrival, NodeNo, Plan, PlanError},
    scenario::{MAX_INTENTS, Placement, Program, Range, ReplaySpec, TaskLoad},
    world::World,
};

/// The start of the name of each replayed job.
pub(super) const NAME_PREFIX: &str = "replayed-";
/// The memory of a job: the smallest part of an offer, so that only cores are scarce.
const MEMORY: Quantity = Quantity::bytes(16 << 20);
/// The term of contracts: long, because renewals only slow a replay down.
const TERM: Span = Span::secs(86_400);
/// A user asks why a job is waiting once the usual notice has passed.
const PATIENCE: Span = Span::secs(120);

#[derive(Debug)]
pub(super) struct Users {
    jobs: Vec<Job>,
    /// The number of jobs whose time has come.
    due: usize,
    /// The indices of those among them that haven't ended.
    open: Vec<usize>,
}

#[derive(Debug)]
struct Job {
    id: IntentId,
    line: usize,
    node: NodeNo,
    at: Span,
    size: u64,
    duration: Span,
    /// The time to load a checkpoint, if it writes any.
    resume: Option<Span>,
    /// Whether only guests kept it from its group's machines when it was submitted.
    met_guests: bool,
    wait_reason: Option<String>,
    has_failed: bool,
}

impl Users {
    pub(super) fn new(plan: &Plan, spec: &ReplaySpec, trace: &JobTrace, seed: u64) -> Result<Self, PlanError> {
        let cores = plan.nodes.iter().flat_map(|node| &node.offers).map(|offer| offer.base.cpu.to_millis() / 1000);
        let largest = cores.max().filter(|cores| *cores > 0);
        let largest = largest.ok_or_else(|| {
            PlanError("no machine offers a whole CPU core: set 'cpu' to at least 1 in a [[domains]] table".to_owned())
        })?;
        let speed = u64::from(spec.speed.max(1));
        let mut rng = Rng::from_number(seed);
        let mut jobs = Vec::new();
        for traced in trace.0.iter().take_while(|job| job.submitted.divided(speed) < plan.length) {
            let mut nodes = (0..).zip(&plan.nodes).filter(|(_, node)| node.role == Role::Node).map(|(node, _)| node);
            let node = nodes.find(|node| plan.domain_of(*node) == traced.group).ok_or_else(|| {
                PlanError(format!(
                    "line {} of the job trace: the group '{:.64}' has no nodes: add a [[domains]] table with this name",
                    traced.line, traced.group
                ))
            })?;
            for placed in (0..u64::from(traced.size)).step_by(largest as usize) {
                jobs.push(Job {
                    id: IntentId::derive("replay", &[&(jobs.len() as u64).to_le_bytes()]),
                    line: traced.line,
                    node,
                    at: traced.submitted.divided(speed),
                    size: largest.min(u64::from(traced.size) - placed),
                    duration: traced.duration.divided(speed).max(Span::millis(1)),
                    resume: ((rng.below(1000) as f64) < spec.checkpoints * 1000.0).then_some(spec.resume),
                    met_guests: false,
                    wait_reason: None,
                    has_failed: false,
                });
            }
            if jobs.len() as f64 > MAX_INTENTS {
                return Err(PlanError(format!("the replay has over {MAX_INTENTS} jobs: shorten 'length'")));
            }
        }
        Ok(Self { jobs, due: 0, open: Vec::new() })
    }

    pub(super) fn next_submission(&self) -> Option<Span> {
        self.jobs.get(self.due).map(|job| job.at)
    }

    /// Deletes the jobs that have ended, and submits those that are due. A job that its node has refused or lost is submitted again.
    pub(super) fn act(&mut self, world: &mut World) {
        self.open.retain(|index| self.jobs[*index].attend(world, *index));
        while let Some(job) = self.jobs.get(self.due).filter(|job| job.at <= world.age()) {
            world.track_work(job.id, job.resume);
            self.jobs[self.due].met_guests =
                self.fits_at_home(world, job, false) && !self.fits_at_home(world, job, true);
            self.jobs[self.due].attend(world, self.due);
            self.open.push(self.due);
            self.due += 1;
        }
    }

    /// Returns whether a new job fits on its group's machines, after all jobs of the group that are already waiting.
    fn fits_at_home(&self, world: &World, job: &Job, beside_guests: bool) -> bool {
        let free_cores = |rear: &rear::Manager| {
            let free: u64 = rear.books().map(|book| book.base.saturating_sub(&book.taken).cpu.to_millis()).sum();
            let lent: u64 = rear.guests().map(|guest| guest.resources.cpu.to_millis()).sum();
            (if beside_guests { free } else { free + lent }) / 1000
        };
        let machines = world.machines(world.domain(job.node)).filter_map(|node| world.managers(node));
        let mut free: Vec<_> = machines.map(|managers| free_cores(&managers.rear)).collect();
        let mut place = |job: &Job| {
            let tightest = free.iter_mut().filter(|cores| **cores >= job.size).min();
            tightest.map(|cores| *cores -= job.size).is_some()
        };
        let Some(managers) = world.managers(job.node) else { return false };
        let is_waiting = |other: &&Job| {
            other.node == job.node && managers.orchestrator.workloads(&other.id).iter().all(|slot| slot.node.is_none())
        };
        for earlier in self.open.iter().map(|index| &self.jobs[*index]).filter(is_waiting) {
            place(earlier);
        }
        place(job)
    }

    pub(super) fn useful_core_seconds(&self, world: &World, start: Time) -> f64 {
        self.jobs.iter().map(|job| core_seconds(Quantity::units(job.size), world.useful_time(&job.id, start))).sum()
    }

    pub(super) fn figures(&self, world: &World) -> Vec<JobFigures> {
        let figures = |job: &Job| {
            let work = world.work(&job.id)?;
            let submitted = world.begun() + job.at;
            let done = if work.succeeded.is_some() { job.duration } else { world.work_done(&job.id) };
            Some(JobFigures {
                line: job.line,
                group: world.plan().domain_of(job.node).to_owned(),
                size: job.size,
                submitted: job.at,
                wait: work.started.unwrap_or(world.now()).since(submitted),
                wait_reason: job.wait_reason.clone(),
                delay: work.succeeded.unwrap_or(world.now()).since(submitted).minus(done),
                work: done,
                restarts: work.restarts(),
                met_guests: job.met_guests,
                succeeded: work.succeeded.is_some(),
                failed: job.has_failed,
            })
        };
        self.jobs.iter().filter_map(figures).collect()
    }
}

impl Job {
    /// Submits or deletes the job, if necessary. Returns whether it needs further attention.
    fn attend(&mut self, world: &mut World, number: usize) -> bool {
        let Some(managers) = world.managers(self.node).filter(|_| !world.is_asleep(self.node)) else { return true };
        let phase = managers.orchestrator.phase(&self.id);
        let has_ended = matches!(phase, Some(Phase::Succeeded | Phase::Failed));
        self.has_failed = phase == Some(Phase::Failed);
        let is_late = world.age() >= self.at.plus(PATIENCE) && self.wait_reason.is_none();
        if is_late && world.work(&self.id).is_some_and(|work| work.started.is_none()) {
            self.wait_reason = managers.orchestrator.standing(&self.id).and_then(|standing| standing.problem);
        }
        if has_ended {
            world.send_command(self.node, Command::Delete(self.id));
        } else if phase.is_none() {
            world.send_command(self.node, Command::Submit { id: self.id, intent: self.intent(number), contract: None });
        }
        !has_ended
    }

    fn intent(&self, number: usize) -> Intent {
        let arrival = Arrival {
            number: 0,
            at: self.at,
            node: self.node,
            replicas: 1,
            need: Resources { cpu: Quantity::units(self.size), memory: MEMORY, ..Resources::default() },
            term: TERM,
            lives: MAX_WAIT,
            ceiling: None,
            place: Placement::Anywhere,
            program: Program::Tasks(TaskLoad { duration: Range::just(self.duration), ..TaskLoad::default() }),
            away: TERM,
        };
        Intent { wait: Some(MAX_WAIT), ..arrival.intent(&format!("{NAME_PREFIX}{number}"), "") }
    }
}
