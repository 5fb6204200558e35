//! The simulated world: agents, each with its own disk and clock, and the links between them. Virtual time advances
//! only when all events of the current moment are done.
//!
//! ```text
//!  queue ──► event ──► agent ──► batch ─┬─ outputs without promises ──► messages, local I/O ──► queue
//!                        │              └─ rows ─► disk ─ synced ──► outputs with promises ──► queue
//!                        └──► observers, after each event
//! ```
//! One seed gives one run. Nodes can crash between any two events, and restart from the rows that were synced.

mod administrators;
mod agents;
mod channel;
mod connections;
mod control;
mod cuts;
mod delivery;
mod fault_injection;
mod genesis;
mod http_partners;
mod inspect;
mod jobs;
mod libraries;
mod loans;
mod local_io;
mod message;
mod misbehaving;
mod node;
pub mod observe;
mod operators;
mod owners;
pub(crate) mod pools;
mod queue;
mod retries;
mod rows;
mod runtime;
mod trace;
mod users;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use agent::Event;
use federation::CatalogueAddress;
use kernel::{NodeId, Rng, Span, Time};
use rear_proto::{Code, Response, membership::Role, partner::PartnerToken, signed::cheap};
use vfabric::messages::{Instance, Keep};

use self::{
    connections::Connected,
    control::TestControls,
    cuts::Cut,
    message::{Message, Waiter},
    node::Node,
    observe::{Observer, WorldEvent},
    queue::Queue,
    rows::SharedRows,
    trace::Trace,
};
use crate::{
    misbehaviour::Misbehaving,
    outcome::Violation,
    plan::{DomainNo, NodeNo, Plan, PlanError},
    scenario::{Disks, LinkSpec, Links, Scenario, Signing, Wire},
};

pub use self::{control::OutputFilter, rows::Rows, trace::Reader};

/// The time at which worlds begin, by their own clock.
pub const START: Time = Time(1_700_000_000_000);

/// Up to this number of nodes, a world signs and encodes messages as daemons do, unless its scenario says otherwise.
const MAX_REALISTIC_NODES: usize = 64;
/// A run stops after this number of violations.
const MAX_VIOLATIONS: usize = 1;

/// A simulated world.
pub struct World {
    now: Time,
    /// The time at which the plan's times begin: when all nodes have connected and partners are registered.
    plan_start: Time,
    rng: Rng,
    plan: Plan,
    nodes: Vec<Node>,
    ids: BTreeMap<NodeId, NodeNo>,
    queue: Queue<ScheduledEvent>,
    links: Links,
    /// The properties that a link keeps when a fault changes others.
    usual_link: LinkSpec,
    disks: Disks,
    /// Rows that many disks have in common.
    shared: SharedRows,
    cuts: Vec<Cut>,
    last_conn: u64,
    /// Number of volumes that were created.
    volumes: u64,
    /// The names of the domains that lend their machines.
    providers: BTreeSet<String>,
    /// The terms on which machines are lent until their owners change them.
    lending: BTreeMap<NodeNo, rear::Lending>,
    pool: Option<Box<pools::Pool>>,
    jobs: jobs::Jobs,
    encodes_messages: bool,
    has_liars: bool,
    misbehaving: Misbehaving,
    /// Partner tokens for the plan's pairs of partners, by the pair's index.
    tokens: BTreeMap<usize, Box<PartnerToken>>,
    /// The partners that use HTTP, by the supernode that has them.
    http_partners: BTreeMap<NodeNo, http_partners::HttpPeer>,
    /// The catalogues that supernodes use.
    catalogues: Vec<CatalogueAddress>,
    /// Recent responses, which lying nodes repeat; empty if no node lies.
    recent_responses: VecDeque<Response>,
    observers: Vec<Box<dyn Observer>>,
    violations: Vec<Violation>,
    trace: Trace,
    events: u64,
    /// The last wake-up's time and node, and how often that node's agent woke at this time before.
    last_wake: (Time, NodeNo, u32),
    controls: TestControls,
    /// Makes simulated signatures verify while it exists.
    _cheap: Option<cheap::SimulationScope>,
}

impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("World").field("age", &self.age()).field("nodes", &self.nodes.len()).finish_non_exhaustive()
    }
}

/// A scheduled event.
#[derive(Debug)]
enum ScheduledEvent {
    Wake { node: NodeNo },
    Message(Box<Message>),
    Local { node: NodeNo, run: u32, event: Box<Event> },
    Stopped { node: NodeNo, run: u32, instance: Box<Instance>, keep: Keep },
    Call { node: NodeNo, run: u32, call: Call },
    Synced { node: NodeNo, run: u32 },
    Deadline { waiter: Waiter, inside: bool },
    Refused { waiter: Waiter, inside: bool },
    Birth { node: NodeNo },
    Connected(Box<Connected>),
    Broken { at: NodeNo, of: NodeNo, conn: u64 },
    Notice { at: NodeNo, of: NodeNo, conn: u64, act: u32 },
    Redial { node: NodeNo, run: u32, to: NodeNo, tries: u32 },
    Idle { a: NodeNo, b: NodeNo, conn: u64 },
    Partner { pair: usize, tries: u32 },
    Accept { pair: usize, accepter: NodeNo, tries: u32 },
    Arrival { number: u32 },
    Change { number: u32 },
    Delete { number: u32 },
    Remove { node: NodeNo, tries: u32 },
    Votes { domain: DomainNo },
    Act { number: u32 },
    End { act: u32 },
    Reconnect { one: NodeNo, other: NodeNo },
    Job(Box<jobs::JobEvent>),
    Misbehave { node: NodeNo, run: u32 },
    Backup { node: NodeNo },
    Owner(Box<owners::Habit>),
    Pool(pools::PoolEvent),
    CleanUp,
    Heal,
}

/// Work of the daemon that takes a while, such as a call to a partner beside the messages between agents.
#[derive(Debug)]
enum Call {
    Library(library::SubscriptionId, Box<library::Subscription>),
    RemoveFolders(kernel::OutgoingRequestId),
    Gateway(Box<federation::interconnect::Notification>),
}

impl World {
    // -- creation ---------------------------------------------------------------------------------------

    /// Creates the world of a plan, before its first event.
    ///
    /// # Errors
    /// Fails if a domain can't be founded as the plan says.
    pub fn new(scenario: &Scenario, mut plan: Plan, seed: u64) -> Result<Self, PlanError> {
        let misbehaving = Misbehaving::new(scenario, &plan);
        misbehaving.add_offers(&mut plan);
        let mut rng = Rng::from_number(seed);
        let small = plan.nodes.len() <= MAX_REALISTIC_NODES;
        let cheaply = match scenario.signing {
            Signing::Auto => !small,
            Signing::Ed25519 => false,
            Signing::Cheap => true,
        };
        let as_bytes = match scenario.wire {
            Wire::Auto => small,
            Wire::Bytes => true,
            Wire::Values => false,
        };
        let cheap = cheaply.then(cheap::SimulationScope::enter);
        let mut shared = SharedRows::default();
        let nodes = genesis::nodes(&plan, &mut rng, cheaply, &mut shared)?;
        let ids = nodes.iter().zip(0..).map(|(node, number)| (node.id, number)).collect();
        // Every node with the role of a catalogue serves all domains.
        let catalogues = nodes
            .iter()
            .filter(|node| node.identity.role == Role::Catalogue)
            .filter_map(|node| Some(CatalogueAddress { node: node.id, address: node.addresses.first()?.clone() }))
            .collect();
        let has_liars = plan.acts.iter().any(|planned| matches!(planned.act, crate::plan::FaultAct::Lie { .. }));
        let mut world = Self {
            now: START,
            plan_start: START,
            rng,
            plan,
            nodes,
            ids,
            queue: Queue::new(START),
            links: scenario.links,
            // Those with which the scenario was read: a trimmed plan may have fewer domains.
            usual_link: scenario.links.usual(scenario.domain_count()),
            disks: scenario.disks,
            shared,
            cuts: Vec::new(),
            last_conn: 0,
            volumes: 0,
            providers: scenario
                .all_domains()
                .filter(|domain| scenario.domains[domain.kind].lends())
                .map(|domain| domain.name)
                .collect(),
            lending: BTreeMap::new(),
            pool: None,
            jobs: jobs::Jobs::default(),
            encodes_messages: as_bytes,
            has_liars,
            misbehaving,
            tokens: BTreeMap::new(),
            http_partners: BTreeMap::new(),
            catalogues,
            recent_responses: VecDeque::new(),
            observers: Vec::new(),
            violations: Vec::new(),
            trace: Trace::default(),
            events: 0,
            last_wake: (START, 0, 0),
            controls: TestControls::default(),
            _cheap: cheap,
        };
        world.schedule_plan();
        world.plan_lending(scenario, &scenario.lending, seed);
        if let Some(pool) = scenario.pool {
            world.plan_pool(pool, scenario.quiet, seed);
        }
        Ok(world)
    }

    /// Schedules the whole plan: nodes start, domains become partners, then intents arrive and faults strike.
    fn schedule_plan(&mut self) {
        for node in 0..self.count() {
            // Supernodes start first, so that the other nodes find them.
            let first = self.plan.nodes[node as usize].role != Role::Node;
            let at = if first { self.rng.below(50) } else { 100 + self.rng.below(900) };
            self.schedule_after(Span::millis(at), ScheduledEvent::Birth { node });
        }
        let setup_time = self.plan_partners(Span::secs(2));
        self.plan_start = START + setup_time;
        for number in 0..self.plan.arrivals.len() {
            let at = setup_time.plus(self.plan.arrivals[number].at);
            self.schedule_after(at, ScheduledEvent::Arrival { number: number as u32 });
        }
        for number in 0..self.plan.acts.len() {
            let at = setup_time.plus(self.plan.acts[number].at);
            self.schedule_after(at, ScheduledEvent::Act { number: number as u32 });
        }
        self.plan_votes(setup_time);
        self.plan_backups(setup_time);
        self.schedule_after(setup_time.plus(self.plan.length), ScheduledEvent::Heal);
    }

    /// Adds an observer, which sees all events from now on.
    pub fn add_observer(&mut self, observer: Box<dyn Observer>) {
        self.observers.push(observer);
    }

    /// Sets the reader that gets the text of all events from now on.
    pub fn set_reader(&mut self, reader: Reader) {
        self.trace.set_reader(reader);
    }

    // -- time -------------------------------------------------------------------------------------------

    /// Runs all events until the given time, but at most `most` of them; returns whether more are due by that time.
    pub fn run(&mut self, until: Time, most: u64) -> bool {
        let last = self.events.saturating_add(most);
        while self.events < last {
            if self.violations.len() >= MAX_VIOLATIONS {
                return false;
            }
            let Some((at, event)) = self.queue.pop(until) else {
                self.now = until;
                return false;
            };
            self.now = at;
            self.run_event(event);
        }
        true
    }

    /// Ends the run: observers now check the invariants that hold when all is quiet.
    pub fn finish(&mut self) {
        self.notify_observers(&WorldEvent::Over);
    }

    fn run_event(&mut self, scheduled: ScheduledEvent) {
        match scheduled {
            ScheduledEvent::Wake { node } => self.wake(node),
            ScheduledEvent::Message(message) => self.deliver(*message),
            ScheduledEvent::Local { node, run, event } => {
                if self.is_in_run(node, run) {
                    self.deliver_local(node, *event);
                }
            }
            ScheduledEvent::Stopped { node, run, instance, keep } => {
                if self.is_in_run(node, run) {
                    self.instance_stopped(node, *instance, keep);
                }
            }
            ScheduledEvent::Call { node, run, call } => match call {
                _ if self.node(node).starts != run => {}
                Call::Library(id, subscription) => self.ask_library(node, id, &subscription),
                Call::RemoveFolders(removal) => self.remove_folders(node, removal),
                Call::Gateway(news) => self.notify_http_partner(node, *news),
            },
            ScheduledEvent::Synced { node, run } => self.synced(node, run),
            ScheduledEvent::Deadline { waiter, inside } => self.fail_request(waiter, inside, Code::Timeout),
            ScheduledEvent::Refused { waiter, inside } => self.fail_request(waiter, inside, Code::Unavailable),
            ScheduledEvent::Birth { node } => self.start_node(node),
            ScheduledEvent::Connected(connected) => self.connected(*connected),
            ScheduledEvent::Broken { at, of, conn } => self.connection_lost(at, of, conn),
            ScheduledEvent::Notice { at, of, conn, act } => self.notice(at, of, conn, act),
            ScheduledEvent::Redial { node, run, to, tries } => {
                if self.node(node).starts == run {
                    self.redial(node, to, tries);
                }
            }
            ScheduledEvent::Idle { a, b, conn } => self.close_if_idle(a, b, conn),
            ScheduledEvent::Partner { pair, tries } => self.invite(pair, tries),
            ScheduledEvent::Accept { pair, accepter, tries } => self.accept(pair, accepter, tries),
            ScheduledEvent::Arrival { number } => self.submit(number),
            ScheduledEvent::Change { number } => self.change_database(number),
            ScheduledEvent::Delete { number } => self.delete(number),
            ScheduledEvent::Remove { node, tries } => self.remove(node, tries),
            ScheduledEvent::Votes { domain } => self.vote(domain),
            ScheduledEvent::Act { number } => self.start_fault(number),
            ScheduledEvent::End { act } => self.end_act(act),
            ScheduledEvent::Reconnect { one, other } => self.reconnect(one, other),
            ScheduledEvent::Job(event) => self.run_job_event(*event),
            ScheduledEvent::Misbehave { node, run } => self.misbehave(node, run),
            ScheduledEvent::Backup { node } => self.back_up(node),
            ScheduledEvent::Owner(habit) => self.follow_habit(habit),
            ScheduledEvent::Pool(event) => _ = self.run_pool_event(event),
            ScheduledEvent::CleanUp => self.clean_up(),
            ScheduledEvent::Heal => self.end_all_faults(),
        }
    }

    fn schedule_after(&mut self, span: Span, event: ScheduledEvent) {
        self.queue.push(self.now + span, event);
    }

    /// Returns whether a node is up, and has not restarted since this start.
    fn is_in_run(&self, node: NodeNo, run: u32) -> bool {
        self.node(node).agent.is_some() && self.node(node).starts == run
    }

    fn node(&self, node: NodeNo) -> &Node {
        &self.nodes[node as usize]
    }

    fn node_mut(&mut self, node: NodeNo) -> &mut Node {
        &mut self.nodes[node as usize]
    }

    // -- reporting --------------------------------------------------------------------------------------

    /// Shows an event to the observers.
    fn notify_observers(&mut self, event: &WorldEvent<'_>) {
        self.ask_observers(|world, observer| observer.see(world, event));
    }

    fn ask_observers(&mut self, call: impl Fn(&Self, &mut dyn Observer) -> Option<Violation>) {
        let mut observers = std::mem::take(&mut self.observers);
        for observer in &mut observers {
            if let Some(violation) = call(self, &mut **observer) {
                self.note(|_| format!("VIOLATION {}: {}", violation.what, violation.detail));
                self.violations.push(violation);
            }
        }
        self.observers = observers;
    }

    /// Records a violation.
    fn record_violation(&mut self, what: &str, node: NodeNo, detail: String) {
        self.note(|world| format!("VIOLATION {what} at {}: {detail}", world.name(node)));
        let violation = self.violation(what, Some(node), detail);
        self.violations.push(violation);
    }

    /// Returns a violation found at the current time.
    pub fn violation(&self, what: &str, node: Option<NodeNo>, detail: String) -> Violation {
        let node = node.map(|node| self.name(node).to_owned()).unwrap_or_default();
        Violation { what: what.to_owned(), at_ms: self.age().0, node, detail }
    }

    fn note(&mut self, what: impl FnOnce(&Self) -> String) {
        if self.trace.is_read() {
            let text = what(self);
            self.trace.note(self.now.since(START), &text);
        }
    }
}
