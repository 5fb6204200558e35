//! Remote pods behind the cluster's own Services.
//!
//! A remote pod has no address in the cluster. So it has an EndpointSlice in each of its Services, which leads to a port of this
//! program. The cluster spreads connections over these and its own pods. Before 1.21, it uses only one of several endpoints with
//! the same address. So this program spreads the connections to any of its ports over all remote pods of the Service.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use k8s_openapi::{
    api::core::v1::{Pod, Service, ServicePort},
    apimachinery::pkg::util::intstr::IntOrString,
};
use kernel::ContractId;
use kube::{
    Api, Error, ResourceExt as _,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams},
    runtime::watcher,
};
use kubernetes::{Stream, Watched, address_type, slice_labels, unless_missing};
use places::{ListenerPlaces, Patience, Seated};
use proxying::{IdleBudget, IdleLimit, Socket};
use serde_json::json;
use tokio::{
    net::TcpListener,
    sync::{Notify, watch},
};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    Context, Settings,
    objects::{OWNER, has_ended, is_ready},
    remote_pods::RemotePod,
};

/// Name under which the API server records this program's changes.
const MANAGER: &str = "tombolo.io";
/// The most connections to one port of a pod.
const CONNECTIONS: usize = 512;
/// When one of them gives way to another from its own address, if all places are taken. Clients of databases are silent for long.
const PATIENCE: Patience = Patience { first: Duration::from_secs(300), later: Duration::from_secs(300) };
/// Pause after a failed pass.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Follows Services and remote pods for ever.
pub(crate) async fn run(context: Arc<Context>) {
    let changed = Arc::new(Notify::new());
    let services =
        Watched::new(Api::<Service>::all(context.client.clone()), watcher::Config::default(), Arc::clone(&changed));
    services.ready().await;
    while let Err(error) = remove_slices(&context).await {
        tracing::warn!(%error, "cannot read the cluster's EndpointSlices yet");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    let mut published = Published {
        context: Arc::clone(&context),
        slices: BTreeMap::new(),
        ready: BTreeMap::new(),
        ports: BTreeMap::new(),
    };
    let mut pods = context.pods.changes();
    loop {
        pods.mark_unchanged();
        if let Err(error) = published.update(&services.all()).await {
            tracing::warn!(%error, "couldn't update the endpoints of remote pods; will try again");
            tokio::time::sleep(RETRY_PAUSE).await;
            continue;
        }
        tokio::select! {
            () = changed.notified() => {}
            Ok(()) = pods.changed() => {}
        }
    }
}

/// Removes the EndpointSlices of an earlier run.
async fn remove_slices(context: &Context) -> Result<(), Error> {
    let all = Api::<DynamicObject>::all_with(context.client.clone(), &context.slices);
    let own = format!("{OWNER}={}", context.settings.owner);
    for slice in all.list(&ListParams::default().labels(&own)).await? {
        let own = Api::<DynamicObject>::namespaced_with(
            context.client.clone(),
            &slice.namespace().unwrap_or_default(),
            &context.slices,
        );
        unless_missing(own.delete(&slice.name_any(), &DeleteParams::default()).await.map(drop))?;
    }
    Ok(())
}

/// Namespace and name of a slice.
type Key = (String, String);

/// A port of a Service, with the namespace and the name of the Service.
type PortKey = (Key, i32);

/// A port of a remote pod.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RemotePort {
    contract: ContractId,
    workload: String,
    port: u16,
}

struct Published {
    context: Arc<Context>,
    slices: BTreeMap<Key, serde_json::Value>,
    /// The remote pods that accept connections.
    ready: BTreeMap<PortKey, watch::Sender<Vec<RemotePort>>>,
    /// This program's ports, one for each pod behind a port.
    ports: BTreeMap<(PortKey, String), OwnPort>,
}

/// A port of this program that leads to a Service's remote pods.
struct OwnPort {
    number: u16,
    _serving: AbortOnDropHandle<()>,
}

impl Published {
    async fn update(&mut self, services: &[Arc<Service>]) -> Result<(), Error> {
        let mut wanted = BTreeMap::new();
        let mut failed = None;
        let remote = self.context.pods.all();
        // New pods may need the ports of those that are gone.
        let used = used_ports(services, &remote);
        self.ports.retain(|port, _| used.contains(port));
        let mut ready: BTreeMap<PortKey, Vec<RemotePort>> = BTreeMap::new();
        for service in services {
            let service_key = (service.namespace().unwrap_or_default(), service.name_any());
            for pod in remote.iter().filter(|remote| selects(service, &remote.pod)) {
                let mut ports = Vec::new();
                for port in service.spec.iter().flat_map(|spec| spec.ports.iter().flatten()) {
                    let Some(target) = target(port, &pod.pod) else { continue };
                    let key = (service_key.clone(), port.port);
                    let all = ready.entry(key.clone()).or_default();
                    if is_ready(&pod.pod) {
                        all.push(RemotePort { contract: pod.contract, workload: pod.id.workload(), port: target });
                    }
                    let key = (key, pod.id.workload());
                    let own = match self.open(&key).await {
                        Ok(own) => own,
                        Err(error) => {
                            failed = Some(Error::Service(error.into()));
                            continue;
                        }
                    };
                    ports.push(json!({"name": port.name.clone().unwrap_or_default(), "port": own, "protocol": "TCP"}));
                }
                if !ports.is_empty() {
                    let slice = self.slice(service, pod, &ports);
                    wanted.insert((pod.pod.namespace().unwrap_or_default(), name_of(service, pod)), slice);
                }
            }
        }
        for (key, ready) in &ready {
            if let Some(known) = self.ready.get(key) {
                known.send_replace(ready.clone());
            }
        }
        for (key, slice) in &wanted {
            if self.slices.get(key) != Some(slice) {
                let own = self.api(&key.0);
                match own.patch(&key.1, &PatchParams::apply(MANAGER).force(), &Patch::Apply(slice)).await {
                    Ok(_) => drop(self.slices.insert(key.clone(), slice.clone())),
                    // The other slices matter, too.
                    Err(error) => failed = Some(error),
                }
            }
        }
        for key in self.slices.keys().filter(|key| !wanted.contains_key(*key)).cloned().collect::<Vec<_>>() {
            unless_missing(self.api(&key.0).delete(&key.1, &DeleteParams::default()).await.map(drop))?;
            self.slices.remove(&key);
        }
        self.ready.retain(|port, _| ready.contains_key(port));
        failed.map_or(Ok(()), Err)
    }

    fn api(&self, namespace: &str) -> Api<DynamicObject> {
        Api::namespaced_with(self.context.client.clone(), namespace, &self.context.slices)
    }

    /// Returns the slice for a pod. Its endpoint names the machine of this program, and no pod: load balancers that lead to the
    /// addresses of pods then leave it out. Otherwise they would look for the pod's machine, and fail for the whole Service.
    fn slice(&self, service: &Service, remote: &RemotePod, ports: &[serde_json::Value]) -> serde_json::Value {
        let address: IpAddr = self.context.settings.address;
        let owner = json!({
            "apiVersion": "v1", "kind": "Pod", "name": remote.pod.name_any(), "uid": remote.pod.uid(),
        });
        let mut labels = slice_labels(&service.name_any());
        labels[OWNER] = json!(self.context.settings.owner);
        json!({
            "apiVersion": self.context.slices.api_version, "kind": "EndpointSlice",
            "metadata": {"name": name_of(service, remote), "labels": labels, "ownerReferences": [owner]},
            "addressType": address_type(address),
            "endpoints": [{
                "addresses": [address.to_string()],
                "conditions": {"ready": is_ready(&remote.pod)},
                "nodeName": self.context.settings.machine,
            }],
            "ports": ports,
        })
    }

    /// Listens for connections to a Service, unless this program does already; returns its port.
    async fn open(&mut self, key: &(PortKey, String)) -> io::Result<u16> {
        if let Some(own) = self.ports.get(key) {
            return Ok(own.number);
        }
        let listener = listen(&self.context.settings).await?;
        let number = listener.local_addr()?.port();
        let context = Arc::clone(&self.context);
        let ready = self.ready.entry(key.0.clone()).or_default().subscribe();
        let serving = async move {
            let places = ListenerPlaces::new(CONNECTIONS, PATIENCE);
            let idle = IdleBudget::default();
            loop {
                let Ok((client, from)) = listener.accept().await else {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                };
                let Some(place) = places.enter(from.ip()).await else { continue };
                let context = Arc::clone(&context);
                let ready = ready.borrow().clone();
                let client = IdleLimit::new(Socket::from(client), idle.claim());
                tokio::spawn(async move {
                    let displaced = place.displaced();
                    let mut client = Seated::new(client, place);
                    let carrying = async {
                        let mut pod = connect(&context, ready).await?;
                        proxying::forward(&mut client, &mut pod).await
                    };
                    tokio::select! {
                        () = displaced => {}
                        carried = carrying => if let Err(error) = carried {
                            tracing::debug!(%error, "a connection to a remote pod failed");
                        }
                    }
                });
            }
        };
        let serving = AbortOnDropHandle::new(tokio::spawn(serving));
        self.ports.insert(key.clone(), OwnPort { number, _serving: serving });
        Ok(number)
    }
}

/// Returns the ports that Services need, each with the workload of a pod behind it.
fn used_ports(services: &[Arc<Service>], remote: &[RemotePod]) -> BTreeSet<(PortKey, String)> {
    let of = |service: &Arc<Service>| {
        let key = (service.namespace().unwrap_or_default(), service.name_any());
        let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
        let ports: Vec<_> = ports.map(|port| (key.clone(), port.port)).collect();
        let pods = remote.iter().filter(|remote| selects(service, &remote.pod));
        pods.flat_map(move |pod| ports.clone().into_iter().map(|port| (port, pod.id.workload()))).collect::<Vec<_>>()
    };
    services.iter().flat_map(of).collect()
}

/// Listens on a free port for connections from Services.
async fn listen(settings: &Settings) -> io::Result<TcpListener> {
    for port in settings.service_ports.clone().unwrap_or(0..=0) {
        match TcpListener::bind((settings.address, port)).await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            result => return result,
        }
    }
    Err(io::Error::other("all ports for Services are in use: widen the range in virtual-nodes.service-ports"))
}

/// Connects to any of several remote pods.
async fn connect(context: &Context, mut ready: Vec<RemotePort>) -> io::Result<Box<dyn Stream>> {
    let mut error = io::ErrorKind::ConnectionRefused.into();
    while !ready.is_empty() {
        let chosen = rand::random_range(0..ready.len());
        let RemotePort { contract, workload, port } = ready.swap_remove(chosen);
        match context.pool.connect(contract, &workload, port).await {
            Ok(stream) => return Ok(stream),
            Err(failed) => error = failed,
        }
    }
    Err(error)
}

fn name_of(service: &Service, pod: &RemotePod) -> String {
    format!("{}-{}", service.name_any(), pod.id.workload())
}

/// Returns whether a Service leads to a pod through this program. Clients of a headless Service use the ports of the pods
/// themselves, where this program can't listen.
fn selects(service: &Service, pod: &Pod) -> bool {
    !is_headless(service) && !has_ended(pod) && matches(service, pod)
}

/// Returns whether clients of a Service connect to its pods themselves.
pub(crate) fn is_headless(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| spec.cluster_ip.as_deref() == Some("None"))
}

/// Returns whether a Service is for a pod, by its selector.
pub(crate) fn matches(service: &Service, pod: &Pod) -> bool {
    let selector = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
    service.namespace() == pod.namespace()
        && selector.is_some_and(|selector| {
            !selector.is_empty() && selector.iter().all(|(key, value)| pod.labels().get(key) == Some(value))
        })
}

/// Returns the port of a pod to which one of a Service leads.
pub(crate) fn target(port: &ServicePort, pod: &Pod) -> Option<u16> {
    if port.protocol.as_deref().is_some_and(|protocol| protocol != "TCP") {
        return None;
    }
    let number = match &port.target_port {
        None => port.port,
        Some(IntOrString::Int(number)) => *number,
        Some(IntOrString::String(name)) => {
            let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
            let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
            ports.find(|port| port.name.as_ref() == Some(name))?.container_port
        }
    };
    u16::try_from(number).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn service_finds_pods_by_labels_and_ports_by_name() {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "web", "namespace": "shop", "labels": {"app": "web", "tier": "front"}},
            "spec": {"containers": [{"name": "web", "ports": [{"name": "http", "containerPort": 8080}]}]},
        }))
        .unwrap();
        let service = |namespace: &str, selector: serde_json::Value| -> Service {
            serde_json::from_value(json!({"metadata": {"namespace": namespace}, "spec": {"selector": selector}}))
                .unwrap()
        };
        assert!(selects(&service("shop", json!({"app": "web"})), &pod));
        assert!(!selects(&service("other", json!({"app": "web"})), &pod));
        assert!(!selects(&service("shop", json!({"app": "db"})), &pod));
        assert!(!selects(&service("shop", json!({})), &pod));
        let port = |target: serde_json::Value| target_of(&json!({"port": 80, "targetPort": target}), &pod);
        assert_eq!([port(json!("http")), port(json!(9000)), port(json!("x"))], [Some(8080), Some(9000), None]);
    }

    fn target_of(port: &serde_json::Value, pod: &Pod) -> Option<u16> {
        target(&serde_json::from_value(port.clone()).unwrap(), pod)
    }
}
