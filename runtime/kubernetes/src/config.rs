//! The settings of the driver.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use driver::library::Library;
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
    /// The RuntimeClass of borrowers' pods, whose overhead comes on top of their contracts.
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
    /// Provides files and images from the libraries of borrowers.
    pub library: Arc<dyn Library>,
    /// The port of their loopback address at which the cluster's machines get those images; `None` if pods can't use them.
    pub image_port: Option<u16>,
    /// The longest time that any pod gets to stop, even if the cluster stops it because of a limit or a probe.
    pub longest_grace: Duration,
    /// The priorities of new pods and placeholders.
    pub priority_classes: PriorityClasses,
    /// The storage class of new claims; `None` for the cluster's default.
    pub storage_class: Option<String>,
    /// The RuntimeClass of new pods with NVIDIA's GPUs, unless they have another one.
    pub gpu_class: Option<String>,
    /// Whether set-user-ID programs such as `sudo` work in new containers that want them.
    pub allows_sudo: bool,
    /// The most Services that pods of borrowers may use, one for each name that a pod can open.
    pub max_services: usize,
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
