//! One replica of an intent: its pending request, its place, and its status.

use std::collections::BTreeMap;

use kernel::{ClockCorrection, ContractId, FlavourId, Key, NodeId, Rebase, RequestId, Span, Time};
use manager_messages::{ClusterId, DataPlace, Deployment, Outlook, RemoteData};
use rear_proto::{
    Action, Refusal,
    burst::ContainerSet,
    data::StopOrder,
    lending::NoticeCause,
    local::Placement,
    price::Rate,
    workload::{Cause, Reason, Status},
};
use serde::{Deserialize, Serialize};

use super::exit::ReplicaExit;
use crate::{
    batch::slot::Slot,
    intent::{Kind, Policy},
    view::{Endpoint, Phase, Silence, Standing, StoredVolumes, WorkloadView},
};

/// Placeholder for the place of data that an earlier version didn't store. It is replaced once REAR names the place.
pub(super) const UNKNOWN_PLACE: DataPlace =
    DataPlace::Remote(RemoteData { origin: FlavourId([0; 16]), channel: Key([0; 16]) });

/// Number of times that a replica asks its previous provider again for the result of a job. The pauses add up to a
/// minute, in which a machine that has just woken up finds its network.
pub(crate) const RESULT_RETRIES: u8 = 8;

/// Number of times that a slot asks again for its results after its provider has ended the contract. The retries ask
/// for less capacity than the first search.
pub(crate) const SLOT_RETRIES: u8 = 3;

/// One instance of a workload, of a used service or of bought capacity.
#[derive(Debug)]
pub(crate) struct Replica {
    /// The workload, under the replica's own name.
    pub(super) workload: Deployment,
    /// Name of the workload in the intent.
    pub(super) component: String,
    /// The replica's number among the replicas of that workload, from 1.
    pub(super) number: u16,
    /// Whether that workload has further replicas.
    pub(super) has_siblings: bool,
    pub(super) policy: Policy,
    /// The longest grace period that the replica's latest provider grants; `None` until it has stated its terms.
    pub(super) longest_grace: Option<Span>,
    /// Whether the provider should look for newer images at the replica's next start.
    pub(super) renews_images: bool,
    /// Number of searches in a row that have not found the replica's data.
    pub(super) searches: u32,
    /// Whether the intent defines the workload as a pod. A pod ends independently of the other replicas.
    pub(super) is_pod: bool,
    /// Identifies the replica across restarts.
    pub(super) origin: Key,
    /// Number of the latest attempt to find a place, from 0.
    pub(super) attempt: u32,
    /// Number of consecutive times that the replica lost its place or found none.
    pub(super) losses: u32,
    pub(super) state: State,
    /// Whether a provider refused the replica because this node had too many orders there at once. The replica then
    /// waits until the intent's other replicas have their places.
    pub(super) is_queued: bool,
    /// Whether an update has added the replica to an intent that had already run, and the replica has not run yet.
    pub(super) is_trial: bool,
    /// Whether the replica has got a new version under its existing contract, and that version has yet to run steadily.
    pub(super) is_changing: bool,
    /// Whether the replica must start after other workloads, and has never been deployed.
    pub(super) awaits_others: bool,
    /// The local ports on which the replica's ports were last reachable, by name.
    pub(super) last_ports: BTreeMap<String, u16>,
    /// When each phase of the latest attempt ended, counted from the intent's arrival.
    pub(super) phase_times: PhaseTimes,
    /// How the replica ended. A replica that has ended doesn't run again by itself.
    pub(super) exit: Option<ReplicaExit>,
    /// Set while the replica's provider does not respond.
    pub(super) silence: Option<Silence>,
    /// The replica's data at its provider. Set when the replica gets a place.
    pub(super) data: Option<ReplicaData>,
    /// How many more times the replica may ask its provider in vain for a job's result, before it runs again elsewhere.
    pub(super) result_retries: u8,
    /// Number of providers in a row that could not prepare the replica.
    pub(super) unprepared: u32,
    pub(super) failures: Failures,
    pub(super) course: Course,
    /// Set if the replica runs the tasks of a job.
    pub(super) slot: Option<Slot>,
}

kernel::rebase!(Replica: state, silence, data, slot, course);
kernel::rebase!(Course: evicted_at);

/// The failures that count towards a replica's `retries`, at all its providers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Failures {
    pub(super) count: u32,
    /// The pause after the latest failure, while that pause lasts. A report with the same pause is a repetition, and
    /// isn't counted again.
    pub(super) pause: Option<Span>,
}

/// Whether a replica has persistent volumes in its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Volumes {
    /// No volumes are known.
    None,
    /// The replica declares volumes, and may have started.
    Likely,
    /// The replica has run with volumes, or its provider has reported some.
    Certain,
}

/// The data of a replica. The fields are stored under their names, so a new field needs `#[serde(default)]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaData {
    /// Where the provider keeps the data.
    pub(crate) place: DataPlace,
    /// The provider, as it is shown to users.
    pub(crate) node: NodeId,
    /// How long the provider keeps the data after the contract ends. Zero if the provider keeps no data, and for
    /// a service whose buyers share one account (see `rear/src/custody.rs`).
    pub(crate) kept_for: Span,
    /// Whether the replica has run there, so that there is data.
    pub(crate) is_written: bool,
    /// When the provider removes the data. Set once the replica has lost its place.
    pub(crate) until: Option<Time>,
    /// Whether the provider no longer has the data.
    pub(crate) is_gone: bool,
    pub(crate) volumes: Volumes,
    /// Whether the provider keeps the data beyond `until` if its owner still wants it.
    pub(crate) becomes_overdue: bool,
    /// Whether the replica has taken the data over from an earlier replica, and has not been deployed since.
    pub(crate) is_claimed: bool,
    /// Whether the provider offers the runtime `compose`, and so knows volumes by their names. This is true of a
    /// container engine, and of a cluster that receives files.
    pub(crate) is_in_engine: bool,
    /// Whether the replica had its image's volumes here before it declared any. This also shows that the provider keeps
    /// volumes that aren't declared, which the checks of an update rely on.
    pub(crate) began_in_image: bool,
    /// Whether the replica was stopped before its provider had reported creating any volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_be_absent: bool,
    /// Whether the provider has reported mounted files that may become volumes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_writable_files: bool,
    /// Whether the provider has taken the machine back, or has given notice of that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_preempted: bool,
    /// The cluster that has the data; `None` for a machine, and in rows that an earlier version stored without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<ClusterId>,
    /// The end of a contract whose provider hasn't responded since this node started. The provider counts `kept_for` from
    /// then, which may be long before this node notices the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) contract_end: Option<Time>,
}

kernel::rebase!(ReplicaData: until, contract_end);

/// When each phase of one attempt ended.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct PhaseTimes {
    pub(crate) discovered: Option<Span>,
    pub(crate) reserved: Option<Span>,
    pub(crate) peered: Option<Span>,
}

/// State of a replica's request and place.
#[derive(Debug)]
pub(crate) enum State {
    /// Has nothing and requests nothing.
    Empty,
    /// Has nothing; looks for a place again at `until`.
    Waiting { until: Time },
    /// REAR looks for capacity on this node.
    LookingUp { request: RequestId },
    /// REAR looks for capacity on other nodes, and has reached `stage`.
    Acquiring { request: RequestId, stage: Stage },
    /// REAR holds a reservation.
    Held { request: RequestId },
    /// REAR purchases the reservation.
    Buying { request: RequestId, stage: Stage },
    /// After a restart: waits for REAR to confirm that the place still exists.
    Reclaiming { request: RequestId, on: Placement },
    /// Has a place, but isn't deployed yet. `fresh` is `false` if the replica has had this place before, as after a
    /// restart of this node.
    Placed { request: RequestId, place: Assignment, fresh: bool },
    /// The workload was deployed there.
    Deployed { request: RequestId, place: Assignment, run: Run },
    /// The workload is being stopped there, to be deployed again with other accounts.
    Restarting { request: RequestId, place: Assignment },
}

/// How far REAR has come with a request.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Stage {
    Discovering,
    Reserving,
    Peering,
}

/// Place of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) on: Placement,
    pub(crate) node: NodeId,
    /// Price, if the place belongs to another node.
    pub(crate) price: Option<Rate>,
    /// The notice period after which the provider may take the place back; `None` if the provider can't.
    pub(crate) notice: Option<Span>,
}

/// State of a deployed workload.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) status: Status,
    /// Why the workload last ended. Cleared once it has run long enough again.
    pub(crate) restart_reason: Option<String>,
    /// How often the workload has failed in this deployment.
    pub(crate) failures: u32,
    /// How often the provider has failed to prepare the workload; `None` once the workload has run.
    pub(crate) preparations: Option<u32>,
    /// How many checks have found the workload unstarted; `None` once it has run.
    pub(crate) start_checks: Option<u64>,
    /// Whether the provider doesn't start the workload because a volume is missing.
    pub(crate) lacks_data: bool,
    /// Whether nothing of the workload had run in this place before, so that all its volumes are new.
    pub(crate) is_first: bool,
    /// Since when the workload has run without a restart.
    pub(crate) since: Option<Time>,
    pub(crate) endpoints: Vec<Endpoint>,
    /// The provider's warnings.
    pub(crate) warnings: Vec<String>,
    /// The ports of a used service, once this node has an account there.
    pub(crate) ports: Option<Vec<u16>>,
}

/// The recent history of a replica, which mostly serves to explain its state to users. It isn't stored.
///
/// A field that includes a request describes that request, and is outdated once the replica has another.
#[derive(Debug, Default)]
pub(crate) struct Course {
    /// The user's limit that has prevented the latest search, if any.
    pub(super) exceeded_limit: Option<String>,
    pub(super) restarts: u32,
    /// The latest cause that has kept the replica from running.
    pub(super) trouble: Option<Trouble>,
    /// The node of the replica's latest place.
    pub(super) node: Option<NodeId>,
    /// Whether the replica has given up the last place that it found, to ask for the data that it had left behind.
    pub(super) has_gone_back: bool,
    /// The request whose provider has stopped responding.
    pub(super) unreachable: Option<RequestId>,
    /// The request whose provider has given notice.
    pub(super) notice: Option<(RequestId, NoticeCause)>,
    /// The same for a job's slot, which is closed instead of moved. This only serves to tell the user.
    pub(super) slot_notice: Option<(RequestId, NoticeCause)>,
    /// Whether the provider has been told that the replica wouldn't use a notice to move.
    pub(super) cannot_move: bool,
    /// The request whose provider has evicted the replica, with the provider's explanation.
    pub(super) eviction: Option<(RequestId, String)>,
    /// When the replica lost its place to an eviction. Cleared when it finds capacity again.
    pub(super) evicted_at: Option<Time>,
    /// Whether the latest search was refused because of an eviction, so that free capacity wouldn't help.
    pub(super) is_barred: bool,
    /// Whether the replica has yet to run again after a preemption.
    pub(super) is_preempted: bool,
    /// The price of the free loan that the replica has lost. Cleared when it has another place.
    pub(super) loan_price: Option<Rate>,
    /// The latest search, if it has found something to wait for.
    pub(super) outlook: Option<(RequestId, Outlook)>,
    /// The latest search that has found a place in a cluster.
    pub(super) cluster: Option<(RequestId, ClusterId)>,
    /// Whether an update has ended the replica's contract, and the replica has yet to get the next contract.
    pub(super) is_returning: bool,
    /// The bytes in the volumes that the replica no longer mounts. They count towards its limit at the provider.
    pub(super) unmounted_bytes: u64,
    /// The position in the stop order that was last sent to the provider.
    pub(super) stop_order: Option<StopOrder>,
    /// The set of burstable containers that was last sent to the provider.
    pub(super) burstable: ContainerSet,
    pub(super) postponed: Option<Box<Postponed>>,
}

/// A change for which a replica has yet to restart.
#[derive(Debug)]
pub(super) struct Postponed {
    pub(super) workload: Deployment,
    /// The name whose address the replica keeps until it restarts.
    pub(super) address_name: Option<String>,
    /// Whether a sibling had been deployed at the last check.
    pub(super) has_seen_sibling: bool,
}

/// A cause that keeps a replica from running.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// The replica's program has ended, or its provider could not start it.
    Ended(Reason),
    /// The replica has found no place.
    Refused(Refusal),
    /// The replica has lost its place, for this reason.
    Lost(String),
    /// The replica's data is out of reach. The text continues a sentence that begins with the replica's name.
    Data(String),
    /// This machine can't open one of the replica's ports. The fields are the port's name and an explanation.
    Port(String, String),
}

impl ReplicaData {
    /// Describes the data of a replica that has just got a place, and has written nothing there yet.
    pub(crate) const fn new(place: DataPlace, node: NodeId, kept_for: Span) -> Self {
        Self {
            place,
            node,
            kept_for,
            is_written: false,
            until: None,
            is_gone: false,
            volumes: Volumes::None,
            becomes_overdue: false,
            is_claimed: false,
            is_in_engine: false,
            began_in_image: false,
            may_be_absent: false,
            has_writable_files: false,
            is_preempted: false,
            cluster: None,
            contract_end: None,
        }
    }

    /// Returns the earliest time at which the promise to keep the data may end, if a contract has ended or is running out.
    pub(super) fn promised_until(&self) -> Option<Time> {
        self.until.into_iter().chain(self.contract_end.map(|end| end + self.kept_for)).min()
    }

    /// Returns whether the provider's promise to keep the data still holds.
    pub(crate) fn is_promised(&self, now: Time) -> bool {
        self.becomes_overdue || self.until.is_some_and(|until| now < until)
    }

    /// Returns whether the promised time is over, and the provider may still have the data.
    pub(super) fn is_overdue(&self, now: Time) -> bool {
        self.becomes_overdue && !self.is_gone && self.until.is_some_and(|until| until <= now)
    }
}

impl Run {
    /// Returns the reason and the pause, if the workload is waiting for a restart because its own program has failed.
    pub(super) fn own_failure(&self) -> Option<(&Reason, Span)> {
        let Status::BackingOff { reason, delay } = &self.status else { return None };
        if matches!(reason.cause, Some(Cause::NotStarted | Cause::NoRoom | Cause::Lost | Cause::Exited(0))) {
            return None;
        }
        Some((reason, *delay))
    }

    pub(super) const fn starting() -> Self {
        Self {
            status: Status::Starting,
            restart_reason: None,
            failures: 0,
            preparations: Some(0),
            start_checks: Some(0),
            lacks_data: false,
            is_first: false,
            since: None,
            endpoints: Vec::new(),
            warnings: Vec::new(),
            ports: None,
        }
    }
}

impl Stage {
    pub(crate) const fn phase(self) -> Phase {
        match self {
            Self::Discovering => Phase::Discovering,
            Self::Reserving => Phase::Reserving,
            Self::Peering => Phase::Peering,
        }
    }
}

impl Course {
    /// Notes that the replica has found capacity.
    pub(super) fn end_search(&mut self) {
        self.is_returning = false;
        self.evicted_at = None;
        self.outlook = None;
        self.trouble.take_if(|trouble| !matches!(trouble, Trouble::Ended(_)));
    }
}

impl Replica {
    /// Returns the request that this replica waits for or depends on.
    pub(crate) const fn request(&self) -> Option<RequestId> {
        match self.state {
            State::Empty | State::Waiting { .. } => None,
            State::LookingUp { request }
            | State::Acquiring { request, .. }
            | State::Held { request }
            | State::Buying { request, .. }
            | State::Reclaiming { request, .. }
            | State::Placed { request, .. }
            | State::Deployed { request, .. }
            | State::Restarting { request, .. } => Some(request),
        }
    }

    /// Returns the replica's allocation or contract, even if REAR has yet to confirm it after a restart.
    pub(crate) fn on(&self) -> Option<Placement> {
        if let State::Reclaiming { on, .. } = self.state { Some(on) } else { self.place().map(|place| place.on) }
    }

    /// Returns the state of the workload; `None` unless it is deployed.
    pub(crate) const fn run(&self) -> Option<&Run> {
        if let State::Deployed { run, .. } = &self.state { Some(run) } else { None }
    }

    /// Returns whether the replica has capacity, a reservation, or an open request that may yield capacity.
    pub(crate) const fn may_get_capacity(&self) -> bool {
        self.request().is_some()
    }

    /// Returns whether the replica runs with all its ports reachable, or has succeeded.
    pub(crate) const fn is_running(&self) -> bool {
        if let Some(exit) = &self.exit {
            return matches!(exit.status, Status::Succeeded);
        }
        let Some(run) = self.run() else { return false };
        match run.status {
            Status::Running if self.is_service() => run.ports.is_some(),
            Status::Running => run.endpoints.len() >= self.workload.ports.len(),
            Status::Succeeded => true,
            Status::Starting | Status::Failed { .. } | Status::BackingOff { .. } | Status::Stopped => false,
        }
    }

    /// Returns the replica's place, once REAR has named it.
    pub(crate) const fn place(&self) -> Option<&Assignment> {
        match &self.state {
            State::Placed { place, .. } | State::Deployed { place, .. } | State::Restarting { place, .. } => {
                Some(place)
            }
            State::Empty
            | State::Waiting { .. }
            | State::LookingUp { .. }
            | State::Acquiring { .. }
            | State::Held { .. }
            | State::Buying { .. }
            | State::Reclaiming { .. } => None,
        }
    }

    /// Returns the replica's phase. `again` says whether it has run before.
    pub(crate) const fn phase(&self, again: bool) -> Phase {
        if let Some(exit) = &self.exit {
            return exit.phase();
        }
        match &self.state {
            State::LookingUp { .. } | State::Empty if !again && self.attempt == 0 => Phase::Pending,
            State::Empty | State::Waiting { .. } | State::LookingUp { .. } => Phase::Discovering,
            State::Acquiring { stage, .. } => stage.phase(),
            State::Buying { stage: Stage::Peering, .. } => Phase::Peering,
            State::Held { .. } | State::Buying { .. } => Phase::Reserving,
            State::Deployed { .. } if self.is_running() => Phase::Running,
            State::Reclaiming { .. } | State::Placed { .. } | State::Deployed { .. } | State::Restarting { .. } => {
                Phase::Deploying
            }
        }
    }

    /// Updates the stage from a step of the latest attempt.
    pub(super) fn update_stage(&mut self, action: Action, at: Span) {
        let reached = match action {
            Action::CandidateFound | Action::ReservationStarted => {
                self.phase_times.discovered.get_or_insert(at);
                Stage::Reserving
            }
            Action::ContractStored => {
                self.phase_times.reserved = Some(at);
                Stage::Peering
            }
            Action::VirtualNodeAllocated | Action::PeeringStarted => Stage::Peering,
            _ => return,
        };
        if let State::Acquiring { stage, .. } | State::Buying { stage, .. } = &mut self.state {
            *stage = reached;
        }
    }

    /// Records when the replica got its place. This also ends the phases whose end wasn't recorded.
    pub(super) fn mark_placed(&mut self, at: Span) {
        self.phase_times.discovered.get_or_insert(at);
        self.phase_times.reserved.get_or_insert(at);
        self.phase_times.peered.get_or_insert(at);
    }

    /// Returns how the replica has ended or, if it hasn't, the status of its deployed workload.
    pub(super) fn latest_status(&self) -> Option<&Status> {
        match &self.exit {
            Some(exit) => Some(&exit.status),
            None => self.run().map(|run| &run.status),
        }
    }

    pub(crate) fn view(&self, standing: Standing, notes: Vec<String>) -> WorkloadView {
        let place = self.place();
        let run = self.run();
        let status = self.latest_status();
        let reason = match status {
            Some(Status::Failed { reason } | Status::BackingOff { reason, .. }) => Some(reason.to_string()),
            Some(Status::Starting | Status::Running | Status::Succeeded | Status::Stopped) | None => None,
        };

        WorkloadView {
            name: self.workload.name.clone(),
            component: self.component.clone(),
            standing,
            node: self.exit.as_ref().and_then(|exit| exit.node).or_else(|| place.map(|place| place.node)),
            status: self.status().to_owned(),
            reason,
            cause: status.and_then(Status::cause),
            contract: self.on().and_then(contract),
            price: place.and_then(|place| place.price),
            endpoints: run.map_or_else(Vec::new, |run| run.endpoints.clone()),
            silence: self.silence,
            volumes: self.own_data().map(|data| StoredVolumes {
                node: data.node,
                deletable_after: if data.becomes_overdue { None } else { data.promised_until() },
            }),
            warnings: run.map_or_else(Vec::new, |run| run.warnings.clone()),
            notes,
        }
    }

    /// Returns the replica's status as one word.
    pub(crate) const fn status(&self) -> &'static str {
        if let Some(exit) = &self.exit {
            return word(&exit.status);
        }
        match &self.state {
            State::Empty => "Gone",
            State::Waiting { .. } => "Waiting",
            State::LookingUp { .. } => "Pending",
            State::Acquiring { stage, .. } => stage.phase().name(),
            State::Held { .. } => "Held",
            State::Buying { stage: Stage::Peering, .. } => "Peering",
            State::Buying { .. } => "Reserving",
            State::Reclaiming { .. } => "Adopting",
            State::Placed { .. } => "Placed",
            State::Restarting { .. } => "Starting",
            State::Deployed { run, .. } => word(&run.status),
        }
    }

    pub(crate) const fn is_slot(&self) -> bool {
        matches!(self.policy.kind, Kind::Tasks)
    }

    /// Returns how the program has ended, if the replica still holds its capacity.
    pub(crate) fn final_status(&self) -> Option<&Status> {
        self.run().map(|run| &run.status).filter(|status| status.is_final())
    }

    pub(crate) fn note_warnings(&mut self, warnings: Vec<String>) {
        if let State::Deployed { run, .. } = &mut self.state {
            run.warnings = warnings;
        }
    }

    /// Returns whether a user means this replica by `name`.
    ///
    /// A replica with siblings also answers to its numbered name, such as `web-1`, even if it has kept an earlier name.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.workload.name == name
            || self.component == name
            || (self.has_siblings && name == format!("{}-{}", self.component, self.number))
    }

    /// Chooses the workload for the replica's next deployment.
    pub(crate) fn assign(&mut self, workload: Deployment) {
        self.workload = workload;
    }
}

impl Rebase for State {
    fn rebase(&mut self, set: &ClockCorrection) {
        match self {
            Self::Waiting { until } => until.rebase(set),
            Self::Deployed { run, .. } => run.since.rebase(set),
            Self::Empty
            | Self::LookingUp { .. }
            | Self::Acquiring { .. }
            | Self::Held { .. }
            | Self::Buying { .. }
            | Self::Reclaiming { .. }
            | Self::Placed { .. }
            | Self::Restarting { .. } => {}
        }
    }
}

/// Returns the JSON name of a status.
const fn word(status: &Status) -> &'static str {
    match status {
        Status::Starting => "Starting",
        Status::Running => "Running",
        Status::Succeeded => "Succeeded",
        Status::Failed { .. } => "Failed",
        Status::BackingOff { .. } => "BackingOff",
        Status::Stopped => "Stopped",
    }
}

/// Returns the contract of a place on another node.
const fn contract(on: Placement) -> Option<ContractId> {
    match on {
        Placement::Remote(contract) => Some(contract),
        Placement::Local(_) => None,
    }
}

/// Read access for the other parts of the intent.
impl Replica {
    pub(crate) fn workload(&self) -> &Deployment {
        &self.workload
    }

    pub(crate) fn component(&self) -> &str {
        &self.component
    }

    pub(crate) fn number(&self) -> u16 {
        self.number
    }

    pub(crate) fn policy(&self) -> Policy {
        self.policy
    }

    pub(crate) fn origin(&self) -> Key {
        self.origin
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    pub(crate) fn last_ports(&self) -> &BTreeMap<String, u16> {
        &self.last_ports
    }

    pub(crate) fn exit(&self) -> Option<&ReplicaExit> {
        self.exit.as_ref()
    }

    pub(crate) fn silence(&self) -> Option<&Silence> {
        self.silence.as_ref()
    }

    pub(crate) fn data(&self) -> Option<&ReplicaData> {
        self.data.as_ref()
    }

    pub(crate) fn slot(&self) -> Option<&Slot> {
        self.slot.as_ref()
    }
}
