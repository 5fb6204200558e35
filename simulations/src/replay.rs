//! Replays a job trace twice: with the scenario's partners, and with each domain on its own.
//!
//! A GPU is simulated as a core. A job that is larger than the largest machine is split into independent jobs.

mod figures;
mod job_trace;
mod occupancy;
mod users;

use std::{cell::RefCell, rc::Rc};

use kernel::{Quantity, Span};

pub use self::{
    figures::{GroupFigures, JobFigures, Replay, RunFigures},
    job_trace::JobTrace,
};
use self::{occupancy::Occupancy, users::Users};
use crate::{
    audit::Auditor,
    plan::{Plan, PlanError, Trim},
    run::Progress,
    scenario::{Load, Partners, Pattern, Placement, Program, Range, Scenario, TaskLoad},
    search::Watch,
    world::{Reader, World},
};

/// The longest time between two progress reports, and between two deletions of finished jobs.
const STEP: Span = Span::secs(60);

/// Replays a job trace for the length of a scenario. The reader gets the events of the run with partners.
///
/// # Errors
/// Fails if the scenario has no `[replay]` table or can't be planned, if a group isn't one of its domains, or if `watch`
/// stops the replay.
pub fn replay(
    scenario: &Scenario,
    jobs: &JobTrace,
    seed: u64,
    reader: Option<Reader>,
    watch: &mut Watch<'_>,
) -> Result<Replay, PlanError> {
    let mut scenario = scenario.clone();
    scenario.load.push(no_tasks());
    let length = scenario.length;
    let of = length.times(2);
    let shared = run(&scenario, jobs, seed, reader, &mut |progress| watch(Progress { of, ..progress }))?;
    scenario.partners = Partners::None;
    let mut watch = |progress: Progress| {
        watch(Progress { age: progress.age.plus(length), of, events: shared.events + progress.events })
    };
    let alone = run(&scenario, jobs, seed, None, &mut watch)?;
    Ok(Replay { shared, alone })
}

fn run(
    scenario: &Scenario,
    jobs: &JobTrace,
    seed: u64,
    reader: Option<Reader>,
    watch: &mut Watch<'_>,
) -> Result<RunFigures, PlanError> {
    let spec = scenario.replay.as_ref().ok_or_else(|| PlanError("the scenario has no [replay] table".to_owned()))?;
    let mut plan = Plan::new(scenario, seed, &Trim::default())?;
    // A long lease is the way to make weeks affordable, so offers aren't repeated more often either.
    for offer in plan.nodes.iter_mut().flat_map(|node| &mut node.offers) {
        offer.expires_in = offer.expires_in.max(scenario.settings.contract.lease);
    }
    let mut users = Users::new(&plan, spec, jobs, seed)?;
    let mut world = World::new(scenario, plan, seed)?;
    reader.into_iter().for_each(|reader| world.set_reader(reader));
    if spec.audit {
        world.add_observer(Box::new(Auditor::new(scenario, world.plan().nodes.len())));
    }
    let start = world.begun() + spec.warm_up;
    let occupancy = Rc::new(RefCell::new(Occupancy::after(start)));
    world.add_observer(Box::new(Rc::clone(&occupancy)));
    while world.age() < scenario.length && world.violations().is_empty() {
        let step = world.age().plus(STEP).min(scenario.length);
        world.run(world.begun() + users.next_submission().map_or(step, |at| at.min(step)), u64::MAX);
        users.act(&mut world);
        if watch(Progress { age: world.age(), of: scenario.length, events: world.events() }).is_break() {
            return Err(PlanError("the replay was interrupted".to_owned()));
        }
    }
    let occupied = occupancy.borrow().core_seconds(world.now());
    Ok(RunFigures::new(&world, users.figures(&world), users.useful_core_seconds(&world, start), occupied, spec.warm_up))
}

/// Returns a load without intents, for which the plan gives all machines what workers need.
fn no_tasks() -> Load {
    Load {
        per_second: 0.0,
        pattern: Pattern::Steady,
        from: None,
        place: Placement::Anywhere,
        program: Program::Tasks(TaskLoad::default()),
        away: Span::ZERO,
        cpu: Range::just(Quantity::units(1)),
        memory: Range::just(Quantity::units(1)),
        replicas: Range::just(1),
        term: Range::just(STEP),
        lives: Range::just(STEP),
        ceiling: None,
    }
}
