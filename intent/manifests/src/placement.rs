//! Place, price and offered services: node selectors, affinities and annotations.

use std::collections::BTreeMap;

use intent::{Constraints, GpuFilters, Priority, UsedService};
use k8s_openapi::api::core::v1::{Affinity, NodeAffinity, NodeSelectorRequirement, NodeSelectorTerm};
use kernel::{Resource, Resources, Span};
use rear_proto::{
    Selector,
    gpu::GpuFilter,
    price::Rate,
    selector::{Bounds, Field, Filter, WordTest},
};

use crate::{
    gpus::{self, GpuConditions, is_gpu_label},
    report::At,
    resources::Shares,
    workloads::Template,
};

const SELECTOR: &str = "tombolo.io/selector";
const MAX_PRICE: &str = "tombolo.io/max-price";
const MAX_GPU_PRICE: &str = "tombolo.io/max-gpu-price";
const AWAY: &str = "tombolo.io/away";
const PRIORITY: &str = "tombolo.io/priority";
/// Start of the annotations that name an offered service, followed by its name for the pods.
const SERVICE: &str = "tombolo.io/service.";
const FLUIDOS: &str = "fluidos-intent-";
/// The wishes of FLUIDOS that a program can do without.
const OPTIONAL: &[&str] =
    &["bandwidth-against", "battery", "carbon-aware", "energy", "magi", "max-delay", "robot-preferred", "throughput"];

/// Labels that tell how a cloud provides a machine, not how the machine differs.
const PROVISION: &[&str] = &[
    "cloud.google.com/compute-class",
    "cloud.google.com/gke-os-distribution",
    "cloud.google.com/gke-provisioning",
    "cloud.google.com/gke-spot",
    "eks.amazonaws.com/capacityType",
    "iam.gke.io/gke-metadata-server-enabled",
    "karpenter.sh/capacity-type",
    "kubernetes.azure.com/mode",
    "kubernetes.azure.com/scalesetpriority",
];

/// Returns whether an annotation can choose a place.
#[must_use]
pub fn chooses_place(annotation: &str) -> bool {
    annotation == SELECTOR || annotation.starts_with(FLUIDOS)
}

/// The conditions of all workloads on their machines, and the offered services that they use.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    pub(crate) place: Constraints,
    pub(crate) ceiling: Option<Rate>,
    pub(crate) gpu_ceiling: Option<Rate>,
    gpus: GpuConditions,
    /// The pods that have GPUs, with the conditions of their own labels.
    gpu_pods: Vec<(At, Vec<GpuFilter>)>,
    pub(crate) away: Option<Span>,
    pub(crate) priority: Option<Priority>,
    pub(crate) uses: Vec<UsedService>,
    /// Whether its UDP ports must work.
    pub(crate) needs_udp: bool,
}

impl Conditions {
    /// Adds the conditions of a workload, and returns the least resources that its machine must have.
    pub(crate) fn add(&mut self, template: &Template, shares: &Shares) -> Resources {
        let mut need = Resources::default();
        let mut gpu_rules = Vec::new();
        shares.gpu_resources.iter().for_each(|(name, at)| self.gpus.add_resource(name, at));
        self.add_labels(template, &mut gpu_rules);
        for (annotations, at) in template.all_annotations() {
            self.add_annotations(annotations, &at, &mut need);
        }
        if shares.total.gpu.is_zero() && need.gpu.is_zero() {
            let needing = gpu_rules.iter().filter(|(rule, _)| !matches!(&*rule.operator, "NotIn" | "DoesNotExist"));
            let text = "left out: the pod doesn't request a GPU, and won't get one without a limit such as 'nvidia.com/gpu: \
                 1'";
            needing.for_each(|(_, at)| at.note(text));
            return need;
        }
        let filters = gpus::read_labels(&gpu_rules);
        self.gpu_pods.push((template.at.clone(), filters.iter().map(|(filter, _)| filter.clone()).collect()));
        filters.into_iter().for_each(|(filter, at)| self.gpus.add(filter, at));
        need
    }

    /// Adds the conditions on GPUs to the place, once all workloads are known.
    pub(crate) fn finish_gpus(&mut self) {
        if let Some(at) = self.gpus.first.as_ref().filter(|_| self.gpu_pods.is_empty()) {
            at.refuse("no container asks for a GPU: add a limit such as 'nvidia.com/gpu: 1'");
        }
        for (at, own) in &self.gpu_pods {
            let is_of_others = |filter: &&GpuFilter| {
                !own.contains(filter) && self.gpu_pods.iter().any(|(_, other)| other.contains(filter))
            };
            let others = GpuFilters(self.gpus.filters.iter().filter(is_of_others).cloned().collect());
            if !others.is_empty() {
                at.note(format!(
                    "this pod's GPUs must also match '{others}', which other pods require, because a workload \
                     can only use one kind of GPU"
                ));
            }
        }
        self.place.gpu = GpuFilters(std::mem::take(&mut self.gpus.filters));
    }

    /// Adds the rules for the labels of machines, and leaves those about GPUs in `gpu_rules`.
    fn add_labels(&mut self, template: &Template, gpu_rules: &mut Vec<(NodeSelectorRequirement, At)>) {
        for (label, value) in template.spec.node_selector.iter().flatten() {
            let at = template.at.field("nodeSelector").field(label);
            if is_gpu_label(label) {
                let key = label.clone();
                let operator = "In".to_owned();
                let values = Some(vec![value.clone()]);
                gpu_rules.push((NodeSelectorRequirement { key, operator, values }, at));
            } else {
                self.add_label(label, std::slice::from_ref(value), &at);
            }
        }
        let Some(Affinity { node_affinity: Some(affinity), .. }) = &template.spec.affinity else { return };
        let NodeAffinity {
            preferred_during_scheduling_ignored_during_execution: preferred,
            required_during_scheduling_ignored_during_execution: required,
        } = affinity;
        let at = template.at.field("affinity.nodeAffinity");
        at.note_if(
            preferred.as_ref().is_some_and(|preferred| !preferred.is_empty()),
            "preferredDuringSchedulingIgnoredDuringExecution",
            "left out: placement depends on price and resources",
        );
        let Some(required) = required else { return };
        let at = at.field("requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms");
        let [NodeSelectorTerm { match_expressions, match_fields }] = required.node_selector_terms.as_slice() else {
            at.refuse("exactly one node selector term is supported: list a single term");
            return;
        };
        at.refuse_if(
            match_fields.is_some(),
            "matchFields",
            "providers can't be selected by a cluster's node names: remove this field",
        );
        for (index, rule) in match_expressions.iter().flatten().enumerate() {
            let NodeSelectorRequirement { key, operator, values } = rule;
            let at = at.item(0).field("matchExpressions").item(index);
            match operator.as_str() {
                _ if is_gpu_label(key) => gpu_rules.push((rule.clone(), at)),
                "In" => self.add_label(key, values.as_deref().unwrap_or_default(), &at),
                // No machine has labels of a cluster, and each has an architecture and a system.
                "NotIn" | "DoesNotExist" if well_known(key).is_none() => {}
                "Exists" if well_known(key).is_some() || key == "kubernetes.io/hostname" => {}
                "NotIn" if well_known(key) == Some(Known::System) => {}
                _ => at.refuse(format!("the rule {operator} is not supported for '{key}': use In with one value")),
            }
        }
    }

    fn add_label(&mut self, label: &str, values: &[String], at: &At) {
        let one = |values: &[String]| match values {
            [value] => Some(value.clone()),
            _ => {
                at.refuse(format!(
                    "workloads that are submitted together share their placement rules: keep one value of '{label}'"
                ));
                None
            }
        };
        match well_known(label) {
            Some(Known::System) if values.iter().any(|value| value == "linux") => {}
            Some(Known::System) => at.refuse("only Linux is supported: use images for Linux"),
            // These two are nearly all machines.
            Some(Known::Architecture)
                if ["amd64", "arm64"].iter().all(|name| values.iter().any(|value| value == name)) => {}
            Some(Known::Architecture) => {
                if let Some(word) = one(values) {
                    agree(&mut self.place.architecture, word, at);
                }
            }
            Some(Known::Location) => {
                if let Some(word) = one(values) {
                    agree(&mut self.place.location, word, at);
                }
            }
            None if PROVISION.contains(&label) || label.starts_with("node-role.kubernetes.io/") => {
                at.note("left out: this label only controls how a cluster provisions its nodes");
            }
            None => at.refuse(format!(
                "machines have no label '{label}': remove the label, or select offers by tag with the annotation {SELECTOR}: tags=NAME"
            )),
        }
    }

    fn add_annotations(&mut self, annotations: &BTreeMap<String, String>, at: &At, need: &mut Resources) {
        for (name, text) in annotations {
            let at = at.field(name);
            let text = text.trim();
            match name.as_str() {
                SELECTOR => match text.parse::<Selector>() {
                    Ok(selector) => selector.filters.into_iter().for_each(|filter| self.add_filter(filter, &at, need)),
                    Err(error) => at.refuse(error.to_string()),
                },
                MAX_PRICE => match text.parse::<Rate>() {
                    Ok(rate) => lower(&mut self.ceiling, rate, &at),
                    Err(error) => at.refuse(error.to_string()),
                },
                MAX_GPU_PRICE => match text.parse::<Rate>() {
                    Ok(rate) => lower(&mut self.gpu_ceiling, rate, &at),
                    Err(error) => at.refuse(error.to_string()),
                },
                AWAY => match text.parse::<Span>() {
                    Ok(away) if self.away.is_none_or(|known| known == away) => self.away = Some(away),
                    Ok(_) => at.refuse(
                        "another workload sets a different duration: use the same one for all workloads".to_owned(),
                    ),
                    Err(error) => at.refuse(error.to_string()),
                },
                PRIORITY => match text.parse::<Priority>() {
                    Ok(priority) if self.priority.is_none_or(|known| known == priority) => {
                        self.priority = Some(priority)
                    }
                    Ok(_) => {
                        at.refuse("another workload sets a different priority: use the same one for all workloads")
                    }
                    Err(error) => at.refuse(error),
                },
                _ => {
                    if let Some(wish) = name.strip_prefix(FLUIDOS) {
                        self.add_wish(wish, text, &at, need);
                    } else if let Some(name) = name.strip_prefix(SERVICE) {
                        self.add_service(name, text, &at);
                    }
                }
            }
        }
    }

    fn add_service(&mut self, name: &str, service: &str, at: &At) {
        match self.uses.iter().find(|known| known.name == name) {
            Some(known) if known.service == service => {}
            Some(known) => at.refuse(format!(
                "another workload uses '{name}' for '{}', which is a different service: give each service its own \
                 name",
                known.service
            )),
            None => {
                let name = name.to_owned();
                let service = service.to_owned();
                self.uses.push(UsedService { name, service, ceiling: None });
            }
        }
    }

    /// Adds a wish of FLUIDOS, whose annotations hold single values.
    fn add_wish(&mut self, wish: &str, text: &str, at: &At, need: &mut Resources) {
        let filter = match wish {
            "architecture" => format!("arch=\"{text}\""),
            "location" => format!("location=\"{text}\""),
            "latency" => format!("latency<={}ms", text.trim_end_matches("ms").trim()),
            "cpu" | "memory" | "gpu" => format!("{wish}>={text}"),
            _ if OPTIONAL.contains(&wish) => return at.note("left out: offers don't have this property"),
            _ => {
                return at.refuse(format!(
                    "offers don't have this property: remove it, or select offers by tag with the annotation {SELECTOR}: tags=NAME"
                ));
            }
        };
        match filter.parse::<Selector>() {
            Ok(selector) => selector.filters.into_iter().for_each(|filter| self.add_filter(filter, at, need)),
            Err(error) => at.refuse(error.to_string()),
        }
    }

    fn add_filter(&mut self, filter: Filter, at: &At, need: &mut Resources) {
        let unsupported = format!("the filter '{filter}' cannot be used to place a workload: remove it");
        let place = &mut self.place;
        match filter {
            Filter::Amount(Resource::Pods, _) => at.refuse(unsupported),
            Filter::Amount(resource, Bounds::AtLeast(amount)) => {
                *need.of_mut(resource) = need.of(resource).max(amount);
            }
            Filter::Price(Bounds::AtMost(rate)) => lower(&mut self.ceiling, rate, at),
            Filter::Gpu(filter) => self.gpus.add(filter, at),
            Filter::Latency(Bounds::AtMost(latency)) => {
                place.latency_ms = Some(place.latency_ms.map_or(latency, |other| other.min(latency)));
            }
            Filter::Word(Field::Architecture, WordTest::Is(word)) => agree(&mut place.architecture, word, at),
            Filter::Word(Field::Location, WordTest::Is(word)) => agree(&mut place.location, word, at),
            Filter::Word(Field::Tags, WordTest::Is(word)) => add_words(&mut place.tags, vec![word]),
            Filter::Word(Field::Domain, WordTest::NotIn(words)) => add_words(&mut place.not_domains, words),
            Filter::Word(Field::Domain, WordTest::Is(word)) => self.add_domains(vec![word], at),
            Filter::Word(Field::Domain, WordTest::In(words)) => self.add_domains(words, at),
            Filter::Word(Field::Runtime, WordTest::Is(word))
                if word.eq_ignore_ascii_case(intent::Ability::Udp.word()) =>
            {
                self.needs_udp = true
            }
            // Each workload asks for these by itself.
            Filter::Word(Field::Kind, WordTest::Is(word)) if word.eq_ignore_ascii_case("K8Slice") => {}
            Filter::Word(Field::Runtime, WordTest::Is(word)) if word.eq_ignore_ascii_case("oci") => {}
            Filter::Amount(..) | Filter::Price(_) | Filter::Latency(_) | Filter::Word(..) | Filter::Reach(_) => {
                at.refuse(unsupported)
            }
        }
    }

    fn add_domains(&mut self, domains: Vec<String>, at: &At) {
        let known = &mut self.place.domains;
        if !known.is_empty() && *known != domains {
            at.refuse(format!(
                "another workload runs only in {}: workloads that are submitted together share their placement rules",
                known.join(", ")
            ));
            return;
        }
        *known = domains;
    }
}

/// Keeps the lower of two highest prices.
fn lower(ceiling: &mut Option<Rate>, rate: Rate, at: &At) {
    match ceiling.map(|known| (known, rate.within(&known))) {
        Some((_, Some(false))) => {}
        Some((known, None)) => at.refuse(format!(
            "another price in this workload is in {}: use the same currency for all prices",
            known.currency
        )),
        None | Some((_, Some(true))) => *ceiling = Some(rate),
    }
}

/// A label that clusters give to all machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Known {
    Architecture,
    System,
    Location,
}

fn well_known(label: &str) -> Option<Known> {
    match label {
        "kubernetes.io/arch" | "beta.kubernetes.io/arch" => Some(Known::Architecture),
        "kubernetes.io/os" | "beta.kubernetes.io/os" => Some(Known::System),
        "topology.kubernetes.io/region"
        | "topology.kubernetes.io/zone"
        | "failure-domain.beta.kubernetes.io/region"
        | "failure-domain.beta.kubernetes.io/zone" => Some(Known::Location),
        _ => None,
    }
}

/// Sets a word, and reports another one that is set already.
fn agree(known: &mut Option<String>, word: String, at: &At) {
    match known {
        Some(known) if !known.eq_ignore_ascii_case(&word) => {
            at.refuse(format!(
                "'{word}' contradicts '{known}' elsewhere: workloads that are submitted together share their placement rules"
            ));
        }
        _ => *known = Some(word),
    }
}

fn add_words(known: &mut Vec<String>, words: Vec<String>) {
    for word in words {
        if !known.contains(&word) {
            known.push(word);
        }
    }
}
