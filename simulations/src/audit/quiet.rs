//! Checks the end of a run, when all is quiet: nothing is in progress, all intents are gone, and all leases have
//! passed.

use agent::invariants;
use orchestrator::Phase;

use super::{Checked, Model, Parties, failed, memory::check_memory};
use crate::world::World;

/// Up to this number of nodes, each agent's state is compared with its disk.
const MAX_COMPARED: u32 = 200;
/// Requests that may be pending at any moment, such as keepalives and feeds.
const MAX_PENDING: usize = 8;

/// Checks the invariants that hold when all is quiet.
pub(super) fn check(world: &World, parties: &Parties, model: &Model) -> Checked {
    parties.check_quiet(world)?;
    model.check_quiet(world)?;
    for node in (0..world.count()).filter(|node| world.misbehaving().of(*node).is_none()) {
        let Some(agent) = world.agent(node) else {
            if world.is_gone(node) {
                continue;
            }
            return failed("liveness", node, "the node has not restarted");
        };
        let managers = agent.managers();
        if let Err(violation) = invariants::check_nothing_held(managers) {
            return failed("invariant 3", node, violation.what);
        }
        if let Err(violation) = invariants::check_relay(managers) {
            return failed("invariant 4", node, violation.what);
        }
        let held = managers.contract.reservations(world.clock(node));
        let held = held.filter(|hold| hold.state == contract::ReservationState::Held).count();
        let remaining = [
            ("peerings", managers.vfabric.peerings().count()),
            ("workloads", managers.vfabric.provider().workloads().count()),
            ("requests", managers.rear.pending()),
            ("holds", held),
            ("unfinished agreements", managers.contract.unsettled()),
            ("routers", world.routers(node)),
            ("instances", world.instances(node).count()),
            ("commands without a response", world.commands(node)),
            ("unanswered requests from other nodes", world.questions(node).saturating_sub(MAX_PENDING)),
            ("intents", managers.orchestrator.intents().filter(|intent| intent.phase != Phase::Deleted).count()),
        ];
        if let Some((what, count)) = remaining.into_iter().find(|(_, count)| *count > 0) {
            return failed("invariant 3", node, format!("{count} {what} remain at the end of the run"));
        }
        if world.count() <= MAX_COMPARED {
            check_memory(world, node).or_else(|what| failed("disk", node, what))?;
        }
    }
    Ok(())
}
