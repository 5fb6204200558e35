//! Names with all ports. A Service has no port ranges, so these names lead straight to the addresses of pods in the same cluster.
//!
//! Each contract has a namespace of its own, so the NetworkPolicies of both pods must name the other.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use driver::network::{Network, Replicas};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::cluster::own_pods::Key;

/// How long a question waits for the pod behind a name. The resolver asks again after 12 seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(11);
/// Pause between two looks for that pod.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The names of one pod that have all ports.
pub(crate) struct Neighbours {
    id: String,
    key: Key,
    cluster: Arc<Cluster>,
    network: Arc<dyn Network>,
    /// The first form of each name, by all its forms in lower case.
    names: Mutex<BTreeMap<String, String>>,
    turn: AtomicUsize,
    /// The addresses that the pod has last got for each name.
    answers: Mutex<BTreeMap<String, Vec<IpAddr>>>,
}

/// The answer to a question for a name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// It isn't one of these names.
    Other,
    /// The addresses of its pods; none if its workload is stopped.
    Found(Vec<IpAddr>),
    /// Its pods have no addresses yet, so the program should ask again.
    Starting,
    /// Its replicas run at another provider.
    Elsewhere,
}

impl Neighbours {
    pub(crate) fn new(id: String, key: Key, cluster: Arc<Cluster>, network: Arc<dyn Network>) -> Self {
        Self {
            id,
            key,
            cluster,
            network,
            names: Mutex::default(),
            turn: AtomicUsize::new(0),
            answers: Mutex::default(),
        }
    }

    /// Returns whether a name has all ports, by its first form.
    pub(super) fn has_all_ports(&self, name: &str) -> bool {
        self.network.more_ports(&self.id, name).address.is_some()
    }

    /// Replaces the names, each with all its forms, and notes the pods behind them.
    pub(crate) async fn update(&self, names: &[&[String]]) {
        let mut forms = BTreeMap::new();
        let mut pods = BTreeSet::new();
        for (first, all) in names.iter().filter_map(|all| Some((all.first()?, all))) {
            forms.extend(all.iter().map(|form| (form.to_ascii_lowercase(), first.clone())));
            pods.extend(self.network.replicas(&self.id, first).await.here.iter().map(|id| self.cluster.key_of(id)));
        }
        *self.names.lock() = forms;
        self.cluster.neighbours.send_if_modified(|neighbours| {
            let known = neighbours.entry(self.key.clone()).or_default();
            // A pod that restarts or stops is no longer behind its name, but may still have connections.
            pods.extend(known.iter().filter(|key| self.cluster.pods.find(key).is_some()).cloned());
            std::mem::replace(known, pods) != *known
        });
    }

    /// Returns the pods that this one can open, and those that can open it.
    pub(super) fn peers(&self) -> BTreeSet<Key> {
        let neighbours = self.cluster.neighbours.borrow();
        let clients = neighbours.iter().filter(|(_, targets)| targets.contains(&self.key)).map(|(client, _)| client);
        clients
            .chain(neighbours.get(&self.key).into_iter().flatten())
            .filter(|key| **key != self.key)
            .cloned()
            .collect()
    }

    /// Returns a channel that changes when the peers of any pod do.
    pub(crate) fn changes(&self) -> watch::Receiver<BTreeMap<Key, BTreeSet<Key>>> {
        self.cluster.neighbours.subscribe()
    }

    pub(super) async fn look_up(&self, form: &str) -> Lookup {
        let Some(name) = self.names.lock().get(form).cloned() else { return Lookup::Other };
        let deadline = sleep(ANSWER_TIMEOUT);
        let mut deadline = std::pin::pin!(deadline);
        loop {
            let replicas = self.network.replicas(&self.id, &name).await;
            let mut addresses = self.addresses_of(&replicas);
            if !addresses.is_empty() || replicas.here.is_empty() && !replicas.has_others {
                // Most programs use the first address.
                let first = self.turn.fetch_add(1, Ordering::Relaxed).checked_rem(addresses.len());
                addresses.rotate_left(first.unwrap_or_default());
                self.answers.lock().insert(name, addresses.clone());
                return Lookup::Found(addresses);
            }
            tokio::select! {
                () = &mut deadline => return if replicas.here.is_empty() { Lookup::Elsewhere } else { Lookup::Starting },
                () = sleep(CHECK_INTERVAL) => {}
            }
        }
    }

    fn addresses_of(&self, replicas: &Replicas) -> Vec<IpAddr> {
        replicas.here.iter().filter_map(|id| self.cluster.pods.address(&self.cluster.key_of(id))).collect()
    }

    /// Returns the names whose pods have been replaced since this pod has last looked them up.
    pub(crate) async fn outdated(&self) -> Vec<String> {
        let answers = self.answers.lock().clone();
        let mut outdated = Vec::new();
        for (name, known) in answers {
            let current = self.addresses_of(&self.network.replicas(&self.id, &name).await);
            if !current.is_empty() && !known.iter().all(|address| current.contains(address)) {
                outdated.push(name);
            }
        }
        outdated
    }

    /// Forgets the links of a pod that is gone.
    pub(crate) fn forget(cluster: &Cluster, key: &Key) {
        cluster
            .neighbours
            .send_if_modified(|neighbours| neighbours.remove(key).is_some_and(|targets| !targets.is_empty()));
    }
}
