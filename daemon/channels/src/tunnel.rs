//! The tunnel: an encrypted channel between the two ends of a contract, with one stream for each request or connection.
//!
//! ```text
//!  initiator                                responder
//!     │  clear: magic, version, contract     │   closes the stream unless it has a virtual router for
//!     │  Noise KK, first message       ────► │   the contract, and the peer is that router's
//!     │  ◄────  Noise KK, second message     │   both ends have proven their keys
//!     │  encrypted: opening            ────► │   Fabric · Module · Port · Services · Service · Pods · Refresh · Call · Library · Volumes · Standby
//!     │  ◄────  encrypted: the response      │
//! ```
//!
//! Where a contract is backed by others, the stream passes the virtual router of each relay, which replaces the
//! contract's id with the one that the next hop knows. Only the two ends can read the data; they detect truncation and
//! tampering by any node between them. Flow control is that of the underlying stream: a slow reader slows its writer, and the
//! streams of a contract share one budget for unread data. The tunnel decides nothing: the agent says which contracts exist, and with
//! which keys.
//!
//! | file | purpose |
//! |---|---|
//! | `daemon.rs`, `environment.rs` | the tunnel in a daemon; the trait for its surroundings, which tests replace |
//! | `router.rs`, `relay.rs`, `joint_end.rs` | which peers may open streams for which contract; forwarding streams at a relay |
//! | `dial.rs`, `serve.rs` | the two sides of a stream: initiator and responder |
//! | `connect.rs`, `carry.rs` | opening an encrypted stream; copying data between it and a workload |
//! | `direct.rs` | streams without a relay, which need no second encryption |
//! | `spare.rs`, `standby.rs` | the stream that is ready before it is needed; the task that opens and holds it |
//! | `zero_rtt.rs` | the first request to a distant end, inside the handshake |
//! | `services.rs`, `service_list.rs` | connections between the workloads of one intent; the list of their names |
//! | `networks.rs` | streams in the networks of federations, without a contract |
//! | `library.rs` | requests of providers to the library of their borrower |
//! | `accounts.rs` | accounts at offered services, for the workloads that use them |
//! | `liqo.rs` | the agreement to use Liqo for a contract |
//! | `pods.rs` | the state of a borrower's pods, and calls to their containers |
//! | `volumes.rs` | streams that copy or delete the volumes of a workload |
//! | `messages.rs`, `secure.rs`, `metered.rs` | the layers of a stream: first messages, encryption, metering and cutting |
//! | `meter.rs`, `limits.rs`, `openings.rs`, `shares.rs` | traffic counters; limits for one contract and for all contracts of a relay |
//! | `remote.rs`, `retry.rs`, `failure.rs` | restarts of the remote end; retries; errors |
//! | `bench.rs` | a chain of relays for the benchmark |

mod accounts;
#[cfg(feature = "bench")]
#[doc(hidden)]
pub mod bench;
mod carry;
mod connect;
mod daemon;
mod dial;
mod direct;
mod environment;
mod failure;
mod joint_end;
mod library;
mod limits;
mod liqo;
pub(crate) mod messages;
mod meter;
mod metered;
mod module_slots;
mod networks;
mod openings;
mod pods;
mod relay;
mod remote;
mod retry;
mod router;
mod secure;
mod serve;
pub(crate) mod service_list;
pub(crate) mod services;
mod shares;
mod spare;
mod standby;
#[cfg(test)]
mod tests;
mod usage;
mod volumes;
mod zero_rtt;

use std::{
    io,
    sync::{Arc, OnceLock, atomic::Ordering},
    time::Duration,
};

use daemon_host::compressed::{Compressed, Effort};
use daemon_library::Library;
use driver::Stream;
use futures::future::BoxFuture;
use kernel::{ContractId, Digest, NodeId, Span};
use network::messages::{RelayRoute, Route};
pub use network::networks::{Action as NetworkAction, wire::Path as LinkPath};
use orchestrator::intent::Protocol;
use rear_proto::{
    Refusal,
    fabric::{FabricRequestMessage, FabricResponse, FabricResponseMessage},
};
use tokio::{sync::Semaphore, time::timeout};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use transport::Grouping;
use virtual_node::ClusterServices;

pub(crate) use self::networks::LinkError;
use self::{
    environment::Environment,
    failure::Failure,
    limits::{SPARES, Timeouts},
    meter::MeterReporter,
    module_slots::ModuleSlots,
    retry::retry,
    router::{Router, Routers},
    services::Rotation,
};
pub use self::{networks::ReplicaPath, usage::PodPlace};

/// The executor of contracts' channels; cheap to clone.
#[derive(Clone)]
pub struct Tunnels(Arc<TunnelState>);

/// State that all channels share.
struct TunnelState {
    environment: Arc<dyn Environment>,
    routers: Routers,
    modules: ModuleSlots,
    /// Limits the spare streams.
    spares: Arc<Semaphore>,
    timeouts: Timeouts,
    rotation: Rotation,
    /// The Services of this node's cluster, for its remote pods.
    cluster_services: OnceLock<Arc<ClusterServices>>,
    /// This node's library, for the providers of its workloads.
    library: OnceLock<Library>,
    /// Liqo in this node's cluster, for its buyers.
    liqo: OnceLock<Arc<kubernetes::liqo::Provider>>,
    networks: OnceLock<Arc<networks::NetworkState>>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl TunnelState {
    /// Opens a stream to a port of a local instance.
    async fn connect(&self, protocol: Protocol, instance: &str, port: u16) -> Result<Box<dyn Stream>, Refusal> {
        match protocol {
            Protocol::Tcp => self.environment.connect(instance, port).await,
            Protocol::Udp => self.environment.connect_udp(instance, port).await,
        }
    }
}

impl Tunnels {
    /// Creates the executor on `environment`, and starts to report traffic.
    fn over(environment: Arc<dyn Environment>, tasks: TaskTracker, timeouts: Timeouts) -> Self {
        let stop = CancellationToken::new();
        let reporter = Arc::new(MeterReporter::default());
        tasks.spawn(Arc::clone(&reporter).report(Arc::clone(&environment), timeouts.report, stop.clone()));
        let routers = Routers::new(reporter, stop.clone());
        Self(Arc::new(TunnelState {
            environment,
            routers,
            modules: ModuleSlots::of_node(),
            spares: Arc::new(Semaphore::new(SPARES)),
            timeouts,
            rotation: Rotation::default(),
            cluster_services: OnceLock::new(),
            library: OnceLock::new(),
            liqo: OnceLock::new(),
            networks: OnceLock::new(),
            tasks,
            stop,
        }))
    }

    /// Returns the bytes of all contracts so far: towards their providers, and towards their borrowers.
    pub fn traffic(&self) -> (u64, u64) {
        self.0.routers.traffic()
    }

    /// Accepts streams of a contract from now on. Installing it again with other keys or another peer ends the streams
    /// that are open under the old ones.
    pub fn install(&self, route: Route) {
        self.0.environment.add_addresses(&route.peer);
        self.0.routers.install(route);
    }

    /// Forwards streams of either of two contracts under the other from now on. Joining them again with another peer
    /// ends the open streams.
    pub fn join(&self, route: RelayRoute) {
        self.0.environment.add_addresses(&route.buyer);
        self.0.environment.add_addresses(&route.seller);
        self.0.routers.join(&route);
    }

    /// Accepts no more streams of a contract, or of the two that are joined under it, and ends the open ones.
    pub fn remove(&self, contract: ContractId) {
        self.0.routers.remove(contract);
    }

    /// Opens the spare stream for a contract's first request. The remote end acts on no stream without a purpose.
    pub fn expect_request(&self, contract: &ContractId) {
        if let Some(router) = self.0.routers.of(contract)
            && !router.has_requested.load(Ordering::Relaxed)
        {
            standby::open(&self.0, &router);
        }
    }

    /// Sends a request to the remote end of a contract, and passes the response or the failure to the agent.
    pub fn request(&self, id: u64, contract: ContractId, mut message: FabricRequestMessage, deadline: Span) {
        self.answer(id, contract, move |state, router| async move {
            let asking = async {
                if let Some(refused) = accounts::attach(&state, &router, &mut message).await? {
                    return Ok(refused);
                }
                dial::request(&state, &router, &message).await
            };
            timeout(deadline.to_std(), asking).await.unwrap_or(Err(Failure::Timeout))
        });
    }

    /// Sends a component to the remote end of a contract, and tells the agent when it is stored there, or why it is
    /// not.
    pub fn send_module(&self, id: u64, contract: ContractId, digest: Digest) {
        self.answer(id, contract, move |state, router| async move {
            dial::send_module(&state, &router, digest).await?;
            Ok(FabricResponse::Done.into())
        });
    }

    /// Lets remote pods of this node's cluster open its Services.
    pub fn offer_cluster_services(&self, cluster_services: Arc<ClusterServices>) {
        let _ = self.0.cluster_services.set(cluster_services);
    }

    /// Lets the providers of this node's workloads read their images and files.
    pub fn offer_library(&self, library: Library) {
        let _ = self.0.library.set(library);
    }

    /// Ends every stream and accepts no more.
    pub fn close(&self) {
        self.0.stop.cancel();
    }

    /// Runs `what` for a contract in its own task, and reports the result to the agent.
    fn answer<F>(
        &self,
        id: u64,
        contract: ContractId,
        what: impl FnOnce(Arc<TunnelState>, Arc<Router>) -> F + Send + 'static,
    ) where
        F: Future<Output = Result<FabricResponseMessage, Failure>> + Send,
    {
        let state = Arc::clone(&self.0);
        self.0.tasks.spawn(async move {
            let response = match state.routers.of(&contract) {
                None => Err(Failure::NoRouter),
                Some(router) => {
                    let stop = router.stop.clone();
                    let doing = what(Arc::clone(&state), router);
                    tokio::select! {
                        biased;
                        () = stop.cancelled() => Err(Failure::NoRouter),
                        response = doing => response,
                    }
                }
            };
            if let Err(failure) = &response {
                tracing::debug!(%contract, %failure, "no response from the remote end");
            }
            state.environment.answered(id, response.map_err(Refusal::from)).await;
        });
    }

    /// Serves one stream that has no budget.
    fn accept(&self, peer: NodeId, stream: Box<dyn Stream>) {
        self.accept_grouped(peer, Grouping::default(), stream);
    }

    /// Serves one stream opened by a peer, in its own task.
    fn accept_grouped(&self, peer: NodeId, grouping: Grouping, stream: Box<dyn Stream>) {
        let state = Arc::clone(&self.0);
        self.spawn(async move {
            if let Err(failure) = serve::serve(&state, peer, grouping, stream).await {
                tracing::debug!(%peer, %failure, "stream of a contract failed");
            }
        });
    }

    /// Runs a task until the tunnel closes.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // Without the box, the wrapper would hold room for the task twice, and be compiled once for each task.
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.0.tasks.spawn(self.0.stop.clone().run_until_cancelled_owned(task));
    }

    /// Opens a stream to a port of a replica at the remote end of a contract. Waits up to `max_wait` for one of the
    /// contract's connection slots, and as long again for the remote end.
    async fn open_port(
        &self,
        protocol: Protocol,
        contract: ContractId,
        workload: &str,
        port: u16,
        max_wait: Duration,
    ) -> io::Result<Box<dyn Stream>> {
        let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
        let admission = router.admit(protocol)?;
        let slot = tokio::select! {
            biased;
            () = router.stop.cancelled() => return Err(Failure::NoRouter.into()),
            slot = timeout(max_wait, Arc::clone(&router.connections).acquire_owned()) => slot,
        };
        let Ok(Ok(slot)) = slot else { return Err(router.full().into()) };
        let slot = Arc::new(slot);
        let attempt = || async {
            let router = self.0.routers.of(&contract).ok_or(Failure::NoRouter)?;
            let run_token = router.remote.run_token();
            tokio::select! {
                biased;
                // The stream that was being opened leads to the old process.
                () = run_token.cancelled() => Err(Failure::Unreachable("the remote end has restarted".to_owned())),
                stream = dial::port(&self.0, &router, protocol, workload, port, Arc::clone(&slot)) => stream,
            }
        };
        let stream = retry(max_wait, attempt).await?;
        if carry::is_compressed(protocol, port) {
            return Ok(admission.attach(Compressed::new(stream, Effort::QUICK)));
        }
        Ok(admission.attach(stream))
    }
}
