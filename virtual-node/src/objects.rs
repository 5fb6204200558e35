//! Labels of the cluster's objects, and their state.

use k8s_openapi::{
    api::core::v1::{NodeSelectorTerm, Pod, PodSpec},
    jiff::Timestamp,
};
use kernel::Time;
use kube::ResourceExt as _;

/// Label by which managed clusters recognise virtual nodes, and keep their own pods away.
pub(crate) const TYPE: (&str, &str) = ("type", "virtual-kubelet");
/// Label with the Tombolo node that owns a virtual node.
pub(crate) const OWNER: &str = "tombolo.io/consumer";
/// Label with the provider's domain.
pub(crate) const DOMAIN: &str = "tombolo.io/domain";
/// Returns whether a pod belongs to the node itself, rather than to an application.
pub(crate) fn belongs_to_daemon_set(pod: &Pod) -> bool {
    pod.owner_references().iter().any(|owner| owner.kind == "DaemonSet")
}

/// Returns whether a pod has ended for good.
pub(crate) fn has_ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}

/// Returns whether a pod accepts connections.
pub(crate) fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let is_ready = conditions.into_iter().any(|condition| condition.type_ == "Ready" && condition.status == "True");
    is_ready && pod.metadata.deletion_timestamp.is_none()
}

/// Returns a time as the cluster's objects have it.
pub(crate) fn timestamp(time: Time) -> Timestamp {
    Timestamp::from_millisecond(i64::try_from(time.0).unwrap_or_default()).unwrap_or_default()
}

/// Returns the conditions for the node of a pod.
pub(crate) fn node_terms(spec: &PodSpec) -> impl Iterator<Item = &NodeSelectorTerm> {
    let affinity = spec.affinity.iter().filter_map(|affinity| affinity.node_affinity.as_ref());
    let terms = affinity.filter_map(|affinity| affinity.required_during_scheduling_ignored_during_execution.as_ref());
    terms.flat_map(|selector| &selector.node_selector_terms)
}
