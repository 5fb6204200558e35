//! Worlds that tests control: the simulator's engine and auditor, and additional checks that are affordable only in
//! small worlds.
//!
//! | file | purpose |
//! |---|---|
//! | `make.rs`, `domains.rs` | create offers, intents and settings; domains, partners and zones |
//! | `watch.rs`, `parties.rs` | additional checks after each step: of each node, and of both parties |
//! | `quiet.rs` | invariants that hold when all is quiet |
//! | `secrets.rs` | data that must not reach other domains |
//! | `outputs.rs`, `message_filter.rs` | changed outputs: jobs that end, lost grants, false messages |
//! | `repeats.rs` | repeats messages |
//! | `seeds.rs` | the seeds of a test, and the moments at which it stops a node |
//!
//! One seed gives one run. A failed check ends it; `TOMBOLO_TRACE=1` prints all events until then.

pub(crate) mod domains;
pub(crate) mod make;
pub(crate) mod message_filter;
mod outputs;
mod parties;
pub(crate) mod quiet;
mod repeats;
mod secrets;
pub(crate) mod seeds;
mod watch;

use std::{cell::RefCell, collections::BTreeMap, ops::Deref, rc::Rc};

use agent::{Command, CommandResponse, Config, Managers};
use kernel::{ContractId, IntentId, Rng, Span, Ticket, Time};
use orchestrator::Intent;
use rear::offer::Offer;
use rear_proto::{Refusal, membership::Role};
use simulations::{
    plan::{DomainPlan, FaultAct, NodeNo, NodePlan, Plan},
    scenario::{Disks, LinkSpec, Links, Range, Scenario},
    world::World as Engine,
};

use self::{
    message_filter::MessageFilter, outputs::OutputState, repeats::RepeatState, secrets::Secrets, watch::WatchState,
};

/// The length of the plan: longer than any test.
const LENGTH: Span = Span::secs(1_000_000_000);

/// The time within which a component must reach the provider.
const TRANSFER_TIMEOUT: Span = Span::secs(5);
/// Limit for the steps of a world, to detect endless loops: no test needs a tenth of them.
const MOST_STEPS: u32 = 200_000;

/// The probabilities of random faults, in a thousand, for each message or batch.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Faults {
    /// A message gets lost.
    pub(crate) lose: u64,
    /// A message is delivered twice.
    pub(crate) repeat: u64,
    /// A node crashes after a batch.
    pub(crate) crash: u64,
    /// An instance fails.
    pub(crate) fail: u64,
}

/// The way in which a node ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CrashKind {
    /// Its peers see its connections break.
    Seen,
    /// It restarts before its peers notice; messages to it are lost meanwhile.
    Unseen,
}

/// A world that a test controls.
pub(crate) struct World {
    engine: Engine,
    watch_state: Rc<RefCell<WatchState>>,
    pub(crate) outputs: Rc<RefCell<OutputState>>,
    secrets: Rc<RefCell<Option<Secrets>>>,
    pub(crate) repeats: RepeatState,
    /// The generator for the random choices of the test's faults.
    rng: Rng,
    /// The probabilities of crashes and repeated responses.
    faults: Faults,
    /// The number of channels that had failed to open because of wrong keys before the last step.
    wrong_keys: u32,
    /// The remaining number of steps.
    steps_left: u32,
    pub(crate) crashes: u32,
    /// The node that crashes, and the number of its batches until then.
    pub(crate) crash_after: Option<(NodeNo, usize)>,
    /// The node that stops until it is revived, and the number of its batches until then.
    pub(crate) kill_after: Option<(NodeNo, usize)>,
}

/// Gives read access to the engine.
impl Deref for World {
    type Target = Engine;

    fn deref(&self) -> &Engine {
        &self.engine
    }
}

impl World {
    /// Creates a world with one domain and a node for each list of offers; the first node is the issuer.
    pub(crate) fn new(seed: u64, faults: Faults, offers: Vec<Vec<Offer>>, config: &Config) -> Self {
        Self::of_one_domain(seed, faults, offers, config, false)
    }

    /// Creates a world whose agents handle their inputs in order, so that an additional message does not change the
    /// order of all others.
    pub(crate) fn in_order(seed: u64, offers: Vec<Vec<Offer>>, config: &Config) -> Self {
        Self::of_one_domain(seed, Faults::default(), offers, config, true)
    }

    fn of_one_domain(seed: u64, faults: Faults, offers: Vec<Vec<Offer>>, config: &Config, in_order: bool) -> Self {
        let domains = vec![DomainPlan { name: "world".to_owned(), config: config.clone() }];
        let node = |(number, offers)| NodePlan {
            name: format!("node-{number}"),
            domain: 0,
            role: Role::Node,
            dials_only: false,
            offers,
        };
        let nodes = offers.into_iter().enumerate().map(node).collect();
        Self::of(seed, faults, domains, nodes, in_order)
    }

    /// Creates a world with these domains and nodes, and runs it until they are connected.
    fn of(seed: u64, faults: Faults, domains: Vec<DomainPlan>, nodes: Vec<NodePlan>, in_order: bool) -> Self {
        let text = "# A world that a test drives by hand.\nlength = \"1h\"\n[[domains]]\nname = \"any\"\nnodes = 1\n";
        let mut scenario = Scenario::read("by-hand", text).unwrap();
        (scenario.links, scenario.disks) = (links(Faults::default()), disks(4));
        scenario.settings = domains[0].config.clone();
        let plan =
            Plan { domains, nodes, partners: Vec::new(), arrivals: Vec::new(), acts: Vec::new(), length: LENGTH };
        let count = plan.nodes.len();
        let mut engine = Engine::new(&scenario, plan, seed).unwrap();
        engine.set_ship_within(TRANSFER_TIMEOUT);
        if in_order {
            engine.serve_in_order();
        }
        if std::env::var_os("TOMBOLO_TRACE").is_some() {
            engine.set_reader(Box::new(|line| println!("{line}")));
        }
        let watch_state = Rc::new(RefCell::new(WatchState::new(&scenario, count)));
        let secrets = Rc::default();
        engine.add_observer(Box::new(watch::WorldObserver(Rc::clone(&watch_state))));
        engine.add_observer(Box::new(secrets::Watch(Rc::clone(&secrets))));
        let outputs = Rc::new(RefCell::new(OutputState::new(seed)));
        engine.set_output_filter(Some(Box::new(outputs::OutputHook(Rc::clone(&outputs)))));
        let rng = Rng::from_number(seed ^ 0xdecaf);
        let repeats = RepeatState::default();
        let mut world = Self {
            engine,
            watch_state,
            outputs,
            secrets,
            repeats,
            rng,
            faults: Faults::default(),
            wrong_keys: 0,
            steps_left: MOST_STEPS,
            crashes: 0,
            crash_after: None,
            kill_after: None,
        };
        let begun = world.now().until(world.begun());
        world.run(begun);
        world.set_faults(faults);
        world
    }

    /// Changes the probabilities of random faults.
    pub(crate) fn set_faults(&mut self, faults: Faults) {
        let links = links(faults);
        self.engine.set_links(links);
        if faults.lose > 0 {
            // Tells the auditor that links are bad, so that it skips checks that depend on timely messages.
            self.engine.strike_now(FaultAct::Line { nodes: Vec::new(), line: links.inside, lasts: LENGTH });
        }
        self.outputs.borrow_mut().fail = faults.fail;
        self.watch_state.borrow_mut().received = (faults.repeat > 0).then(Vec::new);
        self.faults = faults;
    }

    // -- actions ----------------------------------------------------------------------------------------

    /// Submits an intent at a node; returns the ticket.
    pub(crate) fn submit(&mut self, node: NodeNo, id: IntentId, intent: Intent) -> Ticket {
        self.command(node, Command::Submit { id, intent, contract: None })
    }

    /// Passes a command to a node; one that is down never responds.
    pub(crate) fn command(&mut self, node: NodeNo, command: Command) -> Ticket {
        let ticket = self.engine.send_command(node, command);
        self.after_step();
        ticket.unwrap_or(Ticket(u64::MAX))
    }

    /// Returns a node's response to a command.
    pub(crate) fn response(&self, node: NodeNo, ticket: Ticket) -> Option<Result<CommandResponse, Refusal>> {
        self.watch_state.borrow().responses.get(&(node, ticket)).cloned()
    }

    /// Returns all responses to commands.
    pub(crate) fn responses(&self) -> BTreeMap<(NodeNo, Ticket), Result<CommandResponse, Refusal>> {
        self.watch_state.borrow().responses.clone()
    }

    /// Runs the world for this time.
    pub(crate) fn run(&mut self, span: Span) {
        let until = self.now() + span;
        while self.step(until) {}
    }

    /// Handles the next event; returns `false` if there is none until this time.
    pub(crate) fn step(&mut self, until: Time) -> bool {
        let has_more = self.engine.run(until, 1);
        self.after_step();
        has_more
    }

    /// Crashes a node, which loses unsynced rows and restarts after a while.
    pub(crate) fn crash(&mut self, node: NodeNo, kind: CrashKind) {
        if self.managers(node).is_some() {
            self.crashes += 1;
            let wait = 10 + self.rng.below(if kind == CrashKind::Unseen { 500 } else { 3000 });
            self.engine.crash_now(node, kind == CrashKind::Seen, Some(Span::millis(wait)));
        }
    }

    /// Crashes a node until [`revive`](Self::revive); its peers see its connections break.
    pub(crate) fn kill(&mut self, node: NodeNo) {
        if self.managers(node).is_some() {
            self.crashes += 1;
            self.engine.crash_now(node, true, None);
        }
    }

    /// Restarts a node after [`kill`](Self::kill).
    pub(crate) fn revive(&mut self, node: NodeNo) {
        self.engine.restart(node);
    }

    /// Sets a node's clock; the node notices changes of more than half a minute, at its next start if it is down.
    pub(crate) fn jump(&mut self, node: NodeNo, by: Span, is_backwards: bool) {
        let by = i64::try_from(by.0).unwrap();
        let ahead = self.engine.clock_ahead(node) + if is_backwards { -by } else { by };
        self.engine.set_clock(node, ahead);
    }

    /// Sets whether a node's disk is full.
    pub(crate) fn fill_disk(&mut self, node: NodeNo, full: bool) {
        self.engine.set_full(node, full);
    }

    /// Sets the longest duration of syncs in milliseconds.
    pub(crate) fn slow_disks(&mut self, most: u64) {
        self.engine.set_disks(disks(most));
    }

    /// Cuts two nodes off from each other for a while.
    pub(crate) fn cut(&mut self, a: NodeNo, b: NodeNo, span: Span) {
        self.engine.cut_off(a, b, span);
    }

    /// Suspends a node with its workloads, and runs the world until it wakes up.
    pub(crate) fn sleep(&mut self, node: NodeNo, lasts: Span) {
        self.engine.strike_now(FaultAct::Sleep { node, lasts });
        self.run(lasts);
    }

    /// Ends all faults; from then on the nodes must recover by themselves.
    pub(crate) fn heal(&mut self) {
        self.set_faults(Faults::default());
        self.slow_disks(4);
        self.engine.end_faults_now();
    }

    /// Makes a node repeat random responses of any node now and then.
    pub(crate) fn make_liar(&mut self, node: NodeNo) {
        self.watch_state.borrow_mut().liar = Some(node);
        // From then on the auditor does not check agreement on this node's contracts.
        self.engine.strike_now(FaultAct::Lie { node, percent: 0, lasts: LENGTH });
        self.outputs.borrow_mut().liar = Some(node);
    }

    /// Sets or removes the function that changes outgoing messages.
    pub(crate) fn set_message_filter(&mut self, filter: Option<Box<dyn MessageFilter>>) {
        self.outputs.borrow_mut().message_filter = filter;
    }

    /// Returns the engine, for actions of a single test.
    pub(crate) const fn engine(&mut self) -> &mut Engine {
        &mut self.engine
    }

    // -- inspection -------------------------------------------------------------------------------------

    /// Returns the managers of a node that is up.
    #[track_caller]
    pub(crate) fn managers_of(&self, node: NodeNo) -> &Managers {
        self.managers(node).expect("the node must be up")
    }

    /// Returns the managers of all nodes, which must be up.
    #[track_caller]
    pub(crate) fn all_managers(&self) -> Vec<&Managers> {
        (0..self.count()).map(|node| self.managers_of(node)).collect()
    }

    /// Returns the nodes that are up, with their managers.
    pub(crate) fn up(&self) -> impl Iterator<Item = (NodeNo, &Managers)> {
        (0..self.count()).filter_map(|node| Some((node, self.managers(node)?)))
    }

    /// Returns the number of promises and refusals of each kind.
    pub(crate) fn seen(&self) -> BTreeMap<&'static str, u64> {
        self.watch_state.borrow().seen.clone()
    }

    /// Returns the nodes that have responded to LIST_FLAVOURS with a list, in the order of the responses.
    pub(crate) fn lists(&self) -> Vec<NodeNo> {
        self.watch_state.borrow().lists.clone()
    }

    /// Returns the provider behind a contract of a buyer, with the provider's contract.
    pub(crate) fn provider_of(&self, buyer: NodeNo, contract: ContractId) -> Option<(NodeNo, ContractId)> {
        let mut at = buyer;
        let mut contract = contract;
        for _ in 0..MOST_RELAYS {
            let view = self.managers(at)?.contract.contract(&contract)?;
            let seller = self.index(&view.seller)?;
            let Some(junction) = self.junction(seller, &contract) else { return Some((seller, contract)) };
            (at, contract) = (seller, junction.back);
        }
        None
    }

    /// Fails the test with a message.
    #[track_caller]
    pub(crate) fn fail(&self, what: impl std::fmt::Display) -> ! {
        panic!("after {}: {what}", self.age())
    }

    // -- between two events -----------------------------------------------------------------------------

    /// Checks the last event, and crashes nodes that are due.
    #[track_caller]
    fn after_step(&mut self) {
        if let Some(violation) = self.violations().first() {
            self.fail(format!("{}: {} {}", violation.what, violation.node, violation.detail));
        }
        let error = self.outputs.borrow_mut().take_error();
        if let Some(what) = error {
            self.fail(what);
        }
        let wrong_keys = std::mem::replace(&mut self.wrong_keys, self.engine.wrong_keys());
        if self.wrong_keys > wrong_keys && !self.outputs.borrow().lies() {
            self.fail("the two ends of a channel have different keys");
        }
        self.steps_left -= 1;
        if self.steps_left == 0 {
            self.fail(format!("the run has exceeded {MOST_STEPS} steps"));
        }
        self.check_parties();
        let settled = std::mem::take(&mut self.watch_state.borrow_mut().settled);
        if !settled.is_empty() {
            self.check_memory_now_and_then(&settled);
            self.end_after(&settled);
        }
        self.repeat_delivered();
        self.repeat_answers();
    }

    /// Delivers some responses a second time. Links repeat responses too, but the engine drops those, as the transport
    /// does.
    fn repeat_answers(&mut self) {
        let responses = self.watch_state.borrow_mut().received.as_mut().map(std::mem::take).unwrap_or_default();
        for (node, event) in responses {
            if self.rng.below(1000) < self.faults.repeat {
                // Usually soon, sometimes long after the node has forgotten the request.
                let most = if self.rng.below(10) == 0 { 8000 } else { 400 };
                let delay = Span::millis(1 + self.rng.below(most));
                self.engine.send_event_after(delay, node, event);
            }
        }
    }

    fn end_after(&mut self, settled: &[(NodeNo, bool)]) {
        let is_due = |after: &mut Option<(NodeNo, usize)>| {
            let (at, left) = after.as_mut()?;
            *left = left.saturating_sub(settled.iter().filter(|(node, _)| *node == *at).count());
            (*left == 0).then_some(*at)
        };
        if let Some(node) = is_due(&mut self.kill_after) {
            self.kill_after = None;
            self.kill(node);
        }
        if let Some(node) = is_due(&mut self.crash_after) {
            self.crash_after = None;
            self.crash(node, CrashKind::Seen);
        }
        for (node, _) in settled {
            if self.faults.crash > 0 && self.rng.below(1000) < self.faults.crash {
                let kind = if self.rng.below(4) == 0 { CrashKind::Unseen } else { CrashKind::Seen };
                self.crash(*node, kind);
            }
        }
    }
}

/// The most relays of a channel: more than there are borders.
const MOST_RELAYS: usize = 8;

/// Returns the borrower behind a contract that a node has sold, as its relays report it.
fn borrower_of(world: &Engine, seller: NodeNo, contract: ContractId) -> Option<NodeNo> {
    let mut at = seller;
    let mut contract = contract;
    for _ in 0..MOST_RELAYS {
        let view = world.managers(at)?.contract.contract(&contract)?;
        let buyer = world.index(&view.buyer)?;
        let Some(junction) = world.junction(buyer, &contract) else {
            // A relay that has lost its junction is not the borrower.
            return world.is_channel_end(buyer, &contract).then_some(buyer);
        };
        (at, contract) = (buyer, junction.front);
    }
    None
}

/// Returns links with random latency, so that messages can overtake each other.
fn links(faults: Faults) -> Links {
    let latency = Range { least: Span::millis(1), most: Span::millis(20) };
    let line = LinkSpec { latency, lost: faults.lose, twice: faults.repeat, ..LinkSpec::default() };
    Links { inside: line, between: line }
}

const fn disks(most: u64) -> Disks {
    Disks { sync: Range { least: Span::millis(1), most: Span::millis(most) } }
}
