//! Creates the Service of a name in the cluster, and leads its ports to this node.

use std::{collections::BTreeMap, io, net::IpAddr, sync::Arc};

use driver::links::{Target, carry, serve};
use driver::network::{NamedPort, Network};
use k8s_openapi::api::core::v1::{EndpointPort, Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Error;
use tokio::{net::TcpListener, sync::Semaphore};
use tokio_util::task::AbortOnDropHandle;

use super::{NameService, OwnPort, Published};
use crate::{cluster::Cluster, relay::Protocol};

impl NameService {
    /// Creates or changes the Service, if something has changed. The cluster refuses connections to ports that aren't ready.
    pub(crate) async fn publish(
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
                        "refused a connection from {from}, which is neither a pod that may use this service name nor \
                         the machine of such a pod"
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
