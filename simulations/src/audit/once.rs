//! Checks that nothing runs twice that must not. In a world, each replica has a name of its own.

use std::collections::BTreeMap;

use agent::{Event, Output};
use rear_proto::workload::{Restart, Status};
use vfabric::messages::{RuntimeCommand, RuntimeEvent};

use super::{Checked, failed};
use crate::{
    plan::NodeNo,
    scenario::{Program, Scenario},
    world::World,
};

/// The runs of workloads.
#[derive(Debug)]
pub(super) struct Once {
    /// Whether the world has any that may run only once.
    is_needed: bool,
    /// The workloads that have run, with their providers.
    started: BTreeMap<String, NodeNo>,
}

impl Once {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let is_needed = scenario.load.iter().any(|load| matches!(load.program, Program::Database | Program::Job));
        Self { is_needed, started: BTreeMap::new() }
    }

    /// Notes the reports of a node's runtime.
    pub(super) fn record_event(&mut self, node: NodeNo, event: &Event) {
        if let Event::Runtime(RuntimeEvent::Status { instance, status: Status::Running }) = event
            && self.is_needed
        {
            self.started.insert(instance.workload.clone(), node);
        }
    }

    /// Checks the orders to a node's runtime.
    pub(super) fn check_output(&self, world: &World, node: NodeNo, output: &Output) -> Checked {
        let Output::Runtime(RuntimeCommand::Start { instance, workload, .. }) = output else { return Ok(()) };
        let name = &instance.workload;
        // A restored provider knows nothing of the runs after its backup.
        let has_run = self.started.get(name).is_some_and(|at| *at != node || !world.is_restored(node));
        // A worker may start again to hand over its results.
        if has_run && workload.restart == Restart::Never && !workload.has_worker() {
            return failed("twice", node, format!("{name} was started again, although it must run at most once"));
        }
        Ok(())
    }
}
