//! Specification of a workload for its driver, with all limits.

use std::collections::BTreeMap;
use std::time::Duration;

pub use kernel::Digest;
pub use rear_proto::workload::Restart;

/// One replica of a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spec {
    /// Identifies the replica on this node; chosen by the caller, and includes the contract.
    pub id: String,
    /// Digest of the module, which must be in the cache already.
    pub component: Digest,
    /// Arguments after the program's name.
    pub args: Vec<String>,
    /// All environment variables; the workload sees none of the node's own.
    pub env: BTreeMap<String, String>,
    /// Ports that [`Backend::connect`](crate::backend::Backend::connect) accepts. They all lead to the component's one HTTP
    /// handler.
    pub ports: Vec<u16>,
    /// Resource limits.
    pub limits: Limits,
    /// Whether to restart it when it ends.
    pub restart: Restart,
    /// Permissions to access anything outside of its own memory.
    pub allow: Allow,
}

/// Resource limits of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Memory of all its instances together, in bytes.
    pub memory_bytes: u64,
    /// Processor time, in thousandths of a core.
    pub cpu_millis: u64,
    /// Size of its scratch directory, in bytes.
    pub storage_bytes: u64,
    /// Longest lifetime, including restarts; `None` for no limit.
    pub wall: Option<Duration>,
}

/// Permissions of a workload: those that its intent requests and the provider grants. By default, none.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Allow {
    /// Hosts that accept its outgoing HTTP requests: `example.org`, `example.org:8080` or `*.example.org`.
    pub network: Vec<String>,
    /// Whether it has a directory `/scratch`, empty at the start and deleted at the end.
    pub scratch: bool,
}
