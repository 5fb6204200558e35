//! The resources that the containers of a pod use, as autoscalers and `kubectl top` need them.
//!
//! A usage travels as JSON. Readers ignore fields that they don't know.

use serde::{Deserialize, Serialize};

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
    pub gpus: Vec<GpuUsage>,
}

/// The usage of one GPU. A value is `None` if the driver doesn't report it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GpuUsage {
    /// Its model, or else its vendor.
    pub model: String,
    /// The part of the last moments in which it computed, in per cent.
    pub busy_percent: Option<u8>,
    /// Its used memory, in bytes.
    pub memory_used: Option<u64>,
    /// All its memory, in bytes.
    pub memory: Option<u64>,
    /// Its temperature, in degrees Celsius.
    pub celsius: Option<u16>,
}
