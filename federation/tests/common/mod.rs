//! Several managers in a simulated network: requests and responses arrive at once, unless their connection is cut.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::panic,
    reason = "each test binary uses only some of these helpers"
)]

mod domains;
mod identities;
mod operator;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use federation::{
    Config, Effect, Input, Manager,
    messages::{CommandResponse, FederationRequest},
};
use kernel::{AllocationId, DomainKey, Manager as _, NodeId, Rng, Span, Ticket, Time};
use manager_messages::{OpenZone, Partner, PartnerUsage, ToContract, ToDiscovery};
use rear_proto::{
    Flavour, Refusal, Request, Response, Row, Table,
    flavour::Party,
    local::{Caller, DomainSecret, Realm},
    membership::Role,
    message::{Accept, Hello},
};

pub use identities::*;

pub type Rows = BTreeMap<(Table, Vec<u8>), Vec<u8>>;

pub struct Node {
    pub manager: Manager,
    pub config: Config,
    pub rows: Rows,
    pub starts: u32,
    /// The partners, as last sent to the other managers.
    pub partners: Vec<Partner>,
    pub secret: Option<DomainSecret>,
    /// The zones that partners may see, as last sent to Discovery.
    pub zones: Vec<OpenZone>,
}

/// Nodes by number, with everything that they have sent.
#[derive(Default)]
pub struct Net {
    pub now: Time,
    pub nodes: BTreeMap<u8, Node>,
    pub connected: BTreeSet<(u8, u8)>,
    /// Connections that lose all messages.
    pub cut: BTreeSet<(u8, u8)>,
    /// Connections that lose all responses.
    pub mute: BTreeSet<(u8, u8)>,
    /// Requests of this kind are lost on all connections.
    pub lost: Option<&'static str>,
    /// The requests that arrived: sender, recipient and kind.
    pub requests: Vec<(u8, u8, &'static str)>,
    /// The messages of each node to its other managers and its transport, as texts.
    pub events: Vec<(u8, String)>,
    /// The parties that each node asked its transport to keep connected.
    pub kept: Vec<(u8, Party)>,
    /// The parties whose addresses each node asked its transport to check for a duplicate.
    pub duplicate_checks: Vec<(u8, Party)>,
    /// The news for partners that use HTTP, with their times.
    pub notifications: Vec<(Time, federation::interconnect::Notification)>,
    /// Number of HELLO requests.
    pub hellos: usize,
    /// Results of partners' orders, by node.
    pub quota_results: Vec<(u8, AllocationId, Result<(), Refusal>)>,
    /// The offers of all nodes, as Discovery would report them.
    pub offers: Vec<Arc<Flavour>>,
    /// Contract's sums at each node.
    pub usage: BTreeMap<u8, PartnerUsage>,
    /// The lineages that each node last sent to Contract.
    pub lineages: BTreeMap<u8, BTreeMap<DomainKey, DomainKey>>,
    /// The sales that nodes have ended.
    pub ended: Vec<(u8, kernel::ContractId)>,
    replies: BTreeMap<Ticket, Response>,
    responses: BTreeMap<Ticket, Result<CommandResponse, Refusal>>,
    next_ticket: u64,
}

pub fn net() -> Net {
    Net { now: START, ..Net::default() }
}

impl Net {
    /// Starts a node from rows.
    pub fn add(&mut self, n: u8, rows: Vec<Row>, config: Config) {
        let manager = Manager::new(config.clone(), signer(n), Rng::from_number(n.into()));
        let node = Node {
            manager,
            config,
            rows: Rows::new(),
            starts: 0,
            partners: Vec::new(),
            secret: None,
            zones: Vec::new(),
        };
        self.nodes.insert(n, node);
        store_rows(&mut self.nodes.get_mut(&n).unwrap().rows, rows);
        self.restart(n);
    }

    /// Restarts a node from its rows; it loses its connections.
    pub fn restart(&mut self, n: u8) {
        self.drop_connections(n);
        let node = self.nodes.get_mut(&n).unwrap();
        node.starts += 1;
        node.partners.clear();
        node.zones.clear();
        node.manager =
            Manager::new(node.config.clone(), signer(n), Rng::from_number(u64::from(node.starts) << 8 | u64::from(n)));
        for ((table, key), value) in &node.rows {
            node.manager.restore(*table, key, value).unwrap();
        }
        let mut out = Vec::new();
        node.manager.start(self.now, node.starts, &mut out);
        self.run_effects(n, out);
        self.input(n, Input::Addresses(addresses(n)));
    }

    pub fn hello_of(&self, n: u8) -> Hello {
        let manager = &self.nodes[&n].manager;
        Hello {
            credentials: manager.own_domain().credentials(),
            descriptor: None,
            addresses: addresses(n),
            now: self.now,
            ..Hello::default()
        }
    }

    /// Sends a request to a node without using the sender's manager, and returns the response.
    pub fn send(&mut self, from: u8, to: u8, request: FederationRequest) -> Response {
        self.send_as(id(from), to, request)
    }

    /// Sends a request from a node that needn't be one of the numbered ones.
    pub fn send_as(&mut self, from: NodeId, to: u8, request: FederationRequest) -> Response {
        let ticket = self.ticket();
        self.input(to, Input::PeerRequest { ticket, from, request });
        self.replies.remove(&ticket).unwrap()
    }

    /// Sends ACCEPT with a secret, without using the sender's manager.
    pub fn accept_with(&mut self, n: u8, inviter: u8, secret: [u8; 16]) -> Response {
        let accept = Accept {
            secret,
            credentials: self.nodes[&n].manager.own_domain().credentials().unwrap(),
            descriptor: self.descriptor_of(n),
            addresses: addresses(n),
            message: String::new(),
            pool: None,
        };
        self.send(n, inviter, FederationRequest::Accept(Box::new(recoded(&accept))))
    }

    /// Returns the description of its domain that a node sends to strangers.
    pub fn descriptor_of(&mut self, n: u8) -> Option<rear_proto::Signed<rear_proto::membership::Descriptor>> {
        let hello = Hello { now: self.now, ..Hello::default() };
        let Response::Hello(hello) = self.send(250, n, FederationRequest::Hello(Box::new(hello))) else {
            panic!("refused")
        };
        hello.descriptor
    }

    /// Returns a node's partners as texts: name, state, the partner's reported state, and supernodes, with `*` if
    /// connected.
    pub fn views(&self, n: u8) -> Vec<String> {
        let views = self.nodes[&n].manager.partners(self.now);
        views
            .map(|view| {
                let theirs = match view.grants_access {
                    None => "?",
                    Some(true) => "on",
                    Some(false) => "off",
                };
                let mut supernodes: Vec<_> =
                    view.supernodes.iter().map(|(party, here)| (self.number(party.node), *here)).collect();
                supernodes.sort_unstable();
                let supernodes: Vec<_> =
                    supernodes.iter().map(|(n, here)| format!("{n}{}", if *here { "*" } else { "" })).collect();
                format!("{} {} theirs {theirs}: {}", view.name, view.state.name(), supernodes.join(" "))
            })
            .collect()
    }

    fn ticket(&mut self) -> Ticket {
        self.next_ticket += 1;
        Ticket(self.next_ticket)
    }

    pub fn connect(&mut self, a: u8, b: u8) {
        if a != b && self.connected.insert((a.min(b), a.max(b))) {
            for (n, other, address) in [(a, b, "/ip4/1.2.3.4/tcp/5"), (b, a, "/ip4/1.2.3.4/tcp/6")] {
                self.input(n, Input::PeerUp { party: Party { node: id(other), addresses: vec![address.to_owned()] } });
            }
        }
    }

    pub fn disconnect(&mut self, a: u8, b: u8) {
        if self.connected.remove(&(a.min(b), a.max(b))) {
            self.input(a, Input::PeerDown { node: id(b) });
            self.input(b, Input::PeerDown { node: id(a) });
        }
    }

    pub fn drop_connections(&mut self, n: u8) {
        for other in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.disconnect(n, other);
        }
    }

    /// Returns 0 for a node without a number, which never runs.
    pub fn number(&self, node: NodeId) -> u8 {
        static NUMBERS: std::sync::LazyLock<BTreeMap<NodeId, u8>> =
            std::sync::LazyLock::new(|| (1..=u8::MAX).map(|n| (id(n), n)).collect());
        NUMBERS.get(&node).copied().unwrap_or(0)
    }

    pub fn input(&mut self, n: u8, input: Input) {
        if self.nodes.contains_key(&n) {
            let out = self.handle(n, input);
            self.run_effects(n, out);
        }
    }

    /// Gives a node an input, and returns its effects.
    fn handle(&mut self, n: u8, input: Input) -> Vec<Effect> {
        let mut out = Vec::new();
        self.nodes.get_mut(&n).unwrap().manager.handle(self.now, input, &mut out);
        // A response may wait for the sums.
        if let Some(place) = out.iter().position(|effect| matches!(effect, Effect::Contract(ToContract::SumUsage))) {
            out.remove(place);
            out.extend(self.sum_usage(n));
        }
        out
    }

    fn sum_usage(&mut self, n: u8) -> Vec<Effect> {
        self.handle(n, Input::Manager(manager_messages::ToFederation::Usage(Box::new(self.usage[&n].clone()))))
    }

    /// Advances the time, and runs all timers in order.
    pub fn advance(&mut self, span: Span) {
        let end = self.now + span;
        while let Some((at, n)) =
            self.nodes.iter().filter_map(|(n, node)| Some((node.manager.next_wake()?.0, *n))).min()
            && at <= end
        {
            self.now = self.now.max(at);
            let mut out = Vec::new();
            let node = self.nodes.get_mut(&n).unwrap();
            node.manager.wake(self.now, &mut out);
            self.run_effects(n, out);
        }
        self.now = end;
    }

    /// Carries out a node's effects; requests and responses arrive at once, in order.
    fn run_effects(&mut self, n: u8, out: Vec<Effect>) {
        let mut queue: VecDeque<(u8, Effect)> = out.into_iter().map(|effect| (n, effect)).collect();
        while let Some((n, effect)) = queue.pop_front() {
            match effect {
                Effect::Keep(row) => store_rows(&mut self.nodes.get_mut(&n).unwrap().rows, vec![row]),
                Effect::Reply { ticket, answer } => {
                    self.replies.insert(ticket, answer);
                }
                Effect::Respond { ticket, result } => {
                    self.responses.insert(ticket, result);
                }
                Effect::SendRequest { request_id, to, request, .. } => {
                    self.hellos += usize::from(matches!(request, Request::Hello(_)));
                    let (answer, more) = self.deliver(n, &to, request);
                    queue.extend(more);
                    let out = self.handle(n, Input::PeerResponse { request_id, from: to.node, answer });
                    queue.extend(out.into_iter().map(|effect| (n, effect)));
                }
                Effect::MemberGone { node, removed } => {
                    let other = self.number(node);
                    self.events.push((n, format!("gone {other}{}", if removed { " removed" } else { "" })));
                    if removed && self.connected.remove(&(n.min(other), n.max(other))) {
                        for (n, node) in [(n, node), (other, id(n))] {
                            let out = self.handle(n, Input::PeerDown { node });
                            queue.extend(out.into_iter().map(|effect| (n, effect)));
                        }
                    }
                }
                Effect::MemberUp { party, role, realm } => {
                    let n_of = self.number(party.node);
                    let at = if party.addresses == addresses(n_of) { "" } else { " somewhere" };
                    let of = match realm {
                        Realm::Own => "",
                        Realm::Partner(domain) if domain == key("alpha") => " of alpha",
                        Realm::Partner(domain) if domain == key("beta") => " of beta",
                        Realm::Partner(_) => " of another",
                        Realm::Catalogue => {
                            assert_eq!(role, Role::Catalogue);
                            ""
                        }
                    };
                    self.events.push((n, format!("up {n_of} {}{of}{at}", role.name())));
                }
                Effect::Discovery(ToDiscovery::EndpointDown { node }) => {
                    self.events.push((n, format!("down {}", self.number(node))))
                }
                Effect::KeepConnected(party) => {
                    self.events.push((n, format!("keep {}", self.number(party.node))));
                    self.kept.push((n, party));
                }
                Effect::NotifyPartner(news) => self.notifications.push((self.now, *news)),
                Effect::CheckDuplicate(party) => self.duplicate_checks.push((n, party)),
                Effect::Partners(partners) => self.nodes.get_mut(&n).unwrap().partners = partners.to_vec(),
                Effect::Discovery(ToDiscovery::Secret(secret)) => self.nodes.get_mut(&n).unwrap().secret = Some(secret),
                Effect::Discovery(ToDiscovery::Zones(zones)) => self.nodes.get_mut(&n).unwrap().zones = zones.to_vec(),
                Effect::Contract(ToContract::SumUsage) => {
                    queue.extend(self.sum_usage(n).into_iter().map(|effect| (n, effect)))
                }
                Effect::Contract(ToContract::Lineages(lineages)) => drop(self.lineages.insert(n, lineages)),
                Effect::Rear(manager_messages::ToRear::EndSale { contract }) => self.ended.push((n, contract)),
                Effect::Rear(_)
                | Effect::Orchestrator(_)
                | Effect::Contract(ToContract::Shares(_) | ToContract::Roster(_)) => {}
                Effect::Contract(ToContract::Resolved { allocation: order, route, .. }) => {
                    self.quota_results.push((n, order, route.map(|_| ())))
                }
                Effect::Contract(ToContract::MemberGone { node }) => {
                    self.events.push((n, format!("estranged {}", self.number(node))))
                }
                Effect::Contract(ToContract::Credentials(credentials)) => {
                    assert_eq!(credentials.certificate.claimed().unwrap().node, id(n));
                    self.events.push((n, "credentials".to_owned()));
                }
                other => panic!("message for another manager: {other:?}"),
            }
        }
    }

    fn deliver(&mut self, n: u8, to: &Party, request: Request) -> (Result<Response, Refusal>, Vec<(u8, Effect)>) {
        let other = self.number(to.node);
        let wire = (n.min(other), n.max(other));
        if self.cut.contains(&wire)
            || self.lost == Some(request.name())
            || !self.connected.contains(&wire)
            || !self.nodes.contains_key(&other)
        {
            return (Err(rear_proto::Code::Timeout.into()), Vec::new());
        }
        self.requests.push((n, other, request.name()));
        let request = match request {
            Request::Hello(hello) => FederationRequest::Hello(Box::new(recoded(&hello))),
            Request::Join(join) => FederationRequest::Join(Box::new(join)),
            Request::Accept(accept) => FederationRequest::Accept(Box::new(recoded(&accept))),
            Request::Partners(partners) => FederationRequest::Partners(Box::new(recoded(&partners))),
            Request::Statement(statement) => FederationRequest::Statement(Box::new(recoded(&*statement))),
            Request::Keeping(keeping) => FederationRequest::Keeping(Box::new(recoded(&*keeping))),
            Request::Minutes(sync) => FederationRequest::Minutes(Box::new(recoded(&sync))),
            other => panic!("{other:?}"),
        };
        let ticket = self.ticket();
        let mut answer = Err(rear_proto::Code::Timeout.into());
        let mut more = Vec::new();
        for effect in self.handle(other, Input::PeerRequest { ticket, from: id(n), request }) {
            match effect {
                Effect::Reply { ticket: of, answer: response } if of == ticket => {
                    answer = match response {
                        Response::Refused(refusal) => Err(refusal),
                        response => Ok(recoded(&response)),
                    }
                }
                effect => more.push((other, effect)),
            }
        }
        if self.mute.contains(&wire) {
            answer = Err(rear_proto::Code::Timeout.into());
        }
        (answer, more)
    }

    /// Returns and removes the texts in `events` of one node.
    pub fn take_events(&mut self, n: u8) -> Vec<String> {
        let (its, rest) = std::mem::take(&mut self.events).into_iter().partition(|(by, _)| *by == n);
        self.events = rest;
        let its: Vec<(u8, String)> = its;
        its.into_iter().map(|(_, what)| what).collect()
    }

    /// Returns the valid members that a node knows.
    pub fn live(&self, n: u8) -> Vec<u8> {
        let manager = &self.nodes[&n].manager;
        let mut live: Vec<u8> = manager
            .members()
            .filter(|view| manager.own_domain().is_live(self.now, &view.node))
            .map(|view| self.number(view.node))
            .collect();
        live.sort_unstable();
        live
    }

    pub fn warning(&self, n: u8) -> Option<String> {
        self.nodes[&n].manager.status(self.now).unwrap().warnings.first().map(ToString::to_string)
    }
}

pub fn store_rows(table: &mut Rows, rows: Vec<Row>) {
    for Row { table: of, key, value } in rows {
        match value {
            Some(value) => table.insert((of, key), value),
            None => table.remove(&(of, key)),
        };
    }
}

pub fn caller(net: &Net, at: u8, node: NodeId) -> Caller {
    let request = Request::Hello(net.hello_of(at));
    net.nodes[&at].manager.authorise(net.now, &node, &request).unwrap()
}

pub fn is_partner(net: &Net, at: u8, node: u8) -> bool {
    matches!(caller(net, at, id(node)), Caller::Partner { .. })
}

pub fn is_visitor(net: &Net, at: u8, node: u8) -> bool {
    matches!(caller(net, at, id(node)), Caller::Visitor { .. })
}

/// Returns a node's HELLO, with the description of its domain.
pub fn full_hello(net: &mut Net, n: u8) -> Hello {
    let descriptor = net.descriptor_of(n);
    Hello { descriptor, ..net.hello_of(n) }
}

pub fn send_hello(net: &mut Net, from: u8, to: u8, hello: &Hello) -> Hello {
    match net.send(from, to, FederationRequest::Hello(Box::new(recoded(hello)))) {
        Response::Hello(hello) => hello,
        other => panic!("{other:?}"),
    }
}
