//! Compares a run with misbehaviour with the same run among honest nodes.

use std::{cell::RefCell, ops::ControlFlow, rc::Rc};

use super::{Progress, advance};
use crate::{
    audit::Victims,
    misbehaviour::Costs,
    outcome::Violation,
    plan::{Plan, PlanError, Trim},
    scenario::Scenario,
    world::World,
};

/// Adds the observer of honest nodes to a world that has others.
pub(super) fn observe(world: &mut World) -> Option<Rc<RefCell<Victims>>> {
    let misbehaving = Some(world.misbehaving()).filter(|misbehaving| !misbehaving.is_empty())?.clone();
    let victims = Rc::new(RefCell::new(Victims::new(misbehaving, world)));
    world.add_observer(Box::new(Rc::clone(&victims)));
    Some(victims)
}

/// Repeats a finished run without its misbehaviour; returns the costs of that, and the first violation.
pub(super) fn compare(
    (scenario, seed, trim): (&Scenario, u64, &Trim),
    finished: &World,
    victims: &Victims,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> Result<(Costs, Option<Violation>), PlanError> {
    let honest = Scenario { misbehaviour: Vec::new(), ..scenario.clone() };
    let mut world = World::new(&honest, Plan::new(&honest, seed, trim)?, seed)?;
    let usual = Rc::new(RefCell::new(Victims::new(finished.misbehaving().clone(), &world)));
    world.add_observer(Box::new(Rc::clone(&usual)));
    let length = world.plan().length;
    advance(&mut world, length, watch);
    let (mut costs, unrated) = victims.watch.finish();
    let late = costs.compare(&victims.times, &usual.borrow().times, length);
    Ok((costs, late.or(unrated)))
}
