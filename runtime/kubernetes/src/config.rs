//! The settings of the driver.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use driver::logs::Clock;
use driver::network::Network;

/// Settings of the driver.
#[derive(Clone)]
pub struct KubernetesConfig {
    /// The id of the node. The driver removes only objects with this label.
    pub owner: String,
    /// The kubeconfig; `None` for the cluster that this program runs in, or else the usual file.
    pub kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig; `None` for its current one.
    pub context: Option<String>,
    /// The relay for a cluster whose pods can't reach this machine.
    pub relay: Option<RelayConfig>,
    /// The ClusterRole that the driver takes in the namespaces that it creates; `None` if its account has the rights of this
    /// role everywhere.
    pub role: Option<String>,
    /// The RuntimeClass of customers' pods, whose overhead comes on top of their contracts.
    pub runtime_class: Option<String>,
    /// Whether this machine reaches the addresses of pods, as the machines of the cluster do. Otherwise the API server
    /// forwards all connections, which takes longer. Always so in the cluster itself.
    pub reaches_pods: bool,
    /// Log size of each workload, in bytes.
    pub log_bytes: usize,
    /// First pause before a pod is replaced; doubles each time.
    pub backoff: Duration,
    /// Longest pause.
    pub backoff_longest: Duration,
    /// Clock for the timestamps of log lines.
    pub clock: Option<Clock>,
    /// Connects pods to other workloads.
    pub network: Arc<dyn Network>,
}

/// A pod that connects the cluster's pods with this node.
#[derive(Debug, Clone)]
pub struct RelayConfig {
    /// An image of this program.
    pub image: String,
    /// The command with which it calls [`serve_relay`](crate::serve_relay).
    pub command: String,
}

/// The cluster can't be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot use the Kubernetes cluster: {0}")]
pub struct ClusterError(pub(super) String);

/// The names of the PriorityClasses for sold capacity. Without one, a pod has the cluster's default priority.
#[derive(Debug, Clone, Default)]
pub struct PriorityClasses {
    /// For contracts with a notice: below the cluster's own pods, and never preempting.
    pub guest: Option<String>,
    /// For other contracts: never preempting.
    pub firm: Option<String>,
    /// For other contracts that have lost their room: with the same value, but preempting.
    pub reclaim: Option<String>,
}
