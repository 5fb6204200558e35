//! The cluster's Services for remote pods: their names, and connections to them.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use k8s_openapi::api::{
    core::v1::{Pod, Service},
    discovery::v1::{Endpoint, EndpointPort},
};
use kernel::ContractId;
use kube::{
    Api, Client, ResourceExt as _,
    api::{ApiResource, DynamicObject},
    runtime::watcher,
};
use kubernetes::{Stream, Watched};
use serde::de::DeserializeOwned;
use tokio::{
    net::TcpStream,
    sync::{Notify, watch},
    time::timeout,
};

use crate::{
    objects::{has_ended, is_ready},
    pool::Pool,
    remote_pods::{RemotePod, RemotePods},
    services::{is_headless, matches, target},
};

/// Name of the API server's Service in all namespaces.
pub(crate) const API_SERVER: &str = "kubernetes.default.svc";
/// Label of the endpoints of Services without an address.
const HEADLESS: &str = "service.kubernetes.io/headless";
/// Label of an EndpointSlice with the name of its Service.
const SERVICE: &str = "kubernetes.io/service-name";
/// Time limit for connecting to a Service.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A name that a remote pod can open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterService {
    /// The name, as pods of its namespace use it.
    pub name: String,
    /// Its TCP ports.
    pub ports: Vec<u16>,
    /// The Service, or its pods if it has no address.
    targets: Vec<Target>,
}

/// The other end of a connection to a name.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Target {
    /// An address in the cluster.
    Address(String),
    /// A remote pod.
    Remote { contract: ContractId, workload: String },
}

/// The names in each namespace.
type Known = BTreeMap<String, Arc<Vec<ClusterService>>>;

/// The network of the cluster, for its remote pods.
pub struct ClusterServices {
    client: Client,
    slices: ApiResource,
    pool: Arc<dyn Pool>,
    pods: Arc<RemotePods>,
    services: watch::Sender<Option<Known>>,
}

impl ClusterServices {
    pub(crate) fn new(client: Client, slices: ApiResource, pool: Arc<dyn Pool>, pods: Arc<RemotePods>) -> Self {
        Self { client, slices, pool, pods, services: watch::Sender::new(None) }
    }

    /// Follows the cluster's Services for ever.
    pub(crate) async fn run(&self) {
        let changed = Arc::new(Notify::new());
        let services = Api::<Service>::all(self.client.clone());
        let services = Watched::new(services, watcher::Config::default(), Arc::clone(&changed));
        let headless = watcher::Config::default().labels(HEADLESS);
        let all = Api::<DynamicObject>::all_with(self.client.clone(), &self.slices);
        let slices = Watched::of(all, headless, Arc::clone(&changed), self.slices.clone());
        tokio::join!(services.ready(), slices.ready());
        let mut pods = self.pods.changes();
        loop {
            pods.mark_unchanged();
            let known = by_namespace(&services.all(), &slices.all(), &self.pods.all());
            self.services.send_if_modified(|last| {
                let is_new = last.as_ref() != Some(&known);
                *last = Some(known);
                is_new
            });
            tokio::select! {
                () = changed.notified() => {}
                Ok(()) = pods.changed() => {}
            }
        }
    }

    /// Returns the namespace of a remote pod, by its contract and the name of its workload; `None` if there is no such pod.
    pub fn namespace(&self, contract: ContractId, workload: &str) -> Option<String> {
        self.pods.with_workload(contract, workload)?.pod.namespace()
    }

    /// Returns the names that the pods of a namespace can open, once they differ from `seen`.
    pub async fn services(&self, namespace: &str, seen: Option<&Arc<Vec<ClusterService>>>) -> Arc<Vec<ClusterService>> {
        let mut services = self.services.subscribe();
        let of = |known: &Option<Known>| known.as_ref().map(|known| services_of(known, namespace));
        let found = services.wait_for(|known| of(known).is_some_and(|now| Some(&now) != seen)).await;
        match found.map(|known| of(&known)) {
            Ok(Some(found)) => found,
            // `self` has the sender, so this can't happen.
            _ => std::future::pending().await,
        }
    }

    /// Connects to a port of a name.
    ///
    /// # Errors
    /// If there is no such name, or nothing accepts the connection.
    pub async fn connect(&self, namespace: &str, name: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        let services = self.services.borrow().as_ref().map(|known| services_of(known, namespace)).unwrap_or_default();
        let service = services.iter().find(|service| service.name == name && service.ports.contains(&port));
        let service = service.ok_or(io::ErrorKind::NotFound)?;
        let number = rand::random_range(0..service.targets.len().max(1));
        match service.targets.get(number).ok_or(io::ErrorKind::ConnectionRefused)? {
            Target::Address(address) => {
                let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect((address.as_str(), port))).await??;
                Ok(Box::new(proxying::Socket::from(stream)))
            }
            Target::Remote { contract, workload } => self.pool.connect(*contract, workload, port).await,
        }
    }
}

/// Returns the names in a namespace, which may have only that of the API server.
fn services_of(known: &Known, namespace: &str) -> Arc<Vec<ClusterService>> {
    known.get(namespace).or_else(|| known.get("")).cloned().unwrap_or_default()
}

/// Returns the names in each namespace, with that of the API server in each, also under an empty one.
fn by_namespace(services: &[Arc<Service>], slices: &[Arc<DynamicObject>], remote: &[RemotePod]) -> Known {
    let mut known: BTreeMap<String, Vec<ClusterService>> = BTreeMap::from([(String::new(), Vec::new())]);
    let mut api_server = None;
    for service in services {
        let namespace = service.namespace().unwrap_or_default();
        let ports = || service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
        if is_headless(service) {
            let all = known.entry(namespace).or_default();
            // Members of a cluster may need each other to become ready.
            let takes_all = service.spec.as_ref().is_some_and(|spec| spec.publish_not_ready_addresses == Some(true));
            let is_listed = |pod: &Pod| matches(service, pod) && !has_ended(pod) && (takes_all || is_ready(pod));
            for pod in remote.iter().filter(|remote| is_listed(&remote.pod)) {
                let ports = ports().filter_map(|port| target(port, &pod.pod)).collect::<Vec<_>>();
                let target = Target::Remote { contract: pod.contract, workload: pod.id.workload() };
                let spec = pod.pod.spec.as_ref();
                let has_name = spec.is_some_and(|spec| spec.subdomain == service.metadata.name);
                let hostname = spec.filter(|_| has_name).and_then(|spec| spec.hostname.as_deref());
                add(all, &service.name_any(), hostname, &ports, &target);
            }
            continue;
        }
        let address = service.spec.as_ref().and_then(|spec| spec.cluster_ip.clone());
        let Some(address) = address.filter(|address| !address.is_empty()) else { continue };
        let ports =
            ports().filter(|port| is_tcp(port.protocol.as_deref())).filter_map(|port| u16::try_from(port.port).ok());
        let targets = vec![Target::Address(address)];
        let found = ClusterService { name: service.name_any(), ports: ports.collect(), targets };
        if (namespace.as_str(), found.name.as_str()) == ("default", "kubernetes") {
            api_server = Some(ClusterService { name: API_SERVER.to_owned(), ..found.clone() });
        }
        known.entry(namespace).or_default().push(found);
    }
    for slice in slices {
        add_slice(known.entry(slice.namespace().unwrap_or_default()).or_default(), slice);
    }
    for all in known.values_mut() {
        all.extend(api_server.clone());
        all.retain(|service| !service.ports.is_empty());
        all.sort_by(|one, other| one.name.cmp(&other.name));
    }
    known.into_iter().map(|(namespace, all)| (namespace, Arc::new(all))).collect()
}

/// Adds the endpoints of a Service whose clients connect to its pods.
fn add_slice(all: &mut Vec<ClusterService>, slice: &DynamicObject) {
    let Some(name) = slice.labels().get(SERVICE) else { return };
    let tcp = list::<EndpointPort>(slice, "ports").into_iter().filter(|port| is_tcp(port.protocol.as_deref()));
    let ports: Vec<_> = tcp.filter_map(|port| u16::try_from(port.port?).ok()).collect();
    for Endpoint { addresses, conditions, hostname, .. } in list(slice, "endpoints") {
        if conditions.and_then(|conditions| conditions.ready) != Some(false) {
            for address in addresses {
                add(all, name, hostname.as_deref(), &ports, &Target::Address(address));
            }
        }
    }
}

/// Reads a list of a slice, which looks the same in each version of its kind.
fn list<T: DeserializeOwned>(slice: &DynamicObject, field: &str) -> Vec<T> {
    serde_json::from_value(slice.data[field].clone()).unwrap_or_default()
}

/// Adds a pod to the names of its Service: that of all its pods, and one of its own if it has a host name.
fn add(all: &mut Vec<ClusterService>, service: &str, hostname: Option<&str>, ports: &[u16], target: &Target) {
    let own = hostname.map(|hostname| format!("{hostname}.{service}"));
    for name in [service.to_owned()].into_iter().chain(own) {
        let number = all.iter().position(|known| known.name == name).unwrap_or_else(|| {
            all.push(ClusterService { name, ports: Vec::new(), targets: Vec::new() });
            all.len() - 1
        });
        let known = &mut all[number];
        known.targets.push(target.clone());
        known.ports.extend(ports);
        known.ports.sort_unstable();
        known.ports.dedup();
    }
}

fn is_tcp(protocol: Option<&str>) -> bool {
    protocol.is_none_or(|protocol| protocol == "TCP")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    #[test]
    fn names_are_those_of_the_namespace_and_the_api_server() {
        let service = |namespace: &str, name: &str, address: &str| {
            let spec = json!({"clusterIP": address, "ports": [{"port": 80}, {"port": 53, "protocol": "UDP"}]});
            let service = json!({"metadata": {"namespace": namespace, "name": name}, "spec": spec});
            Arc::new(serde_json::from_value(service).unwrap())
        };
        let services = [
            service("default", "kubernetes", "10.0.0.1"),
            service("shop", "web", "10.0.0.2"),
            service("shop", "db", "None"),
        ];
        let slice = |address: &str, hostname: &str| {
            let endpoint = json!({"addresses": [address], "hostname": hostname, "conditions": {"ready": true}});
            let slice = json!({
                "metadata": {"namespace": "shop", "name": address, "labels": {(SERVICE): "db"}},
                "endpoints": [endpoint, {"addresses": ["10.1.0.9"], "conditions": {"ready": false}}],
                "ports": [{"port": 5432}],
            });
            Arc::new(serde_json::from_value(slice).unwrap())
        };
        let known = by_namespace(&services, &[slice("10.1.0.5", "db-0"), slice("10.1.0.6", "db-1")], &[]);
        let names = |namespace: &str| -> Vec<(String, Vec<u16>, usize)> {
            let services = services_of(&known, namespace);
            services
                .iter()
                .map(|service| (service.name.clone(), service.ports.clone(), service.targets.len()))
                .collect()
        };
        let expected =
            [("db", 5432, 2), ("db-0.db", 5432, 1), ("db-1.db", 5432, 1), (API_SERVER, 80, 1), ("web", 80, 1)];
        assert_eq!(names("shop"), expected.map(|(name, port, count)| (name.to_owned(), vec![port], count)));
        assert_eq!(names("empty"), [(API_SERVER.to_owned(), vec![80], 1)]);
    }
}
