//! Services: the names under which the workloads of one intent reach each other.
//!
//! The node of the intent knows where the replicas run. A provider follows the list of names with a stream that stays open
//! ([`Purpose::Services`](super::messages::Purpose)), and opens one stream for each connection to a service. For each
//! replica, the list has a token that only its provider can compute. So the provider recognises replicas of the same
//! intent that run at this provider, and connects them without a detour. For replicas at other providers, the list has a
//! permit, with which the providers open links to each other; a connection only passes the borrower if that fails.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use driver::Stream;
use futures::{StreamExt as _, stream::FuturesUnordered};
use kernel::{ContractId, Key};
use manager_messages::RemoteReplica;
use network::networks::{Grant, Guest, Permit, Replica};
use orchestrator::{
    intent::Protocol,
    services::{AllPorts, Backend, PortView, ServiceView, Services},
};
use rear_proto::{Code, Refusal, limits::MAX_WORD, local::Placement, tunnel};
use tokio::{
    io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    sync::{Notify, OwnedSemaphorePermit},
    time::timeout,
};
use virtual_node::{ClusterService, ClusterServices};

use super::{
    TunnelState, Tunnels,
    carry::carry,
    dial, direct,
    failure::Failure,
    limits::TRANSFER_TIMEOUT,
    messages::{self, Purpose, ServicePort, Verdict},
    metered::MeteredStream,
    retry::{retry, while_busy},
    router::Router,
    secure::Secure,
    service_list::{ListedAll, ListedBackend, ListedPort, ListedService, ServiceList, listed_name},
};
use crate::expose::{Opener as _, max_wait, target_of};

/// Maximum length of a list: the names and replicas of the largest intent.
const MAX_LIST: u32 = 256 << 10;
/// How long a connection to a service waits for its replica.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

impl Router {
    /// Returns the token of a replica under this contract, in a list for a workload under the `recipient`'s contract. Only
    /// someone at an end of both contracts can compute it, so no provider can pass it on to borrowers of its own.
    fn token(&self, recipient: &Self, workload: &str) -> Key {
        Key::derive("service backend 1", &[self.shared(), recipient.shared(), workload.as_bytes()])
    }

    fn shared(&self) -> &[u8; 32] {
        self.shared.get_or_init(|| tunnel::shared(&self.keys.secret, &self.keys.remote).into())
    }
}

impl Tunnels {
    /// Returns the list of services with the replicas' tokens, for a workload under the `recipient`'s contract; `None` for one
    /// of this node, which needs no tokens.
    pub(crate) fn list(&self, services: &Services, recipient: Option<ContractId>) -> ServiceList {
        let backend = |Backend { on, workload, port }: &Backend| {
            let token = match (on, recipient) {
                (Placement::Remote(contract), Some(recipient)) => self.token(*contract, recipient, workload)?,
                // Nobody uses it.
                (Placement::Local(_), _) | (_, None) => Key::derive("no token", &[workload.as_bytes()]),
            };
            Some(ListedBackend { token, port: *port })
        };
        let port = |PortView { port, backends }: &PortView| ListedPort {
            port: *port,
            backends: backends.iter().filter_map(backend).collect(),
        };
        let all = |AllPorts { address, backends }: &AllPorts| ListedAll {
            address: *address,
            backends: backends.iter().filter_map(backend).collect(),
        };
        let service = |service: &ServiceView| ListedService {
            name: service.name.clone(),
            ports: service.ports.iter().map(port).collect(),
            udp: service.udp_ports.iter().map(port).collect(),
            all: service.all_ports.as_ref().map(all),
        };
        ServiceList {
            namespace: services.namespace.clone(),
            services: services
                .services
                .iter()
                .map(service)
                .chain(services.network_names.iter().map(listed_name))
                .collect(),
            permit: None,
        }
    }

    /// Returns the token of a replica in the lists for workloads under the `recipient`'s contract. Both contracts end at this
    /// node.
    pub(crate) fn token(&self, contract: ContractId, recipient: ContractId, workload: &str) -> Option<Key> {
        let routers = &self.0.routers;
        Some(routers.of(&contract)?.token(&*routers.of(&recipient)?, workload))
    }

    /// Returns the next permit for the workload under the `recipient`'s contract.
    fn renew_permit(&self, grant: &mut Grant, recipient: &Router, replicas: &[RemoteReplica]) -> Option<Permit> {
        grant.renew(replicas, |replica| {
            let router = self.0.routers.of(&replica.contract)?;
            Some((router.keys.remote, router.token(recipient, &replica.workload)))
        })
    }

    /// Waits until the contract of one of a grant's peers has ended.
    async fn until_peer_ends(&self, grant: &Grant) {
        let mut ends = FuturesUnordered::new();
        for contract in grant.contracts() {
            let Some(router) = self.0.routers.of(contract) else { return };
            ends.push(router.stop.clone().cancelled_owned());
        }
        if ends.next().await.is_none() {
            std::future::pending().await
        }
    }

    /// Follows the services that a borrower's workload can open; passes each new list to `changed`.
    ///
    /// # Errors
    /// When the stream has ended; the caller may try again.
    pub(crate) async fn follow_services(
        &self,
        guest: &Guest,
        mut changed: impl FnMut(ServiceList),
    ) -> Result<(), Refusal> {
        let router = self.0.routers.of(&guest.contract).ok_or(Failure::NoRouter)?;
        let purpose = Purpose::Services { workload: guest.workload.clone() };
        let following = async {
            let (mut lists, mut reports) = tokio::io::split(dial::accepted(&self.0, &router, purpose, None).await?);
            // A cluster sends no permit for its remote pods, and takes any data on this stream for its end.
            let has_permit = Notify::new();
            let reporting = async {
                has_permit.notified().await;
                self.send_paths(guest.clone(), &mut reports).await
            };
            let receiving = async {
                loop {
                    let list: ServiceList = messages::read(&mut lists, MAX_LIST).await?;
                    if list.permit.is_some() {
                        has_permit.notify_one();
                    }
                    changed(list);
                }
            };
            tokio::select! {
                biased;
                ended = receiving => ended,
                failure = reporting => Err(failure),
            }
        };
        let failure: Failure = tokio::select! {
            biased;
            () = router.stop.cancelled() => Failure::NoRouter,
            ended = following => match ended {
                Ok(never) => never,
                Err(failure) => failure,
            },
        };
        Err(failure.into())
    }

    /// Opens a port of an instance on this node for a link.
    pub(super) async fn open_instance(
        &self,
        protocol: Protocol,
        instance: &str,
        port: u16,
    ) -> Result<Box<dyn Stream>, Failure> {
        let connect = || async { self.0.connect(protocol, instance, port).await.map_err(Failure::Refused) };
        retry(max_wait(protocol, OPEN_TIMEOUT), connect).await
    }

    /// Opens a connection from a borrower's workload to a service of its intent.
    ///
    /// # Errors
    /// When the service has no such port, or none of its replicas can be reached.
    pub(crate) async fn open_service(
        &self,
        contract: ContractId,
        workload: &str,
        protocol: Protocol,
        to: ServicePort,
    ) -> Result<Box<dyn Stream>, Refusal> {
        let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
        let admission = router.admit(protocol)?;
        let slot = Arc::clone(&router.connections).try_acquire_owned().map_err(|_| router.full())?;
        let workload = workload.to_owned();
        let purpose = match protocol {
            Protocol::Tcp => Purpose::Service { workload, to },
            Protocol::Udp => Purpose::UdpService { workload, to },
        };
        let slot = Arc::new(slot);
        let attempt = || dial::accepted(&self.0, &router, purpose.clone(), Some(Arc::clone(&slot)));
        Ok(admission.attach(while_busy(max_wait(protocol, OPEN_TIMEOUT), attempt).await?.lingering()))
    }

    /// Opens a connection to a service of this node's own intent, for one of its replicas.
    ///
    /// # Errors
    /// When the service has no such port, or none of its replicas can be reached.
    pub(crate) async fn open_own_service(
        &self,
        from: Replica,
        protocol: Protocol,
        to: &ServicePort,
    ) -> Result<Box<dyn Stream>, Refusal> {
        match self.choose_backend(&from, protocol, to).await? {
            Some(backend) => self.open_backend(protocol, &backend).await,
            None => self.open_network_name(from, to.service.clone(), to.port).await,
        }
    }

    /// Chooses the replica for such a connection; `None` for a name in a federation's network.
    pub(crate) async fn choose_backend(
        &self,
        from: &Replica,
        protocol: Protocol,
        to: &ServicePort,
    ) -> Result<Option<Backend>, Refusal> {
        let services = self.services_of(from.on, &from.workload, None).await.ok_or(Code::NotFound)?;
        if protocol.is_tcp() && services.network_names.iter().any(|known| known.name == to.service) {
            return Ok(None);
        }
        let unknown = || Refusal::new(Code::NotFound, format!("there is no port {} of '{}'", to.port, to.service));
        let service = services.services.iter().find(|service| service.name == to.service);
        let backends = &service.and_then(|service| service.backends(protocol, to.port)).ok_or_else(unknown)?;
        let is_preferred = |backend: &&Backend| match (backend.on, from.on) {
            (Placement::Remote(contract), Placement::Remote(recipient)) => {
                self.token(contract, recipient, &backend.workload) == to.backend
            }
            (Placement::Local(_), _) | (_, Placement::Local(_)) => false,
        };
        let preferred = to.backend.and_then(|_| backends.iter().find(is_preferred));
        let Some(backend) = preferred.or_else(|| self.0.rotation.next(backends)) else {
            let text = format!("no replica of the service '{}' is accepting connections", to.service);
            return Err(Refusal::new(Code::Unavailable, text));
        };
        Ok(Some(backend.clone()))
    }

    /// Opens a connection to a replica of this node's own intent.
    pub(crate) async fn open_backend(&self, protocol: Protocol, backend: &Backend) -> Result<Box<dyn Stream>, Refusal> {
        let target = target_of(backend);
        let opened = self.open_with(protocol, &target, backend.port, max_wait(protocol, OPEN_TIMEOUT)).await;
        opened.map_err(|error| Refusal::new(Code::Unavailable, error.to_string()))
    }
}

/// Selects one item after the other.
#[derive(Debug, Default)]
pub(crate) struct Rotation(AtomicUsize);

impl Rotation {
    pub(crate) fn next<'a, T>(&self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.0.fetch_add(1, Ordering::Relaxed).checked_rem(items.len())?)
    }
}

/// Returns the cluster to which a workload belongs as a remote pod, and its namespace there.
fn cluster_services_of(
    state: &TunnelState,
    contract: ContractId,
    workload: &str,
) -> Option<(Arc<ClusterServices>, String)> {
    let cluster_services = state.cluster_services.get()?;
    Some((Arc::clone(cluster_services), cluster_services.namespace(contract, workload)?))
}

/// Sends a provider the Services that a remote pod of this node's cluster can open, and each later list.
async fn follow_cluster_services(
    state: &TunnelState,
    cluster_services: &ClusterServices,
    namespace: &str,
    mut stream: Secure<MeteredStream>,
) -> Result<(), Failure> {
    let mut seen = None;
    loop {
        let services = tokio::select! {
            services = cluster_services.services(namespace, seen.as_ref()) => services,
            // The provider sends nothing, so this means that it has closed the stream.
            _ = stream.read_u8() => return Ok(()),
        };
        let service = |service: &ClusterService| {
            // The cluster chooses the pod, and refuses connections if none is ready.
            let token = Key::derive("service of the cluster", &[service.name.as_bytes()]);
            let port = |port: &u16| ListedPort { port: *port, backends: vec![ListedBackend { token, port: *port }] };
            ListedService::tcp(service.name.clone(), service.ports.iter().map(port).collect())
        };
        let list = ServiceList {
            namespace: namespace.to_owned(),
            services: services.iter().map(service).collect(),
            permit: None,
        };
        send(state, &mut stream, &list, seen.is_none()).await?;
        seen = Some(services);
    }
}

/// Sends a provider a list of services, the first one after the verdict.
async fn send(
    state: &TunnelState,
    stream: &mut (impl AsyncWrite + Unpin),
    list: &ServiceList,
    is_first: bool,
) -> Result<(), Failure> {
    let sending = async {
        if is_first {
            messages::answer(stream, Verdict::Go, state.environment.run_number()).await?;
        }
        messages::write(stream, list, MAX_LIST).await?;
        Ok::<_, Failure>(stream.flush().await?)
    };
    timeout(TRANSFER_TIMEOUT, sending).await?
}

/// Sends a provider the list of services for a workload, and each later one.
pub(super) async fn follow(
    state: &Arc<TunnelState>,
    router: &Router,
    mut stream: Secure<MeteredStream>,
    workload: String,
) -> Result<(), Failure> {
    let tunnels = Tunnels(Arc::clone(state));
    if let Some((cluster_services, namespace)) = cluster_services_of(state, router.contract, &workload) {
        return follow_cluster_services(state, &cluster_services, &namespace, stream).await;
    }
    let on = Placement::Remote(router.contract);
    let first = tokio::select! {
        services = tunnels.services_of(on, &workload, None) => services,
        // The provider sends nothing before the first list, so this means that it has closed the stream.
        _ = stream.read_u8() => return Ok(()),
    };
    let Some(mut services) = first else {
        let refusal = Refusal::new(Code::NotFound, "no such workload is running under this contract");
        return messages::close(&mut stream, Verdict::Refused(refusal), state.environment.run_number()).await;
    };

    let (mut reports, mut lists) = tokio::io::split(stream);
    let sending = async {
        let mut grant = Grant::new(router.contract);
        let mut is_first = true;
        loop {
            let mut list = tunnels.list(&services, Some(router.contract));
            list.permit = tunnels.renew_permit(&mut grant, router, &services.replicas);
            send(state, &mut lists, &list, is_first).await?;
            is_first = false;
            // A workload without names is replaced when its intent gets the first ones.
            if services.is_empty() {
                return Ok(timeout(TRANSFER_TIMEOUT, lists.shutdown()).await??);
            }
            tokio::select! {
                next = tunnels.services_of(on, &workload, Some(services.clone())) => match next {
                    Some(next) => services = next,
                    None => return Ok(()),
                },
                () = tunnels.until_peer_ends(&grant) => {}
            }
        }
    };
    tokio::select! {
        biased;
        sent = sending => sent,
        () = tunnels.receive_paths(router.contract, &mut reports) => Ok(()),
    }
}

/// Connects a provider's workload to a service of its intent.
pub(super) async fn connect(
    state: &Arc<TunnelState>,
    router: &Router,
    permit: OwnedSemaphorePermit,
    mut stream: Secure<MeteredStream>,
    protocol: Protocol,
    workload: String,
    to: ServicePort,
) -> Result<(), Failure> {
    let opened = async {
        let _slot = (router.admit(protocol)?, router.connections.try_acquire().map_err(|_| router.full())?);
        if to.service.len() > MAX_WORD {
            return Err(Refusal::from(Code::NotFound));
        }
        if protocol.is_tcp()
            && let Some((cluster_services, namespace)) = cluster_services_of(state, router.contract, &workload)
        {
            let opened = cluster_services.connect(&namespace, &to.service, to.port).await;
            let stream = opened.map_err(|error| Refusal::new(Code::Unavailable, error.to_string()))?;
            return Ok((_slot, stream));
        }
        let from = Replica { on: Placement::Remote(router.contract), workload };
        Ok((_slot, Tunnels(Arc::clone(state)).open_own_service(from, protocol, &to).await?))
    };
    let (_slot, mut replica) = match opened.await {
        Ok(opened) => opened,
        Err(refusal) => {
            return messages::close(&mut stream, Verdict::Refused(refusal), state.environment.run_number()).await;
        }
    };
    drop(permit);
    direct::accept(state, &mut stream).await?;
    carry(stream, &mut replica).await?;
    Ok(())
}
