//! Several managers, connected by a simulated network that may lose, repeat and delay messages.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::panic,
    reason = "each test binary uses its own part of this"
)]

mod node;
mod samples;

use std::collections::{BTreeMap, BTreeSet};

use discovery::{Config, Effect, Input, Manager};
use kernel::{DomainKey, FlavourId, Manager as _, NodeId, OutgoingRequestId, Rng, Span, Ticket, Time};
use manager_messages::{Partner, PeerOutcome, ToDiscovery, ToRear};
use rear_proto::{
    CapacityDigest, Code, Flavour, Refusal, Request, Response, Signer, Trace,
    flavour::{Domain, Party},
    local::{Caller, DomainSecret, NodeIdentity, Realm},
    membership::Role,
};

pub use self::{
    node::{Delivery, Node, Packet},
    samples::{domain, everything, list, name_of, offer},
};

/// Decides the delivery of each message.
type Fate<'a> = &'a mut dyn FnMut(&Packet) -> Delivery;

/// The simulated network.
#[derive(Default)]
pub struct Net {
    pub nodes: Vec<Node>,
    pub now: Time,
    /// Sent requests, in order: sender, receiver and request.
    pub log: Vec<(usize, usize, Request)>,
    /// Sent capacity digests, kept separately since few tests need them.
    pub digests: Vec<(usize, usize, CapacityDigest)>,
    pub delayed: Vec<Packet>,
    held: Vec<(Packet, Result<Response, Refusal>)>,
    pub off: BTreeSet<(DomainKey, DomainKey)>,
    connections: BTreeSet<(usize, usize)>,
    silent: BTreeMap<(Time, u64), (usize, OutgoingRequestId, usize)>,
    next: u64,
}

/// Three partner domains, alpha, beta and gamma, with a supernode each; beta has a second node.
pub mod three {
    use super::{Config, Net, Role, domain, everything};

    pub const SC: usize = 0;
    pub const SP: usize = 1;
    pub const SG: usize = 2;
    /// The plain node of beta.
    pub const P: usize = 3;

    /// Creates the nodes; `beta` is the configuration of beta's nodes.
    pub fn world_with(beta: Config) -> Net {
        let mut net = Net::new();
        for (number, config) in [(1, everything()), (2, beta.clone()), (3, everything())] {
            net.node(domain(number), Role::Supernode, config);
        }
        net.node(domain(2), Role::Node, beta);
        net.partners();
        for (a, b) in [(SC, SP), (SC, SG), (SG, SP), (SP, P)] {
            net.connect(a, b);
        }
        net
    }
}

impl Net {
    pub fn new() -> Self {
        Self { now: Time(1_000_000), ..Self::default() }
    }

    /// Adds a node and returns its number.
    pub fn node(&mut self, domain: DomainKey, role: Role, config: Config) -> usize {
        let n = self.nodes.len();
        let signer = Signer::from_secret(&[u8::try_from(n).unwrap() + 1; 32]);
        let me = NodeIdentity { signer: signer.clone(), domain, role };
        let manager = Manager::new(config.clone(), me, Rng::from_number(n as u64));
        let id = signer.id();
        let node = Node {
            manager,
            signer,
            id,
            domain,
            role,
            config,
            starts: 1,
            failed: Vec::new(),
            answers: Vec::new(),
            rows: BTreeMap::new(),
        };
        self.nodes.push(node);
        self.begin(n);
        n
    }

    fn begin(&mut self, n: usize) {
        let mut out = Vec::new();
        let now = self.now;
        let starts = self.nodes[n].starts;
        self.nodes[n].manager.start(now, starts, &mut out);
        self.process_effects(n, out, &mut |_| Delivery::Arrive);
        if self.nodes[n].role == Role::Supernode {
            let secret = DomainSecret(self.nodes[n].domain.0);
            self.handle(n, Input::Manager(ToDiscovery::Secret(secret)));
        }
    }

    /// Restarts a node without its rows, and restores its connections.
    pub fn restart(&mut self, n: usize) {
        self.nodes[n].rows.clear();
        self.restart_with_rows(n);
    }

    /// Restarts a node with its rows, and restores its connections.
    pub fn restart_with_rows(&mut self, n: usize) {
        for (a, b) in self.connections_of(n) {
            self.cut(a, b);
            self.connections.insert((a, b));
        }
        self.restart_unnoticed(n);
    }

    fn connections_of(&self, n: usize) -> Vec<(usize, usize)> {
        self.connections.iter().copied().filter(|(left, right)| *left == n || *right == n).collect()
    }

    /// Restarts a node with its rows, before the other nodes notice that its old connections are gone.
    pub fn restart_unnoticed(&mut self, n: usize) {
        let Node { signer, domain, role, config, .. } = &self.nodes[n];
        let me = NodeIdentity { signer: signer.clone(), domain: *domain, role: *role };
        self.nodes[n].manager = Manager::new(config.clone(), me, Rng::from_number(77));
        for row in self.nodes[n].rows.clone().into_values() {
            let Some(value) = &row.value else { continue };
            self.nodes[n].manager.restore(row.table, &row.key, value).unwrap();
        }
        self.nodes[n].starts += 1;
        self.begin(n);
        for (a, b) in self.connections_of(n) {
            self.connect(a, b);
        }
    }

    /// Connects two nodes.
    pub fn connect(&mut self, a: usize, b: usize) {
        self.connections.insert((a, b));
        for (at, other) in [(a, b), (b, a)] {
            let here = &self.nodes[at];
            let there = &self.nodes[other];
            // For a catalogue, visitors are no endpoints.
            let realm = if there.role == Role::Catalogue {
                Realm::Catalogue
            } else if here.domain == there.domain {
                Realm::Own
            } else if here.role == Role::Catalogue {
                continue;
            } else {
                Realm::Partner(there.domain)
            };
            let party = Party { node: there.id, addresses: vec![format!("/ip4/127.0.0.1/udp/{other}/quic-v1")] };
            let role = there.role;
            self.handle(at, Input::Manager(ToDiscovery::EndpointUp { party, role, realm }));
        }
    }

    pub fn cut(&mut self, a: usize, b: usize) {
        self.connections.remove(&(a, b));
        for (at, other) in [(a, b), (b, a)] {
            let node = self.nodes[other].id;
            self.handle(at, Input::Manager(ToDiscovery::EndpointDown { node }));
        }
    }

    /// Closes a connection and opens it again.
    pub fn reconnect(&mut self, a: usize, b: usize) {
        self.cut(a, b);
        self.connect(a, b);
    }

    /// Wakes a node and holds back the responses to its requests.
    pub fn wake_and_hold(&mut self, n: usize) {
        for effect in self.wake(n) {
            let Effect::SendRequest { request_id, to, request, deadline, .. } = effect else { continue };
            let to = self.nodes.iter().position(|node| node.id == to.node).unwrap();
            self.log.push((n, to, request.clone()));
            let packet = Packet { from: n, to, request_id, request, deadline: self.now + deadline };
            let answer = self.deliver(&packet, &mut |_| Delivery::Arrive);
            self.held.push((packet, answer));
        }
    }

    /// Delivers the responses that were held back.
    pub fn deliver_held(&mut self) {
        for (packet, answer) in std::mem::take(&mut self.held) {
            self.answered(packet.from, packet.to, packet.request_id, answer, &mut |_| Delivery::Arrive);
        }
    }

    /// Wakes a node at its next wake-up and gives all of its requests this response. Returns the number of requests, or
    /// `None` if the node has no wake-up within the span.
    pub fn answer_all(&mut self, n: usize, within: Span, answer: &Response) -> Option<usize> {
        let (at, _) = self.nodes[n].manager.next_wake()?;
        if at > self.now + within {
            return None;
        }
        self.now = self.now.max(at);
        let mut asked = 0;
        for effect in self.wake(n) {
            let Effect::SendRequest { request_id, to, .. } = effect else { continue };
            asked += 1;
            let input = Input::PeerResponse { request_id, from: to.node, answer: Ok(answer.clone()), took: Span::ZERO };
            self.handle(n, input);
        }
        Some(asked)
    }

    /// Makes all domains with a supernode partners of each other, except those in `off`.
    pub fn partners(&mut self) {
        for n in 0..self.nodes.len() {
            let own_domain = self.nodes[n].domain;
            let mut partners: BTreeMap<DomainKey, Partner> = BTreeMap::new();
            for node in self.nodes.iter().filter(|node| node.domain != own_domain && node.role == Role::Supernode) {
                let key = node.domain;
                let partner = partners.entry(key).or_insert_with(|| Partner {
                    domain: Domain { key, name: name_of(&key) },
                    name: name_of(&key),
                    on: !self.off.contains(&(own_domain, key)),
                    is_suspended: false,
                    is_of_pool: false,
                    loan: None,
                    supernodes: Vec::new(),
                });
                partner.supernodes.push(node.id);
            }
            self.handle(n, Input::Manager(ToDiscovery::Partners(partners.into_values().collect())));
        }
    }

    /// Feeds an input and delivers all messages that follow at once.
    pub fn handle(&mut self, n: usize, input: Input) {
        self.handle_over(n, input, |_| Delivery::Arrive);
    }

    pub fn handle_over(&mut self, n: usize, input: Input, mut fate: impl FnMut(&Packet) -> Delivery) {
        let mut out = Vec::new();
        self.nodes[n].manager.handle(self.now, input, &mut out);
        self.process_effects(n, out, &mut fate);
    }

    fn wake(&mut self, n: usize) -> Vec<Effect> {
        let mut out = Vec::new();
        self.nodes[n].manager.wake(self.now, &mut out);
        out
    }

    pub fn own(&mut self, n: usize, flavour: Flavour) {
        self.handle(n, Input::Manager(ToDiscovery::OwnChanged(Box::new(flavour))));
    }

    /// Advances time; messages arrive at once.
    pub fn pass(&mut self, span: Span) {
        self.pass_over(span, |_| Delivery::Arrive);
    }

    /// Advances time; `fate` decides the delivery of each message.
    pub fn pass_over(&mut self, span: Span, mut fate: impl FnMut(&Packet) -> Delivery) {
        let end = self.now + span;
        loop {
            let wakes = self.nodes.iter().enumerate();
            let wake = wakes.filter_map(|(n, node)| Some((node.manager.next_wake()?.0, n))).min();
            let timeout = self.silent.first_key_value().map(|((at, _), _)| *at);
            match (wake, timeout) {
                (_, Some(at)) if at <= end && wake.is_none_or(|(wake, _)| at <= wake) => {
                    self.now = self.now.max(at);
                    let (_, (n, request_id, to)) = self.silent.pop_first().unwrap();
                    self.answered(n, to, request_id, Err(Code::Timeout.into()), &mut fate);
                }
                (Some((at, n)), _) if at <= end => {
                    self.now = self.now.max(at);
                    let out = self.wake(n);
                    let next = self.nodes[n].manager.next_wake();
                    assert!(
                        next.is_none_or(|(next, _)| next > self.now) || !out.is_empty(),
                        "the manager must do all work that is due: {next:?}"
                    );
                    self.process_effects(n, out, &mut fate);
                }
                _ => break,
            }
        }
        self.now = end;
    }

    fn process_effects(&mut self, n: usize, out: Vec<Effect>, fate: Fate<'_>) {
        for effect in out {
            match effect {
                Effect::SendRequest { request_id, to, request, deadline, .. } => {
                    let to = self.nodes.iter().position(|node| node.id == to.node).unwrap();
                    match &request {
                        Request::CapacityDigest(digest) => self.digests.push((n, to, digest.clone())),
                        request => self.log.push((n, to, request.clone())),
                    }
                    let packet = Packet { from: n, to, request_id, request, deadline: self.now + deadline };
                    self.send(packet, fate);
                }
                Effect::Reply { ticket, answer } => self.nodes[n].answers.push((ticket, answer)),
                Effect::Keep(row) => {
                    self.nodes[n].rows.insert(row.key.clone(), row);
                }
                Effect::Rear(ToRear::PeerObserved { peer, outcome: PeerOutcome::Failed }) => {
                    self.nodes[n].failed.push(peer)
                }
                _ => {}
            }
        }
    }

    fn send(&mut self, packet: Packet, fate: Fate<'_>) {
        match fate(&packet) {
            Delivery::Arrive => {
                let answer = self.deliver(&packet, fate);
                self.answered(packet.from, packet.to, packet.request_id, answer, fate);
            }
            Delivery::Repeat => {
                let answer = self.deliver(&packet, fate);
                let _ = self.deliver(&packet, fate);
                self.answered(packet.from, packet.to, packet.request_id, answer, fate);
            }
            Delivery::Lose => self.unanswered(&packet),
            Delivery::LoseAnswer => {
                let _ = self.deliver(&packet, fate);
                self.unanswered(&packet);
            }
            Delivery::Delay => {
                self.unanswered(&packet);
                self.delayed.push(packet);
            }
        }
    }

    fn unanswered(&mut self, packet: &Packet) {
        self.next += 1;
        self.silent.insert((packet.deadline, self.next), (packet.from, packet.request_id, packet.to));
    }

    /// Delivers the delayed messages and ignores their responses.
    pub fn release(&mut self) {
        for packet in std::mem::take(&mut self.delayed) {
            let _ = self.deliver(&packet, &mut |_| Delivery::Arrive);
        }
    }

    fn answered(
        &mut self,
        n: usize,
        from: usize,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
        fate: Fate<'_>,
    ) {
        let from = self.nodes[from].id;
        self.handle_over(n, Input::PeerResponse { request_id, from, answer, took: Span::millis(10) }, fate);
    }

    fn deliver(&mut self, packet: &Packet, fate: Fate<'_>) -> Result<Response, Refusal> {
        let Packet { from, to, request, .. } = packet;
        // Encodes and decodes the message, so that the receiver has to verify its signatures again.
        let bytes = rear_proto::wire::codec::encode(request);
        assert!(bytes.len() < rear_proto::wire::frame::MAX_REQUEST as usize, "{} bytes", bytes.len());
        let answer = self.request_id(*from, *to, rear_proto::wire::codec::decode(&bytes).unwrap(), fate);
        match answer {
            Response::Refused(refusal) => Err(refusal),
            answer => Ok(rear_proto::wire::codec::decode(&rear_proto::wire::codec::encode(&answer)).unwrap()),
        }
    }

    /// Returns the caller that one node is for another.
    pub fn caller(&self, from: usize, to: usize) -> Caller {
        let here = &self.nodes[to];
        let there = &self.nodes[from];
        if here.domain == there.domain {
            Caller::Member(there.role)
        } else if here.role == Role::Catalogue {
            Caller::Visitor { domain: there.domain }
        } else {
            Caller::Partner { domain: there.domain, on: !self.off.contains(&(here.domain, there.domain)) }
        }
    }

    fn request_id(&mut self, from: usize, to: usize, request: Request, fate: Fate<'_>) -> Response {
        self.next += 1;
        let ticket = Ticket(self.next);
        let caller = self.caller(from, to);
        let id = self.nodes[from].id;
        let input =
            Input::PeerRequest { ticket, from: id, caller, request: Box::new(request), trace: Trace::Served(1) };
        self.handle_over(to, input, fate);
        let at = self.nodes[to].answers.iter().position(|(of, _)| *of == ticket);
        at.map_or_else(|| Response::Refused(Code::Timeout.into()), |at| self.nodes[to].answers.swap_remove(at).1)
    }

    /// Sends a request from one node to another and returns the response.
    pub fn send_request(&mut self, from: usize, to: usize, request: Request) -> Response {
        self.request_id(from, to, request, &mut |_| Delivery::Arrive)
    }

    /// Returns a node's candidates: the node that reported each, its id, and the changes in its epoch.
    pub fn view(&self, n: usize) -> Vec<(NodeId, FlavourId, u64)> {
        let mut view: Vec<_> = self.nodes[n]
            .manager
            .candidates(self.now)
            .map(|seen| (seen.seen_via, seen.flavour.id, seen.flavour.epoch.changes))
            .collect();
        view.sort();
        view
    }

    /// Returns the names of the requests sent from one node to another since the log was cleared.
    pub fn sent(&self, from: usize, to: usize) -> Vec<&'static str> {
        self.log
            .iter()
            .filter(|(sender, receiver, _)| (*sender, *receiver) == (from, to))
            .map(|(_, _, request)| request.name())
            .collect()
    }

    /// Starts a discovery at a node, as its operator would.
    pub fn discover(&mut self, n: usize, text: &str) {
        let selector = text.parse().unwrap();
        self.handle(n, Input::Discover { ticket: Ticket(0), selector, k: 100, explain: false });
    }
}
