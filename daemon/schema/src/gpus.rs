//! GPUs, with their use and their faults.

use kernel::AllocationId;
use rear_proto::pod::UsedGpu;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// The model of a GPU, and its latest readings. A value is `null` if the driver doesn't report it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GpuReadings {
    /// Its model, or else its vendor.
    pub model: String,
    /// Its total memory.
    pub memory_bytes: Option<u64>,
    /// Its used memory.
    pub memory_used_bytes: Option<u64>,
    /// Its recent utilisation, as a percentage.
    pub busy_percent: Option<u8>,
    /// Its temperature.
    pub celsius: Option<u16>,
}

/// A GPU of this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Gpu {
    /// Its name for the container engine.
    pub device: String,
    /// `nvidia`, `amd` or `intel`.
    pub vendor: Option<EnumValue>,
    /// Its model and readings.
    #[serde(flatten)]
    pub readings: GpuReadings,
    /// `free`, `allocated`, `faulty` or `not-offered`.
    pub state: EnumValue,
    /// `gone`, `memory-errors`, `overheated` or `unchecked`, if it is faulty.
    pub fault: Option<EnumValue>,
    /// The allocation that has it.
    pub allocation: Option<AllocationId>,
}

/// A GPU that a replica uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaGpu {
    /// The replica.
    pub workload: String,
    /// Its number among those of the replica, from 0.
    pub number: usize,
    /// The container that has it.
    pub container: String,
    /// Its model and readings.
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
