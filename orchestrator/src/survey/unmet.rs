//! Puts a condition that an offer doesn't meet into plain words, with a remedy. `survey.rs` explains amounts.

use std::fmt;

use rear_proto::{
    Flavour, Kind, Selector,
    folders::DATA_SET,
    selector::{Bounds, Field, Filter, WordTest},
};

use crate::{
    home::Home,
    intent::{Ability, rebuild_remedy},
};

/// A condition that an offer doesn't meet, however much capacity it has free. Prints as the rest of a sentence about
/// the provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unmet {
    problem: String,
    remedy: String,
    /// Whether the condition comes from the workload itself, and not just from its `where`.
    pub is_ability: bool,
}

impl Unmet {
    /// Returns the condition that best explains why an offer is ruled out.
    pub fn find(selector: &Selector, offer: &Flavour, round_trip_ms: Option<u32>) -> Option<Self> {
        let mut failed = selector.failed(offer, round_trip_ms);
        // Conditions on the domain come first, since the abilities of a domain that the user has excluded don't matter.
        failed.sort_by_key(|filter| !matches!(filter, Filter::Word(Field::Domain, _)));
        failed.into_iter().find_map(|filter| Self::of(filter, offer))
    }

    const fn ability(problem: String, remedy: String) -> Self {
        Self { problem, remedy, is_ability: true }
    }

    /// Describes a filter that an offer has failed. Returns `None` for a filter on an amount.
    fn of(filter: &Filter, offer: &Flavour) -> Option<Self> {
        let architecture = offer.kind.architecture().unwrap_or("unknown");
        let (problem, key) = match filter {
            Filter::Amount(..) => return None,
            _ if let Some(name) = runtime(filter).and_then(|word| word.strip_prefix(DATA_SET)) => {
                let problem = format!("doesn't offer the data set '{name}'");
                return Some(Self::ability(problem, data_set_remedy(name, offer)));
            }
            Filter::Reach(host) => {
                let remedy = format!("ask its operator to run `tombolo lend --reach '{host}'`");
                return Some(Self::ability(format!("doesn't let workloads reach {host}"), remedy));
            }
            _ if runtime(filter) == Some(Ability::Components.word()) && Ability::NoForeignComponents.is_in(offer) => {
                let problem = "doesn't run the WebAssembly of other domains";
                let remedy = "use a container image, or ask its operator to run `tombolo lend --wasm`";
                return Some(Self::ability(problem.to_owned(), remedy.to_owned()));
            }
            _ if let Some(word) = runtime(filter) => {
                return Some(Self::ability(format!("can't {}", describe(word)), remedy(word, offer).to_owned()));
            }
            _ if Home::is_filter(filter) => {
                let problem = "can't reach the workload's other services, because services can only connect if \
                     they all run in the same Kubernetes cluster, or all outside Kubernetes";
                let remedy = "use `tombolo move` to move the whole workload";
                return Some(Self::ability(problem.to_owned(), remedy.to_owned()));
            }
            // This filter comes from the image, and the next one from `where`.
            Filter::Word(Field::Architecture, WordTest::In(needed)) => {
                let problem = format!("has the architecture {architecture}, which the image isn't built for");
                return Some(Self::ability(problem, rebuild_remedy(needed, architecture)));
            }
            Filter::Word(Field::Architecture, _) => {
                (format!("has the architecture {architecture}"), "where.architecture")
            }
            Filter::Word(Field::Location, WordTest::Is(place)) => (format!("isn't in {place}"), "where.location"),
            Filter::Word(Field::Tags, WordTest::Is(tag)) => (format!("doesn't have the tag {tag}"), "where.tags"),
            Filter::Word(Field::Domain, WordTest::In(names)) => {
                (format!("isn't in domain {}", names.join(" or ")), "where.domains")
            }
            Filter::Word(Field::Domain, WordTest::NotIn(_)) => ("is excluded".to_owned(), "where.notDomains"),
            Filter::Latency(Bounds::AtMost(most)) => {
                (format!("has a latency that is unknown or above {most} ms"), "where.latencyMs")
            }
            Filter::Gpu(wanted) => (format!("has no GPUs with {wanted}"), "where.gpu"),
            Filter::Price(_) => ("costs too much".to_owned(), "price"),
            Filter::Word(..) | Filter::Latency(_) => (format!("doesn't meet the condition {filter}"), "where"),
        };
        Some(Self { problem, remedy: format!("change `{key}`"), is_ability: false })
    }
}

impl fmt::Display for Unmet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.problem, self.remedy)
    }
}

/// Returns what a selector needs of a provider besides running its kind of program, in words that follow "can".
pub(crate) fn special_abilities(selector: &Selector) -> Vec<String> {
    let has_workers = selector.filters.contains(&Ability::Workers.required());
    let mut abilities = Vec::new();
    for filter in &selector.filters {
        if let Filter::Reach(host) = filter {
            abilities.push(format!("reach {host}"));
        }
        let Some(word) = runtime(filter) else { continue };
        let is_special = match Ability::from_word(word) {
            Some(
                Ability::Containers
                | Ability::Components
                | Ability::NoVolumes
                | Ability::NoRoot
                | Ability::NoServers
                | Ability::NoIsolation
                | Ability::NoForeignComponents,
            ) => false,
            // For a job with workers, the job's own survey names these details.
            Some(Ability::LibraryFiles) => !has_workers,
            Some(_) | None => true,
        };
        if is_special {
            abilities.push(describe(word));
        }
    }
    abilities
}

/// Returns the word among an offer's runtimes that a filter asks for or rules out. A word that is ruled out names
/// something that the provider lacks. Of several words, this returns the first: the others can stand in for it.
fn runtime(filter: &Filter) -> Option<&str> {
    match filter {
        _ if Home::is_filter(filter) => None,
        Filter::Word(Field::Runtime, WordTest::Is(word)) => Some(word),
        Filter::Word(Field::Runtime, WordTest::In(words) | WordTest::NotIn(words)) => words.first().map(String::as_str),
        _ => None,
    }
}

/// Returns what a word among the runtimes of an offer lets its provider do.
fn describe(word: &str) -> String {
    if let Some(name) = word.strip_prefix(DATA_SET) {
        return format!("mount the data set '{name}'");
    }
    let known = match Ability::from_word(word) {
        Some(Ability::Containers) => "run containers",
        Some(Ability::Components) => "run WebAssembly",
        Some(Ability::Workers) => "run jobs with files or --each values, or shells",
        Some(Ability::Compose) => "run the services of compose files",
        Some(Ability::AllPorts) => "connect services to each other on all ports",
        Some(Ability::NoVolumes) => "keep persistent volumes",
        Some(Ability::NoRoot) => "copy initial files into the volumes of compose services",
        Some(Ability::NoServers) => "run containers other than jobs and shells",
        Some(Ability::NoIsolation) => "keep services within their networks",
        Some(Ability::NoForeignComponents) => "run the WebAssembly of other domains",
        Some(Ability::SharedGpus) => "let several containers share a GPU",
        Some(Ability::Udp) => "forward UDP ports",
        Some(Ability::LibraryImages) => "pull images from your library",
        Some(Ability::LibraryFiles) => "fetch files from your library",
        Some(Ability::ClusterPorts) | None => return format!("provide '{word}'"),
    };
    known.to_owned()
}

fn data_set_remedy(name: &str, offer: &Flavour) -> String {
    let mut offered = Vec::new();
    if let Kind::K8Slice(slice) = &offer.kind {
        offered.extend(slice.runtimes.iter().filter_map(|word| word.strip_prefix(DATA_SET)));
    }
    if !offered.is_empty() {
        format!("it offers {}", offered.join(", "))
    } else if offer.properties.is_from_cluster() {
        "it is a Kubernetes cluster: use a provider with Docker or Podman".to_owned()
    } else {
        format!("ask its operator to run `tombolo lend --data {name}=FOLDER`")
    }
}

fn remedy(word: &str, offer: &Flavour) -> &'static str {
    match (Ability::from_word(word), offer.properties.is_from_cluster()) {
        (Some(Ability::Components), true) => "it is a Kubernetes cluster: use another provider, or a container image",
        (Some(Ability::Components), false) => "ask its operator to add \"wasm\" to the offer's `runtimes`",
        (Some(Ability::Containers), _) => {
            "ask its operator to install Docker or Podman, and to run `tombolo init --runtime docker`"
        }
        (Some(Ability::LibraryImages), true) => {
            "push the image to a registry, or ask the cluster's operator to set `runtime.kube-image-port`"
        }
        (Some(Ability::LibraryFiles | Ability::Workers | Ability::Compose), true) => {
            "ask the cluster's operator to run Tombolo inside the cluster, or to set `runtime.kube-image`"
        }
        (Some(Ability::NoVolumes), _) => {
            "ask the cluster's operator to add a default storage class, or to set `runtime.kube-storage-class`"
        }
        (Some(Ability::NoServers), _) => {
            "it uses Apptainer: use `tombolo job run`, or a provider with Docker, Podman or Kubernetes"
        }
        (Some(Ability::NoRoot), _) => {
            "the cluster refuses containers that run as root: ask its operator to permit the Pod Security level \
             `baseline`"
        }
        (Some(Ability::NoIsolation), _) => {
            "the cluster isn't known to enforce NetworkPolicies: ask its operator to run `tombolo doctor`, or use another \
             provider"
        }
        (Some(Ability::SharedGpus), true) => {
            "it is a Kubernetes cluster: ask for whole GPUs, and give the services of a compose file different 'device_ids'"
        }
        (Some(Ability::Udp), true) => "ask the cluster's operator to run Tombolo inside the cluster",
        (_, true) => "it is a Kubernetes cluster: use a provider with Docker or Podman",
        (_, false) => "use another provider with Docker or Podman",
    }
}
