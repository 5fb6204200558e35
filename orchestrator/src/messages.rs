//! Inputs and effects of the orchestrator.

use std::collections::BTreeMap;

use kernel::{ContractId, IntentId, NodeId, Quantity, RequestId, Span, Ticket};
use manager_messages::{ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{
    Refusal, Row, Step, Trace,
    local::Placement,
    story::{Action, StepDetails},
    tasks::{Attempt, Brief, Plan, Progress, TaskEnd},
    workload::LogLine,
};

use crate::{
    intent::Intent,
    volumes::{CopyFailure, CopyOrder, PlaceId},
};

/// Takes the place of a slot's request in [`SlotNews`] about results that have outlasted their slot.
pub const DELIVERY: RequestId = RequestId(u64::MAX);

/// Everything that can happen to the orchestrator.
#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "only a few exist at a time, and never in a collection")]
pub enum Input {
    /// A message from another manager of this node.
    Manager(ToOrchestrator),
    /// A user submits an intent; its components are in the module cache already.
    Submit {
        /// Identifies the caller that waits for the response.
        ticket: Ticket,
        /// Id of the new intent.
        id: IntentId,
        /// The intent to run.
        intent: Intent,
        /// Contract that the user made by hand and wants the intent to run on.
        contract: Option<ContractId>,
    },
    /// A user changes a live intent.
    Update {
        /// Identifies the caller that waits for the response.
        ticket: Ticket,
        /// Intent to change.
        id: IntentId,
        /// The new intent.
        intent: Intent,
    },
    /// A user deletes an intent.
    Delete {
        /// Identifies the caller that waits for the response.
        ticket: Ticket,
        /// Intent to delete.
        id: IntentId,
        /// Whether providers delete the intent's data at once, instead of keeping it for a while.
        deletes_data: bool,
    },
    /// A user gives up the data for which replicas of an intent wait, or that providers keep after its end.
    DeleteData {
        /// Identifies the caller that waits for the response.
        ticket: Ticket,
        /// The intent.
        id: IntentId,
    },
    /// A user starts a deleted or failed intent again, with the data that providers keep.
    Restore {
        /// Identifies the caller that waits for the response.
        ticket: Ticket,
        /// The intent.
        id: IntentId,
    },
    /// A user gives a command for an intent, or an executor reports on it.
    Control {
        /// Identifies the caller that waits for the response.
        ticket: Ticket,
        /// The intent.
        id: IntentId,
        /// The command or the report.
        control: Control,
    },
    /// The daemon has measured the results on this node's disk.
    ResultSizes(ResultSizes),
    /// Capacity may have become available: a peer can be reached, or offers have arrived.
    CapacityMayBeAvailable,
    /// A replica's port can't be opened on this machine yet; the daemon retries until it succeeds.
    NotExposed {
        /// Request of the replica.
        request: RequestId,
        /// Name of the port.
        port: String,
        /// Reason, for the user.
        why: String,
    },
    /// This node has got the account at a used service from its seller.
    AccountOpened {
        /// Request of the service.
        request: RequestId,
        /// The ports of the service.
        ports: Vec<u16>,
    },
    /// The seller of a used service has not sent the account.
    AccountFailed {
        /// Request of the service.
        request: RequestId,
    },
    /// A manager reports what a recorded step has carried.
    StepDetails(StepDetails),
    /// A manager recorded a step of one of this node's stories.
    Recorded {
        /// Story of the step.
        trace: Trace,
        /// The step; `at` counts from the start of the story.
        step: Step,
    },
}

/// Everything the orchestrator can ask for.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Sends a message to REAR.
    Rear(ToRear),
    /// Sends a message to the Virtual Fabric.
    Vfabric(ToVfabric),
    /// Gets the account at a used service from its seller.
    FetchAccount(AccountRequest),
    /// Gives an order to the executor of jobs.
    Job(JobOrder),
    /// Gives an order to the executor that copies volumes.
    Copy(CopyOrder),
    /// Responds to the user.
    Respond {
        /// Identifies the caller that waits.
        ticket: Ticket,
        /// Id of the intent, or the refusal.
        result: Result<IntentId, Refusal>,
    },
    /// Tells watchers that an intent has changed.
    Changed {
        /// The changed intent.
        intent: IntentId,
    },
    /// Writes a row to disk.
    Keep(Row),
    /// Records a step that the orchestrator has just done.
    StepDone(Trace, Action),
}

/// What the results of jobs take on this node's disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResultSizes {
    /// The bytes that further results may take on that disk.
    pub free: u64,
    /// The bytes of each job whose results may have changed.
    pub jobs: Vec<(IntentId, u64)>,
}

/// A request for the account at a used service.
#[derive(Debug, Clone)]
pub struct AccountRequest {
    /// Request of the service.
    pub request: RequestId,
    /// The place of the service.
    pub on: Placement,
    /// The name of the service in the intent.
    pub workload: String,
    /// Timeout for the account.
    pub deadline: Span,
}

/// An input about the replicas, the tasks or the volumes of an intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Control {
    User(UserCommand),
    Executor(ExecutorReport),
}

impl From<UserCommand> for Control {
    fn from(command: UserCommand) -> Self {
        Self::User(command)
    }
}

impl From<ExecutorReport> for Control {
    fn from(report: ExecutorReport) -> Self {
        Self::Executor(report)
    }
}

/// What a user can tell an intent to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UserCommand {
    /// Stop the running replicas, and start them again in their places: all, or those of the named workload or replica.
    Restart(Option<String>),
    /// Change the intent. Replicas that wait for their data, or can't take their image's volume along, start empty.
    UpdateDeletingData(Box<Intent>),
    /// Stop the job; its results stay.
    StopTasks,
    /// Note that the user has fetched all results of the ended job, so that they may expire.
    NoteFetched,
    /// Run the failed tasks again, and those that a stopped job has left.
    RetryTasks(Box<Repair>),
    /// Set the numbers of replicas of these workloads.
    Scale(BTreeMap<String, u16>),
    /// Stop these services and schedules, or all of them. Their data and addresses stay.
    Stop(Vec<String>),
    /// Start these stopped services and the services that they depend on, or all stopped services.
    Start(Vec<String>),
    /// Move the intent, with its volumes, to the domain with this name.
    Move(String),
    /// Submit a new intent, which starts once its volumes have been restored from this backup.
    SubmitFromBackup(Box<Intent>, crate::volumes::BackupContents),
    /// Change the size of a volume, until a submission changes it.
    ResizeVolume { place: PlaceId, key: String, size: u64 },
}

/// What the daemon has found out or done for an intent, or needs for its work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecutorReport {
    /// Note the images that this machine has pulled since this version of the intent was submitted.
    LearnImages(Box<Intent>),
    /// Note that the stored results of these tasks are gone. A running job repeats the tasks. In any other job, they
    /// count as failed.
    LoseResults(Vec<u32>),
    /// Note that the notification about the job's [end](crate::job_ends::JobEnd) at this time is stored.
    Announced(kernel::Time),
    /// Take the outcome of [`JobOrder::Gather`] for the input `original`.
    Gathered { original: Option<String>, result: Result<Gathered, String> },
    /// Take news of workers, from the executor of jobs. The response confirms that their results count.
    Workers(Vec<(RequestId, SlotNews)>),
    /// Take the state of all providers, to explain why this job and those behind it in the queue are waiting.
    Survey(std::sync::Arc<[crate::survey::Provider]>),
    /// Note the bytes that an [attempt](crate::volumes::CopyAttempt) to copy volumes has done, and their total.
    Copying { attempt: u64, bytes: (u64, u64) },
    /// Take the result of an attempt to copy volumes.
    Copied { attempt: u64, result: Result<(), CopyFailure> },
    /// Note that the provider of this request is still receiving the replica's files.
    SendingFiles(RequestId),
    /// Note that a volume has been deleted at its provider.
    ForgetVolume { place: PlaceId, key: String },
    /// Note that the owner has fetched the files of a volume that stands for one of her folders.
    VolumeFetched { place: PlaceId, key: String },
    /// Note the bytes in all volumes of a place, by their keys.
    VolumeUse { place: PlaceId, used: BTreeMap<String, u64> },
    /// Get access to the volumes in a place, under a number that the caller chooses.
    OpenData { access: u64, place: PlaceId, writes: bool },
    /// End an access, even one that has failed.
    CloseData { access: u64 },
    /// Take the daemon's report about the address of a workload with several replicas.
    Address {
        /// Name of the workload.
        workload: String,
        /// Name of the port.
        port: String,
        /// Its URL, or the reason why it can't be opened yet; the daemon retries until it succeeds.
        opened: Result<String, String>,
    },
}

/// The input of a job, with the results of its earlier jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gathered {
    /// Its library reference.
    pub input: Option<String>,
    /// The bytes of the results.
    pub size: u64,
}

/// Changes to a job for the tasks that a retry runs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Repair {
    /// The library reference of a new input, with the same values of the tasks.
    pub input: Option<String>,
    /// The Git commit of the new input.
    pub commit: Option<String>,
    /// The cores of each task.
    pub cpu: Option<Quantity>,
    /// The memory of each task.
    pub memory: Option<Quantity>,
    /// The GPUs of each task.
    pub gpu: Option<Quantity>,
    /// With new GPUs: the providers, whose offers decide the cores and the memory that the user hasn't chosen.
    pub providers: Vec<crate::survey::Provider>,
    /// The time limit of each task.
    pub time: Option<Span>,
    /// The storage of each slot, including the input.
    pub storage: Option<Quantity>,
    /// Whether the tasks continue in their working folders from now on.
    pub resumes: bool,
    /// A bundle with new registry logins, and whether other nodes may get them.
    pub logins: Option<(kernel::Digest, bool)>,
}

/// The state of the transfers between this node and a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Transfer {
    /// Nothing holds the transfers up. Long transfers report this at intervals.
    #[default]
    Advances,
    /// No data has arrived for a while.
    Stalls,
    /// This node's disk is too full.
    LacksSpace,
}

/// News of the worker in a slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SlotNews {
    /// The daemon has connected to the worker.
    Connected {
        /// The number of the connection, for the plans that answer this report.
        connection: u64,
        /// The tasks that the worker is running or has finished.
        progress: Progress,
    },
    /// The worker has begun or finished tasks.
    Progress(Progress),
    /// The result of an attempt is on this node's disk.
    Ended(TaskEnd),
    /// An attempt was interrupted, and its output, files and checkpoint are on this node's disk.
    Interrupted(Attempt),
    /// Like `Interrupted`, but because the provider's machine ran out of memory.
    MemoryShortage(Attempt),
    /// The provider is stopping the worker, which will therefore never start the rest of its plan.
    Leaving,
    /// The state of the worker's transfers.
    Transfer(Transfer),
    /// A checkpoint of this task is on this node's disk.
    Checkpoint(u32),
    /// The connection has ended; the daemon tries again.
    Disconnected,
}

/// An order for work in the background, whose results return as an [`ExecutorReport`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    Job(JobOrder),
    Copy(CopyOrder),
}

/// An order for the executor of jobs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobOrder {
    /// Stay connected to a worker, and store its results.
    Serve {
        /// The job.
        intent: IntentId,
        /// The request of the slot.
        request: RequestId,
        /// The worker.
        worker: WorkerPlace,
        /// The settings for the worker.
        brief: Box<Brief>,
    },
    /// Send a plan to a worker, unless the daemon has reconnected to the worker since the plan was made.
    Give {
        /// The request of the slot.
        request: RequestId,
        /// The number of the connection.
        connection: u64,
        /// The plan.
        plan: Plan,
        /// Whether a running task that the plan lacks is interrupted, instead of being killed.
        interrupts: bool,
    },
    /// Disconnect from a worker.
    Leave {
        /// The request of the slot.
        request: RequestId,
    },
    /// Store the end of a task's attempt that no worker has reported.
    Record {
        /// The job.
        intent: IntentId,
        /// How the attempt has ended.
        end: TaskEnd,
        /// The provider, if the task has one.
        node: Option<NodeId>,
        /// The output of the task.
        lines: Vec<LogLine>,
        /// Whether the task was interrupted, so that the same attempt may run again.
        is_interrupted: bool,
    },
    /// Make a new input for a job, which also has the results of earlier jobs.
    Gather {
        /// The job.
        intent: IntentId,
        /// The library reference of its own input.
        input: Option<String>,
        /// The earlier jobs. The files of each replace those of the input, and of the jobs before it.
        jobs: Vec<IntentId>,
    },
    /// Remove the results of a job.
    Forget {
        /// The job.
        intent: IntentId,
    },
}

/// The place of a worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerPlace {
    /// Its allocation or contract.
    pub on: Placement,
    /// The name of its replica.
    pub workload: String,
    /// Its provider.
    pub node: NodeId,
}
