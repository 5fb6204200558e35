//! What a pod says about Liqo: whether it may run on Liqo's nodes, and whether it must.

use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm, Pod, PodSpec};
use kube::ResourceExt as _;
use kubernetes::liqo::{TAINT, refused_container};

use crate::objects::node_terms;

/// The label of Liqo's nodes.
const LABEL: (&str, &str) = ("liqo.io/type", "virtual-node");
/// The RuntimeClass with which Liqo selects its nodes.
const RUNTIME_CLASS: &str = "liqo";

/// Why Liqo would not run a pod.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unfit {
    #[error("Liqo doesn't offload the pod {0}: run `liqoctl offload namespace`, and create the pod again")]
    NotOffloaded(String),
    #[error("the pod {0} runs to completion, and a finished pod would keep using Liqo's quota until it is deleted")]
    Completes(String),
    #[error(
        "Liqo's quota would refuse the pod {0}: to use Liqo, give its container '{1}' requests for cpu and memory, and \
         limits that equal its requests"
    )]
    Refused(String, String),
    #[error("contracts with GPUs don't use Liqo")]
    Gpus,
}

/// Checks that Liqo would run a pod, and give its room to the next one.
pub(crate) fn check(pod: &Pod) -> Result<(), Unfit> {
    let name = format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any());
    let Some(spec) = pod.spec.as_ref().filter(|_| is_offloaded(pod)) else { return Err(Unfit::NotOffloaded(name)) };
    if spec.restart_policy.as_deref().is_some_and(|policy| policy != "Always") {
        return Err(Unfit::Completes(name));
    }
    refused_container(spec).map_or(Ok(()), |container| Err(Unfit::Refused(name, container.name.clone())))
}

/// Returns whether the scheduler may bind a pod to Liqo's nodes.
pub(crate) fn is_offloaded(pod: &Pod) -> bool {
    let mut tolerations = pod.spec.iter().flat_map(|spec| spec.tolerations.iter().flatten());
    tolerations.any(|toleration| toleration.key.as_deref() == Some(TAINT))
}

/// Returns whether only Liqo's nodes can run a pod. In a namespace with the strategy `Remote`, Liqo adds such a rule itself.
pub(crate) fn needs_liqo(spec: &PodSpec) -> bool {
    let selected = spec.node_selector.as_ref().and_then(|selector| selector.get(LABEL.0));
    let has_rule = |term: &NodeSelectorTerm| term.match_expressions.iter().flatten().any(selects_liqo);
    // The terms are alternatives.
    let is_required = node_terms(spec).next().is_some() && node_terms(spec).all(has_rule);
    selected.is_some_and(|value| value == LABEL.1)
        || is_required
        || spec.runtime_class_name.as_deref() == Some(RUNTIME_CLASS)
}

/// Removes the rules that every node of Liqo meets.
pub(crate) fn remove_rules(spec: &mut PodSpec) {
    spec.runtime_class_name.take_if(|name| name == RUNTIME_CLASS);
    if let Some(selector) = &mut spec.node_selector {
        selector.retain(|label, value| (label.as_str(), value.as_str()) != LABEL);
    }

    let Some(affinity) = spec.affinity.as_mut().and_then(|affinity| affinity.node_affinity.as_mut()) else { return };
    let Some(required) = &mut affinity.required_during_scheduling_ignored_during_execution else { return };
    let mut accepts_all = false;
    for term in &mut required.node_selector_terms {
        let rules = term.match_expressions.get_or_insert_default();
        rules.retain(|rule| !selects_liqo(rule));
        accepts_all |= rules.is_empty() && term.match_fields.is_none();
    }
    if accepts_all {
        affinity.required_during_scheduling_ignored_during_execution = None;
    }
}

/// Returns the sentence for the owner of a pod that needs Liqo in vain.
pub(crate) fn refusal(reason: impl std::fmt::Display) -> String {
    format!("the pod can only run on a node of Liqo, but {reason}")
}

fn selects_liqo(rule: &NodeSelectorRequirement) -> bool {
    let has_value = rule.values.iter().flatten().any(|value| value == LABEL.1);
    rule.key == LABEL.0 && (rule.operator == "Exists" || rule.operator == "In" && has_value)
}
