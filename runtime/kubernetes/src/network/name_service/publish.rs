//! Creates the Service of a name in the cluster, and leads its ports to this node.

use std::{collections::BTreeMap, io, net::IpAddr, sync::Arc};

use driver::connections::{Target, carry, serve};
use driver::datagrams::Senders;
use driver::network::Network;
use k8s_openapi::api::core::v1::{EndpointPort, Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Error;
use tokio::net::{TcpListener, UdpSocket};
use tokio::{sync::Semaphore, task::JoinSet};
use tokio_util::task::AbortOnDropHandle;

use super::{NameService, OwnPort, Port, Ports, Published};
use crate::cluster::Cluster;
use crate::network::relay::Protocol;

impl NameService {
    /// Creates or changes the Service, if something has changed. The cluster refuses connections to ports that aren't ready.
    pub(crate) async fn publish(
        &self,
        cluster: &Arc<Cluster>,
        network: &Arc<dyn Network>,
        ports: &Ports,
        target: &Target,
    ) -> Result<Published, Error> {
        let mut state = self.state.lock().await;
        state.listeners.retain(|port, _| ports.contains_key(port));
        for &(protocol, number) in ports.keys() {
            if state.listeners.get(&(protocol, number)).is_none_or(|own| own.serving.is_finished()) {
                let own = match (protocol, target) {
                    (Protocol::Udp, Target::Workload(name)) => {
                        self.receive(cluster, network, number, name.clone()).await
                    }
                    _ => self.listen(cluster, network, number, target.clone()).await,
                };
                state.listeners.insert((protocol, number), own.map_err(|error| Error::Service(error.into()))?);
                state.published = None;
            }
        }
        let wanted = (ports.clone(), cluster.endpoint().await.address);
        if state.published.as_ref() != Some(&wanted) {
            state.address = self.apply(cluster, ports, &state.listeners, wanted.1).await?;
            state.published = Some(wanted);
        }
        let own_ports = state.listeners.iter().map(|((protocol, _), own)| (*protocol, own.number)).collect();
        Ok(Published { address: state.address.clone(), own_ports })
    }

    async fn apply(
        &self,
        cluster: &Cluster,
        ports: &Ports,
        listeners: &BTreeMap<Port, OwnPort>,
        address: IpAddr,
    ) -> Result<String, Error> {
        let name_of = |&(protocol, number): &Port| {
            Some(format!("{}-{number}", if protocol == Protocol::Tcp { "port" } else { "udp" }))
        };
        let written = ports.keys().map(|port| ServicePort {
            name: name_of(port),
            port: port.1.into(),
            protocol: Some(port.0.name()),
            ..ServicePort::default()
        });
        let spec = ServiceSpec { ports: Some(written.collect()), ..ServiceSpec::default() };
        let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
        let service = Service { metadata: metadata.clone(), spec: Some(spec), status: None };
        let service = cluster.apply(&self.namespace, service).await?;
        let ready = ports.iter().filter(|(_, is_ready)| **is_ready).filter_map(|(port, _)| {
            let number = listeners.get(port)?.number.into();
            let protocol = Some(port.0.name());
            Some(EndpointPort { name: name_of(port), port: number, protocol, ..EndpointPort::default() })
        });
        cluster.publish_endpoints(&self.namespace, metadata, address, ready.collect()).await?;
        Ok(service.spec.and_then(|spec| spec.cluster_ip).unwrap_or_default())
    }

    /// Carries the datagrams to a port of the name.
    async fn receive(
        &self,
        cluster: &Cluster,
        network: &Arc<dyn Network>,
        port: u16,
        name: String,
    ) -> io::Result<OwnPort> {
        let mut senders = Senders::new(UdpSocket::bind((cluster.listen_address().await, 0)).await?)?;
        let number = senders.address().port();
        let clients = Arc::clone(&self.clients);
        let network = Arc::clone(network);
        let accepting = async move {
            let mut open = JoinSet::new();
            while let Ok((from, mut near)) = senders.accept_from().await {
                while open.try_join_next().is_some() {}
                let clients = Arc::clone(&clients);
                let network = Arc::clone(&network);
                let name = name.clone();
                open.spawn(async move {
                    let (id, client) = clients.find(from.ip()).await?;
                    let _slot = client.senders.try_acquire().ok()?;
                    let mut far = network.open_udp(&id, &name, port).await.ok()?;
                    proxying::forward(&mut near, &mut far).await.ok()
                });
            }
        };
        Ok(OwnPort { number, serving: AbortOnDropHandle::new(driver::tasks::spawn(accepting)), _open: None })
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
        let clients = Arc::clone(&self.clients);
        let network = Arc::clone(network);
        let accepting = Arc::clone(cluster);
        // Each pod has a limit of its own.
        let all = Arc::new(Semaphore::new(Semaphore::MAX_PERMITS));
        let accepting = serve(listener, all, move |stream| {
            let clients = Arc::clone(&clients);
            let network = Arc::clone(&network);
            let target = target.clone();
            let cluster = Arc::clone(&accepting);
            async move {
                let from = cluster.origin(stream.peer_addr()?);
                let Some((id, client)) = clients.find(from).await else {
                    return Err(io::Error::other(format!(
                        "refused a connection from {from}: that address doesn't belong to a pod that may use this \
                         service name, or to a machine that runs such a pod"
                    )));
                };
                let _slot = client.outgoing.slots.acquire().await.map_err(io::Error::other)?;
                carry(stream, &id, &*network, &target, port, &client.outgoing).await
            }
        });
        let serving = AbortOnDropHandle::new(driver::tasks::spawn(accepting));
        Ok(OwnPort { number, serving, _open: cluster.open_port(Protocol::Tcp, number).await })
    }
}
