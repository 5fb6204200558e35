//! Checks that nobody's data is lost because of silence, and that nothing runs twice that must not.
//!
//! In a world, each replica has a name of its own.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Event, Output};
use kernel::{Span, Time};
use rear_proto::workload::{Restart, Status};
use vfabric::messages::{Instance, RuntimeCommand, RuntimeEvent};

use super::{Checked, failed};
use crate::{
    plan::{FaultAct, NodeNo},
    scenario::{Program, Scenario},
    world::World,
};

/// A node counts the time of kept data in steps, of which it may count one that has just begun.
const SLACK: Span = Span::secs(2);

/// The number of sweeps after which a customer must know that its database doesn't run where its data is.
const EMPTY_SWEEPS: u32 = 30;

/// The data and the jobs of the world.
#[derive(Debug, Default)]
pub(super) struct Custody {
    /// Whether the world has any.
    is_needed: bool,
    /// For each database whose customer has seen it run: the node with its volume, and the volume's number.
    written: BTreeMap<String, (NodeNo, u64)>,
    /// Databases that run for their customers: how often the customer has started, and for how many sweeps it has seen that.
    seen: BTreeMap<String, (u32, u32)>,
    /// When each volume was used last.
    used: BTreeMap<(NodeNo, Instance), Time>,
    /// Jobs that have run.
    started: BTreeSet<String>,
}

impl Custody {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let is_needed = scenario.load.iter().any(|load| matches!(load.program, Program::Database | Program::Job));
        Self { is_needed, ..Self::default() }
    }

    /// Notes the reports of a node's runtime.
    pub(super) fn record_event(&mut self, event: &Event) {
        if let Event::Runtime(RuntimeEvent::Status { instance, status: Status::Running }) = event
            && self.is_needed
        {
            self.started.insert(instance.workload.clone());
        }
    }

    pub(super) fn record_fault(&mut self, act: &FaultAct) {
        if let FaultAct::LostDisk { node, .. } = act {
            self.written.retain(|_, (at, _)| at != node);
        }
    }

    /// Checks the orders to a node's runtime.
    pub(super) fn check_output(&mut self, world: &World, node: NodeNo, output: &Output) -> Checked {
        match output {
            Output::Runtime(RuntimeCommand::Start { instance, workload, .. }) if self.is_needed => {
                let name = &instance.workload;
                // A worker may start again to hand over its results.
                if workload.restart == Restart::Never && !workload.image.has_worker() && self.started.contains(name) {
                    return failed("twice", node, format!("{name} starts again, though it may run only once"));
                }
                Ok(())
            }
            Output::Runtime(RuntimeCommand::Stop { instance, keeps_data: false, .. }) => {
                let Some(volume) = world.volume(node, instance) else { return Ok(()) };
                if self.written.get(&instance.workload) != Some(&(node, volume)) {
                    return Ok(());
                }
                self.written.remove(&instance.workload);
                let unused = self.used.get(&(node, instance.clone())).map(|at| world.now().since(*at));
                let keeps = world.plan().domains[world.domain(node) as usize].config.rear.keep_data;
                if unused.is_some_and(|unused| unused.plus(SLACK) >= keeps) {
                    return Ok(());
                }
                let detail = format!("{instance} loses its data, which nobody has deleted: unused for {unused:?}");
                failed("data", node, detail)
            }
            _ => Ok(()),
        }
    }

    /// Checks the databases that run for their customers: none has only a copy without its data.
    ///
    /// A suspended provider may start such a copy after it has woken up, and ends it as soon as it is in contact.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        if !self.is_needed {
            return Ok(());
        }
        let mut volumes: BTreeMap<&str, Vec<(NodeNo, u64)>> = BTreeMap::new();
        for node in 0..world.count() {
            for instance in world.instances(node) {
                let Some(volume) = world.volume(node, instance) else { continue };
                self.used.insert((node, instance.clone()), world.now());
                volumes.entry(&instance.workload).or_default().push((node, volume));
            }
        }
        let mut seen = BTreeMap::new();
        for customer in (0..world.count()).filter(|node| !world.is_asleep(*node)) {
            let Some(managers) = world.managers(customer) else { continue };
            // The volume of a slot goes with the slot.
            let intents = managers.orchestrator.ids().filter(|id| managers.orchestrator.tasks(id).is_none());
            for workload in intents.flat_map(|id| managers.orchestrator.workloads(&id)) {
                let Some(volumes) = volumes.get(&*workload.name).filter(|_| workload.status == "Running") else {
                    continue;
                };
                let starts = world.starts(customer);
                let sweeps = match self.seen.get(&workload.name) {
                    Some((before, sweeps)) if *before == starts => sweeps + 1,
                    _ => 1,
                };
                seen.insert(workload.name.clone(), (starts, sweeps));
                match self.written.get(&workload.name) {
                    Some(written) if volumes.contains(written) => {
                        seen.insert(workload.name, (starts, 1));
                    }
                    Some((at, _)) if sweeps > EMPTY_SWEEPS => {
                        let detail =
                            format!("{} runs without its data, which is at {}", workload.name, world.name(*at));
                        return failed("data", customer, detail);
                    }
                    // The customer may not have stored it yet. Of several volumes, one can belong to a provider that has fallen
                    // silent before the customer saw the database run there, and it may be the only one in use.
                    None if sweeps > 1 && self.count_volumes(world, &workload.name) == 1 => {
                        self.written.insert(workload.name, volumes[0]);
                    }
                    Some(_) | None => {}
                }
            }
        }
        self.seen = seen;
        Ok(())
    }

    /// Returns the number of volumes that a database has used, and that still exist.
    fn count_volumes(&self, world: &World, name: &str) -> usize {
        let used = self.used.keys().filter(|(_, instance)| instance.workload == name);
        used.filter(|(node, instance)| world.volume(*node, instance).is_some()).count()
    }

    /// Checks that no volume is left once the time for data is over.
    pub(super) fn check_quiet(world: &World) -> Checked {
        for node in (0..world.count()).filter(|node| !world.is_gone(*node)) {
            if let Some(volume) = world.volumes(node).next() {
                return failed("leftover", node, format!("the volume of {volume} is left at the end"));
            }
        }
        Ok(())
    }
}
