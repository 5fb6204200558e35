//! Tests of a federation's network: a worker of one domain finds and reaches the trainer of another.

mod links;
mod streams;

use agent::{Command, CommandResponse};
use federation::commands::FederationAction;
use kernel::{Digest, FederationId, Span, Ticket};
use network::networks::{
    Call, Input, Replica, Reply,
    wire::{Connection, Request, Response},
};
use rear_proto::{
    Code,
    governance::{Change, FederationRules, Policy},
};
use simulations::plan::NodeNo;

use self::streams::Streams;
use crate::agents::world::{
    CrashKind, Faults, World,
    domains::{alike, node, supernode},
    make::{fast, id, intent, offer, resources},
    seeds::seeds,
};

const ALPHA: NodeNo = 0;
const TRAINER: NodeNo = 1;
const BETA: NodeNo = 2;
const WORKER: NodeNo = 3;
const NAME: &str = "trainer.domain-0";
const TERM: Span = Span::secs(3600);

struct Lab {
    streams: Streams,
    federation: FederationId,
    network: Digest,
    /// The call with which the worker follows the names.
    follower: Ticket,
}

fn propose(world: &mut World, by: NodeNo, federation: Option<FederationId>, purpose: Change) -> Digest {
    let ticket = world.command(by, Command::Govern(FederationAction::Propose { federation, purpose, lasts: TERM }));
    world.run(Span::secs(1));
    match world.response(by, ticket) {
        Some(Ok(CommandResponse::Governed(proposal))) => proposal,
        other => panic!("{other:?}"),
    }
}

fn agree(world: &mut World, federation: Option<FederationId>, purpose: Change) -> Digest {
    let proposal = propose(world, ALPHA, federation, purpose);
    world.command(BETA, Command::Govern(FederationAction::Vote { proposal, decision: true, remark: String::new() }));
    world.settle_in();
    proposal
}

impl Lab {
    /// Creates the two domains, and runs until the worker finds the trainer. Beta may have further supernodes.
    fn new(seed: u64, further_supernodes: usize) -> Self {
        let alpha = vec![supernode(), node().offering(offer(resources("2", "1Gi")))];
        let beta = [alpha.clone(), vec![supernode(); further_supernodes]].concat();
        let mut world = World::of_domains(seed, Faults::default(), alike(&fast(), [alpha, beta]));
        world.partner(ALPHA, BETA);
        world.run(Span::secs(30));
        let domain = |node| world.managers_of(node).federation.status(world.clock(node)).unwrap().domain;
        let mut members = vec![domain(ALPHA), domain(BETA)];
        members.sort_by_key(|member| member.key);
        let keys = members.iter().map(|member| member.key).collect();
        let statute = FederationRules { policy: Policy::Majority, closed: false, least_term: Span::ZERO, pool: false };
        let founding =
            Change::CreateFederation { name: "islands".into(), description: String::new(), statute, members };
        let federation = FederationId(agree(&mut world, None, founding).0);
        let network = agree(&mut world, Some(federation), Change::CreateNetwork { name: "lab".into(), members: keys });

        let mut trainer = intent("trainer", 1, TERM);
        trainer.workloads[0].shared.insert("http".into(), "lab".into());
        world.submit(TRAINER, id(1), trainer);
        let mut worker = intent("worker", 1, TERM);
        worker.workloads[0].networks.push("lab".into());
        worker.workloads[0].shared.insert("http".into(), "ward".into());
        world.submit(WORKER, id(2), worker);
        let mut streams = Streams::new(world, seed);
        let follower = streams.call(WORKER, Call::Follow(vec!["lab".into()]));
        streams.run(5);
        let lab = Self { streams, federation, network, follower };
        assert_eq!(lab.names(), [NAME]);
        lab
    }

    fn names(&self) -> Vec<&str> {
        let Reply::Response(Response::Names(names)) = &self.streams.replies[&self.follower].1 else { panic!() };
        names.iter().map(|entry| entry.name.as_str()).collect()
    }

    /// Connects the worker to the trainer within this time, and returns the calls along the path.
    #[track_caller]
    fn connect(&mut self, seconds: u64) -> Vec<Ticket> {
        let own = self.streams.world.managers_of(WORKER).orchestrator.shared_names()[0].ports[0].backends[0].clone();
        let replica = Replica { on: own.on, workload: own.workload };
        let call = self.streams.call(WORKER, Call::Connect { replica, name: NAME.into(), port: 80, client: [1; 32] });
        self.streams.run(seconds);
        self.streams.paths.remove(&call).expect("the connection must open")
    }

    fn refusal(&self, call: Ticket) -> Option<(NodeNo, Code)> {
        let (node, Reply::Response(Response::Refused(refusal))) = &self.streams.replies[&call] else { return None };
        Some((*node, refusal.code()))
    }

    /// Returns the nodes that have ended a connection.
    fn revokers(&self, path: &[Ticket]) -> Vec<NodeNo> {
        path.iter().filter_map(|call| Some(self.refusal(*call)?.0)).collect()
    }
}

#[test]
fn each_end_revokes_a_connection_when_its_intent_ends_even_after_its_clock_was_set_back() {
    for (end, intent) in [(TRAINER, id(1)), (WORKER, id(2))] {
        let mut lab = Lab::new(1, 0);
        let path = lab.connect(12);
        assert_eq!((path.len(), lab.revokers(&path)), (4, vec![]));
        lab.streams.world.jump(end, Span::secs(40), true);
        lab.streams.world.command(end, Command::Delete(intent));
        lab.streams.run(6);
        assert_eq!(lab.revokers(&path), [end]);
        assert_eq!(lab.names().is_empty(), end == TRAINER);
    }
}

#[test]
fn both_supernodes_revoke_a_connection_when_either_domain_leaves() {
    for leaver in [ALPHA, BETA] {
        let mut lab = Lab::new(2, 0);
        let path = lab.connect(12);
        propose(&mut lab.streams.world, leaver, Some(lab.federation), Change::LeaveNetwork { network: lab.network });
        lab.streams.run(5);
        assert_eq!((lab.revokers(&path), lab.names()), (vec![BETA, ALPHA], vec![]));
    }
}

#[test]
fn name_outlasts_the_restart_of_either_supernode() {
    let mut lab = Lab::new(3, 0);
    lab.streams.world.kill(ALPHA);
    lab.streams.run(10);
    assert_eq!(lab.names(), [NAME]);
    lab.streams.world.kill(BETA);
    lab.streams.run(10);
    assert_eq!(lab.names(), [NAME]);
    lab.streams.world.revive(ALPHA);
    lab.streams.world.revive(BETA);
    lab.streams.run(30);
    lab.connect(1);
}

#[test]
fn network_recovers_from_lost_and_repeated_messages_and_from_crashes() {
    for seed in seeds(0..8) {
        let mut lab = Lab::new(seed, 0);
        lab.streams.faults = Faults { lose: 300, repeat: 300, ..Faults::default() };
        lab.streams.run(20);
        let victim = NodeNo::try_from(seed % 4).unwrap();
        lab.streams.world.crash(victim, CrashKind::Unseen);
        lab.streams.run(20);
        if victim == WORKER {
            lab.follower = lab.streams.call(WORKER, Call::Follow(vec!["lab".into()]));
        }
        lab.streams.faults.lose = 0;
        lab.streams.run(20);
        assert_eq!(lab.names(), [NAME]);
        lab.connect(1);
    }
}

#[test]
fn connection_avoids_a_silent_supernode_even_if_its_failure_is_reported_twice() {
    let mut lab = Lab::new(4, 1);
    let path = lab.connect(1);
    lab.streams.silent = Some(lab.streams.replies[&path[1]].0);
    lab.streams.faults.repeat = 1000;
    let path = lab.connect(16);
    assert!(lab.revokers(&path).is_empty());
}

#[test]
fn only_own_nodes_announce_and_only_own_supernodes_deliver() {
    let mut lab = Lab::new(5, 0);
    let connection =
        Connection { network: "lab".into(), name: "trainer".into(), port: 80, key: [1; 32], client: [2; 32] };
    for (to, request) in [(ALPHA, Request::Announce(Vec::new())), (TRAINER, Request::Deliver(connection))] {
        let call = lab.streams.call(to, Call::Peer(lab.streams.world.id(BETA), request));
        lab.streams.run(1);
        assert_eq!(lab.refusal(call), Some((to, Code::NotAMember)));
    }
}

#[test]
fn unused_network_causes_no_requests() {
    let mut lab = Lab::new(6, 0);
    lab.streams.input(WORKER, Input::Closed(lab.follower));
    lab.streams.world.command(TRAINER, Command::Delete(id(1)));
    lab.streams.world.command(WORKER, Command::Delete(id(2)));
    lab.streams.run(5);
    let sent = lab.streams.sent;
    lab.streams.run(20);
    assert_eq!(lab.streams.sent, sent);
}

#[test]
fn name_has_another_key_after_its_node_has_restarted() {
    let key = |lab: &mut Lab| {
        let path = lab.connect(1);
        let Reply::Deliver { secret, .. } = lab.streams.replies[&path[3]].1 else { panic!() };
        secret
    };
    let mut lab = Lab::new(7, 0);
    let before = key(&mut lab);
    lab.streams.world.crash(TRAINER, CrashKind::Seen);
    lab.streams.run(20);
    assert_ne!(key(&mut lab), before);
}
