//! Checks that a node's memory matches its disk: after a crash the node must know the same as before.

use std::collections::BTreeSet;

use agent::Managers;
use kernel::{IntentId, Time};
use orchestrator::Phase;
use rear::Status;
use rear_proto::{Table, message::EndReason};

use crate::{plan::NodeNo, world::World};

/// Compares a node's state with the state that it would restore from its disk after a crash. Passes if the node is
/// down.
///
/// # Errors
/// Returns the first difference: something that the node would forget, or would restore wrongly.
pub fn check_memory(world: &World, node: NodeNo) -> Result<(), String> {
    let Some(managers) = world.managers(node) else { return Ok(()) };
    let restored = world.reborn(node, true).map_err(|error| format!("cannot restore the agent from disk: {error}"))?;
    let now = world.clock(node);
    // While a replica with a silent provider looks for another place, the disk has the old one: it may still have the replica.
    // The views of a job leave out such a slot.
    let orchestrator = &managers.orchestrator;
    let has_lost_slots = |id: &IntentId| orchestrator.tasks(id).is_some() && orchestrator.lost_replicas(id) > 0;
    let silent = |id: &IntentId| {
        has_lost_slots(id) || orchestrator.workloads(id).iter().any(|workload| workload.silence.is_some())
    };
    let silent: BTreeSet<_> = managers.orchestrator.ids().filter(silent).collect();
    let in_memory = durable_state(managers, now, &silent);
    let on_disk = durable_state(restored.managers(), now, &silent);
    // A restored agent reads renewals only when it starts, so the check counts their rows instead.
    let disk = world.pending_rows(node);
    for contract in managers.contract.contracts() {
        let renewed = disk.count(Table::Renewals, contract.id.as_bytes());
        if renewed != contract.renewals {
            let id = contract.id;
            let renewals = contract.renewals;
            return Err(format!("contract {id}: {renewed} renewals on disk, {renewals} in memory"));
        }
    }
    match in_memory.symmetric_difference(&on_disk).next() {
        None => Ok(()),
        Some(line) if in_memory.contains(line) => Err(format!("missing on disk: {line}")),
        Some(line) => Err(format!("wrong on disk: {line}")),
    }
}

/// Returns the state that a node must not forget, one item per line, without the places of `silent` intents.
fn durable_state(managers: &Managers, now: Time, silent: &BTreeSet<IntentId>) -> BTreeSet<String> {
    let contracts = managers.contract.contracts().map(|contract| {
        let end = contract.reason.map_or("lives", EndReason::name);
        format!("contract {} of {:?} {end}", contract.id, contract.role)
    });
    let holds = managers.contract.reservations(now).map(|hold| format!("hold {} {}", hold.id, hold.state.name()));
    let allocations = managers.rear.living().map(|allocation| {
        // The release of a virtual node is not stored: the end of its contract or its intent is.
        let is_released = allocation.role.flavour().is_some() && allocation.status == Status::Released;
        format!(
            "allocation {} {:?} {:?} {} over: {is_released}",
            allocation.id, allocation.role, allocation.contract, allocation.resources
        )
    });
    let books =
        managers.rear.books().map(|book| format!("flavour {} {} taken {}", book.flavour, book.base, book.taken));
    let orchestrator = &managers.orchestrator;
    let intents = orchestrator.ids().filter_map(|id| {
        let phase = orchestrator.phase(&id)?;
        let (_, reason) = orchestrator.times(&id)?;
        // Of an intent that is being deleted only the places are stored, and their contracts are listed above.
        if phase == Phase::Deleted || reason == Some("it is being deleted") {
            return None;
        }
        let workloads = orchestrator.workloads(&id);
        let places: Vec<_> =
            workloads.iter().map(|workload| workload.contract).filter(|_| !silent.contains(&id)).collect();
        let ended = orchestrator.tasks(&id).map(|tasks| (tasks.succeeded, tasks.failed));
        Some(format!("intent {id} failed: {} on {places:?}, tasks {ended:?}", phase == Phase::Failed))
    });
    let members = managers.federation.members().map(|member| format!("member {}", member.node));
    let lending = [format!("{:?}", managers.rear.lending())];
    let receipts = managers
        .federation
        .receipts()
        .latest()
        .map(|receipt| format!("receipt {:?} {:?}", receipt.own(), receipt.agreed()));
    let members = members.chain(receipts);
    contracts.chain(holds).chain(allocations).chain(books).chain(intents).chain(members).chain(lending).collect()
}
