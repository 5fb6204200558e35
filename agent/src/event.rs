//! The events that a node can receive, and the outputs that its agent asks the daemon to carry out.

use kernel::{
    ClockCorrection, ContractId, Digest, IntentId, NodeId, OutgoingRequestId, RequestId, Span, Ticket, planted::Bug,
};
use network::{
    messages::{RelayRoute, Route},
    networks,
};
use rear_proto::{
    Refusal, Request, RequestMessage, Response, ResponseMessage, Row,
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
    flavour::Party,
    local::{LocalPort, PathNews},
    membership::Role,
    story::Action,
};
use vfabric::messages::{RuntimeCommand, RuntimeEvent, Target};

use crate::command::{Command, CommandResponse};

/// An event for the agent.
#[derive(Debug, Clone)]
pub enum Event {
    // -- from the transport -----------------------------------------------------------------------------
    /// The first connection to a node has opened.
    PeerUp {
        /// The node and its addresses.
        party: Party,
    },
    /// The last connection to a node has closed.
    PeerDown {
        /// The node.
        node: NodeId,
    },
    /// A round trip to a node was measured.
    RoundTrip {
        /// The node.
        peer: NodeId,
        /// The duration of the round trip.
        span: Span,
    },
    /// The path to a node has changed.
    Path {
        /// The node.
        node: NodeId,
        /// The change.
        news: PathNews,
    },
    /// The node's own addresses.
    Addresses(Vec<String>),
    /// The node's own name, for people.
    Named(String),
    /// A node reports a duplicate: another node that runs with this node's key.
    DuplicateKey {
        /// The reporting node, authenticated by the connection.
        by: NodeId,
        /// Whether the reporting node accepts the duplicate and refuses this node.
        refused: bool,
        /// The duplicate's address, as the reporting node sees it.
        address: String,
    },
    /// A request from another node. It is decoded and within limits, and its signatures are verified.
    Request {
        /// Where to send the response.
        ticket: Ticket,
        /// The sender, authenticated by the connection.
        from: NodeId,
        /// The request.
        message: Box<RequestMessage>,
    },
    /// The response to a request of this node, or the failure to get one.
    Response {
        /// The request's number.
        request_id: OutgoingRequestId,
        /// The response; a refusal of this node's own if none came.
        response: Result<Box<ResponseMessage>, Refusal>,
    },
    // -- from the tunnel --------------------------------------------------------------------------------
    /// A request from the remote party of a contract, through the contract's channel.
    ContractRequest {
        /// Where to send the response.
        ticket: Ticket,
        /// The contract, by its id on this node.
        contract: ContractId,
        /// The request.
        message: Box<FabricRequestMessage>,
    },
    /// The response from the remote party of a contract, or the failure to get one.
    ContractResponse {
        /// The request's number.
        id: u64,
        /// The response.
        response: Result<Box<FabricResponseMessage>, Refusal>,
    },
    /// Traffic through a contract's router.
    Metered {
        /// The contract.
        contract: ContractId,
        /// Bytes towards the provider since the last report.
        up: u64,
        /// Bytes towards the borrower since the last report.
        down: u64,
        /// The number of open streams.
        streams: u32,
    },
    /// An input about the networks of federations, or the links between workloads. It changes no rows.
    Network(Box<networks::Input>),
    // -- from the runtime and the local ports -----------------------------------------------------------
    /// An event of the runtime.
    Runtime(RuntimeEvent),
    /// A replica's port is reachable on this machine.
    Exposed {
        /// The replica's request.
        request: RequestId,
        /// The port's name.
        port: String,
        /// Its local URL.
        url: String,
    },
    /// A replica's port can't be opened on this machine yet; the daemon retries until it succeeds.
    NotExposed {
        /// The replica's request.
        request: RequestId,
        /// The port's name.
        port: String,
        /// The reason.
        why: String,
    },
    /// This node has got the account at a service that an intent uses.
    AccountOpened {
        /// The request of the service.
        request: RequestId,
        /// The ports of the service.
        ports: Vec<u16>,
    },
    /// The seller of a service that an intent uses has not sent the account.
    AccountFailed {
        /// The request of the service.
        request: RequestId,
    },
    // -- from the operator and the machine --------------------------------------------------------------
    /// A command of the operator.
    Command {
        /// Where to send the response.
        ticket: Ticket,
        /// The command.
        command: Box<Command>,
    },
    /// Reports whether the disk has room for the rows that new promises, such as contracts, need.
    Storage {
        /// Whether the disk has room.
        ok: bool,
    },
    /// Reports the GPUs of this machine, after each check.
    Gpus(Vec<rear_proto::gpu::Device>),
    /// The clock jumped ahead by over 30 s: the machine was suspended, or the clock was set.
    ClockJumped,
    /// The clock was wrong, and was corrected by over 30 s. This event has the corrected time.
    ClockSet(ClockCorrection),
}

/// The result of one event.
#[derive(Debug, Default)]
pub struct Batch {
    /// Rows to store in this order, all or none.
    pub rows: Vec<Row>,
    /// Outputs, in this order; those that make promises must wait for the rows.
    pub outputs: Vec<Output>,
    /// Steps of stories that the managers completed, in this order.
    pub actions: Vec<Action>,
}

/// An output that the agent asks the daemon to carry out.
#[derive(Debug, Clone)]
pub enum Output {
    // -- to the transport -------------------------------------------------------------------------------
    /// Send a request to another node.
    SendRequest {
        /// The request's number, to be returned with the response.
        request_id: OutgoingRequestId,
        /// The recipient.
        to: Party,
        /// The request.
        body: Box<RequestMessage>,
        /// Timeout for the response.
        deadline: Span,
    },
    /// Respond to a request of another node.
    Reply {
        /// The ticket of the request.
        ticket: Ticket,
        /// The response.
        response: Box<ResponseMessage>,
    },
    /// Remember these addresses, and stay connected to this node.
    KeepConnected(Party),
    /// Connect to these addresses of a node, even if it is connected already: another node may run there with the
    /// same key.
    ProbeDuplicate(Party),
    /// Open new connections to these addresses of a member, and report those that fail by [`Event::Path`].
    TestAddresses(Party),
    /// Close all connections to this node, and refuse new ones.
    Block(NodeId),
    /// Note whether the given node is a member. Strangers must not crowd out the connections of members.
    Trust(NodeId, bool),
    /// Note the role of a node in this domain; `None` if it has none. The transport needs the roles because supernodes
    /// introduce members to each other for hole punching.
    Membership(NodeId, Option<Role>),
    // -- to the tunnel ----------------------------------------------------------------------------------
    /// Accept streams of this contract.
    Install(Route),
    /// Forward streams between two contracts.
    Join(RelayRoute),
    /// Refuse new streams of this contract, and close the open ones.
    Remove {
        /// The contract.
        contract: ContractId,
    },
    /// Send a request to the remote party of a contract.
    SendContractRequest {
        /// The request's number, to be returned with the response.
        id: u64,
        /// The contract.
        contract: ContractId,
        /// The request.
        message: Box<FabricRequestMessage>,
        /// Timeout for the response.
        deadline: Span,
    },
    /// Send a component to the remote party of a contract.
    SendComponent {
        /// The request's number, to be returned with the response.
        id: u64,
        /// The contract.
        contract: ContractId,
        /// The digest of the component.
        digest: Digest,
    },
    /// Respond to the remote party of a contract.
    FabricReply {
        /// The ticket of the request.
        ticket: Ticket,
        /// The response.
        response: Box<FabricResponseMessage>,
    },
    /// Get the account at a service, and report it by [`Event::AccountOpened`] or [`Event::AccountFailed`].
    FetchAccount(orchestrator::messages::AccountRequest),
    /// Carry out an order for the tasks of a job, or for a copy of volumes. Reports return by [`Command::Control`].
    Job(Box<orchestrator::messages::Order>),
    /// Carry out an action for the networks of federations, or the links between workloads.
    Network(Box<networks::Action>),
    // -- to the library and the gateway -----------------------------------------------------------------
    /// Ask the partner of a subscription for the changes of its library, and report the end by [`Command::Library`].
    AskLibrary(library::SubscriptionId, Box<library::Subscription>),
    /// Remove the files of the deleted folders that nothing uses, and report the end by [`Command::Folders`].
    RemoveFolders(OutgoingRequestId),
    /// Send news to a partner that uses HTTP, and report the end by [`Command::Gateway`].
    NotifyPartner(Box<federation::interconnect::Notification>),
    // -- to the runtime and the local ports -------------------------------------------------------------
    /// Carry out a command for the runtime.
    Runtime(RuntimeCommand),
    /// Make a replica's port reachable on this machine.
    Expose {
        /// The replica's request.
        request: RequestId,
        /// Where the replica runs.
        target: Target,
        /// The port's name.
        name: String,
        /// The port's number.
        port: u16,
        /// The local port to use.
        local: LocalPort,
    },
    /// Make a replica's UDP port reachable on this machine.
    ExposeUdp {
        /// The replica's request.
        request: RequestId,
        /// Where the replica runs.
        target: Target,
        /// The port's name.
        name: String,
        /// The port's number.
        port: u16,
        /// The local port to use.
        local: LocalPort,
    },
    /// Close the local ports of a replica.
    Unexpose {
        /// The replica's request.
        request: RequestId,
    },
    // -- to the operator --------------------------------------------------------------------------------
    /// Respond to the operator.
    Respond {
        /// The ticket of the command.
        ticket: Ticket,
        /// The response.
        result: Result<CommandResponse, Refusal>,
    },
    /// Notify watchers of a change.
    Changed(Watch),
}

/// A change that watchers are notified of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Watch {
    /// This intent has changed.
    Intent(IntentId),
    /// This contract has changed.
    Contract(ContractId),
    /// The revision of the library with this manifest has changed.
    Revision(Digest),
}

impl Output {
    /// Returns the response to another node's request; its steps are added when the batch is complete.
    pub(crate) fn response(ticket: Ticket, answer: Response) -> Self {
        let response = ResponseMessage { answer, steps: Vec::new() };
        Self::Reply { ticket, response: Box::new(response) }
    }

    /// Returns whether this output makes a promise, and must therefore wait until all rows before it are on the disk.
    ///
    /// Most requests need not wait. RELEASE does, because a node that has declared a contract over must not forget that
    /// in a crash. The same holds for an Undeploy, and for the report that a workload has ended. An order to a runtime,
    /// here or at the remote party, waits for the contract that it is based on.
    pub fn promises(&self) -> bool {
        match self {
            Self::SendRequest { body, .. } => match body.request {
                // A node that forgot its vote could vote differently, and one that forgot a statement could
                // contradict it. One that forgot a deletion would lock new copies with a secret that others know.
                Request::Release(_) | Request::DeleteFolder(_) | Request::Statement(_) | Request::Minutes(_) => true,
                Request::Hello(_)
                | Request::Join(_)
                | Request::List(_)
                | Request::Reserve(_)
                | Request::Purchase(_)
                | Request::Renew(_)
                | Request::Keepalive(_)
                | Request::Accept(_)
                | Request::Partners(_)
                | Request::Advertise(_)
                | Request::Refresh(_)
                | Request::Withdraw(_)
                | Request::Subscribe(_)
                | Request::CapacityDigest(_)
                | Request::Keeping(_) => false,
            },
            Self::Reply { response, .. } => match response.answer {
                Response::Contract(_) if Bug::SpeakEarly.is_active() => false,
                Response::Reserved(_)
                | Response::Contract(_)
                | Response::Renewed(_)
                | Response::Released
                | Response::Deleted(_)
                | Response::Joined(_)
                | Response::Accepted(_)
                | Response::Noted
                | Response::Minutes(_) => true,
                Response::Hello(_)
                | Response::Flavours(_)
                | Response::Dead(_)
                | Response::Refused(_)
                | Response::Taken(_)
                | Response::Snapshot(_)
                | Response::Published(_) => false,
            },
            Self::SendContractRequest { message, .. } => match &message.request {
                FabricRequest::ResourceRequest(_) | FabricRequest::Deploy(_) | FabricRequest::Undeploy(_) => true,
                FabricRequest::Status(update) => update.report.status.is_final(),
                FabricRequest::Logs { .. } | FabricRequest::Close | FabricRequest::Returned => false,
            },
            Self::FabricReply { response, .. } => match &response.answer {
                FabricResponse::ResourceOffer(_) => true,
                FabricResponse::Deployed(report) => report.status.is_final(),
                FabricResponse::Missing(_)
                | FabricResponse::Logs { .. }
                | FabricResponse::Done
                | FabricResponse::Undeployed(_)
                | FabricResponse::Refused(_) => false,
            },
            // A task that must not run twice has to be stored before a worker gets it. The other orders for jobs wait
            // too, so that all orders stay in sequence.
            Self::Job(_) => true,
            // A notification to a partner carries a statement, which this node must not forget.
            Self::Respond { .. } | Self::NotifyPartner(_) => true,
            Self::Runtime(command) => !matches!(command, RuntimeCommand::ReadLogs { .. }),
            Self::KeepConnected(_)
            | Self::ProbeDuplicate(_)
            | Self::TestAddresses(_)
            | Self::Block(_)
            | Self::Trust(..)
            | Self::Membership(..)
            | Self::Install(_)
            | Self::Join(_)
            | Self::Remove { .. }
            | Self::SendComponent { .. }
            | Self::FetchAccount(_)
            | Self::Network(_)
            | Self::AskLibrary(..)
            | Self::RemoveFolders(_)
            | Self::Expose { .. }
            | Self::ExposeUdp { .. }
            | Self::Unexpose { .. }
            | Self::Changed(_) => false,
        }
    }
}
