//! Random events in random order, as in the simulator: each seed always gives the same ones. `PROPTEST_RNG_SEED` chooses others.

use std::collections::BTreeMap;

use kernel::{IntentId, Rng, Span, Time};

use super::cluster::{Cluster, limits, pod};
use crate::{config::Limits, pool::ClaimPhase};

/// Seeds of a run, and events of each.
const SEEDS: u64 = 12;
const EVENTS: u64 = 100;
/// The longest time that a node without pods may stay: its idle time, that of the scheduler, and a decision for each step.
const MAX_IDLE: Span = Span::secs(60 + 15 + 10);

/// Lets the manager decide, and checks that it buys no capacity for pods that have some.
fn decide(cluster: &mut Cluster) {
    let buying = |cluster: &Cluster| -> u64 {
        let claims = cluster.claims.values().filter(|claim| claim.phase == ClaimPhase::Pending);
        claims.map(|claim| claim.resources.pods.to_units()).sum()
    };
    let before = buying(cluster);
    let waiting = cluster.waiting() as u64;
    cluster.decide();
    let after = buying(cluster);
    assert!(after <= before || after <= waiting, "there is capacity for {after} pods, and {waiting} wait");
}

fn any<'a>(random: &mut Rng, mut names: impl ExactSizeIterator<Item = &'a String>) -> Option<String> {
    let chosen = random.below(names.len() as u64);
    names.nth(usize::try_from(chosen).unwrap()).cloned()
}

fn event(cluster: &mut Cluster, random: &mut Rng, number: u64) {
    match random.below(16) {
        0..=2 => cluster.create(pod(&format!("pod-{number}"))),
        3 | 4 => {
            if let Some(name) = any(random, cluster.pods.keys()) {
                cluster.pods.remove(&name);
            }
        }
        5..=7 => cluster.schedule(),
        8 | 9 => cluster.sell(),
        10 => cluster.end(),
        11 => {
            if let Some(name) = any(random, cluster.nodes.keys()) {
                cluster.delete_node(&name);
            }
        }
        12 => {
            let chosen = random.below(cluster.claims.len() as u64);
            if let Some(claim) = cluster.claims.values_mut().nth(usize::try_from(chosen).unwrap()) {
                claim.phase = ClaimPhase::Failed("the contract ends".to_owned());
            }
        }
        13 => cluster.restart(),
        _ => cluster.now = cluster.now + Span::secs(random.below(30)),
    }
}

/// Checks that nodes without pods go in time. A restart may make them stay for longer, and pods that wait may still come.
fn check_idle(cluster: &Cluster, empty: &mut BTreeMap<IntentId, Time>) {
    for claim in cluster.claims.values() {
        let is_idle = claim.phase == ClaimPhase::Open && !cluster.uses_node(&claim.id) && cluster.waiting() == 0;
        match is_idle {
            true => {
                let since = *empty.entry(claim.id).or_insert(cluster.now);
                assert!(cluster.now.since(since) <= MAX_IDLE, "a node without pods stays");
            }
            false => drop(empty.remove(&claim.id)),
        }
    }
}

#[test]
fn random_events_never_break_the_rules() {
    let first = std::env::var("PROPTEST_RNG_SEED").map_or(0, |seed| seed.parse().unwrap());
    for seed in first..first + SEEDS {
        let mut cluster = Cluster::new(Limits { nodes: 50, ..limits() });
        let mut random = Rng::from_number(seed);
        for number in 0..EVENTS {
            event(&mut cluster, &mut random, number);
            decide(&mut cluster);
        }
        // With offers, each pod runs in the end.
        for _ in 0..20 {
            cluster.sell();
            cluster.after(10);
        }
        assert_eq!(cluster.waiting(), 0, "seed {seed}: pods wait for ever");
        // Without pods, all capacity is released in time.
        cluster.pods.clear();
        let mut empty = BTreeMap::new();
        for _ in 0..20 {
            cluster.after(5);
            check_idle(&cluster, &mut empty);
        }
        assert_eq!((cluster.nodes.len(), cluster.claims.len()), (0, 0), "seed {seed}: capacity stays");
    }
}
