//! The Service behind a name, which all pods of a contract share that can open it. It ends with the contract.

mod publish;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use driver::outgoing::Outgoing;
use k8s_openapi::api::core::v1::Pod;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::relay::{Listening, Protocol};
use super::service_slots::PodServices;

/// How long a pod may run before the API server reports its address.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two looks for the pod that has opened a connection.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The Services of all contracts, by their namespaces and names.
pub(crate) type NameServices = Mutex<BTreeMap<String, BTreeMap<String, Arc<NameService>>>>;

pub(crate) type Port = (Protocol, u16);
/// The ports of a name, each with whether a workload serves it now.
pub(crate) type Ports = BTreeMap<Port, bool>;

/// The Service behind a name.
pub(crate) struct NameService {
    namespace: String,
    name: String,
    clients: Arc<Clients>,
    state: tokio::sync::Mutex<State>,
    _slot: PodServices,
}

#[derive(Default)]
struct State {
    /// The last published ports, with the address of this node.
    published: Option<(Ports, IpAddr)>,
    /// The address of the Service.
    address: String,
    /// This node's port for each port of the name.
    listeners: BTreeMap<Port, OwnPort>,
}

/// A port on which this node listens for pods.
pub(crate) struct OwnPort {
    pub(crate) number: u16,
    pub(crate) serving: AbortOnDropHandle<()>,
    pub(crate) _open: Option<Listening>,
}

/// A Service as its pods need it.
pub(crate) struct Published {
    /// Its address.
    pub(crate) address: String,
    /// The ports of this node to which it leads.
    pub(crate) own_ports: Vec<Port>,
}

/// The pods that can open a name, by the ids of their workloads.
#[derive(Default)]
struct Clients(Mutex<BTreeMap<String, Client>>);

/// A pod that can open names.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) pod: watch::Receiver<Option<Arc<Pod>>>,
    /// Its connections to all names.
    pub(crate) outgoing: Outgoing,
    /// Those that come from its machine's address. They may be another pod's, so its end doesn't wait for them.
    pub(crate) masqueraded: Outgoing,
    /// Limits its senders of datagrams, each of which holds its slot long after its last datagram.
    pub(crate) senders: Arc<Semaphore>,
}

/// The use of a Service by a pod, until it is dropped.
pub(crate) struct Membership {
    pub(crate) service: Arc<NameService>,
    id: String,
}

impl Membership {
    /// Ends the use of a name that the pod no longer has. The last pod closes the name's ports.
    pub(crate) fn leave(self) {
        let service = Arc::clone(&self.service);
        drop(self);
        let clients = service.clients.0.lock();
        // Only a client locks the state.
        if clients.is_empty()
            && let Ok(mut state) = service.state.try_lock()
        {
            *state = State::default();
        }
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.service.clients.0.lock().remove(&self.id);
    }
}

impl Clients {
    /// Returns the pod that has opened a connection, by its address or that of its machine. All of them may open the name.
    async fn find(&self, from: IpAddr) -> Option<(String, Client)> {
        let find = || {
            let all = self.0.lock();
            let has = |client: &Client, is_pod: bool| {
                let pod = client.pod.borrow();
                let status = pod.as_ref().and_then(|pod| pod.status.as_ref());
                let address =
                    status.and_then(|status| if is_pod { status.pod_ip.as_ref() } else { status.host_ip.as_ref() });
                address.and_then(|address| address.parse().ok()) == Some(from.to_canonical())
            };
            let of = |is_pod| all.iter().find(|(_, client)| has(client, is_pod));
            let (id, client) = of(true).or_else(|| of(false))?;
            let outgoing = if has(client, true) { &client.outgoing } else { &client.masqueraded };
            Some((id.clone(), Client { outgoing: outgoing.clone(), ..client.clone() }))
        };
        let finding = async {
            loop {
                if let Some(found) = find() {
                    return found;
                }
                sleep(CHECK_INTERVAL).await;
            }
        };
        timeout(ADDRESS_TIMEOUT, finding).await.ok()
    }
}

impl NameService {
    pub(crate) fn new(namespace: &str, name: &str, slot: PodServices) -> Self {
        let clients = Arc::default();
        let state = tokio::sync::Mutex::default();
        Self { namespace: namespace.to_owned(), name: name.to_owned(), clients, state, _slot: slot }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Lets a pod open the name.
    pub(crate) fn join(self: &Arc<Self>, id: &str, client: Client) -> Membership {
        self.clients.0.lock().insert(id.to_owned(), client);
        Membership { service: Arc::clone(self), id: id.to_owned() }
    }
}
