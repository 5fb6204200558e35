//! The auditor: an observer that sees every event and checks the invariants, each when the check is possible.
//!
//! | invariant | file | when |
//! |---|---|---|
//! | 1 no grant exceeds the free capacity; 9 no query visits a node twice | here | after each event that touched it |
//! | rows are stored before promises leave; one order per key, one promise per order | `promises.rs` | on each decision or output |
//! | a full disk makes no promises; promises are kept for their whole time, unless nobody uses them | `promises.rs` | the same |
//! | 2, 4 both parties agree, or both end within a lease | `parties.rs` | on changed contracts, and each second on live ones |
//! | 5 outputs to other domains contain only data that they may see | `borders.rs` | on each output |
//! | nodes skipped in a query because of their digest have no matching offer | `digests.rs` | when a member asks its supernode |
//! | allocations match a simple reference model | `model.rs` | on changed allocations, and each second |
//! | every intent reaches a stated state, and none is forgotten | `liveness.rs` | on changes, after a crash, at its deadline |
//! | 6 no partner exceeds its quota for a zone; at the end both partners agree on zones | here, `operators.rs` | on changes, at the end |
//! | 7 all members of a federation derive the same membership | `votes.rs` | at the end |
//! | 7 all members learn of removed nodes, and have ended all contracts with them | `removals.rs` | on the news, and each second |
//! | data is deleted only at a command or after its time; nothing starts empty | `custody.rs` | on each order to a runtime, each second |
//! | nothing runs twice that must not | `once.rs` | on each order to a runtime |
//! | schedules run; subscribers and partners with HTTP get all news | `recurring.rs` | each second, at the end |
//! | each task counts once, and is stored before it is confirmed; jobs keep their limit of slots, and end | `tasks.rs` | on changes, each second |
//! | no card serves two contracts, or more tasks than fit | `gpus.rs` | after each event of a provider |
//! | guests get their notice and are gone at its end; a closed machine takes none | `notices.rs` | after each event of a provider, each second |
//! | just enough guests leave for a standby order, which gets their room or lapses; borrowers take turns | `standbys.rs` | the same |
//! | no intent passes one with the same need | `line.rs` | when an intent gets its first place |
//! | honest nodes keep no more for a misbehaving one than its allowance | `victims.rs` | each second, at the end |
//! | 3 nothing is reserved; 4 both parties have a contract, or neither | `quiet.rs` | at the end |
//! | usage sums equal the auditor's own count; receipts verify, and cover no more and no less | `usage.rs` | at the end |
//! | a pool's members become partners, and only they use what is lent | `pool.rs` | on changes, each second, at the end |
//! | an agent's state matches its disk | `memory.rs` | at the end |
//!
//! Only honest nodes are judged. Tests check invariant 10 (the same seed gives the same run) by running twice. Links that duplicate messages check
//! invariant 8 (a repeated message changes nothing).

mod borders;
mod custody;
mod digests;
mod gpus;
mod line;
mod liveness;
pub mod memory;
mod model;
mod notices;
mod once;
mod operators;
mod parties;
mod pool;
mod promises;
mod quiet;
mod recent;
mod recurring;
mod removals;
mod standbys;
mod tasks;
mod usage;
mod victims;
mod votes;

use std::collections::BTreeMap;

use agent::{
    Batch, Managers, Output,
    invariants::{Grants, Queries},
};
use kernel::{FlavourId, NodeId, QueryId, Span, Ticket, Time};
use rear::Account;
use rear_proto::{Request, Response, Table};

pub(crate) use self::victims::Victims;
use self::{
    borders::Borders, custody::Custody, digests::Digests, liveness::Liveness, model::Model, operators::Operators,
    parties::Parties, promises::Promises, recent::TurnTimer, removals::Removals, votes::Votes,
};
use crate::{
    observe::{Observer, WorldEvent},
    outcome::Violation,
    plan::NodeNo,
    scenario::Scenario,
    world::World,
};

/// The interval for checks of state that changes with time alone.
const SWEEP: Span = Span::secs(1);

/// A failed check: the invariant, the node, and the details.
#[derive(Debug)]
struct FailedCheck {
    what: &'static str,
    node: Option<NodeNo>,
    detail: String,
}

type Checked = Result<(), FailedCheck>;

/// Returns a failed check for a node.
fn failed(what: &'static str, node: NodeNo, detail: impl Into<String>) -> Checked {
    Err(FailedCheck { what, node: Some(node), detail: detail.into() })
}

/// The auditor.
#[derive(Debug)]
pub struct Auditor {
    nodes: Vec<NodeChecks>,
    promises: Promises,
    parties: Parties,
    custody: Custody,
    once: once::Once,
    borders: Borders,
    model: Model,
    liveness: Liveness,
    removals: Removals,
    operators: Operators,
    votes: Votes,
    schedules: recurring::Schedules,
    tasks: tasks::Tasks,
    lines: line::Lines,
    usage: usage::Usage,
    pool: pool::PoolChecks,
    /// The nodes that have terms for lending.
    providers: BTreeMap<NodeNo, (notices::Notices, standbys::Standbys)>,
    digests: Digests,
    next_sweep: Time,
    turns: TurnTimer,
}

/// The checks of a single node.
#[derive(Debug, Default)]
struct NodeChecks {
    grants: Grants,
    queries: Queries,
    /// The query and the asking node of each pending LIST request, by ticket.
    pending_lists: BTreeMap<Ticket, (QueryId, NodeId)>,
    /// The account of each flavour when it was last seen.
    books: BTreeMap<FlavourId, Account>,
}

impl NodeChecks {
    /// Checks that each changed flavour has a new epoch: other nodes keep the newest epoch, and would ignore the change
    /// otherwise.
    fn check_epochs(&mut self, node: NodeNo, managers: &Managers) -> Checked {
        for book in managers.rear.books() {
            let before = self.books.insert(book.flavour, book.clone());
            let amounts = |account: &Account| (account.base, account.taken, account.available);
            if before.is_some_and(|before| before.epoch == book.epoch && amounts(&before) != amounts(&book)) {
                let detail =
                    format!("flavour {} changed, but its version number (epoch) is still {}", book.flavour, book.epoch);
                return failed("epoch", node, detail);
            }
        }
        Ok(())
    }
}

impl Auditor {
    /// Creates an auditor for a run of a scenario with this number of nodes.
    pub fn new(scenario: &Scenario, nodes: usize) -> Self {
        Self {
            nodes: std::iter::repeat_with(NodeChecks::default).take(nodes).collect(),
            promises: Promises::default(),
            parties: Parties::default(),
            custody: Custody::default(),
            once: once::Once::new(scenario),
            borders: Borders::default(),
            model: Model::new(nodes),
            liveness: Liveness::new(scenario),
            removals: Removals::default(),
            operators: Operators::default(),
            votes: Votes::default(),
            schedules: recurring::Schedules::default(),
            tasks: tasks::Tasks::default(),
            lines: line::Lines::default(),
            usage: usage::Usage::default(),
            pool: pool::PoolChecks::default(),
            providers: BTreeMap::new(),
            digests: Digests::new(scenario),
            next_sweep: Time::default(),
            turns: TurnTimer::default(),
        }
    }

    fn check(&mut self, world: &World, event: &WorldEvent<'_>) -> Checked {
        match event {
            WorldEvent::Coming { node, .. }
            | WorldEvent::Settled { node, .. }
            | WorldEvent::Request { node, .. }
            | WorldEvent::Left { node, .. }
            | WorldEvent::Submitted { node, .. }
            | WorldEvent::Deleted { node, .. }
                if world.misbehaving().of(*node).is_some() => {}
            WorldEvent::Settled { node, event, batch } => {
                self.usage.record_batch(world, *node, event, batch);
                self.check_event(world, *node, batch)?;
                gpus::check(world, *node)?;
            }
            WorldEvent::Request { node, from, ticket, request } => {
                if let Request::List(list) = request {
                    self.nodes[*node as usize].pending_lists.insert(*ticket, (list.query, world.id(*from)));
                    self.digests.check_query(world, *node, *from, list)?;
                }
                self.promises.check_request(*node, *from, *ticket, request)?;
                self.borders.record_request(*node, *from, *ticket, world);
            }
            WorldEvent::Left { node, output } => {
                self.check_visits(*node, output)?;
                self.promises.check_output(world, *node, output)?;
                self.custody.check_output(world, *node, output)?;
                self.once.check_output(world, *node, output)?;
                self.borders.check_output(world, *node, output)?;
                self.votes.check_output(world, *node, output)?;
                self.tasks.check_output(world, *node, output)?;
                self.providers
                    .get_mut(node)
                    .map_or(Ok(()), |(notices, _)| notices.check_output(world, *node, output))?;
            }
            WorldEvent::Submitted { node, intent, taken, .. } => {
                if *taken {
                    self.liveness.record_submission(world, *node, *intent);
                }
            }
            WorldEvent::Deleted { intent, .. } => self.liveness.record_deletion(world, *intent),
            WorldEvent::Born { node, .. } => {
                self.promises.record_restart(world, *node);
                self.parties.record_restart(world, *node);
                self.borders.record_start(world, *node);
                self.model.record_start(world, *node);
                self.digests.record_start(world, *node);
                if let Some(managers) = world.managers(*node).filter(|_| world.has_lending_terms(*node)) {
                    let (notices, standbys) = self.providers.entry(*node).or_default();
                    notices.record_start(world, *node, managers);
                    *standbys = standbys::Standbys::default();
                }
                self.liveness.record_start(world, *node)?;
            }
            WorldEvent::Died { node } => {
                self.nodes[*node as usize] = NodeChecks::default();
                self.promises.record_stop(*node);
                self.parties.record_stop(*node);
                self.borders.record_stop(*node);
                self.liveness.record_stop(*node);
                self.tasks.record_stop(*node);
                self.lines.record_stop(*node);
                self.usage.record_stop(world, *node);
                self.pool.record_stop(*node);
            }
            WorldEvent::Struck(act) => {
                self.promises.record_fault(act);
                self.parties.record_fault(world, act);
                self.removals.record_fault(world, act);
                self.operators.record_fault(act);
                self.usage.record_fault(act);
                self.digests.record_fault(world, act);
            }
            WorldEvent::Over => {
                self.removals.check_quiet(world)?;
                pool::check_quiet(world)?;
                self.operators.check_quiet(world)?;
                votes::check_quiet(world)?;
                recurring::check_quiet(world)?;
                Custody::check_quiet(world)?;
                self.usage.check_quiet(world)?;
                return quiet::check(world, &self.parties, &self.model);
            }
            WorldEvent::Coming { node, event } => {
                self.custody.record_event(world, *node, event);
                self.once.record_event(*node, event);
                self.liveness.record_event(event);
                self.tasks.record_event(*node, event);
                self.lines.record_event(world, *node, event);
                self.usage.record_event(world, *node, event);
            }
            WorldEvent::Healed => self.usage.record_healing(world),
            WorldEvent::Sent { .. } => {}
        }
        if self.turns.due(world.now()) {
            self.nodes.iter_mut().for_each(|node| node.queries.turn());
            self.promises.drop_old(world.now());
            self.parties.drop_old();
        }
        if world.now() >= self.next_sweep {
            self.next_sweep = world.now() + SWEEP;
            self.promises.sweep(world)?;
            self.parties.sweep(world)?;
            self.custody.sweep(world)?;
            self.model.sweep(world)?;
            self.liveness.sweep(world)?;
            self.removals.sweep(world)?;
            self.schedules.sweep(world)?;
            self.tasks.sweep(world)?;
            self.pool.sweep(world)?;
            for (node, (notices, standbys)) in
                self.providers.iter_mut().filter(|(node, _)| world.agent(**node).is_some())
            {
                notices.sweep(world, *node)?;
                standbys.sweep(world, *node)?;
            }
        }
        Ok(())
    }

    /// Checks the node that handled an event, as far as the event changed it.
    fn check_event(&mut self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        self.promises.check_decisions(world, node, batch)?;
        self.liveness.check_batch(world, batch)?;
        self.removals.check_batch(world, node, batch)?;
        self.schedules.record_batch(world, node, batch);
        self.tasks.check_batch(world, node, batch)?;
        self.lines.check_batch(world, node, batch)?;
        self.pool.check_batch(world, node, batch)?;
        let touched = |tables: &[Table]| batch.rows.iter().any(|row| tables.contains(&row.table));
        let Some(managers) = world.managers(node) else { return Ok(()) };
        if touched(&[Table::Allocations, Table::Flavours, Table::Interconnect])
            && let Err(violation) = self.nodes[node as usize].grants.check(managers)
        {
            return failed(if violation.number == 6 { "invariant 6" } else { "invariant 1" }, node, violation.what);
        }
        if touched(&[Table::Interconnect]) {
            self.borders.record_open_zones(world, node);
        }
        if touched(&[Table::Interconnect, Table::Contracts]) {
            operators::check_accounted(world, node, managers)?;
        }
        if touched(&[Table::Allocations, Table::Flavours]) {
            self.nodes[node as usize].check_epochs(node, managers)?;
            self.digests.record_capacity(world, node);
            // A running instance keeps its capacity until it is gone.
            for instance in world.instances(node) {
                if !managers.rear.living().any(|allocation| allocation.id == instance.allocation) {
                    let detail = format!("{instance} is still running, but its capacity was released");
                    return failed("invariant 1", node, detail);
                }
            }
        }
        if let Some((notices, standbys)) = self.providers.get_mut(&node) {
            self.digests.record_capacity(world, node);
            let changes = notices.update(world, node, managers);
            notices::check_notices(world, node, managers, &changes)?;
            notices::check_closed(world, node, managers, &changes)?;
            standbys.check(world, node, &managers.rear, &changes)?;
        }
        self.parties.mark_changed(node);
        if touched(&[Table::Contracts, Table::Renewals]) {
            self.parties.check_contracts(world, node, batch)?;
            self.promises.check_ends(world, node, batch)?;
        }
        self.model.check_batch(world, node, batch)
    }

    /// Checks that no query visits a node twice.
    fn check_visits(&mut self, node: NodeNo, output: &Output) -> Checked {
        let Output::Reply { ticket, response } = output else { return Ok(()) };
        let state = &mut self.nodes[node as usize];
        let Some((query, requester)) = state.pending_lists.remove(ticket) else { return Ok(()) };
        if !matches!(response.answer, Response::Flavours(_) | Response::Published(_)) {
            return Ok(());
        }
        state.queries.answer(query, requester).or_else(|violation| failed("invariant 9", node, violation.what))
    }
}

impl Observer for Auditor {
    fn see(&mut self, world: &World, event: &WorldEvent<'_>) -> Option<Violation> {
        let FailedCheck { what, node, detail } = self.check(world, event).err()?;
        let is_honest = node.is_none_or(|node| world.misbehaving().of(node).is_none());
        is_honest.then(|| world.violation(what, node, detail))
    }
}
