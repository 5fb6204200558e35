//! The inputs and effects of the Virtual Fabric Manager.

use kernel::{AllocationId, ContractId, Digest, Key, RequestId, Resources, Span, Ticket};
use manager_messages::{DataTerms, Deployment, Notice, ToContract, ToNetwork, ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{
    Refusal, Row, Trace,
    data::{DataOptions, DataReport, PodOptions},
    fabric::{FabricRequestMessage, FabricResponseMessage},
    story::Action,
    workload::{LogLine, Status},
};

pub use manager_messages::{EngineState, Keep, OutsideUse};

/// An input of the Virtual Fabric Manager.
#[derive(Debug, Clone)]
pub enum Input {
    /// A message from another manager of this node.
    Manager(ToVfabric),
    /// REAR is about to end an allocation, whose workers should hand over their results first.
    Vacate {
        /// The allocation.
        allocation: AllocationId,
        /// The notice that the allocation's borrower has been given; `None` if this node is being drained.
        notice: Option<Notice>,
    },
    // -- from the operator ------------------------------------------------------------------------------
    /// The operator requests lines of a replica's log.
    Logs {
        /// Where to send the response.
        ticket: Ticket,
        /// The replica's request.
        request: RequestId,
        /// The number of the first line to return.
        from: u64,
        /// How long to wait for a line if there is none yet.
        wait: Span,
    },
    // -- from the runtime and the local ports -----------------------------------------------------------
    /// An event of the runtime.
    Runtime(RuntimeEvent),
    /// A replica's port is reachable on this machine.
    Exposed {
        /// The replica's request.
        request: RequestId,
        /// The port's name.
        port: String,
        /// The URL at which the port can be reached on this machine.
        url: String,
    },
}

/// An effect that the Virtual Fabric Manager asks for.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Sends a message to Network.
    Network(ToNetwork),
    /// Sends a message to Contract.
    Contract(ToContract),
    /// Sends a message to REAR.
    Rear(ToRear),
    /// Tells REAR that the workers of an allocation have stopped, or that their time is over.
    Vacated {
        /// The allocation.
        allocation: AllocationId,
    },
    /// Sends a message to the orchestrator.
    Orchestrator(ToOrchestrator),
    // -- to the remote party, through Network -----------------------------------------------------------
    /// Sends a request to the remote party of a contract.
    Send {
        /// The number of the request.
        id: u64,
        contract: ContractId,
        /// The request.
        message: Box<FabricRequestMessage>,
        /// Timeout for the response.
        deadline: Span,
        /// The story that the request belongs to.
        trace: Trace,
    },
    /// Responds to the remote party.
    Reply {
        /// The ticket of the request.
        ticket: Ticket,
        /// The response; the agent adds the steps.
        response: Box<FabricResponseMessage>,
    },
    /// Tells REAR and Contract that the peering is complete.
    Peered {
        allocation: AllocationId,
        contract: ContractId,
        /// As a borrower: how the provider treats data.
        data: Option<DataTerms>,
        /// The story that the peering belongs to.
        trace: Trace,
    },
    // -- to the runtime ---------------------------------------------------------------------------------
    /// A command for the runtime.
    Runtime(RuntimeCommand),
    // -- to the local ports -----------------------------------------------------------------------------
    /// Makes a replica's port reachable on this machine.
    Expose {
        /// The replica's request.
        request: RequestId,
        /// Where the replica runs.
        target: Target,
        /// The port's name.
        name: String,
        /// The port's number.
        port: u16,
    },
    /// Closes the local ports of a replica.
    Unexpose {
        /// The replica's request.
        request: RequestId,
    },
    // -- to the operator, and for the record ------------------------------------------------------------
    /// Returns lines of a replica's log to the operator, or the reason for the failure.
    Respond {
        /// The ticket of the operator's request.
        ticket: Ticket,
        /// The lines, and the number of the next line to request.
        result: Result<(Vec<LogLine>, u64), Refusal>,
    },
    /// Stores a row.
    Keep(Row),
    /// Records a completed step of a story.
    StepDone(Trace, Action),
}

/// An event of the runtime, which runs the instances of this node.
#[derive(Debug, Clone)]
pub enum RuntimeEvent {
    /// The runtime reports the status of an instance.
    Status { instance: Instance, status: Status },
    /// An instance could not start, because its component is missing.
    Missing {
        instance: Instance,
        /// The digest of the component.
        digest: Digest,
    },
    /// An instance has been removed, and has released all its resources.
    Gone {
        instance: Instance,
        /// The data that stays; `None` if there is none.
        data: Option<DataReport>,
    },
    /// A worker that was told to start no tasks ([`RuntimeCommand::Hold`]) has no running task, and its borrower has
    /// fetched the results or is away.
    Held { instance: Instance },
    /// The end of the log of a stopped instance; it precedes `Gone`.
    LastLines { instance: Instance, lines: Vec<LogLine> },
    /// The runtime reports the data of an instance: before a status, and from time to time.
    Data { instance: Instance, report: DataReport },
    /// The runtime has persistent data of these instances. It reports them after `Sweep`.
    Stored { instances: Vec<Instance> },
    /// A stream to the volumes of an instance is about to open.
    VolumesOpened { instance: Instance, may_write: bool },
    /// A stream to the volumes of an instance has ended, or has failed to open.
    VolumesClosed { instance: Instance },
    /// Lines of an instance's log.
    LogsRead {
        /// The number of the inquiry.
        inquiry: u64,
        lines: Vec<LogLine>,
        /// The number of the next line to request.
        next: u64,
    },
    /// The disk of the container engine has fallen below its floor, or has room again. The agent passes this to REAR.
    EngineDisk { has_room: bool },
    /// The state of the container engine has changed. The agent passes this to REAR.
    Engine(EngineState),
    /// A measurement of the programs outside Tombolo. The agent passes this to REAR.
    OutsideUse(Box<OutsideUse>),
    /// The cluster has preempted a pod of this allocation. The agent passes this to REAR.
    Preempted { allocation: AllocationId },
    /// The cluster has had no room for this allocation for too long. The agent passes this to REAR.
    NoRoom { allocation: AllocationId },
}

/// A command for the runtime.
#[derive(Debug, Clone)]
pub enum RuntimeCommand {
    /// Starts an instance; the workload names its component.
    Start {
        instance: Instance,
        /// The workload to run.
        workload: Box<Deployment>,
        /// Limit for all instances of the allocation together.
        within: Resources,
        /// Whether it runs for another domain, which must not learn this node's identity.
        abroad: bool,
        options: Box<PodOptions>,
    },
    /// Restores the network of a borrower's workload whose containers have outlived the previous run of this node, so
    /// that the workload can save its work. A `Stop` follows.
    Reconnect { instance: Instance, workload: Box<Deployment>, options: Box<PodOptions> },
    /// Changes the options of an instance, which keeps running.
    Adjust { instance: Instance, options: DataOptions },
    /// Keeps a worker from starting tasks, until it is resumed or stopped.
    Hold {
        instance: Instance,
        /// The key that the worker expects.
        key: Key,
        /// The time that its task gets to exit if the worker is stopped.
        grace: Span,
    },
    /// Lets a held worker start tasks again.
    Resume { instance: Instance },
    /// Gives a borrower's workload the normal priority in place of its low one, so that it can save its work in time.
    RestorePriority { instance: Instance },
    /// Stops an instance: asks it to end, and kills it after the grace period.
    Stop {
        instance: Instance,
        /// The grace period.
        grace: Span,
        /// The parts of the instance that stay, or the reason for deleting its data.
        keep: Keep,
    },
    /// Reads lines of an instance's log.
    ReadLogs {
        /// The number of the inquiry.
        inquiry: u64,
        instance: Instance,
        /// The number of the first line to read.
        from: u64,
        /// How long to wait for a line if there is none yet.
        wait: Span,
    },
    /// After a restart: stops all instances except these. Their persistent data stays.
    Sweep {
        /// The instances to keep.
        keep: Vec<Instance>,
    },
}

/// A workload that runs on this node, identified by its allocation and its name there.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct Instance {
    pub allocation: AllocationId,
    /// The replica's name.
    pub workload: String,
}

impl std::fmt::Display for Instance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.allocation, self.workload)
    }
}

/// The target of a local port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// An instance on this node.
    Here(Instance),
    /// A replica at the remote party of a contract.
    There {
        contract: ContractId,
        /// The replica's name.
        workload: String,
    },
}

impl Instance {
    /// Parses the name of an instance, as it is printed.
    pub fn parse(name: &str) -> Option<Self> {
        let (allocation, workload) = name.split_once('/')?;
        Some(Self { allocation: allocation.parse().ok()?, workload: workload.to_owned() })
    }
}
