//! Two nodes, each with a fake REAR and a disk that survives crashes. The test delivers, drops, repeats and delays
//! the messages between them.

use std::collections::{BTreeMap, VecDeque};

use kernel::{
    AllocationId, ContractId, DomainKey, Key, Manager as _, NodeId, OutgoingRequestId, RequestId, Span, Ticket, Time,
};
use manager_messages::{OrderPlan, Partner, ToContract, ToDiscovery, ToRear};
use rear_proto::{
    Code, Epoch, Mode, Refusal, Request, Response, Row, Table, Trace,
    membership::Role,
    message::EndReason,
    price::{Margin, Rate},
    wire::codec,
};

use super::samples::*;
use crate::{Config, Effect, Input, Manager};

/// Index of the borrower.
pub(super) const C: usize = 0;
/// Index of the provider.
pub(super) const P: usize = 1;

/// Index of the borrower's supernode in a chain.
pub(super) const SC: usize = 1;
/// Index of the provider's supernode in a chain.
pub(super) const SP: usize = 2;
/// Index of the provider in a chain.
pub(super) const P4: usize = 3;

/// The provider's capacity, in cores.
pub(super) const POOL: u64 = 4;

/// Granted capacity: its size, its contract, and the reason if it was closed and is not free yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Grant {
    pub(super) cores: u64,
    pub(super) contract: Option<ContractId>,
    pub(super) closed: Option<EndReason>,
    /// For an allocation of type Forwarding: whether it is in use.
    pub(super) forwarding: Option<bool>,
}

/// The arguments to create a node's manager, at each start.
#[derive(Debug, Clone)]
pub(super) struct NodeSpec {
    pub(super) number: u8,
    pub(super) domain: u8,
    pub(super) role: Role,
    pub(super) partner: Option<Partner>,
    pub(super) config: Config,
}

impl NodeSpec {
    fn manager(&self) -> Manager {
        domain_member(self.number, self.domain, self.role, self.partner.clone(), self.config.clone())
    }
}

pub(super) struct Node {
    pub(super) manager: Manager,
    pub(super) spec: NodeSpec,
    /// The next hop that its fake Discovery returns for orders, and the markup on the price.
    pub(super) next_hop: Option<(usize, Margin)>,
    /// How far its clock is ahead.
    pub(super) skew: Span,
    /// Its fake Discovery never responds.
    pub(super) discovery_hangs: bool,
    starts: u32,
    /// The disk: the current tables, and every row ever written.
    pub(super) tables: BTreeMap<(Table, Vec<u8>), Vec<u8>>,
    pub(super) ledger: Vec<Row>,
    /// The fake REAR's allocations; stored on the disk in the same batches.
    pub(super) grants: BTreeMap<AllocationId, Grant>,
    /// Effects for the other managers of its node.
    pub(super) effects: Vec<Effect>,
    /// Write the next batch, then crash before any message of it is sent.
    pub(super) crash_after_batch: bool,
}

/// A message in transit.
#[derive(Debug, Clone)]
pub(super) enum Message {
    Request { to: usize, from: usize, starts: u32, request_id: OutgoingRequestId, request: Request },
    Response { to: usize, starts: u32, request_id: OutgoingRequestId, answer: Response },
}

/// A request whose sender waits for the response.
struct PendingRequest {
    until: Time,
    node: usize,
    to: usize,
    starts: u32,
    request_id: OutgoingRequestId,
}

/// The nodes and the network between them.
#[derive(Default)]
pub(super) struct World {
    pub(super) now: Time,
    pub(super) nodes: Vec<Node>,
    pub(super) in_transit: VecDeque<Message>,
    /// Every request ever sent, so that a test can repeat it.
    pub(super) sent_requests: Vec<(usize, usize, Request)>,
    pending: Vec<PendingRequest>,
    tickets: BTreeMap<Ticket, Option<(usize, u32, OutgoingRequestId)>>,
    next_ticket: u64,
    /// Responses to requests that the test itself sent.
    pub(super) responses: BTreeMap<Ticket, Response>,
    /// Whether the two domains have suspended each other.
    pub(super) suspended: bool,
    /// The link that drops all messages.
    pub(super) cut: Option<(usize, usize)>,
    /// Whether capacity is free as soon as it is closed.
    pub(super) frees_at_once: bool,
    /// The node whose fake Discovery has forgotten all offers.
    pub(super) has_no_offers: Option<usize>,
    /// The notice that the fake REAR grants.
    pub(super) notice: Option<Span>,
    /// The standby orders that it has got. It never has room for them, and accepts those within its pool.
    pub(super) standbys: Vec<(Key, DomainKey)>,
    /// The holders of all other orders that have reached REAR.
    pub(super) holders: Vec<manager_messages::Holder>,
}

pub(super) fn id(number: usize) -> NodeId {
    signer(number as u8 + 1).id()
}

/// A provider has made room after this many standby orders.
pub(super) const MAX_STANDBYS: usize = 8;

impl World {
    /// Two nodes in one domain.
    pub(super) fn new(config: Config) -> Self {
        let spec =
            |number: u8| NodeSpec { number, domain: ALPHA, role: Role::Node, partner: None, config: config.clone() };
        Self::of(vec![spec(1), spec(2)])
    }

    pub(super) fn of(specs: Vec<NodeSpec>) -> Self {
        let node = |spec: NodeSpec| Node {
            manager: spec.manager(),
            spec,
            next_hop: None,
            skew: Span::ZERO,
            discovery_hangs: false,
            starts: 1,
            tables: BTreeMap::new(),
            ledger: Vec::new(),
            grants: BTreeMap::new(),
            effects: Vec::new(),
            crash_after_batch: false,
        };
        Self { now: NOW, nodes: specs.into_iter().map(node).collect(), frees_at_once: true, ..Self::default() }
    }

    /// Gives a node one input, and commits the effects as one batch.
    pub(super) fn input(&mut self, node: usize, input: Input) {
        let effects = self.handle(node, input);
        self.commit(node, effects);
    }

    fn handle(&mut self, node: usize, input: Input) -> Vec<Effect> {
        let mut effects = Vec::new();
        let now = self.time(node);
        self.nodes[node].manager.handle(now, input, &mut effects);
        effects
    }

    pub(super) fn commit(&mut self, node: usize, effects: Vec<Effect>) {
        let mut todo: VecDeque<Effect> = effects.into();
        let mut rows = Vec::new();
        let mut outputs = Vec::new();
        while let Some(effect) = todo.pop_front() {
            let follow_up = match effect {
                Effect::Keep(row) => {
                    rows.push(row);
                    None
                }
                Effect::Rear(ToRear::Reserve { allocation, standby: Some(standby), domain, partition, .. })
                    if cores(POOL).cpu >= partition.cpu && self.standbys.len() < MAX_STANDBYS =>
                {
                    self.standbys.push((standby, domain));
                    let refusal = Refusal::from(Code::Unavailable).retry_after(Span::secs(2));
                    Some(Input::Manager(ToContract::Denied { allocation, refusal }))
                }
                Effect::Rear(ToRear::Reserve { allocation, partition, ceiling, holder, .. }) => {
                    self.holders.extend(holder);
                    Some(self.reserve(node, allocation, &partition, &ceiling))
                }
                Effect::Discovery(ToDiscovery::Resolve { allocation, flavour, .. })
                    if !self.nodes[node].discovery_hangs =>
                {
                    Some(Input::Manager(ToContract::Resolved {
                        allocation,
                        route: if self.has_no_offers == Some(node) {
                            Err(Code::NotFound.into())
                        } else {
                            Ok(self.route(node, flavour))
                        },
                        share: None,
                    }))
                }
                Effect::Rear(ToRear::Forward { allocation, .. }) => {
                    let grant = Grant { cores: 0, contract: None, closed: None, forwarding: Some(false) };
                    assert_eq!(self.nodes[node].grants.insert(allocation, grant), None, "forwarded twice");
                    None
                }
                Effect::Rear(ToRear::Forwarding { allocation }) => {
                    let grant = self.nodes[node].grants.get_mut(&allocation).expect("an allocation in use must exist");
                    grant.forwarding = Some(true);
                    None
                }
                Effect::Rear(ToRear::Bind { allocation, contract }) => {
                    let grant = self.nodes[node].grants.get_mut(&allocation).expect("a bound allocation must exist");
                    grant.contract = Some(contract);
                    None
                }
                Effect::Rear(ToRear::Close { allocation, reason }) => {
                    let grant = self.nodes[node].grants.get_mut(&allocation).expect("a closed allocation must exist");
                    assert_eq!(grant.closed.replace(reason), None, "closed twice");
                    if self.frees_at_once {
                        self.nodes[node].grants.remove(&allocation);
                        Some(Input::Manager(ToContract::Freed { allocation }))
                    } else {
                        None
                    }
                }
                other => {
                    outputs.push(other);
                    None
                }
            };
            if let Some(input) = follow_up {
                todo.extend(self.handle(node, input));
            }
        }
        for row in rows {
            match &row.value {
                Some(value) => self.nodes[node].tables.insert((row.table, row.key.clone()), value.clone()),
                None => self.nodes[node].tables.remove(&(row.table, row.key.clone())),
            };
            self.nodes[node].ledger.push(row);
        }
        if std::mem::take(&mut self.nodes[node].crash_after_batch) {
            return self.crash(node);
        }
        for output in outputs {
            self.execute(node, output);
        }
    }

    fn reserve(
        &mut self,
        node: usize,
        allocation: AllocationId,
        partition: &kernel::Resources,
        ceiling: &Rate,
    ) -> Input {
        let price = rate("0.2EUR/h");
        if price.within(ceiling) != Some(true) {
            return Input::Manager(ToContract::Denied { allocation, refusal: Code::PriceTooLow.into() });
        }
        let cores = u64::try_from(partition.cpu.nanos() / 1_000_000_000).unwrap();
        if self.used(node) + cores > POOL {
            return Input::Manager(ToContract::Denied {
                allocation,
                refusal: Refusal::new(Code::Unavailable, "not enough capacity"),
            });
        }
        let before =
            self.nodes[node].grants.insert(allocation, Grant { cores, contract: None, closed: None, forwarding: None });
        assert_eq!(before, None, "granted twice");
        Input::Manager(ToContract::Granted { allocation, price, epoch: Epoch::default(), notice: self.notice })
    }

    fn execute(&mut self, node: usize, output: Effect) {
        match output {
            Effect::SendRequest { request_id, to, request, deadline, .. } => {
                let starts = self.nodes[node].starts;
                let to = self.index(&to.node);
                self.pending.push(PendingRequest { until: self.now + deadline, node, to, starts, request_id });
                let request: Request = codec::decode(&codec::encode(&request)).unwrap();
                self.sent_requests.push((node, to, request.clone()));
                self.in_transit.push_back(Message::Request { to, from: node, starts, request_id, request });
            }
            Effect::Reply { ticket, answer } => {
                let answer: Response = codec::decode(&codec::encode(&answer)).unwrap();
                match self.tickets.remove(&ticket).expect("each request must get exactly one response") {
                    Some((to, starts, request_id)) => {
                        self.in_transit.push_back(Message::Response { to, starts, request_id, answer })
                    }
                    None => {
                        self.responses.insert(ticket, answer);
                    }
                }
            }
            effect => self.nodes[node].effects.push(effect),
        }
    }

    /// Returns the time by a node's own clock.
    pub(super) fn time(&self, node: usize) -> Time {
        self.now + self.nodes[node].skew
    }

    /// Returns when a node's next timer is due, by the world's clock.
    fn next_wake(&self, node: usize) -> Option<Time> {
        let (at, _) = self.nodes[node].manager.next_wake()?;
        Some(at - self.nodes[node].skew)
    }

    pub(super) fn index(&self, node: &NodeId) -> usize {
        (0..self.nodes.len()).find(|index| id(*index) == *node).expect("the node must be in this world")
    }

    /// Sends a node a request from `from`; returns the response if it came at once.
    pub(super) fn request(&mut self, to: usize, from: NodeId, request: Request) -> Option<Response> {
        let ticket = self.ticket(None);
        let caller = self.caller(to, &from);
        let request = Box::new(request);
        self.input(to, Input::PeerRequest { ticket, from, caller, request, trace: Trace::None });
        self.responses.remove(&ticket)
    }

    fn ticket(&mut self, requester: Option<(usize, u32, OutgoingRequestId)>) -> Ticket {
        self.next_ticket += 1;
        self.tickets.insert(Ticket(self.next_ticket), requester);
        Ticket(self.next_ticket)
    }

    /// Returns whether a message's link is cut.
    fn is_cut(&self, message: &Message) -> bool {
        let (a, b) = match message {
            Message::Request { to, from, .. } => (*to, *from),
            Message::Response { to, request_id, starts, .. } => {
                let waits = |pending: &&PendingRequest| {
                    pending.node == *to && pending.request_id == *request_id && pending.starts == *starts
                };
                (*to, self.pending.iter().find(waits).map_or(*to, |pending| pending.to))
            }
        };
        self.cut.is_some_and(|cut| cut == (a, b) || cut == (b, a))
    }

    /// Returns whether the last delivered request has got its response.
    pub(super) fn has_response(&self) -> bool {
        !self.tickets.contains_key(&Ticket(self.next_ticket))
    }

    /// Delivers one message.
    pub(super) fn deliver(&mut self, message: Message) {
        if self.is_cut(&message) {
            return;
        }
        match message {
            Message::Request { to, from, starts, request_id, request } => {
                let ticket = self.ticket(Some((from, starts, request_id)));
                let request = Box::new(request);
                let caller = self.caller(to, &id(from));
                let from = id(from);
                self.input(to, Input::PeerRequest { ticket, from, caller, request, trace: Trace::Served(ticket.0) });
            }
            Message::Response { to, starts, request_id, answer } => {
                let waits = |pending: &PendingRequest| {
                    pending.node == to && pending.request_id == request_id && pending.starts == starts
                };
                // Nobody receives it if the node has restarted or stopped waiting.
                let Some(at) = self.pending.iter().position(waits) else { return };
                let from = id(self.pending.remove(at).to);
                self.input(to, Input::PeerResponse { request_id, from, answer: Ok(answer) });
            }
        }
    }

    /// Delivers all messages and those that follow, but drops those to this node.
    pub(super) fn deliver_all_except(&mut self, node: usize) {
        while let Some(message) = self.in_transit.pop_front() {
            let to = match &message {
                Message::Request { to, .. } | Message::Response { to, .. } => *to,
            };
            if to != node {
                self.deliver(message);
            }
        }
    }

    /// Delivers all messages and those that follow.
    pub(super) fn deliver_all(&mut self) {
        while let Some(message) = self.in_transit.pop_front() {
            self.deliver(message);
        }
    }

    /// Advances time and runs all timers that come due. Messages are delivered only with `settle`.
    pub(super) fn advance(&mut self, span: Span, deliver: bool) {
        let end = self.now + span;
        loop {
            if deliver {
                self.deliver_all();
            }
            let next_wake = (0..self.nodes.len()).filter_map(|node| self.next_wake(node));
            let next = next_wake.chain(self.pending.iter().map(|pending| pending.until)).min().filter(|at| *at <= end);
            let Some(next) = next else { break };
            self.now = self.now.max(next);
            for node in 0..self.nodes.len() {
                if self.next_wake(node).is_some_and(|at| at <= self.now) {
                    let mut effects = Vec::new();
                    let now = self.time(node);
                    self.nodes[node].manager.wake(now, &mut effects);
                    let next = self.next_wake(node);
                    assert!(next.is_none_or(|at| at > self.now), "no timer may stay due: {next:?}");
                    self.commit(node, effects);
                }
            }
            while let Some(at) = self.pending.iter().position(|pending| pending.until <= self.now) {
                let PendingRequest { node, to, request_id, .. } = self.pending.remove(at);
                let answer = Err(Code::Timeout.into());
                self.input(node, Input::PeerResponse { request_id, from: id(to), answer });
            }
        }
        self.now = end;
    }

    /// Advances time on a working network.
    pub(super) fn run(&mut self, span: Span) {
        self.advance(span, true);
    }

    /// Restarts a node with another configuration.
    pub(super) fn set_config(&mut self, node: usize, config: Config) {
        self.nodes[node].spec.config = config;
        self.crash(node);
    }

    /// Kills a node and restarts it from its disk.
    pub(super) fn crash(&mut self, number: usize) {
        self.pending.retain(|pending| pending.node != number);
        let node = &mut self.nodes[number];
        node.crash_after_batch = false;
        node.starts += 1;
        node.manager = node.spec.manager();
        // At a start, the runtime has removed everything that belongs to no live contract.
        node.grants.retain(|_, grant| grant.closed.is_none());
        for ((table, key), value) in &node.tables {
            if *table != Table::Starts || crate::is_own_start_row(key) {
                node.manager.restore(*table, key, value).unwrap();
            }
        }
        let starts = node.starts;
        let mut effects = Vec::new();
        let now = self.now + node.skew;
        node.manager.start(now, starts, &mut effects);
        self.commit(number, effects);
    }

    /// Reports all closed capacity as free.
    pub(super) fn free(&mut self) {
        for node in 0..self.nodes.len() {
            self.free_at(node);
        }
    }

    /// Reports all closed capacity of a node as free.
    pub(super) fn free_at(&mut self, node: usize) {
        let closed = self.nodes[node].grants.iter().filter(|(_, grant)| grant.closed.is_some());
        let closed: Vec<AllocationId> = closed.map(|(allocation, _)| *allocation).collect();
        for allocation in closed {
            self.nodes[node].grants.remove(&allocation);
            self.input(node, Input::Manager(ToContract::Freed { allocation }));
        }
    }

    pub(super) fn buy(&mut self, plan: OrderPlan) {
        let request = RequestId(u64::from(plan.key.0[0]));
        self.input(C, Input::Manager(ToContract::Start { request, wish: Box::new(plan), trace: Trace::Own(1) }));
    }

    /// Buys, and delivers all messages that follow; returns the contract.
    pub(super) fn buy_contract(&mut self, key: u8, mode: Mode) -> ContractId {
        self.buy(order_plan(id(P), key, mode));
        self.deliver_all();
        if mode == Mode::Hold {
            self.purchase(key);
            self.deliver_all();
        }
        self.live(C).first().map(|view| view.id).unwrap_or_else(|| panic!("no contract: {:?}", self.nodes[C].effects))
    }

    pub(super) fn purchase(&mut self, key: u8) {
        let request = RequestId(u64::from(key));
        self.input(C, Input::Manager(ToContract::Purchase { request, key: Key([key; 16]), trace: Trace::Own(1) }));
    }

    pub(super) fn end(&mut self, key: u8) {
        self.input(C, Input::Manager(ToContract::End { key: Key([key; 16]), reason: EndReason::Released }));
    }

    /// Opens the peering of a contract at both parties.
    pub(super) fn activate(&mut self, contract: ContractId) {
        self.input(C, Input::Manager(ToContract::Activated { contract }));
        self.input(P, Input::Manager(ToContract::Activated { contract }));
    }
}
