//! The machines on which a pod may run.

use std::collections::BTreeMap;

use driver::pod::Place;
use k8s_openapi::api::core::v1::{
    Affinity, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PodSpec, ResourceRequirements,
    Toleration,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::machine::{ARCHITECTURE, Machine};

/// Lets a pod run only on the machine whose capacity was sold, or on any of the same architecture if that one accepts no pods.
pub(super) fn place(pod: &mut PodSpec, place: &Place, machines: &[Machine]) {
    let architecture = Some(place.architecture.clone()).filter(|it| !it.is_empty());
    pod.node_selector = architecture.map(|it| BTreeMap::from([(ARCHITECTURE.to_owned(), it)]));
    let mut tolerations = vec![tolerates(ARCHITECTURE)];
    let sold = machines.iter().find(|machine| place.machine.as_ref() == Some(&machine.name));
    pod.affinity = sold.map(|machine| {
        let field = NodeSelectorRequirement {
            key: "metadata.name".to_owned(),
            operator: "In".to_owned(),
            values: Some(vec![machine.name.clone()]),
        };
        only_on(NodeSelectorTerm { match_fields: Some(vec![field]), match_expressions: None })
    });
    let same = || machines.iter().find(|machine| machine.architecture == place.architecture && machine.gpu.is_some());
    let gpu = sold.filter(|machine| machine.gpu.is_some()).or_else(same).and_then(|machine| machine.gpu.as_ref());
    if let (Some(gpu), Some(first)) = (gpu.filter(|_| place.gpus > 0), pod.containers.first_mut()) {
        let resources = first.resources.get_or_insert_with(ResourceRequirements::default);
        // The request follows from the limit, and must equal it.
        let limits = resources.limits.get_or_insert_default();
        limits.insert(gpu.resource.clone(), Quantity(place.gpus.to_string()));
        tolerations.push(tolerates(&gpu.resource));
    }
    pod.tolerations = Some(tolerations);
}

/// Returns the rule that keeps a pod away from the virtual nodes of this and similar programs.
pub(super) fn on_machines() -> Affinity {
    let is_not = |key: &str, value: &str| NodeSelectorRequirement {
        key: key.to_owned(),
        operator: "NotIn".to_owned(),
        values: Some(vec![value.to_owned()]),
    };
    let rules = vec![is_not("type", "virtual-kubelet"), is_not("liqo.io/type", "virtual-node")];
    only_on(NodeSelectorTerm { match_fields: None, match_expressions: Some(rules) })
}

fn only_on(term: NodeSelectorTerm) -> Affinity {
    let affinity = NodeAffinity {
        required_during_scheduling_ignored_during_execution: Some(NodeSelector { node_selector_terms: vec![term] }),
        ..NodeAffinity::default()
    };
    Affinity { node_affinity: Some(affinity), ..Affinity::default() }
}

fn tolerates(taint: &str) -> Toleration {
    Toleration { key: Some(taint.to_owned()), operator: Some("Exists".to_owned()), ..Toleration::default() }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Container;

    use super::*;
    use crate::Gpu;

    #[test]
    fn pod_runs_where_its_capacity_was_sold_while_that_machine_accepts_pods() {
        let gpu = Some(Gpu { resource: "nvidia.com/gpu".to_owned(), model: None });
        let machine = |name: &str| Machine {
            name: name.to_owned(),
            architecture: "amd64".to_owned(),
            gpu: gpu.clone(),
            ..Machine::default()
        };
        let sold =
            Place { machine: Some("b".to_owned()), architecture: "amd64".to_owned(), gpus: 2, ..Place::default() };
        let placed = |machines: &[Machine]| {
            let mut pod = PodSpec { containers: vec![Container::default()], ..PodSpec::default() };
            place(&mut pod, &sold, machines);
            let limits = pod.containers.pop().and_then(|first| first.resources?.limits).unwrap_or_default();
            (pod.affinity.is_some(), limits.get("nvidia.com/gpu").map(|amount| amount.0.clone()))
        };
        assert_eq!(placed(&[machine("a"), machine("b")]), (true, Some("2".to_owned())));
        assert_eq!(placed(&[machine("a")]), (false, Some("2".to_owned())));
        assert_eq!(placed(&[]), (false, None));
    }
}
