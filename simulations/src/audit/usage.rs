//! Checks each node's usage sums against the auditor's own count, for every day, direction and other party.
//!
//! The auditor logs when contracts and local allocations become active and end, and never reads the nodes' meters. Both counts must
//! be equal to the millisecond, with one exception: when a node is away for long, it doesn't know exactly when it left, which leaves a
//! range for local use and for contracts that expire meanwhile. Nodes aren't checked if their clock was set back or their disk was lost.

mod receipts;

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Command, Event, Managers};
use contract::{
    ContractState, ContractView, Part,
    usage::{Day, Direction},
};
use federation::commands::OperatorCommand;
use kernel::{AllocationId, ContractId, NodeId, Resources, Span, Time};
use rear_proto::{Table, local::Side, membership::Role};

use self::receipts::{ANSWERED_WITHIN, Counted, SIGNED_WITHIN};
use super::{Checked, failed};
use crate::{
    plan::{FaultAct, NodeNo},
    world::World,
};

const DAY: u64 = 86_400_000;
/// An absence up to this length counts in full.
const SHORT_ABSENCE: Span = Span::secs(30);
/// The most that a longer absence adds to a use that doesn't last through it.
const OVERRUN: Span = Span::secs(90);

/// Millicores, bytes, GPUs and the price per month.
type Amounts = [u128; 4];
type Totals = BTreeMap<(u64, Direction, Option<NodeId>), Amounts>;
/// The id of a contract or a local allocation.
type Id = [u8; 16];

#[derive(Debug, Default)]
pub(super) struct Usage {
    logs: BTreeMap<NodeNo, Log>,
    unchecked: BTreeSet<NodeNo>,
    /// When all faults ended, unless one has struck since.
    healed: Option<Time>,
}

#[derive(Debug, Default)]
struct Log {
    /// The time of each batch with rows.
    batches: Vec<Time>,
    /// Each entry with the number of batches before it, and its time.
    entries: Vec<(usize, Time, Entry)>,
    /// When the operator last asked for receipts.
    asked: Option<Time>,
}

#[derive(Debug)]
enum Entry {
    Active(Id, Box<Use>),
    Term(Id, Time),
    Ended(Id),
    Returned { last_seen: Time },
}

#[derive(Debug)]
struct Use {
    direction: Direction,
    peer: Option<NodeId>,
    amounts: Amounts,
}

impl Usage {
    pub(super) fn record_batch(&mut self, world: &World, node: NodeNo, event: &str, batch: &Batch) {
        let Some(managers) = world.managers(node) else { return };
        let now = world.clock(node);
        let role = world.plan().nodes[node as usize].role;
        let Log { batches, entries, .. } = self.logs.entry(node).or_default();
        let mut add = |entry| entries.push((batches.len(), now, entry));
        match (event, batches.last()) {
            ("clock set", _) => _ = self.unchecked.insert(node),
            ("start" | "clock jumped", Some(&last_seen)) => add(Entry::Returned { last_seen }),
            _ => {}
        }
        for row in &batch.rows {
            let Some(&id) = row.key.first_chunk() else { continue };
            if matches!(row.table, Table::Contracts | Table::Renewals) {
                let Some(contract) =
                    managers.contract.contract(&ContractId(id)).filter(|contract| contract.state.is_live())
                else {
                    add(Entry::Ended(id));
                    continue;
                };
                if let Some(used) = contract_use(managers, role, &contract) {
                    add(Entry::Active(id, Box::new(used)));
                }
                add(Entry::Term(id, managers.contract.term_end(&contract.id).unwrap_or_default()));
            } else if row.table == Table::Allocations {
                add(match managers.rear.local_use(&AllocationId(id)) {
                    Some(resources) => Entry::Active(id, Box::new(Use::new(Direction::Own, None, &resources, 0))),
                    None => Entry::Ended(id),
                });
            }
        }
        if !batch.rows.is_empty() {
            batches.push(now);
        }
    }

    /// Forgets what has not reached a node's disk.
    pub(super) fn record_stop(&mut self, world: &World, node: NodeNo) {
        let Some(log) = self.logs.get_mut(&node) else { return };
        let stored = log.batches.len().saturating_sub(world.lost_batches(node));
        log.batches.truncate(stored);
        log.entries.truncate(log.entries.partition_point(|(batch, ..)| *batch < stored));
    }

    pub(super) fn record_event(&mut self, world: &World, node: NodeNo, event: &Event) {
        if let Event::Command { command, .. } = event
            && matches!(**command, Command::Operate(OperatorCommand::SignUsage))
        {
            self.logs.entry(node).or_default().asked = Some(world.now());
        }
    }

    pub(super) const fn record_healing(&mut self, world: &World) {
        self.healed = Some(world.now());
    }

    pub(super) fn record_fault(&mut self, act: &FaultAct) {
        self.healed = None;
        if let FaultAct::LostDisk { node, .. } = act {
            self.unchecked.insert(*node);
        }
    }

    pub(super) fn check_quiet(&self, world: &World) -> Checked {
        let mut counted = BTreeMap::new();
        for (node, log) in self.logs.iter().filter(|(node, _)| !self.unchecked.contains(node)) {
            let Some(managers) = world.managers(*node) else { continue };
            let now = world.clock(*node);
            let mut sums = Totals::new();
            for (day, account, sum) in managers.contract.usage().sums(now, Day::ALL) {
                let amounts = sum.amounts;
                let total = sums.entry((day.0, account.direction, account.peer)).or_default();
                add(total, [amounts.millicores, amounts.memory_bytes, amounts.gpus, amounts.monthly_price], 1);
            }
            let least = log.count(now, Span::ZERO);
            let most = log.count(now, OVERRUN);
            for key in sums.keys().chain(most.keys()) {
                let [least, sum, most] =
                    [&least, &sums, &most].map(|totals| totals.get(key).copied().unwrap_or_default());
                if (0..sum.len()).any(|at| !(least[at]..=most[at]).contains(&sum[at])) {
                    let detail = format!(
                        "the usage totals for {key:?} are {sum:?}, but should be between {least:?} and {most:?}"
                    );
                    return failed("usage", *node, detail);
                }
            }
            if world.misbehaving().of(*node).is_none() {
                counted.insert(*node, Counted { sums, signed_by: self.healed.map(|healed| log.signed_by(healed)) });
            }
        }
        receipts::check(world, &counted)
    }
}

impl Log {
    /// Returns the time by which the node must have receipts for everything.
    fn signed_by(&self, healed: Time) -> Time {
        let changed = self.entries.last().map_or(healed, |(_, at, _)| healed.max(*at));
        self.asked.filter(|asked| *asked > changed).map_or(changed + SIGNED_WITHIN, |asked| asked + ANSWERED_WITHIN)
    }

    /// Adds up the log, given how much of a long absence counts for every use.
    fn count(&self, now: Time, overrun: Span) -> Totals {
        let mut totals = Totals::new();
        let mut active = BTreeMap::<Id, (&Use, Time, Time)>::new();
        for &(_, at, ref entry) in &self.entries {
            match entry {
                Entry::Active(id, used) => {
                    // One batch can release a local allocation, and take it again with another size.
                    let (before, since, _) = active.entry(*id).or_insert((used, at, Time::default()));
                    if before.amounts != used.amounts {
                        before.count(*since, at, &mut totals);
                        *before = used;
                        *since = at;
                    }
                }
                Entry::Term(id, end) => _ = active.entry(*id).and_modify(|(.., term_end)| *term_end = *end),
                Entry::Ended(id) => {
                    if let Some((used, since, _)) = active.remove(id) {
                        used.count(since, at, &mut totals);
                    }
                }
                Entry::Returned { last_seen } if at.since(*last_seen) <= SHORT_ABSENCE => {}
                Entry::Returned { last_seen } => {
                    for (used, since, term_end) in active.values_mut() {
                        used.count(*since, (*last_seen + overrun).max(*term_end).min(at), &mut totals);
                        *since = at;
                    }
                }
            }
        }
        active.into_values().for_each(|(used, since, _)| used.count(since, now, &mut totals));
        totals
    }
}

impl Use {
    fn new(direction: Direction, peer: Option<NodeId>, resources: &Resources, monthly_price: u128) -> Self {
        let Resources { cpu, memory, gpu, .. } = resources;
        let amounts = [cpu.to_millis().into(), memory.to_units().into(), gpu.to_units().into(), monthly_price];
        Self { direction, peer, amounts }
    }

    fn count(&self, Time(mut from): Time, Time(until): Time, totals: &mut Totals) {
        while from < until {
            let millis = (DAY - from % DAY).min(until - from);
            add(totals.entry((from / DAY, self.direction, self.peer)).or_default(), self.amounts, millis);
            from += millis;
        }
    }
}

fn add(total: &mut Amounts, amounts: Amounts, times: u64) {
    for (total, amount) in total.iter_mut().zip(amounts) {
        *total = total.saturating_add(amount.saturating_mul(times.into()));
    }
}

/// Returns how a contract counts, if it does.
fn contract_use(managers: &Managers, role: Role, contract: &ContractView) -> Option<Use> {
    let contracts = &managers.contract;
    let is_inner = contract.part == Part::Forwarder && !contracts.is_abroad(&contract.id);
    let (direction, peer) = match (contract.role, is_inner) {
        _ if contract.state != ContractState::Active => return None,
        (Side::Provider, false) => (Direction::Lent, contract.buyer),
        (Side::Consumer, false) if role == Role::Supernode => (Direction::Borrowed, contract.seller),
        (Side::Consumer, false) => (Direction::Borrowed, contracts.provider(&contract.id)?),
        (Side::Consumer, true) if !contracts.is_abroad(&contracts.joined_with(&contract.id)?) => {
            (Direction::Relayed, contract.seller)
        }
        (Side::Provider | Side::Consumer, true) => return None,
    };
    let price = u128::from(contract.price.amount.0) * 30 * 86_400 / u128::from(contract.price.period.seconds());
    Some(Use::new(direction, Some(peer), &contract.partition, price))
}
