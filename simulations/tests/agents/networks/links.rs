//! Tests of the links between the providers of one intent. The test plays the daemons, which pass the permits on.

use std::collections::{BTreeMap, BTreeSet};

use agent::Command;
use kernel::{IntentId, Key, Rng, Span, Ticket};
use network::networks::{
    Call, Grant, Guest, Input, Permit, Reply, ServedPort,
    wire::{End, Link, Path, Request, Response},
};
use simulations::plan::NodeNo;

use super::streams::Streams;
use crate::agents::world::{
    Faults, World,
    domains::{alike, node, open, supernode},
    make::{id, intent, offer, resources},
    seeds::seeds,
};

const BORROWER: NodeNo = 0;
/// Alpha's supernode runs nothing. Beta's is a provider itself.
const ALPHA: NodeNo = 1;
const ALPHA_1: NodeNo = 2;
const ALPHA_2: NodeNo = 3;
const BETA: NodeNo = 4;
const BETA_1: NodeNo = 5;
const HOUR: Span = Span::secs(3600);
const HTTP: ServedPort = ServedPort::Tcp(80);

/// A replica, as its provider knows it.
#[derive(Clone)]
struct Placed {
    intent: IntentId,
    node: NodeNo,
    guest: Guest,
    end: End,
    /// The last permit that its provider has received.
    permit: Option<Permit>,
}

impl Placed {
    /// The test uses one token for a replica in all permits.
    const fn token(&self) -> Key {
        self.end.workload
    }
}

struct Pool {
    streams: Streams,
    replicas: Vec<Placed>,
}

impl Pool {
    /// Fills four providers in two domains with intents of these sizes, and grants their permits.
    fn new(seed: u64, cores: &str, sizes: &[u32], are_partners: bool) -> Self {
        let offering = || offer(resources(cores, "1Gi"));
        let alpha = vec![supernode(), node().offering(offering()), node().offering(offering())];
        let beta = vec![supernode().offering(offering()), node().offering(offering())];
        let mut world = World::of_domains(seed, Faults::default(), alike(&open(), [vec![supernode()], alpha, beta]));
        world.partner(ALPHA, BORROWER);
        world.partner(BETA, BORROWER);
        if are_partners {
            world.partner(ALPHA, BETA);
        }
        world.run(Span::secs(30));

        let mut replicas = Vec::new();
        for (number, size) in (1..).zip(sizes) {
            let mut application = intent(&format!("rank{number}"), *size, HOUR);
            application.away = Some(HOUR);
            world.submit(BORROWER, id(number), application);
            world.run(Span::secs(30));
            let borrower = world.managers_of(BORROWER);
            let remote = borrower.orchestrator.remote_replicas(&id(number));
            assert_eq!(remote.len(), *size as usize);
            for replica in remote {
                let (node, contract) = world.provider_of(BORROWER, replica.contract).unwrap();
                let end = End::new(borrower.network.remote_key(&replica.contract).unwrap(), &replica.workload);
                let guest = Guest { contract, instance: replica.workload.clone(), workload: replica.workload };
                replicas.push(Placed { intent: id(number), node, guest, end, permit: None });
            }
        }

        let mut pool = Self { streams: Streams::new(world, seed), replicas };
        for index in 0..pool.replicas.len() {
            pool.grant(index, None);
        }
        pool.streams.run(10);
        pool
    }

    /// Sends a replica's provider a new permit, which leaves out the replica that has `moved`.
    fn grant(&mut self, index: usize, moved: Option<End>) {
        let Placed { intent, node, guest, .. } = self.replicas[index].clone();
        let borrower = self.streams.world.managers_of(BORROWER);
        let remote = borrower.orchestrator.remote_replicas(&intent);
        let Some(own) = remote.iter().find(|replica| replica.workload == guest.workload) else { return };
        let permit = Grant::new(own.contract).renew(&remote, |replica| {
            let end = End::new(borrower.network.remote_key(&replica.contract)?, &replica.workload);
            if Some(end) == moved { None } else { Some((end.key, end.workload)) }
        });
        self.streams.input(node, Input::Permit(guest, permit.clone()));
        self.replicas[index].permit = permit;
    }

    /// Restarts a node, whose daemon then reads the permits that it has stored.
    fn restart(&mut self, node: NodeNo) {
        self.streams.world.kill(node);
        self.streams.replies.retain(|_, (at, _)| *at != node);
        self.streams.run(1);
        self.streams.world.revive(node);
        self.streams.run(1);
        for replica in self.replicas.iter().filter(|replica| replica.node == node) {
            self.streams.input(node, Input::Permit(replica.guest.clone(), replica.permit.clone()));
        }
    }

    fn at(&self, node: NodeNo) -> Placed {
        self.replicas.iter().find(|replica| replica.node == node).unwrap().clone()
    }

    fn call(&mut self, from: &Placed, to: &Placed, port: ServedPort) -> Ticket {
        self.streams.call(from.node, Call::Link { guest: from.guest.clone(), token: to.token(), port })
    }

    /// Opens a link between the replicas on two nodes. Returns its calls, one at each node on its way; none if it is refused.
    fn link(&mut self, from: NodeNo, to: NodeNo) -> Vec<Ticket> {
        let call = self.call(&self.at(from), &self.at(to), HTTP);
        self.streams.run(5);
        self.streams.paths.remove(&call).unwrap_or_default()
    }

    fn way(&mut self, from: NodeNo, to: NodeNo) -> Vec<NodeNo> {
        self.link(from, to).iter().map(|call| self.streams.replies[call].0).collect()
    }

    fn is_refused(&self, call: &Ticket) -> bool {
        matches!(self.streams.replies[call].1, Reply::Response(Response::Refused(_)))
    }

    /// Returns the paths that a provider reports, by the nodes that they lead to.
    fn reported(&mut self, node: NodeNo) -> BTreeMap<NodeNo, Path> {
        let call = self.streams.call(node, Call::Paths(self.at(node).guest));
        self.streams.run(1);
        let Reply::Paths(paths) = &self.streams.replies[&call].1 else { panic!() };
        let node_of = |token: &Key| self.replicas.iter().find(|replica| replica.token() == *token).unwrap().node;
        paths.iter().map(|(token, path)| (node_of(token), *path)).collect()
    }

    /// Returns the links that a provider serves now.
    fn open_links(&self) -> Vec<Link> {
        let mut links = Vec::new();
        for (_, reply) in self.streams.replies.values() {
            if let Reply::Accept { link, .. } = reply {
                links.push(*link);
            }
        }
        links
    }
}

#[test]
fn links_take_the_shortest_way_that_reveals_no_member_even_without_the_borrower() {
    let mut pool = Pool::new(1, "500m", &[4], true);
    pool.streams.world.kill(BORROWER);
    assert_eq!(pool.way(ALPHA_1, ALPHA_2), [ALPHA_1, ALPHA_2]);
    assert_eq!(pool.way(BETA, BETA_1), [BETA, BETA_1]);
    assert_eq!(pool.way(ALPHA_1, BETA), [ALPHA_1, ALPHA, BETA]);
    assert_eq!(pool.way(BETA_1, ALPHA_2), [BETA_1, BETA, ALPHA, ALPHA_2]);
    let paths = [(ALPHA_2, Path::Direct), (BETA, Path::Supernodes), (BETA_1, Path::Supernodes)];
    assert_eq!(pool.reported(ALPHA_1), paths.into());
}

#[test]
fn domains_without_a_relationship_get_no_link() {
    let mut pool = Pool::new(2, "500m", &[4], false);
    let call = pool.call(&pool.at(ALPHA_1), &pool.at(BETA), HTTP);
    pool.streams.run(1);
    assert!(pool.is_refused(&call), "the connection must go through the customer without a wait");
    assert_eq!(pool.reported(ALPHA_1), [(ALPHA_2, Path::Direct)].into());
}

#[test]
fn links_work_again_after_any_node_on_their_way_has_restarted() {
    let mut pool = Pool::new(3, "500m", &[4], true);
    pool.streams.world.kill(BORROWER);
    for node in [BETA_1, BETA, ALPHA, ALPHA_1] {
        pool.restart(node);
        pool.streams.run(20);
        assert_eq!(pool.way(BETA_1, ALPHA_1), [BETA_1, BETA, ALPHA, ALPHA_1], "after the restart of {node}");
    }
}

#[test]
fn both_ends_close_a_link_when_the_contracts_end() {
    let mut pool = Pool::new(4, "500m", &[4], true);
    let calls = pool.link(BETA, BETA_1);
    pool.streams.run(20);
    assert!(!calls.iter().any(|call| pool.is_refused(call)));
    pool.streams.world.command(BORROWER, Command::Delete(id(1)));
    pool.streams.run(20);
    assert_eq!(calls.iter().filter(|call| pool.is_refused(call)).count(), 2);
}

#[test]
fn found_paths_cause_no_further_probes() {
    let mut pool = Pool::new(5, "500m", &[4], true);
    let before = pool.streams.sent;
    pool.streams.run(50);
    // Each of the four providers announces its guest every five seconds.
    assert!(pool.streams.sent - before <= 4 * 10, "{} requests", pool.streams.sent - before);
}

/// Lets guests and dishonest providers open links between all replicas of two intents, while messages get lost, nodes restart
/// and replicas move. Returns the first link that was open without a permit.
fn find_link_without_permit(seed: u64) -> Option<Link> {
    let mut pool = Pool::new(seed, "1", &[3, 3], true);
    pool.streams.faults = Faults { lose: 150, repeat: 150, ..Faults::default() };
    let mut rng = Rng::from_number(seed);
    let mut pick = |count: usize| usize::try_from(rng.below(count as u64)).unwrap();
    let intents: BTreeMap<_, _> = pool.replicas.iter().map(|replica| (replica.end, replica.intent)).collect();
    // The pairs of a server and a caller that the borrower has separated.
    let mut revoked = BTreeSet::new();
    let mut has_seen_link = false;

    for _ in 0..80 {
        let from = pool.replicas[pick(6)].clone();
        let index = pick(6);
        let to = pool.replicas[index].clone();
        let port = [HTTP, HTTP, ServedPort::Tcp(22), ServedPort::Udp(80)][pick(4)];
        match pick(12) {
            0 => pool.restart(to.node),
            1 => {
                pool.grant(index, Some(from.end));
                revoked.retain(|(server, _)| *server != to.end);
                revoked.insert((to.end, from.end));
            }
            2..=6 => {
                // The caller's provider skips its own check, and asks the server's supernode.
                let supernode = if to.node < BETA { ALPHA } else { BETA };
                let sender = pool.streams.world.id(if supernode == ALPHA { BETA } else { ALPHA });
                let link = Link { from: from.end, to: to.end, port: Some(port) };
                pool.streams.call(supernode, Call::Peer(sender, Request::Link(link)));
            }
            _ => drop(pool.call(&from, &to, port)),
        }
        pool.streams.run(1);

        for link in pool.open_links() {
            has_seen_link = true;
            let is_within_intent = link.from != link.to && intents[&link.from] == intents[&link.to];
            if !is_within_intent || link.port != Some(HTTP) || revoked.contains(&(link.to, link.from)) {
                return Some(link);
            }
        }
    }
    assert!(has_seen_link, "seed {seed} must open a link");
    None
}

#[test]
fn no_link_is_open_without_a_permit() {
    for seed in seeds(0..8) {
        assert_eq!(find_link_without_permit(seed), None, "seed {seed}");
    }
}

#[cfg(feature = "planted")]
#[test]
fn the_check_finds_a_provider_that_accepts_any_peer() {
    let _bug = kernel::planted::Bug::LinkAnyPeer.plant();
    assert!(find_link_without_permit(0).is_some());
}
