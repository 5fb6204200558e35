//! Tests of supernodes that are all partners of each other: a query passes all of them, and ends.

use std::collections::{BTreeMap, VecDeque};

use crate::common::*;
use discovery::{Config, Effect, Input, Manager};
use kernel::{DomainKey, Manager as _, NodeId, OutgoingRequestId, QueryId, Rng, Span, Ticket, Time};
use manager_messages::{OrderRoute, ToDiscovery};
use rear_proto::{
    Flavour, Request, Response, Trace,
    local::{Caller, DomainSecret, NodeIdentity, Realm},
    membership::Role,
    message::{List, Scope},
};

/// The supernode of domain `n` is node `200 + n`.
const fn key(n: u8) -> DomainKey {
    DomainKey([9 + n; 32])
}

struct Ring {
    nodes: BTreeMap<NodeId, (u8, Manager)>,
    now: Time,
    /// The nodes that each query has visited; `true` if the node refused it as a loop.
    visits: Vec<(QueryId, NodeId, bool)>,
    answers: BTreeMap<Ticket, Vec<Response>>,
    /// The node and request that each response is for, with the index of the visit.
    waiting: BTreeMap<Ticket, (NodeId, OutgoingRequestId, usize)>,
    wire: VecDeque<(NodeId, Effect)>,
    tickets: u64,
}

impl Ring {
    /// Creates `count` domains, each a partner of all others, or only of its two neighbours.
    fn new(count: u8, resale: bool, complete: bool) -> Self {
        let mut ring = Self {
            nodes: BTreeMap::new(),
            now: Time(1_000_000),
            visits: Vec::new(),
            answers: BTreeMap::new(),
            waiting: BTreeMap::new(),
            wire: VecDeque::new(),
            tickets: 100,
        };
        for n in 0..count {
            let config = Config { expose: vec![expose(&["*"], "", resale)], max_hops: 16, ..Config::default() };
            let me = NodeIdentity { signer: signer(200 + n), domain: key(n), role: Role::Supernode };
            ring.nodes.insert(node(200 + n), (n, Manager::new(config, me, Rng::from_number(u64::from(n)))));
        }
        for n in 0..count {
            let are_near = |other: u8| (n + 1) % count == other || (other + 1) % count == n;
            let others: Vec<u8> = (0..count).filter(|other| *other != n && (complete || are_near(*other))).collect();
            let named = |other: &u8| manager_messages::Partner {
                name: format!("domain-{other}"),
                ..partner(key(*other), &[200 + other])
            };
            ring.feed(200 + n, Input::Manager(ToDiscovery::Secret(DomainSecret([n; 32]))));
            ring.feed(200 + n, Input::Manager(ToDiscovery::Partners(others.iter().map(named).collect())));
            for m in others {
                let party = party(200 + m);
                let role = Role::Supernode;
                let realm = Realm::Partner(key(m));
                ring.feed(200 + n, Input::Manager(ToDiscovery::EndpointUp { party, role, realm }));
            }
            ring.feed(
                200 + n,
                Input::Manager(ToDiscovery::OwnChanged(Box::new(of(key(n), offer(200 + n, n + 1, 4, 1))))),
            );
        }
        ring.run();
        ring
    }

    fn feed(&mut self, n: u8, input: Input) {
        self.handle(node(n), input);
    }

    fn handle(&mut self, id: NodeId, input: Input) {
        let mut out = Vec::new();
        self.nodes.get_mut(&id).unwrap().1.handle(self.now, input, &mut out);
        self.wire.extend(out.into_iter().map(|effect| (id, effect)));
    }

    /// Sends a query from a member of domain `n` to its supernode.
    fn request_id(&mut self, ticket: u64, n: u8, list: List) {
        let trace = Trace::Served(ticket);
        let ticket = Ticket(ticket);
        self.visits.push((list.query, node(200 + n), false));
        let input =
            Input::PeerRequest { ticket, from: node(5), caller: MEMBER, request: Box::new(Request::List(list)), trace };
        self.feed(200 + n, input);
    }

    /// Delivers messages in the order in which they were sent, until there are none.
    fn run(&mut self) {
        while let Some((from, effect)) = self.wire.pop_front() {
            match effect {
                Effect::SendRequest { request_id, to, request: Request::List(list), .. } => {
                    self.tickets += 1;
                    let ticket = Ticket(self.tickets);
                    self.waiting.insert(ticket, (from, request_id, self.visits.len()));
                    self.visits.push((list.query, to.node, false));
                    let domain = key(self.nodes[&from].0);
                    let caller = Caller::Partner { domain, on: true };
                    let trace = Trace::Served(ticket.0);
                    self.handle(
                        to.node,
                        Input::PeerRequest { ticket, from, caller, request: Box::new(Request::List(list)), trace },
                    );
                }
                Effect::Reply { ticket, answer } => match self.waiting.remove(&ticket) {
                    Some((asker, request_id, visit)) => {
                        let answer = match answer {
                            Response::Refused(refusal) => {
                                self.visits[visit].2 = true;
                                Err(refusal)
                            }
                            answer => Ok(answer),
                        };
                        self.handle(asker, Input::PeerResponse { request_id, from, answer, took: Span::millis(10) });
                    }
                    None => self.answers.entry(ticket).or_default().push(answer),
                },
                _ => {}
            }
        }
    }

    fn pass(&mut self, span: Span) {
        let end = self.now + span;
        while let Some((at, id)) =
            self.nodes.iter().filter_map(|(id, (_, node))| Some((node.next_wake()?.0, *id))).min()
            && at <= end
        {
            self.now = self.now.max(at);
            let mut out = Vec::new();
            self.nodes.get_mut(&id).unwrap().1.wake(self.now, &mut out);
            self.wire.extend(out.into_iter().map(|effect| (id, effect)));
            self.run();
        }
        self.now = end;
    }

    /// Returns the offers in the only response to a member.
    fn answer(&self, ticket: u64) -> Vec<Flavour> {
        match self.answers.get(&Ticket(ticket)).map(Vec::as_slice) {
            Some([Response::Flavours(answer)]) => answer.flavours.clone(),
            other => panic!("{other:?}"),
        }
    }

    /// Returns how often nodes answered a query that they had answered before.
    fn answered_twice(&self) -> usize {
        let mut visits: Vec<_> = self.visits.iter().filter(|(.., refused)| !refused).collect();
        let all = visits.len();
        visits.sort();
        visits.dedup();
        all - visits.len()
    }
}

fn sorted(flavours: &[Flavour]) -> Vec<u8> {
    let mut all = origins(flavours);
    all.sort_unstable();
    all
}

#[test]
fn query_without_resale_reaches_direct_partners() {
    let mut ring = Ring::new(4, false, false);
    ring.request_id(1, 0, List { limit: 64, ..wide(1, "cpu>=2", 8) });
    ring.run();
    assert_eq!(
        sorted(&ring.answer(1)),
        [1, 2, 4],
        "the response must have the offers of the domain and its two partners"
    );
    assert_eq!(ring.visits.len(), 3);
}

#[test]
fn query_with_resale_reaches_every_domain_once() {
    for (count, complete) in [(3, true), (3, false), (6, false), (5, true)] {
        let mut ring = Ring::new(count, true, complete);
        ring.request_id(1, 0, List { limit: 64, ..wide(1, "cpu>=2", 8) });
        ring.run();
        let expected: Vec<u8> = (1..=count).collect();
        assert_eq!(sorted(&ring.answer(1)), expected, "{count} {complete}: each offer must be listed once");
        assert_eq!(ring.answered_twice(), 0, "{count} {complete}");
        let shown = ring.answer(1);
        assert!(shown.iter().all(|flavour| flavour.provider.node == node(200) && flavour.owner == node(200)));
        ring.pass(Span::secs(10));
        assert_eq!(ring.answers.len(), 1, "there must be only one response");
    }
}

#[test]
fn hop_limit_ends_a_query() {
    // With resale this is a chain of resellers, in both directions from the first domain.
    for (hops, reached) in [(0, vec![1]), (1, vec![1, 2, 9]), (2, vec![1, 2, 3, 8, 9]), (8, (1..=9).collect())] {
        let mut ring = Ring::new(9, true, false);
        ring.request_id(1, 0, List { limit: 64, ..wide(1, "cpu>=2", hops) });
        ring.run();
        assert_eq!(sorted(&ring.answer(1)), reached, "{hops}");
    }
}

#[test]
fn parallel_queries_in_a_cycle_do_not_deadlock() {
    let mut ring = Ring::new(3, true, true);
    for n in 0..3 {
        ring.request_id(u64::from(n) + 1, n, List { limit: 64, ..wide(n + 1, "cpu>=2", 8) });
    }
    ring.run();
    ring.pass(Span::secs(2));
    for ticket in 1..=3 {
        assert_eq!(sorted(&ring.answer(ticket)), [1, 2, 3]);
    }
}

#[test]
fn order_is_resolved_hop_by_hop() {
    let mut ring = Ring::new(4, true, false);
    ring.request_id(1, 0, List { limit: 64, scope: Scope::Partners, ..wide(1, "cpu>=2", 8) });
    ring.run();
    let far = ring.answer(1).into_iter().find(|flavour| origins(std::slice::from_ref(flavour)) == [3]).unwrap();
    let mut at = node(200);
    let mut id = far.id;
    let mut caller = MEMBER;
    let mut passed = Vec::new();
    loop {
        passed.push(number(&at));
        let allocation = kernel::AllocationId([1; 16]);
        let mut out = Vec::new();
        let now = ring.now;
        let (domain, manager) = ring.nodes.get_mut(&at).unwrap();
        manager.handle(
            now,
            Input::Manager(ToDiscovery::Resolve {
                allocation,
                flavour: id,
                partition: Default::default(),
                returns: false,
                caller,
            }),
            &mut out,
        );
        caller = Caller::Partner { domain: key(*domain), on: true };
        match out.as_slice() {
            [Effect::Resolved { route: Ok(OrderRoute::Onward(route)), .. }] => {
                assert!(route.abroad);
                (at, id) = (route.seller.node, route.flavour);
            }
            [Effect::Resolved { route: Ok(OrderRoute::Here(own)), .. }] => {
                assert_eq!(*own, kernel::FlavourId([3; 16]));
                break;
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(passed == [200, 201, 202] || passed == [200, 203, 202], "{passed:?}");
}
