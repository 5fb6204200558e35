//! The GPUs of a virtual node as the scheduler sees them: the names of their resource, and their labels.
//!
//! A node gets both when it is created, and the cluster stores them.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Node, NodeSelectorRequirement as Rule, PodSpec};
use kube::ResourceExt as _;
use manifests::{gpu_family, gpu_label_filters, gpu_resource, is_gpu_label, is_gpu_resource};
use rear_proto::gpu::{Description, Share, Vendor};

use crate::{objects::node_terms, pool::NodeClaim};

type Labels = BTreeMap<String, String>;

/// The resource and the labels that the node of a pod with GPUs must have.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct GpuRequest {
    /// `None` if only an annotation asks for GPUs.
    resource: Option<String>,
    rules: Vec<Rule>,
}

/// The names of the resource and the labels of a node's GPUs.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct NodeGpus {
    pub(crate) resources: BTreeSet<String>,
    pub(crate) labels: Labels,
}

impl GpuRequest {
    pub(crate) fn of(spec: &PodSpec) -> Self {
        let selector = spec.node_selector.iter().flatten().map(|(key, value)| Rule {
            key: key.clone(),
            operator: "In".to_owned(),
            values: Some(vec![value.clone()]),
        });
        let rules = node_terms(spec).flat_map(|term| term.match_expressions.iter().flatten());
        let rules = selector.chain(rules.cloned()).filter(|rule| is_gpu_label(&rule.key)).collect();
        Self { resource: gpu_resource(spec).map(str::to_owned), rules }
    }

    /// Returns a label of GPUs that the pod's node must have, although the pod asks for no GPU.
    pub(crate) fn needless_label(&self) -> Option<&str> {
        let needed = self.rules.iter().find(|rule| self.resource.is_none() && !holds(rule, &Labels::new()));
        needed.map(|rule| rule.key.as_str())
    }

    /// Returns whether the scheduler can bind the pod to a node with these GPUs.
    pub(crate) fn accepts(&self, gpus: &NodeGpus) -> bool {
        self.resource.iter().all(|name| gpus.resources.contains(name))
            && self.rules.iter().all(|rule| holds(rule, &gpus.labels))
    }
}

impl NodeGpus {
    /// Returns the GPUs of a new node. They meet the conditions of the `waiting` pods, so the node has the labels of these in their
    /// own words: Google's `nvidia-l4` is NVIDIA's `NVIDIA-L4`.
    pub(crate) fn new<'a>(claim: &NodeClaim, waiting: impl Iterator<Item = &'a GpuRequest>) -> Self {
        if claim.resources.gpu.is_zero() {
            return Self::default();
        }
        let kind = claim.gpus.clone().unwrap_or_default();
        // An offer may state no vendor.
        let is_possible = |vendor: &Vendor| {
            let example = Description { vendor: Some(*vendor), ..kind.clone() };
            let mut filters = claim.place.gpu.0.iter().filter(|filter| filter.field() == rear_proto::gpu::VENDOR);
            filters.all(|filter| filter.holds(&example))
        };
        let vendor = kind.vendor.or_else(|| Vendor::ALL.into_iter().find(is_possible)).unwrap_or(Vendor::Nvidia);
        let mut gpus =
            Self { resources: BTreeSet::new(), labels: labels(&kind, vendor, claim.resources.gpu.to_units()) };
        let mut served: Vec<&GpuRequest> = Vec::new();
        for request in waiting {
            let mut changed = gpus.clone();
            changed.resources.extend(request.resource.clone());
            request.rules.iter().for_each(|rule| meet(rule, &kind, &mut changed.labels));
            if served.iter().all(|earlier| earlier.accepts(&changed)) {
                gpus = changed;
                served.push(request);
            }
        }
        if gpus.resources.is_empty() {
            let name = match vendor {
                Vendor::Nvidia => "nvidia.com/gpu",
                Vendor::Amd => "amd.com/gpu",
                Vendor::Intel => "gpu.intel.com/i915",
            };
            gpus.resources.insert(name.to_owned());
        }
        gpus
    }

    /// Returns the GPUs of an existing node.
    pub(crate) fn of(node: &Node) -> Self {
        let names = node.status.iter().flat_map(|status| status.capacity.iter().flat_map(BTreeMap::keys));
        let labels = node.labels().iter().filter(|(label, _)| is_gpu_label(label));
        Self {
            resources: names.filter(|name| is_gpu_resource(name)).cloned().collect(),
            labels: labels.map(|(label, value)| (label.clone(), value.clone())).collect(),
        }
    }
}

/// Returns the labels that the vendor's tools would give to a machine with such GPUs.
fn labels(kind: &Description, vendor: Vendor, count: u64) -> Labels {
    let Description { model, memory, driver, compute, share, vendor: _ } = kind;
    let product = |separator: &str, ending: &str| {
        let model = model.as_ref()?;
        let words = model.split(|c: char| !c.is_ascii_alphanumeric() && !"-._".contains(c));
        let name = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(separator);
        Some(if name.ends_with(ending) { name } else { name + ending })
    };
    let part = |number: usize| Some(compute.as_ref()?.numbers().get(number).copied().unwrap_or_default().to_string());
    let found = match vendor {
        Vendor::Nvidia => vec![
            ("nvidia.com/gpu.product", product("-", if *share == Share::TimeSliced { "-SHARED" } else { "" })),
            ("nvidia.com/gpu.memory", memory.map(|memory| (memory.to_units() >> 20).to_string())),
            ("nvidia.com/gpu.count", Some(count.to_string())),
            ("nvidia.com/gpu.replicas", (model.is_some() && *share != Share::TimeSliced).then(|| "1".to_owned())),
            ("nvidia.com/gpu.family", compute.as_ref().and_then(gpu_family).map(str::to_owned)),
            ("nvidia.com/gpu.compute.major", part(0)),
            ("nvidia.com/gpu.compute.minor", part(1)),
            ("nvidia.com/cuda.driver-version.full", driver.as_ref().map(ToString::to_string)),
        ],
        Vendor::Amd => vec![("amd.com/gpu.product-name", product("_", ""))],
        Vendor::Intel => vec![("gpu.intel.com/product", product("_", ""))],
    };
    // The provider has chosen these texts, and the cluster refuses a node with an invalid label.
    let is_valid = |value: &String| {
        let is_edge = |c: char| c.is_ascii_alphanumeric();
        value.len() <= 63 && value.starts_with(is_edge) && value.ends_with(is_edge)
    };
    found.into_iter().filter_map(|(label, value)| Some((label.to_owned(), value.filter(is_valid)?))).collect()
}

/// Returns whether labels meet a rule, as the scheduler decides it.
fn holds(Rule { key, operator, values }: &Rule, labels: &Labels) -> bool {
    let value = labels.get(key);
    let values = values.as_deref().unwrap_or_default();
    let numbers = || Some((value?.parse::<i64>().ok()?, values.first()?.parse::<i64>().ok()?));
    match operator.as_str() {
        "In" => value.is_some_and(|value| values.contains(value)),
        "NotIn" => value.is_none_or(|value| !values.contains(value)),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers().is_some_and(|(own, limit)| own > limit),
        "Lt" => numbers().is_some_and(|(own, limit)| own < limit),
        _ => false,
    }
}

/// Changes labels so that they meet a rule.
fn meet(rule: &Rule, kind: &Description, labels: &mut Labels) {
    if holds(rule, labels) {
        return;
    }
    let values = rule.values.as_deref().unwrap_or_default();
    let beside = |step: i64| Some(values.first()?.parse::<i64>().ok()?.saturating_add(step).max(0).to_string());
    let describes = |value: &&String| {
        gpu_label_filters(&rule.key, value).is_some_and(|filters| filters.iter().all(|filter| filter.holds(kind)))
    };
    let value = match rule.operator.as_str() {
        "In" => values.iter().find(describes).or_else(|| values.first()).cloned(),
        "Exists" => Some("unknown".to_owned()),
        "Gt" => beside(1),
        "Lt" => beside(-1),
        _ => None,
    };
    match value {
        Some(value) => labels.insert(rule.key.clone(), value),
        None => labels.remove(&rule.key),
    };
}
