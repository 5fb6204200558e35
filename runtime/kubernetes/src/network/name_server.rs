//! The name server of one pod, which runs at this node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use driver::dns::{self, MAX_QUERY, MissedHosts};
use driver::logs::Logs;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use k8s_openapi::api::core::v1::Pod;
use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::time::timeout;

use super::neighbours::{Lookup, Neighbours};
use crate::cluster::Cluster;

/// How long a pod may run before the API server reports its address.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// The most questions that wait for their answers. Further ones stay in the socket's buffer.
const MAX_WAITING: usize = 64;

/// The addresses of the Services behind names, by all forms of these.
pub(crate) type Addresses = Arc<Mutex<BTreeMap<String, IpAddr>>>;

pub(crate) struct NameServer {
    pub(crate) socket: UdpSocket,
    pub(crate) pod: watch::Receiver<Option<Arc<Pod>>>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) addresses: Addresses,
    pub(crate) neighbours: Arc<Neighbours>,
    pub(crate) logs: Arc<Logs>,
}

/// The names that the pod's log has explained.
#[derive(Default)]
struct Noted {
    hosts: MissedHosts,
    elsewhere: BTreeSet<String>,
}

impl NameServer {
    /// Answers questions for ever.
    pub(crate) async fn run(self) {
        let mut query = [0; MAX_QUERY];
        let noted = Mutex::default();
        let mut waiting = FuturesUnordered::new();
        loop {
            tokio::select! {
                received = self.socket.recv_from(&mut query), if waiting.len() < MAX_WAITING => {
                    // An error is that of an earlier response.
                    let Ok((length, from)) = received else { continue };
                    waiting.push(self.answer(query[..length].to_vec(), from, &noted));
                }
                Some(()) = waiting.next() => {}
            }
        }
    }

    async fn answer(&self, query: Vec<u8>, from: SocketAddr, noted: &Mutex<Noted>) {
        let Some(asked) = dns::question(&query) else { return };
        if !is_from(self.cluster.origin(from), &mut self.pod.clone()).await {
            return;
        }
        let about_missed_hosts = noted.lock().hosts.answer(&query);
        if let Some(answer) = about_missed_hosts {
            let _ = self.socket.send_to(&answer, from).await;
            return;
        }
        let direct = match self.neighbours.look_up(&asked).await {
            Lookup::Other => None,
            Lookup::Found(addresses) => Some(addresses),
            Lookup::Starting => return,
            Lookup::Elsewhere => {
                if noted.lock().elsewhere.insert(asked.clone()) {
                    self.logs.note(&format!(
                        "this pod cannot reach '{asked}', which runs outside the pod's Kubernetes cluster: set the \
                         workload's `where` to a single provider, so that all its services run there"
                    ));
                }
                Some(Vec::new())
            }
        };
        let addresses_of = |name: &str| match &direct {
            Some(addresses) => {
                if name == asked {
                    addresses.clone()
                } else {
                    Vec::new()
                }
            }
            None => self.addresses.lock().get(name).copied().into_iter().collect(),
        };
        let miss = |name: &str| noted.lock().hosts.note(name).into_iter().for_each(|note| self.logs.note(&note));
        if let Some(answer) = dns::answer(&query, addresses_of, miss) {
            let _ = self.socket.send_to(&answer, from).await;
        }
    }
}

/// Returns whether an address belongs to the pod or to its machine, as soon as that is known.
async fn is_from(address: IpAddr, pod: &mut watch::Receiver<Option<Arc<Pod>>>) -> bool {
    let has_address = |pod: &Option<Arc<Pod>>| pod.as_ref().is_some_and(|pod| addresses(pod).next().is_some());
    match timeout(ADDRESS_TIMEOUT, pod.wait_for(has_address)).await {
        Ok(Ok(pod)) => pod.as_ref().is_some_and(|pod| addresses(pod).any(|known| known == address.to_canonical())),
        _ => false,
    }
}

/// Returns the addresses of a pod and of its machine, from which its connections may come.
fn addresses(pod: &Pod) -> impl Iterator<Item = IpAddr> {
    let status = pod.status.as_ref();
    let all = status.into_iter().flat_map(|status| status.pod_ip.iter().chain(&status.host_ip));
    all.filter_map(|address| address.parse().ok())
}
