//! Local ports: makes a replica's ports reachable on this machine, wherever the replica runs.
//!
//! A connection waits for its workload: for a free slot when there are too many, and for a provider that restarts. If
//! it has waited in vain, an HTTP client gets an error response.
//!
//! | file | contents |
//! |---|---|
//! | `opening.rs` | opens the local port |
//! | `handover.rs` | passes an open port to its next owner |
//! | `addresses.rs` | keeps one port open for all replicas of a workload |
//! | `public.rs` | opens single ports to other machines |
//! | `forwarded.rs`, `lab_port.rs` | opens the ports of workloads that another node looks after |
//! | `spread.rs` | chooses the replica for each of its connections |
//! | `udp.rs` | UDP ports, whose senders count as connections |
//! | `client.rs` | wraps the client's connection |
//! | `navigation.rs` | gives each workload's page its own host name in browsers |

mod addresses;
mod client;
mod forwarded;
mod handover;
pub mod lab_port;
mod navigation;
mod opening;
mod public;
mod spread;
mod udp;

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{Arc, Once},
    time::Duration,
};

use daemon_host::host::AgentHandle;
use driver::Stream;
use kernel::RequestId;
use orchestrator::{intent::Protocol, services::Backend};
use parking_lot::Mutex;
use places::{ListenerPlace, Patience, Seated};
use proxying::{IdleBudget, IdleLimit, Socket};
use rear_proto::local::{LocalPort, Placement};
use tokio::{io, net::TcpListener, sync::watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use vfabric::messages::{Instance, Target};

pub(crate) use self::client::Client;
pub use self::public::PublicPorts;
use self::{
    client::WorkloadError,
    forwarded::ForwardedPorts,
    handover::{Destination, OpenPort, OpenPorts, Owner, Replicas, ServedPort},
};

/// Connections to one port that may be open at once, including those that wait for their workload.
const MAX_CONNECTIONS: usize = 2048;
/// When they count as idle. Clients of databases and terminals are silent for long.
const PATIENCE: Patience = Patience { first: Duration::from_secs(300), later: Duration::from_secs(300) };
/// A contract has fewer connections than a port. A client that waits so long for one displaces a connection of another address,
/// if that has more than `SHARE`.
const DISPLACE_AFTER: Duration = Duration::from_secs(1);
const SHARE: usize = 256;
/// How long a connection waits for its workload.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a sender of datagrams waits for its workload. It holds a slot meanwhile, and its next datagram tries again.
const UDP_OPEN_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause after a connection could not be accepted.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Opens ports at which workloads become reachable.
#[async_trait::async_trait]
pub trait PortBinder: Send + Sync + 'static {
    /// Starts to listen on a port; 0 stands for any free one.
    async fn listen(&self, port: u16) -> io::Result<Box<dyn PortListener>>;

    /// Starts to receive on a UDP port, whose connections are the streams of its [`Senders`](driver::datagrams::Senders). By default, there
    /// is no UDP.
    async fn listen_udp(&self, _port: u16) -> io::Result<Box<dyn PortListener>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// One open port.
#[async_trait::async_trait]
pub trait PortListener: Send + 'static {
    /// Returns its address.
    fn address(&self) -> io::Result<SocketAddr>;

    /// Accepts the next connection. Cancel-safe.
    async fn accept(&mut self) -> io::Result<Box<dyn Stream>>;

    /// Accepts it in the same way, with the client's address. By default, all clients are on this machine.
    async fn accept_from(&mut self) -> io::Result<(Box<dyn Stream>, IpAddr)> {
        Ok((self.accept().await?, Ipv4Addr::LOCALHOST.into()))
    }

    /// Returns another listener with the same port number, at another address. By default, there is none.
    fn listen_beside(&self, _address: SocketAddr) -> io::Result<Box<dyn PortListener>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// The ports of this machine at one address.
#[derive(Debug, Clone, Copy)]
pub struct HostPorts(pub IpAddr);

#[async_trait::async_trait]
impl PortBinder for HostPorts {
    async fn listen(&self, port: u16) -> io::Result<Box<dyn PortListener>> {
        Ok(Box::new(TcpListener::bind(SocketAddr::new(self.0, port)).await?))
    }

    async fn listen_udp(&self, port: u16) -> io::Result<Box<dyn PortListener>> {
        udp::listen(SocketAddr::new(self.0, port)).await
    }
}

#[async_trait::async_trait]
impl PortListener for TcpListener {
    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }

    async fn accept(&mut self) -> io::Result<Box<dyn Stream>> {
        Ok(self.accept_from().await?.0)
    }

    async fn accept_from(&mut self) -> io::Result<(Box<dyn Stream>, IpAddr)> {
        let (local, from) = Self::accept(self).await?;
        Ok((Box::new(Socket::from(local)), from.ip()))
    }

    fn listen_beside(&self, address: SocketAddr) -> io::Result<Box<dyn PortListener>> {
        Ok(Box::new(Self::from_std(public::bind_beside(self, address)?)?))
    }
}

/// Opens streams to replicas.
#[async_trait::async_trait]
pub trait Opener: Send + Sync + 'static {
    /// Opens a stream to a port of a replica. Retries for up to `max_wait` while the replica is overloaded or doesn't
    /// respond.
    async fn open_with(
        &self,
        protocol: Protocol,
        target: &Target,
        port: u16,
        max_wait: Duration,
    ) -> io::Result<Box<dyn Stream>>;

    /// Returns whether a new stream to a replica has to wait until another one ends.
    fn is_full(&self, _target: &Target) -> bool {
        false
    }

    /// Opens a stream to a TCP port in the same way.
    async fn open(&self, target: &Target, port: u16, max_wait: Duration) -> io::Result<Box<dyn Stream>> {
        self.open_with(Protocol::Tcp, target, port, max_wait).await
    }
}

/// The tokens that close the ports of a request: all of them, or one by its name.
#[derive(Default)]
struct Opened {
    all: CancellationToken,
    one: BTreeMap<String, CancellationToken>,
}

/// The executor of local ports: makes replicas' ports reachable.
#[derive(Clone)]
pub struct Expose {
    binder: Arc<dyn PortBinder>,
    opener: Arc<dyn Opener>,
    agent: AgentHandle,
    tasks: TaskTracker,
    open: Arc<Mutex<BTreeMap<RequestId, Opened>>>,
    ports: OpenPorts,
    public: PublicPorts,
    forwarded: ForwardedPorts,
}

impl Expose {
    /// Creates the executor, which opens its ports on `binder`.
    pub fn new(
        binder: Arc<dyn PortBinder>,
        public: PublicPorts,
        opener: Arc<dyn Opener>,
        agent: AgentHandle,
        tasks: TaskTracker,
    ) -> Self {
        Self {
            binder,
            opener,
            agent,
            tasks,
            open: Arc::default(),
            ports: OpenPorts::default(),
            public,
            forwarded: ForwardedPorts::default(),
        }
    }

    /// Makes a replica's port reachable at a port of this machine, and tells the agent the address. If it had another one, that
    /// closes.
    pub fn expose(
        &self,
        request: RequestId,
        target: Target,
        name: String,
        protocol: Protocol,
        port: u16,
        local: LocalPort,
    ) {
        let destination = Destination { replicas: Replicas::One(Arc::new(target)), protocol, port };
        let stop = self.stop_of(request, &name);
        self.spawn_port(Owner::Replica { request, port: name }, destination, local, None, stop);
    }

    /// Opens a local port, and serves it until `stop` is cancelled or another owner takes it. `host` is the host name of its pages;
    /// the agent knows that of a replica.
    fn spawn_port(
        &self,
        owner: Owner,
        destination: Destination,
        local: LocalPort,
        host: Option<String>,
        stop: CancellationToken,
    ) {
        let this = self.clone();
        let protocol = destination.protocol;
        // At once: the owner before this one may close its ports next.
        let claim = self.claim(protocol, local);
        self.tasks.spawn(async move {
            let opened = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                opened = this.open(&owner, claim, destination, local) => opened,
            };
            let Some((port, local)) = opened else { return };
            let served = this.ports.serve((protocol, local.port()), owner.clone());
            let host = match owner {
                Owner::Replica { request, .. } => {
                    this.agent.read(move |managers, _| managers.orchestrator.page_host(request)).await.ok().flatten()
                }
                Owner::Workload { .. } | Owner::Forwarded(_) => host,
            };
            let url = match protocol {
                Protocol::Tcp => format!("http://{local}/"),
                Protocol::Udp => format!("udp://{local}"),
            };
            if this.report(owner, Ok(url)).await.is_some() {
                this.serve(port, served, stop, host).await;
            }
        });
    }

    /// Closes a request's ports and all their connections.
    pub fn unexpose(&self, request: RequestId) {
        let mut open = self.open.lock();
        if let Some(opened) = open.remove(&request) {
            opened.all.cancel();
        }
    }

    /// Closes all ports.
    pub fn close(&self) {
        let mut open = self.open.lock();
        std::mem::take(&mut *open).into_values().for_each(|opened| opened.all.cancel());
    }

    fn stop_of(&self, request: RequestId, name: &str) -> CancellationToken {
        let mut open = self.open.lock();
        let opened = open.entry(request).or_default();
        let stop = opened.all.child_token();
        if let Some(former) = opened.one.insert(name.to_owned(), stop.clone()) {
            former.cancel();
        }
        stop
    }

    /// Opens a port to other machines, or closes it to them, as its user wants.
    async fn update_public(&self, port: &mut OpenPort, owner: Owner, number: (Protocol, u16)) {
        let wanted =
            self.public.wanted(move |managers, id, of, name| owner.serves(&managers.orchestrator, id, of, name)).await;
        port.public.take_if(|public| !public.listens_at(wanted));
        if let Some(address) = wanted {
            port.public
                .get_or_insert_with(|| self.public.listen(&*port.listener, number, address, port.cut.child_token()));
        }
    }

    async fn serve(self, mut port: OpenPort, mut served: ServedPort, stop: CancellationToken, host: Option<String>) {
        let host = host.map(Arc::from);
        let protocol = port.destination.borrow().protocol;
        let warning = Arc::new(Once::new());
        let idle = IdleBudget::default();
        let mut changes = self.public.changes();
        let mut retry = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
        loop {
            let has_failed = port.public.as_ref().is_some_and(|public| public.listener.is_err());
            let accepting = async {
                let from = match &port.waiting {
                    Some((_, from, _)) => *from,
                    None => {
                        let accepted = port.accept().await?;
                        port.waiting.insert(accepted).1
                    }
                };
                let place = port.places.enter(from).await;
                io::Result::Ok(port.waiting.take().zip(place))
            };
            let accepted = tokio::select! {
                biased;
                decided = served.claimed() => match decided.await {
                    Ok(successor) => {
                        drop(served);
                        stop.cancel();
                        // A successor that has ended closes the port.
                        let _ = successor.send(port);
                        return;
                    }
                    Err(_) => continue,
                },
                () = stop.cancelled() => return port.cut.cancel(),
                Ok(()) = changes.changed() => {
                    self.update_public(&mut port, served.owner.clone(), served.number).await;
                    retry.set(tokio::time::sleep(public::RETRY_PAUSE));
                    continue;
                }
                () = &mut retry, if has_failed => {
                    changes.mark_changed();
                    continue;
                }
                accepted = accepting => accepted,
            };
            let (local, cut, place) = match accepted {
                Ok(Some(((local, _, cut), place))) => (local, cut, Arc::new(place)),
                Ok(None) => continue,
                Err(error) => {
                    // Usually too many files are open, which lasts a while: an immediate retry would only keep a
                    // processor busy.
                    tracing::debug!(%error, "cannot accept a connection to a workload");
                    tokio::time::sleep(RETRY_PAUSE).await;
                    continue;
                }
            };
            let opener = Arc::clone(&self.opener);
            let destinations = port.destination.subscribe();
            let host = host.clone();
            let warning = Arc::clone(&warning);
            let mut may_idle = idle.claim();
            self.tasks.spawn(async move {
                let local: Box<dyn Stream> = Box::new(Seated::new(local, Arc::clone(&place)));
                let carrying = async {
                    match protocol {
                        Protocol::Tcp => {
                            let local = IdleLimit::new(local, || may_idle() && !is_full(&*opener, &destinations));
                            carry(&*opener, destinations.clone(), Client::new(local).with_host(host), &place).await
                        }
                        Protocol::Udp => udp::carry(&*opener, destinations, local, &warning).await,
                    }
                };
                tokio::select! {
                    biased;
                    () = cut.cancelled() => {}
                    () = place.displaced() => {}
                    carried = carrying => if let Err(error) = carried {
                        tracing::debug!(%error, "connection to a workload failed");
                    }
                }
            });
        }
    }
}

/// Returns the place and the name of a replica, as an [`Opener`] takes them.
pub(crate) fn target_of(backend: &Backend) -> Target {
    let workload = backend.workload.clone();
    match backend.on {
        Placement::Local(allocation) => Target::Here(Instance { allocation, workload }),
        Placement::Remote(contract) => Target::There { contract, workload },
    }
}

/// Returns how long a stream waits for its workload, where a TCP connection waits for `tcp`.
pub(crate) const fn max_wait(protocol: Protocol, tcp: Duration) -> Duration {
    match protocol {
        Protocol::Tcp => tcp,
        Protocol::Udp => UDP_OPEN_TIMEOUT,
    }
}

/// Returns whether a new connection would have to wait for another one to end.
fn is_full(opener: &dyn Opener, destinations: &watch::Receiver<Destination>) -> bool {
    let replicas = destinations.borrow().replicas.clone();
    match &replicas {
        Replicas::One(target) => opener.is_full(target),
        Replicas::Several(spread) => spread.is_full(opener),
        Replicas::Behind(_) => false,
    }
}

/// Copies data between a client and a port of a replica until both have closed their sides.
async fn carry(
    opener: &dyn Opener,
    destinations: watch::Receiver<Destination>,
    mut client: Client<impl Stream>,
    place: &ListenerPlace,
) -> io::Result<()> {
    let mut connecting = std::pin::pin!(connect(opener, destinations.clone()));
    let connected = match tokio::time::timeout(DISPLACE_AFTER, &mut connecting).await {
        Ok(connected) => connected,
        Err(_) => {
            // A slow line or a busy workload is no reason to end a connection.
            if is_full(opener, &destinations) {
                place.make_room(SHARE);
            }
            connecting.await
        }
    };
    let mut remote = match connected {
        Ok(remote) => remote,
        Err(error) => {
            tracing::debug!(%error, "workload unreachable for a client");
            return client.fail(WorkloadError::Unavailable, &error.to_string()).await;
        }
    };
    match proxying::forward(&mut client, &mut remote).await {
        Ok(()) => Ok(()),
        Err(error) => {
            drop(remote);
            if client.is_redirected() {
                return client.redirect().await;
            }
            client.fail(WorkloadError::Lost, &error.to_string()).await?;
            Err(error)
        }
    }
}

/// Connects to a replica that serves the port, or to its successor if there is one before the connection is open.
async fn connect(opener: &dyn Opener, mut destinations: watch::Receiver<Destination>) -> io::Result<Box<dyn Stream>> {
    loop {
        let Destination { replicas, protocol, port } = destinations.borrow_and_update().clone();
        let moved = async {
            if destinations.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        let opening = async {
            let max_wait = max_wait(protocol, OPEN_TIMEOUT);
            match &replicas {
                Replicas::One(target) => opener.open_with(protocol, target, port, max_wait).await,
                Replicas::Several(spread) => spread.open(opener, protocol, max_wait).await,
                Replicas::Behind(connector) => connector.connect().await,
            }
        };
        tokio::select! {
            opened = opening => return opened,
            () = moved => {}
        }
    }
}
