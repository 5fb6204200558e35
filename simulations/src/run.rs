//! One run: takes a scenario and a seed, returns the outcome.

mod comparison;
mod conditions;

use std::{cell::RefCell, ops::ControlFlow, rc::Rc};

use kernel::Span;

use crate::{
    audit::Auditor,
    measure::Meter,
    outcome::Outcome,
    plan::{Plan, PlanError, Trim},
    scenario::Scenario,
    world::{Reader, START, World},
};

/// The number of events between two progress reports.
const EVENTS_PER_REPORT: u64 = 20_000;

/// The progress of a run.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// Virtual time so far.
    pub age: Span,
    /// Virtual time in total.
    pub of: Span,
    /// Events so far.
    pub events: u64,
}

/// Runs a scenario with a seed. `watch` gets regular progress reports, and can stop the run.
///
/// # Errors
/// Fails if the scenario can't be planned or its domains can't be founded, or if it names a job trace, which needs
/// [`replay`](crate::replay::replay).
pub fn run(
    scenario: &Scenario,
    seed: u64,
    trim: &Trim,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Result<Outcome, PlanError> {
    traced(scenario, seed, trim, None, watch)
}

/// Runs a scenario as [`run`] does, and passes the text of all events to a reader.
///
/// # Errors
/// Fails as [`run`] does.
pub fn traced(
    scenario: &Scenario,
    seed: u64,
    trim: &Trim,
    reader: Option<Reader>,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Result<Outcome, PlanError> {
    if scenario.replay.is_some() {
        return Err(PlanError("[replay] is not supported here: run this scenario with `tombolo sim`".to_owned()));
    }
    let plan = Plan::new(scenario, seed, trim)?;
    let mut world = World::new(scenario, plan, seed)?;
    if let Some(reader) = reader {
        world.set_reader(reader);
    }
    world.add_observer(Box::new(Auditor::new(scenario, world.plan().nodes.len())));
    let meter = Rc::new(RefCell::new(Meter::new(world.plan())));
    world.add_observer(Box::new(Rc::clone(&meter)));
    let victims = comparison::observe(&mut world);
    let length = world.plan().length.plus(scenario.quiet);
    let stopped = advance(&mut world, length, watch);
    // A run that was stopped early never gets quiet, so the final checks don't apply.
    if !stopped && world.violations().is_empty() {
        world.finish();
    }
    let (intents, mut measures) = meter.borrow_mut().finish(&world);
    let mut violations = world.violations().to_vec();
    if let Some(victims) = victims.filter(|_| !stopped && violations.is_empty()) {
        let (costs, violation) = comparison::compare((scenario, seed, trim), &world, &victims.borrow(), watch)?;
        measures.misbehaviour = Some(costs);
        violations.extend(violation);
    }
    // The scenario's conditions are about the whole scenario, so they don't apply to a trimmed run.
    if !stopped && violations.is_empty() && *trim == Trim::default() {
        violations = conditions::check(&scenario.hold, world.age(), &intents, &measures);
    }
    Ok(Outcome {
        scenario: scenario.name.clone(),
        seed,
        nodes: world.count(),
        virtual_s: world.now().since(START).0 as f64 / 1000.0,
        wall_s: 0.0,
        events: world.events(),
        trace_hash: world.trace_hash(),
        violations,
        intents,
        measures,
    })
}

/// Runs a world until its plan has this age; returns whether `watch` has stopped it before.
fn advance(world: &mut World, age: Span, watch: &mut dyn FnMut(Progress) -> ControlFlow<()>) -> bool {
    let until = world.begun() + age;
    let of = until.since(START);
    while world.run(until, EVENTS_PER_REPORT) {
        if watch(Progress { age: world.now().since(START), of, events: world.events() }).is_break() {
            return true;
        }
    }
    false
}
