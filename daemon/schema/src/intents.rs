//! `/v1/intents` and `/v1/modules`: users' workloads and their state.

use std::collections::BTreeMap;

use kernel::{ContractId, Digest, IntentId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Amounts, EnumValue, Position, Rate, Tasks};

/// An intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Intent {
    /// Its id.
    pub id: IntentId,
    /// The name given by its user.
    pub name: String,
    /// `Pending`, `Discovering`, `Reserving`, `Peering`, `Deploying`, `Running`, `Succeeded`, `Failed` or `Deleted`.
    pub phase: EnumValue,
    /// The reason for its phase, if there is one.
    pub reason: Option<String>,
    /// A summary of its state. This is the first of these values that applies to any replica: `failed`, `silent`,
    /// `restarting`, `waiting`, `starting`, `running`, `done`, `stopped` or `deleted`.
    #[serde(default)]
    pub state: EnumValue,
    /// The sum of its replicas' restarts.
    #[serde(default)]
    pub restarts: u32,
    /// The most urgent problem of its replicas, as a human-readable sentence.
    #[serde(default)]
    pub problem: Option<String>,
    /// Number of suitable offers that its search has found at other nodes; left out if there was no such search.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offers: Option<u32>,
    /// The number of its story, as in `tombolo demo`; 0 if everything runs on this node.
    pub story: u8,
    /// When it was submitted, in milliseconds since 1970.
    #[serde(default)]
    pub created_at: Option<Time>,
    /// Its replicas.
    pub workloads: Vec<Workload>,
    /// One address for each port of each workload, which spreads connections over the ready replicas.
    #[serde(default)]
    pub addresses: Vec<Address>,
    /// The data of its replicas that providers keep after their end or removal; left out if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<KeptData>,
    /// Its schedules; left out if it has none, and in the list of intents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<Schedule>,
    /// Its tasks; left out if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks: Option<Tasks>,
    /// Its position while it waits for capacity, and left out otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Position>,
    /// When it gives up waiting for capacity, in milliseconds since 1970; left out if it isn't waiting, or never gives up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_deadline: Option<Time>,
    /// The duration of each phase.
    pub phases_ms: Phases,
    /// The steps taken for it, in order of time; left out in the list of intents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<Vec<Step>>,
    /// Grows with every change; clients pass it as `after` to wait for the next one. Left out in the list of intents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// The times at which an intent starts runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    /// Its name.
    pub name: String,
    /// Its cron expression.
    pub times: String,
    /// The time zone of that expression.
    pub time_zone: String,
    /// Whether it is suspended.
    pub suspended: bool,
    /// When its next run is due, in milliseconds since 1970; `null` if there is none.
    pub next_run: Option<Time>,
}

/// A replica of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Workload {
    /// Its name.
    pub name: String,
    /// The name of its workload in the intent.
    #[serde(default)]
    pub workload: String,
    /// A summary of its state, with the same values as an intent's `state`.
    #[serde(default)]
    pub state: EnumValue,
    /// Number of times that its program has restarted since this node started.
    #[serde(default)]
    pub restarts: u32,
    /// The cause that keeps it from running, as a human-readable sentence.
    #[serde(default)]
    pub problem: Option<String>,
    /// The node that runs it, once chosen.
    pub node: Option<NodeId>,
    /// The name of the partner that runs it, or else of its node; left out if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
    /// Its state, as one word.
    pub status: String,
    /// The provider's reason for its `status`, if any.
    pub reason: Option<String>,
    /// The cause of a failure or a restart: `NotStarted`, `TooLarge`, `Exited`, `Crashed`, `OutOfMemory`, `TimeLimit`,
    /// `DiskLimit`, `Unhealthy` or `Lost`; `null` if it is unknown.
    pub cause: Option<EnumValue>,
    /// The program's exit code, if `cause` is `Exited`.
    #[serde(rename = "exitCode")]
    pub exit_code: Option<i32>,
    /// Its contract, if it runs on another node.
    pub contract: Option<ContractId>,
    /// The price of its contract.
    pub price: Option<Rate>,
    /// The local addresses of its ports.
    pub endpoints: Vec<Endpoint>,
    /// Set while its provider does not respond, and left out otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent: Option<Silent>,
    /// Sentences about its data and its grace period; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// An event in the life of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IntentEvent {
    /// When it last occurred, in milliseconds since 1970.
    pub at: Time,
    /// `submitted`, `resumed`, `changed`, `waiting`, `placed`, `moved`, `started`, `ended`, `done`, `lost`, `silent`, `heard`,
    /// `failed` or `deleted`.
    pub kind: EnumValue,
    /// The replica; `null` for the whole intent.
    pub workload: Option<String>,
    /// The event as a human-readable sentence.
    pub text: String,
    /// Whether it is a problem.
    pub warning: bool,
    /// Number of consecutive times that it occurred.
    pub count: u32,
}

/// A provider that does not respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Silent {
    /// The provider.
    pub node: NodeId,
    /// When it stopped responding, in milliseconds since 1970.
    pub since: Time,
    /// When the replica will move to another provider; `null` if it won't move.
    pub until: Option<Time>,
}

/// Data that a provider keeps after the end of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeptData {
    /// The replica that has written it.
    pub workload: String,
    /// The provider.
    pub node: NodeId,
    /// When the provider removes it, in milliseconds since 1970.
    pub until: Time,
    /// Whether it becomes overdue at `until` instead of being removed, and stays until the provider's administrator
    /// deletes it; left out if not.
    #[serde(default, rename = "becomesOverdue", skip_serializing_if = "std::ops::Not::not")]
    pub becomes_overdue: bool,
}

/// The query of a submission.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubmitQuery {
    /// Whether to delete the data that stands in the way of a change, or that an ended intent of the same name has left.
    #[serde(default)]
    pub delete_data: bool,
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
    /// Its address.
    pub url: String,
    /// Its address for browsers. It has its own host name, so it doesn't receive other local programs' cookies.
    #[serde(default)]
    pub page: Option<String>,
}

/// The address of a workload's port, for all its replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Address {
    /// The workload's name, without the number of a replica.
    pub workload: String,
    /// The port's name.
    pub name: String,
    /// The address.
    pub url: String,
    /// The address for browsers. It has its own host name, so it doesn't receive other local programs' cookies.
    #[serde(default)]
    pub page: Option<String>,
}

/// The body of `POST /v1/intents/{id}/scale`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScaleBody {
    /// The new numbers of replicas, by the names of workloads. The other workloads keep theirs.
    pub replicas: BTreeMap<String, u16>,
}

/// The duration of each phase in milliseconds; `null` until it is complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Phases {
    /// Finding a suitable offer for every replica.
    pub discover: Option<u64>,
    /// Signing every contract.
    pub reserve: Option<u64>,
    /// Setting up every peering.
    pub peer: Option<u64>,
    /// Starting all replicas.
    pub deploy: Option<u64>,
    /// All phases together.
    pub total: Option<u64>,
}

/// A step of a story.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// Its number in the table of its story; 0 if it is not listed there.
    pub step: u8,
    /// The number of its story.
    pub story: u8,
    /// The node that took the step; for nodes of other domains, only the letter of their role.
    pub node: String,
    /// The manager that took the step.
    pub manager: EnumValue,
    /// Its time, in milliseconds since the intent arrived.
    pub at_ms: u64,
    /// The replica concerned; `null` for all of them.
    pub workload: Option<String>,
    /// The action, as a sentence.
    pub what: EnumValue,
}

/// The body of `POST /v1/intents`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubmitBody {
    /// The intent: resolved, or a document as users write it.
    pub intent: Value,
    /// An existing contract on which to run it.
    pub contract: Option<String>,
}

/// The response to the submission of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Created {
    /// The intent's id.
    pub id: IntentId,
    /// Its name.
    pub name: Option<String>,
    /// Warnings about a job, a sentence each; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// The response to the change, deletion or restoration of an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Submitted {
    /// The intent's id.
    pub id: IntentId,
}

/// The body of `POST /v1/applications`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApplicationBody {
    /// The application, as an intent.
    pub intent: Value,
    /// Possible names for the application, in order of preference. Omitted if the user chose the name.
    pub names: Option<Vec<String>>,
}

/// The response to an application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Applied {
    /// The id of its intent.
    pub id: IntentId,
    /// Its name.
    pub name: String,
    /// `created`, `changed` or `unchanged`.
    pub outcome: EnumValue,
}

/// An intent from `POST /v1/manifests`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubmittedIntent {
    /// Its id; `null` after a dry run.
    pub id: Option<IntentId>,
    /// Its name.
    pub name: String,
    /// `created`, `changed` or `unchanged`; `checked` after a dry run.
    pub outcome: EnumValue,
    /// Its workloads.
    pub workloads: Vec<PlannedWorkload>,
    /// Objects and fields that are left out or changed, a sentence each.
    pub notes: Vec<String>,
}

/// A workload that is to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedWorkload {
    /// Its name.
    pub name: String,
    /// Number of replicas.
    pub replicas: u16,
    /// Its images, or the digest of its component.
    pub images: Vec<String>,
    /// The resources of each replica.
    pub resources: Amounts,
}

/// The response to the upload of a component.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Uploaded {
    /// Its digest, by which intents refer to it.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: usize,
}
