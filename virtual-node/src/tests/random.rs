//! Random events in random order: each seed always gives the same ones. `PROPTEST_RNG_SEED` chooses others.

use std::time::Duration;

use kernel::Rng;
use memory_cluster::{Fault, NODES};
use serde_json::json;
use tokio::time::timeout;

use super::cluster::{Cluster, PODS};

/// Seeds of a run, and events of each.
const SEEDS: u64 = 4;
const EVENTS: u64 = 40;

async fn event(cluster: &mut Cluster, random: &mut Rng, number: u64) {
    let any = |random: &mut Rng, collection: &str| {
        let paths = cluster.api.paths(collection);
        let chosen = usize::try_from(random.below(paths.len().max(1) as u64)).unwrap();
        paths.get(chosen).cloned()
    };
    match random.below(16) {
        0..=3 => drop(cluster.create(&format!("pod-{number}"))),
        4 | 5 => any(random, PODS).iter().for_each(|pod| cluster.delete(pod)),
        6 => any(random, PODS).iter().for_each(|pod| {
            cluster.api.delete(pod, &json!({"gracePeriodSeconds": 0})).unwrap();
        }),
        7 => any(random, NODES).iter().for_each(|node| cluster.delete(node)),
        8 => cluster.agent.end_contracts(),
        9 | 10 => cluster.agent.lose_provider(),
        11 | 12 => cluster.agent.find_provider(),
        13 => {
            // Both are parts of one program.
            cluster.agent.restart();
            cluster.restart().await;
        }
        14 => {
            let mut random = Rng::from_number(random.below(u64::MAX));
            cluster.api.fail(move |call| match random.below(12) {
                _ if call == "GET /version" => None,
                0 => Some(Fault::Refused(500)),
                1 => Some(Fault::Lost),
                _ => None,
            });
        }
        _ => cluster.api.fail(|_| None),
    }
    // The next event may come at any time.
    let mut changes = cluster.api.changes();
    let some = async {
        for _ in 0..random.below(30) {
            changes.changed().await.unwrap();
        }
    };
    let _ = timeout(Duration::from_secs(60), some).await;
}

#[tokio::test(start_paused = true)]
async fn random_events_leave_no_pod_behind() {
    let first = std::env::var("PROPTEST_RNG_SEED").map_or(0, |seed| seed.parse().unwrap());
    for seed in first..first + SEEDS {
        let mut cluster = Cluster::start().await;
        let mut random = Rng::from_number(seed);
        for number in 0..EVENTS {
            event(&mut cluster, &mut random, number).await;
        }
        cluster.api.fail(|_| None);
        cluster.agent.find_provider();
        cluster.api.paths(PODS).iter().for_each(|pod| cluster.delete(pod));
        cluster.until("all pods are gone", || cluster.api.paths(PODS).is_empty()).await;
        let last = cluster.create("last");
        cluster.until_running("last").await;
        cluster.delete(&last);
        cluster.until_released().await;
        let state = cluster.agent.state();
        let left =
            (cluster.api.paths(PODS), state.running.keys().collect::<Vec<_>>(), state.pods.keys().collect::<Vec<_>>());
        assert!(left.0.is_empty(), "seed {seed}: {left:?}");
        assert!(left.1.is_empty(), "seed {seed}: {left:?}");
        assert!(left.2.is_empty(), "seed {seed}: {left:?}");
    }
}
