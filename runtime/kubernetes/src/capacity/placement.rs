//! The machines on which a pod may run, and the GPUs of its containers.

use std::collections::{BTreeMap, BTreeSet};

use driver::pod::Place;
use k8s_openapi::api::core::v1::{
    Affinity, Container, EnvVar, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PodSpec,
    Toleration,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use rear_proto::gpu::{NO_DEVICES, VISIBLE_DEVICES, Vendor};
use rear_proto::pod::Pod;

use super::machine::{ARCHITECTURE, Machine, VIRTUAL};
use crate::gpus::{GpuPool, vendor};

/// Most machines that a pod names: more would make it large.
const MAX_NAMED: usize = 100;

/// The machines for a pod.
pub(crate) struct Placement<'a> {
    architecture: &'a str,
    /// Empty for any machine of the architecture.
    machines: Vec<&'a Machine>,
    /// The resource of its GPUs, if it has some.
    resource: Option<&'a str>,
}

impl<'a> Placement<'a> {
    /// Chooses the machine whose capacity was sold, or else those with the same architecture and kind of GPUs. `None` if no
    /// machine has the GPUs.
    pub(crate) fn find(place: &'a Place, machines: &'a [Machine]) -> Option<Self> {
        let architecture = place.architecture.as_str();
        let sold = machines.iter().find(|machine| place.machine.as_ref() == Some(&machine.name));
        if place.gpus == 0 {
            return Some(Self { architecture, machines: sold.into_iter().collect(), resource: None });
        }
        let similar =
            || machines.iter().filter(|machine| architecture.is_empty() || machine.architecture == architecture);
        let kind = place.gpu_kind.clone().or_else(|| Some(sold?.gpus.first()?.kind())).or_else(|| {
            // Of several kinds, any may be the wrong one.
            let mut kinds = similar().flat_map(|machine| &machine.gpus).map(GpuPool::kind);
            kinds.next().filter(|first| kinds.all(|other| other == *first))
        })?;
        let usable = |machine: &'a Machine| {
            let pool = machine.gpus.iter().find(|pool| pool.resource == kind.resource && pool.all >= place.gpus);
            pool.map(|pool| (machine, pool))
        };
        // The labels of a machine are missing while the program that writes them restarts.
        let is_same = |pool: &GpuPool| pool.description.model.is_none() || pool.kind().replaces(&kind);
        let mut found: Vec<_> = match sold.and_then(usable).filter(|(_, pool)| is_same(pool)) {
            Some(sold) => vec![sold],
            None => similar().filter_map(usable).filter(|(_, pool)| pool.kind().replaces(&kind)).collect(),
        };
        found.sort_by_key(|(_, pool)| std::cmp::Reverse(pool.free));
        let resource = Some(found.first()?.1.resource.as_str());
        Some(Self { architecture, machines: found.iter().take(MAX_NAMED).map(|entry| entry.0).collect(), resource })
    }

    /// Lets a pod run only on these machines.
    pub(crate) fn restrict(&self, pod: &mut PodSpec) {
        let architecture = Some(self.architecture.to_owned()).filter(|architecture| !architecture.is_empty());
        pod.node_selector = architecture.map(|architecture| BTreeMap::from([(ARCHITECTURE.to_owned(), architecture)]));
        // A rule about a field takes only one value.
        let named = self.machines.iter().map(|machine| NodeSelectorTerm {
            match_fields: Some(vec![rule("metadata.name", "In", &machine.name)]),
            match_expressions: None,
        });
        pod.affinity = (!self.machines.is_empty()).then(|| on_any_of(named.collect()));
        let taints = self.machines.iter().flat_map(|machine| &machine.gpu_taints).map(String::as_str);
        let taints: BTreeSet<_> = taints.chain(self.resource).chain([ARCHITECTURE]).collect();
        pod.tolerations = Some(taints.into_iter().map(tolerates).collect());
    }

    /// Gives each container of a borrower's pod its part of `total` GPUs, and keeps it away from all others.
    pub(crate) fn give_gpus(&self, pod: &mut PodSpec, asked: &Pod, total: u64) {
        let names = asked.all_containers().map(|container| container.name.as_str());
        let counts: BTreeMap<_, _> =
            names.zip(asked.divide_gpus(total)).map(|(name, own)| (name, own.end - own.start)).collect();
        for container in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers) {
            let count = counts.get(container.name.as_str()).copied().unwrap_or_default();
            self.request(container, count);
            // A value in the pod would replace the one in which the device plugin names the GPUs.
            container.env.get_or_insert_default().retain(|variable| variable.name != VISIBLE_DEVICES);
            if count == 0 || self.is_of_other_vendor() {
                hide_gpus(container);
            }
        }
    }

    /// Returns whether the GPUs are known not to be NVIDIA's.
    pub(crate) fn is_of_other_vendor(&self) -> bool {
        matches!(self.resource.and_then(vendor), Some(Vendor::Amd | Vendor::Intel))
    }

    /// Lets a container request GPUs.
    pub(crate) fn request(&self, container: &mut Container, count: u64) {
        if let Some(resource) = self.resource.filter(|_| count > 0) {
            // The request follows from the limit, and must equal it.
            let limits = container.resources.get_or_insert_default().limits.get_or_insert_default();
            limits.insert(resource.to_owned(), Quantity(count.to_string()));
        }
    }
}

/// Keeps NVIDIA's container runtime from opening the GPUs that the image of a container names.
pub(crate) fn hide_gpus(container: &mut Container) {
    let variable = EnvVar { name: VISIBLE_DEVICES.to_owned(), value: Some(NO_DEVICES.to_owned()), value_from: None };
    container.env.get_or_insert_default().push(variable);
}

/// Returns the rule that keeps a pod away from the virtual nodes of this and similar programs.
pub(crate) fn on_machines() -> Affinity {
    let rules = VIRTUAL.map(|(key, value)| rule(key, "NotIn", value)).into();
    on_any_of(vec![NodeSelectorTerm { match_fields: None, match_expressions: Some(rules) }])
}

/// Returns the rule for one machine.
pub(crate) fn on_machine(name: &str) -> Affinity {
    on_any_of(vec![NodeSelectorTerm {
        match_fields: Some(vec![rule("metadata.name", "In", name)]),
        match_expressions: None,
    }])
}

fn rule(key: &str, operator: &str, value: &str) -> NodeSelectorRequirement {
    NodeSelectorRequirement { key: key.to_owned(), operator: operator.to_owned(), values: Some(vec![value.to_owned()]) }
}

fn on_any_of(terms: Vec<NodeSelectorTerm>) -> Affinity {
    let affinity = NodeAffinity {
        required_during_scheduling_ignored_during_execution: Some(NodeSelector { node_selector_terms: terms }),
        ..NodeAffinity::default()
    };
    Affinity { node_affinity: Some(affinity), ..Affinity::default() }
}

fn tolerates(taint: &str) -> Toleration {
    Toleration { key: Some(taint.to_owned()), operator: Some("Exists".to_owned()), ..Toleration::default() }
}

#[cfg(test)]
mod tests {
    use rear_proto::gpu::{Description, Share};

    use super::*;

    fn machine(name: &str, model: Option<&str>, share: Share) -> Machine {
        let description = Description { model: model.map(str::to_owned), share, ..Description::default() };
        let pool = GpuPool { resource: "nvidia.com/gpu".to_owned(), description, all: 2, ..GpuPool::default() };
        Machine { name: name.to_owned(), gpus: vec![pool], ..Machine::default() }
    }

    fn whole(name: &str, model: &str) -> Machine {
        machine(name, Some(model), Share::Whole)
    }

    fn names(place: &Place, machines: &[Machine]) -> Option<String> {
        Some(Placement::find(place, machines)?.machines.iter().map(|machine| machine.name.as_str()).collect())
    }

    #[test]
    fn pod_runs_where_its_gpus_were_sold_or_else_on_the_same_kind() {
        let gpu_kind = Some(whole("b", "L4").gpus[0].kind());
        let sold = Place { machine: Some("b".to_owned()), gpus: 2, gpu_kind, ..Place::default() };
        let on = |machines: &[Machine]| names(&sold, machines);
        assert_eq!(on(&[whole("a", "L4"), whole("b", "L4")]).as_deref(), Some("b"));
        assert_eq!(on(&[whole("a", "L4"), machine("b", None, Share::Whole)]).as_deref(), Some("b"));
        assert_eq!(on(&[whole("a", "L4"), whole("c", "T4"), whole("d", "L4")]).as_deref(), Some("ad"));
        assert_eq!(on(&[machine("b", Some("L4"), Share::TimeSliced)]), None);
        assert_eq!(on(&[]), None);
    }

    #[test]
    fn pod_for_an_unknown_kind_gets_gpus_only_if_the_cluster_has_one_kind() {
        let place = Place { gpus: 1, ..Place::default() };
        assert_eq!(names(&place, &[whole("a", "L4"), whole("b", "L4")]).as_deref(), Some("ab"));
        assert_eq!(names(&place, &[whole("a", "L4"), whole("b", "T4")]), None);
    }
}
