//! The Service behind a name, which all pods of a contract share that can open it. It ends with the contract.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use driver::links::{Target, carry, serve};
use driver::network::{NamedPort, Network};
use k8s_openapi::api::core::v1::{EndpointPort, Pod, Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Error;
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::cluster::Cluster;
use super::relay::{Listening, Protocol};
use super::service_slots::PodServices;

/// How long a pod may run before the API server reports its address.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two looks for the pod that has opened a connection.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The Services of all contracts, by their namespaces and names.
pub(super) type NameServices = Mutex<BTreeMap<String, BTreeMap<String, Arc<NameService>>>>;

/// The Service behind a name.
pub(super) struct NameService {
    namespace: String,
    name: String,
    clients: Arc<Clients>,
    state: tokio::sync::Mutex<State>,
    _slot: PodServices,
}

#[derive(Default)]
struct State {
    /// The last published ports, with the address of this node.
    published: Option<(Vec<NamedPort>, IpAddr)>,
    /// The address of the Service.
    address: String,
    /// This node's port for each port of the name.
    listeners: BTreeMap<u16, OwnPort>,
}

/// A port on which this node listens for pods.
pub(super) struct OwnPort {
    pub(super) number: u16,
    pub(super) serving: AbortOnDropHandle<()>,
    pub(super) _open: Option<Listening>,
}

/// A Service as its pods need it.
pub(super) struct Published {
    /// Its address.
    pub(super) address: String,
    /// The ports of this node to which it leads.
    pub(super) own_ports: Vec<u16>,
}

/// The pods that can open a name, by the ids of their workloads.
#[derive(Default)]
struct Clients(Mutex<BTreeMap<String, Client>>);

/// A pod that can open names.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) pod: watch::Receiver<Option<Arc<Pod>>>,
    /// Its connections to all names.
    pub(super) connections: Arc<Semaphore>,
}

/// The use of a Service by a pod, until it is dropped.
pub(super) struct Membership {
    pub(super) service: Arc<NameService>,
    id: String,
}

impl Membership {
    /// Ends the use of a name that the pod no longer has. The last pod closes the name's ports.
    pub(super) fn leave(self) {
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
                let address = status.and_then(|it| if is_pod { it.pod_ip.as_ref() } else { it.host_ip.as_ref() });
                address.and_then(|address| address.parse().ok()) == Some(from.to_canonical())
            };
            let of = |is_pod| all.iter().find(|(_, client)| has(client, is_pod));
            of(true).or_else(|| of(false)).map(|(id, client)| (id.clone(), client.clone()))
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
    pub(super) fn new(namespace: &str, name: &str, slot: PodServices) -> Self {
        let (clients, state) = (Arc::default(), tokio::sync::Mutex::default());
        Self { namespace: namespace.to_owned(), name: name.to_owned(), clients, state, _slot: slot }
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Lets a pod open the name.
    pub(super) fn join(self: &Arc<Self>, id: &str, client: Client) -> Membership {
        self.clients.0.lock().insert(id.to_owned(), client);
        Membership { service: Arc::clone(self), id: id.to_owned() }
    }

    /// Creates or changes the Service, if something has changed. The cluster refuses connections to ports that aren't ready.
    pub(super) async fn publish(
        &self,
        cluster: &Arc<Cluster>,
        network: &Arc<dyn Network>,
        ports: &[NamedPort],
        target: &Target,
    ) -> Result<Published, Error> {
        let mut state = self.state.lock().await;
        state.listeners.retain(|number, _| ports.iter().any(|port| port.port == *number));
        for port in ports {
            if state.listeners.get(&port.port).is_none_or(|own| own.serving.is_finished()) {
                let own = self.listen(cluster, network, port.port, target.clone()).await;
                state.listeners.insert(port.port, own.map_err(|error| Error::Service(error.into()))?);
                state.published = None;
            }
        }
        let wanted = (ports.to_vec(), cluster.endpoint().await.address);
        if state.published.as_ref() != Some(&wanted) {
            state.address = self.apply(cluster, ports, &state.listeners, wanted.1).await?;
            state.published = Some(wanted);
        }
        let own_ports = ports.iter().filter_map(|port| Some(state.listeners.get(&port.port)?.number)).collect();
        Ok(Published { address: state.address.clone(), own_ports })
    }

    async fn apply(
        &self,
        cluster: &Cluster,
        ports: &[NamedPort],
        listeners: &BTreeMap<u16, OwnPort>,
        address: IpAddr,
    ) -> Result<String, Error> {
        let name_of = |port: u16| Some(format!("port-{port}"));
        let tcp = || Some("TCP".to_owned());
        let written = ports.iter().map(|port| ServicePort {
            name: name_of(port.port),
            port: port.port.into(),
            protocol: tcp(),
            ..ServicePort::default()
        });
        let spec = ServiceSpec { ports: Some(written.collect()), ..ServiceSpec::default() };
        let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
        let service = Service { metadata: metadata.clone(), spec: Some(spec), status: None };
        let service = cluster.apply(&self.namespace, service).await?;
        let ready = ports.iter().filter(|port| port.is_ready).filter_map(|port| {
            let number = listeners.get(&port.port)?.number.into();
            Some(EndpointPort { name: name_of(port.port), port: number, protocol: tcp(), ..EndpointPort::default() })
        });
        cluster.publish_endpoints(&self.namespace, metadata, address, ready.collect()).await?;
        Ok(service.spec.and_then(|spec| spec.cluster_ip).unwrap_or_default())
    }

    /// Accepts connections to a port of the name.
    async fn listen(
        &self,
        cluster: &Arc<Cluster>,
        network: &Arc<dyn Network>,
        port: u16,
        target: Target,
    ) -> io::Result<OwnPort> {
        let listener = TcpListener::bind((cluster.listen_address().await, 0)).await?;
        let number = listener.local_addr()?.port();
        let (clients, network, accepting) = (Arc::clone(&self.clients), Arc::clone(network), Arc::clone(cluster));
        // Each pod has a limit of its own.
        let all = Arc::new(Semaphore::new(Semaphore::MAX_PERMITS));
        let accepting = serve(listener, all, move |stream| {
            let (clients, network, target) = (Arc::clone(&clients), Arc::clone(&network), target.clone());
            let cluster = Arc::clone(&accepting);
            async move {
                let from = cluster.origin(stream.peer_addr()?);
                let Some((id, client)) = clients.find(from).await else {
                    return Err(io::Error::other(format!(
                        "{from} is neither a pod that knows this name nor its machine"
                    )));
                };
                let _slot = client.connections.acquire().await.map_err(io::Error::other)?;
                carry(stream, &id, &*network, &target, port).await
            }
        });
        let serving = AbortOnDropHandle::new(tokio::spawn(accepting));
        Ok(OwnPort { number, serving, _open: cluster.open_port(Protocol::Tcp, number).await })
    }
}
