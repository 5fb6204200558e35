//! The capacity that a pod needs, and the conditions for its node.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{NodeAffinity, Pod, PodSpec, Volume};
use kernel::{Quantity, Resources};
use kube::ResourceExt as _;
use manifests::InvalidManifests;
use orchestrator::intent::{Constraints, GpuFilters};
use rear_proto::price::Rate;
use serde_json::{Value, json};

use crate::{
    gpus::{GpuRequest, NodeGpus},
    objects::{DOMAIN, TYPE, belongs_to_daemon_set, node_terms},
    offloading::{self, Unfit},
};

/// The labels of virtual nodes that a pod can ask for.
const LABELS: [&str; 6] = [
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/os",
    "kubernetes.io/arch",
    "kubernetes.io/os",
    "topology.kubernetes.io/region",
    "topology.kubernetes.io/zone",
];
/// The capacity that a pod needs.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct CapacityRequest {
    /// The pod's id.
    pub(crate) uid: String,
    /// The resources that it takes at a provider, with one pod.
    pub(crate) resources: Resources,
    pub(crate) place: Constraints,
    pub(crate) max_price: Option<Rate>,
    pub(crate) max_gpu_price: Option<Rate>,
    pub(crate) gpus: GpuRequest,
    /// Whether it has conditions in annotations, which the scheduler doesn't read.
    pub(crate) is_annotated: bool,
    /// Whether it refuses to share its node with some pods.
    pub(crate) needs_own_node: bool,
    /// Whether it refuses the nodes of this program, and only accepts those of Liqo.
    pub(crate) needs_liqo: bool,
}

impl CapacityRequest {
    /// Returns whether the pod can run on a node that was bought for `place`.
    pub(crate) fn can_run(&self, place: &Constraints) -> bool {
        self.is_at(place) && self.place.gpu.0.iter().all(|filter| place.gpu.0.contains(filter))
    }

    /// Returns whether a node that was bought for `place` is meant for the pod; `node` has its GPUs once it exists. A pod without
    /// GPUs would keep a dear node, and the room that the pods with GPUs need.
    pub(crate) fn may_use(&self, place: &Constraints, node: Option<&NodeGpus>) -> bool {
        if self.needs_liqo && node.is_some() {
            return false;
        }
        if self.resources.gpu.is_zero() {
            return self.is_at(place) && place.gpu.is_empty() && node.is_none_or(|gpus| gpus.resources.is_empty());
        }
        match node {
            None => self.can_run(place),
            Some(gpus) if self.is_annotated => self.can_run(place) && self.gpus.accepts(gpus),
            Some(gpus) => self.is_at(place) && self.gpus.accepts(gpus),
        }
    }

    /// Returns whether a place meets the pod's conditions, apart from those on GPUs.
    fn is_at(&self, place: &Constraints) -> bool {
        let plain = |place: &Constraints| Constraints { gpu: GpuFilters::default(), ..place.clone() };
        let own = plain(&self.place);
        let mut place = plain(place);
        // An ordered node has all three of these, and a pod may ask for some of them.
        place.architecture.take_if(|_| own.architecture.is_none());
        place.location.take_if(|_| own.location.is_none());
        place.domains.retain(|_| !own.domains.is_empty());
        own == Constraints::default() || own == place
    }
}

/// Returns the resources and conditions of a pod, without reading its ConfigMaps and Secrets.
///
/// # Errors
/// A sentence for the pod's owner, if no provider can run the pod.
pub(crate) fn capacity_request(pod: &Pod) -> Result<CapacityRequest, String> {
    let mut spec = pod.spec.clone().unwrap_or_default();
    let needs_liqo = offloading::needs_liqo(&spec);
    if needs_liqo {
        offloading::remove_rules(&mut spec);
    }
    let needs_liqo = needs_liqo && spec.node_name.is_none();
    if spec.node_name.is_some() && !chooses_place(pod) {
        // The scheduler has already decided about the rules for its node.
        (spec.node_selector, spec.affinity) = (None, None);
    }
    if let Some(volume) = spec.volumes.iter().flatten().find(|volume| is_local(volume)) {
        return Err(format!(
            "volume '{}' exists only in this cluster: remove the toleration for virtual nodes, so that the pod runs \
             locally",
            volume.name
        ));
    }
    if spec.host_network == Some(true) {
        return Err(
            "pods on virtual nodes can't use the host's network: remove hostNetwork or the toleration for virtual \
             nodes"
                .to_owned(),
        );
    }
    if let Some(label) = foreign_label(&spec) {
        return Err(format!(
            "virtual nodes have no label '{label}': remove the pod's selector or affinity rule for this label, or remove \
             the pod's toleration for virtual nodes"
        ));
    }
    let gpus = GpuRequest::of(&spec);
    if let Some(label) = gpus.needless_label().filter(|_| spec.node_name.is_none()) {
        return Err(format!("the pod selects '{label}', but asks for no GPU: add a limit such as 'nvidia.com/gpu: 1'"));
    }
    let mut selector = spec.node_selector.take().unwrap_or_default();
    selector.remove(TYPE.0);
    let domain = selector.remove(DOMAIN);
    let affinity = spec.affinity.take();
    let apart = affinity.as_ref().and_then(|affinity| affinity.pod_anti_affinity.as_ref());
    let needs_own_node =
        apart.is_some_and(|affinity| affinity.required_during_scheduling_ignored_during_execution.is_some());
    let mut required = affinity
        .and_then(|affinity| affinity.node_affinity)
        .map(|affinity| NodeAffinity { preferred_during_scheduling_ignored_during_execution: None, ..affinity });
    if belongs_to_daemon_set(pod) {
        // Its controller has written the name of the node there.
        let terms = required
            .iter_mut()
            .filter_map(|affinity| affinity.required_during_scheduling_ignored_during_execution.as_mut());
        terms.flat_map(|selector| &mut selector.node_selector_terms).for_each(|term| term.match_fields = None);
    }
    leave_out_contents(&mut spec);
    let mut written = object(pod, spec, "");
    written["metadata"]["annotations"] = json!(pod.annotations());
    written["spec"]["nodeSelector"] = json!(selector);
    written["spec"]["affinity"] = json!({"nodeAffinity": required});
    let converted = manifests::convert_values("pod", vec![written], || [0; 32]);
    let mut intent = converted.map_err(|error| reason(&error))?.intent;
    intent.place.domains.extend(domain);
    let resources = intent.workloads.first().map(|component| component.workload.resources).unwrap_or_default();
    let resources = Resources { pods: Quantity::units(1), ..resources };
    if needs_liqo {
        offloading::check(pod).map_err(offloading::refusal)?;
        if !resources.gpu.is_zero() {
            return Err(offloading::refusal(Unfit::Gpus));
        }
    }
    Ok(CapacityRequest {
        uid: pod.uid().unwrap_or_default(),
        resources,
        place: intent.place,
        max_price: intent.ceiling,
        max_gpu_price: intent.gpu_ceiling.filter(|_| !resources.gpu.is_zero()),
        gpus,
        is_annotated: chooses_place(pod),
        needs_own_node,
        needs_liqo,
    })
}

/// Checks that a provider can run a pod, and that the pod may use a node that was bought for `place`. The scheduler knows node
/// selectors, but no annotations.
///
/// # Errors
/// A sentence for the pod's owner.
pub(crate) fn check(pod: &Pod, place: &Constraints) -> Result<(), String> {
    let request = capacity_request(pod)?;
    // A stored intent of an earlier version has GPUs without conditions.
    if request.can_run(place) || !request.is_annotated || place.gpu.is_empty() && request.is_at(place) {
        return Ok(());
    }
    Err("the pod's annotations ask for a placement, but the pod was scheduled on a virtual node that doesn't match \
         them: use a node selector instead, because the Kubernetes scheduler ignores annotations"
        .to_owned())
}

/// Returns whether an annotation of the pod can choose its place.
fn chooses_place(pod: &Pod) -> bool {
    pod.annotations().keys().any(|key| manifests::chooses_place(key))
}

/// Returns a label that the pod's node must have, and that no virtual node has.
pub(crate) fn foreign_label(spec: &PodSpec) -> Option<&str> {
    let selector = spec.node_selector.iter().flat_map(BTreeMap::keys);
    let selector = selector.filter(|label| ![TYPE.0, DOMAIN].contains(&label.as_str()));
    let rules = node_terms(spec).flat_map(|term| term.match_expressions.iter().flatten());
    let rules = rules.filter(|rule| matches!(rule.operator.as_str(), "In" | "Exists")).map(|rule| &rule.key);
    selector.chain(rules).map(String::as_str).find(|label| !LABELS.contains(label) && !manifests::is_gpu_label(label))
}

/// Returns whether the content of a volume exists only in the cluster.
fn is_local(volume: &Volume) -> bool {
    let others = Volume {
        name: String::new(),
        config_map: None,
        downward_api: None,
        empty_dir: None,
        projected: None,
        secret: None,
        ..volume.clone()
    };
    others != Volume::default()
}

/// Leaves out the contents of ConfigMaps and Secrets. They change nothing about the capacity, nor whether a provider can run the pod.
fn leave_out_contents(spec: &mut PodSpec) {
    for container in spec.containers.iter_mut().chain(spec.init_containers.iter_mut().flatten()) {
        container.env_from = None;
        for variable in container.env.iter_mut().flatten() {
            variable
                .value_from
                .take_if(|value_from| value_from.config_map_key_ref.is_some() || value_from.secret_key_ref.is_some());
        }
    }
    for volume in spec.volumes.iter_mut().flatten() {
        (volume.config_map, volume.secret) = (None, None);
        for source in volume.projected.iter_mut().flat_map(|projected| projected.sources.iter_mut().flatten()) {
            (source.config_map, source.secret) = (None, None);
        }
    }
    spec.image_pull_secrets = None;
}

/// Returns the pod without everything that only its scheduler needs. `host` is the address of its node.
pub(crate) fn object(pod: &Pod, mut spec: PodSpec, host: &str) -> Value {
    for container in spec.containers.iter_mut().chain(spec.init_containers.iter_mut().flatten()) {
        for variable in container.env.iter_mut().flatten() {
            let field = variable.value_from.as_ref().and_then(|source| source.field_ref.as_ref());
            if field.is_some_and(|field| matches!(field.field_path.as_str(), "status.hostIP" | "status.hostIPs")) {
                (variable.value, variable.value_from) = (Some(host.to_owned()), None);
            }
        }
    }
    let spec = PodSpec {
        node_name: None,
        node_selector: None,
        affinity: None,
        tolerations: None,
        topology_spread_constraints: None,
        scheduler_name: None,
        priority_class_name: None,
        // The virtual node applies them to the pod's status.
        readiness_gates: None,
        ..spec
    };
    json!({
        "apiVersion": "v1", "kind": "Pod", "spec": spec,
        "metadata": {"name": pod.name_any(), "namespace": pod.namespace(), "labels": pod.labels()},
    })
}

/// Returns the errors in one line.
pub(crate) fn reason(error: &InvalidManifests) -> String {
    error.to_string().lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn pod(spec: Value) -> Pod {
        serde_json::from_value(json!({
            "metadata": {"name": "web-0", "namespace": "shop", "uid": "6b1f2c1e-3d5a-4b7e-9f00-112233445566"}, "spec": spec,
        }))
        .unwrap()
    }

    #[test]
    fn request_has_the_limits_and_the_place_of_the_pod() {
        let limits = json!({"limits": {"cpu": "500m", "memory": "1Gi"}, "requests": {"cpu": "100m"}});
        let request = capacity_request(&pod(json!({
            "containers": [{"name": "web", "image": "nginx:1.27", "resources": limits}],
            "nodeSelector": {"type": "virtual-kubelet", "tombolo.io/domain": "beta", "topology.kubernetes.io/region": "IT"},
        })))
        .unwrap();
        assert_eq!((request.resources.cpu, request.resources.pods), (Quantity::millis(500), Quantity::units(1)));
        assert_eq!((request.place.domains, request.place.location), (vec!["beta".to_owned()], Some("IT".to_owned())));
    }

    #[test]
    fn pod_uses_a_node_whose_place_is_narrower_than_its_own() {
        let place = |architecture: Option<&str>, location: Option<&str>, domains: &[&str]| Constraints {
            architecture: architecture.map(str::to_owned),
            location: location.map(str::to_owned),
            domains: domains.iter().map(|&domain| domain.to_owned()).collect(),
            ..Constraints::default()
        };
        let uses = |own, node: &Constraints| CapacityRequest { place: own, ..Default::default() }.may_use(node, None);
        let ordered = place(Some("amd64"), Some("IT"), &["beta"]);
        assert!(uses(place(None, None, &["beta"]), &ordered));
        assert!(uses(place(Some("amd64"), Some("IT"), &[]), &ordered));
        assert!(!uses(place(None, None, &["gamma"]), &ordered));
        assert!(!uses(place(Some("arm64"), None, &[]), &ordered));
        assert!(!uses(ordered, &place(None, Some("IT"), &[])), "a wider place may be elsewhere");
    }

    #[test]
    fn pod_that_no_virtual_node_can_run_causes_none() {
        let refused = |field: &str, value: Value| {
            let mut spec = json!({"containers": [{"name": "web", "image": "nginx:1.27"}]});
            spec[field] = value;
            capacity_request(&pod(spec)).unwrap_err()
        };
        assert!(refused("nodeSelector", json!({"disk": "ssd"})).contains("no label 'disk'"));
        assert!(refused("hostNetwork", json!(true)).contains("hostNetwork"));
        assert!(refused("hostPID", json!(true)).contains("hostPID"));
    }

    #[test]
    fn rules_for_the_node_of_a_pod_that_has_one_don_t_matter() {
        let rule = json!({"key": "type", "operator": "In", "values": ["virtual-kubelet"]});
        let terms = json!([{"matchExpressions": [rule]}]);
        let mut spec = json!({
            "containers": [{"name": "web", "image": "web:1"}], "nodeSelector": {"disk": "ssd"},
            "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}},
        });
        assert!(capacity_request(&pod(spec.clone())).is_err());
        spec["nodeName"] = json!("tombolo-1");
        check(&pod(spec), &Constraints::default()).unwrap();
    }

    #[test]
    fn pod_with_a_volume_of_this_cluster_causes_no_node() {
        let request = |volume: Value| {
            let mounts = json!([{"name": "data", "mountPath": "/data"}]);
            let containers = json!([{"name": "db", "image": "db:1", "volumeMounts": mounts}]);
            capacity_request(&pod(json!({"containers": containers, "volumes": [volume]})))
        };
        for (kind, source) in [
            ("persistentVolumeClaim", json!({"claimName": "data"})),
            ("ephemeral", json!({"volumeClaimTemplate": {"spec": {"accessModes": []}}})),
            ("azureFile", json!({"secretName": "a", "shareName": "b"})),
            ("image", json!({"reference": "data:1"})),
        ] {
            let refused = request(json!({"name": "data", kind: source})).unwrap_err();
            assert!(refused.contains("'data' exists only in this cluster"), "{refused}");
        }
        for (kind, source) in [("configMap", json!({"name": "a"})), ("secret", json!({"secretName": "b"}))] {
            request(json!({"name": "data", kind: source})).unwrap();
        }
        let bundle = json!({"sources": [{"clusterTrustBundle": {"name": "a", "path": "a"}}]});
        assert!(request(json!({"name": "data", "projected": bundle})).unwrap_err().contains("clusterTrustBundle"));
    }

    #[test]
    fn variable_that_no_provider_can_set_causes_no_node() {
        let request = |source: Value| {
            let env = json!([{"name": "X", "valueFrom": source}]);
            capacity_request(&pod(json!({"containers": [{"name": "web", "image": "web:1", "env": env}]})))
        };
        request(json!({"fieldRef": {"fieldPath": "status.hostIP"}})).unwrap();
        request(json!({"secretKeyRef": {"name": "keys", "key": "x"}})).unwrap();
        let file = json!({"fileKeyRef": {"volumeName": "a", "path": "b", "key": "c"}});
        assert!(request(file).unwrap_err().contains("fileKeyRef"));
    }
}
