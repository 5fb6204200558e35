//! Checks after each event: those of the auditor, and some that are affordable only in small worlds. Also records
//! responses for the tests.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use agent::{CommandResponse, Event, Output, invariants::Grants};
use kernel::{Key, NodeId, Resource, Span, Ticket, Time};
use rear_proto::{Refusal, Request, Response, local::Side};
use simulations::{
    audit::{Auditor, memory::check_memory},
    observe::{Observer, WorldEvent},
    outcome::Violation,
    plan::{FaultAct, NodeNo},
    scenario::Scenario,
    world::World as Engine,
};

use super::{World, parties::Parties};

/// A node's memory is compared with its disk after every 16th batch with rows.
const MEMORY_EVERY: u64 = 16;
/// The longest time between two comparisons of all parties.
const CHECK_INTERVAL: Span = Span::millis(100);
/// From this number of nodes on, parties are not compared after each change, which would take too long.
const MANY_NODES: NodeNo = 16;
/// The time between two comparisons in such worlds; it is far shorter than a lease.
const LARGE_INTERVAL: Span = Span::secs(1);

/// The checks and records of a world.
pub(crate) struct WatchState {
    auditor: Auditor,
    grants: BTreeMap<NodeNo, Grants>,
    parties: Parties,
    /// The time of the next comparison of all parties, if nothing changes before.
    next_look: Time,
    /// Whether a node has changed since the last comparison.
    has_changed: bool,
    /// The lying node.
    pub(super) liar: Option<NodeNo>,
    /// The nodes whose agents have handled an event since the last step, each with whether it stored rows.
    pub(super) settled: Vec<(NodeNo, bool)>,
    batches: u64,
    pub(super) responses: BTreeMap<(NodeNo, Ticket), Result<CommandResponse, Refusal>>,
    /// The order of each RELEASE request, and the time of the request.
    releases: BTreeMap<(NodeNo, Ticket), ((NodeId, Key), Time)>,
    pending_lists: BTreeSet<(NodeNo, Ticket)>,
    pub(super) lists: Vec<NodeNo>,
    pub(super) seen: BTreeMap<&'static str, u64>,
    /// Delivered messages, if they are to be repeated.
    pub(super) delivered: Option<Vec<(NodeNo, Time, Event)>>,
    /// The responses to requests, if they are to be compared.
    pub(super) sent_responses: BTreeMap<(NodeNo, Ticket), String>,
    /// The responses that nodes have received since the last step, if some are to be delivered twice.
    pub(super) received: Option<Vec<(NodeNo, Event)>>,
}

impl WatchState {
    pub(super) fn new(scenario: &Scenario, nodes: usize) -> Self {
        Self {
            auditor: Auditor::new(scenario, nodes),
            grants: BTreeMap::new(),
            parties: Parties::default(),
            next_look: Time::default(),
            has_changed: false,
            liar: None,
            settled: Vec::new(),
            batches: 0,
            responses: BTreeMap::new(),
            releases: BTreeMap::new(),
            pending_lists: BTreeSet::new(),
            lists: Vec::new(),
            seen: BTreeMap::new(),
            delivered: None,
            sent_responses: BTreeMap::new(),
            received: None,
        }
    }

    fn count(&mut self, what: &'static str) {
        *self.seen.entry(what).or_default() += 1;
    }

    /// Records an output that leaves a node, and checks releases.
    fn record_output(&mut self, world: &Engine, node: NodeNo, output: &Output) -> Result<(), String> {
        let (ticket, response) = match output {
            Output::Reply { ticket, response } => (*ticket, response),
            Output::Respond { ticket, result } => {
                self.responses.insert((node, *ticket), result.clone());
                return Ok(());
            }
            _ => return Ok(()),
        };
        let released = self.releases.remove(&(node, ticket));
        let was_listed = self.pending_lists.remove(&(node, ticket));
        match &response.answer {
            Response::Contract(_) => self.count("contracts"),
            Response::Reserved(_) => self.count("holds"),
            Response::Renewed(_) => self.count("renewals"),
            Response::Refused(refusal) => self.count(refusal.code().name()),
            Response::Flavours(_) | Response::Published(_) if was_listed => self.lists.push(node),
            Response::Released if released.is_some_and(|(order, asked)| is_allocated(world, node, order, asked)) => {
                return Err("a release was confirmed before its capacity was released".to_owned());
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks a node after an event that changed it.
    fn check_node(&mut self, world: &Engine, node: NodeNo) -> Result<(), String> {
        let Some(managers) = world.managers(node) else { return Ok(()) };
        self.grants.entry(node).or_default().check(managers).map_err(|violation| violation.to_string())?;
        // Offers never shrink in these worlds, so nothing may be oversold, even by contracts from before a restart.
        for book in managers.rear.books() {
            if let Some(exceeded) =
                Resource::ALL.into_iter().find(|resource| book.taken.of(*resource) > book.base.of(*resource))
            {
                return Err(format!("{exceeded} is oversold: {} allocated of {}", book.taken, book.base));
            }
        }
        let living: BTreeSet<_> = managers.rear.living().map(|allocation| allocation.id).collect();
        match world.instances(node).find(|instance| !living.contains(&instance.allocation)) {
            None => Ok(()),
            Some(instance) => Err(format!("{instance} still runs, but its capacity was released")),
        }
    }

    fn handle_event(&mut self, world: &Engine, world_event: &WorldEvent<'_>) -> Result<(), (NodeNo, String)> {
        match world_event {
            WorldEvent::Coming { node, event } => {
                let has_responses = matches!(
                    event,
                    Event::Request { .. }
                        | Event::Response { .. }
                        | Event::ContractRequest { .. }
                        | Event::ContractResponse { .. }
                );
                let is_answer = matches!(event, Event::Response { .. } | Event::ContractResponse { .. });
                if let Some(responses) = self.received.as_mut().filter(|_| is_answer) {
                    responses.push((*node, (*event).clone()));
                }
                if let Some(delivered) = self.delivered.as_mut().filter(|_| has_responses) {
                    delivered.push((*node, world.now(), (*event).clone()));
                }
            }
            WorldEvent::Settled { node, batch, .. } => {
                let has_rows = !batch.rows.is_empty();
                self.settled.push((*node, has_rows));
                self.has_changed |= has_rows || batch.outputs.iter().any(|output| matches!(output, Output::Changed(_)));
                if self.delivered.is_some() {
                    super::repeats::record_responses(&mut self.sent_responses, *node, &batch.outputs);
                }
                if has_rows || !batch.outputs.is_empty() {
                    self.check_node(world, *node).map_err(|what| (*node, what))?;
                }
            }
            WorldEvent::Request { node, ticket, request, .. } => match request {
                Request::Release(release) => {
                    self.releases.insert((*node, *ticket), ((release.buyer, release.key), world.now()));
                }
                Request::List(_) => {
                    self.pending_lists.insert((*node, *ticket));
                }
                _ => {}
            },
            WorldEvent::Left { node, output } => {
                self.record_output(world, *node, output).map_err(|what| (*node, what))?
            }
            WorldEvent::Born { .. } => self.parties.record_restart(),
            WorldEvent::Died { node } => {
                self.grants.remove(node);
            }
            WorldEvent::Struck(FaultAct::Skew { node, .. }) => self.parties.jumped(*node),
            _ => {}
        }
        Ok(())
    }
}

/// The observer that fills [`WatchState`].
pub(super) struct WorldObserver(pub(super) Rc<RefCell<WatchState>>);

impl Observer for WorldObserver {
    fn see(&mut self, world: &Engine, event: &WorldEvent<'_>) -> Option<Violation> {
        let mut watch_state = self.0.borrow_mut();
        // A lying node sends different orders under one key.
        let lies = matches!(event, WorldEvent::Request { from, request: Request::Reserve(_), .. } if watch_state.liar == Some(*from));
        let audited = if lies { None } else { watch_state.auditor.see(world, event) };
        audited.or_else(|| {
            let (node, what) = watch_state.handle_event(world, event).err()?;
            Some(world.violation("watch", Some(node), what))
        })
    }
}

/// Returns whether the capacity of a released contract is still allocated, though the time limit for that has not
/// passed.
fn is_allocated(world: &Engine, node: NodeNo, order: (NodeId, Key), asked: Time) -> bool {
    let Some(managers) = world.managers(node) else { return false };
    let mut sold = managers.contract.contracts();
    let contract = sold
        .find(|contract| (contract.buyer, contract.key) == order && contract.role == Side::Provider)
        .map(|contract| contract.id);
    let taken = contract.is_some() && managers.rear.living().any(|allocation| allocation.contract == contract);
    let config = &world.plan().domains[world.domain(node) as usize].config.contract;
    taken && world.now().since(asked) < config.capacity_back_within
}

impl World {
    /// Compares the memory of some changed nodes with their disks.
    pub(super) fn check_memory_now_and_then(&self, settled: &[(NodeNo, bool)]) {
        for (node, _) in settled.iter().filter(|(_, has_rows)| *has_rows) {
            let batches = {
                let mut watch_state = self.watch_state.borrow_mut();
                watch_state.batches += 1;
                watch_state.batches
            };
            if batches.is_multiple_of(MEMORY_EVERY) {
                self.check_memory(*node);
            }
        }
    }

    /// Compares a node's memory with its disk, including pending rows.
    pub(super) fn check_memory(&self, node: NodeNo) {
        if let Err(what) = check_memory(self, node) {
            self.fail(format!("{}: {what}", self.name(node)));
        }
    }

    /// Compares all nodes, if one has changed or the time for it has come.
    pub(super) fn check_parties(&self) {
        let mut watch_state = self.watch_state.borrow_mut();
        let now = self.now();
        let is_large = self.count() >= MANY_NODES;
        let has_changed = std::mem::take(&mut watch_state.has_changed);
        if now < watch_state.next_look && (is_large || !has_changed) {
            return;
        }
        watch_state.next_look = now + if is_large { LARGE_INTERVAL } else { CHECK_INTERVAL };
        let liar = watch_state.liar;
        if let Err(what) = watch_state.parties.check(self, liar) {
            self.fail(what);
        }
    }
}
