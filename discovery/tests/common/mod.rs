//! A manager under test, with functions for offers and inputs.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    clippy::panic,
    reason = "each test binary uses its own part of this"
)]

use discovery::{Config, Effect, Input, Manager, config::Expose};
use kernel::{
    DomainKey, FlavourId, Manager as _, NodeId, OutgoingRequestId, Quantity, RequestId, Resources, Rng, Span, Ticket,
    Time,
};
use manager_messages::{OfferQuery, OrderRoute, Partner, ToDiscovery, ToRear};
use rear_proto::{
    Action, Epoch, Flavour, Kind, Policies, Properties, Refusal, Request, Response, Row, Selector, Trace,
    flavour::{Domain, K8Slice, Partitionable, Party},
    local::{Caller, Candidate, DomainSecret, NodeIdentity, Realm},
    membership::Role,
    message::{Flavours, List, Scope},
    price::{Money, Period, Price},
    signed::Signer,
};

/// Number of the node under test.
pub const ME: u8 = 1;
pub const TRACE: Trace = Trace::Own(7);
/// Domain of all nodes, unless a test states another one.
pub const ALPHA: DomainKey = DomainKey([9; 32]);

/// Partners.
pub const BETA: DomainKey = DomainKey([10; 32]);
pub const GAMMA: DomainKey = DomainKey([11; 32]);

pub fn domain(key: DomainKey) -> Domain {
    let name = ["alpha", "beta", "gamma", "delta"][usize::from(key.0[0] - 9).min(3)];
    Domain { key, name: name.to_owned() }
}

/// Returns the origin of an offer's capacity, which is the same on all paths.
pub const fn origin(id: u8) -> FlavourId {
    FlavourId([id.wrapping_add(100); 16])
}

/// Returns the key of a node that has one: the node under test, and those from 200 on.
pub fn signer(n: u8) -> Signer {
    Signer::from_secret(&[n; 32])
}

const fn has_a_key(n: u8) -> bool {
    n == ME || n >= 200
}

pub fn node(n: u8) -> NodeId {
    if has_a_key(n) { signer(n).id() } else { NodeId([n; 32]) }
}

/// Returns the number of a node.
pub fn number(id: &NodeId) -> u8 {
    (0..=u8::MAX).filter(|n| has_a_key(*n)).find(|n| node(*n) == *id).unwrap_or(id.0[0])
}

pub fn party(n: u8) -> Party {
    Party { node: node(n), addresses: vec![format!("/ip4/127.0.0.1/udp/{n}/quic-v1")] }
}

fn amounts(cpu: u64) -> Resources {
    Resources {
        cpu: Quantity::units(cpu),
        memory: Quantity::bytes(cpu << 30),
        pods: Quantity::units(8),
        ..Resources::default()
    }
}

/// Returns offer `id` of node `n`, with this number of 8 cores free, at a price per hour for all of them.
pub fn offer(n: u8, id: u8, cpu: u64, euros: u64) -> Flavour {
    Flavour {
        id: FlavourId([id; 16]),
        epoch: Epoch { starts: 1, changes: 1 },
        owner: node(n),
        domain: Domain { key: ALPHA, name: "alpha".to_owned() },
        provider: party(n),
        kind: Kind::K8Slice(K8Slice { architecture: "amd64".to_owned(), ..K8Slice::default() }),
        base: amounts(8),
        available: amounts(cpu),
        properties: Properties::default(),
        policies: Policies {
            partitionable: Some(Partitionable {
                min: Resources { cpu: Quantity::millis(100), ..Resources::default() },
                step: Resources::default(),
            }),
            aggregatable: None,
        },
        price: Price {
            amount: Money(euros * 1_000_000),
            currency: "EUR".parse().unwrap(),
            period: Period::Hour,
            priced: vec![kernel::Resource::Cpu],
        },
        location: None,
        origin: origin(id),
        expires_in: Span::secs(60),
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    }
}

/// Moves an offer to another domain.
pub fn of(key: DomainKey, flavour: Flavour) -> Flavour {
    Flavour { domain: domain(key), ..flavour }
}

pub fn partner(key: DomainKey, supernodes: &[u8]) -> Partner {
    let supernodes = supernodes.iter().map(|n| node(*n)).collect();
    Partner {
        domain: domain(key),
        name: domain(key).name,
        on: true,
        is_suspended: false,
        is_of_pool: false,
        loan: None,
        supernodes,
    }
}

/// Returns a rule that exposes the offers that a selector matches.
pub fn expose(partners: &[&str], what: &str, resale: bool) -> Expose {
    let partners = partners.iter().map(|name| (*name).to_owned()).collect();
    Expose { partners, what: selector(what), resale }
}

pub fn at_epoch(flavour: Flavour, changes: u64) -> Flavour {
    Flavour { epoch: Epoch { starts: 1, changes }, ..flavour }
}

pub fn selector(text: &str) -> Selector {
    text.parse().unwrap()
}

pub fn flavours(flavours: Vec<Flavour>) -> Flavours {
    Flavours { flavours, partial: false, silent: 0 }
}

pub fn ids(candidates: &[Candidate]) -> Vec<u8> {
    candidates.iter().map(|candidate| candidate.flavour.id.0[0]).collect()
}

/// The stored form of a candidate, as the manager reads it.
#[derive(serde::Serialize, serde::Deserialize)]
struct Kept {
    flavour: Flavour,
    seen: Time,
    via: NodeId,
    expires: Time,
}

impl rear_proto::Record for Kept {
    const VERSION: u16 = 2;
}

pub struct World {
    pub manager: Manager,
    pub now: Time,
    pub rows: Vec<Row>,
}

pub fn world() -> World {
    world_with(Config::default())
}

pub fn world_with(config: Config) -> World {
    world_as(Role::Node, config)
}

/// Creates a supernode of alpha with a domain secret, and beta and gamma as partners.
pub fn supernode(config: Config) -> World {
    let mut world = world_as(Role::Supernode, config);
    world.handle(Input::Manager(ToDiscovery::Partners([partner(BETA, &[20, 21]), partner(GAMMA, &[30])].into())));
    world.handle(Input::Manager(ToDiscovery::Secret(DomainSecret([7; 32]))));
    world
}

pub fn world_as(role: Role, config: Config) -> World {
    let me = NodeIdentity { signer: signer(ME), domain: ALPHA, role };
    World { manager: Manager::new(config, me, Rng::from_number(1)), now: Time(1_000_000), rows: Vec::new() }
}

impl World {
    /// Starts the manager.
    pub fn start(&mut self) -> Vec<Effect> {
        let mut out = Vec::new();
        self.manager.start(self.now, 1, &mut out);
        self.collect_rows(out)
    }

    /// Handles one input and returns the effects, except rows, which are collected, and feed messages.
    pub fn handle(&mut self, input: Input) -> Vec<Effect> {
        let mut out = Vec::new();
        self.manager.handle(self.now, input, &mut out);
        self.collect_rows(out)
    }

    /// Advances time, waking the manager whenever it is due.
    pub fn pass(&mut self, span: Span) -> Vec<Effect> {
        let end = self.now + span;
        let mut all = Vec::new();
        while let Some((at, _)) = self.manager.next_wake()
            && at <= end
        {
            self.now = self.now.max(at);
            let mut out = Vec::new();
            self.manager.wake(self.now, &mut out);
            all.extend(self.collect_rows(out));
            let next = self.manager.next_wake();
            assert!(next.is_none_or(|(next, _)| next > self.now), "the manager must do all work that is due");
        }
        self.now = end;
        all
    }

    fn collect_rows(&mut self, out: Vec<Effect>) -> Vec<Effect> {
        let mut rest = Vec::new();
        for effect in out {
            match effect {
                Effect::Keep(row) => self.rows.push(row),
                // Other files test the feeds and subscriptions.
                Effect::SendRequest { request, .. } if !matches!(request, Request::List(_)) => {}
                other => rest.push(other),
            }
        }
        rest
    }

    pub fn up(&mut self, n: u8) {
        let effects = self.handle(Input::Manager(ToDiscovery::EndpointUp {
            party: party(n),
            role: Role::Node,
            realm: Realm::Own,
        }));
        assert!(effects.is_empty(), "{effects:?}");
    }

    pub fn up_as(&mut self, n: u8, role: Role, realm: Realm) {
        let effects = self.handle(Input::Manager(ToDiscovery::EndpointUp { party: party(n), role, realm }));
        assert!(effects.is_empty(), "{effects:?}");
    }

    /// Connects a partner's supernode.
    pub fn up_partner(&mut self, n: u8, key: DomainKey) {
        self.up_as(n, Role::Supernode, Realm::Partner(key));
    }

    pub fn list_from(&mut self, ticket: u64, from: u8, caller: Caller, list: List) -> Vec<Effect> {
        let trace = Trace::Served(ticket);
        let ticket = Ticket(ticket);
        self.handle(Input::PeerRequest {
            ticket,
            from: node(from),
            caller,
            request: Box::new(Request::List(list)),
            trace,
        })
    }

    /// Returns the offers that a member gets.
    pub fn shown_to_member(&mut self, query: u8, text: &str) -> Vec<Flavour> {
        let list = List { scope: Scope::Partners, ..list(query, text, 64) };
        listed(&self.list_from(u64::from(query), 5, MEMBER, list))
    }

    /// Returns the offers that a partner gets.
    pub fn shown_to(&mut self, key: DomainKey, query: u8, text: &str) -> Vec<Flavour> {
        let list = List { scope: Scope::Partners, ..list(query, text, 64) };
        let from = if key == BETA { 20 } else { 30 };
        listed(&self.list_from(u64::from(query), from, caller(key), list))
    }

    /// Adds an offer of one of the domain's nodes, as if it had been advertised.
    pub fn add_advertised(&mut self, flavour: Flavour) {
        let key = [flavour.provider.node.as_bytes(), flavour.id.as_bytes() as &[u8]].concat();
        let via = flavour.provider.node;
        let expires = self.now + flavour.expires_in;
        let row = Row::put(rear_proto::Table::Candidates, key, &Kept { flavour, seen: self.now, via, expires });
        self.manager.restore(row.table, &row.key, row.value.as_ref().unwrap()).unwrap();
        self.rows.push(row);
    }

    pub fn resolve(&mut self, id: FlavourId, caller: Caller) -> Result<OrderRoute, Refusal> {
        let allocation = kernel::AllocationId([1; 16]);
        let effects = self.handle(Input::Manager(ToDiscovery::Resolve {
            allocation,
            flavour: id,
            partition: Default::default(),
            returns: false,
            caller,
        }));
        match effects.as_slice() {
            [Effect::Resolved { route, .. }] => route.clone(),
            other => panic!("{other:?}"),
        }
    }

    pub fn own(&mut self, flavour: Flavour) {
        assert!(self.handle(Input::Manager(ToDiscovery::OwnChanged(Box::new(flavour)))).is_empty());
    }

    pub fn discover(&mut self, request: u64, text: &str, k: usize) -> Vec<Effect> {
        self.discover_but(request, text, k, &[])
    }

    pub fn discover_but(&mut self, request: u64, text: &str, k: usize, exclude: &[u8]) -> Vec<Effect> {
        let exclude = exclude.iter().map(|id| FlavourId([*id; 16])).collect();
        self.handle(Input::Manager(ToDiscovery::Discover {
            request: RequestId(request),
            selector: selector(text),
            ceiling: None,
            k,
            exclude,
            with_data: None,
            standby: false,
            trace: Trace::Own(request),
        }))
    }

    pub fn operator(&mut self, text: &str, k: usize, explain: bool) -> Vec<Effect> {
        self.handle(Input::Discover { ticket: Ticket(9), selector: selector(text), k, explain })
    }

    pub fn answer(
        &mut self,
        request_id: OutgoingRequestId,
        from: u8,
        answer: Result<Flavours, Refusal>,
    ) -> Vec<Effect> {
        let answer = answer.map(Response::Flavours);
        self.handle(Input::PeerResponse { request_id, from: node(from), answer, took: Span::millis(10) })
    }

    /// Runs a discovery in which only node `n` responds, with these offers.
    pub fn receive_offers(&mut self, n: u8, offers: Vec<Flavour>) {
        let effects = self.operator("", 100, false);
        for (request_id, to, _) in requests(&effects) {
            let said = if to == node(n) { Ok(flavours(offers.clone())) } else { Err(timeout()) };
            self.answer(request_id, number(&to), said);
        }
    }

    pub fn find(&mut self, text: &str, k: usize) -> Vec<u8> {
        self.find_fresh(text, k, Span::secs(3600))
    }

    pub fn find_fresh(&mut self, text: &str, k: usize, max_age: Span) -> Vec<u8> {
        self.pick(OfferQuery::Matching(selector(text)), k, max_age)
    }

    pub fn pick(&mut self, pick: OfferQuery, k: usize, max_age: Span) -> Vec<u8> {
        let effects = self.handle(Input::Manager(ToDiscovery::Find { request: RequestId(1), pick, k, max_age }));
        match effects.as_slice() {
            [Effect::Rear(ToRear::Found { request: RequestId(1), candidates })] => {
                // Each path to an offer is a candidate.
                let mut offers = candidates.clone();
                offers.dedup_by_key(|offer| (offer.flavour.owner, offer.flavour.id));
                ids(&offers)
            }
            other => panic!("{other:?}"),
        }
    }

    pub fn list_from_member(&mut self, from: u8, list: List) -> Vec<Effect> {
        let trace = Trace::Served(3);
        let caller = Caller::Member(Role::Node);
        self.handle(Input::PeerRequest {
            ticket: Ticket(3),
            from: node(from),
            caller,
            request: Box::new(Request::List(list)),
            trace,
        })
    }
}

pub fn timeout() -> Refusal {
    rear_proto::Code::Timeout.into()
}

pub fn list(query: u8, text: &str, limit: u32) -> List {
    List {
        query: kernel::QueryId([query; 16]),
        selector: selector(text),
        limit,
        scope: Scope::Own,
        exclude: Vec::new(),
        hops_left: 0,
        trail: Vec::new(),
        deadline: Span::secs(2),
        only: None,
        with_data: None,
        with_busy: false,
    }
}

pub const MEMBER: Caller = Caller::Member(Role::Node);

pub const fn caller(domain: DomainKey) -> Caller {
    Caller::Partner { domain, on: true }
}

/// Returns a query that may pass this number of further nodes.
pub fn wide(query: u8, text: &str, hops_left: u8) -> List {
    List { scope: Scope::Partners, hops_left, ..list(query, text, 8) }
}

/// Returns the offers of the only response among some effects.
pub fn listed(effects: &[Effect]) -> Vec<Flavour> {
    let mut answers = effects.iter().filter_map(|effect| match effect {
        Effect::Reply { answer: Response::Flavours(flavours), .. } => Some(flavours.flavours.clone()),
        _ => None,
    });
    let first = answers.next().unwrap_or_else(|| panic!("no answer in {effects:?}"));
    assert!(answers.next().is_none());
    first
}

/// Returns the origins of some offers, by number, in their order.
pub fn origins(flavours: &[Flavour]) -> Vec<u8> {
    flavours.iter().map(|flavour| flavour.origin.0[0].wrapping_sub(100)).collect()
}

/// Returns the LIST_FLAVOURS requests among some effects.
pub fn requests(effects: &[Effect]) -> Vec<(OutgoingRequestId, NodeId, List)> {
    effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::SendRequest { request_id, to, request: Request::List(list), .. } => {
                Some((*request_id, to.node, list.clone()))
            }
            _ => None,
        })
        .collect()
}

/// Summarises each effect in a few words.
pub fn words(effects: &[Effect]) -> Vec<String> {
    effects
        .iter()
        .map(|effect| match effect {
            Effect::SendRequest { to, .. } => format!("ask {}", number(&to.node)),
            Effect::Reply { answer: Response::Flavours(flavours), .. } => {
                let ids: Vec<_> = origins(&flavours.flavours).iter().map(u8::to_string).collect();
                let silent = if flavours.silent > 0 { format!(" silent {}", flavours.silent) } else { String::new() };
                format!("list [{}]{}{silent}", ids.join(" "), if flavours.partial { " partial" } else { "" })
            }
            Effect::Reply { answer: Response::Refused(refusal), .. } => format!("refuse {}", refusal.code()),
            Effect::Reply { answer, .. } => format!("{answer:?}"),
            Effect::Rear(ToRear::Found { candidates, .. }) => format!("found {:?}", ids(candidates)),
            Effect::Rear(ToRear::Discovered { request, partial, silent }) => {
                format!("discovered {} silent {silent}{}", request.0, if *partial { " partial" } else { "" })
            }
            Effect::Respond { found, .. } => format!("respond {:?} asked {}", ids(&found.candidates), found.asked),
            Effect::Resolved { route, .. } => format!("{route:?}"),
            Effect::PullCommandDone { result, .. } => format!("{result:?}"),
            Effect::Rear(ToRear::PeerObserved { peer, outcome }) => format!("rated {} {outcome:?}", number(peer)),
            Effect::Keep(_) => "keep".to_owned(),
            Effect::StepDone(_, action) => did(*action).to_owned(),
            other => panic!("unexpected effect: {other:?}"),
        })
        .collect()
}

const fn did(action: Action) -> &'static str {
    match action {
        Action::AdvertisedLookedUp => "advertised",
        Action::PartnersAsked => "partners",
        Action::PublishedLookedUp => "published",
        Action::SignaturesChecked => "signatures",
        Action::ListSent => "7",
        Action::OffersLookedUp => "8",
        Action::ListAnswered => "9",
        Action::CandidatesPopulated => "10",
        Action::DiscoveryOver => "11",
        _ => "?",
    }
}
