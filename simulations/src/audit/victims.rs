//! Observes the honest nodes of a world with misbehaviour: the times of their intents, and the things that they keep.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use agent::{Output, Watch::Intent};
use kernel::{IntentId, Time};
use orchestrator::Phase;
use rear_proto::{Request, membership::Role};

use super::SWEEP;
use crate::{
    misbehaviour::{IntentTime, Misbehaving, Watch},
    observe::{Observer, WorldEvent},
    outcome::Violation,
    plan::NodeNo,
    world::World,
};

/// The observer. In the run without misbehaviour it only notes the times of the same intents.
#[derive(Debug)]
pub(crate) struct Victims {
    misbehaving: Misbehaving,
    pub(crate) watch: Watch,
    pub(crate) times: BTreeMap<u32, IntentTime>,
    /// The intents that have neither run nor been deleted.
    waiting: BTreeMap<IntentId, u32>,
    next_sweep: Time,
}

impl Victims {
    pub(crate) fn new(misbehaving: Misbehaving, world: &World) -> Self {
        let watch = Watch::new(world.misbehaving(), world.plan(), |node| world.id(node));
        Self { misbehaving, watch, times: BTreeMap::new(), waiting: BTreeMap::new(), next_sweep: world.begun() }
    }

    fn stop_waiting(&mut self, intent: &IntentId) -> Option<&mut IntentTime> {
        self.times.get_mut(&self.waiting.remove(intent)?)
    }

    /// Runs a check of each node that is up; returns the first exceeded allowance.
    fn check_all(
        &mut self,
        world: &World,
        check: impl Fn(&mut Watch, NodeNo, &agent::Managers, &agent::Config) -> Result<(), String>,
    ) -> Option<Violation> {
        (0..world.count()).find_map(|node| {
            let config = world.config(node);
            let detail = check(&mut self.watch, node, world.managers(node)?, config).err()?;
            Some(world.violation("allowance", Some(node), detail))
        })
    }
}

impl Observer for Rc<RefCell<Victims>> {
    fn see(&mut self, world: &World, event: &WorldEvent<'_>) -> Option<Violation> {
        self.borrow_mut().see(world, event)
    }
}

impl Observer for Victims {
    fn see(&mut self, world: &World, event: &WorldEvent<'_>) -> Option<Violation> {
        let is_honest = |node: NodeNo| world.misbehaving().of(node).is_none();
        match *event {
            WorldEvent::Submitted { node, arrival, intent, taken: true }
                if self.misbehaving.spares(world.plan(), node) =>
            {
                let lives = world.plan().length.minus(world.age());
                self.times.insert(arrival, IntentTime { at: world.age(), lives, ran_after: None });
                self.waiting.insert(intent, arrival);
            }
            WorldEvent::Deleted { intent, .. } => {
                if let Some(time) = self.stop_waiting(&intent) {
                    time.lives = world.age().minus(time.at);
                }
            }
            WorldEvent::Left { node, output: Output::Changed(Intent(intent)) } => {
                let phase = world.managers(node).and_then(|managers| managers.orchestrator.phase(intent));
                if matches!(phase, Some(Phase::Running | Phase::Succeeded))
                    && let Some(time) = self.stop_waiting(intent)
                {
                    time.ran_after = Some(world.age().minus(time.at));
                }
            }
            WorldEvent::Request { node, from, request: Request::Reserve(_), .. } if is_honest(from) => {
                self.watch.count_order(&world.id(node), world.plan().nodes[from as usize].role == Role::Node);
            }
            WorldEvent::Over => {
                return self.check_all(world, |watch, node, _, config| {
                    let rows: Vec<_> = world.disk(node).iter().map(|(_, key, value)| (key, value)).collect();
                    if is_honest(node) { watch.count_rows(&rows, config) } else { Ok(()) }
                });
            }
            _ => {}
        }
        if world.now() < self.next_sweep || world.age() > world.plan().length || world.misbehaving().is_empty() {
            return None;
        }
        self.next_sweep = world.now() + SWEEP;
        self.check_all(world, |watch, node, managers, config| watch.sample(node, managers, config, world.clock(node)))
    }
}
