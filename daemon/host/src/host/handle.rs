//! The handle to the agent, through which all other tasks reach it, and its bounded queue.

use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use agent::{Command, CommandResponse, Event, Managers, Watch};
use kernel::{ContractId, NodeId, Span, Time};
use network::networks;
use rear_proto::{
    Code, Refusal, RequestMessage, ResponseMessage, Row, fabric::FabricRequestMessage, fabric::FabricResponseMessage,
};
use tokio::sync::{broadcast, mpsc, oneshot};

/// Events that may wait for the agent: at some ten microseconds each, a few hundredths of a second of work.
const QUEUE: usize = 4096;
/// How long other nodes and operators wait before they retry a request that found the queue full.
const RETRY_AFTER: Span = Span::millis(200);
/// Changes that a slow watcher may lag behind before it misses some and must read the tables again.
const WATCH_QUEUE: usize = 1024;

/// A handle to the agent; cheap to clone.
#[derive(Clone)]
pub struct AgentHandle {
    queue: mpsc::Sender<HostMessage>,
    changed: broadcast::Sender<Watch>,
    overloaded: Arc<AtomicU64>,
    changes: Arc<AtomicU64>,
}

/// A message to the host.
pub(super) enum HostMessage {
    /// An event that needs no response.
    Event(Event),
    /// A request of another node.
    Request { from: NodeId, request: Box<RequestMessage>, response: oneshot::Sender<ResponseMessage> },
    /// A request of a contract's remote party.
    FabricRequest {
        contract: ContractId,
        request: Box<FabricRequestMessage>,
        response: oneshot::Sender<FabricResponseMessage>,
    },
    /// A command of the operator.
    Command { command: Box<Command>, response: oneshot::Sender<Result<CommandResponse, Refusal>> },
    /// Rows of an executor.
    Store { rows: Vec<Row>, response: oneshot::Sender<Result<CommandResponse, Refusal>> },
    /// A read access to the tables.
    Read(TableRead),
}

type AnyQuery = Box<dyn FnOnce(&Managers, Time) -> Box<dyn Any + Send> + Send>;
type Durable = oneshot::Receiver<Result<CommandResponse, Refusal>>;

/// A function that reads the tables.
pub(super) type TableRead = Box<dyn FnOnce(&Managers, Time) + Send>;

/// The node is shutting down and accepts nothing more.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the node is shutting down")]
pub struct NodeStopping;

impl AgentHandle {
    /// Sends an event to the agent; waits while its queue is full.
    ///
    /// For events that must not be lost: responses, and reports of the executors.
    ///
    /// # Errors
    /// When the node is shutting down.
    pub async fn send_event(&self, event: Event) -> Result<(), NodeStopping> {
        self.queue.send(HostMessage::Event(event)).await.map_err(|_| NodeStopping)
    }

    /// Sends an input about networks; waits while the queue is full.
    pub async fn send_network_input(&self, input: networks::Input) {
        // Fails only when the node is shutting down.
        let _ = self.send_event(Event::Network(Box::new(input))).await;
    }

    /// Sends the request of another node; refuses it at once when the queue is full.
    pub async fn request(&self, from: NodeId, request: RequestMessage) -> Result<ResponseMessage, Refusal> {
        let (response, receiver) = oneshot::channel();
        self.enqueue(HostMessage::Request { from, request: Box::new(request), response })?;
        receiver.await.map_err(|_| Refusal::from(Code::Unavailable))
    }

    /// Sends the request of a contract's remote party; refuses it at once when the queue is full.
    ///
    /// # Errors
    /// `Overloaded`, or `Unavailable` when the node is shutting down.
    pub async fn fabric_request(
        &self,
        contract: ContractId,
        request: FabricRequestMessage,
    ) -> Result<FabricResponseMessage, Refusal> {
        let (response, receiver) = oneshot::channel();
        self.enqueue(HostMessage::FabricRequest { contract, request: Box::new(request), response })?;
        receiver.await.map_err(|_| Refusal::from(Code::Unavailable))
    }

    /// Sends the report of an executor, without which its manager would wait for ever. It waits for space in the queue, but not
    /// for the response.
    pub async fn report(&self, command: Command) {
        let message = HostMessage::Command { command: Box::new(command), response: oneshot::channel().0 };
        // Fails only when the node is shutting down.
        let _ = self.queue.send(message).await;
    }

    /// Sends an operator's command.
    ///
    /// # Errors
    /// The agent's refusal; `Overloaded` when its queue is full.
    pub async fn command(&self, command: Command) -> Result<CommandResponse, Refusal> {
        let (response, receiver) = oneshot::channel();
        self.enqueue(HostMessage::Command { command: Box::new(command), response })?;
        receiver.await.map_err(|_| Refusal::from(Code::Unavailable))?
    }

    /// Waits for space in the queue, and returns a function that queues rows at once. Its future completes when they and all
    /// earlier rows are durable.
    pub(crate) async fn reserve_store(&self) -> Result<impl FnOnce(Vec<Row>) -> Durable, NodeStopping> {
        let permit = self.queue.reserve().await.map_err(|_| NodeStopping)?;
        Ok(|rows| {
            let (response, durable) = oneshot::channel();
            permit.send(HostMessage::Store { rows, response });
            durable
        })
    }

    /// Waits until all rows so far are durable.
    ///
    /// # Errors
    /// When the node is shutting down.
    pub async fn flush(&self) -> Result<(), NodeStopping> {
        let store = self.reserve_store().await?;
        store(Vec::new()).await.map(drop).map_err(|_| NodeStopping)
    }

    /// Reads the tables between two events.
    ///
    /// Events wait while `query` runs, so it should only copy the data; the caller does all other work.
    ///
    /// # Errors
    /// When the node is shutting down.
    pub async fn read<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Managers, Time) -> T + Send + 'static,
    ) -> Result<T, NodeStopping> {
        let result = self.read_any(Box::new(move |managers, now| Box::new(query(managers, now)))).await?;
        match result.downcast() {
            Ok(result) => Ok(*result),
            Err(_) => unreachable!("the query returns this type"),
        }
    }

    /// The part of `read` that isn't generic: there are hundreds of queries, and this is compiled only once.
    async fn read_any(&self, query: AnyQuery) -> Result<Box<dyn Any + Send>, NodeStopping> {
        let (result, receiver) = oneshot::channel();
        let query = Box::new(move |managers: &Managers, now: Time| {
            // The caller may have stopped waiting.
            let _ = result.send(query(managers, now));
        });
        self.queue.send(HostMessage::Read(query)).await.map_err(|_| NodeStopping)?;
        receiver.await.map_err(|_| NodeStopping)
    }

    /// Completes when the node has shut down.
    pub async fn closed(&self) {
        self.queue.closed().await;
    }

    /// Subscribes to all changes from now on.
    pub fn watch(&self) -> broadcast::Receiver<Watch> {
        self.changed.subscribe()
    }

    /// Reports a change to all watchers.
    pub(super) fn notify_watchers(&self, change: Watch) {
        // There may be none.
        let _ = self.changed.send(change);
    }

    /// Counts a change of the tables, before its outcome leaves the agent.
    pub(super) fn count_change(&self) {
        self.changes.fetch_add(1, Ordering::Release);
    }

    /// Returns the number of messages that wait.
    pub fn queued(&self) -> usize {
        self.queue.max_capacity() - self.queue.capacity()
    }

    /// Returns the number of requests that were refused because the queue was full.
    pub fn overloaded(&self) -> u64 {
        self.overloaded.load(Ordering::Relaxed)
    }

    /// Returns a counter that grows before the outcome of any event leaves the agent.
    ///
    /// While it stays the same, data read from the tables is still current. A caller that finds it unchanged after a
    /// response can trust that an earlier read already shows the effect of its request.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    fn enqueue(&self, message: HostMessage) -> Result<(), Refusal> {
        self.queue.try_send(message).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => {
                self.overloaded.fetch_add(1, Ordering::Relaxed);
                Refusal::from(Code::Overloaded).retry_after(RETRY_AFTER)
            }
            mpsc::error::TrySendError::Closed(_) => Refusal::from(Code::Unavailable),
        })
    }
}

/// The agent's end of the queue, for [`Host::run`](super::Host::run).
pub struct Inbox(pub(super) mpsc::Receiver<HostMessage>);

/// Creates a handle and its inbox.
pub fn channel() -> (AgentHandle, Inbox) {
    let (queue, inbox) = mpsc::channel(QUEUE);
    let (changed, _) = broadcast::channel(WATCH_QUEUE);
    (AgentHandle { queue, changed, overloaded: Arc::default(), changes: Arc::default() }, Inbox(inbox))
}
