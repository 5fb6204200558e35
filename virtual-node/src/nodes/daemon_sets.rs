//! The pods that DaemonSets start on each virtual node, which needs capacity for them, too.

use std::sync::Arc;

use k8s_openapi::{
    api::{
        apps::v1::DaemonSet,
        core::v1::{Pod, PodSpec},
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kernel::Resources;
use kube::{Api, Client, ResourceExt as _, api::ListParams};
use kubernetes::with_timeout;
use orchestrator::intent::Constraints;

use super::{allocatable::sum, requests::PodSize};
use crate::{
    TAINT,
    capacity_request::{CapacityRequest, capacity_request, foreign_label},
    gpus::GpuRequest,
    objects::{TYPE, belongs_to_daemon_set, node_terms},
};

/// The pods that DaemonSets start on each virtual node.
#[derive(Debug, Clone, Default)]
pub(crate) struct DaemonSetPods(Vec<DaemonPod>);

/// A pod that a DaemonSet starts on each virtual node.
#[derive(Debug, Clone)]
struct DaemonPod {
    /// Its requests, as the scheduler counts them.
    requests: Resources,
    /// The capacity that it needs at a provider; `None` if it needs a machine of the cluster, so that no provider runs it.
    capacity: Option<CapacityRequest>,
    /// Whether it selects machines with GPUs, as their drivers and monitors do.
    follows_gpus: bool,
    /// Whether the scheduler also binds it to nodes of Liqo.
    reaches_liqo: bool,
    /// Whether purchases have room for its requests, although no provider may run it.
    needs_room: bool,
}

impl DaemonPod {
    /// Returns the pod if the scheduler may bind it to a virtual node.
    fn of(mut pod: Pod) -> Option<Self> {
        let spec = pod.spec.as_mut()?;
        // The controller writes the name of the node there.
        let terms = spec.affinity.iter_mut().filter_map(|affinity| affinity.node_affinity.as_mut());
        let terms = terms.filter_map(|affinity| affinity.required_during_scheduling_ignored_during_execution.as_mut());
        terms.flat_map(|selector| &mut selector.node_selector_terms).for_each(|term| term.match_fields = None);
        if !tolerates(spec) || avoids(spec) || foreign_label(spec).is_some() {
            return None;
        }
        let follows_gpus = GpuRequest::of(spec).needless_label().is_some();
        let requests = kubernetes::requested(spec);
        let reaches_liqo = reaches_liqo(spec);
        Some(Self { requests, capacity: capacity_request(&pod).ok(), follows_gpus, reaches_liqo, needs_room: false })
    }

    fn size(&self) -> PodSize {
        let room = if self.needs_room { self.requests } else { Resources::default() };
        let limits = self.capacity.as_ref().map_or(room, |capacity| capacity.resources);
        PodSize { requests: self.requests, limits }
    }
}

impl DaemonSetPods {
    /// Lists the DaemonSets of the cluster.
    pub(crate) async fn list(client: &Client) -> Self {
        // Their number matters more than their last change.
        let all = Api::<DaemonSet>::all(client.clone());
        match with_timeout(all.list(&ListParams::default().match_any())).await {
            Ok(all) => Self::new(all.items),
            Err(error) => {
                tracing::warn!(%error, "cannot list DaemonSets, so virtual nodes get no extra capacity for DaemonSet pods");
                Self::default()
            }
        }
    }

    pub(crate) fn new(daemon_sets: Vec<DaemonSet>) -> Self {
        Self(daemon_sets.into_iter().filter_map(pod).filter_map(DaemonPod::of).collect())
    }

    /// Gives room to the pods that need a machine, too: a node of Liqo has no more than its contract, and the scheduler counts them.
    pub(crate) fn count_for_liqo(&mut self) {
        self.0.iter_mut().for_each(|pod| pod.needs_room = pod.reaches_liqo);
    }

    /// Returns their sizes on a node in this place.
    pub(crate) fn sizes(&self, place: &Constraints) -> Vec<PodSize> {
        let may_use = |pod: &&DaemonPod| pod.capacity.as_ref().is_none_or(|capacity| capacity.can_run(place));
        let present = self.0.iter().filter(|pod| !pod.follows_gpus || !place.gpu.is_empty());
        present.filter(may_use).map(DaemonPod::size).collect()
    }

    /// Returns the resources that they take at the provider of a node in this place.
    pub(crate) fn on(&self, place: &Constraints) -> Resources {
        sum(self.sizes(place).iter().map(|size| size.limits))
    }
}

/// Returns the sizes of DaemonSets' pods that wait for this node.
pub(crate) fn waiting_for(node: &str, pending: &[Arc<Pod>]) -> Vec<PodSize> {
    let waiting = pending.iter().filter(|pod| belongs_to_daemon_set(pod) && machine(pod) == Some(node));
    waiting.filter_map(|pod| DaemonPod::of(Pod::clone(pod))).map(|pod| pod.size()).collect()
}

/// Returns the node that a DaemonSet's pod is for.
fn machine(pod: &Pod) -> Option<&str> {
    let terms = node_terms(pod.spec.as_ref()?).flat_map(|term| term.match_fields.iter().flatten());
    terms.filter(|rule| rule.key == "metadata.name").find_map(|rule| rule.values.as_ref()?.first()).map(String::as_str)
}

/// Returns a pod of a DaemonSet.
fn pod(set: DaemonSet) -> Option<Pod> {
    let name = set.name_any();
    let template = set.spec?.template;
    let metadata = ObjectMeta { name: Some(name), ..template.metadata.unwrap_or_default() };
    Some(Pod { metadata, spec: template.spec, status: None })
}

/// Returns whether the pod tolerates the taint of virtual nodes.
fn tolerates(spec: &PodSpec) -> bool {
    spec.tolerations.iter().flatten().any(|toleration| {
        toleration.key.as_deref().is_none_or(|key| key == TAINT)
            && toleration.operator.as_deref() == Some("Exists")
            && toleration.effect.as_deref().is_none_or(|effect| effect == "NoSchedule")
    })
}

/// Returns whether the pod tolerates the taint of Liqo's nodes, and doesn't avoid them by their label.
fn reaches_liqo(spec: &PodSpec) -> bool {
    let mut rules = node_terms(spec).flat_map(|term| term.match_expressions.iter().flatten());
    let avoids =
        rules.any(|rule| rule.key == "liqo.io/type" && matches!(rule.operator.as_str(), "NotIn" | "DoesNotExist"));
    let tolerates = spec.tolerations.iter().flatten().any(|toleration| {
        toleration.key.as_deref().is_none_or(|key| key == kubernetes::liqo::TAINT)
            && toleration.effect.as_deref().is_none_or(|effect| effect == "NoExecute")
    });
    tolerates && !avoids
}

/// Returns whether the pod avoids virtual nodes by their type, as those of managed clusters do.
fn avoids(spec: &PodSpec) -> bool {
    let mut rules = node_terms(spec).flat_map(|term| term.match_expressions.iter().flatten());
    rules.any(|rule| rule.key == TYPE.0 && matches!(rule.operator.as_str(), "NotIn" | "DoesNotExist"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn capacity_is_for_pods_that_virtual_nodes_get_and_can_run() {
        let limits = json!({"limits": {"cpu": "100m", "memory": "16Mi"}});
        let takes = |field: &str, value: Value| {
            let mut spec = json!({
                "containers": [{"name": "log", "image": "log:1", "resources": limits}],
                "tolerations": [{"operator": "Exists"}],
            });
            spec[field] = value;
            let template = json!({"metadata": {"labels": {"app": "log"}}, "spec": spec});
            let set = json!({"metadata": {"name": "log"}, "spec": {"selector": {}, "template": template}});
            DaemonSetPods::new(vec![serde_json::from_value(set).unwrap()]).on(&Constraints::default()).cpu.to_millis()
        };
        assert_eq!(takes("hostNetwork", json!(false)), 100);
        assert_eq!(takes("hostNetwork", json!(true)), 0, "it needs a machine");
        assert_eq!(takes("tolerations", json!([{"key": "other", "operator": "Exists"}])), 0);
        let rule = json!({"key": "type", "operator": "NotIn", "values": ["virtual-kubelet"]});
        let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [rule]}]});
        let affinity = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}});
        assert_eq!(takes("affinity", affinity), 0);
    }

    #[test]
    fn pod_waits_for_the_node_that_its_controller_names() {
        let rule = json!({"key": "metadata.name", "operator": "In", "values": ["tombolo-1"]});
        let terms = json!({"nodeSelectorTerms": [{"matchFields": [rule]}]});
        let pod = json!({
            "metadata": {"name": "log-x", "ownerReferences": [{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "log", "uid": "1"}]},
            "spec": {
                "containers": [{"name": "log", "image": "log:1"}],
                "tolerations": [{"operator": "Exists"}],
                "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}},
            },
        });
        let pending = [Arc::new(serde_json::from_value(pod).unwrap())];
        assert_eq!(waiting_for("tombolo-1", &pending).len(), 1);
        assert_eq!(waiting_for("tombolo-2", &pending).len(), 0);
    }
}
