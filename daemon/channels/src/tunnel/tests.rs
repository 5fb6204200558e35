//! Tests with both ends of a contract and the relays between them, in fake surroundings: dialling a neighbour leads
//! straight to its responder.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod carried;
mod chain;
mod connections;
mod direct;
mod encryption;
mod foreign;
mod garbage;
mod liqo;
mod modules;
mod pods;
mod refused;
mod requests;
mod spare;
mod tap;
mod zero_rtt;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use driver::Stream;
use kernel::{ContractId, Digest, NodeId, Span};
use network::messages::{RelayRoute, Route};
use orchestrator::intent::Protocol;
use rear_proto::{
    Code, Refusal,
    data::Keep,
    fabric::{
        FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage, Report, ResourceOffer,
        ResourceRequest, StatusUpdate, Undeploy,
    },
    flavour::Party,
    local::Side,
    pod::{PodAnswer, PodReport, PodRequest},
    tunnel::public,
    workload::Status,
};
use tokio::{
    io::{DuplexStream, duplex},
    sync::{mpsc, watch},
    time::timeout,
};
use tokio_util::task::TaskTracker;

use self::tap::Tap;
use super::{
    Tunnels,
    environment::{Environment, TrafficReport},
    failure::Failure,
    limits::Timeouts,
    messages::RunNumber,
};

const CONTRACT: ContractId = ContractId([7; 16]);
const BORROWER: NodeId = NodeId([1; 32]);
const PROVIDER: NodeId = NodeId([2; 32]);
const STRANGER: NodeId = NodeId([3; 32]);
/// Timeout of a test step; only failures take this long.
const PATIENCE: Duration = Duration::from_secs(90);
/// Buffer of the streams below, in each direction.
const PIPE: usize = 64 * 1024;

async fn soon<T>(what: impl Future<Output = T>) -> T {
    timeout(PATIENCE, what).await.expect("must finish in time")
}

/// A report of the tunnel to its surroundings.
#[derive(Debug)]
enum TestEvent {
    Request(FabricRequestMessage),
    Forgotten,
    Response(u64, Result<FabricResponseMessage, Refusal>),
    Metered(TrafficReport),
}

/// The fake surroundings of one node.
struct TestEnvironment {
    me: NodeId,
    /// The contract's id at this node.
    contract: ContractId,
    /// The nodes that can be dialled.
    neighbours: Mutex<BTreeMap<NodeId, Tunnels>>,
    /// The taps on streams that this node opens, by peer.
    taps: Mutex<BTreeMap<NodeId, Arc<Tap>>>,
    /// The peers whose addresses this node was told.
    known: Mutex<Vec<NodeId>>,
    /// The transport, in tests that use one instead of direct pipes.
    handle: OnceLock<transport::Handle>,
    events: mpsc::UnboundedSender<TestEvent>,
    /// Whether its streams count as encrypted by the transport.
    encrypts: AtomicBool,
    /// Whether dialling hangs.
    dial_hangs: AtomicBool,
    /// Whether requests get no response.
    is_silent: AtomicBool,
    /// Number of starts.
    starts: AtomicU32,
    modules: Mutex<BTreeMap<Digest, Vec<u8>>>,
    /// Receives the workloads' ends of connections.
    accepted: mpsc::UnboundedSender<DuplexStream>,
    /// The state of the pod `web`.
    report: watch::Sender<PodReport>,
}

/// Reports when it is dropped.
struct DropNotifier(mpsc::UnboundedSender<TestEvent>);

impl Drop for DropNotifier {
    fn drop(&mut self) {
        let _ = self.0.send(TestEvent::Forgotten);
    }
}

#[async_trait::async_trait]
impl Environment for TestEnvironment {
    fn run_number(&self) -> RunNumber {
        RunNumber(self.starts.load(Ordering::Relaxed))
    }

    fn authenticated_as(&self) -> Option<NodeId> {
        self.encrypts.load(Ordering::Relaxed).then_some(self.me)
    }

    fn add_addresses(&self, party: &Party) {
        self.known.lock().unwrap().push(party.node);
    }

    async fn dial(&self, peer: &NodeId) -> Result<Box<dyn Stream>, Failure> {
        if let Some(handle) = self.handle.get() {
            let stream = handle.open(*peer).await.map_err(|error| Failure::Unreachable(error.to_string()))?;
            return Ok(Box::new(stream));
        }
        if self.dial_hangs.load(Ordering::Relaxed) {
            return std::future::pending().await;
        }
        let remote = self.neighbours.lock().unwrap().get(peer).cloned();
        let remote = remote.ok_or_else(|| Failure::Unreachable("unknown peer".into()))?;
        let (local, other) = duplex(PIPE);
        let other = match self.taps.lock().unwrap().get(peer) {
            None => other,
            Some(tap) => Arc::clone(tap).through(other),
        };
        remote.accept(self.me, Box::new(other));
        Ok(Box::new(local))
    }

    async fn handle_request(
        &self,
        contract: ContractId,
        message: FabricRequestMessage,
    ) -> Result<FabricResponseMessage, Refusal> {
        assert_eq!(contract, self.contract);
        self.events.send(TestEvent::Request(message.clone())).unwrap();
        if self.is_silent.load(Ordering::Relaxed) {
            let _notifier = DropNotifier(self.events.clone());
            return std::future::pending().await;
        }
        match message.request {
            FabricRequest::Undeploy(undeploy) => Err(Refusal::new(Code::NotFound, undeploy.workload)),
            FabricRequest::ResourceRequest(request) if request.liqo.is_some() => {
                let resources = kernel::Resources { pods: kernel::Quantity::units(1), ..Default::default() };
                let answer = FabricResponse::ResourceOffer(Box::new(ResourceOffer { resources, ..Default::default() }));
                Ok(FabricResponseMessage { answer, ..done() })
            }
            _ => Ok(done()),
        }
    }

    async fn instance(&self, contract: ContractId, workload: String) -> Result<String, Refusal> {
        assert_eq!(contract, self.contract);
        Ok(format!("allocation/{workload}"))
    }

    async fn connect(&self, instance: &str, port: u16) -> Result<Box<dyn Stream>, Refusal> {
        if (instance, port) != ("allocation/web", 80) {
            return Err(Refusal::new(Code::Unavailable, format!("{instance} does not serve port {port}")));
        }
        let (local, workload) = duplex(PIPE);
        // Fails in tests that accept no connections; then the workload's end closes.
        let _ = self.accepted.send(workload);
        Ok(Box::new(local))
    }

    fn containers(&self, instance: &str) -> Option<watch::Receiver<PodReport>> {
        (instance == "allocation/web").then(|| self.report.subscribe())
    }

    async fn call(&self, instance: &str, _call: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        let stream = self.connect(instance, 80).await?;
        Ok((PodAnswer { status: 101, headers: Vec::new() }, stream))
    }

    fn largest_module(&self) -> u64 {
        4 << 20
    }

    fn has(&self, digest: &Digest) -> bool {
        self.modules.lock().unwrap().contains_key(digest)
    }

    async fn load(&self, digest: Digest) -> Result<Vec<u8>, Refusal> {
        self.modules.lock().unwrap().get(&digest).cloned().ok_or_else(|| Code::NotFound.into())
    }

    async fn keep(&self, digest: Digest, bytes: Vec<u8>) -> Result<(), Refusal> {
        if digest != digest_of(&bytes) {
            return Err(Refusal::new(Code::Malformed, "wrong digest"));
        }
        self.modules.lock().unwrap().insert(digest, bytes);
        Ok(())
    }

    async fn answered(&self, id: u64, response: Result<FabricResponseMessage, Refusal>) {
        let _ = self.events.send(TestEvent::Response(id, response));
    }

    async fn metered(&self, contract: ContractId, reading: TrafficReport) {
        if contract == self.contract {
            let _ = self.events.send(TestEvent::Metered(reading));
        }
    }
}

fn digest_of(bytes: &[u8]) -> Digest {
    Digest::derive("test", &[bytes])
}

fn done() -> FabricResponseMessage {
    FabricResponseMessage { answer: FabricResponse::Done, steps: Vec::new(), version: None }
}

fn undeploy(workload: String) -> FabricRequest {
    FabricRequest::Undeploy(Undeploy { workload, keep: Keep::Data, wants_log: false })
}

fn status(status: Status) -> FabricRequest {
    let report = Report { status, data: Default::default() };
    FabricRequest::Status(Box::new(StatusUpdate { workload: "web".into(), report, notice: None, eviction: None }))
}

fn message(request: FabricRequest) -> FabricRequestMessage {
    FabricRequestMessage { request, tell: false, version: None }
}

/// One node of the test.
struct End {
    tunnels: Tunnels,
    fake: Arc<TestEnvironment>,
    events: mpsc::UnboundedReceiver<TestEvent>,
    accepted: mpsc::UnboundedReceiver<DuplexStream>,
    /// The traffic reported so far, and the number of open streams.
    sum: TrafficReport,
}

impl End {
    fn new(me: NodeId, timeouts: Timeouts) -> Self {
        Self::under(CONTRACT, me, timeouts)
    }

    /// Creates a node at which the contract has this id.
    #[allow(clippy::disallowed_methods, reason = "a test reads them to the end")]
    fn under(contract: ContractId, me: NodeId, timeouts: Timeouts) -> Self {
        let (event_sender, events) = mpsc::unbounded_channel();
        let (accept, accepted) = mpsc::unbounded_channel();
        let fake = Arc::new(TestEnvironment {
            me,
            contract,
            neighbours: Mutex::default(),
            taps: Mutex::default(),
            known: Mutex::default(),
            handle: OnceLock::new(),
            events: event_sender,
            encrypts: AtomicBool::new(false),
            dial_hangs: AtomicBool::new(false),
            is_silent: AtomicBool::new(false),
            starts: AtomicU32::new(1),
            modules: Mutex::default(),
            accepted: accept,
            report: watch::Sender::default(),
        });
        let tunnels = Tunnels::over(Arc::clone(&fake) as Arc<dyn Environment>, TaskTracker::new(), timeouts);
        Self { tunnels, fake, events, accepted, sum: TrafficReport { up: 0, down: 0, streams: 0 } }
    }

    /// Lets this node dial another one.
    fn reaches(&self, other: &Self) {
        self.fake.neighbours.lock().unwrap().insert(other.fake.me, other.tunnels.clone());
    }

    /// Passes the streams that this node opens to a peer through a tap.
    fn is_tapped(&self, peer: NodeId, tap: &Arc<Tap>) {
        self.fake.taps.lock().unwrap().insert(peer, Arc::clone(tap));
    }

    /// Waits for the next report, and adds up the traffic in between.
    async fn next_event(&mut self) -> TestEvent {
        loop {
            match soon(self.events.recv()).await.unwrap() {
                TestEvent::Metered(reading) => self.add(reading),
                other => return other,
            }
        }
    }

    fn add(&mut self, TrafficReport { up, down, streams }: TrafficReport) {
        self.sum = TrafficReport { up: self.sum.up + up, down: self.sum.down + down, streams };
    }

    /// Waits until a report counts exactly `streams` open streams.
    async fn metered(&mut self, streams: u32) -> TrafficReport {
        loop {
            match soon(self.events.recv()).await.unwrap() {
                TestEvent::Metered(reading) => {
                    self.add(reading);
                    if self.sum.streams == streams {
                        return self.sum;
                    }
                }
                other => panic!("unexpected report: {other:?}"),
            }
        }
    }

    /// Waits for the response to a request.
    async fn answer(&mut self, to: u64) -> Result<FabricResponseMessage, Refusal> {
        match self.next_event().await {
            TestEvent::Response(id, response) if id == to => response,
            other => panic!("unexpected report: {other:?}"),
        }
    }

    async fn refusal(&mut self, to: u64) -> Refusal {
        self.answer(to).await.unwrap_err()
    }

    /// Sends a request that the remote end answers at once.
    fn requests(&self, id: u64) {
        self.tunnels.request(id, self.fake.contract, message(FabricRequest::Close), Span::secs(600));
    }

    fn has_heard_nothing(&mut self) -> bool {
        std::iter::from_fn(|| self.events.try_recv().ok()).all(|event| matches!(event, TestEvent::Metered(_)))
    }
}

const SECRETS: [[u8; 32]; 2] = [[11; 32], [12; 32]];

/// Returns the route of one end.
fn route(side: Side) -> Route {
    let (peer, mine, other) = match side {
        Side::Consumer => (PROVIDER, 0, 1),
        Side::Provider => (BORROWER, 1, 0),
    };
    Route {
        contract: CONTRACT,
        side,
        peer: Party { node: peer, addresses: Vec::new() },
        secret: SECRETS[mine],
        remote_key: public(&SECRETS[other]),
        streams: 3,
    }
}

/// Returns both ends, connected with each other but without routes.
fn strangers(timeouts: Timeouts) -> (End, End) {
    let borrower = End::new(BORROWER, timeouts);
    let provider = End::new(PROVIDER, timeouts);
    borrower.reaches(&provider);
    provider.reaches(&borrower);
    (borrower, provider)
}

/// Returns both ends of a contract.
fn pair() -> (End, End) {
    pair_at(Timeouts::default())
}

fn pair_at(timeouts: Timeouts) -> (End, End) {
    let (borrower, provider) = strangers(Timeouts { report: Duration::from_millis(1), ..timeouts });
    borrower.tunnels.install(route(Side::Consumer));
    provider.tunnels.install(route(Side::Provider));
    (borrower, provider)
}
