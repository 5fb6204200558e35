//! Checks that no card serves two contracts, and that the tasks on a card fit there.

use std::collections::BTreeMap;

use kernel::Quantity;

use super::{Checked, failed};
use crate::{plan::NodeNo, world::World};

/// Checks the workloads that a provider's runtime runs.
pub(super) fn check(world: &World, node: NodeNo) -> Checked {
    let Some(managers) = world.managers(node).filter(|managers| !managers.rear.gpus().is_empty()) else {
        return Ok(());
    };
    let mut running: Vec<_> = managers.vfabric.provider().unended().collect();
    running.retain(|(instance, workload)| {
        !workload.resources.gpu.is_zero() && world.instances(node).any(|started| started == instance)
    });

    let mut users = BTreeMap::new();
    let mut asked = BTreeMap::<_, Quantity>::new();
    for (instance, workload) in running {
        let allocation = instance.allocation;
        let cards = managers.rear.devices_of(&allocation);
        for card in cards {
            if let Some(other) = users.insert(card, allocation).filter(|other| *other != allocation) {
                return failed(
                    "gpus",
                    node,
                    format!("the card {card} serves the allocations {other} and {allocation}"),
                );
            }
        }

        let sum = asked.entry(allocation).or_default();
        *sum = sum.saturating_add(workload.resources.gpu);
        if *sum > Quantity::units(cards.len() as u64) {
            let detail = format!("the workloads on {allocation} ask for {sum} GPUs, but it has {}", cards.len());
            return failed("gpus", node, detail);
        }
    }
    Ok(())
}
