//! The contents of an intent's row.
//!
//! Rows of earlier releases must stay readable: a new field needs a default that suits them, and no field or variant
//! may ever be renamed.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ContractId, Key, NodeId, Span, Time};
use rear_proto::{Action, local::Placement, price::Rate, story::StepNode};
use serde::{Deserialize, Serialize};

use crate::{
    batch::spending::Spending,
    intent::{Intent, Kind},
    job_ends::JobEnds,
    replica::{
        data::volume_move::VolumeMove,
        inventory::Inventory,
        set::{Stopped, TargetState},
        state::{Failures, ReplicaData},
    },
    story::{Details, RecordedStep},
    view::Times,
};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IntentRecord {
    pub(crate) intent: Intent,
    pub(crate) progress: Progress,
}

/// What the orchestrator has done for an intent.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    pub(crate) arrived: Time,
    pub(crate) number: u64,
    pub(crate) contract: Option<ContractId>,
    pub(crate) target: TargetState,
    pub(crate) reason: Option<String>,
    pub(crate) has_run: bool,
    pub(crate) was_placed: bool,
    pub(crate) times: StoredTimes,
    pub(crate) replicas: Vec<ReplicaRecord>,
    pub(crate) releases: Vec<ReleaseRecord>,
    /// The places that slots share, each with the origin of the request that has got it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) shared_places: Vec<(Placement, Key)>,
    /// The earlier name that the first replica of a workload has kept, by workload.
    pub(crate) kept_names: BTreeMap<String, String>,
    /// The workload, the name and the local number of each port that several replicas serve.
    pub(crate) addresses: Vec<(String, String, u16)>,
    pub(crate) scheduled: BTreeMap<String, Time>,
    pub(crate) accounts: Vec<Placement>,
    pub(crate) idle: Vec<IdleRecord>,
    pub(crate) volumes: Inventory,
    #[serde(rename = "relocation")]
    pub(crate) volume_move: Option<Box<VolumeMove>>,
    pub(crate) move_failure: Option<String>,
    pub(crate) stopped: Option<Box<Stopped>>,
    pub(crate) deletes_data: bool,
    pub(crate) implied_restarts: BTreeSet<String>,
    /// The time from the intent's arrival until the provider for which it waits reopens.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) closed_for: Option<Span>,
    /// How long the intent waits for providers that suit it, but are busy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) busy_wait: Option<Span>,
    #[serde(skip_serializing_if = "Spending::is_empty")]
    pub(crate) spending: Spending,
    /// When the user fetched all results of the intent's job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fetched: Option<Time>,
    #[serde(skip_serializing_if = "JobEnds::is_empty")]
    pub(crate) job_ends: JobEnds,
    /// Stored in binary form, after the JSON.
    #[serde(skip)]
    pub(crate) steps: Vec<StoredStep>,
    /// What some of the steps have carried, each with the index of its step.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) step_details: Vec<(usize, Details)>,
    /// Whether the row is older than version 14.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_data_details: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReplicaRecord {
    /// `None` in a row that is older than version 16.
    pub(crate) kind: Option<Kind>,
    pub(crate) attempt: u32,
    pub(crate) failures: Failures,
    pub(crate) on: Option<Placement>,
    /// Whether the replica still waits for other workloads, or its new version is on trial.
    pub(crate) is_unstarted: bool,
    pub(crate) last_ports: BTreeMap<String, u16>,
    pub(crate) data: Option<ReplicaData>,
    /// For a slot with long tasks: the start of the work that a move would lose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) working_since: Option<Time>,
    /// The price of the free loan that the replica has or has lost. It is stored because the loan may end while this
    /// node is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) loan_price: Option<Rate>,
}

/// An allocation that is being released.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReleaseRecord {
    pub(crate) replica: u16,
    pub(crate) origin: Key,
    pub(crate) on: Placement,
}

/// Data that no replica uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IdleRecord {
    pub(crate) component: String,
    pub(crate) number: u16,
    pub(crate) name: String,
    pub(crate) service: Option<String>,
    pub(crate) data: ReplicaData,
    pub(crate) keep: StoredKeep,
    /// The place in which the data's replica is being stopped.
    pub(crate) stopping: Option<Placement>,
    pub(crate) is_confirmed: bool,
    #[serde(default)]
    pub(crate) is_stale: bool,
}

/// What should stay of idle data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StoredKeep {
    Wanted,
    Data,
    Nothing,
}

/// When each phase ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct StoredTimes {
    pub(crate) discovered: Option<Span>,
    pub(crate) reserved: Option<Span>,
    pub(crate) peered: Option<Span>,
    pub(crate) running: Option<Span>,
}

impl From<Times> for StoredTimes {
    fn from(times: Times) -> Self {
        let Times { discovered, reserved, peered, running } = times;
        Self { discovered, reserved, peered, running }
    }
}

impl From<StoredTimes> for Times {
    fn from(times: StoredTimes) -> Self {
        let StoredTimes { discovered, reserved, peered, running } = times;
        Self { discovered, reserved, peered, running }
    }
}

/// A step of the intent's story. It is stored without field names, so it only changes with the row's version.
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

impl From<RecordedStep> for StoredStep {
    fn from(step: RecordedStep) -> Self {
        let RecordedStep { replica, attempt, is_remote, action, node, at, details: _ } = step;
        let node = match node {
            StepNode::Node(node) => StoredNode::Node(node),
            StepNode::Behind(letter) => StoredNode::Behind(letter),
        };
        Self { replica, round: attempt, beyond: is_remote, action, node, at }
    }
}

impl From<StoredStep> for RecordedStep {
    fn from(step: StoredStep) -> Self {
        let StoredStep { replica, round, beyond, action, node, at } = step;
        let node = match node {
            StoredNode::Node(node) => StepNode::Node(node),
            StoredNode::Behind(letter) => StepNode::Behind(letter),
        };
        Self { replica, attempt: round, is_remote: beyond, action, node, at, details: Vec::new() }
    }
}
