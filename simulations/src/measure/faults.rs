//! The list of faults, which plots show behind their curves.

use crate::{
    outcome::FaultMeasures,
    plan::{FaultAct, NodeNo},
    scenario::LinkSpec,
    world::World,
};

/// Limit for the list: more than a plot can show.
const MAX_FAULTS: usize = 2000;

/// Adds a fault to the list, unless that is full.
pub(super) fn add(list: &mut Vec<FaultMeasures>, world: &World, act: &FaultAct) {
    if list.len() >= MAX_FAULTS {
        return;
    }
    let nodes = act.struck();
    let node_name = |node: &NodeNo| world.plan().nodes.get(*node as usize).map(|node| node.name.clone());
    let (kind, name) = match act {
        FaultAct::Line { line, .. } => (kind_of_link(line), name_of_link(line, &world.usual_link())),
        FaultAct::Skew { .. } => ("skew", act.name()),
        _ => (act.name(), act.name()),
    };
    list.push(FaultMeasures {
        kind,
        name,
        at: world.age(),
        lasts: act.lasts(),
        nodes: u32::try_from(nodes.len()).unwrap_or(u32::MAX),
        node: nodes.first().and_then(node_name).unwrap_or_default(),
    });
}

/// Returns the word for programs, which does not consider the link's usual properties.
const fn kind_of_link(link: &LinkSpec) -> &'static str {
    if link.lost > 0 {
        "lossy"
    } else if link.twice > 0 {
        "duplicate"
    } else if link.late > 0 {
        "reorder"
    } else {
        "slow"
    }
}

/// Returns the scenario's word, by the first property that differs from the link's usual ones.
const fn name_of_link(link: &LinkSpec, usual: &LinkSpec) -> &'static str {
    if link.lost != usual.lost {
        "lossy"
    } else if link.twice != usual.twice {
        "duplicate"
    } else if link.late != usual.late {
        "reorder"
    } else if link.bandwidth != usual.bandwidth {
        "narrow"
    } else {
        "slow"
    }
}
