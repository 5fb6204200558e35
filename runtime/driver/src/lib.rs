//! Runs workloads: the trait that every driver implements, [`Backend`](backend::Backend), with the types that it shares with its caller.
//!
//! The modules have the types of workloads, and the code that several drivers need.
//!
//! | file | contents |
//! |---|---|
//! | `backend.rs` | the trait that drivers implement and the daemon calls |
//! | `spec.rs`, `pod.rs`, `pod/` | specifications of components and of pods |
//! | `lifecycle.rs`, `logs.rs`, `clock.rs` | status, restarts and output of workloads |
//! | `pod_data.rs`, `data.rs` | the data of a running pod; what stopped workloads leave behind |
//! | `image.rs`, `image/` | the configuration of an image, its registry, and logins for that |
//! | `program.rs` | this program in a container of any image |
//! | `library.rs` | images and files from the libraries of borrowers |
//! | `network.rs`, `connections.rs`, `outgoing.rs`, `dns.rs` | the names that workloads can open, and connections to them |
//! | `variables.rs` | the environment variables of a container |
//! | `fair.rs` | fair shares of costly work |
//! | `tasks.rs` | tasks that compile quickly |
//! | `datagrams.rs` | UDP in streams |
//! | `outside.rs`, `patterns.rs`, `tls.rs` | connections to hosts outside of this node |
#![warn(missing_docs)]

pub mod backend;
pub mod clock;
pub mod connections;
pub mod data;
pub mod datagrams;
pub mod dns;
pub mod fair;
pub mod image;
pub mod library;
pub mod lifecycle;
pub mod logs;
pub mod network;
pub mod outgoing;
pub mod outside;
pub mod patterns;
pub mod pod;
pub mod pod_data;
pub mod program;
pub mod spec;
pub mod tasks;
pub mod tls;
pub mod variables;

use std::io::Cursor;
use std::time::Duration;

use rear_proto::pod::PodAnswer;
pub use rear_proto::workload::{Cause, Reason, Status};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::spec::Digest;

/// A byte stream to a port of a workload.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A status change of a workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The workload's [`Spec::id`](spec::Spec::id).
    pub id: String,
    /// The new status.
    pub status: Status,
}

/// Resource usage of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Usage {
    /// Processor time since the start.
    pub cpu: Duration,
    /// Memory in use now, in bytes.
    pub memory_bytes: u64,
    /// Highest memory usage so far, in bytes.
    pub memory_peak_bytes: u64,
}

/// Why a driver rejects a workload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The module isn't in the cache yet.
    #[error("module {0} is not in the cache")]
    UnknownModule(Digest),
    /// A workload with this id exists.
    #[error("workload {0} already exists")]
    AlreadyExists(String),
    /// No driver could satisfy the specification.
    #[error("cannot run the workload: {0}")]
    Invalid(String),
    /// The node is shutting down.
    #[error("the driver is shutting down")]
    ShuttingDown,
}

/// Why a call to a container failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The driver can't carry out such calls.
    #[error("the provider's container engine doesn't support this operation")]
    Unsupported,
    /// The call has invalid parts.
    #[error("the call is invalid")]
    Invalid,
    /// The pod doesn't exist, or its cluster doesn't respond.
    #[error("the pod can't be reached now")]
    Unavailable,
    /// The provider's cluster has refused the call with this HTTP status.
    #[error(
        "the provider's cluster refused the call (HTTP {0}): check that the container's name is correct and that the \
        container is running"
    )]
    Refused(u16),
}

/// Returns the answer to a call that is a text.
pub fn text_answer(status: u16, text: impl Into<Vec<u8>>) -> (PodAnswer, Box<dyn Stream>) {
    let stream = tokio::io::join(Cursor::new(text.into()), tokio::io::empty());
    (PodAnswer { status, headers: Vec::new() }, Box::new(stream))
}

/// Why a stream could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    /// No workload has this id.
    #[error("workload {0} not found")]
    UnknownWorkload(String),
    /// The specification doesn't list the port.
    #[error("workload {id} has no port {port}")]
    UnknownPort {
        /// Id of the workload.
        id: String,
        /// The requested port.
        port: u16,
    },
    /// The workload accepts no streams now: it is starting, stopping or ended, or it is a command.
    #[error("workload {0} is not accepting connections")]
    NotServing(String),
    /// The workload has reached its limit of connections.
    #[error("workload {0} has too many connections")]
    Busy(String),
}
