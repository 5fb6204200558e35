//! A machine of the cluster, and the requests of a pod.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Node, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;
use kernel::{Quantity, Resource, Resources};
use kube::ResourceExt as _;

use crate::cluster::amount::quantity;
use crate::gpus::{self, GpuPool, UnusableGpus, is_gpu};

/// A machine of the cluster that accepts pods of borrowers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Machine {
    /// Its name in the cluster.
    pub name: String,
    /// Its architecture, as Kubernetes names it.
    pub architecture: String,
    /// Its region, if the cluster has regions.
    pub region: Option<String>,
    /// The first kind of its accelerators.
    pub gpu: Option<Gpu>,
    /// Its GPUs, by their kind.
    pub gpus: Vec<GpuPool>,
    /// Further GPUs, which pods can't request.
    pub unusable_gpus: Vec<UnusableGpus>,
    /// The keys of the taints that reserve it for pods with GPUs.
    pub gpu_taints: Vec<String>,
    /// Whether it accepts only pods that use accelerators.
    pub is_for_gpus: bool,
    /// Everything that its pods may use.
    pub all: Resources,
    /// The part that no pod of the cluster itself has requested.
    pub free: Resources,
}

/// The accelerators of a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gpu {
    /// The resource by which pods request them, such as `nvidia.com/gpu`.
    pub resource: String,
    /// Their model, if the cluster tells it.
    pub model: Option<String>,
}

/// Label of a machine with its architecture, and in some clusters also a taint.
pub(crate) const ARCHITECTURE: &str = "kubernetes.io/arch";

/// The labels of the virtual nodes of this and similar programs.
pub(super) const VIRTUAL: [(&str, &str); 2] = [("type", "virtual-kubelet"), ("liqo.io/type", "virtual-node")];

impl Machine {
    /// Sets the fields that follow from its GPUs.
    pub(super) fn sum_up_gpus(&mut self) {
        let sum =
            |count: fn(&GpuPool) -> u64| Quantity::units(self.gpus.iter().map(count).fold(0, u64::saturating_add));
        (self.all.gpu, self.free.gpu) = (sum(|pool| pool.all), sum(|pool| pool.free));
        let first = self.gpus.iter().find(|pool| pool.all > 0);
        self.gpu = first.map(|pool| Gpu { resource: pool.resource.clone(), model: pool.description.model.clone() });
    }
}

/// Returns a machine, unless it accepts no ordinary pods now.
pub(crate) fn machine(node: &Node) -> Option<(String, Machine)> {
    let (machine, accepts_pods) = read(node);
    accepts_pods.then(|| (machine.name.clone(), machine))
}

pub(crate) fn is_virtual(node: &Node) -> bool {
    VIRTUAL.iter().any(|(name, value)| node.labels().get(*name).is_some_and(|found| found == value))
}

/// Returns a machine, and whether it accepts ordinary pods now.
pub(crate) fn read(node: &Node) -> (Machine, bool) {
    let spec = node.spec.clone().unwrap_or_default();
    let status = node.status.clone().unwrap_or_default();
    let is_ready =
        status.conditions.iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "True");
    let mut is_tainted = false;
    let mut gpu_taints = Vec::new();
    for taint in spec.taints.iter().flatten().filter(|taint| taint.effect != "PreferNoSchedule") {
        match taint.key.as_str() {
            // Pods get the architecture that they ask for.
            ARCHITECTURE => {}
            key if is_gpu(key) => gpu_taints.push(key.to_owned()),
            _ => is_tainted = true,
        }
    }
    let all = status.allocatable.as_ref().map(resources).unwrap_or_default();
    let label = |name: &str| node.labels().get(name).cloned();
    // GKE states the version of its GPU driver in an annotation.
    let mut facts = node.annotations().clone();
    facts.extend(node.labels().clone());
    let (gpus, unusable_gpus) = gpus::of_machine(&status, &facts);
    let mut machine = Machine {
        name: node.name_any(),
        architecture: label(ARCHITECTURE).or_else(|| Some(status.node_info?.architecture)).unwrap_or_default(),
        is_for_gpus: !gpu_taints.is_empty(),
        region: label("topology.kubernetes.io/region"),
        gpu: None,
        gpus,
        unusable_gpus,
        gpu_taints,
        all,
        free: all,
    };
    machine.sum_up_gpus();
    (machine, is_ready && !is_tainted && spec.unschedulable != Some(true))
}

/// Returns the requests of a pod, as the scheduler counts them: init containers run one after the other, before the rest.
pub fn requested(spec: &PodSpec) -> Resources {
    requested_by(spec, &resources)
}

/// Returns the GPUs that a pod requests, by their resource.
pub(super) fn requested_gpus(spec: &PodSpec) -> BTreeMap<String, u64> {
    let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let names =
        containers.filter_map(|container| container.resources.as_ref()?.requests.as_ref()).flat_map(BTreeMap::keys);
    let count = |name: &String| {
        let read = |list: &BTreeMap<String, Amount>| Resources {
            gpu: list.get(name).map_or(Quantity::ZERO, quantity),
            ..Resources::default()
        };
        (name.clone(), requested_by(spec, &read).gpu.to_units())
    };
    names.filter(|name| is_gpu(name)).map(count).collect()
}

fn requested_by(spec: &PodSpec, read: &dyn Fn(&BTreeMap<String, Amount>) -> Resources) -> Resources {
    let of = |requirements: Option<&ResourceRequirements>| {
        requirements.and_then(|requirements| requirements.requests.as_ref()).map(read).unwrap_or_default()
    };
    let mut together = Resources::default();
    for container in &spec.containers {
        together = together.saturating_add(&of(container.resources.as_ref()));
    }
    let mut sidecars = Resources::default();
    let mut most = Resources::default();
    for init in spec.init_containers.iter().flatten() {
        let request = of(init.resources.as_ref());
        if init.restart_policy.as_deref() == Some("Always") {
            sidecars = sidecars.saturating_add(&request);
            most = larger(&most, &sidecars);
        } else {
            most = larger(&most, &sidecars.saturating_add(&request));
        }
    }
    let mut all = larger(&together.saturating_add(&sidecars), &most);
    let of_pod = spec.resources.as_ref().and_then(|resources| resources.requests.as_ref());
    for (name, amount) in of_pod.into_iter().flatten() {
        match name.as_str() {
            "cpu" => all.cpu = quantity(amount),
            "memory" => all.memory = quantity(amount),
            _ => {}
        }
    }
    Resources { pods: Quantity::units(1), ..all.saturating_add(&overhead(spec)) }
}

/// Returns the resources that a RuntimeClass has added to a pod.
pub(crate) fn overhead(spec: &PodSpec) -> Resources {
    spec.overhead.as_ref().map(resources).unwrap_or_default()
}

fn larger(one: &Resources, other: &Resources) -> Resources {
    let mut larger = *one;
    for resource in Resource::ALL {
        *larger.of_mut(resource) = one.of(resource).max(other.of(resource));
    }
    larger
}

/// Reads a list of resources. All kinds of accelerators count together.
pub(crate) fn resources(list: &BTreeMap<String, Amount>) -> Resources {
    let of = |name: &str| list.get(name).map_or(Quantity::ZERO, quantity);
    let gpus = list.iter().filter(|(name, _)| is_gpu(name)).map(|(_, amount)| quantity(amount));
    Resources {
        cpu: of("cpu"),
        memory: of("memory"),
        pods: of("pods"),
        storage: of("ephemeral-storage"),
        gpu: gpus.fold(Quantity::ZERO, Quantity::saturating_add),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    #[test]
    fn requests_of_a_pod_are_those_that_the_scheduler_counts() {
        let container = |cpu: &str| json!({"name": "x", "resources": {"requests": {"cpu": cpu}}});
        let cpu = |init: serde_json::Value| {
            let spec = json!({"containers": [container("200m"), container("100m")], "initContainers": init,
                "overhead": {"cpu": "10m"}});
            requested(&serde_json::from_value(spec).unwrap()).cpu.to_millis()
        };
        assert_eq!(cpu(json!([])), 310);
        assert_eq!(cpu(json!([container("50m")])), 310);
        assert_eq!(cpu(json!([container("1")])), 1010);
        let mut sidecar = container("500m");
        sidecar["restartPolicy"] = "Always".into();
        assert_eq!(cpu(json!([sidecar, container("400m")])), 910);
        let of_pod = json!({"containers": [container("200m")], "resources": {"requests": {"cpu": "500m"}}});
        assert_eq!(requested(&serde_json::from_value(of_pod).unwrap()).cpu.to_millis(), 500);
    }

    #[test]
    fn only_machines_that_accept_pods_count() {
        let node = |spec: serde_json::Value, ready: &str| {
            let node = json!({"metadata": {"name": "a", "labels": {
                "kubernetes.io/arch": "arm64", "topology.kubernetes.io/region": "eu-south-1"}}, "spec": spec, "status": {
                "conditions": [{"type": "Ready", "status": ready}],
                "allocatable": {"cpu": "3500m", "memory": "7Gi", "pods": "110", "nvidia.com/gpu": "2"}}});
            machine(&serde_json::from_value(node).unwrap()).map(|(_, machine)| machine)
        };
        let found = node(json!({}), "True").unwrap();
        assert_eq!((found.architecture.as_str(), found.region.as_deref()), ("arm64", Some("eu-south-1")));
        assert_eq!((found.all.cpu, found.all.gpu), (Quantity::millis(3500), Quantity::units(2)));
        assert_eq!(found.gpu.map(|gpu| gpu.resource).as_deref(), Some("nvidia.com/gpu"));
        assert_eq!(node(json!({}), "False"), None);
        assert_eq!(node(json!({"unschedulable": true}), "True"), None);
        let tainted = |key: &str| node(json!({"taints": [{"key": key, "effect": "NoSchedule"}]}), "True");
        assert_eq!(tainted("x"), None);
        assert_eq!(tainted("kubernetes.io/arch").map(|machine| machine.is_for_gpus), Some(false));
        assert_eq!(tainted("nvidia.com/gpu").map(|machine| machine.is_for_gpus), Some(true));
    }
}
