//! Checks that a volume is deleted only at a command or after the time that its owner was told, and that nothing starts empty by
//! accident.
//!
//! The checks rely on commands, on messages between nodes and on the world's volumes, never on the reason that a node gives.

mod owners;

use std::collections::{BTreeMap, BTreeSet};

use agent::{Command, Event, Output};
use kernel::{AllocationId, Span, Ticket, Time};
use orchestrator::Phase;
use rear_proto::{
    data::DataTerms,
    fabric::{FabricRequest, FabricResponse},
};
use vfabric::messages::{Instance, Keep, RuntimeCommand, RuntimeEvent};

use self::owners::{Kind, Owner, Owners};
use super::{Checked, failed};
use crate::{plan::NodeNo, world::World};

/// A node counts the time of kept data in steps, of which it may count one that has just begun.
const SLACK: Span = Span::secs(2);

/// The number of sweeps after which a borrower must know that its database doesn't run where its data is.
const EMPTY_SWEEPS: u32 = 30;

/// The data of the world.
#[derive(Debug, Default)]
pub(super) struct Custody {
    owners: Owners,
    /// The allocation of each pending request for a peering.
    peerings: BTreeMap<(NodeNo, Ticket), AllocationId>,
    /// The latest terms that providers have sent their borrowers.
    told: BTreeMap<(NodeNo, AllocationId), Terms>,
    /// The allocations whose data an administrator has deleted.
    released: BTreeSet<(NodeNo, AllocationId)>,
    /// For each database whose borrower has seen it run: the node with its volume, and the volume's number.
    written: BTreeMap<String, (NodeNo, u64)>,
    /// Databases that run for their borrowers: how often the borrower has started, and for how many sweeps it has seen that.
    seen: BTreeMap<String, (u32, u32)>,
    /// When each volume was used last.
    used: BTreeMap<(NodeNo, Instance), Time>,
}

/// What happens to data that nobody uses.
#[derive(Debug, Clone, Copy)]
struct Terms {
    kept_for: Span,
    becomes_overdue: bool,
}

impl Custody {
    /// Notes commands, requests for peerings, and the reports of a node's runtime.
    pub(super) fn record_event(&mut self, world: &World, node: NodeNo, event: &Event) {
        let allocation = |id: [u8; 16]| {
            let mut all = world.managers(node)?.rear.living();
            all.find(|allocation| allocation.id.0 == id || allocation.contract.is_some_and(|contract| contract.0 == id))
                .map(|allocation| allocation.id)
        };
        match event {
            Event::Command { command, .. } => match &**command {
                Command::ReleaseWithData(id) => self.released.extend(allocation(*id).map(|id| (node, id))),
                other => self.owners.record(node, other),
            },
            Event::ContractRequest { ticket, contract, message }
                if !self.owners.is_empty() && matches!(message.request, FabricRequest::ResourceRequest(_)) =>
            {
                self.peerings.extend(allocation(contract.0).map(|id| ((node, *ticket), id)));
            }
            Event::Runtime(RuntimeEvent::Status { instance, .. })
                if world.instances(node).any(|running| running == instance)
                    && world.volume(node, instance).is_some() =>
            {
                self.used.insert((node, instance.clone()), world.now());
            }
            _ => {}
        }
    }

    /// Notes the terms that a provider sends, and checks the orders to its runtime.
    pub(super) fn check_output(&mut self, world: &World, node: NodeNo, output: &Output) -> Checked {
        match output {
            Output::FabricReply { ticket, response } => {
                if let Some(allocation) = self.peerings.remove(&(node, *ticket))
                    && let FabricResponse::ResourceOffer(offer) = &response.answer
                {
                    let DataTerms { kept_for, becomes_overdue, .. } = offer.data.unwrap_or_default();
                    self.told.insert((node, allocation), Terms { kept_for, becomes_overdue });
                }
                Ok(())
            }
            Output::Runtime(RuntimeCommand::Stop { instance, keep: Keep::Nothing(_), .. }) => {
                let objections =
                    self.owners.of(&instance.workload).map(|owner| self.objection(world, node, instance, owner));
                let Some(objection) = objections.reduce(Option::and).flatten() else { return Ok(()) };
                failed(
                    "data",
                    node,
                    format!("the data of {instance} is being deleted although no user asked for that: {objection}"),
                )
            }
            _ => Ok(()),
        }
    }

    /// Returns why the volume of an instance must not be deleted now.
    fn objection(&self, world: &World, node: NodeNo, instance: &Instance, owner: &Owner) -> Option<String> {
        let volume = world.volume(node, instance)?;
        if owner.has_deleted_data || self.released.contains(&(node, instance.allocation)) {
            return None;
        }
        let is_wanted = match owner.kind {
            Kind::Server | Kind::Job => !owner.has_deleted_intent,
            Kind::Slot if awaits_results(world, owner, volume) => true,
            Kind::Slot | Kind::OfCluster => return None,
        };
        // A node's own users read its settings.
        let config = &world.config(node).rear;
        let own = Terms { kept_for: config.keep_data, becomes_overdue: config.becomes_overdue() };
        let Terms { kept_for, becomes_overdue } = self.told.get(&(node, instance.allocation)).copied().unwrap_or(own);
        let unused = world.now().since(*self.used.get(&(node, instance.clone()))?);
        if unused.plus(SLACK) < kept_for {
            return Some(format!(
                "it was last used {unused} ago, and its owner was promised that it would be kept for {kept_for}"
            ));
        }
        (is_wanted && becomes_overdue).then(|| {
            "its owner was told that it would be marked as overdue, not deleted, after the retention period".to_owned()
        })
    }

    /// Checks the databases that run for their borrowers: none has only a copy without its data.
    ///
    /// Another provider that was suspended may start such a copy after it has woken up, and ends it as soon as it is in contact.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        if self.owners.is_empty() {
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
        for borrower in (0..world.count()).filter(|node| !world.is_asleep(*node)) {
            let Some(managers) = world.managers(borrower) else { continue };
            // The volume of a slot goes with the slot.
            let intents = managers.orchestrator.ids().filter(|id| managers.orchestrator.tasks(id).is_none());
            for workload in intents.flat_map(|id| managers.orchestrator.workloads(&id)) {
                let Some(volumes) = volumes.get(&*workload.name).filter(|_| workload.status == "Running") else {
                    continue;
                };
                if self.owners.of(&workload.name).any(|owner| owner.has_deleted_data || owner.kind == Kind::OfCluster) {
                    continue;
                }
                let starts = world.starts(borrower);
                let sweeps = match self.seen.get(&workload.name) {
                    Some((before, sweeps)) if *before == starts => sweeps + 1,
                    _ => 1,
                };
                seen.insert(workload.name.clone(), (starts, sweeps));
                match self.written.get(&workload.name) {
                    Some((_, written)) if volumes.iter().any(|(_, volume)| volume == written) => {
                        seen.insert(workload.name, (starts, 1));
                    }
                    Some((at, _)) if sweeps > EMPTY_SWEEPS || volumes.iter().any(|(node, _)| node == at) => {
                        let detail = format!(
                            "workload {} is running without the data that it wrote earlier on node {}",
                            workload.name,
                            world.name(*at)
                        );
                        return failed("data", borrower, detail);
                    }
                    // The borrower may not have stored it yet. Of several volumes, one can belong to a provider that has fallen
                    // silent before the borrower saw the database run there, and it may be the only one in use.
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
                return failed("leftover", node, format!("the volume of {volume} still exists at the end of the run"));
            }
        }
        Ok(())
    }
}

/// Returns whether a slot's volume has a result that its job still needs.
fn awaits_results(world: &World, owner: &Owner, volume: u64) -> bool {
    let phase = world.managers(owner.node).and_then(|managers| managers.orchestrator.phase(&owner.intent));
    let is_live =
        !owner.has_deleted_intent && phase.is_some_and(|phase| !matches!(phase, Phase::Succeeded | Phase::Failed));
    let arrived = world.task_ends(owner.node, owner.intent);
    is_live && world.results_in(volume).any(|end| !arrived.iter().any(|other| other.attempt.task == end.attempt.task))
}
