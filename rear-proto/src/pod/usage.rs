//! The resources that the containers of a pod use, as autoscalers and `kubectl top` need them.
//!
//! A usage travels as JSON. Readers ignore fields that they don't know.

use kernel::Quantity;
use serde::{Deserialize, Serialize};

use crate::gpu::{Device, GpuUsage};

/// The most bytes of a usage that a reader accepts.
pub const MAX_USAGE: u64 = 64 << 10;

/// The usage of a pod's containers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodUsage {
    /// Its containers that run.
    pub containers: Vec<ContainerUsage>,
}

/// The usage of one container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ContainerUsage {
    /// Its name.
    pub name: String,
    /// The processor time since its start, in nanoseconds; `None` if the provider knows only `cpu_rate`.
    pub cpu_time: Option<u64>,
    /// The processor time per second, in nanoseconds, over the last moments.
    pub cpu_rate: u64,
    /// The memory that the system can't take back, in bytes.
    pub memory: u64,
    /// Its GPUs, if the provider measures them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gpus: Vec<UsedGpu>,
}

/// A GPU of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UsedGpu {
    /// Its model, or else its vendor.
    pub model: String,
    /// All its memory, in bytes.
    pub memory: Option<u64>,
    /// Its usage.
    pub usage: GpuUsage,
}

impl From<&Device> for UsedGpu {
    fn from(Device { description, usage, .. }: &Device) -> Self {
        Self { model: description.name(), memory: description.memory.map(Quantity::to_units), usage: *usage }
    }
}
