//! Peerings and workloads as the API and the command line show them.

use kernel::{AllocationId, ContractId, NodeId, Time};
use manager_messages::Deployment;
use rear_proto::{application::ApplicationName, data::VolumeUsage, local::Side, workload::Status};

use crate::messages::Instance;

/// A peering, as a table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeeringView {
    pub contract: ContractId,
    /// The contract's allocation on this node.
    pub allocation: AllocationId,
    /// The other party.
    pub peer: NodeId,
    /// Whether this node is the borrower or the provider.
    pub side: Side,
    pub state: PeeringState,
}

/// The state of a peering.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeeringState {
    /// The peering is being opened.
    Opening,
    /// The peering is open, and workloads may run.
    Open,
    /// The peering was open, and is being opened again.
    Reopening,
    /// The peering is lost, but its contract has not ended yet.
    Lost,
    /// The peering's workloads are being stopped.
    Closing,
}

/// A workload that runs on this node, as a table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadView {
    pub instance: Instance,
    /// Its contract; `None` for this node's own workloads.
    pub contract: Option<ContractId>,
    /// Its status; `None` until the runtime reports one.
    pub status: Option<Status>,
    /// Whether it is being stopped.
    pub stopping: bool,
}

/// A persistent volume on this node, as a table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostedVolume {
    pub instance: Instance,
    /// The key that identifies the volume in its pod.
    pub key: String,
    pub usage: VolumeUsage,
    /// Whether the volume's workload may be running.
    pub is_in_use: bool,
}

/// An allocation that can't be cleared, because the runtime does not report its workloads as gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnclearedView {
    /// The allocation; its capacity stays reserved.
    pub allocation: AllocationId,
    /// When the clearing began.
    pub since: Time,
    /// The workloads that are still there.
    pub workloads: Vec<String>,
}

/// A workload on this node that hasn't ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostedProgram {
    pub instance: Instance,
    pub application: Option<ApplicationName>,
    pub workload: Deployment,
    pub state: ProgramState,
    /// When this node started it.
    pub since: Option<Time>,
}

/// A workload that runs on this node, or has left data here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Occupant {
    pub instance: Instance,
    pub application: Option<ApplicationName>,
    /// The size of its volumes and other files when they were last measured.
    pub bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgramState {
    Starting,
    Running,
    Restarting,
    Stopping,
    /// The workload is from before this node restarted, and its owner hasn't deployed it again yet. Its containers may
    /// still be running.
    Unknown,
}

impl ProgramState {
    /// Returns the state's name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Restarting => "restarting",
            Self::Stopping => "stopping",
            Self::Unknown => "unknown",
        }
    }
}
