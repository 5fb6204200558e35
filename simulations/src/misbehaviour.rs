//! Nodes that misbehave, for the simulator and for the real stack.
//!
//! ```text
//!  events ──► real agent, real key ──► outputs ──► Byzantine ──► changed, dropped, late or repeated outputs
//!                    ▲                                 │
//!                    └──────────── commands ───────────┘          honest nodes ──► Watch ──► Costs, violations
//! ```
//! No manager knows of misbehaviour. Nothing here does I/O: each simulation carries out the outputs in its own world.

mod byzantine;
mod costs;
mod padding;
mod watch;

use std::collections::BTreeMap;

use kernel::{Quantity, Resources, Span};
use rear::offer::Offer;
use rear_proto::Money;

pub use self::{byzantine::Byzantine, costs::IntentTime, watch::Watch};
pub use crate::outcome::{Costs, NodeCosts};
use crate::{
    plan::{NodeNo, NodePlan, Plan},
    scenario::{Misbehaviour, MisbehaviourKind, Scenario},
};

/// The capacity of a further offer: more than the load of a small world needs.
const CORES: u64 = 256;
const MEMORY: u64 = 1 << 40;
const PODS: u64 = 4096;
/// Its price in millionths of a euro for an hour: far below any usual one.
const PRICE: u64 = 10_000;

/// The nodes of a plan that misbehave.
#[derive(Debug, Clone, Default)]
pub struct Misbehaving {
    nodes: BTreeMap<NodeNo, Vec<Misbehaviour>>,
}

impl Misbehaving {
    /// Finds the nodes that misbehave in a plan of the scenario.
    pub fn new(scenario: &Scenario, plan: &Plan) -> Self {
        let mut nodes = BTreeMap::<_, Vec<_>>::new();
        for misbehaviour in &scenario.misbehaviour {
            let is_meant = |node: &NodePlan| misbehaviour.who.has_named(scenario, &node.name, node.role);
            for (number, _) in (0..).zip(&plan.nodes).filter(|(_, node)| is_meant(node)) {
                nodes.entry(number).or_default().push(misbehaviour.clone());
            }
        }
        Self { nodes }
    }

    /// Returns whether all nodes are honest.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns the misbehaviour of a node; `None` if it is honest.
    pub fn of(&self, node: NodeNo) -> Option<&[Misbehaviour]> {
        self.nodes.get(&node).map(Vec::as_slice)
    }

    /// Returns the nodes, each with its misbehaviour.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeNo, &[Misbehaviour])> {
        self.nodes.iter().map(|(node, all)| (*node, all.as_slice()))
    }

    /// Returns the time by which all of them together may delay an intent.
    pub fn bound(&self) -> Span {
        self.nodes.values().flatten().fold(Span::ZERO, |sum, misbehaviour| sum.plus(misbehaviour.costs))
    }

    /// Returns whether the intents of a node count: it is honest, and so are the supernodes that it depends on.
    pub fn spares(&self, plan: &Plan, node: NodeNo) -> bool {
        let leads = |other: &NodeNo| {
            let other = &plan.nodes[*other as usize];
            let node = &plan.nodes[node as usize];
            other.domain == node.domain && other.role == rear_proto::membership::Role::Supernode
        };
        !self.nodes.contains_key(&node) && !self.nodes.keys().any(leads)
    }

    /// Gives the nodes their further offers, which are of the same kind as the first one of the plan.
    pub fn add_offers(&self, plan: &mut Plan) {
        let Some(model) = plan.nodes.iter().flat_map(|node| node.offers.first()).next().cloned() else { return };
        for (node, all) in self.nodes() {
            let wanted = |misbehaviour: &Misbehaviour| {
                misbehaviour.offers.unwrap_or_else(|| misbehaviour.kind.cheats_buyers().into())
            };
            let offers = &mut plan.nodes[node as usize].offers;
            offers.extend((0..all.iter().map(wanted).sum::<u32>()).map(|number| undercutting(&model, number)));
            if all.iter().any(|misbehaviour| misbehaviour.kind == MisbehaviourKind::Pad) {
                offers.iter_mut().for_each(padding::pad_offer);
            }
        }
    }
}

fn undercutting(model: &Offer, number: u32) -> Offer {
    let cpu = Quantity::units(CORES);
    let memory = Quantity::bytes(MEMORY);
    let pods = Quantity::units(PODS);
    let mut offer = model.clone();
    offer.name = format!("bargain-{number}");
    offer.base = Resources { cpu, memory, pods, ..model.base };
    offer.price.amount = Money(PRICE);
    offer
}
