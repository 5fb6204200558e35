//! `GET /v1/ps`: what runs on this machine, and what this node runs elsewhere.

use kernel::{AllocationId, ContractId, IntentId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, EnumValue, RunState};

/// A workload that runs on this machine, or that this node runs on another one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunningWorkload {
    /// `APPLICATION/WORKLOAD`, or only the workload's name if the application has the same name or is unknown.
    /// It can be empty in the state `unknown`.
    pub name: String,
    /// The name of the application or job; `null` if the owner's node hasn't reported it.
    pub application: Option<String>,
    /// The name of the replica within its application.
    pub workload: String,
    /// Who submitted the workload: a partner, a user of this domain, or else a node of this domain.
    pub owner: String,
    /// The user who submitted the workload, if known. Other domains never reveal their users.
    pub user: Option<String>,
    /// Whether the workload was submitted to this node.
    pub own: bool,
    /// The workload's intent, if it was submitted to this node.
    pub intent: Option<IntentId>,
    /// The name of the partner or node that runs the workload; `null` if it runs on this machine.
    pub provider: Option<String>,
    /// The machine that the workload is assigned to, if this node runs the workload in a Kubernetes cluster.
    pub machine: Option<String>,
    /// The workload's allocation, if it runs on this machine.
    pub allocation: Option<AllocationId>,
    /// The contract under which the workload runs; `null` for this node's own workloads on this machine.
    pub contract: Option<ContractId>,
    /// The images of the workload's containers, or `wasm@DIGEST` for a WebAssembly component.
    pub images: Vec<String>,
    /// Whether the workload runs in containers, which keep running when the daemon stops.
    pub has_containers: bool,
    /// `starting`, `running`, `restarting`, `waiting` or `stopping`; `silent` if the provider isn't responding; or
    /// `unknown` if this node has restarted, can't measure the workload, and hasn't heard from its owner yet.
    pub state: RunState,
    /// When the workload was placed on its machine, in milliseconds since 1970.
    pub since: Option<Time>,
    /// The resources that are reserved for the workload.
    pub reserved: Amounts,
    /// Current CPU usage in thousandths of a core; `null` if it couldn't be measured in time.
    pub millicores: Option<u64>,
    /// Current memory usage; `null` if it couldn't be measured in time.
    pub memory_bytes: Option<u64>,
}

/// A workload that runs on this machine or has left data here, with the disk space that it uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoredWorkload {
    /// The id to pass to `POST /v1/release` to delete the data. If a Kubernetes cluster borrows this machine's capacity
    /// as a virtual node, all pods on that virtual node share one id.
    pub id: AllocationId,
    /// The workload's name, as in `GET /v1/ps`.
    pub name: String,
    /// Who submitted the workload; `null` if this node has no record of it.
    pub owner: Option<String>,
    /// Whether the workload was submitted to this node.
    pub own: bool,
    /// `active` while the workload is placed on this machine, `kept` once only its data is left, or `overdue` after the
    /// data's retention period.
    pub state: EnumValue,
    /// The size of the workload's volumes and other files when they were last measured, without its images.
    pub bytes: u64,
    /// Seconds until kept data is deleted; `null` if it stays until somebody deletes it.
    #[schemars(transform = crate::volatile::mark)]
    pub expires_in_s: Option<u64>,
}

impl RunningWorkload {
    /// Returns the id of its contract, or else of its allocation or intent. Its workload's name is unique within that.
    pub(crate) fn scope(&self) -> String {
        let contract = self.contract.map(|id| id.to_string());
        let allocation = self.allocation.map(|id| id.to_string());
        contract.or(allocation).or_else(|| self.intent.map(|id| id.to_string())).unwrap_or_default()
    }
}
