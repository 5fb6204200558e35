//! `/v1/intents` and `/v1/modules`: users' workloads and their state.

use std::collections::BTreeMap;

use kernel::{ContractId, Digest, IntentId, NodeId, Time};
use rear_proto::user::UserName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Amounts, Condition, CopyProgress, EnumValue, Phase, Position, Rate, ReplicaStatus, Tasks};

/// A request to run one or more workloads, together with its current status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Intent {
    /// The intent's id.
    pub id: IntentId,
    /// The name that the user gave the intent.
    pub name: String,
    /// The user who submitted the intent; left out if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// The name of the lab's node that manages the intent; left out if this node does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lab: Option<String>,
    /// Whether the lab's node has lost the intent, because it was restored from an earlier backup; left out if not. The
    /// intent's `phase` is then `Failed`, and it can only be deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lost: bool,
    /// `Pending`, `Discovering`, `Reserving`, `Peering`, `Deploying`, `Running`, `Succeeded`, `Failed` or `Deleted`.
    pub phase: Phase,
    /// The reason for the intent's phase, if there is one.
    pub reason: Option<String>,
    /// A summary of the intent's state. If the replicas are in different states, the state that comes first in the
    /// following list is used: `failed`, `silent` (the provider isn't responding), `restarting`, `waiting`, `starting`,
    /// `running`, `done`, `stopped` or `deleted`.
    pub state: Condition,
    /// The total number of restarts across the intent's replicas.
    pub restarts: u32,
    /// The most urgent problem of the intent's replicas, as a human-readable sentence.
    pub problem: Option<String>,
    /// Number of suitable offers that the intent's search has found at other nodes; left out if there was no such
    /// search.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offers: Option<u32>,
    /// Where the intent found capacity: 0 on this node, 1 directly on another node in the domain, 2 through the
    /// domain's supernode, 3 in a partner domain, or 4 through a catalogue, which is a node that stores the offers of
    /// several domains.
    pub story: u8,
    /// When the intent was submitted, in milliseconds since 1970.
    pub created_at: Option<Time>,
    /// The intent's replicas.
    pub workloads: Vec<Workload>,
    /// One address for each port of each workload. Connections to an address are spread across the workload's ready
    /// replicas.
    pub addresses: Vec<Address>,
    /// The data that providers retain from replicas that have ended or been removed; left out if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<KeptData>,
    /// The earliest time at which a provider deletes data that you haven't deleted; left out if no such time is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_expiry: Option<DataExpiry>,
    /// The services and schedules that have been stopped; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stopped: Vec<String>,
    /// Whether some of the stopped services may still be shutting down; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stopping: bool,
    /// Whether the intent has been deleted, but its providers have yet to confirm that it has stopped; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleting: bool,
    /// Whether a move or an update of the intent is waiting for volumes to be copied; left out if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub moving: bool,
    /// Why the latest move of volumes was abandoned; left out if it wasn't abandoned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub move_failure: Option<String>,
    /// The domains in which the intent may run; left out if there is no restriction. When the intent moves to another
    /// domain, this list only changes once its volumes have been copied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub domains: Vec<String>,
    /// The intent's cron schedules. Left out if it has none, and when listing all intents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<Schedule>,
    /// The intent's tasks; left out if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks: Option<Tasks>,
    /// The intent's position in the queue; left out unless it is waiting for capacity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Position>,
    /// When the intent gives up waiting for capacity, in milliseconds since 1970; left out if it isn't waiting, or
    /// never gives up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_deadline: Option<Time>,
    /// Whether the intent is waiting for capacity that is due to become available; left out if not. This is the case if
    /// a paused loan will resume at a known time, or if a provider is making room for the intent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expects_capacity: bool,
    /// The progress of sending the intent's folders and input files to providers. Left out if none are being sent, and
    /// when listing all intents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sending: Option<CopyProgress>,
    /// The nodes that the intent depends on, and whose version can't work with this node's; left out if there are none,
    /// and in lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incompatible: Vec<super::IncompatiblePeer>,
    /// The duration of each phase.
    pub phases_ms: Phases,
    /// The steps that nodes took to place the intent's workloads, oldest first. Left out when listing all intents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<Vec<Step>>,
    /// A number that increases with every change. Pass it as `after` to wait for the next change. Left out in the list
    /// of intents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// A cron schedule on which an intent runs a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    /// The schedule's name.
    pub name: String,
    /// When runs start, as a cron expression.
    pub times: String,
    /// The time zone of the cron expression.
    pub time_zone: String,
    /// Whether the schedule is suspended.
    pub suspended: bool,
    /// When the next run is due, in milliseconds since 1970; `null` if there is none.
    pub next_run: Option<Time>,
}

/// A replica of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Workload {
    /// The replica's name.
    pub name: String,
    /// The name of the replica's workload in the intent.
    pub workload: String,
    /// A summary of the replica's state, with the same values as an intent's `state`.
    pub state: Condition,
    /// Number of times that the replica's program has restarted since this node started.
    pub restarts: u32,
    /// Why the replica isn't running, as a human-readable sentence.
    pub problem: Option<String>,
    /// The node that runs the replica, once chosen.
    pub node: Option<NodeId>,
    /// Who runs the replica: the name of a partner, or of a node in this domain; left out if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
    /// The replica's detailed status, such as `Starting`, `Running` or `BackingOff`.
    pub status: ReplicaStatus,
    /// The provider's reason for the replica's `status`, if any.
    pub reason: Option<String>,
    /// The cause of a failure or a restart: `NotStarted`, `TooLarge`, `Exited`, `Crashed`, `OutOfMemory`, `TimeLimit`,
    /// `DiskLimit`, `Unhealthy` or `Lost`; `null` if the cause is unknown.
    pub cause: Option<EnumValue>,
    /// The program's exit code, if `cause` is `Exited`.
    #[serde(rename = "exitCode")]
    pub exit_code: Option<i32>,
    /// The replica's contract, if it runs on another node.
    pub contract: Option<ContractId>,
    /// The price of the replica's contract.
    pub price: Option<Rate>,
    /// The local addresses of the replica's ports.
    pub endpoints: Vec<Endpoint>,
    /// Set while the replica's provider does not respond, and left out otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent: Option<Silent>,
    /// Notes about the replica's data, its grace period and processes that were killed; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// An event in the life of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IntentEvent {
    /// When the event last occurred, in milliseconds since 1970.
    pub at: Time,
    /// `submitted`, `resumed`, `changed`, `waiting`, `placed`, `moved`, `started`, `ended`, `done`, `lost`, `silent` (a
    /// provider has stopped responding), `heard` (it is responding again), `failed` or `deleted`.
    pub kind: EnumValue,
    /// The replica that the event is about; `null` if it is about the whole intent.
    pub workload: Option<String>,
    /// The event as a human-readable sentence.
    pub text: String,
    /// Whether the event is a problem.
    pub warning: bool,
    /// Number of consecutive times that the event occurred.
    pub count: u32,
}

/// A provider that does not respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Silent {
    /// The provider.
    pub node: NodeId,
    /// When the provider stopped responding, in milliseconds since 1970.
    pub since: Time,
    /// When the replica will move to another provider; `null` if it won't move.
    pub until: Option<Time>,
}

/// Data that a provider keeps after the end of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeptData {
    /// The replica that has written the data.
    pub workload: String,
    /// The provider.
    pub node: NodeId,
    /// When the provider's retention period for the data ends, in milliseconds since 1970.
    pub until: Time,
    /// Whether the data is marked as overdue, instead of being deleted, at the time in `until`; left out if false.
    /// Overdue data stays until somebody deletes it.
    #[serde(default, rename = "becomesOverdue", skip_serializing_if = "std::ops::Not::not")]
    pub becomes_overdue: bool,
    /// A sentence with the place and the date, for people.
    pub text: String,
}

/// What a command would do at present, with one sentence per entry.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Consequences {
    /// The consequences that lose no data.
    pub notes: Vec<String>,
    /// Any data that the action would delete, now or later, and any reason why it would fail.
    pub warnings: Vec<String>,
}

/// The end of the time for which a provider keeps the data of a workload that isn't running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DataExpiry {
    /// The time, in milliseconds since 1970.
    pub at: Time,
    /// A sentence with the date, for people.
    pub text: String,
}

/// The query of a submission.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubmitQuery {
    /// Whether to delete the data that stands in the way of a change, or that an ended intent of the same name has left.
    #[serde(default)]
    pub delete_data: bool,
    /// Whether a new `where` may move containers that have written files outside volumes, which are then lost.
    #[serde(default)]
    pub discard_files: bool,
}

/// The query of `POST /v1/intents`.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CreateQuery {
    /// Whether to delete the data that an ended intent of the same name has left.
    #[serde(default)]
    pub delete_data: bool,
    /// Whether to use the next free number if the name is taken, such as `train-2` for `train-1`.
    #[serde(default)]
    pub unique_name: bool,
}

/// The query of a deletion.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DeleteQuery {
    /// Whether to delete its data, too.
    #[serde(default)]
    pub delete_data: bool,
}

/// A port that is reachable on this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Endpoint {
    /// The port's name.
    pub name: String,
    /// The port's address.
    pub url: String,
    /// The URL to open in a browser. It has a host name of its own, so that the workload doesn't receive cookies that
    /// other local programs have set in the browser.
    pub page: Option<String>,
}

/// An address that spreads connections to a workload's port across all its replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Address {
    /// The workload's name, without the number of a replica.
    pub workload: String,
    /// The port's name.
    pub name: String,
    /// The address.
    pub url: String,
    /// The URL to open in a browser. It has a host name of its own, so that the workload doesn't receive cookies that
    /// other local programs have set in the browser.
    pub page: Option<String>,
}

/// The body of `POST /v1/intents/{id}/services/stop` and `POST /v1/intents/{id}/services/start`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceNames {
    /// The names of services or schedules; all of them if this is empty.
    #[serde(default)]
    pub services: Vec<String>,
}

/// The body of `POST /v1/intents/{id}/move`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MoveBody {
    /// The name or key of the domain to move to.
    pub to: String,
    /// Whether to move containers that have written files outside volumes, which are then lost.
    #[serde(default)]
    pub discard_files: bool,
}

/// The body of `POST /v1/intents/{id}/scale`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScaleBody {
    /// A map from service or workload names to their new replica counts. Workloads that aren't listed don't change.
    pub replicas: BTreeMap<String, u16>,
}

/// How long each phase of starting an intent took, in milliseconds. A field is `null` until its phase is complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Phases {
    /// Time spent finding a suitable offer for every replica.
    pub discover: Option<u64>,
    /// Time spent signing the contracts.
    pub reserve: Option<u64>,
    /// Time spent connecting to the providers (peering).
    pub peer: Option<u64>,
    /// Time spent starting all replicas.
    pub deploy: Option<u64>,
    /// All phases together.
    pub total: Option<u64>,
}

/// One step in the workflow (story) that places a replica on a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// The step's number within its workflow, as listed in `docs/reference/steps.md`; 0 if it isn't listed there.
    pub step: u8,
    /// The number of the placement workflow (story) that the step belongs to, with the same values as an intent's
    /// `story`.
    pub story: u8,
    /// The node that took the step. Nodes in other domains are only identified by their role: `P` (provider), `SP` (the
    /// provider's supernode) or `K` (catalogue).
    pub node: String,
    /// The manager (part of the daemon) that took the step.
    pub manager: EnumValue,
    /// The step's time, in milliseconds since the intent arrived.
    pub at_ms: u64,
    /// The replica concerned; `null` for all of them.
    pub workload: Option<String>,
    /// The action, as a sentence.
    pub what: EnumValue,
    /// What the step has sent or received, as text: the `selector`, the number of matching `offers`, an order's
    /// `request` id, `flavour`, `amount` and `maxPrice`, or the `contract` and its `price`. Left out if there is
    /// nothing to show.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub details: BTreeMap<String, String>,
}

/// The body of `POST /v1/intents`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubmitBody {
    /// The intent, either in the format of an intent file or in the internal format that `tombolo submit` sends.
    pub intent: Value,
    /// An existing contract on which to run the intent.
    pub contract: Option<String>,
}

/// The response to the submission of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Created {
    /// The intent's id.
    pub id: IntentId,
    /// The intent's name.
    pub name: Option<String>,
    /// Warnings about the intent, with one sentence per entry; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// The response to a command for an existing intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Submitted {
    /// The intent's id.
    pub id: IntentId,
}

/// The body of `POST /v1/applications`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApplicationBody {
    /// The intent that describes the application's workloads.
    pub intent: Value,
    /// Possible names for the application, in order of preference. Leave this out to use the name in `intent`.
    pub names: Option<Vec<String>>,
}

/// The response to submitting an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Applied {
    /// The id of the application's intent.
    pub id: IntentId,
    /// The application's name.
    pub name: String,
    /// `created`, `changed` or `unchanged`.
    pub outcome: EnumValue,
    /// Warnings about the application, with one sentence per entry; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// An intent from `POST /v1/manifests`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubmittedIntent {
    /// The intent's id; `null` after a dry run.
    pub id: Option<IntentId>,
    /// The intent's name.
    pub name: String,
    /// `created`, `changed` or `unchanged`; `checked` after a dry run.
    pub outcome: EnumValue,
    /// The intent's workloads.
    pub workloads: Vec<PlannedWorkload>,
    /// What Tombolo ignored or changed in the manifests, and other warnings, with one sentence per entry.
    pub notes: Vec<String>,
}

/// A workload that a submitted intent will run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedWorkload {
    /// The workload's name.
    pub name: String,
    /// Number of replicas.
    pub replicas: u16,
    /// The workload's container images, or the digest of its WebAssembly component.
    pub images: Vec<String>,
    /// The resources of each replica.
    pub resources: Amounts,
}

/// The response to an upload, such as that of a WebAssembly component.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Uploaded {
    /// The digest that intents use to refer to the uploaded file.
    pub digest: Digest,
    /// The upload's size in bytes.
    pub size: usize,
}
