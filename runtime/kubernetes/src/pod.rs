//! The state of one workload.
//!
//! | file | contents |
//! |---|---|
//! | `task.rs` | creates the pod, follows it, and replaces it |
//! | `status.rs`, `report.rs` | the meaning of its status; the states of its containers, for the borrower |
//! | `output.rs` | copies the output of its containers to the log |
//! | `program.rs` | runs this program in a container of any image |
//! | `library_files.rs` | files from the libraries of borrowers |

pub(crate) mod library_files;
mod output;
pub(crate) mod program;
mod report;
pub(crate) mod status;
pub(crate) mod task;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use driver::lifecycle::Lifecycle;
use driver::logs::Logs;
use driver::pod::PodSpec;
use driver::pod_data::PodData;
use rear_proto::pod::PodReport;
use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::cluster::own_pods::Key;

/// State shared between the driver and the task.
pub(super) struct Workload {
    pub(super) spec: Arc<PodSpec>,
    /// The time that its containers get to stop: its own wish, within the limit of this node.
    pub(super) grace: Duration,
    /// The time that it gets if the cluster preempts it; `None` under a firm contract.
    pub(super) notice: Option<Duration>,
    pub(super) lifecycle: Lifecycle,
    pub(super) logs: Arc<Logs>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) key: Key,
    /// The state of its containers, for the borrower.
    pub(super) report: watch::Sender<PodReport>,
    pub(super) data: PodData,
    /// About the names that it has yet to look up again.
    pub(super) address_warnings: parking_lot::Mutex<Vec<String>>,
    /// The limit on files outside of volumes that its log has last named.
    pub(super) noted_disk: AtomicU64,
    /// Whether it has had its one chance to copy claims to larger ones.
    pub(super) has_tried_copy: AtomicBool,
    /// The claims that its task has left; unset if that has not removed everything else.
    pub(super) left: OnceLock<BTreeSet<String>>,
}
