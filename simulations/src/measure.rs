//! The meter: an observer that gathers the figures for the report. It checks nothing.
//!
//! The meter sees every event, so most of them cost it next to nothing: a message adds to a few counters. It reads an
//! agent's state only when the agent has stored a row of an intent or an allocation. Its memory grows with the number
//! of nodes, and by some tens of bytes for each intent and contract, but not with the number of events.

mod accounts;
mod faults;
mod figures;
mod gauge;
mod intent_outcomes;
mod interruptions;
mod messages;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use agent::{Batch, Output};
use kernel::{AllocationId, IntentId, NodeId, Span};
use orchestrator::Phase;
use orchestrator::view::Obstacle;
use rear_proto::{Response, Table};

use self::{
    accounts::NodeAccount,
    gauge::{Gauge, MOST},
    intent_outcomes::{IntentOutcome, IntentOutcomes, Reason, Submission},
    interruptions::Interruptions,
    messages::Messages,
};
use crate::{
    observe::{Observer, WorldEvent},
    outcome::{DomainMeasures, FaultMeasures, Measures, Tally, Violation},
    plan::{NodeNo, Plan},
    world::World,
};

pub use figures::{Figures, Percentiles, jain, percentile};
pub(crate) use figures::{ratio, to_f64};

/// The number of buckets into which the time of arrivals is divided.
const BUCKETS: u64 = 120;

/// Gathers the measures of a run.
#[derive(Debug)]
pub struct Meter {
    bucket: u64,
    /// The current bucket, and the time at which the next one begins: most events need no division.
    at: usize,
    next: u64,
    counts: Vec<Counts>,
    messages: Messages,
    outcomes: IntentOutcomes,
    interruptions: Interruptions,
    to_running: Vec<Vec<u32>>,
    prices: Vec<Vec<u32>>,
    answers_refused: BTreeMap<&'static str, u64>,
    /// An intent that was submitted to an agent which has not accepted or refused it yet.
    pending_submission: Option<(NodeNo, IntentId)>,
    accounts: Vec<NodeAccount>,
    /// The live virtual nodes whose price was counted, so that each counts once.
    priced: BTreeSet<AllocationId>,
    base: Gauge,
    taken: Gauge,
    contracts: Gauge,
    up: Gauge,
    domains: Vec<Domain>,
    faults: Vec<FaultMeasures>,
}

/// The counts of a bucket.
#[derive(Debug, Clone, Copy, Default)]
struct Counts {
    messages: u64,
    bytes: u64,
    lists: u64,
    submitted: u64,
    ran: u64,
    refused: u64,
    failed: u64,
    interruptions: u64,
}

/// The measures of a domain.
#[derive(Debug)]
struct Domain {
    sold: Gauge,
    bought: Gauge,
    intents: u64,
    ran: u64,
}

impl Meter {
    /// Creates a meter for the run of a plan.
    pub fn new(plan: &Plan) -> Self {
        let bucket = plan.length.0.div_ceil(BUCKETS).max(1);
        let gauge = || Gauge::new(bucket);
        let domain = |_: &_| Domain { sold: gauge(), bought: gauge(), intents: 0, ran: 0 };
        Self {
            bucket,
            at: 0,
            next: bucket,
            counts: vec![Counts::default()],
            messages: Messages::default(),
            outcomes: IntentOutcomes::default(),
            interruptions: Interruptions::new(bucket),
            to_running: Vec::new(),
            prices: Vec::new(),
            answers_refused: BTreeMap::new(),
            pending_submission: None,
            accounts: vec![NodeAccount::default(); plan.nodes.len()],
            priced: BTreeSet::new(),
            base: gauge(),
            taken: gauge(),
            contracts: gauge(),
            up: gauge(),
            domains: plan.domains.iter().map(domain).collect(),
            faults: Vec::new(),
        }
    }

    /// Returns the tally of intents and all measures at the end of the run, and resets the meter.
    pub fn finish(&mut self, world: &World) -> (Tally, Measures) {
        let empty = Self::new(world.plan());
        std::mem::replace(self, empty).into_measures(world)
    }

    fn into_measures(mut self, world: &World) -> (Tally, Measures) {
        let now = world.age().0;
        let plan = world.plan();
        for submission in self.outcomes.close() {
            self.count_outcome(IntentOutcome::Failed, submission);
        }
        let buckets = self.counts.len();
        let base = self.base.means(now);
        let taken = self.taken.means(now);
        let share = |(taken, base): (f64, f64)| if base > 0.0 { taken / base } else { 0.0 };
        let utilisation: Vec<f64> = taken.into_iter().zip(base).map(share).collect();
        let count = |of: fn(&Counts) -> u64| self.counts.iter().map(|counts| to_f64(of(counts))).collect::<Vec<_>>();
        let series = [
            ("came", count(|counts| counts.submitted)),
            ("ran", count(|counts| counts.ran)),
            ("refused", count(|counts| counts.refused)),
            ("failed", count(|counts| counts.failed)),
            ("interruptions", count(|counts| counts.interruptions)),
            ("interrupted", self.interruptions.gauge.means(now)),
            ("messages", count(|counts| counts.messages)),
            ("bytes", count(|counts| counts.bytes)),
            ("lists", count(|counts| counts.lists)),
            ("utilisation", utilisation),
            ("contracts", self.contracts.means(now)),
            ("nodesUp", self.up.means(now)),
        ];
        let mut domains: Vec<DomainMeasures> = Vec::with_capacity(self.domains.len());
        for (domain, of) in self.domains.iter_mut().zip(&plan.domains) {
            let sold = domain.sold.seconds(now) / 1000.0;
            let bought = domain.bought.seconds(now) / 1000.0;
            let intents = domain.intents;
            let ran = domain.ran;
            let name = of.name.clone();
            domains.push(DomainMeasures { name, nodes: 0, sold, bought, intents, ran });
        }
        for node in &plan.nodes {
            if let Some(domain) = domains.get_mut(node.domain as usize) {
                domain.nodes += 1;
            }
        }
        self.to_running.resize(buckets, Vec::new());
        self.prices.resize(buckets, Vec::new());
        let answers_refused = self.answers_refused.into_iter().map(|(name, count)| (name.to_owned(), count)).collect();
        let measures = Measures {
            bucket: Span(self.bucket),
            length: plan.length,
            series: series.into_iter().map(|(name, values)| (name.to_owned(), values)).collect(),
            to_running: self.to_running,
            refusals: self.outcomes.reasons(),
            answers_refused,
            messages: self.messages.by_name(),
            domains,
            prices: self.prices,
            bytes_per_node: 0,
            partners: world.partner_pairs(),
            decided: decided(world),
            faults: self.faults,
            misbehaviour: None,
        };
        (self.outcomes.tally(), measures)
    }

    /// Moves on to the bucket of the given time.
    fn advance(&mut self, now: u64) {
        if now >= self.next && self.at + 1 < MOST {
            self.at = self.bucket_of(now);
            self.next = (self.at as u64 + 1).saturating_mul(self.bucket);
            self.counts.resize(self.at + 1, Counts::default());
        }
    }

    fn bucket_of(&self, at: u64) -> usize {
        usize::try_from(at / self.bucket).unwrap_or(MOST).min(MOST - 1)
    }

    fn sent(&mut self, what: &'static str, bytes: u32) {
        let is_list = self.messages.add(what, bytes);
        let counts = &mut self.counts[self.at];
        counts.messages += 1;
        counts.bytes += u64::from(bytes);
        counts.lists += u64::from(is_list);
    }

    // -- intents ----------------------------------------------------------------------------------------

    fn submitted(&mut self, world: &World, node: NodeNo, arrival: u32, intent: IntentId, taken: bool) {
        let domain = world.plan().nodes.get(node as usize).map_or(0, |node| node.domain);
        if self.outcomes.record_submission(arrival, intent, Submission { at: world.age().0, domain }) {
            self.counts[self.at].submitted += 1;
            if let Some(domain) = self.domains.get_mut(domain as usize) {
                domain.intents += 1;
            }
        }
        if taken {
            self.pending_submission = Some((node, intent));
        } else {
            self.ended(&intent, Reason::Down);
        }
    }

    /// Counts a submitted intent as refused if the agent did not accept it.
    fn handle_refusal(&mut self, world: &World, node: NodeNo, intent: IntentId, batch: &Batch) {
        self.pending_submission = None;
        let taken = world.managers(node).is_some_and(|managers| managers.orchestrator.phase(&intent).is_some());
        let refusal = batch.outputs.iter().find_map(|output| match output {
            Output::Respond { result: Err(refusal), .. } => Some(refusal.code()),
            _ => None,
        });
        if let Some(code) = refusal.filter(|_| !taken) {
            self.ended(&intent, Reason::Refused(code));
        }
    }

    /// Checks the progress of an intent after an agent has stored a row of it.
    fn update_intent(&mut self, world: &World, node: NodeNo, intent: &IntentId) {
        if !self.outcomes.is_open(intent) {
            return;
        }
        let Some(orchestrator) = world.managers(node).map(|managers| &managers.orchestrator) else { return };
        let Some((times, _)) = orchestrator.times(intent) else { return };
        // An intent with schedules alone counts from the start of its first run.
        if times.running.is_some() || orchestrator.schedules(*intent).iter().any(|schedule| !schedule.runs.is_empty()) {
            if let Some(submission) = self.outcomes.ran(intent) {
                self.count_outcome(IntentOutcome::Ran, submission);
                let took = u32::try_from(world.age().0.saturating_sub(submission.at)).unwrap_or(u32::MAX);
                let at = self.bucket_of(submission.at);
                push_value(&mut self.to_running, at, took);
            }
        } else if orchestrator.phase(intent) == Some(Phase::Failed) {
            self.ended(intent, Reason::of(orchestrator.obstacle(intent)));
        }
    }

    fn ended(&mut self, intent: &IntentId, reason: Reason) {
        if let Some((outcome, submission)) = self.outcomes.ended(intent, reason) {
            self.count_outcome(outcome, submission);
        }
    }

    /// Counts the outcome of an intent in the bucket and domain of its submission.
    fn count_outcome(&mut self, outcome: IntentOutcome, submission: Submission) {
        let at = self.bucket_of(submission.at);
        let counts = &mut self.counts[at];
        match outcome {
            IntentOutcome::Ran => counts.ran += 1,
            IntentOutcome::Refused => counts.refused += 1,
            IntentOutcome::Failed => counts.failed += 1,
        }
        if let Some(domain) = self.domains.get_mut(submission.domain as usize).filter(|_| outcome == IntentOutcome::Ran)
        {
            domain.ran += 1;
        }
    }

    // -- capacity ---------------------------------------------------------------------------------------

    /// Reads a node's accounts again after a possible change.
    fn update_account(&mut self, world: &World, node: NodeNo) {
        let now = world.age().0;
        let domain = world.domain(node);
        let is_foreign = |other: &NodeId| world.index(other).is_some_and(|other| world.domain(other) != domain);
        let account = world.managers(node).map(|managers| NodeAccount::of(managers, is_foreign)).unwrap_or_default();
        let Some(before) = self.accounts.get_mut(node as usize) else { return };
        let before = std::mem::replace(before, account);
        self.base.add(now, account.base - before.base);
        self.taken.add(now, account.taken - before.taken);
        self.contracts.add(now, account.contracts - before.contracts);
        if let Some(domain) = self.domains.get_mut(domain as usize) {
            domain.sold.add(now, account.sold - before.sold);
            domain.bought.add(now, account.bought - before.bought);
        }
    }

    /// Records the price of a virtual node when it first has a contract.
    fn record_price(&mut self, world: &World, node: NodeNo, allocation: AllocationId) {
        let Some(managers) = world.managers(node) else { return };
        let found = managers.rear.living().find(|candidate| candidate.id == allocation && candidate.contract.is_some());
        if let Some(price) = found.and_then(accounts::price)
            && self.priced.insert(allocation)
        {
            push_value(&mut self.prices, self.at, price);
        }
    }

    // -- batches ----------------------------------------------------------------------------------------

    fn settled(&mut self, world: &World, node: NodeNo, batch: &Batch) {
        if let Some((_, intent)) = self.pending_submission.filter(|(at, _)| *at == node) {
            self.handle_refusal(world, node, intent, batch);
        }
        let now = world.age().0;
        let managers = world.managers(node);
        self.interruptions.end(now, node, managers);
        let mut accounts = false;
        for row in &batch.rows {
            match row.table {
                Table::Intents => {
                    if let Ok(id) = row.key.as_slice().try_into() {
                        self.update_intent(world, node, &IntentId(id));
                        let has_begun = managers
                            .is_some_and(|managers| self.interruptions.begin(now, node, managers, IntentId(id)));
                        self.counts[self.at].interruptions += u64::from(has_begun);
                    }
                }
                Table::Allocations => {
                    accounts = true;
                    let Ok(id) = row.key.as_slice().try_into().map(AllocationId) else { continue };
                    match row.value {
                        Some(_) => self.record_price(world, node, id),
                        None => drop(self.priced.remove(&id)),
                    }
                }
                Table::Flavours => accounts = true,
                Table::Starts
                | Table::Ratings
                | Table::Candidates
                | Table::Reservations
                | Table::Contracts
                | Table::Renewals
                | Table::Keys
                | Table::Peerings
                | Table::Workloads
                | Table::Membership
                | Table::Members
                | Table::Tokens
                | Table::Partners
                | Table::Interconnect
                | Table::Governance
                | Table::Subscriptions
                | Table::Ended
                | Table::Library
                | Table::Tasks => {}
            }
        }
        if accounts {
            self.update_account(world, node);
        }
    }
}

/// Returns the number of decided proposals, as counted by the node that knows the most.
fn decided(world: &World) -> u32 {
    let governances = (0..world.count()).filter_map(|node| world.governance(node));
    let known = governances
        .map(|governance| governance.federations().map(|(id, _)| governance.record(&id).len()).sum::<usize>());
    known.max().and_then(|most| u32::try_from(most).ok()).unwrap_or(0)
}

impl Observer for Meter {
    fn see(&mut self, world: &World, event: &WorldEvent<'_>) -> Option<Violation> {
        let now = world.age().0;
        self.advance(now);
        // Messages before the plan begins, while nodes first connect, are not a cost of intents.
        let has_begun = world.now() >= world.begun();
        match event {
            WorldEvent::Sent { what, bytes, .. } if has_begun => self.sent(what, *bytes),
            WorldEvent::Settled { node, batch, .. } => self.settled(world, *node, batch),
            WorldEvent::Left { output: Output::Reply { response, .. }, .. } if has_begun => {
                if let Response::Refused(refusal) = &response.answer {
                    *self.answers_refused.entry(refusal.code().name()).or_default() += 1;
                }
            }
            WorldEvent::Submitted { node, arrival, intent, taken } => {
                self.submitted(world, *node, *arrival, *intent, *taken);
            }
            WorldEvent::Deleted { node, intent } => self.ended(intent, reason_of_deleted(world, *node, intent)),
            WorldEvent::Born { node, .. } => {
                self.up.add(now, 1);
                self.update_account(world, *node);
            }
            WorldEvent::Died { node } => {
                self.up.add(now, -1);
                self.interruptions.end(now, *node, None);
                self.update_account(world, *node);
                self.pending_submission = self.pending_submission.filter(|(at, _)| at != node);
            }
            WorldEvent::Struck(act) => faults::add(&mut self.faults, world, act),
            WorldEvent::Sent { .. }
            | WorldEvent::Coming { .. }
            | WorldEvent::Request { .. }
            | WorldEvent::Left { .. }
            | WorldEvent::Healed
            | WorldEvent::Over => {}
        }
        None
    }
}

/// A shared meter, so that the caller can read it after the world has used it.
impl Observer for Rc<RefCell<Meter>> {
    fn see(&mut self, world: &World, event: &WorldEvent<'_>) -> Option<Violation> {
        self.borrow_mut().see(world, event)
    }
}

/// Adds a value to a bucket, and creates the bucket if necessary.
fn push_value(buckets: &mut Vec<Vec<u32>>, at: usize, value: u32) {
    if at >= buckets.len() {
        buckets.resize(at + 1, Vec::new());
    }
    buckets[at].push(value);
}

/// Returns why a deleted intent has not run: the refusal after which it waits for capacity, or else the deletion.
fn reason_of_deleted(world: &World, node: NodeNo, intent: &IntentId) -> Reason {
    let orchestrator = world.managers(node).map(|managers| &managers.orchestrator);
    match orchestrator.and_then(|orchestrator| orchestrator.obstacle(intent)) {
        Some(Obstacle::Refused(code)) => Reason::Refused(code),
        Some(Obstacle::Lost) | None => Reason::Deleted,
    }
}

#[cfg(test)]
mod tests;
