//! The tunnel in a daemon: on the node's transport, agent, drivers and component storage.

use std::{io, sync::Arc, time::Duration};

use agent::Event;
use daemon_host::host::AgentHandle;
use driver::{CallError, ConnectError, Stream, backend::Connection};
use kernel::{ContractId, Digest, NodeId};
use orchestrator::intent::Protocol;
use rear_proto::{
    Code, Refusal,
    account::NamedAccount,
    fabric::{FabricRequest, FabricRequestMessage, FabricResponseMessage},
    flavour::Party,
    local::Placement,
    pod::{Bundle, LogLines, PodAction, PodAnswer, PodReport, PodRequest, Volume},
};
use tokio::{
    io::{AsyncWriteExt as _, DuplexStream},
    sync::watch,
};
use tokio_util::task::TaskTracker;
use transport::{Handle, OpenError, Tunnel};
use vfabric::messages::Target;

use super::{
    Tunnels,
    environment::{Environment, TrafficReport},
    failure::Failure,
    limits::Timeouts,
    messages::RunNumber,
    networks::NO_CONTRACT,
    retry::retry,
    standby::SPARE_LIFETIME,
};
use crate::{accounts::Accounts, backends::Backends, expose::Opener, modules::Modules, net::TunnelAcceptor};

/// Buffer between a log and its reader.
const LOG_BUFFER: usize = 16 << 10;

/// Writes the stored output of a workload, and all further lines if the reader follows it.
async fn write_log(backends: Arc<Backends>, instance: String, lines: LogLines, mut writer: DuplexStream) {
    let mut known = Vec::new();
    let mut next = 0;
    loop {
        let chunk = backends.read_log(&instance, next);
        if chunk.lines.is_empty() {
            break;
        }
        next = chunk.next;
        known.extend(chunk.lines);
    }
    let tail = lines.tail.and_then(|tail| usize::try_from(tail).ok()).unwrap_or(usize::MAX);
    known.drain(..known.len().saturating_sub(tail));
    loop {
        for line in known.drain(..) {
            if writer.write_all(format!("{}\n", line.text).as_bytes()).await.is_err() {
                return;
            }
        }
        let Some(mut changes) = backends.follow_log(&instance).filter(|_| lines.follow) else { return };
        if changes.wait_for(|latest| *latest > next).await.is_err() {
            return;
        }
        let chunk = backends.read_log(&instance, next);
        (known, next) = (chunk.lines, chunk.next);
    }
}

fn refusal_of(error: &ConnectError) -> Refusal {
    let code = match error {
        ConnectError::UnknownWorkload(_) | ConnectError::UnknownPort { .. } => Code::NotFound,
        ConnectError::NotServing(_) => Code::Unavailable,
        ConnectError::Busy(_) => Code::Overloaded,
    };
    Refusal::new(code, error.to_string())
}

/// The surroundings of the tunnel in a daemon.
struct Daemon {
    handle: Handle,
    agent: AgentHandle,
    backends: Arc<Backends>,
    modules: Arc<dyn Modules>,
    accounts: Arc<Accounts>,
    largest_module: u64,
    run_number: RunNumber,
}

impl Tunnels {
    /// Creates the executor on a running transport; it accepts components of up to `largest_module` bytes. The remote
    /// ends of contracts learn `run_number`, the number of this run.
    #[allow(clippy::too_many_arguments, reason = "they are the parts of the node that it uses")]
    pub fn new(
        handle: Handle,
        agent: AgentHandle,
        backends: Arc<Backends>,
        modules: Arc<dyn Modules>,
        accounts: Arc<Accounts>,
        tasks: TaskTracker,
        largest_module: u64,
        run_number: u32,
    ) -> Self {
        let run_number = RunNumber(run_number);
        Self::over(
            Arc::new(Daemon { handle, agent, backends, modules, accounts, largest_module, run_number }),
            tasks,
            Timeouts { spare: SPARE_LIFETIME, ..Timeouts::default() },
        )
    }
}

impl TunnelAcceptor for Tunnels {
    fn admit(&self, peer: NodeId, stream: Tunnel) {
        self.accept_grouped(peer, stream.grouping(), Box::new(stream));
    }
}

#[async_trait::async_trait]
impl Opener for Tunnels {
    fn is_full(&self, target: &Target) -> bool {
        let Target::There { contract, .. } = target else { return false };
        self.0.routers.of(contract).is_some_and(|router| router.connections.available_permits() == 0)
    }

    async fn open_with(
        &self,
        protocol: Protocol,
        target: &Target,
        port: u16,
        max_wait: Duration,
    ) -> io::Result<Box<dyn Stream>> {
        match target {
            Target::Here(instance) => {
                let instance = instance.to_string();
                let connect = || async { self.0.connect(protocol, &instance, port).await.map_err(Failure::Refused) };
                Ok(retry(max_wait, connect).await?)
            }
            Target::There { contract, workload } => self.open_port(protocol, *contract, workload, port, max_wait).await,
        }
    }
}

#[async_trait::async_trait]
impl Environment for Daemon {
    fn run_number(&self) -> RunNumber {
        self.run_number
    }

    fn authenticated_as(&self) -> Option<NodeId> {
        Some(self.handle.id())
    }

    fn add_addresses(&self, party: &Party) {
        if !party.addresses.is_empty() {
            self.handle.add_old_addresses(party.node, party.addresses.clone());
        }
    }

    async fn dial(&self, peer: &NodeId) -> Result<Box<dyn Stream>, Failure> {
        self.dial_for(peer, NO_CONTRACT).await
    }

    async fn dial_for(&self, peer: &NodeId, contract: ContractId) -> Result<Box<dyn Stream>, Failure> {
        match self.handle.open(*peer).await {
            Ok(stream) => {
                stream.grouping().join(contract.0);
                Ok(Box::new(stream))
            }
            Err(OpenError::Timeout(_)) => Err(Failure::Timeout),
            Err(OpenError::Busy(_)) => Err(Failure::Busy),
            Err(error) => Err(Failure::Unreachable(error.to_string())),
        }
    }

    async fn handle_request(
        &self,
        contract: ContractId,
        mut message: FabricRequestMessage,
    ) -> Result<FabricResponseMessage, Refusal> {
        if let FabricRequest::Deploy(deploy) = &mut message.request {
            // The agent stores workloads, but must not store these.
            self.accounts.receive(contract, &deploy.workload.name, std::mem::take(&mut deploy.accounts))?;
        }
        self.agent.fabric_request(contract, message).await
    }

    async fn instance(&self, contract: ContractId, workload: String) -> Result<String, Refusal> {
        let name = workload.clone();
        let reading = self.agent.read(move |managers, _| managers.vfabric.provider().instance_of(&contract, &name));
        let instance = reading.await.map_err(|_| Refusal::from(Code::Unavailable))?;
        let none =
            || Refusal::new(Code::NotFound, format!("no workload '{workload}' is running under contract {contract}"));
        Ok(instance.ok_or_else(none)?.to_string())
    }

    async fn instance_with_files(&self, contract: ContractId, workload: String) -> Result<String, Refusal> {
        let name = workload.clone();
        let reading = self.agent.read(move |managers, _| managers.vfabric.provider().dormant_of(contract, &name));
        match reading.await.map_err(|_| Refusal::from(Code::Unavailable))? {
            Some(instance) => Ok(instance.to_string()),
            None => self.instance(contract, workload).await,
        }
    }

    async fn connect(&self, instance: &str, port: u16) -> Result<Box<dyn Stream>, Refusal> {
        self.backends.connect(instance, port, Connection::Forwarded).await.map_err(|error| refusal_of(&error))
    }

    async fn connect_udp(&self, instance: &str, port: u16) -> Result<Box<dyn Stream>, Refusal> {
        self.backends.connect(instance, port, Connection::Udp).await.map_err(|error| refusal_of(&error))
    }

    fn containers(&self, instance: &str) -> Option<watch::Receiver<PodReport>> {
        self.backends.for_pods().containers(instance)
    }

    async fn refresh(&self, instance: &str, volumes: Vec<Volume>, bundle: Option<Bundle>) -> Result<(), Refusal> {
        self.backends.for_pods().refresh(instance, volumes, bundle).await.map_err(|error| match error {
            CallError::Invalid | CallError::Unsupported => {
                Refusal::new(Code::Malformed, "the changed files can't be updated while the pod is running")
            }
            CallError::Unavailable | CallError::Refused(_) => Refusal::new(Code::Unavailable, error.to_string()),
        })
    }

    async fn call(&self, instance: &str, call: PodRequest) -> Result<(PodAnswer, Box<dyn Stream>), Refusal> {
        let PodRequest::Call(call) = call else {
            return self.backends.for_pods().call(instance, call).await.map_err(|error| {
                let code = if error == CallError::Unsupported { Code::UnsupportedVersion } else { Code::Unavailable };
                Refusal::new(code, error.to_string())
            });
        };
        // The driver of components measures them without a call.
        if matches!(call.action, PodAction::Usage)
            && let Some(used) = self.backends.of(instance).usage(instance)
        {
            return Ok(super::usage::answer(used));
        }
        let lines = if let PodAction::Logs { lines, .. } = &call.action { Some(lines.clone()) } else { None };
        match (self.backends.for_pods().call(instance, PodRequest::Call(call)).await, lines) {
            (Ok((answer, stream)), _) => Ok((answer, Box::new(stream))),
            // Each driver keeps the output of the whole pod.
            (Err(CallError::Unsupported), Some(lines)) => {
                let (reader, writer) = tokio::io::duplex(LOG_BUFFER);
                tokio::spawn(write_log(Arc::clone(&self.backends), instance.to_owned(), lines, writer));
                Ok((PodAnswer { status: 200, headers: Vec::new() }, Box::new(reader)))
            }
            (Err(error), _) => Err(Refusal::new(Code::Unavailable, error.to_string())),
        }
    }

    async fn volumes(&self, on: Placement, workload: String, write: bool) -> Result<Box<dyn Stream>, Refusal> {
        super::volumes::open_here(self.agent.clone(), Arc::clone(self.backends.for_pods()), on, workload, write).await
    }

    async fn check_capacity(&self, contract: ContractId) -> Result<(), Refusal> {
        match self.agent.read(move |managers, _| managers.rear.is_data_only(contract)).await {
            Ok(false) => Ok(()),
            Ok(true) => Err(Refusal::new(
                Code::TooLarge,
                "the contract has no capacity to run workloads: it only gives access to stored data",
            )),
            Err(_) => Err(Code::Unavailable.into()),
        }
    }

    async fn accounts(&self, contract: ContractId, workload: &str) -> Result<Vec<NamedAccount>, Refusal> {
        self.accounts.of_own(Placement::Remote(contract), workload).await
    }

    fn largest_module(&self) -> u64 {
        self.largest_module
    }

    fn has(&self, digest: &Digest) -> bool {
        self.modules.has(digest)
    }

    async fn load(&self, digest: Digest) -> Result<Vec<u8>, Refusal> {
        self.modules.load(digest).await
    }

    async fn keep(&self, digest: Digest, bytes: Vec<u8>) -> Result<(), Refusal> {
        self.modules.keep(digest, bytes).await
    }

    async fn answered(&self, id: u64, response: Result<FabricResponseMessage, Refusal>) {
        // Fails only when the node is shutting down.
        let _ = self.agent.send_event(Event::ContractResponse { id, response: response.map(Box::new) }).await;
    }

    async fn metered(&self, contract: ContractId, reading: TrafficReport) {
        let TrafficReport { up, down, streams } = reading;
        // Fails only when the node is shutting down.
        let _ = self.agent.send_event(Event::Metered { contract, up, down, streams }).await;
    }
}
