//! Validates intents, whether from YAML or JSON. Errors name the path in the intent's file.

use std::collections::BTreeSet;

use kernel::{Quantity, Resource, Resources};
use rear_proto::limits::{MAX_ARGUMENT, MAX_ARGUMENTS, MAX_ARGUMENTS_TOTAL, MAX_LABEL, MAX_MONEY, MAX_PORTS, MAX_WORD};
use rear_proto::pod::{MAX_POD, check_mounts};

use super::{
    Component, Constraints, Image, Intent, MAX_AWAY, MAX_REPLICAS, MAX_REQUESTS, MAX_TERM, MAX_WAIT, MAX_WORDS,
    MAX_WORKLOADS, MIN_TERM, Workload,
};

/// An invalid intent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {why}")]
pub struct InvalidIntent {
    /// Path in the file (`spec.workloads[0].resources.cpu`).
    pub path: String,
    /// Reason.
    pub why: String,
}

pub(super) type Checked = Result<(), InvalidIntent>;

pub(super) fn wrong<T>(path: impl Into<String>, why: impl Into<String>) -> Result<T, InvalidIntent> {
    Err(InvalidIntent { path: path.into(), why: why.into() })
}

impl Intent {
    /// Validates the intent.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn check(&self) -> Checked {
        label("metadata.name", &self.name)?;
        if self.workloads.is_empty() && self.schedules.is_empty() && self.capacity.is_none() {
            return wrong("spec.workloads", "there must be at least one workload");
        }
        most("spec.workloads", "workloads", self.workloads.len(), MAX_WORKLOADS)?;
        for (at, component) in self.workloads.iter().enumerate() {
            component.check(&format!("spec.workloads[{at}]"))?;
        }
        most("spec.workloads", "replicas in total", self.requests(), MAX_REQUESTS)?;
        self.check_tasks()?;
        self.check_names()?;
        self.check_capacity()?;
        self.check_services()?;
        self.check_protocols()?;
        self.check_aliases()?;
        self.check_segments()?;
        self.check_order()?;
        self.check_schedules()?;
        self.check_uses()?;
        self.check_networks()?;
        self.place.check()?;
        self.check_gpus()?;
        if self.ceiling.is_some_and(|rate| rate.amount.0 > MAX_MONEY) {
            return wrong("spec.price.max", "is larger than the highest price that Tombolo supports");
        }
        if self.term < MIN_TERM || self.term > MAX_TERM {
            let why = format!("invalid term {}: must be from {MIN_TERM} to {MAX_TERM}", self.term);
            return wrong("spec.term", why);
        }
        if let Some(wait) = self.wait.filter(|wait| *wait > MAX_WAIT) {
            return wrong("spec.wait", format!("an intent can wait for capacity for at most {MAX_WAIT}, not {wait}"));
        }
        if let Some(away) = self.away.filter(|away| *away > MAX_AWAY) {
            let why = format!(
                "while this node is unreachable, its workloads can keep running for at most {MAX_AWAY}, not {away}"
            );
            return wrong("spec.away", why);
        }
        self.check_local_ports()
    }

    /// Checks that each chosen local port leads to one port of one workload, since only one program can listen on it.
    fn check_local_ports(&self) -> Checked {
        let mut chosen = BTreeSet::new();
        for (at, Component { workload, local, .. }) in self.workloads.iter().enumerate() {
            for (name, number) in local {
                let Some(port) = workload.ports.iter().position(|port| port.name == *name) else {
                    let why = format!("workload '{}' has no port '{}'", workload.name, name.escape_debug());
                    return wrong(format!("spec.workloads[{at}].ports"), why);
                };
                let path = format!("spec.workloads[{at}].ports[{port}].local");
                if *number == 0 {
                    return wrong(path, "invalid port 0: it must be from 1 to 65535; omit it to use any free port");
                }
                if !chosen.insert((workload.ports[port].protocol, *number)) {
                    return wrong(path, format!("local port {number} is already used for another port"));
                }
            }
        }
        Ok(())
    }

    /// Checks that an intent that buys capacity does nothing else, and that an intent that uses it has one pod.
    fn check_capacity(&self) -> Checked {
        if let Some(resources) = &self.capacity {
            if self.requests() != 1 || self.within.is_some() || !self.schedules.is_empty() {
                return wrong("capacity", "an intent that sets 'capacity' must have no workloads");
            }
            check_least("capacity", resources)?;
        }
        let is_pod = || matches!(&*self.workloads, [Component { workload, replicas: 1, .. }] if matches!(workload.image, Image::Pod(_)));
        if self.within.is_some() && !is_pod() {
            return wrong(
                "within",
                "an intent that uses the capacity of another intent must have exactly one workload: a pod with one \
                 replica",
            );
        }
        Ok(())
    }

    /// Checks that the names of workloads and replicas are unique, since users refer to them by name.
    fn check_names(&self) -> Checked {
        let mut workloads = BTreeSet::new();
        let mut names = BTreeSet::new();
        for (at, component) in self.workloads.iter().enumerate() {
            let name = &component.workload.name;
            if !workloads.insert(name) {
                let why = format!("the name '{name}' is already used by another workload");
                return wrong(format!("spec.workloads[{at}].name"), why);
            }
            for name in (1..=component.replicas).map(|number| component.replica_name(number)) {
                if !names.insert(name.clone()) {
                    let why = format!("the name '{name}' is already used by a replica of another workload");
                    return wrong(format!("spec.workloads[{at}].name"), why);
                }
            }
        }
        Ok(())
    }
}

impl Component {
    fn check(&self, path: &str) -> Checked {
        let Self { workload, replicas, .. } = self;
        label(&format!("{path}.name"), &workload.name)?;
        if *replicas > MAX_REPLICAS && self.tasks.is_none() {
            let why = format!("invalid number of replicas {replicas}: it must be from 0 to {MAX_REPLICAS}");
            return wrong(format!("{path}.replicas"), why);
        }
        if self.replica_name(*replicas).len() > MAX_LABEL {
            let why = format!("a replica's name, including its number, must not exceed {MAX_LABEL} characters");
            return wrong(format!("{path}.name"), why);
        }
        check_image(path, &workload.image)?;
        self.check_rules(path)?;
        check_resources(path, workload)?;
        check_ports(path, workload)?;
        check_arguments(path, workload)?;
        if workload.wall.is_some_and(|wall| wall.0 == 0) {
            return wrong(format!("{path}.wall"), "must be longer than zero");
        }
        words(&format!("{path}.reach"), &workload.reach)
    }
}

impl Constraints {
    fn check(&self) -> Checked {
        let one = |path: &str, text: &Option<String>| text.as_ref().map_or(Ok(()), |text| word(path, text));
        one("spec.where.location", &self.location)?;
        one("spec.where.architecture", &self.architecture)?;
        if self.latency_ms == Some(0) {
            return wrong("spec.where.latencyMs", "must be at least 1 ms");
        }
        words("spec.where.domains", &self.domains)?;
        words("spec.where.notDomains", &self.not_domains)?;
        words("spec.where.tags", &self.tags)?;
        let excluded = |domain: &&String| self.not_domains.iter().any(|not| not.eq_ignore_ascii_case(domain));
        match self.domains.iter().find(excluded) {
            Some(domain) => wrong("spec.where.notDomains", format!("'{domain}' is also listed in spec.where.domains")),
            None => Ok(()),
        }
    }
}

pub(super) fn check_image(path: &str, image: &Image) -> Checked {
    match image {
        Image::Wasm { size: 0, .. } => wrong(format!("{path}.wasm"), "the component is empty"),
        Image::Wasm { mounts, .. } => {
            check_mounts(mounts).or_else(|why| wrong(format!("{path}.mounts"), why))?;
            if mounts.keys().any(|folder| folder.trim_end_matches('/') == "/scratch") {
                return wrong(
                    format!("{path}.mounts"),
                    "/scratch is reserved for the component's writable folder: use another path",
                );
            }
            Ok(())
        }
        Image::Oci(reference) => {
            let path = format!("{path}.image");
            word(&path, reference)?;
            if reference.contains(char::is_whitespace) {
                return wrong(path, format!("invalid image '{}': it contains a space", reference.escape_debug()));
            }
            Ok(())
        }
        Image::Pod(pod) => {
            pod.check().or_else(|why| wrong(format!("{path}.pod"), why))?;
            most(&format!("{path}.pod"), "bytes of JSON", pod.to_json().len(), MAX_POD)
        }
    }
}

fn check_least(path: &str, resources: &Resources) -> Checked {
    for resource in [Resource::Cpu, Resource::Memory] {
        if resources.of(resource) == Quantity::ZERO {
            return wrong(format!("{path}.{resource}"), "must be greater than zero");
        }
    }
    Ok(())
}

fn check_resources(path: &str, workload: &Workload) -> Checked {
    check_least(&format!("{path}.resources"), &workload.resources)?;
    if workload.resources.pods != Quantity::ZERO {
        return wrong(format!("{path}.resources.pods"), "'pods' cannot be set: each replica counts as one pod");
    }
    Ok(())
}

fn check_ports(path: &str, workload: &Workload) -> Checked {
    most(&format!("{path}.ports"), "ports", workload.ports.len(), MAX_PORTS)?;
    let mut names = BTreeSet::new();
    let mut numbers = BTreeSet::new();
    for (at, port) in workload.ports.iter().enumerate() {
        let path = format!("{path}.ports[{at}]");
        label(&format!("{path}.name"), &port.name)?;
        if port.port == 0 {
            return wrong(format!("{path}.port"), "invalid port 0: it must be from 1 to 65535");
        }
        if !names.insert(&port.name) {
            return wrong(format!("{path}.name"), format!("the name '{}' is already used by another port", port.name));
        }
        if !numbers.insert((port.protocol, port.port)) {
            return wrong(format!("{path}.port"), format!("port number {} is already used by another port", port.port));
        }
    }
    Ok(())
}

fn check_arguments(path: &str, workload: &Workload) -> Checked {
    most(&format!("{path}.args"), "arguments", workload.args.len(), MAX_ARGUMENTS)?;
    most(&format!("{path}.env"), "variables", workload.env.len(), MAX_ARGUMENTS)?;
    let args = workload.args.iter().enumerate().map(|(at, arg)| (format!("{path}.args[{at}]"), arg));
    let env = workload.env.iter().map(|(name, value)| (format!("{path}.env.{name}"), value));
    for (path, text) in args.chain(env) {
        most(&path, "bytes", text.len(), MAX_ARGUMENT)?;
        if text.contains('\0') {
            return wrong(path, "must not contain a zero byte");
        }
    }
    for name in workload.env.keys() {
        let first = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
        if !first || !name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.')) {
            let why = format!("invalid variable name '{}': use letters, digits and _", name.escape_debug());
            return wrong(format!("{path}.env"), why);
        }
        most(&format!("{path}.env"), "bytes in a variable name", name.len(), MAX_WORD)?;
    }
    let total = workload.args.iter().chain(workload.env.keys()).chain(workload.env.values()).map(String::len).sum();
    most(path, "bytes of arguments and variables", total, MAX_ARGUMENTS_TOTAL)
}

pub(super) fn most(path: &str, what: &str, count: usize, most: usize) -> Checked {
    if count <= most { Ok(()) } else { wrong(path, format!("{count} {what} exceed the limit of {most}")) }
}

/// Checks for a DNS label (RFC 1123), since the name becomes part of names in clusters.
pub(super) fn label(path: &str, name: &str) -> Checked {
    let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if name.is_empty()
        || name.len() > MAX_LABEL
        || !name.chars().all(inner)
        || name.starts_with('-')
        || name.ends_with('-')
    {
        let shown: String = name.chars().take(MAX_LABEL).collect();
        let why = format!(
            "invalid name '{}': use 1 to {MAX_LABEL} lower-case letters, digits and hyphens, starting and ending with \
             a letter or digit",
            shown.escape_debug(),
        );
        return wrong(path, why);
    }
    Ok(())
}

pub(super) fn word(path: &str, word: &str) -> Checked {
    if word.trim().is_empty() {
        return wrong(path, "must not be empty");
    }
    most(path, "bytes", word.len(), MAX_WORD)?;
    if word.chars().any(char::is_control) { wrong(path, "must not contain control characters") } else { Ok(()) }
}

fn words(path: &str, list: &[String]) -> Checked {
    most(path, "words", list.len(), MAX_WORDS)?;
    list.iter().enumerate().try_for_each(|(at, text)| word(&format!("{path}[{at}]"), text))
}
