//! Turns the commands that change a live intent into its next version.

use std::collections::{BTreeMap, BTreeSet};

use manager_messages::DataPlace;
use rear_proto::{Code, Refusal};

use crate::{
    intent::{Component, Intent, label},
    replica::set::ReplicaSet,
    volumes::PlaceId,
};

/// The kind of a change of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UpdateKind {
    /// The user has submitted another version.
    Submission { deletes_data: bool },
    /// A command has changed amounts, or started services.
    Adjustment,
    /// A command has stopped services.
    Stop,
}

impl UpdateKind {
    pub(crate) const fn is_submission(self) -> bool {
        matches!(self, Self::Submission { .. })
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Revision {
    /// The intent, including its stopped parts.
    pub(crate) intent: Intent,
    pub(crate) stopped: BTreeSet<String>,
    pub(crate) kind: UpdateKind,
    /// The places of volumes that are known to suit its `where`.
    pub(crate) settled: Vec<DataPlace>,
}

impl Revision {
    pub(crate) const fn submission(intent: Intent, deletes_data: bool) -> Self {
        Self { intent, stopped: BTreeSet::new(), kind: UpdateKind::Submission { deletes_data }, settled: Vec::new() }
    }

    pub(crate) fn of(set: &ReplicaSet, kind: UpdateKind) -> Self {
        Self { intent: set.full_intent().clone(), stopped: set.stopped(), kind, settled: Vec::new() }
    }

    pub(crate) fn changes(&self, set: &ReplicaSet) -> bool {
        self.intent != *set.full_intent() || self.stopped != set.stopped()
    }

    pub(crate) fn scale(set: &ReplicaSet, replicas: &BTreeMap<String, u16>) -> Result<Self, Refusal> {
        let mut next = Self::of(set, UpdateKind::Adjustment);
        for (name, number) in replicas {
            let Some(component) = next.intent.workloads.iter_mut().find(|it| it.workload.name == *name) else {
                let known = set.intent().workloads.iter().map(|it| it.workload.name.as_str());
                return Err(unknown(set, "workload", name, known));
            };
            if component.replicas != *number {
                check_scalable(component)?;
                component.replicas = *number;
            }
            next.stopped.retain(|name| !component.service_names().contains(&&**name));
        }
        Ok(next)
    }

    pub(crate) fn move_to(set: &ReplicaSet, domain: String) -> Self {
        let mut next = Self::of(set, UpdateKind::Adjustment);
        next.intent.place.domains = vec![domain];
        next
    }

    pub(crate) fn resize(set: &ReplicaSet, place: PlaceId, key: &str, size: u64) -> Result<Self, Refusal> {
        let holding = set.holding(place)?;
        let Some(declared) = set.user_of(&holding).and_then(|it| it.declared_volumes().remove(key)) else {
            let text = "only a volume that a service declares can be resized. Other files count towards the service's disk limit: \
                raise that limit with 'x-tombolo: { disk: 20Gi }' or --disk, and in a Kubernetes cluster, restart the service";
            return Err(Refusal::new(Code::Malformed, text));
        };
        let mut next = Self::of(set, UpdateKind::Adjustment);
        let components = next.intent.workloads.iter_mut().filter(|it| it.workload.name == holding.component);
        components.for_each(|it| it.resize_volume(declared.name, size));
        Ok(next)
    }

    /// Stops the named services and schedules, or all. A finished job stays finished, except in a compose file.
    pub(crate) fn stop(set: &ReplicaSet, names: &[String]) -> Result<Self, Refusal> {
        let mut names = resolve(set, names)?;
        for component @ Component { workload, tasks, .. } in &set.intent().workloads {
            let services = component.service_names();
            let named = services.iter().filter(|name| names.contains(**name)).count();
            let mut replicas = set.replicas.iter().filter(|it| it.component() == workload.name);
            let why = if named == 0 || component.replicas == 0 {
                continue;
            } else if replicas.all(|it| it.exit().is_some()) && (!workload.data.resumes || named < services.len()) {
                names.retain(|name| !services.contains(&&**name));
                continue;
            } else if tasks.is_some() {
                "it is a job with tasks. Use `tombolo job stop`, which keeps the tasks' results"
            } else if set.intent().policy(&workload.name).runs_once() {
                "it has 'restart: never', so it couldn't start again. Wait for it to finish, or use `tombolo delete`"
            } else {
                continue;
            };
            return Err(Refusal::new(Code::Closed, format!("cannot stop '{}': {why}", workload.name)));
        }
        let mut next = Self::of(set, UpdateKind::Stop);
        next.stopped.extend(names);
        Ok(next)
    }

    /// Starts the named services and those that they depend on, or all.
    pub(crate) fn start(set: &ReplicaSet, names: &[String]) -> Result<Self, Refusal> {
        let mut next = Self::of(set, UpdateKind::Adjustment);
        let named = resolve(set, names)?;
        let mut due = named.clone();
        let mut seen = BTreeSet::new();
        while let Some(name) = due.pop_first() {
            let component = next.intent.workloads.iter().find(|it| it.service_names().contains(&&*name));
            next.stopped.remove(&name);
            let Some(component) = component.filter(|_| seen.insert(name.clone())) else { continue };
            due.extend(component.depends_on.get(&name).into_iter().flatten().cloned());
            let others =
                component.after.keys().filter_map(|it| next.intent.component(it)).flat_map(Component::service_names);
            let own = component
                .pod()
                .filter(|_| component.workload.data.resumes)
                .into_iter()
                .flat_map(|pod| &pod.init_containers);
            due.extend(own.map(|it| &*it.name).take_while(|it| *it != name).chain(others).map(str::to_owned));
        }
        for component in
            next.intent.clone().without_services(&next.stopped).workloads.iter().filter(|it| it.replicas == 0)
        {
            let among =
                |names: &BTreeSet<String>| component.service_names().into_iter().rfind(|it| names.contains(*it));
            if let Some((name, other)) = among(&named).zip(among(&next.stopped)) {
                let text =
                    format!("cannot start '{name}' alone, because it shares a workload with '{other}': start both");
                return Err(Refusal::new(Code::Closed, text));
            }
        }
        Ok(next)
    }
}

/// Returns the services and schedules that a user means; all of them if there are no names.
fn resolve(set: &ReplicaSet, names: &[String]) -> Result<BTreeSet<String>, Refusal> {
    let Intent { workloads, schedules, .. } = set.full_intent();
    let known = || workloads.iter().flat_map(Component::service_names).chain(schedules.iter().map(|it| &*it.name));
    if names.is_empty() {
        return Ok(known().map(str::to_owned).collect());
    }
    let find = |name: &String| known().find(|it| it == name).or_else(|| known().find(|it| *it == label(name)));
    names
        .iter()
        .map(|name| find(name).map(str::to_owned).ok_or_else(|| unknown(set, "service", name, known())))
        .collect()
}

fn unknown<'a>(set: &ReplicaSet, kind: &str, name: &str, known: impl Iterator<Item = &'a str>) -> Refusal {
    let known: Vec<_> = known.collect();
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    let text = format!("'{}' has no {kind} '{}'; it has {known}", set.intent().name, name.escape_debug());
    Refusal::new(Code::NotFound, text)
}

/// Checks that another number of replicas costs a workload neither data nor results.
fn check_scalable(Component { workload, replicas, tasks, .. }: &Component) -> Result<(), Refusal> {
    let why = if tasks.is_some() {
        "it is a job with tasks, so its number of replicas is managed automatically"
    } else if *replicas > 0 && workload.declares_volumes() {
        "each replica has its own volumes, so a new one would start without the existing data. If you only want to \
         turn the workload off, use `tombolo stop`"
    } else {
        return Ok(());
    };
    Err(Refusal::new(Code::Malformed, format!("cannot scale workload '{}': {why}", workload.name)))
}
