//! The network of workloads: connects each one to the services of its intent.

mod opening;
mod saved;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use daemon_host::{host::AgentHandle, stored::StoredMap};
use driver::{
    Stream,
    backend::Connection,
    network::{MorePorts, Name, NamedPort, Names, Neighbours, Network, Replicas, Route},
};
use futures::{FutureExt as _, future::BoxFuture};
use kernel::{Backoff, ContractId, Key, Span};
use network::networks::Guest;
use orchestrator::{intent::Protocol, services::Backend};
use parking_lot::Mutex;
use rear_proto::local::Placement;
use tokio::sync::watch;
use vfabric::messages::Instance;

pub use self::saved::SavedServices;
use crate::{
    backends::Backends,
    tunnel::{
        Tunnels,
        service_list::{ListedBackend, ListedPort, ListedService, ServiceList},
        services::Rotation,
    },
};

/// The ending of services' full names in Kubernetes.
const CLUSTER_DOMAIN: &str = "svc.cluster.local";
/// How long a new workload waits for the names of the others, before it starts without them.
const FIRST_TIMEOUT: Duration = Duration::from_secs(10);
/// First and longest pause before the names are asked for again.
const BACKOFF: Backoff = Backoff { first: Span::millis(200), longest: Span::secs(15) };

/// The network of this node's workloads. Created before the parts that it uses, because drivers need it at their start.
#[derive(Default)]
pub struct ServiceNetwork {
    parts: OnceLock<Parts>,
    /// The services of each workload, by the driver's id of the workload.
    workloads: Mutex<BTreeMap<String, Known>>,
    rotation: Rotation,
    /// Keeps an older list from being stored after a newer one.
    saving: tokio::sync::Mutex<()>,
}

struct Parts {
    agent: AgentHandle,
    tunnels: Tunnels,
    backends: Arc<Backends>,
    saved: StoredMap<String, SavedServices>,
}

/// The latest list of services; `None` until it is known.
type Known = watch::Receiver<Option<Arc<KnownServices>>>;

/// The services of an intent.
struct KnownServices {
    list: ServiceList,
    /// Replicas of the list that run on this node, by token.
    here: BTreeMap<Key, String>,
    /// The contract of a borrower's workload. After a restart, the agent doesn't know it until the borrower is back.
    contract: Option<ContractId>,
}

impl KnownServices {
    /// Returns the replicas behind a port of a name.
    fn backends(&self, name: &str, protocol: Protocol, port: u16) -> Option<Vec<ListedBackend>> {
        self.list.service(name)?.backends(protocol, port)
    }
}

/// The user of a workload on this node.
enum User {
    Own(Instance),
    Borrower(ContractId, Instance),
}

impl ServiceNetwork {
    /// Provides the parts of the started node.
    pub fn connect(
        &self,
        agent: AgentHandle,
        tunnels: Tunnels,
        backends: Arc<Backends>,
        saved: StoredMap<String, SavedServices>,
    ) {
        let _ = self.parts.set(Parts { agent, tunnels, backends, saved });
    }

    /// Returns whether an instance had links to other providers when this node last heard from its borrower.
    pub fn has_saved_permit(&self, instance: &Instance) -> bool {
        let saved = self.parts.get().and_then(|parts| parts.saved.get(&instance.to_string()));
        saved.is_some_and(|saved| saved.has_permit())
    }

    fn known(&self, id: &str) -> Option<Arc<KnownServices>> {
        self.workloads.lock().get(id).and_then(|known| known.borrow().clone())
    }

    async fn user_of(&self, parts: &Parts, id: &str) -> Option<User> {
        match self.known(id).and_then(|known| known.contract) {
            Some(contract) => Some(User::Borrower(contract, Instance::parse(id)?)),
            None => parts.user_of(id).await,
        }
    }

    /// Passes each new permit of a borrower's workload on, and notes the workload in `holder` meanwhile; never ends.
    async fn pass_permits(&self, id: &str, mut known: Known, holder: &mut Option<Guest>) {
        let mut passed = None;
        while let Some(parts) = self.parts.get()
            && let Some(instance) = Instance::parse(id)
            && known.changed().await.is_ok()
        {
            let Some(latest) = known.borrow_and_update().clone() else { continue };
            let Some(contract) = latest.contract else { continue };
            let permit = latest.list.permit.clone();
            if permit != passed {
                let guest = holder.insert(guest(contract, instance));
                parts.tunnels.hold_permit(guest.clone(), permit.clone()).await;
                passed = permit;
            }
        }
        std::future::pending().await
    }

    /// Stores each change in the services of a borrower's workload; never ends.
    async fn save_changes(&self, id: &str, mut known: Known) {
        while let Some(parts) = self.parts.get()
            && known.changed().await.is_ok()
            && let Some(User::Borrower(_, instance)) = parts.user_of(id).await
        {
            let _turn = self.saving.lock().await;
            self.save(parts, instance).await;
        }
        std::future::pending().await
    }

    /// Forgets the services and the permit of a workload, unless a later run of it has already replaced them.
    async fn forget(&self, id: &str, known: &Known, holder: Option<Guest>) {
        {
            let mut workloads = self.workloads.lock();
            if !workloads.get(id).is_some_and(|latest| latest.same_channel(known)) {
                return;
            }
            workloads.remove(id);
        }
        if let Some(parts) = self.parts.get()
            && let Some(guest) = holder
        {
            parts.tunnels.hold_permit(guest, None).await;
        }
    }

    /// Follows the services of one workload for ever.
    async fn follow(&self, id: &str, known: &watch::Sender<Option<Arc<KnownServices>>>) {
        let Some(parts) = self.parts.get() else { return };
        if let Some(saved) = parts.saved.get(&id.to_owned())
            && (parts.is_terminating(id).await || parts.is_survivor(id).await)
        {
            known.send_replace(Some(Arc::new(saved.into())));
            return std::future::pending().await;
        }
        let mut pauses = BACKOFF.pauses();
        // A workload without names is replaced when its intent gets the first ones.
        while known.borrow().as_ref().is_none_or(|known| !known.list.services.is_empty()) {
            match parts.user_of(id).await {
                None => {}
                Some(User::Own(Instance { allocation, workload })) => {
                    let mut seen = None;
                    while let Some(services) =
                        parts.tunnels.services_of(Placement::Local(allocation), &workload, seen).await
                    {
                        let list = parts.tunnels.list(&services, None);
                        let here = BTreeMap::new();
                        known.send_replace(Some(Arc::new(KnownServices { list, here, contract: None })));
                        seen = Some(services);
                        pauses.reset();
                    }
                }
                Some(User::Borrower(contract, instance)) => {
                    let has_learned = Self::follow_borrower(parts, &guest(contract, instance), known).await;
                    if has_learned {
                        pauses.reset();
                    }
                }
            }
            tokio::time::sleep(pauses.after_failure()).await;
        }
        std::future::pending().await
    }

    /// Follows the services of a borrower's workload until the connection ends; returns whether it learned any.
    async fn follow_borrower(parts: &Parts, guest: &Guest, known: &watch::Sender<Option<Arc<KnownServices>>>) -> bool {
        let Guest { contract, workload, instance: id } = guest;
        let contract = *contract;
        let (lists, latest) = watch::channel(None);
        let receiving = async move {
            let changed = |list| drop(lists.send_replace(Some(list)));
            parts.tunnels.follow_services(guest, changed).await
        };
        let store = |list: ServiceList| {
            let storing = async move {
                // The borrower may already count the siblings that stop after it as gone.
                if parts.is_terminating(id).await && known.borrow().is_some() {
                    return;
                }
                let here = parts.find_here(contract, &list).await;
                known.send_replace(Some(Arc::new(KnownServices { list, here, contract: Some(contract) })));
            };
            storing.boxed()
        };
        let (ended, has_learned) = tokio::join!(receiving, for_latest(latest, store));
        if let Err(refusal) = ended {
            tracing::debug!(%contract, workload, %refusal, "cannot get updates about the services that a workload can reach");
        }
        has_learned
    }
}

fn guest(contract: ContractId, instance: Instance) -> Guest {
    Guest { contract, instance: instance.to_string(), workload: instance.workload }
}

/// Runs `store` for the latest value until the sender is gone, and for its last one also then; returns whether there was any.
async fn for_latest<'a, T: Clone>(
    mut latest: watch::Receiver<Option<T>>,
    store: impl Fn(T) -> BoxFuture<'a, ()>,
) -> bool {
    let mut has_stored = false;
    while latest.changed().await.is_ok() {
        let value = latest.borrow_and_update().clone();
        if let Some(value) = value {
            store(value).await;
            has_stored = true;
        }
    }
    has_stored
}

impl Parts {
    async fn is_terminating(&self, id: &str) -> bool {
        let Some(instance) = Instance::parse(id) else { return false };
        self.agent
            .read(move |managers, _| managers.vfabric.provider().is_terminating(&instance))
            .await
            .unwrap_or_default()
    }

    async fn is_survivor(&self, id: &str) -> bool {
        let Some(instance) = Instance::parse(id) else { return false };
        let reading = self.agent.read(move |managers, _| managers.vfabric.provider().survivor(&instance).is_some());
        reading.await.unwrap_or_default()
    }

    async fn connect(&self, protocol: Protocol, instance: &str, port: u16) -> Option<Box<dyn Stream>> {
        let kind = match protocol {
            Protocol::Tcp => Connection::Forwarded,
            Protocol::Udp => Connection::Udp,
        };
        self.backends.connect(instance, port, kind).await.ok()
    }

    async fn user_of(&self, id: &str) -> Option<User> {
        let instance = Instance::parse(id)?;
        let of = instance.clone();
        let contract = self.agent.read(move |managers, _| managers.vfabric.provider().contract_of(&of)).await.ok()?;
        Some(match contract {
            Some(contract) => User::Borrower(contract, instance),
            None => User::Own(instance),
        })
    }

    /// Returns the replicas of a list for a workload under `recipient` that run on this node.
    async fn find_here(&self, recipient: ContractId, list: &ServiceList) -> BTreeMap<Key, String> {
        let all =
            self.agent.read(|managers, _| managers.vfabric.provider().borrowers_instances().collect::<Vec<_>>()).await;
        let tokens = all.unwrap_or_default().into_iter().filter_map(|(contract, instance)| {
            Some((self.tunnels.token(contract, recipient, &instance.workload)?, instance.to_string()))
        });
        let backends = list.services.iter().flat_map(ListedService::all_backends);
        let listed: BTreeSet<Key> = backends.map(|backend| backend.token).collect();
        tokens.filter(|(token, _)| listed.contains(token)).collect()
    }
}

/// Returns all forms of the services' names.
fn names_of(list: &ServiceList) -> Names {
    let namespace = &list.namespace;
    let port = |port: &ListedPort| NamedPort { port: port.port, is_ready: !port.backends.is_empty() };
    let names = list.services.iter().map(|service| {
        let name = &service.name;
        let forms = [
            name.clone(),
            format!("{name}.{namespace}"),
            format!("{name}.{namespace}.svc"),
            format!("{name}.{namespace}.{CLUSTER_DOMAIN}"),
        ];
        Name { forms: forms.into(), ports: service.ports.iter().map(port).collect() }
    });
    Names(names.collect())
}

/// The network of workloads, as drivers use it.
#[derive(Clone, Default)]
pub struct WorkloadNetwork(pub Arc<ServiceNetwork>);

#[async_trait::async_trait]
impl Network for WorkloadNetwork {
    async fn names(&self, id: &str) -> watch::Receiver<Arc<Names>> {
        let names = Arc::new(watch::Sender::new(Arc::default()));
        let receiver = names.subscribe();
        let (sender, mut known) = watch::channel(None);
        self.0.workloads.lock().insert(id.to_owned(), known.clone());
        let network = Arc::clone(&self.0);
        let id = id.to_owned();
        let mut changes = known.clone();
        let output = Arc::clone(&names);
        tokio::spawn(async move {
            let copying = async {
                while let Ok(services) = changes.wait_for(Option::is_some).await.map(|services| services.clone()) {
                    output.send_replace(Arc::new(services.map(|known| names_of(&known.list)).unwrap_or_default()));
                    if changes.changed().await.is_err() {
                        return;
                    }
                }
            };
            let saving = network.save_changes(&id, sender.subscribe());
            let mut holder = None;
            let permitting = network.pass_permits(&id, sender.subscribe(), &mut holder);
            tokio::select! {
                () = network.follow(&id, &sender) => {}
                () = saving => {}
                () = permitting => {}
                () = copying => {}
                () = output.closed() => {}
            }
            network.forget(&id, &sender.subscribe(), holder).await;
        });
        if let Ok(Ok(services)) = tokio::time::timeout(FIRST_TIMEOUT, known.wait_for(Option::is_some)).await {
            names.send_replace(Arc::new(services.as_ref().map(|known| names_of(&known.list)).unwrap_or_default()));
        }
        receiver
    }

    async fn open(&self, id: &str, name: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        self.open_with(Protocol::Tcp, id, name, port).await
    }

    async fn route(&self, id: &str, name: &str, port: u16, neighbours: &dyn Neighbours) -> io::Result<Route> {
        let destination = self.choose(Protocol::Tcp, id, name, port).await?;
        if let Some((instance, port)) = destination.here()
            && let Some(address) = neighbours.address_of(&instance, port).await?
        {
            return Ok(Route::Direct(address));
        }
        self.open_to(Protocol::Tcp, destination).await.map(Route::Stream)
    }

    async fn open_udp(&self, id: &str, name: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        self.open_with(Protocol::Udp, id, name, port).await
    }

    async fn replicas(&self, id: &str, name: &str) -> Replicas {
        let found = self.find_replicas(id, name).await.unwrap_or_default();
        Replicas { has_others: found.contains(&None), here: found.into_iter().flatten().collect() }
    }

    fn more_ports(&self, id: &str, name: &str) -> MorePorts {
        let known = self.0.known(id);
        let service = known.as_ref().and_then(|known| known.list.service(name));
        service.map_or_else(MorePorts::default, |ListedService { udp, all, .. }| MorePorts {
            address: all.as_ref().map(|all| all.address.into()),
            udp: udp.iter().map(|listed| listed.port).collect(),
        })
    }
}

impl WorkloadNetwork {
    /// Returns each replica behind a name with all ports: its id if it runs on this node.
    async fn find_replicas(&self, id: &str, name: &str) -> Option<Vec<Option<String>>> {
        let parts = self.0.parts.get()?;
        let contract = match self.0.user_of(parts, id).await? {
            User::Borrower(contract, _) => contract,
            User::Own(Instance { allocation, workload }) => {
                let services = parts.tunnels.services_of(Placement::Local(allocation), &workload, None).await?;
                let all = services.services.iter().find(|service| service.name == name)?.all_ports.as_ref()?;
                let here = |backend: &Backend| match backend.on {
                    Placement::Local(allocation) => {
                        Some(Instance { allocation, workload: backend.workload.clone() }.to_string())
                    }
                    Placement::Remote(_) => None,
                };
                return Some(all.backends.iter().map(here).collect());
            }
        };
        let known = self.0.known(id)?;
        let backends = &known.list.service(name)?.all.as_ref()?.backends;
        let mut here = known.here.clone();
        // The list may have arrived before the replica itself.
        if backends.iter().any(|backend| !here.contains_key(&backend.token)) {
            here.extend(parts.find_here(contract, &known.list).await);
        }
        Some(backends.iter().map(|backend| here.remove(&backend.token)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn last_list_is_stored_even_if_its_stream_has_ended() {
        let (lists, latest) = watch::channel(None);
        lists.send_replace(Some(7));
        drop(lists);
        let stored = Mutex::new(Vec::new());
        let keep = &stored;
        let store = |list| async move { keep.lock().push(list) }.boxed();
        assert!(for_latest(latest, store).await);
        assert_eq!(*stored.lock(), [7]);
    }

    #[test]
    fn services_are_found_by_short_and_full_names() {
        let backend = ListedBackend { token: Key([1; 16]), port: 8080 };
        let ports =
            vec![ListedPort { port: 80, backends: vec![backend] }, ListedPort { port: 81, backends: Vec::new() }];
        let services = vec![ListedService::tcp("db-0.db".into(), ports)];
        let names = names_of(&ServiceList { namespace: "shop".into(), services, permit: None });
        let forms = ["db-0.db", "db-0.db.shop", "db-0.db.shop.svc", "db-0.db.shop.svc.cluster.local"];
        assert_eq!(names.0[0].forms, forms);
        let ready: Vec<_> = names.0[0].ports.iter().map(|port| (port.port, port.is_ready)).collect();
        assert_eq!(ready, [(80, true), (81, false)]);
    }
}
