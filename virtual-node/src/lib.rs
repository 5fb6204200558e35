//! Virtual nodes: other clusters' capacity as nodes of a Kubernetes cluster.
//!
//! ```text
//!  pods without capacity ─► demand ─► claims (intents that buy capacity) ─► Node objects ─► the cluster's scheduler binds pods
//!                                                                                            │
//!  API server ── exec, logs ─► kubelet ──┐                                                   ▼
//!  Services ── EndpointSlices ─► ports ──┼─ Pool ─► providers ◄── intents that use them ◄─ pods
//!  names of Services ◄─ cluster services ◄───────────┘
//! ```
//! The cluster's API server has all objects, and the node's agent all contracts, so this crate has no store of its own.
//! Each part compares the wanted state with the present one, and continues after a restart of either side.
//!
//! | file | purpose |
//! |---|---|
//! | `pool.rs` | the node's agent and its tunnels, as this crate uses them |
//! | `config.rs` | the configuration |
//! | `nodes.rs`, `nodes/` | virtual nodes, from the purchase of their capacity to its release |
//! | `pods.rs`, `pods/` | the pods on a node, from their start to their end |
//! | `capacity_request.rs`, `application.rs` | the capacity that a pod needs; its conversion to an intent |
//! | `offloading.rs` | whether a pod may run on the nodes of Liqo, or must |
//! | `gpus.rs` | the resource and the labels of a node's GPUs |
//! | `eviction.rs` | the eviction of pods |
//! | `objects.rs`, `pod_id.rs`, `remote_pods.rs` | labels and states of the cluster's objects; the id of a pod; all pods that run at providers |
//! | `kubelet.rs`, `kubelet/` | the HTTPS endpoint for logs, commands and ports |
//! | `services.rs`, `cluster_services.rs` | connections from the cluster's Services to remote pods, and back |
//! | `policies.rs` | names the cluster's rules that have no effect on remote pods |
//! | `mirrors.rs` | offers, contracts and intents as objects of the cluster |

mod application;
mod capacity_request;
mod cluster_services;
mod config;
mod eviction;
mod gpus;
mod kubelet;
mod mirrors;
mod nodes;
mod objects;
mod offloading;
mod pod_id;
mod pods;
mod policies;
mod pool;
mod remote_pods;
mod services;
#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use k8s_openapi::{api::core::v1::Pod, jiff::Timestamp};
use kernel::Time;
use kube::{
    Client, Resource as _,
    api::ApiResource,
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use kubernetes::{ClusterVersion, endpoint_slices};
use tokio::time::timeout;

pub use self::pod_id::workload_of;
pub use self::{
    cluster_services::{ClusterService, ClusterServices},
    config::{Clock, Limits, Role, Settings},
    nodes::{capacity_intent, node_name},
    pool::{ClaimPhase, NodeClaim, Pool, Progress, Table},
};
use self::{
    kubelet::{CpuTimes, Kubelet},
    remote_pods::RemotePods,
};

/// Key of the taint of virtual nodes. Pods that tolerate it can cause one.
pub const TAINT: &str = "tombolo.io/virtual-node";

/// The most bytes of an event's note.
const MAX_NOTE: usize = 1024;
/// Time limit for publishing an event.
const PUBLICATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Virtual nodes can't work in this cluster.
#[derive(Debug, thiserror::Error)]
#[error("cannot create virtual nodes: {0}")]
pub struct VirtualNodesError(String);

/// The state that all parts share.
pub(crate) struct Context {
    pub(crate) client: Client,
    pub(crate) settings: Settings,
    pub(crate) pool: Arc<dyn Pool>,
    pub(crate) pods: Arc<RemotePods>,
    /// The port of the kubelet's endpoint.
    pub(crate) port: u16,
    /// The version of the cluster, which virtual nodes report as their own.
    pub(crate) version: String,
    pub(crate) cluster: ClusterVersion,
    pub(crate) cpu_times: CpuTimes,
    /// The kind EndpointSlice.
    pub(crate) slices: ApiResource,
}

impl Context {
    pub(crate) fn now(&self) -> Time {
        (self.settings.clock)()
    }

    /// Returns the time as the cluster's objects have it.
    pub(crate) fn timestamp(&self) -> Timestamp {
        objects::timestamp(self.now())
    }

    /// Publishes a warning about a pod, for its owner.
    pub(crate) async fn warn(&self, pod: &Pod, reason: &str, action: &str, note: String) {
        let event = Event {
            type_: EventType::Warning,
            reason: reason.to_owned(),
            note: Some(shortened(note, MAX_NOTE)),
            action: action.to_owned(),
            secondary: None,
        };
        let pod = pod.object_ref(&());
        // A recorder takes an event for a repetition of the one before, even if it has another note.
        let reporter = Reporter { controller: "tombolo.io".to_owned(), instance: None };
        let recorder = Recorder::new(self.client.clone(), reporter);
        if let Ok(Err(error)) = timeout(PUBLICATION_TIMEOUT, recorder.publish(&event, &pod)).await {
            tracing::debug!(%error, "cannot publish an event");
        }
    }
}

/// Returns a text of at most `most` bytes, which ends with a whole word.
fn shortened(mut text: String, most: usize) -> String {
    const MARK: &str = " …";
    if text.len() > most {
        let end = text.floor_char_boundary(most - MARK.len());
        text.truncate(text[..end].rfind(char::is_whitespace).unwrap_or(end));
        text.push_str(MARK);
    }
    text
}

/// The virtual nodes of a cluster.
pub struct VirtualNodes {
    context: Arc<Context>,
    kubelet: Kubelet,
    cluster_services: Arc<ClusterServices>,
}

impl VirtualNodes {
    /// Prepares virtual nodes for a cluster.
    ///
    /// # Errors
    /// If the cluster doesn't respond, or this program can't listen at its address.
    pub fn new(
        client: Client,
        settings: Settings,
        pool: Arc<dyn Pool>,
    ) -> BoxFuture<'static, Result<Self, VirtualNodesError>> {
        Box::pin(async move {
            let failed = |error: &dyn std::fmt::Display| VirtualNodesError(error.to_string());
            let version = client.apiserver_version().await.map_err(|error| failed(&error))?;
            let cluster = ClusterVersion::of(&version);
            let version = version.git_version;
            let slices = endpoint_slices(cluster);
            let pods = Arc::new(RemotePods::default());
            let kubelet = Kubelet::listen(&client, settings.address, settings.port);
            let kubelet = kubelet.await.map_err(|error| failed(&error))?;
            let cluster_services =
                ClusterServices::new(client.clone(), slices.clone(), Arc::clone(&pool), Arc::clone(&pods));
            let cluster_services = Arc::new(cluster_services);
            let port = kubelet.port();
            let cpu_times = CpuTimes::default();
            let context = Arc::new(Context { client, settings, pool, pods, port, version, cluster, cpu_times, slices });
            Ok(Self { context, kubelet, cluster_services })
        })
    }

    /// Returns the network of the cluster for remote pods.
    pub fn cluster_services(&self) -> Arc<ClusterServices> {
        Arc::clone(&self.cluster_services)
    }

    /// Runs for ever.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let Self { context, kubelet, cluster_services } = self;
            tokio::join!(
                kubelet.serve(Arc::clone(&context)),
                services::run(Arc::clone(&context)),
                mirrors::run(Arc::clone(&context)),
                policies::run(Arc::clone(&context)),
                cluster_services.run(),
                nodes::run(context),
            );
        })
    }
}

#[cfg(test)]
mod unit_tests {
    use super::shortened;

    #[test]
    fn long_note_ends_with_a_whole_word() {
        assert_eq!(shortened("one two".to_owned(), 7), "one two");
        assert_eq!(shortened("one two three".to_owned(), 12), "one two …");
        assert_eq!(shortened("ä".repeat(10), 12).len(), 12);
    }
}
