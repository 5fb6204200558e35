//! What a stopped workload leaves behind.

pub use rear_proto::data::{DataOptions, DataReport, Deletion, Lifetimes, PodOptions};

use crate::logs::LogLine;

/// What happens to the stopped containers of a pod with [`Lifetimes::Docker`]. Those of other pods are always removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContainerFiles {
    /// They stay for the next start, as after `docker stop`.
    Keep,
    /// They are removed, as after `docker compose down`.
    Remove,
}

/// What a stream from [`Backend::volumes`](crate::backend::Backend::volumes) may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeAccess {
    /// Everything that needs no disk space: listing, reading, pausing the workload, and deleting volumes that are not in use.
    Read,
    /// Writing, too.
    Write {
        /// The most bytes in all volumes of the workload.
        limit: u64,
    },
}

/// The result of [`Backend::stop`](crate::backend::Backend::stop).
#[derive(Debug, Clone, Default)]
pub struct Halted {
    /// The persistent volumes and stopped containers that stay; `None` if there are none.
    pub data: Option<DataReport>,
    /// The end of the workload's log.
    pub log: Vec<LogLine>,
}

impl Halted {
    /// Creates the result for a workload that leaves this data and this log.
    pub const fn new(data: Option<DataReport>, log: Vec<LogLine>) -> Self {
        Self { data, log }
    }
}

/// The container engine or the cluster did not carry out a request, which can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BackendError(String);

impl BackendError {
    /// Creates an error with the message of its cause.
    pub fn new(cause: impl std::fmt::Display) -> Self {
        Self(cause.to_string())
    }
}
