//! Adds up the time for which replayed jobs occupy cores, whether or not they get any work done.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use agent::{Event, Output};
use kernel::{Quantity, Time};
use vfabric::messages::{Instance, RuntimeCommand, RuntimeEvent};

use super::{figures::core_seconds, users::NAME_PREFIX};
use crate::{
    observe::{Observer, WorldEvent},
    outcome::Violation,
    plan::NodeNo,
    world::World,
};

#[derive(Debug, Default)]
pub(super) struct Occupancy {
    running: BTreeMap<(NodeNo, Instance), (Quantity, Time)>,
    /// The core-seconds of the workers that are gone.
    past: f64,
    /// The end of the warm-up, before which nothing counts.
    start: Time,
}

impl Occupancy {
    pub(super) fn after(start: Time) -> Self {
        Self { start, ..Self::default() }
    }

    pub(super) fn core_seconds(&self, now: Time) -> f64 {
        self.past + self.running.values().map(|(cores, since)| core_seconds(*cores, now.since(*since))).sum::<f64>()
    }

    fn end(&mut self, now: Time, is_gone: impl Fn(&(NodeNo, Instance)) -> bool) {
        for (_, (cores, since)) in self.running.extract_if(.., |key, _| is_gone(key)) {
            self.past += core_seconds(cores, now.since(since));
        }
    }
}

impl Observer for Rc<RefCell<Occupancy>> {
    fn see(&mut self, world: &World, event: &WorldEvent<'_>) -> Option<Violation> {
        let now = world.now();
        match event {
            WorldEvent::Left { node, output: Output::Runtime(RuntimeCommand::Start { instance, workload, .. }) }
                if workload.name.starts_with(NAME_PREFIX) =>
            {
                let since = now.max(self.borrow().start);
                self.borrow_mut().running.insert((*node, instance.clone()), (workload.resources.cpu, since));
            }
            WorldEvent::Coming { node, event: Event::Runtime(RuntimeEvent::Gone { instance, .. }) } => {
                self.borrow_mut().end(now, |(at, running)| at == node && running == instance);
            }
            WorldEvent::Died { node } => self.borrow_mut().end(now, |(at, _)| at == node),
            _ => {}
        }
        None
    }
}
