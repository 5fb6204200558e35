//! The names of other workloads and of hosts, as Services that lead to this node.
//!
//! ```text
//! pod ── name in its hosts file ── Service without selector ── port of this node ── Network::open
//! pod ── name with all ports ───── address of another pod, see `neighbours.rs`
//! pod ── other question ────────── Service without selector ── name server at this node
//! ```
//! The pods of a contract share these Services. This node accepts connections only from pods that know the name, or their machines.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use driver::connections::{MAX_UDP_PORTS, PortLimit, Target, reachable};
use driver::logs::Logs;
use driver::network::{Name, Names, Network};
use driver::outgoing::{MAX_CONNECTIONS, Outgoing};
use driver::patterns::is_pattern;
use driver::pod::PodSpec;
use k8s_openapi::api::core::v1::{EndpointPort, HostAlias, Pod, Service, ServicePort, ServiceSpec};
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::Error;
use sha2::{Digest as _, Sha256};
use tokio::net::UdpSocket;
use tokio::sync::{Semaphore, watch};
use tokio_util::task::AbortOnDropHandle;

use super::connections::{address_peer, pod_peer};
use super::name_server::{Addresses, NameServer};
use super::name_service::{Client, Membership, NameService, OwnPort, Port, Ports, Published};
use super::neighbours::Neighbours;
use super::node_endpoint::Endpoint;
use super::relay::Protocol;
use super::service_slots::{NO_SERVICES, PodServices};
use crate::cluster::errors::message;
use crate::cluster::own_pods::Key;
use crate::cluster::{Cluster, POD};

/// Port of name servers.
const DNS_PORT: u16 = 53;
/// Pause before changed names are published again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The names of one pod.
pub(crate) struct PodNames {
    pub(crate) spec: Arc<PodSpec>,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) key: Key,
    pub(crate) owner: OwnerReference,
    names: watch::Receiver<Arc<Names>>,
    endpoint: watch::Receiver<Option<Endpoint>>,
    /// The Services of its names, by their own names.
    services: BTreeMap<String, Membership>,
    pub(crate) client: Client,
    addresses: Addresses,
    pub(crate) neighbours: Arc<Neighbours>,
    /// The pods that its NetworkPolicy names.
    peers: BTreeSet<Key>,
    name_server: Option<(OwnPort, PodServices)>,
    logs: Arc<Logs>,
}

/// The way from a pod to its names.
pub(crate) struct Resolution {
    /// Lines of its hosts file.
    pub(crate) hosts: Vec<HostAlias>,
    /// Address of its name server.
    pub(crate) name_server: String,
}

impl PodNames {
    /// Waits until the names are known.
    pub(crate) async fn new(
        spec: Arc<PodSpec>,
        network: Arc<dyn Network>,
        cluster: Arc<Cluster>,
        key: Key,
        owner: OwnerReference,
        logs: Arc<Logs>,
    ) -> Self {
        let names = network.names(&spec.id).await;
        let endpoint = cluster.endpoint.subscribe();
        let client = Client {
            pod: cluster.pods.follow(&key),
            outgoing: Outgoing::default(),
            masqueraded: Outgoing::default(),
            senders: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        };
        let neighbours = Neighbours::new(spec.id.clone(), key.clone(), Arc::clone(&cluster), Arc::clone(&network));
        Self {
            spec,
            network,
            cluster,
            key,
            owner,
            names,
            endpoint,
            services: BTreeMap::new(),
            client,
            addresses: Addresses::default(),
            neighbours: Arc::new(neighbours),
            peers: BTreeSet::new(),
            name_server: None,
            logs,
        }
    }

    /// Publishes all later changes; never ends. A running pod keeps its hosts file, so only its name server
    /// knows new names.
    pub(crate) async fn follow(&mut self) {
        let mut neighbour_changes = self.neighbours.changes();
        neighbour_changes.mark_changed();
        loop {
            tokio::select! {
                Ok(()) = neighbour_changes.changed() => if self.neighbours.peers() == self.peers { continue },
                Ok(()) = self.names.changed() => {}
                Ok(()) = self.endpoint.changed() => {}
            }
            while let Err(error) = self.publish().await {
                tracing::warn!(
                    id = self.spec.id,
                    error = message(&error),
                    "cannot update the host names that a pod can resolve"
                );
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Creates or changes the Services.
    pub(crate) async fn publish(&mut self) -> Result<Resolution, Error> {
        let names = Arc::clone(&self.names.borrow_and_update());
        self.endpoint.mark_unchanged();
        let is_direct = |(name, is_outside): &(Name, bool)| {
            !is_outside && name.forms.first().is_some_and(|first| self.neighbours.has_all_ports(first))
        };
        let (direct, all): (Vec<_>, Vec<_>) =
            reachable(&names, &self.spec.reach, &self.logs).into_iter().partition(is_direct);
        self.neighbours.update(&Vec::from_iter(direct.iter().map(|(name, _)| &*name.forms))).await;
        let mut hosts = Vec::new();
        let mut addresses = BTreeMap::new();
        let mut permissions = Vec::new();
        let logs = Arc::clone(&self.logs);
        let mut udp_limit = PortLimit::new("UDP", MAX_UDP_PORTS, &logs);
        let mut own_ports = Vec::new();
        let mut used = BTreeSet::new();
        for (name, is_outside) in &all {
            let Some(first) = name.forms.first() else { continue };
            let mut ports: Ports = name.ports.iter().map(|port| ((Protocol::Tcp, port.port), port.is_ready)).collect();
            if !*is_outside && self.cluster.carries_udp() {
                let udp = self.network.more_ports(&self.spec.id, first).udp.into_iter();
                ports.extend(
                    udp.filter(|port| udp_limit.admits(first, *port)).map(|port| ((Protocol::Udp, port), true)),
                );
            }
            if ports.is_empty() {
                continue;
            }
            let target = if *is_outside { Target::Outside(first.clone()) } else { Target::Workload(first.clone()) };
            let is_in_network = !*is_outside && is_in_network(&names, first);
            let service = self.join(Self::service_name(name, *is_outside || is_in_network)).await?;
            let Published { address, own_ports: own } =
                service.publish(&self.cluster, &self.network, &ports, &target).await?;
            used.insert(service.name().to_owned());
            own_ports.extend(own);
            let forms: Vec<_> = name.forms.iter().map(|form| form.to_ascii_lowercase()).collect();
            if let Ok(address) = address.parse() {
                addresses.extend(forms.iter().map(|form| (form.clone(), address)));
            }
            permissions.push(permitted(&address, ports.into_keys()));
            // Other ports lead to another Service, which the hosts file of a running pod can't follow.
            if !is_in_network && !is_pattern(first) {
                hosts.push(HostAlias { ip: address, hostnames: Some(forms) });
            }
        }
        self.services.extract_if(.., |name, _| !used.contains(name)).for_each(|(_, unlisted)| unlisted.leave());
        *self.addresses.lock() = addresses;
        let name_server = self.publish_name_server().await?;
        permissions.push(permitted(&name_server, [(Protocol::Udp, DNS_PORT)]));
        self.publish_policy(own_ports, permissions).await?;
        Ok(Resolution { hosts, name_server })
    }

    /// Returns the name of the Service behind a name. Pods with the same forms of a name can open the same workloads. They may reach
    /// different ports of a host, or of a name that exists in two networks: then the Service is one `by_ports`.
    fn service_name(name: &Name, by_ports: bool) -> String {
        let ports = name.ports.iter().filter(|_| by_ports).map(|port| port.port.to_string());
        let parts: Vec<_> = name.forms.iter().cloned().chain(ports).collect();
        format!("name-{}", &hex::encode(Sha256::digest(parts.join(" ")))[..16])
    }

    /// Returns the Service with a name, which the pod uses from now on.
    async fn join(&mut self, name: String) -> Result<Arc<NameService>, Error> {
        if let Some(known) = self.services.get(&name) {
            return Ok(Arc::clone(&known.service));
        }
        let find = |cluster: &Cluster| cluster.name_services.lock().get(&self.key.0)?.get(&name).cloned();
        let service = match find(&self.cluster) {
            Some(service) => service,
            None => {
                let new = Arc::new(NameService::new(&self.key.0, &name, self.take_slot().await?));
                // Another pod may have been faster.
                let mut all = self.cluster.name_services.lock();
                Arc::clone(all.entry(self.key.0.clone()).or_default().entry(name.clone()).or_insert(new))
            }
        };
        self.services.insert(name, service.join(&self.spec.id, self.client.clone()));
        Ok(service)
    }

    /// Counts one more Service. A pod that exists keeps all its names.
    async fn take_slot(&self) -> Result<PodServices, Error> {
        let mut slot = PodServices::new(Arc::clone(&self.cluster.services));
        if !slot.resize(1, false) {
            if self.cluster.api::<Pod>(&self.key.0).get_opt(&self.key.1).await?.is_none() {
                return Err(Error::Service(NO_SERVICES.into()));
            }
            slot.resize(1, true);
        }
        Ok(slot)
    }

    /// Creates or changes the Service of the pod's name server, and returns its address.
    async fn publish_name_server(&mut self) -> Result<String, Error> {
        let number = match &self.name_server {
            Some((port, _)) => port.number,
            None => {
                let slot = self.take_slot().await?;
                let port = self.serve_names().await.map_err(|error| Error::Service(error.into()))?;
                self.name_server.insert((port, slot)).0.number
            }
        };
        let metadata = self.metadata(format!("{}-names", self.key.1));
        let port = ServicePort { port: DNS_PORT.into(), protocol: Some("UDP".to_owned()), ..ServicePort::default() };
        let end = EndpointPort { port: number.into(), protocol: Some("UDP".to_owned()), ..EndpointPort::default() };
        let spec = ServiceSpec { ports: Some(vec![port]), ..ServiceSpec::default() };
        let service = Service { metadata: metadata.clone(), spec: Some(spec), status: None };
        let service = self.cluster.apply(&self.key.0, service).await?;
        let address = self.cluster.endpoint().await.address;
        self.cluster.publish_endpoints(&self.key.0, metadata, address, vec![end]).await?;
        Ok(service.spec.and_then(|spec| spec.cluster_ip).unwrap_or_default())
    }

    /// Permits connections between the pod and this node: all into the pod, and those to its own ports out of it. `services`
    /// permit the same connections for networks that see them before the cluster has replaced the address of a Service.
    /// All connections with its neighbours are permitted, too.
    async fn publish_policy(
        &mut self,
        own_ports: Vec<Port>,
        services: Vec<NetworkPolicyEgressRule>,
    ) -> Result<(), Error> {
        let node = self.cluster.own_peers().await;
        let peers = self.neighbours.peers();
        let neighbours: Vec<_> =
            peers.iter().map(|(namespace, name)| pod_peer(namespace.clone(), POD, name.clone())).collect();
        let name_server = self.name_server.iter().map(|(port, _)| (Protocol::Udp, port.number));
        let ports = own_ports.into_iter().chain(name_server).map(policy_port).collect();
        let own = NetworkPolicyEgressRule { ports: Some(ports), to: Some(node.clone()) };
        // A rule without peers would permit everything.
        let direct =
            (!neighbours.is_empty()).then(|| NetworkPolicyEgressRule { ports: None, to: Some(neighbours.clone()) });
        let egress = [own].into_iter().chain(services).chain(direct).collect();
        let selector = BTreeMap::from([(POD.to_owned(), self.key.1.clone())]);
        let policy = NetworkPolicy {
            metadata: self.metadata(self.key.1.clone()),
            spec: Some(NetworkPolicySpec {
                pod_selector: Some(LabelSelector { match_labels: Some(selector), match_expressions: None }),
                ingress: Some(vec![NetworkPolicyIngressRule { from: Some([node, neighbours].concat()), ports: None }]),
                egress: Some(egress),
                policy_types: Some(vec!["Ingress".to_owned(), "Egress".to_owned()]),
            }),
        };
        self.cluster.apply(&self.key.0, policy).await?;
        self.peers = peers;
        Ok(())
    }

    fn metadata(&self, name: String) -> ObjectMeta {
        ObjectMeta { name: Some(name), owner_references: Some(vec![self.owner.clone()]), ..ObjectMeta::default() }
    }

    /// Answers the pod's questions for names.
    async fn serve_names(&self) -> io::Result<OwnPort> {
        let socket = UdpSocket::bind((self.cluster.listen_address().await, 0)).await?;
        let number = socket.local_addr()?.port();
        let server = NameServer {
            socket,
            pod: self.cluster.pods.follow(&self.key),
            cluster: Arc::clone(&self.cluster),
            addresses: Arc::clone(&self.addresses),
            neighbours: Arc::clone(&self.neighbours),
            logs: Arc::clone(&self.logs),
        };
        let serving = AbortOnDropHandle::new(driver::tasks::spawn(server.run()));
        Ok(OwnPort { number, serving, _open: self.cluster.open_port(Protocol::Udp, number).await })
    }
}

/// Returns whether one of a pod's names belongs to a network of a federation, as `trainer.alpha`. Lists don't mark these. But
/// the other names of two labels come with a second name: `db-0.db` with its service `db`, and `db.data` with `db.data.svc`.
fn is_in_network(names: &Names, name: &str) -> bool {
    let is_listed = |other: &str| names.0.iter().any(|entry| entry.forms.first().is_some_and(|first| first == other));
    name.split_once('.')
        .is_some_and(|(_, last)| !last.contains('.') && !is_listed(last) && !is_listed(&format!("{name}.svc")))
}

/// Returns a rule that permits connections to ports of a Service.
fn permitted(address: &str, ports: impl IntoIterator<Item = Port>) -> NetworkPolicyEgressRule {
    let ports = ports.into_iter().map(policy_port).collect();
    NetworkPolicyEgressRule { ports: Some(ports), to: Some(vec![address_peer(address)]) }
}

fn policy_port((protocol, port): Port) -> NetworkPolicyPort {
    NetworkPolicyPort { port: Some(IntOrString::Int(port.into())), protocol: Some(protocol.name()), end_port: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_networks_get_services_by_their_ports() {
        let all = ["db", "db-0.db", "db.data", "db.data.svc", "kubernetes.default.svc", "trainer.alpha"];
        let names = Names(all.map(|name| Name { forms: vec![name.to_owned()], ports: Vec::new() }).into());
        assert_eq!(all.map(|name| is_in_network(&names, name)), [false, false, false, false, false, true]);
    }
}
