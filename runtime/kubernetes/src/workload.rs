//! The state of one workload.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use driver::lifecycle::Lifecycle;
use driver::logs::Logs;
use driver::pod::PodSpec;
use driver::pod_data::PodData;
use rear_proto::pod::PodReport;
use tokio::sync::watch;

use super::cluster::Cluster;
use super::watching::Key;

/// State shared between the driver and the task.
pub(super) struct Workload {
    pub(super) spec: Arc<PodSpec>,
    /// The time that its containers get to stop: its own wish, within the limit of this node.
    pub(super) grace: Duration,
    pub(super) lifecycle: Lifecycle,
    pub(super) logs: Arc<Logs>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) key: Key,
    /// The state of its containers, for the customer.
    pub(super) report: watch::Sender<PodReport>,
    pub(super) data: PodData,
    /// The claims that its task has left; unset if that has not removed everything else.
    pub(super) left: OnceLock<BTreeSet<String>>,
}
