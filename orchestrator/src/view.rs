//! Views of intents for tables, the API and the demo.

mod standing;

use std::fmt;

use kernel::{ContractId, IntentId, NodeId, RequestId, Resources, Span, Time};
use rear_proto::{
    Action, Code, Selector, StepManager,
    local::Placement,
    price::{Currency, Money, Rate},
    user::UserName,
    workload::{Cause, LogLine},
};
use serde::{Deserialize, Serialize};

pub use self::standing::{Change, Condition, Event, Standing};
use crate::intent::{Calendar, Out, Schedule};

/// Progress of an intent, which is the progress of its slowest replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Phase {
    /// Accepted; looking for capacity on this node.
    Pending,
    /// Looking for capacity on other nodes.
    Discovering,
    /// Capacity was found; negotiating the contract.
    Reserving,
    /// The contract is signed; setting up the peering.
    Peering,
    /// Capacity is ready; starting the workloads.
    Deploying,
    /// All replicas run; some may have succeeded already.
    Running,
    /// The intent could not run; everything was released.
    Failed,
    /// The intent was deleted.
    Deleted,
    /// All replicas succeeded; everything was released, and nothing runs again.
    Succeeded,
}

impl Phase {
    /// Returns whether an intent in this phase neither runs nor will run.
    pub const fn has_ended(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Deleted)
    }

    /// Returns the phase's name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Discovering => "Discovering",
            Self::Reserving => "Reserving",
            Self::Peering => "Peering",
            Self::Deploying => "Deploying",
            Self::Running => "Running",
            Self::Failed => "Failed",
            Self::Deleted => "Deleted",
            Self::Succeeded => "Succeeded",
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The cause for which an intent lacks a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// No provider has accepted the intent.
    Refused(Code),
    /// The intent has lost the place that it had.
    Lost,
}

/// View of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IntentView {
    /// Id of the intent.
    pub id: IntentId,
    /// Name given by the user.
    pub name: String,
    /// The user who submitted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// Current phase.
    pub phase: Phase,
    /// Reason for the phase, if it needs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The cause behind `reason`, if the intent lacks a place; not known after a restart.
    #[serde(skip)]
    pub obstacle: Option<Obstacle>,
    /// The intent's condition and its most urgent problem.
    #[serde(skip)]
    pub standing: Standing,
    /// The intent's schedules, while it is live.
    #[serde(skip)]
    pub schedules: Vec<Timetable>,
    /// Number of the intent's story: 0 if everything runs here, 1 if another node of the domain offered capacity, 2 if
    /// a supernode of the domain was asked, 3 if the capacity is in another domain, 4 if a catalogue led to it.
    pub story: u8,
    /// When it arrived at this node.
    pub arrived: Time,
    /// The replicas.
    pub workloads: Vec<WorkloadView>,
    /// The addresses of the workloads' ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<AddressView>,
    /// When each phase ended.
    pub times: Times,
    /// Steps taken for the intent, by time.
    pub steps: Vec<StepView>,
    /// The data that providers keep of ended, removed and deleted replicas.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<KeptData>,
    /// The earliest time at which a provider deletes data that its owner still wants.
    #[serde(skip)]
    pub data_expiry: Option<Time>,
    /// The services and schedules that its user has stopped.
    #[serde(skip)]
    pub stopped: Vec<String>,
    /// Whether some of the stopped services may still be shutting down.
    #[serde(skip)]
    pub is_stopping: bool,
    /// Whether its user has deleted it, and its replicas may still be running.
    #[serde(skip)]
    pub is_deleting: bool,
    /// Whether its volumes are being copied for a change.
    #[serde(skip)]
    pub is_moving: bool,
    /// Why its latest move has failed.
    #[serde(skip)]
    pub move_failure: Option<String>,
    /// The domains in its `where`.
    #[serde(skip)]
    pub domains: Vec<String>,
    /// The counts of its tasks, if it has some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks: Option<TasksView>,
    /// The intent's position in the queue. The position also changes when other intents do, so the manager leaves this
    /// empty, and the reader of [`Changes`](crate::Changes) sets it.
    #[serde(skip)]
    pub position: Option<Position>,
}

/// The position of a waiting intent in the queue of its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Position {
    /// The position, from 1.
    pub number: u32,
    /// When the intent will start if its queue keeps its pace; `None` until two intents of that queue have started.
    pub starts: Option<Time>,
}

/// The counts of a job's tasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TasksView {
    /// Each price other than zero that a provider has charged for a slot.
    pub prices: Vec<(NodeId, Rate)>,
    /// The estimated cost in each currency, up to the last time that a contract began or ended.
    pub cost: Vec<(Currency, Money)>,
    /// The number of all tasks.
    pub count: u32,
    pub is_sweep: bool,
    /// The number of tasks that have succeeded.
    pub succeeded: u32,
    /// The number of tasks that have failed for good.
    pub failed: u32,
    /// What each task gets.
    pub resources: Resources,
    /// How many tasks share a contract, and its GPU.
    pub tasks_per_place: u16,
    /// Whether the user has left the cores or the memory to Tombolo.
    pub has_default_share: bool,
    /// How often providers have interrupted tasks.
    pub interruptions: u32,
    /// The tasks that are running.
    pub running: Vec<RunningTask>,
    /// The first few tasks that have failed.
    pub failures: Vec<FailedTask>,
    /// Why all the failed tasks have failed, in one line.
    #[serde(default)]
    pub failure_summary: Option<String>,
    /// The time until the end, at the present pace.
    pub remaining: Option<Span>,
    /// Whether no task runs or will run, without a retry.
    pub has_ended: bool,
    /// Whether the job has ended early because its user stopped it.
    pub is_stopped: bool,
    /// The bytes of its results and checkpoints on this node's disk.
    #[serde(default)]
    pub results_size: u64,
    /// Whether the job has ended, and its results have yet to be fetched.
    #[serde(default)]
    pub is_unfetched: bool,
    /// Whether the job has ended with results that are still at a provider.
    #[serde(default)]
    pub has_uncollected_results: bool,
    /// The parts of the working folder that come back.
    pub out: Vec<Out>,
    /// The library reference of the job's input.
    pub input: Option<String>,
    /// Where the user took the input from, if it has several sources.
    pub sources: Vec<String>,
    /// The jobs that must succeed before it starts.
    #[serde(default)]
    pub after: Vec<IntentId>,
    /// Whether it is waiting for them.
    pub is_waiting: bool,
    /// The name of a later job that waits for its results.
    #[serde(default)]
    pub awaited_by: Option<String>,
    /// Why it can't start until its user retries an earlier job.
    #[serde(default)]
    pub blocked: Option<String>,
    /// Whether the job runs a copy of one of the user's local images.
    pub has_imported_image: bool,
    pub has_local_folder: bool,
    pub is_shell: bool,
    /// The references of its container images.
    pub images: Vec<String>,
    /// Whether other nodes may get its registry logins.
    pub shares_logins: bool,
    /// Whether its tasks share a container whose folders should be reset between them.
    pub resets_folder: bool,
}

/// A task that runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningTask {
    /// Its number.
    pub task: u32,
    /// The replica that runs it.
    pub workload: String,
    /// Its provider.
    pub node: NodeId,
}

/// A task that has failed permanently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedTask {
    /// Its number.
    pub task: u32,
    /// The cause of its last failure.
    pub cause: Cause,
    /// Whether the task had succeeded, but its stored result is gone.
    pub is_result_lost: bool,
}

impl IntentView {
    pub fn full_name(&self) -> String {
        crate::intent::full_name(&self.name, self.user)
    }

    /// Returns the code of the refusal for which the intent lacks a place.
    pub const fn refusal(&self) -> Option<Code> {
        match self.obstacle {
            Some(Obstacle::Refused(code)) => Some(code.in_api()),
            Some(Obstacle::Lost) | None => None,
        }
    }
}

/// Data of a replica that its provider keeps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptData {
    /// Name of the replica.
    pub workload: String,
    /// The provider.
    pub node: NodeId,
    /// When the provider removes the data.
    pub until: Time,
    /// Whether the data only becomes overdue at that time, and stays until somebody deletes it.
    #[serde(default, rename = "becomesOverdue", skip_serializing_if = "std::ops::Not::not")]
    pub becomes_overdue: bool,
}

/// Why data may be lost without its owner's command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataRisk {
    /// The time for which the provider has promised to keep the data is over.
    Overdue,
    /// The provider keeps no data once a contract has ended.
    NotKept,
}

/// View of a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadView {
    /// Name of the replica.
    pub name: String,
    /// Name of its workload in the intent.
    #[serde(skip)]
    pub component: String,
    /// The replica's condition and its problem.
    #[serde(skip)]
    pub standing: Standing,
    /// Node on which it runs, once known.
    pub node: Option<NodeId>,
    /// Status, as one word.
    pub status: String,
    /// Reason for the status, if the provider gives one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Cause of a failure or a restart, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// Contract under which it runs on another node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contract: Option<ContractId>,
    /// Price of the contract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Rate>,
    /// Addresses of its ports.
    pub endpoints: Vec<Endpoint>,
    /// Set while its provider does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<Silence>,
    /// Sentences about the terms on which it runs.
    #[serde(skip)]
    pub notes: Vec<String>,
    /// What its provider warns about.
    #[serde(skip)]
    pub warnings: Vec<String>,
    /// Set if it has volumes, or an account of its own, even while it has no place.
    #[serde(skip)]
    pub volumes: Option<StoredVolumes>,
}

/// Where the volumes of a replica are, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredVolumes {
    /// The provider.
    pub node: NodeId,
    /// When the provider may delete them, unless it is reached first. `None` if it keeps them until it is told otherwise, or
    /// has confirmed the replica's present contract since this node started.
    pub deletable_after: Option<Time>,
}

/// A provider that does not respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// The provider.
    pub node: NodeId,
    /// Since when the provider has not responded.
    pub since: Time,
    /// When the replica will look for another place; `None` if it stays.
    pub until: Option<Time>,
}

/// Returns the host name under which browsers of this machine open a replica's pages.
pub fn page_host(full_name: &str, replica: &str) -> String {
    format!("{replica}.{}.localhost", full_name.replace('@', "."))
}

/// The capacity that a replica needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Need {
    /// Name of the replica.
    pub replica: String,
    /// The conditions that other nodes receive, without the price.
    pub selector: Selector,
    /// The highest price.
    pub ceiling: Option<Rate>,
    /// An image that restricts the replica to this node.
    pub local_build: Option<crate::intent::LocalBuild>,
    /// What the replica waits for, if capacity elsewhere wouldn't help.
    pub tie: Option<Tie>,
}

/// What keeps a waiting replica from starting at another provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tie {
    /// The given node has the replica's data.
    Data(NodeId),
    /// The given node has preempted the replica, and has the files of its container. The replica has no volumes.
    Files(NodeId),
    /// The given node may have the replica's result, and the replica must not run twice.
    Result(NodeId),
    /// The replica's provider no longer has its data.
    MissingData,
}

/// The times of a schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timetable {
    /// Name of the schedule.
    pub name: String,
    /// A cron expression.
    pub times: String,
    /// The time zone of `times`. The default is UTC.
    pub time_zone: Option<String>,
    /// Whether it starts no runs for now.
    pub suspended: bool,
}

impl Timetable {
    pub(crate) fn of(Schedule { name, times, time_zone, suspended, .. }: &Schedule) -> Self {
        Self { name: name.clone(), times: times.clone(), time_zone: time_zone.clone(), suspended: *suspended }
    }

    /// Returns when the next run is due.
    pub fn next_run(&self, now: Time) -> Option<Time> {
        if self.suspended {
            return None;
        }
        let calendar = Calendar::new(&self.times, self.time_zone.as_deref()).ok()?;
        calendar.next(now)
    }
}

/// A replica whose program runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Running {
    /// Name of the replica.
    pub replica: String,
    /// Its place.
    pub on: Placement,
    /// Its resources.
    pub resources: Resources,
}

/// The log of a replica's present run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Log<'a> {
    /// Name of the replica.
    pub replica: &'a str,
    /// Location of its lines.
    pub place: LogPlace<'a>,
}

/// Location of a log's lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogPlace<'a> {
    /// On the node where the replica of this request runs.
    Live(RequestId),
    /// With the intent, because the replica has ended.
    Kept(&'a [LogLine]),
}

/// The log of a replica over all its runs, whose lines are numbered consecutively.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WholeLog {
    /// Name of the replica.
    pub replica: String,
    /// Name of its workload in the intent.
    pub component: String,
    /// Whether a run of the replica has been stopped, or is being stopped.
    pub has_earlier_run: bool,
    /// The requested lines that this node has.
    pub kept: Vec<LogLine>,
    /// The number after the last line that this node has got.
    pub kept_until: u64,
    pub later: LaterLines,
}

/// Where a log goes on after the lines that this node has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum LaterLines {
    /// Nowhere: the replica has ended or is stopped.
    #[default]
    None,
    /// The replica waits for a place.
    AfterStart,
    /// On the node where the replica of this request runs, or shuts down.
    Live(RequestId, Continuation),
}

/// How the lines of one run continue the log of their replica.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Continuation {
    /// The number that the run's first line has in the whole log.
    pub(crate) first: u64,
    /// The only service that runs, of several that share the replica. Its provider doesn't name it in each line.
    pub(crate) service: Option<String>,
}

impl Continuation {
    /// Returns the number that a line of the run has in the whole log.
    pub const fn number(&self, in_run: u64) -> u64 {
        self.first.saturating_add(in_run)
    }

    /// Returns a line of the run as it appears in the whole log.
    pub fn place(&self, line: &LogLine) -> LogLine {
        let text = match &self.service {
            Some(service) => format!("{service}{}{}", LogLine::SERVICE_SEPARATOR, line.text),
            None => line.text.clone(),
        };
        LogLine { seq: self.number(line.seq), stderr: line.stderr, text }
    }
}

/// The address of a workload's port, for all its replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressView {
    /// Name of the workload.
    pub workload: String,
    /// Name of the port.
    pub name: String,
    /// Address on this machine.
    pub url: String,
}

/// Local address of a port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    /// Name of the port.
    pub name: String,
    /// Address on this machine (`http://127.0.0.1:4711/`).
    pub url: String,
}

/// When each phase of an intent first ended, counted from its arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "TimesForm", into = "TimesForm")]
pub struct Times {
    /// A suitable offer was found for every replica.
    pub discovered: Option<Span>,
    /// Every contract was signed.
    pub reserved: Option<Span>,
    /// Every peering was set up.
    pub peered: Option<Span>,
    /// Everything ran.
    pub running: Option<Span>,
}

/// The names of the phases, in their order.
pub const PHASES: [&str; 4] = ["discover", "reserve", "peer", "deploy"];

impl Times {
    /// Returns the phases that have ended, each with its name, its start and its end. An intent that runs on its own
    /// node has only the last phase.
    pub fn phases(&self) -> impl Iterator<Item = (&'static str, Span, Span)> {
        let ends = [self.discovered, self.reserved, self.peered, self.running];
        let mut phases = Vec::new();
        let mut start = Span::ZERO;
        for (name, end) in PHASES.into_iter().zip(ends) {
            if let Some(end) = end {
                phases.push((name, start, end));
                start = end;
            }
        }
        phases.into_iter()
    }
}

/// JSON form of [`Times`], in milliseconds.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TimesForm {
    discovered_ms: Option<u64>,
    reserved_ms: Option<u64>,
    peered_ms: Option<u64>,
    running_ms: Option<u64>,
}

impl From<TimesForm> for Times {
    fn from(form: TimesForm) -> Self {
        Self {
            discovered: form.discovered_ms.map(Span),
            reserved: form.reserved_ms.map(Span),
            peered: form.peered_ms.map(Span),
            running: form.running_ms.map(Span),
        }
    }
}

impl From<Times> for TimesForm {
    fn from(times: Times) -> Self {
        Self {
            discovered_ms: times.discovered.map(|Span(millis)| millis),
            reserved_ms: times.reserved.map(|Span(millis)| millis),
            peered_ms: times.peered.map(|Span(millis)| millis),
            running_ms: times.running.map(|Span(millis)| millis),
        }
    }
}

/// View of a step in a story.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StepView {
    /// Number in the table of its story, or 0 if no table lists it.
    pub step: u8,
    /// Story that lists the step. This is the intent's story, unless only another story has the step.
    pub story: u8,
    /// Node that did it. Beyond the domain's border, only the letter of its role.
    pub node: String,
    /// Manager that did it.
    pub manager: StepManager,
    /// Milliseconds since the intent arrived.
    pub at_ms: u64,
    /// Replica for which it was done; `None` if for all.
    pub workload: Option<String>,
    /// The step itself.
    pub action: Action,
    /// What the step has sent or received: names with their values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<(String, String)>,
}
