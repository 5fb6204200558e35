//! The use of processors and memory, now and over the last hour.

use kernel::{Resources, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An amount of capacity, as plain numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Capacity {
    /// CPU, in thousandths of a core.
    pub millicores: u64,
    /// Memory, in bytes.
    pub memory_bytes: u64,
    /// Number of GPUs.
    pub gpus: u64,
}

impl Capacity {
    /// Returns the sum of this and another amount.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            millicores: self.millicores.saturating_add(other.millicores),
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
            gpus: self.gpus.saturating_add(other.gpus),
        }
    }
}

impl From<Resources> for Capacity {
    fn from(Resources { cpu, memory, gpu, .. }: Resources) -> Self {
        Self { millicores: cpu.to_millis(), memory_bytes: memory.to_units(), gpus: gpu.to_units() }
    }
}

/// The resource usage of an intent, as its providers measure it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Usage {
    /// The usage of each running replica.
    pub replicas: Vec<ReplicaUsage>,
    /// The combined usage of the intent's replicas over the last hour, oldest first and at least 30 s apart.
    pub history: Vec<UsagePoint>,
}

/// The latest resource usage of a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaUsage {
    /// The replica.
    pub workload: String,
    /// The replica's CPU usage, in thousandths of a core; `null` until the usage has been sampled twice, or if the
    /// provider doesn't report it.
    pub millicores: Option<u64>,
    /// The replica's memory usage; `null` if its provider doesn't report it.
    pub memory_bytes: Option<u64>,
    /// The CPU that the replica may use.
    pub reserved_millicores: u64,
    /// The memory that the replica may use.
    pub reserved_memory_bytes: u64,
}

/// The resource usage of an intent at one point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UsagePoint {
    /// The time, in milliseconds since 1970.
    pub at: Time,
    /// CPU, in thousandths of a core.
    pub millicores: u64,
    /// Memory, in bytes.
    pub memory_bytes: u64,
}

/// The allocated capacity of this node at one point in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct NodePoint {
    /// The time, in milliseconds since 1970.
    pub at: Time,
    /// All capacity that the node offers.
    pub offered: Capacity,
    /// The capacity allocated to the node's own intents.
    pub own: Capacity,
    /// The capacity allocated to other nodes.
    pub lent: Capacity,
    /// The capacity that this node has bought or borrowed from other nodes.
    pub borrowed: Capacity,
}

/// The capacity that one borrower has held on this node in the last 30 days, whether paid or free.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Lending {
    /// The borrower's partner name or node name. If neither is known, this is its node id.
    #[serde(rename = "customer")]
    pub borrower: String,
    /// Number of the borrower's contracts that were in use during that time.
    pub contracts: usize,
    /// Number of the borrower's contracts that are still in use.
    pub in_force: usize,
    /// The start of the period covered, in milliseconds since 1970.
    pub since: Time,
    /// The CPU that the borrower has held, in core-seconds.
    pub core_seconds: u64,
    /// The memory that the borrower has held, in GiB-seconds.
    pub gib_seconds: u64,
    /// The GPUs that the borrower has held, in GPU-seconds.
    pub gpu_seconds: u64,
}
