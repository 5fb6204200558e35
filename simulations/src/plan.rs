//! Plans: lists of nodes, arrivals and acts (faults), each with its time, made from a scenario and a seed before the
//! run.
//!
//! The simulator, the stack and real processes all run the same plan. A search can leave parts of it out to find the
//! smallest run that still fails: intents and acts keep their numbers from the whole plan.
//!
//! ```text
//! seed ─┬─► each domain, each node ─► its offers                    (plan/nodes.rs)
//!       ├─► each load ─► time, place and size of intents            (plan/arrivals.rs)
//!       └─► each fault ─► time and nodes concerned                  (plan/acts.rs)
//! ```
//! Each part has its own random generator, so a change of one part leaves the others as they are.

mod acts;
mod arrivals;
mod full_plan;
mod nodes;
mod tasks;
mod trim;

use kernel::{Resources, Rng, Span};
use rear::offer::Offer;
use rear_proto::membership::Role;

use crate::scenario::{LinkSpec, Placement, Program, Range, Scenario};

pub use arrivals::COMPONENT;
pub(crate) use arrivals::ends_by_itself;
pub use nodes::machine;
pub(crate) use tasks::TaskProgram;

/// A node of a plan: its index in [`Plan::nodes`].
pub type NodeNo = u32;
/// A domain of a plan: its index in [`Plan::domains`].
pub type DomainNo = u32;

/// The plan of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The domains.
    pub domains: Vec<DomainPlan>,
    /// The nodes, grouped by domain; in each domain supernodes come first, then catalogues, then ordinary nodes.
    pub nodes: Vec<NodePlan>,
    /// Pairs of partner domains, the lower number first.
    pub partners: Vec<(DomainNo, DomainNo)>,
    /// The intents, by time.
    pub arrivals: Vec<Arrival>,
    /// The faults, by time.
    pub acts: Vec<PlannedAct>,
    /// The time during which intents arrive and faults strike.
    pub length: Span,
}

/// A domain.
#[derive(Debug, Clone)]
pub struct DomainPlan {
    /// Its name.
    pub name: String,
    /// The settings of its nodes.
    pub config: agent::Config,
}

/// A node.
#[derive(Debug, Clone)]
pub struct NodePlan {
    /// Its name: `alpha-2/s1` for a supernode, `alpha-2/k1` for a catalogue, `alpha-2/3` for an ordinary node.
    pub name: String,
    /// Its domain.
    pub domain: DomainNo,
    /// Its role.
    pub role: Role,
    /// Whether other nodes can't dial it.
    pub dials_only: bool,
    /// Its offers.
    pub offers: Vec<Offer>,
}

/// An intent that a user submits.
#[derive(Debug, Clone, PartialEq)]
pub struct Arrival {
    /// Its index in the whole plan, used by [`Trim`].
    pub number: u32,
    /// The time of submission.
    pub at: Span,
    /// The node to which it is submitted.
    pub node: NodeNo,
    /// The number of replicas.
    pub replicas: u32,
    /// Resources for each replica.
    pub need: Resources,
    /// The term of its contracts.
    pub term: Span,
    /// The time after which the user deletes it.
    pub lives: Span,
    /// The price limit for a replica, in millionths of a euro per hour.
    pub ceiling: Option<u64>,
    /// Where it may run.
    pub place: Placement,
    /// Its program.
    pub program: Program,
    /// How long it goes on without contact.
    pub away: Span,
}

/// A planned fault.
#[derive(Debug, Clone, PartialEq)]
pub struct PlannedAct {
    /// Its index in the whole plan, used by [`Trim`].
    pub number: u32,
    /// The time at which it strikes.
    pub at: Span,
    /// The index of the scenario's fault from which it was drawn.
    pub fault: usize,
    /// The fault itself.
    pub act: FaultAct,
}

/// A fault or an operator's action, with the nodes concerned. A fault with a duration ends by itself.
#[derive(Debug, Clone, PartialEq)]
pub enum FaultAct {
    /// Cuts these nodes off from all others for a while; messages across the cut are lost.
    Partition {
        /// The nodes on one side.
        side: Vec<NodeNo>,
        /// Duration.
        lasts: Span,
    },
    /// Cuts these nodes off for a while; messages across the cut arrive when it ends.
    Hold {
        /// The nodes on one side.
        side: Vec<NodeNo>,
        /// Duration.
        lasts: Span,
    },
    /// Changes the links from and to these nodes for a while.
    Line {
        /// The nodes.
        nodes: Vec<NodeNo>,
        /// The properties of the links.
        line: LinkSpec,
        /// Duration.
        lasts: Span,
    },
    /// Crashes a node, which loses some or all of its unsynced batches. It restarts after a while.
    Crash {
        /// The node.
        node: NodeNo,
        /// Time until the restart.
        back_after: Span,
    },
    /// Stops a node in order, with everything synced, and restarts it at once.
    Bounce {
        /// The node.
        node: NodeNo,
    },
    /// Stops a node in order, and restarts it after a while; never, if that is after the end of the run.
    Leave {
        /// The node.
        node: NodeNo,
        /// Time until the restart.
        back_after: Span,
    },
    /// Suspends a node for a while: it and its workloads stand still, and messages to it are lost.
    Sleep {
        /// The node.
        node: NodeNo,
        /// Duration.
        lasts: Span,
    },
    /// Restarts a node that has left for good.
    Return {
        /// The node.
        node: NodeNo,
    },
    /// Sets a node's clock wrong for a while.
    Skew {
        /// The node.
        node: NodeNo,
        /// Milliseconds by which the clock is ahead; negative if it is behind.
        ahead: i64,
        /// Duration.
        lasts: Span,
    },
    /// Leaves a node's disk without room for promises for a while.
    FullDisk {
        /// The node.
        node: NodeNo,
        /// Duration.
        lasts: Span,
    },
    /// Slows down the syncs of a node's disk for a while.
    SlowDisk {
        /// The node.
        node: NodeNo,
        /// Duration of a sync.
        sync: Range<Span>,
        /// Duration.
        lasts: Span,
    },
    /// Crashes a node and deletes all its rows but its membership, or restores its backup if it has one.
    LostDisk {
        /// The node.
        node: NodeNo,
        /// Time until the restart.
        back_after: Span,
    },
    /// Makes a node send false responses for a while.
    Lie {
        /// The node.
        node: NodeNo,
        /// The percentage of responses that are false.
        percent: u64,
        /// Duration.
        lasts: Span,
    },
    /// Restarts a node with the next version of the program.
    Upgrade {
        /// The node.
        node: NodeNo,
    },
    /// Changes a node's prices to a percentage of the original ones.
    Reprice {
        /// The node.
        node: NodeNo,
        /// The percentage.
        percent: u64,
    },
    /// Withdraws a node's offers for a while.
    Withdraw {
        /// The node.
        node: NodeNo,
        /// Duration.
        lasts: Span,
    },
    /// Removes a node from its domain for good, by a command of the operator; retries while the issuer is down.
    Remove {
        /// The node.
        node: NodeNo,
    },
    /// Runs an operator's command about zones or partners that is possible at that moment.
    Deal {
        /// The node: the first supernode of a domain.
        node: NodeNo,
        /// The random number that determines the command.
        drawn: u64,
    },
    /// Proposes something to the domains of a federation, or proposes to found one.
    Propose {
        /// The node: the first supernode of a domain.
        node: NodeNo,
        /// The random number that determines the proposal.
        drawn: u64,
        /// The voting period.
        lasts: Span,
    },
    /// Publishes a revision in a domain's library, and shares it with the partners, which subscribe to it.
    Publish {
        /// The node: the first supernode of a domain.
        node: NodeNo,
        /// The random number that names the revision.
        drawn: u64,
    },
    /// Makes a domain's partner that uses HTTP unreachable for a while; the first such act adds the partner.
    HttpOutage {
        /// The node: the first supernode of a domain.
        node: NodeNo,
        /// Duration.
        lasts: Span,
    },
}

/// The parts of a scenario that a run leaves out, because a search found that they don't matter.
///
/// Acts and arrivals keep their numbers from the whole plan, [`PlannedAct::number`] and [`Arrival::number`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trim {
    /// The most nodes in total. Each domain shrinks in proportion; if that is not enough, there are fewer domains of
    /// each kind. One domain of each kind remains, with a supernode and two nodes if it has them. Intents submitted to
    /// omitted nodes, and faults drawn for them alone, are omitted too.
    pub nodes: Option<u32>,
    /// The length of the run.
    pub length: Option<Span>,
    /// The acts to keep; all if `None`.
    pub acts: Option<Vec<u32>>,
    /// The intents to keep; all if `None`.
    pub arrivals: Option<Vec<u32>>,
}

/// The reason why a scenario can't be planned.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PlanError(pub String);

impl Plan {
    /// Creates the plan of a scenario with a seed.
    ///
    /// # Errors
    /// Fails if the scenario asks for something impossible, such as a node that it does not create.
    pub fn new(scenario: &Scenario, seed: u64, trim: &Trim) -> Result<Self, PlanError> {
        scenario.check().map_err(|invalid| PlanError(invalid.to_string()))?;
        let mut rng = Rng::from_number(seed);
        let nodes = rng.fork();
        let partners = rng.fork();
        let load = rng.fork();
        let faults = rng.fork();
        let whole = full_plan::full_plan(scenario);
        let kept = trim::keep(scenario, &whole, trim.nodes);
        let length = trim.length.map_or(scenario.length, |length| length.min(scenario.length));
        let arrivals = arrivals::draw(scenario, load, &whole);
        let acts = acts::draw(scenario, faults, &whole);
        Ok(Self {
            domains: nodes::domains(scenario, &whole, &kept),
            nodes: nodes::make(scenario, nodes, &whole, &kept),
            partners: nodes::partners(scenario, partners, &whole, &kept),
            arrivals: trim::arrivals(arrivals, &kept, length, trim),
            acts: trim::acts(acts, scenario, &whole, &kept, length, trim),
            length,
        })
    }

    /// Returns the name of a node's domain; empty if the plan does not have the node.
    pub fn domain_of(&self, node: NodeNo) -> &str {
        let node = usize::try_from(node).ok().and_then(|node| self.nodes.get(node));
        let domain = node.and_then(|node| self.domains.get(usize::try_from(node.domain).ok()?));
        domain.map_or("", |domain| &domain.name)
    }
}

#[cfg(test)]
mod tests;
