//! GPUs, with their use and their faults.

use kernel::AllocationId;
use rear_proto::pod::UsedGpu;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{GpuFault, GpuState, GpuVendor};

/// The model of a GPU, and its latest readings. A value is `null` if the driver doesn't report it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GpuReadings {
    /// The GPU's model, or its vendor if the model is unknown.
    pub model: String,
    /// The GPU's total memory.
    pub memory_bytes: Option<u64>,
    /// The GPU's used memory.
    pub memory_used_bytes: Option<u64>,
    /// The GPU's recent utilisation, as a percentage.
    pub busy_percent: Option<u8>,
    /// The GPU's temperature.
    pub celsius: Option<u16>,
}

/// A GPU of this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Gpu {
    /// The name that the container engine uses for the GPU.
    pub device: String,
    /// `nvidia`, `amd` or `intel`.
    pub vendor: Option<GpuVendor>,
    /// The GPU's model and readings.
    #[serde(flatten)]
    pub readings: GpuReadings,
    /// `free`, `allocated`, `faulty`, `not-offered`, or `withheld` if programs outside Tombolo have used it in the last five
    /// minutes, so that it isn't lent.
    pub state: GpuState,
    /// What is wrong with a faulty GPU: `gone`, `memory-errors`, `overheated`, or `unchecked` if its health can't be
    /// checked.
    pub fault: Option<GpuFault>,
    /// The allocation that the GPU is assigned to.
    pub allocation: Option<AllocationId>,
}

/// A GPU that a replica uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaGpu {
    /// The replica.
    pub workload: String,
    /// The index of the GPU within the replica, starting at 0.
    pub number: usize,
    /// The container that has the GPU.
    pub container: String,
    /// The GPU's model and readings.
    #[serde(flatten)]
    pub readings: GpuReadings,
}

impl From<UsedGpu> for GpuReadings {
    fn from(UsedGpu { model, memory, usage }: UsedGpu) -> Self {
        Self {
            model,
            memory_bytes: memory,
            memory_used_bytes: usage.memory_used,
            busy_percent: usage.busy_percent,
            celsius: usage.celsius,
        }
    }
}
