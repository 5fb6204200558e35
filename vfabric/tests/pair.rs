//! A borrower and a provider over a connection that loses, repeats and reorders messages, with restarts of both. In
//! the end exactly the wanted workloads run, and the borrower knows their status.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, Manager as _, NodeId, RequestId, Rng, Span, Ticket, Time};
use manager_messages::{FoundContract, ToContract, ToNetwork, ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{
    Code, Refusal, Trace,
    fabric::{FabricRequestMessage, FabricResponse, FabricResponseMessage},
    workload::Status,
};
use vfabric::{
    Config, Effect, Input, Manager, PeeringState,
    messages::{Instance, RuntimeCommand, RuntimeEvent, Target},
};

use crate::common::{ALLOCATION, CONTRACT, DELETE, DIGEST, ME, PEER, THERE, signed, workload};

/// The borrower's allocation of type VirtualNode.
const VIRTUAL: AllocationId = AllocationId([8; 16]);
const BORROWER: usize = 0;
const PROVIDER: usize = 1;
const IDS: [NodeId; 2] = [ME, PEER];

/// A future event.
enum FutureEvent {
    /// An input for a node, unless the node has restarted since.
    Input(usize, u32, Box<Input>),
    /// A request arrives at a node. `start` is the recipient's number of starts, `from` the sender's.
    Arrives { to: usize, start: u32, from: u32, id: u64, message: Box<FabricRequestMessage> },
    /// The component arrives at the provider.
    Component { from: u32, id: u64 },
    /// A node restarts.
    Restart(usize),
}

struct World {
    rng: Rng,
    now: Time,
    /// All future events, by time and then in order of creation.
    future: BTreeMap<(Time, u64), FutureEvent>,
    event_count: u64,
    nodes: [Manager; 2],
    starts: [u32; 2],
    /// The requester of each ticket, its number of starts, and the number of its request.
    tickets: BTreeMap<Ticket, (usize, u32, u64)>,
    /// The instances in the provider's runtime.
    instances: BTreeMap<Instance, Status>,
    cached: bool,
    active: bool,
    closed: bool,
    cleared: bool,
    /// The last status that the orchestrator got for each request.
    statuses: BTreeMap<RequestId, Status>,
    undeployed: BTreeSet<RequestId>,
    deployed: BTreeMap<RequestId, String>,
    undeploying: BTreeMap<RequestId, String>,
    exposed: BTreeSet<RequestId>,
    /// From this time on, no message is lost.
    reliable_from: Time,
    /// The largest number of instances at the same time.
    max_instances: usize,
    /// Whether a relay between the nodes hides their restarts from each other.
    relayed: bool,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::from_number(seed);
        let mut node = |id| Manager::new(Config::default(), IDS[id], rng.fork());
        let nodes = [node(BORROWER), node(PROVIDER)];
        let mut world = Self {
            rng,
            now: Time(1_000_000),
            future: BTreeMap::new(),
            event_count: 0,
            nodes,
            starts: [0; 2],
            tickets: BTreeMap::new(),
            instances: BTreeMap::new(),
            cached: false,
            active: false,
            closed: false,
            cleared: false,
            statuses: BTreeMap::new(),
            undeployed: BTreeSet::new(),
            deployed: BTreeMap::new(),
            undeploying: BTreeMap::new(),
            exposed: BTreeSet::new(),
            reliable_from: Time::MAX,
            max_instances: 0,
            relayed: false,
        };
        world.start_node(BORROWER);
        world.start_node(PROVIDER);
        world
    }

    fn schedule(&mut self, max_delay: u64, event: FutureEvent) {
        let at = self.now + Span::millis(self.rng.below(max_delay));
        self.event_count += 1;
        self.future.insert((at, self.event_count), event);
    }

    /// Starts a node, again or for the first time.
    fn start_node(&mut self, node: usize) {
        self.starts[node] += 1;
        // Requests that the node has not answered are lost.
        self.tickets.retain(|_, (requester, ..)| *requester == node);
        self.nodes[node] = Manager::new(Config::default(), IDS[node], self.rng.fork());
        let mut out = Vec::new();
        self.nodes[node].start(self.now, self.starts[node], &mut out);
        self.execute(node, out);
        if node == PROVIDER {
            self.active = false;
        }
    }

    fn input(&mut self, node: usize, input: Input) {
        let mut out = Vec::new();
        self.nodes[node].handle(self.now, input, &mut out);
        self.execute(node, out);
    }

    fn schedule_input(&mut self, node: usize, input: Input) {
        let start = self.starts[node];
        self.schedule(1, FutureEvent::Input(node, start, Box::new(input)));
    }

    /// Executes a node's effects, in place of its agent, the network and its runtime.
    fn execute(&mut self, node: usize, out: Vec<Effect>) {
        let start = self.starts[node];
        for effect in out {
            match effect {
                Effect::Send { id, message, deadline, .. } => {
                    let other = 1 - node;
                    let lossy = self.now < self.reliable_from;
                    for _ in 0..if lossy { self.rng.below(3) } else { 1 } {
                        let max_delay = if lossy { 20_000 } else { 50 };
                        self.schedule(
                            max_delay,
                            FutureEvent::Arrives {
                                to: other,
                                start: self.starts[other],
                                from: start,
                                id,
                                message: message.clone(),
                            },
                        );
                    }
                    let timeout = Input::Manager(ToVfabric::Response { id, response: Err(Code::Timeout.into()) });
                    self.event_count += 1;
                    self.future.insert(
                        (self.now + deadline, self.event_count),
                        FutureEvent::Input(node, start, Box::new(timeout)),
                    );
                }
                Effect::Network(ToNetwork::SendComponent { id, digest, .. }) => {
                    assert_eq!(digest, DIGEST);
                    self.schedule(2000, FutureEvent::Component { from: start, id });
                }
                Effect::Reply { ticket, response } => self.response(ticket, *response),
                Effect::Contract(ToContract::LookUp { inquiry, contract, borrower, trace }) => {
                    assert_eq!((node, contract, borrower), (PROVIDER, CONTRACT, ME));
                    let found = (!self.closed).then(|| FoundContract { borrower: ME, abroad: true, ..signed() });
                    self.schedule_input(node, Input::Manager(ToVfabric::LookedUp { inquiry, found, trace }));
                }
                Effect::Peered { allocation, trace, .. } if node == PROVIDER => {
                    assert_eq!(allocation, ALLOCATION);
                    self.active = true;
                    self.schedule_input(
                        node,
                        Input::Manager(ToVfabric::Activated {
                            becomes_overdue: false,
                            allocation,
                            trace,
                            kept_for: Span::ZERO,
                        }),
                    );
                }
                Effect::Peered { .. } => {}
                Effect::Rear(ToRear::Unpeered { allocation, .. }) => {
                    assert_eq!((node, allocation), (BORROWER, VIRTUAL));
                    // REAR would end the contract; here it requests the peering again, so that the test can go on.
                    self.schedule_input(node, peer());
                }
                Effect::Rear(ToRear::Cleared { allocation, .. }) => {
                    assert!(
                        !self.instances.keys().any(|instance| instance.allocation == allocation),
                        "nothing may run on an allocation that is reported as gone"
                    );
                    self.cleared = true;
                }
                Effect::Orchestrator(ToOrchestrator::Status { request, status }) => {
                    drop(self.statuses.insert(request, status))
                }
                Effect::Orchestrator(ToOrchestrator::Undeployed { request, .. }) => {
                    self.undeployed.insert(request);
                }
                Effect::Expose { request, target, .. } => {
                    assert!(matches!(target, Target::There { .. }));
                    self.exposed.insert(request);
                }
                Effect::Unexpose { request } => drop(self.exposed.remove(&request)),
                Effect::Runtime(RuntimeCommand::Start { instance, workload, within, abroad, .. }) => {
                    assert!(abroad, "the workload must run for another domain, even after restarts");
                    self.start(instance, &workload.resources, &within);
                }
                Effect::Orchestrator(ToOrchestrator::Terms { .. }) => {}
                Effect::Runtime(RuntimeCommand::Stop { instance, .. }) => self.stop(instance),
                Effect::Runtime(RuntimeCommand::Sweep { keep }) => {
                    assert!(keep.is_empty());
                    if node == PROVIDER {
                        self.instances.clear();
                    }
                }
                Effect::Orchestrator(ToOrchestrator::Exposed { .. })
                | Effect::Rear(ToRear::Silent { .. } | ToRear::Heard { .. })
                | Effect::Runtime(RuntimeCommand::ReadLogs { .. })
                | Effect::Respond { .. }
                | Effect::StepDone(..) => {}
                Effect::Orchestrator(ToOrchestrator::LastLines { .. }) | Effect::Keep(_) => {
                    panic!("no workload may end here: {effect:?}")
                }
                other => panic!("unexpected effect: {other:?}"),
            }
        }
    }

    fn start(&mut self, instance: Instance, takes: &kernel::Resources, within: &kernel::Resources) {
        assert!(self.active, "the allocation must be active before anything starts on it");
        assert!(!self.instances.contains_key(&instance), "started twice");
        if !self.cached {
            return self.schedule_input(PROVIDER, Input::Runtime(RuntimeEvent::Missing { instance, digest: DIGEST }));
        }
        self.instances.insert(instance, Status::Starting);
        let used =
            self.instances.keys().try_fold(kernel::Resources::default(), |sum, _| sum.checked_add(takes)).unwrap();
        within.holds(&used).unwrap();
        self.max_instances = self.max_instances.max(self.instances.len());
        self.change_statuses();
    }

    fn stop(&mut self, instance: Instance) {
        self.instances.remove(&instance);
        self.schedule_input(PROVIDER, Input::Runtime(RuntimeEvent::Gone { instance, data: None }));
    }

    /// Reports the status of each instance, and changes some at random.
    fn change_statuses(&mut self) {
        for (instance, status) in self.instances.clone() {
            let next = match (&status, self.rng.below(4)) {
                (Status::Running, 0) if self.now < self.reliable_from => {
                    Status::BackingOff { reason: "a trap".into(), delay: Span::secs(1) }
                }
                (Status::Starting, 0) if self.now < self.reliable_from => Status::Starting,
                _ => Status::Running,
            };
            self.instances.insert(instance.clone(), next.clone());
            self.schedule_input(PROVIDER, Input::Runtime(RuntimeEvent::Status { instance: instance.clone(), status }));
            self.schedule_input(PROVIDER, Input::Runtime(RuntimeEvent::Status { instance, status: next }));
        }
    }

    fn response(&mut self, ticket: Ticket, response: FabricResponseMessage) {
        let (requester, start, id) = self.tickets.remove(&ticket).expect("each request must get exactly one response");
        let lossy = self.now < self.reliable_from;
        if !lossy || self.rng.below(3) > 0 {
            let input = Input::Manager(ToVfabric::Response { id, response: Ok(response) });
            self.schedule(if lossy { 4000 } else { 50 }, FutureEvent::Input(requester, start, Box::new(input)));
        }
    }

    fn receive_request(&mut self, to: usize, from: u32, id: u64, message: Box<FabricRequestMessage>) {
        self.event_count += 1;
        let ticket = Ticket(self.event_count);
        let requester = 1 - to;
        self.tickets.insert(ticket, (requester, from, id));
        if self.closed {
            // Its router is gone: see the Network Manager.
            let answer = FabricResponse::Refused(Refusal::from(Code::Closed));
            return self.response(ticket, FabricResponseMessage { answer, steps: Vec::new(), version: None });
        }
        let input = Input::Manager(ToVfabric::Received {
            ticket,
            contract: CONTRACT,
            peer: IDS[requester],
            message,
            trace: Trace::Served(self.event_count),
        });
        self.input(to, input);
    }

    fn handle_event(&mut self, event: FutureEvent) {
        match event {
            FutureEvent::Input(node, start, input) if start == self.starts[node] => self.input(node, *input),
            FutureEvent::Arrives { to, start, from, id, message } if start == self.starts[to] => {
                self.receive_request(to, from, id, message)
            }
            // Messages to an earlier start of a node are lost, because their stream is closed.
            FutureEvent::Input(..) | FutureEvent::Arrives { .. } => {}
            FutureEvent::Component { from, id } => {
                self.cached = true;
                let response = FabricResponseMessage { answer: FabricResponse::Done, steps: Vec::new(), version: None };
                let input = Input::Manager(ToVfabric::Response { id, response: Ok(response) });
                self.schedule(50, FutureEvent::Input(BORROWER, from, Box::new(input)));
            }
            FutureEvent::Restart(node) => self.restart(node),
        }
    }

    /// Restarts a node. The components that store its state then send it again.
    fn restart(&mut self, node: usize) {
        self.start_node(node);
        if node == BORROWER {
            self.exposed.clear();
            self.schedule_input(BORROWER, peer());
            for (request, name) in self.deployed.clone() {
                self.schedule_input(BORROWER, deploy(request, &name));
            }
            for (request, workload) in self.undeploying.clone() {
                self.schedule_input(
                    BORROWER,
                    Input::Manager(ToVfabric::Undeploy { request, on: THERE, workload, keep: DELETE }),
                );
            }
        }
        if self.relayed {
            return;
        }
        for node in [BORROWER, PROVIDER] {
            let start = self.starts[node];
            let up = Input::Manager(ToVfabric::PeerUp { node: IDS[1 - node] });
            self.schedule(3000, FutureEvent::Input(node, start, Box::new(up)));
        }
    }

    /// Runs all events and timers within a time span.
    fn run(&mut self, span: Span) {
        let until = self.now + span;
        loop {
            let wakes =
                self.nodes.iter().enumerate().filter_map(|(node, manager)| Some((manager.next_wake()?.0, node)));
            let wake = wakes.min().filter(|(at, _)| *at <= until);
            let event = self.future.first_key_value().map(|((at, _), _)| *at).filter(|at| *at <= until);
            match (wake, event) {
                (Some((at, node)), event) if event.is_none_or(|event| at < event) => {
                    self.now = self.now.max(at);
                    let mut out = Vec::new();
                    self.nodes[node].wake(self.now, &mut out);
                    self.execute(node, out);
                }
                (_, Some(at)) => {
                    self.now = self.now.max(at);
                    let (_, event) = self.future.pop_first().unwrap();
                    self.handle_event(event);
                }
                (_, None) => break,
            }
        }
        self.now = until;
    }

    fn deploy_replica(&mut self, request: RequestId, name: &str) {
        self.deployed.insert(request, name.to_owned());
        self.input(BORROWER, deploy(request, name));
    }

    fn undeploy_replica(&mut self, request: RequestId) {
        let workload = self.deployed.remove(&request).unwrap();
        self.undeploying.insert(request, workload.clone());
        self.input(BORROWER, Input::Manager(ToVfabric::Undeploy { request, on: THERE, workload, keep: DELETE }));
    }

    fn names(&self) -> Vec<&str> {
        self.instances.keys().map(|instance| instance.workload.as_str()).collect()
    }
}

fn peer() -> Input {
    Input::Manager(ToVfabric::Peer { allocation: VIRTUAL, contract: CONTRACT, provider: PEER, trace: Trace::Own(1) })
}

fn deploy(request: RequestId, name: &str) -> Input {
    Input::Manager(ToVfabric::Deploy {
        options: Default::default(),
        request,
        on: THERE,
        workload: Box::new(workload(name)),
    })
}

/// Deploys two replicas and replaces one of them, while messages get lost and nodes may restart. Then the connection
/// recovers.
fn run_with_faults(seed: u64, restarts: bool, relayed: bool) {
    let mut world = World::new(seed);
    world.relayed = relayed;
    let [web, api, job] = [RequestId(1), RequestId(2), RequestId(3)];
    world.input(BORROWER, peer());
    world.deploy_replica(web, "web");
    world.deploy_replica(api, "api");
    for _ in 0..6 {
        let span = Span::millis(world.rng.below(20_000));
        world.run(span);
        if restarts && world.rng.below(3) == 0 {
            let node = usize::from(world.rng.below(2) == 0);
            world.schedule(10_000, FutureEvent::Restart(node));
        }
        world.change_statuses();
    }
    world.undeploy_replica(api);
    world.deploy_replica(job, "job");
    let span = Span::millis(world.rng.below(20_000));
    world.run(span);

    // From here on nothing is lost, and messages in transit arrive.
    world.reliable_from = world.now;
    world.run(Span::secs(40));
    world.change_statuses();
    world.run(Span::secs(120));

    assert!(world.undeployed.contains(&api), "seed {seed}: 'api' must be undeployed");
    assert_eq!(world.names(), ["job", "web"], "seed {seed}");
    for request in [web, job] {
        assert_eq!(world.statuses.get(&request), Some(&Status::Running), "seed {seed}: {request:?}");
        assert!(world.exposed.contains(&request), "seed {seed}: the ports of {request:?} must be reachable");
    }
    let [borrower, provider] = [BORROWER, PROVIDER].map(|node| world.nodes[node].peerings().next().unwrap());
    assert_eq!((borrower.state, provider.state), (PeeringState::Open, PeeringState::Open), "seed {seed}");
    assert!(world.max_instances <= 2, "seed {seed}: the partition has capacity for two workloads");

    world.closed = true;
    for node in [BORROWER, PROVIDER] {
        world.input(node, Input::Manager(ToVfabric::Closed { contract: CONTRACT }));
    }
    world.run(Span::secs(60));
    assert!(world.cleared, "seed {seed}");
    assert!(world.names().is_empty(), "seed {seed}");
    assert!(world.exposed.is_empty(), "seed {seed}");
    for (node, manager) in world.nodes.iter().enumerate() {
        assert_eq!(manager.peerings().count() + manager.provider().workloads().count(), 0, "seed {seed}, node {node}");
        assert_eq!(manager.next_wake(), None, "seed {seed}, node {node}: no timer may be left");
    }
    assert!(world.tickets.is_empty(), "seed {seed}: unanswered: {:?}", world.tickets);
}

#[test]
fn right_workloads_run_after_message_loss() {
    for seed in 0..2000 {
        run_with_faults(seed, false, false);
    }
}

#[test]
fn right_workloads_run_after_restarts() {
    for seed in 0..2000 {
        run_with_faults(seed, true, false);
    }
}

#[test]
fn right_workloads_run_after_restarts_behind_relay() {
    for seed in 0..2000 {
        run_with_faults(seed, true, true);
    }
}

#[test]
fn run_is_determined_by_seed() {
    let statuses = |seed| {
        let mut world = World::new(seed);
        world.input(BORROWER, peer());
        world.deploy_replica(RequestId(1), "web");
        world.run(Span::secs(60));
        (world.event_count, world.statuses, world.instances)
    };
    assert_eq!(statuses(5), statuses(5));
}
