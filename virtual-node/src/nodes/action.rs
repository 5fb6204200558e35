//! The actions that follow from decisions about virtual nodes.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, NodeStatus, Pod};
use kernel::IntentId;
use orchestrator::intent::Intent;

/// An action in the cluster or the pool. Repeating it changes nothing.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Action {
    /// Buys capacity.
    BuyCapacity {
        id: IntentId,
        intent: Box<Intent>,
    },
    /// Releases capacity, and with it the contract.
    ReleaseCapacity(IntentId),
    /// Creates a Node object.
    CreateNode(Box<Node>),
    /// Gives a node the provider id that it lacks.
    SetProviderId {
        node: String,
    },
    PublishStatus {
        node: String,
        status: Box<NodeStatus>,
    },
    /// Tells the scheduler to bind no more pods to a node; `is_idle` if only because it has none.
    Cordon {
        node: String,
        is_idle: bool,
    },
    /// Tells the scheduler to use a node again that was idle.
    Uncordon {
        node: String,
    },
    /// Evicts a pod, so that its controller replaces it. Its disruption budget may refuse that for a while.
    EvictPod(Arc<Pod>),
    /// Deletes a pod in spite of its disruption budget.
    DeletePod(Arc<Pod>),
    /// Deletes a Node object; its finalizer keeps it.
    DeleteNode {
        node: String,
    },
    /// Removes the objects of a node whose capacity is released: nothing runs there any more.
    RemoveNode {
        claim: IntentId,
        node: Arc<Node>,
    },
    /// Tells the owner of a pod why it gets no virtual node.
    Warn {
        pod: Arc<Pod>,
        reason: String,
    },
}
