//! Rows of an intent on disk: its settings, the places of its replicas, and how they ended.
//!
//! Open requests are not written. They start again after a restart, and their old reservations expire.
//!
//! Rows have no field names, so these types serve no other purpose and never change. `intent/forms.rs` and
//! `intent_state/persistence.rs` write and read them. To store more, add a struct like [`Added`] at the end of [`IntentRecord`],
//! with a default that matches the behaviour of earlier versions; then increase the version, and make `migrate` append
//! that default.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, ContractId, Digest, FlavourId, IntentId, Key, NodeId, Span, Time};
use rear_proto::{Action, Record, record::stored, wire::codec, workload::Cause};
use serde::{Deserialize, Serialize};

/// Row of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IntentRecord {
    pub(crate) intent: StoredIntent,
    pub(crate) arrived: Time,
    /// Contract made by hand that the intent must run on, while the contract lives.
    pub(crate) contract: Option<ContractId>,
    pub(crate) going: StoredTargetState,
    pub(crate) reason: Option<String>,
    /// Whether all replicas have run at the same time.
    pub(crate) ran: bool,
    /// Whether all replicas have had a place at the same time.
    pub(crate) established: bool,
    pub(crate) times: StoredTimes,
    pub(crate) replicas: Vec<ReplicaRecord>,
    pub(crate) leaving: Vec<ReleaseRecord>,
    pub(crate) steps: Vec<StoredStep>,
    pub(crate) added: Added,
    pub(crate) names: Names,
    pub(crate) capacity: CapacityUse,
    pub(crate) unready: Unready,
    pub(crate) scheduled: Scheduled,
    pub(crate) uses: Uses,
    pub(crate) contact: Contact,
    pub(crate) programs: Programs,
    pub(crate) protocols: Protocols,
    pub(crate) networks: Networks,
    pub(crate) gpus: Gpus,
    pub(crate) jobs: Jobs,
    pub(crate) relations: Relations,
    /// `None` in a row of an earlier version.
    pub(crate) custody: Option<Custody>,
    /// The workloads, and then those of each schedule.
    pub(crate) image_needs: Vec<StoredImageNeeds>,
}

/// Fields added in version 2.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Added {
    /// How long the intent waits for capacity.
    pub(crate) wait: Option<Span>,
    /// For each workload: local ports that the user chose, by the names of the workload's ports.
    pub(crate) chosen_ports: Vec<BTreeMap<String, u16>>,
    /// For each replica: local ports on which its ports were last reachable.
    pub(crate) last_ports: Vec<BTreeMap<String, u16>>,
}

/// Fields added in version 3.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Names {
    pub(crate) services: Vec<StoredService>,
    pub(crate) namespace: Option<String>,
}

/// Fields added in version 4.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct CapacityUse {
    /// The intent whose capacity this one uses.
    pub(crate) within: Option<IntentId>,
}

/// Fields added in version 5.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Unready {
    /// Names of the services that also lead to replicas that are not ready.
    pub(crate) services: BTreeSet<String>,
}

/// Further fields added in version 5.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Scheduled {
    pub(crate) schedules: Vec<StoredSchedule>,
    /// For each schedule, the time of its latest run, or that from which on it applies.
    pub(crate) latest: BTreeMap<String, Time>,
    /// The intent, the schedule and the time of a run.
    pub(crate) run: Option<(IntentId, String, Time)>,
}

/// Fields added in version 6.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Uses {
    /// The offered services that the workloads use.
    pub(crate) services: Vec<StoredUse>,
    /// The places of the services whose accounts the workloads have, in the same order.
    pub(crate) accounts: Vec<StoredPlacement>,
}

/// Fields added in version 7.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Contact {
    /// How long the replicas go on without contact to this node.
    pub(crate) away: Option<Span>,
    /// For each replica: its data.
    pub(crate) data: Vec<Option<StoredData>>,
    /// Whether the owner has deleted the data, too.
    pub(crate) deletes_data: bool,
}

/// Fields added in version 8.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Programs {
    pub(crate) workloads: Vec<Program>,
    /// The workloads of each schedule.
    pub(crate) scheduled: Vec<Vec<Program>>,
}

/// Further parts of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Program {
    /// How often a replica starts again after a failure.
    pub(crate) retries: Option<u32>,
    /// The images that its references meant.
    pub(crate) images: Option<Digest>,
}

/// Fields added in version 9. Ports without an entry use TCP.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Protocols {
    /// The workloads, and then those of each schedule.
    pub(crate) workloads: Vec<WorkloadPorts>,
    /// For each service: the protocols of its ports.
    pub(crate) services: Vec<Vec<StoredProtocol>>,
}

/// Further parts of a workload's ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkloadPorts {
    pub(crate) all: bool,
    /// For each listed port: its protocol, and whether it is optional.
    pub(crate) listed: Vec<(StoredProtocol, bool)>,
}

/// The protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredProtocol {
    Tcp,
    Udp,
}

/// Fields added in version 10.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Networks {
    /// For each workload: the networks that it uses, and those of its shared ports by the name of the port.
    pub(crate) workloads: Vec<(Vec<String>, BTreeMap<String, String>)>,
}

/// Fields added in version 11.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Gpus {
    /// The conditions on GPUs, as a selector.
    pub(crate) filters: String,
    /// The highest price for each GPU.
    pub(crate) ceiling: Option<stored::Rate>,
}

/// Fields added in version 12.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Jobs {
    pub(crate) priority: StoredPriority,
    /// The number of the intent's submission.
    pub(crate) number: u64,
    /// The workload that has tasks, and these as JSON.
    pub(crate) tasks: Option<(String, String)>,
}

/// Fields added in version 13.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Relations {
    /// By the name of a workload: the workloads that start before it, and its aliases.
    pub(crate) workloads: BTreeMap<String, (BTreeMap<String, StoredCondition>, Vec<String>)>,
    /// The indexes of the replicas that still wait for other workloads.
    pub(crate) unstarted: BTreeSet<u16>,
}

/// Fields added in version 14.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Custody {
    /// The workloads, and then those of each schedule.
    pub(crate) rules: Vec<StoredRules>,
    /// For each replica: more about its data.
    pub(crate) details: Vec<DataDetails>,
    pub(crate) idle: Vec<StoredIdleData>,
    /// The workloads whose `restart: always` may not be in their compose file.
    pub(crate) implied_restarts: BTreeSet<String>,
}

/// Fields added in version 15.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredImageNeeds {
    pub(crate) architectures: Vec<String>,
    pub(crate) logins: Option<Digest>,
    pub(crate) shares_logins: bool,
}

/// The rules for the files of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredRules {
    pub(crate) keeps_files: bool,
    pub(crate) disk_millis: u64,
    pub(crate) resumes: bool,
}

/// The parts of a replica's data that [`StoredData`] lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct DataDetails {
    /// If it has volumes, whether that is certain.
    pub(crate) volumes: Option<bool>,
    pub(crate) becomes_overdue: bool,
    pub(crate) is_claimed: bool,
    pub(crate) is_in_engine: bool,
    pub(crate) began_in_image: bool,
}

/// Data that no replica uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredIdleData {
    pub(crate) component: String,
    pub(crate) number: u16,
    pub(crate) name: String,
    pub(crate) service: Option<String>,
    pub(crate) data: (StoredData, DataDetails),
    pub(crate) keep: StoredKeep,
    /// The place in which its replica is being stopped.
    pub(crate) stopping: Option<StoredPlacement>,
    pub(crate) is_confirmed: bool,
}

/// What should stay of idle data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredKeep {
    Wanted,
    Data,
    Nothing,
}

/// The state that a workload must reach before another one starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredCondition {
    Ready,
    Succeeded,
}

/// The priority of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) enum StoredPriority {
    #[default]
    Normal,
    Low,
    High,
}

/// The data of a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredData {
    pub(crate) place: StoredDataPlace,
    pub(crate) node: NodeId,
    pub(crate) kept_for: Span,
    pub(crate) is_written: bool,
    pub(crate) until: Option<Time>,
    pub(crate) is_gone: bool,
}

/// Where a provider keeps data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredDataPlace {
    Local(AllocationId),
    Remote { origin: FlavourId, channel: Key },
}

/// An offered service that the workloads of an intent use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredUse {
    pub(crate) name: String,
    pub(crate) service: String,
    pub(crate) ceiling: Option<stored::Rate>,
}

/// Jobs that run at certain times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredSchedule {
    pub(crate) name: String,
    pub(crate) times: String,
    pub(crate) time_zone: Option<String>,
    pub(crate) workloads: Vec<StoredComponent>,
    pub(crate) overlap: StoredOverlap,
    pub(crate) start_within: Option<Span>,
    pub(crate) keep_succeeded: u16,
    pub(crate) keep_failed: u16,
    pub(crate) suspended: bool,
}

/// The policy for a time at which an earlier run is still going.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredOverlap {
    Allow,
    Forbid,
    Replace,
}

/// Name under which workloads of an intent reach each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredService {
    pub(crate) name: String,
    /// Ports of the service, each with the workloads' own port.
    pub(crate) ports: Vec<(u16, u16)>,
    pub(crate) workloads: Vec<String>,
}

impl Record for IntentRecord {
    const VERSION: u16 = 15;

    fn migrate(version: u16, bytes: &[u8]) -> Result<Self, String> {
        // The fields that each version added.
        let added = [
            (2, codec::encode(&Added::default())),
            (3, codec::encode(&Names::default())),
            (4, codec::encode(&CapacityUse::default())),
            (5, codec::encode(&(Unready::default(), Scheduled::default()))),
            (6, codec::encode(&Uses::default())),
            (7, codec::encode(&Contact::default())),
            (8, codec::encode(&Programs::default())),
            (9, codec::encode(&Protocols::default())),
            (10, codec::encode(&Networks::default())),
            (11, codec::encode(&Gpus::default())),
            (12, codec::encode(&Jobs::default())),
            (13, codec::encode(&Relations::default())),
            (14, codec::encode(&None::<Custody>)),
            (15, codec::encode(&Vec::<StoredImageNeeds>::new())),
        ];
        if version == 0 {
            return Err(format!("unknown version {version}"));
        }
        let lacking =
            added.into_iter().filter(|(by, _)| *by > version).flat_map(|(_, bytes)| bytes).collect::<Vec<_>>();
        codec::decode(&[bytes, &lacking].concat()).map_err(|error| error.to_string())
    }
}

/// The user's intent, with the fields of version 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredIntent {
    pub(crate) name: String,
    pub(crate) workloads: Vec<StoredComponent>,
    pub(crate) place: StoredPlace,
    pub(crate) ceiling: Option<stored::Rate>,
    pub(crate) term: Span,
}

/// One workload of an intent, with its number of replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredComponent {
    pub(crate) workload: stored::Workload,
    pub(crate) replicas: u16,
}

/// Constraints on where an intent may run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredPlace {
    pub(crate) location: Option<String>,
    pub(crate) latency_ms: Option<u32>,
    pub(crate) domains: Vec<String>,
    pub(crate) not_domains: Vec<String>,
    pub(crate) architecture: Option<String>,
    pub(crate) tags: Vec<String>,
}

/// Target state of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredTargetState {
    Live,
    Failed,
    Deleting { was: StoredPhase },
}

/// Phase of an intent before its deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredPhase {
    Pending,
    Discovering,
    Reserving,
    Peering,
    Deploying,
    Running,
    Failed,
    Deleted,
    Succeeded,
}

/// When each phase ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredTimes {
    pub(crate) discovered: Option<Span>,
    pub(crate) reserved: Option<Span>,
    pub(crate) peered: Option<Span>,
    pub(crate) running: Option<Span>,
}

/// A replica in an intent's row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaRecord {
    /// Number of the latest attempt to find a place.
    pub(crate) round: u32,
    /// Place where the replica runs, or will run.
    pub(crate) on: Option<StoredPlacement>,
}

/// An allocation that is being released.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReleaseRecord {
    pub(crate) replica: u16,
    pub(crate) origin: Key,
    pub(crate) on: StoredPlacement,
}

/// Place of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredPlacement {
    Local(AllocationId),
    Remote(ContractId),
}

/// A step of the intent's story.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredStep {
    pub(crate) replica: u16,
    pub(crate) round: u32,
    pub(crate) beyond: bool,
    pub(crate) action: Action,
    pub(crate) node: StoredNode,
    pub(crate) at: Span,
}

/// Node that did a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredNode {
    Node(NodeId),
    Behind(String),
}

/// Row of a replica that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExitRecord {
    pub(crate) status: stored::Status,
    pub(crate) node: Option<NodeId>,
    pub(crate) lines: Vec<stored::LogLine>,
    pub(crate) cause: Option<Cause>,
}

impl Record for ExitRecord {
    const VERSION: u16 = 2;

    fn migrate(version: u16, bytes: &[u8]) -> Result<Self, String> {
        if version != 1 {
            return Err(format!("unknown version {version}"));
        }
        let lacking = codec::encode(&None::<Cause>);
        codec::decode(&[bytes, &lacking].concat()).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests;
